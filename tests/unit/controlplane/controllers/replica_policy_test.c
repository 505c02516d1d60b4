/* What the controller wants for a replicated volume on the nodes a and b, and what it says. */
#include "controlplane/controllers/volumes/replica_policy.h"
#include "unit_fixture.h"

#define REPORT(node, state, more) "{'node':'" node "','state':'" state "'" more "}"
#define CANDIDATE                 ",'candidate':true"
#define SERVING                   CANDIDATE ",'promoted':true,'mounted':true"
#define SILENT(node)              "{'node':'" node "'}"
#define EPOCH(primary, current, a, b)                                                          \
    "'epoch':5,'epochID':'1','nodes':['a','b'],'primary':'" primary "','peerCurrent':" current \
    ",'copies':[" a "," b "]"
#define FORGOTTEN(a, b) "'epoch':5,'copies':[" a "," b "]"

#define A_SERVES     REPORT("a", "InSync", SERVING)
#define A_ALONE      REPORT("a", "Disconnected", SERVING ",'address':'192.0.2.1'")
#define B_IN_SYNC    REPORT("b", "InSync", CANDIDATE)
#define HEALTHY      EPOCH("a", "true", A_SERVES, B_IN_SYNC)
#define CUT          EPOCH("a", "true", A_SERVES, REPORT("b", "Disconnected", CANDIDATE))
#define SOLE(b)      EPOCH("a", "false", A_ALONE, b)
#define TAKEN(a)     EPOCH("b", "false", a, REPORT("b", "Disconnected", SERVING))
#define FAILED(node) REPORT(node, "Unavailable", ",'message':'no module'")
#define NEW          ",'new':true"

/* A word for each: a name, then d for not ready, x for deleted, r for restoring, c for cloning, u
 * for unclaimed, p for no PersistentVolume. A pod is its node, then t for terminating, w for its
 * own toleration, v for tied, n for no controller. */
struct world {
    const char *status, *spec, *nodes, *pods;
    int64_t after_s;
};

struct outcome {
    struct replica_verdict v;
    struct replica_status status;
    char actions[4]; /* of the pods: s stays, d deleted, f deleted by force */
};

static struct arena arena;
static struct replica_memory memory;
static int64_t now_ms;

static bool has_flag(const char *words, char name, char flag)
{
    struct str rest = str_of(words ? words : ""), word;
    while (rest.n && str_split(&rest, ' ', &word))
        if (word.p[0] == name && memchr(word.p + 1, flag, word.n - 1))
            return true;
    return false;
}

static struct outcome look(const struct world *w)
{
    struct replica_pod pods[3];
    struct replica_facts f = {.pods = pods, .now_ms = now_ms};
    struct json *record;
    char *text =
        arena_printf(&arena,
                     "{'metadata':{'name':'v'},'spec':{'claim':{'namespace':'x','name':"
                     "'data'},'copies':[{'node':'a'},{'node':'b','formerNode':'old'}],"
                     "'primary':'a','port':29001,'deviceBytes':104857600%s},'status':{%s}}",
                     w->spec ? w->spec : "", w->status);
    for (char *quote; (quote = strchr(text, '\''));)
        *quote = '"';
    assert_int_equal(json_parse(&arena, str_of(text), NULL, &record, NULL), 0);
    replica_policy_read(record, &f);
    for (struct replica_node *n = f.nodes; n < f.nodes + 2; n++) {
        n->exists = !has_flag(w->nodes, n->name[0], 'x');
        n->ready = n->exists && !has_flag(w->nodes, n->name[0], 'd');
    }
    f.restoring = has_flag(w->nodes, 'a', 'r');
    f.has_volume = !has_flag(w->nodes, 'a', 'p');
    f.has_claim = !has_flag(w->nodes, 'a', 'u');
    f.cloning = has_flag(w->nodes, 'a', 'c');
    for (struct str word, rest = str_of(w->pods ? w->pods : "");
         rest.n && str_split(&rest, ' ', &word);) {
        const char *flags = arena_str(&arena, word).p;
        pods[f.pod_count++] = (struct replica_pod){
            .name = "db-0",
            .node = flags[0] == 'a' ? "a" : "b",
            .node_ready = !has_flag(w->nodes, flags[0], 'd') && !has_flag(w->nodes, flags[0], 'x'),
            .terminating = strchr(flags, 't'),
            .has_controller = !strchr(flags, 'n'),
            .waits = strchr(flags, 'w') ? "it waits" : NULL,
            .tied = strchr(flags, 'v') ? "it is tied" : NULL};
    }
    struct outcome o = {.v = replica_policy_decide(&f, &memory)};
    o.status = replica_policy_describe(&arena, &f, &o.v, NULL);
    for (size_t i = 0; i < f.pod_count; i++)
        o.actions[i] = "sdf"[pods[i].action];
    return o;
}

static struct outcome begin(const struct world *w)
{
    memory = (struct replica_memory){0};
    now_ms = 1000;
    const struct outcome first = look(w);
    if (!w->after_s)
        return first;
    now_ms += w->after_s * 1000;
    return look(w);
}

static void the_primary_follows_pods_and_failures(void **state)
{
    static const struct {
        struct world w;
        const char *primary;
        bool takeover;
    } rows[] = {
        {.w = {.status = HEALTHY}, "a"},
        {.w = {.status = HEALTHY, .pods = "b"}, "b"},
        {.w = {.status = HEALTHY, .pods = "at b"}, "b"},
        {.w = {.status = HEALTHY, .pods = "a b"}, "a"},
        {.w = {.status = HEALTHY, .pods = "bt"}, "a"},
        {.w = {.status = HEALTHY, .nodes = "ar", .pods = "b"}, "a"},
        {.w = {.status = SOLE(REPORT("b", "Syncing", "")), .pods = "b"}, "a"},
        {.w = {.status = SOLE(REPORT("b", "Disconnected", "")), .nodes = "ad"}, "a"},
        {.w = {.status = CUT, .pods = "a"}, "b"},
        {.w = {.status = CUT}, "b"},
        {.w = {.status = CUT, .nodes = "ar"}, "b"},
        {.w = {.status = CUT, .nodes = "ac"}, "a"},
        {.w = {.status = CUT, .pods = "aw"}, "a"},
        {.w = {.status = CUT, .pods = "a av"}, "a"},
        {.w = {.status = CUT, .pods = "awt"}, "b"},
        {.w = {.status = CUT, .nodes = "ad", .pods = "a", .after_s = 60}, "b"},
        {.w = {.status = HEALTHY, .nodes = "ad", .pods = "a", .after_s = 49}, "b"},
        {.w = {.status = HEALTHY, .nodes = "ad", .pods = "a", .after_s = 50}, "b", true},
        {.w = {.status = CUT, ",'takeover':true", "ad", "a", 50}, "b", true},
        {.w = {.status = CUT, ",'takeover':true", NULL, "a", 50}, "b"},
        {.w = {.status = HEALTHY, .nodes = "ad", .pods = "aw", .after_s = 60}, "a"},
        {.w = {.status = HEALTHY, .nodes = "ad bd", .after_s = 60}, "a"},
        {.w = {.status = EPOCH("a", "true", FAILED("a"), B_IN_SYNC), .pods = "aw"}, "b"},
        {.w = {.status = EPOCH("a", "true", A_SERVES, FAILED("b")), .pods = "b"}, "a"},
        {.w = {.status = TAKEN(SILENT("a")), .pods = "a"}, "b"},
        {.w = {.status = FORGOTTEN(SILENT("a"), SILENT("b")), .pods = "b"}, "b"},
        {.w = {.status = FORGOTTEN(FAILED("a"), REPORT("b", "Missing", CANDIDATE)),
               NEW,
               .after_s = 9},
         "a"},
        {.w = {.status = FORGOTTEN(FAILED("a"), REPORT("b", "Missing", CANDIDATE)),
               NEW,
               .after_s = 10},
         "b"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct outcome o = begin(&rows[i].w);
        if (!cstr_eq(o.v.primary, rows[i].primary) || o.v.takeover != rows[i].takeover)
            fail_msg("row %zu: %s, takeover %d", i, o.v.primary, o.v.takeover);
    }
}

static void pods_go_only_when_the_volume_has(void **state)
{
    static const struct {
        struct world w;
        const char *actions;
    } rows[] = {
        {.w = {.status = CUT, .nodes = "ad", .pods = "a", .after_s = 600}, "s"},
        {.w = {.status = EPOCH("b", "false", SILENT("a"), SILENT("b")), .nodes = "ad", .pods = "a"},
         "s"},
        {.w = {.status = TAKEN(SILENT("a")), .nodes = "ad", .pods = "a an at"}, "fff"},
        {.w = {.status = TAKEN(SILENT("a")), .nodes = "ad", .pods = "aw awt b"}, "sss"},
        {.w = {.status = TAKEN(SILENT("a")), .pods = "a"}, "s"},
        {.w = {.status = TAKEN(REPORT("a", "Syncing", "")), .nodes = "ad", .pods = "a"}, "f"},
        {.w = {.status = TAKEN(REPORT("a", "Syncing", "")), .pods = "a", .after_s = 14}, "s"},
        {.w = {.status = TAKEN(REPORT("a", "Syncing", "")), .pods = "a an av", .after_s = 15},
         "dss"},
        {.w = {.status = TAKEN(REPORT("a", "Syncing", "")),
               .nodes = "bd",
               .pods = "a",
               .after_s = 15},
         "s"},
        {.w = {.status = HEALTHY, .nodes = "bd", .pods = "a b", .after_s = 600}, "ss"},
        {.w = {.status = EPOCH("a", "true", FAILED("a"), B_IN_SYNC), .pods = "a an"}, "ds"},
        {.w = {.status = EPOCH("a", "false", FAILED("a"), B_IN_SYNC), .pods = "a"}, "s"},
        {.w = {.status = FORGOTTEN(SILENT("a"), REPORT("b", "Waiting", SERVING)),
               .nodes = "ad",
               .pods = "a"},
         "s"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct outcome o = begin(&rows[i].w);
        if (!cstr_eq(o.actions, rows[i].actions))
            fail_msg("row %zu: %s", i, o.actions);
    }
}

static void a_silent_primary_loses_its_pods_before_its_node_is_marked(void **state)
{
    const struct world claimed = {EPOCH("b", "false", SILENT("a"), SILENT("b")), .pods = "a"};
    const struct world taken = {TAKEN(SILENT("a")), .pods = "a"};
    (void)state;
    begin(&(struct world){CUT, .pods = "a"});
    assert_string_equal(look(&claimed).actions, "s");
    assert_string_equal(look(&taken).actions, "f");

    begin(&(struct world){CUT, .pods = "a"});
    look(&(struct world){HEALTHY, .pods = "a"});
    assert_string_equal(look(&taken).actions, "s");
}

static void a_timer_wakes_the_controller_and_begins_again(void **state)
{
    const struct world down = {HEALTHY, .nodes = "ad", .after_s = 20};
    (void)state;
    assert_int_equal(begin(&down).v.wake_ms, 30 * 1000);
    assert_int_equal(look(&(struct world){.status = HEALTHY}).v.wake_ms, 0);
    assert_int_equal(look(&down).v.wake_ms, REPLICA_NOT_READY_MS);
}

static void a_primary_that_has_responded_to_a_takeover_is_left_alone(void **state)
{
    const struct world down = {HEALTHY, .nodes = "ad", .after_s = 50};
    char *later = arena_strdup(&arena, HEALTHY);
    (void)state;
    *strchr(later, '5') = '6';
    assert_true(begin(&down).v.takeover);
    assert_false(look(&(struct world){later, .nodes = "ad"}).v.takeover);
    now_ms += REPLICA_TAKEOVER_PAUSE_MS;
    assert_true(look(&(struct world){later, .nodes = "ad"}).v.takeover);
}

#define JOINED(node, epoch, peer) REPORT(node, "Waiting", ",'epoch':" #epoch ",'peer':'" peer "'")
#define MISSING                   FORGOTTEN(REPORT("a", "Missing", ""), REPORT("b", "Missing", ""))
#define CLEARED_BY_A              "'nodes':['a','b']," FORGOTTEN(JOINED("a", 7, "c"), SILENT("b"))
/* The owner has promoted b, which has failed. */
#define GIVEN_UP EPOCH("b", "false", REPORT("a", "Missing", ",'deviceBytes':1"), FAILED("b"))

static void the_pair_changes_only_while_no_current_copy_is_dropped(void **state)
{
    static const struct {
        struct world w;
        const char *change; /* r: ready, p: another peer, o: it starts over; or the new peer */
    } rows[] = {
        {.w = {.status = SOLE(SILENT("b")), .nodes = "bx"}, "p"},
        {.w = {.status = SOLE(SILENT("b")), .nodes = "bd", .after_s = 600}, ""},
        {.w = {.status = SOLE(SILENT("b")), .nodes = "ad bx"}, ""},
        {.w = {.status = SOLE(SILENT("b")), .nodes = "ax"}, ""},
        {.w = {.status = EPOCH("a", "false", SILENT("a"), SILENT("b")), .nodes = "bx"}, ""},
        {.w = {.status = HEALTHY, .nodes = "bx"}, ""},
        {.w = {.status = SOLE(FAILED("b")), .after_s = 600}, ""},
        {.w = {.status =
                   EPOCH("a", "false", REPORT("a", "Disconnected", ",'promoted':true"), B_IN_SYNC),
               NEW},
         ""},
        {.w = {.status = SOLE(REPORT("b", "Missing", "")), NEW}, "r"},
        {.w = {.status = SOLE(SILENT("b")), NEW}, ""},
        {.w = {.status = SOLE(SILENT("b")), NEW, "bd"}, "r"},
        {.w = {.status = SOLE(SILENT("b")), NEW, .after_s = 10}, "r"},
        {.w = {.status = SOLE(FAILED("b")), NEW, .after_s = 10}, "rp"},
        {.w = {.status = FORGOTTEN(JOINED("a", 7, "c"), SILENT("b"))}, "c"},
        {.w = {.status = FORGOTTEN(JOINED("a", 7, "c"), JOINED("b", 5, "a"))}, "c"},
        {.w = {.status = FORGOTTEN(JOINED("a", 7, "c"), JOINED("b", 8, "d"))}, "d"},
        {.w = {.status = FORGOTTEN(JOINED("a", 2, "c"), SILENT("b"))}, ""},
        {.w = {.status = FORGOTTEN(JOINED("a", 7, "old"), SILENT("b"))}, ""},
        {.w = {.status = "'copies':[" JOINED("a", 2, "c") "]"}, ""},
        {.w = {.status = EPOCH("a", "false", JOINED("a", 7, "c"), SILENT("b"))}, ""},
        {.w = {.status = CLEARED_BY_A}, ""},
        {.w = {.status = CLEARED_BY_A, .nodes = "bd"}, ""},
        {.w = {.status = CLEARED_BY_A, .nodes = "bx"}, "c"},
        {.w = {.status = FORGOTTEN(JOINED("a", 7, "c"), SILENT("b")), NEW}, ""},
        {.w = {.status = GIVEN_UP, .nodes = "ar bx", .after_s = 600}, ""},
        {.w = {.status = MISSING, .after_s = 600}, ""},
        {.w = {.status = MISSING, .nodes = "ar", .after_s = 10}, "o"},
        {.w = {.status = MISSING, .nodes = "ac", .after_s = 10}, "o"},
        {.w = {.status = MISSING, .nodes = "ac bx", .after_s = 600}, ""},
        {.w = {.status = MISSING, .nodes = "ar bd", .after_s = 600}, ""},
        {.w = {.status = FORGOTTEN(REPORT("a", "Missing", ""), SILENT("b")),
               .nodes = "ar bx",
               .after_s = 10},
         "o"},
        {.w = {.status = FORGOTTEN(REPORT("a", "Missing", ""), FAILED("b")),
               .nodes = "ar",
               .after_s = 600},
         ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct replica_verdict v = begin(&rows[i].w).v;
        const char *change =
            arena_printf(&arena, "%s%s%s%s", v.is_ready ? "r" : "", v.replaces_peer ? "p" : "",
                         v.starts_over ? "o" : "", v.successor ? v.successor : "");
        if (!cstr_eq(change, rows[i].change))
            fail_msg("row %zu: %s", i, change);
    }
}

static void the_status_names_the_cause_and_the_remedy(void **state)
{
    static const struct {
        struct world w;
        const char *phase, *text;
    } rows[] = {
        {.w = {.status = HEALTHY}, "Healthy", "Node a is the primary"},
        {.w = {.status = "", NEW}, "Provisioning", "Node a is creating"},
        {.w = {.status = SOLE(FAILED("b")), NEW},
         "Provisioning",
         "node b does not work: no module."},
        {.w = {.status = HEALTHY, .nodes = "bd"},
         "Degraded",
         "Node b is not ready. Start it, or delete its Node"},
        {.w = {.status = SOLE(REPORT("b", "Syncing", ",'outOfSyncBytes':26214400"))},
         "Degraded",
         "75% is current, 25 MiB are left"},
        {.w = {.status = SOLE(REPORT("b", "Disconnected", "")), .after_s = 59},
         "Degraded",
         "b is not current yet"},
        {.w = {.status = SOLE(REPORT("b", "Disconnected", ",'address':'192.0.2.2'")),
               .after_s = 60},
         "Degraded",
         "a (192.0.2.1) and b (192.0.2.2) cannot connect: allow TCP port 29001"},
        {.w = {.status = CUT, .pods = "aw"},
         "Degraded",
         "until pod db-0 is evicted or deleted, because it waits"},
        {.w = {.status = CUT, .nodes = "ad", .pods = "av"}, "Waiting", "because it is tied"},
        {.w = {.status = CUT, .nodes = "ad"},
         "Waiting",
         "Node b has a current copy, and is taking over"},
        {.w = {.status = SOLE(REPORT("b", "Waiting", "")), .nodes = "ad"},
         "Waiting",
         "b is outdated. Start node a. If its copy is lost for good, `keelson volume promote data "
         "-n x --node b`"},
        {.w = {.status = SOLE(REPORT("b", "Waiting", "")), .nodes = "adu"},
         "Waiting",
         "`keelson volume promote pv/v --node b`"},
        {.w = {.status = EPOCH("a", "true", SILENT("a"), SILENT("b")), .nodes = "adu bd"},
         "Waiting",
         "No claim uses this volume. If both copies are lost, delete the PersistentVolume v."},
        {.w = {.status = EPOCH("a", "true", A_SERVES, REPORT("b", "Waiting", "")), .nodes = "ax"},
         "Waiting",
         "Node a was deleted. Node b alone cannot prove"},
        {.w = {.status = FORGOTTEN(REPORT("a", "Waiting", ""), SILENT("b")), .nodes = "bd"},
         "Waiting",
         "--node a`"},
        {.w = {.status = HEALTHY, .nodes = "ad bd"},
         "Waiting",
         "Node a is not ready. Node b is not ready."},
        {.w = {.status = MISSING}, "Waiting", "keelson volume restore"},
        {.w = {.status = GIVEN_UP}, "Waiting", "--node a`"},
        {.w = {.status = EPOCH("", "false", REPORT("a", "Syncing", ""), B_IN_SYNC)},
         "Waiting",
         "comparing"},
        {.w = {.status =
                   EPOCH("a", "true", REPORT("a", "InSync", ",'promoted':true,'message':'bad'"),
                         B_IN_SYNC)},
         "Waiting",
         "does not work: bad."},
        {.w = {.status = EPOCH("a", "false", REPORT("a", "Kept", ""), SILENT("b")),
               ",'deletion':'Keep'",
               "bd"},
         "Deleted",
         "undelete`. Node b is not ready."},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct replica_status s = begin(&rows[i].w).status;
        if (!cstr_eq(s.phase, rows[i].phase) || !strstr(s.message, rows[i].text))
            fail_msg("row %zu: %s: %s", i, s.phase, s.message);
    }
}

static void no_promotion_is_offered_without_a_persistent_volume(void **state)
{
    const struct world w = {.status = SOLE(REPORT("b", "Waiting", "")), .nodes = "adup"};
    const char *message = begin(&w).status.message;
    (void)state;
    if (!strstr(message, "Start node a.") || strstr(message, "promote"))
        fail_msg("%s", message);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_primary_follows_pods_and_failures),
        cmocka_unit_test(pods_go_only_when_the_volume_has),
        cmocka_unit_test(a_silent_primary_loses_its_pods_before_its_node_is_marked),
        cmocka_unit_test(a_timer_wakes_the_controller_and_begins_again),
        cmocka_unit_test(a_primary_that_has_responded_to_a_takeover_is_left_alone),
        cmocka_unit_test(the_pair_changes_only_while_no_current_copy_is_dropped),
        cmocka_unit_test(the_status_names_the_cause_and_the_remedy),
        cmocka_unit_test(no_promotion_is_offered_without_a_persistent_volume),
    };
    arena_init(&arena, 1 << 24);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_done(&arena);
    return failed;
}

/* Restore in place on one replica: what is kept, the quota, and a power cut at every disk
 * operation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/store/backup/backup.h"
#include "controlplane/store/backup/in_place.h"
#include "in_place_cases.h"
#include "lib/base/mem.h"
#include "sim_node.h"

#define MACHINE     "/machine.keelson.dev/"
#define KUBE_SYSTEM "/core/namespaces/kube-system"
#define NAMESPACE   "{\"metadata\":{\"uid\":\"cluster\"}}"
#define CLAIMS      "/core/persistentvolumeclaims/kube-system/"
#define VOLUME(metadata, uid, size)                                                              \
    "{\"metadata\":{" metadata "},\"spec\":{\"capacity\":" size                                  \
    ",\"persistentVolumeReclaimPolicy\":\"Delete\",\"claimRef\":{\"namespace\":\"kube-system\"," \
    "\"name\":\"data\",\"uid\":\"" uid "\"}}}"
#define POD(uid, owners)                                          \
    "{\"metadata\":{\"namespace\":\"kube-system\",\"uid\":\"" uid \
    "\",\"ownerReferences\":[" owners "]},\"spec\":{\"nodeName\":\"n\"}}"
#define BOUND(metadata, uid)                                                                 \
    "{\"metadata\":{" metadata "},\"status\":{\"phase\":\"Bound\"},\"spec\":{\"claimRef\":{" \
    "\"namespace\":\"kube-system\",\"name\":\"data\",\"uid\":\"" uid "\"}}}"
#define CONTROLLER "{\"controller\":true}"
#define DELETING   "\"deletionTimestamp\":\"2026-01-01T00:00:00Z\""

enum { BACKUP_REVISION = 1000, QUOTA_BYTES = 64 * 1024 };

struct fixture {
    struct sim_node node;
    struct sim_disk *disk;
    struct arena arena;
    struct in_place_ops ops;
    struct json *volumes, *objects;
    const char *late_pod; /* written between the merge and the commit */
    bool offline, reopen;
    uint64_t live;
};

static void ignore_event(void *ctx, const struct store_event *e)
{
    (void)ctx;
    (void)e;
}

static void reopen_wanted(void *ctx)
{
    struct fixture *f = ctx;
    f->reopen = true;
}

static void open_store(struct fixture *f)
{
    assert_int_equal(node_open(&f->node, sim_disk_port(f->disk)), 0);
    replace_on_reopen(f->node.store, reopen_wanted, f);
}

static void start(struct fixture *f, uint64_t seed)
{
    *f = (struct fixture){.live = mem_live_count(), .disk = sim_disk_new(seed)};
    arena_init(&f->arena, 1 << 24);
    node_init(&f->node);
    f->node.options.quota_bytes = QUOTA_BYTES;
    open_store(f);
}

static void finish(struct fixture *f)
{
    node_done(&f->node);
    sim_disk_free(f->disk);
    arena_done(&f->arena);
    assert_int_equal(mem_live_count(), f->live);
}

static void put_all(struct fixture *f, const char *const *pairs)
{
    assert_int_equal(node_put(&f->node, "!format", "3"), 0);
    assert_int_equal(node_put(&f->node, KUBE_SYSTEM, NAMESPACE), 0);
    for (; *pairs; pairs += 2)
        assert_int_equal(node_put(&f->node, pairs[0], pairs[1]), 0);
}

static int give(struct fixture *f)
{
    return f->offline ? replace_apply_offline(f->node.store, f->ops.at, f->ops.count)
                      : node_txn(&f->node, NULL, 0, f->ops.at, f->ops.count);
}

static int stage(struct fixture *f, const char *key, const char *value)
{
    CLEANUP_BUF struct buf batch;
    buf_init(&batch, 1 << 20);
    in_place_batch_append(&batch, str_of(key), str_of(value));
    const int rc = in_place_stage(f->node.store, &f->arena, buf_str(&batch), &f->ops, NULL);
    return rc < 0 ? rc : give(f);
}

static int begin(struct fixture *f)
{
    in_place_begin(f->node.store, &f->arena, STR("attempt"), STR("run"), &f->ops);
    const int rc = give(f);
    return rc < 0 ? rc : stage(f, KUBE_SYSTEM, NAMESPACE);
}

static int commit(struct fixture *f)
{
    struct in_place_merge m = {.report_arena = &f->arena,
                               .volumes = f->volumes = json_new(&f->arena, JSON_ARRAY)};
    struct store_compare compares[IN_PLACE_RESOURCES_MAX];
    m.objects = f->objects = json_new(&f->arena, JSON_ARRAY);
    int rc = store_snapshot_take(f->node.store, &m.snapshot);
    while (rc == 0 && (rc = in_place_merge(&m, &f->arena, &f->ops, NULL)) > 0)
        rc = give(f);
    const size_t count = in_place_unchanged(&m, &f->arena, compares);
    in_place_merge_done(&m);
    if (f->late_pod)
        assert_int_equal(node_put(&f->node, f->late_pod, POD("late", "")), 0);
    f->ops.count = 1;
    f->ops.at[0] = in_place_commit(&f->arena, BACKUP_REVISION);
    return rc < 0 ? rc : f->offline ? give(f) : node_txn(&f->node, compares, count, f->ops.at, 1);
}

static int restore(struct fixture *f, const char *const *pairs)
{
    int rc = begin(f);
    for (; rc == 0 && *pairs; pairs += 2)
        rc = stage(f, pairs[0], pairs[1]);
    return rc < 0 ? rc : commit(f);
}

static bool has(struct fixture *f, const char *key, const char *text)
{
    const struct store_value *v = store_get(f->node.store, str_of(key));
    return v && str_find(store_value_bytes(v), str_of(text)) >= 0;
}

static bool lacks(struct fixture *f, const char *key)
{
    return !store_get(f->node.store, str_of(key));
}

#define PAIRS(...) ((const char *const[]){__VA_ARGS__, NULL})

static void what_describes_machines_stays(void **state)
{
    static const char *const prefixes[] = {"!ca/",
                                           MACHINE "upgrades/",
                                           MACHINE "nodemachines/",
                                           "/core/nodes/",
                                           MACHINE "members/",
                                           MACHINE "certificaterevocations/",
                                           MACHINE "backups/",
                                           MACHINE "nodeconfigurations/"};
    struct fixture f;
    (void)state;
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        start(&f, 1);
        const char *both = arena_printf(&f.arena, "%sboth", prefixes[i]);
        const char *old = arena_printf(&f.arena, "%sold", prefixes[i]);
        put_all(&f, PAIRS(both, "now"));
        assert_int_equal(restore(&f, PAIRS(both, "then", old, "then")), 0);
        assert_true(has(&f, both, "now") && lacks(&f, old));
        finish(&f);
    }
}

static void an_empty_store_takes_keys_but_no_requests(void **state)
{
    struct fixture f;
    (void)state;
    start(&f, 1);
    assert_int_equal(restore(&f, PAIRS("!signing-keys", "then", MACHINE "upgrades/u", "then",
                                       MACHINE "nodemachines/n", "reset", "!ca/set", "then",
                                       "!console/session", "then")),
                     0);
    assert_true(lacks(&f, "!ca/set") && lacks(&f, "!console/session"));
    assert_true(has(&f, BACKUP_RESTORED_RUN_KEY, "run"));
    assert_true(has(&f, "!signing-keys", "then") && lacks(&f, MACHINE "upgrades/u") &&
                lacks(&f, MACHINE "nodemachines/n"));
    finish(&f);
}

static void volumes_keep_their_data_and_size(void **state)
{
    struct fixture f;
    (void)state;
    start(&f, 1);
    put_all(&f, PAIRS(IN_PLACE_VOLUMES "grown", VOLUME("", "a", "20"), IN_PLACE_VOLUMES "new",
                      VOLUME("", "b", "1"), IN_PLACE_VOLUMES "released", VOLUME("", "c", "1")));
    assert_int_equal(restore(&f, PAIRS(CLAIMS "data", "{\"metadata\":{\"uid\":\"a\"}}",
                                       IN_PLACE_VOLUMES "erased", VOLUME(DELETING, "d", "1"),
                                       IN_PLACE_VOLUMES "grown", VOLUME("", "a", "10"),
                                       IN_PLACE_VOLUMES "released", VOLUME(DELETING, "c", "1"))),
                     0);
    assert_true(has(&f, IN_PLACE_VOLUMES "grown", "20") &&
                has(&f, IN_PLACE_VOLUMES "grown", "Delete"));
    assert_true(has(&f, IN_PLACE_VOLUMES "new", "Retain") && lacks(&f, IN_PLACE_VOLUMES "erased"));
    assert_true(has(&f, IN_PLACE_VOLUMES "released", "Retain") &&
                !has(&f, IN_PLACE_VOLUMES "released", "deletion"));
    assert_int_equal(json_count(f.volumes), 2);
    finish(&f);
}

static void bound_volumes_are_retained_and_reported(void **state)
{
    static const struct {
        const char *backup, *current, *outcome, *claim;
    } cases[] = {
        {NULL, BOUND(DELETING, "b"), "Unknown", "\"b\""},
        {BOUND("", "a"), BOUND(DELETING, "a"), "Undeleted", "\"a\""},
        {"{\"status\":{\"phase\":\"Available\"}}", BOUND("", "b"), "Claimed", "\"b\""},
        {BOUND("", "a"), BOUND("", "b"), "Rebound", "\"a\""},
    };
    const char *key = IN_PLACE_VOLUMES "v";
    struct fixture f;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        start(&f, 1);
        put_all(&f, PAIRS(key, cases[i].current));
        assert_int_equal(restore(&f, PAIRS(CLAIMS "data", "{\"metadata\":{\"uid\":\"a\"}}",
                                           cases[i].backup ? key : NULL, cases[i].backup)),
                         0);
        assert_true(has(&f, key, "Retain") && has(&f, key, "Bound") &&
                    has(&f, key, cases[i].claim) && !has(&f, key, "deletion"));
        assert_int_equal(json_count(f.volumes), 1);
        assert_string_equal(json_path_cstr(json_first(f.volumes), "outcome"), cases[i].outcome);
        finish(&f);
    }
}

static void a_commit_needs_a_staged_backup(void **state)
{
    struct fixture f;
    (void)state;
    start(&f, 1);
    put_all(&f, PAIRS("/a/b/c", "now"));
    in_place_begin(f.node.store, &f.arena, STR("attempt"), STR(""), &f.ops);
    assert_int_equal(give(&f), 0);
    assert_int_equal(commit(&f), -E_BAD_REQUEST);
    assert_true(has(&f, "/a/b/c", "now"));
    finish(&f);
}

static void a_newer_pod_terminates_before_its_name_is_free(void **state)
{
    struct fixture f;
    (void)state;
    start(&f, 1);
    put_all(&f, PAIRS("/core/pods/kube-system/db", POD("new", CONTROLLER)));
    assert_int_equal(restore(&f, PAIRS("/core/pods/kube-system/bare", POD("bare", ""),
                                       "/core/pods/kube-system/db", POD("old", CONTROLLER))),
                     0);
    assert_true(has(&f, "/core/pods/kube-system/db", "\"new\"") &&
                has(&f, "/core/pods/kube-system/db", "deletionTimestamp") &&
                has(&f, "/core/pods/kube-system/bare", "bare"));
    finish(&f);
}

static void a_pod_that_starts_during_the_commit_is_not_dropped(void **state)
{
    const char *late = "/core/pods/kube-system/late", *gone = "/core/pods/kube-system/gone";
    struct fixture f;
    (void)state;
    start(&f, 1);
    put_all(&f, PAIRS(gone, POD("gone", "")));
    f.late_pod = late;
    assert_int_equal(restore(&f, PAIRS("/a/b/c", "then")), -E_CONFLICT);
    assert_false(in_place_is_frozen(f.node.store, str_of(late)));
    const struct store_op ops[] = {{.is_delete = true, .key = str_of(gone)},
                                   {.key = STR(IN_PLACE_FREEZE_KEY), .value = STR("x")}};
    assert_int_equal(node_txn(&f.node, NULL, 0, ops, 2), 0);
    assert_true(in_place_is_frozen(f.node.store, str_of(late)));
    assert_false(in_place_is_frozen(f.node.store, STR("/coordination.k8s.io/leases/a/b")));
    f.late_pod = NULL;
    assert_int_equal(commit(&f), 0);
    assert_true(has(&f, late, "deletionTimestamp") && lacks(&f, gone));
    assert_false(in_place_is_frozen(f.node.store, str_of(late)));
    finish(&f);
}

/* Adds the name and the namespace of the key. */
static const char *object_text(struct fixture *f, const char *key, const char *text)
{
    struct json *o;
    char *json = arena_printf(&f->arena, "{%s}", text);
    for (char *quote; (quote = strchr(json, '\''));)
        *quote = '"';
    assert_int_equal(json_parse(&f->arena, str_of(json), NULL, &o, NULL), 0);
    struct str first, rest = str_of(key + store_key_resource(str_of(key)).n);
    str_split(&rest, '/', &first);
    json_set_path(&f->arena, o, "metadata.name", json_new_str(&f->arena, rest.p ? rest : first));
    if (rest.p)
        json_set_path(&f->arena, o, "metadata.namespace", json_new_str(&f->arena, first));
    CLEANUP_BUF struct buf out;
    buf_init(&out, QUOTA_BYTES);
    json_write(&out, o);
    return arena_str(&f->arena, buf_str(&out)).p;
}

static void check_object(struct fixture *f, const char *name, const struct merge_object *o)
{
    bool right = lacks(f, o->key) == !o->result;
    for (struct str word, rest = str_of(o->result);
         right && rest.n && str_split(&rest, ' ', &word);) {
        const char *text = arena_str(&f->arena, word).p;
        right = text[0] == '!' ? !has(f, o->key, text + 1) : has(f, o->key, text);
    }
    if (!right)
        fail_msg("%s: %s is not: %s", name, o->key, o->result ? o->result : "absent");
}

static void objects_are_merged_and_reported(void **state)
{
    struct fixture f;
    (void)state;
    for (const struct merge_case *c = merge_cases; c->name; c++) {
        start(&f, 1);
        put_all(&f, PAIRS("/core/namespaces/n", "{}"));
        assert_int_equal(begin(&f), 0);
        assert_int_equal(stage(&f, "/core/namespaces/n", "{}"), 0);
        for (const struct merge_object *o = c->objects; o->key; o++) {
            if (o->backup)
                assert_int_equal(stage(&f, o->key, object_text(&f, o->key, o->backup)), 0);
            if (o->current)
                assert_int_equal(node_put(&f.node, o->key, object_text(&f, o->key, o->current)), 0);
        }
        assert_int_equal(commit(&f), 0);
        for (const struct merge_object *o = c->objects; o->key; o++)
            check_object(&f, c->name, o);
        const char *report = "";
        for (const struct json *line = json_first(f.objects); line; line = line->next)
            report = arena_printf(&f.arena, "%s%s %s %s;", report, json_path_cstr(line, "kind"),
                                  json_path_cstr(line, "name"), json_path_cstr(line, "outcome"));
        if (!cstr_eq(report, c->report))
            fail_msg("%s: the report is '%s'", c->name, report);
        finish(&f);
    }
}

static void a_full_store_takes_a_full_backup_and_no_more(void **state)
{
    static char value[1024];
    struct fixture f;
    int count = 0;
    (void)state;
    memset(value, 'v', sizeof value - 1);
    start(&f, 1);
    put_all(&f, PAIRS("/a/b/c", "now"));
    assert_int_equal(begin(&f), 0);
    int rc;
    while ((rc = stage(&f, arena_printf(&f.arena, "/a/b/then%d", count), value)) == 0)
        count++;
    assert_int_equal(rc, -E_QUOTA);
    assert_true(count * (sizeof value + STORE_KEY_COST) > QUOTA_BYTES);
    int written = 0;
    while (node_put(&f.node, arena_printf(&f.arena, "/a/b/now%d", written), value) == 0)
        written++;
    assert_true(written > count / 2); /* the staged values take none of the quota */
    assert_int_equal(commit(&f), 0);
    assert_true(has(&f, "/a/b/then0", "v") && lacks(&f, "/a/b/now0"));
    assert_int_equal(replace_area_bytes(f.node.store), 0);
    finish(&f);
}

static void the_format_and_the_cluster_are_checked(void **state)
{
    struct fixture f;
    (void)state;
    start(&f, 1);
    put_all(&f, PAIRS("/a/b/c", "now"));
    assert_int_equal(in_place_check(f.node.store, &f.arena, STR("cluster"), NULL), 0);
    assert_int_equal(in_place_check(f.node.store, &f.arena, STR("other"), NULL), -E_INVALID);
    assert_int_equal(stage(&f, "!format", "1000"), -E_UNSUPPORTED);
    assert_int_equal(node_put(&f.node, "!format", "2"), 0);
    assert_int_equal(in_place_check(f.node.store, &f.arena, STR("cluster"), NULL), -E_CONFLICT);
    finish(&f);
}

/* False: the restore ended before that operation. */
static bool cut_power(uint64_t nth, bool offline)
{
    struct fixture f;
    struct store_watch *watch;
    start(&f, nth);
    put_all(&f, PAIRS("/a/b/both", "now", "/a/b/new", "now", "!key", "now"));
    const int64_t before = store_revision(f.node.store);
    f.offline = offline;
    if (!offline)
        assert_int_equal(
            store_watch_new(f.node.store, STR("/"), before, ignore_event, NULL, &watch), 0);
    sim_disk_die_at(f.disk, nth);
    const int rc = restore(&f, PAIRS("/a/b/both", "then", "/a/b/old", "then"));
    for (int i = 0; i < 100 && rc == 0 && !f.reopen && !sim_disk_dead(f.disk); i++)
        assert_int_equal(loop_turn(f.node.loop, 1), 0);
    assert_true(offline || has(&f, "/a/b/both", "now")); /* its watch never sees the new state */
    const bool cut = sim_disk_dead(f.disk), promised = offline ? f.reopen : rc == 0;
    assert_true(cut || f.reopen);
    node_close(&f.node);
    sim_disk_die_at(f.disk, 0);
    sim_disk_crash(f.disk);
    open_store(&f);
    assert_true(has(&f, "!key", "now"));
    if (promised || !lacks(&f, IN_PLACE_DONE_KEY)) {
        assert_true(has(&f, "/a/b/both", "then") && has(&f, "/a/b/old", "then") &&
                    lacks(&f, "/a/b/new"));
        assert_true(store_get(f.node.store, STR("/a/b/both"))->mod_revision > BACKUP_REVISION);
        assert_int_equal(
            store_watch_new(f.node.store, STR("/"), before, ignore_event, NULL, &watch),
            -E_EXPIRED);
    } else {
        assert_true(has(&f, "/a/b/both", "now") && has(&f, "/a/b/new", "now") &&
                    lacks(&f, "/a/b/old"));
    }
    assert_int_equal(node_put(&f.node, "/a/b/next", "1"), 0);
    finish(&f);
    return cut;
}

static void a_power_cut_leaves_the_old_or_the_new_state(void **state)
{
    (void)state;
    for (int offline = 0; offline < 2; offline++) {
        uint64_t nth = 1;
        while (cut_power(nth, offline))
            nth++;
        assert_true(nth > 4);
    }
}

#define RECORDS     MACHINE "replicatedvolumes/"
#define VOLUME_KEYS "/core/secrets/kube-system/replicated-volume-"
#define OLD_RECORD  "{\"status\":{\"epoch\":5,\"peerCurrent\":true}}"

static void no_old_record_of_a_replicated_volume_comes_back(void **state)
{
    const char *const *backup = PAIRS(RECORDS "both", OLD_RECORD, RECORDS "old", OLD_RECORD,
                                      VOLUME_KEYS "both", "then", VOLUME_KEYS "old", "then");
    struct fixture f;
    (void)state;
    start(&f, 1);
    put_all(&f, PAIRS(RECORDS "both", "now", VOLUME_KEYS "both", "now", VOLUME_KEYS "new", "now"));
    assert_int_equal(restore(&f, backup), 0);
    assert_true(has(&f, RECORDS "both", "now") && lacks(&f, RECORDS "old"));
    assert_true(has(&f, VOLUME_KEYS "both", "now") && has(&f, VOLUME_KEYS "new", "now") &&
                has(&f, VOLUME_KEYS "old", "then"));
    finish(&f);

    start(&f, 1);
    assert_int_equal(restore(&f, backup), 0);
    assert_true(has(&f, RECORDS "old", "epoch") && !has(&f, RECORDS "old", "peerCurrent"));
    finish(&f);
}

static void a_replicated_volume_is_recovered_from_either_node(void **state)
{
    static const char volume[] =
        BOUND("\"name\":\"v\",\"labels\":{\"machine.keelson.dev/node\":\"a\"},"
              "\"annotations\":{\"machine.keelson.dev/replicated\":\"true\","
              "\"pv.kubernetes.io/provisioned-by\":\"machine.keelson.dev/local\"}",
              "a");
    static const char *const rows[][3] = {
        {RECORDS "v",
         "{\"spec\":{\"deletion\":\"Keep\"},\"status\":{\"copies\":[{\"state\":\"Kept\"}]}}",
         "Recovered"},
        {"/core/nodes/a",
         "{\"metadata\":{\"annotations\":{\"machine.keelson.dev/deleted-volumes\":"
         "\"{\\\"/disk/v\\\":{\\\"replicated\\\":true}}\"}}}",
         "Recovered"},
        {RECORDS "v", "{\"spec\":{\"deletion\":\"Keep\"}}", "Deleted"},
    };
    struct fixture f;
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        start(&f, 1);
        put_all(&f, PAIRS(rows[i][0], rows[i][1]));
        assert_int_equal(restore(&f, PAIRS(CLAIMS "data", "{\"metadata\":{\"uid\":\"a\"}}",
                                           IN_PLACE_VOLUMES "v", volume)),
                         0);
        assert_string_equal(json_path_cstr(json_first(f.volumes), "outcome"), rows[i][2]);
        finish(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_describes_machines_stays),
        cmocka_unit_test(an_empty_store_takes_keys_but_no_requests),
        cmocka_unit_test(volumes_keep_their_data_and_size),
        cmocka_unit_test(no_old_record_of_a_replicated_volume_comes_back),
        cmocka_unit_test(a_replicated_volume_is_recovered_from_either_node),
        cmocka_unit_test(bound_volumes_are_retained_and_reported),
        cmocka_unit_test(a_commit_needs_a_staged_backup),
        cmocka_unit_test(a_newer_pod_terminates_before_its_name_is_free),
        cmocka_unit_test(a_pod_that_starts_during_the_commit_is_not_dropped),
        cmocka_unit_test(objects_are_merged_and_reported),
        cmocka_unit_test(a_full_store_takes_a_full_backup_and_no_more),
        cmocka_unit_test(the_format_and_the_cluster_are_checked),
        cmocka_unit_test(a_power_cut_leaves_the_old_or_the_new_state),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

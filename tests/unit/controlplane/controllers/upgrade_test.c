/* The Upgrade controller: the gate for stored formats, and what takes time or another controller.
 * The rest is in tests/cluster/ctl/upgrade_test.py and tests/sim/scenarios. */
#include "unit_fixture.h"

#include "lib/base/version.h"

#define API      "/apis/machine.keelson.dev/v1alpha1/"
#define UPGRADES API "upgrades"
#define MACHINES API "nodemachines"
#define STATUS   UPGRADES "/it/status"

/* JSON in this file has ' for ". */
#define NODE(name)                                                                     \
    "{'metadata':{'name':'" name "','uid':'" name "','resourceVersion':'9'},'status':" \
    "{'conditions':[{'type':'Ready','status':'True'}]}}"
#define CORDONED(name)                                                                \
    "{'metadata':{'name':'" name "','uid':'" name "','resourceVersion':'9'},'spec':{" \
    "'unschedulable':true},'status':{'conditions':[{'type':'Ready','status':'True'}]}}"
#define UPGRADE_TO(version, nodes)                                                           \
    "{'metadata':{'name':'it','uid':'u','resourceVersion':'9','generation':1,'finalizers':[" \
    "'machine.keelson.dev/upgrade']},'spec':{'version':'" version                            \
    "','backup':'None'},'status':{'phase':"                                                  \
    "'Progressing','startTime':'2023-11-14T22:00:00Z','nodes':[" nodes "]}}"
#define UPGRADE(nodes)    UPGRADE_TO("0.2.1", nodes)
#define REQUEST(activate) "'release':{'request':'u','version':'0.2.1','activate':" activate "}"
#define MEMBER(name, id) \
    "{'metadata':{'name':'" name "','uid':'" name "'},'spec':{'id':'000000000000000" id "'}}"
#define REBOOT      "'power':{'request':'p','time':'2023-11-14T22:13:20Z'}"
#define CONFIGURING "'configuration':{'request':'c'}"

static struct unit_fixture f;
static uint32_t format;
static char warning[512];

static uint32_t format_current(void *ctx)
{
    (void)ctx;
    return format;
}

static int format_raise(void *ctx, uint32_t to)
{
    (void)ctx;
    format = to;
    return 0;
}

static void keep_warning(void *ctx, const char *key, const char *text)
{
    (void)ctx;
    (void)key;
    snprintf(warning, sizeof warning, "%s", text ? text : "");
}

static const char *quoted(const char *text)
{
    static char json[4096];
    snprintf(json, sizeof json, "%s", text);
    for (char *p = json; (p = strchr(p, '\''));)
        *p = '"';
    return json;
}

static void begin(const char *upgrades, const char *nodes, const char *members)
{
    unit_open(&f);
    format = 1;
    f.ctl.format = (struct stored_format){2, format_current, format_raise, NULL};
    f.ctl.warn = keep_warning;
    unit_start(&f, upgrade_start);
    unit_list(&f, UPGRADES, 10, quoted(upgrades));
    unit_list(&f, "/api/v1/nodes", 10, quoted(nodes));
    unit_list(&f, API "members", 10, quoted(members));
    unit_list(&f, API "backups", 10, "");
    unit_list(&f, API "replicatedvolumes", 10, "");
    unit_list(&f, "/api/v1/pods", 10, "");
    unit_list(&f, "/apis/policy/v1/poddisruptionbudgets", 10, "");
}

static const char *machine(const char *name, const char *version, const char *phase,
                           const char *spec)
{
    static int revision = 10;
    char text[1024];
    snprintf(text, sizeof text,
             "{'metadata':{'name':'%s','uid':'%s','resourceVersion':'%d'},'spec':{%s},'status':{"
             "'appliance':true,'version':'%s','release':{'request':'u','phase':'%s'}}}",
             name, name, ++revision, spec, version, phase);
    return quoted(text);
}

static void report(const char *object)
{
    unit_event(&f, MACHINES, "MODIFIED", object);
    unit_pass(&f, 1000);
}

/* Responds to the write of the status, which must hold the text. */
static void expect_status(const char *text)
{
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    if (!strstr(c->body, text))
        fail_msg("%s is not in %s", text, c->body);
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"9\"}}");
    unit_pass(&f, 1);
}

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static void a_format_is_raised_only_when_all_members_are_confirmed(void **state)
{
    (void)state;
    begin("", NODE("a") "," NODE("b") "," NODE("worker"), NODE("a") "," NODE("b"));
    unit_list(&f, MACHINES, 10, machine("a", keelson_version, "Confirmed", ""));
    unit_pass(&f, 1000);
    assert_int_equal(format, 1); /* b has no NodeMachine */
    assert_string_equal(warning, "");
    report(machine("b", "0.1.0", "RolledBack", ""));
    assert_int_equal(format, 1);
    report(machine("b", keelson_version, "Trial", ""));
    assert_int_equal(format, 1);
    report(machine("b", keelson_version, "Confirmed", ""));
    assert_int_equal(format, 2);
}

static const char *reporting(const char *version, const char *reported_by, int reads_max)
{
    static int revision = 100;
    char text[512];
    snprintf(text, sizeof text,
             "{'metadata':{'name':'b','uid':'b','resourceVersion':'%d'},'status':{'version':'%s',"
             "'formats':{'readsMax':%d,'reportedBy':'%s'}}}",
             ++revision, version, reads_max, reported_by);
    return quoted(text);
}

static void the_format_that_a_member_reports_counts_more_than_its_version(void **state)
{
    (void)state;
    begin("", NODE("a") "," NODE("b"), NODE("a") "," NODE("b"));
    unit_list(&f, MACHINES, 10, machine("a", keelson_version, "Confirmed", ""));
    report(reporting("99.0.0", "99.0.0", 1));
    assert_int_equal(format, 1);
    report(reporting("0.1.0", "0.1.1", 2)); /* it has rolled back since */
    assert_int_equal(format, 1);
    report(reporting("0.1.1", "0.1.1", 2));
    assert_int_equal(format, 2);
}

static void annotate(const char *version, int revision)
{
    char text[256];
    snprintf(text, sizeof text,
             "{'metadata':{'name':'b','uid':'b','resourceVersion':'%d','annotations':{"
             "'machine.keelson.dev/version':'%s'}}}",
             revision, version);
    unit_event(&f, API "members", "MODIFIED", quoted(text));
    unit_pass(&f, 1000);
}

static void a_member_without_a_node_is_named_until_its_annotation_is_right(void **state)
{
    static const char *const wrong[] = {"", "0.3.0", "v9.0.0", "9.0", "latest"};
    (void)state;
    begin("", NODE("a"), NODE("a") "," NODE("b"));
    unit_list(&f, MACHINES, 10, machine("a", keelson_version, "Trial", ""));
    unit_pass(&f, 1000);
    assert_string_equal(warning, "");
    report(machine("a", keelson_version, "Confirmed", ""));
    for (int i = 0; i < (int)(sizeof wrong / sizeof wrong[0]); i++) {
        annotate(wrong[i], 20 + i);
        assert_int_equal(format, 1);
        assert_non_null(strstr(warning, "member b reports no version"));
    }
    annotate(strrchr(warning, '=') + 1, 30);
    assert_int_equal(format, 2);
    assert_string_equal(warning, "");
}

static void the_warning_ends_with_the_leadership(void **state)
{
    (void)state;
    begin("", "", NODE("b"));
    unit_list(&f, MACHINES, 10, "");
    unit_pass(&f, 1000);
    assert_string_not_equal(warning, "");
    unit_close(&f);
    assert_string_equal(warning, "");
}

static void without_members_a_format_waits_for_all_nodes(void **state)
{
    (void)state;
    begin("", NODE("a") "," NODE("b"), "");
    unit_list(&f, MACHINES, 10, machine("a", keelson_version, "Confirmed", ""));
    report(machine("b", "0.1.0", "Confirmed", ""));
    assert_int_equal(format, 1);
    report(machine("b", keelson_version, "Confirmed", ""));
    assert_int_equal(format, 2);
}

static void no_format_is_raised_during_an_upgrade_and_nodes_are_told_the_current_one(void **state)
{
    int minor_bytes = (int)(strchr(strchr(keelson_version, '.') + 1, '.') - keelson_version);
    char upgrade[1024];
    (void)state;
    snprintf(upgrade, sizeof upgrade, UPGRADE_TO("%.*s.999", ""), minor_bytes, keelson_version);
    begin(upgrade, NODE("a"), NODE("a"));
    unit_list(&f, MACHINES, 10, machine("a", keelson_version, "", ""));
    unit_pass(&f, 1000);
    expect_status("staging the release on a");
    assert_int_equal(format, 1);
    assert_non_null(strstr(unit_write(&f, "PATCH", MACHINES "/a")->body, "\"storedFormat\":1"));
}

static void no_node_starts_during_a_configuration_change(void **state)
{
    (void)state;
    begin(UPGRADE(""), NODE("a"), "");
    unit_list(&f, MACHINES, 10, machine("a", "0.2.0", "Staged", REQUEST("false") "," CONFIGURING));
    unit_pass(&f, 1000);
    expect_status("a: its configuration change has not finished");
    report(machine("a", "0.2.0", "Staged", REQUEST("false")));
    expect_status("Draining");
}

static void a_drained_node_waits_for_a_configuration_change_that_began_meanwhile(void **state)
{
    (void)state;
    begin(UPGRADE("{'name':'a','phase':'Rebooting'}"), NODE("a"), "");
    unit_list(&f, MACHINES, 10, machine("a", "0.2.0", "Staged", REQUEST("false") "," CONFIGURING));
    unit_pass(&f, 1000);
    expect_status("a: its configuration change has not finished");
    assert_null(unit_write(&f, "PATCH", MACHINES));
    report(machine("a", "0.2.0", "Staged", REQUEST("false")));
    expect_status("rebooting into 0.2.1");
    assert_non_null(strstr(unit_write(&f, "PATCH", MACHINES "/a")->body, "\"activate\":true"));
}

static const struct raft_members *three_members(void *ctx)
{
    static const struct raft_members members = {.count = 3,
                                                .at = {{.id = 1}, {.id = 2}, {.id = 3}}};
    (void)ctx;
    return &members;
}

static uint64_t one(void *ctx)
{
    (void)ctx;
    return 1;
}

static bool always(void *ctx, uint64_t id)
{
    (void)id;
    return one(ctx);
}

static void a_member_that_is_told_to_reboot_does_not_count_for_quorum(void **state)
{
    static const struct ctl_replicas replicas = {.node_name = "a",
                                                 .self = one,
                                                 .members = three_members,
                                                 .connected = always,
                                                 .caught_up = always};
    (void)state;
    begin(UPGRADE(""), NODE("a") "," NODE("b") "," NODE("c"),
          MEMBER("a", "1") "," MEMBER("b", "2") "," MEMBER("c", "3"));
    f.ctl.replicas = &replicas;
    unit_list(&f, MACHINES, 10, machine("c", "0.2.0", "Staged", REQUEST("false") "," REBOOT));
    unit_pass(&f, 1000);
    expect_status("c: is rebooting or shutting down");
    unit_event(&f, MACHINES, "ADDED", machine("b", "0.2.0", "Staged", REQUEST("false")));
    unit_pass(&f, 1000);
    expect_status("b: its reboot would lose quorum: member c is out of service (reboot)");
    report(machine("c", "0.2.0", "Staged", REQUEST("false")));
    expect_status("Draining");
}

static void a_node_that_never_returns_fails_the_upgrade(void **state)
{
    (void)state;
    begin(UPGRADE("{'name':'a','phase':'Rebooting'}"), NODE("a"), "");
    unit_list(&f, MACHINES, 10, machine("a", "0.2.0", "Rebooting", REQUEST("true")));
    unit_pass(&f, 1000);
    expect_status("rebooting into 0.2.1");
    unit_pass(&f, 69 * 60 * 1000);
    expect_status("rebooting into 0.2.1");
    unit_pass(&f, 2 * 60 * 1000);
    expect_status("a: has not finished its reboot in 70 minutes");
    assert_non_null(strstr(f.events, "NodeTimedOut"));
}

static void a_drain_is_reported_as_blocked_only_after_five_minutes(void **state)
{
    (void)state;
    begin(UPGRADE("{'name':'a','phase':'Draining'}"), CORDONED("a") "," NODE("b"), "");
    unit_event(&f, "/api/v1/pods", "ADDED",
               quoted("{'metadata':{'namespace':'ns','name':'db','uid':'p','resourceVersion':'11'},"
                      "'spec':{'nodeName':'a'}}"));
    unit_list(&f, MACHINES, 10, machine("a", "0.2.0", "Staged", REQUEST("false")));
    unit_pass(&f, 1000);
    struct script_call *c = unit_write(&f, "POST", "/api/v1/namespaces/ns/pods/db/eviction");
    assert_non_null(c);
    script_answer(c, 429, quoted("{'details':{'causes':[{'message':'the budget needs db'}]}}"));
    expect_status("Draining");
    unit_pass(&f, 4 * 60 * 1000);
    expect_status("the budget needs db");
    assert_null(strstr(f.events, "DrainBlocked"));
    unit_pass(&f, 61 * 1000);
    expect_status("cannot evict pod ns/db");
    assert_non_null(strstr(f.events, "DrainBlocked"));
}

static void large_pods_and_budgets_do_not_stop_a_drain(void **state)
{
    enum { COUNT = 30, BYTES = 200 * 1024 };
    (void)state;
    unit_open(&f);
    unit_start(&f, upgrade_start);
    unit_list(&f, UPGRADES, 10, quoted(UPGRADE("{'name':'a','phase':'Draining'}")));
    unit_list(&f, "/api/v1/nodes", 10, quoted(CORDONED("a") "," NODE("b")));
    unit_list(&f, API "members", 10, "");
    unit_list(&f, API "backups", 10, "");
    unit_list(&f, API "replicatedvolumes", 10, "");
    unit_list_large(&f, "/api/v1/pods",
                    quoted("{'metadata':{'namespace':'ns','name':'p#','uid':'p#','finalizers':[@],"
                           "'ownerReferences':[{'controller':true,'uid':'set'}]},"
                           "'spec':{'nodeName':'a'}}"),
                    COUNT, BYTES);
    unit_list_large(&f, "/apis/policy/v1/poddisruptionbudgets",
                    quoted("{'metadata':{'namespace':'ns','name':'b#'},'spec':{'selector':{"
                           "'matchExpressions':[{'key':'k','operator':'In','values':[@]}]}}}"),
                    COUNT, BYTES);
    unit_list(&f, MACHINES, 10, machine("a", "0.2.0", "Staged", REQUEST("false")));
    unit_pass(&f, 1000);
    assert_non_null(unit_write(&f, "POST", "/api/v1/namespaces/ns/pods/p29/eviction"));
    expect_status("Draining");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_format_is_raised_only_when_all_members_are_confirmed, teardown),
        cmocka_unit_test_teardown(a_member_without_a_node_is_named_until_its_annotation_is_right,
                                  teardown),
        cmocka_unit_test(the_warning_ends_with_the_leadership),
        cmocka_unit_test_teardown(the_format_that_a_member_reports_counts_more_than_its_version,
                                  teardown),
        cmocka_unit_test_teardown(without_members_a_format_waits_for_all_nodes, teardown),
        cmocka_unit_test_teardown(
            no_format_is_raised_during_an_upgrade_and_nodes_are_told_the_current_one, teardown),
        cmocka_unit_test_teardown(no_node_starts_during_a_configuration_change, teardown),
        cmocka_unit_test_teardown(
            a_drained_node_waits_for_a_configuration_change_that_began_meanwhile, teardown),
        cmocka_unit_test_teardown(a_member_that_is_told_to_reboot_does_not_count_for_quorum,
                                  teardown),
        cmocka_unit_test_teardown(a_node_that_never_returns_fails_the_upgrade, teardown),
        cmocka_unit_test_teardown(a_drain_is_reported_as_blocked_only_after_five_minutes, teardown),
        cmocka_unit_test_teardown(large_pods_and_budgets_do_not_stop_a_drain, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

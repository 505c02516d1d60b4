/* The rule, on control plane nodes a, b, ... and workers w, x, y. The Node "gone" is deleted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "kube/maintenance/maintenance.h"

/* JSON in this file has ' for ". */
#define ACTIVATED(phase)                                                                     \
    "'spec':{'release':{'request':'u','activate':true}},'status':{'release':{'request':'u'," \
    "'phase':'" phase "'}}"
#define POWER(action, more) \
    "'spec':{'power':{'request':'p','time':'1970-01-01T00:00:00Z','action':'" action "'" more "}}"
#define CONFIGURING    "'spec':{'configuration':{'request':'c'}}"
#define CLAIMS_A_TRIAL "'status':{'release':{'phase':'Trial'},'configuration':{'phase':'Trial'}}"
#define CONTROL_PLANE  "'status':{'controlPlane':true}"

static struct arena arena;
static struct maintenance m;

static const struct json *parse(char *text)
{
    struct json *tree;
    for (char *p = text; (p = strchr(p, '\''));)
        *p = '"';
    assert_int_equal(json_parse(&arena, str_of(text), NULL, &tree, NULL), 0);
    return tree;
}

static bool has_node(const void *ctx, const char *name)
{
    (void)ctx;
    return !cstr_eq(name, "gone");
}

static void begin(unsigned voters)
{
    m = (struct maintenance){.arena = &arena, .has_node = has_node, .voter_count = voters};
    for (unsigned i = 0; i < voters; i++) {
        m.voters[i] = (struct maintenance_voter){.id = i + 1, .connected = true};
        maintenance_add_member(
            &m, parse(arena_printf(&arena, "{'metadata':{'name':'%c'},'spec':{'id':'%u'}}",
                                   (int)('a' + i), i + 1)));
    }
}

static void machine(const char *name, const char *fields)
{
    maintenance_add_machine(
        &m, parse(arena_printf(&arena, "{'metadata':{'name':'%s'},%s}", name, fields)));
}

static void drain(const char *name, const char *spec)
{
    maintenance_add_upgrade(
        &m, parse(arena_printf(
                &arena,
                "{'metadata':{'name':'u'},'spec':{%s},'status':{'nodes':[{'name':'%s','phase':'"
                "Draining'},"
                "{'name':'a'},{'name':'x'},{'name':'y'},{'name':'z','phase':'Skipped'}]}}",
                spec, name)));
}

/* words NULL: it may go down. */
static void expect(const char *node, enum maintenance_cause cause, const char *words)
{
    const char *why = maintenance_check(&m, (struct maintenance_request){node, cause, false});
    if (words ? !why || !strstr(why, words) : why != NULL)
        fail_msg("%s, cause %d: %s", node, cause, why ? why : "allowed");
}

static void every_disruption_of_a_member_counts_against_every_other(void **state)
{
    static const char *const all[] = {ACTIVATED("Staged"), CONFIGURING,
                                      CLAIMS_A_TRIAL,      POWER("Reset", ""),
                                      POWER("Reboot", ""), POWER("Shutdown", "")};
    (void)state;
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        for (unsigned cause = 1; cause <= MAINTENANCE_REMOVAL; cause *= 2) {
            begin(3);
            expect("b", cause, NULL);
            machine("c", all[i]);
            expect("b", cause, "quorum");
        }
}

static void control_planes_and_configuration_changes_hold_the_lock_alone(void **state)
{
    (void)state;
    begin(5);
    drain("c", "'maxUnavailable':3");
    expect("b", MAINTENANCE_RESET, "held by c (Upgrade u)");
    expect("w", MAINTENANCE_UPGRADE, "held by c");
    expect("c", MAINTENANCE_RESET, "its Upgrade u has not finished");
    expect("b", MAINTENANCE_REMOVAL, NULL);
    begin(3);
    m.max_unavailable = 3;
    machine("w", CONFIGURING);
    expect("x", MAINTENANCE_UPGRADE, "held by w (configuration change)");
}

static void workers_share_the_lock_up_to_max_unavailable(void **state)
{
    (void)state;
    begin(3);
    drain("w", "'maxUnavailable':'99%'");
    expect("x", MAINTENANCE_RESET, NULL);
    expect("x", MAINTENANCE_CONFIGURATION, "held by w");
    expect("a", MAINTENANCE_UPGRADE, "held by w");
    machine("x", POWER("Reset", ""));
    expect("y", MAINTENANCE_UPGRADE, "maxUnavailable is used up by w (Upgrade u), x (reset)");
}

static void drained_nodes_take_turns_after_max_unavailable_was_lowered(void **state)
{
    const struct maintenance_request request = {"w", MAINTENANCE_UPGRADE, true};
    (void)state;
    begin(1);
    drain("w", "");
    drain("x", "");
    assert_null(maintenance_check(&m, request));
    machine("x", ACTIVATED("Staged"));
    assert_non_null(maintenance_check(&m, request));
}

static void only_unfinished_requests_of_existing_nodes_hold_the_lock(void **state)
{
    (void)state;
    begin(3);
    machine("w", POWER("Shutdown", ""));
    m.now_ms = 3600000;
    machine("w", POWER("Reset", ""));
    machine("x", ACTIVATED("RolledBack"));
    machine("y", CLAIMS_A_TRIAL);
    machine("gone", ACTIVATED("Rebooting"));
    drain("gone", "");
    assert_string_equal(maintenance_holders(&m), "");
    machine("x", ACTIVATED("Rebooting"));
    assert_string_equal(maintenance_holders(&m), "x (upgrade)");
}

static void a_member_that_is_lost_anyway_can_be_removed(void **state)
{
    (void)state;
    begin(3);
    machine("c", CONFIGURING);
    m.voters[1].connected = false;
    expect("b", MAINTENANCE_REMOVAL, NULL);
    expect("c", MAINTENANCE_REMOVAL, "b is not connected");
    m.voters[1].connected = true;
    machine("b", POWER("Reset", ",'force':true"));
    expect("b", MAINTENANCE_REMOVAL, NULL);
}

static void small_control_planes(void **state)
{
    (void)state;
    begin(2);
    m.voters[m.voter_count++] =
        (struct maintenance_voter){.id = 9, .connected = true}; /* leaving */
    expect("a", MAINTENANCE_UPGRADE, "allowQuorumLoss");
    expect("a", MAINTENANCE_CONFIGURATION, NULL);
    expect("a", MAINTENANCE_RESET, NULL);
    m.allow_quorum_loss = true;
    expect("a", MAINTENANCE_UPGRADE, NULL);
    m.voters[1].lagging = true;
    expect("a", MAINTENANCE_UPGRADE, "b has not caught up");
    begin(1);
    expect("a", MAINTENANCE_UPGRADE, NULL);
    expect("a", MAINTENANCE_RESET, "last control plane node");
}

static void an_external_etcd_keeps_one_api_server(void **state)
{
    (void)state;
    begin(3); /* Members from a restored backup */
    m.voter_count = 0;
    machine("a", CONTROL_PLANE);
    expect("a", MAINTENANCE_RESET, "would be destroyed");
    machine("b", CONTROL_PLANE);
    expect("a", MAINTENANCE_UPGRADE, NULL);
    machine("b", POWER("Shutdown", ""));
    expect("a", MAINTENANCE_UPGRADE, "b is out of service (shutdown)");
}

#define IN_SYNC "'peerCurrent':true,'phase':'Healthy'"

/* With w as its primary. */
static void volume(const char *peer, const char *spec, const char *status)
{
    maintenance_add_volume(
        &m,
        parse(arena_printf(
            &arena,
            "{'metadata':{'name':'v'},'spec':{%s'claim':{'namespace':'n','name':'c'},'copies':"
            "[{'node':'w'},{'node':'%s'}]},'status':{%s,'epochID':'1','primary':'w','nodes':"
            "['w','%s'],'copies':[{'node':'w','candidate':true},{'node':'%s','candidate':true}]}}",
            spec, peer, status, peer, peer)));
}

static void an_upgrade_waits_only_for_what_it_would_make_worse(void **state)
{
    static const char last[] = "last current copy of the replicated volume v (n/c)";
    static const struct {
        const char *peer, *spec, *status, *of_primary, *of_peer;
    } cases[] = {{"x", "", IN_SYNC, NULL, NULL},
                 {"x", "", "'phase':'Degraded'", last, NULL},
                 {"x", "", "'peerCurrent':true,'phase':'Degraded'", last, last},
                 {"gone", "", IN_SYNC, last, NULL},
                 {"x", "'new':true,", "'phase':'Provisioning'", NULL, NULL},
                 {"x", "'deletion':'Erase',", "'phase':'Deleted'", NULL, NULL}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin(3);
        volume(cases[i].peer, cases[i].spec, cases[i].status);
        expect("w", MAINTENANCE_UPGRADE, cases[i].of_primary);
        expect(cases[i].peer, MAINTENANCE_UPGRADE, cases[i].of_peer);
        expect("y", MAINTENANCE_UPGRADE, NULL);
        expect("w", MAINTENANCE_CONFIGURATION, NULL); /* it may be the repair */
    }
}

static void without_a_drain_an_upgrade_waits_only_for_a_running_repair(void **state)
{
    (void)state;
    for (int repairs = 0; repairs < 2; repairs++) {
        begin(3);
        volume("x", "", "'phase':'Degraded'");
        maintenance_add_volume(
            &m, parse(arena_printf(&arena,
                                   "{'spec':{'copies':[{'node':'w'},{'node':'y'}]},"
                                   "'status':{'copies':[{'node':'y','state':'%s'}]}}",
                                   repairs ? "Syncing" : "Missing")));
        expect("w", MAINTENANCE_UPGRADE, "set spec.drain.skip");
        maintenance_set_limits(&m, parse((char[]){"{'drain':{'skip':true}}"}), 3);
        expect("w", MAINTENANCE_UPGRADE, repairs ? "until the other copy is current" : NULL);
    }
}

static void the_holders_of_a_volume_are_not_upgraded_together(void **state)
{
    (void)state;
    begin(3);
    volume("x", "", IN_SYNC);
    drain("w", "'maxUnavailable':3");
    expect("y", MAINTENANCE_UPGRADE, NULL);
    expect("x", MAINTENANCE_UPGRADE, "other copy of the replicated volume v (n/c) is on a node");
    const struct maintenance_request drained = {"x", MAINTENANCE_UPGRADE, true};
    assert_null(maintenance_check(&m, drained));
    machine("w", ACTIVATED("Staged"));
    assert_non_null(maintenance_check(&m, drained));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_disruption_of_a_member_counts_against_every_other),
        cmocka_unit_test(control_planes_and_configuration_changes_hold_the_lock_alone),
        cmocka_unit_test(workers_share_the_lock_up_to_max_unavailable),
        cmocka_unit_test(drained_nodes_take_turns_after_max_unavailable_was_lowered),
        cmocka_unit_test(only_unfinished_requests_of_existing_nodes_hold_the_lock),
        cmocka_unit_test(a_member_that_is_lost_anyway_can_be_removed),
        cmocka_unit_test(small_control_planes),
        cmocka_unit_test(an_upgrade_waits_only_for_what_it_would_make_worse),
        cmocka_unit_test(without_a_drain_an_upgrade_waits_only_for_a_running_repair),
        cmocka_unit_test(the_holders_of_a_volume_are_not_upgraded_together),
        cmocka_unit_test(an_external_etcd_keeps_one_api_server),
    };
    arena_init(&arena, 1 << 24);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_done(&arena);
    return failed;
}

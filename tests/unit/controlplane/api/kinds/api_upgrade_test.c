/* When an Upgrade takes another release, and which windows it accepts. */
#include <stdio.h>
#include <string.h>

#include "../api_fixture.h"
#include "controlplane/store/format.h"
#include "lib/release/format_gate.h"

#define UPGRADES "/apis/machine.keelson.dev/v1alpha1/upgrades"
#define IT       UPGRADES "/it"

/* JSON in this file has ' for ". */
static struct answer *send(struct fixture *f, const char *target, const char *type,
                           const char *member, const char *members)
{
    char body[512];
    snprintf(body, sizeof body,
             "{'apiVersion':'machine.keelson.dev/v1alpha1','kind':'Upgrade','metadata':{'name':"
             "'it'},'%s':{%s}}",
             member, members);
    for (char *p = body; (p = strchr(p, '\''));)
        *p = '"';
    return ask_with(f, NULL, "PATCH", target, type, NULL, body);
}

static struct answer *apply(struct fixture *f, const char *spec)
{
    return send(f, IT "?fieldManager=git", "application/apply-patch+yaml", "spec", spec);
}

static void report(struct fixture *f, const char *status)
{
    expect(send(f, IT "/status", "application/merge-patch+json", "status", status), 200);
}

static void expect_invalid(const struct answer *a, const char *words)
{
    expect(a, 422);
    if (!strstr(at(a, "message"), words))
        fail_msg("%s is not in %s", words, at(a, "message"));
}

static void raise_format(struct fixture *f, uint32_t to)
{
    const struct stored_format format = store_format_port(f->node.store);
    assert_int_equal(format.raise(format.ctx, to), 0);
    fixture_turn(f, 20);
}

static void another_release_resets_the_status_of_an_upgrade_that_has_ended(void **state)
{
    static const char *const specs[] = {"'version':'1.0.1'",
                                        "'version':'1.0.1','image':'a.test/b:1'",
                                        "'version':'1.0.1'", "'version':'1.0.0'"};
    struct fixture *f = *state;
    char request[64] = "";
    raise_format(f, format_of_gate(GATE_DECLARATIVE_UPGRADES));
    assert_int_equal(int_at(apply(f, "'version':'1.0.0'"), "status.observedGeneration"), -1);
    for (int i = 0; i < 4; i++) {
        report(f, i % 2 ? "'phase':'Failed'" : "'phase':'Succeeded'");
        report(f, "'observedGeneration':1,'backup':'b','nodes':[{'name':'n','phase':'Upgraded'}]");
        const struct answer *a = apply(f, specs[i]);
        expect(a, 200);
        assert_int_equal(int_at(a, "metadata.generation"), i + 2);
        assert_int_equal(int_at(a, "status.observedGeneration"), 1);
        assert_int_equal(json_count(json_get(a->json, "status")), 2);
        assert_int_equal(strlen(at(a, "status.request")), 36);
        assert_string_not_equal(at(a, "status.request"), request);
        snprintf(request, sizeof request, "%s", at(a, "status.request"));
    }
    report(f, "'phase':'Failed'");
    const struct answer *a = apply(f, "'version':'1.0.0','image':'','trialSeconds':60");
    assert_string_equal(at(a, "status.phase"), "Failed");
    assert_string_equal(at(a, "status.request"), request);
    expect_invalid(apply(f, "'version':'1.0.0','image':'a b'"), "must be an OCI reference");
    expect_invalid(apply(f, "'version':'latest'"), "spec.version: Invalid");
}

static void the_release_stays_until_all_nodes_are_back(void **state)
{
    static const char *const running[] = {"", "'phase':'Pending'", "'phase':'Progressing'",
                                          "'phase':'Paused'"};
    struct fixture *f = *state;
    raise_format(f, format_of_gate(GATE_DECLARATIVE_UPGRADES));
    expect(apply(f, "'version':'1.0.0'"), 201);
    for (int i = 0; i < 4; i++) {
        report(f, running[i]);
        expect(apply(f, i % 2 ? "'version':'1.0.0'" : "'version':'1.0.1'"), 200);
    }
    report(f, "'phase':'Progressing','nodes':[{'name':'n','phase':'Draining'}]");
    expect_invalid(apply(f, "'version':'1.0.0','image':'a.test/b:1'"), "spec.image");
    report(f, "'phase':'Failed','nodes':[{'name':'n','phase':'Trial'}]");
    expect_invalid(apply(f, "'version':'1.0.1'"), "until n is back in service");
    report(f, "'nodes':[{'name':'n','phase':'RolledBack'}]");
    expect(apply(f, "'version':'1.0.1'"), 200);
}

static void both_wait_until_no_member_can_roll_back(void **state)
{
    struct fixture *f = *state;
    raise_format(f, format_of_gate(GATE_DECLARATIVE_UPGRADES) - 1);
    expect_invalid(apply(f, "'version':'1.0.0','window':{}"), "spec.window: Forbidden");
    expect(apply(f, "'version':'1.0.0'"), 201);
    report(f, "'phase':'Succeeded'");
    expect_invalid(apply(f, "'version':'1.0.1'"), "confirmed on this release");
    raise_format(f, format_of_gate(GATE_DECLARATIVE_UPGRADES));
    expect(apply(f, "'version':'1.0.1','window':{}"), 200);
}

static void a_wrong_window_names_its_field(void **state)
{
    static const char *const cases[][2] = {
        {"'start':'24:00'", "window.start: Invalid"},
        {"'start':'2:00'", "window.start: Invalid"},
        {"'start':'0 2 * * *'", "window.start: Invalid"},
        {"'end':'@daily'", "window.end: Invalid"},
        {"'end':'02:60'", "window.end: Invalid"},
        {"'days':['Sat','S']", "window.days: Invalid"},
        {"'days':['Mon-Fri']", "window.days: Invalid"},
        {"'days':['Sundays']", "window.days: Invalid"},
        {"'days':['']", "window.days: Invalid"},
        {"'timeZone':'Mars/Olympus'", "window.timeZone: Invalid"},
        {"'timeZone':'Local'", "window.timeZone: Invalid"},
    };
    struct fixture *f = *state;
    char spec[128];
    raise_format(f, format_of_gate(GATE_DECLARATIVE_UPGRADES));
    expect(apply(f, "'version':'1.0.0','window':{'days':['sa','Sunday'],'start':'22:00','end':"
                    "'04:00','timeZone':'Europe/Berlin'}"),
           201);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        snprintf(spec, sizeof spec, "'version':'1.0.0','window':{%s}", cases[i][0]);
        expect_invalid(apply(f, spec), cases[i][1]);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(another_release_resets_the_status_of_an_upgrade_that_has_ended),
        TEST(the_release_stays_until_all_nodes_are_back),
        TEST(both_wait_until_no_member_can_roll_back),
        TEST(a_wrong_window_names_its_field),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

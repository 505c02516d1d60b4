/* A member's faults: how they are listed, bounded and stored. */
#include <stdio.h>
#include <string.h>

#include "../api_fixture.h"
#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/base/log.h"
#include "lib/loop/failure_reporter.h"

static const struct json *listed(struct fixture *f, const char *severity)
{
    const struct answer *a = ask(f, "GET", "/problems", NULL);
    expect(a, 200);
    return json_get(json_first(json_get(a->json, "items")), severity);
}

static void pass_seconds(struct fixture *f, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        fixture_pass(f, 1000);
        fixture_turn(f, 5);
    }
}

static bool stored_has(struct fixture *f, const char *text)
{
    char key[40];
    snprintf(key, sizeof key, "!problems/%llu", (unsigned long long)store_id(f->node.store));
    const struct store_value *v = store_get(f->node.store, str_of(key));
    assert_non_null(v);
    return memmem(store_value_bytes(v).p, v->size, text, strlen(text)) != NULL;
}

static void faults_are_listed_within_bounds(void **state)
{
    struct fixture *f = *state;
    char text[100];
    log_level_set(LOG_ERR);
    for (int i = 0; i < 2000; i++) {
        snprintf(text, sizeof text, "%d", i);
        api_problem_set(f->api, text, API_WARNING, "%2000d", i);
    }
    api_problem_set(f->api, "late", API_PROBLEM, "two\nlines \xff");
    assert_string_equal(json_cstr(json_first(listed(f, "problems"))), "two lines ?");
    assert_string_equal(json_cstr(json_at(listed(f, "warnings"), 10)),
                        "warnings not shown: 1013 or more; see the member's log");
    api_problem_clear(f->api, "late");
    assert_int_equal(json_count(listed(f, "problems")), 0);
}

static void reading_needs_a_role(void **state)
{
    struct fixture *f = *state;
    const struct api_peer user = {.local_user = "ann", .cert_groups = (const char *const[]){NULL}};
    expect(ask_with(f, &user, "GET", "/problems", NULL, NULL, NULL), 403);
    expect(ask(f, "POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
               "{\"metadata\":{\"name\":\"ann\"},\"subjects\":[{\"kind\":\"User\",\"name\":\"ann\"}"
               "],\"roleRef\":{\"kind\":\"ClusterRole\",\"name\":\"keelson:machine-viewer\"}}"),
           201);
    expect(ask_with(f, &user, "GET", "/problems", NULL, NULL, NULL), 200);
}

static void only_changes_are_stored_even_above_the_quota(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(problem_reports_start(f->api, "192.0.2.1:6443"), 0);
    api_problem_set(f->api, "k", API_PROBLEM, "before the restart");
    pass_seconds(f, 4);
    assert_true(stored_has(f, "before the restart"));
    f->node.options.quota_bytes = 1024;
    fixture_restart(f);
    assert_int_equal(problem_reports_start(f->api, "192.0.2.1:6443"), 0);
    pass_seconds(f, 4);
    assert_false(stored_has(f, "before the restart"));
    const int64_t revision = store_revision(f->node.store);
    fixture_pass(f, 3600 * 1000);
    for (int i = 0; i < 100; i++) {
        api_problem_set(f->api, "k", API_WARNING, "value %d", i < 10 ? i : 10);
        pass_seconds(f, 1);
    }
    assert_true(stored_has(f, "value 10"));
    assert_int_equal(store_revision(f->node.store), revision + 2);
}

static void reconciles_of_namespaces_take_no_room_from_others(void **state)
{
    struct fixture *f = *state;
    const struct failure_reporter *r = loop_failure_reporter(f->api->loop);
    char text[600];
    log_level_set(LOG_ERR);
    for (int i = 0; i < 20; i++) {
        snprintf(text, sizeof text, "%500d", i);
        r->report(r->ctx, text, &(struct failure_report){text, "", "a/b", true});
    }
    r->report(r->ctx, "cluster", &(struct failure_report){"of the cluster", "", "a", false});
    api_problem_set(f->api, "problem", API_PROBLEM, "%600s", "a problem");
    api_problem_set(f->api, "warning", API_WARNING, "%600s", "a warning");
    assert_true(str_ends(json_str(json_first(listed(f, "problems"))), STR("a problem")));
    assert_true(str_ends(json_str(json_first(listed(f, "warnings"))), STR("a warning")));
    assert_string_equal(json_cstr(json_first(listed(f, "reconciles"))), "of the cluster");
    assert_string_equal(json_cstr(json_at(listed(f, "reconciles"), 12)),
                        "failing reconciles not shown: 9; see the member's log");
}

static void a_problem_names_its_own_object(void **state)
{
    struct fixture *f = *state;
    const struct failure_reporter *r = loop_failure_reporter(f->api->loop);
    log_level_set(LOG_ERR);
    api_problem_set(f->api, "member", API_PROBLEM, "of the member");
    api_problem_set(f->api, "k", API_PROBLEM, "of an object");
    api_problem_about(f->api, "k", "Broken", "notifiers", STR(""), STR("a,b"));
    r->report(r->ctx, "1", &(struct failure_report){"built in", "services", "shop/web", true});
    r->report(r->ctx, "2", &(struct failure_report){"custom", "nodes", "shop/web", true});
    assert_null(listed(f, "problems[0]"));
    assert_string_equal(json_cstr(listed(f, "problems[1]")),
                        "Broken,machine.keelson.dev/v1alpha1,Notifier,,a,b");
    assert_null(listed(f, "reconciles[1]"));
    const char *report = buf_cstr(&ask(f, "GET", HEALTH_REPORT_PATH, NULL)->body);
    assert_non_null(strstr(report, "\"kind\":\"Notifier\",\"name\":\"a,b\""));
    assert_non_null(
        strstr(report, "\"v1\",\"kind\":\"Service\",\"namespace\":\"shop\",\"name\":\"web\""));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(faults_are_listed_within_bounds),
        TEST(reading_needs_a_role),
        TEST(only_changes_are_stored_even_above_the_quota),
        TEST(reconciles_of_namespaces_take_no_room_from_others),
        TEST(a_problem_names_its_own_object),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Power requests and the API server's clock, and trials. tests/cluster/machine/machine_api_test.py
 * has the rest. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../api_fixture.h"
#include "controlplane/store/format.h"
#include "kube/machine_api/machine_power.h"
#include "kube/machine_api/trial_old_form.h"

#define MACHINES "/apis/machine.keelson.dev/v1alpha1/nodemachines"
#define RBAC     "/apis/rbac.authorization.k8s.io/v1"

static struct answer *put_status(struct fixture *f, const char *more)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"n\"},\"status\":{\"appliance\":true,\"bootID\":\"b\"%s}}",
             more);
    return ask(f, "PUT", MACHINES "/n/status", body);
}

static void add_machine(struct fixture *f)
{
    expect(ask(f, "POST", "/api/v1/nodes",
               "{\"metadata\":{\"name\":\"n\"},\"status\":{\"nodeInfo\":{\"bootID\":\"b\"}}}"),
           201);
    expect(ask(f, "POST", MACHINES, "{\"metadata\":{\"name\":\"n\"}}"), 201);
    expect(ask(f, "POST", MACHINES "/n/reboot", NULL), 503);
    expect(put_status(f, ""), 200);
}

/* Requests a reboot, and returns the member of the status that accepts it. */
static const char *request_reboot(struct fixture *f)
{
    static char accepted[256];
    struct answer *a = ask(f, "POST", MACHINES "/n/reboot", NULL);
    expect(a, 201);
    assert_non_null(strstr(a->warning, "the node is unreachable"));
    snprintf(accepted, sizeof accepted, ",\"power\":{\"request\":\"%s\",\"phase\":\"InProgress\"}",
             at(a, "details.uid"));
    return accepted;
}

static void a_request_that_is_accepted_late_has_expired(void **state)
{
    struct fixture *f = *state;
    add_machine(f);
    const char *accepted = request_reboot(f);
    expect(ask(f, "POST", MACHINES "/n/shutdown", NULL), 409);
    fixture_pass(f, POWER_REQUEST_TTL_MS + 2000);
    for (int attempt = 0; attempt < 2; attempt++)
        assert_string_equal(at(put_status(f, accepted), "status.power.phase"), "Expired");
    request_reboot(f);
    assert_string_equal(at(ask(f, "GET", MACHINES "/n", NULL), "status.power.phase"), "");
    fixture_pass(f, POWER_REQUEST_TTL_MS + 2000);
    request_reboot(f);
}

static void a_request_that_is_accepted_in_time_does_not_expire(void **state)
{
    struct fixture *f = *state;
    add_machine(f);
    const char *accepted = request_reboot(f);
    assert_string_equal(at(put_status(f, accepted), "status.power.phase"), "InProgress");
    fixture_pass(f, POWER_REQUEST_TTL_MS + 2000);
    assert_string_equal(at(put_status(f, accepted), "status.power.phase"), "InProgress");
}

static void a_forced_request_replaces_one_that_waits_for_pods(void **state)
{
    static const char force[] = "{\"force\":true}";
    struct fixture *f = *state;
    add_machine(f);
    request_reboot(f);
    expect(ask(f, "POST", MACHINES "/n/reboot", force), 201);
    expect(ask(f, "POST", MACHINES "/n/reboot", force), 409);
    fixture_pass(f, POWER_REQUEST_TTL_MS + 2000);
    expect(put_status(f, request_reboot(f)), 200);
    expect(ask(f, "POST", MACHINES "/n/shutdown", force), 201);
    assert_string_equal(at(ask(f, "GET", MACHINES "/n", NULL), "spec.power.action"), "Shutdown");
}

/* It takes several transactions, and the caller's pod may be among the first that stop. */
static void a_large_cluster_is_shut_down_without_its_caller(void **state)
{
    enum { NODES = 70, CONTROL_PLANE = 3 };
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    char path[128], body[512];
    assert_int_equal(format.raise(format.ctx, 5), 0);
    for (int i = 0; i < NODES; i++) {
        snprintf(body, sizeof body,
                 "{\"metadata\":{\"name\":\"n%02d\"},\"status\":{\"appliance\":true,"
                 "\"bootID\":\"b\",\"version\":\"0.5.0\",\"controlPlane\":%s}}",
                 i, i < CONTROL_PLANE ? "true" : "false");
        snprintf(path, sizeof path, MACHINES "/n%02d/status", i);
        expect(ask(f, "POST", MACHINES, body), 201);
        expect(ask(f, "PUT", path, body), 200);
        snprintf(body, sizeof body,
                 "{\"metadata\":{\"name\":\"n%02d\"},\"status\":{\"nodeInfo\":{\"bootID\":\"b\"},"
                 "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}",
                 i);
        expect(ask(f, "POST", "/api/v1/nodes", body), 201);
    }
    struct answer *a = begin(f, "POST", CLUSTER_SHUTDOWNS_PATH, "{}");
    assert_false(a->ended);
    answer_free(a);
    for (int i = 0; i < 3; i++) /* one for each transaction, which the store takes in order */
        expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"generateName\":\"n\"}}"),
               201);
    assert_int_equal(int_at(ask(f, "GET", CLUSTER_SHUTDOWN_PATH, NULL), "status.stopping"), NODES);
    const int64_t worker =
        atoll(at(ask(f, "GET", MACHINES "/n40", NULL), "metadata.resourceVersion"));
    assert_true(atoll(at(ask(f, "GET", MACHINES "/n00", NULL), "metadata.resourceVersion")) >
                worker);
}

static void expect_invalid(const struct answer *a, const char *part)
{
    expect(a, 422);
    assert_non_null(strstr(at(a, "message"), part));
}

static struct answer *put_trial(struct fixture *f, const char *members)
{
    char body[512];
    snprintf(body, sizeof body, "{\"metadata\":{\"name\":\"n\"},\"spec\":{\"trial\":{%s}}}",
             members);
    return ask(f, "PUT", MACHINES "/n", body);
}

static void a_typed_trial_is_stored_only_once_no_member_can_roll_back(void **state)
{
    static const char trial[] = "\"subject\":\"release\",\"request\":\"u\"";
    static const char reasons[] = ",\"release\":{\"reason\":\"Other\",\"message\":\"a\"},"
                                  "\"configuration\":{\"reason\":\"OfALaterRelease\"}";
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    add_machine(f);
    assert_int_equal(format.raise(format.ctx, 4), 0);
    fixture_turn(f, 20);
    expect_invalid(put_trial(f, trial), "finish the upgrade first");
    struct answer *a = put_status(f, reasons);
    assert_string_equal(at(a, "status.release.message"), "a");
    assert_string_equal(at(a, "status.release.reason"), "");
    assert_string_equal(at(a, "status.configuration.reason"), "");
    assert_int_equal(format.raise(format.ctx, 5), 0);
    fixture_turn(f, 20);
    a = put_status(f, reasons);
    assert_string_equal(at(a, "status.release.reason"), "Other");
    assert_string_equal(at(a, "status.configuration.reason"), "OfALaterRelease");
    expect(put_trial(f, trial), 200);
    expect_invalid(put_trial(f, "\"subject\":\"power\",\"request\":\"u\""), "spec.trial.subject");
    expect_invalid(put_trial(f, "\"subject\":\"release\""), "spec.trial.request: Required");
    expect_invalid(put_trial(f, "\"subject\":\"release\",\"request\":\"u\",\"verdict\":{}"),
                   "spec.trial.verdict.sequence");
}

static void an_update_by_a_client_that_knows_no_trial_keeps_it(void **state)
{
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    add_machine(f);
    assert_int_equal(format.raise(format.ctx, 5), 0);
    fixture_turn(f, 20);
    expect(put_trial(f, "\"subject\":\"release\",\"request\":\"u\""), 200);
    struct answer *a =
        ask(f, "PUT", MACHINES "/n", "{\"metadata\":{\"name\":\"n\",\"labels\":{\"a\":\"b\"}}}");
    assert_string_equal(at(a, "metadata.labels.a"), "b");
    assert_string_equal(at(a, "spec.trial.request"), "u");
    a = ask_with(f, NULL, "PATCH", MACHINES "/n", "application/merge-patch+json", NULL,
                 "{\"spec\":{\"trial\":null}}");
    expect(a, 200);
    assert_string_equal(at(a, "spec.trial.request"), "");
}

static void allow_editor(struct fixture *f, const char *name, const char *verb,
                         const char *resource)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"%s\"},\"rules\":[{\"verbs\":[\"%s\"],"
             "\"apiGroups\":[\"machine.keelson.dev\"],\"resources\":[\"%s\"]}]}",
             name, verb, resource);
    expect(ask(f, "POST", RBAC "/clusterroles", body), 201);
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"%s\"},\"roleRef\":{\"kind\":\"ClusterRole\","
             "\"name\":\"%s\"},\"subjects\":[{\"kind\":\"User\",\"name\":\"editor\"}]}",
             name, name);
    expect(ask(f, "POST", RBAC "/clusterrolebindings", body), 201);
}

/* value: JSON. */
static struct answer *annotate(struct fixture *f, const char *user, const char *name,
                               const char *value)
{
    char body[256];
    snprintf(body, sizeof body, "{\"metadata\":{\"annotations\":{\"%s\":%s}}}", name, value);
    f->impersonate = user;
    struct answer *a =
        ask_with(f, NULL, "PATCH", MACHINES "/n", "application/merge-patch+json", NULL, body);
    f->impersonate = NULL;
    return a;
}

static void expect_trial_permission_is_missing(const struct answer *a)
{
    expect(a, 403);
    assert_non_null(strstr(at(a, "message"), "permission to update nodemachines/trial"));
}

static void the_annotations_of_a_trial_take_its_permission(void **state)
{
    static const char *const names[] = {TRIAL_OLD_BASELINE, TRIAL_OLD_VERDICT};
    static const char *const controllers[] = {
        "system:serviceaccount:kube-system:upgrade-controller",
        "system:serviceaccount:kube-system:configuration-controller"};
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    add_machine(f);
    allow_editor(f, "machines", "patch", "nodemachines");
    /* A leader that runs 0.4.0 has only this permission. */
    assert_int_equal(format.raise(format.ctx, 4), 0);
    fixture_turn(f, 20);
    for (size_t i = 0; i < 2; i++)
        expect(annotate(f, "editor", names[i], "\"a\""), 200);
    assert_int_equal(format.raise(format.ctx, 5), 0);
    fixture_turn(f, 20);
    for (size_t i = 0; i < 2; i++) {
        expect_trial_permission_is_missing(annotate(f, "editor", names[i], "\"b\""));
        expect_trial_permission_is_missing(annotate(f, "editor", names[i], "null"));
        expect(annotate(f, "editor", names[i], "\"a\""), 200);
        expect(annotate(f, "editor", "example.test/other", i ? "null" : "\"b\""), 200);
        expect(annotate(f, controllers[0], names[i], "\"b\""), 200);
        expect(annotate(f, controllers[1], names[i], "null"), 200);
        expect_trial_permission_is_missing(annotate(f, "editor", names[i], "\"b\""));
    }
    allow_editor(f, "trials", "update", "nodemachines/trial");
    expect(annotate(f, "editor", TRIAL_OLD_VERDICT, "\"b\""), 200);
}

/* It lacks the permission, and its copy of the annotations may be missing or out of date. */
static void a_node_reports_its_status_during_a_trial_in_annotations(void **state)
{
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    add_machine(f);
    assert_int_equal(format.raise(format.ctx, 5), 0);
    fixture_turn(f, 20);
    expect(annotate(f, NULL, TRIAL_OLD_VERDICT, "\"a\""), 200);
    f->impersonate = "system:node:n";
    f->impersonate_group = "system:nodes";
    const struct answer *a = put_status(f, "");
    expect(a, 200);
    assert_non_null(json_get(json_path(a->json, "metadata.annotations"), TRIAL_OLD_VERDICT));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_request_that_is_accepted_late_has_expired),
        TEST(a_request_that_is_accepted_in_time_does_not_expire),
        TEST(a_forced_request_replaces_one_that_waits_for_pods),
        TEST(a_large_cluster_is_shut_down_without_its_caller),
        TEST(a_typed_trial_is_stored_only_once_no_member_can_roll_back),
        TEST(an_update_by_a_client_that_knows_no_trial_keeps_it),
        TEST(the_annotations_of_a_trial_take_its_permission),
        TEST(a_node_reports_its_status_during_a_trial_in_annotations),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Deployments on a scripted transport: orders of events that a real server rarely shows. */
#include "unit_fixture.h"

#define ALL_SETS "/apis/apps/v1/replicasets"
#define OWN      "/apis/apps/v1/namespaces/ns/"
#define SPEC                                                \
    "\"spec\":{\"replicas\":1,\"revisionHistoryLimit\":10," \
    "\"selector\":{\"matchLabels\":{\"app\":\"d\"}},"       \
    "\"template\":{\"metadata\":{\"labels\":{\"app\":\"d\"}},\"spec\":{}}}"
#define OBJECT(kind, name)                                                    \
    "{\"apiVersion\":\"apps/v1\",\"kind\":\"" kind "\",\"metadata\":{"        \
    "\"name\":\"" name "\",\"uid\":\"" name "\",\"resourceVersion\":\"100\"," \
    "\"namespace\":\"ns\",\"labels\":{\"app\":\"d\"}}," SPEC "}"

static struct unit_fixture f;

static void accept_changes(void)
{
    for (int i = 0; i < 10; i++) {
        unit_pass(&f, 1);
        struct script_call *c = unit_write(&f, i % 2 ? "PUT" : "PATCH", OWN);
        if (c)
            script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    }
}

static void a_set_that_goes_before_its_adoption_is_replaced(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, deployment_start);
    unit_list(&f, "/apis/apps/v1/deployments", 100, OBJECT("Deployment", "d"));
    unit_list(&f, ALL_SETS, 100, OBJECT("ReplicaSet", "orphan"));
    unit_list(&f, "/api/v1/pods", 100, "");
    struct script_call *adoption = unit_write(&f, "PATCH", OWN "replicasets/orphan");
    assert_non_null(adoption);
    script_answer(adoption, 404, "{\"kind\":\"Status\",\"reason\":\"NotFound\"}");
    accept_changes();
    assert_null(unit_write(&f, "POST", OWN "replicasets"));
    unit_event(&f, ALL_SETS, "DELETED", OBJECT("ReplicaSet", "orphan"));
    unit_pass(&f, 1000);
    accept_changes();
    assert_non_null(unit_write(&f, "POST", OWN "replicasets"));
    unit_close(&f);
}

#define TEMPLATE(spec)                                                                        \
    "\"selector\":{\"matchLabels\":{\"app\":\"d\"}},\"template\":{\"metadata\":{\"labels\":{" \
    "\"app\":\"d\"}},\"spec\":{" spec "}}"
#define NOTE(key, value) "\"deployment.kubernetes.io/" key "\":\"" value "\""
#define DEPLOYMENT(notes, more, pod)                                                              \
    "{\"apiVersion\":\"apps/"                                                                     \
    "v1\",\"kind\":\"Deployment\",\"metadata\":{\"name\":\"d\",\"namespace\":\"ns\",\"uid\":"     \
    "\"d\","                                                                                      \
    "\"annotations\":{" notes "}},\"spec\":{\"replicas\":2,\"progressDeadlineSeconds\":600," more \
    "\"strategy\":{\"rollingUpdate\":{\"maxSurge\":0,\"maxUnavailable\":1}}," TEMPLATE(pod) "}}"
#define SET(name, revision, replicas, pod)                                                      \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name                 \
    "\",\"labels\":{\"app\":\"d\"},"                                                            \
    "\"ownerReferences\":[{\"controller\":true,\"uid\":\"d\"}],\"annotations\":{" NOTE(         \
        "revision", revision) "," NOTE("desired-replicas",                                      \
                                       "2") "," NOTE("max-replicas",                            \
                                                     "2") "}},\"spec\":{\"replicas\":" replicas \
                                                          "," TEMPLATE(pod) "}}"
#define OLD "\"hostname\":\"old\""
#define NEW "\"hostname\":\"new\""

static void begin(const char *deployment)
{
    unit_open(&f);
    unit_start(&f, deployment_start);
    unit_list(&f, "/apis/apps/v1/deployments", 100, deployment);
    unit_list(&f, "/api/v1/pods", 100, "");
    unit_pass(&f, 5);
}

static void expect(const char *method, const char *path, const char *part)
{
    unit_pass(&f, 5);
    const struct script_call *c = unit_write(&f, method, path);
    assert_non_null(c);
    if (!strstr(c->body, part))
        fail_msg("%s is not in %s", part, c->body);
}

static void paused_in_a_rollout_it_keeps_its_status_and_trims_its_history(void **state)
{
    (void)state;
    begin(DEPLOYMENT(NOTE("revision", "3"), "\"paused\":true,\"revisionHistoryLimit\":1,", NEW));
    unit_list(&f, ALL_SETS, 100,
              SET("a", "1", "0", "") "," SET("b", "2", "1", OLD) "," SET("c", "3", "1", NEW));
    expect("PUT", OWN "deployments/d/status", "DeploymentPaused");
    expect("DELETE", OWN "replicasets/a", "");
    assert_null(unit_write(&f, "PATCH", OWN));
    unit_close(&f);
}

static void annotations_reach_the_set_while_paused(void **state)
{
    (void)state;
    begin(DEPLOYMENT(NOTE("revision", "1") "," NOTE("mine", "x"), "\"paused\":true,", NEW));
    unit_list(&f, ALL_SETS, 100, SET("a", "1", "2", NEW));
    expect("PATCH", OWN "replicasets/a", NOTE("mine", "x"));
    unit_close(&f);
}

static void a_stale_account_alias_starts_no_rollout(void **state)
{
    (void)state;
    begin(DEPLOYMENT(NOTE("revision", "1"), "",
                     "\"serviceAccountName\":\"b\",\"serviceAccount\":\"a\""));
    unit_list(&f, ALL_SETS, 100,
              SET("a", "1", "2", "\"serviceAccountName\":\"b\",\"serviceAccount\":\"b\""));
    expect("PUT", OWN "deployments/d/status", "FoundNewReplicaSet");
    assert_null(unit_write(&f, "POST", OWN));
    unit_close(&f);
}

static void an_annotation_rolls_back(void **state)
{
    (void)state;
    begin(
        DEPLOYMENT(NOTE("revision", "2") ",\"deprecated.deployment.rollback.to\":\"0\"", "", NEW));
    unit_list(&f, ALL_SETS, 100, SET("a", "1", "0", OLD) "," SET("b", "2", "2", NEW));
    expect("PUT", OWN "deployments/d", OLD);
    assert_null(strstr(unit_write(&f, "PUT", OWN)->body, "rollback"));
    unit_close(&f);
}

static void a_history_of_large_templates_fits(void **state)
{
    (void)state;
    begin(DEPLOYMENT("", "", NEW));
    unit_list_large(&f, ALL_SETS, SET("s#", "#", "0", "\"containers\":[{\"args\":[@]}]"), 20,
                    200000);
    expect("POST", OWN "replicasets", NOTE("revision", "20"));
    unit_close(&f);
}

static void a_rejected_set_is_reported(void **state)
{
    (void)state;
    begin(DEPLOYMENT("", "", NEW));
    unit_list(&f, ALL_SETS, 100, "");
    expect("POST", OWN "replicasets", "");
    script_answer(unit_write(&f, "POST", OWN "replicasets"), 403, "{\"message\":\"no\"}");
    unit_pass(&f, 5);
    assert_non_null(strstr(f.events, "ReplicaSetCreateError"));
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paused_in_a_rollout_it_keeps_its_status_and_trims_its_history),
        cmocka_unit_test(annotations_reach_the_set_while_paused),
        cmocka_unit_test(a_stale_account_alias_starts_no_rollout),
        cmocka_unit_test(an_annotation_rolls_back),
        cmocka_unit_test(a_rejected_set_is_reported),
        cmocka_unit_test(a_history_of_large_templates_fits),
        cmocka_unit_test(a_set_that_goes_before_its_adoption_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

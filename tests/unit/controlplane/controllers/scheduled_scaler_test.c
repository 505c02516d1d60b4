/* ScheduledScalers: the number of pods by the clock, with an autoscaler and without. */
#include "unit_fixture.h"

#include "tests/unit/lib/codec/zone_files.h"

#define SCALERS "/apis/machine.keelson.dev/v1alpha1/scheduledscalers"
#define STATUS  "/apis/machine.keelson.dev/v1alpha1/namespaces/ns/scheduledscalers/s/status"
#define SCALE   "/apis/apps/v1/namespaces/ns/deployments/d/scale"
#define HPA     "/apis/autoscaling/v2/namespaces/ns/horizontalpodautoscalers/h"

static struct unit_fixture f; /* it is 2023-11-14T22:13:20Z, a Tuesday: 23:13 in Berlin */

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static void begin(const char *windows, const char *status, const char *hpas)
{
    char scaler[1500];
    snprintf(scaler, sizeof scaler,
             "{\"apiVersion\":\"machine.keelson.dev/v1alpha1\",\"kind\":\"ScheduledScaler\",\"metadata\":{\"name\":\"s\",\"namespace\":\"ns\",\"uid\":\"s\","
             "\"generation\":1,\"resourceVersion\":\"90\"},\"spec\":{\"scaleTargetRef\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"name\":\"d\"},"
             "\"timeZone\":\"Europe/Berlin\",\"replicas\":2,\"windows\":[%s]},\"status\":{%s}}",
             windows, status);
    unit_open(&f);
    f.ctl.zones = test_zones;
    unit_start(&f, scheduled_scaler_start);
    unit_list(&f, SCALERS, 100, scaler);
    unit_list(&f, "/apis/autoscaling/v2/horizontalpodautoscalers", 100, hpas);
    unit_list(&f, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", 100, "");
}

static void patched(const char *path, const char *has)
{
    struct script_call *c = unit_write(&f, "PATCH", path);
    if (!c)
        fail_msg("%s was not changed", path);
    if (!strstr(c->body, has))
        fail_msg("%s is not in %s", has, c->body);
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
}

#define AUTOSCALER(max)                                                                                                   \
    "{\"metadata\":{\"name\":\"h\",\"namespace\":\"ns\",\"uid\":\"h\"},\"spec\":{\"maxReplicas\":" #max ",\"scaleTargetRef\":{" \
    "\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"name\":\"d\"}}}"

static void the_fullest_open_window_counts(void **state)
{
    (void)state;
    begin("{\"start\":\"08:00\",\"end\":\"18:00\",\"replicas\":50},{\"name\":\"night\",\"start\":\"22:00\",\"end\":\"06:30\",\"replicas\":7},"
          "{\"start\":\"0 23 * * tue\",\"end\":\"0 1 * * *\",\"replicas\":5}",
          "", "");
    assert_null(unit_write(&f, "PATCH", STATUS));
    patched(SCALE, "{\"spec\":{\"replicas\":7}}");
    patched(STATUS, "\"replicas\":7,\"observedGeneration\":1,\"window\":\"night\",\"nextTime\":\"2023-11-15T05:30:00Z\",\"nextReplicas\":2");
}

static void what_was_set_is_left_alone_until_it_changes(void **state)
{
    (void)state;
    begin("{\"name\":\"late\",\"start\":\"23:15\",\"end\":\"23:30\",\"replicas\":4}",
          "\"replicas\":2,\"observedGeneration\":1,\"nextTime\":\"2023-11-14T22:15:00Z\",\"nextReplicas\":4", "");
    unit_pass(&f, 99 * 1000);
    assert_null(unit_write(&f, "PATCH", "/"));
    unit_pass(&f, 2 * 1000);
    patched(SCALE, "{\"spec\":{\"replicas\":4}}");
}

static void an_autoscaler_keeps_its_freedom_above(void **state)
{
    (void)state;
    begin("{\"start\":\"20:00\",\"end\":\"06:00\",\"replicas\":9}", "\"replicas\":2", AUTOSCALER(6));
    assert_null(unit_write(&f, "PATCH", SCALE));
    patched(HPA, "{\"spec\":{\"minReplicas\":6}}");
    patched(STATUS, "\"target\":\"HorizontalPodAutoscaler/h\"");
    unit_close(&f);
    begin("{\"start\":\"20:00\",\"end\":\"06:00\",\"replicas\":0}", "\"replicas\":2", AUTOSCALER(6));
    assert_null(unit_write(&f, "PATCH", HPA));
    patched(SCALE, "{\"spec\":{\"replicas\":0}}");
    unit_close(&f);
    begin("{\"start\":\"20:00\",\"end\":\"06:00\",\"replicas\":3}", "\"replicas\":0", AUTOSCALER(6));
    assert_non_null(unit_write(&f, "PATCH", HPA));
    patched(SCALE, "{\"spec\":{\"replicas\":3}}");
}

static void a_failure_is_told_and_tried_again(void **state)
{
    (void)state;
    begin("{\"start\":\"20:00\",\"end\":\"06:00\",\"replicas\":3}", "\"replicas\":2", "");
    script_answer(unit_write(&f, "PATCH", SCALE), 404, "{\"kind\":\"Status\",\"message\":\"deployments.apps \\\"d\\\" not found\",\"reason\":\"NotFound\"}");
    unit_pass(&f, 10);
    unit_pass(&f, 10);
    patched(STATUS, "{\"status\":{\"message\":\"deployments.apps \\\"d\\\" not found\"}}");
    assert_non_null(strstr(f.events, "FailedRescale"));
    assert_null(unit_write(&f, "PATCH", SCALE));
    unit_pass(&f, 15 * 1000);
    assert_non_null(unit_write(&f, "PATCH", SCALE));
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(the_fullest_open_window_counts),
        T(what_was_set_is_left_alone_until_it_changes),
        T(an_autoscaler_keeps_its_freedom_above),
        T(a_failure_is_told_and_tried_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* HorizontalPodAutoscalers: how many pods follow from the metrics, and how fast. */
#include "unit_fixture.h"

#define HPAS   "/apis/autoscaling/v2/horizontalpodautoscalers"
#define STATUS "/apis/autoscaling/v2/namespaces/ns/horizontalpodautoscalers/h/status"
#define SCALE  "/apis/apps/v1/namespaces/ns/deployments/d/scale"
#define API_SERVICES "/apis/apiregistration.k8s.io/v1/apiservices"
#define CPU(target) "\"metrics\":[{\"type\":\"Resource\",\"resource\":{\"name\":\"cpu\",\"target\":{" target "}}}]"
#define HALF   CPU("\"type\":\"Utilization\",\"averageUtilization\":50")

static struct unit_fixture f; /* it is 2023-11-14T22:13:20Z */

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static const char *pods(int count)
{
    static char text[16 * 1024];
    size_t n = 0;
    text[0] = 0;
    for (int i = 0; i < count; i++)
        n += (size_t)snprintf(text + n, sizeof text - n,
                              "%s{\"metadata\":{\"name\":\"p%d\",\"namespace\":\"ns\",\"uid\":\"p%d\",\"labels\":{\"app\":\"a\"}},\"spec\":{\"nodeName\":\"n1\","
                              "\"containers\":[{\"name\":\"c\",\"resources\":{\"requests\":{\"cpu\":\"100m\"}}}]},\"status\":{\"phase\":\"Running\","
                              "\"startTime\":\"2023-11-14T20:00:00Z\",\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\",\"lastTransitionTime\":"
                              "\"2023-11-14T20:00:05Z\"}]}}",
                              i ? "," : "", i, i);
    return text;
}

static void begin_with(const char *kind, int min, const char *spec, const char *status, const char *nodes, const char *pod_list)
{
    char hpa[2048];
    snprintf(hpa, sizeof hpa,
             "{\"apiVersion\":\"autoscaling/v2\",\"kind\":\"HorizontalPodAutoscaler\",\"metadata\":{\"name\":\"h\",\"namespace\":\"ns\",\"uid\":\"h\","
             "\"resourceVersion\":\"90\",\"generation\":7},\"spec\":{\"scaleTargetRef\":{%s,\"name\":\"d\"},"
             "\"minReplicas\":%d,\"maxReplicas\":10,%s},\"status\":{%s}}",
             kind, min, spec, status);
    unit_open(&f);
    f.ctl.front = &f.s.client;
    unit_start(&f, hpa_start);
    unit_list(&f, HPAS, 100, hpa);
    unit_list(&f, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", 100, "");
    unit_list(&f, API_SERVICES, 100, "");
    unit_list(&f, "/api/v1/nodes", 100, nodes);
    unit_list(&f, "/api/v1/pods", 100, pod_list);
    unit_pass(&f, 5); /* the controller looks again whether its caches have synced */
}

#define DEPLOYMENT "\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\""

static void begin(const char *spec, int pod_count)
{
    begin_with(DEPLOYMENT, 1, spec, "", "", pods(pod_count));
}

static void answer(const char *path, const char *text)
{
    struct script_call *c = unit_write(&f, "GET", path);
    if (!c)
        fail_msg("%s was not asked", path);
    script_answer(c, text ? 200 : 404, text ? text : "{}");
    unit_pass(&f, 1);
    unit_pass(&f, 1);
}

static void scale_is(int replicas)
{
    char text[300];
    snprintf(text, sizeof text,
             "{\"kind\":\"Scale\",\"metadata\":{\"name\":\"d\"},\"spec\":{\"replicas\":%d},\"status\":{\"replicas\":%d,\"selector\":\"app=a\"}}",
             replicas, replicas);
    answer(SCALE, text);
}

/* Each of `count` pods uses that much of the processor. */
static void use_is(int count, int milli)
{
    char text[4096];
    size_t n = (size_t)snprintf(text, sizeof text, "{\"items\":[");
    for (int i = 0; i < count; i++)
        n += (size_t)snprintf(text + n, sizeof text - n,
                              "%s{\"metadata\":{\"name\":\"p%d\"},\"timestamp\":\"2023-11-14T22:13:10Z\",\"window\":\"15s\",\"containers\":[{\"name\":\"c\","
                              "\"usage\":{\"cpu\":\"%dm\",\"memory\":\"1Mi\"}}]}",
                              i ? "," : "", i, milli);
    snprintf(text + n, sizeof text - n, "]}");
    answer("/apis/metrics.k8s.io/v1beta1/namespaces/ns/pods?labelSelector=app%3Da&fieldSelector=spec.nodeName%3Dn1", text);
}

static void expect_write(const char *path, const char *has)
{
    struct script_call *c = unit_write(&f, "PUT", path);
    if (!c)
        fail_msg("%s was not written: %s", path, has);
    if (!strstr(c->body, has))
        fail_msg("%s is not in %s", has, c->body);
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
}

static void pods_follow_their_use(void **state)
{
    (void)state;
    begin(HALF, 2);
    scale_is(2);
    use_is(2, 90);
    assert_null(unit_write(&f, "PUT", STATUS));
    expect_write(SCALE, "\"spec\":{\"replicas\":4}"); /* 2 x 90 / 50 */
    expect_write(STATUS, "\"averageUtilization\":90,\"averageValue\":\"90m\"");
    assert_non_null(strstr(f.events, "New size: 4; reason: cpu resource utilization (percentage of request) above target"));
    /* The next look is 15 s later. */
    unit_pass(&f, 13 * 1000);
    assert_null(unit_write(&f, "GET", SCALE));
    unit_pass(&f, 2 * 1000);
    assert_non_null(unit_write(&f, "GET", SCALE));
}

static void the_status_names_the_observed_generation(void **state)
{
    (void)state;
    begin(HALF, 2);
    scale_is(2);
    use_is(2, 50);
    expect_write(STATUS, "\"observedGeneration\":7");
}

static void one_container_can_be_the_measure(void **state)
{
    (void)state;
    begin("\"metrics\":[{\"type\":\"ContainerResource\",\"containerResource\":{\"name\":\"cpu\",\"container\":\"c\","
          "\"target\":{\"type\":\"Utilization\",\"averageUtilization\":50}}}]", 2);
    scale_is(2);
    use_is(2, 90);
    expect_write(SCALE, "\"spec\":{\"replicas\":4}");
    expect_write(STATUS, "\"averageUtilization\":90");
}

static void a_container_that_the_pods_lack_is_reported(void **state)
{
    (void)state;
    begin("\"metrics\":[{\"type\":\"ContainerResource\",\"containerResource\":{\"name\":\"cpu\",\"container\":\"other\","
          "\"target\":{\"type\":\"Utilization\",\"averageUtilization\":50}}}]", 2);
    scale_is(2);
    use_is(2, 90);
    expect_write(STATUS, "container other not found in Pod");
}

static void small_differences_are_tolerated(void **state)
{
    (void)state;
    begin(HALF, 2);
    scale_is(2);
    use_is(2, 54);
    expect_write(STATUS, "\"desiredReplicas\":2");
    unit_close(&f);
    begin(HALF ",\"behavior\":{\"scaleUp\":{\"tolerance\":\"0.05\"}}", 2);
    scale_is(2);
    use_is(2, 54);
    expect_write(SCALE, "\"replicas\":3");
}

static void pods_without_figures_make_the_change_smaller(void **state)
{
    (void)state;
    begin(HALF, 4);
    scale_is(4);
    use_is(2, 80); /* 160 % with two, 80 % when the others use nothing: no change */
    expect_write(STATUS, "\"desiredReplicas\":4");
}

static void fewer_pods_are_wanted_for_a_while_first(void **state)
{
    (void)state;
    begin(HALF, 4);
    for (int look = 0; look < 20; look++) {
        scale_is(4);
        use_is(4, 10);
        expect_write(STATUS, "ScaleDownStabilized");
        assert_null(unit_write(&f, "PUT", SCALE));
        unit_pass(&f, 15 * 1000);
    }
    scale_is(4);
    use_is(4, 10);
    expect_write(SCALE, "\"replicas\":1");
}

static void policies_limit_the_pace(void **state)
{
    (void)state;
    begin(HALF ",\"behavior\":{\"scaleUp\":{\"policies\":[{\"type\":\"Pods\",\"value\":1,\"periodSeconds\":60}]}}", 2);
    scale_is(2);
    use_is(2, 100);
    expect_write(SCALE, "\"replicas\":3");
    expect_write(STATUS, "\"reason\":\"ScaleUpLimit\"");
    unit_pass(&f, 15 * 1000);
    scale_is(3); /* one was added within the minute */
    use_is(2, 100);
    assert_null(unit_write(&f, "PUT", SCALE));
}

static void other_metrics_are_asked_where_they_are(void **state)
{
    (void)state;
    begin("\"metrics\":[{\"type\":\"External\",\"external\":{\"metric\":{\"name\":\"jobs\",\"selector\":{\"matchLabels\":{\"q\":\"x\"}}},\"target\":{"
          "\"type\":\"AverageValue\",\"averageValue\":\"10\"}}},{\"type\":\"Object\",\"object\":{\"describedObject\":{\"apiVersion\":\"networking.k8s.io/v1\","
          "\"kind\":\"Ingress\",\"name\":\"i\"},\"metric\":{\"name\":\"rps\"},\"target\":{\"type\":\"Value\",\"value\":\"100\"}}}],"
          "\"behavior\":{\"scaleUp\":{}}",
          2);
    scale_is(2);
    answer("/apis/external.metrics.k8s.io/v1beta1/namespaces/ns/jobs?labelSelector=q%3Dx",
           "{\"items\":[{\"value\":\"30\"},{\"value\":\"12\"}]}");
    answer("/apis/custom.metrics.k8s.io/v1beta2/namespaces/ns/ingresses.networking.k8s.io/i/rps", NULL);
    answer("/apis/custom.metrics.k8s.io/v1beta1/namespaces/ns/ingresses.networking.k8s.io/i/rps", "{\"items\":[{\"value\":\"150\"}]}");
    expect_write(SCALE, "\"replicas\":5"); /* 42 / 10, more than 2 x 1.5 */
    expect_write(STATUS, "\"external\":{\"metric\":{\"name\":\"jobs\"");
    assert_non_null(strstr(f.events, "external metric jobs above target"));
}

static void what_cannot_be_known_is_told(void **state)
{
    (void)state;
    begin(CPU("\"type\":\"Utilization\",\"averageUtilization\":50"), 0);
    scale_is(2);
    expect_write(STATUS, "\"reason\":\"FailedGetResourceMetric\"");
    assert_non_null(strstr(f.events, "FailedComputeMetricsReplicas"));
    unit_close(&f);
    begin(HALF, 1);
    answer(SCALE, NULL);
    expect_write(STATUS, "the HPA controller was unable to get the target's current scale");
    unit_close(&f);
    begin(HALF, 1);
    scale_is(12);
    expect_write(SCALE, "\"replicas\":10");
    unit_close(&f);
    begin(HALF, 1);
    unit_event(&f, HPAS, "ADDED",
               "{\"metadata\":{\"name\":\"i\",\"namespace\":\"ns\",\"uid\":\"i\",\"resourceVersion\":\"101\"},\"spec\":{\"scaleTargetRef\":{"
               "\"apiVersion\":\"apps/v1beta1\",\"kind\":\"Deployment\",\"name\":\"d\"},\"maxReplicas\":3}}");
    scale_is(2);
    scale_is(2);
    expect_write(STATUS, "\"reason\":\"AmbiguousSelector\"");
    assert_non_null(strstr(f.events, "pods by selector app=a are controlled by multiple HPAs: [ns/h ns/i]"));
}

#define QUEUE    "{\"type\":\"External\",\"external\":{\"metric\":{\"name\":\"q\"},\"target\":{\"type\":\"AverageValue\",\"averageValue\":\"10\"}}}"
#define EXTERNAL "/apis/external.metrics.k8s.io/v1beta1/namespaces/ns/q"
#define AT_ONCE  ",\"behavior\":{\"scaleDown\":{\"stabilizationWindowSeconds\":0}}"

static void memory_is_shown_in_binary_units(void **state)
{
    (void)state;
    begin("\"metrics\":[{\"type\":\"Resource\",\"resource\":{\"name\":\"memory\",\"target\":{\"averageValue\":\"1Mi\"}}}]", 1);
    scale_is(1);
    use_is(1, 1);
    expect_write(STATUS, "\"current\":{\"averageValue\":\"1Mi\"}");
}

/* CVE-2024-0793 */
static void a_behavior_without_scale_up_rules_uses_the_defaults(void **state)
{
    (void)state;
    begin(HALF AT_ONCE, 2);
    scale_is(2);
    use_is(2, 100);
    expect_write(SCALE, "\"replicas\":4");
}

static void without_a_behavior_it_at_most_doubles(void **state)
{
    (void)state;
    begin(HALF, 3);
    scale_is(3);
    use_is(3, 1000);
    expect_write(SCALE, "\"spec\":{\"replicas\":6}");
}

static void on_target_a_pod_without_metrics_changes_nothing(void **state)
{
    (void)state;
    begin(HALF AT_ONCE, 4);
    scale_is(4);
    use_is(2, 50);
    expect_write(STATUS, "\"desiredReplicas\":4");
}

static void a_failed_metric_keeps_its_place_and_the_last_desired_size(void **state)
{
    (void)state;
    begin_with(DEPLOYMENT, 1, "\"metrics\":[" QUEUE ",{\"type\":\"Resource\",\"resource\":{\"name\":\"cpu\",\"target\":{\"averageUtilization\":50}}}]",
               "\"desiredReplicas\":7", "", pods(2));
    scale_is(2);
    answer(EXTERNAL, NULL);
    use_is(2, 10);
    assert_non_null(strstr(unit_write(&f, "PUT", STATUS)->body, "\"desiredReplicas\":7"));
    expect_write(STATUS, "\"currentMetrics\":[{\"type\":\"\"},{\"type\":\"Resource\"");
}

static void a_failed_write_is_told_and_uses_up_no_policy(void **state)
{
    (void)state;
    begin(HALF ",\"behavior\":{\"scaleUp\":{\"policies\":[{\"type\":\"Pods\",\"value\":1,\"periodSeconds\":900}]}}", 2);
    scale_is(2);
    use_is(2, 100);
    script_answer(unit_write(&f, "PUT", SCALE), 403, "{\"kind\":\"Status\",\"reason\":\"Forbidden\",\"message\":\"no\"}");
    unit_pass(&f, 1);
    expect_write(STATUS, "FailedUpdateScale");
    assert_non_null(strstr(f.events, "above target; error: no"));
    unit_pass(&f, 15 * 1000);
    scale_is(2);
    use_is(2, 100);
    expect_write(SCALE, "\"spec\":{\"replicas\":3}");
}

#define POD(name, node, spec)                                                                                        \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name "\",\"labels\":{\"app\":\"a\",\"b\":\"c\"}}," \
    "\"spec\":{\"nodeName\":\"" node "\"," spec "\"containers\":[{\"name\":\"c\"}]},\"status\":{\"phase\":\"Running\","  \
    "\"startTime\":\"2023-11-14T20:00:00Z\",\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}"

static void nodes_are_asked_at_once_unless_they_are_unreachable(void **state)
{
    int asked = 0;
    (void)state;
    begin_with(DEPLOYMENT, 1, HALF, "", "{\"metadata\":{\"name\":\"dead\"},\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"Unknown\"}]}}",
               POD("p0", "n1", "") "," POD("p1", "n2", "") "," POD("p2", "dead", ""));
    scale_is(3);
    for (int i = 0; i < f.s.count; i++) {
        asked += strstr(f.s.calls[i].path, "spec.nodeName") != NULL;
        assert_null(strstr(f.s.calls[i].path, "dead"));
    }
    assert_int_equal(asked, 2);
}

static void a_pods_own_requests_count(void **state)
{
    (void)state;
    begin_with(DEPLOYMENT, 1, HALF, "", "", POD("p0", "n1", "\"resources\":{\"requests\":{\"cpu\":\"200m\"}},"));
    scale_is(1);
    use_is(1, 300);
    expect_write(SCALE, "\"spec\":{\"replicas\":3}");
}

static void beside_other_pod_level_requests_a_container_needs_none(void **state)
{
    (void)state;
    begin_with(DEPLOYMENT, 1, HALF, "", "",
               POD("p0", "n1", "\"resources\":{\"requests\":{\"memory\":\"1Gi\"}},\"overhead\":{\"cpu\":\"100m\"},"
                               "\"initContainers\":[{\"name\":\"s\",\"restartPolicy\":\"Always\","
                               "\"resources\":{\"requests\":{\"cpu\":\"100m\"}}}],"));
    scale_is(1);
    use_is(1, 300);
    expect_write(SCALE, "\"spec\":{\"replicas\":3}");
}

static void an_installed_metrics_server_is_used_while_it_is_available(void **state)
{
#define METRICS_SERVER(available)                                                                                  \
    "{\"metadata\":{\"name\":\"v1beta1.metrics.k8s.io\",\"uid\":\"m\",\"resourceVersion\":\"101\"},\"spec\":{\"service\":" \
    "{\"name\":\"s\"}},\"status\":{\"conditions\":[{\"type\":\"Available\",\"status\":\"" available "\"}]}}"
    static const char path[] = "/apis/metrics.k8s.io/v1beta1/namespaces/ns/pods?labelSelector=app%3Da";
    (void)state;
    begin(HALF, 1);
    unit_event(&f, API_SERVICES, "ADDED", METRICS_SERVER("True"));
    scale_is(1);
    assert_string_equal(unit_write(&f, "GET", path)->path, path);
    answer(path, "{\"items\":[{\"metadata\":{\"name\":\"p0\"},\"containers\":[{\"usage\":{\"cpu\":\"100m\"}}]}]}");
    expect_write(SCALE, "\"spec\":{\"replicas\":2}");
    unit_close(&f);
    begin(HALF, 1);
    unit_event(&f, API_SERVICES, "ADDED", METRICS_SERVER("False"));
    scale_is(1);
    use_is(1, 100);
    expect_write(SCALE, "\"spec\":{\"replicas\":2}");
}

static void it_wakes_only_what_it_has_scaled_to_zero(void **state)
{
    (void)state;
    begin_with(DEPLOYMENT, 0, "\"metrics\":[" QUEUE "]" AT_ONCE, "", "", pods(1));
    scale_is(1);
    answer(EXTERNAL, "{\"items\":[{\"value\":\"0\"}]}");
    expect_write(SCALE, "\"spec\":{\"replicas\":0}");
    expect_write(STATUS, "\"type\":\"ScaledToZero\",\"status\":\"True\"");
    unit_close(&f);
    begin_with(DEPLOYMENT, 0, "\"metrics\":[" QUEUE "]", "\"conditions\":[{\"type\":\"ScaledToZero\",\"status\":\"True\"}]", "", "");
    scale_is(0);
    answer(EXTERNAL, "{\"items\":[{\"value\":\"25\"}]}");
    expect_write(SCALE, "\"spec\":{\"replicas\":3}");
    expect_write(STATUS, "NotScaledToZero");
    unit_close(&f);
    begin_with(DEPLOYMENT, 0, "\"metrics\":[" QUEUE "]", "", "", pods(1));
    scale_is(1);
    answer(EXTERNAL, "{\"items\":[{\"value\":\"25\"}]}");
    expect_write(SCALE, "\"spec\":{\"replicas\":3}");
    expect_write(STATUS, "NotScaledToZero");
    unit_close(&f);
    begin_with(DEPLOYMENT, 0, "\"metrics\":[" QUEUE "]", "", "", "");
    scale_is(0);
    expect_write(STATUS, "ScalingDisabled");
}

static void the_metric_of_a_namespace_is_always_its_own(void **state)
{
    (void)state;
    begin("\"metrics\":[{\"type\":\"Object\",\"object\":{\"describedObject\":{\"apiVersion\":\"v1\",\"kind\":\"Namespace\",\"name\":\"other\"},"
          "\"metric\":{\"name\":\"m\"},\"target\":{\"value\":\"1\"}}}]", 0);
    scale_is(2);
    answer("/apis/custom.metrics.k8s.io/v1beta2/namespaces/ns/metrics/m", "{\"items\":[{\"value\":\"5\"}]}");
    expect_write(STATUS, "no pods returned by selector");
}

static void a_kind_of_an_aggregated_api_is_discovered(void **state)
{
    (void)state;
    begin_with("\"apiVersion\":\"example.com/v2\",\"kind\":\"Pool\"", 1, HALF, "", "", "");
    answer("/apis/example.com/v2", "{\"resources\":[{\"name\":\"pools/status\",\"kind\":\"Pool\"},{\"name\":\"pools\",\"kind\":\"Pool\"}]}");
    assert_non_null(unit_write(&f, "GET", "/apis/example.com/v2/namespaces/ns/pools/d/scale"));
}

static void targets_that_share_pods_are_ambiguous(void **state)
{
    (void)state;
    begin_with(DEPLOYMENT, 1, HALF, "", "", POD("p0", "n1", ""));
    scale_is(1);
    unit_event(&f, HPAS, "ADDED",
               "{\"metadata\":{\"name\":\"i\",\"namespace\":\"ns\",\"uid\":\"i\",\"resourceVersion\":\"101\"},\"spec\":{\"scaleTargetRef\":{"
               DEPLOYMENT ",\"name\":\"e\"},\"maxReplicas\":3}}");
    answer("/apis/apps/v1/namespaces/ns/deployments/e/scale", "{\"spec\":{\"replicas\":1},\"status\":{\"selector\":\"b=c\"}}");
    expect_write("/apis/autoscaling/v2/namespaces/ns/horizontalpodautoscalers/i/status", "multiple HPAs: [ns/i ns/h]");
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(memory_is_shown_in_binary_units),
        T(a_behavior_without_scale_up_rules_uses_the_defaults),
        T(without_a_behavior_it_at_most_doubles),
        T(on_target_a_pod_without_metrics_changes_nothing),
        T(a_failed_metric_keeps_its_place_and_the_last_desired_size),
        T(a_failed_write_is_told_and_uses_up_no_policy),
        T(nodes_are_asked_at_once_unless_they_are_unreachable),
        T(a_pods_own_requests_count),
        T(beside_other_pod_level_requests_a_container_needs_none),
        T(an_installed_metrics_server_is_used_while_it_is_available),
        T(it_wakes_only_what_it_has_scaled_to_zero),
        T(the_metric_of_a_namespace_is_always_its_own),
        T(a_kind_of_an_aggregated_api_is_discovered),
        T(targets_that_share_pods_are_ambiguous),
        T(pods_follow_their_use),
        T(the_status_names_the_observed_generation),
        T(one_container_can_be_the_measure),
        T(a_container_that_the_pods_lack_is_reported),      T(small_differences_are_tolerated),
        T(pods_without_figures_make_the_change_smaller), T(fewer_pods_are_wanted_for_a_while_first),
        T(policies_limit_the_pace),    T(other_metrics_are_asked_where_they_are),
        T(what_cannot_be_known_is_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

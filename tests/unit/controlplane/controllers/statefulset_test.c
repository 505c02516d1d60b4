/* StatefulSets: order, claims before pods, and which pod an update takes next. */
#include "unit_fixture.h"

#include <stdlib.h>

#define SETS   "/apis/apps/v1/statefulsets"
#define PODS   "/api/v1/namespaces/ns/pods"
#define CLAIMS "/api/v1/namespaces/ns/persistentvolumeclaims"
#define TEMPLATE(image)                                                                                              \
    "{\"metadata\":{\"labels\":{\"app\":\"a\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"" image "\"}]}"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static const char *revision(const char *name, const char *image, int number)
{
    static char text[4][1024];
    static unsigned turn;
    char *at = text[turn++ % 4];
    snprintf(at, sizeof text[0],
             "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"u-%s\",\"labels\":{\"app\":\"a\"},\"ownerReferences\":[{"
             "\"controller\":true,\"kind\":\"StatefulSet\",\"name\":\"web\",\"uid\":\"set\"}]},\"revision\":%d,\"data\":{\"spec\":{"
             "\"template\":{\"metadata\":{\"labels\":{\"app\":\"a\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"%s\"}]},"
             "\"$patch\":\"replace\"}}}}",
             name, name, number, image);
    return at;
}

/* ready: since when, in seconds after the start; negative: not ready since then. */
static const char *pod(const char *name, const char *of, int ready, const char *more)
{
    static char text[8][1024];
    static unsigned turn;
    char *at = text[turn++ % 8];
    snprintf(at, sizeof text[0],
             "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"p-%s\",\"labels\":{\"app\":\"a\",\"controller-revision-hash\":\"%s\","
             "\"statefulset.kubernetes.io/pod-name\":\"%s\",\"apps.kubernetes.io/pod-index\":\"%s\"}%s,\"ownerReferences\":[{"
             "\"controller\":true,\"kind\":\"StatefulSet\",\"name\":\"web\",\"uid\":\"set\"}]},\"status\":{\"phase\":\"Running\","
             "\"startTime\":\"2023-11-14T20:00:00Z\",\"conditions\":[{\"type\":\"Ready\",\"status\":\"%s\","
             "\"lastTransitionTime\":\"2023-11-14T20:00:%02dZ\"}]}}",
             name, name, of, name, name + 4, more, ready >= 0 ? "True" : "False", abs(ready));
    return at;
}

static void begin_with_strategy(const char *strategy, const char *spec, const char *current, const char *revisions, const char *pods)
{
    char set[2048];
    snprintf(set, sizeof set,
             "{\"apiVersion\":\"apps/v1\",\"kind\":\"StatefulSet\",\"metadata\":{\"name\":\"web\",\"namespace\":\"ns\",\"uid\":\"set\","
             "\"resourceVersion\":\"90\"},\"spec\":{\"replicas\":3,\"serviceName\":\"s\",\"selector\":{\"matchLabels\":{\"app\":\"a\"}},"
             "\"template\":" TEMPLATE("now") "},\"updateStrategy\":{\"type\":\"RollingUpdate\"%s}%s},\"status\":{\"currentRevision\":\"%s\"}}",
             strategy, spec, current);
    unit_open(&f);
    unit_start(&f, statefulset_start);
    unit_list(&f, SETS, 100, set);
    unit_list(&f, "/api/v1/pods", 100, pods);
    unit_list(&f, "/api/v1/persistentvolumeclaims", 100, "");
    unit_list(&f, "/apis/apps/v1/controllerrevisions", 100, revisions);
}

static void begin(const char *spec, const char *current, const char *revisions, const char *pods)
{
    begin_with_strategy("", spec, current, revisions, pods);
}

static void answer(const char *method, const char *path, const char *part)
{
    struct script_call *c = unit_write(&f, method, path);
    assert_non_null(c);
    assert_non_null(strstr(c->body, part));
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
}

/* What is in the way of the rest of the plan. */
static void status_written(void)
{
    answer("PUT", "/apis/apps/v1/namespaces/ns/statefulsets/web/status", "updateRevision");
}

static void a_claim_is_made_before_its_pod_and_one_pod_at_a_time(void **state)
{
    (void)state;
    begin(",\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"data\"},\"spec\":{}}]", "", revision("web-1", "now", 1), "");
    status_written();
    assert_null(unit_write(&f, "POST", PODS));
    answer("POST", CLAIMS, "\"name\":\"data-web-0\"");
    struct script_call *c = unit_write(&f, "POST", PODS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"name\":\"web-0\""));
    assert_non_null(strstr(c->body, "\"apps.kubernetes.io/pod-index\":\"0\""));
    assert_non_null(strstr(c->body, "\"hostname\":\"web-0\",\"subdomain\":\"s\""));
    assert_non_null(strstr(c->body, "\"claimName\":\"data-web-0\""));
    script_answer(c, 409, "{\"kind\":\"Status\",\"message\":\"pods \\\"web-0\\\" already exists\",\"reason\":\"AlreadyExists\"}");
    unit_pass(&f, 1);
    assert_non_null(strstr(f.events, "create Claim data-web-0 Pod web-0 in StatefulSet web success"));
    assert_non_null(strstr(f.events, "create Pod web-0 in StatefulSet web failed error: "));
    assert_null(strstr(f.events, "web-1"));
}

static void a_pod_is_created_as_soon_as_its_name_is_free(void **state)
{
    const char *former = "{\"metadata\":{\"name\":\"web-0\",\"namespace\":\"ns\",\"uid\":\"p\",\"resourceVersion\":\"101\","
                         "\"ownerReferences\":[{\"controller\":true,\"uid\":\"former\"}]}}";
    (void)state;
    begin("", "", revision("web-1", "now", 1), former);
    for (int i = 0; i < 10; i++) { /* its back-off grows */
        unit_pass(&f, i ? 20000 : 1);
        status_written();
        script_answer(unit_write(&f, "POST", PODS), 409, "{\"kind\":\"Status\",\"reason\":\"AlreadyExists\"}");
        unit_pass(&f, 1);
    }
    unit_event(&f, "/api/v1/pods", "DELETED", former);
    unit_pass(&f, 10);
    status_written();
    assert_non_null(unit_write(&f, "POST", PODS));
}

static void a_revision_cannot_move_pods_to_another_namespace(void **state)
{
    char revisions[2048];
    (void)state;
    snprintf(revisions, sizeof revisions,
             "%s,{\"metadata\":{\"name\":\"old\",\"namespace\":\"ns\",\"uid\":\"u\",\"labels\":{\"app\":\"a\"},"
             "\"ownerReferences\":[{\"controller\":true,\"kind\":\"StatefulSet\",\"name\":\"web\",\"uid\":\"set\"}]},"
             "\"revision\":1,\"data\":{\"metadata\":{\"name\":\"other\",\"namespace\":\"other\"},\"spec\":{\"template\":"
             "{\"metadata\":{\"namespace\":\"other\"},\"spec\":{\"containers\":[{\"image\":\"before\"}]}}}}}",
             revision("new", "now", 2));
    begin_with_strategy(",\"rollingUpdate\":{\"partition\":3}", "", "old", revisions, "");
    status_written();
    struct script_call *c = unit_write(&f, "POST", PODS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"before\""));
    assert_null(strstr(c->body, "other"));
}

static void claim_event(const char *name, const char *owner)
{
    char text[512];
    snprintf(text, sizeof text,
             "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"%s\",\"resourceVersion\":\"101\","
             "\"ownerReferences\":[{%s}]}}", name, name, owner);
    unit_event(&f, "/api/v1/persistentvolumeclaims", "ADDED", text);
}

static void a_retained_claim_loses_a_plain_reference_to_its_set(void **state)
{
    (void)state;
    begin(",\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"data\"},\"spec\":{}}]", "web-1", revision("web-1", "now", 1), "");
    claim_event("data-web-0", "\"kind\":\"StatefulSet\",\"name\":\"web\",\"uid\":\"set\"");
    unit_event(&f, "/api/v1/pods", "ADDED", pod("web-0", "web-1", -1, ",\"resourceVersion\":\"102\""));
    status_written();
    answer("POST", CLAIMS, "data-web-0");
    answer("POST", PODS, "web-0");
    answer("PUT", CLAIMS "/data-web-0", "\"ownerReferences\":[]");
    assert_non_null(strstr(f.events, "update Pod web-0 in StatefulSet web successful"));
}

static void a_claim_with_another_controller_is_reported(void **state)
{
    (void)state;
    begin(",\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"data\"},\"spec\":{}}],"
          "\"persistentVolumeClaimRetentionPolicy\":{\"whenDeleted\":\"Delete\"}", "web-1", revision("web-1", "now", 1), "");
    claim_event("data-web-1", "\"controller\":true,\"kind\":\"Other\",\"name\":\"o\",\"uid\":\"o\"");
    unit_event(&f, "/api/v1/pods", "ADDED", pod("web-0", "web-1", 1, ",\"resourceVersion\":\"102\""));
    status_written();
    answer("POST", CLAIMS, "data-web-0");
    answer("POST", PODS, "web-0");
    status_written();
    answer("POST", PODS, "web-1");
    assert_non_null(strstr(f.events, "ConflictingController"));
}

static void a_name_that_is_still_in_use_is_waited_for(void **state)
{
    char pods[4096];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s", pod("web-0", "web-1", 9, ""),
             pod("web-1", "web-1", 9, ",\"deletionTimestamp\":\"2023-11-14T22:13:20Z\""));
    begin("", "web-1", revision("web-1", "now", 1), pods);
    status_written();
    assert_null(unit_write(&f, "POST", PODS));
}

static void the_last_pod_is_updated_first(void **state)
{
    char pods[4096], revisions[4096];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s,%s", pod("web-0", "web-1", 9, ""), pod("web-1", "web-1", 9, ""), pod("web-2", "web-1", 9, ""));
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-1", "old", 1), revision("web-2", "now", 2));
    begin("", "web-1", revisions, pods);
    assert_null(unit_write(&f, "DELETE", PODS "/web-1"));
    answer("DELETE", PODS "/web-2", "\"uid\":\"p-web-2\"");
}

static void a_pod_that_was_ready_once_is_waited_for(void **state)
{
    char pods[4096], revisions[4096];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s,%s", pod("web-0", "web-1", 9, ""), pod("web-1", "web-1", -9, ""), pod("web-2", "web-1", 9, ""));
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-1", "old", 1), revision("web-2", "now", 2));
    begin("", "web-1", revisions, pods);
    status_written();
    assert_null(unit_write(&f, "DELETE", PODS));
}

static void a_pod_that_crashes_is_not_waited_for(void **state)
{
    char pods[4096], revisions[4096], *at;
    (void)state;
    snprintf(pods, sizeof pods, "%s", pod("web-0", "web-1", -9, ""));
    at = strstr(pods, "\"conditions\"");
    memmove(at + 100, at, strlen(at) + 1);
    memset(at, ' ', 100);
    static const char waits[] = "\"containerStatuses\":[{\"state\":{\"waiting\":{\"reason\":\"CrashLoopBackOff\"}}}],";
    memcpy(at, waits, sizeof waits - 1);
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-1", "old", 1), revision("web-2", "now", 2));
    begin("", "web-1", revisions, pods);
    answer("DELETE", PODS "/web-0", "\"uid\":\"p-web-0\"");
}

static void what_a_broken_update_left_is_replaced(void **state)
{
    char pods[4096], revisions[4096];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s,%s", pod("web-0", "web-1", 9, ""), pod("web-1", "web-1", 9, ""), pod("web-2", "web-2", -9, ""));
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-2", "broken", 2), revision("web-1", "now", 3));
    begin("", "web-1", revisions, pods);
    answer("DELETE", PODS "/web-2", "\"uid\":\"p-web-2\"");
}

static void a_pod_of_another_name_is_none_of_the_set(void **state)
{
    (void)state;
    begin(",\"podManagementPolicy\":\"Parallel\"", "web-1", revision("web-1", "now", 1), pod("web-01", "web-1", 9, ""));
    answer("PATCH", PODS "/web-01", "\"$patch\":\"delete\"");
    status_written();
    answer("POST", PODS, "\"name\":\"web-0\"");
    answer("POST", PODS, "\"name\":\"web-2\""); /* the newest of what goes side by side */
    answer("POST", PODS, "\"name\":\"web-1\"");
}

static void a_pod_that_fails_at_once_is_replaced_after_a_pause(void **state)
{
    (void)state;
    begin("", "web-1", revision("web-1", "now", 1),
          "{\"metadata\":{\"name\":\"web-0\",\"namespace\":\"ns\",\"uid\":\"p\",\"labels\":{\"app\":\"a\"},"
          "\"creationTimestamp\":\"2023-11-14T22:13:20Z\",\"ownerReferences\":[{\"controller\":true,"
          "\"kind\":\"StatefulSet\",\"name\":\"web\",\"uid\":\"set\"}]},\"status\":{\"phase\":\"Failed\"}}");
    status_written();
    assert_null(unit_write(&f, "DELETE", PODS));
    unit_pass(&f, 3000);
    status_written();
    assert_non_null(unit_write(&f, "DELETE", PODS "/web-0"));
}

static void in_parallel_an_unavailable_old_pod_is_replaced_at_once(void **state)
{
    char pods[4096], revisions[4096];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s,%s", pod("web-0", "web-1", 9, ""), pod("web-1", "web-1", -9, ""), pod("web-2", "web-1", 9, ""));
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-1", "old", 1), revision("web-2", "now", 2));
    begin(",\"podManagementPolicy\":\"Parallel\"", "web-1", revisions, pods);
    answer("DELETE", PODS "/web-1", "p-web-1");
    assert_null(unit_write(&f, "DELETE", PODS));
}

static void a_failed_orphan_that_has_a_needed_name_is_adopted(void **state)
{
    (void)state;
    begin("", "web-1", revision("web-1", "now", 1),
          "{\"metadata\":{\"name\":\"web-0\",\"namespace\":\"ns\",\"uid\":\"p\",\"labels\":{\"app\":\"a\"}},\"status\":{\"phase\":\"Failed\"}}");
    assert_null(unit_write(&f, "POST", PODS));
    answer("PATCH", PODS "/web-0", "\"uid\":\"set\"");
}

static void a_negative_history_limit_keeps_all(void **state)
{
    char revisions[4096];
    (void)state;
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-1", "old", 1), revision("web-2", "now", 2));
    begin(",\"revisionHistoryLimit\":-1", "web-2", revisions, "");
    status_written();
    answer("POST", PODS, "web-0");
    assert_null(unit_write(&f, "DELETE", "/apis/apps/v1/namespaces/ns/controllerrevisions"));
}

static void max_unavailable_pods_are_updated_at_once(void **state)
{
    char pods[4096], revisions[4096];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s,%s", pod("web-0", "web-1", 9, ""), pod("web-1", "web-1", 9, ""), pod("web-2", "web-1", 9, ""));
    snprintf(revisions, sizeof revisions, "%s,%s", revision("web-1", "old", 1), revision("web-2", "now", 2));
    begin_with_strategy(",\"rollingUpdate\":{\"maxUnavailable\":2}", "", "web-1", revisions, pods);
    answer("DELETE", PODS "/web-2", "");
    answer("DELETE", PODS "/web-1", "");
    assert_null(unit_write(&f, "DELETE", PODS "/web-0"));
}

#define T(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_pod_is_created_as_soon_as_its_name_is_free),
        T(max_unavailable_pods_are_updated_at_once),
        T(in_parallel_an_unavailable_old_pod_is_replaced_at_once),
        T(a_failed_orphan_that_has_a_needed_name_is_adopted),
        T(a_negative_history_limit_keeps_all),
        T(a_claim_is_made_before_its_pod_and_one_pod_at_a_time),
        T(a_revision_cannot_move_pods_to_another_namespace),
        T(a_name_that_is_still_in_use_is_waited_for),
        T(a_retained_claim_loses_a_plain_reference_to_its_set),
        T(a_claim_with_another_controller_is_reported),
        T(a_pod_that_fails_at_once_is_replaced_after_a_pause),
        T(the_last_pod_is_updated_first),
        T(a_pod_that_was_ready_once_is_waited_for),
        T(a_pod_that_crashes_is_not_waited_for),
        T(what_a_broken_update_left_is_replaced),
        T(a_pod_of_another_name_is_none_of_the_set),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

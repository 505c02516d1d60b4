/* DaemonSets: which nodes get a pod, and how many are replaced at once. */
#include "unit_fixture.h"

#define PODS "/api/v1/namespaces/ns/pods"
#define TEMPLATE(image)                                                                                              \
    "{\"metadata\":{\"labels\":{\"app\":\"a\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"" image "\"}]}"
#define RELEASED_TEMPLATE                                                                                            \
    "{\"metadata\":{\"creationTimestamp\":null,\"labels\":{\"app\":\"a\"}},"                                       \
    "\"spec\":{\"containers\":[{\"image\":\"now\",\"name\":\"c\"}]}"
#define REVISION(name, template, number)                                                                             \
    "{\"metadata\":{\"name\":\"d-" name "\",\"namespace\":\"ns\",\"uid\":\"r-" name "\",\"labels\":{\"app\":\"a\","  \
    "\"controller-revision-hash\":\"" name "\"},\"ownerReferences\":[{\"controller\":true,\"kind\":\"DaemonSet\","   \
    "\"name\":\"d\",\"uid\":\"set\"}]},\"revision\":" number ",\"data\":{\"spec\":{\"template\":" template           \
    ",\"$patch\":\"replace\"}}}}"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static char *add(char *list, size_t size, const char *item)
{
    size_t n = strlen(list);
    snprintf(list + n, size - n, "%s%s", n ? "," : "", item);
    return list;
}

static const char *node(const char *name, const char *taint)
{
    static char text[4][512];
    static unsigned turn;
    char *at = text[turn++ % 4];
    snprintf(at, sizeof text[0], "{\"metadata\":{\"name\":\"%s\",\"uid\":\"n-%s\",\"resourceVersion\":\"%u\"},\"spec\":{\"taints\":[%s]}}",
             name, name, 200 + turn, taint);
    return at;
}

static const char *pod(const char *node_name, const char *hash, const char *phase, const char *ready)
{
    static char text[8][1024];
    static unsigned turn;
    char *at = text[turn++ % 8];
    snprintf(at, sizeof text[0],
             "{\"metadata\":{\"name\":\"d-%s\",\"namespace\":\"ns\",\"uid\":\"p-%s\",\"resourceVersion\":\"%u\",\"labels\":{\"app\":\"a\","
             "\"controller-revision-hash\":\"%s\"},\"ownerReferences\":[{\"controller\":true,\"kind\":\"DaemonSet\",\"name\":\"d\","
             "\"uid\":\"set\"}]},\"spec\":{\"nodeName\":\"%s\"},\"status\":{\"phase\":\"%s\",\"conditions\":[{\"type\":\"Ready\","
             "\"status\":\"%s\",\"lastTransitionTime\":\"2023-11-14T20:00:00Z\"}]}}",
             node_name, node_name, 300 + turn, hash, node_name, phase, ready);
    return at;
}

static const char *daemon_set(const char *rolling, int generation, int observed)
{
    static char set[2048];
    snprintf(set, sizeof set,
             "{\"apiVersion\":\"apps/v1\",\"kind\":\"DaemonSet\",\"metadata\":{\"name\":\"d\",\"namespace\":\"ns\",\"uid\":\"set\","
             "\"resourceVersion\":\"%d\",\"generation\":%d},\"status\":{\"observedGeneration\":%d},\"spec\":{\"selector\":{\"matchLabels\":{\"app\":\"a\"}},"
             "\"template\":" TEMPLATE("now") "},\"updateStrategy\":{\"type\":\"RollingUpdate\",\"rollingUpdate\":{%s}}}}",
             generation == 2 ? 90 : 400, generation, observed, rolling);
    return set;
}

static void begin_with_history(const char *set, const char *nodes, const char *pods, const char *revisions)
{
    unit_open(&f);
    unit_start(&f, daemonset_start);
    unit_list(&f, "/apis/apps/v1/daemonsets", 100, set);
    unit_list(&f, "/api/v1/pods", 100, pods);
    unit_list(&f, "/api/v1/nodes", 100, nodes);
    unit_list(&f, "/apis/apps/v1/controllerrevisions", 100, revisions);
}

static void begin_with(const char *set, const char *nodes, const char *pods)
{
    begin_with_history(set, nodes, pods, REVISION("old", TEMPLATE("old"), "1") "," REVISION("new", TEMPLATE("now"), "2"));
}

static void begin(const char *rolling, const char *nodes, const char *pods)
{
    begin_with(daemon_set(rolling, 2, 1), nodes, pods);
}

static void answer(const char *method, const char *path, const char *part)
{
    struct script_call *c = unit_write(&f, method, path);
    assert_non_null(c);
    assert_non_null(strstr(c->body, part));
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
}

static void status_written(const char *part)
{
    answer("PUT", "/apis/apps/v1/namespaces/ns/daemonsets/d/status", part);
}

static void a_pod_is_made_for_each_node_that_it_tolerates(void **state)
{
    char nodes[2048] = "";
    (void)state;
    add(nodes, sizeof nodes, node("a", "{\"key\":\"node.kubernetes.io/unschedulable\",\"effect\":\"NoSchedule\"}"));
    add(nodes, sizeof nodes, node("b", "{\"key\":\"mine\",\"effect\":\"NoSchedule\"}"));
    begin("\"maxUnavailable\":1", nodes, "");
    status_written("\"desiredNumberScheduled\":1");
    answer("POST", PODS, "\"matchFields\":[{\"key\":\"metadata.name\",\"operator\":\"In\",\"values\":[\"a\"]}]");
    assert_null(unit_write(&f, "POST", PODS));
    assert_non_null(strstr(f.events, "Created pod: d-"));
}

static void an_update_keeps_to_its_limit_but_for_pods_that_serve_nobody(void **state)
{
    char nodes[2048] = "", pods[4096] = "";
    (void)state;
    for (const char *n = "a\0b\0c\0d\0"; *n; n += 2)
        add(nodes, sizeof nodes, node(n, ""));
    add(pods, sizeof pods, pod("a", "old", "Running", "True"));
    add(pods, sizeof pods, pod("b", "old", "Running", "False"));
    add(pods, sizeof pods, pod("c", "old", "Running", "True"));
    add(pods, sizeof pods, pod("d", "new", "Running", "True"));
    begin("\"maxUnavailable\":1", nodes, pods);
    status_written("\"numberAvailable\":3,\"numberUnavailable\":1");
    answer("DELETE", PODS "/d-b", "p-b");
    assert_null(unit_write(&f, "DELETE", PODS)); /* one is away already */
    unit_event(&f, "/api/v1/pods", "DELETED", pod("b", "old", "Running", "False"));
    status_written("\"currentNumberScheduled\":3");
    answer("POST", PODS, "\"controller-revision-hash\":\"new\"");
}

static void a_revision_with_a_null_creation_timestamp_stays_current(void **state)
{
    (void)state;
    begin_with_history(daemon_set("\"maxUnavailable\":1", 2, 1), node("a", ""), pod("a", "released", "Running", "True"),
                       REVISION("released", RELEASED_TEMPLATE, "1"));
    status_written("\"updatedNumberScheduled\":1");
    assert_null(unit_write(&f, "POST", "/apis/apps/v1/namespaces/ns/controllerrevisions"));
    assert_null(unit_write(&f, "DELETE", PODS));
}

static void a_surge_makes_the_new_pod_first(void **state)
{
    char nodes[2048] = "", pods[4096] = "";
    (void)state;
    for (const char *n = "a\0b\0"; *n; n += 2) {
        add(nodes, sizeof nodes, node(n, ""));
        add(pods, sizeof pods, pod(n, "old", "Running", "True"));
    }
    begin("\"maxUnavailable\":0,\"maxSurge\":1", nodes, pods);
    assert_null(unit_write(&f, "DELETE", PODS));
    answer("POST", PODS, "\"controller-revision-hash\":\"new\"");
    assert_null(unit_write(&f, "POST", PODS));
}

static void a_pod_that_fails_again_is_replaced_more_slowly(void **state)
{
    (void)state;
    begin("\"maxUnavailable\":1", node("a", ""), pod("a", "new", "Failed", "False"));
    status_written("\"numberUnavailable\":1");
    answer("DELETE", PODS "/d-a", "p-a");
    assert_non_null(strstr(f.events, "Found failed daemon pod ns/d-a on node a, will try to kill it"));
    unit_event(&f, "/api/v1/pods", "MODIFIED", pod("a", "new", "Failed", "False")); /* another one, as it were */
    assert_null(unit_write(&f, "DELETE", PODS "/d-a"));
    for (int i = 0; i < 8 && !unit_write(&f, "DELETE", PODS "/d-a"); i++)
        unit_pass(&f, 1000);
    answer("DELETE", PODS "/d-a", "p-a");
}

#define DELETED(name, phase)                                                                                         \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name "\",\"labels\":{\"app\":\"a\"},"         \
    "\"deletionTimestamp\":\"2023-11-14T22:00:00Z\",\"ownerReferences\":[{\"controller\":true,\"kind\":\"DaemonSet\","   \
    "\"uid\":\"set\"}]},\"spec\":{\"nodeName\":\"a\"},\"status\":{\"phase\":\"" phase "\"}}"

static void a_deleted_pod_is_awaited_only_while_it_runs_and_nothing_surges(void **state)
{
    (void)state;
    begin("\"maxUnavailable\":1", node("a", ""), DELETED("d-1", "Running"));
    assert_null(unit_write(&f, "POST", PODS));
    unit_close(&f);
    begin("\"maxUnavailable\":1", node("a", ""), DELETED("d-1", "Failed"));
    assert_non_null(unit_write(&f, "POST", PODS));
    unit_close(&f);
    begin("\"maxUnavailable\":0,\"maxSurge\":1", node("a", ""), DELETED("d-1", "Running"));
    assert_non_null(unit_write(&f, "POST", PODS));
}

static void an_update_removes_the_old_pod_of_a_node_that_takes_no_new_one(void **state)
{
    (void)state;
    begin("\"maxUnavailable\":1", node("a", "{\"key\":\"mine\",\"effect\":\"NoSchedule\"}"), pod("a", "old", "Running", "True"));
    answer("DELETE", PODS "/d-a", "p-a");
    assert_null(unit_write(&f, "POST", PODS));
}

/* Version 0.1.0 ended its updates like that. */
static void an_old_pod_that_a_finished_update_left_stays_until_the_set_changes(void **state)
{
    (void)state;
    begin_with(daemon_set("\"maxUnavailable\":1", 2, 2), node("a", "{\"key\":\"mine\",\"effect\":\"NoSchedule\"}"),
               pod("a", "old", "Running", "True"));
    status_written("\"numberMisscheduled\":1");
    assert_null(unit_write(&f, "DELETE", PODS));
    unit_event(&f, "/apis/apps/v1/daemonsets", "MODIFIED", daemon_set("\"maxUnavailable\":1", 3, 2));
    answer("DELETE", PODS "/d-a", "p-a");
}

static void a_new_leader_goes_on_with_an_update(void **state)
{
    (void)state;
    begin_with(daemon_set("\"maxUnavailable\":1", 2, 2), node("a", ""), pod("a", "old", "Running", "True"));
    answer("DELETE", PODS "/d-a", "p-a");
}

static void a_surge_keeps_a_pod_that_moves_until_it_is_available_elsewhere(void **state)
{
    char nodes[2048] = "", pods[4096] = "";
    (void)state;
    add(nodes, sizeof nodes, node("a", "{\"key\":\"mine\",\"effect\":\"NoSchedule\"}"));
    add(nodes, sizeof nodes, node("b", ""));
    add(pods, sizeof pods, pod("a", "old", "Running", "True"));
    add(pods, sizeof pods, pod("b", "new", "Running", "False"));
    begin("\"maxUnavailable\":0,\"maxSurge\":1", nodes, pods);
    status_written("\"numberMisscheduled\":1");
    assert_null(unit_write(&f, "DELETE", PODS));
    unit_event(&f, "/api/v1/pods", "MODIFIED", pod("b", "new", "Running", "True"));
    answer("DELETE", PODS "/d-a", "p-a");
}

static void old_pods_of_nodes_that_take_no_new_one_go_within_the_limit(void **state)
{
    char nodes[2048] = "", pods[4096] = "";
    (void)state;
    for (const char *n = "a\0b\0"; *n; n += 2)
        add(nodes, sizeof nodes, node(n, "{\"key\":\"mine\",\"effect\":\"NoSchedule\"}"));
    add(pods, sizeof pods, DELETED("d-1", "Running"));
    add(pods, sizeof pods, pod("b", "old", "Running", "True"));
    begin("\"maxUnavailable\":1", nodes, pods);
    status_written("\"numberMisscheduled\":2");
    assert_null(unit_write(&f, "DELETE", PODS));
    unit_event(&f, "/api/v1/pods", "DELETED", DELETED("d-1", "Running"));
    answer("DELETE", PODS "/d-b", "p-b");
}

static void all_pods_of_a_node_are_seen(void **state)
{
    char pods[16384] = "", text[1024];
    int deleted = 0;
    (void)state;
    for (int i = 0; i < 12; i++) {
        snprintf(text, sizeof text, "%s", pod("a", "new", "Running", "True"));
        strstr(text, "d-a")[0] = (char)('e' + i);
        add(pods, sizeof pods, text);
    }
    begin("\"maxUnavailable\":1", node("a", ""), pods);
    for (int i = 0; i < f.s.count; i++)
        deleted += !strcmp(f.s.calls[i].method, "DELETE");
    assert_int_equal(deleted, 11);
}

#define T(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_deleted_pod_is_awaited_only_while_it_runs_and_nothing_surges),
        T(an_update_removes_the_old_pod_of_a_node_that_takes_no_new_one),
        T(an_old_pod_that_a_finished_update_left_stays_until_the_set_changes),
        T(a_new_leader_goes_on_with_an_update),
        T(all_pods_of_a_node_are_seen),
        T(old_pods_of_nodes_that_take_no_new_one_go_within_the_limit),
        T(a_surge_keeps_a_pod_that_moves_until_it_is_available_elsewhere),
        T(a_pod_is_made_for_each_node_that_it_tolerates),
        T(an_update_keeps_to_its_limit_but_for_pods_that_serve_nobody),
        T(a_revision_with_a_null_creation_timestamp_stays_current),
        T(a_surge_makes_the_new_pod_first),
        T(a_pod_that_fails_again_is_replaced_more_slowly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

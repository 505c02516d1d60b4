/* A node that is heard, one that falls silent, one that says that it is not ready. */
#include "objects_fixture.h"

#define NODES "/api/v1/nodes"
#define LEASES "/apis/coordination.k8s.io/v1/leases"
#define PODS "/api/v1/pods"

static struct unit_fixture f;
static int revision;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static const char *node(const char *name, const char *ready, const char *spec)
{
    static char text[4][1024];
    static unsigned turn;
    char *at = text[turn++ % 4];
    snprintf(at, sizeof text[0],
             "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"%s\",\"uid\":\"u-%s\",\"resourceVersion\":"
             "\"%d\",\"creationTimestamp\":\"2023-11-14T22:00:00Z\"},\"spec\":{%s},\"status\":{\"conditions\":["
             "{\"type\":\"Ready\",\"status\":\"%s\",\"lastHeartbeatTime\":\"1999-01-01T00:00:00Z\"}]}}",
             name, name, ++revision, spec, ready);
    return at;
}

/* The clock of the node is far off: only that it goes on matters. */
static const char *lease(const char *name, int second)
{
    static char text[2][512];
    static unsigned turn;
    char *at = text[turn++ % 2];
    snprintf(at, sizeof text[0],
             "{\"apiVersion\":\"coordination.k8s.io/v1\",\"kind\":\"Lease\",\"metadata\":{\"name\":\"%s\",\"namespace\":"
             "\"kube-node-lease\",\"uid\":\"l-%s\",\"resourceVersion\":\"%d\"},\"spec\":{\"renewTime\":"
             "\"1999-01-01T00:%02d:%02d.000000Z\"}}", name, name, ++revision, second / 60, second % 60);
    return at;
}

static const char *pod(const char *name, const char *node_name, const char *ready)
{
    static char text[512];
    snprintf(text, sizeof text,
             "{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"p-%s\","
             "\"resourceVersion\":\"%d\"},\"spec\":{\"nodeName\":\"%s\"},\"status\":{\"phase\":\"Running\",\"conditions\":["
             "{\"type\":\"Ready\",\"status\":\"%s\"}]}}", name, name, ++revision, node_name, ready);
    return text;
}

static void begin(const char *nodes, const char *pods)
{
    char leases[1024];
    revision = 100;
    unit_open(&f);
    unit_start(&f, node_lifecycle_start);
    snprintf(leases, sizeof leases, "%s,%s", lease("a", 0), lease("b", 0));
    unit_list(&f, NODES, 100, nodes);
    unit_list(&f, LEASES, 100, leases);
    unit_list(&f, "/apis/machine.keelson.dev/v1alpha1/nodemachines", 100, "");
    unit_list(&f, PODS, 100, pods);
    objects_sync(&f);
}

/* The API takes an open write of the node; what it says is returned, and told to the watch. */
static const char *accept(const char *method, const char *path)
{
    static char body[4096];
    struct script_call *c = unit_write(&f, method, path);
    assert_non_null(c);
    snprintf(body, sizeof body, "%s", c->body);
    struct arena a CLEANUP_ARENA = {0};
    struct buf text CLEANUP_BUF = {0};
    struct json *o = NULL;
    char version[16];
    arena_init(&a, 1 << 20);
    buf_init(&text, 1 << 20);
    assert_int_equal(json_parse(&a, str_of(body), NULL, &o, NULL), 0);
    snprintf(version, sizeof version, "%d", ++revision);
    json_set_path(&a, o, "metadata.resourceVersion", json_new_cstr(&a, version));
    json_write(&text, o);
    script_answer(c, 200, buf_cstr(&text));
    unit_pass(&f, 1);
    unit_event(&f, NODES, "MODIFIED", buf_cstr(&text));
    return body;
}

static void pass(int seconds)
{
    for (int i = 0; i < seconds; i++)
        unit_pass(&f, 1000);
}

/* The pod is marked as not ready, and the watch says so. */
static void take_pod_mark(void)
{
    struct script_call *c = unit_write(&f, "PATCH", "/api/v1/namespaces/ns/pods/web/status");
    const char *marked = pod("web", "a", "False");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "{\"type\":\"Ready\",\"status\":\"False\""));
    script_answer(c, 200, marked);
    unit_event(&f, PODS, "MODIFIED", marked);
}

static bool has(const char *body, const char *part)
{
    return body && strstr(body, part);
}

static void a_node_that_renews_is_left_alone_whatever_its_clock_says(void **state)
{
    char nodes[2048];
    (void)state;
    snprintf(nodes, sizeof nodes, "%s,%s", node("a", "True", ""), node("b", "True", ""));
    begin(nodes, "");
    for (int i = 1; i < 8; i++) {
        pass(20);
        unit_event(&f, LEASES, "MODIFIED", lease("a", i));
        unit_event(&f, LEASES, "MODIFIED", lease("b", i));
    }
    assert_null(unit_write(&f, "PUT", NODES));
}

static void a_silent_node_is_unknown_then_tainted_and_its_pods_are_not_ready(void **state)
{
    char nodes[2048];
    (void)state;
    snprintf(nodes, sizeof nodes, "%s,%s", node("a", "True", ""), node("b", "True", ""));
    begin(nodes, pod("web", "a", "True"));
    pass(30);
    unit_event(&f, LEASES, "MODIFIED", lease("b", 1));
    pass(18);
    assert_null(unit_write(&f, "PUT", NODES)); /* the grace is not over */
    pass(8);
    unit_event(&f, LEASES, "MODIFIED", lease("b", 2));
    const char *status = accept("PUT", NODES "/a/status");
    assert_true(has(status, "\"Unknown\""));
    assert_true(has(status, "Kubelet stopped posting node status."));
    assert_true(has(status, "NodeStatusNeverUpdated")); /* it has not said MemoryPressure */
    assert_null(unit_write(&f, "PUT", NODES "/b"));
    take_pod_mark();
    const char *spec = accept("PUT", NODES "/a");
    assert_non_null(strstr(f.events, "Node a status is now: NodeNotReady"));
    assert_non_null(strstr(f.events, "Node is not ready"));
    assert_true(has(spec, "{\"key\":\"node.kubernetes.io/unreachable\",\"effect\":\"NoSchedule\"}"));
    assert_true(has(spec, "{\"key\":\"node.kubernetes.io/unreachable\",\"effect\":\"NoExecute\",\"timeAdded\":\"20"));
    /* It comes back. */
    unit_event(&f, NODES, "MODIFIED",
               node("a", "True", "\"taints\":[{\"key\":\"mine\",\"effect\":\"NoSchedule\"},"
                                 "{\"key\":\"node.kubernetes.io/unreachable\",\"effect\":\"NoExecute\"}]"));
    spec = accept("PUT", NODES "/a");
    assert_true(has(spec, "\"mine\""));
    assert_false(has(spec, "unreachable"));
}

static void while_nobody_is_heard_nobody_is_evicted(void **state)
{
    (void)state;
    begin(node("a", "True", ""), "");
    pass(60);
    accept("PUT", NODES "/a/status");
    const char *spec = accept("PUT", NODES "/a");
    assert_true(has(spec, "NoSchedule"));
    assert_false(has(spec, "NoExecute"));
}

static void a_node_that_is_not_ready_is_tainted_so_and_its_taint_is_exchanged(void **state)
{
    char nodes[2048];
    (void)state;
    snprintf(nodes, sizeof nodes, "%s,%s", node("a", "True", ""), node("b", "True", ""));
    begin(nodes, pod("web", "a", "True"));
    unit_event(&f, NODES, "MODIFIED", node("a", "False", ""));
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces/ns/pods")); /* its kubelet reports them */
    assert_true(has(accept("PUT", NODES "/a"), "{\"key\":\"node.kubernetes.io/not-ready\",\"effect\":\"NoExecute\""));
    /* Silent now: the one takes the place of the other without waiting for a turn. */
    unit_event(&f, NODES, "MODIFIED", node("a", "Unknown", "\"taints\":[{\"key\":\"node.kubernetes.io/not-ready\","
                                                           "\"effect\":\"NoExecute\",\"timeAdded\":\"2023-11-14T22:13:20Z\"}]"));
    take_pod_mark();
    const char *spec = accept("PUT", NODES "/a");
    assert_true(has(spec, "{\"key\":\"node.kubernetes.io/unreachable\",\"effect\":\"NoExecute\""));
    assert_false(has(spec, "not-ready"));
}

static void conditions_and_cordoning_become_taints(void **state)
{
    char nodes[2048], *pressed;
    (void)state;
    snprintf(nodes, sizeof nodes, "%s", node("a", "True", "\"unschedulable\":true"));
    pressed = strstr(nodes, "\"conditions\":[") + strlen("\"conditions\":[");
    char rest[1024];
    snprintf(rest, sizeof rest, "%s", pressed);
    snprintf(pressed, sizeof nodes - (size_t)(pressed - nodes), "{\"type\":\"DiskPressure\",\"status\":\"True\"},%s", rest);
    begin(nodes, "");
    const char *spec = accept("PUT", NODES "/a");
    assert_true(has(spec, "{\"key\":\"node.kubernetes.io/disk-pressure\",\"effect\":\"NoSchedule\"}"));
    assert_true(has(spec, "{\"key\":\"node.kubernetes.io/unschedulable\",\"effect\":\"NoSchedule\"}"));
}

static void a_rejected_taint_does_not_delay_noticing_silence(void **state)
{
    (void)state;
    begin(node("a", "True", "\"unschedulable\":true"), "");
    for (int second = 0; !unit_write(&f, "PUT", NODES "/a/status"); second++) {
        struct script_call *taint = unit_write(&f, "PUT", NODES "/a");
        assert_true(second < 120);
        if (second == 30 || second == 60)
            unit_event(&f, LEASES, "MODIFIED", lease("a", second));
        if (taint)
            script_answer(taint, 403, "{\"kind\":\"Status\",\"reason\":\"Forbidden\",\"message\":\"denied\"}");
        for (int i = 0; i < 10; i++)
            unit_pass(&f, 100);
    }
}

static void an_excluded_node_does_not_count_as_a_sign_of_life(void **state)
{
    (void)state;
    objects_begin(&f, node_lifecycle_start);
    objects_change(&f, NODES, "ADDED", "{'metadata':{'name':'b','labels':{'node.kubernetes.io/exclude-disruption':''}},"
                   "'status':{'conditions':[{'type':'Ready','status':'True'}]}}");
    unit_event(&f, NODES, "ADDED", node("a", "Unknown", ""));
    const char *spec = accept("PUT", NODES "/a");
    assert_true(has(spec, "NoSchedule"));
    assert_false(has(spec, "NoExecute"));
}

static void the_deprecated_os_and_architecture_labels_follow(void **state)
{
    (void)state;
    objects_begin(&f, node_lifecycle_start);
    objects_change(&f, NODES, "ADDED", "{'metadata':{'name':'a','labels':{'kubernetes.io/os':'linux','kubernetes.io/arch':"
                   "'arm64','beta.kubernetes.io/arch':'amd64'}}}");
    objects_accept(&f, "PUT", NODES "/a", "'beta.kubernetes.io/arch':'arm64','beta.kubernetes.io/os':'linux'");
}

static void new_and_deleted_nodes_get_an_event(void **state)
{
    static const char old[] = "{'metadata':{'name':'old','creationTimestamp':'2023-11-14T22:00:00Z'}}",
                      new[] = "{'metadata':{'name':'new','creationTimestamp':'2023-11-14T22:13:20Z'}}";
    (void)state;
    objects_begin(&f, node_lifecycle_start);
    objects_change(&f, NODES, "ADDED", old);
    objects_change(&f, NODES, "ADDED", new);
    objects_wait(&f, 1);
    assert_non_null(strstr(f.events, "Registered Node new in Controller"));
    assert_null(strstr(f.events, "Node old"));
    f.events[0] = 0;
    objects_change(&f, NODES, "MODIFIED", new);
    objects_change(&f, NODES, "DELETED", old);
    objects_wait(&f, 20);
    assert_non_null(strstr(f.events, "Removing Node old from Controller"));
    assert_null(strstr(f.events, "Node new"));
}

#define T(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_node_that_renews_is_left_alone_whatever_its_clock_says),
        T(a_silent_node_is_unknown_then_tainted_and_its_pods_are_not_ready),
        T(while_nobody_is_heard_nobody_is_evicted),
        T(a_node_that_is_not_ready_is_tainted_so_and_its_taint_is_exchanged),
        T(conditions_and_cordoning_become_taints),
        T(a_rejected_taint_does_not_delay_noticing_silence),
        T(an_excluded_node_does_not_count_as_a_sign_of_life),
        T(the_deprecated_os_and_architecture_labels_follow),
        T(new_and_deleted_nodes_get_an_event),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

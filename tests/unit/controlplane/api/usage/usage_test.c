/* Sampling and the API of usage history, with a simulated clock and kubelets. */
#include "controlplane/api/metrics/usage.h"

#include "../api_fixture.h"
#include "controlplane/api/server.h"
#include "controlplane/api/usage/recent.h"
#include "lib/base/str_buffer.h"

#define API       "/apis/machine.keelson.dev/v1alpha1"
#define SHOP      API "/namespaces/shop/namespaceusages/shop"
#define TEXT(...) arena_printf(&f->arena, __VA_ARGS__)

struct client_call {
    struct loop_timer timer;
    struct client_handlers handlers;
    void *ctx;
    bool fails;
};

static struct fixture *f;
static struct sim_disk *disk;
static struct client front;
static int64_t minute;
static int requests;
static const char *unreachable; /* a part of a path */
static const char *odd_body;    /* what that path gets instead of an error */
static int64_t odd_delay_ms;
static bool earlier_release;

static void cancel_call(void *self, struct client_call *call)
{
    (void)self;
    loop_timer_cancel(f->node.loop, &call->timer);
    mem_free(call);
}

/* The machine uses one core on average, and a quarter whenever it is queried. */
static void respond(void *ctx)
{
    struct client_call *call = ctx;
    const long long up_ns = (minute + 1) * 60000000000LL;
    char machine[512];
    STR_MUST_FORMAT(machine, sizeof machine,
                    ",\"machine\":{\"cpuNanocores\":250000000,\"cpuNanoseconds\":%lld,"
                    "\"uptimeNanoseconds\":%lld,\"memoryBytes\":7,\"pods\":[{\"namespace\":"
                    "\"shop\",\"name\":\"web\",\"receivedBytes\":%lld,\"sentBytes\":9}]},"
                    "\"volumes\":[{\"namespace\":\"shop\",\"name\":\"data\","
                    "\"usedBytes\":3},{\"namespace\":\"shop\",\"name\":\"foreign\"}]",
                    up_ns, up_ns, (long long)minute * 6000);
    char body[1024];
    STR_MUST_FORMAT(
        body, sizeof body,
        "{\"items\":[{\"metadata\":{\"namespace\":\"shop\",\"name\":\"web\"},\"containers\":"
        "[{\"name\":\"c\",\"usage\":{\"cpu\":\"500m\",\"memory\":\"1Ki\"}}]}]%s}",
        earlier_release ? "" : machine);
    call->handlers.head(call->ctx, call->fails && !odd_body ? 503 : 200);
    call->handlers.data(call->ctx, str_of(call->fails && odd_body ? odd_body : body));
    call->handlers.end(call->ctx, 0, "");
    mem_free(call);
}

static int send_call(void *self, const struct client_request *r, const struct client_handlers *h,
                     void *ctx, struct client_call **ret_call)
{
    struct client_call *call = mem_alloc(sizeof *call);
    (void)self;
    if (!call)
        return -E_NOMEM;
    *call = (struct client_call){
        .handlers = *h, .ctx = ctx, .fails = unreachable && strstr(r->path, unreachable)};
    loop_timer_init(&call->timer, respond, call);
    loop_timer_set(f->node.loop, &call->timer, call->fails ? odd_delay_ms : 0);
    requests++;
    *ret_call = call;
    return 0;
}

static int open_disk(void *ctx, struct disk *ret_disk, struct err *err)
{
    (void)ctx, (void)err;
    *ret_disk = sim_disk_port(disk);
    return 0;
}

/* Until no request is left, also no sample. */
static void settle(void)
{
    while (!list_empty(&f->api->requests)) {
        assert_int_equal(loop_turn(f->node.loop, 1), 0);
    }
}

static struct answer *get(const char *target, int status)
{
    static struct answer copy;
    struct answer *a = begin(f, "GET", target, NULL);
    settle();
    expect(a, status);
    copy = *a;
    assert_int_equal(
        json_parse(&f->arena, arena_str(&f->arena, buf_str(&a->body)), NULL, &copy.json, NULL), 0);
    answer_free(a);
    return &copy;
}

static void pass_minutes(int count)
{
    while (count--) {
        fixture_freeze(1800000000 + ++minute * 60);
        fixture_pass(f, 61 * 1000);
        settle();
        get(API "/costs?fieldSelector=window=1m", 200); /* waits for the disk thread */
    }
}

static void add_node(const char *name, int price, int port)
{
    expect(ask(f, "POST", "/api/v1/nodes",
               TEXT("{\"metadata\":{\"name\":\"%s\",\"annotations\":{\"costs.keelson.dev/"
                    "cpu\":\"%d\"}},"
                    "\"status\":{\"capacity\":{\"cpu\":\"2\"},\"conditions\":[{\"type\":\"Ready\","
                    "\"status\":\"True\"}],"
                    "\"daemonEndpoints\":{\"kubeletEndpoint\":{\"Port\":%d}}}}",
                    name, price, port)),
           201);
}

static void add_shop(void)
{
    expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"name\":\"shop\"}}"), 201);
}

static int setup(void **state)
{
    static const struct client_transport_ops ops = {.send = send_call, .cancel = cancel_call};
    minute = requests = 0;
    unreachable = odd_body = NULL;
    odd_delay_ms = 0;
    earlier_release = false;
    fixture_freeze(1800000000);
    fixture_setup_boot(state);
    f = *state;
    fixture_turn(f, 1000);
    fixture_pass(f, 2000); /* the default FlowSchemas and their conditions are written late */
    fixture_turn(f, 1000);
    disk = sim_disk_new(1);
    front = (struct client){.ops = &ops, .loop = f->node.loop};
    api_front(f->api, &front);
    add_node("n1", 60, 10250);
    add_node("n2", 30, 10250);
    add_shop();
    expect(ask(f, "POST", "/api/v1/namespaces/shop/serviceaccounts",
               "{\"metadata\":{\"name\":\"default\"}}"),
           201);
    expect(
        ask(f, "POST", "/api/v1/namespaces/shop/pods",
            "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
            "\"name\":\"c\",\"image\":\"i\"}],"
            "\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{\"claimName\":\"data\"}}]}}"),
        201);
    assert_int_equal(usage_start(f->api, (struct usage_directory){open_disk, NULL}), 0);
    fixture_pass(f, 5000);
    settle();
    get(API "/costs?fieldSelector=window=1m", 200);
    return 0;
}

static int teardown(void **state)
{
    fixture_teardown(state);
    sim_disk_free(disk);
    return 0;
}

static void expect_json(const char *target, const char *path, const char *text)
{
    CLEANUP_BUF struct buf out = {0};
    buf_init(&out, 4096);
    json_write(&out, json_path(get(target, 200)->json, path));
    assert_string_equal(buf_cstr(&out), text);
}

static const char *cost(const char *selector, const char *name, const char *path)
{
    const struct json *list = get(TEXT(API "/costs?fieldSelector=%s", selector), 200)->json;
    for (const struct json *row = json_first(json_get(list, "items")); row; row = row->next)
        if (str_is(json_path_str(row, "metadata.name"), name))
            return json_path_cstr(row, path);
    return "no row";
}

static void what_was_not_measured_is_a_gap(void **state)
{
    (void)state;
    pass_minutes(1);
    const int64_t revision = store_revision(f->node.store);
    unreachable = "n1";
    pass_minutes(1);
    assert_non_null(strstr(get(SHOP, 200)->warning, "1 Ready node(s) did not report"));
    unreachable = "/";
    pass_minutes(1);
    unreachable = NULL;
    earlier_release = true;
    pass_minutes(1);
    expect_json(API "/nodeusages/n1?window=6m", "history.cpuMillicores", "[-1,250,1000,-1,-1,-1]");
    expect_json(SHOP "?window=6m", "history.memoryBytes", "[-1,1024,1024,-1,-1,1024]");
    const struct json *rows =
        json_get(get(API "/costs?fieldSelector=window=1h", 200)->json, "items");
    assert_int_equal(json_path_i64(json_first(rows), "window.measuredSeconds", 0), 4 * 60);
    assert_int_equal(store_revision(f->node.store), revision);
}

static void a_sample_counts_for_the_minute_in_which_it_ends(void **state)
{
    (void)state;
    unreachable = "n2";
    odd_delay_ms = 3600 * 1000;
    requests = 0;
    fixture_freeze(1800000000 + ++minute * 60);
    fixture_pass(f, 61 * 1000);
    while (requests < 2)
        fixture_pass(f, 1);
    fixture_pass(f, 1);
    fixture_freeze(1800000000 + ++minute * 60);
    fixture_pass(f, 45 * 1000);
    settle();
    expect_json(SHOP "?window=3m", "history.memoryBytes", "[1024,-1,1024]");
}

static void an_odd_or_silent_kubelet_does_not_affect_the_others(void **state)
{
    static const char *const bodies[] = {
        "", "[1]", "{\"items\":[{\"containers\":[3]}],\"machine\":4,\"volumes\":[null]}",
        "{\"machine\":{\"memoryBytes\":9223372036854775807,\"cpuNanoseconds\":-1}}"};
    (void)state;
    unreachable = "n2";
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        odd_body = bodies[i];
        pass_minutes(1);
        get(API "/nodeusages/n2?window=7d", 200);
    }
    odd_delay_ms = 3600 * 1000;
    requests = 0;
    fixture_freeze(1800000000 + ++minute * 60);
    fixture_pass(f, 61 * 1000);
    while (requests < 2)
        fixture_pass(f, 1);
    fixture_pass(f, 1);
    fixture_pass(f, 45 * 1000);
    settle();
    expect_json(SHOP "?window=5m", "history.cpuMillicores", "[500,500,500,500,500]");
    expect_json(API "/nodeusages/n2?window=1m", "history.memoryBytes", "[-1]");
}

static void current_values_outlast_missed_samples_for_five_minutes(void **state)
{
    (void)state;
    unreachable = "/";
    pass_minutes(2);
    unreachable = "n1";
    pass_minutes(3);
    assert_string_equal(at(get(API "/nodeusages/n1", 200), "timestamp"), "2027-01-15T08:00:00Z");
    expect_json(SHOP, "current.cpuMillicores", "500");
    assert_int_equal(json_count(json_get(get(SHOP, 200)->json, "volumes")), 1);
    pass_minutes(1);
    assert_null(json_get(get(SHOP, 200)->json, "current"));
    assert_null(json_get(get(API "/nodeusages/n1", 200)->json, "current"));
}

static void costs_keep_the_prices_and_nodes_of_their_time(void **state)
{
    (void)state;
    pass_minutes(1);
    expect(ask(f, "DELETE", "/api/v1/nodes/n2", NULL), 200);
    expect(ask(f, "DELETE", "/api/v1/nodes/n1", NULL), 200);
    add_node("n1", 120, 10250);
    pass_minutes(2);
    assert_string_equal(cost("window=1h", "shop", "accumulated.cpu"), "3.000000");
    assert_string_equal(cost("window=1h", "shop", "hourly.total"), "45.000000");
    assert_string_equal(cost("window=1h", "__idle__", "accumulated.total"), "11.000000");
    assert_string_equal(cost("window=7d,by=node", "n1", "accumulated.total"), "12.000000");
    assert_string_equal(cost("by=node,window=today", "n2", "accumulated.idle"), "2.000000");
    assert_string_equal(cost("window=1800000000%5C,1800000060", "shop", "accumulated.cpu"),
                        "0.500000");
    assert_string_equal(cost("by=node,window=2m", "n2", "monthly"), "no row");
}

static void a_recreated_namespace_has_no_past_but_its_costs_remain(void **state)
{
    (void)state;
    expect_json(SHOP, "volumes", "[{\"name\":\"data\",\"usedBytes\":3,\"capacityBytes\":0}]");
    expect(ask(f, "DELETE", "/api/v1/namespaces/shop/pods/web?gracePeriodSeconds=0", NULL), 200);
    expect(ask(f, "DELETE", "/api/v1/namespaces/shop", NULL), 200);
    expect(ask(f, "PUT", "/api/v1/namespaces/shop/finalize",
               "{\"metadata\":{\"name\":\"shop\"},\"spec\":{}}"),
           200);
    get(SHOP, 404);
    assert_string_equal(cost("window=1h", "shop", "accumulated.total"), "0.500000");
    add_shop();
    assert_null(json_get(get(SHOP, 200)->json, "current"));
    pass_minutes(1);
    expect_json(SHOP "?window=2m", "history.cpuMillicores", "[-1,0]");
}

static void a_new_node_is_sampled_within_seconds(void **state)
{
    (void)state;
    add_node("n3", 1, 10250);
    fixture_turn(f, 5);
    fixture_pass(f, 2000);
    settle();
    expect_json(API "/nodeusages/n3?window=1m", "history.memoryBytes", "[7]");
    assert_string_equal(cost("window=1h", "shop", "accumulated.total"), "0.500000");
}

static void a_large_cluster_is_sampled_less_often(void **state)
{
    (void)state;
    for (int i = 0; i < USAGE_NODES_PER_MINUTE; i++)
        add_node(TEXT("no-kubelet-%d", i), 3, 0);
    requests = 0;
    pass_minutes(4);
    assert_int_equal(requests, 2 * 2);
    expect_json(SHOP "?window=4m", "history.cpuMillicores", "[500,500,500,500]");
    assert_string_equal(cost("by=node,window=1m", "__other__", "accumulated.total"), "50.200000");
    assert_non_null(
        strstr(get(API "/costs?fieldSelector=by=node,window=1m", 200)->warning, "__other__"));
}

static void a_full_disk_is_a_warning_and_a_metric(void **state)
{
    (void)state;
    sim_disk_capacity(disk, 1);
    pass_minutes(5);
    assert_non_null(strstr(get(API "/nodeusages", 200)->warning, "node-1: the disk is full"));
    assert_non_null(strstr(buf_cstr(&ask(f, "GET", "/metrics", NULL)->body),
                           "\nkeelson_usage_history_failed 1"));
}

static void invalid_queries_are_refused(void **state)
{
    (void)state;
    get(API "/namespaces/default/namespaceusages/shop", 404);
    get(API "/nodeusages?window=1h", 400);
    get(API "/nodeusages?fieldSelector=a=b", 400);
    get(SHOP "?window=soon", 400);
    get(API "/costs?fieldSelector=window=1h,by=workload", 400);
    get(API "/costs?fieldSelector=window=1h&labelSelector=a", 400);
}

static void reads_and_samples_can_be_abandoned(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++)
        answer_free(begin(f, "GET", API "/costs?fieldSelector=window=1h", NULL));
    expect_json(SHOP "?window=1m", "history.cpuMillicores", "[500]");
    answer_free(begin(f, "GET", API "/costs?fieldSelector=window=1h", NULL));
    fixture_pass(f, 61 * 1000);
}

static void sampling_recovers_from_a_lack_of_memory(void **state)
{
    (void)state;
    for (uint64_t nth = 1; nth < 70; nth++) {
        fixture_freeze(1800000000 + ++minute * 60);
        mem_fail_nth(nth);
        fixture_pass(f, 61 * 1000);
        settle();
        mem_fail_nth(0);
    }
    pass_minutes(2);
    expect_json(SHOP "?window=1m", "history.cpuMillicores", "[500]");
}

/* The last values of a series, as text. */
static const char *tail(const char *query, const char *series, uint32_t count)
{
    const struct json *history = json_get(get(TEXT(SHOP "?%s", query), 200)->json, "history");
    const struct json *list = json_get(history, series);
    const char *text = "";
    for (uint32_t i = json_count(list) - count; list && i < json_count(list); i++)
        text = TEXT("%s %lld", text, (long long)json_i64(json_at(list, i), -2));
    return text;
}

#define WEB      "/api/v1/namespaces/shop/pods/web"
#define WEB_HOUR "subject=Pod/web&window=1h"

#define STATEFUL_SETS "/apis/apps/v1/namespaces/shop/statefulsets"

static void give_the_pod_a_workload(void)
{
    expect(ask(f, "POST", STATEFUL_SETS,
               "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":"
               "\"b\"}},"
               "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":"
               "[{\"name\":\"c\",\"image\":\"i\"}]}}}}"),
           201);
    expect(ask(f, "PATCH", WEB,
               "{\"metadata\":{\"ownerReferences\":[{\"apiVersion\":\"apps/v1\",\"kind\":"
               "\"StatefulSet\",\"name\":\"db\",\"uid\":\"1\",\"controller\":true}]}}"),
           200);
    pass_minutes(1);
}

static void a_deleted_workload_leaves_no_series(void **state)
{
    (void)state;
    give_the_pod_a_workload();
    expect(ask(f, "DELETE", WEB "?gracePeriodSeconds=0", NULL), 200);
    pass_minutes(1);
    assert_string_equal(tail("subject=StatefulSet/db&window=1h", "memoryBytes", 2), " 1024 -1");
    assert_string_equal(tail("subject=Namespace&window=1h", "memoryBytes", 2), " 1024 -1");
    expect(ask(f, "DELETE", STATEFUL_SETS "/db", NULL), 200);
    pass_minutes(1);
    assert_string_equal(tail("subject=StatefulSet/db&window=1h", "memoryBytes", 1), "");
}

static void a_pod_and_its_workload_have_a_day_in_memory(void **state)
{
    (void)state;
    give_the_pod_a_workload();
    expect(ask(f, "PATCH", WEB "/status",
               "{\"status\":{\"containerStatuses\":[{\"name\":\"c\",\"restartCount\":2}]}}"),
           200);
    pass_minutes(1);
    unreachable = "n1";
    pass_minutes(1);
    unreachable = NULL;
    pass_minutes(1);
    assert_string_equal(tail(WEB_HOUR, "cpuMillicores", 6), " -1 500 500 500 -1 500");
    assert_string_equal(tail(WEB_HOUR, "receivedBytesPerSecond", 5), " 0 100 100 -1 100");
    assert_string_equal(tail(WEB_HOUR, "restarts", 4), " 0 2 -1 0");
    assert_string_equal(tail("subject=Namespace&window=24h", "restarts", 2), " -1 2");
    assert_string_equal(tail("subject=Namespace&window=24h", "memoryBytes", 2), " -1 1024");
    minute += 59;
    pass_minutes(1);
    assert_string_equal(tail(WEB_HOUR, "cpuMillicores", 4), " -1 -1 -1 500");
    expect(ask(f, "DELETE", WEB "?gracePeriodSeconds=0", NULL), 200);
    pass_minutes(1);
    assert_string_equal(tail(WEB_HOUR, "cpuMillicores", 1), "");
    assert_string_equal(tail("subject=StatefulSet/db&window=1h", "memoryBytes", 2), " 1024 -1");
    minute += 24 * 60;
    pass_minutes(1);
    assert_string_equal(tail("subject=StatefulSet/db&window=1h", "memoryBytes", 1), "");
    get(SHOP "?subject=Pod&window=1h", 400);
    get(SHOP "?subject=Pod/web&window=7d", 400);
    get(API "/namespaceusages?" WEB_HOUR, 400);
    get(API "/nodeusages/n1?subject=Namespace&window=1h", 400);
}

static bool always_exists(void *ctx, struct str object)
{
    (void)ctx;
    (void)object;
    return true;
}

static void add_many(struct usage_recent *h, const char *namespace, int count)
{
    for (int i = 0; i < count; i++) {
        const struct recent_pod pod = {.namespace_key = str_of(namespace),
                                       .workload_key = str_of(TEXT("%s/w%d", namespace, i)),
                                       .key = str_of(TEXT("%s/p%d", namespace, i)),
                                       .workload_object = STR("object"),
                                       .measured = true};
        assert_int_equal(usage_recent_add(h, &pod), 0);
    }
}

static void the_series_in_memory_are_bounded(void **state)
{
    struct usage_recent h = {0};
    (void)state;
    usage_recent_begin(&h, 1800000000);
    add_many(&h, "greedy", RECENT_SERIES_PER_NAMESPACE);
    assert_int_equal(h.series.count, 1 + RECENT_SERIES_PER_NAMESPACE);
    for (int i = 0; i < 4; i++)
        add_many(&h, TEXT("n%d", i), RECENT_SERIES_PER_NAMESPACE / 2);
    usage_recent_end(&h, always_exists, NULL);
    assert_true(h.limited && h.series.count == RECENT_SERIES_MAX);
    usage_recent_begin(&h, 1800000060);
    usage_recent_end(&h, always_exists, NULL);
    assert_true(!h.limited && h.series.count == RECENT_IDLE_SERIES_MAX);
    usage_recent_done(&h);
}

static void a_long_name_takes_no_more_memory(void **state)
{
    enum { NAME_BYTES = 1 << 20 };
    struct usage_recent h = {0};
    struct map_iter it;
    struct str key;
    void *value;
    const struct recent_pod pod = {.namespace_key = STR("shop"),
                                   .workload_key = str_of(TEXT("%*d", NAME_BYTES, 1)),
                                   .key = STR("web"),
                                   .measured = true};
    (void)state;
    usage_recent_begin(&h, 1800000000);
    assert_int_equal(usage_recent_add(&h, &pod), 0);
    usage_recent_end(&h, always_exists, NULL);
    for (map_iter_init(&h.series, &it); map_iter_next(&h.series, &it, &key, &value);)
        assert_true(key.n <= 64);
    assert_non_null(usage_recent_history(&h, &f->arena, pod.workload_key, false, 1800000000));
    assert_null(
        usage_recent_history(&h, &f->arena, str_of(TEXT("%*d", NAME_BYTES, 2)), false, 1800000000));
    usage_recent_done(&h);
}

static void a_report_without_traffic_does_not_reset_the_counters(void **state)
{
    (void)state;
    pass_minutes(3);
    earlier_release = true;
    pass_minutes(1);
    earlier_release = false;
    pass_minutes(1);
    assert_string_equal(tail(WEB_HOUR, "receivedBytesPerSecond", 3), " 100 0 100");
}

static void the_first_restarts_of_a_new_pod_count(void **state)
{
    (void)state;
    pass_minutes(1);
    expect(ask(f, "POST", "/api/v1/namespaces/shop/pods",
               "{\"metadata\":{\"name\":\"new\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
               "\"name\":\"c\",\"image\":\"i\"}]}}"),
           201);
    expect(ask(f, "PATCH", "/api/v1/namespaces/shop/pods/new/status",
               "{\"status\":{\"containerStatuses\":[{\"name\":\"c\",\"restartCount\":3}]}}"),
           200);
    pass_minutes(2);
    assert_string_equal(tail("subject=Namespace&window=1h", "restarts", 3), " 0 3 0");
}

static void a_subject_is_read_only_in_its_own_namespace(void **state)
{
    const struct api_peer jane = {
        .has_cert = true, .cert_user = "jane", .cert_not_after_s = 1900000000};
    (void)state;
    expect(ask(f, "POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
               "{\"metadata\":{\"name\":\"b\"},\"roleRef\":{\"kind\":\"ClusterRole\",\"name\":"
               "\"cluster-admin\"},\"subjects\":[{\"kind\":\"User\",\"name\":\"jane\"}]}"),
           201);
    expect(ask_with(f, &jane, "GET", SHOP "?" WEB_HOUR, NULL, NULL, NULL), 403);
    assert_non_null(json_get(get(SHOP "?" WEB_HOUR, 200)->json, "history"));
    assert_null(json_get(
        get(API "/namespaces/default/namespaceusages/default?" WEB_HOUR, 200)->json, "history"));
    get(API "/namespaces/default/namespaceusages/shop?" WEB_HOUR, 404);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(current_values_outlast_missed_samples_for_five_minutes,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(an_odd_or_silent_kubelet_does_not_affect_the_others, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_pod_and_its_workload_have_a_day_in_memory, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_deleted_workload_leaves_no_series, setup, teardown),
        cmocka_unit_test_setup_teardown(the_series_in_memory_are_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(a_long_name_takes_no_more_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(a_report_without_traffic_does_not_reset_the_counters, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_first_restarts_of_a_new_pod_count, setup, teardown),
        cmocka_unit_test_setup_teardown(a_subject_is_read_only_in_its_own_namespace, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_was_not_measured_is_a_gap, setup, teardown),
        cmocka_unit_test_setup_teardown(a_sample_counts_for_the_minute_in_which_it_ends, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(costs_keep_the_prices_and_nodes_of_their_time, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_recreated_namespace_has_no_past_but_its_costs_remain,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_new_node_is_sampled_within_seconds, setup, teardown),
        cmocka_unit_test_setup_teardown(a_large_cluster_is_sampled_less_often, setup, teardown),
        cmocka_unit_test_setup_teardown(a_full_disk_is_a_warning_and_a_metric, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_queries_are_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(reads_and_samples_can_be_abandoned, setup, teardown),
        cmocka_unit_test_setup_teardown(sampling_recovers_from_a_lack_of_memory, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

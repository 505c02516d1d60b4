/* What the proxy gives the runtime when objects change, and what that costs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "node/service_proxy/frontends.h"
#include "node/service_proxy/proxy.h"
#include "tests/lib/allocations.h"
#include "tests/unit/kube/client/script.h"

#define SERVICES "/api/v1/services"
#define NODES    "/api/v1/nodes"
#define SLICES   "/apis/discovery.k8s.io/v1/endpointslices"

static struct script script;
static struct cache *services, *nodes;
static struct proxy *proxy;
static struct buf given; /* "whole +80>1", " -80>1 +80>2": ports, and the last bytes of backends */
static int answer, revision;
static uint16_t rejected_port;

static void note(char sign, const struct rules_service *s, size_t count)
{
    if (count > 2000) {
        buf_printf(&given, " %c%zu rules", sign, count);
        return;
    }
    for (size_t i = 0; i < count; i++)
        buf_printf(&given, " %c%u>%d", sign, s[i].vip.port,
                   s[i].backend_count ? s[i].backends[0].ip[3] : 0);
}

static void apply(void *self, const struct rules_table *t, runtime_rejected_fn *rejected,
                  runtime_done_fn *done, void *ctx)
{
    (void)self;
    buf_puts(&given, t->partial ? "" : "whole");
    assert_int_equal(t->pods[0].bits,
                     24); /* from the first on, or running pods lose masquerading */
    note('-', t->former, t->former_count);
    note('+', t->services, t->service_count);
    int rc = answer;
    answer = 0;
    for (size_t i = 0; i < t->service_count; i++)
        if (t->services[i].vip.port == rejected_port && t->partial)
            rc = -E_IO;
        else if (t->services[i].vip.port == rejected_port)
            rejected(ctx, i, "refused");
    done(ctx, &(struct runtime_result){rc, "refused"});
}

static void service_rejected(void *ctx, const struct object *service, const char *message)
{
    (void)ctx;
    if (!strstr(message, "has no rules for this Service"))
        assert_string_equal(
            message,
            "The kernel of node n1 rejected the rule for 203.0.113.1:81/TCP; will retry: refused");
    buf_printf(&given, " !%s", service->name);
}

static char pool_report[CLIENT_POOL_MESSAGE_BYTES];

static void report_pool(void *ctx, const char *pool, const char *message)
{
    (void)ctx, (void)pool;
    snprintf(pool_report, sizeof pool_report, "%s", message);
}

static const char *settle(void)
{
    buf_clear(&given);
    for (int i = 0; i < 4; i++)
        script_turn(&script, 200);
    return buf_cstr(&given);
}

/* A service is older the lower its number. All have the same external address. */
static void service(const char *event, int number, int port)
{
    char text[512];
    snprintf(text, sizeof text,
             "{\"type\":\"%s\",\"object\":{\"metadata\":{\"namespace\":\"a\",\"name\":\"s%d\","
             "\"resourceVersion\":\"%d\",\"creationTimestamp\":\"%d-01-01T00:00:00Z\"},"
             "\"spec\":{\"externalIPs\":[\"203.0.113.1\"],\"ports\":[{\"port\":%d}]}}}\n",
             event, number, ++revision, 2000 + number, port);
    script_data(script_find(&script, "GET", SERVICES), text);
}

static void slice(int number, int of, int backend)
{
    char text[512];
    snprintf(
        text, sizeof text,
        "{\"type\":\"MODIFIED\",\"object\":{\"metadata\":{\"namespace\":\"a\",\"name\":\"e%d\","
        "\"resourceVersion\":\"%d\",\"labels\":{\"kubernetes.io/service-name\":\"s%d\"}},"
        "\"ports\":[{\"port\":1}],\"endpoints\":[{\"addresses\":[\"10.244.0.%d\"]}]}}\n",
        number, ++revision, of, backend);
    script_data(script_find(&script, "GET", SLICES), text);
}

static int setup(void **state)
{
    static const struct runtime_ops ops = {.rules_apply = apply};
    static struct runtime runtime = {&ops, NULL};
    static const char empty[] = "{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}";
    (void)state;
    revision = 1;
    script_init(&script);
    buf_init(&given, 1 << 20);
    assert_int_equal(cache_new(&script.client, SERVICES, NULL, NULL, &services), 0);
    assert_int_equal(cache_new(&script.client, NODES, NULL, NULL, &nodes), 0);
    struct proxy_options o = {.client = &script.client,
                              .services = services,
                              .self = nodes,
                              .runtime = &runtime,
                              .reporter.report = report_pool,
                              .service_rejected = service_rejected,
                              .node_name = "n1"};
    assert_int_equal(proxy_new(&o, &proxy), 0);
    assert_int_equal(proxy_set_host_ports(proxy, NULL, 0), 0);
    assert_string_equal(settle(), "");
    script_answer(script_find(&script, "GET", SERVICES), 200, empty);
    script_answer(script_find(&script, "GET", SLICES), 200, empty);
    script_answer(
        script_find(&script, "GET", NODES), 200,
        "{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[{\"metadata\":{\"name\":\"n1\"},"
        "\"spec\":{\"podCIDRs\":[\"10.244.0.0/24\"]}}]}");
    assert_string_equal(settle(), "whole");
    script_head(script_find(&script, "GET", SERVICES), 200);
    script_head(script_find(&script, "GET", SLICES), 200);
    service("ADDED", 10, 80);
    slice(10, 10, 1);
    assert_string_equal(settle(), " +80>1");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    proxy_free(proxy);
    cache_free(services);
    cache_free(nodes);
    buf_done(&given);
    script_done(&script);
    return mem_live_count() == 0 ? 0 : -1;
}

static unsigned cost_of_a_change(void)
{
    allocations_begin();
    slice(10, 10, 2);
    assert_string_equal(settle(), " -80>1 +80>2");
    slice(10, 10, 1);
    assert_string_equal(settle(), " -80>2 +80>1");
    slice(10, 10, 1);
    assert_string_equal(settle(), "");
    return allocations_end();
}

static void a_change_costs_the_same_among_two_thousand_services(void **state)
{
    (void)state;
    const unsigned alone = cost_of_a_change();
    for (int i = 100; i < 2100; i++) {
        service("ADDED", i, i);
        slice(i, i, 9);
    }
    assert_non_null(strstr(settle(), " +2099>9"));
    assert_in_range(cost_of_a_change(), 1, alone);
}

static void changes_of_many_slices_are_gathered_and_delay_no_other_service(void **state)
{
    (void)state;
    service("ADDED", 11, 81);
    for (int i = 100; i < 400; i++)
        slice(i, 11, 3);
    assert_string_equal(settle(), " +81>3");
    slice(100, 11, 4);
    slice(10, 10, 2);
    assert_string_equal(settle(), " -80>1 +80>2");
    assert_string_equal(settle(), " -81>3 +81>3");
}

static void the_oldest_service_has_a_port_and_no_host_port_takes_it(void **state)
{
    const struct rules_host_port port = {
        RULES_TCP, {4, {203, 0, 113, 1}, 80, 0}, {4, {10, 244, 0, 7}, 1, 0}};
    (void)state;
    service("ADDED", 11, 80);
    assert_string_equal(settle(), "");
    service("ADDED", 9, 80);
    slice(9, 9, 3);
    assert_string_equal(settle(), " -80>1 +80>3");
    assert_int_equal(proxy_set_host_ports(proxy, &port, 1), 0);
    assert_string_equal(settle(), "");
    service("DELETED", 9, 80);
    assert_int_equal(proxy_set_host_ports(proxy, NULL, 0), 0);
    assert_string_equal(settle(), " -80>3 +80>1");
    slice(10, 11, 1); /* the slice is another service's now */
    assert_string_equal(settle(), " -80>1 +80>0");
}

static void after_a_refusal_or_a_restart_the_whole_table_is_given(void **state)
{
    (void)state;
    answer = -E_IO;
    slice(10, 10, 2);
    assert_string_equal(settle(), " -80>1 +80>2whole +80>2");
    proxy_resync(proxy);
    assert_string_equal(settle(), "whole +80>2");
}

static void a_rejected_rule_is_reported_blocks_no_other_and_is_retried(void **state)
{
    (void)state;
    rejected_port = 81;
    service("ADDED", 11, 81);
    assert_non_null(strstr(settle(), " !s11"));
    for (int i = 0; i < 5; i++) /* retries after 1 s and 3 s; the next is at 7 s */
        assert_null(strstr(settle(), "!s10"));
    slice(10, 10, 2);
    assert_string_equal(settle(), " -80>1 +80>2");
    rejected_port = 0;
    int retries = 0;
    for (int i = 0; i < 100; i++)
        retries += strstr(settle(), " +81>0") != NULL;
    assert_int_equal(retries, 1);
}

static void no_change_is_lost_when_memory_runs_out(void **state)
{
    char wanted[16];
    (void)state;
    for (int nth = 1; nth < 30; nth++) {
        slice(10, 10, 100 + nth);
        snprintf(wanted, sizeof wanted, "+80>%d", 100 + nth);
        mem_fail_nth((uint64_t)nth);
        const bool at_once = strstr(settle(), wanted);
        mem_fail_nth(0);
        assert_true(at_once || strstr(settle(), wanted));
    }
}

static void backends_that_stay_keep_their_places(void **state)
{
    static const char *const steps[][2] = {
        {"bcde", "bcde"}, {"abcde", "bcdea"}, {"acde", "acde"}, {"adef", "afde"}, {"def", "efd"}};
    struct arena a CLEANUP_ARENA = {0};
    struct frontends c;
    (void)state;
    arena_init(&a, 1 << 20);
    frontends_init(&c);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct net_addr at[8];
        struct rules_table t = {.partial = true};
        const struct rules_service s = {.backends = at, .backend_count = strlen(steps[i][0])};
        for (size_t k = 0; k < s.backend_count; k++)
            at[k] = (struct net_addr){.family = 4, .ip = {(uint8_t)steps[i][0][k]}};
        assert_int_equal(frontends_set(&c, STR("s"), "", &s, 1), 0);
        assert_int_equal(frontends_take(&c, &a, &t), 0);
        for (size_t k = 0; k < s.backend_count; k++)
            assert_int_equal(t.services[0].backends[k].ip[0], steps[i][1][k]);
    }
    frontends_done(&c);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
static void a_slice_with_the_headless_label_is_ignored(void **state)
{
    (void)state;
    script_data(
        script_find(&script, "GET", SLICES),
        "{\"type\":\"MODIFIED\",\"object\":{\"metadata\":{\"namespace\":\"a\",\"name\":\"e10\","
        "\"labels\":{\"kubernetes.io/service-name\":\"s10\",\"service.kubernetes.io/"
        "headless\":\"\"}},"
        "\"ports\":[{\"port\":1}],\"endpoints\":[{\"addresses\":[\"10.244.0.1\"]}]}}\n");
    assert_string_equal(settle(), " -80>1 +80>0");
}

static void wide_service(const char *namespace, int network, int addresses, int ports)
{
    struct buf text CLEANUP_BUF = {.max_bytes = 1 << 20};
    buf_printf(&text,
               "{\"type\":\"MODIFIED\",\"object\":{\"metadata\":{\"namespace\":\"%s\",\"name\":\"%"
               "s\",\"resourceVersion\":\"%d\"},\"spec\":{\"type\":\"LoadBalancer\",\"ports\":[",
               namespace, namespace, ++revision);
    for (int i = 0; i < ports; i++)
        buf_printf(&text, "%s{\"name\":\"p%d\",\"port\":%d}", i ? "," : "", i, 1000 + i);
    buf_puts(&text, "]},\"status\":{\"loadBalancer\":{\"ingress\":[");
    for (int i = 0; i < addresses; i++)
        buf_printf(&text, "%s{\"ip\":\"198.18.%d.%d\"}", i ? "," : "", network, i);
    buf_puts(&text, "]}}}}\n");
    script_data(script_find(&script, "GET", SERVICES), buf_cstr(&text));
}

static void a_service_that_exceeds_the_table_is_left_out_and_blocks_no_other(void **state)
{
    (void)state;
    wide_service("huge", 1, 1, 1);
    assert_string_equal(settle(), " +1000>0");
    wide_service("huge", 1, 200, 2200);
    slice(10, 10, 2);
    const char *changes = settle();
    assert_non_null(strstr(changes, " !huge"));
    assert_non_null(strstr(changes, " -1000>0"));
    assert_string_equal(strchr(changes, '+'), "+80>2");
    wide_service("huge", 1, 1, 1);
    assert_string_equal(settle(), " +1000>0");
}

static void wide_slice(const char *namespace, int endpoints, int ports)
{
    struct buf text CLEANUP_BUF = {.max_bytes = 1 << 20};
    buf_printf(
        &text,
        "{\"type\":\"MODIFIED\",\"object\":{\"metadata\":{\"namespace\":\"%s\",\"name\":\"e\","
        "\"resourceVersion\":\"%d\",\"labels\":{\"kubernetes.io/service-name\":\"%s\"}},"
        "\"ports\":[",
        namespace, ++revision, namespace);
    for (int i = 0; i < ports; i++)
        buf_printf(&text, "%s{\"name\":\"p%d\",\"port\":1}", i ? "," : "", i);
    buf_puts(&text, "],\"endpoints\":[");
    for (int i = 0; i < endpoints; i++)
        buf_printf(&text, "%s{\"addresses\":[\"10.244.%d.%d\"]}", i ? "," : "", i / 250, i % 250);
    buf_puts(&text, "]}}\n");
    script_data(script_find(&script, "GET", SLICES), buf_cstr(&text));
}

static void the_largest_namespace_yields_its_entries_until_there_is_room(void **state)
{
    (void)state;
    wide_slice("large", 1000, 1200);
    wide_slice("small", 1000, 100);
    wide_service("large", 1, 2, 1200); /* its addresses share the endpoints */
    assert_string_equal(settle(), " +2400 rules");
    wide_service("small", 2, 22, 100);
    assert_string_equal(settle(), " !large -2400 rules +2200 rules");
    assert_non_null(strstr(pool_report, "namespace large "));
    wide_service("small", 2, 0, 0);
    assert_string_equal(settle(), " -2200 rules +2400 rules");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_change_costs_the_same_among_two_thousand_services),
        T(changes_of_many_slices_are_gathered_and_delay_no_other_service),
        T(the_oldest_service_has_a_port_and_no_host_port_takes_it),
        T(after_a_refusal_or_a_restart_the_whole_table_is_given),
        T(a_rejected_rule_is_reported_blocks_no_other_and_is_retried),
        T(backends_that_stay_keep_their_places),
        T(a_slice_with_the_headless_label_is_ignored),
        T(no_change_is_lost_when_memory_runs_out),
        T(a_service_that_exceeds_the_table_is_left_out_and_blocks_no_other),
        T(the_largest_namespace_yields_its_entries_until_there_is_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

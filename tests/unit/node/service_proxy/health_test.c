/* The responses of port 10256 and of a healthCheckNodePort, on a simulated clock and network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "node/service_proxy/proxy.h"
#include "tests/unit/kube/client/script.h"

enum { PROXY_FD = 1, SERVICE_FD, CLIENT_FD, FDS, HEALTH_PORT = 10256 };

static struct poll_event polled[FDS];
static int64_t clock_ns = 1000000000;
static int called_fd; /* the listener at which the client waits */
static struct str request;
static struct buf response;

static int64_t now(void *ctx)
{
    (void)ctx;
    return clock_ns;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    (void)ctx;
    polled[fd] = (struct poll_event){tag, events};
    return 0;
}

static int all_are_ready(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    int count = 0;
    (void)ctx, (void)timeout_ms;
    for (int fd = 0; fd < FDS && count < max; fd++)
        if (polled[fd].events)
            ret_events[count++] = polled[fd];
    return count;
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

static int net_listen(void *ctx, const struct net_addr *at, int backlog, int *ret_fd)
{
    (void)ctx, (void)backlog;
    *ret_fd = at->port == HEALTH_PORT ? PROXY_FD : SERVICE_FD;
    return at->family == 4 ? 0 : -E_UNSUPPORTED;
}

static int net_accept(void *ctx, int fd, int *ret_fd, struct net_addr *ret_peer)
{
    (void)ctx;
    if (fd != called_fd)
        return -E_AGAIN;
    called_fd = 0;
    *ret_fd = CLIENT_FD;
    *ret_peer = (struct net_addr){.family = 4, .ip = {192, 0, 2, 1}};
    return 0;
}

static ssize_t net_read(void *ctx, int fd, void *p, size_t n)
{
    const size_t size = request.n;
    (void)ctx, (void)fd;
    assert_true(size <= n);
    memcpy(p, request.p, size);
    request.n = 0;
    return size || buf_len(&response) ? (ssize_t)size : -E_AGAIN;
}

static ssize_t net_write(void *ctx, int fd, const void *p, size_t n)
{
    (void)ctx, (void)fd;
    buf_append(&response, p, n);
    return (ssize_t)n;
}

static int net_shutdown(void *ctx, int fd)
{
    (void)ctx, (void)fd;
    return 0;
}

static void net_close(void *ctx, int fd)
{
    (void)ctx, (void)fd;
}

static void pass(struct loop *loop, int64_t ms)
{
    clock_ns += ms * 1000000;
    for (int i = 0; i < 10; i++)
        assert_int_equal(loop_turn(loop, 0), 0);
}

static void expect_response(struct loop *loop, int fd, const char *status, const char *part)
{
    request = STR("GET /livez HTTP/1.1\r\nHost: node\r\n\r\n");
    called_fd = fd;
    buf_clear(&response);
    pass(loop, 0);
    if (!strstr(buf_cstr(&response), status) || !strstr(buf_cstr(&response), part))
        fail_msg("no %s or %s in: %s", status, part, buf_cstr(&response));
}

static runtime_done_fn *applied; /* of the table that the kernel has not taken yet */
static void *applied_ctx;

static void apply(void *self, const struct rules_table *t, runtime_rejected_fn *rejected,
                  runtime_done_fn *done, void *ctx)
{
    (void)self, (void)t, (void)rejected;
    applied = done;
    applied_ctx = ctx;
}

static void list(struct script *s, const char *path, const char *item)
{
    char text[1024];
    snprintf(text, sizeof text, "{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[%s]}", item);
    script_answer(script_find(s, "GET", path), 200, text);
    pass(s->client.loop, 0);
}

static void both_fail_once_a_change_has_waited_a_minute(void **state)
{
    static const struct poll_ops poll = {now, now, poll_set, all_are_ready, poll_close};
    static const struct net_ops net = {.listen = net_listen,
                                       .accept = net_accept,
                                       .read = net_read,
                                       .write = net_write,
                                       .shutdown_write = net_shutdown,
                                       .close = net_close};
    static const struct runtime_ops ops = {.rules_apply = apply};
    static struct script script;
    struct arena a CLEANUP_ARENA = {0};
    struct runtime runtime = {&ops, NULL};
    struct proxy_options o = {
        .client = &script.client, .runtime = &runtime, .net = {&net, NULL}, .node_name = "n1"};
    struct json *settings = NULL;
    struct proxy *proxy;
    struct loop *loop;
    (void)state;
    arena_init(&a, 1 << 20);
    buf_init(&response, 4096);
    script_init(&script);
    assert_int_equal(loop_new((struct poll){&poll, NULL}, &loop), 0);
    script.client.loop = loop;
    assert_int_equal(json_parse(&a, STR("{\"health_port\":10256}"), NULL, &settings, NULL), 0);
    o.settings = settings;
    assert_int_equal(cache_new(o.client, "/api/v1/services", NULL, NULL, &o.services), 0);
    assert_int_equal(proxy_new(&o, &proxy), 0);
    assert_int_equal(proxy_set_host_ports(proxy, NULL, 0), 0);
    pass(loop, 0);
    list(&script, "/api/v1/services",
         "{\"metadata\":{\"namespace\":\"a\",\"name\":\"s\"},"
         "\"spec\":{\"type\":\"LoadBalancer\",\"healthCheckNodePort\":30000}}");
    list(&script, "/apis/discovery.k8s.io/v1/endpointslices",
         "{\"metadata\":{\"namespace\":\"a\",\"name\":\"e\",\"labels\":"
         "{\"kubernetes.io/service-name\":\"s\"}},"
         "\"endpoints\":[{\"nodeName\":\"n1\",\"addresses\":[\"10.244.0.2\"]}]}");
    pass(loop, 59000);
    expect_response(loop, SERVICE_FD, "1.1 200", "\"serviceProxyHealthy\":true");
    expect_response(loop, PROXY_FD, "1.1 200", "\"healthy\":true");
    assert_int_equal(proxy_set_host_ports(proxy, NULL, 0), 0); /* the first change counts */
    pass(loop, 1000);
    expect_response(loop, SERVICE_FD, "1.1 503", ":1,\"serviceProxyHealthy\":false");
    expect_response(loop, PROXY_FD, "1.1 503", "\"healthy\":false");
    applied(applied_ctx, &(struct runtime_result){0, ""});
    expect_response(loop, SERVICE_FD, "1.1 200", "\"serviceProxyHealthy\":true");
    proxy_free(proxy);
    cache_free(o.services);
    pass(loop, 0);
    loop_free(loop);
    script_done(&script);
    buf_done(&response);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_fail_once_a_change_has_waited_a_minute)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

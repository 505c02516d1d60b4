/* Probes over the network: HTTP, HTTPS, TCP, and what they make of odd servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <unistd.h>

#include "fake_world.h"
#include "node/kubelet/context.h"

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    w.accepts = true;
    w.connected = -1;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    if (w.connected >= 0)
        close(w.connected);
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define READY api_text(&w, &a, "pods", "default", "p1", "status.containerStatuses.0.ready")

static void run_pod(const char *probe)
{
    char spec[1024];
    snprintf(spec, sizeof spec, "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"ports\":[{\"name\":\"web\",\"containerPort\":8080}],"
                                "\"readinessProbe\":{%s,\"periodSeconds\":5,\"failureThreshold\":1}}]", probe);
    api_put_pod(&w, "p1", spec);
    world_run(&w, 300);
}

/* What the node asked; then answers and lets time pass. */
static const char *answer(const char *text)
{
    static char asked[4096];
    ssize_t n = read(w.connected, asked, sizeof asked - 1);
    asked[n > 0 ? n : 0] = 0;
    if (text)
        assert_int_equal(write(w.connected, text, strlen(text)), strlen(text));
    world_run(&w, 500);
    return asked;
}

static void a_good_status_is_ready(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"path\":\"/ok\",\"port\":\"web\",\"httpHeaders\":[{\"name\":\"X-A\",\"value\":\"b\"}]}");
    assert_string_equal(w.connected_to, "10.244.0.2:8080");
    assert_string_equal(READY, "false");
    const char *asked = answer("HTTP/1.1 204 No Content\r\n\r\n");
    assert_non_null(strstr(asked, "GET /ok HTTP/1.1\r\nHost: 10.244.0.2:8080\r\nX-A: b\r\n"));
    assert_non_null(strstr(asked, "User-Agent: kube-probe/"));
    assert_string_equal(READY, "true");
}

static void a_bad_status_is_a_failure(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080}");
    answer("HTTP/1.0 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n");
    assert_string_equal(READY, "false");
    assert_true(api_has_event(&w, "Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 500"));
}

static void an_answer_in_pieces_is_waited_for(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080},\"timeoutSeconds\":4");
    answer("HTTP/1.");
    assert_string_equal(READY, "false");
    answer("1 200 OK\r\n");
    assert_string_equal(READY, "true");
}

static void silence_times_out(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080},\"timeoutSeconds\":2");
    answer(NULL);
    world_run(&w, 2000);
    assert_true(api_has_event(&w, "Unhealthy", "deadline exceeded"));
}

static void what_is_no_http_fails(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080}");
    answer("SSH-2.0-OpenSSH_9.2 Debian\r\n");
    assert_true(api_has_event(&w, "Unhealthy", "malformed HTTP response"));
}

static void a_server_that_hangs_up_fails(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080}");
    close(w.connected);
    w.connected = -1;
    world_run(&w, 500);
    assert_true(api_has_event(&w, "Unhealthy", "closed the connection"));
}

static void https_is_spoken_too(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080,\"scheme\":\"HTTPS\"}");
    assert_non_null(strstr(answer("HTTP/1.1 200 OK\r\n\r\n"), "GET / HTTP/1.1\r\n"));
    assert_string_equal(READY, "true");
}

static void tcp_only_connects(void **state)
{
    (void)state;
    run_pod("\"tcpSocket\":{\"port\":8080}");
    assert_string_equal(READY, "true");
    w.accepts = false;
    world_run(&w, 6000);
    assert_string_equal(READY, "false");
}

/* The connection that a redirect led to, in place of the first. */
static const char *redirect(const char *location)
{
    char text[512];
    int before = w.connected;
    snprintf(text, sizeof text, "HTTP/1.1 302 Found\r\nContent-Length: 0\r\nLocation: %s\r\n\r\n", location);
    answer(text);
    if (w.connected == before)
        return "";
    close(before);
    return answer(NULL);
}

static void redirects_on_the_same_host_are_followed(void **state)
{
    static const struct { const char *location, *asks, *to; } cases[] = {
        {"/login?next=a", "GET /login?next=a HTTP/1.1\r\n", "10.244.0.2:8080"},
        {"up/../there", "GET /there HTTP/1.1\r\n", "10.244.0.2:8080"},
        {"?again", "GET /there?again HTTP/1.1\r\n", "10.244.0.2:8080"},
        {"http://10.244.0.2:9090", "GET / HTTP/1.1\r\n", "10.244.0.2:9090"},
        {"https://10.244.0.2/x", "GET /x HTTP/1.1\r\n", "10.244.0.2:443"},
    };
    (void)state;
    run_pod("\"httpGet\":{\"path\":\"/a\",\"port\":8080},\"timeoutSeconds\":30");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_non_null(strstr(redirect(cases[i].location), cases[i].asks));
        assert_string_equal(w.connected_to, cases[i].to);
    }
    answer("HTTP/1.1 500 No\r\n\r\n");
    assert_true(api_has_event(&w, "Unhealthy", "statuscode: 500"));
    assert_string_equal(READY, "false");
}

static void a_redirect_elsewhere_is_a_success_with_a_warning(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080}");
    answer("HTTP/1.1 302 Found\r\nLocation: http://0.0.0.0/\r\nTransfer-Encoding: chunked\r\n\r\n"
           "3\r\n<a>\r\nA\r\nFound</a>.\r\n0\r\n\r\n");
    assert_string_equal(w.connected_to, "10.244.0.2:8080");
    assert_string_equal(READY, "true");
    assert_true(api_has_event(&w, "ProbeWarning", "Probe terminated redirects, Response body: "));
    assert_true(api_has_event(&w, "ProbeWarning", "Found"));
    assert_false(api_has_event(&w, "ProbeWarning", "AFound"));
}

static void a_request_is_written_as_upstream_writes_it(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"path\":\"a b?c=%20#d\",\"port\":8080,\"httpHeaders\":[{\"name\":\"Accept\",\"value\":\"\"}]}");
    const char *asked = answer("HTTP/1.1 103 Early Hints\r\nLink: </s>\r\n\r\nHTTP/1.1 200 OK\r\n\r\n");
    assert_non_null(strstr(asked, "GET /a%20b?c=%20 HTTP/1.1\r\n"));
    assert_null(strstr(asked, "Accept"));
    assert_string_equal(READY, "true");
}

static void odd_paths_and_headers_are_written_as_upstream_writes_them(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"path\":\"/100%[?a\",\"port\":8080,\"httpHeaders\":[{\"name\":\"host\",\"value\":\"\"},"
            "{\"name\":\"x-aB\",\"value\":\" b \"},{\"name\":\"User-Agent\",\"value\":\"1\"},{\"name\":\"User-Agent\",\"value\":\"2\"}]}");
    assert_string_equal(answer(NULL), "GET /100%25%5B%3Fa HTTP/1.1\r\nHost: 10.244.0.2:8080\r\nX-Ab: b\r\nUser-Agent: 1\r\n"
                                      "Accept: */*\r\nConnection: close\r\n\r\n");
}

static void a_host_in_the_path_is_ignored(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"path\":\"http://localhost:1/a?b\",\"port\":8080}");
    assert_non_null(strstr(answer(NULL), "GET /a?b HTTP/1.1\r\nHost: 10.244.0.2:8080\r\n"));
}

static void a_header_with_a_line_break_is_not_sent(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080,\"httpHeaders\":[{\"name\":\"A\",\"value\":\"1\\r\\nB: 2\"}]}");
    world_run(&w, 1000);
    assert_int_equal(w.connected, -1);
    assert_true(api_has_event(&w, "Unhealthy", "header A has a line break"));
}

static int load_hosts(void *ctx, struct resolve_config *config, struct err *err)
{
    (void)ctx, (void)err;
    buf_puts(&config->hosts, "192.0.2.7 nas\n");
    return 0;
}

static void a_host_name_is_resolved(void **state)
{
    (void)state;
    w.node->o.names.load = load_hosts;
    run_pod("\"httpGet\":{\"host\":\"nas\",\"port\":8080}");
    assert_string_equal(w.connected_to, "192.0.2.7:8080");
    assert_non_null(strstr(answer("HTTP/1.1 302 Found\r\nLocation: http://nas:81/b\r\nContent-Length: 0\r\n\r\n"), "Host: nas:8080\r\n"));
    assert_non_null(strstr(answer("HTTP/1.1 200 OK\r\n\r\n"), "GET /b HTTP/1.1\r\nHost: nas:81\r\n"));
    assert_string_equal(READY, "true");
}

static void expect_large_request(const char *scheme)
{
    enum { PATH_BYTES = 60000, HEADERS = 1000, VALUE_BYTES = 300 };
    CLEANUP_BUF struct buf pod = {.max_bytes = 1 << 20}, wanted = {.max_bytes = 1 << 20}, got = {.max_bytes = 1 << 20};
    buf_printf(&pod, "{\"metadata\":{\"name\":\"p1\",\"namespace\":\"default\",\"uid\":\"uid-p1\"},"
                     "\"status\":{\"phase\":\"Pending\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{\"name\":\"app\","
                     "\"image\":\"i\",\"readinessProbe\":{\"timeoutSeconds\":60,\"httpGet\":{\"port\":8080,"
                     "\"scheme\":\"%s\",\"path\":\"/%0*d\",\"httpHeaders\":[", scheme, PATH_BYTES, 1);
    buf_printf(&wanted, "GET /%0*d HTTP/1.1\r\nHost: 10.244.0.2:8080\r\n", PATH_BYTES, 1);
    for (int i = 0; i < HEADERS; i++) {
        buf_printf(&pod, "%s{\"name\":\"X-%d\",\"value\":\"%0*d\"}", i ? "," : "", i, VALUE_BYTES, i);
        buf_printf(&wanted, "X-%d: %0*d\r\n", i, VALUE_BYTES, i);
    }
    buf_puts(&pod, "]}}}]}}");
    api_put(&w, "pods", "default", "p1", buf_cstr(&pod));
    for (int i = 0; i < 20; i++) {
        char chunk[4096];
        world_run(&w, 100);
        for (ssize_t n; (n = read(w.connected, chunk, sizeof chunk)) > 0;)
            buf_append(&got, chunk, (size_t)n);
    }
    assert_true(str_starts(buf_str(&got), buf_str(&wanted)));
    assert_true(str_ends(buf_str(&got), STR("\r\n\r\n")));
    answer("HTTP/1.1 200 OK\r\n\r\n");
    assert_string_equal(READY, "true");
}

static void a_large_request_is_sent(void **state)
{
    (void)state;
    expect_large_request("HTTP");
}

static void a_large_request_is_sent_over_tls(void **state)
{
    (void)state;
    expect_large_request("HTTPS");
}

static void redirects_in_a_circle_end(void **state)
{
    (void)state;
    run_pod("\"httpGet\":{\"port\":8080},\"timeoutSeconds\":60");
    for (int i = 0; i < 9; i++)
        assert_non_null(strstr(redirect("/"), "GET / "));
    assert_string_equal(redirect("/"), "");
    assert_true(api_has_event(&w, "Unhealthy", "stopped after 10 redirects"));
}

static void any_answer_does_for_a_hook(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"lifecycle\":{\"postStart\":{\"httpGet\":{\"port\":80}}}}]");
    world_run(&w, 300);
    answer("HTTP/1.1 404 Not Found\r\n\r\n");
    assert_string_equal(READY, "true");
    assert_int_equal(rt_count(&w, "container_kill"), 0);
}

/* ---- gRPC: frames of HTTP/2 by hand ---- */

#define FRAME(size, type, flags, stream) "\0\0" size type flags "\0\0\0" stream
#define SETTINGS FRAME("\0", "\4", "\0", "\0")
#define HEAD FRAME("\x14", "\1", "\4", "\1") "\x88\x0f\x10\x10" "application/grpc"
#define TRAILER(status) FRAME("\x0f", "\1", "\5", "\1") "\0\x0b" "grpc-status" "\1" status
#define HEALTH(status) FRAME("\7", "\0", "\0", "\1") "\0\0\0\0\2\x08" status

static void answer_grpc(struct str frames)
{
    char asked[4096];
    ssize_t n = read(w.connected, asked, sizeof asked);
    assert_true(n > 0 && str_starts(str_make(asked, (size_t)n), STR("PRI * HTTP/2.0\r\n")));
    assert_true(str_find(str_make(asked, (size_t)n), STR("\n\3web")) > 0); /* the service */
    assert_int_equal(write(w.connected, frames.p, frames.n), frames.n);
    world_run(&w, 500);
}

static void grpc_serving_is_ready(void **state)
{
    (void)state;
    run_pod("\"grpc\":{\"port\":8080,\"service\":\"web\"}");
    assert_string_equal(w.connected_to, "10.244.0.2:8080");
    answer_grpc(STR(SETTINGS HEAD HEALTH("\1") TRAILER("0")));
    assert_string_equal(READY, "true");
}

static void grpc_says_what_is_wrong(void **state)
{
    static const struct { struct str frames; const char *event; } cases[] = {
        {STR(SETTINGS HEAD HEALTH("\2") TRAILER("0")), "service unhealthy (responded with \\\"NOT_SERVING"},
        {STR(SETTINGS HEAD TRAILER("5")), "health rpc probe failed: code 5"},
        {STR(SETTINGS HEAD FRAME("\x10", "\1", "\5", "\1") "\0\x0b" "grpc-status" "\2" "12"), "does not implement the grpc health protocol"},
    };
    (void)state;
    run_pod("\"grpc\":{\"port\":8080,\"service\":\"web\"}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        answer_grpc(cases[i].frames);
        assert_true(api_has_event(&w, "Unhealthy", cases[i].event));
        close(w.connected);
        world_run(&w, 4600); /* the next round */
    }
    assert_string_equal(READY, "false");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_good_status_is_ready),   T(a_bad_status_is_a_failure), T(an_answer_in_pieces_is_waited_for),
        T(silence_times_out),        T(what_is_no_http_fails),     T(a_server_that_hangs_up_fails),
        T(https_is_spoken_too),      T(tcp_only_connects),         T(redirects_on_the_same_host_are_followed),
        T(a_redirect_elsewhere_is_a_success_with_a_warning),       T(redirects_in_a_circle_end), T(odd_paths_and_headers_are_written_as_upstream_writes_them),
        T(a_header_with_a_line_break_is_not_sent),
        T(a_host_name_is_resolved),
        T(a_host_in_the_path_is_ignored),
        T(a_request_is_written_as_upstream_writes_it),
        T(any_answer_does_for_a_hook), T(grpc_serving_is_ready),   T(grpc_says_what_is_wrong),
        T(a_large_request_is_sent),  T(a_large_request_is_sent_over_tls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The HTTP client against scripted servers on loopback, all in one loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <time.h>

#include <cmocka.h>

#include "drivers/net/socket/socket.h"
#include "lib/net/conn.h"
#include "lib/net/http/url_client.h"
#include "steady_poll.h"

enum { MAX_PEERS = 256, MAX_REQUESTS = 64, BIG = 24 * 1024 * 1024, CHUNK = 64 * 1024 };

#define OK_RESPONSE        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
#define EMPTY(status, hdr) "HTTP/1.1 " status "\r\n" hdr "Content-Length: 0\r\n\r\n"
#define SCRIPT(...)        (w.script = (const char *const[]){__VA_ARGS__, NULL})

/* Besides responses, a script may hold these. */
static const char CLOSE[] = "close", SILENCE[] = "silence", ECHO[] = "echo";

struct server {
    struct loop_fd listener;
    struct tls_context *tls;
    struct net_addr addr;
    char url[64];
};

struct peer {
    struct conn *conn;
    struct buf head;
    bool echoes;
};

static struct world {
    struct loop *loop;
    struct url_client *client;
    struct server plain, other, secure;
    struct peer peers[MAX_PEERS];
    size_t accepted;
    const char *const *script; /* one entry per request; the last one repeats */
    char heads[MAX_REQUESTS][1024];
    size_t requests;
    bool saw_client_cert;

    struct url_request *request;
    size_t running, sent, received;
    struct loop_timer timer;
    struct url_result result;
    char message[512], body[64];
} w;

static struct buf ca_pem, cert_pem, key_pem;

/* ---- servers ---- */

static void peer_closed(void *ctx, int rc, const char *message)
{
    struct peer *p = ctx;
    (void)rc, (void)message;
    conn_free(p->conn);
    p->conn = NULL;
}

static void peer_drained(void *ctx)
{
    conn_pause(((struct peer *)ctx)->conn, false);
}

static void peer_send(struct peer *p, struct str bytes)
{
    if (conn_write(p->conn, bytes) == 0)
        conn_pause(p->conn, conn_unsent(p->conn) > CONN_HIGH);
}

static void peer_data(void *ctx, struct str bytes)
{
    struct peer *p = ctx;
    struct cert_info cert;
    if (p->echoes) {
        peer_send(p, bytes);
        return;
    }
    buf_append_str(&p->head, bytes);
    const struct str in = buf_str(&p->head);
    const ptrdiff_t end = str_find(in, STR("\r\n\r\n"));
    if (end < 0)
        return;
    const char *action = w.script[0];
    w.script += w.script[1] != NULL;
    str_copy(w.heads[w.requests++ % MAX_REQUESTS], sizeof w.heads[0], in);
    w.saw_client_cert = conn_tls(p->conn) && tls_peer_cert(conn_tls(p->conn), &cert, NULL) == 0;
    p->echoes = action == ECHO;
    if (action == CLOSE) {
        peer_closed(p, 0, "");
    } else if (action == ECHO) {
        peer_send(p, STR("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"));
        peer_send(p, str_make(in.p + end + 4, in.n - (size_t)end - 4));
    } else if (action != SILENCE) {
        peer_send(p, str_of(action));
    }
    buf_clear(&p->head);
}

static void on_accept(void *ctx, unsigned events)
{
    static const struct conn_handlers handlers = {
        .data = peer_data, .drained = peer_drained, .closed = peer_closed};
    struct server *s = ctx;
    struct peer *p = &w.peers[w.accepted];
    const struct conn_options o = {
        .loop = w.loop, .net = net_socket(), .tls = s->tls, .handlers = &handlers, .ctx = p};
    struct net_addr from;
    int fd;
    (void)events;
    if (o.net.ops->accept(NULL, s->listener.fd, &fd, &from) < 0)
        return;
    assert_true(++w.accepted < MAX_PEERS);
    buf_init(&p->head, BIG);
    if (conn_adopt(&o, fd, &p->conn) < 0)
        o.net.ops->close(NULL, fd);
}

static void server_open(struct server *s)
{
    const struct net net = net_socket();
    int fd;
    assert_int_equal(net_addr_parse(STR("127.0.0.1:0"), true, &s->addr), 0);
    assert_int_equal(net.ops->listen(NULL, &s->addr, MAX_PEERS, &fd), 0);
    assert_int_equal(net.ops->local_addr(NULL, fd, &s->addr), 0);
    loop_fd_init(&s->listener, on_accept, s);
    assert_int_equal(loop_fd_add(w.loop, &s->listener, fd, POLL_IN), 0);
    snprintf(s->url, sizeof s->url, "http%s://127.0.0.1:%u", s->tls ? "s" : "", s->addr.port);
}

static void server_close(struct server *s)
{
    int fd = s->listener.fd;
    loop_fd_remove(w.loop, &s->listener);
    net_socket().ops->close(NULL, fd);
}

/* ---- the client ---- */

static void use_client(struct url_client_options o)
{
    o.loop = w.loop;
    o.net = net_socket();
    url_client_free(w.client);
    assert_int_equal(url_client_new(&o, &w.client, NULL), 0);
}

static void on_end(void *ctx, const struct url_result *result)
{
    (void)ctx;
    w.result = *result;
    str_copy(w.message, sizeof w.message, str_of(result->message));
    str_copy(w.body, sizeof w.body, result->body);
    if (--w.running == 0)
        loop_stop(w.loop);
}

static int start(const char *url, struct url_request_options o)
{
    o.url = str_of(url);
    o.end = on_end;
    int rc = url_request_start(w.client, &o, &w.request, NULL);
    w.running += rc == 0;
    return rc;
}

static int run(const char *url, struct url_request_options o)
{
    int rc = start(url, o);
    if (rc < 0)
        return rc;
    assert_int_equal(loop_run(w.loop), 0);
    return w.result.rc;
}

#define REQUEST(url, ...) run(url, (struct url_request_options){__VA_ARGS__})

static void contains(const char *text, const char *part)
{
    if (!strstr(text, part))
        fail_msg("\"%s\" lacks \"%s\"", text, part);
}

static const char *redirect_to(int status, const struct server *s)
{
    static char text[256];
    snprintf(text, sizeof text, EMPTY("%d Moved", "Location: %s/there\r\n"), status, s->url);
    return text;
}

static int setup(void **state)
{
    const struct tls_config tls = {.server = true,
                                   .cert_chain_pem = buf_str(&cert_pem),
                                   .key_pem = buf_str(&key_pem),
                                   .trust_pem = buf_str(&ca_pem),
                                   .peer = TLS_PEER_OPTIONAL};
    struct poll poll;
    (void)state;
    memset(&w, 0, sizeof w);
    assert_int_equal(steady_poll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &w.loop), 0);
    assert_int_equal(tls_context_new(&tls, &w.secure.tls, NULL), 0);
    server_open(&w.plain);
    server_open(&w.other);
    server_open(&w.secure);
    use_client((struct url_client_options){.extra_roots_pem = buf_str(&ca_pem)});
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    url_client_free(w.client);
    for (size_t i = 0; i < w.accepted; i++) {
        conn_free(w.peers[i].conn);
        buf_done(&w.peers[i].head);
    }
    server_close(&w.plain);
    server_close(&w.other);
    server_close(&w.secure);
    tls_context_free(w.secure.tls);
    loop_free(w.loop);
    return 0;
}

/* ---- tests ---- */

static void connections_are_reused_and_a_stale_one_is_replaced(void **state)
{
    (void)state;
    SCRIPT(OK_RESPONSE, OK_RESPONSE, CLOSE, OK_RESPONSE, CLOSE);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(REQUEST(w.secure.url, 0), 0);
        assert_string_equal(w.body, "ok");
    }
    assert_int_equal(w.accepted, 2);
    assert_int_equal(REQUEST(w.secure.url, .method = "POST"), -E_CLOSED);
    assert_int_equal(w.requests, 5);
    assert_int_equal(REQUEST(w.secure.url, 0), -E_CLOSED); /* a new connection is not retried */
    assert_int_equal(w.requests, 6);
}

static void idle_connections_are_bounded(void **state)
{
    enum { BURST = URL_MAX_IDLE_PER_KEY + 5 };
    (void)state;
    SCRIPT(OK_RESPONSE);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < BURST; i++)
            assert_int_equal(start(w.plain.url, (struct url_request_options){0}), 0);
        assert_int_equal(loop_run(w.loop), 0);
    }
    assert_int_equal(w.accepted, BURST + 5);
}

static void a_timeout_closes_the_other_idle_connections(void **state)
{
    (void)state;
    SCRIPT(OK_RESPONSE, OK_RESPONSE, SILENCE);
    assert_int_equal(start(w.plain.url, (struct url_request_options){0}), 0);
    assert_int_equal(REQUEST(w.plain.url, 0), 0);
    assert_int_equal(REQUEST(w.plain.url, .stall_ms = 50), -E_TIMEOUT);
    SCRIPT(OK_RESPONSE);
    assert_int_equal(REQUEST(w.plain.url, 0), 0);
    assert_int_equal(w.accepted, 3);
}

/* The servers allocate too, so a failure may also show as silence or a closed connection. */
static void any_allocation_may_fail(void **state)
{
    unsigned out_of_memory = 0;
    (void)state;
    for (uint64_t n = 1; n <= 60; n++) {
        use_client((struct url_client_options){0});
        SCRIPT(redirect_to(307, &w.other), OK_RESPONSE);
        mem_fail_nth(n);
        int rc = REQUEST(w.plain.url, .redirects = URL_REDIRECTS_ANY_ORIGIN, .stall_ms = 100);
        mem_fail_nth(0);
        out_of_memory += rc == -E_NOMEM;
        if (rc == 0)
            assert_string_equal(w.body, "ok");
    }
    assert_true(out_of_memory >= 10);
}

static void a_service_has_an_address_a_name_and_a_client_certificate(void **state)
{
    const struct url_tls_options o = {.ca_pem = buf_str(&ca_pem),
                                      .cert_chain_pem = buf_str(&cert_pem),
                                      .key_pem = buf_str(&key_pem)};
    struct url_tls *tls;
    (void)state;
    use_client((struct url_client_options){.https_proxy = w.other.url});
    assert_int_equal(url_tls_new(w.client, &o, &tls, NULL), 0);
    SCRIPT(OK_RESPONSE);
    assert_int_equal(REQUEST("https://hook.test:8443/x", .address = w.secure.addr, .tls = tls), 0);
    contains(w.heads[0], "GET /x HTTP/1.1\r\nHost: hook.test:8443\r\n");
    assert_true(w.saw_client_cert);
    assert_true(REQUEST("https://wrong.test", .address = w.secure.addr, .tls = tls) < 0);
    assert_int_equal(w.result.stage, URL_STAGE_TLS);
    contains(w.message, "TLS handshake with wrong.test:443: ");
    assert_int_equal(REQUEST("https://wrong.test", .address = w.secure.addr, .tls = tls,
                             .server_name = "hook.test", .host = "h"),
                     0);
    contains(w.heads[1], "Host: h\r\n");
    assert_int_equal(REQUEST("https://hook.test:8443/x", .address = w.secure.addr),
                     -E_UNSUPPORTED); /* another trust does not get the pooled connection */
    contains(w.message, "set outbound.ca");
    url_tls_free(tls);
}

static void credentials_stay_with_their_origin(void **state)
{
    const struct http_header headers[] = {{STR("Authorization"), STR("secret")},
                                          {STR("X-Token"), STR("secret")},
                                          {STR("Range"), STR("bytes=1-")}};
    (void)state;
    SCRIPT(EMPTY("307 Moved", "Location: ../b?c\r\n"), redirect_to(302, &w.other), OK_RESPONSE);
    assert_int_equal(REQUEST(w.plain.url, .method = "POST", .body = STR("secret"),
                             .headers = headers, .header_count = 3,
                             .redirects = URL_REDIRECTS_ANY_ORIGIN),
                     0);
    contains(w.heads[1], "POST /b?c ");
    contains(w.heads[1], "Authorization: secret");
    contains(w.heads[1], "\r\n\r\nsecret");
    contains(w.heads[2], "GET /there ");
    contains(w.heads[2], "Range: bytes=1-");
    assert_null(strstr(w.heads[2], "secret"));
}

static bool only_the_first(void *ctx, const struct http_url *url)
{
    (void)ctx;
    return url->port == w.plain.addr.port;
}

static void redirects_obey_the_policy(void **state)
{
    const enum url_redirects any = URL_REDIRECTS_ANY_ORIGIN;
    (void)state;
    SCRIPT(redirect_to(307, &w.other));
    assert_int_equal(REQUEST(w.plain.url, 0), 0);
    assert_int_equal(w.result.status, 307);
    assert_int_equal(REQUEST(w.plain.url, .redirects = URL_REDIRECTS_SAME_ORIGIN), -E_FORBIDDEN);
    assert_int_equal(REQUEST(w.plain.url, .redirects = any, .body = STR("x")), -E_FORBIDDEN);
    contains(w.message, "the request's body");
    assert_int_equal(REQUEST(w.secure.url, .redirects = any), -E_FORBIDDEN);
    contains(w.message, "from https to http");
    assert_int_equal(w.requests, 4);
    assert_int_equal(REQUEST(w.secure.url, .redirects = any, .redirect_to_http = true), -E_LIMIT);
    assert_int_equal(w.requests, 4 + 1 + URL_MAX_REDIRECTS);
    assert_int_equal(REQUEST(w.other.url, 0), 0); /* leaves a pooled connection */
    assert_int_equal(REQUEST(w.plain.url, .redirects = any, .allow_local = only_the_first),
                     -E_FORBIDDEN);
    contains(w.message, "a local address");
}

static void retry_after_is_reported_or_waited_for(void **state)
{
    (void)state;
    SCRIPT(EMPTY("429 Busy", "Retry-After: 0\r\n"), OK_RESPONSE,
           EMPTY("503 Busy", "Retry-After: 3600\r\n"), EMPTY("503 Busy", "Retry-After: 0\r\n"));
    assert_int_equal(REQUEST(w.plain.url, .max_retries = 2), 0);
    assert_true(w.result.status == 200 && w.result.retry_after_ms == -1);
    assert_int_equal(REQUEST(w.plain.url, .max_retries = 2), 0);
    assert_int_equal(w.result.retry_after_ms, 3600 * 1000);
    contains(w.message, "responded with HTTP 503 Service Unavailable");
    assert_int_equal(REQUEST(w.plain.url, .max_retries = 2), 0);
    assert_int_equal(w.requests, 6);
}

static void a_proxy_gets_its_credentials_and_errors_name_it(void **state)
{
    char proxy[64];
    (void)state;
    snprintf(proxy, sizeof proxy, "me:secret@127.0.0.1:%u", w.plain.addr.port);
    use_client((struct url_client_options){
        .http_proxy = proxy, .https_proxy = proxy, .no_proxy = "near.test"});
    SCRIPT(OK_RESPONSE, EMPTY("407 Login", ""), EMPTY("407 Login", ""), EMPTY("403 No", ""), CLOSE);
    assert_int_equal(REQUEST("http://far.test/x?y", 0), 0);
    contains(w.heads[0], "GET http://far.test/x?y HTTP/1.1\r\nHost: far.test\r\n");
    contains(w.heads[0], "Proxy-Authorization: Basic bWU6c2VjcmV0\r\n");
    static const char *const failures[][2] = {{"http://far.test", "rejected the user name"},
                                              {"https://far.test", "rejected the user name"},
                                              {"https://[fd00::1]", "HTTP 403 Forbidden"},
                                              {"https://far.test", "closed the connection"}};
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        assert_int_equal(REQUEST(failures[i][0], 0), -E_UNAVAILABLE);
        assert_int_equal(w.result.stage, URL_STAGE_PROXY);
        contains(w.message, failures[i][1]);
        contains(w.message, "the proxy 127.0.0.1:");
        assert_null(strstr(w.message, "secret"));
    }
    contains(w.heads[3], "CONNECT [fd00::1]:443 HTTP/1.1\r\n");
    contains(w.heads[3], "Proxy-Authorization: Basic bWU6c2VjcmV0\r\n");
    assert_int_equal(REQUEST("http://near.test", 0), -E_UNAVAILABLE);
    assert_int_equal(w.result.stage, URL_STAGE_LOOKUP);
    assert_int_equal(REQUEST("http://far.test", .direct = true), -E_UNAVAILABLE);
    assert_string_equal(w.message, "cannot resolve far.test: no DNS server is configured");
}

static void silence_and_excess_are_errors(void **state)
{
    const struct http_header split = {STR("A"), STR("b\r\nC: d")};
    (void)state;
    SCRIPT(SILENCE);
    assert_int_equal(REQUEST(w.plain.url, .stall_ms = 50), -E_TIMEOUT);
    contains(w.message, "did not respond for 50 ms");
    assert_int_equal(REQUEST(w.plain.url, .deadline_ms = 50), -E_TIMEOUT);
    assert_true(w.result.deadline_exceeded);
    SCRIPT("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc");
    assert_int_equal(REQUEST(w.other.url, .stall_ms = 50, .response_ms = 60000), -E_TIMEOUT);
    contains(w.message, "stopped sending");
    assert_int_equal(REQUEST(w.other.url, .max_body_bytes = 2), -E_TOO_LARGE);
    assert_int_equal(REQUEST(w.other.url, .headers = &split, .header_count = 1), -E_BAD_REQUEST);
    assert_int_equal(REQUEST("ftp://x", 0), -E_SYNTAX);
}

static void write_more(void *ctx)
{
    static const char bytes[CHUNK];
    (void)ctx;
    while (w.sent < BIG) {
        w.sent += CHUNK;
        if (!url_request_write(w.request, str_make(bytes, CHUNK)))
            return;
    }
    url_request_write_end(w.request);
}

static void resume(void *ctx)
{
    (void)ctx;
    assert_true(w.sent < BIG && w.received < BIG / 8);
    url_request_pause(w.request, false);
}

static void read_slowly(void *ctx, struct str bytes)
{
    (void)ctx;
    if (!w.received) {
        url_request_pause(w.request, true);
        loop_timer_set(w.loop, &w.timer, 500);
    }
    w.received += bytes.n;
}

static void a_paused_response_holds_back_the_upload(void **state)
{
    (void)state;
    SCRIPT(ECHO);
    loop_timer_init(&w.timer, resume, NULL);
    assert_int_equal(REQUEST(w.secure.url, .method = "PUT", .streamed = true, .stream_length = -1,
                             .writable = write_more, .on_body = read_slowly, .stall_ms = 400),
                     0);
    assert_int_equal(w.received, BIG);
}

static void write_two_bytes(void *ctx)
{
    (void)ctx;
    url_request_write(w.request, STR("ab"));
    url_request_write_end(w.request);
}

static void a_streamed_body_must_have_its_length(void **state)
{
    (void)state;
    SCRIPT(SILENCE);
    for (int64_t length = 1; length <= 3; length += 2)
        assert_int_equal(REQUEST(w.plain.url, .method = "PUT", .streamed = true,
                                 .stream_length = length, .writable = write_two_bytes),
                         -E_BAD_REQUEST);
}

static void cancel(void *ctx, struct str bytes)
{
    (void)ctx, (void)bytes;
    url_request_cancel(w.request);
    loop_stop(w.loop);
}

static void a_handler_may_cancel(void **state)
{
    (void)state;
    SCRIPT(OK_RESPONSE);
    REQUEST(w.plain.url, .on_body = cancel);
    assert_int_equal(w.running, 1);
}

static int make_certificates(void **state)
{
    struct cert_profile p = {.common_name = "test CA",
                             .use = CERT_USE_CA,
                             .not_before_s = time(NULL) - 86400,
                             .not_after_s = time(NULL) + 86400};
    struct crypto_key *ca, *key;
    (void)state;
    buf_init(&ca_pem, 8192);
    buf_init(&cert_pem, 8192);
    buf_init(&key_pem, 8192);
    assert_int_equal(crypto_key_generate(&ca, NULL), 0);
    assert_int_equal(crypto_key_generate(&key, NULL), 0);
    assert_int_equal(cert_issue(&p, ca, ca, STR(""), &ca_pem, NULL), 0);
    p.common_name = p.dns[p.dns_count++] = "hook.test";
    p.ips[p.ip_count++] = (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}};
    p.use = CERT_USE_SERVER | CERT_USE_CLIENT;
    assert_int_equal(cert_issue(&p, key, ca, buf_str(&ca_pem), &cert_pem, NULL), 0);
    assert_int_equal(crypto_key_private_pem(key, &key_pem), 0);
    crypto_key_free(ca);
    crypto_key_free(key);
    return 0;
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(connections_are_reused_and_a_stale_one_is_replaced),
        T(idle_connections_are_bounded),
        T(a_timeout_closes_the_other_idle_connections),
        T(any_allocation_may_fail),
        T(a_service_has_an_address_a_name_and_a_client_certificate),
        T(credentials_stay_with_their_origin),
        T(redirects_obey_the_policy),
        T(retry_after_is_reported_or_waited_for),
        T(a_proxy_gets_its_credentials_and_errors_name_it),
        T(silence_and_excess_are_errors),
        T(a_paused_response_holds_back_the_upload),
        T(a_streamed_body_must_have_its_length),
        T(a_handler_may_cancel),
    };
#undef T
    return cmocka_run_group_tests_name("url_client", tests, make_certificates, NULL);
}

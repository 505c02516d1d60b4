/* An HTTP server with and without TLS, and an HTTPS client, on real sockets in one loop. A test
 * program includes it once. */
#ifndef TESTS_UNIT_DRIVERS_HTTPS_FIXTURE_H
#define TESTS_UNIT_DRIVERS_HTTPS_FIXTURE_H

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "drivers/net/socket/socket.h"
#include "kube/client/https.h"
#include "lib/net/http/http_client.h"
#include "lib/net/http/http_server.h"
#include "steady_poll.h"

enum { BIG = 3 * 1000 * 1000, CHUNK = 10 * 1000 };

struct fixture {
    struct loop *loop;
    struct tls_context *server_tls, *client_tls;
    struct http_server *server, *plain;
    struct net_addr at, plain_at;
    struct client client;
    size_t begun, aborted;
    struct conn *upgraded;
    struct http_request *waiting; /* the last request for /wait */
    char seen_upgraded[100];
};

static struct fixture fx;
static struct buf ca_cert, server_cert, server_key, client_cert, client_key;
static char dir[32];
static const char *const *protocols; /* of both sides */

/* ---- what the server answers ---- */

struct exchange {
    char path[64];
    struct buf body;
    size_t left;
};

static void more(struct exchange *x, struct http_request *r)
{
    static char bytes[CHUNK];
    memset(bytes, 'x', sizeof bytes);
    while (x->left && http_reply_unsent(r) <= CONN_HIGH) {
        size_t n = x->left < CHUNK ? x->left : CHUNK;
        http_reply_write(r, str_make(bytes, n));
        x->left -= n;
    }
    if (x->left == 0) {
        buf_done(&x->body);
        mem_free(x);
        http_reply_end(r);
    }
}

static void up_data(void *ctx, struct str bytes)
{
    (void)ctx;
    size_t have = strlen(fx.seen_upgraded);
    assert_true(have + bytes.n < sizeof fx.seen_upgraded);
    memcpy(fx.seen_upgraded + have, bytes.p, bytes.n);
    if (conn_write(fx.upgraded, bytes) < 0)
        fail_msg("echo");
}

static void up_closed(void *ctx, int rc, const char *message)
{
    (void)ctx;
    (void)rc;
    (void)message;
    conn_free(fx.upgraded);
    fx.upgraded = NULL;
}

static const struct conn_handlers up_handlers = {.data = up_data, .closed = up_closed};

static void begin(void *server_ctx, struct http_request *r, const struct http_head *head)
{
    (void)server_ctx;
    fx.begun++;
    struct exchange *x = mem_zalloc(sizeof *x);
    assert_non_null(x);
    buf_init(&x->body, 10 * 1000 * 1000);
    str_copy(x->path, sizeof x->path, head->target);
    http_request_set_ctx(r, x);
}

static void body(void *ctx, struct http_request *r, struct str bytes)
{
    struct exchange *x = ctx;
    (void)r;
    buf_append_str(&x->body, bytes);
}

static void complete(void *ctx, struct http_request *r)
{
    struct exchange *x = ctx;
    struct cert_info who;
    if (cstr_eq(x->path, "/big") || cstr_eq(x->path, "/chunked")) {
        x->left = BIG;
        http_reply(r, 200, NULL, 0, cstr_eq(x->path, "/big") ? BIG : -1);
        more(x, r);
        return;
    }
    if (cstr_eq(x->path, "/wait")) {
        fx.waiting = r;
        return;
    }
    if (cstr_eq(x->path, "/me-and-close"))
        http_request_close_after(r);
    if (cstr_eq(x->path, "/upgrade")) {
        struct http_header h[] = {{STR("Connection"), STR("Upgrade")},
                                  {STR("Upgrade"), STR("SPDY/3.1")}};
        fx.upgraded = http_request_upgrade(r, h, 2, &up_handlers, NULL);
    } else if (cstr_eq(x->path, "/me") || cstr_eq(x->path, "/me-and-close")) {
        int rc = http_request_peer_cert(r, &who, NULL);
        http_reply_whole(r, 200, "text/plain", rc == 0 ? str_of(who.common_name) : STR("nobody"));
    } else if (cstr_eq(x->path, "/none")) {
        http_reply(r, 204, NULL, 0, 0);
        http_reply_end(r);
    } else {
        http_reply_whole(r, 200, "text/plain", buf_str(&x->body));
    }
    buf_done(&x->body);
    mem_free(x);
}

static void aborted(void *ctx, struct http_request *r)
{
    struct exchange *x = ctx;
    (void)r;
    fx.aborted++;
    buf_done(&x->body);
    mem_free(x);
}

static void drained(void *ctx, struct http_request *r)
{
    struct exchange *x = ctx;
    if (x->left)
        more(x, r);
}

static const struct http_server_handlers server_handlers = {begin, body, complete, aborted,
                                                            drained};

/* ---- a clock that can be put forward ---- */

static struct poll real_poll;
static int64_t skew_ns;

static int64_t skewed(void *ctx)
{
    return real_poll.ops->monotonic_ns(ctx) + skew_ns;
}

static struct poll skewed_poll(void)
{
    static struct poll_ops ops;
    assert_int_equal(steady_poll_open(&real_poll), 0);
    ops = *real_poll.ops;
    ops.monotonic_ns = skewed;
    return (struct poll){&ops, real_poll.ctx};
}

/* ---- fixture ---- */

static void issue(struct buf *cert, struct buf *key, const char *cn, unsigned use,
                  struct crypto_key **pair, struct crypto_key *ca)
{
    int64_t now = (int64_t)time(NULL);
    struct cert_profile p = {.common_name = cn,
                             .dns = {"localhost"},
                             .dns_count = 1,
                             .use = use,
                             .not_before_s = now - 86400,
                             .not_after_s = now + 86400};
    assert_int_equal(net_addr_parse(STR("127.0.0.1"), false, &p.ips[0]), 0);
    p.ip_count = 1;
    buf_init(cert, 100000);
    buf_init(key, 100000);
    assert_int_equal(crypto_key_generate(pair, NULL), 0);
    assert_int_equal(crypto_key_private_pem(*pair, key), 0);
    assert_int_equal(cert_issue(&p, *pair, ca ? ca : *pair,
                                ca ? buf_str(&ca_cert) : str_make(NULL, 0), cert, NULL),
                     0);
}

static void save(const char *name, struct buf *b)
{
    char path[100];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    fwrite(buf_str(b).p, 1, buf_len(b), f);
    fclose(f);
}

static struct http_server *serve(struct tls_context *tls, struct net_addr *ret_at)
{
    struct http_server_options o = {
        .loop = fx.loop, .net = net_socket(), .tls = tls, .handlers = &server_handlers};
    struct http_server *s;
    assert_int_equal(net_addr_parse(STR("127.0.0.1:0"), true, ret_at), 0);
    assert_int_equal(o.net.ops->listen(o.net.ctx, ret_at, 16, &o.listen_fd), 0);
    assert_int_equal(o.net.ops->local_addr(o.net.ctx, o.listen_fd, ret_at), 0);
    assert_int_equal(http_server_new(&o, &s), 0);
    return s;
}

static int setup(void **state)
{
    struct crypto_key *ca, *k1, *k2;
    struct buf unused;
    (void)state;
    memcpy(dir, "/tmp/keelson-https-XXXXXX", sizeof "/tmp/keelson-https-XXXXXX");
    assert_non_null(mkdtemp(dir));
    issue(&ca_cert, &unused, "test-ca", CERT_USE_CA, &ca, NULL);
    issue(&server_cert, &server_key, "server", CERT_USE_SERVER, &k1, ca);
    issue(&client_cert, &client_key, "admin", CERT_USE_CLIENT, &k2, ca);
    buf_done(&unused);
    crypto_key_free(ca);
    crypto_key_free(k1);
    crypto_key_free(k2);
    save("ca", &ca_cert);
    save("cert", &client_cert);
    save("key", &client_key);
    struct tls_config sc = {.server = true,
                            .cert_chain_pem = buf_str(&server_cert),
                            .key_pem = buf_str(&server_key),
                            .trust_pem = buf_str(&ca_cert),
                            .peer = TLS_PEER_OPTIONAL,
                            .alpn = protocols};
    struct tls_config cc = {.alpn = protocols,
                            .library = protocols ? TLS_MBEDTLS : TLS_OPENSSL,
                            .cert_chain_pem = buf_str(&client_cert),
                            .key_pem = buf_str(&client_key),
                            .trust_pem = buf_str(&ca_cert),
                            .peer = TLS_PEER_REQUIRED};
    assert_int_equal(tls_context_new(&sc, &fx.server_tls, NULL), 0);
    assert_int_equal(tls_context_new(&cc, &fx.client_tls, NULL), 0);
    assert_int_equal(loop_new(skewed_poll(), &fx.loop), 0);
    fx.server = serve(fx.server_tls, &fx.at);
    fx.plain = serve(NULL, &fx.plain_at);
    struct client_https_options o = {.loop = fx.loop,
                                     .net = net_socket(),
                                     .tls = fx.client_tls,
                                     .server = fx.at,
                                     .server_name = "localhost",
                                     .user_agent = "test"};
    assert_int_equal(client_https_new(&o, &fx.client), 0);
    return 0;
}

static int teardown(void **state)
{
    char path[100];
    (void)state;
    client_https_free(&fx.client);
    http_server_free(fx.server);
    http_server_free(fx.plain);
    tls_context_free(fx.server_tls);
    tls_context_free(fx.client_tls);
    loop_free(fx.loop);
    buf_done(&ca_cert);
    buf_done(&server_cert);
    buf_done(&server_key);
    buf_done(&client_cert);
    buf_done(&client_key);
    for (const char *const *name = (const char *const[]){"ca", "cert", "key", NULL}; *name;
         name++) {
        snprintf(path, sizeof path, "%s/%s", dir, *name);
        unlink(path);
    }
    rmdir(dir);
    return 0;
}

static void turn_until(bool *done, int most_ms)
{
    int64_t end = loop_now_ms(fx.loop) + most_ms;
    while (!*done && loop_now_ms(fx.loop) < end)
        assert_int_equal(loop_turn(fx.loop, 20), 0);
    assert_true(*done);
}

/* ---- our own client ---- */

struct reply {
    bool done;
    int rc, status;
    size_t bytes;
    char text[200];
};

static void on_reply(void *ctx, const struct client_reply *r)
{
    struct reply *to = ctx;
    to->done = true;
    to->rc = r->rc;
    to->status = r->status;
    to->bytes = r->body.n;
    str_copy(to->text, sizeof to->text, r->rc ? str_of(r->message) : r->body);
}

static struct reply ask(const char *method, const char *path, struct str content)
{
    struct client_request q = {.method = method, .path = path, .body = content, .timeout_ms = 5000};
    struct reply r = {0};
    assert_int_equal(client_do(&fx.client, &q, on_reply, &r, NULL), 0);
    turn_until(&r.done, 10000);
    return r;
}

#endif

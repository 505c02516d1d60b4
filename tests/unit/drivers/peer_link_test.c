/* Links between replicas over real sockets and BearSSL: greeting, order, sizes, full queues; and
 * who is refused: another name, another CA, another replica, a stranger. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/mem.h"
#include "drivers/net/socket/socket.h"
#include "lib/port/crypto.h"
#include "controlplane/store/peers/peer_link.h"
#include "tests/unit/drivers/steady_poll.h"

enum { A = 0xa1, B = 0xb2, STRANGER = 0xc3 };

struct end {
    struct peer_link *link;
    uint64_t peer;
    char address[PEER_LINK_ADDRESS];
    int opened, closed, messages;
    int rc;
    char why[200];
    uint64_t bytes, expected;
    bool wrong;
};

static struct loop *loop;
static struct net net;
static struct loop_fd listener;
static int listen_fd;
static struct net_addr at;
static struct end in;
static struct peer_link_options accept_options;

static void issue(struct buf *out, const char *name, struct crypto_key *key, struct crypto_key *ca_key, struct str ca)
{
    int64_t now = (int64_t)time(NULL);
    struct cert_profile p = {.common_name = name,
                             .dns = {name},
                             .dns_count = ca.n ? 1 : 0,
                             .use = ca.n ? CERT_USE_SERVER | CERT_USE_CLIENT : CERT_USE_CA,
                             .not_before_s = now - 86400,
                             .not_after_s = now + 86400};
    struct err err = {0};
    if (cert_issue(&p, key, ca_key, ca, out, &err) < 0)
        fail_msg("%s", err.text);
}

static struct crypto_key *ca_keys[2];
static struct buf cas[2];

static struct peer_tls_identity *identity(uint64_t id, int ca, int trust)
{
    struct crypto_key *key;
    struct peer_tls_identity *made;
    struct err err = {0};
    char name[PEER_TLS_NAME];
    CLEANUP_BUF struct buf cert, key_pem;
    buf_init(&cert, 10000);
    buf_init(&key_pem, 10000);
    peer_link_name(id, name);
    assert_int_equal(crypto_key_generate(&key, NULL), 0);
    issue(&cert, name, key, ca_keys[ca], buf_str(&cas[ca]));
    assert_int_equal(crypto_key_private_pem(key, &key_pem), 0);
    crypto_key_free(key);
    if (peer_tls_identity_new(buf_str(&cert), buf_str(&key_pem), buf_str(&cas[trust]), &made, &err) < 0)
        fail_msg("%s", err.text);
    return made;
}

static void opened(void *ctx, uint64_t peer, const char *address)
{
    struct end *e = ctx;
    e->opened++;
    e->peer = peer;
    snprintf(e->address, sizeof e->address, "%s", address);
}

/* Message n is n repeated: u32 n, then bytes of n's lowest. */
static void message(void *ctx, uint64_t peer, struct str m)
{
    struct end *e = ctx;
    uint32_t n;
    memcpy(&n, m.p, 4);
    if (peer != A || n != (uint32_t)e->messages)
        e->wrong = true;
    for (size_t i = 4; i < m.n; i++)
        if (m.p[i] != (char)n)
            e->wrong = true;
    e->messages++;
    e->bytes += m.n;
}

static void closed(void *ctx, int rc, const char *why)
{
    struct end *e = ctx;
    e->closed++;
    e->rc = rc;
    snprintf(e->why, sizeof e->why, "%s", why);
}

static const struct peer_link_handlers handlers = {opened, message, closed, NULL};

static void incoming(void *ctx, unsigned events)
{
    struct net_addr from;
    int fd;
    (void)ctx;
    (void)events;
    if (net.ops->accept(net.ctx, listen_fd, &fd, &from) == 0)
        assert_int_equal(peer_link_accept(&accept_options, fd, &in.link), 0);
}

static int setup(void **state)
{
    struct poll poll;
    (void)state;
    assert_int_equal(steady_poll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &loop), 0);
    net = net_socket();
    for (int i = 0; i < 2; i++) {
        buf_init(&cas[i], 10000);
        assert_int_equal(crypto_key_generate(&ca_keys[i], NULL), 0);
        issue(&cas[i], "peers", ca_keys[i], ca_keys[i], str_make(NULL, 0));
    }
    at = (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}};
    assert_int_equal(net.ops->listen(net.ctx, &at, 8, &listen_fd), 0);
    assert_int_equal(net.ops->local_addr(net.ctx, listen_fd, &at), 0);
    loop_fd_init(&listener, incoming, NULL);
    assert_int_equal(loop_fd_add(loop, &listener, listen_fd, POLL_IN), 0);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    loop_fd_remove(loop, &listener);
    net.ops->close(net.ctx, listen_fd);
    loop_free(loop);
    for (int i = 0; i < 2; i++) {
        crypto_key_free(ca_keys[i]);
        buf_done(&cas[i]);
    }
    return 0;
}

static struct peer_link_options as(uint64_t self, struct peer_tls_identity *id, struct end *e)
{
    struct peer_link_options o = {
        .loop = loop, .net = net, .identity = id, .self = self, .handlers = &handlers, .ctx = e};
    snprintf(o.address, sizeof o.address, "10.0.0.%u:2380", (unsigned)(self & 15));
    return o;
}

static void turn_until(const int *what, int least)
{
    for (int i = 0; i < TEST_DEADLINE_MS / 5 && *what < least; i++)
        assert_int_equal(loop_turn(loop, 5), 0);
    assert_true(*what >= least);
}

/* A dials; B is there with these certificates. */
static void meet(struct end *out, struct peer_tls_identity *a, struct peer_tls_identity *b, uint64_t b_self)
{
    struct peer_link_options o = as(A, a, out);
    memset(out, 0, sizeof *out);
    memset(&in, 0, sizeof in);
    accept_options = as(b_self, b, &in);
    assert_int_equal(peer_link_dial(&o, &at, B, &out->link), 0);
}

static void part(struct end *out)
{
    peer_link_free(out->link);
    peer_link_free(in.link);
}

static void they_greet_and_messages_arrive_in_order(void **state)
{
    struct peer_tls_identity *a = identity(A, 0, 0), *b = identity(B, 0, 0);
    static const uint32_t sizes[] = {4, 5, 100, 16384, 70000, 1000000, PEER_LINK_MESSAGE_MAX, 4, 333};
    struct end out;
    (void)state;
    meet(&out, a, b, B);
    turn_until(&out.opened, 1);
    turn_until(&in.opened, 1);
    assert_true(out.peer == B && in.peer == A);
    assert_string_equal(in.address, "10.0.0.1:2380");
    assert_string_equal(out.address, "10.0.0.2:2380");
    char *m = mem_alloc(PEER_LINK_MESSAGE_MAX + 1);
    for (uint32_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        memset(m, (int)i, sizes[i]);
        memcpy(m, &i, 4);
        struct str parts[] = {str_make(m, 3), str_make(m + 3, sizes[i] - 3)};
        assert_int_equal(peer_link_send(out.link, parts, 2), 0);
        if (i % 2)
            assert_int_equal(loop_turn(loop, 0), 0);
    }
    struct str over = str_make(m, PEER_LINK_MESSAGE_MAX + 1);
    assert_int_equal(peer_link_send(out.link, &over, 1), -E_TOO_LARGE);
    mem_free(m);
    turn_until(&in.messages, 9);
    assert_false(in.wrong);
    assert_false(in.closed || out.closed);
    peer_link_free(out.link);
    turn_until(&in.closed, 1);
    out.link = NULL;
    part(&out);
    peer_tls_identity_unref(a);
    peer_tls_identity_unref(b);
}

static void a_full_queue_refuses_and_loses_nothing_before(void **state)
{
    struct peer_tls_identity *a = identity(A, 0, 0), *b = identity(B, 0, 0);
    struct end out;
    uint32_t sent = 0;
    int rc = 0;
    (void)state;
    meet(&out, a, b, B);
    turn_until(&in.opened, 1);
    turn_until(&out.opened, 1);
    char *m = mem_alloc(1000000);
    while (rc == 0 && sent < 100) {
        memset(m, (int)sent, 1000000);
        memcpy(m, &sent, 4);
        struct str s = str_make(m, 1000000);
        rc = peer_link_send(out.link, &s, 1);
        sent += rc == 0;
    }
    mem_free(m);
    assert_int_equal(rc, -E_BUSY);
    turn_until(&in.messages, (int)sent);
    assert_false(in.wrong);
    part(&out);
    peer_tls_identity_unref(a);
    peer_tls_identity_unref(b);
}

static void refused(struct peer_tls_identity *a, struct peer_tls_identity *b, uint64_t b_self, const char *why)
{
    struct end out;
    meet(&out, a, b, b_self);
    turn_until(&out.closed, 1);
    turn_until(&in.closed, 1);
    assert_true(!out.opened && !in.opened);
    if (strcmp(out.why, why) != 0 && strcmp(in.why, why) != 0)
        fail_msg("'%s' and '%s', not '%s'", out.why, in.why, why);
    part(&out);
    peer_tls_identity_unref(a);
    peer_tls_identity_unref(b);
}

static void who_is_not_who_it_should_be_is_refused(void **state)
{
    (void)state;
    refused(identity(A, 0, 0), identity(STRANGER, 0, 0), B,
            "its certificate is for a different replica; if that node was restored from a backup, wipe this one and add it again");
    refused(identity(STRANGER, 0, 0), identity(B, 0, 0), B, "its certificate is for a different replica");
    refused(identity(A, 0, 0), identity(B, 0, 0), STRANGER, "a different replica is at that address");
    refused(identity(A, 0, 0), identity(B, 1, 0), B, "its certificate is not signed by this cluster's peer CA");
    refused(identity(A, 1, 0), identity(B, 0, 0), B, "its certificate is not signed by this cluster's peer CA");
}

/* Bytes that are no TLS end the connection, and nothing else. */
static void strangers_are_shown_out(void **state)
{
    struct peer_tls_identity *b = identity(B, 0, 0);
    static const char *const words[] = {"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x40\x00garbage", "\x15\x03\x03\x00\x02\x02\x28"};
    (void)state;
    for (int i = 0; i < 3; i++) {
        int fd;
        memset(&in, 0, sizeof in);
        accept_options = as(B, b, &in);
        assert_int_equal(net.ops->connect(net.ctx, &at, &fd), 0);
        for (int n = 0; n < 5; n++)
            assert_int_equal(loop_turn(loop, 10), 0);
        assert_true(net.ops->write(net.ctx, fd, words[i], i == 0 ? 18 : 7) > 0);
        if (i == 1)
            net.ops->close(net.ctx, fd);
        turn_until(&in.closed, 1);
        assert_false(in.opened);
        if (i != 1)
            net.ops->close(net.ctx, fd);
        peer_link_free(in.link);
    }
    peer_tls_identity_unref(b);
}

static void draining_delivers_messages_without_the_loop(void **state)
{
    struct peer_tls_identity *a = identity(A, 0, 0), *b = identity(B, 0, 0);
    struct end out = {0};
    struct peer_link_group group;
    struct peer_link_options o = as(A, a, &out);
    (void)state;
    peer_link_group_init(o.group = &group);
    in = (struct end){0};
    accept_options = as(B, b, &in);
    assert_int_equal(peer_link_dial(&o, &at, B, &out.link), 0);
    turn_until(&out.opened, 1);
    turn_until(&in.opened, 1);
    for (uint32_t i = 0; i < 50; i++)
        peer_link_group_send(&group, B, str_make((const char *)&i, sizeof i));
    for (int i = 0; i < TEST_DEADLINE_MS && peer_link_backlog(out.link); i++)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    peer_link_drain(in.link);
    assert_int_equal(in.messages, 50);
    assert_false(in.wrong);
    part(&out);
    peer_tls_identity_unref(a);
    peer_tls_identity_unref(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(they_greet_and_messages_arrive_in_order),
        cmocka_unit_test(a_full_queue_refuses_and_loses_nothing_before),
        cmocka_unit_test(who_is_not_who_it_should_be_is_refused),
        cmocka_unit_test(draining_delivers_messages_without_the_loop),
        cmocka_unit_test(strangers_are_shown_out),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}

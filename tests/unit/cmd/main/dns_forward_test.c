/* Caching and failover of forwarded queries, with a simulated clock and upstream servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/dns/forward.h"
#include "node/dns/response_cache.h"

enum { TTL_S = 25, TTL_MS = TTL_S * 1000, SOCKETS = 32 };

static const struct net_addr server = {.family = 4, .ip = {192, 0, 2, 53}, .port = 53};
static const struct net_addr second_server = {.family = 4, .ip = {192, 0, 2, 54}, .port = 53};
static const struct net_addr client = {.family = 4, .ip = {192, 0, 2, 7}};
static const struct dns_query query = {.name = "busy.example", .type = DNS_A, .class = 1};

struct world {
    int64_t now_ms;
    struct arena arena;
    struct loop *loop;
    struct forward *forward;
    struct holders holders;
    void *socket_tags[SOCKETS];
    int sockets, response_fd;
    struct net_addr responder;
    enum { WORKS, FAILS, SILENT } first_server;
    struct buf response; /* in transit */
    uint8_t queries;     /* the server responds to the Nth with 192.0.2.N */
};

static int64_t now_ns(void *ctx)
{
    const struct world *w = ctx;
    return w->now_ms * 1000000;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    struct world *w = ctx;
    w->socket_tags[fd] = events ? tag : NULL;
    return 0;
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    const struct world *w = ctx;
    (void)timeout_ms, (void)max;
    *ret_events = (struct poll_event){w->socket_tags[w->response_fd], POLL_IN};
    return w->socket_tags[w->response_fd] && buf_len(&w->response);
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

static int udp_open(void *ctx, const struct net_addr *at, int *ret_fd)
{
    struct world *w = ctx;
    (void)at;
    assert_true(w->sockets < SOCKETS);
    *ret_fd = w->sockets++;
    return 0;
}

static void udp_close(void *ctx, int fd)
{
    (void)ctx, (void)fd;
}

static ssize_t send_to(void *ctx, int fd, const void *p, size_t n, const struct net_addr *to)
{
    struct world *w = ctx;
    struct dns_query q;
    const struct dns_record record = {
        .type = DNS_A, .ttl_s = TTL_S, .addr = {.family = 4, .ip = {192, 0, 2, ++w->queries}}};
    const bool first = net_addr_same_ip(to, &server);
    const struct dns_answer answer = {.rcode = first && w->first_server == FAILS ? DNS_SERVFAIL
                                                                                 : DNS_NOERROR,
                                      .recursion_available = true,
                                      .records = &record,
                                      .record_count = 1};
    if (first && w->first_server == SILENT)
        return (ssize_t)n;
    w->response_fd = fd;
    w->responder = *to;
    assert_int_equal(dns_query_parse(str_make(p, n), &q), 0);
    q.edns = false; /* so the address ends the message */
    dns_answer_write(&w->response, &q, &answer, DNS_UDP_PLAIN);
    return (ssize_t)n;
}

static ssize_t recv_from(void *ctx, int fd, void *p, size_t n, struct net_addr *ret_from)
{
    struct world *w = ctx;
    const size_t size = buf_len(&w->response);
    (void)fd;
    if (!size)
        return -E_AGAIN;
    assert_true(size <= n);
    memcpy(p, w->response.data, size);
    buf_clear(&w->response);
    *ret_from = w->responder;
    return (ssize_t)size;
}

static void advance(struct world *w, int64_t ms)
{
    w->now_ms += ms;
    for (int i = 0; i < 3; i++)
        assert_int_equal(loop_turn(w->loop, 0), 0);
}

/* The number of the response that a client gets from the cache, or 0 if it has to wait. */
static int cached(struct world *w)
{
    uint32_t left_s;
    const struct str response = forward_recall(w->forward, &query, &client, &left_s);
    const int number = response.n ? (uint8_t)response.p[response.n - 1] : 0;
    advance(w, 0);
    return number;
}

static void responded(void *ctx, struct str response)
{
    *(size_t *)ctx = response.n;
}

/* Leaves the first response in the cache. */
static int setup(void **state)
{
    static const struct poll_ops poll = {now_ns, now_ns, poll_set, poll_wait, poll_close};
    static const struct net_ops net = {
        .udp_open = udp_open, .close = udp_close, .send_to = send_to, .recv_from = recv_from};
    static struct world w;
    size_t size = 0;
    struct forward_waiter waiter = {.done = responded, .ctx = &size};
    w = (struct world){.now_ms = 1000};
    arena_init(&w.arena, 1 << 20);
    buf_init(&w.response, MESSAGE_MOST);
    struct json *settings = json_new(&w.arena, JSON_OBJECT);
    json_set_i64(&w.arena, settings, "cache_seconds", 30);
    assert_int_equal(loop_new((struct poll){&poll, &w}, &w.loop), 0);
    w.holders = (struct holders){.loop = w.loop, .pods_fd = -1};
    const struct forward_options o = {
        .loop = w.loop, .holders = &w.holders, .net = {&net, &w}, .settings = settings};
    assert_int_equal(forward_new(&o, &w.forward, NULL), 0);
    forward_set_resolvers(w.forward, &server, 1);
    assert_int_equal(forward_ask(w.forward, &query, &client, &waiter), 0);
    advance(&w, 0);
    assert_true(size > 0);
    *state = &w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    forward_free(w->forward);
    loop_free(w->loop);
    buf_done(&w->response);
    arena_done(&w->arena);
    return mem_live_count() == 0 ? 0 : -1;
}

static void a_name_in_use_is_prefetched_in_the_last_fifth_of_its_ttl(void **state)
{
    struct world *w = *state;
    for (int number = 1; number <= 3; number++) {
        advance(w, TTL_MS * 4 / 5 - 1);
        assert_int_equal(cached(w), number);
        assert_int_equal(w->queries, number);
        advance(w, 1);
        assert_int_equal(cached(w), number);
        assert_int_equal(cached(w), number + 1);
    }
}

static void many_names_displace_only_those_of_their_holder(void **state)
{
    static const char message[1000];
    const struct str response = str_make(message, sizeof message);
    struct response_cache cache;
    response_cache_init(&cache, ((struct world *)*state)->loop);
    response_cache_put(&cache, STR("b"), STR("of b"), response);
    response_cache_put(&cache, STR("a"), STR("of a"), response);
    for (int i = 0; i < 3000; i++)
        assert_non_null(response_cache_put(&cache, STR("a"), str_make(&i, sizeof i), response));
    assert_non_null(response_cache_get(&cache, STR("of b")));
    assert_null(response_cache_get(&cache, STR("of a")));
    response_cache_clear(&cache);
}

static void an_unused_name_expires(void **state)
{
    struct world *w = *state;
    advance(w, TTL_MS);
    assert_int_equal(cached(w), 0);
    assert_int_equal(w->queries, 1);
}

/* Looks up a new name. */
static void assert_response(struct world *w, const struct net_addr *from, int64_t after_ms)
{
    const int64_t began_ms = w->now_ms;
    struct dns_query q = query;
    size_t size = 0;
    struct forward_waiter waiter = {.done = responded, .ctx = &size};
    q.name[0] = (char)('c' + w->sockets);
    assert_int_equal(forward_ask(w->forward, &q, &client, &waiter), 0);
    for (int64_t ms = 0; !size && w->now_ms - began_ms <= after_ms; ms = 100) {
        advance(w, ms);
        advance(w, 0);
    }
    assert_int_equal(w->now_ms - began_ms, after_ms);
    assert_true(net_addr_same_ip(&w->responder, from));
}

static void the_first_server_is_asked_again_after_a_failure_or_a_timeout(void **state)
{
    struct world *w = *state;
    forward_set_resolvers(w->forward, (struct net_addr[]){server, second_server}, 2);
    w->first_server = FAILS;
    assert_response(w, &second_server, 0);
    for (int outage = 0; outage < 2; outage++) {
        w->first_server = WORKS;
        assert_response(w, &server, 0);
        w->first_server = SILENT;
        assert_response(w, &second_server, 1500);
        assert_response(w, &second_server, 100);
    }
}

static void the_cache_frees_what_has_expired(void **state)
{
    struct world *w = *state;
    struct response_cache cache;
    response_cache_init(&cache, w->loop);
    response_cache_put(&cache, STR("a"), STR("brief"), STR("response"));
    response_cache_put(&cache, STR("a"), STR("long"), STR("response"))->until_ms =
        w->now_ms + 400 * 1000L;
    advance(w, 300 * 1000L);
    assert_int_equal(cache.by_key.count, 1);
    advance(w, 300 * 1000L);
    assert_int_equal(cache.bytes.used, 0);
    assert_false(loop_timer_armed(&cache.sweep));
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_name_in_use_is_prefetched_in_the_last_fifth_of_its_ttl),
        T(many_names_displace_only_those_of_their_holder),
        T(the_cache_frees_what_has_expired),
        T(an_unused_name_expires),
        T(the_first_server_is_asked_again_after_a_failure_or_a_timeout),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Name lookup and dialing, against scripted DNS servers and a simulated clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/net/dial.h"
#include "lib/net/dns.h"

enum { UDP_FD = 3, FIRST_TCP_FD = 4, MAX_FDS = 16, MAX_QUEUED = 4 };

/* DNS servers: .1 works, .2 is silent, .3 fails, .4 has no route, .5 ignores AAAA.
 * TCP: an address that ends in 1 accepts, in 2 is a black hole, and any other refuses. */
static struct world {
    struct loop *loop;
    int64_t now_ms;
    const char *resolv_conf, *hosts;
    void *tags[MAX_FDS];
    struct net_addr peers[MAX_FDS];
    int next_fd, open_fds;
    struct buf responses[MAX_QUEUED];
    size_t queued;
    char log[1024]; /* names queried for A, and addresses dialed */
    int rc;
    char result[256];
    struct err err;
} w;

static void append(char *to, size_t size, const char *word)
{
    snprintf(to + strlen(to), size - strlen(to), "%s%s", to[0] ? " " : "", word);
}

static unsigned last_byte(const struct net_addr *a)
{
    return a->ip[a->family == 4 ? 3 : 15];
}

static int64_t now_ns(void *ctx)
{
    (void)ctx;
    return w.now_ms * 1000000;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    (void)ctx;
    w.tags[fd] = events ? tag : NULL;
    return 0;
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    (void)ctx, (void)max;
    for (int fd = UDP_FD; fd < MAX_FDS; fd++)
        if (w.tags[fd] && (fd == UDP_FD ? w.queued > 0 : last_byte(&w.peers[fd]) != 2)) {
            ret_events[0] = (struct poll_event){w.tags[fd], fd == UDP_FD ? POLL_IN : POLL_OUT};
            return 1;
        }
    assert_true(timeout_ms >= 0); /* else it would wait forever */
    w.now_ms += timeout_ms;
    return 0;
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

static int udp_open(void *ctx, const struct net_addr *at, int *ret_fd)
{
    (void)ctx, (void)at;
    w.open_fds++;
    *ret_fd = UDP_FD;
    return 0;
}

static void respond(const struct dns_query *q, bool fails)
{
    static const char *const zone[][2] = {
        {"host.corp.test", "192.0.2.11"}, {"host.corp.test", "2001:db8::1"},
        {"a.b.corp.test", "192.0.2.12"},  {"a.b", "192.0.2.13"},
        {"alias.test", "host.corp.test"}, {"loop.test", "loop.test"},
    };
    struct dns_record records[2];
    struct dns_answer a = {.rcode = DNS_NXDOMAIN, .records = records};
    for (size_t i = 0; i < sizeof zone / sizeof zone[0]; i++) {
        struct dns_record r = {.type = DNS_CNAME, .target = zone[i][1]};
        if (!cstr_eq(zone[i][0], q->name))
            continue;
        a.rcode = DNS_NOERROR;
        if (net_addr_parse(str_of(zone[i][1]), false, &r.addr) == 0)
            r.type = r.addr.family == 4 ? DNS_A : DNS_AAAA;
        if (r.type == DNS_CNAME || r.type == q->type)
            records[a.record_count++] = r;
    }
    if (fails || str_ends(str_of(q->name), STR(".broken")))
        a = (struct dns_answer){.rcode = DNS_SERVFAIL};
    buf_init(&w.responses[w.queued], DNS_UDP_PLAIN);
    dns_answer_write(&w.responses[w.queued++], q, &a, DNS_UDP_PLAIN);
}

static ssize_t send_to(void *ctx, int fd, const void *p, size_t n, const struct net_addr *to)
{
    const unsigned server = last_byte(to);
    struct dns_query q;
    (void)ctx;
    if (server == 4)
        return -E_UNAVAILABLE;
    assert_int_equal(dns_query_parse(str_make(p, n), &q), 0);
    w.peers[fd] = *to;
    if (q.type == DNS_A)
        append(w.log, sizeof w.log, q.name);
    if (server != 2 && (server != 5 || q.type == DNS_A))
        respond(&q, server == 3);
    return (ssize_t)n;
}

static ssize_t recv_from(void *ctx, int fd, void *p, size_t size, struct net_addr *ret_from)
{
    (void)ctx, (void)size;
    if (!w.queued)
        return -E_AGAIN;
    struct buf *response = &w.responses[--w.queued];
    const size_t n = buf_len(response);
    memcpy(p, response->data, n);
    buf_done(response);
    *ret_from = w.peers[fd];
    return (ssize_t)n;
}

static int tcp_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    char text[NET_ADDR_TEXT];
    (void)ctx;
    append(w.log, sizeof w.log, net_addr_format(to, false, text));
    w.open_fds++;
    w.peers[w.next_fd] = *to;
    *ret_fd = w.next_fd++;
    return 0;
}

static int tcp_result(void *ctx, int fd)
{
    (void)ctx;
    return last_byte(&w.peers[fd]) == 1 ? 0 : -E_UNAVAILABLE;
}

static void net_close(void *ctx, int fd)
{
    (void)ctx, (void)fd;
    w.open_fds--;
}

static const struct net_ops net_ops = {.udp_open = udp_open,
                                       .send_to = send_to,
                                       .recv_from = recv_from,
                                       .connect = tcp_connect,
                                       .connect_result = tcp_result,
                                       .close = net_close};

static int load(void *ctx, struct resolve_config *config, struct err *err)
{
    (void)ctx;
    buf_puts(&config->hosts, w.hosts);
    (void)err;
    resolve_config_parse(config, str_of(w.resolv_conf), NULL, NULL);
    return 0;
}

static void on_resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    char text[NET_ADDR_TEXT];
    (void)ctx;
    for (size_t i = 0; i < count; i++)
        append(w.result, sizeof w.result, net_addr_format(&addrs[i], false, text));
    w.rc = rc;
    loop_stop(w.loop);
}

static void begin(const char *resolv_conf, const char *hosts)
{
    static const struct poll_ops poll_ops = {now_ns, now_ns, poll_set, poll_wait, poll_close};
    w = (struct world){.resolv_conf = resolv_conf, .hosts = hosts, .next_fd = FIRST_TCP_FD};
    assert_int_equal(loop_new((struct poll){&poll_ops, NULL}, &w.loop), 0);
}

/* The addresses, or why there are none. */
static const char *outcome(void)
{
    loop_free(w.loop);
    assert_int_equal(w.open_fds, 0);
    assert_int_equal(mem_live_count(), 0);
    return w.rc < 0 ? w.err.text : w.result;
}

static const char *lookup(const char *name, const char *resolv_conf, const char *hosts)
{
    struct resolve *r;
    begin(resolv_conf, hosts);
    const struct resolve_options o = {.loop = w.loop,
                                      .net = {&net_ops, NULL},
                                      .source = {load, NULL},
                                      .done = on_resolved,
                                      .err = &w.err};
    assert_int_equal(resolve_start(&o, name, 443, &r), 0);
    assert_int_equal(loop_run(w.loop), 0);
    return outcome();
}

#define SERVER(n) "nameserver 192.0.2." #n "\n"
#define BOTH      "192.0.2.11 2001:db8::1"

static void the_hosts_file_comes_first(void **state)
{
    static const char hosts[] = "# 10.0.0.9 host.corp.test\nfd00::1\tother HOST.corp.test\r\n"
                                "bad host.corp.test\n10.0.0.8 x # host.corp.test\n"
                                " 10.0.0.1 host.corp.test.\n10.0.0.1 host.corp.test";
    (void)state;
    assert_string_equal(lookup("host.corp.test", SERVER(1), hosts), "10.0.0.1 fd00::1");
    assert_string_equal(w.log, "");
    assert_string_equal(lookup("localhost", "", ""), "127.0.0.1");
    assert_string_equal(lookup("2001:db8::5", "", ""), "2001:db8::5");
    assert_string_equal(lookup("host", "", hosts), "no DNS server is configured");
}

static void search_domains_follow_ndots(void **state)
{
    (void)state;
    assert_string_equal(lookup("host", SERVER(1) "search\tno.test . corp.test.\n", ""), BOTH);
    assert_string_equal(w.log, "host.no.test host.corp.test");
    assert_string_equal(lookup("a.b", SERVER(1) "search corp.test", ""), "192.0.2.13");
    assert_string_equal(lookup("a.b", SERVER(1) "domain corp.test\noptions rotate ndots:2", ""),
                        "192.0.2.12");
    assert_string_equal(lookup("host.", SERVER(1) "search corp.test", ""), "no such host");
    assert_string_equal(w.log, "host");
    assert_string_equal(lookup("host", SERVER(1) "search corp.test\nsearch x", ""), "no such host");
    assert_string_equal(w.log, "host.x host");
    assert_string_equal(lookup("a..b", SERVER(1), ""), "no such host");
    assert_string_equal(w.log, "");
}

static void a_broken_search_domain_is_passed_but_not_hidden(void **state)
{
    (void)state;
    assert_string_equal(lookup("host", SERVER(1) "search broken corp.test", ""), BOTH);
    assert_string_equal(lookup("host", SERVER(1) "search broken", ""),
                        "DNS server 192.0.2.1:53 reported a failure");
}

static void aliases_are_followed(void **state)
{
    (void)state;
    assert_string_equal(lookup("alias.test", SERVER(1), ""), BOTH);
    assert_string_equal(lookup("loop.test", SERVER(1), ""), "no such host");
}

static void the_next_server_is_tried(void **state)
{
    (void)state;
    assert_string_equal(lookup("host.corp.test", SERVER(4) SERVER(3) SERVER(2) SERVER(1), ""),
                        BOTH);
    assert_int_equal(w.now_ms, 2000);
    assert_string_equal(lookup("host.corp.test", SERVER(5), ""), "192.0.2.11");
}

static void a_lookup_ends_without_any_response(void **state)
{
    (void)state;
    assert_string_equal(lookup("host", SERVER(2) "search a b c", ""),
                        "DNS server 192.0.2.2:53 did not respond");
    assert_int_equal(w.rc, -E_TIMEOUT);
    assert_int_equal(w.now_ms, 7000);
    lookup("host", SERVER(2) "options timeout:9 attempts:1", "");
    assert_int_equal(w.now_ms, 9000);
    assert_string_equal(lookup("host", SERVER(4), ""), "DNS server 192.0.2.4:53 is unreachable");
    assert_int_equal(w.rc, -E_UNAVAILABLE);
}

static void on_connected(void *ctx, int fd, const struct net_addr *peer)
{
    net_close(ctx, fd);
    on_resolved(ctx, 0, peer, 1);
}

static void on_failed(void *ctx, const struct err *err)
{
    w.err = *err;
    on_resolved(ctx, -err->code, NULL, 0);
}

static bool never(void *ctx)
{
    (void)ctx;
    return false;
}

static const char *dial(const char *hosts)
{
    struct dial *d;
    begin(SERVER(1), hosts);
    const struct dial_options o = {.loop = w.loop,
                                   .net = {&net_ops, NULL},
                                   .names = {load, NULL},
                                   .host = "h",
                                   .port = 443,
                                   .timeout_ms = 10000,
                                   .allow_local = never,
                                   .connected = on_connected,
                                   .failed = on_failed};
    assert_int_equal(dial_start(&o, &d), 0);
    assert_int_equal(loop_run(w.loop), 0);
    dial_free(d);
    return outcome();
}

static void a_black_hole_delays_the_next_address_only_briefly(void **state)
{
    (void)state;
    assert_string_equal(dial("10.0.0.2 h\n10.0.1.3 h\n10.0.2.1 h\nfd00::2 h"), "10.0.2.1");
    assert_string_equal(w.log, "10.0.0.2 fd00::2 10.0.1.3 10.0.2.1");
    assert_int_equal(w.now_ms, 500);
}

static void a_failed_dial_says_where(void **state)
{
    (void)state;
    assert_string_equal(dial("10.0.0.2 h\nfd00::2 h"),
                        "cannot connect to h at 10.0.0.2:443: the connection attempt timed out "
                        "(all 2 addresses failed)");
    assert_int_equal(w.now_ms, 10250);
    assert_string_equal(dial(""), "cannot resolve h: no such host");
    assert_int_equal(w.rc, -E_UNAVAILABLE);
    assert_string_equal(dial("127.0.0.1 h"), "refused to connect to h, a local address");
    assert_string_equal(w.log, "");
    assert_string_equal(dial("127.0.0.1 h\n10.0.0.1 h"), "10.0.0.1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_hosts_file_comes_first),
        cmocka_unit_test(search_domains_follow_ndots),
        cmocka_unit_test(a_broken_search_domain_is_passed_but_not_hidden),
        cmocka_unit_test(aliases_are_followed),
        cmocka_unit_test(the_next_server_is_tried),
        cmocka_unit_test(a_lookup_ends_without_any_response),
        cmocka_unit_test(a_black_hole_delays_the_next_address_only_briefly),
        cmocka_unit_test(a_failed_dial_says_where),
    };
    return cmocka_run_group_tests_name("resolve", tests, NULL, NULL);
}

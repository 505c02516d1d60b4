/*
 * See ntp_client.h.
 *
 *   resolve a server's name --> query an address --response--> wait for the poll interval, query
 *        ^                         | timeout, kiss code, no route
 *        |                         v
 *        +--- next server <--- next address            after the last server: back off, start over
 */
#include "lib/net/ntp_client.h"

#include <stdlib.h>

#include "lib/base/backoff.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/net/sntp.h"
#include "lib/port/crypto.h"

enum {
    RESPONSE_MS = 5000,
    MIN_BACKOFF_MS = 16000, /* RFC 4330 section 10: at least 15 s between requests */
    MAX_BACKOFF_MS = 128000,
    RATE_BLOCK_MS = 2 * 3600 * 1000,
    MIN_POLL_S = 32,
    MAX_POLL_S = 1024,
    STABLE_NS = 50 * 1000 * 1000,    /* with a smaller offset the poll interval doubles */
    MAX_SLEW_NS = 400 * 1000 * 1000, /* the kernel slews at most 0.5 s */
    MAX_BLOCKED = 8,
    DATAGRAMS_PER_TURN = 16,
};

struct ntp_client {
    struct ntp_client_options o;
    struct ntp_servers servers;
    size_t server; /* index of the current one */
    struct resolve *resolve;
    struct net_addr addrs[RESOLVE_ADDRS]; /* of the current server */
    size_t addr_count, addr;
    int fd; /* of the request in flight, or -1 */
    struct loop_fd watch;
    struct loop_timer timer;
    uint64_t nonce;
    int64_t sent_ns;
    struct backoff backoff;
    unsigned poll_s; /* 0: no sample yet */
    bool step_pending;
    int64_t step_base_ns;
    struct {
        struct net_addr addr;
        int64_t until_ms;
    } blocked[MAX_BLOCKED]; /* by kiss codes; a ring */
    size_t blocked_next;
    const char *why; /* of the last failure */
};

static void cancel(struct ntp_client *c)
{
    loop_timer_cancel(c->o.loop, &c->timer);
    resolve_cancel(c->resolve);
    c->resolve = NULL;
    if (c->fd < 0)
        return;
    loop_fd_remove(c->o.loop, &c->watch);
    c->o.net.ops->close(c->o.net.ctx, c->fd);
    c->fd = -1;
}

static void back_off(struct ntp_client *c)
{
    char text[NTP_SERVER_NAME + 64];
    str_shorten_format(text, sizeof text, "%s: %s", c->servers.names[c->server], c->why);
    c->server = 0;
    loop_timer_set(c->o.loop, &c->timer,
                   backoff_next_exact(&c->backoff, MIN_BACKOFF_MS, MAX_BACKOFF_MS));
    c->o.failed(c->o.ctx, text);
}

static void try_next(struct ntp_client *c, const char *why)
{
    cancel(c);
    c->why = why;
    loop_timer_set(c->o.loop, &c->timer, 0);
    if (++c->addr < c->addr_count)
        return;
    c->addr = c->addr_count = 0;
    if (c->server + 1 < c->servers.count)
        c->server++;
    else
        back_off(c);
}

static bool is_blocked(const struct ntp_client *c, const struct net_addr *addr)
{
    for (size_t i = 0; i < MAX_BLOCKED; i++)
        if (c->blocked[i].until_ms > loop_now_ms(c->o.loop) &&
            net_addr_same_ip(&c->blocked[i].addr, addr))
            return true;
    return false;
}

static const char refused[] = "the server refuses requests";

static void block(struct ntp_client *c, int64_t until_ms)
{
    size_t i = c->blocked_next++ % MAX_BLOCKED;
    c->blocked[i].addr = c->addrs[c->addr];
    c->blocked[i].until_ms = until_ms;
    try_next(c, refused);
}

static void query(struct ntp_client *c)
{
    const struct net net = c->o.net;
    const struct net_addr *to = &c->addrs[c->addr], any = {.family = to->family};
    unsigned char message[SNTP_BYTES];
    if (is_blocked(c, to)) {
        try_next(c, refused);
        return;
    }
    crypto_random(&c->nonce, sizeof c->nonce);
    sntp_request(c->nonce, message);
    if (net.ops->udp_open(net.ctx, &any, &c->fd) < 0 ||
        loop_fd_add(c->o.loop, &c->watch, c->fd, POLL_IN) < 0) {
        try_next(c, "cannot open a socket");
        return;
    }
    c->sent_ns = c->o.monotonic_ns();
    if (net.ops->send_to(net.ctx, c->fd, message, sizeof message, to) < 0)
        try_next(c, "no route to the server");
    else
        loop_timer_set(c->o.loop, &c->timer, RESPONSE_MS);
}

static void resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct ntp_client *c = ctx;
    c->resolve = NULL;
    if (rc < 0 || !count) {
        try_next(c, rc == -E_NOT_FOUND ? "no such host" : "DNS lookup failed");
        return;
    }
    c->addr_count = count < RESOLVE_ADDRS ? count : RESOLVE_ADDRS;
    memcpy(c->addrs, addrs, c->addr_count * sizeof *addrs);
    query(c);
}

static void resolve_server(struct ntp_client *c)
{
    struct resolve_options o = {.loop = c->o.loop,
                                .net = c->o.net,
                                .resolver_count = c->servers.resolver_count,
                                .done = resolved,
                                .ctx = c};
    memcpy(o.resolvers, c->servers.resolvers, sizeof o.resolvers);
    if (resolve_start(&o, c->servers.names[c->server], SNTP_PORT, &c->resolve) < 0)
        try_next(c, o.resolver_count ? "DNS lookup failed" : "no DNS server is known");
}

static void on_timer(void *ctx)
{
    struct ntp_client *c = ctx;
    if (c->fd >= 0)
        try_next(c, "no response");
    else if (c->addr_count)
        query(c);
    else
        resolve_server(c);
}

static unsigned next_poll_s(unsigned poll_s, int64_t offset_ns)
{
    if (!poll_s || llabs(offset_ns) > STABLE_NS)
        return MIN_POLL_S;
    return poll_s < MAX_POLL_S ? 2 * poll_s : MAX_POLL_S;
}

static void measured(struct ntp_client *c, const struct sntp_response *r, int64_t received_ns)
{
    struct ntp_sample s = {.base_ns = r->time_ns - received_ns, .error_ns = r->error_ns};
    int64_t offset_ns = s.base_ns + c->o.monotonic_ns() - loop_realtime_ns(c->o.loop);
    s.step = llabs(offset_ns) > MAX_SLEW_NS + s.error_ns;
    bool confirmed =
        c->step_pending && llabs(s.base_ns - c->step_base_ns) < MAX_SLEW_NS + s.error_ns;
    cancel(c);
    backoff_reset(&c->backoff);
    c->step_pending = s.step && c->poll_s && !confirmed;
    c->step_base_ns = s.base_ns;
    if (c->step_pending) {
        loop_timer_set(c->o.loop, &c->timer, MIN_BACKOFF_MS);
        return;
    }
    if (!c->poll_s)
        log_info("time server %s responds", c->servers.names[c->server]);
    s.poll_s = c->poll_s = next_poll_s(c->poll_s, offset_ns);
    loop_timer_set(c->o.loop, &c->timer, (int64_t)c->poll_s * 1000);
    s.server = c->servers.names[c->server];
    c->o.sample(c->o.ctx, &s);
}

static void readable(void *ctx, unsigned events)
{
    struct ntp_client *c = ctx;
    (void)events;
    for (int i = 0; i < DATAGRAMS_PER_TURN && c->fd >= 0; i++) {
        unsigned char message[512];
        struct sntp_response r;
        struct net_addr from;
        ssize_t n = c->o.net.ops->recv_from(c->o.net.ctx, c->fd, message, sizeof message, &from);
        int64_t now_ns = c->o.monotonic_ns();
        if (n < 0)
            return;
        if (from.port != SNTP_PORT || !net_addr_same_ip(&from, &c->addrs[c->addr]) ||
            sntp_parse(str_make(message, (size_t)n), c->nonce, now_ns - c->sent_ns, &r) < 0)
            continue;
        if (r.status == SNTP_OK)
            measured(c, &r, now_ns);
        else if (r.status == SNTP_UNSYNCHRONIZED)
            try_next(c, "the server is not synchronized");
        else
            block(c, r.status == SNTP_DENY ? INT64_MAX : loop_now_ms(c->o.loop) + RATE_BLOCK_MS);
    }
}

static void restart(struct ntp_client *c)
{
    cancel(c);
    c->server = c->addr = c->addr_count = 0;
    backoff_reset(&c->backoff);
    if (c->servers.count)
        loop_timer_set(c->o.loop, &c->timer, 0);
}

static bool same_names(const struct ntp_servers *a, const struct ntp_servers *b)
{
    for (size_t i = 0; i < a->count && i < b->count; i++)
        if (!cstr_eq(a->names[i], b->names[i]))
            return false;
    return a->count == b->count;
}

void ntp_client_set_servers(struct ntp_client *c, const struct ntp_servers *servers)
{
    bool same = same_names(&c->servers, servers);
    c->servers = *servers;
    if (!same)
        restart(c);
}

void ntp_client_retry(struct ntp_client *c)
{
    if (c->backoff.failures)
        restart(c);
}

int ntp_client_new(const struct ntp_client_options *o, struct ntp_client **ret_client)
{
    struct ntp_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->o = *o;
    c->fd = -1;
    loop_fd_init(&c->watch, readable, c);
    loop_timer_init(&c->timer, on_timer, c);
    *ret_client = c;
    return 0;
}

void ntp_client_free(struct ntp_client *c)
{
    if (!c)
        return;
    cancel(c);
    mem_free(c);
}

/*
 *   DUE --timer--> SENT --answer--> done
 *    ^--------------/ silence, failure: the next server;  truncated: the same one over TCP
 * See upstream.h.
 */
#include "dns/upstream.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/log.h"
#include "port/crypto.h"

enum {
    MAX_EXCHANGES = 512,
    TRY_MS = 1500,
    ALL_TRIES_MS = 3 * TRY_MS,
    TRIES = UPSTREAM_SERVERS,
    STREAM_SILENT_MS = 2 * TRY_MS,
    STREAM_IDLE_MS = 30 * 1000,
    PROBE_APART_MS = 60 * 1000,
    READS_A_TURN = 8,
};

struct server {
    struct upstream *upstream;
    struct net_addr addr;
    struct conn *conn; /* NULL: none at present */
    struct buf in;
    bool proven, awaited; /* the connection has answered; it is to answer */
    bool told;            /* that it fails */
    char probe[DNS_NAME_TEXT];
    int64_t probe_until_ms;
    bool loops; /* until then */
};

struct upstream {
    struct upstream_options o;
    struct server servers[UPSTREAM_SERVERS];
    size_t server_count, best;
    struct list exchanges;
    size_t exchange_count;
};

struct exchange {
    struct list link;
    struct upstream *upstream;
    upstream_fn *done; /* NULL: a probe */
    void *ctx;
    struct buf query;
    struct server *sent_to; /* NULL: DUE */
    size_t turn;            /* which server, modulo their count */
    unsigned tries_left;
    bool stream;
    int64_t until_ms;
    struct loop_fd fd;
    struct loop_timer timer;
};

static void on_timer(void *ctx);
static void on_datagram(void *ctx, unsigned events);

static struct exchange *exchange_new(struct upstream *u, const struct dns_query *q)
{
    struct exchange *e = mem_alloc(sizeof *e);
    if (!e)
        return NULL;
    *e = (struct exchange){.upstream = u,
                           .turn = u->best,
                           .tries_left = TRIES,
                           .stream = u->o.tls,
                           .until_ms = loop_now_ms(u->o.loop) + ALL_TRIES_MS};
    buf_init(&e->query, DNS_UDP_PLAIN);
    message_write_query(&e->query, q);
    loop_fd_init(&e->fd, on_datagram, e);
    loop_timer_init(&e->timer, on_timer, e);
    loop_timer_set(u->o.loop, &e->timer, 0);
    list_push_back(&u->exchanges, &e->link);
    u->exchange_count++;
    return e;
}

static void close_socket(struct exchange *e)
{
    const struct upstream_options *o = &e->upstream->o;
    const int fd = e->fd.fd;
    loop_fd_remove(o->loop, &e->fd);
    if (fd >= 0)
        o->net.ops->close(o->net.ctx, fd);
}

static void exchange_free(struct exchange *e)
{
    close_socket(e);
    loop_timer_cancel(e->upstream->o.loop, &e->timer);
    list_remove(&e->link);
    e->upstream->exchange_count--;
    buf_done(&e->query);
    mem_free(e);
}

static void finish(struct exchange *e, struct str answer)
{
    if (e->done)
        e->done(e->ctx, answer);
    exchange_free(e);
}

static void try_again(struct exchange *e)
{
    close_socket(e);
    e->sent_to = NULL;
    loop_timer_set(e->upstream->o.loop, &e->timer, 0);
}

static void try_next(struct exchange *e)
{
    e->turn++;
    e->tries_left--;
    try_again(e);
}

/* ---- answers ---- */

static void on_response(struct exchange *e, struct str answer)
{
    struct upstream *u = e->upstream;
    struct dns_reader r;
    struct dns_entry entry;
    int rc = dns_reader_open(answer, &r);
    const unsigned flags = rc < 0 ? 0 : r.flags, rcode = flags & 15;
    const bool failed = rcode == DNS_SERVFAIL || rcode == DNS_REFUSED;
    for (rc = rc < 0 ? rc : 1; rc > 0;)
        rc = dns_reader_next(&r, &entry);
    if (flags & DNS_TRUNCATED && !e->stream) {
        e->stream = true;
        try_again(e);
    } else if (rc < 0 || (failed && TRIES - e->tries_left + 1 < u->server_count)) {
        try_next(e);
    } else {
        if (!failed)
            u->best = (size_t)(e->sent_to - u->servers);
        finish(e, answer);
    }
}

static void on_datagram(void *ctx, unsigned events)
{
    struct exchange *e = ctx;
    const struct net *net = &e->upstream->o.net;
    const struct net_addr *asked = &e->sent_to->addr;
    char bytes[LIMIT_DNS_MESSAGE];
    struct net_addr from;
    (void)events;
    for (int i = 0; i < READS_A_TURN; i++) { /* a forged answer must not shut the real one out */
        const ssize_t n = net->ops->recv_from(net->ctx, e->fd.fd, bytes, sizeof bytes, &from);
        if (n < 0)
            return;
        const struct str answer = str_make(bytes, (size_t)n);
        if (net_addr_same_ip(&from, asked) && from.port == asked->port &&
            dns_answers(answer, buf_str(&e->query))) {
            on_response(e, answer);
            return;
        }
    }
}

/* ---- a server's connection ---- */

/* A server may close one that has been of use at any time: that counts as no failure. */
static void disconnect(struct server *s)
{
    struct exchange *e;
    LIST_EACH(e, &s->upstream->exchanges, link)
    if (e->stream && e->sent_to == s)
        (s->proven ? try_again : try_next)(e);
    conn_free(s->conn);
    buf_done(&s->in);
    s->conn = NULL;
    s->proven = s->awaited = false;
}

static void stream_closed(void *ctx, int rc, const char *message)
{
    struct server *s = ctx;
    char text[NET_ADDR_TEXT];
    if (!s->proven && !s->told)
        log_warn("name server %s: %s", net_addr_format(&s->addr, true, text),
                 rc ? message : "closed without a response");
    s->told = !s->proven;
    disconnect(s);
}

static void stream_opened(void *ctx)
{
    conn_deadline(((struct server *)ctx)->conn, STREAM_SILENT_MS);
}

static struct exchange *exchange_of(struct server *s, struct str answer)
{
    struct exchange *e;
    LIST_EACH(e, &s->upstream->exchanges, link)
    if (e->stream && e->sent_to == s && dns_answers(answer, buf_str(&e->query)))
        return e;
    return NULL;
}

static void stream_data(void *ctx, struct str bytes)
{
    struct server *s = ctx;
    buf_append_str(&s->in, bytes);
    struct str rest = buf_str(&s->in), answer;
    while (message_unframe(&rest, &answer)) {
        struct exchange *e = exchange_of(s, answer);
        if (!e)
            continue;
        s->proven = true;
        s->awaited = false;
        conn_deadline(s->conn, STREAM_IDLE_MS);
        on_response(e, answer);
    }
    buf_consume(&s->in, buf_len(&s->in) - rest.n);
    if (s->in.failed)
        disconnect(s);
}

/* ---- asking ---- */

static int send_stream(struct exchange *e, struct server *s)
{
    static const struct conn_handlers handlers = {stream_opened, stream_data, NULL, stream_closed};
    const struct upstream_options *u = &e->upstream->o;
    const struct conn_options o = {.loop = u->loop,
                                   .net = u->net,
                                   .tls = u->tls,
                                   .server_name = u->tls_name,
                                   .handshake_ms = ALL_TRIES_MS,
                                   .handlers = &handlers,
                                   .ctx = s};
    if (!s->conn) {
        buf_init(&s->in, 2 * MESSAGE_MOST);
        const int rc = conn_connect(&o, &s->addr, &s->conn);
        if (rc < 0)
            return rc;
    }
    if (!s->awaited)
        conn_deadline(s->conn, STREAM_SILENT_MS);
    s->awaited = true;
    return message_send(s->conn, buf_str(&e->query));
}

static int send_datagram(struct exchange *e, struct server *s)
{
    const struct net *net = &e->upstream->o.net;
    const struct net_addr any = {.family = s->addr.family};
    int fd, rc = net->ops->udp_open(net->ctx, &any, &fd);
    if (rc == 0 && (rc = loop_fd_add(e->upstream->o.loop, &e->fd, fd, POLL_IN)) < 0)
        net->ops->close(net->ctx, fd);
    return rc < 0
               ? rc
               : (int)net->ops->send_to(net->ctx, fd, e->query.data, buf_len(&e->query), &s->addr);
}

static void probe(struct server *s)
{
    struct upstream *u = s->upstream;
    struct dns_query q = {.type = DNS_TXT, .recursion_desired = true};
    uint64_t random;
    if (loop_now_ms(u->o.loop) < s->probe_until_ms)
        return;
    crypto_random(&random, sizeof random);
    snprintf(q.name, sizeof q.name, "%016" PRIx64 ".%s", random,
             *u->o.domain ? u->o.domain : "loop");
    memcpy(s->probe, q.name, sizeof q.name);
    s->probe_until_ms = loop_now_ms(u->o.loop) + PROBE_APART_MS;
    s->loops = false;
    struct exchange *e = exchange_new(u, &q);
    if (e) {
        e->turn = (size_t)(s - u->servers);
        e->tries_left = 1;
    }
}

static void on_timer(void *ctx)
{
    struct exchange *e = ctx;
    struct upstream *u = e->upstream;
    const int64_t now_ms = loop_now_ms(u->o.loop), left_ms = e->until_ms - now_ms;
    if (e->sent_to) {
        if (e->sent_to == &u->servers[u->best] && u->server_count)
            u->best = (u->best + 1) % u->server_count;
        probe(e->sent_to);
        try_next(e);
        return;
    }
    if (!e->tries_left || left_ms <= 0 || !u->server_count || e->query.failed) {
        finish(e, (struct str){0});
        return;
    }
    struct server *s = e->sent_to = &u->servers[e->turn % u->server_count];
    crypto_random(e->query.data, 2); /* the id */
    if ((s->loops && now_ms < s->probe_until_ms) ||
        (e->stream ? send_stream : send_datagram)(e, s) < 0)
        try_next(e);
    else
        loop_timer_set(u->o.loop, &e->timer, left_ms < TRY_MS ? left_ms : TRY_MS);
}

int upstream_ask(struct upstream *u, const struct dns_query *q, upstream_fn *done, void *ctx)
{
    char text[NET_ADDR_TEXT];
    for (struct server *s = u->servers; s < u->servers + u->server_count; s++) {
        if (!s->probe[0] || !cstr_eq(s->probe, q->name))
            continue;
        if (!s->loops)
            log_err("forwarding loop: DNS server %s sends queries back to this node and is "
                    "skipped: set another one in "
                    "dns.forward",
                    net_addr_format(&s->addr, true, text));
        s->loops = true;
        return -E_UNAVAILABLE;
    }
    if (u->exchange_count >= MAX_EXCHANGES)
        return -E_TOO_MANY;
    struct exchange *e = exchange_new(u, q);
    if (!e)
        return -E_NOMEM;
    e->done = done;
    e->ctx = ctx;
    return 0;
}

/* ---- life ---- */

void upstream_set_servers(struct upstream *u, const struct net_addr *servers, size_t count)
{
    for (size_t i = 0; i < u->server_count; i++)
        disconnect(&u->servers[i]);
    u->best = 0;
    u->server_count = count < UPSTREAM_SERVERS ? count : UPSTREAM_SERVERS;
    for (size_t i = 0; i < u->server_count; i++) {
        u->servers[i] = (struct server){.upstream = u, .addr = servers[i]};
        if (!servers[i].port)
            u->servers[i].addr.port = u->o.tls ? 853 : 53;
    }
}

int upstream_new(const struct upstream_options *o, struct upstream **ret_upstream)
{
    struct upstream *u = mem_zalloc(sizeof *u);
    if (!u)
        return -E_NOMEM;
    u->o = *o;
    list_init(&u->exchanges);
    *ret_upstream = u;
    return 0;
}

void upstream_free(struct upstream *u)
{
    if (!u)
        return;
    while (!list_empty(&u->exchanges))
        exchange_free(LIST_FIRST(&u->exchanges, struct exchange, link));
    upstream_set_servers(u, NULL, 0);
    mem_free(u);
}

/*
 *   DUE --timer--> SENT --response of any server that was asked--> done
 *    ^--------------/ silence, failure: the next server;  truncated: the same one over TCP
 * See upstream.h.
 */
#include "node/dns/upstream.h"

#include <inttypes.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"

enum {
    MAX_EXCHANGES = 512,
    TRY_MS = 1500,
    BRIEF_TRY_MS = 100,
    LIFETIME_MS = 2 * UPSTREAM_CLIENT_MS,
    TRIES = LIFETIME_MS / TRY_MS + UPSTREAM_SERVERS,
    STREAM_SILENT_MS = 2 * TRY_MS,
    STREAM_IDLE_MS = 30 * 1000,
    PROBE_APART_MS = 5 * 1000,
    LOOP_SKIP_MS = 60 * 1000,
    READS_A_TURN = 8,
};

struct connection {
    struct server *server;
    struct conn *conn; /* NULL: closed */
    struct buf in;
    bool proven, awaited; /* it has carried a response; one is outstanding */
    int64_t awaited_since_ms;
};

struct server {
    struct upstream *upstream;
    struct net_addr addr;
    /* A silent connection may be dead or only slow: it is replaced, but still read. */
    struct connection connections[2];
    bool current; /* index of the one that takes queries */
    bool told;    /* that it fails */
    char probe[DNS_NAME_TEXT];
    int64_t probe_until_ms;
    bool loops; /* until then */
};

struct upstream {
    struct upstream_options o;
    struct server servers[UPSTREAM_SERVERS];
    size_t server_count;
    unsigned silent;       /* the servers that have not responded since a timeout, by bit_of */
    struct list exchanges; /* the oldest first */
    struct dns_pool pool;
};

struct udp_socket {
    struct exchange *exchange;
    struct loop_fd fd;
};

struct exchange {
    struct list link;
    struct upstream *upstream;
    struct dns_slot slot; /* a probe has none */
    upstream_fn *done;    /* NULL: a probe */
    void *ctx;
    struct buf query;
    struct server *sent_to; /* last; NULL: DUE */
    size_t turn;            /* which server, modulo their count */
    unsigned asked, failed; /* sets of servers, by bit_of */
    unsigned tries_left;
    bool stream;
    bool brief; /* the wait for `sent_to` */
    int64_t until_ms;
    struct udp_socket sockets[2]; /* IPv4, IPv6 */
    struct loop_timer timer;
};

static void on_timer(void *ctx);
static void on_datagram(void *ctx, unsigned events);

static unsigned bit_of(const struct server *s)
{
    return 1u << (s - s->upstream->servers);
}

static bool all_failed(const struct exchange *e)
{
    return e->failed == (1u << e->upstream->server_count) - 1;
}

static struct exchange *exchange_new(struct upstream *u, const struct dns_query *q)
{
    struct exchange *e = mem_alloc(sizeof *e);
    if (!e)
        return NULL;
    *e = (struct exchange){.upstream = u,
                           .tries_left = TRIES,
                           .stream = u->o.tls,
                           .until_ms = loop_now_ms(u->o.loop) + LIFETIME_MS};
    buf_init(&e->query, DNS_UDP_PLAIN);
    message_write_query(&e->query, q);
    if (!e->query.failed)
        crypto_random(e->query.data, 2); /* the id */
    for (size_t i = 0; i < 2; i++) {
        e->sockets[i].exchange = e;
        loop_fd_init(&e->sockets[i].fd, on_datagram, &e->sockets[i]);
    }
    loop_timer_init(&e->timer, on_timer, e);
    loop_timer_set(u->o.loop, &e->timer, 0);
    list_push_back(&u->exchanges, &e->link);
    return e;
}

static void close_sockets(struct exchange *e)
{
    const struct upstream_options *o = &e->upstream->o;
    for (size_t i = 0; i < 2; i++) {
        const int fd = e->sockets[i].fd.fd;
        loop_fd_remove(o->loop, &e->sockets[i].fd);
        if (fd >= 0)
            o->net.ops->close(o->net.ctx, fd);
    }
}

static void exchange_free(struct exchange *e)
{
    close_sockets(e);
    loop_timer_cancel(e->upstream->o.loop, &e->timer);
    list_remove(&e->link);
    dns_slot_release(&e->slot);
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
    e->sent_to = NULL;
    loop_timer_set(e->upstream->o.loop, &e->timer, 0);
}

static void try_next(struct exchange *e)
{
    e->turn++;
    e->tries_left--;
    try_again(e);
}

/* The server is not asked again. */
static void give_up_on(struct exchange *e, const struct server *s)
{
    e->failed |= bit_of(s);
    if (e->sent_to == s)
        try_next(e);
}

/* ---- answers ---- */

static void on_response(struct exchange *e, struct server *s, struct str answer)
{
    struct upstream *u = e->upstream;
    struct dns_reader r;
    struct dns_entry entry;
    int rc = dns_reader_open(answer, &r);
    const unsigned flags = rc < 0 ? 0 : r.flags, rcode = flags & 15;
    for (rc = rc < 0 ? rc : 1; rc > 0;)
        rc = dns_reader_next(&r, &entry);
    if (flags & DNS_TRUNCATED && !e->stream) {
        close_sockets(e);
        e->stream = true;
        e->turn = (size_t)(s - u->servers);
        try_again(e);
    } else if (rc < 0) {
        if (e->sent_to == s)
            try_next(e);
    } else if (rcode == DNS_SERVFAIL || rcode == DNS_REFUSED) {
        give_up_on(e, s);
        if (all_failed(e))
            finish(e, answer);
    } else {
        finish(e, answer);
    }
}

static struct server *asked_server(const struct exchange *e, const struct net_addr *addr)
{
    struct upstream *u = e->upstream;
    for (struct server *s = u->servers; s < u->servers + u->server_count; s++)
        if (e->asked & ~e->failed & bit_of(s) && net_addr_same_ip(addr, &s->addr) &&
            addr->port == s->addr.port)
            return s;
    return NULL;
}

static void on_datagram(void *ctx, unsigned events)
{
    const struct udp_socket *socket = ctx;
    struct exchange *e = socket->exchange;
    const struct net *net = &e->upstream->o.net;
    char bytes[LIMIT_DNS_MESSAGE];
    struct net_addr from;
    (void)events;
    for (int i = 0; i < READS_A_TURN; i++) { /* a forged answer must not shut the real one out */
        const ssize_t n = net->ops->recv_from(net->ctx, socket->fd.fd, bytes, sizeof bytes, &from);
        if (n < 0)
            return;
        const struct str answer = str_make(bytes, (size_t)n);
        struct server *s = asked_server(e, &from);
        if (s && dns_answers(answer, buf_str(&e->query))) {
            e->upstream->silent &= ~bit_of(s);
            on_response(e, s, answer);
            return;
        }
    }
}

/* ---- a server's connections ---- */

static void connection_close(struct connection *c)
{
    conn_free(c->conn);
    buf_done(&c->in);
    *c = (struct connection){0};
}

/* A server may close one that has been of use at any time: that counts as no failure. */
static void disconnect(struct connection *c)
{
    struct server *s = c->server;
    struct exchange *e;
    LIST_EACH (e, &s->upstream->exchanges, link) {
        if (!e->stream || e->sent_to != s || c != &s->connections[s->current])
            continue;
        if (c->proven)
            try_again(e);
        else
            give_up_on(e, s);
    }
    connection_close(c);
}

static void stream_closed(void *ctx, int rc, const char *message)
{
    struct connection *c = ctx;
    struct server *s = c->server;
    char text[NET_ADDR_TEXT];
    if (c == &s->connections[s->current]) {
        if (!c->proven && !s->told)
            log_warn("name server %s: %s", net_addr_format(&s->addr, true, text),
                     rc ? message : "closed without a response");
        s->told = !c->proven;
    }
    disconnect(c);
}

static void stream_opened(void *ctx)
{
    conn_deadline(((struct connection *)ctx)->conn, LIFETIME_MS);
}

static struct exchange *exchange_of(struct server *s, struct str answer)
{
    struct exchange *e;
    LIST_EACH (e, &s->upstream->exchanges, link)
        if (e->stream && e->asked & bit_of(s) && dns_answers(answer, buf_str(&e->query)))
            return e;
    return NULL;
}

static void stream_data(void *ctx, struct str bytes)
{
    struct connection *c = ctx;
    buf_append_str(&c->in, bytes);
    struct str rest = buf_str(&c->in), answer;
    while (message_unframe(&rest, &answer)) {
        struct exchange *e = exchange_of(c->server, answer);
        c->awaited = false;
        c->server->upstream->silent &= ~bit_of(c->server);
        conn_deadline(c->conn, STREAM_IDLE_MS);
        if (!e)
            continue;
        c->proven = true;
        on_response(e, c->server, answer);
    }
    buf_consume(&c->in, buf_len(&c->in) - rest.n);
    if (c->in.failed)
        disconnect(c);
}

/* ---- asking ---- */

static int send_stream(struct exchange *e, struct server *s)
{
    static const struct conn_handlers handlers = {stream_opened, stream_data, NULL, stream_closed};
    const struct upstream_options *u = &e->upstream->o;
    const int64_t now_ms = loop_now_ms(u->loop);
    struct connection *c = &s->connections[s->current];
    if (c->awaited && now_ms - c->awaited_since_ms >= STREAM_SILENT_MS &&
        !s->connections[!s->current].awaited) {
        s->current = !s->current;
        c = &s->connections[s->current];
        connection_close(c);
    }
    if (!c->conn) {
        const struct conn_options o = {.loop = u->loop,
                                       .net = u->net,
                                       .tls = u->tls,
                                       .server_name = u->tls_name,
                                       .handshake_ms = UPSTREAM_CLIENT_MS,
                                       .handlers = &handlers,
                                       .ctx = c};
        c->server = s;
        buf_init(&c->in, 2 * MESSAGE_MOST);
        const int rc = conn_connect(&o, &s->addr, &c->conn);
        if (rc < 0)
            return rc;
    }
    if (!c->awaited) {
        conn_deadline(c->conn, LIFETIME_MS);
        c->awaited = true;
        c->awaited_since_ms = now_ms;
    }
    return message_send(c->conn, buf_str(&e->query));
}

static int send_datagram(struct exchange *e, struct server *s)
{
    const struct net *net = &e->upstream->o.net;
    const struct net_addr any = {.family = s->addr.family};
    struct loop_fd *socket = &e->sockets[s->addr.family == 6].fd;
    int fd = socket->fd, rc = 0;
    if (fd < 0 && (rc = net->ops->udp_open(net->ctx, &any, &fd)) == 0 &&
        (rc = loop_fd_add(e->upstream->o.loop, socket, fd, POLL_IN)) < 0)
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
    STR_MUST_FORMAT(q.name, sizeof q.name, "%016" PRIx64 ".%s", random,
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
        if (e->done && !e->brief)
            u->silent |= bit_of(e->sent_to);
        probe(e->sent_to);
        try_next(e);
        return;
    }
    if (!e->tries_left || left_ms <= 0 || all_failed(e) || e->query.failed) {
        finish(e, (struct str){0});
        return;
    }
    while (e->failed & bit_of(&u->servers[e->turn % u->server_count]))
        e->turn++;
    struct server *s = e->sent_to = &u->servers[e->turn % u->server_count];
    const unsigned responsive = ((1u << u->server_count) - 1) & ~u->silent;
    e->brief = e->done && u->silent & bit_of(s) && responsive & ~e->asked;
    const int64_t try_ms = e->brief ? BRIEF_TRY_MS : TRY_MS;
    e->asked |= bit_of(s);
    if ((s->loops && now_ms < s->probe_until_ms) ||
        (e->stream ? send_stream : send_datagram)(e, s) < 0)
        give_up_on(e, s);
    else
        loop_timer_set(u->o.loop, &e->timer, left_ms < try_ms ? left_ms : try_ms);
}

/* A new query matters more than one whose first client has given up. */
static bool is_abandoned(const struct dns_slot *slot)
{
    const struct exchange *e = LIST_OF(slot, struct exchange, slot);
    return e->until_ms - loop_now_ms(e->upstream->o.loop) <= LIFETIME_MS - UPSTREAM_CLIENT_MS;
}

static void revoked(void *exchange)
{
    finish(exchange, (struct str){0});
}

int upstream_ask(struct upstream *u, const struct dns_query *q, const struct net_addr *client,
                 upstream_fn *done, void *ctx)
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
        s->probe_until_ms = loop_now_ms(u->o.loop) + LOOP_SKIP_MS;
        return -E_UNAVAILABLE;
    }
    struct exchange *e = exchange_new(u, q);
    if (!e)
        return -E_NOMEM;
    e->done = done;
    e->ctx = ctx;
    pool_slot_init(&e->slot.slot, revoked, e);
    const int rc = dns_pool_take(&u->pool, client, is_abandoned, &e->slot);
    if (rc < 0)
        exchange_free(e);
    return rc;
}

/* ---- life ---- */

void upstream_set_servers(struct upstream *u, const struct net_addr *servers, size_t count)
{
    struct exchange *e;
    for (size_t i = 0; i < u->server_count; i++) {
        connection_close(&u->servers[i].connections[0]);
        connection_close(&u->servers[i].connections[1]);
    }
    LIST_EACH (e, &u->exchanges, link) {
        e->turn = e->asked = e->failed = 0;
        try_again(e);
    }
    u->silent = 0;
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
    static const struct client_pool_type type = {"forwarded DNS queries",
                                                 "look up fewer names whose servers do not respond",
                                                 MAX_EXCHANGES, pool_slot_evict};
    dns_pool_init(&u->pool, o->holders, &type);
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

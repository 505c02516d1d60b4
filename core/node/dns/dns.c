/*
 * The DNS server's sockets: batched UDP, and TCP with pipelined queries. The sockets outlive this
 * process, so queries that arrive during a restart wait in them until the zone has synced. See
 * dns.h.
 */
#include "node/dns/dns.h"

#include "kube/client/offline.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/dns_socket.h"
#include "lib/port/sockets.h"
#include "node/dns/clients.h"
#include "node/dns/resolver.h"

enum { MAX_STREAMS = 128, STREAM_IDLE_MS = 10 * 1000, SYNC_PATIENCE_MS = 3000 };
enum { BIND_RETRY_MS = 5000, BACKLOG = 128, REFUSAL_LOG_MS = 10 * 60 * 1000 };
enum { QUERY_BYTES = 1232 }; /* as our OPT records say */

struct dns {
    struct dns_options o;
    struct loop *loop;
    struct zone zone;
    struct forward *forward;
    struct resolver *resolver;
    struct loop_fd udp, tcp;
    struct loop_fd node_udp, node_tcp; /* at node_addr, if node_open */
    struct net_addr node_addr;
    struct loop_timer bind;
    bool node_open, bind_failed, reading;
    int64_t refusal_log_due_ms;
    struct loop_timer patience;
    struct loop_task flush;
    struct list streams;
    struct holders holders;
    struct dns_pool stream_pool;
    struct datagram out[SOCKETS_BATCH];
    size_t out_count, out_size;
    char out_bytes[2 * LIMIT_DNS_MESSAGE];
};

struct stream {
    struct list link;
    struct dns *dns;
    struct conn *conn;
    struct net_addr peer;
    struct dns_slot slot;
    struct buf in;
};

static bool admits_at_node(struct dns *d, const struct net_addr *peer)
{
    char text[NET_ADDR_TEXT];
    if (net_addr_same_ip(peer, &d->node_addr) || clients_include(&d->zone, peer))
        return true;
    if (loop_now_ms(d->loop) >= d->refusal_log_due_ms) {
        d->refusal_log_due_ms = loop_now_ms(d->loop) + REFUSAL_LOG_MS;
        log_warn("ignoring queries from %s, which is neither in the cluster's pod CIDR nor a "
                 "node's InternalIP",
                 net_addr_format(peer, false, text));
    }
    return false;
}

/* ---- UDP ---- */

static void flush(void *ctx)
{
    struct dns *d = ctx;
    sockets_send(d->udp.fd, d->out, d->out_count);
    d->out_count = d->out_size = 0;
}

static void send_answer(void *ctx, const struct resolver_client *to, struct str answer)
{
    struct dns *d = ctx;
    struct stream *s = to->stream;
    if (s) { /* who does not read his answers gets no more */
        if (conn_unsent(s->conn) > CONN_HIGH || message_send(s->conn, answer) < 0)
            conn_finish(s->conn);
        return;
    }
    if (to->at_node) {
        if (d->node_open)
            (void)!d->o.net.ops->send_to(d->o.net.ctx, d->node_udp.fd, answer.p, answer.n,
                                         &to->addr);
        return;
    }
    if (d->out_count == SOCKETS_BATCH || d->out_size + answer.n > sizeof d->out_bytes)
        flush(d);
    char *copy = memcpy(d->out_bytes + d->out_size, answer.p, answer.n);
    d->out[d->out_count++] = (struct datagram){copy, answer.n, to->addr};
    d->out_size += answer.n;
    loop_defer(d->loop, &d->flush);
}

static void receive(struct dns *d, bool at_node)
{
    NOT_ZEROED char bytes[SOCKETS_BATCH][QUERY_BYTES];
    struct datagram in[SOCKETS_BATCH];
    for (size_t i = 0; i < SOCKETS_BATCH; i++)
        in[i].bytes = bytes[i];
    const size_t count = sockets_receive(at_node ? d->node_udp.fd : d->udp.fd, in, QUERY_BYTES);
    for (size_t i = 0; i < count; i++)
        if (!at_node || admits_at_node(d, &in[i].peer))
            resolver_ask(d->resolver,
                         &(struct resolver_client){.addr = in[i].peer, .at_node = at_node},
                         str_make(in[i].bytes, in[i].size));
}

static void on_udp(void *ctx, unsigned events)
{
    (void)events;
    receive(ctx, false);
}

static void on_node_udp(void *ctx, unsigned events)
{
    (void)events;
    receive(ctx, true);
}

/* ---- TCP ---- */

static void stream_free(void *stream)
{
    struct stream *s = stream;
    resolver_forget(s->dns->resolver, s);
    conn_free(s->conn);
    list_remove(&s->link);
    dns_slot_release(&s->slot);
    buf_done(&s->in);
    mem_free(s);
}

static void stream_closed(void *ctx, int rc, const char *message)
{
    (void)rc, (void)message;
    stream_free(ctx);
}

static void stream_data(void *ctx, struct str bytes)
{
    struct stream *s = ctx;
    buf_append_str(&s->in, bytes);
    struct str rest = buf_str(&s->in), message;
    while (conn_is_open(s->conn) && message_unframe(&rest, &message)) {
        conn_deadline(s->conn, STREAM_IDLE_MS);
        dns_slot_touch(&s->slot);
        resolver_ask(s->dns->resolver, &(struct resolver_client){.stream = s, .addr = s->peer},
                     message);
    }
    buf_consume(&s->in, buf_len(&s->in) - rest.n);
    if (s->in.failed)
        stream_free(s);
}

/* A server may close a connection at any time, and clients then retry. */
static bool is_expendable(const struct dns_slot *longest_idle)
{
    (void)longest_idle;
    return true;
}

static void accept_stream(struct dns *d, bool at_node)
{
    static const struct conn_handlers handlers = {.data = stream_data, .closed = stream_closed};
    struct net_addr peer;
    int fd;
    if (d->o.net.ops->accept(d->o.net.ctx, at_node ? d->node_tcp.fd : d->tcp.fd, &fd, &peer) < 0)
        return;
    if (at_node && !admits_at_node(d, &peer)) {
        d->o.net.ops->close(d->o.net.ctx, fd);
        return;
    }
    struct stream *s = mem_zalloc(sizeof *s);
    const struct conn_options o = {
        .loop = d->loop, .net = d->o.net, .handlers = &handlers, .ctx = s};
    if (!s || conn_adopt(&o, fd, &s->conn) < 0) {
        d->o.net.ops->close(d->o.net.ctx, fd);
        mem_free(s);
        return;
    }
    s->dns = d;
    buf_init(&s->in, MESSAGE_MOST);
    list_push_back(&d->streams, &s->link);
    s->peer = peer;
    conn_deadline(s->conn, STREAM_IDLE_MS);
    pool_slot_init(&s->slot.slot, stream_free, s);
    if (dns_pool_take(&d->stream_pool, &peer, is_expendable, &s->slot) < 0)
        stream_free(s);
}

static void on_tcp(void *ctx, unsigned events)
{
    (void)events;
    accept_stream(ctx, false);
}

static void on_node_tcp(void *ctx, unsigned events)
{
    (void)events;
    accept_stream(ctx, true);
}

/* ---- the sockets at the node's address ---- */

static void close_socket(struct dns *d, struct loop_fd *socket, int fd)
{
    loop_fd_remove(d->loop, socket);
    if (fd >= 0)
        d->o.net.ops->close(d->o.net.ctx, fd);
}

static void close_at_node(struct dns *d)
{
    loop_timer_cancel(d->loop, &d->bind);
    if (!d->node_open)
        return;
    close_socket(d, &d->node_udp, d->node_udp.fd);
    close_socket(d, &d->node_tcp, d->node_tcp.fd);
    d->node_open = false;
}

static void open_at_node(void *ctx)
{
    struct dns *d = ctx;
    const struct net net = d->o.net;
    char text[NET_ADDR_TEXT];
    int udp = -1, tcp = -1, rc;
    if (!d->reading || d->node_open || !d->node_addr.family)
        return;
    if ((rc = net.ops->udp_open(net.ctx, &d->node_addr, &udp)) < 0 ||
        (rc = net.ops->listen(net.ctx, &d->node_addr, BACKLOG, &tcp)) < 0 ||
        (rc = loop_fd_add(d->loop, &d->node_udp, udp, POLL_IN)) < 0 ||
        (rc = loop_fd_add(d->loop, &d->node_tcp, tcp, POLL_IN)) < 0) {
        close_socket(d, &d->node_udp, udp);
        close_socket(d, &d->node_tcp, tcp);
        if (!d->bind_failed)
            log_warn("cannot listen at %s, an endpoint of kube-dns: is that port free? Retrying",
                     net_addr_format(&d->node_addr, true, text));
        loop_timer_set(d->loop, &d->bind, BIND_RETRY_MS);
    }
    d->node_open = rc == 0;
    d->bind_failed = rc < 0;
}

void dns_set_node_addrs(struct dns *d, const struct net_addr *addrs, size_t count)
{
    struct net_addr first = {0};
    for (size_t i = 0; i < count && !first.family; i++)
        if (addrs[i].family == 4)
            first = addrs[i];
    if (net_addr_same_ip(&first, &d->node_addr))
        return;
    close_at_node(d);
    d->node_addr = first;
    d->node_addr.port = CLUSTER_DNS_SOCKET_PORT;
    open_at_node(d);
}

/* ---- life ---- */

static void begin_reading(void *ctx)
{
    struct dns *d = ctx;
    loop_timer_cancel(d->loop, &d->patience);
    loop_fd_set(d->loop, &d->udp, POLL_IN);
    loop_fd_set(d->loop, &d->tcp, POLL_IN);
    d->reading = true;
    open_at_node(d);
}

static void synced(void *ctx)
{
    if (zone_synced(&((struct dns *)ctx)->zone))
        begin_reading(ctx);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    resolver_zone_changed(((struct dns *)ctx)->resolver);
}

/* Few clusters add a ServiceCIDR, so they are watched only once one is in use. */
static void watch_service_cidrs(struct dns *d)
{
    static const struct cache_handlers handlers = {.changed = changed};
    struct cache_listener *listener;
    struct cache *cidrs = NULL;
    if (d->zone.service_cidrs || !zone_exceeds_cidrs(&d->zone))
        return;
    int rc = cache_new(d->o.client, "/apis/networking.k8s.io/v1/servicecidrs", NULL, NULL, &cidrs);
    if (rc < 0 || (rc = cache_listen(cidrs, &handlers, d, &listener)) < 0) {
        log_warn("cannot watch ServiceCIDRs; will retry when a Service changes: %s", err_text(rc));
        cache_free(cidrs);
        return;
    }
    d->zone.service_cidrs = cidrs;
}

static void service_changed(void *ctx, struct object *old, struct object *new)
{
    changed(ctx, old, new);
    watch_service_cidrs(ctx);
}

static int open_zone(struct dns *d)
{
    static const struct cache_handlers handlers[] = {{service_changed, synced}, {changed, synced}};
    struct client *c = d->o.client;
    struct cache_listener *listener; /* goes with its cache */
    int rc = cache_new(c, "/api/v1/services", NULL, NULL, &d->zone.services);
    if (rc == 0)
        rc = cache_new(c, "/apis/discovery.k8s.io/v1/endpointslices", NULL, NULL, &d->zone.slices);
    if (rc == 0)
        rc = cache_new_metadata(c, "/api/v1/namespaces", &d->zone.namespaces);
    if (rc == 0)
        rc = zone_init(&d->zone);
    if (rc == 0)
        rc = clients_init(&d->zone);
    struct cache *const all[] = {d->zone.services, d->zone.slices, d->zone.namespaces};
    for (size_t i = 0; i < sizeof all / sizeof all[0] && rc == 0; i++)
        if ((rc = offline_track(d->o.offline, all[i])) == 0)
            rc = cache_listen(all[i], &handlers[i > 0], d, &listener);
    return rc;
}

static void release(struct dns *d)
{
    while (!list_empty(&d->streams))
        stream_free(LIST_FIRST(&d->streams, struct stream, link));
    close_at_node(d);
    resolver_free(d->resolver);
    forward_free(d->forward);
    holders_done(&d->holders);
    loop_task_cancel(&d->flush);
    loop_timer_cancel(d->loop, &d->patience);
    loop_fd_remove(d->loop, &d->udp);
    loop_fd_remove(d->loop, &d->tcp);
    cache_free(d->zone.services);
    cache_free(d->zone.slices);
    cache_free(d->zone.namespaces);
    cache_free(d->zone.service_cidrs);
    mem_free(d);
}

void dns_set_resolvers(struct dns *d, const struct net_addr *resolvers, size_t count)
{
    forward_set_resolvers(d->forward, resolvers, count);
}

int dns_new(const struct dns_options *o, struct dns **ret_dns, struct err *err)
{
    struct dns *d = mem_zalloc(sizeof *d);
    if (!d)
        return err_set(err, E_NOMEM, "out of memory");
    d->o = *o;
    d->loop = o->client->loop;
    d->holders = (struct holders){.loop = d->loop, .notes = o->pool_notes, .pods_fd = o->pods_fd};
    static const struct client_pool_type streams = {"DNS connections", "close unused ones",
                                                    MAX_STREAMS, pool_slot_evict};
    dns_pool_init(&d->stream_pool, &d->holders, &streams);
    d->zone = (struct zone){.domain = o->domain, .self = o->self};
    memcpy(d->zone.cidrs, o->cidrs, sizeof o->cidrs);
    list_init(&d->streams);
    loop_fd_init(&d->udp, on_udp, d);
    loop_fd_init(&d->tcp, on_tcp, d);
    loop_fd_init(&d->node_udp, on_node_udp, d);
    loop_fd_init(&d->node_tcp, on_node_tcp, d);
    loop_timer_init(&d->bind, open_at_node, d);
    loop_task_init(&d->flush, flush, d);
    loop_timer_init(&d->patience, begin_reading, d);
    loop_timer_set(d->loop, &d->patience, SYNC_PATIENCE_MS);
    const struct forward_options f = {.loop = d->loop,
                                      .net = o->net,
                                      .holders = &d->holders,
                                      .self = o->self,
                                      .settings = o->settings};
    int rc = forward_new(&f, &d->forward, err);
    const struct resolver_options r = {.loop = d->loop,
                                       .zone = &d->zone,
                                       .forward = d->forward,
                                       .holders = &d->holders,
                                       .rewrites = json_get(o->settings, "rewrites"),
                                       .send = send_answer,
                                       .ctx = d};
    if (rc < 0 || (rc = resolver_new(&r, &d->resolver)) < 0 || (rc = open_zone(d)) < 0 ||
        (rc = loop_fd_add(d->loop, &d->udp, o->udp_fd, 0)) < 0 ||
        (rc = loop_fd_add(d->loop, &d->tcp, o->tcp_fd, 0)) < 0) {
        release(d);
        return err->code ? rc : err_set(err, -rc, "cluster DNS: %s", err_text(rc));
    }
    log_info("answering %s", o->domain);
    *ret_dns = d;
    return 0;
}

void dns_free(struct dns *d)
{
    if (!d)
        return;
    const struct dns_options o = d->o;
    release(d);
    o.net.ops->close(o.net.ctx, o.udp_fd);
    o.net.ops->close(o.net.ctx, o.tcp_fd);
}

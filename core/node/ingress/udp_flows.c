/*
 * Relays the datagrams of UDPRoutes. A flow is what one port of a client exchanges with a listener.
 * It has a socket of its own, and keeps its backend and endpoint for as long as the route and the
 * Service list them. Idle flows expire as in the kernel's connection tracking:
 *
 *   new --reply--> replied --another datagram of the client--> established
 */
#include "lib/base/str_buffer.h"
#include "node/ingress/ingress_int.h"

enum { DATAGRAM_BYTES = 65536, DATAGRAMS_A_TURN = 32, NODE_FLOWS = 16384 };
static const int64_t idle_ms[2] = {30 * 1000LL, 120 * 1000LL}; /* by `established` */

struct flow_key {
    uint8_t client[16], local[16];
    uint16_t client_port, port, family;
};

struct flow {
    struct list by_age, of_client; /* the latter counts towards the class's client-connections */
    struct flow_key key;
    struct pool_slot slot;
    struct share_claim unestablished;
    struct listen_socket *socket;
    struct udp_path path;
    struct route *route; /* with a reference to its set */
    const struct backend *backend;
    struct endpoint *endpoint; /* not NULL while `fd` is open */
    struct loop_fd fd;
    int64_t expires_ms;
    bool replied, established;
};

static struct ingress *ingress_of(const struct flow *f)
{
    return f->socket->listener->ingress;
}

static void disconnect(struct flow *f)
{
    struct ingress *g = ingress_of(f);
    const int fd = f->fd.fd;
    loop_fd_remove(g->loop, &f->fd);
    if (fd >= 0)
        g->env->net.ops->close(g->env->net.ctx, fd);
    endpoint_unref(f->endpoint);
    f->endpoint = NULL;
}

static void flow_free(struct flow *f)
{
    disconnect(f);
    map_remove(&ingress_of(f)->udp.flows, str_make(&f->key, sizeof f->key));
    list_remove(&f->by_age);
    list_remove(&f->of_client);
    pool_slot_release(&f->slot);
    share_release(&f->unestablished);
    route_set_unref(f->route ? f->route->set : NULL);
    mem_free(f);
}

static void expire(void *ingress)
{
    struct ingress *g = ingress;
    const int64_t now_ms = loop_now_ms(g->loop);
    struct flow *f, *next;
    for (int i = 0; i < 2; i++)
        LIST_EACH_SAFE (f, next, &g->udp.by_age[i], by_age) {
            if (f->expires_ms > now_ms)
                break;
            flow_free(f);
        }
    if (g->udp.flows.count)
        loop_timer_set(g->loop, &g->udp.expire, idle_ms[0] / CONN_SAMPLES);
}

static void touch(struct flow *f)
{
    struct ingress *g = ingress_of(f);
    f->expires_ms = loop_now_ms(g->loop) + idle_ms[f->established];
    list_remove(&f->by_age);
    list_push_back(&g->udp.by_age[f->established], &f->by_age);
    pool_slot_touch(&f->slot);
    if (f->established)
        share_release(&f->unestablished);
    if (f->unestablished.holder) {
        list_remove(&f->unestablished.link);
        list_push_back(&f->unestablished.holder->claims, &f->unestablished.link);
    }
}

static void report_loss(struct listener *l, const char *why)
{
    const struct route_set *s = map_get(&l->ingress->table.sets, str_of(l->owner_name));
    char text[256];
    if (!s || l->reported_loss)
        return;
    l->reported_loss = true;
    str_shorten_format(text, sizeof text, "datagrams of UDP port %u may be lost: %s", l->port, why);
    ingress_report(l->ingress, s, "TooManyFlows", text);
}

static void evict(void *flow)
{
    struct flow *f = flow;
    if (f->established || !f->replied)
        report_loss(f->socket->listener, "the node has reached its limit of flows. Add serving "
                                         "nodes, or set client-connections on the class");
    flow_free(f);
}

/* Within a namespace, a flood of new flows displaces only its like, unless there is no other. */
static struct pool_slot *least_needed(const struct ingress *g, const char *holder)
{
    const struct share_holder *h = map_get(&g->udp.unestablished.holders, str_of(holder));
    struct flow *f;
    if (h) {
        LIST_EACH (f, &h->claims, unestablished.link)
            if (f->slot.claim.holder)
                return &f->slot;
    }
    return pool_slot_oldest(&g->udp.slots, holder);
}

static int take_slot(struct flow *f)
{
    struct ingress *g = ingress_of(f);
    const struct holder_name name = holder_of_namespace(f->route->set->namespace);
    const char *holder = name.text;
    int rc = pool_slot_take(&g->udp.slots, holder, &f->slot);
    if (rc == -E_TOO_MANY)
        rc = pool_slot_replace(&g->udp.slots, least_needed(g, holder), holder, &f->slot);
    return rc < 0 ? rc : share_charge(&g->udp.unestablished, str_of(holder), 1, &f->unestablished);
}

static const struct backend *same_backend(const struct route *r, const struct backend *former)
{
    for (const struct backend *b = r->backends; former && b < r->backends + r->backend_count; b++)
        if (b->weight && b->service.n && str_eq(b->service, former->service) &&
            str_eq(b->port, former->port))
            return b;
    return NULL;
}

/* A flow has no end that a change could wait for, so each datagram checks it. False: it has no
 * route any more. */
static bool follow_route(struct flow *f)
{
    const struct listener *l = f->socket->listener;
    struct route_query q = {.layer = ROUTE_DATAGRAM,
                            .port = l->port,
                            .scope = isolation_scope(l, STR("")),
                            .host = STR("")};
    struct route *r = route_table_find(&l->ingress->table, &q);
    if (!r)
        return false;
    if (r != f->route) {
        const struct backend *kept = same_backend(r, f->backend);
        if (!kept)
            disconnect(f);
        f->backend = kept ? kept : route_next_backend(r);
        r->set->refs++;
        route_set_unref(f->route ? f->route->set : NULL);
        f->route = r;
    }
    if (f->endpoint && !f->endpoint->listed)
        disconnect(f);
    return true;
}

/* After an ICMP error, the next datagram goes to another endpoint. */
static void check_transfer(struct flow *f, ssize_t result)
{
    if (result >= 0 || result == -E_AGAIN)
        return;
    endpoint_mark_failed(f->endpoint);
    disconnect(f);
}

static void on_replies(void *ctx, unsigned events)
{
    struct flow *f = ctx;
    const struct net *net = &ingress_of(f)->env->net;
    NOT_ZEROED char bytes[DATAGRAM_BYTES];
    (void)events;
    if (!follow_route(f)) {
        flow_free(f);
        return;
    }
    for (int i = 0; i < DATAGRAMS_A_TURN && f->endpoint; i++) {
        const ssize_t n = net->ops->read(net->ctx, f->fd.fd, bytes, sizeof bytes);
        check_transfer(f, n);
        if (n < 0)
            return;
        udp_relay_reply(f->socket->fd.fd, str_make(bytes, (size_t)n), &f->path);
        f->replied = true;
        touch(f);
    }
}

static void connect_endpoint(struct flow *f)
{
    struct ingress *g = ingress_of(f);
    int fd = -1;
    if (!f->backend || !(f->endpoint = endpoint_pick(g, f->route, f->backend, STR(""), NULL, NULL)))
        return;
    int rc = udp_relay_connect(&f->endpoint->addr, &fd);
    if (rc == 0 && (rc = loop_fd_add(g->loop, &f->fd, fd, POLL_IN)) < 0)
        g->env->net.ops->close(g->env->net.ctx, fd);
    if (rc < 0) {
        report_loss(f->socket->listener, "no socket to an endpoint can be opened. Check the "
                                         "node's routes and net.ipv4.ip_local_port_range");
        disconnect(f);
    }
}

static struct flow *flow_new(struct listen_socket *s, const struct udp_path *path,
                             const struct flow_key *key)
{
    const struct listener *l = s->listener;
    struct ingress *g = l->ingress;
    struct conn_group *group;
    if (!listener_admits_client(l, &path->peer, &group))
        return NULL;
    struct flow *f = mem_alloc(sizeof *f);
    if (!f || map_set(&g->udp.flows, str_make(key, sizeof *key), f, NULL) < 0) {
        mem_free(f);
        return NULL;
    }
    *f = (struct flow){.key = *key, .socket = s, .path = *path};
    list_init(&f->by_age);
    list_init(&f->of_client);
    if (group)
        list_push_back(&group->members, &f->of_client);
    loop_fd_init(&f->fd, on_replies, f);
    pool_slot_init(&f->slot, evict, f);
    if (!follow_route(f) || take_slot(f) < 0) {
        flow_free(f);
        return NULL;
    }
    if (!loop_timer_armed(&g->udp.expire))
        loop_timer_set(g->loop, &g->udp.expire, idle_ms[0]);
    return f;
}

void udp_flows_forward(struct listen_socket *s, const struct udp_path *path, struct str bytes)
{
    const struct listener *l = s->listener;
    const struct net *net = &l->ingress->env->net;
    struct flow_key key = {
        .client_port = path->peer.port, .port = l->bound_port, .family = path->peer.family};
    memcpy(key.client, path->peer.ip, sizeof key.client);
    memcpy(key.local, path->local.ip, sizeof key.local);
    struct flow *f = map_get(&l->ingress->udp.flows, str_make(&key, sizeof key));
    if (!isolation_admits_datagram(l, path) || (!f && !(f = flow_new(s, path, &key))))
        return;
    if (!follow_route(f)) {
        flow_free(f);
        return;
    }
    f->established = f->replied;
    touch(f);
    if (!f->endpoint)
        connect_endpoint(f);
    if (f->endpoint)
        check_transfer(f, net->ops->write(net->ctx, f->fd.fd, bytes.p, bytes.n));
}

void udp_flows_receive(struct listen_socket *s)
{
    NOT_ZEROED char bytes[DATAGRAM_BYTES];
    struct udp_path path;
    for (int i = 0; i < DATAGRAMS_A_TURN; i++) {
        const ssize_t n = udp_relay_receive(s->fd.fd, bytes, sizeof bytes, &path);
        if (n < 0)
            return;
        udp_flows_forward(s, &path, str_make(bytes, (size_t)n));
    }
}

void udp_flows_close(const struct listener *l)
{
    struct flow *f, *next;
    for (int i = 0; l->udp && i < 2; i++)
        LIST_EACH_SAFE (f, next, &l->ingress->udp.by_age[i], by_age)
            if (f->socket->listener == l)
                flow_free(f);
}

void udp_flows_init(struct ingress *g)
{
    static const struct client_pool_type type = {"UDP flows", "be served by more nodes", NODE_FLOWS,
                                                 pool_slot_evict};
    client_pool_init(&g->udp.slots, &type, g->loop, pool_notes_reporter(&g->pool_notes));
    list_init(&g->udp.by_age[0]);
    list_init(&g->udp.by_age[1]);
    loop_timer_init(&g->udp.expire, expire, g);
}

void udp_flows_done(struct ingress *g)
{
    loop_timer_cancel(g->loop, &g->udp.expire);
    map_done(&g->udp.flows, NULL);
}

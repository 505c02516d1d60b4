/* Listening ports. A port is bound while a route set names it; if another program holds it, the
 * bind is retried once `node` has released it. */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "node/ingress/ingress_int.h"

enum { REBIND_MS = 3000, REST_MS = 100, ACCEPTS_A_TURN = 16 };

size_t listener_connections(const struct listener *l)
{
    return l->detection_count + http_server_connections(l->layers[0].server) +
           http_server_connections(l->layers[1].server);
}

bool listener_admits_client(const struct listener *l, const struct net_addr *peer,
                            struct conn_group **ret_group)
{
    /* A proxy in front of the port speaks for many clients. */
    const bool limited = l->client_connections && !ranges_contain(&l->proxy_from, peer) &&
                         !ranges_contain(&l->trusted, peer);
    struct conn_group *group =
        limited ? client_limits_admit_connection(&l->ingress->client_limits, l->bound_port, peer,
                                                 l->client_connections)
                : NULL;
    if (limited && !group)
        return false;
    *ret_group = group;
    return true;
}

static void resume_accepting(void *ctx)
{
    struct listener *l = ctx;
    for (int i = 0; i < 2; i++)
        loop_fd_set(l->ingress->loop, &l->listen_sockets[i].fd, POLL_IN);
}

static void accept_some(struct listen_socket *d)
{
    struct listener *l = d->listener;
    const struct net *net = &l->ingress->env->net;
    struct net_addr peer;
    int rc = 0, fd;
    for (int i = 0; i < ACCEPTS_A_TURN && rc == 0; i++) {
        rc = net->ops->accept(net->ctx, d->fd.fd, &fd, &peer);
        if (rc == 0 && !isolation_admits(l, fd, &peer))
            net->ops->close(net->ctx, fd);
        else if (rc == 0)
            detection_start(l, fd, &peer);
    }
    if (rc == -E_LIMIT && conn_pools_free_descriptors(&l->ingress->connections))
        return;
    if (rc < 0 && rc != -E_AGAIN) {
        loop_fd_set(l->ingress->loop, &d->fd, 0);
        loop_timer_set(l->ingress->loop, &l->rest, REST_MS);
    }
}

static void on_readable(void *ctx, unsigned events)
{
    struct listen_socket *s = ctx;
    (void)events;
    if (s->listener->udp)
        udp_flows_receive(s);
    else
        accept_some(s);
}

static void shut(struct listener *l)
{
    const struct net *net = &l->ingress->env->net;
    udp_flows_close(l);
    for (int i = 0; i < 2; i++) {
        int fd = l->listen_sockets[i].fd.fd;
        loop_fd_remove(l->ingress->loop, &l->listen_sockets[i].fd);
        if (fd >= 0)
            net->ops->close(net->ctx, fd);
    }
}

static void listener_free(struct listener *l)
{
    shut(l);
    detections_done(l);
    for (int i = 0; i < 2; i++)
        http_server_free(l->layers[i].server);
    loop_timer_cancel(l->ingress->loop, &l->rest);
    list_remove(&l->link);
    arena_done(&l->settings);
    mem_free(l);
}

static struct listener *listener_new(struct ingress *g, uint16_t port)
{
    struct http_server_options o = {.loop = g->loop,
                                    .net = g->env->net,
                                    .streams = CLIENT_STREAMS,
                                    .body_limit = {1, LINGER_MS},
                                    .head_ms = REQUEST_HEAD_MS,
                                    .any_upgrade = true,
                                    .lenient = true,
                                    .listen_fd = -1,
                                    .handlers = &exchange_handlers};
    struct listener *l = mem_zalloc(sizeof *l);
    bool failed = false;
    if (!l)
        return NULL;
    l->ingress = g;
    l->bound_port = port;
    list_push_back(&g->listeners, &l->link);
    list_init(&l->detections);
    arena_init(&l->settings, LIMIT_RECONCILE_ARENA);
    loop_timer_init(&l->rest, resume_accepting, l);
    for (int i = 0; i < 2; i++) {
        l->listen_sockets[i].listener = l->layers[i].listener = l;
        loop_fd_init(&l->listen_sockets[i].fd, on_readable, &l->listen_sockets[i]);
        l->layers[i].tls = i == ROUTE_HTTPS;
        o.ctx = &l->layers[i];
        failed |= http_server_new(&o, &l->layers[i].server) < 0;
        if (l->layers[i].server)
            http_server_observe_refusals(l->layers[i].server, exchange_refused);
    }
    if (failed)
        listener_free(l);
    return failed ? NULL : l;
}

static struct listener *listener_find(struct ingress *g, uint16_t port)
{
    for (struct list *at = g->listeners.next; at != &g->listeners; at = at->next)
        if (LIST_OF(at, struct listener, link)->bound_port == port)
            return LIST_OF(at, struct listener, link);
    return NULL;
}

/* One question at a time, which the control socket always has room for. IPv6 follows IPv4, so that
 * no port is shared with another program, and is asked for once: the machine may have none. */
static void bind_next(struct ingress *g)
{
    for (struct list *at = g->listeners.next; at != &g->listeners && !g->asking; at = at->next) {
        struct listener *l = LIST_OF(at, struct listener, link);
        const bool six = l->listen_sockets[0].fd.fd >= 0;
        unsigned char buffer[128];
        struct imsg_out m;
        if (l->listen_sockets[six].asked ||
            (!six && json_path_bool(held_ports_find(l), "socket", false)))
            continue;
        l->listen_sockets[six].asked = g->asking = true;
        imsg_begin(&m, buffer, sizeof buffer, MSG_LISTEN, 0);
        start_msg_put_addr(&m, TAG_LISTEN,
                           &(struct net_addr){.family = six ? 6 : 4, .port = l->bound_port});
        if (l->udp)
            imsg_put_cstr(&m, TAG_FLAGS, "udp");
        role_env_send(g->env, &m);
    }
    held_ports_tell(g);
}

/* Another's rules may take the traffic of a port that is bound. */
static void report_holder(struct listener *l, const struct route_set *s)
{
    const struct json *held = held_ports_find(l);
    char text[400];
    if (!held) {
        l->complained &= l->listen_sockets[0].fd.fd < 0;
        return;
    }
    str_shorten_format(text, sizeof text,
                       "cannot listen on port %u: it is in use by %s; free it or choose another",
                       l->bound_port, json_path_cstr(held, "holder"));
    if (!l->complained)
        ingress_report(l->ingress, s, "PortUnavailable", text);
    l->complained = true;
}

static void report_bind_error(struct listener *l, const struct imsg_in *m)
{
    struct ingress *g = l->ingress;
    const struct route_set *s = map_get(&g->table.sets, str_of(l->owner_name));
    struct str why = STR("out of memory");
    char text[256];
    imsg_get(m, TAG_TEXT, &why);
    str_shorten_format(text, sizeof text,
                       "cannot listen on port %u: " STR_FMT "; free it or choose another",
                       l->bound_port, STR_ARG(why));
    if (s && !l->complained)
        ingress_report(g, s, "PortUnavailable", text);
    l->complained = true;
    loop_timer_set(g->loop, &g->rebind, REBIND_MS);
}

void listeners_bound(void *ingress, struct imsg_in *m)
{
    struct ingress *g = ingress;
    struct net_addr at;
    struct str bytes;
    if (m->type != MSG_LISTEN || g->stopping || !imsg_get(m, TAG_LISTEN, &bytes) ||
        !start_msg_get_addr(bytes, &at))
        return;
    struct listener *l = listener_find(g, at.port);
    struct loop_fd *listen_socket = l ? &l->listen_sockets[at.family == 6].fd : NULL;
    if (listen_socket && listen_socket->fd < 0 && l->udp == imsg_get(m, TAG_FLAGS, &bytes)) {
        int fd = imsg_take_fd(m);
        if (fd >= 0 && loop_fd_add(g->loop, listen_socket, fd, POLL_IN) < 0)
            g->env->net.ops->close(g->env->net.ctx, fd);
        if (listen_socket->fd < 0 && at.family == 4)
            report_bind_error(l, m);
    }
    g->asking = false;
    bind_next(g);
}

static bool is_private(const struct json *port)
{
    return json_get(port, "as");
}

/* A private port goes first, or another object could take a dedicated address's traffic. */
static bool takes_over(const struct listener *l, const struct route_set *s, const struct json *port)
{
    if (l->owner && is_private(port) != is_private(l->port_config))
        return is_private(port);
    return !l->owner || strcmp(s->order, l->owner->order) < 0;
}

static void claim_ports(struct ingress *g, const struct route_set *s)
{
    for (const struct json *j = json_first(json_get(s->json, "ports")); j; j = j->next) {
        uint16_t port = (uint16_t)json_path_i64(j, "port", 0);
        struct listener *l = listener_find(g, port);
        if (!l && !(l = listener_new(g, port))) {
            loop_timer_set(g->loop, &g->rebind, REBIND_MS);
        } else if (takes_over(l, s, j)) {
            l->owner = s;
            l->port_config = j;
        }
    }
}

bool listeners_depend_on(struct ingress *g, const struct route_set *s)
{
    for (const struct json *j = s ? json_first(json_get(s->json, "ports")) : NULL; j; j = j->next) {
        const struct listener *l = listener_find(g, (uint16_t)json_path_i64(j, "port", 0));
        if (!l || is_private(j) || strcmp(s->order, l->owner_order) <= 0)
            return true;
    }
    return false;
}

static int configure_address(struct listener *l)
{
    l->port = (uint16_t)json_path_i64(l->port_config, "as", l->bound_port);
    snprintf(l->port_text, sizeof l->port_text, "%u", l->port);
    l->scope = arena_str(&l->settings, json_path_str(l->port_config, "scope"));
    l->tcp = json_path_bool(l->port_config, "tcp", false);
    l->udp = json_path_bool(l->port_config, "udp", false);
    l->scopes = json_clone(&l->settings, json_get(l->port_config, "listeners"));
    return ranges_read(&l->settings, json_get(l->owner->json, "nodes"), &l->nodes);
}

static bool configure(struct listener *l)
{
    /* Its sockets or open connections are of another protocol or address. */
    if (l->owner_name && (!str_eq(l->scope, json_path_str(l->port_config, "scope")) ||
                          l->udp != json_path_bool(l->port_config, "udp", false))) {
        loop_defer(l->ingress->loop, &l->ingress->settle);
        return false;
    }
    arena_clear(&l->settings);
    if (configure_address(l) < 0)
        return false;
    l->owner_name = arena_strdup(&l->settings, l->owner->name);
    l->owner_order = arena_strdup(&l->settings, l->owner->order);
    report_holder(l, l->owner);
    l->owner = NULL;
    l->metrics = json_path_bool(l->port_config, "metrics", false);
    l->log = json_path_bool(l->port_config, "log", false);
    l->client_connections = json_path_i64(l->port_config, "clientConnections", 0);
    l->listen_sockets[0].asked = false;
    return !l->settings.failed &&
           ranges_read(&l->settings, json_get(l->port_config, "metricsFrom"), &l->metrics_from) ==
               0 &&
           ranges_read(&l->settings, json_get(l->port_config, "proxyFrom"), &l->proxy_from) == 0 &&
           ranges_read(&l->settings, json_get(l->port_config, "trusted"), &l->trusted) == 0;
}

void listeners_settle(void *ingress)
{
    struct ingress *g = ingress;
    struct map_iter it;
    void *s;
    if (g->stopping)
        return;
    for (map_iter_init(&g->table.sets, &it); map_iter_next(&g->table.sets, &it, NULL, &s);)
        claim_ports(g, s);
    for (struct list *at = g->listeners.next; at != &g->listeners;) {
        struct listener *l = LIST_OF(at, struct listener, link);
        at = at->next;
        if (!l->owner || !configure(l))
            listener_free(l);
    }
    bind_next(g);
}

void listeners_shut(struct ingress *g)
{
    for (struct list *at = g->listeners.next; at != &g->listeners; at = at->next)
        shut(LIST_OF(at, struct listener, link));
}

void listeners_done(struct ingress *g)
{
    while (!list_empty(&g->listeners))
        listener_free(LIST_FIRST(&g->listeners, struct listener, link));
}

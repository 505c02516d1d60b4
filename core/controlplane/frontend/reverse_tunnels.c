/* See reverse_tunnels.h. */
#include "controlplane/frontend/reverse_tunnels.h"

#include "kube/machine_api/endpoint_address.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/role_link.h"
#include "lib/net/conn_claim.h"
#include "lib/net/mux.h"

#define NODE_USER "system:node:"

enum { NAME_BYTES = 256, TUNNELS_PER_NODE = 16, STREAMS_PER_FRONT = 512, BACKLOG = 128 };
enum { TUNNEL_OPEN = 1, TUNNEL_CLOSED }; /* messages between fronts; their id is the port */
enum { TUNNEL_TAG_NODE = 1, TUNNEL_TAG_SINCE };

_Static_assert(STREAMS_PER_FRONT * 5 / 4 * ROLE_FRONTS < MUX_MAX_STREAMS,
               "a tunnel carries all that the fronts admit, with their reserves");

struct holder { /* a front of this machine */
    struct reverse_tunnels *all;
    struct role_link *link; /* NULL: it is away, or this one */
    struct list reverse_tunnels;
};

struct reverse_tunnels {
    struct role_env *env;
    struct client_pool_reporter reporter;
    struct holder fronts[ROLE_FRONTS], *self;
    struct map by_node; /* struct list of its ways */
};

struct tunnel {
    struct list of_node, of_holder;
    struct holder *holder;
    char node[NAME_BYTES];
    uint16_t port;
    uint64_t since_ns;
    struct client_pool streams; /* those of this front */
    struct mux *mux;            /* this and the listener: only where it is held */
    struct loop_fd listener;
};

static const struct net_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};
static const struct client_pool_type streams = {"streams through a reverse tunnel",
                                                "close unused log, exec and port-forward streams",
                                                STREAMS_PER_FRONT, conn_claim_evict};

static struct tunnel *tunnel_new(struct holder *h, struct str node)
{
    struct tunnel *w = mem_zalloc(sizeof *w);
    if (!w || !str_copy(w->node, sizeof w->node, node)) {
        mem_free(w);
        return NULL;
    }
    struct list *reverse_tunnels = map_get(&h->all->by_node, str_of(w->node));
    if (!reverse_tunnels) {
        reverse_tunnels = mem_alloc(sizeof *reverse_tunnels);
        if (!reverse_tunnels ||
            map_set(&h->all->by_node, str_of(w->node), reverse_tunnels, NULL) < 0) {
            mem_free(reverse_tunnels);
            mem_free(w);
            return NULL;
        }
        list_init(reverse_tunnels);
    }
    w->holder = h;
    client_pool_init(&w->streams, &streams, h->all->env->loop, h->all->reporter);
    list_push_back(reverse_tunnels, &w->of_node);
    list_push_back(&h->reverse_tunnels, &w->of_holder);
    return w;
}

static void tunnel_free(struct tunnel *w)
{
    struct map *by_node = &w->holder->all->by_node;
    client_pool_clear(&w->streams);
    list_remove(&w->of_holder);
    list_remove(&w->of_node);
    if (list_empty(map_get(by_node, str_of(w->node))))
        mem_free(map_remove(by_node, str_of(w->node)));
    mem_free(w);
}

struct client_pool *reverse_tunnels_resolve(const struct reverse_tunnels *all, const char *node,
                                            struct net_addr *at)
{
    struct list *reverse_tunnels = all && node ? map_get(&all->by_node, str_of(node)) : NULL;
    if (!reverse_tunnels)
        return NULL;
    struct tunnel *w, *newest = LIST_OF(reverse_tunnels->next, struct tunnel, of_node);
    LIST_EACH (w, reverse_tunnels, of_node)
        if (w->since_ns >= newest->since_ns)
            newest = w;
    *at = loopback;
    at->port = newest->port;
    return &newest->streams;
}

/* ---- the other fronts ---- */

static void notify(const struct holder *to, uint16_t type, const struct tunnel *w)
{
    unsigned char buffer[2 * NAME_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, w->port);
    imsg_put_cstr(&m, TUNNEL_TAG_NODE, w->node);
    imsg_put_u64(&m, TUNNEL_TAG_SINCE, w->since_ns);
    if (to->link && role_link_send(to->link, &m) < 0)
        log_debug("another front is away"); /* and is told everything when it is back */
}

static void notify_all(uint16_t type, const struct tunnel *w)
{
    for (size_t i = 0; i < ROLE_FRONTS; i++)
        notify(&w->holder->all->fronts[i], type, w);
}

static void receive(void *ctx, struct imsg_in *m)
{
    struct holder *h = ctx;
    struct tunnel *w;
    struct str node;
    uint64_t since_ns;
    if (!imsg_get(m, TUNNEL_TAG_NODE, &node) || !imsg_get_u64(m, TUNNEL_TAG_SINCE, &since_ns))
        return;
    struct list *reverse_tunnels = map_get(&h->all->by_node, node);
    if (m->type == TUNNEL_OPEN && (w = tunnel_new(h, node))) {
        w->port = (uint16_t)m->id;
        w->since_ns = since_ns;
    } else if (m->type == TUNNEL_CLOSED && reverse_tunnels) {
        LIST_EACH (w, reverse_tunnels, of_node)
            if (w->holder == h && w->port == m->id) {
                tunnel_free(w);
                return;
            }
    }
}

static void front_gone(void *ctx, int rc)
{
    struct holder *h = ctx;
    (void)rc;
    role_link_free(h->link);
    h->link = NULL;
    while (!list_empty(&h->reverse_tunnels))
        tunnel_free(LIST_OF(h->reverse_tunnels.next, struct tunnel, of_holder));
}

static void front_linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {.message = receive, .closed = front_gone};
    struct holder *h = ctx;
    const struct role_env *env = h->all->env;
    struct tunnel *w;
    front_gone(h, 0);
    if (role_link_new(env->loop, fd, &handlers, h, &h->link) < 0)
        env->net.ops->close(env->net.ctx, fd);
    LIST_EACH (w, &h->all->self->reverse_tunnels, of_holder)
        notify(h, TUNNEL_OPEN, w);
}

int reverse_tunnels_new(struct role_env *env, struct client_pool_reporter reporter,
                        struct reverse_tunnels **ret_reverse_tunnels)
{
    struct reverse_tunnels *all = mem_zalloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->env = env;
    all->reporter = reporter;
    for (unsigned i = 0; i < ROLE_FRONTS; i++) {
        all->fronts[i].all = all;
        list_init(&all->fronts[i].reverse_tunnels);
        if (role_front(i) == env->role)
            all->self = &all->fronts[i];
        else
            role_env_on_link(env, role_front(i), front_linked, &all->fronts[i]);
    }
    *ret_reverse_tunnels = all;
    return 0;
}

/* ---- those held here ---- */

static void close_tunnel(void *ctx, const char *why)
{
    struct tunnel *w = ctx;
    const struct role_env *env = w->holder->all->env;
    const int fd = w->listener.fd;
    log_info("reverse tunnel of node %s closed: %s", w->node, why);
    notify_all(TUNNEL_CLOSED, w);
    loop_fd_remove(env->loop, &w->listener);
    if (fd >= 0)
        env->net.ops->close(env->net.ctx, fd);
    mux_free(w->mux);
    tunnel_free(w);
}

static void on_dialed(void *ctx, unsigned events)
{
    struct tunnel *w = ctx;
    const struct net *net = &w->holder->all->env->net;
    struct net_addr peer;
    int fd;
    const int rc = net->ops->accept(net->ctx, w->listener.fd, &fd, &peer);
    (void)events;
    if (rc < 0 && rc != -E_AGAIN) /* out of descriptors: waiting here would spin */
        close_tunnel(w, err_text(rc));
    else if (rc == 0 && mux_carry(w->mux, fd) < 0)
        net->ops->close(net->ctx, fd);
}

static int open_tunnel(struct tunnel *w, struct conn *carrier)
{
    const struct role_env *env = w->holder->all->env;
    const struct net *net = &env->net;
    const struct mux_options o = {.loop = env->loop, .net = *net, .closed = close_tunnel, .ctx = w};
    struct net_addr at;
    int fd, rc = net->ops->listen(net->ctx, &loopback, BACKLOG, &fd);
    if (rc == 0 && (rc = loop_fd_add(env->loop, &w->listener, fd, POLL_IN)) < 0)
        net->ops->close(net->ctx, fd);
    if (rc < 0 || (rc = net->ops->local_addr(net->ctx, fd, &at)) < 0)
        return rc;
    w->port = at.port;
    w->since_ns = (uint64_t)loop_now_ns(env->loop);
    return mux_new(&o, carrier, &w->mux);
}

/* NULL: the client is no node. */
static const char *node_of(struct http_request *r, struct cert_info *cert)
{
    if (http_request_peer_cert(r, cert, &(struct err){0}) < 0 || !(cert->use & CERT_USE_CLIENT) ||
        !str_starts(str_of(cert->common_name), STR(NODE_USER)) ||
        cstr_eq(cert->common_name, NODE_USER))
        return NULL;
    for (size_t i = 0; i < cert->org_count; i++)
        if (cstr_eq(cert->orgs[i], "system:nodes"))
            return cert->common_name + strlen(NODE_USER);
    return NULL;
}

static size_t count_tunnels(const struct reverse_tunnels *all, const char *node)
{
    const struct list *reverse_tunnels = map_get(&all->by_node, str_of(node));
    size_t count = 0;
    for (const struct list *l = reverse_tunnels; l && l->next != reverse_tunnels; l = l->next)
        count++;
    return count;
}

enum reverse_tunnel_request reverse_tunnel_requested(const struct http_request *r,
                                                     const struct http_head *head)
{
    struct net_addr own;
    if (!head->upgrade || head->has_body || !str_is(head->target, MUX_PATH))
        return REVERSE_TUNNEL_NONE;
    const struct str said = http_header_get(head, MUX_UNLESS_FROM);
    const struct net_addr peer = net_addr_unmapped(http_request_peer(r));
    const bool direct =
        said.n && net_addr_parse(said, false, &own) == 0 && net_addr_same_ip(&own, &peer);
    return direct ? REVERSE_TUNNEL_UNNEEDED : REVERSE_TUNNEL_WANTED;
}

void reverse_tunnels_accept(struct reverse_tunnels *all, struct http_request *r,
                            enum reverse_tunnel_request kind)
{
    const struct http_header headers[] = {{STR("connection"), STR("Upgrade")},
                                          {STR("upgrade"), STR(MUX_UPGRADE)}};
    struct cert_info cert;
    const char *node = node_of(r, &cert);
    const int refusal = !node                                          ? 403
                        : kind == REVERSE_TUNNEL_UNNEEDED              ? 204
                        : count_tunnels(all, node) >= TUNNELS_PER_NODE ? 429
                                                                       : 0;
    struct tunnel *w = refusal ? NULL : tunnel_new(all->self, str_of(node));
    if (!w) {
        http_request_close_after(r);
        http_reply(r, refusal ? refusal : 503, NULL, 0, 0);
        http_reply_end(r);
        return;
    }
    loop_fd_init(&w->listener, on_dialed, w);
    struct conn *carrier = http_request_upgrade(r, headers, 2, NULL, NULL);
    const int rc = carrier ? open_tunnel(w, carrier) : -E_NOMEM;
    if (rc < 0) {
        conn_free(carrier);
        close_tunnel(w, err_text(rc));
        return;
    }
    notify_all(TUNNEL_OPEN, w);
    log_info("node %s opened a reverse tunnel", node);
}

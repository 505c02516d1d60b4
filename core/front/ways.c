/* See ways.h. */
#include "front/ways.h"

#include "base/log.h"
#include "base/map.h"
#include "link/role_link.h"
#include "wire/mux.h"

#define NODE_USER "system:node:"

enum { NAME_BYTES = 256, WAYS_A_NODE = 16, BACKLOG = 128 };
enum { WAY_OPEN = 1, WAY_CLOSED }; /* messages between fronts; their id is the port */
enum { WAY_TAG_NODE = 1, WAY_TAG_SINCE };

struct holder { /* a front of this machine */
    struct ways *all;
    struct role_link *link; /* NULL: it is away, or this one */
    struct list ways;
};

struct ways {
    struct role_env *env;
    struct holder fronts[ROLE_FRONTS], *self;
    struct map by_node; /* struct list of its ways */
};

struct way {
    struct list of_node, of_holder;
    struct holder *holder;
    char node[NAME_BYTES];
    uint16_t port;
    uint64_t since_ns;
    struct mux *mux; /* this and the listener: only where it is held */
    struct loop_fd listener;
};

static const struct net_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};

static struct way *way_new(struct holder *h, struct str node)
{
    struct way *w = mem_zalloc(sizeof *w);
    if (!w)
        return NULL;
    str_copy(w->node, sizeof w->node, node);
    struct list *ways = map_get(&h->all->by_node, str_of(w->node));
    if (!ways) {
        ways = mem_alloc(sizeof *ways);
        if (!ways || map_set(&h->all->by_node, str_of(w->node), ways, NULL) < 0) {
            mem_free(ways);
            mem_free(w);
            return NULL;
        }
        list_init(ways);
    }
    w->holder = h;
    list_push_back(ways, &w->of_node);
    list_push_back(&h->ways, &w->of_holder);
    return w;
}

static void way_free(struct way *w)
{
    struct map *by_node = &w->holder->all->by_node;
    list_remove(&w->of_holder);
    list_remove(&w->of_node);
    if (list_empty(map_get(by_node, str_of(w->node))))
        mem_free(map_remove(by_node, str_of(w->node)));
    mem_free(w);
}

void ways_lead(const struct ways *all, const char *node, struct net_addr *at)
{
    struct list *ways = all && node ? map_get(&all->by_node, str_of(node)) : NULL;
    struct way *w;
    uint64_t newest_ns = 0;
    if (!ways)
        return;
    *at = loopback;
    LIST_EACH(w, ways, of_node)
    if (w->since_ns >= newest_ns) {
        newest_ns = w->since_ns;
        at->port = w->port;
    }
}

/* ---- the other fronts ---- */

static void tell(const struct holder *to, uint16_t type, const struct way *w)
{
    unsigned char buffer[2 * NAME_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, w->port);
    imsg_put_cstr(&m, WAY_TAG_NODE, w->node);
    imsg_put_u64(&m, WAY_TAG_SINCE, w->since_ns);
    if (to->link && role_link_send(to->link, &m) < 0)
        log_debug("another front is away"); /* and is told everything when it is back */
}

static void tell_all(uint16_t type, const struct way *w)
{
    for (size_t i = 0; i < ROLE_FRONTS; i++)
        tell(&w->holder->all->fronts[i], type, w);
}

static void hear(void *ctx, struct imsg_in *m)
{
    struct holder *h = ctx;
    struct way *w;
    struct str node;
    uint64_t since_ns;
    if (!imsg_get(m, WAY_TAG_NODE, &node) || !imsg_get_u64(m, WAY_TAG_SINCE, &since_ns))
        return;
    struct list *ways = map_get(&h->all->by_node, node);
    if (m->type == WAY_OPEN && (w = way_new(h, node))) {
        w->port = (uint16_t)m->id;
        w->since_ns = since_ns;
    } else if (m->type == WAY_CLOSED && ways) {
        LIST_EACH(w, ways, of_node)
        if (w->holder == h && w->port == m->id) {
            way_free(w);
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
    while (!list_empty(&h->ways))
        way_free(LIST_OF(h->ways.next, struct way, of_holder));
}

static void front_linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {.message = hear, .closed = front_gone};
    struct holder *h = ctx;
    const struct role_env *env = h->all->env;
    struct way *w;
    front_gone(h, 0);
    if (role_link_new(env->loop, fd, &handlers, h, &h->link) < 0)
        env->net.ops->close(env->net.ctx, fd);
    LIST_EACH(w, &h->all->self->ways, of_holder)
    tell(h, WAY_OPEN, w);
}

int ways_new(struct role_env *env, struct ways **ret_ways)
{
    struct ways *all = mem_zalloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->env = env;
    for (unsigned i = 0; i < ROLE_FRONTS; i++) {
        all->fronts[i].all = all;
        list_init(&all->fronts[i].ways);
        if (role_front(i) == env->role)
            all->self = &all->fronts[i];
        else
            role_env_on_link(env, role_front(i), front_linked, &all->fronts[i]);
    }
    *ret_ways = all;
    return 0;
}

/* ---- those held here ---- */

static void close_way(void *ctx, const char *why)
{
    struct way *w = ctx;
    const struct role_env *env = w->holder->all->env;
    const int fd = w->listener.fd;
    log_info("the way back to node %s is closed: %s", w->node, why);
    tell_all(WAY_CLOSED, w);
    loop_fd_remove(env->loop, &w->listener);
    if (fd >= 0)
        env->net.ops->close(env->net.ctx, fd);
    mux_free(w->mux);
    way_free(w);
}

static void dialled(void *ctx, unsigned events)
{
    struct way *w = ctx;
    const struct net *net = &w->holder->all->env->net;
    struct net_addr peer;
    int fd;
    const int rc = net->ops->accept(net->ctx, w->listener.fd, &fd, &peer);
    (void)events;
    if (rc < 0 && rc != -E_AGAIN) /* out of descriptors: waiting here would spin */
        close_way(w, err_text(rc));
    else if (rc == 0 && mux_carry(w->mux, fd) < 0)
        net->ops->close(net->ctx, fd);
}

static int open_way(struct way *w, struct conn *trunk)
{
    const struct role_env *env = w->holder->all->env;
    const struct net *net = &env->net;
    const struct mux_options o = {.loop = env->loop, .net = *net, .closed = close_way, .ctx = w};
    struct net_addr at;
    int fd, rc = net->ops->listen(net->ctx, &loopback, BACKLOG, &fd);
    if (rc == 0 && (rc = loop_fd_add(env->loop, &w->listener, fd, POLL_IN)) < 0)
        net->ops->close(net->ctx, fd);
    if (rc < 0 || (rc = net->ops->local_addr(net->ctx, fd, &at)) < 0)
        return rc;
    w->port = at.port;
    w->since_ns = (uint64_t)loop_now_ns(env->loop);
    return mux_new(&o, trunk, &w->mux);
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

static size_t count_ways(const struct ways *all, const char *node)
{
    const struct list *ways = map_get(&all->by_node, str_of(node));
    size_t count = 0;
    for (const struct list *l = ways; l && l->next != ways; l = l->next)
        count++;
    return count;
}

enum way_wish ways_wish(const struct http_request *r, const struct http_head *head)
{
    struct net_addr own;
    if (!head->upgrade || head->has_body || !str_is(head->target, MUX_PATH))
        return WAY_UNASKED;
    const struct str said = http_header_get(head, MUX_UNLESS_FROM);
    const bool direct = said.n && net_addr_parse(said, false, &own) == 0 &&
                        net_addr_same_ip(&own, http_request_peer(r));
    return direct ? WAY_NEEDLESS : WAY_WANTED;
}

void ways_answer(struct ways *all, struct http_request *r, enum way_wish wish)
{
    const struct http_header headers[] = {{STR("connection"), STR("Upgrade")},
                                          {STR("upgrade"), STR(MUX_UPGRADE)}};
    struct cert_info cert;
    const char *node = node_of(r, &cert);
    const int refusal = !node                                  ? 403
                        : wish == WAY_NEEDLESS                 ? 204
                        : count_ways(all, node) >= WAYS_A_NODE ? 429
                                                               : 0;
    struct way *w = refusal ? NULL : way_new(all->self, str_of(node));
    if (!w) {
        http_request_close_after(r);
        http_reply(r, refusal ? refusal : 503, NULL, 0, 0);
        http_reply_end(r);
        return;
    }
    loop_fd_init(&w->listener, dialled, w);
    struct conn *trunk = http_request_upgrade(r, headers, 2, NULL, NULL);
    const int rc = trunk ? open_way(w, trunk) : -E_NOMEM;
    if (rc < 0) {
        conn_free(trunk);
        close_way(w, err_text(rc));
        return;
    }
    tell_all(WAY_OPEN, w);
    log_info("node %s keeps a way back open", node);
}

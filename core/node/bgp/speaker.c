/* See speaker.h. */
#include "node/bgp/speaker.h"

#include "lib/base/log.h"
#include "lib/ipc/role_link.h"
#include "lib/port/file.h"
#include "node/bgp/listener.h"

struct speaker {
    struct role_env *env;
    struct json *peers;
    struct role_link *node; /* NULL: away */
    struct map routes;
    struct bgp_session *sessions[ROUTE_FEED_PEERS];
    size_t session_count;
    struct bgp_listener *listener;
    struct bgp_rib rib;
    struct loop_timer deferral; /* until then, peers that have not sent all routes are awaited */
    bool converged;
    uint64_t preserved; /* see ROUTE_FEED_SESSIONS */
    int failure;        /* the role ends for it */
};

static void check(struct speaker *s, int rc)
{
    if (rc == 0)
        return;
    s->failure = rc;
    loop_stop(s->env->loop);
}

static void notify(struct speaker *s, const struct bgp_route *route, bool there)
{
    for (size_t i = 0; i < s->session_count; i++)
        bgp_session_tell(s->sessions[i], route, there);
}

static int add(struct speaker *s, struct str prefix, bool of_pods)
{
    struct bgp_route fresh = {.of_pods = of_pods}, *route = map_get(&s->routes, prefix);
    if (route) {
        route->stale = false;
        return 0;
    }
    if (net_prefix_parse(prefix, &fresh.to) < 0)
        return 0;
    if (!(route = mem_dup(&fresh, sizeof fresh)) || map_set(&s->routes, prefix, route, NULL) < 0) {
        mem_free(route);
        return -E_NOMEM;
    }
    notify(s, route, true);
    return 0;
}

static void withdraw(struct speaker *s, struct str prefix)
{
    struct bgp_route *route = map_remove(&s->routes, prefix);
    if (route)
        notify(s, route, false);
    mem_free(route);
}

/* ---- to `node` ---- */

static void send_to_node(struct speaker *s, enum route_feed_type type, const struct net_prefix *to,
                         const struct net_addr *next_hop)
{
    unsigned char buffer[256];
    char text[NET_PREFIX_TEXT];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    imsg_put_u64(&m, ROUTE_FEED_PRESERVED, s->preserved);
    if (to)
        imsg_put_cstr(&m, ROUTE_FEED_PREFIX, net_prefix_format(to, text));
    if (next_hop)
        imsg_put_cstr(&m, ROUTE_FEED_NEXT_HOP, net_addr_format(next_hop, false, text));
    if (s->node && role_link_send(s->node, &m) < 0)
        log_debug("node is away"); /* and is told everything when it is back */
}

static void learned(void *ctx, const struct net_prefix *to, const struct net_addr *next_hop)
{
    send_to_node(ctx, ROUTE_FEED_LEARNED, to, next_hop);
}

static void converged(void *ctx)
{
    struct speaker *s = ctx;
    s->converged = true;
    loop_timer_cancel(s->env->loop, &s->deferral);
    send_to_node(s, ROUTE_FEED_CONVERGED, NULL, NULL);
}

static void established(void *ctx, const struct bgp_session *session)
{
    struct speaker *s = ctx;
    for (size_t i = 0; i < s->session_count; i++)
        s->preserved |= (uint64_t)(s->sessions[i] == session) << i;
    send_to_node(s, ROUTE_FEED_SESSIONS, NULL, NULL);
}

/* ---- from `node` ---- */

static void read_node_state(struct speaker *s, const struct imsg_in *m)
{
    struct net_prefix cidr;
    uint64_t preserved = 0;
    struct str text;
    uint8_t tag;
    imsg_get_u64(m, ROUTE_FEED_PRESERVED, &preserved);
    s->preserved |= preserved;
    for (struct imsg_cursor at = {0}; imsg_next(m, &at, &tag, &text);)
        if (tag == ROUTE_FEED_CLUSTER_CIDR && net_prefix_parse(text, &cidr) == 0)
            s->rib.cluster[cidr.addr.family == 6] = cidr;
}

static void configure(struct speaker *s, uint32_t i)
{
    const struct json *peer = json_at(s->peers, i);
    struct bgp_session_options o = {
        .preserved = s->preserved >> i & 1, .established = established, .ctx = s};
    if (json_path_bool(peer, "import_pod_cidrs", false))
        o.import = bgp_rib_add_peer(&s->rib, json_path_cstr(peer, "address"));
    bgp_session_configure(s->sessions[i], &o);
}

static void send_state(struct speaker *s)
{
    enum { MIN_DEFERRAL_S = 10 };
    const int64_t restart_s = json_path_i64(s->env->settings, "bgp.restart_time_seconds", 0);
    send_to_node(s, ROUTE_FEED_SESSIONS, NULL, NULL);
    bgp_rib_each(&s->rib);
    if (s->converged || !s->rib.peer_count)
        converged(s);
    else if (!loop_timer_armed(&s->deferral))
        loop_timer_set(s->env->loop, &s->deferral,
                       1000 * (restart_s > MIN_DEFERRAL_S ? restart_s : MIN_DEFERRAL_S));
}

/* Only now do sessions begin: a router would drop what it has kept and is not told again. */
static int complete(struct speaker *s, const struct imsg_in *m)
{
    struct map_iter it;
    struct str prefix;
    void *route;
    map_iter_init(&s->routes, &it);
    while (map_iter_next(&s->routes, &it, &prefix, &route))
        if (((struct bgp_route *)route)->stale)
            withdraw(s, prefix);
    read_node_state(s, m);
    for (uint32_t i = (uint32_t)s->session_count; i < json_count(s->peers) && i < ROUTE_FEED_PEERS;
         i++) {
        if (bgp_session_new(s->env, json_at(s->peers, i), &s->routes, &s->sessions[i]) < 0)
            return -E_NOMEM;
        s->session_count++;
        configure(s, i);
    }
    send_state(s);
    return s->listener ? 0 : bgp_listener_new(s->env, s->sessions, s->session_count, &s->listener);
}

static void receive(void *ctx, struct imsg_in *m)
{
    struct str prefix = STR("");
    imsg_get(m, ROUTE_FEED_PREFIX, &prefix);
    if (m->type == ROUTE_FEED_GONE)
        withdraw(ctx, prefix);
    else
        check(ctx, m->type == ROUTE_FEED_COMPLETE ? complete(ctx, m)
                                                  : add(ctx, prefix, m->type == ROUTE_FEED_PODS));
}

static void node_gone(void *ctx, int rc)
{
    struct speaker *s = ctx;
    struct map_iter it;
    struct str prefix;
    void *route;
    (void)rc;
    role_link_free(s->node);
    s->node = NULL;
    map_iter_init(&s->routes, &it);
    while (map_iter_next(&s->routes, &it, &prefix, &route))
        ((struct bgp_route *)route)->stale = true;
}

static void node_linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {.message = receive, .closed = node_gone};
    struct speaker *s = ctx;
    node_gone(s, 0);
    check(s, role_link_new(s->env->loop, fd, &handlers, s, &s->node));
}

int bgp_speaker_run(struct role_env *env, struct err *err)
{
    struct speaker s = {.env = env};
    struct arena a CLEANUP_ARENA;
    char text[CONFIG_BGP_PEERS + 1];
    size_t n;
    arena_init(&a, 64 * sizeof text);
    int rc = file_read_fd(role_env_socket(env, ROLE_SOCKET_BGP_PEERS), text, sizeof text, &n, err);
    if (rc < 0 || (rc = json_parse(&a, str_make(text, n), NULL, &s.peers, err)) < 0)
        return err_wrap(err, rc, "bgp.peers");
    s.rib =
        (struct bgp_rib){.loop = env->loop, .changed = learned, .converged = converged, .ctx = &s};
    loop_timer_init(&s.deferral, converged, &s);
    role_env_on_link(env, ROLE_NODE, node_linked, &s);
    role_env_ready(env);
    rc = role_env_loop(env, err);
    bgp_listener_free(s.listener);
    while (s.session_count)
        bgp_session_free(s.sessions[--s.session_count]);
    role_link_free(s.node);
    loop_timer_cancel(env->loop, &s.deferral);
    bgp_rib_done(&s.rib);
    map_done(&s.routes, mem_free);
    return s.failure ? err_set(err, -s.failure, "routes: %s", err_text(s.failure)) : rc;
}

/* ---- in the role `node` ---- */

static void speaker_linked(void *feed, int fd)
{
    if (route_feed_attach(feed, fd) < 0)
        log_err("no BGP routes are advertised: out of memory");
}

int bgp_speaker_demand(struct role_env *env, struct route_feed **ret_feed, struct err *err)
{
    struct route_feed *feed = NULL;
    int rc = json_path(env->settings, "bgp.as") ? route_feed_new(env->loop, &feed) : 0;
    for (const struct json *j = json_first(json_path(env->settings, "bgp.advertised_cidrs"));
         j && rc == 0; j = j->next)
        rc = route_feed_add(feed, ROUTE_FEED_SERVICE, json_str(j));
    if (rc < 0) {
        route_feed_free(feed);
        return err_set(err, -rc, "bgp: %s", err_text(rc));
    }
    if (feed) {
        role_env_on_link(env, ROLE_BGP, speaker_linked, feed);
        role_env_demand(env, ROLE_BGP, true);
    }
    *ret_feed = feed;
    return 0;
}

/* See fallback_monitor.h. drivers/netif/fallback_routes.h has the routes that the probes take. */
#include "node/kubelet/network/fallback_monitor.h"

#include "lib/base/mem.h"

enum { FIRST_MS = 500, ROUND_MS = 1200 /* includes one retransmission */, PAUSE_MS = 40 };
enum { PERIOD_MIN_MS = 10 * 1000, PERIOD_PER_PEER_MS = 500 };
enum { TUNNEL_END = 0, GATEWAY = 1, FIRST_POD = 2 }; /* addresses in a pod CIDR */

struct round {
    struct probe {
        struct loop_fd socket;
        struct monitored *peer;
    } probes[FALLBACK_PROBES];
    unsigned sent, pending, responded;
    bool unpinned; /* another program has removed the direct route of the probes */
    int64_t started_ms;
};

struct monitored {
    struct fallback_monitor *monitor;
    struct fallback state;
    struct loop_timer timer; /* the end of the round, or the start of the next */
    struct list link;
    struct round *round;
    uint64_t identity;
    uint32_t phase_ms;
    char name[];
};

static struct net_addr address(const struct tunnel_end *node, int family, uint8_t number)
{
    struct net_addr a = node->pods[family].addr;
    a.ip[family ? 15 : 3] |= number;
    return a;
}

static enum next_hop hop_to(const struct fallback_monitor *m, struct net_addr to)
{
    return to.family ? m->probe->next_hop(NULL, &to) : NEXT_HOP_UNKNOWN;
}

static enum next_hop direct_hop(const struct fallback_monitor *m, const struct fallback_target *t,
                                int family)
{
    const struct net_addr from = address(t->self, family, GATEWAY);
    const struct net_addr to = address(t->peer, family, GATEWAY);
    return m->probe->next_hop(&from, &to);
}

static struct fallback installed(const struct fallback_monitor *m, const struct fallback_target *t)
{
    struct fallback f = {0};
    if (hop_to(m, address(t->peer, 0, TUNNEL_END)) != NEXT_HOP_VXLAN)
        return f;
    for (int i = 0; i < 2; i++) {
        const bool vxlan = hop_to(m, address(t->peer, i, FIRST_POD)) == NEXT_HOP_VXLAN;
        f.tunneled[i] = vxlan && direct_hop(m, t, i) == NEXT_HOP_GATEWAY;
        f.standby |= f.tunneled[i] || (i == 0 && !vxlan);
    }
    return f;
}

/* ---- a round ---- */

static void collect(struct monitored *p, unsigned probes)
{
    struct round *r = p->round;
    for (int i = 0; i < FALLBACK_PROBES; i++)
        if ((probes & r->pending) >> i & 1) {
            const int fd = r->probes[i].socket.fd;
            loop_fd_remove(p->monitor->loop, &r->probes[i].socket);
            r->responded |= (unsigned)p->monitor->probe->finish(fd) << i;
        }
    r->pending &= ~probes;
}

/* Periods double, so nodes that count their peers differently still share rounds. */
static int64_t until_next_period_ms(const struct monitored *p)
{
    size_t peers = PERIOD_MIN_MS / PERIOD_PER_PEER_MS;
    while (peers < p->monitor->by_name.count)
        peers *= 2;
    const int64_t period_ms = (int64_t)peers * PERIOD_PER_PEER_MS;
    const int64_t earliest_ms = loop_realtime_ns(p->monitor->loop) / 1000000 + PAUSE_MS;
    return PAUSE_MS + period_ms - (earliest_ms + p->phase_ms) % period_ms;
}

static void end_round(struct monitored *p)
{
    struct fallback_monitor *m = p->monitor;
    collect(p, ~0u);
    CLEANUP_FREE struct round *r = p->round;
    const struct fallback before = p->state, after = fallback_step(before, r->sent, r->responded);
    const int64_t left_ms = r->started_ms + ROUND_MS - loop_now_ms(m->loop);
    p->round = NULL;
    p->state = after;
    loop_timer_set(m->loop, &p->timer,
                   after.urgent ? (left_ms > 0 ? left_ms : 0) : until_next_period_ms(p));
    if (r->unpinned || before.standby != after.standby ||
        memcmp(before.tunneled, after.tunneled, sizeof after.tunneled) != 0)
        m->changed(m->ctx, p->name, &before, &after);
}

static void probe_ready(void *ctx, unsigned events)
{
    const struct probe *probe = ctx;
    struct monitored *p = probe->peer;
    (void)events;
    collect(p, 1u << (probe - p->round->probes));
    if (!p->round->pending)
        end_round(p);
}

static void send_probe(struct monitored *p, const struct fallback_target *t, int which)
{
    const struct fallback_monitor *m = p->monitor;
    const bool vxlan = which == FALLBACK_VXLAN || which == FALLBACK_PEER_TUNNELS;
    const bool node = which == FALLBACK_NODE_IP, six = which == FALLBACK_DIRECT6;
    const struct net_addr from =
        address(t->self, six, which == FALLBACK_VXLAN ? TUNNEL_END : GATEWAY);
    struct net_addr to =
        node ? t->peer->address[0] : address(t->peer, six, vxlan ? TUNNEL_END : GATEWAY);
    struct probe *probe = &p->round->probes[which];
    to.port = t->port;
    const int fd = m->probe->send(node ? NULL : &from, &to, vxlan);
    if (fd < 0)
        return;
    probe->peer = p;
    loop_fd_init(&probe->socket, probe_ready, probe);
    if (loop_fd_add(m->loop, &probe->socket, fd, POLL_OUT) < 0)
        m->probe->finish(fd);
    else
        p->round->pending = p->round->sent |= 1u << which;
}

static bool has_direct_route(struct monitored *p, const struct fallback_target *t, int family)
{
    if (!t->peer->pods[family].addr.family || !t->self->address[family].family ||
        hop_to(p->monitor, t->peer->address[family]) != NEXT_HOP_ON_LINK)
        return false;
    const bool vxlan = direct_hop(p->monitor, t, family) == NEXT_HOP_VXLAN;
    p->round->unpinned |= vxlan && p->state.tunneled[family];
    return !vxlan;
}

static void start_round(struct monitored *p)
{
    struct fallback_monitor *m = p->monitor;
    struct fallback_target t;
    if (!m->target(m->ctx, p->name, &t)) {
        fallback_monitor_forget(m, p->name);
        return;
    }
    loop_timer_set(m->loop, &p->timer, ROUND_MS);
    if (!(p->round = mem_zalloc(sizeof *p->round)))
        return;
    p->round->started_ms = loop_now_ms(m->loop);
    for (int i = 0; i < FALLBACK_PROBES; i++)
        if (fallback_probes(&p->state) >> i & 1 &&
            (i > FALLBACK_DIRECT6 || has_direct_route(p, &t, i)))
            send_probe(p, &t, i);
    if (!p->round->pending)
        end_round(p);
}

static void start_next(void *ctx)
{
    struct fallback_monitor *m = ctx;
    struct monitored *p = LIST_FIRST(&m->due, struct monitored, link);
    if (!p || loop_timer_armed(&m->pause))
        return;
    list_remove(&p->link);
    loop_timer_set(m->loop, &m->pause, PAUSE_MS);
    start_round(p);
}

static void timer_expired(void *ctx)
{
    struct monitored *p = ctx;
    if (p->round) {
        end_round(p);
        return;
    }
    list_push_back(&p->monitor->due, &p->link);
    start_next(p->monitor);
}

/* ---- peers ---- */

static void cancel(struct monitored *p)
{
    if (p->round)
        collect(p, ~0u);
    mem_free(p->round);
    p->round = NULL;
    list_remove(&p->link);
    loop_timer_cancel(p->monitor->loop, &p->timer);
}

static void monitored_free(void *p)
{
    cancel(p);
    mem_free(p);
}

static struct monitored *monitored_new(struct fallback_monitor *m, const char *name,
                                       const struct fallback_target *t)
{
    struct monitored *p = mem_zalloc(sizeof *p + strlen(name) + 1);
    if (!p || map_set(&m->by_name, str_of(name), p, NULL) < 0) {
        mem_free(p);
        return NULL;
    }
    memcpy(p->name, name, strlen(name));
    p->monitor = m;
    p->state = installed(m, t);
    list_init(&p->link);
    loop_timer_init(&p->timer, timer_expired, p);
    return p;
}

static uint64_t hash_of(const struct net_addr *ipv4)
{
    return str_hash_stable(str_make(ipv4->ip, 4));
}

int fallback_monitor_track(struct fallback_monitor *m, const char *name,
                           const struct fallback_target *t, struct fallback *ret_state)
{
    const uint64_t identity = (t->boot + hash_of(&t->peer->address[0])) | 1;
    struct monitored *p = map_get(&m->by_name, str_of(name));
    if (!m->probe) {
        *ret_state = (struct fallback){0};
        return 0;
    }
    if (!p && !(p = monitored_new(m, name, t)))
        return -E_NOMEM;
    p->phase_ms =
        (uint32_t)(hash_of(&t->self->pods[0].addr) * hash_of(&t->peer->pods[0].addr) >> 32);
    if (p->identity != identity) {
        p->identity = identity;
        cancel(p);
        loop_timer_set(m->loop, &p->timer, FIRST_MS);
    }
    *ret_state = p->state;
    return 0;
}

void fallback_monitor_forget(struct fallback_monitor *m, const char *name)
{
    struct monitored *p = map_remove(&m->by_name, str_of(name));
    if (!p)
        return;
    if (p->state.standby)
        m->changed(m->ctx, name, &p->state, NULL);
    monitored_free(p);
}

void fallback_monitor_init(struct fallback_monitor *m)
{
    map_init(&m->by_name);
    list_init(&m->due);
    loop_timer_init(&m->pause, start_next, m);
}

void fallback_monitor_done(struct fallback_monitor *m)
{
    map_done(&m->by_name, monitored_free);
    loop_timer_cancel(m->loop, &m->pause);
}

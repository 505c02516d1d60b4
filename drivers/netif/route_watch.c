/* See route_watch.h. */
#include "drivers/netif/route_watch.h"

#include <net/if.h>
#include <unistd.h>

#include "drivers/netif/tunnel.h"
#include "kernel-glue/netlink/net_events.h"
#include "kernel-glue/netlink/owned.h"

/* A peer's entries end with the address of its IPv4 pod CIDR (tunnel.h). */
static void neighbor_changed(const struct route_watch *w, const struct net_event *e)
{
    const struct net_addr *a = &e->prefix.addr;
    struct net_prefix peer = {{.family = 4}, 32};
    const unsigned index = (unsigned)e->index;
    memcpy(peer.addr.ip, !a->family ? e->mac + 2 : a->family == 6 ? a->ip + 12 : a->ip, 4);
    if (index == if_nametoindex(TUNNEL_VXLAN_LINK) || index == if_nametoindex(TUNNEL_UDP_LINK) ||
        index == if_nametoindex(TUNNEL_GRE_LINK))
        w->lost(w->ctx, &peer);
}

static bool joins_network(const struct net_event *e)
{
    const unsigned host_bits = e->prefix.addr.family == 6 ? 128 : 32;
    return e->kind == NET_EVENT_ROUTE_ADDED && e->main &&
           (!e->prefix.bits ||
            (e->by_kernel && e->prefix.bits < host_bits && !net_addr_is_local(&e->prefix.addr)));
}

/* Another program's route with any other metric leaves ours in place. */
static bool displaces_route(const struct net_event *e)
{
    if (e->kind == NET_EVENT_ROUTE_REMOVED)
        return e->protocol == OWNED_PROTOCOL || e->local;
    return e->kind == NET_EVENT_ROUTE_ADDED && e->main && e->prefix.bits &&
           (e->metric == OWNED_METRIC || e->metric == OWNED_LEARNED_METRIC);
}

static void take_event(void *ctx, const struct net_event *e)
{
    const struct route_watch *w = ctx;
    if (displaces_route(e))
        w->lost(w->ctx, &e->prefix);
    else if (e->kind == NET_EVENT_NEIGHBOR)
        neighbor_changed(w, e);
    else if (joins_network(e) || (e->went_down && str_starts(str_of(e->name), STR(TUNNEL_LINKS))))
        w->lost(w->ctx, NULL);
}

static void receive(void *ctx, unsigned events)
{
    struct route_watch *w = ctx;
    (void)events;
    if (!net_events_read(w->news.fd, take_event, w))
        w->lost(w->ctx, NULL);
}

int route_watch_open(struct route_watch *w, struct loop *loop,
                     void (*lost)(void *ctx, const struct net_prefix *range), void *ctx,
                     struct err *err)
{
    int fd, rc = net_events_open(NET_EVENTS_NEIGHBORS, &fd, err);
    *w = (struct route_watch){.lost = lost, .ctx = ctx};
    loop_fd_init(&w->news, receive, w);
    if (rc == 0 && (rc = loop_fd_add(loop, &w->news, fd, POLL_IN)) < 0)
        close(fd);
    w->loop = rc == 0 ? loop : NULL;
    return rc;
}

void route_watch_close(struct route_watch *w)
{
    const int fd = w->news.fd;
    if (!w->loop)
        return;
    loop_fd_remove(w->loop, &w->news);
    close(fd);
}

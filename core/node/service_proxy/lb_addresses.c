/* See lb_addresses.h. */
#include "node/service_proxy/lb_addresses.h"

#include <stdio.h>

#include "kube/machine_api/node_balancer.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/route_feed.h"
#include "node/service_proxy/l2_announcer.h"
#include "node/service_proxy/table.h"

static struct str host_route(const struct net_addr *addr, char room[NET_ADDR_TEXT])
{
    const size_t n = strlen(net_addr_format(addr, false, room));
    snprintf(room + n, NET_ADDR_TEXT - n, "/%d", addr->family == 6 ? 128 : 32);
    return str_of(room);
}

static void withdraw(struct addresses *all, struct address_offer *offer)
{
    char route[NET_ADDR_TEXT];
    if (offer->addr.family)
        route_feed_remove(all->o->routes, host_route(&offer->addr, route));
    if (offer->l2_announcer)
        l2_announcer_withdraw(offer->l2_announcer, &offer->addr, offer->group_fd);
    *offer = (struct address_offer){0};
}

static int make_offer(struct addresses *all, struct address_offer *offer,
                      const struct net_addr *addr)
{
    char route[NET_ADDR_TEXT];
    int rc = route_feed_add(all->o->routes, ROUTE_FEED_SERVICE, host_route(addr, route));
    if (rc < 0)
        return rc;
    offer->addr = *addr;
    rc = l2_announcer_offer(&all->l2_announcers, all->o, addr, &offer->l2_announcer,
                            &offer->group_fd);
    if (rc == -E_NOT_FOUND && !all->o->routes)
        log_info("LoadBalancer IP %s is in no subnet of this node, which has no BGP "
                 "either: it is not announced",
                 route);
    if (rc == 0 || rc == -E_NOT_FOUND)
        return 0;
    withdraw(all, offer);
    return rc;
}

int addresses_offer(struct addresses *all, struct address_offers *offers,
                    const struct json *service)
{
    const struct json *ingress = !all->excluded && table_is_from_pool(service)
                                     ? json_path(service, "status.loadBalancer.ingress")
                                     : NULL;
    struct net_addr wanted[2] = {0}, addr;
    int rc = 0;
    for (const struct json *j = json_first(ingress); j; j = j->next)
        if (net_addr_parse(json_path_str(j, "ip"), false, &addr) == 0)
            wanted[addr.family == 6] = addr;
    for (size_t i = 0; i < 2 && rc == 0; i++) {
        if (net_addr_same_ip(&wanted[i], &offers->of[i].addr))
            continue;
        withdraw(all, &offers->of[i]);
        if (wanted[i].family)
            rc = make_offer(all, &offers->of[i], &wanted[i]);
    }
    return rc;
}

void addresses_withdraw(struct addresses *all, struct address_offers *offers)
{
    for (size_t i = 0; i < 2; i++)
        withdraw(all, &offers->of[i]);
}

int addresses_set_node(struct addresses *all, const struct json *node)
{
    const bool was_excluded = all->excluded;
    all->excluded = json_get(json_path(node, "metadata.labels"), NODE_EXCLUDED_LABEL);
    for (uint32_t i = 0; i < 2; i++) {
        const struct str range = json_str(json_at(json_path(node, "spec.podCIDRs"), i));
        if (range.n >= sizeof all->pod_ranges[i])
            return -E_INVALID;
        if (range.n && route_feed_add(all->o->routes, ROUTE_FEED_PODS, range) < 0)
            return -E_NOMEM;
        route_feed_remove(all->o->routes, str_of(all->pod_ranges[i]));
        STR_MUST_COPY(all->pod_ranges[i], sizeof all->pod_ranges[i], range);
    }
    return all->excluded != was_excluded;
}

void addresses_done(struct addresses *all)
{
    map_done(&all->l2_announcers, l2_announcer_free);
}

/* Notifications of what can break the pod network (rtnetlink). Changes through netlink_open_own are
 * left out where the kernel names their sender. Needs no privileges. */
#ifndef KERNEL_GLUE_NETLINK_NET_EVENTS_H
#define KERNEL_GLUE_NETLINK_NET_EVENTS_H

#include "lib/base/err.h"
#include "lib/port/net_prefix.h"

enum net_event_kind {
    NET_EVENT_LINK, /* added, changed or removed */
    NET_EVENT_ADDRESS_REMOVED,
    NET_EVENT_ROUTE_ADDED, /* also in the place of another, whose removal is not announced */
    NET_EVENT_ROUTE_REMOVED,
    NET_EVENT_RULE_REMOVED,
    /* Removed, or set by another program. A removed entry of a forwarding database has only `mac`.
     */
    NET_EVENT_NEIGHBOR,
    /* A tunnel sends frames for `mac` to `prefix`; family 0: to an unusual port, VNI or link. */
    NET_EVENT_FORWARDING_SET,
    NET_EVENT_SYSCTL, /* such as forwarding */
};

struct net_event {
    enum net_event_kind kind;
    int index;                /* of the link; 0: none */
    char name[16];            /* of a link */
    bool went_down;           /* a link that was up; also before it is removed */
    struct net_prefix prefix; /* of an address, route or neighbor */
    uint8_t mac[6];           /* of a link or neighbor */
    uint32_t metric;          /* of a route */
    uint32_t table;           /* of a route or rule */
    uint8_t protocol;         /* of a route */
    bool main, local;         /* it is in the main table; it leads to this machine */
    bool by_kernel;           /* it follows from an address */
};

/* Always of links and routes. */
enum net_event_topics { NET_EVENTS_NEIGHBORS, NET_EVENTS_SETTINGS /* the other kinds */ };

int net_events_open(enum net_event_topics topics, int *ret_fd, struct err *err) MUST_CHECK;
/* Calls fn for pending events, without blocking. False: some were lost. */
bool net_events_read(int fd, void (*fn)(void *ctx, const struct net_event *e), void *ctx);

#endif

/* The addresses at which this node serves ports, and the sockets that listen there. */
#ifndef PROXY_LISTENING_H
#define PROXY_LISTENING_H

#include "lib/base/map.h"
#include "node/service_proxy/proxy.h"

struct listening { /* set `o`, and zero the rest */
    const struct proxy_options *o;
    struct buf addrs; /* struct net_addr: the Node's, and secondary ones */
    struct map sockets;
    bool scanned, failed; /* the latter: `sockets` may lack some */
    int64_t scanned_ms;
};

void listening_done(struct listening *l);
bool listening_set_node(struct listening *l, const struct json *node); /* true: other addresses */
const struct net_addr *listening_addrs(const struct listening *l, size_t *ret_count);
bool listening_is_own(const struct listening *l, const struct net_addr *addr);
void listening_scan(struct listening *l); /* at most once a millisecond; logs a failure */
/* As of the last scan. at: one of the addresses; family 0: any of them. */
bool listening_has(const struct listening *l, struct str port, const struct net_addr *at);

/* As port_name of kube/machine_api/node_balancer.h. */
struct str listening_port_name(enum rules_protocol protocol, uint16_t number, char *ret_name);

#endif

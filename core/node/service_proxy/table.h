/* From objects to rules: a pure function, so that it can be tested without a network. */
#ifndef PROXY_TABLE_H
#define PROXY_TABLE_H

#include "kube/machine_api/silent_nodes.h"
#include "lib/codec/json.h"
#include "lib/port/rules.h"

/* A rule counts as TABLE_RULE_ENTRIES, and each backend and source range as one, once for the rules
 * that share it. IPVS shares none. The maximum fits one message to the runtime (RUNTIME_BODY_MAX). */
enum { TABLE_RULE_ENTRIES = 3, TABLE_ENTRIES_MAX = 1300000 };

struct table_node { /* what rules depend on of this node's Node */
    char zone[64];
    struct net_addr addrs[2]; /* its first InternalIP of IPv4 and of IPv6; family 0: none */
};

void table_node_read(const struct json *node, struct table_node *ret_node);
bool table_has_family(const struct json *service, uint8_t family); /* one that names none is of IPv4 */

struct table_input {
    struct arena *arena; /* the table lives in it */
    const char *node_name;
    struct table_node node;
    const struct silent_nodes *silent; /* may be NULL */
    bool ipvs;
    bool only_at_node; /* the service proxy is disabled */
    struct { /* the next Service is a load balancer at these addresses of this node */
        const struct net_addr *addrs;
        size_t addr_count;
        struct str ports; /* a port list of client/node_balancer.h */
    } at_node;
    struct str lost_node_ports; /* likewise: those of the next Service that get no rules */
    struct net_addr dns_addr;
    bool dns_delegated; /* a result: kube-dns has endpoints of a user, and so has rules */
    size_t service_count, service_size, entries;
    struct rules_service *services;
};

/* Whether an AddressPool has given the Service its load balancer's addresses. */
bool table_is_from_pool(const struct json *service);
bool table_has_source_ranges(const struct json *service); /* in the field or the annotation */
/* A port of the node that leads to a pod. */
int table_add_host_port(struct table_input *in, const struct rules_host_port *port) MUST_CHECK;
/* Adds the rules of one Service; slices: its EndpointSlices. Fields that do not parse are skipped:
 * the API validated them. -E_LIMIT: it has more than TABLE_ENTRIES_MAX. -E_NOMEM. */
int table_add(struct table_input *in, const struct json *service, const struct json *const *slices,
              size_t slice_count) MUST_CHECK;

#endif

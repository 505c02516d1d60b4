/*
 * Applies the rule of port_holders.h on this node. It makes the claims of LoadBalancer Services
 * (kube/machine_api/node_balancer.h), node ports, hostPorts and the ingress proxy, says which of
 * them get rules, stores the holders, and reports the losers in the Node's annotations.
 *
 * The kernel announces no new listeners, so they are polled while a port has rules or a loser.
 */
#ifndef PROXY_PORT_CLAIMS_H
#define PROXY_PORT_CLAIMS_H

#include "node/service_proxy/proxy.h"
#include "node/service_proxy/table.h"

struct port_claims;

/* o is kept. stale: the Service of this key ("ns/name") is to be set again, or with NULL, a round
 * is due for the hostPorts. It is called from the loop only. */
int port_claims_new(const struct proxy_options *o, void (*stale)(void *ctx, const char *key),
                    void *ctx, struct port_claims **ret_all) MUST_CHECK;
void port_claims_free(struct port_claims *all);              /* accepts NULL */
void port_claims_addresses_changed(struct port_claims *all); /* those of o->machine */
void port_claims_shut_down(struct port_claims *all);

/* The results below are 0 or -E_NOMEM. These two take all of the node's, and copy them. */
int port_claims_set_host_ports(struct port_claims *all, const struct rules_host_port *ports,
                               size_t count) MUST_CHECK;
int port_claims_set_ingress(struct port_claims *all, const struct json *ports) MUST_CHECK;

/* A round, once the caches have synced: begin, each Service that has changed, the hostPorts, and
 * if all of that has succeeded, end. */
int port_claims_begin(struct port_claims *all) MUST_CHECK;
/* For a Service of any type; NULL: it is gone. Fills in in->at_node and in->lost_node_ports. */
int port_claims_set_service(struct port_claims *all, struct str key, const struct json *service,
                            const struct json *const *slices, size_t slice_count,
                            struct table_input *in) MUST_CHECK;
/* If the hostPorts' rules may have changed, it says so, and adds all of them. */
int port_claims_host_rules(struct port_claims *all, struct table_input *in,
                           bool *ret_changed) MUST_CHECK;
void port_claims_end(struct port_claims *all);

#endif

/*
 * This node's side of LoadBalancer Services at the nodes' addresses
 * (kube/machine_api/node_balancer.h): which of their ports it opens. A port stays closed while a
 * hostPort has it or a socket listens on it. The kernel announces no new listeners, so they are
 * polled, but only while there is such a Service.
 */
#ifndef PROXY_NODE_BALANCERS_H
#define PROXY_NODE_BALANCERS_H

#include "node/service_proxy/proxy.h"
#include "node/service_proxy/table.h"

struct node_balancers;

/* o is kept. stale: the Service of this key ("ns/name") is to be set again; it is called from the
 * loop only. */
int node_balancers_new(const struct proxy_options *o, void (*stale)(void *ctx, const char *key),
                       void *ctx, struct node_balancers **ret_all) MUST_CHECK;
void node_balancers_free(struct node_balancers *all); /* accepts NULL */
/* For a Service of any type; NULL: it is gone. Fills in in->at_node. 0, -E_NOMEM. */
int node_balancers_set(struct node_balancers *all, struct str key, const struct json *service,
                       struct table_input *in) MUST_CHECK;
void node_balancers_addresses_changed(struct node_balancers *all); /* those of o->machine */
/* All of the node's. 0, -E_NOMEM. */
int node_balancers_set_host_ports(struct node_balancers *all, const struct rules_host_port *ports,
                                  size_t count) MUST_CHECK;

#endif

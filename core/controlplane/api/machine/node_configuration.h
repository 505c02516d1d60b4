/* NodeConfigurations in the API server. kube/machine_api/node_configuration.h describes the
 * protocol. */
#ifndef API_MACHINE_NODE_CONFIGURATION_H
#define API_MACHINE_NODE_CONFIGURATION_H

#include "controlplane/api/write.h"
#include "kube/machine_api/node_configuration.h"

/* All that are stored, but the one named `except`, which may be empty. */
int node_configurations_load(struct api *api, struct str except,
                             struct node_configurations *set) MUST_CHECK;
/* Calls fn with each stored object of a cluster-scoped resource, until it returns false. */
int node_configuration_each_stored(struct api *api, const char *group, const char *resource,
                                   bool (*fn)(void *ctx, struct store_value *v),
                                   void *ctx) MUST_CHECK;

/* GET nodemachines/NAME/layers: the layers that are meant for that node, with their secrets. */
void node_configuration_serve_layers(struct api_request *r);
/* Counts an authenticated request if it comes from another machine. A lone control plane node
 * reaches its own API whatever its addresses are, so this is how it learns that others still do. */
void node_configuration_count_request(struct api *api, const struct net_addr *peer);

/* Adds an error to the write if a node that it selects could not run pods afterwards. */
void node_configuration_check_capacity(struct write *w);
/* Adds an error to the write if a `wipe` would erase the last current copy of a replicated volume
 * that the object's annotation does not name. Out of memory fails the write's arena. */
void node_configuration_check_wipes(struct write *w);
/* For a dry run: warns of the nodes and processes that the write would affect. after: the object,
 * or NULL if it is deleted. */
void node_configuration_preview(struct write *w, struct json *after);

#endif

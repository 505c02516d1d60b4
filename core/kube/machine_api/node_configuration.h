/*
 * Which NodeConfigurations apply to a node, for the API server and the controllers.
 *
 * The controller (controllers/configuration) writes a request with a revision into NodeMachine's
 * spec.configuration. The node (machine/agent/configuration.c) reads its layers from the
 * subresource nodemachines/layers, so no NodeMachine holds a secret, and reports in
 * status.configuration:
 *
 *   Applying --> Trial --> Confirmed
 *      |           `-----> Reverted
 *      `--> Refused, or Superseded if the layers have changed since the request
 */
#ifndef CLIENT_NODE_CONFIGURATION_H
#define CLIENT_NODE_CONFIGURATION_H

#include "kube/machine_api/machine_configuration.h"
#include "lib/codec/selector.h"

#define NODE_CONFIGURATIONS_PATH "/apis/machine.keelson.dev/v1alpha1/nodeconfigurations"
/* A condition of a NodeConfiguration, about the generation that it has observed. */
#define NODE_CONFIGURATION_FIREWALL_CONFIRMED "FirewallConfirmed"

enum { NODE_CONFIGURATION_REVISION_BYTES = 17 };

/* NodeConfigurations in ascending precedence: cluster-wide, by selector, per node; then by
 * priority; then by name. Everything lives in the arena. */
struct node_configurations {
    struct arena *arena;
    struct node_configuration {
        struct node_configuration *next;
        struct json *object;
        struct selector selector;
    } *first;
};

int node_configurations_add(struct node_configurations *set, struct json *object) MUST_CHECK;
/* node: needs only its metadata. One that is being deleted selects no node. */
bool node_configuration_selects(const struct node_configuration *c, const struct json *node);
bool node_configuration_is_cluster_wide(const struct json *object);
bool node_configuration_is_for_control_plane(const struct json *node);
/* Identifies the layers of a node; "" if it has none. It does not depend on their secrets. */
void node_configurations_revision(const struct node_configurations *set, const struct json *node,
                                  char ret_revision[NODE_CONFIGURATION_REVISION_BYTES]);
/* The node's layers as [{name, uid, generation, config}], in the arena. */
struct json *node_configurations_layers(const struct node_configurations *set,
                                        const struct json *node, struct arena *a);
/* The NodeConfiguration whose `firewall` the node gets, or NULL. */
const struct json *node_configurations_firewall(const struct node_configurations *set,
                                                const struct json *node);
/* Whether the controller has recorded that an administrator has confirmed its current firewall. */
bool node_configuration_firewall_is_confirmed(const struct json *object);

#endif

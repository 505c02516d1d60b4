/*
 * Rolls NodeConfigurations out, one node at a time. kube/machine_api/node_configuration.h has the
 * protocol. Each reconcile puts every node into one state, from the objects alone:
 *
 *   CURRENT --(its layers change)--> PENDING --(request)--> BUSY --(Confirmed)--> CURRENT
 *                                       ^                     | Refused, Reverted, or no response
 *                                       `------------------ FAILED
 *                  a cause of the request, or its retry annotation, changes
 *
 * The NodeConfigurations that make a node differ are its causes. A node applies all its layers
 * together, so other changes wait while it is FAILED, and so do the nodes that have a cause of its
 * request. A finalizer keeps a deleted NodeConfiguration until the nodes have given it up.
 *
 *   survey.c      finds each node's state
 *   controller.c  starts the next node
 *   status.c      reports in the NodeConfigurations
 */
#ifndef CTL_CONFIGURATION_ROLLOUT_H
#define CTL_CONFIGURATION_ROLLOUT_H

#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/nodes/maintenance.h"
#include "kube/machine_api/node_configuration.h"

#define CONFIGURATION_FINALIZER "machine.keelson.dev/configuration"

enum configuration_node_state {
    CONFIGURATION_NODE_CURRENT,
    CONFIGURATION_NODE_PENDING,
    CONFIGURATION_NODE_BUSY,
    CONFIGURATION_NODE_FAILED,
};

struct configuration_node {
    const char *name;
    const struct json *node, *machine; /* only what is needed here; machine may be NULL */
    enum configuration_node_state state;
    bool ready;
    bool reachable; /* its kubelet reports, and so does its machine agent */
    char revision[NODE_CONFIGURATION_REVISION_BYTES]; /* that it should have */
    struct json *causes;                              /* names */
};

/* What one reconcile knows; it lives in its arena. */
struct configuration_survey {
    struct arena *arena;
    struct node_configurations set;
    struct map by_name;               /* struct node_configuration; the caller frees it */
    struct configuration_node *nodes; /* by name */
    size_t node_count;
    const struct configuration_node *busy;    /* or NULL */
    const struct configuration_node **failed; /* ends with NULL */
    const char *obstacle;                     /* why the next node cannot start; or NULL */
};

struct configuration_controller {
    struct ctl_unit unit;
    struct cache *configurations, *nodes, *machines, *upgrades;
    struct ctl_maintenance maintenance;
    struct map node_summaries, machine_summaries; /* by name, so that only changes are decoded */
    uint64_t timed_request; /* a hash of the one in progress, and when this leader first saw it */
    int64_t timed_since_ms;
};

int configuration_survey(struct configuration_controller *c,
                         struct configuration_survey *s) MUST_CHECK;
/* The NodeConfiguration of that name, or NULL. */
const struct json *configuration_find(const struct configuration_survey *s, struct str name);
bool configuration_has_cause(const struct json *causes, struct str name);
/* Identifies what these causes are for this node, with their retry annotations. */
const char *configuration_retry_of(const struct configuration_survey *s,
                                   const struct configuration_node *n, const struct json *causes);
/* The causes of the node's last request. */
const struct json *configuration_requested(const struct configuration_node *n);
/* A FAILED node whose request has a cause of n, or NULL. */
const struct configuration_node *configuration_blocker(const struct configuration_survey *s,
                                                       const struct configuration_node *n);

/* Plans the status of each NodeConfiguration, and releases deleted ones that are rolled back. */
void configuration_report(struct configuration_controller *c, const struct configuration_survey *s,
                          struct plan *p);
/* Plans the condition of a NodeConfiguration whose firewall an administrator has confirmed, which
 * spares workers their own confirmation. False: there is nothing to do. */
bool configuration_record_firewall(struct configuration_controller *c,
                                   const struct configuration_survey *s, struct plan *p);
/* Plans to add or remove the finalizer. False: there is nothing to do. */
bool configuration_set_finalizer(struct configuration_controller *c, struct plan *p,
                                 const struct json *object, bool wanted);

#endif

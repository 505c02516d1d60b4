/* Every plugin, and what two of them ask of a third. */
#ifndef SCHED_PLUGINS_PLUGINS_H
#define SCHED_PLUGINS_PLUGINS_H

#include "controlplane/scheduler/plugin.h"

extern const struct sched_plugin sched_gates, sched_unschedulable, sched_taints, sched_node_affinity,
    sched_node_ports, sched_resources_fit, sched_topology_spread, sched_pod_affinity, sched_balanced,
    sched_image_locality, sched_volume_binding, sched_volume_restrictions, sched_dynamic_resources;

extern const struct sched_plugin sched_volume_limits, sched_volume_zone, sched_node_name, sched_declared_features;
/* Has no functions: a profile that has it makes room (preempt.h). */
extern const struct sched_plugin sched_default_preemption;

/* spec.nodeSelector and required node affinity. */
bool sched_selects_node(const struct json *spec, const struct sched_node *node);
/* The first taint of the node that keeps the pod off, or NULL. */
const struct json *sched_untolerated(struct tolerations *tolerations,
                                     const struct sched_node *node);
uint64_t sched_tolerations_basis(struct sched_part *p, struct buf *key);

#endif

/*
 * Cgroup settings of containers, pods and QoS classes below /kubepods, as OCI linux.resources:
 *
 *   kubepods                  what is allocatable, and the margin in which eviction acts
 *     pod<uid>/<container>    Guaranteed: memory.min
 *     burstable/pod<uid>/…    weight by requests; memory.low, memory.high, a share of the swap
 *     besteffort/pod<uid>/…   the least weight, no protection
 */
#ifndef NODE_RESOURCES_LIMITS_H
#define NODE_RESOURCES_LIMITS_H

#include "node/kubelet/types.h"

/* spec: the pod's, with the resources that are meant. The runtime skips missing controllers. */
struct json *limits_of_container(struct arena *a, const struct container *c,
                                 const struct json *spec);
struct json *limits_of_pod(struct arena *a, const struct pod *p, const struct json *spec);

/* What pods may request of "cpu" (in thousandths), "memory", "hugepages-2Mi" ...; 0 for others. */
int64_t limits_allocatable(const struct node *n, struct str resource);

/* The three cgroups above the pods. Nothing is written before the first pod. */
int qos_cgroups_new(struct node *n, struct qos_cgroups **ret_qos_cgroups) MUST_CHECK;
void qos_cgroups_free(struct qos_cgroups *t); /* accepts NULL */
void qos_cgroups_refresh(struct node *n);     /* pods have come, gone or been resized */

void limits_refresh_containers(struct node *n); /* those that run get their limits again */
void limits_write_again(struct node *n); /* also the QoS classes: a controller has appeared */

#endif

/*
 * Whether a node can run pods: it is Ready, has no pressure, has room for pods, starts containers,
 * and has its disks and NICs.
 *
 * `node` is a Node. `machine` is the status of its NodeMachine, or NULL. Both may come from an
 * older release: what they do not report is not a fault.
 */
#ifndef HEALTH_NODE_H
#define HEALTH_NODE_H

#include "kube/health/report.h"

/* Conditions that a Node has only once they have been True. */
#define HEALTH_CONTAINERS_FAIL  "ContainerRuntimeUnhealthy"
#define HEALTH_SETTINGS_IGNORED "ConfigurationIgnored"
#define HEALTH_PODS_DO_NOT_FIT  "AllocatableExceeded"
#define HEALTH_PODS_FORBIDDEN   "RunningPodsForbidden"
#define HEALTH_HOST_PATHS_FULL  "HostPathsFull"
/* Trials ignore these: a tenant can cause the first, and no rollback cures the second. */
#define HEALTH_OPERATIONS_FAIL "OperationsFailing"
#define HEALTH_VOLUME_MISSING  "VolumeDataMissing"

/* With this reason, HEALTH_CONTAINERS_FAIL lists the features that the host lacks: if it is True,
 * those that stop pods, and otherwise notes. Release 0.3.0 overwrites this condition after a
 * rollback, which it would not do with a new one. */
#define HEALTH_HOST_REASON    "HostFeaturesMissing"
#define HEALTH_HOST_LACKS     "the host lacks "
#define HEALTH_HOST_SEPARATOR ". It also lacks "

enum { HEALTH_MIN_ALLOCATABLE_BYTES = 8 * 1024 * 1024 }; /* of memory, and of ephemeral storage */

/* Whether the kubelet's last report had this condition. After a rollback it may not. */
bool health_node_renews(const struct json *node, const char *type);

/* Adds the failed checks, and what else the owner should know of the machine. */
void health_node_check(struct health_report *r, const struct json *node,
                       const struct json *machine);

/* The state before a change, as an object to store: about 100 bytes for each disk and NIC. The next
 * release reads it, so members may be added but not changed. `paths` lists the network paths that
 * work (paths.h). Check a->failed. */
struct json *health_node_baseline(struct arena *a, const struct json *node,
                                  const struct json *machine);

/*
 * 0 if the node is Ready, fails no check that it passed in the baseline, and still has the
 * baseline's devices. Without a baseline (NULL), the checks of the Node must pass, except
 * HEALTH_PODS_DO_NOT_FIT and HEALTH_PODS_FORBIDDEN, which release 0.2.0 allows and does not show.
 * -E_UNAVAILABLE names the first difference, such as "the node has MemoryPressure: ...".
 *
 * The caller makes sure that both objects were reported after the change. Of `machine`, this reads
 * disks, interfaces and dataDisks.
 */
int health_node_compare(const struct json *baseline, const struct json *node,
                        const struct json *machine, struct err *err) MUST_CHECK;
/* The host lacks a feature that pods need, and the baseline does not show that it had it. Then the
 * change is not why the node is not Ready, or why a probe pod would fail. */
bool health_node_lacked_features(const struct json *baseline, const struct json *node);
/* Compares status.processes: one that was not failing in the baseline has restarted more than
 * once, and has failed in the last minute. now_ms: by the node's clock. */
int health_node_compare_processes(const struct json *baseline, const struct json *processes,
                                  int64_t now_ms, struct err *err) MUST_CHECK;

#endif

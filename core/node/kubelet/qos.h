/* Quality of service (pkg/apis/core/v1/helper/qos), and what follows from requests and limits. */
#ifndef NODE_QOS_H
#define NODE_QOS_H

#include "lib/codec/json.h"

enum qos { QOS_GUARANTEED, QOS_BURSTABLE, QOS_BEST_EFFORT };
enum { QOS_CLASSES = QOS_BEST_EFFORT + 1 };

enum qos qos_of(const struct json *spec);
bool qos_is_critical(const struct json *spec); /* of a system priority class */
const char *qos_name(enum qos q); /* "Guaranteed", "Burstable", "BestEffort" */
/* "pod<uid>", "burstable/pod<uid>", "besteffort/pod<uid>". */
void qos_cgroup(enum qos q, const char *uid, char *ret_path, size_t size);
/* Of a container's resources: kind "requests" or "limits"; -1: not set. */
int64_t qos_cpu_milli(const struct json *container, const char *kind);
int64_t qos_memory_bytes(const struct json *container, const char *kind);
int64_t qos_request(const struct json *container, const char *resource, bool milli); /* or 0 */
/* The container's own, else the pod's, else 0. */
int64_t qos_limit(const struct json *spec, const struct json *container, const char *resource, bool milli);
/* The pod has resources of its own (KEP-2837): what they name holds in place of the containers' sums. */
bool qos_has_own(const struct json *spec);
/* Requests of the whole pod as the scheduler counts them: the sum of the containers and sidecars,
 * or the largest init container with the sidecars before it; what the pod itself asks for in its place; and
 * overhead. */
int64_t qos_pod_request(const struct json *spec, const char *resource, bool milli);
/* upstream's pkg/kubelet/qos/policy.go */
int qos_oom_score_adj(const struct json *spec, const struct json *container, int64_t capacity_bytes);
/* Counted like its requests; 0 when neither the pod nor each of its containers has one. */
int64_t qos_pod_limit(const struct json *spec, const char *resource, bool milli);
int64_t qos_cpu_shares(int64_t cpu_milli);

enum { QOS_CPU_PERIOD_MS = 100 }; /* the default */
int64_t qos_cpu_quota_us(int64_t cpu_milli, int64_t period_us);

#endif

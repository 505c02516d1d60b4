/* The resources allocated to a pod and its containers: QoS class, cgroup and admitted requests. */
#ifndef NODE_RESOURCES_ALLOCATION_H
#define NODE_RESOURCES_ALLOCATION_H

#include "lib/port/machine_layout.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/types.h"

struct pod_requests {
    int64_t cpu_milli, memory_bytes, storage_bytes, huge_bytes[MEMORY_KINDS];
};

/* The pod's and the container's state of this folder. spec: NULL for an orphan, which requests
 * nothing. */
int allocation_pod_new(struct pod *p, const struct json *spec) MUST_CHECK;
void allocation_pod_free(struct pod *p);
int allocation_container_new(struct container *c) MUST_CHECK;
void allocation_container_free(struct container *c);

enum qos allocation_qos(const struct pod *p);
const char *allocation_cgroup(const struct pod *p); /* below /kubepods */
/* During a resize the larger of the old and the new. */
const struct pod_requests *allocation_requests(const struct pod *p);

#endif

/* Amounts of resources as the scheduler counts them: exact integers, never doubles. */
#ifndef SCHED_RESOURCES_H
#define SCHED_RESOURCES_H

#include "lib/codec/json.h"

struct extended_resource {
    struct str name; /* "example.com/gpu", "hugepages-2Mi"; terminated */
    int64_t amount;  /* of a pod or a list: never 0 */
};

struct resources {
    int64_t cpu_milli, memory_bytes, storage_bytes, pods;
    struct extended_resource *extended; /* sorted by name; in an arena */
    size_t extended_count;
};

struct pod_requests {
    struct resources resources;
    /* For scores, a container without a request counts as 100m and 200 MiB. */
    int64_t scored_cpu_milli, scored_memory_bytes;
};

/* Functions with an arena report a lack of memory in arena.failed. */

/* From a resource list ({"cpu": "100m", ...}); what does not parse counts as 0. */
void resources_of_list(struct arena *a, const struct json *list, struct resources *ret_r);
/* All zero, with the extended resources of `model`, whose names it shares. */
void resources_zero(struct arena *a, const struct resources *model, struct resources *ret_r);
/* The larger of the containers' sum and each init container, with sidecars (KEP-753), or else the
 * pod-level requests (KEP-2837); plus overhead. It counts as one pod. */
void resources_of_pod(struct arena *a, const struct json *pod, struct pod_requests *ret_requests);

/* Adds `times` times r, which may be negative, and never allocates: only the extended resources
 * that `to` has are counted. A node has those that it offers, and no pod can get another there. */
void resources_add(struct resources *to, const struct resources *r, int64_t times);
bool resources_equal(const struct resources *a, const struct resources *b);
int64_t resources_extended(const struct resources *r, struct str name);

#endif

/*
 * Rules of dynamic resource allocation that scheduler and controllers share.
 * Source: kubernetes.io, "Dynamic Resource Allocation".
 */
#ifndef DEVICES_DEVICES_H
#define DEVICES_DEVICES_H

#include "lib/codec/json.h"
#include "lib/codec/json_list_index.h"

#define DEVICES_GROUP     "resource.k8s.io"
#define DEVICES_API       "/apis/" DEVICES_GROUP "/v1/"
#define DEVICES_FINALIZER "resource.kubernetes.io/delete-protection"

enum {
    DEVICES_KEY = 400,
    DEVICES_OF_CLAIM = 32,
    DEVICES_CONSUMERS = 256,
    DEVICES_HEALTH_MESSAGE_BYTES = 1024
};

struct device_id {
    const char *driver, *pool, *device;
};

struct device_id device_of_result(const struct json *result);
struct device_id device_of_slice(const struct json *slice_spec, const struct json *device);
bool device_id_equal(struct device_id a, struct device_id b);
/* The entry of a claim's results or status.devices with the same device and share, or NULL. */
const struct json *device_find(const struct json *list, const struct json *entry);
/* The member of a map of attributes or capacities. A name without a domain is in the driver's. */
const struct json *device_property(const struct json *map, const char *driver, struct str name);
/* "DRIVER/POOL/DEVICE" and "DRIVER/POOL"; both return out. */
const char *device_key(struct device_id id, char out[DEVICES_KEY]);
const char *device_pool_key(struct device_id id, char out[DEVICES_KEY]);
bool device_rule_selects(const struct json *taint_rule, struct device_id id);

struct json_list_index devices_claim_statuses(const struct json *pod);
/* The claim of an entry of a pod's spec.resourceClaims. NULL: not made yet; "": none is needed. */
const char *devices_claim_name(struct json_list_index *statuses, const struct json *entry);
/* Whether a claim, and not the node, provides this extended resource of the pod. */
bool devices_claim_provides(const struct json *pod, struct str resource);
/* The name in allocatedResourcesStatus for an entry of a container's resources.claims. */
const char *devices_status_name(struct arena *a, const struct json *use);
const struct json *devices_first_result(const struct json *claim);
bool devices_allocated(const struct json *claim);
bool devices_reserved_for(const struct json *claim, const char *uid);
void devices_reserve(struct arena *a, struct json *claim, const char *pod, const char *uid);
int devices_finalizer_at(const struct json *claim); /* -1: it has none */

/* For the index "pool" of a cache of ResourceSlices. */
void devices_index_pool(const struct json *slice, void (*emit)(void *, const char *), void *arg);
/* For the index "resource-claim" of a cache of pods: "NAMESPACE/NAME" of their claims and
 * templates. */
void devices_index_needs(const struct json *pod, void (*emit)(void *, const char *), void *arg);

#endif

/* Services and the pods that they select: what the Endpoints and EndpointSlice controllers share. */
#ifndef CTL_SERVICE_PODS_H
#define CTL_SERVICE_PODS_H

#include "controlplane/controllers/pod_selection.h"
#include "controlplane/controllers/services/port_sets.h"

enum { SERVICE_ADDRESSES = 1000 }; /* of an Endpoints object, and of a mirrored subset */

struct service_unit {
    struct selecting selecting;
    struct cache *namespaces, *services, *out; /* out: Endpoints or EndpointSlices, set by the caller */
};

/* What is kept of a pod that serves, in one allocation. */
struct backend {
    struct list link;    /* in its slice */
    struct slice *slice;
    struct zone *zone, *serves; /* where it is, and what its hint says; NULL: not known, none */
    bool ready;
    struct port_set *ports;
    char address[]; /* JSON */
};

/* Wires services and their pods to the unit's keys ("ns/service"). size: of what embeds the unit. */
int service_unit_start(struct ctl *c, size_t size, const char *name, controller_reconcile_fn *reconcile,
                       struct service_unit **ret_unit) MUST_CHECK;

/* Nothing can be created in a namespace that is being deleted. */
bool service_may_create(const struct service_unit *u, const char *ns);
bool service_selects(const struct json *service); /* are its endpoints those of pods? */
/* Its families by their places, "IPv4" or "IPv6"; "": there is no second. */
const char *service_family(const struct json *service, uint32_t place);
/* NULL: it has none of that family, or has finished. */
const char *service_pod_address(const struct json *pod, const char *family);
/* Takes over the reference to the ports. NULL: out of memory, also if `ports` is NULL. */
struct backend *backend_new(const struct json *address, struct port_set *ports, bool ready);
void backend_free(struct backend *b); /* accepts NULL; after port_sets_done, use mem_free */
bool backend_same(const struct backend *a, const struct backend *b); /* either may be NULL */
struct json *service_target_ref(struct arena *a, const struct json *pod);
/* Is the pod to be shown by name in the service's DNS domain? */
bool service_names_pod(const struct json *service, const struct json *pod);

#endif

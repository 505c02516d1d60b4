/* Helpers for reading and writing EndpointSlices, shared by the EndpointSlice and mirroring
 * controllers. */
#ifndef CTL_SERVICES_SLICES_H
#define CTL_SERVICES_SLICES_H

#include "controlplane/controllers/ctl_int.h"

#define SLICES_OF_PODS  "endpointslice-controller.k8s.io"
#define SLICES_MIRRORED "endpointslicemirroring-controller.k8s.io"
#define SLICES_OF_PODS6 \
    "IPv6" /* no manager: the index of SLICES_OF_PODS leaves that family to this one */

/* Sets or removes the label service.kubernetes.io/headless, which is not the user's to pass on. */
void slices_label_headless(struct arena *a, struct json *labels, const struct json *service);

/* The cache, with one of the three indexes above, of the slices by
 * "namespace/service". A change of one of them enqueues that key. */
int slices_listen(struct ctl_unit *u, const char *index, struct cache **ret_cache) MUST_CHECK;

/* Without endpoints and ports yet; with the labels of its owner, a Service or Endpoints. */
struct json *slice_new(struct arena *a, const char *manager, const char *owner_kind,
                       const struct json *owner, const char *name, const char *address_type);
/* Creates or updates it. Annotations are left alone unless it has that member. False: it is so
 * already. trigger_ms: see trigger_time.h. It alone causes no write. */
bool slice_write(struct plan *p, const struct cache *slices, struct json *wanted,
                 int64_t trigger_ms);
void slice_delete(struct plan *p, const struct cache *slices, const struct object *o);

#endif

/* Pod-level resources, `spec.resources`: defaults, and consistency with the containers' resources.
 * Source: KEP-2837. */
#ifndef API_POD_RESOURCES_H
#define API_POD_RESOURCES_H

#include "controlplane/api/write.h"

/* Completes pod-level resources from the containers'; a spec without any stays as it is, and so
 * does a new pod of a workload from version 0.1.0. Call it after mutating admission, which may add
 * containers and their resources. */
void pod_resources_default(struct write *w, struct json *spec);
/* An update that omits pod-level resources keeps them, and a resize gets the defaults. */
void pod_resources_prepare_update(struct write *w);
/* Of a pod (f is NULL) or of a pod template at its real path. Stored objects may be inconsistent,
 * so nothing is reported if the stored object is, or for a workload from version 0.1.0. */
void pod_resources_validate(struct write *w, const struct field *f, const struct json *template);

#endif

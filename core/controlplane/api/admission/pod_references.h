/* Limits on the API objects that a pod may reference. */
#ifndef API_ADMISSION_POD_REFERENCES_H
#define API_ADMISSION_POD_REFERENCES_H

#include "controlplane/api/write.h"

/* A resource that the pod references, such as "secrets"; NULL: none. */
const char *pod_referenced_resource(const struct json *pod);
/* Whether a pod is admitted although this service account of its namespace does not exist. */
bool pod_may_lack_account(const struct write *w, struct str name);
/* The validating part of upstream's ServiceAccount admission: a mirror pod has no credentials, and
 * a service account can limit the Secrets of its pods. Nonzero: it has responded. */
int admit_pod_credentials(struct write *w);

#endif

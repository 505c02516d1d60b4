/*
 * Rules for pods and pod templates that an earlier release did not enforce. A write may break one
 * if the stored object already does, or the stored template from which the object is created. So
 * stored objects can still be updated, and stored workloads still get their pods.
 *
 * Every new rule belongs in the table in pod_rules.c, not in pod_spec_validate.
 */
#ifndef API_KINDS_PODS_POD_RULES_H
#define API_KINDS_PODS_POD_RULES_H

#include "controlplane/api/write.h"

/* Of a pod (f is NULL) or of a pod template at its real path. */
void pod_rules_validate(struct write *w, const struct field *f, const struct json *template);

#endif

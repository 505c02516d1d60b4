/* What field managers need to know of the scale subresource, which subresource.c serves. */
#ifndef API_VERBS_SCALE_H
#define API_VERBS_SCALE_H

#include "controlplane/api/write.h"

/* The dotted path of the field that a Scale's spec.replicas stands for; "" without a Scale. */
const char *scale_replicas_path(const struct schema_resource *res);
/* manager.c: adds managedFields to both views. config: the applied Scale, or NULL. nonzero:
 * answered. */
int manager_show_scale(struct write *w, const struct json *config);

#endif

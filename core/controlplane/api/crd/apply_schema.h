/* A compiled schema for server-side apply, which then finds a property without walking them all. */
#ifndef API_CRD_APPLY_SCHEMA_H
#define API_CRD_APPLY_SCHEMA_H

#include "controlplane/api/crd/node.h"
#include "kube/schema/apply/apply.h"

/* Behaves as apply_node_of_custom(root->schema). root may be NULL. */
struct apply_node crd_apply_schema(const struct crd_node *root);

#endif

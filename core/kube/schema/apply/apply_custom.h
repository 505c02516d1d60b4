/* For callers of apply_node_of_custom that have an index of the schema's properties. */
#ifndef SCHEMA_APPLY_APPLY_CUSTOM_H
#define SCHEMA_APPLY_APPLY_CUSTOM_H

#include "kube/schema/apply/apply.h"

/* As ops->field. property: the schema that `properties` has for the key, or NULL. */
bool apply_custom_field(struct apply_node n, struct str key, const struct json *property,
                        struct apply_node *ret, bool *ret_named);

#endif

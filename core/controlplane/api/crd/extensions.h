/* Validates a value against the x-kubernetes extensions of its schema, except for rules. */
#ifndef API_CRD_EXTENSIONS_H
#define API_CRD_EXTENSIONS_H

#include "controlplane/api/crd/node.h"

/* The elements of sets, and the keys of map lists, are unique. */
void crd_validate_lists(struct field_errors *e, const struct crd_node *n, const struct field *path,
                        const struct json *value);
/* Embedded resources have a valid apiVersion, kind and metadata. */
void crd_validate_embedded(struct field_errors *e, const struct crd_node *n,
                           const struct field *path, const struct json *value);
/* Only their types, which upstream checks while it decodes a request. */
void crd_validate_embedded_types(struct field_errors *e, const struct crd_node *n,
                                 const struct field *path, const struct json *value);

#endif

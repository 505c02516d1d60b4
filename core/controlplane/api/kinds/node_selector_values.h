/*
 * Label values in node selectors. Stored objects may have invalid ones, so a selector is not
 * checked if the stored object has one at the same place. `f` must be the selector's real path.
 */
#ifndef API_KINDS_NODE_SELECTOR_VALUES_H
#define API_KINDS_NODE_SELECTOR_VALUES_H

#include "controlplane/api/write.h"

/* What an object has at a field's path, or NULL. */
const struct json *field_value_at(const struct json *root, const struct field *f);

void node_selector_values_validate(struct write *w, const struct field *f,
                                   const struct json *selector);
/* The required node affinity of a pod (f is NULL) or of a pod template. */
void node_affinity_values_validate(struct write *w, const struct field *f,
                                   const struct json *template);
/* A preferred term may have invalid values; it then matches no node. */
void node_term_values_warn(struct write *w, const struct field *f, const struct json *term);

#endif

/*
 * Label indexes for informer caches, to find objects by selector (lib/codec/selector.h) without
 * scanning a namespace. Lookups return a superset of the matches, so callers still apply the
 * selector.
 */
#ifndef CLIENT_LABELS_H
#define CLIENT_LABELS_H

#include "kube/client/cache.h"
#include "lib/codec/selector.h"

enum { LABELS_VALUE = 512 }; /* holds a namespace, a label's key and its value */

/* The index value of a label; with an empty key, that of the whole namespace. */
const char *labels_value(char to[LABELS_VALUE], const char *ns, struct str key, struct str value);
/* Emits all index values of an object. */
void labels_index(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* The same, only for objects without a controller. */
void labels_index_orphan(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* Visits the objects that have the selector's rarest label, in an index built by one of the above.
 */
void labels_candidates(const struct cache *c, const char *index, const char *ns,
                       const struct selector *s, bool (*fn)(void *ctx, struct object *o),
                       void *ctx);

/* The label of a map that is likely to match the fewest objects, or NULL. */
const struct json *labels_most_selective(const struct json *labels);
/* Indexes an object under one label that its spec.selector requires. The index must be named
 * "selects". */
void labels_index_selects(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* Visits the objects of that index whose selector may match `tree`. */
void labels_candidate_selectors(const struct cache *c, const struct json *tree,
                                bool (*fn)(void *ctx, struct object *o), void *ctx);

#endif

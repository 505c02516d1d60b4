/*
 * Finding objects by label selector without reading a whole namespace. Selectors themselves are
 * codec/selector.h's. Indexes give candidates: all that match and perhaps others, so callers match.
 */
#ifndef CLIENT_LABELS_H
#define CLIENT_LABELS_H

#include "client/cache.h"
#include "codec/selector.h"

enum { LABELS_VALUE = 512 }; /* holds a namespace, a label's key and its value */

/* What a label is filed under; with an empty key, what everything of the namespace is. */
const char *labels_value(char to[LABELS_VALUE], const char *ns, struct str key, struct str value);
/* All that an object is filed under. */
void labels_index(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* The same, only of objects without a controller. */
void labels_index_orphan(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* Of an index made by one of the two: the objects that have the selector's rarest label. */
void labels_candidates(const struct cache *c, const char *index, const char *ns,
                       const struct selector *s, bool (*fn)(void *ctx, struct object *o),
                       void *ctx);

/* Of a map of labels the one that the fewest are likely to have, or NULL. */
const struct json *labels_most_telling(const struct json *labels);
/* Files an object under one label that its spec.selector demands. Under the name "selects". */
void labels_index_selects(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* Of that index: those that may select an object. */
void labels_suitors(const struct cache *c, const struct json *tree,
                    bool (*fn)(void *ctx, struct object *o), void *ctx);

#endif

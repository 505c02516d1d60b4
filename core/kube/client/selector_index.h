/*
 * Index of caller-owned items by namespace and label; labels.h does the same for cached objects.
 * The empty namespace is an ordinary one. Zero-initialized means empty, and an emptied index holds
 * no memory.
 */
#ifndef CLIENT_SELECTOR_INDEX_H
#define CLIENT_SELECTOR_INDEX_H

#include "kube/client/labels.h"
#include "lib/base/map.h"

struct selector_index {
    struct map by_name;
};
struct selector_index_entry; /* the index entries of one item; NULL at first */
typedef void selector_index_fn(void *ctx, void *item); /* must not change the index */

/* Adding may fail half-way with -E_NOMEM; selector_index_remove undoes that too. */
int selector_index_add(struct selector_index *s, const char *name, void *item,
                       struct selector_index_entry **places) MUST_CHECK;
void selector_index_remove(struct selector_index *s, struct selector_index_entry **places);
size_t selector_index_count(const struct selector_index *s, const char *name);
void selector_index_each(const struct selector_index *s, const char *name, selector_index_fn *fn,
                         void *ctx);

/* The selector's In term that matches the fewest items, and their number; or NULL. */
const struct selector_term *selector_index_rarest(const struct selector_index *s, const char *ns,
                                                  const struct selector *selector,
                                                  size_t *ret_count);
/* Indexes an item that has a selector under one label that the selector requires. */
int selector_index_add_selector(struct selector_index *s, const char *ns,
                                const struct selector *selector, void *item,
                                struct selector_index_entry **places) MUST_CHECK;
/* Visits once each item whose selector may match these labels. */
void selector_index_candidates(const struct selector_index *s, const char *ns,
                               const struct json *labels, selector_index_fn *fn, void *ctx);

#endif

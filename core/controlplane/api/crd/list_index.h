/*
 * Finds the elements of a list with x-kubernetes-list-type `set` or `map` in constant time: by
 * value in a set, by the key fields in a map. Short lists are searched, and so are others if there
 * is no memory for the hash table. The list must not change while the index lives.
 */
#ifndef API_CRD_LIST_INDEX_H
#define API_CRD_LIST_INDEX_H

#include "lib/codec/json.h"

struct list_index {
    const struct json *list, *keys;
    const struct json **slots;
    size_t mask;
};

/* list: may be NULL or of another type. keys: x-kubernetes-list-map-keys, or NULL for a set. */
struct list_index list_index_of(const struct json *list, const struct json *keys);
void list_index_done(struct list_index *x);
#define CLEANUP_LIST_INDEX __attribute__((cleanup(list_index_done)))

/* An index by value that lives as long as the arena. NULL: out of memory. */
const struct list_index *list_index_new_set(struct arena *a, const struct json *list);

/* The first element with the same identity, or NULL. */
const struct json *list_index_find(const struct list_index *x, const struct json *element);

#endif

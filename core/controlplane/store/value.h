/* Making values; references are in store.h. */
#ifndef STORE_VALUE_H
#define STORE_VALUE_H

#include "controlplane/store/store.h"

/* Revisions are 0 until it is applied. */
int store_value_new(struct str key, struct str bytes, void (*attach_free)(void *),
                    struct store_value **ret_value) MUST_CHECK;

/* Of plain and packed values alike, also on another thread. */
struct buf;
void store_value_append(struct buf *b, const struct store_value *v); /* the key, then the bytes */
int64_t store_value_hash(const struct store_value *v);               /* store_hash of the bytes */
uint64_t store_value_checksum(const struct store_value *v); /* of key and bytes; replicas compare sums of these */

/* What a plain value costs in memory. */
static inline uint64_t store_value_cost(const struct store_value *v)
{
    return v ? sizeof(*v) + v->key_size + v->size : 0;
}

#endif

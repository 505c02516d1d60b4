/* Adds up the memory of values that several holders share, each value once. Holds no references. */
#ifndef STORE_VALUE_SET_H
#define STORE_VALUE_SET_H

#include "controlplane/store/store.h"
#include "lib/base/map.h"

/* All-zero is an empty set, and an empty set holds no memory. */
struct value_set {
    struct map holders; /* by a value's address: their number */
    uint64_t bytes;
};

int value_set_add(struct value_set *set, const struct store_value *v) MUST_CHECK; /* -E_NOMEM */
void value_set_remove(struct value_set *set, const struct store_value *v); /* undoes one add */

#endif

/*
 * An ordered map from byte strings to pointers, sorted by str_cmp, with rank queries. Keys are
 * copied; the caller owns the values. Operations take logarithmic time. Zero-initialized means
 * empty.
 */
#ifndef CLIENT_ORDERED_H
#define CLIENT_ORDERED_H

#include "lib/base/str.h"

struct ordered_entry { /* stays where it is until removed */
    struct ordered_entry *child[2];
    union {
        void *value;
        size_t number;
    };
    uint32_t size, priority, key_bytes;
    char key[]; /* terminated */
};

struct ordered {
    struct ordered_entry *root;
    uint64_t added;
};

void ordered_done(struct ordered *o);
/* The entry of a key, made with the value zero when missing. NULL: out of memory. */
struct ordered_entry *ordered_at(struct ordered *o, struct str key) MUST_CHECK;
void ordered_remove(struct ordered *o, struct ordered_entry *e); /* accepts NULL */
/* How many keys are below this one. */
size_t ordered_rank(const struct ordered *o, struct str key);
/* The entry of that rank, or NULL. */
struct ordered_entry *ordered_nth(const struct ordered *o, size_t rank);

/* Numbers as parts of keys: eight bytes that sort as they do. */
void ordered_put_i64(char *to, int64_t n);
int64_t ordered_get_i64(const char *from);

#endif

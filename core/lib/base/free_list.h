/*
 * The links between freed blocks, for slab.c and mem.c. A link is masked, and has a checksum of its
 * value and address under a key of the process. So a second free of a block aborts, and so does the
 * allocation that would follow an overwritten link.
 */
#ifndef BASE_FREE_LIST_H
#define BASE_FREE_LIST_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/assert.h"

/* The start of a freed block. */
struct free_block {
    uintptr_t masked_next, checksum;
};

extern struct free_list_keys {
    uintptr_t mask, checksum;
} free_list_keys __attribute__((visibility("hidden")));

static inline uintptr_t free_list_checksum(const void *at, uintptr_t value)
{
    return ((uintptr_t)at ^ value ^ free_list_keys.checksum) * (free_list_keys.mask | 1);
}

static inline bool block_is_free(const struct free_block *b)
{
    return b->checksum == free_list_checksum(b, b->masked_next);
}

static inline void free_list_link(struct free_block *b, const void *next)
{
    ASSERT(!block_is_free(b));
    b->masked_next = (uintptr_t)next ^ free_list_keys.mask;
    b->checksum = free_list_checksum(b, b->masked_next);
}

/* Returns the next block. Nothing of the link stays in this one. */
static inline void *free_list_unlink(struct free_block *b)
{
    ASSERT(block_is_free(b));
    const uintptr_t next = b->masked_next ^ free_list_keys.mask;
    /* volatile, because the compiler drops a store that free() follows */
    *(volatile struct free_block *)b = (struct free_block){0};
    return (void *)next;
}

#endif

/*
 * Small blocks for mem.h, which alone uses it: sizes up to SLAB_MOST in steps of 16 bytes, without a head
 * of their own, from slabs of one size each. An object of the store costs what it holds, and taking
 * and giving back a block is a few instructions.
 *
 * Thread: the first one that takes a block owns all slabs; others are refused blocks, but may give back
 * what they were handed. Where sanitizers watch, mem.h does without.
 */
#ifndef BASE_SLAB_H
#define BASE_SLAB_H

#include <stdbool.h>
#include <stddef.h>

enum { SLAB_MOST = 8192 };

/* Aligned to 16 bytes, not zeroed. NULL: not from here (size, thread, or nothing left). */
void *slab_take(size_t size);
bool slab_has(const void *p); /* p came from slab_take */
size_t slab_size(const void *p); /* what the block holds: at least what was asked for */
void slab_give(void *p);
/* Gives the kernel the pages that hold no block, but for empty slabs that were used since the last call.
 * Does nothing on other threads than the owner. */
void slab_trim(void);
/* The same for the whole pages within any memory, whose content is lost. */
void slab_release_pages(void *p, size_t size);

#endif

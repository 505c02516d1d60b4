/*
 * Packs the values of a large store: each becomes a delta (delta.h) against a base that it shares
 * with similar values. A value is packed before it enters the tree, and never changes afterwards.
 * Nothing outside the process can tell, so replicas may pack differently or not at all.
 *
 * Invariants
 *  1. A base lives as long as a value refers to it. The packer holds no reference.
 *  2. A delta and its base together have at most 1.5 times the size of the text, plus one step. So
 *     the store's quota, which counts texts, still bounds the memory if every base has one user.
 */
#ifndef STORE_PACKER_H
#define STORE_PACKER_H

#include "controlplane/store/store.h"

struct packer_base {
    uint32_t refs, size;
    struct packer_base **slot; /* where the packer offers it to new values; or NULL */
    char text[];
};

/* Follows the key of a packed value, unaligned. The delta follows it. */
struct packed_head {
    struct packer_base *base;
    uint64_t checksum; /* store_value_checksum, which would otherwise need the text */
};

struct packer {
    struct store_packing o;
    struct packer_base **slots; /* NULL until the first value is packed */
};

void packer_init(struct packer *p, struct store_packing o);
void packer_done(struct packer *p); /* its values stay valid */

/* Replaces the caller's reference to a plain value by one to its packed form, which takes over
 * `attached`. held_bytes: of the keys and values that the store has already. The value stays as it
 * is if the options exclude it or memory runs out. */
void packer_pack(struct packer *p, uint64_t held_bytes, struct store_value **value);

void packer_base_unref(struct packer_base *base);

#endif

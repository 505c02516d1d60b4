/*
 * The hard state: the store's identity, term and vote, in the file "hard". Two slots of one block
 * each hold the same content; a change writes and syncs the first, then the second, and counts
 * when both are durable. So one torn or flipped slot never loses what was promised: the other one
 * has it, and of two good ones the newer is taken (never promised, but harmless); opening makes
 * them equal again.
 *
 * A slot, little-endian: "KEELHRD1", u32 version, u32 CRC32C of the rest of the 88 bytes,
 * u64 log id, u64 sequence, u64 term, u64 vote, u64 flags (1: began as one that waits to be added to
 * a cluster; 2: goes on alone, see survivor.h; 4: was removed from its cluster), u64 lost term,
 * u64 others, u64 member id (the log id, until it goes on alone), u64 former member id.
 */
#ifndef STORE_DISK_HARD_H
#define STORE_DISK_HARD_H

#include "lib/port/disk.h"
#include "lib/raft/raft.h"

struct hard_file {
    struct disk_file *file;
    uint64_t log_id, sequence;
    struct raft_hard hard;
    bool joins;
    bool alone;         /* the next opening makes it a cluster of its own */
    bool removed;       /* from its cluster, for good */
    uint64_t member_id; /* as which the others know it */
    uint64_t former_id; /* as which those knew it without whom it went on; 0: none */
    uint64_t lost_term; /* the log may lack entries of this term and before; 0: it lacks none */
    uint64_t others;    /* members besides this one, when that was last saved */
};

/* Makes the file, durably, under its name. */
int hard_create(struct disk *d, uint64_t log_id, bool joins, struct err *err) MUST_CHECK;
/* -E_NOT_FOUND: no such file; -E_CORRUPT: both slots are bad. */
int hard_open(struct disk *d, struct hard_file *ret_file, struct err *err) MUST_CHECK;
int hard_save(struct disk *d, struct hard_file *f, struct raft_hard hard, uint64_t others, bool removed,
              struct err *err) MUST_CHECK;
/* It goes on alone, as member_id, in the next term: whatever was lost or promised is void. */
int hard_save_alone(struct disk *d, struct hard_file *f, uint64_t member_id, struct err *err) MUST_CHECK;
/* It does: there are no others. */
int hard_save_begun(struct disk *d, struct hard_file *f, struct err *err) MUST_CHECK;
/* Before anything of a damaged log goes: it lost entries of terms up to the present one, and the
 * next term begins. */
int hard_save_lost(struct disk *d, struct hard_file *f, struct err *err) MUST_CHECK;
void hard_close(struct disk *d, struct hard_file *f); /* harmless when not open */

#endif

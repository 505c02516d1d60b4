/*
 * Disk space that only the store can use: spare files in its directory, whose blocks and inodes are
 * allocated while there is room. A block that is freed on a full disk goes to whoever writes next,
 * so the store frees none: a spare is renamed into a log segment, snapshot or key file, and a file
 * that is no longer needed is zeroed and becomes a spare again.
 *
 * The reserve wraps the store's disk. It differs from a plain disk in one way: a file may have
 * zeros after what was written to it, or where it was truncated.
 *
 * Invariants
 *  1. "spare-KIND-N" holds only zeros. One that may hold anything else is "spare-KIND-N.used".
 *  2. A file's new name is durable before its contents change.
 *
 * One thread at a time. Other releases ignore the spares.
 */
#ifndef STORE_DISK_RESERVE_H
#define STORE_DISK_RESERVE_H

#include "lib/port/disk.h"

struct reserve;

/* Finds the spares that exist and replaces *disk by the wrapper, whose `done` frees the reserve and
 * closes the original. Its free_bytes is less by what the reserve has yet to allocate. slack_bytes:
 * by how much a snapshot may grow while the disk is full. On failure *disk is unchanged. */
int reserve_open(struct disk *disk, uint64_t segment_file_bytes, uint64_t slack_bytes,
                 struct reserve **ret_reserve) MUST_CHECK;

/* The size that a snapshot would have now. */
void reserve_set_snapshot_bytes(struct reserve *r, uint64_t bytes);

/* Allocates or zeroes a bounded piece. False if there is nothing to do, or no room for it. */
bool reserve_step(struct reserve *r);

struct reserve_room {
    unsigned segments;       /* spares that can hold a whole segment */
    uint64_t snapshot_bytes; /* of the largest spare for a snapshot */
    bool needs_compaction;   /* a spare segment is missing, and only the log can supply it */
};
struct reserve_room reserve_room(const struct reserve *r);

#endif

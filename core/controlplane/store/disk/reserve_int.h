/* Shared by reserve.c, which keeps the spares, and reserve_disk.c, which wraps the disk. */
#ifndef STORE_DISK_RESERVE_INT_H
#define STORE_DISK_RESERVE_INT_H

#include "controlplane/store/disk/reserve.h"

enum reserve_kind { RESERVE_LOG, RESERVE_SNAPSHOT, RESERVE_KEYS, RESERVE_KINDS };

/* Two, because the file that the first one replaces may be too small to take its place. */
enum { RESERVE_SPARES = 2 };

struct spare {
    bool exists;
    bool used;      /* its name ends in ".used" */
    bool allocated; /* by this process: a copy of the directory may have made it sparse */
    uint64_t size, zeroed_to;
};

struct reserve {
    struct disk disk;
    uint64_t slack_bytes;
    uint64_t needed_bytes[RESERVE_KINDS];
    struct spare spares[RESERVE_KINDS][RESERVE_SPARES];
};

extern const struct disk_ops reserve_disk_ops; /* ctx: the reserve */

/* What the spares lack. */
uint64_t reserve_missing_bytes(const struct reserve *r);
/* The file system could fill up before a file of this kind is complete. */
bool reserve_is_low(const struct reserve *r, enum reserve_kind kind);
/* Gives the largest spare this name. -E_NOT_FOUND: there is none. */
int reserve_take(struct reserve *r, enum reserve_kind kind, const char *name) MUST_CHECK;
/* Removes the name. The file becomes a spare if one is missing or too small. */
int reserve_release(struct reserve *r, enum reserve_kind kind, const char *name) MUST_CHECK;
int reserve_write_zeros(struct reserve *r, struct disk_file *f, uint64_t from,
                        uint64_t to) MUST_CHECK;

#endif

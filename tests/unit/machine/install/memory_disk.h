/* A large, sparse disk in memory, which at a power cut loses any of the sectors since its last
 * sync.
 */
#ifndef TESTS_UNIT_INSTALL_MEMORY_DISK_H
#define TESTS_UNIT_INSTALL_MEMORY_DISK_H

#include "lib/base/buf.h"
#include "lib/codec/gpt.h"

enum { MIB = 1 << 20 };

struct memory_disk {
    struct gpt_disk io;
    uint8_t *bytes;
    uint64_t writes;
    uint64_t cut_in; /* the write or sync, from 1, at which it loses power; 0: none */
    bool off, unreadable;
    uint64_t bad_at; /* a byte that does not keep what is written; 0: none */
    struct buf undo;
};

void memory_disk_init(struct memory_disk *d, uint64_t mib, unsigned sector_bytes);
void memory_disk_done(struct memory_disk *d);
/* The seed decides which sectors are lost. */
void memory_disk_power_on(struct memory_disk *d, uint64_t seed);

#endif

/*
 * Notices that a disk or partition may have been formatted or wiped through a device node outside
 * /dev, such as a container's, which uevent_open_writes cannot see. It compares the kernel's count
 * of written sectors with that at the last probe, which a file in /run holds.
 *
 * A device in use is written all the time. So a mounted file system is skipped, and any other
 * device is compared half as often after each probe that followed a write and found the same kind
 * of content. For a blank one that ends early, because it must not look empty for long.
 */
#ifndef DRIVERS_BOOT_DISK_WRITES_H
#define DRIVERS_BOOT_DISK_WRITES_H

#include "lib/base/buf.h"

enum { DISK_WRITES_FILE_BYTES = 64 << 10 };

enum disk_content { DISK_BLANK, DISK_UNKNOWN, DISK_RECOGNIZED };

struct disk_writes { /* of one update */
    char before[DISK_WRITES_FILE_BYTES];
    struct buf after;
};

void disk_writes_begin(struct disk_writes *w);
/* Of a device such as "sda1". Read it before the probe. */
uint64_t disk_writes_count(const char *device);
void disk_writes_add(struct disk_writes *w, const char *device, uint64_t count,
                     enum disk_content content);
/* Replaces the file, and frees what w holds. */
int disk_writes_end(struct disk_writes *w, struct err *err) MUST_CHECK;

/* Whether an update is due. `poll` counts the calls, which are 5 s apart. Allocates nothing, and
 * reads no disk. */
bool disk_writes_poll(uint64_t poll);

#endif

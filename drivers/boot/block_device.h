/* A whole disk, open, with its GUID partition table. */
#ifndef DRIVERS_BOOT_BLOCK_DEVICE_H
#define DRIVERS_BOOT_BLOCK_DEVICE_H

#include "lib/codec/gpt.h"

enum { BLOCK_PATH = 80 };

struct block_device {
    int fd;
    char path[BLOCK_PATH]; /* "/dev/sda" */
    struct gpt_disk disk;
    struct gpt table;
};

/* path may be a symbolic link; flags as for open(2). *d must not move while it is open.
 * -E_NOT_FOUND: no such disk, or it has no table. */
int block_device_open(struct block_device *d, const char *path, int flags,
                      struct err *err) MUST_CHECK;
void block_device_close(struct block_device *d);
/* "/dev/sda2", "/dev/nvme0n1p2". */
const char *block_device_partition(const struct block_device *d, unsigned number,
                                   char ret_path[BLOCK_PATH]);
/* Opens a partition of the table. -E_BUSY: it stayed in use for some seconds; -E_AGAIN: the kernel
 * does not know it yet. */
int block_device_open_partition(const struct block_device *d, unsigned number, int flags,
                                int *ret_fd, struct err *err) MUST_CHECK;
/* Points a symbolic link at a device node, atomically, creating its directory. */
int block_device_link(const char *link, const char *target, struct err *err) MUST_CHECK;

#endif

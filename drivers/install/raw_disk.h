/* A whole disk or a raw disk image, whatever it holds. */
#ifndef DRIVERS_INSTALL_RAW_DISK_H
#define DRIVERS_INSTALL_RAW_DISK_H

#include "lib/codec/gpt.h"

enum raw_disk_access {
    RAW_DISK_READ,
    RAW_DISK_WRITE,
    RAW_DISK_EXCLUSIVE, /* -E_BUSY if it is mounted, or if a hypervisor has locked the image */
};

struct raw_disk {
    int fd;
    struct gpt_disk io; /* after a sync, reads come from the disk and not from the page cache */
};

/* *d must not move while it is open. raw_disk_close may be called also after a failure. */
int raw_disk_open(struct raw_disk *d, const char *path, enum raw_disk_access access,
                  struct err *err) MUST_CHECK;
void raw_disk_close(struct raw_disk *d);
/* By a mount, RAID, LVM, LUKS or swap, on the device or on one of its partitions. */
bool raw_disk_is_claimed(const char *path);

#define CLEANUP_RAW_DISK __attribute__((cleanup(raw_disk_close)))

#endif

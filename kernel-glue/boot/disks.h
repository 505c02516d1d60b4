/* Block devices: their size and partitions in the kernel, mounting, growing ext4, its errors. */
#ifndef KERNEL_GLUE_BOOT_DISKS_H
#define KERNEL_GLUE_BOOT_DISKS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

int disks_geometry(int fd, uint64_t *ret_bytes, unsigned *ret_sector_bytes) MUST_CHECK;
/* Makes the kernel's partition of an open disk match the table, also while others are in use. */
int disks_set_partition(int fd, unsigned number, uint64_t offset, uint64_t bytes,
                        struct err *err) MUST_CHECK;
/* Makes the kernel read the table again. -E_BUSY: a partition is open. */
int disks_reread_partitions(int fd) MUST_CHECK;
/* While it is set, the kernel refuses writes to the partition, also its own. */
int disks_set_read_only(const char *device, bool read_only, struct err *err) MUST_CHECK;

/* Without devices and set-user-ID programs. errno is kept. */
int disks_mount(const char *device, const char *type, const char *where, bool read_only,
                const char *options, struct err *err) MUST_CHECK;
int disks_mount_memory(const char *where, struct err *err) MUST_CHECK;
int disks_bind(const char *source, const char *where, struct err *err) MUST_CHECK;
int disks_unmount(const char *where) MUST_CHECK;
/* Lazy unmount: the file system is released when the last file that is open in it is closed. */
int disks_detach(const char *where) MUST_CHECK;
/* Of the file system, so of all its mounts. -E_BUSY: a file is open for writing. errno is kept. */
int disks_remount_read_only(const char *where) MUST_CHECK;
/* Writes everything, marks the journal clean and blocks all later writes. errno is kept. */
int disks_freeze(const char *where) MUST_CHECK;

/* Tells the disk which blocks of a mounted file system are free. False if it cannot discard. */
bool disks_discard_free_space(const char *where);
/* Nothing can be created in the directory, not even by root. It can still be mounted on. */
int disks_set_immutable(int dir_fd) MUST_CHECK;
/* Clears the immutable and append-only flags in a tree, as far as that is possible. */
void disks_clear_immutable(const char *path);

/* Grows a mounted ext4 to this many blocks. */
int disks_grow_ext4(const char *where, uint64_t blocks, struct err *err) MUST_CHECK;
/* A descriptor that becomes readable when the kernel finds an error in this mounted file system. */
int disks_watch_errors(const char *where, int *ret_fd, struct err *err) MUST_CHECK;

#endif

/*
 * The partitions of the appliance's disk:
 *
 *   KEELSON-ESP    50 MiB, FAT32    boot loader, a kernel image, keelson.yaml
 *   KEELSON-STATE  the rest, ext4   all data, and the system image of each kernel image
 *   KEELSON-BOOT   64 MiB, FAT32    the second kernel image of an A/B upgrade (type XBOOTLDR)
 *
 * A flashed image has the first two. KEELSON-BOOT is at the disk's end. An ESP of 128 MiB
 * or more takes its place. KEELSON-BACKUP (lib/codec/backup_partition.h) lies behind all of them
 * until it is restored; the next boot reclaims its space. Every change survives a power cut and is
 * completed at the next boot.
 */
#ifndef DRIVERS_BOOT_DISK_LAYOUT_H
#define DRIVERS_BOOT_DISK_LAYOUT_H

#include "drivers/boot/block_device.h"
#include "lib/port/disk_layout.h"

/* Symbolic links that disk_layout_prepare creates. */
#define DEVICE_DISK  "/dev/keelson/disk"
#define DEVICE_ESP   "/dev/keelson/esp"
#define DEVICE_STATE "/dev/keelson/state"

/* Repairs the table, extends the state partition over the disk and creates the links. Nothing of
 * the disk may be mounted. -E_NO_SPACE: the disk is smaller than its partitions. */
int disk_layout_prepare(const char *path, uint64_t *ret_attributes, struct err *err) MUST_CHECK;
/* Clears, then sets attributes of KEELSON-STATE, atomically. */
int disk_layout_change_attributes(uint64_t set, uint64_t clear, struct err *err) MUST_CHECK;
/* Creates KEELSON-BOOT if it is missing and there is room. The template is how an empty FAT begins.
 */
int disk_layout_add_boot_partition(const char *template_path, struct err *err) MUST_CHECK;
/* Opens KEELSON-BACKUP for reading. */
int disk_layout_open_backup(int *ret_fd, struct err *err) MUST_CHECK;
/* Erases and removes KEELSON-BACKUP, if there is one. */
int disk_layout_remove_backup(struct err *err) MUST_CHECK;
/* Whether both slots are on the ESP. */
bool disk_layout_slots_share_esp(const struct block_device *d);
/* Sets the message that names the minimum size, and returns -E_NO_SPACE. */
int disk_layout_too_small(const struct block_device *d, struct err *err) MUST_CHECK;

#endif

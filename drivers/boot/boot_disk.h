/*
 * Finds the disk that the machine booted from, loading drivers until it appears. In this order:
 *
 *   keelson.disk=PARTUUID=GUID or keelson.disk=/dev/... on the kernel's command line
 *   the disk that the firmware booted (efi_boot.h, bios_boot.h)
 *   neither, as when a hypervisor starts the kernel: the first disk with Keelson's partitions
 *
 * Other disks are at most read.
 */
#ifndef DRIVERS_BOOT_BOOT_DISK_H
#define DRIVERS_BOOT_BOOT_DISK_H

#include "drivers/boot/block_device.h"

/* `named` is the value of keelson.disk, or "". Waits a few seconds; -E_NOT_FOUND then says what is
 * missing and what was seen instead, and the caller tries again. Unless trial_known, a boot that
 * the boot loader counts fails at once with -E_AGAIN, so that the caller can arm its watchdog. */
int boot_disk_find(const char *named, bool trial_known, char ret_path[BLOCK_PATH],
                   struct err *err) MUST_CHECK;

#endif

/*
 * Why the previous boot ended, as far as the kernel (pstore) or a hardware watchdog has recorded
 * it. Firmware has little room for panics, so the setup step panic-log moves them to the node's
 * log.
 */
#ifndef DRIVERS_BOOT_CRASH_RECORD_H
#define DRIVERS_BOOT_CRASH_RECORD_H

#include "lib/base/buf.h"

#define CRASH_RECORD_DIR "/sys/fs/pstore"

/* Has panics recorded in EFI variables from now on, if the machine has UEFI and they hold no
 * earlier one. */
int crash_record_start(struct err *err) MUST_CHECK;
/* Mounts pstore at that directory, and has panics recorded in any case. */
int crash_record_mount(struct err *err) MUST_CHECK;
/* Loads the software watchdog, which panics when it expires, and has panics recorded in any case.
 * Fails if there is no software watchdog. */
int crash_record_prepare(struct err *err) MUST_CHECK;
/* Whether a watchdog whose driver is loaded says that it has caused this boot. */
bool crash_record_has_watchdog_reset(void);
/* Appends a description, or nothing. Records outside EFI variables count if they are not older
 * than since_s. */
void crash_record_find(int64_t since_s, struct buf *out);

#endif

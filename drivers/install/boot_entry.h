/* The firmware's boot entry for an installed disk (UEFI specification 2.10, 3.1 and 10.3.5). */
#ifndef DRIVERS_INSTALL_BOOT_ENTRY_H
#define DRIVERS_INSTALL_BOOT_ENTRY_H

#include "lib/codec/gpt.h"

/* Points the entry "Keelson" at the boot loader of this ESP, and makes it the first in the boot
 * order and the one of the next boot. Variables that are right already are not written. */
int boot_entry_select(unsigned number, const struct gpt_partition *esp, struct err *err) MUST_CHECK;
/* Has systemd-boot start one entry at the next boot, and another at all later ones (Boot Loader
 * Interface: LoaderEntryOneShot, LoaderEntryDefault). Both are patterns of entry IDs; "" removes
 * the variable. After a failure, either may be set. */
int boot_entry_choose(const char *once, const char *afterwards, struct err *err) MUST_CHECK;

#endif

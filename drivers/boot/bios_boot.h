/*
 * What GRUB (image/boot/grub.cfg) tells on the kernel's command line when it boots on a legacy
 * BIOS:
 *
 *   keelson.bios=GUID     the ESP of the boot disk; empty for the ISO
 *   keelson.bios_trial    the kernel image has a boot counter
 */
#ifndef DRIVERS_BOOT_BIOS_BOOT_H
#define DRIVERS_BOOT_BIOS_BOOT_H

#include "drivers/boot/efi_boot.h"

bool bios_boot_is_used(void);
/* False, and *ret_boot is unchanged, after any other boot. The disk's place is unknown. */
bool bios_boot_read(struct efi_boot *ret_boot);

#endif

/* See bios_boot.h. */
#include "drivers/boot/bios_boot.h"

#include "kernel-glue/boot/early.h"

bool bios_boot_read(struct efi_boot *ret_boot)
{
    struct efi_boot boot = {0};
    char no_value[1];
    if (!early_cmdline("keelson.bios", boot.partition_guid, sizeof boot.partition_guid))
        return false;
    boot.counted = early_cmdline("keelson.bios_trial", no_value, sizeof no_value);
    *ret_boot = boot;
    return true;
}

bool bios_boot_is_used(void)
{
    struct efi_boot boot;
    return bios_boot_read(&boot);
}

/*
 * Where the firmware booted from: the partition's GUID, from the boot loader, and the disk's place
 * in the hardware, from the device path of the boot entry (UEFI specification 2.10, 3.1.3 and
 * chapter 10). Disks that were flashed from one image have the same GUIDs; only their place
 * differs. The entry names what the firmware started first, which may be another boot loader.
 */
#ifndef DRIVERS_BOOT_EFI_BOOT_H
#define DRIVERS_BOOT_EFI_BOOT_H

#include "lib/codec/gpt.h"

enum disk_bus {
    DISK_BUS_UNKNOWN,
    DISK_BUS_PCI,
    DISK_BUS_USB,
    DISK_BUS_SATA,
    DISK_BUS_NVME,
    DISK_BUS_SCSI
};
enum { DISK_PCI_DEPTH = 16 };

struct disk_place {
    enum disk_bus bus;           /* PCI: the PCI function is the disk, as with virtio */
    uint8_t pci[DISK_PCI_DEPTH]; /* device << 3 | function, from the root bridge down */
    size_t pci_depth;
    uint32_t unit; /* SATA port from 0; NVMe namespace; SCSI target << 16 | LUN */
};

enum place_match {
    PLACE_OTHER_BUS, /* one is on USB, the other is not */
    PLACE_UNLIKELY,  /* another controller or port; some firmware counts them differently */
    PLACE_POSSIBLE,  /* the firmware does not say enough */
    PLACE_EXACT,
};

struct efi_boot {
    char partition_guid[GPT_GUID_TEXT]; /* lower case; "": not booted from a disk */
    struct disk_place place;
    bool counted; /* the entry has a boot counter or boots only once: it is on trial */
};

/* With Secure Boot on, efi_boot_read copies the firmware's lists of what may and may not boot. */
#define EFI_DB_FILE  "/run/secure-boot.db"
#define EFI_DBX_FILE "/run/secure-boot.dbx"
enum { EFI_DB_MAX_BYTES = 256 << 10 };
/* It always copies the IDs of the entries that systemd-boot has found, one in each line. */
#define EFI_ENTRIES_FILE "/run/loader-entries"
enum { EFI_ENTRIES_MAX_BYTES = 32 << 10 };

/* Whether any process has found that Secure Boot is on. */
bool efi_boot_is_secure(void);
/* Mounts efivarfs for a moment. Succeeds with an empty result on a machine without UEFI. */
int efi_boot_read(struct efi_boot *ret_boot, struct err *err) MUST_CHECK;
/* Whether the variables hold the record of a kernel panic. Mounts efivarfs for a moment too. */
bool efi_boot_has_crash_dump(void);
/* Whether the next boot returns to another entry, according to systemd-boot's variables in UTF-16.
 * A default that an earlier installation has left in the firmware names no entry. */
bool efi_boot_is_one_shot(struct str selected, struct str by_default, struct str entries);
/* From an EFI_LOAD_OPTION. Unknown if it is malformed, or names another partition or a network. */
struct disk_place efi_boot_parse_option(struct str option, const char *partition_guid);
/* From a device's resolved directory in /sys. */
struct disk_place disk_place_of(const char *dir);
enum place_match disk_place_match(const struct disk_place *booted, const struct disk_place *disk);

#endif

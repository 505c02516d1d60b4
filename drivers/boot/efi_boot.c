/* See efi_boot.h. */
#include "drivers/boot/efi_boot.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "drivers/boot/sysfs.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"
#include "lib/port/file.h"

#define VARIABLES "/sys/firmware/efi/efivars"
#define GLOBAL    "-8be4df61-93ca-11d2-aa0d-00e098032b8c"
#define SECURITY  "-d719b2cb-3d3a-4596-a3bc-dad00e67656f"
#define LOADER    "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
#define CRASH     "-cfc8fc79-be2e-4ddc-97f0-9f98bfe298a0"

enum { ARENA_BYTES = 4 << 20, ATTRIBUTE_BYTES = 4, NODE_HEADER = 4 };
enum node { /* type << 8 | subtype */
            NODE_PCI = 0x0101,
            NODE_ACPI = 0x0201,
            NODE_SCSI = 0x0302,
            NODE_USB = 0x0305,
            NODE_MAC = 0x030b,
            NODE_USB_CLASS = 0x030f,
            NODE_USB_WWID = 0x0310,
            NODE_SATA = 0x0312,
            NODE_NVME = 0x0317,
            NODE_PARTITION = 0x0401,
            NODE_FILE = 0x0404,
            NODE_END = 0x7fff,
            NODE_END_INSTANCE = 0x7f01,
};

static void add_pci(struct disk_place *place, unsigned device, unsigned function)
{
    if (place->pci_depth < DISK_PCI_DEPTH)
        place->pci[place->pci_depth++] = (uint8_t)(device << 3 | (function & 7));
    place->bus = DISK_BUS_PCI;
}

static void set_unit(struct disk_place *place, enum disk_bus bus, uint64_t unit)
{
    if (place->bus == DISK_BUS_USB)
        return;
    place->bus = bus;
    place->unit = (uint32_t)unit;
}

/* False: the path is not about the partition that was booted. */
static bool add_node(struct disk_place *place, enum node kind, const uint8_t *p, size_t n,
                     const char *partition_guid)
{
    char guid[GPT_GUID_TEXT];
    if (kind == NODE_PARTITION)
        return n >= 36 && cstr_eq(gpt_guid_format(p + 20, guid), partition_guid);
    if (kind == NODE_PCI && n >= 2)
        add_pci(place, p[1], p[0]);
    else if (kind == NODE_USB || kind == NODE_USB_CLASS || kind == NODE_USB_WWID)
        set_unit(place, DISK_BUS_USB, 0);
    else if (kind == NODE_SATA && n >= 2)
        set_unit(place, DISK_BUS_SATA, le_get(p, 2));
    else if (kind == NODE_NVME && n >= 4)
        set_unit(place, DISK_BUS_NVME, le_get(p, 4));
    else if (kind == NODE_SCSI && n >= 4)
        set_unit(place, DISK_BUS_SCSI, le_get(p, 2) << 16 | le_get(p + 2, 2));
    else if (kind == NODE_MAC || (kind >> 8 == NODE_PARTITION >> 8 && kind != NODE_FILE))
        return false; /* the network, the firmware's own menu or shell, a CD */
    else if (kind != NODE_ACPI && kind != NODE_FILE)
        set_unit(place, DISK_BUS_UNKNOWN, 0);
    return true;
}

struct disk_place efi_boot_parse_option(struct str option, const char *partition_guid)
{
    const struct disk_place unknown = {0};
    const uint8_t *p = (const uint8_t *)option.p;
    struct disk_place place = unknown;
    size_t at = 6; /* after the attributes and the path's length: the description */
    while (at + 2 <= option.n && le_get(p + at, 2))
        at += 2;
    for (at += 2; at + NODE_HEADER <= option.n;) {
        enum node kind = (enum node)(p[at] << 8 | p[at + 1]);
        size_t size = le_get(p + at + 2, 2);
        if (kind == NODE_END || kind == NODE_END_INSTANCE)
            return place;
        if (size < NODE_HEADER || size > option.n - at ||
            !add_node(&place, kind, p + at + NODE_HEADER, size - NODE_HEADER, partition_guid))
            break;
        at += size;
    }
    return unknown;
}

static struct str variable(struct arena *a, const char *name)
{
    struct str s = sysfs_bytes(a, VARIABLES, name);
    return s.n > ATTRIBUTE_BYTES ? str_make(s.p + ATTRIBUTE_BYTES, s.n - ATTRIBUTE_BYTES) : STR("");
}

static int copy_list(struct arena *a, const char *from, const char *to, struct err *err)
{
    char *p = arena_alloc(a, EFI_DB_MAX_BYTES);
    size_t n = 0;
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(FILE_HERE, from, p, EFI_DB_MAX_BYTES, &n, err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    n = n > ATTRIBUTE_BYTES ? n - ATTRIBUTE_BYTES : 0;
    return file_write_atomic(FILE_HERE, to, str_make(p + ATTRIBUTE_BYTES, n), 0600, err);
}

static int record_secure_boot(struct arena *a, struct err *err)
{
    if (!str_is(variable(a, "SecureBoot" GLOBAL), "\1"))
        return 0;
    int rc = copy_list(a, VARIABLES "/dbx" SECURITY, EFI_DBX_FILE, err);
    return rc < 0 ? rc : copy_list(a, VARIABLES "/db" SECURITY, EFI_DB_FILE, err);
}

/* They only explain a failed upgrade, so the boot continues without them. */
static void record_entries(void)
{
    char text[EFI_ENTRIES_MAX_BYTES];
    struct err err = {0};
    size_t size = 0, n = 0;
    int rc =
        file_read(FILE_HERE, VARIABLES "/LoaderEntries" LOADER, text, sizeof text, &size, &err);
    for (size_t i = ATTRIBUTE_BYTES; i < size; i += 2)
        text[n++] = (char)(text[i] ? tolower((unsigned char)text[i]) : '\n');
    if (rc == 0)
        rc = file_write_atomic(FILE_HERE, EFI_ENTRIES_FILE, str_make(text, n), 0600, &err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("cannot record the boot loader's entries: %s", err.text);
}

bool efi_boot_is_secure(void)
{
    return file_exists(FILE_HERE, EFI_DB_FILE);
}

bool efi_boot_has_crash_dump(void)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    if (disks_mount("efivarfs", "efivarfs", VARIABLES, true, NULL, NULL) < 0)
        return false; /* efi_boot_read reports that */
    const bool found = *sysfs_list(&a, VARIABLES "/dump-type0-*" CRASH) != NULL;
    (void)!disks_detach(VARIABLES); /* or efi_boot_read does */
    return found;
}

/* The default is that of core/machine/boot_slots/variables.c. */
bool efi_boot_is_one_shot(struct str selected, struct str by_default, struct str entries)
{
    return selected.n && str_starts(by_default, STR("k\0e\0e\0l\0s\0o\0n\0-\0")) &&
           !str_eq(by_default, selected) && str_find(entries, by_default) >= 0;
}

int efi_boot_read(struct efi_boot *ret_boot, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct efi_boot boot = {0};
    char name[64];
    arena_init(&a, ARENA_BYTES);
    if (file_exists(FILE_HERE, VARIABLES)) {
        int rc = disks_mount("efivarfs", "efivarfs", VARIABLES, true, NULL, err);
        if (rc < 0 && rc != -E_BUSY) /* busy: an attempt that was killed left it mounted */
            return rc;
        struct str guid = variable(&a, "LoaderDevicePartUUID" LOADER);
        for (size_t i = 0; i < GPT_GUID_TEXT - 1 && 2 * i < guid.n; i++)
            boot.partition_guid[i] = (char)tolower((unsigned char)guid.p[2 * i]);
        boot.counted = variable(&a, "LoaderBootCountPath" LOADER).n > 0 ||
                       efi_boot_is_one_shot(variable(&a, "LoaderEntrySelected" LOADER),
                                            variable(&a, "LoaderEntryDefault" LOADER),
                                            variable(&a, "LoaderEntries" LOADER));
        struct str current = variable(&a, "BootCurrent" GLOBAL);
        if (current.n == 2) {
            STR_MUST_FORMAT(name, sizeof name, "Boot%04X" GLOBAL,
                            (unsigned)le_get((const uint8_t *)current.p, 2));
            boot.place = efi_boot_parse_option(variable(&a, name), boot.partition_guid);
        }
        record_entries();
        if ((rc = record_secure_boot(&a, err)) < 0)
            return rc;
        if ((rc = disks_detach(VARIABLES)) < 0)
            return err_set(err, -rc, "cannot unmount " VARIABLES ": %s", err_text(rc));
    }
    *ret_boot = boot;
    return 0;
}

struct disk_place disk_place_of(const char *dir)
{
    CLEANUP_ARENA struct arena a;
    struct disk_place place = {0};
    struct str rest = str_of(dir), part;
    arena_init(&a, ARENA_BYTES);
    while (str_split(&rest, '/', &part)) {
        const char *name = arena_strndup(&a, part.p, part.n);
        const char *here = arena_strndup(&a, dir, (size_t)(part.p + part.n - dir));
        unsigned x, y;
        if (!name || !here)
            return (struct disk_place){0};
        if (sscanf(name, "%*x:%*x:%x.%x", &x, &y) == 2 && place.bus <= DISK_BUS_PCI) {
            add_pci(&place, x, y);
        } else if (sscanf(name, "usb%u", &x) == 1) {
            set_unit(&place, DISK_BUS_USB, 0);
        } else if (sscanf(name, "ata%u", &x) == 1) {
            const char *file = arena_printf(&a, "ata_port/%s/port_no", name);
            set_unit(&place, DISK_BUS_SATA,
                     strtoul(sysfs_text(&a, here, file ? file : ""), NULL, 10) - 1);
        } else if (sscanf(name, "nvme%un%u", &x, &y) == 2) {
            set_unit(&place, DISK_BUS_NVME, strtoul(sysfs_text(&a, here, "nsid"), NULL, 10));
        } else if (sscanf(name, "%*u:%*u:%u:%u", &x, &y) == 2 && place.bus != DISK_BUS_SATA) {
            set_unit(&place, DISK_BUS_SCSI, x << 16 | y);
        }
    }
    return place;
}

enum place_match disk_place_match(const struct disk_place *booted, const struct disk_place *disk)
{
    bool known = booted->bus != DISK_BUS_UNKNOWN;
    if (known && (booted->bus == DISK_BUS_USB) != (disk->bus == DISK_BUS_USB))
        return PLACE_OTHER_BUS;
    /* USB ports change controllers (EHCI, xHCI) and numbers between the firmware and Linux. */
    if (booted->bus == DISK_BUS_USB || !booted->pci_depth || !disk->pci_depth)
        return PLACE_POSSIBLE;
    /* Linux may see more of the way, as behind Intel's VMD. */
    if (disk->pci_depth < booted->pci_depth ||
        memcmp(disk->pci, booted->pci, booted->pci_depth) != 0)
        return PLACE_UNLIKELY;
    if (booted->bus != disk->bus || disk->pci_depth != booted->pci_depth)
        return PLACE_POSSIBLE;
    if (booted->unit == disk->unit)
        return PLACE_EXACT;
    return booted->bus == DISK_BUS_SCSI ? PLACE_POSSIBLE
                                        : PLACE_UNLIKELY; /* RAID controllers renumber */
}

/* See device_names.h. SCSI's vital product data pages are those of SPC-4 (0x83) and SAT-3 (0x89).
 */
#include "drivers/boot/device_names.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "drivers/boot/efi_boot.h"
#include "drivers/boot/sysfs.h"

enum { IDENTIFY_AT = 60, ATA_SERIAL_AT = 20, ATA_SERIAL = 20, ATA_MODEL_AT = 54, ATA_MODEL = 40 };
enum { DESIGNATOR_VENDOR, DESIGNATOR_T10, DESIGNATOR_EUI, DESIGNATOR_NAA };

static bool is_safe(unsigned char c)
{
    return isalnum(c) || c >= 0x80 || (c && strchr("#+-.:=@_", c));
}

const char *device_names_escape(struct arena *a, struct str label)
{
    char *name = label.n ? arena_zalloc(a, 4 * label.n + 1) : NULL, *at = name;
    for (size_t i = 0; name && i < label.n; i++) {
        unsigned char c = (unsigned char)label.p[i];
        if (is_safe(c) && !(i == 0 && c == '.'))
            *at++ = (char)c;
        else
            at += snprintf(at, sizeof "\\xff", "\\x%02x", c);
    }
    return name;
}

/* Trimmed; each run of spaces, and each unsafe byte, becomes one '_'. */
static const char *clean(struct arena *a, struct str text)
{
    text = str_trim(str_make(text.p, strnlen(text.p, text.n)));
    char *name = arena_zalloc(a, text.n + 1), *at = name;
    for (size_t i = 0; name && i < text.n; i++)
        if (text.p[i] != ' ' || text.p[i - 1] != ' ')
            *at++ = is_safe((unsigned char)text.p[i]) ? text.p[i] : '_';
    return name ? name : "";
}

static const char *attribute(struct arena *a, const char *dir, const char *name)
{
    return clean(a, sysfs_bytes(a, dir, name));
}

static void add_id(struct device_names *names, const char *id)
{
    for (size_t i = 0; id && i < DEVICE_IDS_MAX; i++)
        if (!names->ids[i]) {
            names->ids[i] = id;
            return;
        }
}

/* The nearest directory, from dir upwards, that has this attribute; "" if none. */
static const char *ancestor_with(struct arena *a, const char *dir, const char *name)
{
    char *here = arena_strndup(a, dir, strlen(dir));
    for (char *slash; here && (slash = strrchr(here, '/')); *slash = 0)
        if (sysfs_bytes(a, here, name).n)
            return here;
    return "";
}

/* "usb-VENDOR_MODEL_SERIAL", with the numeric IDs where the device has no strings. */
static const char *usb_id(struct arena *a, const char *usb, const char *vendor, const char *model)
{
    const char *serial = attribute(a, usb, "serial");
    const char *id = arena_printf(
        a, "usb-%s_%s%s%s", vendor[0] ? vendor : attribute(a, usb, "idVendor"),
        model[0] ? model : attribute(a, usb, "idProduct"), serial[0] ? "_" : "", serial);
    return id ? id : "usb";
}

static const char *ata_string(struct arena *a, struct str page, size_t offset, size_t n)
{
    char text[ATA_MODEL];
    for (size_t i = 0; i < n; i++)
        text[i] = page.p[IDENTIFY_AT + offset + (i ^ 1)];
    return clean(a, str_make(text, n));
}

/* The logical unit's designator of the highest type, a longer one first; *ret_type is -1 if none.
 */
static struct str best_designator(struct str page, int *ret_type)
{
    const uint8_t *p = (const uint8_t *)page.p;
    struct str best = STR("");
    *ret_type = -1;
    for (size_t at = 4; at + 4 <= page.n && at + 4 + p[at + 3] <= page.n; at += 4 + p[at + 3]) {
        int type = p[at + 1] & 0x3f; /* with the association, which is 0 for the logical unit */
        if (type <= DESIGNATOR_NAA &&
            (type > *ret_type || (type == *ret_type && p[at + 3] > best.n))) {
            best = str_make(p + at + 4, p[at + 3]);
            *ret_type = type;
        }
    }
    return best;
}

static void add_scsi_ids(struct arena *a, const char *dir, struct device_names *names)
{
    char hex[2 * 255 + 1];
    int type;
    struct str ata = sysfs_bytes(a, dir, "device/vpd_pg89");
    struct str id = best_designator(sysfs_bytes(a, dir, "device/vpd_pg83"), &type);
    hex_encode(hex, id.p, id.n);
    struct str unit = sysfs_bytes(a, dir, "device/vpd_pg80");
    if (ata.n >= IDENTIFY_AT + ATA_MODEL_AT + ATA_MODEL) {
        names->vendor = NULL; /* "ATA" */
        names->model = ata_string(a, ata, ATA_MODEL_AT, ATA_MODEL);
        names->serial = ata_string(a, ata, ATA_SERIAL_AT, ATA_SERIAL);
        add_id(names, arena_printf(a, "ata-%s_%s", names->model, names->serial));
    } else if (unit.n > 4) {
        names->serial = clean(a, str_make(unit.p + 4, unit.n - 4));
    }
    if (type == DESIGNATOR_VENDOR)
        add_id(names, arena_printf(a, "scsi-0%s_%s_%s", attribute(a, dir, "device/vendor"),
                                   attribute(a, dir, "device/model"), clean(a, id)));
    else if (type > 0)
        add_id(names,
               arena_printf(a, "scsi-%d%s", type, type == DESIGNATOR_T10 ? clean(a, id) : hex));
    if (type == DESIGNATOR_NAA) {
        add_id(names, arena_printf(a, "wwn-0x%s", hex));
        names->wwn = arena_printf(a, "0x%.16s", hex);
    }
}

static void add_nvme_ids(struct arena *a, const char *dir, struct device_names *names)
{
    const char *model = attribute(a, dir, "device/model"),
               *serial = attribute(a, dir, "device/serial");
    const char *nsid = attribute(a, dir, "nsid");
    names->wwn = attribute(a, dir, "wwid");
    add_id(names, arena_printf(a, "nvme-%s", names->wwn));
    add_id(names, arena_printf(a, "nvme-%s_%s_%s", model, serial, nsid));
    if (cstr_eq(nsid, "1"))
        add_id(names, arena_printf(a, "nvme-%s_%s", model, serial));
}

/* "pci-0000:00:14.0", and "-usb-0:2:1.0" for a USB interface; NULL if it is not behind PCI. */
const char *device_names_path(struct arena *a, const char *dir)
{
    const char *pci = sysfs_name(ancestor_with(a, dir, "subsystem_vendor"));
    const char *port = strchr(sysfs_name(ancestor_with(a, dir, "bInterfaceNumber")), '-');
    return pci[0] ? arena_printf(a, "pci-%s%s%s", pci, port ? "-usb-0:" : "", port ? port + 1 : "")
                  : NULL;
}

/* "ip-ADDRESS:PORT-iscsi-TARGET-lun-N"; NULL if the disk is not in an iSCSI session. */
static const char *iscsi_path(struct arena *a, const char *dir, const char *scsi_address)
{
    const char *session = strstr(dir, "/session"), *lun = strrchr(scsi_address, ':');
    if (!session || !lun)
        return NULL;
    int length = (int)(session + 1 + strcspn(session + 1, "/") - dir);
    const char *sessions = arena_printf(a, "%.*s/iscsi_session/*", length, dir);
    const char *connections = arena_printf(a, "%.*s/connection*/iscsi_connection/*", length, dir);
    const char *target = sessions ? *sysfs_list(a, sessions) : NULL;
    const char *portal = connections ? *sysfs_list(a, connections) : NULL;
    unsigned long long number = strtoull(lun + 1, NULL, 10);
    const char *unit = number < 256 ? arena_printf(a, "%llu", number)
                                    : arena_printf(a, "0x%04llx%04llx00000000", number & 0xffff,
                                                   number >> 16 & 0xffff);
    if (!target || !portal || !unit)
        return NULL;
    return arena_printf(a, "ip-%s:%s-iscsi-%s-lun-%s", attribute(a, portal, "persistent_address"),
                        attribute(a, portal, "persistent_port"), attribute(a, target, "targetname"),
                        unit);
}

struct device_names device_names_of_disk(struct arena *a, const char *dir)
{
    struct device_names names = {.path = device_names_path(a, dir),
                                 .model = attribute(a, dir, "device/model"),
                                 .serial = attribute(a, dir, "device/serial")};
    struct disk_place place = disk_place_of(dir);
    struct str name = str_of(sysfs_name(dir));
    const char *address =
        strchr(sysfs_name(ancestor_with(a, dir, "scsi_level")), ':'); /* ":0:1:0" */
    names.vendor = address ? attribute(a, dir, "device/vendor") : NULL;
    if (place.bus == DISK_BUS_USB && address) {
        const char *id =
            usb_id(a, ancestor_with(a, dir, "idVendor"), attribute(a, dir, "device/vendor"),
                   attribute(a, dir, "device/model"));
        add_id(&names, arena_printf(a, "%s-%s", id, strchr(address + 1, ':') + 1));
    } else if (address) {
        add_scsi_ids(a, dir, &names);
    } else if (place.bus == DISK_BUS_NVME) {
        add_nvme_ids(a, dir, &names);
    } else if (str_starts(name, STR("mmcblk")) && str_find(name, STR("boot")) < 0) {
        add_id(&names, arena_printf(a, "mmc-%s_%s", attribute(a, dir, "device/name"),
                                    attribute(a, dir, "device/serial")));
    } else if (attribute(a, dir, "serial")[0]) {
        names.serial = attribute(a, dir, "serial");
        add_id(&names, arena_printf(a, "virtio-%s", names.serial));
    }
    if (!names.path && address)
        names.path = iscsi_path(a, dir, address);
    else if (names.path && place.bus == DISK_BUS_SATA)
        names.path = arena_printf(a, "%s-ata-%u", names.path, place.unit + 1);
    else if (names.path && place.bus == DISK_BUS_NVME)
        names.path = arena_printf(a, "%s-nvme-%u", names.path, place.unit);
    else if (names.path && address)
        names.path = arena_printf(a, "%s-scsi-0%s", names.path, address);
    return names;
}

struct device_names device_names_of_serial_port(struct arena *a, const char *dir)
{
    struct device_names names = {0};
    const char *usb = ancestor_with(a, dir, "idVendor"), *path = device_names_path(a, dir);
    const char *port = attribute(a, dir, "device/port_number"), *before = port[0] ? "-port" : "";
    if (!usb[0])
        return names;
    const char *id =
        usb_id(a, usb, attribute(a, usb, "manufacturer"), attribute(a, usb, "product"));
    const char *interface =
        attribute(a, ancestor_with(a, dir, "bInterfaceNumber"), "bInterfaceNumber");
    add_id(&names, arena_printf(a, "%s-if%s%s%s", id, interface, before, port));
    names.path = path ? arena_printf(a, "%s%s%s", path, before, port) : NULL;
    return names;
}

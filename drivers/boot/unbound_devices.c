/* See unbound_devices.h. */
#include "drivers/boot/unbound_devices.h"

#include "drivers/boot/kernel_log.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/tool.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/kernel_names.h"

enum { ARENA_BYTES = 8 << 20, LIST_BYTES = 512, REASON_BYTES = 128, KERNEL_WARNING = 4 };

struct device {
    const char *address;
    char driver[MODULE_NAME_BYTES], reason[REASON_BYTES];
};

static const char *join(struct arena *a, const char *dir, const char *rest)
{
    const char *path = arena_printf(a, "%s/%s", dir, rest);
    return path ? path : "";
}

/* "e1000e 0000:00:03.0: Invalid MAC Address". The driver core then adds only an error number, and
 * nothing for ENODEV. Until a driver tries the device, the first word is "pci". */
static void find_reason(void *ctx, const struct kernel_record *r)
{
    struct device *d = ctx;
    struct str prefix, text, driver;
    if (r->level > KERNEL_WARNING || !fault_text_split(r->text, &prefix, &text) ||
        !str_split(&prefix, ' ', &driver) || str_is(driver, "pci") ||
        !str_starts(prefix, str_of(d->address)) ||
        (d->reason[0] && str_starts(text, STR("probe "))))
        return;
    str_shorten(d->driver, sizeof d->driver, driver);
    str_shorten(d->reason, sizeof d->reason, text);
}

/* Finds the image's driver for a device about which the log has nothing. True: it is loaded. */
static bool find_driver(struct arena *a, const char *root, const char *dir, struct device *d)
{
    const char *const argv[] = {join(a, root, "sbin/modprobe"), "-qR",
                                sysfs_text(a, dir, "modalias"), NULL};
    CLEANUP_BUF struct buf names;
    buf_init(&names, LIST_BYTES);
    if (tool_run(argv, &names, &(struct err){0}) != 0)
        return false;
    for (struct str rest = buf_str(&names), name; rest.n && str_split(&rest, '\n', &name);) {
        str_shorten(d->driver, sizeof d->driver, name);
        if (file_exists(FILE_HERE, join(a, join(a, root, "sys/module"), d->driver)))
            return true;
    }
    return false;
}

static const char *separator(const struct buf *out)
{
    return buf_len(out) ? "; " : "";
}

/* RTL8125, whose newer revisions share its ID, RTL8127 and YT6801. */
static bool needs_newer_kernel(struct arena *a, const char *root, const char *id)
{
    return strstr("PCI 10ec:8125, PCI 10ec:8127, PCI 1f0a:6801", id) &&
           str_starts(str_of(sysfs_text(a, root, "proc/sys/kernel/osrelease")), STR("6.12."));
}

static void explain_device(struct arena *a, const char *root, const char *dir, struct buf *missing,
                           struct buf *out)
{
    struct device d = {.address = sysfs_name(dir)};
    const char *vendor = sysfs_text(a, dir, "vendor"), *device = sysfs_text(a, dir, "device");
    char id[32];
    if (!vendor[0] || !device[0])
        return;
    str_shorten_format(id, sizeof id, "PCI %s:%s", vendor + 2, device + 2);
    const char *newer =
        needs_newer_kernel(a, root, id) ? "build the image with KERNEL=backports" : NULL;
    kernel_log_read(join(a, root, "dev/kmsg"), find_reason, &d);
    if (d.reason[0] || find_driver(a, root, dir, &d))
        buf_printf(out, "%sthe driver %s has refused %s at %s (%s): %s", separator(out), d.driver,
                   id, d.address, d.reason[0] ? d.reason : "it may not know this revision",
                   newer ? newer : "read the kernel's log");
    else if (d.driver[0])
        buf_printf(out, "%sthe driver %s for %s is not loaded: check kernel.blocked_modules",
                   separator(out), d.driver, id);
    else if (newer)
        buf_printf(out, "%sLinux 6.12 has no driver for %s: %s", separator(out), id, newer);
    else
        buf_printf(missing, "%s%s", buf_len(missing) ? ", " : "", id);
}

void unbound_devices_explain(const char *root, bool with_nics, struct buf *out)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf missing;
    arena_init(&a, ARENA_BYTES);
    buf_init(&missing, LIST_BYTES);
    for (const char *const *dir = sysfs_list(&a, join(&a, root, "sys/bus/pci/devices/*")); *dir;
         dir++) {
        const struct str class = str_of(sysfs_text(&a, *dir, "class"));
        if (!str_starts(class, STR(PCI_CLASS_STORAGE)) &&
            !(with_nics && str_starts(class, STR(PCI_CLASS_ETHERNET))))
            continue;
        const char *remapped = sysfs_text(&a, *dir, "remapped_nvme"); /* of ahci */
        if (remapped[0] && !cstr_eq(remapped, "0"))
            buf_printf(out,
                       "%sthe firmware's \"RAID On\" (Intel RST) hides an NVMe disk: set its SATA "
                       "mode to AHCI",
                       separator(out));
        if (!file_exists(FILE_HERE, join(&a, *dir, "driver")))
            explain_device(&a, root, *dir, &missing, out);
    }
    if (buf_len(&missing))
        buf_printf(out, "%sno driver for %s: add it with make image MODULES=NAME", separator(out),
                   buf_cstr(&missing));
}

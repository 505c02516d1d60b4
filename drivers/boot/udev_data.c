/* See udev_data.h. */
#include "drivers/boot/udev_data.h"

#include <sys/stat.h>

#include "drivers/boot/sysfs.h"
#include "lib/port/file.h"

/* ceph-volume fails on a line with a second '='. */
static void put_line_end(struct buf *record, const char *text, bool is_value)
{
    for (const unsigned char *c = (const unsigned char *)text; *c; c++)
        if (*c < ' ' || (is_value && *c == '='))
            buf_printf(record, "\\x%02x", *c);
        else
            buf_putc(record, (char)*c);
    buf_putc(record, '\n');
}

void udev_data_put(struct buf *record, const char *key, const char *value)
{
    if (!value || !value[0])
        return;
    buf_printf(record, "E:%s=", key);
    put_line_end(record, value, true);
}

void udev_data_put_link(struct buf *record, const char *path)
{
    buf_puts(record, "S:");
    put_line_end(record, path, false);
}

/* An ID is "BUS-SERIAL". udev gives NVMe and virtio disks no ID_BUS. */
void udev_data_put_disk(struct buf *record, struct arena *a, const char *dir,
                        const struct device_names *names)
{
    const char *id = NULL;
    for (const char *const *at = names->ids; *at; at++)
        if (str_starts(str_of(*at), STR("wwn-")))
            udev_data_put(record, "ID_WWN_WITH_EXTENSION", *at + strlen("wwn-"));
        else if (!id || str_starts(str_of(*at), STR("nvme-"))) /* its first is the WWID */
            id = *at;
    struct str serial = str_of(id ? id : ""), bus = STR("");
    if (id && str_split(&serial, '-', &bus))
        udev_data_put(record, "ID_SERIAL", serial.p);
    if (str_is(bus, "ata") || str_is(bus, "scsi") || str_is(bus, "usb"))
        udev_data_put(record, "ID_BUS", arena_strndup(a, bus.p, bus.n));
    udev_data_put(record, "ID_SERIAL_SHORT", names->serial);
    udev_data_put(record, "ID_MODEL", names->model);
    udev_data_put(record, "ID_VENDOR", names->vendor);
    udev_data_put(record, "ID_WWN", names->wwn);
    udev_data_put(record, "ID_PATH", names->path);
    udev_data_put(record, "ID_TYPE",
                  str_starts(str_of(sysfs_name(dir)), STR("sr")) ? "cd" : "disk");
}

int udev_data_write(struct buf *record, const char *path, struct err *err)
{
    buf_puts(record, "I:1\nV:1\n"); /* initialized, in microseconds since boot; the format */
    if (record->failed)
        return err_set(err, E_NOMEM, "%s: out of memory", path);
    mkdir("/run/udev", 0755);
    mkdir(UDEV_DATA_DIR, 0755);
    return file_write_atomic(FILE_HERE, path, buf_str(record), 0644, err);
}

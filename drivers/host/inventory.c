/* See inventory.h. The attributes are those of the kernel's Documentation/ABI. */
#include "drivers/host/inventory.h"

#include <limits.h>
#include <stdio.h>
#include <sys/sysmacros.h>

#include "drivers/boot/efi_boot.h"
#include "drivers/boot/sysfs.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"
#include "lib/port/file.h"

enum { SECTOR_BYTES = 512, VPD_HEADER_BYTES = 4 };
enum { STAT_COUNTERS = 8 }; /* of reads and writes; the later ones count other commands too */
enum { PLAUSIBLE_MIN_C = -40, PLAUSIBLE_MAX_C = 150 }; /* inputs without a sensor read beyond */

static const char *join(struct arena *a, const char *dir, const char *rest)
{
    const char *path = arena_printf(a, "%s/%s", dir, rest);
    return path ? path : "";
}

/* Where a symbolic link leads; "" if there is none. */
static const char *resolve(struct arena *a, const char *dir, const char *link)
{
    const char *path = sysfs_list(a, join(a, dir, link))[0];
    return path ? path : "";
}

static bool contains(const char *text, const char *part)
{
    return str_find(str_of(text), str_of(part)) >= 0;
}

static int64_t number(struct arena *a, const char *dir, const char *name, int64_t otherwise)
{
    int64_t value;
    return str_to_i64(str_trim(sysfs_bytes(a, dir, name)), &value) == 0 ? value : otherwise;
}

/* Leaves the member out if the text is empty. */
static bool put_text(struct arena *a, struct json *object, const char *member, struct str text)
{
    char clean[INVENTORY_TEXT_MAX_BYTES + 1];
    text = str_trim(str_make(text.p, strnlen(text.p, text.n)));
    size_t size = text.n < INVENTORY_TEXT_MAX_BYTES ? text.n : INVENTORY_TEXT_MAX_BYTES;
    bool ascii_only = !utf8_valid(str_make(text.p, size));
    for (size_t i = 0; i < size; i++) {
        unsigned char c = (unsigned char)text.p[i];
        clean[i] = c < ' ' || c == 0x7f || (c >= 0x80 && ascii_only) ? '?' : text.p[i];
    }
    if (size)
        json_set_str(a, object, member, str_make(clean, size));
    return size > 0;
}

static bool put_attribute(struct arena *a, struct json *object, const char *member, const char *dir,
                          const char *name)
{
    return put_text(a, object, member, sysfs_bytes(a, dir, name));
}

static void put_flag(struct arena *a, struct json *object, const char *member, bool value)
{
    if (value)
        json_set_bool(a, object, member, true);
}

/* The value of the first line "KEY<separator>VALUE". */
static struct str find_value(struct str text, const char *key, char separator)
{
    struct str line, name;
    while (str_split(&text, '\n', &line))
        if (str_split(&line, separator, &name) && line.p && str_is(str_trim(name), key))
            return str_trim(line);
    return STR("");
}

/* On arm64 the kernel gives only the numbers of the CPU's designer and of the part. */
static struct str cpu_model(struct arena *a, struct str cpuinfo)
{
    static const char arm_parts[] = "0xd03:Cortex-A53\n0xd05:Cortex-A55\n0xd07:Cortex-A57\n"
                                    "0xd08:Cortex-A72\n0xd09:Cortex-A73\n0xd0b:Cortex-A76\n"
                                    "0xd0c:Neoverse-N1\n0xd40:Neoverse-V1\n0xd49:Neoverse-N2\n"
                                    "0xd4f:Neoverse-V2";
    const struct str implementer = find_value(cpuinfo, "CPU implementer", ':');
    const struct str number = find_value(cpuinfo, "CPU part", ':');
    const char *part = arena_strndup(a, number.p, number.n);
    if (!implementer.n || !part)
        return find_value(cpuinfo, "model name", ':');
    const struct str name = find_value(str_of(arm_parts), part, ':');
    if (name.n && str_is(implementer, "0x41"))
        return name;
    return str_of(arena_printf(a, "implementer " STR_FMT ", part %s", STR_ARG(implementer), part));
}

static struct json *describe_cpu(struct arena *a, const char *root)
{
    struct json *cpu = json_new(a, JSON_OBJECT);
    int64_t threads = 0, cores = 0;
    for (const char *const *dir = sysfs_list(a, join(a, root, "sys/devices/system/cpu/cpu[0-9]*"));
         *dir; dir++) {
        const char *siblings = sysfs_text(a, *dir, "topology/thread_siblings_list");
        threads += siblings[0] != 0; /* an offline CPU has no topology */
        cores += str_is(str_make(siblings, strcspn(siblings, ",-")), sysfs_name(*dir) + 3);
    }
    json_set_i64(a, cpu, "cores", cores);
    put_text(a, cpu, "model", cpu_model(a, sysfs_bytes(a, root, "proc/cpuinfo")));
    json_set_i64(a, cpu, "threads", threads);
    return cpu;
}

struct json *inventory_hardware(struct arena *a, const char *root)
{
    const char *dmi = join(a, root, "sys/class/dmi/id");
    struct json *hardware = json_new(a, JSON_OBJECT);
    struct str memory = find_value(sysfs_bytes(a, root, "proc/meminfo"), "MemTotal", ':'), digits;
    int64_t kib;
    put_attribute(a, hardware, "board", dmi, "board_name");
    json_set(a, hardware, "cpu", describe_cpu(a, root));
    struct json *firmware = json_object_at(a, hardware, "firmware");
    put_attribute(a, firmware, "date", dmi, "bios_date");
    json_set_cstr(a, firmware, "type",
                  file_exists(FILE_HERE, join(a, root, "sys/firmware/efi")) ? "UEFI" : "BIOS");
    put_attribute(a, firmware, "vendor", dmi, "bios_vendor");
    put_attribute(a, firmware, "version", dmi, "bios_version");
    put_attribute(a, hardware, "manufacturer", dmi, "sys_vendor");
    if (str_split(&memory, ' ', &digits) && str_to_i64(digits, &kib) == 0)
        json_set_i64(a, hardware, "memoryBytes", kib * 1024);
    put_attribute(a, hardware, "product", dmi, "product_name");
    put_attribute(a, hardware, "serial", dmi, "product_serial");
    put_attribute(a, hardware, "uuid", dmi, "product_uuid");
    return hardware;
}

static const char *transport_of(const char *dir)
{
    struct str name = str_of(sysfs_name(dir));
    enum disk_bus bus = disk_place_of(dir).bus;
    if (contains(dir, "/session"))
        return "iscsi";
    if (bus == DISK_BUS_USB || bus == DISK_BUS_SATA)
        return bus == DISK_BUS_USB ? "usb" : "sata";
    if (str_starts(name, STR("nvme")))
        return "nvme";
    if (str_starts(name, STR("mmcblk")))
        return "mmc";
    if (str_starts(name, STR("vd")))
        return "virtio";
    return str_starts(name, STR("sd")) || str_starts(name, STR("sr")) ? "scsi" : "";
}

/* The nearest USB device above dir. */
static struct str usb_serial(struct arena *a, const char *dir)
{
    char path[PATH_MAX];
    STR_MUST_COPY(path, sizeof path, str_of(dir));
    for (char *slash; (slash = strrchr(path, '/')); *slash = 0)
        if (sysfs_bytes(a, path, "idVendor").n)
            return sysfs_bytes(a, path, "serial");
    return STR("");
}

static void put_serial(struct arena *a, struct json *disk, const char *dir)
{
    if (put_attribute(a, disk, "serial", dir, "serial") ||
        put_attribute(a, disk, "serial", dir, "device/serial"))
        return;
    struct str page = sysfs_bytes(a, dir, "device/vpd_pg80"); /* SPC-4: Unit Serial Number */
    if (page.n <= VPD_HEADER_BYTES ||
        !put_text(a, disk, "serial",
                  str_make(page.p + VPD_HEADER_BYTES, page.n - VPD_HEADER_BYTES)))
        put_text(a, disk, "serial", usb_serial(a, dir));
}

static struct json *describe_disk(struct arena *a, const char *dir, const char *system_dir)
{
    struct json *disk = json_new(a, JSON_OBJECT);
    size_t length = strlen(dir);
    if (!put_attribute(a, disk, "model", dir, "device/model"))
        put_attribute(a, disk, "model", dir, "device/name");
    put_text(a, disk, "name", str_of(sysfs_name(dir)));
    put_flag(a, disk, "readOnly", number(a, dir, "ro", 0));
    put_flag(a, disk, "removable", number(a, dir, "removable", 0));
    put_flag(a, disk, "rotational", number(a, dir, "queue/rotational", 0));
    json_set_i64(a, disk, "sectorBytes", number(a, dir, "queue/logical_block_size", SECTOR_BYTES));
    put_serial(a, disk, dir);
    json_set_i64(a, disk, "sizeBytes", number(a, dir, "size", 0) * SECTOR_BYTES);
    put_flag(a, disk, "system",
             strncmp(system_dir, dir, length) == 0 &&
                 (!system_dir[length] || system_dir[length] == '/'));
    put_text(a, disk, "transport", str_of(transport_of(dir)));
    if (!put_attribute(a, disk, "wwid", dir, "wwid"))
        put_attribute(a, disk, "wwid", dir, "device/wwid");
    return disk;
}

struct json *inventory_disks(struct arena *a, const char *root, dev_t system)
{
    struct json *disks = json_new(a, JSON_ARRAY);
    char link[64];
    snprintf(link, sizeof link, "sys/dev/block/%u:%u", major(system), minor(system));
    const char *system_dir = resolve(a, root, link);
    for (const char *const *dir = sysfs_list(a, join(a, root, "sys/block/*"));
         *dir && json_count(disks) < INVENTORY_DEVICES_MAX; dir++) {
        int64_t sectors = number(a, *dir, "size", 0);
        if (!contains(*dir, "/devices/virtual/block/") && !contains(sysfs_name(*dir), "boot") &&
            !number(a, *dir, "hidden", 0) && sectors > 0 && sectors <= INT64_MAX / SECTOR_BYTES)
            json_append(a, disks, describe_disk(a, *dir, system_dir));
    }
    return disks;
}

static struct json *describe_interface(struct arena *a, const char *dir, struct str type)
{
    struct json *interface = json_new(a, JSON_OBJECT);
    const char *device = resolve(a, dir, "device");
    const char *driver = sysfs_name(resolve(a, dir, "device/driver"));
    bool carrier = number(a, dir, "carrier", 0);
    int64_t speed = carrier ? number(a, dir, "speed", 0) : 0;
    if (str_starts(str_of(sysfs_name(device)), STR("virtio")))
        device = resolve(a, device, "..");
    put_text(a, interface, "busAddress", str_of(sysfs_name(device)));
    json_set_bool(a, interface, "carrier", carrier);
    put_text(a, interface, "driver", driver[0] ? str_of(driver) : type);
    put_attribute(a, interface, "mac", dir, "address");
    json_set_i64(a, interface, "mtu", number(a, dir, "mtu", 0));
    put_text(a, interface, "name", str_of(sysfs_name(dir)));
    if (speed > 0)
        json_set_i64(a, interface, "speedMbps", speed);
    return interface;
}

struct json *inventory_interfaces(struct arena *a, const char *root)
{
    struct json *interfaces = json_new(a, JSON_ARRAY);
    for (const char *const *dir = sysfs_list(a, join(a, root, "sys/class/net/*"));
         *dir && json_count(interfaces) < INVENTORY_DEVICES_MAX; dir++) {
        struct str type = find_value(sysfs_bytes(a, *dir, "uevent"), "DEVTYPE", '=');
        if (str_is(type, "bond") || str_is(type, "vlan") ||
            file_exists(FILE_HERE, join(a, *dir, "device")))
            json_append(a, interfaces, describe_interface(a, *dir, type));
    }
    return interfaces;
}

bool inventory_has_sensors(struct arena *a, const char *root)
{
    return sysfs_list(a, join(a, root, "sys/class/hwmon/*/temp*_input"))[0] != NULL;
}

/* In whole degrees; false if it cannot be read. */
static bool read_celsius(struct arena *a, const char *dir, struct str sensor, const char *suffix,
                         int64_t *ret_celsius)
{
    char name[NAME_MAX + 16];
    STR_MUST_FORMAT(name, sizeof name, STR_FMT "_%s", STR_ARG(sensor), suffix);
    int64_t celsius = number(a, dir, name, INT64_MIN) / 1000;
    if (celsius <= PLAUSIBLE_MIN_C || celsius >= PLAUSIBLE_MAX_C)
        return false;
    *ret_celsius = celsius;
    return true;
}

static void add_sensor(struct arena *a, struct json *sensors, const char *dir, const char *input)
{
    struct str name = str_make(input, strcspn(input, "_"));
    char label_file[NAME_MAX + 16];
    int64_t celsius, critical;
    STR_MUST_FORMAT(label_file, sizeof label_file, STR_FMT "_label", STR_ARG(name));
    struct str label = sysfs_bytes(a, dir, label_file);
    if (str_starts(label, STR("Core ")) || !read_celsius(a, dir, name, "input", &celsius))
        return;
    struct json *sensor = json_append(a, sensors, json_new(a, JSON_OBJECT));
    json_set_i64(a, sensor, "celsius", celsius);
    put_attribute(a, sensor, "chip", dir, "name");
    if (read_celsius(a, dir, name, "crit", &critical) && critical > 0)
        json_set_i64(a, sensor, "criticalCelsius", critical);
    put_text(a, sensor, "device", str_of(sysfs_name(resolve(a, dir, "device"))));
    if (!put_text(a, sensor, "label", label))
        put_text(a, sensor, "label", name);
}

/* Reading the temperature of a hard disk can wake it or keep it awake. So it is read only if the
 * disk's I/O counters have changed since the last time. */
static bool is_idle_hard_disk(struct arena *a, const char *root, const char *sensor_dir)
{
    const char *dir = resolve(a, sensor_dir, "device/block/*");
    if (!dir[0] || !number(a, dir, "queue/rotational", 0))
        return false;
    const char *path = arena_printf(a, "%s/run/keelson-io-%s", root, sysfs_name(dir));
    struct str rest = str_of(sysfs_text(a, dir, "stat")), word;
    const char *counters = rest.p;
    for (int column = 0; column < STAT_COUNTERS && str_split(&rest, ' ', &word);)
        column += word.n > 0;
    const struct str now = str_trim(str_make(counters, strlen(counters) - rest.n));
    if (!path || str_eq(now, sysfs_bytes(a, "", path)))
        return true;
    (void)!file_write_atomic(FILE_HERE, path, now, 0600, &(struct err){0});
    return false;
}

struct json *inventory_temperatures(struct arena *a, const char *root)
{
    struct json *sensors = json_new(a, JSON_ARRAY);
    for (const char *const *dir = sysfs_list(a, join(a, root, "sys/class/hwmon/*")); *dir; dir++) {
        if (cstr_eq(sysfs_text(a, *dir, "device/power/runtime_status"), "suspended") ||
            is_idle_hard_disk(a, root, *dir))
            continue;
        for (const char *const *input = sysfs_list(a, join(a, *dir, "temp*_input"));
             *input && json_count(sensors) < INVENTORY_SENSORS_MAX; input++)
            add_sensor(a, sensors, *dir, sysfs_name(*input));
    }
    return sensors;
}

/* The hardware of machines that QEMU does not emulate, from a copy of their sysfs. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "../../lib/tree.h"

#include "drivers/boot/sysfs.h"
#include "drivers/host/inventory.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"

#define PCI     "sys/devices/pci0000:00/"
#define VIRTUAL "sys/devices/virtual/"

static char root[64];
static int root_fd;

static int directory(const char *path)
{
    int fd;
    assert_int_equal(file_make_dir(root_fd, path, 0700, (uid_t)-1, &fd, &err), 0);
    return fd;
}

static void put_bytes(const char *dir, const char *name, struct str bytes)
{
    int fd = directory(dir), file;
    assert_int_equal(file_open_append(fd, name, 0600, &file, &err), 0);
    assert_int_equal(write(file, bytes.p, bytes.n), bytes.n);
    close(file);
    close(fd);
}

static void put(const char *dir, const char *name, const char *text)
{
    put_bytes(dir, name, str_of(arena_printf(&arena, "%s\n", text)));
}

static void link_to(const char *dir, const char *name, const char *target)
{
    int fd = directory(dir);
    close(directory(target));
    assert_int_equal(symlinkat(arena_printf(&arena, "%s/%s", root, target), fd, name), 0);
    close(fd);
}

static void expect_json(const struct json *got, const char *yaml)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, 65536);
    json_write(&text, got);
    if (!json_equal(got, parse_yaml(yaml)))
        fail_msg("%s", buf_cstr(&text));
}

static int make_root(void **state)
{
    setup(state);
    strcpy(root, "/tmp/keelson-inventory-XXXXXX");
    assert_non_null(mkdtemp(root));
    return file_open_dir(FILE_HERE, root, &root_fd, &err);
}

static int remove_root(void **state)
{
    int tmp_fd;
    close(root_fd);
    assert_int_equal(file_open_dir(FILE_HERE, "/tmp", &tmp_fd, &err), 0);
    assert_int_equal(path_remove_tree(tmp_fd, root + strlen("/tmp/")), 0);
    close(tmp_fd);
    return teardown(state);
}

static void firmware_text_is_cleaned_and_cores_are_counted(void **state)
{
    (void)state;
    put("sys/class/dmi/id", "sys_vendor", " Acme\033[2J\xff ");
    put("sys/class/dmi/id", "board_name", "   ");
    put("sys/firmware/efi", "fw_platform_size", "64");
    put("proc", "cpuinfo", "processor\t: 0\nmodel\t\t: 1\nmodel name\t: Fast: 9");
    put("proc", "meminfo", "MemTotal:       1024 kB");
    put("sys/devices/system/cpu/cpu0/topology", "thread_siblings_list", "0,10");
    put("sys/devices/system/cpu/cpu1/topology", "thread_siblings_list", "1");
    put("sys/devices/system/cpu/cpu10/topology", "thread_siblings_list", "0,10");
    put("sys/devices/system/cpu/cpu11", "online", "0");
    expect_json(inventory_hardware(&arena, root),
                "{manufacturer: 'Acme?[2J?', memoryBytes: 1048576, firmware: {type: UEFI},"
                " cpu: {cores: 2, threads: 3, model: 'Fast: 9'}}");
    put("sys/class/dmi/id", "product_name", arena_printf(&arena, "%01000d", 1));
    assert_int_equal(json_path_str(inventory_hardware(&arena, root), "product").n,
                     INVENTORY_TEXT_MAX_BYTES);
}

static const char *add_disk(const char *parent, const char *name, const char *sectors)
{
    const char *dir = arena_printf(&arena, "%s/%s", parent, name);
    put(dir, "size", sectors);
    link_to("sys/block", name, dir);
    return dir;
}

static void only_real_disks_are_listed(void **state)
{
    (void)state;
    add_disk("sys/devices/virtual/block", "loop0", "8");
    add_disk(PCI "0000:00:1c.0/block", "mmcblk0boot0", "8");
    add_disk(PCI "0000:00:1f.2/block", "sr0", "0");
    put(add_disk(PCI "0000:00:1d.0/nvme", "nvme0c0n1", "8"), "hidden", "1");
    const char *nvme = add_disk("sys/devices/virtual/nvme-subsystem/s0", "nvme0n1", "16");
    put(arena_printf(&arena, "%s/queue", nvme), "logical_block_size", "4096");
    const char *scsi = add_disk(PCI "0000:00:02.0/block", "sda", "8");
    put_bytes(arena_printf(&arena, "%s/device", scsi), "vpd_pg80", STR("\0\x80\0\6  S123"));
    put(PCI "0000:00:14.0/usb1/1-2", "idVendor", "0781");
    put(PCI "0000:00:14.0/usb1/1-2", "serial", "STICK");
    const char *stick = add_disk(PCI "0000:00:14.0/usb1/1-2/1-2:1.0/block", "sdaa", "8");
    link_to("sys/dev/block", "65:162", arena_printf(&arena, "%s/sdaa2", stick));
    add_disk("sys/devices/platform/host3/session1/target3:0:0/3:0:0:1/block", "sdb", "8");
    expect_json(inventory_disks(&arena, root, makedev(65, 162)),
                "[{name: nvme0n1, sizeBytes: 8192, sectorBytes: 4096, transport: nvme},"
                " {name: sda, sizeBytes: 4096, sectorBytes: 512, transport: scsi, serial: S123},"
                " {name: sdaa, sizeBytes: 4096, sectorBytes: 512, transport: usb, serial: STICK,"
                "  system: true},"
                " {name: sdb, sizeBytes: 4096, sectorBytes: 512, transport: iscsi}]");
}

static void interfaces_of_pods_are_not_listed(void **state)
{
    (void)state;
    put("sys/class/net/veth1", "mtu", "1500");
    put("sys/class/net/keelson0", "uevent", "DEVTYPE=bridge");
    put("sys/class/net/bond0", "uevent", "DEVTYPE=bond\nINTERFACE=bond0");
    put("sys/class/net/bond0", "speed", "-1");
    put("sys/class/net/eth0", "carrier", "1");
    put("sys/class/net/eth0", "speed", "2500");
    link_to("sys/class/net/eth0", "device", PCI "0000:00:03.0");
    link_to(PCI "0000:00:03.0", "driver", "sys/bus/pci/drivers/igc");
    expect_json(inventory_interfaces(&arena, root),
                "[{name: bond0, driver: bond, carrier: false, mtu: 0}, {name: eth0, driver: igc,"
                " carrier: true, mtu: 0, speedMbps: 2500, busAddress: '0000:00:03.0'}]");
}

static void cores_and_absent_or_suspended_sensors_are_not_listed(void **state)
{
    const char *cpu = "sys/class/hwmon/hwmon0", *gpu = "sys/class/hwmon/hwmon1";
    (void)state;
    assert_false(inventory_has_sensors(&arena, root));
    put(cpu, "name", "coretemp");
    put(cpu, "temp1_input", "48900");
    put(cpu, "temp1_label", "Package id 0");
    put(cpu, "temp1_crit", "100000");
    put(cpu, "temp2_input", "47000");
    put(cpu, "temp2_label", "Core 0");
    put(cpu, "temp3_input", "-128000");
    put(cpu, "temp4_input", "");
    put(cpu, "temp5_input", "0");
    put(cpu, "temp5_crit", "0");
    put(gpu, "temp1_input", "40000");
    put("sys/class/hwmon/hwmon1/device/power", "runtime_status", "suspended");
    assert_true(inventory_has_sensors(&arena, root));
    expect_json(inventory_temperatures(&arena, root),
                "[{chip: coretemp, label: Package id 0, celsius: 48, criticalCelsius: 100},"
                " {chip: coretemp, label: temp5, celsius: 0}]");
}

static bool is_remote(const char *dir)
{
    close(directory(dir));
    return disk_is_remote(arena_printf(&arena, "%s/%s", root, dir));
}

static void disks_of_storage_drivers_are_told_from_local_ones(void **state)
{
    (void)state;
    put(PCI "0000:00:04.0/nvme/nvme0", "transport", "pcie");
    put(VIRTUAL "nvme-fabrics/ctl/nvme1", "transport", "tcp");
    link_to(VIRTUAL "nvme-subsystem/nvme-subsys0", "nvme0", PCI "0000:00:04.0/nvme/nvme0");
    link_to(VIRTUAL "nvme-subsystem/nvme-subsys1", "nvme1", VIRTUAL "nvme-fabrics/ctl/nvme1");
    assert_false(is_remote(VIRTUAL "nvme-subsystem/nvme-subsys0/nvme0n1"));
    assert_false(is_remote(PCI "0000:00:1f.2/ata1/host0/target0:0:0/0:0:0:0/block/sda"));
    assert_true(is_remote(VIRTUAL "nvme-subsystem/nvme-subsys1/nvme1n1"));
    assert_true(is_remote(VIRTUAL "block/nbd3") && is_remote("sys/devices/rbd/0/block/rbd0"));
    assert_true(is_remote("sys/devices/platform/host2/session1/target2:0:0/2:0:0:1/block/sdb"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_root, remove_root)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(firmware_text_is_cleaned_and_cores_are_counted),
        TEST(only_real_disks_are_listed),
        TEST(disks_of_storage_drivers_are_told_from_local_ones),
        TEST(interfaces_of_pods_are_not_listed),
        TEST(cores_and_absent_or_suspended_sensors_are_not_listed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Faults of disks that QEMU does not emulate, from a copy of their sysfs and of their responses. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../lib/tree.h"

#include "drivers/boot/modules.h"
#include "drivers/boot/shutdown_record.h"
#include "drivers/boot/unbound_devices.h"
#include "drivers/host/faults.h"
#include "drivers/host/inventory.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disk_commands.h"
#include "lib/port/file.h"

#define SATA "ata1/host0/target0:0:0/0:0:0:0/block/sda"
#define USB  "usb1/1-1/1-1:1.0/host1/target1:0:0/1:0:0:0/block/sdb"

static char root[64];
static int root_fd;
static struct faults faults;

/* Shared with the processes that read disks. */
static struct {
    uint8_t page[DISK_COMMAND_PAGE_BYTES];
    uint8_t pages[ATA_PAGE_SMART_SSD_STATISTICS + 1][DISK_COMMAND_PAGE_BYTES]; /* the others */
    int ata_error;
    bool asleep, failed, fixed_sense, nvme_hangs;
    unsigned commands, smart_commands;
} *disk;

int disk_command_nvme_health_log(int fd, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES])
{
    (void)fd;
    if (disk->nvme_hangs)
        pause();
    memcpy(ret_page, disk->page, sizeof disk->page);
    return 0;
}

static int respond(uint8_t sense[DISK_COMMAND_SENSE_BYTES], uint8_t count, uint8_t mid,
                   uint8_t high)
{
    const uint8_t fixed[DISK_COMMAND_SENSE_BYTES] = {0x70, 0, 1, 0,   0x50, 0, count,
                                                     10,   0, 0, mid, high, 0, 0x1d};
    const uint8_t descriptor[DISK_COMMAND_SENSE_BYTES] = {
        0x72, 1, 0, 0x1d, 0, 0, 0, 14, 9, 12, 0, 0, 0, count, 0, 0, 0, mid, 0, high, 0, 0x50};
    memcpy(sense, disk->fixed_sense ? fixed : descriptor, sizeof fixed);
    disk->commands++;
    return disk->ata_error;
}

int disk_command_ata_power_mode(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES])
{
    (void)fd;
    return respond(ret_sense, disk->asleep ? 0 : 0xff, 0, 0);
}

int disk_command_ata_smart_status(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES])
{
    (void)fd;
    disk->smart_commands++;
    return respond(ret_sense, 0, disk->failed ? 0xf4 : 0x4f, disk->failed ? 0x2c : 0xc2);
}

int disk_command_ata_read(int fd, enum ata_page which, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES])
{
    (void)fd;
    disk->smart_commands++;
    memcpy(ret_page, which == ATA_PAGE_ATTRIBUTES ? disk->page : disk->pages[which],
           sizeof disk->page);
    for (size_t i = 0; i < 511; i++)
        ret_page[511] = (uint8_t)(ret_page[511] - ret_page[i]);
    return disk->ata_error;
}

static void put(const char *dir, const char *name, const char *text)
{
    CLEANUP_FD int fd = -1;
    assert_int_equal(file_make_dir(root_fd, dir, 0700, (uid_t)-1, &fd, &err), 0);
    CLEANUP_FD const int file = openat(fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_int_equal(write(file, text, strlen(text)), strlen(text));
}

/* Returns its directory. */
static const char *add_disk(const char *path)
{
    const char *dir = arena_printf(&arena, "sys/devices/pci0000:00/0000:00:1f.2/%s", path);
    const char *name = strrchr(path, '/') + 1;
    put(dir, "size", "1000");
    put(dir, "serial", arena_printf(&arena, "S-%s", name));
    put("dev", name, "");
    put("sys/block", ".keep", "");
    assert_int_equal(symlinkat(arena_printf(&arena, "%s/%s", root, dir), root_fd,
                               arena_printf(&arena, "sys/block/%s", name)),
                     0);
    return dir;
}

/* Without the observations that a disk has responded, or that all are watched. */
static void observe_smart(const struct faults *f)
{
    assert_true(faults_observe_smart(f));
    for (uint32_t i = json_count(f->observations); i--;) {
        const struct json *o = json_at(f->observations, i);
        if (!str_is(json_path_str(o, "reason"), "DiskWarning") && !json_path_i64(o, "count", 0))
            json_remove_at(f->observations, i);
    }
}

/* The only observation, or NULL. */
static const struct json *observe(void (*scan)(const struct faults *f))
{
    faults.observations = json_new(&arena, JSON_ARRAY);
    scan(&faults);
    assert_true(json_count(faults.observations) <= 1);
    return json_first(faults.observations);
}

/* Returns its count. */
static int64_t expect(void (*scan)(const struct faults *f), const char *part)
{
    const struct json *o = observe(scan);
    const char *message = json_path_cstr(o, "message");
    if (!o || (part[0] ? !strstr(message, part) : message[0]))
        fail_msg("expected \"%s\", got \"%s\"", part, o ? message : "no observation");
    return json_path_i64(o, "count", 0);
}

static void nvme_warnings_are_named_except_for_heat(void **state)
{
    (void)state;
    add_disk("nvme/nvme0/nvme0n1");
    disk->page[0] = 2;
    disk->page[5] = 99;
    assert_int_equal(expect(observe_smart, ""), 0);
    disk->page[161] = 1;
    const int64_t before = expect(
        observe_smart, "nvme0n1 (serial S-nvme0n1) reports wear or damage: media errors: 256.");
    disk->page[0] = 9;
    disk->page[5] = 100;
    assert_true(
        expect(observe_smart, "below the threshold; it has become read-only; its rated endurance") >
        before);
}

static void an_ata_disk_is_read_only_while_it_is_awake(void **state)
{
    (void)state;
    const char *dir = add_disk(SATA);
    put(arena_printf(&arena, "%s/queue", dir), "rotational", "1");
    memcpy(disk->page + 2,
           (uint8_t[]){1, 0, 0, 100, 100, 99, 99, 0, 0, 0, 0, 0, 197, 0, 0, 100, 100, 0, 0, 7}, 20);
    for (int format = 0; format < 2; format++) {
        disk->fixed_sense = format;
        disk->page[19] = 0;
        disk->failed = false;
        expect(observe_smart, "");
        disk->page[19] = 8;
        disk->failed = true;
        expect(observe_smart, "its SMART status is FAILED; pending sectors: 8.");
        disk->asleep = true;
        disk->smart_commands = 0;
        assert_true(!observe(observe_smart) && !disk->smart_commands);
        disk->asleep = false;
    }
    put(arena_printf(&arena, "%s/device/power", dir), "runtime_status", "suspended");
    disk->commands = 0;
    assert_true(!observe(observe_smart) && !disk->commands);
}

static void identify(const char *model, bool is_ssd)
{
    for (size_t i = 0; i < 40; i++)
        disk->pages[ATA_PAGE_IDENTITY][54 + (i ^ 1)] =
            (uint8_t)(i < strlen(model) ? model[i] : ' ');
    disk->pages[ATA_PAGE_IDENTITY][434] = is_ssd;
    disk->pages[ATA_PAGE_IDENTITY][435] = is_ssd ? 0 : 0x1c;
}

/* The only one. Its threshold is in another row. */
static void set_attribute(uint8_t id, uint8_t value, uint8_t threshold, uint8_t raw)
{
    memcpy(disk->page + 2, (uint8_t[]){id, 0x32, 0, value, value, raw}, 6);
    memcpy(disk->pages[ATA_PAGE_THRESHOLDS] + 14, (uint8_t[]){id, threshold}, 2);
}

static void attributes_are_judged_by_the_kind_of_disk(void **state)
{
    static const struct {
        const char *model;
        bool is_ssd;
        uint8_t id, value, threshold, raw;
        const char *warning;
    } rows[] = {
        {"CT500MX500SSD1", true, 197, 100, 0, 1, ""},
        {"Micron_1100", true, 197, 100, 0, 1, ""},
        {"INTEL SSDSC2KB", true, 197, 100, 0, 1, "pending sectors: 1."},
        {"ST4000VN008", false, 197, 100, 0, 8, "pending sectors: 8."},
        {"Samsung SSD 860", true, 5, 99, 10, 3, ""},
        {"Samsung SSD 860", true, 5, 10, 10, 200, "attribute 5 has reached its threshold."},
        {"ST4000VN008", false, 5, 99, 10, 3, "reallocated sectors: 3."},
        {"Samsung SSD 860", true, 187, 99, 0, 2, "uncorrectable errors: 2."},
        {"CT500MX500SSD1", true, 202, 2, 1, 98, ""},
        {"CT500MX500SSD1", true, 202, 0, 1, 130, "attribute 202 has"},
        {"KINGSTON SA400", true, 233, 0, 0, 9, ""},
        {"ST4000VN008", false, 190, 40, 45, 60, ""},
    };
    (void)state;
    add_disk(SATA);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        identify(rows[i].model, rows[i].is_ssd);
        set_attribute(rows[i].id, rows[i].value, rows[i].threshold, rows[i].raw);
        expect(observe_smart, rows[i].warning);
    }
}

static void the_endurance_of_an_ssd_is_read_from_the_log_that_it_has(void **state)
{
    (void)state;
    add_disk(SATA);
    set_attribute(9, 100, 0, 0);
    for (int general = 0; general < 2; general++) {
        uint8_t *page =
            disk->pages[general ? ATA_PAGE_SSD_STATISTICS : ATA_PAGE_SMART_SSD_STATISTICS];
        memset(disk->pages, 0, sizeof disk->pages);
        identify("SSD", true);
        memcpy(disk->pages[ATA_PAGE_IDENTITY] + 168, (uint8_t[]){general ? 0x20 : 0, 0x40}, 2);
        memcpy(page, (uint8_t[]){1, 0, 7, [8] = 100, [15] = 0xc0}, 16);
        expect(observe_smart, "");
        disk->pages[general ? ATA_PAGE_LOG_DIRECTORY : ATA_PAGE_SMART_LOG_DIRECTORY][8] = 8;
        expect(observe_smart, "its rated endurance is used up");
        page[15] = 0x80;
        expect(observe_smart, "");
        page[15] = 0xc0;
        page[8] = 99;
        expect(observe_smart, "");
    }
}

static void a_usb_disk_is_read_if_its_bridge_can_and_is_named_otherwise(void **state)
{
    (void)state;
    const char *dir = add_disk(USB);
    put(arena_printf(&arena, "%s/queue", dir), "rotational", "1");
    put("run", ".keep", "");
    add_disk("virtio1/block/vda");
    disk->ata_error = -E_IO;
    assert_int_equal(expect(observe_smart, "not watched: sdb (serial S-sdb)"), 1);
    assert_true(json_path_bool(observe(observe_smart), "acknowledged", false));
    disk->ata_error = 0;
    identify("CT500MX500SSD1", true);
    expect(observe_smart, "not watched: sdb"); /* success without data */
    set_attribute(197, 100, 0, 1);
    expect(observe_smart, "");
    identify("ST4000VN008", false);
    expect(observe_smart, "pending sectors: 1.");

    disk->ata_error = -E_TIMEOUT;
    disk->commands = disk->smart_commands = 0;
    expect(observe_smart, "not watched: sdb");
    expect(observe_smart, "not watched: sdb");
    assert_int_equal(disk->commands + disk->smart_commands, 1);
    put(dir, "diskseq", "7");
    put(dir, "removable", "1");
    put("sys/fs/ext4/sdb", "errors_count", "0");
    add_disk("host2/target2:0:0/2:0:0:0/block/sdc");
    assert_int_equal(expect(observe_smart, "sdb (serial S-sdb), sdc (serial S-sdc)"), 2);
    assert_int_equal(disk->commands + disk->smart_commands, 1);
}

static void the_temperature_of_an_idle_hard_disk_is_not_read(void **state)
{
    static const char dir[] = "sys/class/hwmon/hwmon0/device/block/sda";
    (void)state;
    put("run", ".keep", "");
    put("sys/class/hwmon/hwmon0", "temp1_input", "35000");
    put(dir, "stat", "  10 0 80 5   2 0 16 3 0 8 8\n");
    put("sys/class/hwmon/hwmon0/device/block/sda/queue", "rotational", "1");
    assert_int_equal(json_count(inventory_temperatures(&arena, root)), 1);
    put(dir, "stat", "  10 0 80 5   2 0 16 3 0 12 8\n");
    assert_int_equal(json_count(inventory_temperatures(&arena, root)), 0);
    put(dir, "stat", "  10 0 80 5   3 0 24 3 0 12 8\n");
    assert_int_equal(json_count(inventory_temperatures(&arena, root)), 1);
    put("sys/class/hwmon/hwmon0/device/block/sda/queue", "rotational", "0");
    assert_int_equal(json_count(inventory_temperatures(&arena, root)), 1);
}

static void emmc_wear_rises_in_steps(void **state)
{
    static const char *const steps[][3] = {{"0x01 0x09\n", "0x01\n", ""},
                                           {"0x01 0x0a\n", "0x01\n", "90% of its estimated"},
                                           {"0x0b 0x0a\n", "0x01\n", "is exceeded"},
                                           {"0x0b 0x0a\n", "0x02\n", "80% of its reserved"},
                                           {"0x0b 0x0a\n", "0x03\n", "90% of its reserved"}};
    const char *device = arena_printf(&arena, "%s/device", add_disk("mmc_host/mmc0/block/mmcblk0"));
    int64_t before = -1;
    (void)state;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        put(device, "life_time", steps[i][0]);
        put(device, "pre_eol_info", steps[i][1]);
        const int64_t count = expect(observe_smart, steps[i][2]);
        assert_true(count > before);
        before = count;
    }
}

static int64_t count_of(const char *source)
{
    for (const struct json *o = json_first(faults.observations); o; o = o->next)
        if (str_is(json_path_str(o, "source"), source))
            return json_path_i64(o, "count", 0);
    return -1;
}

static void expect_only_nvme_to_be_stuck(void)
{
    faults.observations = json_new(&arena, JSON_ARRAY);
    assert_false(faults_observe_smart(&faults));
    assert_int_equal(count_of("S-nvme0n1 timeout"), 1);
    assert_int_equal(count_of("S-nvme0n1"), -1);
    assert_int_equal(count_of("S-mmcblk0 timeout"), 0);
    assert_true(count_of("S-mmcblk0") > 0);
}

static void a_disk_that_does_not_respond_is_named_and_hides_no_other(void **state)
{
    (void)state;
    const char *nvme = add_disk("nvme/nvme0/nvme0n1");
    put(arena_printf(&arena, "%s/device", add_disk("mmc_host/mmc0/block/mmcblk0")), "life_time",
        "0x0b 0x0a\n");
    faults.probe_ms = 2000;
    disk->nvme_hangs = true;
    expect_only_nvme_to_be_stuck();
    assert_true(wait(NULL) > 0);
    /* As if that process could not be killed: the disk gets no further command. */
    disk->nvme_hangs = false;
    CLEANUP_FD const int lock_fd = openat(root_fd, nvme, O_RDONLY | O_CLOEXEC);
    assert_int_equal(flock(lock_fd, LOCK_EX), 0);
    expect_only_nvme_to_be_stuck();
    assert_true(wait(NULL) > 0);
}

static void only_failed_reads_and_writes_of_local_disks_count(void **state)
{
    static const char harmless[] =
        "3,1,1,-;critical target error, dev sda, sector 8 op 0x3:(DISCARD) flags 0x0\n"
        "3,2,1,-;operation not supported error, dev sda, sector 8 op 0x1:(WRITE) flags 0x0\n"
        "11,3,1,-;I/O error, dev sda, sector 8 op 0x0:(READ) flags 0x0\n"
        "3,4,1,-;I/O error, dev loop0, sector 8 op 0x0:(READ) flags 0x0\n"
        "3,5,1,-;I/O error, dev sdb, sector 8 op 0x0:(READ) flags 0x0\n";
    (void)state;
    add_disk(SATA);
    const char *stick = add_disk(USB);
    put(stick, "removable", "1");
    put("sys/devices/virtual/block/loop0", "size", "8");
    assert_int_equal(symlinkat("../devices/virtual/block/loop0", root_fd, "sys/block/loop0"), 0);
    put("dev", "kmsg", harmless);
    assert_null(observe(faults_observe_kernel_log));
    const int64_t fingerprint = faults_fingerprint(&faults);
    put("dev", "kmsg",
        arena_printf(&arena,
                     "%s3,6,1,-;critical medium error, dev sda, sector 8 op 0x0:(READ) flags 0x0\n",
                     harmless));
    assert_int_equal(expect(faults_observe_kernel_log,
                            "sda (serial S-sda) has failed to read (critical medium error)"),
                     7);
    assert_true(faults_fingerprint(&faults) != fingerprint);

    put("dev", "kmsg", harmless);
    put(arena_printf(&arena, "%s/sdb1", stick), "size", "8");
    put("sys/fs/ext4/sdb1", "errors_count", "0");
    expect(faults_observe_kernel_log, "sdb (serial S-sdb) has failed to read");
    assert_string_equal(json_path_cstr(observe(faults_observe_kernel_log), "source"), "sdb");
    assert_null(json_get(observe(faults_observe_kernel_log), "absent"));
    put(stick, "size", "0");
    expect(faults_observe_kernel_log, "sdb has failed to read (I/O error), and has disappeared");
    assert_int_equal(file_remove(root_fd, "sys/block/sdb"), 0);
    assert_non_null(json_get(observe(faults_observe_kernel_log), "absent"));
}

static void an_error_of_an_nvme_path_counts_for_its_disk(void **state)
{
    (void)state;
    add_disk("nvme/nvme1/nvme10n2");
    put("dev", "kmsg", "3,1,1,-;I/O error, dev nvme10c11n2, sector 8 op 0x0:(READ) flags 0x0\n");
    expect(faults_observe_kernel_log, "nvme10n2 (serial S-nvme10n2) has failed to read");
}

static void hardware_errors_in_the_log_are_told_from_ordinary_messages(void **state)
{
    static const char *const rows[][2] = {
        {"MachineCheck kernel", "mce: [Hardware Error]: Machine check events logged"},
        {"MachineCheck kernel", "mce: [Hardware Error]: CPU 0: Machine Check: 0 Bank 1: 90000135"},
        {"MachineCheck kernel", "[Hardware Error]: CPU:0 (19:21:0) MC18_STATUS[Over|CE]: 0xdc20"},
        {"MachineCheck kernel", "{1}[Hardware Error]: event severity: corrected"},
        {"MemoryErrors EDAC MC0", "EDAC MC0: 1 CE memory read error on A1 (channel:0 page:0x1f)"},
        {"MemoryErrors EDAC MC1", "EDAC MC1: 12 UE on mc#1csrow#0 (csrow:0 page:0x0 offset:0x0)"},
        {"MemoryErrors Memory failure",
         "Memory failure: 0x12: recovery action for huge page: Failed"},
        {"NICHang e1000e 0000:00:1f.6",
         "e1000e 0000:00:1f.6 eth0: Detected Hardware Unit Hang:\\x0a TDH"},
        {"NICHang igb 0000:01:00.0", "igb 0000:01:00.0: Detected Tx Unit Hang\\x0a Tx Queue"},
        {"NICHang r8169 0000:02:00.0",
         "r8169 0000:02:00.0 eth0: NETDEV WATCHDOG: CPU: 1: transmit"},
        {"ControllerReset nvme nvme0",
         "nvme nvme0: controller is down; will reset: CSTS=0xffffffff"},
        {"ControllerReset nvme nvme1",
         "nvme nvme1: I/O tag 1 (1001) QID 2 timeout, reset controller"},
        {"ControllerReset ata1.00",
         "ata1.00: exception Emask 0x0 SAct 0x1 SErr 0x0 action 0x6 frozen"},
        {"ControllerReset mpt3sas_cm0", "mpt3sas_cm0: fault_state(0x5862)!"},
        {"ControllerReset scsi host2", "scsi host2: uas_eh_device_reset_handler start"},
        {"", "mce: CPU0: Thermal monitoring enabled (TM1)"},
        {"", "{1}[Hardware Error]: event severity: info"},
        {"", "EDAC MC0: Giving out device to module ie31200_edac controller IE31200: DEV 0"},
        {"", "EDAC igen6 MC0: HANDLING IBECC MEMORY ERROR"},
        {"", "a: Detected [7]: segfault at 0 ip 0 sp 0 error 4 in a Unit Hang[1000+1000]"},
        {"", "EDAC MC: Ver: 3.0.0"},
        {"", "ata3: exception Emask 0x10 SAct 0x0 SErr 0x4050000 action 0xe frozen"},
        {"", "ata1.00: exception Emask 0x0 SAct 0x1 SErr 0x0 action 0x0"},
        {"", "ata3: hard resetting link"},
        {"", "usb 2-1: reset SuperSpeed USB device number 2 using xhci_hcd"},
        {"", "pcieport 0000:00:1c.0: PCIe Bus Error: severity=Correctable, type=Physical Layer"},
        {"", "audit: type=1400 name=\"a: NETDEV WATCHDOG: b\""},
    };
    (void)state;
    const int64_t quiet = faults_fingerprint(&faults);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        put("dev", "kmsg",
            arena_printf(&arena, "3,4,1,-;%s\n11,5,1,-;%s\n", rows[i][1], rows[i][1]));
        const struct json *o = observe(faults_observe_kernel_log);
        assert_string_equal(o ? arena_printf(&arena, "%s %s", json_path_cstr(o, "reason"),
                                             json_path_cstr(o, "source"))
                              : "",
                            rows[i][0]);
        assert_int_equal(json_path_i64(o, "count", 5), 5);
        assert_int_equal(faults_fingerprint(&faults) != quiet, o != NULL);
    }
}

/* The seed is named after the boot that wrote it. */
static void boot(const char *before, const char *id, enum shutdown_cause cause)
{
    put("proc/sys/kernel/random", "boot_id", id);
    shutdown_record_running(root, id, str_of(before), STR("earlier"));
    shutdown_record_running(root, id, STR("earlier"), str_of(id));
    if (cause)
        shutdown_record_cause(root, cause);
}

static const char *shutdowns(bool expects_power_loss)
{
    const char *text = "";
    faults.observations = json_new(&arena, JSON_ARRAY);
    faults_observe_shutdown(&faults, expects_power_loss);
    for (const struct json *o = json_first(faults.observations); o; o = o->next)
        if (json_path_i64(o, "count", 0))
            text = arena_printf(&arena, "%s%s %s %s%s", text, json_path_cstr(o, "reason"),
                                json_path_cstr(o, "source"), json_path_cstr(o, "epoch"),
                                json_get(o, "acknowledged") ? " note" : "");
    return text;
}

static void a_boot_without_a_shutdown_is_reported_with_its_cause(void **state)
{
    (void)state;
    boot("0.4.0", "a", SHUTDOWN_UNKNOWN);
    shutdown_record_clean(root);
    boot("a", "b", SHUTDOWN_WATCHDOG); /* some chips keep that flag */
    boot("0.4.0 after a rollback", "c", SHUTDOWN_UNKNOWN);
    assert_string_equal(shutdowns(false), "");
    const int64_t fingerprint = faults_fingerprint(&faults);
    boot("c", "d", SHUTDOWN_UNKNOWN);
    assert_true(faults_fingerprint(&faults) != fingerprint);
    assert_string_equal(shutdowns(false), "UncleanShutdown power c");
    assert_string_equal(shutdowns(true), "PowerLoss power c note");
    shutdown_record_clean(root);
    boot("d", "e", SHUTDOWN_WATCHDOG);
    assert_string_equal(shutdowns(true), "");
    boot("e", "f", 0); /* it restarts before the cause is known */
    shutdown_record_clean(root);
    boot("f", "g", SHUTDOWN_WATCHDOG);
    assert_string_equal(shutdowns(true), "UncleanShutdown watchdog e");
    boot("g", "h", SHUTDOWN_PANIC);
    shutdown_record_cause(root, SHUTDOWN_UNKNOWN);
    assert_string_equal(shutdowns(false), "");
}

static void expect_explanation(bool with_nics, const char *expected)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, 4096);
    unbound_devices_explain(root, with_nics, &text);
    if (expected[0] ? !str_starts(buf_str(&text), str_of(expected)) : buf_len(&text) > 0)
        fail_msg("expected \"%s\", got \"%s\"", expected, buf_cstr(&text));
}

static void a_missing_driver_is_told_from_one_that_refuses(void **state)
{
    static const char nic[] = "sys/bus/pci/devices/0000:02:00.0";
    static const char sata[] = "sys/bus/pci/devices/0000:00:17.0";
    (void)state;
    put(nic, "class", "0x020000");
    put(nic, "vendor", "0x10ec");
    put(nic, "device", "0x8125");
    put("dev", "kmsg", "4,1,1,-;pci 0000:02:00.0: BAR 0: no space\n3,2,1,-;igc 0000:03:00.0: no\n");
    expect_explanation(false, "");
    expect_explanation(true, "no driver for PCI 10ec:8125: add it with make image MODULES=NAME");
    put("sbin", "modprobe", "#!/bin/sh\necho r8169\n");
    assert_int_equal(fchmodat(root_fd, "sbin/modprobe", 0700, 0), 0);
    expect_explanation(true, "the driver r8169 for PCI 10ec:8125 is not loaded");
    put("sys/module/r8169", "refcnt", "0");
    expect_explanation(true, "the driver r8169 has refused PCI 10ec:8125 at 0000:02:00.0");
    put("dev", "kmsg",
        "3,1,1,-;r8169 0000:02:00.0: unknown chip XID 689\n"
        "3,2,1,-;r8169 0000:02:00.0: probe with driver r8169 failed with error -5\n");
    expect_explanation(
        true, "the driver r8169 has refused PCI 10ec:8125 at 0000:02:00.0 (unknown chip XID 689)");
    put(nic, "driver", "");
    put(sata, "class", "0x010400");
    put(sata, "driver", "");
    put(sata, "remapped_nvme", "0\n");
    expect_explanation(true, "");
    put(sata, "remapped_nvme", "1\n");
    expect_explanation(false, "the firmware's \"RAID On\"");
}

static void a_nic_that_needs_a_newer_kernel_gets_that_advice(void **state)
{
    static const char nic[] = "sys/bus/pci/devices/0000:02:00.0";
    (void)state;
    put("proc/sys/kernel", "osrelease", "6.12.124+deb13-amd64\n");
    put(nic, "class", "0x020000");
    put(nic, "vendor", "0x1f0a");
    put(nic, "device", "0x6801");
    expect_explanation(true, "Linux 6.12 has no driver for PCI 1f0a:6801: build the image with "
                             "KERNEL=backports");
    put(nic, "vendor", "0x10ec");
    expect_explanation(true, "no driver for PCI 10ec:6801: add it with");
    put(nic, "device", "0x8127");
    expect_explanation(true, "Linux 6.12 has no driver for PCI 10ec:8127");
    put(nic, "device", "0x8125");
    put("dev", "kmsg", "3,1,1,-;r8169 0000:02:00.0: unknown chip XID 689\n");
    expect_explanation(true, "the driver r8169 has refused PCI 10ec:8125 at 0000:02:00.0 (unknown "
                             "chip XID 689): build the image with KERNEL=backports");
    put("proc/sys/kernel", "osrelease", "7.3.11+deb13-amd64\n");
    expect_explanation(true, "the driver r8169 has refused PCI 10ec:8125 at 0000:02:00.0 (unknown "
                             "chip XID 689): read the kernel's log");
}

/* Release 0.4.0 lacks them, and a node refuses a release that lacks a module in use. */
static void drivers_that_only_report_errors_are_not_in_use(void **state)
{
    static const char *const bound[] = {"ie31200_edac", "igc", "libnvdimm", "nfit"};
    CLEANUP_BUF struct buf names;
    (void)state;
    buf_init(&names, 4096);
    for (size_t i = 0; i < sizeof bound / sizeof bound[0]; i++) {
        put("lib/modules/6.12", arena_printf(&arena, "%s.ko.xz", bound[i]), "");
        put(arena_printf(&arena, "sys/module/%s", bound[i]), "refcnt", "0\n");
        put(arena_printf(&arena, "sys/module/%s/drivers/bus:x/device", bound[i]), "driver", "");
    }
    modules_list_in_use(root, &names);
    assert_string_equal(buf_cstr(&names), " igc");
}

static void a_panic_stays_the_same_when_its_dump_is_moved(void **state)
{
    static const char dump[] =
        "<4>[ 5.1] Oops\n<0>[ 5.2] Kernel panic - not syncing: Fatal exception\n<0>[ 5.3] x\n";
    (void)state;
    put("sys/fs/pstore", "dmesg-efi-1", "Oops#1 Part1\n<4>[ 5.1] Oops\n");
    assert_null(observe(faults_observe_panic));
    put("sys/fs/pstore", "dmesg-efi-1", arena_printf(&arena, "Panic#2 Part1\n%s", dump));
    expect(faults_observe_panic, "kernel panic: Fatal exception. ");
    const char *epoch = json_path_cstr(observe(faults_observe_panic), "epoch");
    assert_int_equal(file_remove(root_fd, "sys/fs/pstore/dmesg-efi-1"), 0);
    put("var/lib/systemd/pstore/17/001", "dmesg.txt", dump);
    assert_string_equal(json_path_cstr(observe(faults_observe_panic), "epoch"), epoch);
    put("journal", "boot-2.panic", "<0>[ 9.9] Kernel panic - not syncing: Fatal exception\n");
    assert_string_not_equal(json_path_cstr(observe(faults_observe_panic), "epoch"), epoch);
}

static void observe_repair(const struct faults *f)
{
    faults_observe_repair(f, root, NULL);
}

static void a_repair_names_the_volumes_of_its_log(void **state)
{
    (void)state;
    put("volumes/a", "file", "");
    put("volumes/ab", "file", "");
    put("volumes/c", "file", "");
    put("lost+found", "#12", "");
    assert_int_equal(expect(observe_repair, "lost+found has 1 recovered file. "), 1);
    assert_int_equal(file_remove(root_fd, "lost+found/#12"), 0);
    assert_int_equal(expect(observe_repair, ""), 0);
    put("lost+found", "e2fsck.log",
        "Entry 'x' in /volumes/ab/db (13) has deleted/unused inode 14.\n'..' in /host/volumes/c "
        "(15)\n");
    expect(observe_repair, "Affected volumes: ab. ");
    faults.observations = json_new(&arena, JSON_ARRAY);
    struct json *directories = json_new(&arena, JSON_OBJECT);
    json_set_cstr(&arena, directories, "bulk", root);
    assert_true(faults_observe_data_disk_repairs(&faults, directories));
    assert_int_equal(count_of(root), 1);
}

static int make_root(void **state)
{
    setup(state);
    memset(disk, 0, sizeof *disk);
    strcpy(root, "/tmp/keelson-faults-XXXXXX");
    assert_non_null(mkdtemp(root));
    faults = (struct faults){&arena, root, root, NULL, 120 * 1000};
    return file_open_dir(FILE_HERE, root, &root_fd, &err);
}

static int remove_root(void **state)
{
    CLEANUP_FD int tmp_fd = -1;
    close(root_fd);
    assert_int_equal(file_open_dir(FILE_HERE, "/tmp", &tmp_fd, &err), 0);
    assert_int_equal(path_remove_tree(tmp_fd, root + strlen("/tmp/")), 0);
    return teardown(state);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_root, remove_root)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nvme_warnings_are_named_except_for_heat),
        TEST(an_ata_disk_is_read_only_while_it_is_awake),
        TEST(attributes_are_judged_by_the_kind_of_disk),
        TEST(the_endurance_of_an_ssd_is_read_from_the_log_that_it_has),
        TEST(a_usb_disk_is_read_if_its_bridge_can_and_is_named_otherwise),
        TEST(the_temperature_of_an_idle_hard_disk_is_not_read),
        TEST(an_error_of_an_nvme_path_counts_for_its_disk),
        TEST(hardware_errors_in_the_log_are_told_from_ordinary_messages),
        TEST(a_boot_without_a_shutdown_is_reported_with_its_cause),
        TEST(a_missing_driver_is_told_from_one_that_refuses),
        TEST(a_nic_that_needs_a_newer_kernel_gets_that_advice),
        TEST(drivers_that_only_report_errors_are_not_in_use),
        TEST(emmc_wear_rises_in_steps),
        TEST(a_disk_that_does_not_respond_is_named_and_hides_no_other),
        TEST(only_failed_reads_and_writes_of_local_disks_count),
        TEST(a_panic_stays_the_same_when_its_dump_is_moved),
        TEST(a_repair_names_the_volumes_of_its_log),
    };
    disk = mmap(NULL, sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return disk == MAP_FAILED || cmocka_run_group_tests(tests, NULL, NULL);
}

/* Faults of disks that QEMU does not emulate, from a copy of their sysfs and of their responses. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../lib/tree.h"

#include "drivers/host/faults.h"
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
    return 0;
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

int disk_command_ata_smart_data(int fd, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES])
{
    disk->smart_commands++;
    disk->page[511] = 0;
    for (size_t i = 0; i < 511; i++)
        disk->page[511] = (uint8_t)(disk->page[511] - disk->page[i]);
    return disk_command_nvme_health_log(fd, ret_page);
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

/* Without the observations that a disk has responded. */
static void observe_smart(const struct faults *f)
{
    assert_true(faults_observe_smart(f));
    for (uint32_t i = json_count(f->observations); i--;) {
        const struct json *o = json_at(f->observations, i);
        if (str_is(json_path_str(o, "reason"), "IOErrors") && !json_path_i64(o, "count", 0))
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
    add_disk(USB);
    disk->commands = 0;
    assert_true(!observe(observe_smart) && !disk->commands);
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
    assert_null(observe(faults_observe_io_errors));
    const int64_t fingerprint = faults_fingerprint(&faults);
    put("dev", "kmsg",
        arena_printf(&arena,
                     "%s3,6,1,-;critical medium error, dev sda, sector 8 op 0x0:(READ) flags 0x0\n",
                     harmless));
    assert_int_equal(expect(faults_observe_io_errors,
                            "sda (serial S-sda) has failed to read (critical medium error)"),
                     7);
    assert_true(faults_fingerprint(&faults) != fingerprint);

    put("dev", "kmsg", harmless);
    put(arena_printf(&arena, "%s/sdb1", stick), "size", "8");
    put("sys/fs/ext4/sdb1", "errors_count", "0");
    expect(faults_observe_io_errors, "sdb (serial S-sdb) has failed to read");
    assert_string_equal(json_path_cstr(observe(faults_observe_io_errors), "source"), "sdb");
    assert_null(json_get(observe(faults_observe_io_errors), "absent"));
    put(stick, "size", "0");
    expect(faults_observe_io_errors, "sdb has failed to read (I/O error), and has disappeared");
    assert_int_equal(file_remove(root_fd, "sys/block/sdb"), 0);
    assert_non_null(json_get(observe(faults_observe_io_errors), "absent"));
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
        TEST(emmc_wear_rises_in_steps),
        TEST(a_disk_that_does_not_respond_is_named_and_hides_no_other),
        TEST(only_failed_reads_and_writes_of_local_disks_count),
        TEST(a_panic_stays_the_same_when_its_dump_is_moved),
        TEST(a_repair_names_the_volumes_of_its_log),
    };
    disk = mmap(NULL, sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return disk == MAP_FAILED || cmocka_run_group_tests(tests, NULL, NULL);
}

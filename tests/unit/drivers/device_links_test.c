/* udev records and the watch on /dev, in a root directory where the disk is a regular file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <fcntl.h>
#include <ftw.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/boot/device_links.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/disk_writes.h"
#include "drivers/boot/tool.h"
#include "kernel-glue/boot/uevent.h"
#include "lib/port/file.h"
#include "tests/lib/needs.h"

#define RECORD "/run/udev/data/b8:0"

enum { DISK_BYTES = 1 << 20 };

static char root[] = "/tmp/device-links-XXXXXX";
static int old_root, blkid_status;

/* These replace tool.c. blkid recognizes nothing, and runs while /dev is locked. */
int tool_run(const char *const *argv, struct buf *output, struct err *err)
{
    const int fd = open("/dev", O_RDONLY);
    (void)argv, (void)output, (void)err;
    assert_true(fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) < 0);
    close(fd);
    return blkid_status;
}

int tool_run_logged_into(const char *const *argv, struct buf *output, struct err *err)
{
    return tool_run(argv, output, err);
}

int tool_run_logged(const char *const *argv, struct err *err)
{
    return tool_run(argv, NULL, err);
}

static void write_at(const char *path, off_t offset, const char *text)
{
    const int fd = open(path, O_WRONLY | O_CREAT, 0600);
    assert_int_equal(pwrite(fd, text, strlen(text), offset), strlen(text));
    close(fd);
}

static int enter_root(void **state)
{
    static const char *const dirs[] = {"/dev",       "/run",           "/sys",
                                       "/sys/block", "/sys/block/sda", "/sys/class",
                                       "/system",    "/system/sbin",   NULL};
    char map[32];
    const gid_t gid = getegid();
    (void)state;
    snprintf(map, sizeof map, "0 %u 1", geteuid());
    if (needs_unmet(NEED_CHROOT)) {
        assert_int_equal(unshare(CLONE_NEWUSER), 0);
        assert_int_equal(file_put("/proc/self/uid_map", map, NULL), 0);
        snprintf(map, sizeof map, "0 %u 1", gid);
        assert_int_equal(file_put("/proc/self/setgroups", "deny", NULL), 0);
        assert_int_equal(file_put("/proc/self/gid_map", map, NULL), 0);
    }
    old_root = open("/", O_RDONLY);
    assert_true(mkdtemp(root) && chroot(root) == 0 && chdir("/") == 0);
    for (const char *const *dir = dirs; *dir; dir++)
        assert_int_equal(mkdir(*dir, 0700), 0);
    assert_int_equal(symlink("../block", "/sys/class/block"), 0);
    write_at("/sys/block/sda/dev", 0, "8:0");
    write_at("/sys/block/sda/size", 0, "2048");
    write_at("/system/sbin/blkid", 0, "");
    write_at("/dev/sda", 0, "");
    return 0;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st, (void)type, (void)at;
    return remove(path);
}

static int leave_root(void **state)
{
    (void)state;
    return fchdir(old_root) || chroot(".") || nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

/* For a disk of zeros with this text. "": the record has no type. */
static const char *recorded_type(off_t offset, const char *text)
{
    static char record[1024];
    assert_true(truncate("/dev/sda", 0) == 0 && truncate("/dev/sda", DISK_BYTES) == 0);
    write_at("/dev/sda", offset, text);
    assert_int_equal(device_links_update(NULL), 0);
    const int fd = open(RECORD, O_RDONLY);
    if (fd < 0)
        return "no record";
    memset(record, 0, sizeof record);
    assert_true(read(fd, record, sizeof record - 1) > 0);
    close(fd);
    char *line = strstr(record, "E:ID_FS_TYPE=");
    return line ? strtok(strchr(line, '=') + 1, "\n") : "";
}

static void only_a_blank_disk_is_recorded_as_empty(void **state)
{
    (void)state;
    blkid_status = 2;
    assert_string_equal(recorded_type(0, ""), "");
    assert_string_equal(recorded_type(64 << 10, "data"), "unknown");
    assert_string_equal(recorded_type(DISK_BYTES - 1, "x"), "unknown");
    assert_string_equal(recorded_type(0, "bluestore block device"), "ceph_bluestore");
    blkid_status = 4;
    assert_string_equal(recorded_type(0, ""), "no record");
}

static void only_a_write_to_a_disk_is_noticed(void **state)
{
    const int fd = uevent_open_writes();
    (void)state;
    assert_int_equal(device_links_update(NULL), 0);
    write_at("/dev/other", 0, "x");
    assert_false(uevent_read_writes(fd));
    write_at("/dev/other", 0, "x");
    write_at("/dev/sda", 0, "x");
    assert_true(uevent_read_writes(fd));
    close(fd);
}

/* The disk is written before each poll. Returns the number of updates. */
static int updates_while_written(int polls)
{
    static int sectors;
    char stat[64];
    int updates = 0;
    for (int poll = 1; poll <= polls; poll++) {
        snprintf(stat, sizeof stat, "1 0 8 0 1 0 %9d 0", sectors += 8);
        write_at("/sys/block/sda/stat", 0, stat);
        if (disk_writes_poll((uint64_t)poll)) {
            assert_int_equal(device_links_update(NULL), 0);
            assert_false(disk_writes_poll(0));
            updates++;
        }
    }
    return updates;
}

static void writes_through_other_nodes_are_noticed_and_a_busy_disk_ever_more_seldom(void **state)
{
    (void)state;
    blkid_status = 2;
    recorded_type(0, "");
    assert_int_equal(updates_while_written(64), 4 + 7); /* each eighth from the eighth on */
    recorded_type(0, "data");
    assert_int_equal(updates_while_written(64), 7);
    assert_true(mkdir("/sys/fs", 0700) == 0 && mkdir("/sys/fs/xfs", 0700) == 0);
    assert_int_equal(mkdir("/sys/fs/xfs/sda", 0700), 0);
    recorded_type(0, ""); /* formatted and mounted since its probe */
    assert_int_equal(updates_while_written(1), 1);
    recorded_type(0, "bluestore block device");
    assert_int_equal(updates_while_written(8), 0);
    assert_int_equal(rmdir("/sys/fs/xfs/sda"), 0);
    assert_true(disk_writes_poll(1));
}

static void the_boot_disk_is_not_watched(void **state)
{
    (void)state;
    assert_true(mkdir("/dev/keelson", 0700) == 0 && symlink("../sda", DEVICE_DISK) == 0);
    assert_string_equal(recorded_type(0, "data"), "unknown");
    assert_int_equal(updates_while_written(8), 0);
    assert_int_equal(unlink(DEVICE_DISK), 0);
}

int main(void)
{
    if (needs_unmet(NEED_CHROOT) && needs_skip("device_links_test", NEED_USER_NAMESPACE))
        return 0;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_blank_disk_is_recorded_as_empty),
        cmocka_unit_test(only_a_write_to_a_disk_is_noticed),
        cmocka_unit_test(writes_through_other_nodes_are_noticed_and_a_busy_disk_ever_more_seldom),
        cmocka_unit_test(the_boot_disk_is_not_watched),
    };
    return cmocka_run_group_tests(tests, enter_root, leave_root);
}

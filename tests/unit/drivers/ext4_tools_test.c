/* A repair by the real e2fsck is recorded at the next mount, even by a process that knows nothing
 * of it. The file system is an image, and a directory stands for its mount point. */
#include "drivers/boot/ext4_tools.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "../../lib/tree.h"

#include "drivers/boot/tool.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"

#define LOG "lost+found/" EXT4_REPAIR_LOG

static char root[64];
static const char *image;
static int root_fd;

static bool check(void)
{
    CLEANUP_BUF struct buf log;
    bool repaired = false;
    buf_init(&log, EXT4_REPAIR_LOG_BYTES);
    assert_int_equal(ext4_tools_check("/sbin/e2fsck", image, &log, &repaired, &err), 0);
    return repaired;
}

static void damage(void)
{
    const char *const argv[] = {"/sbin/debugfs", "-wR", "set_inode_field <2> links_count 9", image,
                                NULL};
    assert_int_equal(tool_run_logged(argv, &err), 0);
}

/* What a mount adds to the log, which the owner then removes. */
static const char *record(const char *output)
{
    static char text[512];
    size_t n = 0;
    ext4_tools_record_repair(image, root, str_of(output));
    if (file_exists(root_fd, LOG)) {
        assert_int_equal(file_read(root_fd, LOG, text, sizeof text - 1, &n, &err), 0);
        assert_int_equal(file_remove(root_fd, LOG), 0);
    }
    text[n] = 0;
    return text;
}

static void a_check_that_repairs_nothing_leaves_no_record(void **state)
{
    (void)state;
    assert_false(check());
    assert_string_equal(record(""), "");
}

static void each_repair_is_recorded_once_even_if_its_output_is_lost(void **state)
{
    (void)state;
    for (int round = 0; round < 2; round++) {
        damage();
        assert_true(check());
        assert_false(check()); /* as after a failed mount */
        assert_non_null(strstr(record(""), "its output is lost"));
        assert_string_equal(record(""), "");
    }
    damage();
    assert_true(check());
    assert_string_equal(record("the output"), "the output");
    assert_string_equal(record(""), "");
}

static void a_check_that_does_not_end_is_recorded(void **state)
{
    CLEANUP_BUF struct buf log;
    bool repaired;
    (void)state;
    buf_init(&log, EXT4_REPAIR_LOG_BYTES);
    assert_int_equal(
        file_write_atomic(root_fd, "killed", STR("#!/bin/sh\nkill -9 $$\n"), 0700, &err), 0);
    const char *program = arena_printf(&arena, "%s/killed", root);
    assert_true(ext4_tools_check(program, image, &log, &repaired, &err) < 0);
    assert_non_null(strstr(record(""), "its output is lost"));
}

static int make_image(void **state)
{
    CLEANUP_FD int fd = -1;
    setup(state);
    strcpy(root, "/var/tmp/keelson-ext4-XXXXXX");
    assert_non_null(mkdtemp(root));
    image = arena_printf(&arena, "%s/image", root);
    const char *const argv[] = {"/sbin/mke2fs", "-qtext4", "-b4096", image, "2048", NULL};
    assert_int_equal(tool_run_logged(argv, &err), 0);
    assert_int_equal(file_open_dir(FILE_HERE, root, &root_fd, &err), 0);
    return file_make_dir(root_fd, "lost+found", 0700, (uid_t)-1, &fd, &err);
}

static int remove_image(void **state)
{
    CLEANUP_FD int tmp_fd = -1;
    close(root_fd);
    assert_int_equal(file_open_dir(FILE_HERE, "/var/tmp", &tmp_fd, &err), 0);
    assert_int_equal(path_remove_tree(tmp_fd, root + strlen("/var/tmp/")), 0);
    return teardown(state);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_image, remove_image)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_check_that_repairs_nothing_leaves_no_record),
        TEST(each_repair_is_recorded_once_even_if_its_output_is_lost),
        TEST(a_check_that_does_not_end_is_recorded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

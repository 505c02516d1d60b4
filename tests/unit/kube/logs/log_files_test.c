/* The log's files across boots, floods, power cuts and a full disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "kube/logs/log_files.h"
#include "lib/port/file.h"

static char directory[64];
static int dir_fd;
static struct arena arena;
static struct log_files files;
static int64_t sequence;

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, 64 << 20);
    snprintf(directory, sizeof directory, "/tmp/log_files_test.XXXXXX");
    assert_non_null(mkdtemp(directory));
    assert_int_equal(file_open_dir(FILE_HERE, directory, &dir_fd, NULL), 0);
    files.fd = -1;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    log_files_done(&files);
    close(dir_fd);
    arena_done(&arena);
    assert_int_equal(file_open_dir(FILE_HERE, "/tmp", &dir_fd, NULL), 0);
    int rc = path_remove_tree(dir_fd, directory + strlen("/tmp/"));
    close(dir_fd);
    return rc;
}

static void boot(const char *id)
{
    log_files_done(&files);
    log_files_init(&files, dir_fd, str_of(id));
    assert_int_equal(log_files_open(&files, &sequence, NULL), 0);
}

static int append(const char *text)
{
    CLEANUP_BUF struct buf line;
    struct log_record r = {
        .time_us = 1, .uptime_us = 1, .sequence = ++sequence, .text = str_of(text)};
    buf_init(&line, 4096);
    log_record_store(&r, &line);
    return log_files_append(&files, buf_str(&line), NULL);
}

static void flood(size_t bytes)
{
    char text[1000] = {0};
    memset(text, 'x', sizeof text - 1);
    for (size_t n = 0; n < bytes; n += sizeof text)
        assert_int_equal(append(text), 0);
}

/* The boot's messages without the flood, joined by spaces. */
static const char *messages(int64_t which)
{
    struct boot_log log = {0};
    struct log_reader reader;
    struct log_record r;
    const char *all = "";
    if (log_files_read(&files, which, &arena, &log, NULL) < 0)
        return "no such boot";
    for (log_reader_init(&reader, &log); log_reader_next(&reader, &r);)
        if (r.message.p[0] != 'x')
            all = arena_printf(&arena, "%s%s" STR_FMT, all, all[0] ? " " : "", STR_ARG(r.message));
    return all;
}

static void the_last_boots_are_kept_apart(void **state)
{
    (void)state;
    for (const char *const *id = (const char *const[]){"a", "b", "c", "d", "e", "f", NULL}; *id;
         id++) {
        boot(*id);
        assert_int_equal(sequence, -1);
        assert_int_equal(append(*id), 0);
    }
    assert_string_equal(messages(0), "f");
    assert_string_equal(messages(-1), "e");
    assert_string_equal(messages(-4), "b");
    assert_string_equal(messages(-5), "no such boot");
    assert_string_equal(messages(INT64_MIN), "no such boot");
    assert_false(file_exists(dir_fd, "boot-1.log"));
}

static void a_restart_continues_the_boot(void **state)
{
    (void)state;
    boot("a");
    assert_int_equal(append("one") + append("two"), 0);
    boot("a");
    assert_int_equal(sequence, 1);
    assert_int_equal(append("three"), 0);
    assert_string_equal(messages(0), "one two three");
    assert_int_equal(log_files_earlier_boots(&files), 0);
}

static void a_flood_displaces_only_its_own_boot(void **state)
{
    (void)state;
    boot("a");
    assert_int_equal(append("before"), 0);
    boot("b");
    assert_int_equal(append("first"), 0);
    flood((size_t)3 * LOG_FILE_MAX_BYTES);
    assert_int_equal(append("last"), 0);
    assert_string_equal(messages(0), "last");
    assert_string_equal(messages(-1), "before");
}

static void a_power_cut_between_renames_loses_nothing(void **state)
{
    (void)state;
    for (int64_t cut = 0; cut < 2; cut++) {
        boot(cut ? "b" : "a");
        assert_int_equal(append("old"), 0);
        flood(LOG_FILE_MAX_BYTES / 2);
        assert_int_equal(append("new"), 0);
        if (cut) { /* in a rotation */
            assert_int_equal(file_rename(dir_fd, "console.log", "console.log.1"), 0);
        } else { /* in the move at the next boot */
            flood(LOG_FILE_MAX_BYTES / 2);
            assert_int_equal(file_rename(dir_fd, "console.log.1", "boot-1.log.1"), 0);
        }
        boot("next");
        assert_string_equal(messages(0), "");
        assert_string_equal(messages(-1), "old new");
    }
}

static void files_that_were_not_moved_yet_are_the_previous_boot(void **state)
{
    (void)state;
    assert_int_equal(
        file_write_atomic(dir_fd, "console.log", STR("     1.000000 <6> released\n"), 0600, NULL),
        0);
    log_files_init(&files, dir_fd, STR("a"));
    assert_string_equal(messages(0), "");
    assert_string_equal(messages(-1), "released");
    boot("a");
    assert_string_equal(messages(-1), "released");
}

static void a_write_that_does_not_fit_leaves_no_partial_line(void **state)
{
    struct rlimit before, small;
    (void)state;
    boot("a");
    assert_int_equal(append("one"), 0);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    small = (struct rlimit){files.size_bytes + 10, before.rlim_max};
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    int rc = append("two");
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(rc, -E_NO_SPACE);
    assert_int_equal(append("three"), 0);
    assert_string_equal(messages(0), "one 1 messages are missing here three");
}

static void a_panic_goes_to_the_boot_that_had_it(void **state)
{
    const struct str panic = STR("<0>[    9.000000] panic\n");
    (void)state;
    boot("a");
    assert_int_equal(log_files_add_panic(&files, panic, 1000, NULL), -E_NOT_FOUND);
    assert_int_equal(append("a"), 0);
    boot("b");
    assert_int_equal(append("b"), 0);
    boot("c");
    assert_int_equal(utimensat(dir_fd, "boot-1.log", (struct timespec[2]){{990, 0}, {990, 0}}, 0),
                     0);
    assert_int_equal(log_files_add_panic(&files, panic, 1000, NULL), 0);
    assert_string_equal(messages(-1), "b");
    assert_string_equal(messages(-2), "a panic");
}

static void the_panic_of_a_boot_without_a_log_follows_the_previous_boot(void **state)
{
    (void)state;
    boot("a");
    assert_int_equal(append("one"), 0);
    assert_int_equal(append("two"), 0);
    boot("c");
    assert_int_equal(log_files_add_panic(&files, STR("<0>[    0.000000] panic\n"), INT32_MAX, NULL),
                     0);
    assert_string_equal(messages(-1), "one two panic");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_last_boots_are_kept_apart),
        TEST(a_restart_continues_the_boot),
        TEST(a_flood_displaces_only_its_own_boot),
        TEST(a_power_cut_between_renames_loses_nothing),
        TEST(files_that_were_not_moved_yet_are_the_previous_boot),
        TEST(a_write_that_does_not_fit_leaves_no_partial_line),
        TEST(a_panic_goes_to_the_boot_that_had_it),
        TEST(the_panic_of_a_boot_without_a_log_follows_the_previous_boot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The size of a tree, also while another process keeps renaming what is in it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include <unistd.h>

#include "drivers/runtime/usage.h"
#include "kernel-glue/abi/path.h"

enum { PAYLOAD_BYTES = 4 << 20, NAME_BYTES = 32, CHAIN = 8 };
enum { OLD_US = 25000 }; /* then a file is older than the measurement, by the coarse clock too */

static char top[64];
static int top_fd;

/* Stands for that process. It acts after a listing, when that does the most harm. */
static void (*disturb)(void);
static unsigned turns_left, serial;

struct dirent *__real_readdir(DIR *d), *__wrap_readdir(DIR *d);

struct dirent *__wrap_readdir(DIR *d)
{
    struct dirent *e = __real_readdir(d);
    if (disturb && turns_left && (!e || e->d_name[0] == 'p')) {
        const int error = errno;
        turns_left--;
        disturb();
        errno = error;
    }
    return e;
}

static struct movable {
    int dir_fd;
    char name[NAME_BYTES];
} payload, chain[CHAIN];

static void move(struct movable *m, int to_fd)
{
    const struct movable from = *m;
    m->dir_fd = to_fd;
    snprintf(m->name, sizeof m->name, "%c%u", from.name[0], ++serial);
    assert_int_equal(renameat(from.dir_fd, from.name, to_fd, m->name), 0);
}

static int make_dir(int dir_fd, const char *name)
{
    assert_int_equal(mkdirat(dir_fd, name, 0700), 0);
    return openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
}

static void make_payload(int dir_fd)
{
    payload = (struct movable){dir_fd, "p"};
    CLEANUP_FD const int fd = openat(dir_fd, payload.name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(posix_fallocate(fd, 0, PAYLOAD_BYTES), 0);
}

static int setup(void **state)
{
    (void)state;
    snprintf(top, sizeof top, "/dev/shm/tree-usage-XXXXXX");
    top_fd = mkdtemp(top) ? open(top, O_RDONLY | O_CLOEXEC) : -1;
    return top_fd < 0;
}

static int teardown(void **state)
{
    CLEANUP_FD const int tmp = open("/dev/shm", O_RDONLY | O_CLOEXEC);
    (void)state;
    disturb = NULL;
    close(top_fd);
    return path_remove_tree(tmp, path_below("/dev/shm", top)) < 0 || mem_live_count();
}

static int64_t payloads(void (*how)(void), unsigned turns)
{
    int64_t values[4] = {0};
    usleep(OLD_US);
    disturb = how;
    turns_left = turns;
    assert_int_equal(usage_of_tree(top_fd, ".", values), 0);
    return values[USAGE_DISK_BYTES] / PAYLOAD_BYTES;
}

static void assert_found_once(void (*how)(void))
{
    for (unsigned turns = 0; turns < 12; turns++)
        assert_int_equal(payloads(how, turns), 1);
}

static void rename_payload(void)
{
    move(&payload, payload.dir_fd);
}

static void a_renamed_file_counts(void **state)
{
    (void)state;
    make_payload(top_fd);
    assert_found_once(rename_payload);
}

static void rename_chain(void)
{
    for (size_t i = 0; i < CHAIN; i++)
        move(&chain[i], chain[i].dir_fd);
}

static void renamed_directories_count_even_if_they_never_rest(void **state)
{
    int fd = top_fd;
    (void)state;
    for (size_t i = 0; i < CHAIN; i++) {
        chain[i] = (struct movable){fd, "d"};
        fd = make_dir(fd, "d");
    }
    make_payload(fd);
    assert_int_equal(payloads(rename_chain, UINT_MAX), 1);
}

static int sides[2];

static void change_sides(void)
{
    move(&payload, sides[payload.dir_fd == sides[0]]);
}

static void a_file_that_moves_between_directories_counts_once(void **state)
{
    (void)state;
    sides[0] = make_dir(top_fd, "left");
    sides[1] = make_dir(top_fd, "right");
    make_payload(sides[0]);
    assert_found_once(change_sides);
}

static void many_other_new_directories_hide_nothing(void **state)
{
    char name[NAME_BYTES];
    (void)state;
    for (unsigned i = 0; i < 400; i++) {
        snprintf(name, sizeof name, "d%u", i);
        const int fd = make_dir(top_fd, name);
        if (i == 200)
            make_payload(fd);
        else
            close(fd);
    }
    assert_int_equal(payloads(rename_payload, 300), 1);
}

static void replace_payload(void)
{
    if (turns_left % 3) /* the walk has time to count each one */
        return;
    assert_int_equal(unlinkat(top_fd, payload.name, 0), 0);
    make_payload(top_fd);
}

static void temporary_files_do_not_add_up(void **state)
{
    (void)state;
    make_payload(top_fd);
    assert_in_range(payloads(replace_payload, 32), 0, 1);
}

static void hard_links_count_once(void **state)
{
    (void)state;
    make_payload(top_fd);
    assert_int_equal(linkat(top_fd, payload.name, top_fd, "other", 0), 0);
    assert_int_equal(payloads(NULL, 0), 1);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_renamed_file_counts),
        T(renamed_directories_count_even_if_they_never_rest),
        T(a_file_that_moves_between_directories_counts_once),
        T(many_other_new_directories_hide_nothing),
        T(temporary_files_do_not_add_up),
        T(hard_links_count_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

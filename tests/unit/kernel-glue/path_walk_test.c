/* Walks of trees that are deeper than a path can be, with few descriptors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "kernel-glue/abi/path_walk.h"

enum { DEPTH = 2500 };

static char top[64];
static int top_fd, visits, leaves;

/* Each level has a directory "d" that goes on, an empty one, and a link to the top. */
static int setup(void **state)
{
    const rlim_t files = PATH_WALK_OPEN_LEVELS + 32;
    (void)state;
    snprintf(top, sizeof top, "/tmp/path-walk-XXXXXX");
    assert_non_null(mkdtemp(top));
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){files, files}), 0);
    top_fd = open(top, O_RDONLY | O_CLOEXEC);
    CLEANUP_FD int fd = open(top, O_RDONLY | O_CLOEXEC);
    for (int i = 0; i < DEPTH; i++) {
        CLEANUP_FD const int parent = fd;
        assert_false(mkdirat(parent, "d", 0700) || mkdirat(parent, "empty", 0700) ||
                     symlinkat(top, parent, "link"));
        fd = openat(parent, "d", O_RDONLY | O_CLOEXEC);
    }
    visits = leaves = 0;
    return 0;
}

static int teardown(void **state)
{
    CLEANUP_FD const int tmp = open("/tmp", O_RDONLY | O_CLOEXEC);
    (void)state;
    close(top_fd);
    return path_remove_tree(tmp, path_below("/tmp", top)) == 0 && access(top, F_OK) < 0 ? 0 : -1;
}

static int count_visit(void *ctx, int dir_fd, const char *name)
{
    (void)ctx, (void)dir_fd, (void)name;
    visits++;
    return PATH_WALK_ENTER;
}

static int count_leave(void *ctx, int dir_fd, const char *name, const struct stat *before)
{
    struct stat st;
    (void)ctx;
    leaves++;
    return fstatat(dir_fd, name, &st, 0) == 0 && st.st_ino == before->st_ino ? 0 : -E_INTERNAL;
}

static void each_entry_is_visited_once_and_no_link_is_followed(void **state)
{
    (void)state;
    assert_int_equal(
        path_walk(top_fd, ".", &(struct path_walk){.visit = count_visit, .leave = count_leave}), 0);
    assert_int_equal(visits, 3 * DEPTH);
    assert_int_equal(leaves, 2 * DEPTH);
}

static int move_away(void *ctx, int dir_fd, const char *name)
{
    if (visits == 3 * DEPTH / 2)
        assert_int_equal(renameat(dir_fd, "../d", top_fd, "moved"), 0);
    return count_visit(ctx, dir_fd, name);
}

static void a_moved_directory_does_not_lead_the_walk_elsewhere(void **state)
{
    (void)state;
    assert_int_equal(path_walk(top_fd, "d", &(struct path_walk){.visit = move_away}), -E_CONFLICT);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(each_entry_is_visited_once_and_no_link_is_followed),
        T(a_moved_directory_does_not_lead_the_walk_elsewhere),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Walks of trees that are deeper than a path can be, with few descriptors. They are in memory,
 * because a busy disk takes minutes to remove them. */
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

static char top[64];
static int top_fd, depth, visits, leaves;

/* Each level has a directory "d" that goes on, an empty one, and a link to the top. */
static void make_tree(int levels)
{
    const rlim_t files = PATH_WALK_OPEN_LEVELS + 32;
    depth = levels;
    snprintf(top, sizeof top, "/dev/shm/path-walk-XXXXXX");
    assert_non_null(mkdtemp(top));
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){files, files}), 0);
    top_fd = open(top, O_RDONLY | O_CLOEXEC);
    CLEANUP_FD int fd = open(top, O_RDONLY | O_CLOEXEC);
    for (int i = 0; i < depth; i++) {
        CLEANUP_FD const int parent = fd;
        assert_false(mkdirat(parent, "d", 0700) || mkdirat(parent, "empty", 0700) ||
                     symlinkat(top, parent, "link"));
        fd = openat(parent, "d", O_RDONLY | O_CLOEXEC);
    }
    visits = leaves = 0;
}

static int teardown(void **state)
{
    CLEANUP_FD const int tmp = open("/dev/shm", O_RDONLY | O_CLOEXEC);
    (void)state;
    close(top_fd);
    return path_remove_tree(tmp, path_below("/dev/shm", top)) == 0 && access(top, F_OK) < 0 ? 0
                                                                                            : -1;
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
    make_tree(2500);
    assert_int_equal(
        path_walk(top_fd, ".", &(struct path_walk){.visit = count_visit, .leave = count_leave}), 0);
    assert_int_equal(visits, 3 * depth);
    assert_int_equal(leaves, 2 * depth);
}

/* Halfway down, moves the current directory out of the tree, and the ancestor if one is given. */
static int move_away(void *ancestor, int dir_fd, const char *name)
{
    struct stat st;
    assert_int_equal(fstatat(dir_fd, "moved", &st, 0), -1);
    if (visits == 3 * depth / 2) {
        if (ancestor)
            assert_int_equal(renameat(dir_fd, ancestor, top_fd, "ancestor"), 0);
        assert_int_equal(renameat(dir_fd, "../d", top_fd, "moved"), 0);
    }
    return count_visit(NULL, dir_fd, name);
}

static void walk_and_move(char *ancestor)
{
    const struct path_walk how = {.visit = move_away, .leave = count_leave, .ctx = ancestor};
    make_tree(4 * PATH_WALK_OPEN_LEVELS);
    assert_int_equal(path_walk(top_fd, "d", &how), 0);
    assert_int_equal(visits, 3 * (depth - 1));
}

static void a_moved_directory_neither_ends_the_walk_nor_leads_it_elsewhere(void **state)
{
    (void)state;
    walk_and_move(NULL);
    assert_int_equal(leaves, 2 * (depth - 1) - 1);
}

static void the_walk_continues_above_a_moved_ancestor(void **state)
{
    (void)state;
    walk_and_move((char[]){"../../../d"});
    assert_in_range(2 * (depth - 1) - leaves, 3, 5); /* by the order of the entries */
}

static void removing_the_parent_is_refused(void **state)
{
    make_tree(3);
    CLEANUP_FD const int fd = openat(top_fd, "d/d", O_RDONLY | O_CLOEXEC);
    (void)state;
    assert_true(path_remove_tree(fd, "..") < 0);
    assert_int_equal(faccessat(fd, "empty", F_OK, 0), 0);
}

#define T(f) cmocka_unit_test_teardown(f, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(each_entry_is_visited_once_and_no_link_is_followed),
        T(a_moved_directory_neither_ends_the_walk_nor_leads_it_elsewhere),
        T(the_walk_continues_above_a_moved_ancestor),
        T(removing_the_parent_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

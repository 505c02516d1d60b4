/* Layers put on top of each other, in both ways that kernels know. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "drivers/runtime/overlay.h"
#include "kernel-glue/abi/path.h"
#include "tests/lib/needs.h"

enum { LAYERS = 60 };

static void make(const char *dir, const char *name, const char *text)
{
    char path[200];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    if (!text) {
        assert_int_equal(mkdir(path, 0755), 0);
        return;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0644);
    assert_int_equal(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);
}

static void read_from(int root, const char *name, char *out, size_t size)
{
    int fd;
    assert_int_equal(path_open_in(root, name, O_RDONLY, 0, &fd), 0);
    ssize_t n = read(fd, out, size - 1);
    out[n > 0 ? n : 0] = 0;
    close(fd);
}

/* Many layers, in directories whose names a list of options cannot hold as they are. */
static void upper_layers_win(void **state)
{
    char top[64] = "/tmp/overlay-test-XXXXXX", dir[100], name[32], text[32];
    struct buf layers CLEANUP_BUF;
    struct err err = {0};
    int tmp = open("/tmp", O_RDONLY | O_DIRECTORY), root = -1;
    (void)state;
    assert_non_null(mkdtemp(top));
    buf_init(&layers, 1 << 16);
    for (int i = 0; i < LAYERS; i++) { /* the first is the uppermost */
        snprintf(name, sizeof name, "a,b\\%d", i);
        make(top, name, NULL);
        snprintf(dir, sizeof dir, "%s/%s", top, name);
        make(dir, "all", name);
        make(dir, name, "");
        buf_printf(&layers, "%s%s", i ? ":" : "", dir);
    }
    for (int way = 0; way < 2; way++) {
        bool classic = way;
        snprintf(name, sizeof name, "own%d", way);
        make(top, name, NULL);
        snprintf(dir, sizeof dir, "%s/%s", top, name);
        make(dir, "upper", NULL);
        make(dir, "work", NULL);
        int own = open(dir, O_RDONLY | O_DIRECTORY);
        if (overlay_mount(buf_str(&layers), own, &classic, &root, &err) < 0)
            fail_msg("%s", err.text);
        read_from(root, "all", text, sizeof text);
        assert_string_equal(text, "a,b\\0");
        snprintf(name, sizeof name, "a,b\\%d", LAYERS - 1);
        read_from(root, name, text, sizeof text);
        assert_int_equal(mkdirat(root, "new", 0700), 0);
        assert_int_equal(faccessat(own, "upper/new", F_OK, 0), 0);
        close(root);
        assert_true(way == 0 || rmdir(strcat(dir, "/root")) == 0); /* nothing is mounted there any more */
        close(own);
    }
    assert_int_equal(path_remove_tree(tmp, top + strlen("/tmp/")), 0);
    close(tmp);
}

int main(void)
{
    if (needs_skip("overlay_test", NEED_MOUNTS | NEED_OVERLAY))
        return 0;
    if (unshare(CLONE_NEWNS) < 0)
        return 1;
    const struct CMUnitTest tests[] = {cmocka_unit_test(upper_layers_win)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

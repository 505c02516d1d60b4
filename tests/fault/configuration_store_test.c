/*
 * Confirming a configuration, with a power cut before each call that changes the disk, and with
 * each of these calls failing. This program takes the place of the calls in libc. A cut may keep or
 * lose each of three things that were not synced: the directory, the file's name and its content.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/lib/tree.h"

#include "lib/port/file.h"
#include "machine/init/operations/configuration.h"
#include "machine/init/setup/setup_layers.h"

enum { FILES_MAX = 8, TEXT_BYTES = 4096 };

struct file {
    ino_t inode;
    int fd; /* keeps the content after the name is gone */
    struct str synced;
};

static struct {
    char root[64];
    const char *data, *dir, *path, *after_cut;
    struct file files[FILES_MAX];
    const struct file *synced_file; /* that has the name on the disk; NULL: none */
    bool dir_synced, watching;
    int steps, failing_step;
    const char *old, *new; /* revisions */
} disk;

static struct str content_of(const struct file *f)
{
    char *text = arena_alloc(&arena, TEXT_BYTES);
    ssize_t n = pread(f->fd, text, TEXT_BYTES, 0);
    assert_in_range(n, 0, TEXT_BYTES - 1);
    return str_make(text, (size_t)n);
}

static struct file *file_at(const char *path)
{
    struct stat st;
    struct file *f = disk.files;
    if (stat(path, &st) < 0)
        return NULL;
    while (f->inode && f->inode != st.st_ino)
        assert_true(++f < disk.files + FILES_MAX);
    if (!f->inode)
        *f = (struct file){st.st_ino, open(path, O_RDONLY | O_CLOEXEC), STR("")};
    return f;
}

/* What a boot finds if the file has this content, or is absent. */
static const char *revision_at_boot(const struct str *content)
{
    struct config_sources sources = {.file = STR("")};
    struct config_resolved resolved;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 64 << 20);
    const char *path = arena_printf(&arena, "%s/" CONFIG_STORED_FILE, disk.after_cut);
    unlink(path);
    if (content) {
        FILE *out = fopen(path, "we");
        assert_true(out && fwrite(content->p, 1, content->n, out) == content->n && !fclose(out));
    }
    if (setup_read_stored(&a, disk.after_cut, CONFIG_STORED_NAME, &sources.layers, &err) < 0 ||
        config_sources_resolve(&a, &sources, &resolved, &err) < 0)
        return "unusable";
    return arena_strdup(&arena, json_path_cstr(resolved.document, "revision"));
}

static void expect_boot(const struct str *content)
{
    const char *found = revision_at_boot(content);
    if (!cstr_eq(found, disk.old) && !cstr_eq(found, disk.new))
        fail_msg("a cut after %d steps boots '%s', not '%s' or '%s'", disk.steps, found, disk.old,
                 disk.new);
}

static void cut_power(void)
{
    const struct file *named[] = {disk.synced_file, file_at(disk.path)};
    for (int i = 0; i < 2; i++) {
        if (!named[i] || !disk.dir_synced)
            expect_boot(NULL);
        if (!named[i])
            continue;
        const struct str written = content_of(named[i]);
        expect_boot(&named[i]->synced);
        expect_boot(&written);
    }
}

/* False: the call fails. */
static bool step(void)
{
    if (!disk.watching)
        return true;
    disk.watching = false;
    cut_power();
    disk.watching = true;
    if (++disk.steps != disk.failing_step)
        return true;
    errno = EIO;
    return false;
}

ssize_t write(int fd, const void *p, size_t n)
{
    return step() ? syscall(SYS_write, fd, p, n) : -1;
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t at)
{
    return step() ? syscall(SYS_pwrite64, fd, p, n, at) : -1;
}

int mkdirat(int at_fd, const char *path, mode_t mode)
{
    return step() ? (int)syscall(SYS_mkdirat, at_fd, path, mode) : -1;
}

int unlinkat(int at_fd, const char *path, int flags)
{
    return step() ? (int)syscall(SYS_unlinkat, at_fd, path, flags) : -1;
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    return step() ? (int)syscall(SYS_renameat, from_fd, from, to_fd, to) : -1;
}

int fsync(int fd)
{
    char path[256];
    if (!step())
        return -1;
    assert_true(file_real_path(fd, path, sizeof path));
    if (cstr_eq(path, disk.data)) {
        disk.dir_synced = file_exists(FILE_HERE, disk.dir);
    } else if (cstr_eq(path, disk.dir)) {
        disk.synced_file = file_at(disk.path);
    } else {
        struct file *f = file_at(arena_printf(&arena, "/proc/self/fd/%d", fd));
        f->synced = content_of(f);
    }
    return 0;
}

/* Revision "" has no layers. */
static int confirm(const char *revision, int failing_step)
{
    unsigned char buffer[256];
    struct imsg_out result;
    const char *layer = "{\"name\":\"a\",\"config\":{\"pods\":{\"max_pods\":7}}}";
    const struct config_sources sources = {
        .layers = str_of(arena_printf(&arena, "{\"revision\":\"%s\",\"layers\":[%s]}", revision,
                                      revision[0] ? layer : "")),
        .state = CONFIG_TRIAL};
    struct operation_call call = {
        .arena = &arena, .key_fd = -1, .data_dir = disk.data, .to_supervisor = &result};
    imsg_begin(&result, buffer, sizeof buffer, 1, 0);
    assert_int_equal(config_sources_write(&sources, &call.input_fd, &err), 0);
    disk.new = revision;
    disk.steps = 0;
    disk.failing_step = failing_step;
    disk.watching = true;
    int rc = operation_configuration_confirm(&call, &err);
    disk.watching = false;
    close(call.input_fd);
    if (rc == 0)
        disk.old = revision;
    cut_power();
    return rc;
}

static void disk_open(void)
{
    int fd;
    memset(&disk, 0, sizeof disk);
    strcpy(disk.root, "/tmp/keelson-configuration-XXXXXX");
    assert_non_null(mkdtemp(disk.root));
    disk.data = disk.root;
    disk.dir = arena_printf(&arena, "%s/" CONFIG_STORED_DIR, disk.data);
    disk.path = arena_printf(&arena, "%s/" CONFIG_STORED_FILE, disk.data);
    disk.after_cut = arena_printf(&arena, "%s/after-cut", disk.root);
    disk.old = "";
    const char *copy = arena_printf(&arena, "%s/" CONFIG_STORED_DIR, disk.after_cut);
    assert_int_equal(file_make_dir(FILE_HERE, copy, 0700, (uid_t)-1, &fd, &err), 0);
    close(fd);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st, (void)type, (void)at;
    return remove(path);
}

static void disk_close(void)
{
    for (const struct file *f = disk.files; f < disk.files + FILES_MAX && f->inode; f++)
        close(f->fd);
    assert_int_equal(nftw(disk.root, remove_entry, 4, FTW_DEPTH | FTW_PHYS), 0);
}

/* After a failure the node confirms again, which must then succeed. */
static void sweep(const char *from, const char *to)
{
    int failures = 0;
    for (int failing_step = 1, steps = 1; failing_step <= steps; failing_step++) {
        arena_clear(&arena);
        disk_open();
        assert_int_equal(confirm(from, 0), 0);
        int rc = confirm(to, failing_step);
        steps = disk.steps > steps ? disk.steps : steps;
        if (rc < 0) {
            failures++;
            assert_int_equal(confirm(to, 0), 0);
            steps = disk.steps > steps ? disk.steps : steps;
        }
        disk_close();
    }
    assert_true(failures >= 5);
}

static void a_first_configuration_is_stored_whole_or_not_at_all(void **state)
{
    (void)state;
    sweep("", "first");
}

static void a_change_leaves_the_old_configuration_or_the_new(void **state)
{
    (void)state;
    sweep("first", "second");
}

static void a_removal_leaves_the_old_configuration_or_none(void **state)
{
    (void)state;
    sweep("first", "");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_first_configuration_is_stored_whole_or_not_at_all),
        TEST(a_change_leaves_the_old_configuration_or_the_new),
        TEST(a_removal_leaves_the_old_configuration_or_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

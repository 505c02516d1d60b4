/*
 * Restores and undos of lib/port/replaced_volume.h on real directories, with a power cut before
 * each call that changes the disk, and with each of these calls failing. A journal keeps a prefix
 * of the changes of names, so a cut is the end of a child process. This program takes the place of
 * the calls in libc.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/tree.h"

#include "drivers/volume/replaced.h"
#include "drivers/volume/staging.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/field.h"
#include "lib/port/file.h"
#include "lib/port/replaced_volume.h"

#define VOLUME "pvc-1"
#define NONE   "(none)"

enum fault { POWER_CUT, IO_ERROR };
enum { EXIT_UNHARMED = 10, EXIT_STRUCK, EXIT_UNSYNCED };

static struct {
    char root[64];
    int fd;
    enum fault fault;
    int steps_left; /* until the fault; 0: there is none */
    bool renamed;   /* since the last sync */
} disk;

/* ---- the disk ---- */

/* False: the call fails. */
static bool step(void)
{
    if (!disk.steps_left || --disk.steps_left)
        return true;
    if (disk.fault == POWER_CUT)
        _exit(EXIT_STRUCK);
    errno = EIO;
    return false;
}

int unlinkat(int at_fd, const char *path, int flags)
{
    return step() ? (int)syscall(SYS_unlinkat, at_fd, path, flags) : -1;
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    const int rc = step() ? (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0) : -1;
    disk.renamed |= rc == 0;
    return rc;
}

int fsync(int fd)
{
    (void)fd;
    disk.renamed = false;
    return step() ? 0 : -1;
}

static void disk_open(void)
{
    strcpy(disk.root, "/dev/shm/keelson-replaced-XXXXXX");
    assert_non_null(mkdtemp(disk.root));
    assert_int_equal(file_open_dir(FILE_HERE, disk.root, &disk.fd, &err), 0);
}

static void disk_close(void)
{
    CLEANUP_FD const int parent_fd = open("/dev/shm", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    close(disk.fd);
    assert_int_equal(path_remove_tree(parent_fd, strrchr(disk.root, '/') + 1), 0);
}

/* ---- a version is the directory with the files a and b, which have the same text ---- */

static void write_version(int at_fd, const char *directory, const char *text)
{
    CLEANUP_FD int fd = -1;
    assert_int_equal(file_make_dir(at_fd, directory, 0700, (uid_t)-1, &fd, &err), 0);
    assert_int_equal(file_write_atomic(fd, "a", str_of(text), 0600, &err), 0);
    assert_int_equal(file_write_atomic(fd, "b", str_of(text), 0600, &err), 0);
}

static const char *read_version(const char *directory)
{
    char a[32], b[32];
    size_t n;
    if (!file_exists(disk.fd, directory))
        return NONE;
    assert_int_equal(
        file_read(disk.fd, arena_printf(&arena, "%s/a", directory), a, sizeof a, &n, &err), 0);
    assert_int_equal(
        file_read(disk.fd, arena_printf(&arena, "%s/b", directory), b, sizeof b, &n, &err), 0);
    assert_string_equal(a, b);
    return arena_strdup(&arena, a);
}

static const char *live(const char *part)
{
    return read_version(arena_printf(&arena, VOLUME "/%s", part));
}

static const char *kept_in(const char *name, const char *part)
{
    return read_version(arena_printf(&arena, "%s" DELETED_VOLUME_SUFFIX "/%s", name,
                                     part[0] ? strrchr(part, '/') + 1 : ""));
}

static void stage(const char *part, const char *text)
{
    CLEANUP_FD int fd = -1;
    const struct runtime_volume v = {.path = arena_printf(&arena, "%s/" VOLUME, disk.root)};
    assert_int_equal(
        volume_staging_open(&(struct local_volumes){disk.fd, disk.root}, &v, part, &fd, &err), 0);
    write_version(fd, part[0] ? strrchr(part, '/') + 1 : ".", text);
}

/* ---- actions ---- */

static void measure(void *ctx, int dir_fd, const char *entry, int64_t ret_used[DISK_UNITS])
{
    (void)ctx, (void)dir_fd, (void)entry;
    ret_used[DISK_BYTES] = ret_used[DISK_INODES] = 1;
}

struct listing {
    int count;
    const char *undo_name, *undo_part, *undo_record; /* NULL: nothing can be undone */
};

static struct listing parse_listing(struct str fields)
{
    struct listing l = {0};
    struct str value, record = STR("");
    uint8_t tag;
    for (size_t at = 0; field_next(fields, &at, &tag, &value) > 0;) {
        if (tag == DELETED_VOLUME_FIELD_RECORD)
            record = value;
        if (tag == DELETED_VOLUME_FIELD_UNDO_PART) {
            assert_null(l.undo_part);
            l.undo_part = arena_str(&arena, value).p;
            l.undo_record = arena_str(&arena, record).p;
        }
        if (tag == DELETED_VOLUME_FIELD_NAME && l.undo_part && !l.undo_name)
            l.undo_name = arena_str(&arena, value).p;
        l.count += tag == DELETED_VOLUME_FIELD_NAME;
    }
    return l;
}

static struct listing listed; /* by the last action */

/* The request is also the record. */
static int act(enum deleted_volume_action action, const char *part, const char *request)
{
    CLEANUP_BUF struct buf in;
    CLEANUP_BUF struct buf out;
    buf_init(&in, 4096);
    buf_init(&out, 4096);
    field_put_cstr(&in, REPLACED_VOLUME_REQUEST, request);
    field_put_cstr(&in, REPLACED_VOLUME_PART, part);
    field_put_cstr(&in, REPLACED_VOLUME_RECORD, request);
    const struct deleted_volume_call call = {.action = action,
                                             .dir_fd = disk.fd,
                                             .name = VOLUME,
                                             .record = buf_str(&in),
                                             .measure = measure};
    const int rc = deleted_volume_perform(&call, &out, &err);
    listed = parse_listing(buf_str(&out));
    return rc;
}

static void restore(const char *part, const char *text)
{
    stage(part, text);
    assert_int_equal(act(DELETED_VOLUME_REPLACE, part, text), 0);
}

/* What an undo would bring back, or NULL. */
static const char *undoable(void)
{
    assert_int_equal(act(DELETED_VOLUME_LIST, "", ""), 0);
    return listed.undo_name ? kept_in(listed.undo_name, listed.undo_part) : NULL;
}

static int count_entries(void)
{
    int count = 0;
    DIR *dir = path_open_dir(disk.fd, ".");
    assert_non_null(dir);
    while (path_next_name(dir))
        count++;
    closedir(dir);
    return count;
}

/* ---- sweeps ---- */

struct change {
    enum deleted_volume_action action;
    const char *part;
    const char *first;           /* the version that the volume begins with, or NONE */
    const char *earlier;         /* that of a restore before the change, or NULL */
    const char *before, *after;  /* the change */
    const char *undoable_before; /* or NULL */
    const char *undoable_after;
    int listed_before, listed_after;
};

static void prepare(const struct change *c)
{
    disk_open();
    if (c->part[0])
        write_version(disk.fd, VOLUME "/parent", "beside");
    if (!cstr_eq(c->first, NONE))
        write_version(disk.fd, arena_printf(&arena, VOLUME "/%s", c->part), c->first);
    if (c->earlier)
        restore(c->part, c->earlier);
    if (c->action == DELETED_VOLUME_REPLACE)
        stage(c->part, c->after);
    assert_string_equal(live(c->part), c->before);
}

/* False: the change took fewer steps. */
static bool strike(const struct change *c, enum fault fault, int at)
{
    int status;
    const pid_t child = fork();
    if (child == 0) {
        disk.fault = fault;
        disk.steps_left = at;
        if (act(c->action, c->part, "swept") == 0 && disk.renamed)
            _exit(EXIT_UNSYNCED);
        _exit(disk.steps_left ? EXIT_UNHARMED : EXIT_STRUCK);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_in_range(WEXITSTATUS(status), EXIT_UNHARMED, EXIT_STRUCK);
    return WEXITSTATUS(status) == EXIT_STRUCK;
}

static void check(const struct change *c, bool changed)
{
    const char *wanted = changed ? c->undoable_after : c->undoable_before, *found = undoable();
    assert_string_equal(live(c->part), changed ? c->after : c->before);
    assert_string_equal(found ? found : "(no undo)", wanted ? wanted : "(no undo)");
    assert_int_equal(listed.count, changed ? c->listed_after : c->listed_before);
    if (c->part[0])
        assert_string_equal(live("parent"), "beside");
}

/* The job is repeated after the fault, with or without a listing between. */
static void sweep(const struct change *c)
{
    for (int round = 0; round < 4; round++) {
        const enum fault fault = round & 1 ? IO_ERROR : POWER_CUT;
        int outcomes[2] = {0};
        for (int at = 1, struck = true; struck; at++) {
            arena_clear(&arena);
            prepare(c);
            struck = strike(c, fault, at);
            const bool changed = cstr_eq(live(c->part), c->after);
            outcomes[changed] += struck;
            assert_true(changed || struck);
            if (round & 2)
                check(c, changed);
            if (c->action == DELETED_VOLUME_REPLACE)
                stage(c->part, c->after);
            assert_int_equal(act(c->action, c->part, "swept"), 0);
            check(c, true);
            if (fault == POWER_CUT && c->undoable_after)
                assert_string_equal(listed.undo_record, "swept");
            /* The volume, its last action, and each kept directory with its record. */
            assert_in_range(count_entries(), 2, 2 + 2 * c->listed_after);
            disk_close();
        }
        assert_true(outcomes[false] >= 2 && outcomes[true] >= 2);
    }
}

static void a_fault_leaves_one_version_in_place_and_the_other_kept(void **state)
{
    static const struct change changes[] = {
        {DELETED_VOLUME_REPLACE, "", "old", NULL, "old", "new", NULL, "old", 0, 1},
        {DELETED_VOLUME_REPLACE, "", "older", "old", "old", "new", "older", "old", 1, 2},
        {DELETED_VOLUME_REPLACE, "", NONE, NULL, NONE, "new", NULL, NULL, 0, 0},
        {DELETED_VOLUME_UNDO, "", "old", "new", "new", "old", "old", "new", 1, 1},
        {DELETED_VOLUME_REPLACE, "parent/x", "old", NULL, "old", "new", NULL, "old", 0, 1},
        {DELETED_VOLUME_REPLACE, "parent/x", "older", "old", "old", "new", "older", "old", 1, 2},
        {DELETED_VOLUME_REPLACE, "parent/x", NONE, NULL, NONE, "new", NULL, NONE, 0, 1},
        {DELETED_VOLUME_UNDO, "parent/x", "old", "new", "new", "old", "old", "new", 1, 1},
        {DELETED_VOLUME_UNDO, "parent/x", NONE, "new", "new", NONE, NONE, "new", 1, 1},
    };
    (void)state;
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++)
        sweep(&changes[i]);
}

/* ---- without faults ---- */

static void only_the_last_restore_is_undone(void **state)
{
    (void)state;
    disk_open();
    write_version(disk.fd, VOLUME, "first");
    assert_int_equal(act(DELETED_VOLUME_UNDO, "", "early"), -E_NOT_FOUND);
    assert_int_equal(act(DELETED_VOLUME_REPLACE, "", "unstaged"), -E_NOT_FOUND);
    restore("", "second");
    restore("", "third");
    assert_int_equal(act(DELETED_VOLUME_UNDO, "", "undo"), 0);
    assert_string_equal(live(""), "second");
    assert_int_equal(act(DELETED_VOLUME_UNDO, "", "redo"), 0);
    assert_string_equal(live(""), "third");
    assert_string_equal(kept_in(VOLUME "+replaced-1", ""), "first");
    assert_int_equal(path_remove_tree(disk.fd, VOLUME "+replaced-2+deleted"), 0);
    assert_null(undoable());
    assert_int_equal(act(DELETED_VOLUME_UNDO, "", "late"), -E_NOT_FOUND);
    assert_int_equal(act(DELETED_VOLUME_UNDO, "", "redo"), 0);
    assert_string_equal(live(""), "third");
    disk_close();
}

static void a_part_needs_its_directory_and_its_backup(void **state)
{
    (void)state;
    disk_open();
    write_version(disk.fd, VOLUME "/parent/x", "old");
    stage("parent/y", "other");
    assert_int_equal(act(DELETED_VOLUME_REPLACE, "parent/x", "lacking"), -E_NOT_FOUND);
    assert_int_equal(count_entries(), 1);
    stage("parent/x", "discarded");
    assert_int_equal(act(DELETED_VOLUME_DISCARD, "", ""), 0);
    assert_int_equal(count_entries(), 1);
    restore("parent/x", "new");
    assert_int_equal(file_rename(disk.fd, VOLUME "/parent", VOLUME "/moved"), 0);
    assert_int_equal(symlinkat("moved", disk.fd, VOLUME "/parent"), 0);
    assert_true(act(DELETED_VOLUME_UNDO, "", "undo") < 0);
    assert_string_equal(live("moved/x"), "new");
    assert_string_equal(undoable(), "old");
    disk_close();
}

static int open_for(const char *pod_uid)
{
    CLEANUP_FD int fd = -1;
    struct disk_space space;
    const struct runtime_volume v = {.pod_uid = pod_uid,
                                     .path = arena_printf(&arena, "%s/" VOLUME, disk.root)};
    assert_int_equal(local_volume_open(&(struct local_volumes){disk.fd, disk.root}, &v, &fd, &err),
                     0);
    assert_int_equal(deleted_volumes_count(disk.fd, &space), 0);
    return (int)space.purging_count;
}

/* The node has lost power during a restore, and the owner has given that up. */
static void a_pod_gets_back_the_space_of_an_abandoned_restore(void **state)
{
    (void)state;
    disk_open();
    write_version(disk.fd, VOLUME "/parent/x", "old");
    stage("parent/x", "abandoned");
    assert_int_equal(open_for(""), 0);
    assert_int_equal(act(DELETED_VOLUME_LIST, "", ""), 0);
    assert_int_equal(count_entries(), 2);
    assert_int_equal(open_for("pod"), 1);
    assert_int_equal(act(DELETED_VOLUME_LIST, "", ""), 0);
    assert_int_equal(count_entries(), 1);
    assert_string_equal(live("parent/x"), "old");
    disk_close();
}

static void what_is_kept_follows_its_volume(void **state)
{
    (void)state;
    disk_open();
    write_version(disk.fd, VOLUME, "old");
    restore("", "new");
    assert_int_equal(act(DELETED_VOLUME_KEEP, "", ""), 0);
    assert_string_equal(undoable(), "old");
    assert_int_equal(act(DELETED_VOLUME_UNDO, "", "undo"), 0); /* its PersistentVolume is back */
    assert_string_equal(live(""), "old");
    assert_string_equal(undoable(), "new");
    assert_int_equal(act(DELETED_VOLUME_KEEP, "", ""), 0);
    assert_int_equal(act(DELETED_VOLUME_PURGE, "", ""), 0);
    assert_int_equal(count_entries(), 0);
    disk_close();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_fault_leaves_one_version_in_place_and_the_other_kept,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(only_the_last_restore_is_undone, setup, teardown),
        cmocka_unit_test_setup_teardown(a_part_needs_its_directory_and_its_backup, setup, teardown),
        cmocka_unit_test_setup_teardown(a_pod_gets_back_the_space_of_an_abandoned_restore, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_is_kept_follows_its_volume, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Files of backups on a real directory, whose disk may say that it is full. */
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

#include "controlplane/backup/backup_dir.h"
#include "lib/base/mem.h"
#include "lib/port/disk_dir.h"
#include "tests/unit/drivers/steady_poll.h"

enum { MIB = 1024 * 1024, VALUE = 100 * 1000, VALUES = 50, TIME_S = 1766021400 /* 2025-12-18T01:30:00Z */ };

struct world {
    char dir[64];
    struct loop *loop;
    struct store *store;
    struct backup_dir *backups;
    struct disk real;
    uint64_t free_bytes, writes_left; /* what the disk says, and how many writes it takes */
    bool flips; /* a bit of what is written */
    struct backup_dir_order order;
    int answers, rc;
    struct err err;
};

/* ---- a disk that may be full ---- */

static int limited_free(void *ctx, uint64_t *ret_bytes)
{
    struct world *w = ctx;
    *ret_bytes = w->free_bytes;
    return 0;
}

static int limited_write(void *ctx, struct disk_file *f, uint64_t at, const void *p, size_t n)
{
    struct world *w = ctx;
    if (!w->writes_left)
        return -E_NO_SPACE;
    w->writes_left--;
    w->free_bytes -= n;
    if (w->flips && at && n > VALUE)
        ((char *)p)[n / 2] ^= 1;
    return w->real.ops->write(w->real.ctx, f, at, p, n);
}

#define FORWARD(name, parameters, ...)                                                             \
    static int limited_##name parameters                                                           \
    {                                                                                              \
        struct world *w = ctx;                                                                     \
        return w->real.ops->name(w->real.ctx, __VA_ARGS__);                                        \
    }
FORWARD(open, (void *ctx, const char *name, bool create, struct disk_file **ret), name, create, ret)
FORWARD(read, (void *ctx, struct disk_file *f, uint64_t at, void *p, size_t n, size_t *ret), f, at, p, n, ret)
FORWARD(sync, (void *ctx, struct disk_file *f), f)
FORWARD(truncate, (void *ctx, struct disk_file *f, uint64_t size), f, size)
FORWARD(size, (void *ctx, struct disk_file *f, uint64_t *ret), f, ret)
FORWARD(rename, (void *ctx, const char *from, const char *to), from, to)
FORWARD(unlink, (void *ctx, const char *name), name)
FORWARD(list, (void *ctx, int (*fn)(void *arg, const char *name), void *arg), fn, arg)

static int limited_sync_dir(void *ctx)
{
    struct world *w = ctx;
    return w->real.ops->sync_dir(w->real.ctx);
}

static void limited_close(void *ctx, struct disk_file *f)
{
    struct world *w = ctx;
    w->real.ops->close(w->real.ctx, f);
}

static void limited_done(void *ctx)
{
    struct world *w = ctx;
    w->real.ops->done(w->real.ctx);
}

static const struct disk_ops limited = {.open = limited_open,
                                        .close = limited_close,
                                        .read = limited_read,
                                        .write = limited_write,
                                        .sync = limited_sync,
                                        .truncate = limited_truncate,
                                        .size = limited_size,
                                        .rename = limited_rename,
                                        .unlink = limited_unlink,
                                        .sync_dir = limited_sync_dir,
                                        .list = limited_list,
                                        .free_bytes = limited_free,
                                        .done = limited_done};

/* ---- the world ---- */

static struct disk disk_of(struct world *w, const char *name)
{
    char path[128];
    struct disk disk;
    snprintf(path, sizeof path, "%s/%s", w->dir, name);
    int fd = open(path, O_RDONLY | O_DIRECTORY);
    assert_true(fd >= 0);
    assert_int_equal(disk_dir_open(fd, &disk), 0);
    close(fd);
    return disk;
}

static void open_dir(struct world *w)
{
    w->real = disk_of(w, "backups");
    assert_int_equal(backup_dir_open(w->loop, (struct disk){&limited, w}, &w->backups, &w->err), 0);
    assert_int_equal(backup_dir_load(w->backups, &w->err), 0);
}

static void stored(void *ctx, const struct store_result *r)
{
    struct world *w = ctx;
    assert_int_equal(r->rc, 0);
    w->answers++;
}

static void turn_until(struct world *w, int answers)
{
    for (int i = 0; i < TEST_DEADLINE_MS / 10 && w->answers < answers; i++)
        assert_int_equal(loop_turn(w->loop, 10), 0);
    assert_int_equal(w->answers, answers);
    w->answers = 0;
}

static int setup(void **state)
{
    static char value[VALUE];
    struct world *w = calloc(1, sizeof *w);
    struct poll poll;
    char path[128], key[16];
    snprintf(w->dir, sizeof w->dir, "/tmp/keelson-backups-XXXXXX");
    assert_non_null(mkdtemp(w->dir));
    for (int i = 0; i < 2; i++) {
        snprintf(path, sizeof path, "%s/%s", w->dir, i ? "backups" : "store");
        assert_int_equal(mkdir(path, 0700), 0);
    }
    assert_int_equal(steady_poll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &w->loop), 0);
    struct store_options o = {.disk = disk_of(w, "store"), .loop = w->loop, .seed = 1, .min_free_bytes = 1};
    assert_int_equal(store_open(&o, &w->store, &w->err), 0);
    for (int i = 0; i < VALUES; i++) {
        snprintf(key, sizeof key, "k%03d", i);
        memset(value, 'a' + i % 26, sizeof value);
        struct store_op op = {.key = str_of(key), .value = str_make(value, sizeof value)};
        assert_int_equal(store_txn(w->store, NULL, 0, &op, 1, stored, w), 0);
    }
    turn_until(w, VALUES);
    w->free_bytes = 1024ull * MIB;
    w->writes_left = UINT64_MAX;
    open_dir(w);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    char command[128];
    backup_dir_free(w->backups);
    store_close(w->store);
    loop_free(w->loop);
    snprintf(command, sizeof command, "rm -r %s", w->dir);
    assert_int_equal(system(command), 0);
    free(w);
    return 0;
}

static void done(void *ctx, int rc, const struct err *err)
{
    struct world *w = ctx;
    w->rc = rc;
    w->err = *err;
    w->answers++;
}

static void begin(struct world *w, const char *backup, int64_t time_s)
{
    struct backup_writer writer;
    struct backup_options o = {.time_s = time_s, .cluster = STR("c"), .program = STR("p")};
    assert_int_equal(store_snapshot_take(w->store, &o.snapshot), 0);
    assert_int_equal(backup_writer_init(&writer, &o), 0);
    store_snapshot_release(o.snapshot);
    w->order.backup = str_of(backup);
    w->order.time_s = time_s;
    assert_int_equal(backup_dir_write(w->backups, &w->order, &writer, done, w), 0);
}

static int write_one(struct world *w, const char *backup, int64_t time_s)
{
    begin(w, backup, time_s);
    turn_until(w, 1);
    return w->rc;
}

static int count_name(void *arg, const char *name)
{
    int *count = arg;
    (void)name;
    ++*count;
    return 0;
}

static int files_there(struct world *w)
{
    int count = 0;
    assert_int_equal(w->real.ops->list(w->real.ctx, count_name, &count), 0);
    return count;
}

struct reading {
    struct world *w;
    struct disk_file *file;
};

static int read_file(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    struct reading *r = ctx;
    return r->w->real.ops->read(r->w->real.ctx, r->file, at, p, n, ret_n);
}

static int64_t revision_read(struct world *w, const char *name)
{
    struct reading r = {.w = w};
    struct backup_source source = {read_file, &r, name};
    struct backup_info info;
    assert_int_equal(w->real.ops->open(w->real.ctx, name, false, &r.file), 0);
    assert_int_equal(backup_read(&source, STR(""), NULL, &info, &w->err), 0);
    assert_int_equal(info.values, VALUES);
    w->real.ops->close(w->real.ctx, r.file);
    return info.revision;
}

/* ---- tests ---- */

static void a_file_is_whole_and_found_again(void **state)
{
    struct world *w = *state;
    assert_int_equal(write_one(w, "nightly", TIME_S), 0);
    assert_int_equal(write_one(w, "nightly", TIME_S + 3600), 0);
    assert_int_equal(write_one(w, "night", TIME_S), 0);
    for (int again = 0; again < 2; again++) {
        const struct backup_file *f = backup_dir_file(w->backups, STR("nightly"), TIME_S, false, 1);
        assert_non_null(f);
        assert_string_equal(f->name, "nightly-20251218T013000Z.backup");
        assert_int_equal(f->revision, revision_read(w, f->name));
        assert_in_range(f->size_bytes, VALUES * VALUE, VALUES * VALUE + 100 * 1000);
        assert_int_equal(backup_dir_file(w->backups, STR("nightly"), TIME_S, false, 0)->time_s, TIME_S + 3600);
        assert_null(backup_dir_file(w->backups, STR("nightly"), TIME_S, false, 2));
        assert_ptr_equal(backup_dir_file(w->backups, STR("nightly"), TIME_S + 1, true, 0), f);
        backup_dir_free(w->backups);
        open_dir(w);
    }
    assert_int_equal(backup_dir_remove(w->backups, backup_dir_file(w->backups, STR("night"), 0, false, 0), done, w), 0);
    turn_until(w, 1);
    assert_null(backup_dir_file(w->backups, STR("night"), 0, false, 0));
    assert_int_equal(files_there(w), 2);
}

static void a_disk_that_is_nearly_full_is_left_alone(void **state)
{
    struct world *w = *state;
    w->free_bytes = BACKUP_SPARE_BYTES + MIB;
    assert_int_equal(write_one(w, "b", TIME_S), -E_NO_SPACE);
    assert_non_null(strstr(w->err.text, "less than 32 MiB"));
    assert_true(w->free_bytes >= BACKUP_SPARE_BYTES);
    w->free_bytes = 102 * MIB;
    w->order.reserve_bytes = 100 * MIB;
    assert_int_equal(write_one(w, "b", TIME_S), -E_NO_SPACE);
    assert_true(w->free_bytes >= w->order.reserve_bytes);
    assert_int_equal(files_there(w), 0);
}

static void a_file_that_reads_back_differently_does_not_count(void **state)
{
    struct world *w = *state;
    w->flips = true;
    assert_int_equal(write_one(w, "b", TIME_S), -E_CORRUPT);
    assert_non_null(strstr(w->err.text, "did not read back"));
    assert_null(backup_dir_file(w->backups, STR("b"), 0, false, 0));
    assert_int_equal(files_there(w), 0);
}

static void a_disk_that_fills_up_meanwhile_keeps_nothing_of_it(void **state)
{
    struct world *w = *state;
    w->writes_left = 7;
    assert_int_equal(write_one(w, "b", TIME_S), -E_NO_SPACE);
    assert_int_equal(files_there(w), 0);
    assert_null(backup_dir_file(w->backups, STR("b"), 0, false, 0));
    w->writes_left = UINT64_MAX;
    assert_int_equal(write_one(w, "b", TIME_S), 0);
}

static void the_end_does_not_wait_for_the_whole_file(void **state)
{
    struct world *w = *state;
    begin(w, "b", TIME_S);
    backup_dir_free(w->backups);
    open_dir(w);
    assert_true(files_there(w) == 0 || backup_dir_file(w->backups, STR("b"), 0, false, 0)); /* none, or whole */
}

static void what_is_no_backup_is_passed_over(void **state)
{
    static const char *const names[] = {"notes", "b-20251218T013000Z.backup", "b-20251332T013000Z.backup",
                                        "-20251218T013000Z.backup", "unfinished"};
    struct world *w = *state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct disk_file *f;
        assert_int_equal(w->real.ops->open(w->real.ctx, names[i], true, &f), 0);
        assert_int_equal(w->real.ops->write(w->real.ctx, f, 0, "not a backup at all", 19), 0);
        w->real.ops->close(w->real.ctx, f);
    }
    backup_dir_free(w->backups);
    open_dir(w);
    assert_null(backup_dir_file(w->backups, STR("b"), 0, false, 0));
    assert_int_equal(files_there(w), 4); /* what was unfinished is gone, the rest is not ours */
}

static void a_name_with_an_impossible_date_is_no_backup(void **state)
{
    char name[200];
    int64_t time_s;
    (void)state;
    for (int length = 1; length < 100; length++) {
        snprintf(name, sizeof name, "%0*d-99999999T999999Z.backup", length, 0);
        assert_false(backup_file_time(name, &time_s));
        snprintf(name, sizeof name, "%0*d--999-9-9T-9-9-9Z.backup", length, 0);
        assert_false(backup_file_time(name, &time_s));
        snprintf(name, sizeof name, "%0*d-20261218T013000Z.backup", length, 0);
        assert_int_equal(backup_file_time(name, &time_s), length <= 63);
    }
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_file_is_whole_and_found_again),          T(a_disk_that_is_nearly_full_is_left_alone),
        T(a_disk_that_fills_up_meanwhile_keeps_nothing_of_it), T(the_end_does_not_wait_for_the_whole_file),
        T(what_is_no_backup_is_passed_over), T(a_file_that_reads_back_differently_does_not_count),
        cmocka_unit_test(a_name_with_an_impossible_date_is_no_backup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The audit log's files. Reopening the log waits for its thread. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/api/audit/audit_log.h"
#include "tests/unit/controlplane/store/sim_disk.h"

#define EVENT        "{\"annotations\":{}}"
#define LINE(cursor) "{\"annotations\":{\"audit.keelson.dev/cursor\":\"" cursor "\"}}\n"

enum { FILE_BYTES = 100 }; /* two lines */

struct world {
    struct sim_disk *sim;
    struct audit_log *log;
    uint32_t run;
    struct buf text;
};

static void reopen(struct world *w)
{
    audit_log_free(w->log);
    assert_int_equal(audit_log_new(sim_disk_port(w->sim), FILE_BYTES, ++w->run, &w->log, NULL), 0);
}

static void append(struct world *w, int count)
{
    while (count--)
        audit_log_append(w->log, "user jane", STR(EVENT));
    reopen(w);
}

static void overwrite(struct world *w, uint64_t offset, struct str text)
{
    const struct disk disk = sim_disk_port(w->sim);
    struct disk_file *file = NULL;
    assert_int_equal(disk.ops->open(disk.ctx, "audit.log", true, &file), 0);
    assert_int_equal(disk.ops->truncate(disk.ctx, file, offset), 0);
    assert_int_equal(disk.ops->write(disk.ctx, file, offset, text.p, text.n), 0);
    disk.ops->close(disk.ctx, file);
}

/* cursor NULL: everything. */
static const char *after(struct world *w, const char *cursor)
{
    struct audit_cursor parsed = {0};
    uint64_t from = 0;
    assert_true(!cursor || audit_cursor_parse(str_of(cursor), &parsed));
    if (cursor && audit_log_find(w->log, parsed, &from) == -E_NOT_FOUND)
        return "expired";
    buf_clear(&w->text);
    while (from + buf_len(&w->text) < audit_log_state(w->log).end)
        assert_int_equal(audit_log_read(w->log, from + buf_len(&w->text), 7, &w->text), 0);
    return buf_cstr(&w->text);
}

static int setup(void **state)
{
    static struct world w;
    w = (struct world){.sim = sim_disk_new(1), .text.max_bytes = 4096};
    reopen(&w);
    *state = &w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    audit_log_free(w->log);
    sim_disk_free(w->sim);
    buf_done(&w->text);
    return 0;
}

static void a_cursor_outlives_restarts_and_one_rotation(void **state)
{
    struct world *w = *state;
    append(w, 3);
    assert_string_equal(after(w, "1-44-1"), LINE("2-98-1") LINE("3-44-1"));
    assert_string_equal(after(w, "3-44-1"), "");
    append(w, 2);
    assert_string_equal(after(w, "3-44-1"), LINE("4-98-2") LINE("5-44-2"));
    assert_string_equal(after(w, "1-44-1"), "expired");
    assert_string_equal(after(w, "1-999999999999999999-1"), "expired");
}

static void a_line_that_is_being_written_is_left_out(void **state)
{
    struct world *w = *state;
    append(w, 1);
    overwrite(w, strlen(LINE("1-44-1")), STR("{\"b\":"));
    assert_string_equal(after(w, NULL), LINE("1-44-1"));
}

static void a_partial_line_is_removed_and_leaves_a_gap(void **state)
{
    static const char torn[10000] = "{\"b\":";
    struct world *w = *state;
    append(w, 1);
    overwrite(w, strlen(LINE("1-44-1")), str_make(torn, sizeof torn));
    reopen(w);
    assert_int_equal(audit_log_state(w->log).dropped, 1);
    append(w, 1);
    assert_string_equal(after(w, NULL), LINE("1-44-1") LINE("3-98-3"));
    assert_int_equal(audit_log_state(w->log).dropped, 0);
}

static void the_cursor_of_a_lost_event_does_not_match_its_successor(void **state)
{
    struct world *w = *state;
    append(w, 2);
    overwrite(w, 0, STR(LINE("1-44-1")));
    reopen(w);
    append(w, 1);
    assert_string_equal(after(w, "1-44-1"), LINE("2-98-3"));
    assert_string_equal(after(w, "2-98-1"), "expired");
}

static void a_failed_write_leaves_a_gap_and_the_log_continues(void **state)
{
    struct world *w = *state;
    append(w, 1);
    sim_disk_fail_write(w->sim, 1);
    append(w, 2);
    assert_string_equal(after(w, NULL), LINE("1-44-1") LINE("3-98-2"));
}

static void the_log_of_an_older_release_is_continued(void **state)
{
    struct world *w = *state;
    overwrite(w, 0, STR("{\"a\":1}\n"));
    reopen(w);
    append(w, 1);
    assert_string_equal(after(w, NULL), "{\"a\":1}\n" LINE("1-52-2"));
}

static pthread_mutex_t disk_stall = PTHREAD_MUTEX_INITIALIZER;

static int stalled_write(void *ctx, struct disk_file *file, uint64_t offset, const void *p,
                         size_t n)
{
    (void)ctx, (void)file, (void)offset, (void)p, (void)n;
    pthread_mutex_lock(&disk_stall);
    pthread_mutex_unlock(&disk_stall);
    return 0;
}

static void a_slow_disk_costs_the_events_of_the_largest_holder(void **state)
{
    struct world *w = *state;
    struct disk disk = sim_disk_port(w->sim);
    static struct disk_ops ops;
    ops = *disk.ops;
    ops.write = stalled_write;
    disk.ops = &ops;
    audit_log_free(w->log);
    assert_int_equal(audit_log_new(disk, UINT32_MAX, ++w->run, &w->log, NULL), 0);
    pthread_mutex_lock(&disk_stall);
    bool named = false;
    while (!audit_log_state(w->log).dropped)
        named = audit_log_append(w->log, "namespace a", STR(EVENT));
    for (int i = 0; i < 100; i++)
        audit_log_append(w->log, "namespace b", STR(EVENT));
    pthread_mutex_unlock(&disk_stall);
    assert_true(named);
    assert_int_equal(audit_log_state(w->log).dropped, 1);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_cursor_outlives_restarts_and_one_rotation),
        T(a_line_that_is_being_written_is_left_out),
        T(a_partial_line_is_removed_and_leaves_a_gap),
        T(the_cursor_of_a_lost_event_does_not_match_its_successor),
        T(a_failed_write_leaves_a_gap_and_the_log_continues),
        T(a_slow_disk_costs_the_events_of_the_largest_holder),
        T(the_log_of_an_older_release_is_continued),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

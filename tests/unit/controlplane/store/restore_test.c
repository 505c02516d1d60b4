/* A backup becomes a new store: all of it or, at whatever point it is interrupted, nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "backup_fixture.h"
#include "lib/base/mem.h"
#include "controlplane/store/backup/in_place.h"
#include "controlplane/store/backup/restore.h"

struct fixture {
    struct sim_disk *from, *to;
    struct sim_node old, new;
    struct buf bytes, wanted, found;
    struct backup_bytes source;
    struct store_restore restore;
    struct backup_info info;
    int64_t revision; /* of the backup */
    uint64_t live;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    f->live = mem_live_count();
    f->from = sim_disk_new(1);
    f->to = sim_disk_new(2);
    node_init(&f->old);
    node_init(&f->new);
    f->new.options.seed = 12345;
    struct buf *all[] = {&f->bytes, &f->wanted, &f->found};
    for (size_t i = 0; i < 3; i++)
        buf_init(all[i], 64 << 20);
    assert_int_equal(node_open(&f->old, sim_disk_port(f->from)), 0);
    assert_int_equal(node_put(&f->old, "a", "1"), 0);
    assert_int_equal(node_put(&f->old, "b", "2"), 0);
    assert_int_equal(node_put(&f->old, "a", "3"), 0);
    backup_write_all(&f->old, NULL, &f->bytes);
    backup_store_lines(f->old.store, &f->wanted);
    f->revision = store_revision(f->old.store);
    backup_source_init(&f->source, buf_str(&f->bytes));
    f->restore = (struct store_restore){
        .source = &f->source.source, .passphrase = STR(""), .now_s = 1700000010, .ret_info = &f->info};
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    struct buf *all[] = {&f->bytes, &f->wanted, &f->found};
    for (size_t i = 0; i < 3; i++)
        buf_done(all[i]);
    node_done(&f->old);
    node_done(&f->new);
    sim_disk_free(f->from);
    sim_disk_free(f->to);
    assert_int_equal(mem_live_count(), f->live);
    free(f);
    return 0;
}

static int open_new(struct fixture *f, bool restoring)
{
    f->new.options.restore = restoring ? &f->restore : NULL;
    err_clear(&f->new.err);
    int rc = node_open(&f->new, sim_disk_port(f->to));
    f->new.options.restore = NULL;
    return rc;
}

static void check_state(struct fixture *f)
{
    buf_clear(&f->found);
    backup_store_lines(f->new.store, &f->found);
    const struct store_value *note = store_get(f->new.store, STR(IN_PLACE_DONE_KEY));
    assert_true(note && note->mod_revision == store_revision(f->new.store));
    assert_true(str_is(store_value_bytes(store_get(f->new.store, STR(BACKUP_RESTORED_RUN_KEY))),
                       "2023-11-14T22:13:20Z 2023-11-14T22:13:10Z daily"));
    assert_string_equal(strchr(strchr(buf_cstr(&f->found), '\n') + 1, '\n') + 1, buf_cstr(&f->wanted));
    assert_int_equal(store_revision(f->new.store), f->revision + RESTORE_SKIP + 10 * RESTORE_SKIP_PER_SECOND);
}

static void nothing(void *ctx, const struct store_event *e)
{
    (void)ctx;
    (void)e;
}

static void the_state_is_there_and_history_is_gone(void **state)
{
    struct fixture *f = *state;
    struct store_watch *w;
    assert_int_equal(open_new(f, true), 0);
    check_state(f);
    assert_int_equal(f->info.values, 2);
    assert_true(store_id(f->new.store) != store_id(f->old.store));
    int64_t now = store_revision(f->new.store);
    assert_int_equal(store_watch_new(f->new.store, STR(""), f->revision, nothing, NULL, &w), -E_EXPIRED);
    assert_int_equal(store_watch_new(f->new.store, STR(""), f->revision + 1000, nothing, NULL, &w), -E_EXPIRED);
    assert_int_equal(store_watch_new(f->new.store, STR(""), now, nothing, NULL, &w), 0);
    store_watch_free(w);
    assert_int_equal(node_put(&f->new, "c", "4"), 0);
    assert_int_equal(store_revision(f->new.store), now + 1);
    node_close(&f->new);
    assert_int_equal(open_new(f, false), 0);
    assert_string_equal(node_get(&f->new, "a"), "3");
    assert_string_equal(node_get(&f->new, "c"), "4");
}

static void a_directory_with_a_store_is_refused(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(open_new(f, false), 0);
    assert_int_equal(node_put(&f->new, "mine", "1"), 0);
    node_close(&f->new);
    assert_int_equal(open_new(f, true), -E_EXISTS);
    assert_non_null(strstr(f->new.err.text, "already contains a store"));
    assert_int_equal(open_new(f, false), 0);
    assert_string_equal(node_get(&f->new, "mine"), "1");
}

static void a_bad_backup_leaves_the_directory_alone(void **state)
{
    struct fixture *f = *state;
    f->bytes.data[f->bytes.head + buf_len(&f->bytes) - 60] ^= 1;
    assert_int_equal(open_new(f, true), -E_CORRUPT);
    assert_int_equal(sim_disk_file_count(f->to), 0);
    assert_int_equal(open_new(f, false), 0);
    assert_null(node_get(&f->new, "a"));
}

/* Each operation of the disk fails once: without the backup it opens only if it is whole, and never empty. */
static void sweep(struct fixture *f, void (*plant)(struct sim_disk *d, uint64_t nth))
{
    bool whole = false;
    for (uint64_t n = 1; !whole; n++) {
        sim_disk_free(f->to);
        f->to = sim_disk_new(n);
        plant(f->to, n);
        int rc = open_new(f, true);
        whole = sim_disk_armed(f->to);
        assert_int_equal(rc == 0, whole);
        if (rc == 0)
            node_close(&f->new);
        sim_disk_crash(f->to);
        bool touched = sim_disk_file_count(f->to) > 0;
        if (touched) {
            rc = open_new(f, false);
            assert_true(rc == 0 || rc == -E_CORRUPT);
            if (rc == 0) {
                check_state(f);
                node_close(&f->new);
                continue;
            }
            assert_non_null(strstr(f->new.err.text, "not finished"));
        }
        assert_int_equal(open_new(f, true), 0);
        check_state(f);
        node_close(&f->new);
        assert_int_equal(open_new(f, false), 0);
        check_state(f);
        node_close(&f->new);
        assert_true(n < 1000);
    }
}

static void one_that_power_interrupts_is_never_taken_for_a_store(void **state)
{
    sweep(*state, sim_disk_die_at);
}

static void nor_one_that_a_failed_write_ends(void **state)
{
    sweep(*state, sim_disk_fail_write);
}

static void nor_one_that_a_failed_sync_ends(void **state)
{
    sweep(*state, sim_disk_fail_sync);
}

static void memory_that_runs_out_is_an_error(void **state)
{
    struct fixture *f = *state;
    int rc = -E_NOMEM;
    for (uint64_t n = 1; rc; n++) {
        sim_disk_free(f->to);
        f->to = sim_disk_new(n);
        struct disk port = sim_disk_port(f->to);
        f->new.options.restore = &f->restore;
        mem_fail_nth(n);
        rc = node_open(&f->new, port);
        mem_fail_nth(0);
        assert_true(rc == 0 || rc == -E_NOMEM);
        assert_true(n < 2000);
    }
    check_state(f);
}

static void the_records_of_replicated_volumes_are_reset(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(node_put(&f->old, "/machine.keelson.dev/replicatedvolumes/v", "{\"spec\":{\"new\":true},\"status\":{\"primary\":\"a\"}}"), 0);
    buf_clear(&f->bytes);
    backup_write_all(&f->old, NULL, &f->bytes);
    backup_source_init(&f->source, buf_str(&f->bytes));
    assert_int_equal(open_new(f, true), 0);
    const struct store_value *v = store_get(f->new.store, STR("/machine.keelson.dev/replicatedvolumes/v"));
    assert_true(str_is(store_value_bytes(v), "{\"spec\":{},\"status\":{}}"));
    assert_true(v->mod_revision > RESTORE_SKIP);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(the_state_is_there_and_history_is_gone),
        T(a_directory_with_a_store_is_refused),
        T(a_bad_backup_leaves_the_directory_alone),
        T(one_that_power_interrupts_is_never_taken_for_a_store),
        T(nor_one_that_a_failed_write_ends),
        T(nor_one_that_a_failed_sync_ends),
        T(memory_that_runs_out_is_an_error),
        T(the_records_of_replicated_volumes_are_reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

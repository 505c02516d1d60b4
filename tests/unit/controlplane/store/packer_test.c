/* Deltas, and a store that packs its values beside one that does not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "backup_fixture.h"
#include "controlplane/store/delta.h"
#include "controlplane/store/store_int.h"
#include "controlplane/store/value.h"
#include "lib/base/arena.h"
#include "lib/base/prng.h"

enum { KEYS = 40, TEMPLATE_BYTES = 3000, TEXT_ROOM = DELTA_TEXT_MAX + 64 };

static char template[TEXT_ROOM], text[TEXT_ROOM];

static void fill(struct prng *r, char *p, size_t n, uint64_t alphabet)
{
    for (size_t i = 0; i < n; i++)
        p[i] = (char)('a' + prng_below(r, alphabet));
}

/* The template with short ranges replaced, added, removed or taken from elsewhere in it. */
static struct str variant(struct prng *r, size_t size, uint64_t edits)
{
    size_t n = size;
    memcpy(text, template, size);
    for (; edits > 0; edits--) {
        const size_t at = prng_below(r, n), old = prng_below(r, n - at < 30 ? n - at : 30);
        const size_t added = prng_below(r, 2) ? old : prng_below(r, size < 30 ? size : 30);
        if (n - old + added > DELTA_TEXT_MAX)
            continue;
        memmove(text + at + added, text + at + old, n - at - old);
        if (added < size && prng_below(r, 3) == 0)
            memcpy(text + at, template + prng_below(r, size - added), added);
        else
            fill(r, text + at, added, 256);
        n = n - old + added;
    }
    return str_make(text, n);
}

/* Each buffer has its exact size, so that the sanitizer sees any access beyond it. */
static size_t round_trip(struct str base, struct str original, size_t room)
{
    CLEANUP_FREE char *from = mem_dup(base.p, base.n), *to = mem_dup(original.p, original.n);
    CLEANUP_FREE char *delta = mem_alloc(room), *decoded = mem_alloc(original.n);
    const size_t size = delta_encode(str_make(from, base.n), str_make(to, original.n), delta, room);
    assert_in_range(size, 0, room);
    if (size) {
        delta_decode(str_make(from, base.n), str_make(delta, size), decoded, original.n);
        assert_memory_equal(decoded, original.p, original.n);
    }
    return size;
}

static void a_delta_restores_any_text_or_does_not_fit(void **state)
{
    static const uint64_t alphabets[] = {1, 2, 26, 256}, sizes[] = {9, 40, 700, 5000};
    struct prng r;
    (void)state;
    prng_init(&r, 1);
    for (unsigned i = 0; i < 4000; i++) {
        const size_t size = i % 100 ? 1 + prng_below(&r, sizes[i % 4]) : DELTA_TEXT_MAX;
        fill(&r, template, size, alphabets[prng_below(&r, 4)]);
        const struct str base = str_make(template, size);
        const struct str changed = variant(&r, size, prng_below(&r, 20));
        const size_t needed = round_trip(base, changed, changed.n + DELTA_STEP_BYTES);
        assert_int_not_equal(needed, 0);
        round_trip(base, changed, needed);
        assert_int_equal(round_trip(base, changed, needed - 1), 0);
        assert_int_not_equal(round_trip(base, base, DELTA_STEP_BYTES), 0);
    }
}

static void a_delta_grows_with_the_changes(void **state)
{
    struct prng r;
    (void)state;
    prng_init(&r, 2);
    fill(&r, template, TEMPLATE_BYTES, 26);
    for (uint64_t edits = 1; edits <= 10; edits++)
        assert_in_range(round_trip(str_make(template, TEMPLATE_BYTES),
                                   variant(&r, TEMPLATE_BYTES, edits), TEMPLATE_BYTES),
                        1, 60 * edits);
}

/* As the UIDs and times of similar objects are. */
static void a_value_of_equal_length_costs_three_more_bytes(void **state)
{
    enum { VALUES = 20, VALUE_BYTES = 10 };
    struct prng r;
    (void)state;
    prng_init(&r, 4);
    fill(&r, template, TEMPLATE_BYTES, 26);
    memcpy(text, template, TEMPLATE_BYTES);
    for (size_t i = 1; i <= VALUES; i++)
        memset(text + 100 * i, '0', VALUE_BYTES);
    assert_int_equal(round_trip(str_make(template, TEMPLATE_BYTES), str_make(text, TEMPLATE_BYTES),
                                TEMPLATE_BYTES),
                     3 + VALUES * (3 + VALUE_BYTES));
}

/* ---- stores ---- */

struct twins {
    struct sim_node plain, packed;
    struct sim_disk *plain_disk, *packed_disk;
    struct prng random;
};

static void twins_open(struct twins *t, uint64_t from_bytes)
{
    prng_init(&t->random, 3);
    fill(&t->random, template, TEXT_ROOM, 26);
    node_init(&t->plain);
    node_init(&t->packed);
    t->packed.options.packing = (struct store_packing){"/p/", from_bytes};
    t->plain_disk = sim_disk_new(1);
    t->packed_disk = sim_disk_new(1);
    assert_int_equal(node_open(&t->plain, sim_disk_port(t->plain_disk)), 0);
    assert_int_equal(node_open(&t->packed, sim_disk_port(t->packed_disk)), 0);
}

static void twins_close(struct twins *t)
{
    node_done(&t->plain);
    node_done(&t->packed);
    sim_disk_free(t->plain_disk);
    sim_disk_free(t->packed_disk);
}

static struct store_value *put(struct sim_node *n, const char *key, struct str value)
{
    const struct store_op op = {.key = str_of(key), .value = value};
    assert_int_equal(node_txn(n, NULL, 0, &op, 1), 0);
    return store_get(n->store, op.key);
}

static void assert_text(const struct store_value *v, struct str wanted)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, TEXT_ROOM);
    assert_true(str_eq(store_value_text(v, &a), wanted));
}

static void assert_alike(struct twins *t)
{
    struct buf plain CLEANUP_BUF = {0}, packed CLEANUP_BUF = {0};
    buf_init(&plain, SIZE_MAX / 2);
    buf_init(&packed, SIZE_MAX / 2);
    backup_write_all(&t->plain, NULL, &plain);
    backup_write_all(&t->packed, NULL, &packed);
    assert_true(str_eq(buf_str(&plain), buf_str(&packed)));
    assert_int_equal(t->plain.store->state_hash, t->packed.store->state_hash);
    assert_int_equal(store_used(t->plain.store), store_used(t->packed.store));
}

static void random_command(struct twins *t)
{
    static const size_t sizes[] = {1, 300, TEMPLATE_BYTES, TEMPLATE_BYTES, TEMPLATE_BYTES + 200};
    struct prng *r = &t->random;
    char key[32];
    const unsigned number = (unsigned)prng_below(r, KEYS);
    snprintf(key, sizeof key, "/%c/web-%u", number % 8 ? 'p' : 'q', number);
    const struct store_value *old = store_get(t->plain.store, str_of(key));
    const struct store_compare same = {
        STORE_COMPARE_VALUE, str_of(key),
        (old ? store_hash(store_value_bytes(old)) : 0) + (prng_below(r, 4) == 0), STR("")};
    const size_t compares = prng_below(r, 2);
    const struct store_op op = {
        .is_delete = prng_below(r, 6) == 0,
        .key = str_of(key),
        .value = variant(r, sizes[prng_below(r, 5)], prng_below(r, prng_below(r, 8) ? 8 : 200))};
    assert_int_equal(node_txn(&t->packed, &same, compares, &op, 1),
                     node_txn(&t->plain, &same, compares, &op, 1));
    const struct store_value *v = store_get(t->plain.store, op.key);
    if (v)
        assert_text(store_get(t->packed.store, op.key), store_value_bytes(v));
}

static void packing_changes_no_result_checksum_quota_backup_or_snapshot(void **state)
{
    struct twins t;
    (void)state;
    twins_open(&t, 0);
    for (unsigned round = 0; round < 6; round++) {
        for (unsigned i = 0; i < 150; i++)
            random_command(&t);
        assert_alike(&t);
        assert_true(t.packed.store->snapshots > 0);
        node_close(&t.packed); /* every other time, a store that does not pack reads its files */
        t.packed.options.packing.prefix = round % 2 ? "/p/" : NULL;
        assert_int_equal(node_open(&t.packed, sim_disk_port(t.packed_disk)), 0);
        assert_alike(&t);
    }
    twins_close(&t);
}

static struct packer_base *base_of(const struct store_value *v)
{
    struct packed_head head;
    assert_int_not_equal(v->delta_size, 0);
    memcpy(&head, v->bytes + v->key_size, sizeof head);
    return head.base;
}

static bool add_memory(void *sum, struct store_value *v)
{
    *(size_t *)sum += v->delta_size + base_of(v)->size / base_of(v)->refs;
    return true;
}

static void similar_values_share_a_base_also_after_a_restart(void **state)
{
    struct twins t;
    char key[32];
    (void)state;
    twins_open(&t, 0);
    for (unsigned i = 0; i < 200; i++) {
        snprintf(key, sizeof key, "/p/%s-%u-x%u", i % 2 ? "web" : "job", i, i);
        put(&t.packed, key, variant(&t.random, TEMPLATE_BYTES, 4));
    }
    for (unsigned opened = 0; opened < 2; opened++) {
        size_t bytes = 0;
        tree_range(t.packed.store->root, STR("/p/"), STR("/p0"), add_memory, &bytes);
        assert_in_range(bytes, 1, 200 * TEMPLATE_BYTES / 8);
        node_close(&t.packed);
        assert_int_equal(node_open(&t.packed, sim_disk_port(t.packed_disk)), 0);
    }
    twins_close(&t);
}

static void only_what_the_options_name_is_packed(void **state)
{
    struct twins t;
    (void)state;
    twins_open(&t, TEMPLATE_BYTES);
    const struct str usual = str_make(template, TEMPLATE_BYTES);
    assert_int_equal(put(&t.packed, "/p/first", usual)->delta_size, 0);
    assert_int_not_equal(put(&t.packed, "/p/second", usual)->delta_size, 0);
    assert_int_equal(put(&t.packed, "/q/other", usual)->delta_size, 0);
    assert_int_equal(put(&t.packed, "/p/empty", STR(""))->delta_size, 0);
    for (size_t size = DELTA_TEXT_MAX; size <= DELTA_TEXT_MAX + 1; size++) {
        const struct store_value *v = put(&t.packed, "/p/large", str_make(template, size));
        assert_int_equal(v->delta_size != 0, size == DELTA_TEXT_MAX);
        assert_text(v, str_make(template, size));
    }
    twins_close(&t);
}

/* Enough stems that small values meet large bases in a slot. */
static void a_value_holds_little_more_memory_than_its_quota(void **state)
{
    struct store_value *values[600];
    struct packer p;
    struct prng r;
    char key[] = "/p/....-x";
    (void)state;
    prng_init(&r, 4);
    fill(&r, template, TEXT_ROOM, 26);
    packer_init(&p, (struct store_packing){"/p/", 0});
    for (size_t i = 0; i < 600; i++) {
        const struct str value = str_make(template, 100 + prng_below(&r, 8000));
        fill(&r, key + 3, 4, 26);
        assert_int_equal(store_value_new(str_of(key), value, NULL, &values[i]), 0);
        packer_pack(&p, 0, &values[i]);
        assert_in_range(values[i]->delta_size + base_of(values[i])->size, 1, value.n * 3 / 2);
    }
    packer_done(&p); /* they outlive it */
    for (size_t i = 0; i < 600; i++) {
        assert_text(values[i], str_make(template, values[i]->size));
        store_value_unref(values[i]);
    }
}

static void without_memory_a_value_stays_plain_and_reading_fails(void **state)
{
    const struct str value = str_make(template, TEMPLATE_BYTES);
    const uint64_t live = mem_live_count();
    (void)state;
    for (uint64_t nth = 1; nth <= 4; nth++) {
        struct arena a CLEANUP_ARENA = {0};
        struct store_value *v;
        struct packer p;
        arena_init(&a, TEXT_ROOM);
        packer_init(&p, (struct store_packing){"/p/", 0});
        assert_int_equal(store_value_new(STR("/p/a"), value, mem_free, &v), 0);
        void *attached = v->attached = mem_alloc(1);
        mem_fail_nth(nth); /* the slots, the base, the value, and then the arena */
        packer_pack(&p, 0, &v);
        assert_int_equal(v->delta_size != 0, nth == 4);
        assert_int_equal(!store_value_text(v, &a).p && a.failed, nth == 4);
        assert_ptr_equal(v->attached, attached);
        assert_text(v, value);
        store_value_unref(v);
        packer_done(&p);
    }
    assert_int_equal(mem_live_count(), live);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_delta_restores_any_text_or_does_not_fit),
        cmocka_unit_test(a_delta_grows_with_the_changes),
        cmocka_unit_test(a_value_of_equal_length_costs_three_more_bytes),
        cmocka_unit_test(packing_changes_no_result_checksum_quota_backup_or_snapshot),
        cmocka_unit_test(similar_values_share_a_base_also_after_a_restart),
        cmocka_unit_test(only_what_the_options_name_is_packed),
        cmocka_unit_test(a_value_holds_little_more_memory_than_its_quota),
        cmocka_unit_test(without_memory_a_value_stays_plain_and_reading_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

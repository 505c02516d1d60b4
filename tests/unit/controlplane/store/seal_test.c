/* Sealing: the file of keys, what is sealed, and a store that takes it up, changes keys, lacks them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/mem.h"
#include "sim_node.h"

static const char secret[] = "correct horse battery staple";

/* Does any file of the disk hold this? */
static bool on_disk(const struct sim_disk *d, const char *text, const char *prefix)
{
    for (size_t i = 0; i < sim_disk_file_count(d); i++) {
        size_t size;
        const char *p = sim_disk_file_bytes((struct sim_disk *)d, i, &size);
        if (strncmp(sim_disk_file_name(d, i), prefix, strlen(prefix)) == 0 &&
            memmem(p, size, text, strlen(text)))
            return true;
    }
    return false;
}

/* A sum over all names and bytes. */
static uint64_t disk_sum(struct sim_disk *d)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < sim_disk_file_count(d); i++) {
        size_t size;
        const char *p = sim_disk_file_bytes(d, i, &size), *name = sim_disk_file_name(d, i);
        sum += (uint64_t)store_hash(str_of(name)) * 31 + (uint64_t)store_hash(str_make(p, size));
    }
    return sum;
}

static char *file_bytes(struct sim_disk *d, const char *prefix, size_t *ret_size)
{
    for (size_t i = sim_disk_file_count(d); i-- > 0;)
        if (strncmp(sim_disk_file_name(d, i), prefix, strlen(prefix)) == 0)
            return sim_disk_file_bytes(d, i, ret_size);
    fail_msg("no file %s", prefix);
    return NULL;
}

static void unlink_file(struct sim_disk *disk, const char *name)
{
    struct disk d = sim_disk_port(disk);
    assert_int_equal(d.ops->unlink(d.ctx, name), 0);
}

struct fixture {
    struct sim_disk *disk;
    struct sim_node node;
    uint64_t live;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    f->live = mem_live_count();
    f->disk = sim_disk_new(1);
    node_init(&f->node);
    f->node.sealed = true;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    node_done(&f->node);
    sim_disk_free(f->disk);
    assert_int_equal(mem_live_count(), f->live);
    free(f);
    return 0;
}

static void open_node(struct fixture *f)
{
    int rc = node_open(&f->node, sim_disk_port(f->disk));
    if (rc)
        fail_msg("%s", f->node.err.text);
}

/* Enough for some snapshots. */
static void fill(struct fixture *f, int n)
{
    char key[32], value[600];
    for (int i = 0; i < n; i++) {
        snprintf(key, sizeof(key), "/k/%d", i % 7);
        memset(value, 'a' + i % 26, sizeof(value));
        memcpy(value, secret, sizeof(secret) - 1);
        value[sizeof(value) - 1] = 0;
        assert_int_equal(node_put(&f->node, key, value), 0);
    }
    node_settle(&f->node);
}

static void must_refuse(struct fixture *f, int rc, const char *file, const char *remedy)
{
    uint64_t sum = disk_sum(f->disk);
    assert_int_equal(node_open(&f->node, sim_disk_port(f->disk)), rc);
    assert_non_null(strstr(f->node.err.text, file));
    assert_non_null(strstr(f->node.err.text, remedy));
    assert_true(disk_sum(f->disk) == sum); /* and touches nothing */
}

static void nothing_readable_reaches_the_disk(void **state)
{
    struct fixture *f = *state;
    struct store_stats stats;
    open_node(f);
    fill(f, 60);
    store_stats(f->node.store, &stats);
    assert_true(stats.snapshots > 0);
    assert_int_equal(stats.seal_key, 1);
    assert_int_equal(stats.seal_generation, 3);
    assert_true(stats.sealed >= 60);
    assert_false(on_disk(f->disk, secret, ""));
    assert_false(on_disk(f->disk, "/k/", ""));
    node_close(&f->node);
    open_node(f);
    assert_memory_equal(node_get(&f->node, "/k/3"), secret, strlen(secret));
}

static void a_plain_store_is_taken_over(void **state)
{
    struct fixture *f = *state;
    f->node.sealed = false;
    f->node.options.snapshot_after_bytes = 1024 * 1024;
    open_node(f);
    assert_int_equal(node_put(&f->node, "/plain", secret), 0);
    node_close(&f->node);
    assert_true(on_disk(f->disk, secret, "log-"));
    f->node.sealed = true;
    open_node(f);
    node_settle(&f->node);
    assert_string_equal(node_get(&f->node, "/plain"), secret);
    /* The next snapshot is due at once, and the plain log goes with it. */
    assert_int_equal(node_put(&f->node, "/another", "value of another"), 0);
    node_settle(&f->node);
    assert_false(on_disk(f->disk, secret, ""));
    assert_false(on_disk(f->disk, "value of another", ""));
    node_close(&f->node);
    open_node(f);
    assert_string_equal(node_get(&f->node, "/plain"), secret);
    assert_string_equal(node_get(&f->node, "/another"), "value of another");
}

/* Also one that wrote nothing: its only log file is then the same one. */
static void an_empty_plain_log_is_taken_over(void **state)
{
    struct fixture *f = *state;
    f->node.sealed = false;
    f->node.options.join = true; /* so that it writes nothing by itself */
    open_node(f);
    node_close(&f->node);
    f->node.sealed = true;
    open_node(f);
    node_close(&f->node);
    size_t size;
    assert_int_equal(file_bytes(f->disk, "log-", &size)[8], 3);
    open_node(f);
}

static void without_its_keys_it_refuses_and_touches_nothing(void **state)
{
    struct fixture *f = *state;
    open_node(f);
    fill(f, 20);
    node_close(&f->node);
    f->node.sealed = false;
    must_refuse(f, -E_PERM, "store file", "no key was given");
    f->node.sealed = true;
    unlink_file(f->disk, "keys");
    must_refuse(f, -E_CORRUPT, "store file keys: missing", "Restore");
}

/* Another directory's keys, which unwrap well but are not these. */
static void with_other_keys_it_refuses_and_touches_nothing(void **state)
{
    struct fixture *f = *state;
    open_node(f);
    fill(f, 3); /* the log alone */
    node_close(&f->node);
    for (int round = 0; round < 2; round++) {
        struct seal_keys keys, good;
        assert_int_equal(node_keys(&f->node, sim_disk_port(f->disk), false, &good), 0);
        keys = good;
        keys.keys[0].number += round == 0; /* not the number, then not the key */
        keys.keys[0].key[5] ^= (uint8_t)round;
        struct store_options *o = &f->node.options;
        assert_int_equal(node_seal(&f->node, &keys, &o->seal), 0);
        uint64_t sum = disk_sum(f->disk);
        assert_int_equal(store_open(o, &f->node.store, &f->node.err), round ? -E_CORRUPT : -E_PERM);
        assert_non_null(strstr(f->node.err.text, "store file log-"));
        assert_non_null(strstr(f->node.err.text, "Restore"));
        assert_true(disk_sum(f->disk) == sum);
    }
    open_node(f);
}

static void the_file_of_keys_survives_damage_to_either_copy(void **state)
{
    struct fixture *f = *state;
    size_t size;
    open_node(f);
    fill(f, 3);
    node_close(&f->node);
    char *bytes = file_bytes(f->disk, "keys", &size);
    bytes[40] ^= 1;
    open_node(f);
    node_close(&f->node);
    bytes = file_bytes(f->disk, "keys", &size);
    bytes[40] ^= 1;
    bytes[16 * 1024 + 40] ^= 1;
    open_node(f);
    node_close(&f->node);
    bytes = file_bytes(f->disk, "keys", &size);
    bytes[50] ^= 1;
    must_refuse(f, -E_CORRUPT, "store file keys", "Restore");
    bytes = file_bytes(f->disk, "keys", &size);
    bytes[50] ^= 1;
    bytes[8] = 9; /* a version to come; its checksum is another, and the other copy damaged */
    must_refuse(f, -E_CORRUPT, "store file keys", "Restore");
}

static void a_replica_that_cannot_know_its_vote_does_not_start(void **state)
{
    struct fixture *f = *state;
    size_t size;
    open_node(f);
    fill(f, 3);
    node_close(&f->node);
    char *bytes = file_bytes(f->disk, "hard", &size);
    memset(bytes, 0, size);
    must_refuse(f, -E_CORRUPT, "both copies of term and vote", "backup");
}

static void keys_change_and_old_ones_go_with_what_they_sealed(void **state)
{
    struct fixture *f = *state;
    struct store_stats stats;
    struct seal_keys keys;
    open_node(f);
    for (int i = 0; i < 100; i++) {
        assert_int_equal(node_rotate(&f->node), 0);
        assert_int_equal(node_rotate(&f->node), -E_BUSY);
        node_settle(&f->node);
        fill(f, 20); /* more than one snapshot */
    }
    store_stats(f->node.store, &stats);
    assert_int_equal(stats.seal_key, 101);
    assert_int_equal(node_keys(&f->node, sim_disk_port(f->disk), false, &keys), 0);
    assert_true(keys.count <= 3);
    node_close(&f->node);
    open_node(f);
    assert_memory_equal(node_get(&f->node, "/k/3"), secret, strlen(secret));
}

/* A key that cannot be written down is not used. */
static void a_full_disk_keeps_the_old_key(void **state)
{
    struct fixture *f = *state;
    struct store_stats stats;
    open_node(f);
    fill(f, 3);
    uint64_t used = 0;
    for (size_t i = 0, size; i < sim_disk_file_count(f->disk); i++, used += size)
        sim_disk_file_bytes(f->disk, i, &size);
    sim_disk_capacity(f->disk, used);
    assert_int_equal(node_rotate(&f->node), 0);
    node_settle(&f->node);
    store_stats(f->node.store, &stats);
    assert_int_equal(stats.seal_key, 1);
    assert_int_equal(f->node.fatal_count, 0);
    node_close(&f->node);
    open_node(f);
    assert_memory_equal(node_get(&f->node, "/k/2"), secret, strlen(secret));
    node_close(&f->node);
    sim_disk_capacity(f->disk, 0);
    open_node(f);
    fill(f, 3);
}

/* Number, count and salt of all that the log holds: no two alike, crashes between them or not. */
static void no_nonce_comes_twice(void **state)
{
    struct fixture *f = *state;
    static char seen[4096][28];
    size_t count = 0;
    f->node.options.snapshot_after_bytes = 1024 * 1024;
    for (int i = 0; i < 20; i++) {
        open_node(f);
        fill(f, 5);
        if (i % 3 == 0) {
            sim_disk_die_at(f->disk, 3);
            char value[64];
            snprintf(value, sizeof(value), "torn %d", i);
            (void)node_put(&f->node, "/torn", value);
            node_settle(&f->node);
        }
        node_close(&f->node);
        sim_disk_crash(f->disk);
        f->node.fatal_count = 0;
        f->node.waiting = 0;
    }
    for (size_t i = 0; i < sim_disk_file_count(f->disk); i++) {
        size_t size;
        const char *p = sim_disk_file_bytes(f->disk, i, &size);
        if (strncmp(sim_disk_file_name(f->disk, i), "log-", 4) != 0)
            continue;
        for (size_t at = 4096; at + 80 <= size; at += 8) {
            if (memcmp(p + at, "KFRM", 4) != 0 || memcmp(p + at + 24, "\0\0\0\0", 4) == 0)
                continue;
            assert_true(count < 4096);
            memcpy(seen[count], p + at + 32, 4);
            memcpy(seen[count] + 4, p + at + 40, 24);
            for (size_t j = 0; j < count; j++)
                assert_memory_not_equal(seen[j], seen[count], 28);
            count++;
        }
    }
    assert_true(count > 100);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(nothing_readable_reaches_the_disk),
        TEST(a_plain_store_is_taken_over),
        TEST(an_empty_plain_log_is_taken_over),
        TEST(without_its_keys_it_refuses_and_touches_nothing),
        TEST(with_other_keys_it_refuses_and_touches_nothing),
        TEST(the_file_of_keys_survives_damage_to_either_copy),
        TEST(a_replica_that_cannot_know_its_vote_does_not_start),
        TEST(keys_change_and_old_ones_go_with_what_they_sealed),
        TEST(a_full_disk_keeps_the_old_key),
        TEST(no_nonce_comes_twice),
    };
    /* What the library allocates once and keeps does not count as a leak of the first test. */
    struct crypto_aead *a;
    if (crypto_aead_new((const uint8_t[AEAD_KEY_BYTES]){0}, &a))
        return 1;
    crypto_aead_free(a);
    return cmocka_run_group_tests(tests, NULL, NULL);
}

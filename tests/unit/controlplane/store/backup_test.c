/* Backups: what was written is read, and nothing else is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup_fixture.h"
#include "lib/base/mem.h"
#include "controlplane/store/backup/backup_int.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"

#define PASSPHRASE STR("a passphrase")

struct fixture {
    struct sim_disk *disk;
    struct sim_node node;
    struct buf bytes, lines, wanted, keys, sealed_keys;
    struct backup_seal seal;
    struct backup_info info;
    struct err err;
    uint64_t live;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    f->live = mem_live_count();
    f->disk = sim_disk_new(1);
    node_init(&f->node);
    assert_int_equal(node_open(&f->node, sim_disk_port(f->disk)), 0);
    struct buf *all[] = {&f->bytes, &f->lines, &f->wanted, &f->keys, &f->sealed_keys};
    for (size_t i = 0; i < 5; i++)
        buf_init(all[i], 64 << 20);
    assert_int_equal(node_put(&f->node, "a", "1"), 0);
    assert_int_equal(node_put(&f->node, "b", ""), 0);
    assert_int_equal(node_put(&f->node, "a", "2"), 0);
    assert_int_equal(node_put(&f->node, "gone", "x"), 0);
    assert_int_equal(node_delete(&f->node, "gone"), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    struct buf *all[] = {&f->bytes, &f->lines, &f->wanted, &f->keys, &f->sealed_keys};
    for (size_t i = 0; i < 5; i++)
        buf_done(all[i]);
    node_done(&f->node);
    sim_disk_free(f->disk);
    assert_int_equal(mem_live_count(), f->live);
    free(f);
    return 0;
}

static int read_it(struct fixture *f, struct str bytes, struct str passphrase)
{
    buf_clear(&f->lines);
    buf_clear(&f->keys);
    err_clear(&f->err);
    return backup_read_lines(bytes, passphrase, &f->lines, &f->keys, &f->info, &f->err);
}

static void what_was_written_is_read(void **state)
{
    struct fixture *f = *state;
    backup_write_all(&f->node, NULL, &f->bytes);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("")), 0);
    assert_string_equal(buf_cstr(&f->lines), "a=2@2/4/2\nb=@3/3/1\n");
    assert_int_equal(f->info.revision, store_revision(f->node.store));
    assert_int_equal(f->info.time_s, 1700000000);
    assert_int_equal(f->info.values, 2);
    assert_int_equal(f->info.bytes, buf_len(&f->bytes));
    assert_string_equal(f->info.cluster, "some-cluster");
    assert_false(f->info.sealed);
}

static void a_sealed_one_wants_its_passphrase(void **state)
{
    struct fixture *f = *state;
    backup_seal_make(&f->seal, STR("pem of keys"), &f->sealed_keys);
    backup_write_all(&f->node, &f->seal, &f->bytes);
    assert_int_equal(read_it(f, buf_str(&f->bytes), PASSPHRASE), 0);
    assert_string_equal(buf_cstr(&f->lines), "a=2@2/4/2\nb=@3/3/1\n");
    assert_string_equal(buf_cstr(&f->keys), "pem of keys");
    assert_true(f->info.sealed && f->info.has_keys);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("")), -E_UNAUTHORIZED);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("a passphrasf")), -E_UNAUTHORIZED);
    assert_int_equal(buf_len(&f->lines), 0);
    assert_true(str_find(buf_str(&f->bytes), STR("pem of keys")) < 0);
    assert_true(str_find(buf_str(&f->bytes), STR("a passphrase")) < 0);
}

static int read_with(struct fixture *f, const char *written, const char *given)
{
    uint8_t salt[BACKUP_SALT] = {0}, master[SHA256_BYTES];
    assert_int_equal(crypto_pbkdf2(str_of(written), str_make(salt, sizeof salt), 2, master), 0);
    assert_int_equal(backup_seal_new(master, salt, 2, &f->seal), 0);
    buf_clear(&f->bytes);
    backup_write_all(&f->node, &f->seal, &f->bytes);
    return read_it(f, buf_str(&f->bytes), str_of(given));
}

static void what_an_editor_adds_to_a_passphrase_does_not_count(void **state)
{
    static const char *const forms[] = {"a b", "a b\n", "a b\n\n", " a b \r\n",
                                        "\357\273\277a b\r\n"};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        assert_int_equal(read_with(f, "a b", forms[i]), 0);
        assert_int_equal(read_with(f, "a b\n", forms[i]), 0);
        assert_int_equal(read_with(f, forms[i], forms[i]), 0);
        assert_int_equal(read_with(f, "a  b", forms[i]), -E_UNAUTHORIZED);
    }
    assert_int_equal(read_with(f, " a b ", " a b \r\n"), 0);
    assert_int_equal(read_with(f, "  ", "  "), 0);
    assert_int_equal(read_with(f, " a b ", "a b"), -E_UNAUTHORIZED);
    assert_non_null(strstr(f->err.text, "spaces"));
}

/* Writes go on while a backup is taken; it holds what was there when it began. */
static void it_is_of_one_moment(void **state)
{
    struct fixture *f = *state;
    struct backup_options o = {0};
    struct backup_writer w;
    char key[32];
    char *large = calloc(1, 100001);
    memset(large, 'x', 100000);
    for (int i = 0; i < 40; i++) {
        snprintf(key, sizeof key, "large/%02d", i);
        assert_int_equal(node_put(&f->node, key, large), 0);
    }
    backup_store_lines(f->node.store, &f->wanted);
    assert_int_equal(store_snapshot_take(f->node.store, &o.snapshot), 0);
    assert_int_equal(backup_writer_init(&w, &o), 0);
    store_snapshot_release(o.snapshot);
    for (int i = 0, rc = 1; rc; i++) {
        rc = backup_writer_next(&w, &f->bytes);
        assert_true(rc >= 0);
        snprintf(key, sizeof key, "large/%02d", 39 - i % 40);
        assert_int_equal(node_put(&f->node, key, "changed"), 0);
    }
    backup_writer_done(&w);
    free(large);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("")), 0);
    assert_true(str_eq(buf_str(&f->lines), buf_str(&f->wanted)));
}

static void refuse_flips(struct fixture *f, struct str passphrase)
{
    size_t n = buf_len(&f->bytes);
    char *p = malloc(n);
    memcpy(p, buf_str(&f->bytes).p, n);
    for (size_t i = 0; i < n; i++)
        for (int bit = 0; bit < 8; bit++) {
            p[i] ^= (char)(1 << bit);
            if (read_it(f, str_make(p, n), passphrase) == 0)
                fail_msg("byte %zu, bit %d changed: taken", i, bit);
            assert_true(f->err.text[0] != 0);
            p[i] ^= (char)(1 << bit);
        }
    free(p);
}

static void every_changed_bit_is_found(void **state)
{
    struct fixture *f = *state;
    backup_write_all(&f->node, NULL, &f->bytes);
    refuse_flips(f, STR(""));
    buf_clear(&f->bytes);
    backup_seal_make(&f->seal, STR("pem of keys"), &f->sealed_keys);
    backup_write_all(&f->node, &f->seal, &f->bytes);
    refuse_flips(f, PASSPHRASE);
}

static void one_that_is_cut_off_anywhere_is_refused(void **state)
{
    struct fixture *f = *state;
    backup_seal_make(&f->seal, STR("pem of keys"), &f->sealed_keys);
    backup_write_all(&f->node, &f->seal, &f->bytes);
    struct str all = buf_str(&f->bytes);
    for (size_t n = 0; n < all.n; n++) {
        /* A copy of its own: reading behind its end is seen. */
        char *p = malloc(n ? n : 1);
        memcpy(p, all.p, n);
        assert_int_equal(read_it(f, str_make(p, n), PASSPHRASE), -E_CORRUPT);
        free(p);
    }
    buf_putc(&f->bytes, 0);
    assert_int_equal(read_it(f, buf_str(&f->bytes), PASSPHRASE), -E_CORRUPT);
}

/* ---- compression ---- */

static void write_compressed(struct fixture *f, const struct backup_seal *seal, struct backup_writer *w)
{
    struct backup_options o = {.seal = seal, .compress = true};
    int rc;
    buf_clear(&f->bytes);
    assert_int_equal(store_snapshot_take(f->node.store, &o.snapshot), 0);
    assert_int_equal(backup_writer_init(w, &o), 0);
    store_snapshot_release(o.snapshot);
    while ((rc = backup_writer_next(w, &f->bytes)) > 0)
        ;
    assert_int_equal(rc, 0);
}

static void it_is_compressed_before_it_is_encrypted(void **state)
{
    struct fixture *f = *state;
    struct backup_writer w;
    char *large = calloc(1, LIMIT_OBJECT_BYTES + 1);
    memset(large, 'x', LIMIT_OBJECT_BYTES);
    assert_int_equal(node_put(&f->node, "large", large), 0);
    free(large);
    backup_store_lines(f->node.store, &f->wanted);
    backup_seal_make(&f->seal, STR("pem of keys"), &f->sealed_keys);
    for (int sealed = 0; sealed < 2; sealed++) {
        write_compressed(f, sealed ? &f->seal : NULL, &w);
        backup_writer_done(&w);
        assert_in_range(buf_len(&f->bytes), 0, 1000);
        assert_int_equal(get_u32(buf_str(&f->bytes).p + 12), 2); /* older readers refuse it */
        assert_int_equal(read_it(f, buf_str(&f->bytes), PASSPHRASE), 0);
        assert_true(str_eq(buf_str(&f->lines), buf_str(&f->wanted)));
    }
    buf_clear(&f->bytes);
    backup_write_all(&f->node, NULL, &f->bytes);
    assert_int_equal(get_u32(buf_str(&f->bytes).p + 12), 1);
}

static void a_frame_is_bounded_by_what_it_states(void **state)
{
    struct fixture *f = *state;
    const struct str plain = STR("some text, some text, some text, some text");
    assert_int_equal(zstd_frame_compress(plain, &f->bytes), 0);
    const struct str frame = buf_str(&f->bytes);
    assert_int_equal(zstd_frame_decompress(frame, plain.n - 1, &f->lines), -E_CORRUPT);
    assert_int_equal(zstd_frame_decompress(str_make(frame.p, frame.n - 1), plain.n, &f->lines), -E_CORRUPT);
    assert_int_equal(zstd_frame_decompress(frame, plain.n, &f->lines), 0);
    assert_true(str_eq(buf_str(&f->lines), plain));
    f->bytes.data[5]--; /* the size in the frame's header */
    assert_int_equal(zstd_frame_decompress(frame, plain.n, &f->lines), -E_CORRUPT);
    f->bytes.data[5]++;
    assert_int_equal(zstd_frame_compress(plain, &f->bytes), 0);
    assert_int_equal(zstd_frame_decompress(buf_str(&f->bytes), 1000, &f->lines), -E_CORRUPT);
}

static void its_writer_verifies_it_without_the_passphrase(void **state)
{
    struct fixture *f = *state;
    struct backup_writer w, later;
    struct backup_bytes b;
    backup_seal_make(&f->seal, STR("pem of keys"), &f->sealed_keys);
    write_compressed(f, &f->seal, &w);
    backup_source_init(&b, buf_str(&f->bytes));
    assert_int_equal(backup_verify(&b.source, &w, &f->err), 0);
    for (size_t i = 0; i < buf_len(&f->bytes); i++) {
        f->bytes.data[i] ^= 1;
        assert_true(backup_verify(&b.source, &w, &f->err) < 0);
        f->bytes.data[i] ^= 1;
    }
    assert_int_equal(node_put(&f->node, "later", "1"), 0);
    write_compressed(f, &f->seal, &later);
    backup_source_init(&b, buf_str(&f->bytes));
    assert_int_equal(backup_verify(&b.source, &w, &f->err), -E_CORRUPT);
    backup_writer_done(&w);
    backup_writer_done(&later);
}

/* ---- versions ---- */

static void section_put(struct buf *b, uint32_t kind, uint64_t number, struct str payload)
{
    char head[16], crc[4];
    size_t from = buf_len(b);
    put_u32(head, kind);
    put_u32(head + 4, (uint32_t)payload.n);
    put_u64(head + 8, number);
    buf_append(b, head, 16);
    buf_append_str(b, payload);
    put_u32(crc, crc32c(0, buf_str(b).p + from, buf_len(b) - from));
    buf_append(b, crc, 4);
}

/* A backup by hand: a header that is longer than this program's, a section of `kind`, one value. */
static void write_newer(struct buf *b, uint32_t version, uint32_t least, uint32_t kind)
{
    char preamble[16], header[64] = {0}, value[32] = {0}, trailer[48];
    struct sha256 sum;
    memcpy(preamble, "KEELBAK1", 8);
    put_u32(preamble + 8, version);
    put_u32(preamble + 12, least);
    put_u64(header, 9);
    put_u16(value, 1);
    put_u32(value + 2, 1);
    put_u64(value + 6, 3);
    put_u64(value + 14, 5);
    put_u64(value + 22, 2);
    memcpy(value + 30, "kv", 2);
    buf_clear(b);
    buf_append(b, preamble, 16);
    section_put(b, BACKUP_HEADER, 0, str_make(header, sizeof header));
    section_put(b, kind, 1, STR("news"));
    section_put(b, BACKUP_VALUES, 2, str_make(value, sizeof value));
    section_put(b, BACKUP_VALUES, 3, STR(""));
    put_u64(trailer, 4);
    put_u64(trailer + 8, 1);
    char head[16];
    put_u32(head, BACKUP_TRAILER);
    put_u32(head + 4, 48);
    put_u64(head + 8, 4);
    sha256_init(&sum);
    sha256_update(&sum, buf_str(b).p, buf_len(b));
    sha256_update(&sum, head, 16);
    sha256_update(&sum, trailer, 16);
    sha256_final(&sum, (uint8_t *)trailer + 16);
    section_put(b, BACKUP_TRAILER, 4, str_make(trailer, 48));
}

static void what_a_newer_program_added_is_skipped_if_it_says_so(void **state)
{
    struct fixture *f = *state;
    write_newer(&f->bytes, 7, 1, 99 | (uint32_t)BACKUP_OPTIONAL);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("")), 0);
    assert_string_equal(buf_cstr(&f->lines), "k=v@3/5/2\n");
    assert_int_equal(f->info.version, 7);
    write_newer(&f->bytes, 7, 1, 99);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("")), -E_UNSUPPORTED);
    assert_non_null(strstr(f->err.text, "type 99"));
    write_newer(&f->bytes, 7, 3, 99 | (uint32_t)BACKUP_OPTIONAL);
    assert_int_equal(read_it(f, buf_str(&f->bytes), STR("")), -E_UNSUPPORTED);
    assert_non_null(strstr(f->err.text, "version 7 requires reader version 3 or later"));
}

/* Even with all sums made good. */
static void values_sealed_for_one_header_open_under_no_other(void **state)
{
    struct fixture *f = *state;
    struct buf other CLEANUP_BUF;
    buf_init(&other, 1 << 20);
    backup_seal_make(&f->seal, STR(""), &f->sealed_keys);
    backup_write_all(&f->node, &f->seal, &f->bytes);
    assert_int_equal(node_put(&f->node, "later", "1"), 0);
    backup_write_all(&f->node, &f->seal, &other);
    size_t head = BACKUP_PREAMBLE + 16 + get_u32(buf_str(&other).p + BACKUP_PREAMBLE + 4) + 4;
    memcpy(f->bytes.data + f->bytes.head, buf_str(&other).p, head);
    assert_int_equal(read_it(f, buf_str(&f->bytes), PASSPHRASE), -E_CORRUPT);
    assert_non_null(strstr(f->err.text, "cannot be decrypted"));
}

static void memory_that_runs_out_is_an_error(void **state)
{
    struct fixture *f = *state;
    backup_seal_make(&f->seal, STR("pem"), &f->sealed_keys);
    backup_write_all(&f->node, &f->seal, &f->bytes);
    for (uint64_t n = 1;; n++) {
        mem_fail_nth(n);
        int rc = read_it(f, buf_str(&f->bytes), PASSPHRASE);
        mem_fail_nth(0);
        if (rc == 0 && str_is(buf_str(&f->lines), "a=2@2/4/2\nb=@3/3/1\n"))
            break;
        assert_true(rc == -E_NOMEM || f->lines.failed || f->keys.failed);
        f->lines.failed = f->keys.failed = false;
        assert_true(n < 1000);
    }
}

/* Who writes it is told, and begins anew; what was written so far is no backup. */
static void memory_that_runs_out_ends_the_writing(void **state)
{
    struct fixture *f = *state;
    int rc = -E_NOMEM;
    backup_seal_make(&f->seal, STR("pem"), &f->sealed_keys);
    for (uint64_t n = 1; rc; n++) {
        struct backup_options o = {.seal = &f->seal, .compress = true};
        struct backup_writer w = {0};
        buf_clear(&f->bytes);
        f->bytes.failed = false;
        assert_int_equal(store_snapshot_take(f->node.store, &o.snapshot), 0);
        mem_fail_nth(n);
        rc = backup_writer_init(&w, &o);
        for (int more = 1; !rc && more;)
            rc = (more = backup_writer_next(&w, &f->bytes)) < 0 ? more : 0;
        mem_fail_nth(0);
        backup_writer_done(&w);
        store_snapshot_release(o.snapshot);
        assert_true((rc == 0 || rc == -E_NOMEM) && n < 100);
        assert_int_equal(read_it(f, buf_str(&f->bytes), PASSPHRASE) == 0, rc == 0);
    }
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(what_was_written_is_read),
        T(a_sealed_one_wants_its_passphrase),
        T(what_an_editor_adds_to_a_passphrase_does_not_count),
        T(it_is_of_one_moment),
        T(every_changed_bit_is_found),
        T(one_that_is_cut_off_anywhere_is_refused),
        T(it_is_compressed_before_it_is_encrypted),
        T(a_frame_is_bounded_by_what_it_states),
        T(its_writer_verifies_it_without_the_passphrase),
        T(what_a_newer_program_added_is_skipped_if_it_says_so),
        T(values_sealed_for_one_header_open_under_no_other),
        T(memory_that_runs_out_is_an_error),
        T(memory_that_runs_out_ends_the_writing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

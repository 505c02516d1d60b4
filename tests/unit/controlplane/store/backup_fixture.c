/* See backup_fixture.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "backup_fixture.h"

static int bytes_read(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    struct backup_bytes *b = ctx;
    size_t left = at < b->bytes.n ? b->bytes.n - at : 0;
    *ret_n = left < n ? left : n;
    memcpy(p, b->bytes.p + (*ret_n ? at : 0), *ret_n);
    return 0;
}

void backup_source_init(struct backup_bytes *b, struct str bytes)
{
    b->bytes = bytes;
    b->source = (struct backup_source){bytes_read, b, "test"};
}

void backup_write_all(struct sim_node *n, const struct backup_seal *seal, struct buf *out)
{
    struct backup_options o = {
        .time_s = 1700000000, .cluster = STR("some-cluster"), .program = STR("keelson test"), .seal = seal,
        .origin = {"an-id", "daily", 1699999990}};
    struct backup_writer w;
    int rc;
    assert_int_equal(store_snapshot_take(n->store, &o.snapshot), 0);
    assert_int_equal(backup_writer_init(&w, &o), 0);
    store_snapshot_release(o.snapshot);
    while ((rc = backup_writer_next(&w, out)) > 0)
        ;
    assert_int_equal(rc, 0);
    backup_writer_done(&w);
}

void backup_seal_make(struct backup_seal *seal, struct str pem, struct buf *keys_out)
{
    uint8_t salt[BACKUP_SALT] = "any salt here", master[SHA256_BYTES];
    assert_int_equal(crypto_pbkdf2(STR("a passphrase"), str_make(salt, sizeof salt), 2, master), 0);
    assert_int_equal(backup_seal_new(master, salt, 2, seal), 0);
    if (pem.n) {
        assert_int_equal(backup_keys_seal(master, seal, pem, keys_out), 0);
        seal->keys = buf_str(keys_out);
    }
}

struct lines {
    struct buf *values, *keys;
};

static void put_line(struct buf *b, const struct store_value *v)
{
    buf_append_str(b, store_value_key(v));
    buf_putc(b, '=');
    buf_append_str(b, store_value_bytes(v));
    buf_printf(b, "@%lld/%lld/%lld\n", (long long)v->create_revision, (long long)v->mod_revision,
               (long long)v->version);
}

static int line_value(void *ctx, struct store_value *v, struct err *err)
{
    (void)err;
    struct lines *l = ctx;
    put_line(l->values, v);
    return 0;
}

static int line_keys(void *ctx, struct str pem, struct err *err)
{
    (void)err;
    struct lines *l = ctx;
    if (l->keys)
        buf_append_str(l->keys, pem);
    return 0;
}

int backup_read_lines(struct str bytes, struct str passphrase, struct buf *ret_lines, struct buf *ret_keys,
                      struct backup_info *ret_info, struct err *err)
{
    struct backup_bytes b;
    struct lines l = {ret_lines, ret_keys};
    struct backup_visitor v = {.value = line_value, .keys = line_keys, .ctx = &l};
    backup_source_init(&b, bytes);
    return backup_read(&b.source, passphrase, &v, ret_info, err);
}

static bool store_line(void *ctx, struct store_value *v)
{
    put_line(ctx, v);
    return true;
}

void backup_store_lines(struct store *s, struct buf *out)
{
    struct store_snapshot *snap;
    assert_int_equal(store_snapshot_take(s, &snap), 0);
    store_snapshot_range(snap, STR(""), STR(""), store_line, out);
    store_snapshot_release(snap);
}

/* Redaction, and the bounds of a support bundle. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/logs/bundle.h"
#include "kube/logs/redact.h"
#include "lib/codec/archive/decompress.h"
#include "lib/codec/archive/tar.h"

static void credentials_are_removed_and_other_text_stays(void **state)
{
    static const char *const cases[][2] = {
        {"token abcdef.0123456789abcdef.", "token abcdef." REDACTED "."},
        {"sent eyJhbGciOi.eyJzdWIi.c2ln, refused", "sent " REDACTED ", refused"},
        {"via http://u:p@ss@proxy:3128/a@b", "via http://" REDACTED "@proxy:3128/a@b"},
        {"Authorization: bearer 0123456789abcdef x", "Authorization: bearer " REDACTED " x"},
        {"Basic dXNlcjpwYXNzd29yZA==", "Basic " REDACTED},
        {"user=a,password=b c", "user=a,password=" REDACTED " c"},
        {"AWS_SECRET_ACCESS_KEY=\"a b\" c", "AWS_SECRET_ACCESS_KEY=\"" REDACTED "\" c"},
        {"?sig=1&token=b&c", "?sig=1&token=" REDACTED "&c"},
        {"-----BEGIN EC PRIVATE KEY----- MHcC AQEE\nnext",
         "-----BEGIN EC PRIVATE KEY-----" REDACTED "\nnext"},
        {"https://host/a@b kernel.0123456789abcdef0 Basic disk key= token=", NULL},
        {"", NULL},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CLEANUP_BUF struct buf out;
        buf_init(&out, 1024);
        redact_append(&out, str_of(cases[i][0]));
        assert_string_equal(buf_cstr(&out), cases[i][1] ? cases[i][1] : cases[i][0]);
    }
}

struct unpacked {
    struct tar *tar;
    size_t total_bytes, files;
    struct buf last;
};

static int on_entry(void *ctx, const struct tar_entry *e, struct err *err)
{
    struct unpacked *u = ctx;
    (void)err;
    assert_true(e->size_bytes <= BUNDLE_FILE_MAX_BYTES);
    buf_clear(&u->last);
    u->files++;
    return 0;
}

static int on_data(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    (void)offset;
    (void)err;
    buf_append_str(&((struct unpacked *)ctx)->last, bytes);
    return 0;
}

static int on_end(void *ctx, struct err *err)
{
    struct unpacked *u = ctx;
    (void)err;
    assert_true(str_find(buf_str(&u->last), STR("hunter2")) < 0);
    return 0;
}

static int on_plain(void *ctx, struct str bytes, struct err *err)
{
    struct unpacked *u = ctx;
    u->total_bytes += bytes.n;
    return tar_feed(u->tar, bytes, err);
}

static void a_bundle_stays_within_its_limit_and_says_what_it_cut(void **state)
{
    static const struct tar_sink sink = {on_entry, on_data, on_end};
    CLEANUP_BUF struct buf text;
    struct unpacked u = {0};
    struct decompress *d;
    struct bundle b;
    (void)state;
    buf_init(&text, (size_t)2 * BUNDLE_FILE_MAX_BYTES);
    buf_init(&u.last, BUNDLE_MAX_BYTES);
    while (buf_len(&text) < BUNDLE_FILE_MAX_BYTES)
        buf_puts(&text, "password=hunter2hunter2hunter2hunter2hunter2hunter2hunter2hunter2 ");
    bundle_init(&b, 1);
    bundle_add(&b, "secrets", buf_str(&text));
    memset(text.data, ' ', buf_len(&text));
    for (int i = 0; i < 9; i++)
        bundle_add(&b, "large", buf_str(&text));
    assert_int_equal(bundle_finish(&b, NULL), 0);
    assert_int_equal(tar_new(&sink, &u, &u.tar), 0);
    assert_int_equal(decompress_new(UINT64_MAX, on_plain, &u, &d), 0);
    assert_int_equal(decompress_feed(d, buf_str(&b.archive), NULL), 0);
    assert_int_equal(decompress_finish(d, NULL), 0);
    assert_int_equal(tar_finish(u.tar, NULL), 0);
    assert_in_range(u.total_bytes, BUNDLE_MAX_BYTES - BUNDLE_FILE_MAX_BYTES, BUNDLE_MAX_BYTES);
    assert_non_null(strstr(buf_cstr(&u.last), "large: too large: only its end is included\n"));
    assert_non_null(strstr(buf_cstr(&u.last), "large: omitted: the bundle is full\n"));
    decompress_free(d);
    tar_free(u.tar);
    buf_done(&u.last);
    bundle_done(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(credentials_are_removed_and_other_text_stays),
        cmocka_unit_test(a_bundle_stays_within_its_limit_and_says_what_it_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

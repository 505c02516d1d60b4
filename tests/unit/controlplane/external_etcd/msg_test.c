/* etcd's messages as a client writes and reads them, against bytes that etcd's own client makes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/external_etcd/msg.h"

static void expect_bytes(struct buf *out, const char *hex)
{
    char text[1024];
    assert_false(out->failed);
    assert_true(buf_len(out) * 2 < sizeof text);
    hex_encode(text, buf_str(out).p, buf_len(out));
    text[buf_len(out) * 2] = 0;
    assert_string_equal(text, hex);
    buf_clear(out);
}

static void requests_are_as_etcd_reads_them(void **state)
{
    struct buf out CLEANUP_BUF;
    (void)state;
    buf_init(&out, 1024);
    struct mirror_wanted w = {.key = STR("/k/"), .end = STR("/k0"), .revision = 300, .limit = 5};
    mirror_put_wanted(&out, &w);
    expect_bytes(&out, "0a032f6b2f" "12032f6b30" "1805" "20ac02");
    mirror_put_watch(&out, &w); /* create_request: key, range_end, start_revision, progress_notify, fragment */
    expect_bytes(&out, "0a11" "0a032f6b2f" "12032f6b30" "18ac02" "2001" "4001");
    mirror_put_progress(&out);
    expect_bytes(&out, "1a00");
    mirror_put_test(&out, TEST_MOD_IS, STR("a"), STR(""), 0); /* the number is there although it is 0 */
    expect_bytes(&out, "0a07" "1002" "1a0161" "3000");
    mirror_put_test(&out, TEST_EXISTS, STR("a"), STR(""), 7);
    expect_bytes(&out, "0a09" "0801" "1001" "1a0161" "2800");
    mirror_put_test(&out, TEST_MOD_BELOW, STR("a"), STR("b"), 9);
    expect_bytes(&out, "0a0d" "0802" "1002" "1a0161" "3009" "82040162");
    mirror_put_put(&out, STR("a"), STR("v"), 3);
    expect_bytes(&out, "120a" "1208" "0a0161" "120176" "1803");
    mirror_put_delete(&out, STR("a"), STR("b"));
    expect_bytes(&out, "1208" "1a06" "0a0161" "120162");
}

static size_t unhex(const char *hex, char *to)
{
    size_t n = strlen(hex) / 2;
    assert_int_equal(hex_decode(to, n, str_of(hex)), 0);
    return n;
}

static void answers_are_read(void **state)
{
    /* header {cluster 5, revision 9}, kv {key "a", create 2, mod 3, version 2, value "v"}, more, count 4 */
    static const char range[] = "0a04" "08051809" "120c" "0a0161" "1002" "1803" "2002" "2a0176" "1801" "2004";
    /* header, created no, events: put a, delete b at 8 */
    static const char watch[] = "0a04" "08051809" "5a0e" "120c" "0a0161" "1002" "1803" "2002" "2a0176"
                                "5a09" "0801" "1205" "0a0162" "1808";
    char bytes[256];
    struct mirror_answer a;
    struct mirror_kv kv;
    (void)state;
    assert_int_equal(mirror_read(str_make(bytes, unhex(range, bytes)), &a), 0);
    assert_int_equal(a.cluster, 5);
    assert_int_equal(a.revision, 9);
    assert_int_equal(a.numbers[RANGE_MORE], 1);
    assert_int_equal(mirror_next_kv(&a, &kv), 1);
    assert_true(str_is(kv.key, "a") && str_is(kv.value, "v"));
    assert_int_equal(kv.create_revision, 2);
    assert_int_equal(kv.mod_revision, 3);
    assert_int_equal(kv.version, 2);
    assert_int_equal(mirror_next_kv(&a, &kv), 0);
    assert_int_equal(mirror_read(str_make(bytes, unhex(watch, bytes)), &a), 0);
    assert_int_equal(mirror_next_event(&a, &kv), 1);
    assert_false(kv.is_deleted);
    assert_int_equal(mirror_next_event(&a, &kv), 1);
    assert_true(kv.is_deleted && str_is(kv.key, "b"));
    assert_int_equal(kv.mod_revision, 8);
    assert_int_equal(mirror_next_event(&a, &kv), 0);
}

static void changes_of_a_transaction_are_counted(void **state)
{
    /* header, succeeded, responses: a put, a delete of 3 keys, a delete of none */
    static const char txn[] = "0a021809" "1001" "1a021200" "1a041a021003" "1a021a00";
    char bytes[64];
    struct mirror_answer a;
    uint64_t count;
    (void)state;
    assert_int_equal(mirror_read(str_make(bytes, unhex(txn, bytes)), &a), 0);
    assert_int_equal(a.numbers[TXN_SUCCEEDED], 1);
    assert_int_equal(mirror_changes(&a, &count), 0);
    assert_int_equal(count, 4);
}

static void what_cannot_be_is_refused(void **state)
{
    static const char *const bad[] = {
        "1205" "1002180320",          /* cut */
        "1206" "100218032002",        /* no key */
        "1209" "0a0161100418032002",  /* made after it was changed */
        "1203" "0a0161",              /* no revisions */
    };
    char bytes[64];
    struct mirror_answer a;
    struct mirror_kv kv;
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        int rc = mirror_read(str_make(bytes, unhex(bad[i], bytes)), &a);
        assert_int_equal(rc ? rc : mirror_next_kv(&a, &kv), -E_SYNTAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_are_as_etcd_reads_them),
        cmocka_unit_test(answers_are_read),
        cmocka_unit_test(changes_of_a_transaction_are_counted),
        cmocka_unit_test(what_cannot_be_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

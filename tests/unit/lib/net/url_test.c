/* Request targets are decoded by upstream's rules. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/net/url.h"

enum { ARENA_BYTES = 1 << 20 };

static void a_query_gives_first_values_and_drops_invalid_pairs(void **state)
{
    CLEANUP_ARENA struct arena a = {0};
    const struct str text = STR("s=a%3Db%2Cc=d&&x&plus=a+b&bad=%zz&semi=a;b&s=second&last=%00");
    struct url_query q;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    assert_int_equal(url_query_parse(&a, text, &q, NULL), 0);
    assert_true(q.dropped);
    assert_int_equal(q.count, 5);
    assert_string_equal(url_query_get(&q, "s").p, "a=b,c=d");
    assert_string_equal(url_query_get(&q, "plus").p, "a b");
    assert_string_equal(url_query_get(&q, "x").p, "");
    assert_null(url_query_get(&q, "bad").p);
    assert_null(url_query_get(&q, "semi").p);
    assert_int_equal(url_query_find(&a, text, "last").n, 1);
}

static void booleans_and_integers_convert_as_upstream(void **state)
{
    static const struct {
        const char *text;
        bool flag;
        int rc;
        int64_t value;
    } cases[] = {{"", false, 0, 7},
                 {"v", true, -E_BAD_REQUEST, 7},
                 {"v=True", true, -E_BAD_REQUEST, 7},
                 {"v=no", true, -E_BAD_REQUEST, 7},
                 {"v=FaLsE", false, -E_BAD_REQUEST, 7},
                 {"v=0&v=1", false, 1, 0},
                 {"v=00", true, 1, 0},
                 {"v=%2B5", true, 1, 5},
                 {"v=-5", true, 1, -5},
                 {"v=%2B-5", true, -E_BAD_REQUEST, 7},
                 {"v=9223372036854775808", true, -E_BAD_REQUEST, 7}};
    CLEANUP_ARENA struct arena a = {0};
    (void)state;
    arena_init(&a, ARENA_BYTES);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct url_query q;
        int64_t value = 7;
        assert_int_equal(url_query_parse(&a, str_of(cases[i].text), &q, NULL), 0);
        if (url_query_flag(&q, "v") != cases[i].flag ||
            url_query_int(&q, "v", &value, NULL) != cases[i].rc || value != cases[i].value)
            fail_msg("%s", cases[i].text);
    }
}

static void paths_are_decoded_before_they_are_resolved(void **state)
{
    static const char *const cases[][2] = {
        {"", "/"},          {"/a//b/", "/a/b/"},     {"/a/./b/..", "/a"},
        {"/../../a", "/a"}, {"/a%2F%2e%2E/b", "/b"}, {"/%252e+", "/%2e+"}};
    static const char *const no_segments[] = {"..", ".", "%2e%2e", "a%2fb", "a%0", "%zz", "a%00b"};
    CLEANUP_ARENA struct arena a = {0};
    struct str path;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(url_path_decode(&a, str_of(cases[i][0]), &path, NULL), 0);
        assert_string_equal(path.p, cases[i][1]);
    }
    assert_int_equal(url_path_decode(&a, STR("/a%00"), &path, NULL), -E_BAD_REQUEST);
    for (size_t i = 0; i < sizeof no_segments / sizeof no_segments[0]; i++)
        assert_null(url_decode_segment(&a, str_of(no_segments[i])).p);
    assert_string_equal(url_decode_segment(&a, STR("system%3Anode")).p, "system:node");
}

static void encoding_escapes_what_would_be_read_differently(void **state)
{
    CLEANUP_BUF struct buf target = {0};
    (void)state;
    buf_init(&target, ARENA_BYTES);
    url_path_encode(&target, STR("/a b/?%:"));
    url_query_append(&target, "x", STR("a;b&/ä~"));
    url_query_append(&target, "y", STR(""));
    assert_string_equal(buf_cstr(&target), "/a%20b/%3F%25:?x=a%3Bb%26%2F%C3%A4~&y=");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_query_gives_first_values_and_drops_invalid_pairs),
        cmocka_unit_test(booleans_and_integers_convert_as_upstream),
        cmocka_unit_test(paths_are_decoded_before_they_are_resolved),
        cmocka_unit_test(encoding_escapes_what_would_be_read_differently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The HTTP client's parsers: proxy URLs, NO_PROXY, Retry-After and Location. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/net/http/http_proxy.h"
#include "lib/net/http/retry_after.h"

static void proxy_urls_are_read(void **state)
{
    static const char *const bad[] = {"socks5://u:secret@p", "http://u:secret@p:x", "u:secret@",
                                      "u:secret", "http://u:secret@p q"};
    struct http_proxy p;
    struct err err;
    (void)state;
    assert_int_equal(http_proxy_parse(STR("proxy.test:3128"), &p, NULL), 0);
    assert_true(!p.https && p.port == 3128 && !p.authorization[0]);
    assert_int_equal(http_proxy_parse(STR("HTTPS://me:p%3Aa@s/s@[fd00::1]/"), &p, NULL), 0);
    assert_true(p.https && p.port == 443);
    assert_string_equal(p.host, "fd00::1");
    assert_string_equal(p.authorization, "Basic bWU6cDphQHMvcw=="); /* me:p:a@s/s */
    assert_int_equal(http_proxy_parse(STR("me@p"), &p, NULL), 0);
    assert_string_equal(p.authorization, "Basic bWU6");
    assert_int_equal(http_proxy_parse(STR("\uFEFFhttp://\uFEFFme:\uFEFFsecret@p"), &p, NULL), 0);
    assert_string_equal(p.authorization, "Basic bWU6c2VjcmV0");
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(http_proxy_parse(str_of(bad[i]), &p, &err), -E_SYNTAX);
        assert_null(strstr(err.text, "secret"));
    }
}

static void no_proxy_matches_as_in_go(void **state)
{
    static const struct {
        const char *list, *url;
        bool bypassed;
    } cases[] = {
        {"", "http://localhost:5000", true},
        {"", "http://127.8.0.1", true},
        {"", "http://[::1]", true},
        {"", "http://10.0.0.1", false},
        {" , :80,", "http://a.test", false},
        {"x, *", "http://10.0.0.1", true},
        {"a.test", "https://A.test", true},
        {"A.TEST", "https://b.a.test", true},
        {"a.test", "https://a.test.", true},
        {"a.test", "https://ba.test", false},
        {".a.test", "https://a.test", false},
        {".a.test", "https://b.a.test", true},
        {"*.a.test", "https://a.test", false},
        {"*.a.test", "https://c.b.a.test", true},
        {"*a.test", "https://ba.test", false},
        {"a.test:443", "https://b.a.test", true},
        {"a.test:443", "http://a.test", false},
        {"10.0.0.0/8", "http://10.1.2.3:81", true},
        {"10.0.0.0/8", "http://[::ffff:10.1.2.3]", true},
        {"10.0.0.0/8", "http://11.1.2.3", false},
        {"10.0.0.0/8", "http://[a00::1]", false},
        {"10.0.0.1:81", "http://10.0.0.1:81", true},
        {"10.0.0.1:81", "http://10.0.0.1", false},
        {"0.1", "http://10.0.0.1", false},
        {"fd00::/8", "http://[fd12::1]", true},
        {"fd00:0::1", "http://[fd00::1]", true},
        {"[fd00::1]:80", "http://[fd00::1]", true},
        {"[fd00::1]:80", "https://[fd00::1]", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct http_url url;
        assert_int_equal(http_url_parse(str_of(cases[i].url), &url, NULL), 0);
        if (http_proxy_bypassed(str_of(cases[i].list), &url) != cases[i].bypassed)
            fail_msg("NO_PROXY=%s and %s", cases[i].list, cases[i].url);
    }
}

static void retry_after_is_seconds_or_a_date(void **state)
{
    static const char *const dates[] = {"Sun, 06 Nov 1994 08:49:37 GMT",
                                        "Sunday, 06-Nov-94 08:49:37 GMT",
                                        "Sun Nov  6 08:49:37 1994"};
    static const char *const bad[] = {"", "-1", "1.5", "soon", "Sun, 06 Nov 1994 08:49:37 GMT x"};
    const int64_t then_s = 784111777;
    (void)state;
    assert_int_equal(retry_after_ms(STR("0"), STR(""), 0), 0);
    assert_int_equal(retry_after_ms(STR("120"), STR(""), 0), 120000);
    assert_true(retry_after_ms(STR("99999999999999999999999"), STR(""), 0) > INT32_MAX);
    for (size_t i = 0; i < sizeof dates / sizeof dates[0]; i++) {
        const struct str date = str_of(dates[i]);
        assert_int_equal(retry_after_ms(date, STR(""), then_s - 5), 5000);
        assert_int_equal(retry_after_ms(date, STR("x"), then_s + 5), 0);
        assert_int_equal(retry_after_ms(date, STR("Sun, 06 Nov 1994 08:49:30 GMT"), 0), 7000);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert_int_equal(retry_after_ms(str_of(bad[i]), STR(""), 0), -1);
}

static void locations_resolve_as_in_rfc_3986(void **state)
{
    static const char *const cases[][2] = {
        {"g", "/b/c/g"},
        {"./g/", "/b/c/g/"},
        {"/g", "/g"},
        {"?y", "/b/c/d?y"},
        {"#s", "/b/c/d?q/r"},
        {"", "/b/c/d?q/r"},
        {".", "/b/c/"},
        {"..", "/b/"},
        {"../g?x/../y", "/b/g?x/../y"},
        {"../../../g", "/g"},
        {"g/../h", "/b/c/h"},
        {"..g", "/b/c/..g"},
        {"/x//y/sha256:1", "/x//y/sha256:1"},
        {"/a b", "/a%20b"},
        {"HTTP://A/x/./y", "/x/y"},
    };
    struct http_url base, url;
    struct err err;
    (void)state;
    assert_int_equal(http_url_parse(STR("http://a/b/c/d?q/r"), &base, NULL), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(http_url_resolve(&base, str_of(cases[i][0]), &url, NULL), 0);
        assert_true(http_url_same_origin(&base, &url));
        assert_string_equal(url.target, cases[i][1]);
    }
    assert_int_equal(http_url_resolve(&base, STR("ftp://u:secret@h/?secret"), &url, &err),
                     -E_SYNTAX);
    assert_null(strstr(err.text, "secret"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(proxy_urls_are_read),
        cmocka_unit_test(no_proxy_matches_as_in_go),
        cmocka_unit_test(retry_after_is_seconds_or_a_date),
        cmocka_unit_test(locations_resolve_as_in_rfc_3986),
    };
    return cmocka_run_group_tests_name("url_rules", tests, NULL, NULL);
}

/* Versions, their order and the skew policy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/release/manifest.h"

static struct release_version parsed(const char *text)
{
    struct release_version v;
    assert_int_equal(release_version_parse(str_of(text), &v, NULL), 0);
    return v;
}

static void versions_are_ordered(void **state)
{
    static const char *const ascending[] = {"0.1.0",
                                            "0.2.0-1",
                                            "0.2.0-dev",
                                            "0.2.0-dev.9.gffff",
                                            "0.2.0-dev.10.g0000",
                                            "0.2.0-dev.10.g0000.dirty",
                                            "0.2.0-rc.1",
                                            "0.2.0-rc.a",
                                            "0.2.0-rc.ab",
                                            "0.2.0",
                                            "0.2.1-0.20270104220000",
                                            "0.2.1-dev.1",
                                            "0.2.9",
                                            "0.2.10",
                                            "0.10.0",
                                            "1.0.0"};
    enum { COUNT = sizeof ascending / sizeof ascending[0] };
    (void)state;
    for (int i = 0; i < COUNT; i++)
        for (int k = 0; k < COUNT; k++) {
            struct release_version a = parsed(ascending[i]), b = parsed(ascending[k]);
            int order = release_version_compare(&a, &b);
            assert_int_equal((order > 0) - (order < 0), (i > k) - (i < k));
        }
}

static void malformed_versions_are_refused(void **state)
{
    static const char *const texts[] = {
        "",
        "1",
        "1.2",
        "1.2.3.4",
        "v1.2.3",
        "1.02.3",
        "1.2.3-",
        "1.2.3-RC",
        "1.2.3+1",
        "1.2.3-a..b",
        "1.2.3-01",
        "1.2.3-a/b",
        "1.2.3 ",
        "-1.2.3",
        "1.2.99999999999",
        "1.2.3-aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"};
    struct release_version v;
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        assert_int_equal(release_version_parse(str_of(texts[i]), &v, NULL), -E_INVALID);
    assert_int_equal(release_version_parse(STR("1.2.3-a\0b"), &v, NULL), -E_INVALID);
}

static void this_build_has_a_version_after_the_last_release(void **state)
{
    struct release_version own = parsed(keelson_version), last = parsed("0.4.0");
    (void)state;
    assert_true(release_version_compare(&own, &last) > 0);
}

static void a_node_moves_by_one_minor_version(void **state)
{
    static const struct {
        const char *running, *version, *upgrades_from;
        bool allowed;
    } cases[] = {
        {"0.2.5", "0.2.0", "0.1.0", true},  {"0.2.0-dev.1", "0.3.9", "0.2.0", true},
        {"0.3.0", "0.2.0", "0.1.0", true},  {"0.2.9", "0.4.0", "0.1.0", false},
        {"0.4.0", "0.2.9", "0.1.0", false}, {"0.2.3", "0.3.0", "0.2.4", false},
        {"0.9.0", "1.0.0", "0.9.0", true},  {"0.8.0", "1.0.0", "0.9.0", false},
        {"0.9.0", "1.1.0", "0.9.0", false}, {"1.0.0", "0.9.0", "0.8.0", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct release_manifest m = {.architecture = ARCH_NAME, .reads_min = 2, .reads_max = 3};
        str_copy(m.version, sizeof m.version, str_of(cases[i].version));
        str_copy(m.upgrades_from, sizeof m.upgrades_from, str_of(cases[i].upgrades_from));
        for (int format = 1; format <= 4; format++)
            assert_int_equal(release_manifest_check(&m, cases[i].running, format, NULL) == 0,
                             cases[i].allowed && (format == 2 || format == 3));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(versions_are_ordered),
        cmocka_unit_test(malformed_versions_are_refused),
        cmocka_unit_test(this_build_has_a_version_after_the_last_release),
        cmocka_unit_test(a_node_moves_by_one_minor_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

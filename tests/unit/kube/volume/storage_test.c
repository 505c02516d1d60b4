/* Which volume serves which claim, row by row. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "kube/volume/storage.h"

static struct json *tree(struct arena *a, const char *text)
{
    struct json *o = NULL;
    struct err err = {0};
    if (json_parse(a, str_of(text), NULL, &o, &err) < 0)
        fail_msg("%s: %s", text, err.text);
    return o;
}

static struct json *volume(struct arena *a, const char *name, const char *size, const char *modes, const char *more)
{
    return tree(a, arena_printf(a,
                                "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"disk\":\"ssd\"}},\"spec\":{\"capacity\":{\"storage\":"
                                "\"%s\"},\"accessModes\":[%s]%s},\"status\":{\"phase\":\"Available\"}}",
                                name, size, modes, more));
}

static struct json *claim(struct arena *a, const char *size, const char *modes, const char *more)
{
    return tree(a, arena_printf(a,
                                "{\"metadata\":{\"name\":\"data\",\"namespace\":\"x\",\"uid\":\"u1\"},\"spec\":{\"resources\":{"
                                "\"requests\":{\"storage\":\"%s\"}},\"accessModes\":[%s]%s}}",
                                size, modes, more));
}

#define RWO "\"ReadWriteOnce\""
#define RWX "\"ReadWriteMany\""

static void a_volume_serves_when_it_has_all_that_is_asked(void **state)
{
    static const struct {
        const char *size, *modes, *more, *claim_more;
        bool serves;
    } rows[] = {
        {"1Gi", RWO, "", "", true},
        {"1023Mi", RWO, "", "", false},
        {"2Gi", RWO "," RWX, "", "", true},
        {"2Gi", RWX, "", "", false},
        {"1Gi", RWO, ",\"storageClassName\":\"fast\"", "", false},
        {"1Gi", RWO, ",\"storageClassName\":\"fast\"", ",\"storageClassName\":\"fast\"", true},
        {"1Gi", RWO, ",\"volumeMode\":\"Filesystem\"", "", true},
        {"1Gi", RWO, ",\"volumeMode\":\"Block\"", "", false},
        {"1Gi", RWO, ",\"claimRef\":{\"name\":\"data\",\"namespace\":\"x\"}", "", false},
        {"1Gi", RWO, "", ",\"selector\":{\"matchLabels\":{\"disk\":\"ssd\"}}", true},
        {"1Gi", RWO, "", ",\"selector\":{\"matchExpressions\":[{\"key\":\"disk\",\"operator\":\"NotIn\",\"values\":[\"ssd\"]}]}", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct arena a CLEANUP_ARENA;
        arena_init(&a, 1 << 20);
        if (storage_serves(volume(&a, "v", rows[i].size, rows[i].modes, rows[i].more),
                           claim(&a, "1Gi", RWO, rows[i].claim_more)) != rows[i].serves)
            fail_msg("row %zu: expected %d", i, rows[i].serves);
    }
}

static void the_one_that_can_least_beyond_what_was_asked_is_taken(void **state)
{
    struct arena a CLEANUP_ARENA;
    (void)state;
    arena_init(&a, 1 << 20);
    struct json *small = volume(&a, "b", "1Gi", RWO, ""), *big = volume(&a, "a", "5Gi", RWO, ""),
                *shared = volume(&a, "c", "1Gi", RWO "," RWX, ""), *twin = volume(&a, "a", "1Gi", RWO, "");
    assert_ptr_equal(storage_better(small, big), small);
    assert_ptr_equal(storage_better(shared, big), big);
    assert_ptr_equal(storage_better(small, twin), twin);
    assert_ptr_equal(storage_better(NULL, big), big);
}

static void a_reservation_is_for_one_claim_and_not_for_its_successor(void **state)
{
    struct arena a CLEANUP_ARENA;
    (void)state;
    arena_init(&a, 1 << 20);
    struct json *c = claim(&a, "1Gi", RWO, "");
    assert_true(storage_reserved_for(volume(&a, "v", "1Gi", RWO, ",\"claimRef\":{\"name\":\"data\",\"namespace\":\"x\"}"), c));
    assert_false(storage_reserved_for(
        volume(&a, "v", "1Gi", RWO, ",\"claimRef\":{\"name\":\"data\",\"namespace\":\"x\",\"uid\":\"u0\"}"), c));
    assert_false(storage_reserved_for(volume(&a, "v", "1Gi", RWO, ""), c));
}

static void node_affinity_says_who_reaches_a_volume(void **state)
{
    struct arena a CLEANUP_ARENA;
    (void)state;
    arena_init(&a, 1 << 20);
    struct json *v = volume(&a, "v", "1Gi", RWO,
                            ",\"nodeAffinity\":{\"required\":{\"nodeSelectorTerms\":[{\"matchExpressions\":[{\"key\":\"host\","
                            "\"operator\":\"In\",\"values\":[\"n1\"]}]},{\"matchFields\":[{\"key\":\"metadata.name\",\"operator\":"
                            "\"In\",\"values\":[\"n2\"]}]}]}}");
    assert_true(storage_reaches(v, "any", tree(&a, "{\"host\":\"n1\"}")));
    assert_true(storage_reaches(v, "n2", NULL));
    assert_false(storage_reaches(v, "n3", tree(&a, "{\"host\":\"n3\"}")));
    assert_true(storage_reaches(volume(&a, "v", "1Gi", RWO, ""), "n3", NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_volume_serves_when_it_has_all_that_is_asked),
        cmocka_unit_test(the_one_that_can_least_beyond_what_was_asked_is_taken),
        cmocka_unit_test(a_reservation_is_for_one_claim_and_not_for_its_successor),
        cmocka_unit_test(node_affinity_says_who_reaches_a_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

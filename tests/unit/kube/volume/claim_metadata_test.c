/* Which labels and annotations an undeleted claim gets back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/volume/claim_metadata.h"
#include "lib/base/limits.h"
#include "lib/port/deleted_volume_metadata.h"

static struct json *parse(struct arena *a, struct str text)
{
    struct json *tree;
    assert_int_equal(json_parse(a, text, NULL, &tree, NULL), 0);
    return tree;
}

static void the_old_binding_and_bad_values_are_left_out(void **state)
{
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *claim = parse(
        &a, STR("{\"metadata\":{\"annotations\":{\"pv.kubernetes.io/bind-completed\":\"yes\","
                "\"volume.kubernetes.io/selected-node\":\"n\",\"machine.keelson.dev/copy-mode\":"
                "\"fast\",\"machine.keelson.dev/awaits-restore\":\"true\"}}}"));
    assert_int_equal(storage_claim_metadata(&a, claim).n, 0);
    json_set_path(&a, claim, "metadata.labels.app", json_new_cstr(&a, "db"));
    json_set_path(&a, claim, "metadata.annotations.note", json_new_cstr(&a, "a\"b"));
    assert_string_equal(
        storage_claim_metadata(&a, claim).p,
        "{\"labels\":{\"app\":\"db\"},\"annotations\":{\"note\":\"a\\\"b\"},\"omitted\":0}");
}

static void long_values_give_way_to_short_ones_and_are_counted(void **state)
{
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *claim = parse(&a, STR("{\"metadata\":{\"annotations\":{}}}"));
    struct json *annotations = json_path(claim, "metadata.annotations");
    for (int i = 0; i < 200; i++)
        json_set_cstr(&a, annotations, arena_printf(&a, "a%d", i),
                      arena_printf(&a, "%*d", i < 100 ? 1000 : 100, i));
    const struct str text = storage_claim_metadata(&a, claim);
    const struct json *kept = parse(&a, text);
    assert_in_range(text.n, 1, DELETED_VOLUME_METADATA_MAX_BYTES);
    assert_non_null(json_path(kept, "annotations.a199"));
    assert_int_equal(json_count(json_get(kept, "annotations")), 105);
    assert_int_equal(json_path_i64(kept, "omitted", 0), 95);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_old_binding_and_bad_values_are_left_out),
        cmocka_unit_test(long_values_give_way_to_short_ones_and_are_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

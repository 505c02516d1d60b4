/* Objects as caches keep them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/object.h"

static void objects_are_kept_without_their_managers(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct json *j;
    struct object *o;
    (void)state;
    arena_init(&a, 1 << 20);
    const char *text =
        "{\"kind\":\"A\",\"metadata\":{\"name\":\"x\",\"managedFields\":[{\"manager\":\"m\"}],"
        "\"uid\":\"u\"},\"managedFields\":1,\"spec\":{\"metadata\":{\"managedFields\":2}}}";
    assert_int_equal(json_parse(&a, str_of(text), NULL, &j, NULL), 0);
    assert_int_equal(object_new(j, &o), 0);
    assert_string_equal(o->json.p,
                        "{\"kind\":\"A\",\"metadata\":{\"name\":\"x\",\"uid\":\"u\"},"
                        "\"managedFields\":1,\"spec\":{\"metadata\":{\"managedFields\":2}}}");
    object_unref(o);
}

static int loans;

static void *lend(void *text, const char *collection, struct str namespace, struct str name, struct str *ret_text)
{
    (void)collection, (void)namespace, (void)name;
    *ret_text = str_of(text);
    loans++;
    return text;
}

static void give_back(void *loan)
{
    (void)loan;
    loans--;
}

static void only_the_very_same_text_is_borrowed(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct json *j;
    struct object *o;
    (void)state;
    arena_init(&a, 1 << 20);
    const char *listed = arena_printf(&a, "{\"metadata\":{\"name\":\"x\"},\"spec\":\"%0500d\",\"kind\":\"A\"}", 1);
    assert_int_equal(json_parse(&a, str_of(listed), NULL, &j, NULL), 0);
    for (int stored = 0; stored < 2; stored++) {
        struct object_lender lender = {lend, give_back, arena_printf(&a, "{\"metadata\":{},\"spec\":\"%0500d\"}", stored)};
        assert_int_equal(object_borrow(j, &lender, "/api/v1/as", &o), 0);
        assert_int_equal(loans, stored);
        assert_int_equal(o->json.n < 100, stored);
        assert_true(json_equal(object_json(o, &a), j) && object_mentions(o, STR("01")));
        object_unref(o);
        assert_int_equal(loans, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_the_very_same_text_is_borrowed),
        cmocka_unit_test(objects_are_kept_without_their_managers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

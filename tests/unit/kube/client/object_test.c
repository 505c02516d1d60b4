/* Objects as caches keep them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/client/client.h"
#include "kube/client/object.h"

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

static int references;

static void ref(void *holder)
{
    (void)holder;
    references++;
}

static void unref(void *holder)
{
    (void)holder;
    references--;
}

static struct str text_of(void *holder, struct arena *a)
{
    return arena_str(a, str_of(holder));
}

static const struct client_holder_ops holder_ops = {ref, unref, text_of};

static void stored_text_is_borrowed_wherever_its_managers_are(void **state)
{
    static const struct {
        const char *metadata;
        bool borrowed;
    } cases[] = {{"\"name\":\"x\",\"uid\":\"u\"", true},
                 {"\"name\":\"x\",\"uid\":\"u\",\"managedFields\":[{}]", true},
                 {"\"name\":\"x\",\"managedFields\":[{}],\"uid\":\"u\"", true},
                 {"\"managedFields\":[{}],\"name\":\"x\",\"uid\":\"u\"", false},
                 {"\"name\":\"x\",\"uid\":\"u\",\"managedFields\":null", false}};
    (void)state;
    for (size_t i = 0; i < 2 * sizeof cases / sizeof cases[0]; i++) {
        struct arena a CLEANUP_ARENA, own CLEANUP_ARENA;
        struct json *wanted;
        const struct json *tree;
        struct object *o;
        arena_init(&a, 1 << 20);
        arena_init(&own, 1 << 20);
        const struct client_stored stored = {
            .kind = STR("A"), .api_version = STR("v1"), .revision = 7, .metadata_only = i % 2,
            .holder = arena_printf(&a, "{\"metadata\":{%s},\"spec\":{\"a\":1}}", cases[i / 2].metadata),
            .ops = &holder_ops};
        const char *text = arena_printf(&a, "{\"kind\":\"A\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"7\","
                                            "\"name\":\"x\",\"uid\":\"u\"}%s}", i % 2 ? "" : ",\"spec\":{\"a\":1}");
        assert_int_equal(json_parse(&a, str_of(text), NULL, &wanted, NULL), 0);
        assert_int_equal(object_of_stored(&own, &stored, &tree, &o), 0);
        assert_int_equal(references, cases[i / 2].borrowed);
        assert_true(json_equal(tree, wanted) && json_equal(object_json(o, &a), wanted));
        assert_true(o->resource_version == 7 && object_mentions(o, STR("\"uid\"")));
        object_unref(o);
        assert_int_equal(references, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(stored_text_is_borrowed_wherever_its_managers_are),
        cmocka_unit_test(objects_are_kept_without_their_managers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

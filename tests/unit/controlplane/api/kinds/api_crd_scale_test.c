/* Many CRDs and large custom resources: the memory that they hold, and the work of one turn. */
#include "../api_fixture.h"

#include "controlplane/api/crd/schema_cache.h"

#define CRDS    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
#define DEFAULT "/apis/example.com/v1/namespaces/default"
#define MERGE   "application/merge-patch+json"

enum { COUNT = 8, LARGE_BYTES = 600 * 1000, LONG_LIST = 100 };

size_t allocated_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes")
    __attribute__((weak));

/* In the format, ' stands for ". */
#define JSON(f, ...) with_quotes(arena_printf(&(f)->arena, __VA_ARGS__))

static const char *with_quotes(char *text)
{
    for (char *p = text; (p = strchr(p, '\''));)
        *p = '"';
    return text;
}

static void define(struct fixture *f, int index, int description_bytes)
{
    const char *body =
        JSON(f,
             "{'metadata':{'name':'k%ds.example.com'},'spec':{'group':'example.com','scope':'"
             "Namespaced',"
             "'names':{'plural':'k%ds','kind':'K%d'},'versions':[{'name':'v1','served':true,'"
             "storage':true,"
             "'schema':{'openAPIV3Schema':{'type':'object','description':'%*s','properties':{"
             "'description':{'type':'string','default':'kind %d'},"
             "'set':{'type':'array','x-kubernetes-list-type':'set','items':{'type':'number'}},"
             "'size':{'type':'integer','x-kubernetes-validations':[{'rule':'self == %d'}]}}}}}]}}",
             index, index, index, description_bytes, "text", index, index);
    expect(ask(f, "POST", CRDS, body), 201);
}

static void expect_schema_applies(struct fixture *f, int index)
{
    const char *path = JSON(f, DEFAULT "/k%ds?dryRun=All", index);
    expect(ask(f, "POST", path, JSON(f, "{'metadata':{'name':'a'},'size':-1}")), 422);
    const struct answer *a =
        ask(f, "POST", path, JSON(f, "{'metadata':{'name':'a'},'size':%d}", index));
    expect(a, 201);
    assert_string_equal(at(a, "description"), JSON(f, "kind %d", index));
}

/* Returns the most bytes that one turn sent. */
static size_t read_document(struct fixture *f, const char *path, const char *wanted)
{
    struct answer *a = begin(f, "GET", path, NULL);
    size_t max_bytes = buf_len(&a->body);
    for (int i = 0; i < 5000 && !a->ended; i++) {
        const size_t before = buf_len(&a->body);
        fixture_turn(f, 1);
        if (buf_len(&a->body) - before > max_bytes)
            max_bytes = buf_len(&a->body) - before;
    }
    assert_true(a->ended);
    expect(a, 200);
    assert_non_null(strstr(buf_cstr(&a->body), wanted));
    answer_free(a);
    return max_bytes;
}

static void unused_crds_are_read_in_steps_and_not_kept(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < COUNT; i++)
        define(f, i, LARGE_BYTES);
    crds_free(f->api); /* as after a start */
    assert_int_equal(crds_new(f->api), 0);
    const size_t before = allocated_bytes();
    struct answer *cancelled = begin(f, "GET", "/apis", NULL);
    fixture_turn(f, 1);
    assert_int_equal(cancelled->status, 0);
    answer_free(cancelled);
    read_document(f, "/apis/example.com/v1", "k7s");
    read_document(f, "/openapi/v3", "example.com/v1?hash=");
    assert_true(read_document(f, "/openapi/v3/apis/example.com/v1", "kind 7") < 3 * LARGE_BYTES);
    assert_true(read_document(f, "/openapi/v2", "com.example.v1.K7List") < 3 * LARGE_BYTES);
    answer_free(begin(f, "GET", "/openapi/v2", NULL));
    expect(ask(f, "GET", DEFAULT "/k0s", NULL), 200);
    fixture_turn(f, 2);
    assert_int_equal(crds_schemas(f->api)->size_bytes, 0);
    expect_schema_applies(f, 0);
    assert_in_range(crds_schemas(f->api)->size_bytes, 1, LARGE_BYTES / 10);
    assert_true(allocated_bytes() < before + COUNT * LARGE_BYTES / 4);
}

static void schemas_are_evicted_and_compiled_again(void **state)
{
    struct fixture *f = *state;
    struct schema_cache *cache = crds_schemas(f->api);
    for (int i = 0; i < COUNT; i++)
        define(f, i, 0);
    expect_schema_applies(f, 0);
    cache->max_bytes = 2 * cache->size_bytes;
    for (int i = 1; i < 2 * COUNT; i++) {
        expect_schema_applies(f, i % COUNT);
        assert_int_equal(cache->size_bytes, cache->max_bytes);
    }
    expect(ask(f, "PATCH", CRDS "/k7s.example.com", JSON(f, "{'metadata':{'labels':{'a':'b'}}}")),
           200);
    fixture_pass(f, 1000);
    assert_int_equal(cache->size_bytes, cache->max_bytes);
    for (int i = 0; i < SCHEMA_CACHE_IDLE_TICKS; i++)
        fixture_pass(f, 1000);
    assert_int_equal(cache->size_bytes, 0);
    cache->max_bytes = 1;
    expect_schema_applies(f, 7);
}

static void a_duplicate_in_a_long_set_is_found(void **state)
{
    struct fixture *f = *state;
    const char *numbers = "0";
    define(f, 0, 0);
    for (int i = 1; i < LONG_LIST; i++)
        numbers = JSON(f, "%s,%d", numbers, i);
    expect_message(ask(f, "POST", DEFAULT "/k0s",
                       JSON(f, "{'metadata':{'name':'a'},'set':[%s,7.5,7.0]}", numbers)),
                   422, "K0.example.com \"a\" is invalid: set[101]: Duplicate value: 7");
}

static void a_large_object_is_pruned_by_a_changed_schema(void **state)
{
    struct fixture *f = *state;
    define(f, 1, 0);
    expect(ask(f, "POST", DEFAULT "/k1s",
               JSON(f, "{'metadata':{'name':'a'},'size':1,'description':'%*s'}", LARGE_BYTES, "")),
           201);
    expect(ask_with(f, NULL, "PATCH", CRDS "/k1s.example.com", "application/json-patch+json", NULL,
                    JSON(f, "[{'op':'remove','path':'/spec/versions/0/schema/openAPIV3Schema/"
                            "properties/size'}]")),
           200);
    for (int i = 0; i < 2; i++) {
        const struct answer *a = ask(f, "GET", DEFAULT "/k1s/a", NULL);
        expect(a, 200);
        assert_null(json_get(a->json, "size"));
    }
}

/* Together they are more than one command of the store can mark. */
static void a_crd_with_large_finalized_objects_is_deleted(void **state)
{
    struct fixture *f = *state;
    define(f, 0, 0);
    define(f, 1, 0);
    for (int i = 0; i < COUNT; i++)
        expect(
            ask(f, "POST", DEFAULT "/k0s",
                JSON(f, "{'metadata':{'name':'o%d','finalizers':['a.test/b']},'description':'%*s'}",
                     i, LARGE_BYTES, "")),
            201);
    expect(ask(f, "DELETE", CRDS "/k0s.example.com", NULL), 200);
    fixture_pass(f, 6000);
    expect(ask(f, "DELETE", CRDS "/k1s.example.com", NULL), 200);
    for (int i = 0; i < COUNT; i++)
        fixture_pass(f, 1000);
    expect(ask(f, "GET", CRDS "/k1s.example.com", NULL), 404);
    for (int i = COUNT - 1; i >= 0; i--) {
        const struct answer *a = ask_with(f, NULL, "PATCH", JSON(f, DEFAULT "/k0s/o%d", i), MERGE,
                                          NULL, JSON(f, "{'metadata':{'finalizers':null}}"));
        assert_string_not_equal(at(a, "metadata.deletionTimestamp"), "");
    }
    fixture_pass(f, 1000);
    expect(ask(f, "GET", CRDS "/k0s.example.com", NULL), 404);
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(unused_crds_are_read_in_steps_and_not_kept),
        WITH(schemas_are_evicted_and_compiled_again),
        WITH(a_duplicate_in_a_long_set_is_found),
        WITH(a_large_object_is_pruned_by_a_changed_schema),
        WITH(a_crd_with_large_finalized_objects_is_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

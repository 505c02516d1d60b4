/*
 * Property: a random object of any kind decodes to the same object, with the same warnings, from
 * JSON and from protobuf. The JSON has only the fields that were set. The protobuf also has every
 * empty field that Go writes, as tests/golden/formats_test.c shows of the encoder.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/schema/protobuf/protobuf.h"
#include "kube/schema/protobuf/protobuf_int.h"
#include "lib/base/prng.h"

enum { SEEDS = 12, SCHEMA_DEPTH_MAX = 2, MEMORY_BYTES = 256 << 20 };

struct generator {
    struct arena *arena;
    struct prng prng;
    unsigned percent; /* of the scalar fields that are set */
    bool all_structs; /* otherwise as many as scalars */
    unsigned schema_depth;
};

static struct json *random_struct(struct generator *g, const struct schema_type *type);

static struct json *one_of(struct generator *g, const char *choices)
{
    struct json *list;
    assert_int_equal(json_parse(g->arena, str_of(choices), NULL, &list, NULL), 0);
    return json_clone(g->arena, json_at(list, (uint32_t)prng_below(&g->prng, json_count(list))));
}

static struct json *random_subschema(struct generator *g, enum protobuf_choice choice)
{
    struct json *schema = random_struct(g, schema_type_find(STR(PROTOBUF_SCHEMA_PROPS)));
    if (prng_below(&g->prng, 2))
        return schema;
    if (choice != CHOICE_SCHEMAS)
        return one_of(g, choice == CHOICE_BOOL ? "[true, false]" : "[[\"a\", \"\"]]");
    struct json *list = json_new(g->arena, JSON_ARRAY);
    json_append(g->arena, list, schema);
    return list;
}

static struct json *random_value(struct generator *g, const struct schema_field *f)
{
    static const char *const choices[] = {
        [SCHEMA_STRING] = "[\"\", \"a\", \"<\\u00e9>\"]",
        [SCHEMA_BYTES] = "[\"AA==\", \"/w8B\"]",
        [SCHEMA_INT32] = "[0, 1, -2147483648]",
        [SCHEMA_INT64] = "[0, -1, 9223372036854775807]",
        [SCHEMA_BOOL] = "[false, true]",
        [SCHEMA_DOUBLE] = "[0, -3, 0.5]",
        [SCHEMA_INT_OR_STRING] = "[0, -1, \"\", \"5%\"]",
        [SCHEMA_QUANTITY] = "[\"0\", \"0.5\", \"1Gi\"]",
        [SCHEMA_TIME] = "[null, \"1970-01-01T00:00:00Z\", \"2026-02-03T04:05:06Z\"]",
        [SCHEMA_MICRO_TIME] = "[null, \"2026-02-03T04:05:06.000007Z\"]",
        [SCHEMA_ANY] = "[null, 0, \"\", false, [], {\"id\": \"\"}]",
        [SCHEMA_OBJECT] = "[{}, {\"a\": null}]",
    };
    if (protobuf_choice_of(f) != CHOICE_NONE)
        return random_subschema(g, protobuf_choice_of(f));
    return f->shape == SCHEMA_STRUCT ? random_struct(g, schema_field_type(f))
                                     : one_of(g, choices[f->shape]);
}

static struct json *random_field(struct generator *g, const struct schema_field *f,
                                 enum schema_wrap wrap)
{
    if (wrap == SCHEMA_ONE)
        return random_value(g, f);
    struct json *all = json_new(g->arena, wrap == SCHEMA_ARRAY ? JSON_ARRAY : JSON_OBJECT);
    const bool single = f->shape == SCHEMA_STRUCT && g->all_structs;
    for (uint64_t n = single ? 1 : prng_below(&g->prng, 3); n > 0; n--) {
        struct json *one =
            random_field(g, f, wrap == SCHEMA_MAP_OF_ARRAY ? SCHEMA_ARRAY : SCHEMA_ONE);
        if (wrap == SCHEMA_ARRAY)
            json_append(g->arena, all, one);
        else
            json_set(g->arena, all, n == 1 ? "key" : "", one);
    }
    return all;
}

static struct json *random_struct(struct generator *g, const struct schema_type *type)
{
    struct json *object = json_new(g->arena, JSON_OBJECT);
    const bool recursive = cstr_eq(schema_type_name(type), PROTOBUF_SCHEMA_PROPS);
    if (recursive && g->schema_depth == SCHEMA_DEPTH_MAX)
        return object;
    g->schema_depth += recursive;
    struct schema_gvk gvk;
    const bool is_kind =
        schema_type_gvk(type, 0, &gvk) || cstr_eq(schema_type_short_name(type), "DeleteOptions");
    for (size_t i = 0; i < schema_type_field_count(type); i++) {
        const struct schema_field *f = schema_type_field_at(type, i);
        const char *name = schema_field_name(f);
        const bool in_envelope = is_kind && (cstr_eq(name, "kind") || cstr_eq(name, "apiVersion"));
        if (in_envelope || f->flags & (SCHEMA_FIELD_OFF | SCHEMA_FIELD_RETIRED))
            continue;
        if ((g->all_structs && f->shape == SCHEMA_STRUCT) || prng_below(&g->prng, 100) < g->percent)
            json_set(g->arena, object, name, random_field(g, f, f->wrap));
    }
    g->schema_depth -= recursive;
    return object;
}

static void print_difference(const struct json *x, const struct json *y)
{
    uint32_t index = 0;
    for (const struct json *m = json_first(x); m; m = m->next, index++) {
        const struct json *other = m->key.p ? json_get_str(y, m->key) : json_at(y, index);
        if (other && !json_equal(m, other)) {
            print_error("." STR_FMT, STR_ARG(m->key.p ? m->key : STR("[]")));
            print_difference(m, other);
            return;
        }
    }
    CLEANUP_BUF struct buf text;
    buf_init(&text, MEMORY_BYTES);
    json_write(&text, x);
    buf_puts(&text, "\n  protobuf: ");
    json_write(&text, y);
    print_error("\n  JSON: %s\n", buf_cstr(&text));
}

static void check_strictly(struct arena *a, const struct schema_type *type, struct json *object)
{
    struct schema_problems problems = {0};
    struct err err = {0};
    if (schema_check(a, type, object, SCHEMA_STRICT, &problems, &err) < 0)
        fail_msg("%s: %s", schema_type_name(type), err.text);
    if (problems.retired)
        fail_msg("%s: %s", schema_type_name(type), problems.retired->text);
}

static bool formats_agree(const struct schema_type *type, struct schema_gvk gvk, unsigned seed)
{
    static const unsigned percents[] = {0, 100, 30, 60};
    CLEANUP_ARENA struct arena a = {.cap_bytes = MEMORY_BYTES};
    struct generator g = {.arena = &a, .percent = percents[seed % 4], .all_structs = seed % 8 < 4};
    prng_init(&g.prng, seed);
    struct json *sent = random_struct(&g, type), *decoded;
    json_set_cstr(&a, sent, "kind", gvk.kind);
    json_set_cstr(&a, sent, "apiVersion",
                  arena_printf(&a, "%s%s%s", gvk.group, gvk.group[0] ? "/" : "", gvk.version));

    CLEANUP_BUF struct buf body;
    buf_init(&body, MEMORY_BYTES);
    assert_int_equal(protobuf_encode(type, sent, &body), 0);
    assert_int_equal(protobuf_decode(&a, buf_str(&body), &decoded, NULL), 0);
    check_strictly(&a, type, sent);
    check_strictly(&a, type, decoded);
    if (json_equal(sent, decoded))
        return true;
    print_error("seed %u: %s", seed, schema_type_name(type));
    print_difference(sent, decoded);
    return false;
}

static void every_kind_decodes_the_same_from_json_and_protobuf(void **state)
{
    unsigned kinds = 0, failed = 0;
    (void)state;
    for (size_t i = 0; i < schema_type_count(); i++) {
        const struct schema_type *type = schema_type_at(i);
        struct schema_gvk gvk;
        if (!str_starts(str_of(schema_type_name(type)), STR("io.k8s.")) ||
            !schema_type_gvk(type, 0, &gvk) || str_ends(str_of(gvk.kind), STR("List")))
            continue;
        unsigned seed = 0;
        while (seed < SEEDS && formats_agree(type, gvk, seed))
            seed++;
        failed += seed < SEEDS;
        kinds++;
    }
    assert_int_equal(failed, 0);
    assert_true(kinds > 70);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_kind_decodes_the_same_from_json_and_protobuf),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

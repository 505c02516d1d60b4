/* A tree that is read lazily behaves like one that is read at once. SEED=N replays one seed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "lib/base/limits.h"
#include "lib/base/prng.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"

enum { SEEDS = 400, STEPS = 30, ARENA_BYTES = 64 << 20 };

/* Much of it looks like structure, and runs of backslashes cross the blocks of the scan. */
static struct str random_text(struct arena *a, struct prng *r)
{
    static const char *const pieces[] = {"\\", "\\\\", "\"", "{", "}",        "[",        "]", ",",
                                         ":",  "<",    "\n", "a", "\xc3\xa9", "metadata", "b", " "};
    struct str parts[40];
    const size_t count = prng_below(r, prng_below(r, 4) ? 4 : 40);
    for (size_t i = 0; i < count; i++)
        parts[i] = str_of(pieces[prng_below(r, sizeof pieces / sizeof pieces[0])]);
    return arena_join(a, parts, count);
}

static struct json *random_value(struct arena *a, struct prng *r, int depth)
{
    const uint64_t kind = depth == 0 ? 4 + prng_below(r, 2) : prng_below(r, depth > 4 ? 4 : 7);
    if (kind < 2)
        return json_new_str(a, random_text(a, r));
    if (kind == 2)
        return json_new_i64(a, (int64_t)prng_next(r) >> prng_below(r, 64));
    if (kind == 3)
        return prng_below(r, 2) ? json_new(a, JSON_NULL) : json_new_bool(a, prng_below(r, 2));
    struct json *j = json_new(a, kind == 4 ? JSON_ARRAY : JSON_OBJECT);
    for (uint64_t left = prng_below(r, 7); left; left--)
        if (kind == 4)
            json_append(a, j, random_value(a, r, depth + 1));
        else
            json_set_key(a, j, random_text(a, r), random_value(a, r, depth + 1));
    return j;
}

static struct str written(struct arena *a, const struct json *j, bool pretty)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, ARENA_BYTES);
    (pretty ? json_write_pretty : json_write)(&out, j);
    assert_false(out.failed);
    return arena_str(a, buf_str(&out));
}

static struct json *random_node(struct json *j, struct prng *r)
{
    while (prng_below(r, 3) && json_count(j)) {
        uint64_t at = prng_below(r, json_count(j));
        for (j = json_first(j); at; at--)
            j = j->next;
    }
    return j;
}

/* One change at a random place. The result is what was observed on the way. */
static uint64_t change(struct arena *a, struct json **root, struct prng r)
{
    struct json *j = random_node(*root, &r), *other = random_node(*root, &r);
    const struct str key = random_text(a, &r);
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(j);
    switch (prng_below(&r, 12)) {
    case 0:
        return json_set_key(a, j, key, json_clone(a, other)) != NULL;
    case 1:
        return json_append(a, j, json_clone_nodes(a, other)) != NULL;
    case 2:
        return json_remove_key(j, key);
    case 3:
        json_remove_at(j, (uint32_t)prng_below(&r, 3));
        return 0;
    case 4:
        json_insert_at(j, (uint32_t)prng_below(&r, 3), random_value(a, &r, 3));
        return 0;
    case 5:
        *root = json_clone_nodes(a, *root);
        return 0;
    case 6:
        return json_count(json_get(j, key.p)) + json_count(json_at(j, 1));
    case 7:
        return json_equal(j, other) + 2 * json_equal(j, json_clone(a, j));
    case 8:
        return json_index_set(&members, a, key, json_clone_nodes(a, other)) != NULL;
    case 9:
        json_index_remove(&members, key);
        return 0;
    case 10:
        return json_count(json_index_get(&members, key));
    default:
        return json_check_limits(j, NULL) == 0;
    }
}

static void play(uint64_t seed)
{
    struct arena a CLEANUP_ARENA, lazy_arena CLEANUP_ARENA;
    struct json *eager, *lazy;
    struct prng r;
    arena_init(&a, ARENA_BYTES);
    arena_init(&lazy_arena, ARENA_BYTES);
    prng_init(&r, seed);
    const struct json *made = random_value(&a, &r, 0);
    const struct str text = written(&a, made, false);
    assert_int_equal(json_parse(&a, text, NULL, &eager, NULL), 0);
    assert_int_equal(json_parse_lazily(&lazy_arena, text, &lazy), 0);
    assert_true(json_equal(eager, made));
    for (int step = 0; step < STEPS; step++) {
        struct prng both;
        prng_init(&both, prng_next(&r));
        if (change(&a, &eager, both) != change(&lazy_arena, &lazy, both) ||
            !str_eq(written(&a, eager, false), written(&a, lazy, false)))
            fail_msg("step %d differs: SEED=%d", step, (int)seed);
    }
    const struct json *moved = seed % 2 ? json_clone(&a, lazy) : NULL;
    assert_true(str_eq(written(&a, eager, true), written(&a, lazy, true)));
    assert_false(lazy_arena.failed);
    arena_done(&lazy_arena);
    assert_true(!moved || json_equal(moved, eager));
}

static void random_changes_give_the_same_bytes(void **state)
{
    (void)state;
    const char *only = getenv("SEED");
    for (uint64_t seed = 0; seed < (only ? 1 : SEEDS); seed++)
        play(only ? strtoull(only, NULL, 10) : seed);
}

static void untouched_containers_stay_unread(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct json *j;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    assert_int_equal(json_parse_lazily(&a, STR("{\"a\":{\"b\":[1],\"c\":2},\"d\":[\"}\"]}"), &j),
                     0);
    const struct json *copy = json_clone(&a, j);
    assert_int_equal(json_path_i64(j, "a.c", 0), 2);
    assert_true(json_equal(j, copy) && json_check_limits(j, NULL) == 0);
    written(&a, j, false);
    assert_null(json_unread_text(json_get(j, "a")).p);
    assert_true(str_is(json_unread_text(json_path(j, "a.b")), "[1]"));
    assert_true(str_is(json_unread_text(json_get(copy, "d")), "[\"}\"]"));
}

static void limits_count_what_is_unread(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF;
    struct json *j;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    buf_init(&text, ARENA_BYTES);
    for (int i = 0; i < 2 * LIMIT_JSON_DEPTH; i++)
        buf_putc(&text, i < LIMIT_JSON_DEPTH ? '[' : ']');
    assert_int_equal(json_parse_lazily(&a, buf_str(&text), &j), 0);
    assert_int_equal(json_check_limits(j, NULL), -E_LIMIT);
    buf_clear(&text);
    buf_puts(&text, "[[1");
    for (int i = 0; i < LIMIT_JSON_NODES; i++)
        buf_puts(&text, ",1");
    buf_puts(&text, "]]");
    assert_int_equal(json_parse_lazily(&a, buf_str(&text), &j), 0);
    assert_int_equal(json_check_limits(j, NULL), -E_LIMIT);
}

static void a_container_that_cannot_be_read_fails_the_arena(void **state)
{
    static const char *const malformed[] = {"{\"a\":[1]", "{\"a\":\"}", "[1]]", "[1] 2",
                                            "{\"a\" 1}"};
    struct arena a CLEANUP_ARENA;
    struct json *j;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++)
        assert_int_equal(json_parse_lazily(&a, str_of(malformed[i]), &j), -E_SYNTAX);
    arena_done(&a);
    assert_int_equal(json_parse_lazily(&a, STR("{\"a\":[1 2]}"), &j), 0);
    assert_true(json_count(json_get(j, "a")) == 0 && a.failed);

    for (int reserved = 0; reserved < 2; reserved++) {
        const struct str text =
            STR("{\"a\":[1,2,3,4,5,6,7,8,9,1,2,3,4,5,6,7,8,9,1,2,3,4,5,6,7,8,9]}");
        arena_done(&a);
        arena_init(&a, ARENA_BYTES);
        assert_int_equal(json_parse_lazily(&a, text, &j), 0);
        assert_true(!reserved || json_lazy_reserve(&a, j, text.n));
        a.cap_bytes = a.used_bytes;
        assert_int_equal(json_count(json_get(j, "a")), reserved ? 27 : 0);
        assert_int_equal(a.failed, !reserved);
        a.cap_bytes = ARENA_BYTES;
        assert_true(str_eq(written(&a, j, false), text));
    }
}

/* Each length and position takes another way through the writer and the reader. */
static void every_character_is_escaped_at_every_position(void **state)
{
    static const char *const cases[][2] = {{"\"", "\\\""},   {"\\", "\\\\"},   {"<", "\\u003c"},
                                           {">", "\\u003e"}, {"&", "\\u0026"}, {"\x1f", "\\u001f"},
                                           {"=", "="},       {"\x7f", "\x7f"}};
    static const char plain[] = "0123456789abcdefghijklmnopqrstuvwxyz";
    struct arena a CLEANUP_ARENA;
    struct json *j;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        for (int before = 0; before < 35; before++)
            for (int after = 0; after < 20; after++) {
                const char *text =
                    arena_printf(&a, "%.*s%s%.*s", before, plain, cases[i][0], after, plain);
                const char *quoted =
                    arena_printf(&a, "\"%.*s%s%.*s\"", before, plain, cases[i][1], after, plain);
                assert_string_equal(written(&a, json_new_cstr(&a, text), false).p, quoted);
                assert_int_equal(json_parse(&a, str_of(quoted), NULL, &j, NULL), 0);
                assert_string_equal(json_cstr(j), text);
            }
}

static void a_container_ends_where_its_text_does(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        CLEANUP_ARENA struct arena a;
        struct prng r;
        arena_init(&a, ARENA_BYTES);
        prng_init(&r, seed);
        const struct str text = written(&a, random_value(&a, &r, 0), false);
        const struct str longer = arena_join(&a, (struct str[]){text, random_text(&a, &r)}, 2);
        assert_int_equal(json_container_size(longer), text.n);
        assert_int_equal(json_container_size(str_make(text.p, prng_below(&r, text.n))), 0);
    }
}

static void keys_that_differ_in_one_byte_are_told_apart(void **state)
{
    (void)state;
    for (size_t size = 1; size <= 40; size++)
        for (size_t at = 0; at < size; at++) {
            CLEANUP_ARENA struct arena a;
            char key[41] = {0};
            arena_init(&a, ARENA_BYTES);
            struct json *object = json_new(&a, JSON_OBJECT);
            const struct json *value = json_set_i64(&a, object, memset(key, 'k', size), 1);
            assert_ptr_equal(json_get(object, key), value);
            key[at] = 'x';
            assert_null(json_get(object, key));
        }
}

#define ASSERT_PATH(root, literal, expected)                                  \
    do {                                                                      \
        assert_int_equal(json_path_i64(root, literal, -1), expected);         \
        assert_ptr_equal(json_path(root, literal), json_walk(root, literal)); \
    } while (0)

static void literal_paths_find_what_others_do(void **state)
{
    CLEANUP_ARENA struct arena a;
    struct json *j;
    (void)state;
    arena_init(&a, ARENA_BYTES);
    const struct str text =
        STR("{\"n\":1,\"\":5,\"a\":{\"n\":2,\"\":6,\"b\":{\"n\":3,\"c\":{\"n\":4}}}}");
    assert_int_equal(json_parse_lazily(&a, text, &j), 0);
    ASSERT_PATH(j, "a.b.c.n", 4);
    ASSERT_PATH(j, "a.b.n", 3);
    ASSERT_PATH(j, "a.n", 2);
    ASSERT_PATH(j, "n", 1);
    ASSERT_PATH(j, "", 5);
    ASSERT_PATH(j, "a.", 6);
    ASSERT_PATH(j, "n.n", -1);
    ASSERT_PATH(j, "x.b.n", -1);
    ASSERT_PATH(NULL, "a.b.n", -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_changes_give_the_same_bytes),
        cmocka_unit_test(untouched_containers_stay_unread),
        cmocka_unit_test(limits_count_what_is_unread),
        cmocka_unit_test(a_container_that_cannot_be_read_fails_the_arena),
        cmocka_unit_test(every_character_is_escaped_at_every_position),
        cmocka_unit_test(a_container_ends_where_its_text_does),
        cmocka_unit_test(keys_that_differ_in_one_byte_are_told_apart),
        cmocka_unit_test(literal_paths_find_what_others_do),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

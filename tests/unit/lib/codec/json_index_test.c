/* An indexed object changes exactly as one whose members are walked. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"

static void assert_same_text(const struct json *a, const struct json *b)
{
    CLEANUP_BUF struct buf x = {.max_bytes = 1 << 20};
    CLEANUP_BUF struct buf y = {.max_bytes = 1 << 20};
    json_write(&x, a);
    json_write(&y, b);
    assert_string_equal(buf_cstr(&x), buf_cstr(&y));
    assert_int_equal(json_count(a), json_count(b));
}

static void random_changes_match_the_plain_functions(void **state)
{
    (void)state;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 16 << 20);
    struct json *plain = json_new(&a, JSON_OBJECT), *indexed = json_new(&a, JSON_OBJECT);
    CLEANUP_JSON_INDEX struct json_index x = json_index_of(indexed);
    uint32_t random = 1;
    bool had_table = false, was_emptied = false;
    for (int i = 0; i < 12000; i++) {
        random = random * 1664525 + 1013904223;
        struct str key = str_of(arena_printf(&a, "%u", (random >> 16) % 100));
        bool shrinking = i / 2000 % 2;
        if (shrinking || (random >> 8) % 3 == 0) {
            json_remove_key(plain, key);
            json_index_remove(&x, key);
        } else {
            json_set_key(&a, plain, key, json_new_i64(&a, i));
            assert_non_null(json_index_set(&x, &a, key, json_new_i64(&a, i)));
        }
        assert_ptr_equal(json_index_get(&x, key), json_get_str(indexed, key));
        had_table |= x.preceding.count > 0;
        was_emptied |= had_table && !json_count(indexed);
        if (i % 50 == 0)
            assert_same_text(plain, indexed);
    }
    assert_true(had_table && was_emptied);
}

static void ignore(void *ctx, const char *path)
{
    (void)ctx, (void)path;
}

static void the_last_of_repeated_keys_stays_in_a_large_object(void **state)
{
    (void)state;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 16 << 20);
    CLEANUP_BUF struct buf text = {.max_bytes = 1 << 20};
    struct json *parsed, *reversed = json_new(&a, JSON_OBJECT);
    for (int i = 0; i < 300; i++)
        buf_printf(&text, "%s\"%d\":%d", i ? "," : "{", i % 100, i);
    buf_putc(&text, '}');
    struct json_options options = {.duplicate = ignore};
    assert_int_equal(json_parse(&a, buf_str(&text), &options, &parsed, NULL), 0);
    for (int i = 99; i >= 0; i--)
        json_set_i64(&a, reversed, arena_printf(&a, "%d", i), 200 + i);
    assert_true(json_equal(parsed, reversed));
    json_set_i64(&a, reversed, "7", 0);
    assert_false(json_equal(parsed, reversed));
}

static void members_that_are_still_text_are_indexed(void **state)
{
    (void)state;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 16 << 20);
    CLEANUP_BUF struct buf text = {.max_bytes = 1 << 20};
    struct json *plain, *lazy;
    for (int i = 0; i < 100; i++)
        buf_printf(&text, "%s\"%d\":{\"n\":[%d]}", i ? "," : "{\"map\":{", i, i);
    buf_puts(&text, "}}");
    assert_int_equal(json_parse(&a, buf_str(&text), NULL, &plain, NULL), 0);
    assert_int_equal(json_parse_lazily(&a, buf_str(&text), &lazy), 0);
    CLEANUP_JSON_INDEX struct json_index x = json_index_of(json_get(lazy, "map"));
    assert_true(x.object->list.unread);
    for (int i = 99; i > 0; i -= 3) {
        const char *removed = arena_printf(&a, "%d", i), *extended = arena_printf(&a, "%d", i - 1);
        struct json *member = json_new_i64(&a, i);
        member->key = STR("added");
        json_remove(json_get(plain, "map"), removed);
        json_set_i64(&a, json_get(json_get(plain, "map"), extended), "added", i);
        json_index_remove(&x, str_of(removed));
        json_append_member(json_index_get(&x, str_of(extended)), member);
    }
    assert_true(x.preceding.count > 0);
    assert_same_text(plain, lazy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_changes_match_the_plain_functions),
        cmocka_unit_test(the_last_of_repeated_keys_stays_in_a_large_object),
        cmocka_unit_test(members_that_are_still_text_are_indexed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

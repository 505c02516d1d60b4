/* The indexes of lists find what a walk finds, also when memory runs out. */
#include "tests/lib/tree.h"

#include "lib/codec/json_list_index.h"
#include "lib/codec/taint.h"

static void the_first_element_with_a_value_is_found(void **state)
{
    struct json *list = parse("[]");
    (void)state;
    for (int i = 0; i < 52; i++)
        json_append(&arena, list,
                    parse(arena_printf(&arena, "{\"a\":{\"b\":\"%c\"}}", 'a' + i % 26)));
    for (uint64_t nth = 0; nth < 30; nth++) {
        CLEANUP_JSON_LIST_INDEX struct json_list_index x = json_list_index_of(list, "a.b");
        mem_fail_nth(nth);
        for (uint32_t i = 0; i < 26; i++)
            assert_ptr_equal(json_list_index_get(&x, str_make(&(char){(char)('a' + i)}, 1)),
                             json_at(list, i));
        mem_fail_nth(0);
        assert_null(json_list_index_get(&x, STR("none")));
        assert_int_equal(x.elements.count, 26);
    }
}

/* Numbers from 16 on have no key or no effect, which only tolerations may lack. */
static struct json *entry(unsigned n)
{
    return parse(arena_printf(
        &arena, "{\"operator\":\"%s\",\"value\":\"%s\",\"key\":\"%s\",\"effect\":\"%s\"}",
        n & 1 ? "Exists" : "Equal", n & 2 ? "v" : "",
        n & 16  ? ""
        : n & 4 ? "a"
                : "b",
        n & 32  ? ""
        : n & 8 ? "NoSchedule"
                : "NoExecute"));
}

static void the_first_matching_toleration_is_found(void **state)
{
    (void)state;
    for (unsigned first = 0; first < 64; first++) {
        struct json *list = parse("[]");
        CLEANUP_TOLERATIONS struct tolerations x = {.list = list};
        for (unsigned i = 0; i < 20; i++)
            json_append(&arena, list, entry((first + i * (first % 7)) % 64));
        for (unsigned i = 0; i < 32; i++) {
            const struct json *taint = entry(i % 16), *t = json_first(list);
            while (t && !taint_tolerates(t, taint))
                t = t->next;
            assert_ptr_equal(tolerations_find(&x, taint), t);
        }
        assert_non_null(x.in_order);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_first_element_with_a_value_is_found, setup, teardown),
        cmocka_unit_test_setup_teardown(the_first_matching_toleration_is_found, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

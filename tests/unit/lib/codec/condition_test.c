/* Conditions by type. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/codec/condition.h"

static void unknown_and_missing_are_neither_true_nor_false(void **state)
{
    (void)state;
    const struct str text = STR("{\"status\":{\"conditions\":[null,{\"type\":1},"
                                "{\"type\":\"A\",\"status\":\"True\"},"
                                "{\"type\":\"B\",\"status\":\"False\"},"
                                "{\"type\":\"B\",\"status\":\"True\"},"
                                "{\"type\":\"C\",\"status\":\"Unknown\"}]}}");
    CLEANUP_ARENA struct arena a;
    struct json *o;
    arena_init(&a, 1 << 20);
    assert_int_equal(json_parse(&a, text, NULL, &o, NULL), 0);
    for (char type[] = "A"; *type <= 'D'; ++*type) {
        assert_int_equal(condition_is_true(o, type), *type == 'A');
        assert_int_equal(condition_is_false(o, type), *type == 'B');
        assert_int_equal(!condition_find(o, type), *type == 'D');
    }
    assert_null(condition_find(NULL, "A"));
}

static struct arena arena;

/* With ' in place of ". */
static char *quoted(const char *text)
{
    char *copy = arena_strdup(&arena, text);
    for (char *c = copy; *c; c++)
        *c = *c == '\'' ? '"' : *c;
    return copy;
}

static struct json *tree(const char *text)
{
    struct json *parsed;
    assert_int_equal(json_parse(&arena, str_of(quoted(text)), NULL, &parsed, NULL), 0);
    return parsed;
}

static void expect(const struct json *j, const char *text)
{
    CLEANUP_BUF struct buf written;
    buf_init(&written, 1 << 20);
    json_write(&written, j);
    assert_string_equal(buf_cstr(&written), quoted(text));
}

static bool set(struct json *status, struct condition_update update)
{
    return condition_set(&arena, status, &update);
}

#define SET(status, ...) set(status, (struct condition_update){.type = __VA_ARGS__})

static void the_transition_time_moves_only_with_the_status(void **state)
{
    (void)state;
    struct json *s = tree("{}");
    assert_true(SET(s, "A", "True", "R", "m", .now = "1"));
    assert_false(SET(s, "A", "True", "R", "m", .now = "2"));
    assert_true(SET(s, "A", "True", "S", "m", .now = "3"));
    assert_true(SET(s, "A", "True", "S", "n", .now = "4"));
    assert_true(SET(s, "A", "True", "S", "n", .generation = 7, .now = "5"));
    assert_false(SET(s, "A", "True", "S", "n", .now = "6"));
    expect(s, "{'conditions':[{'type':'A','status':'True','lastTransitionTime':'1','reason':'S',"
              "'message':'n','observedGeneration':7}]}");
    assert_true(SET(s, "A", "Unknown", .now = "7"));
    assert_false(SET(s, "A", "Unknown", "", "", .now = "8"));
    expect(s, "{'conditions':[{'type':'A','status':'Unknown','lastTransitionTime':'7',"
              "'observedGeneration':7}]}");
}

static void the_other_time_moves_with_any_change_or_a_refresh(void **state)
{
    (void)state;
    static const char *const members[] = {[CONDITION_UPDATE_TIME] = "lastUpdateTime",
                                          [CONDITION_HEARTBEAT_TIME] = "lastHeartbeatTime",
                                          [CONDITION_PROBE_TIME] = "lastProbeTime"};
    for (enum condition_time t = CONDITION_UPDATE_TIME; t <= CONDITION_PROBE_TIME; t++) {
        struct json *s = tree("{}");
        SET(s, "A", "True", "R", .now = "1", .other_time = t);
        const struct json *c = json_first(json_get(s, "conditions"));
        SET(s, "A", "True", "R", .now = "2", .other_time = t);
        expect(json_get(c, members[t]), "'1'");
        SET(s, "A", "True", "S", .now = "3", .other_time = t);
        expect(json_get(c, members[t]), "'3'");
        assert_true(SET(s, "A", "True", "S", .now = "4", .other_time = t, .refresh = true));
        expect(json_get(c, members[t]), "'4'");
        expect(json_get(c, "lastTransitionTime"), "'1'");
    }
}

static void the_list_keeps_its_order_and_unknown_members(void **state)
{
    (void)state;
    struct json *s = tree("{'conditions':[{'type':'B','x':1},{'type':'A'},{'type':'C'},"
                          "{'type':'A'}]}");
    SET(s, "B", "True");
    SET(s, "D", "False");
    condition_remove(s, "A");
    expect(s, "{'conditions':[{'type':'B','x':1,'status':'True'},{'type':'C'},"
              "{'type':'D','status':'False'}]}");
    for (char type[] = "A"; *type <= 'E'; ++*type)
        condition_remove(s, type);
    expect(s, "{}");
}

static void a_patch_takes_the_transition_time_from_the_stored_condition(void **state)
{
    (void)state;
    const struct json *stored = tree("{'status':'True','lastTransitionTime':'1'}");
    struct json *s = tree("{}");
    SET(s, "A", "True", .now = "2", .stored = stored);
    SET(s, "B", "False", .now = "2", .stored = stored);
    SET(s, "C", "True", .now = "2", .stored = tree("{'status':'True'}"));
    expect(s, "{'conditions':[{'type':'A','status':'True','lastTransitionTime':'1'},"
              "{'type':'B','status':'False','lastTransitionTime':'2'},"
              "{'type':'C','status':'True','lastTransitionTime':'2'}]}");
}

static void a_pod_condition_has_its_nulls(void **state)
{
    (void)state;
    struct json *s = tree("{}");
    SET(s, "Ready", "True", "R", "", .generation = 2, .now = "1",
        .other_time = CONDITION_NULL_PROBE_TIME, .null_if_empty = true);
    expect(s, "{'conditions':[{'type':'Ready','observedGeneration':2,'status':'True',"
              "'lastProbeTime':null,'lastTransitionTime':'1','reason':'R','message':null}]}");
}

static void a_malformed_status_is_left_alone(void **state)
{
    (void)state;
    struct json *s = tree("{'conditions':5}");
    SET(s, "A", "True", .now = "1");
    condition_remove(s, "A");
    expect(s, "{'conditions':5}");
    SET(NULL, "A", "True", .now = "1");
    condition_remove(NULL, "A");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unknown_and_missing_are_neither_true_nor_false),
        cmocka_unit_test(the_transition_time_moves_only_with_the_status),
        cmocka_unit_test(the_other_time_moves_with_any_change_or_a_refresh),
        cmocka_unit_test(the_list_keeps_its_order_and_unknown_members),
        cmocka_unit_test(a_patch_takes_the_transition_time_from_the_stored_condition),
        cmocka_unit_test(a_pod_condition_has_its_nulls),
        cmocka_unit_test(a_malformed_status_is_left_alone),
    };
    arena_init(&arena, 1 << 20);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_done(&arena);
    return failed;
}

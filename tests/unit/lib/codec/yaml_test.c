#include "tests/lib/tree.h"

static void expect(const char *yaml, const char *json)
{
    struct json *j;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 1 << 20);
    if (yaml_parse(&arena, str_of(yaml), NULL, &j, NULL, &err))
        fail_msg("%s: %s", yaml, err.text);
    json_write(&b, j);
    assert_string_equal(buf_cstr(&b), json);
}

static void expect_error(const char *yaml, int code, const char *part)
{
    struct json *j = NULL;
    assert_int_equal(yaml_parse(&arena, str_of(yaml), NULL, &j, NULL, &err), -code);
    if (!strstr(err.text, part))
        fail_msg("%s: \"%s\" lacks \"%s\"", yaml, err.text, part);
    assert_null(j);
}

static void scalars_are_those_of_yaml_1_1(void **state)
{
    (void)state;
    expect("[yes, No, on, off, y, N, true, FALSE, ~, null, '']",
           "[true,false,true,false,true,false,true,false,null,null,\"\"]");
    expect("[1, -1, +1, 0x1F, 0o17, 017, 0b101, 1_000, 08]", "[1,-1,1,31,15,15,5,1000,8]");
    expect("[1.5, .5, 1e3, -2.5E-3, 1.]", "[1.5,0.5,1000,-0.0025,1]");
    expect("['1', \"true\", 1.2.3, 12h, 2026-11-23, 1:30, -, a-b]",
           "[\"1\",\"true\",\"1.2.3\",\"12h\",\"2026-11-23\",\"1:30\",\"-\",\"a-b\"]");
    expect("!!str 12", "\"12\"");
    expect("!!int \"12\"", "12");
    expect_error("!!int abc", E_SYNTAX, "cannot decode");
    expect_error("a: .inf", E_SYNTAX, "line 1, column 4");
}

static void keys_become_strings(void **state)
{
    (void)state;
    expect("1: a\ntrue: b\n1.5: c\nx: d\n",
           "{\"1\":\"a\",\"true\":\"b\",\"1.5\":\"c\",\"x\":\"d\"}");
    expect_error("? [a]\n: b\n", E_SYNTAX, "must be a scalar");
}

static void anchors_and_merges_are_expanded(void **state)
{
    (void)state;
    expect("a: &x {p: 1, q: 2}\nb: *x\nc:\n  <<: *x\n  q: 3\n",
           "{\"a\":{\"p\":1,\"q\":2},\"b\":{\"p\":1,\"q\":2},\"c\":{\"q\":3,\"p\":1}}");
    expect_error("a: &x [*x]", E_SYNTAX, "contains itself");
    expect_error("a: *nobody", E_SYNTAX, "unknown anchor 'nobody'");
    expect_error("a:\n  <<: 3\n", E_SYNTAX, "map merge");
}

static void expect_manifest(const char *yaml, const char *json)
{
    struct json *j;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 1 << 20);
    if (yaml_parse_manifest(&arena, str_of(yaml), NULL, &j, &err))
        fail_msg("%s: %s", yaml, err.text);
    json_write(&b, j);
    assert_string_equal(buf_cstr(&b), json);
}

static void every_merge_key_counts(void **state)
{
    (void)state;
    expect("<<: {p: 1, q: 1}\n<<: {q: 2, r: 2}\nr: 3\n", "{\"r\":3,\"p\":1,\"q\":2}");
    expect("<<: [{p: 1}, {p: 2, q: 2}]\n<<: [{r: 3}]\n", "{\"p\":1,\"q\":2,\"r\":3}");
    expect("a: {<<: &x {p: 1, q: 2}, p: 0}\nb: *x\n", "{\"a\":{\"p\":0,\"q\":2},\"b\":{\"p\":1,\"q\":2}}");
    expect("p: 0\n<<: {p: 1}\n", "{\"p\":0}");
    expect_manifest("p: 0\n<<: {p: 1, q: 1}\nq: 2\n", "{\"p\":1,\"q\":2}");
    expect_error("<<: 3\n<<: {p: 1}\n", E_SYNTAX, "map merge");
}

static void whole_numbers_of_a_manifest_are_integers(void **state)
{
    (void)state;
    struct json *j;
    assert_int_equal(yaml_parse_manifest(&arena, STR("[1000000.0, 1e6, -2.0, 1.5, 1e19]"), NULL, &j, &err), 0);
    static const uint8_t types[] = {JSON_INT, JSON_INT, JSON_INT, JSON_DOUBLE, JSON_DOUBLE};
    for (uint32_t i = 0; i < sizeof types; i++)
        assert_int_equal(json_at(j, i)->type, types[i]);
    assert_int_equal(json_at(j, 1)->i64, 1000000);
}

static void anchors_and_keys_have_no_bound_of_their_own(void **state)
{
    (void)state;
    struct json *j;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 1 << 20);
    for (int i = 0; i < 20000; i++)
        buf_printf(&b, "k%d: &a%d %d\n", i, i, i);
    buf_puts(&b, "last: *a1234\n");
    assert_int_equal(yaml_parse(&arena, buf_str(&b), NULL, &j, NULL, &err), 0);
    assert_int_equal(json_count(j), 20001);
    assert_int_equal(json_path_i64(j, "last", 0), 1234);
}

static void an_alias_bomb_ends_early(void **state)
{
    (void)state;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 100000);
    buf_puts(&b, "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n");
    for (int i = 1; i < 12; i++)
        buf_printf(&b, "a%d: &a%d [*a%d,*a%d,*a%d,*a%d,*a%d,*a%d,*a%d,*a%d,*a%d]\n", i, i, i - 1,
                   i - 1, i - 1, i - 1, i - 1, i - 1, i - 1, i - 1, i - 1);
    expect_error(buf_cstr(&b), E_LIMIT, "after aliases are expanded");
    buf_clear(&b); /* few nodes, much text */
    buf_puts(&b, "a: &a \"");
    for (int i = 0; i < 50000; i++)
        buf_putc(&b, 'x');
    buf_puts(&b, "\"\nb: [");
    for (int i = 0; i < 200; i++)
        buf_puts(&b, "*a,");
    buf_puts(&b, "]\n");
    expect_error(buf_cstr(&b), E_LIMIT, "bytes of text");
}

static void depth_is_bounded(void **state)
{
    (void)state;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 100000);
    for (int i = 0; i < 500; i++)
        buf_putc(&b, '[');
    expect_error(buf_cstr(&b), E_LIMIT, "nested deeper");
}

static void errors_name_line_and_column(void **state)
{
    (void)state;
    expect_error("a: 1\nb: [1, 2\nc: 3\n", E_SYNTAX, "line 3");
    expect_error("a: 1\na: 2\n", E_SYNTAX, "line 2, column 1: key \"a\" already set in map");
    expect_error("a: 1\n---\nb: 2\n", E_SYNTAX, "only one document");
    expect_error("a: \"\\q\"\n", E_SYNTAX, "line 1");
}

static void expect_bytes(struct str yaml, const char *json)
{
    struct json *j;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 10000);
    if (yaml_parse(&arena, yaml, NULL, &j, NULL, &err))
        fail_msg("%s", err.text);
    json_write(&b, j);
    assert_string_equal(buf_cstr(&b), json);
}

static void files_are_read_as_editors_save_them(void **state)
{
    (void)state;
    static const char utf16_le[] = "\xff\xfe"
                                   "a\0:\0 \0\xe9\0\r\0\n";
    static const char utf16_be[] = "\xfe\xff"
                                   "\0a\0:\0 \0\xe9\0\r\0\n";
    expect("\xef\xbb\xbf"
           "a: 1\r\nb:\r\n  c: d\r\n",
           "{\"a\":1,\"b\":{\"c\":\"d\"}}");
    expect_bytes(str_make(utf16_le, sizeof utf16_le), "{\"a\":\"\xc3\xa9\"}");
    expect_bytes(str_make(utf16_be, sizeof utf16_be - 1), "{\"a\":\"\xc3\xa9\"}");
}

static void documents_without_content_are_passed_over(void **state)
{
    (void)state;
    expect("a: 1\n---\n", "{\"a\":1}");
    expect("---\n# heading\n---\na: 1\n...\n---\n# end\n", "{\"a\":1}");
    expect("---\n---\n", "null");
}

static void what_is_no_text_is_named_with_the_remedy(void **state)
{
    (void)state;
    struct json *j;
    static const char unmarked[] = "a\0:\0 \0b\0\n";
    assert_int_equal(yaml_parse(&arena, str_make(unmarked, sizeof unmarked), NULL, &j, NULL, &err),
                     -E_SYNTAX);
    assert_non_null(strstr(err.text, "UTF-16 or UTF-32 without a byte order mark"));
    assert_non_null(strstr(err.text, "save the file as UTF-8"));
    expect_error("a: 1\nb: caf\xe9\n", E_SYNTAX, "line 2: ");
    expect_error("a: 1\nb: caf\xe9\n", E_SYNTAX, "save the file as UTF-8");
}

static void marks_say_where_values_stand(void **state)
{
    (void)state;
    struct yaml_marks marks;
    struct json *j;
    assert_int_equal(
        yaml_parse(&arena, STR("node:\n  name: x\n  list:\n  - 7\n"), NULL, &j, &marks, &err), 0);
    const struct yaml_mark *name = yaml_mark_of(&marks, json_path(j, "node.name"));
    assert_int_equal(name->line, 2);
    assert_int_equal(name->column, 3);
    assert_int_equal(yaml_mark_of(&marks, json_at(json_path(j, "node.list"), 0))->line, 4);
    assert_null(yaml_mark_of(&marks, &(struct json){0}));
}

static void what_is_written_reads_back(void **state)
{
    (void)state;
    static const char text[] = "{\"a\":\"yes\",\"b\":[{\"c\":1,\"d\":[\"x\",\"1.5\",\"\"]},[],{},[["
                               "1,2],[3]]],\"e\":{\"f\":null,\"g\":"
                               "\"two\\nlines: #\"},\"on\":true,\"h\":\"http://a:1/b\",\"i\":\"- "
                               "x\",\"j\":\"2026-11-23\",\"k\":\"a #b\"}";
    struct json *j, *back;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 10000);
    assert_int_equal(json_parse(&arena, str_of(text), NULL, &j, &err), 0);
    yaml_write(&b, j);
    if (yaml_parse(&arena, buf_str(&b), NULL, &back, NULL, &err))
        fail_msg("%s\n%s", err.text, buf_cstr(&b));
    if (!json_equal(j, back))
        fail_msg("changed:\n%s", buf_cstr(&b));
}

static void html_characters_are_written_as_they_are(void **state)
{
    (void)state;
    static const char text[] = "\"<<\": \">= 2G & \\\\u003e \\\\> \\u0001\"\n";
    struct json *j;
    CLEANUP_BUF struct buf b;
    buf_init(&b, 10000);
    assert_int_equal(yaml_parse(&arena, str_of(text), NULL, &j, NULL, &err), 0);
    yaml_write(&b, j);
    assert_string_equal(buf_cstr(&b), text);
}

static void empty_input_is_null(void **state)
{
    (void)state;
    expect("", "null");
    expect("# nothing\n", "null");
    struct json *j;
    assert_int_equal(yaml_parse(&arena, (struct str){0}, NULL, &j, NULL, NULL), 0);
    assert_true(json_is(j, JSON_NULL));
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(scalars_are_those_of_yaml_1_1),
        T(html_characters_are_written_as_they_are),
        T(keys_become_strings),
        T(anchors_and_merges_are_expanded),
        T(every_merge_key_counts),
        T(whole_numbers_of_a_manifest_are_integers),
        T(anchors_and_keys_have_no_bound_of_their_own),
        T(an_alias_bomb_ends_early),
        T(depth_is_bounded),
        T(errors_name_line_and_column),
        T(files_are_read_as_editors_save_them),
        T(documents_without_content_are_passed_over),
        T(what_is_no_text_is_named_with_the_remedy),
        T(marks_say_where_values_stand),
        T(what_is_written_reads_back),
        T(empty_input_is_null),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

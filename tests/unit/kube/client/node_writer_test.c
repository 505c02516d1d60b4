/* A part's fields are written until the Node has them, and no response makes that a loop. */
#include <stdio.h>

#include "tests/lib/tree.h"

#include "kube/client/node_writer.h"
#include "lib/base/log.h"
#include "tests/unit/kube/client/script.h"

#define NODE "/api/v1/nodes/n"

struct part {
    struct node_writer writer;
    const char *annotation, *wanted;
};

static struct script script;
static struct part parts[2], *const first = &parts[0], *const second = &parts[1];
static struct json *cached;
static FILE *log_file;

/* Counts the lines of the log, which must all have the text. */
static int logged(const char *text)
{
    char line[512];
    int count = 0;
    for (rewind(log_file); fgets(line, sizeof line, log_file); count++)
        assert_non_null(strstr(line, text));
    return count;
}

static void sync_part(void *ctx)
{
    struct part *p = ctx;
    node_writer_sync(&p->writer, &arena, cached,
                     node_annotation_patch(&arena, p->annotation, str_of(p->wanted)), NULL);
}

static void want(struct part *p, const char *value)
{
    p->wanted = value;
    sync_part(p);
}

/* value: of the first part's annotation, or NULL. */
static const char *node(int revision, const char *value)
{
    return arena_printf(
        &arena, "{\"metadata\":{\"resourceVersion\":\"%d\",\"annotations\":{\"%s\":\"%s\"}}}",
        revision, value ? "a" : "other", value ? value : "");
}

static void cache(int revision, const char *value)
{
    cached = parse(node(revision, value));
    sync_part(first);
}

static struct script_call *expect_patch(const char *member)
{
    struct script_call *call = script_find(&script, "PATCH", NODE);
    assert_non_null(call);
    assert_string_equal(call->path, NODE);
    assert_string_equal(call->body,
                        arena_printf(&arena, "{\"metadata\":{\"annotations\":{%s}}}", member));
    return call;
}

static void expect_silence(int64_t ms)
{
    const int before = script.count;
    assert_null(script_find(&script, "PATCH", "/"));
    script_turn(&script, ms);
    assert_int_equal(script.count, before);
}

/* Responds to every patch for some time, and returns their number. */
static int respond_for(int seconds, int status, const char *body)
{
    int count = 0;
    for (int i = 0; i < seconds * 10; i++) {
        struct script_call *call = script_find(&script, "PATCH", NODE);
        if (call)
            script_answer(call, status, body);
        count += call != NULL;
        script_turn(&script, 100);
    }
    return count;
}

static int open_writers(void **state)
{
    setup(state);
    script_init(&script);
    log_file = tmpfile();
    log_init("test", fileno(log_file), LOG_WARN);
    for (size_t i = 0; i < 2; i++) {
        parts[i] = (struct part){.annotation = i ? "b" : "a"};
        node_writer_init(&parts[i].writer, &(struct node_writer_options){.client = &script.client,
                                                                         .node_name = "n",
                                                                         .subject = "notes",
                                                                         .ready = sync_part,
                                                                         .ctx = &parts[i]});
    }
    cached = parse(node(1, NULL));
    return 0;
}

static int close_writers(void **state)
{
    node_writer_done(&first->writer);
    node_writer_done(&second->writer);
    script_done(&script);
    fclose(log_file);
    return teardown(state);
}

static void only_a_difference_is_written(void **state)
{
    (void)state;
    want(first, NULL);
    expect_silence(60000);
    want(first, "x");
    script_answer(expect_patch("\"a\":\"x\""), 200, node(2, "x"));
    cache(2, "x");
    expect_silence(600000);
    want(first, NULL);
    script_answer(expect_patch("\"a\":null"), 200, node(3, NULL));
    cached = NULL;
    want(first, "y");
    expect_silence(60000);
    assert_int_equal(logged("cannot write"), 0);
}

static void a_change_during_a_request_follows_it(void **state)
{
    (void)state;
    want(first, "x");
    want(first, NULL); /* which is what the cache still shows */
    assert_int_equal(script.count, 1);
    script_answer(expect_patch("\"a\":\"x\""), 200, node(2, "x"));
    script_turn(&script, 1);
    expect_patch("\"a\":null");
}

static void an_old_node_causes_no_second_write_unless_it_stays(void **state)
{
    (void)state;
    cache(10, NULL);
    want(first, "x");
    assert_false(node_writer_is_current(&first->writer, 10));
    script_answer(expect_patch("\"a\":\"x\""), 200, node(11, "x"));
    assert_false(node_writer_is_current(&first->writer, 10));
    assert_true(node_writer_is_current(&first->writer, 11));
    cache(5, "x"); /* the datastore was restored */
    expect_silence(9000);
    script_turn(&script, 1001);
    script_answer(expect_patch("\"a\":\"x\""), 200, node(5, "x"));
    assert_true(node_writer_is_current(&first->writer, 5));
}

static void a_write_without_a_response_is_repeated_whatever_the_cache_shows(void **state)
{
    (void)state;
    want(first, "x");
    script_end(expect_patch("\"a\":\"x\""), -E_TIMEOUT);
    assert_false(node_writer_is_current(&first->writer, 100));
    want(first, NULL);
    expect_silence(199);
    script_turn(&script, 2);
    script_answer(expect_patch("\"a\":null"), 200, node(3, NULL));
    assert_true(node_writer_is_current(&first->writer, 3));
    assert_false(node_writer_is_failing(&first->writer));
}

static void a_refusal_is_logged_and_blocks_no_other_part(void **state)
{
    (void)state;
    static const char refusal[] = "{\"message\":\"a policy says no\"}";
    want(first, "x");
    script_answer(expect_patch("\"a\":\"x\""), 403, refusal);
    assert_int_equal(logged("cannot write the Node's notes: a policy says no"), 1);
    want(second, "y");
    script_answer(expect_patch("\"b\":\"y\""), 200,
                  "{\"metadata\":{\"resourceVersion\":\"2\",\"annotations\":{\"b\":\"y\"}}}");
    assert_false(node_writer_is_failing(&second->writer));
    assert_in_range(respond_for(280, 403, refusal), 40, 46);
    assert_int_equal(logged("cannot write"), 1);
    respond_for(40, 403, refusal);
    assert_int_equal(logged("cannot write"), 2);
    assert_int_equal(respond_for(60, 200, node(3, "x")), 1);
}

static void an_outage_is_logged_only_if_it_lasts(void **state)
{
    (void)state;
    want(first, "x");
    respond_for(10, 503, "");
    assert_int_equal(logged("cannot write"), 0);
    respond_for(60, 503, "");
    assert_int_equal(logged("cannot write"), 1);
}

static void a_value_that_is_dropped_counts_as_refused(void **state)
{
    (void)state;
    want(first, "x");
    assert_in_range(respond_for(70, 200, node(1, NULL)), 10, 16);
    assert_int_equal(logged("cannot write"), 1);
}

static void a_value_that_another_reverts_is_written_once_a_second(void **state)
{
    (void)state;
    want(first, "x");
    script_answer(expect_patch("\"a\":\"x\""), 200, node(2, "x"));
    cache(3, NULL);
    expect_silence(999);
    script_turn(&script, 2);
    expect_patch("\"a\":\"x\"");
}

static void a_write_that_lacks_memory_is_repeated(void **state)
{
    (void)state;
    CLEANUP_ARENA struct arena small;
    arena_init(&small, 1);
    first->wanted = "x";
    node_writer_sync(&first->writer, &small, cached, node_annotation_patch(&small, "a", STR("x")),
                     NULL);
    expect_silence(199);
    script_turn(&script, 2);
    expect_patch("\"a\":\"x\"");
}

static void requests_go_to_their_paths_and_replace_a_pending_one(void **state)
{
    (void)state;
    struct node_writer *w = &first->writer;
    assert_int_equal(node_writer_send(w, &arena, NODE_GET, NULL, NULL), 0);
    script_answer(script_find(&script, "GET", NODE), 404, "");
    assert_false(node_writer_is_failing(w));
    assert_int_equal(node_writer_send(w, &arena, NODE_CREATE, parse("{\"status\":{}}"), NULL), 0);
    assert_string_equal(script_find(&script, "POST", "/")->path, "/api/v1/nodes");
    assert_int_equal(node_writer_send(w, &arena, NODE_PATCH, parse("{\"status\":{}}"), NULL), 0);
    assert_null(script_find(&script, "POST", "/"));
    assert_string_equal(script_find(&script, "PATCH", "/")->path, NODE "/status");
    assert_true(node_writer_is_pending(w));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_writers, close_writers)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_difference_is_written),
        TEST(a_change_during_a_request_follows_it),
        TEST(an_old_node_causes_no_second_write_unless_it_stays),
        TEST(a_write_without_a_response_is_repeated_whatever_the_cache_shows),
        TEST(a_refusal_is_logged_and_blocks_no_other_part),
        TEST(an_outage_is_logged_only_if_it_lasts),
        TEST(a_value_that_is_dropped_counts_as_refused),
        TEST(a_value_that_another_reverts_is_written_once_a_second),
        TEST(a_write_that_lacks_memory_is_repeated),
        TEST(requests_go_to_their_paths_and_replace_a_pending_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The status is written until the API has it, and no response makes that a loop. */
#include <stdio.h>

#include "tests/lib/tree.h"

#include "machine/agent/status_writer.h"
#include "tests/unit/kube/client/script.h"

static struct script script;
static struct status_writer writer;
static struct json *cached;

static void write_due(void *ctx)
{
    (void)ctx;
    status_writer_sync(&writer, &script.client, cached,
                       parse("{\"metadata\":{\"name\":\"n\",\"uid\":\"u\"}}"));
}

static const char *object(int revision, const char *status)
{
    return arena_printf(&arena,
                        "{\"metadata\":{\"name\":\"n\",\"resourceVersion\":\"%d\"},\"status\":%s}",
                        revision, status);
}

static void cache(int revision, const char *status)
{
    cached = parse(object(revision, status));
    write_due(NULL);
}

static void want(const char *member, const char *value)
{
    assert_true(status_writer_set(&writer, member, value ? parse(value) : NULL) >= 0);
    write_due(NULL);
}

static void expect_write(const char *status, int code, const char *response)
{
    struct script_call *call = script_find(&script, "PUT", NODE_MACHINES_PATH "/n/status");
    assert_non_null(call);
    if (!json_equal(json_get(parse(call->body), "status"), parse(status)))
        fail_msg("%s in place of %s", call->body, status);
    script_answer(call, code, response);
}

static void expect_silence(int64_t ms)
{
    int before = script.count;
    assert_null(script_find(&script, "PUT", "/"));
    script_turn(&script, ms);
    write_due(NULL);
    assert_int_equal(script.count, before);
}

static int open_writer(void **state)
{
    setup(state);
    script_init(&script);
    status_writer_init(&writer, script.loop, write_due, NULL);
    cache(1, "{\"other\":1}");
    return 0;
}

static int close_writer(void **state)
{
    status_writer_done(&writer);
    script_done(&script);
    return teardown(state);
}

static void a_missing_object_is_created_with_its_owner(void **state)
{
    (void)state;
    cached = NULL;
    want("a", "1");
    struct script_call *call = script_find(&script, "POST", NODE_MACHINES_PATH);
    const struct json *owner = json_first(json_path(parse(call->body), "metadata.ownerReferences"));
    assert_string_equal(json_path_cstr(owner, "uid"), "u");
    script_answer(call, 201, object(2, "{}"));
    expect_silence(1000);
    cache(2, "{}");
    expect_write("{\"a\":1}", 200, object(3, "{\"a\":1}"));
}

static void only_changes_are_written_and_other_members_stay(void **state)
{
    (void)state;
    want("a", "1");
    expect_write("{\"other\":1,\"a\":1}", 200, object(2, "{\"other\":1,\"a\":1}"));
    expect_silence(1000);
    cache(2, "{\"other\":1,\"a\":1}");
    want("a", "1");
    expect_silence(3600 * 1000);
    cache(3, "{\"other\":1,\"a\":7}");
    expect_write("{\"other\":1,\"a\":1}", 409, "{}");
    want("a", NULL);
    expect_silence(1000);
    cache(4, "{\"other\":2,\"a\":7}");
    expect_write("{\"other\":2}", 200, object(5, "{\"other\":2}"));
}

static void a_field_that_an_older_server_drops_is_written_once(void **state)
{
    (void)state;
    want("new", "1");
    expect_write("{\"other\":1,\"new\":1}", 200, object(1, "{\"other\":1}"));
    expect_silence(3600 * 1000);
}

static void a_dropped_object_is_offered_again_after_an_hour(void **state)
{
    (void)state;
    want("new", "{\"a\":1}");
    expect_write("{\"other\":1,\"new\":{\"a\":1}}", 200, object(1, "{\"other\":1}"));
    expect_silence(3000 * 1000);
    script_turn(&script, 700 * 1000);
    write_due(NULL);
    const char *both = "{\"other\":1,\"new\":{\"a\":1}}";
    expect_write(both, 200, object(2, both));
    cache(2, both);
    expect_silence(7200 * 1000);
}

static void a_rejected_member_blocks_no_other(void **state)
{
    (void)state;
    assert_int_equal(status_writer_set(&writer, "bad", parse("1")), 1);
    want("good", "1");
    expect_write("{\"other\":1,\"bad\":1,\"good\":1}", 400, "{}");
    expect_write("{\"other\":1,\"bad\":1}", 400, "{}");
    expect_write("{\"other\":1,\"good\":1}", 200, object(2, "{\"other\":1,\"good\":1}"));
    cache(2, "{\"other\":1,\"good\":1}");
    expect_silence(3600 * 1000);
}

static void a_failed_write_is_repeated_after_a_delay_with_the_latest_value(void **state)
{
    (void)state;
    want("a", "1");
    expect_write("{\"other\":1,\"a\":1}", 503, "{}");
    want("a", "2");
    expect_silence(100);
    script_turn(&script, 1000);
    expect_write("{\"other\":1,\"a\":2}", 200, object(2, "{\"other\":1,\"a\":2}"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_writer, close_writer)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_missing_object_is_created_with_its_owner),
        TEST(only_changes_are_written_and_other_members_stay),
        TEST(a_field_that_an_older_server_drops_is_written_once),
        TEST(a_dropped_object_is_offered_again_after_an_hour),
        TEST(a_rejected_member_blocks_no_other),
        TEST(a_failed_write_is_repeated_after_a_delay_with_the_latest_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

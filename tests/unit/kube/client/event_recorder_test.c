/* Counts, aggregation, the rate limit, and what happens while the API is away. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "kube/client/event_recorder.h"
#include "lib/base/str_buffer.h"
#include "script.h"

#define EVENTS "/api/v1/namespaces/ns/events"

enum { SECOND_MS = 1000, MINUTE_MS = 60 * 1000 };

static struct script s;
static struct event_recorder *recorder;

static int setup(void **state)
{
    (void)state;
    script_init(&s);
    return event_recorder_new(&s.client, 1, &recorder);
}

static int teardown(void **state)
{
    (void)state;
    event_recorder_free(recorder);
    script_done(&s);
    return mem_live_count() == 0 ? 0 : -1;
}

static void record(const char *name, const char *type, const char *reason, const char *message)
{
    const struct api_event e = {"v1", "Pod",  "ns", name, name,   "7",
                                "",   "test", "",   type, reason, message};
    event_record(recorder, &e);
}

static void record_numbered(int number)
{
    char message[32];
    STR_MUST_FORMAT(message, sizeof message, "pod %d", number);
    record("a", "Normal", "Created", message);
}

static const struct script_call *expect(const char *method, const char *part, int status)
{
    struct script_call *c = script_find(&s, method, EVENTS);
    assert_non_null(c);
    if (!strstr(c->body, part))
        fail_msg("%s is not in %s", part, c->body);
    script_answer(c, status, "{}");
    return c;
}

static void a_repeated_event_is_counted(void **state)
{
    (void)state;
    record("a", "Warning", "BackOff", "again");
    const struct script_call *first = expect("POST", "\"count\":1", 201);
    record("a", "Warning", "BackOff", "again");
    record("a", "Warning", "BackOff", "again");
    script_turn(&s, SECOND_MS);
    const struct script_call *second = expect("PATCH", "\"count\":3", 200);
    assert_non_null(strstr(first->body, second->path + sizeof EVENTS));
    record("a", "Warning", "BackOff", "again");
    script_turn(&s, SECOND_MS);
    expect("PATCH", "\"count\":4", 404); /* it has expired */
    expect("POST", "\"count\":4", 201);
    assert_int_equal(s.count, 4);
}

static void similar_events_are_combined_from_the_tenth(void **state)
{
    (void)state;
    for (int i = 1; i <= 1000; i++)
        record_numbered(i);
    for (int i = 1; i <= 9; i++)
        expect("POST", "\"message\":\"pod ", 201);
    expect("POST", "\"count\":991", 201);
    assert_non_null(strstr(s.calls[9].body, "\"(combined from similar events): pod 1000\""));
    script_turn(&s, 9LL * MINUTE_MS);
    record_numbered(1001);
    script_turn(&s, SECOND_MS);
    expect("PATCH", "similar events): pod 1001", 200);
    script_turn(&s, 11LL * MINUTE_MS);
    record_numbered(1002);
    expect("POST", "\"message\":\"pod 1002\"", 201);
}

static void updates_are_limited_but_new_events_are_not(void **state)
{
    (void)state;
    for (int i = 0; i < 100; i++) {
        record("a", "Warning", "Unhealthy", "probe failed");
        script_turn(&s, SECOND_MS);
        if (s.calls[s.count - 1].open)
            script_answer(&s.calls[s.count - 1], 200, "{}");
    }
    assert_int_equal(s.count, 25);
    record("a", "Warning", "Evicted", "no memory");
    expect("POST", "no memory", 201);
    script_turn(&s, 5LL * MINUTE_MS);
    record("a", "Warning", "Unhealthy", "probe failed");
    script_turn(&s, SECOND_MS);
    expect("PATCH", "\"count\":101", 200);
}

static void events_outlast_an_outage_but_not_a_rejection(void **state)
{
    (void)state;
    record("a", "Normal", "First", "");
    record("b", "Normal", "Second", "");
    record("c", "Normal", "Third", "");
    expect("POST", "First", 503);
    assert_null(script_find(&s, "POST", EVENTS));
    script_turn(&s, SECOND_MS);
    expect("POST", "First", 201);
    expect("POST", "Second", 403);
    expect("POST", "Third", 201);
    script_turn(&s, MINUTE_MS);
    assert_int_equal(s.count, 4);
}

static void the_oldest_are_forgotten(void **state)
{
    char name[16];
    (void)state;
    for (int i = 0; i < EVENT_RECORDS_MAX + 2; i++) {
        STR_MUST_FORMAT(name, sizeof name, "p%d", i);
        record(name, "Normal", "Started", "");
    }
    expect("POST", "\"uid\":\"p2\"", 201);
}

static void the_namespace_with_the_most_events_loses_them(void **state)
{
    const struct api_event e = {"v1", "Pod",  "quiet", "p",      "p",       "7",
                                "",   "test", "",      "Normal", "Started", ""};
    char name[16];
    (void)state;
    event_record(recorder, &e);
    for (int i = 0; i < EVENT_RECORDS_MAX + 2; i++) {
        STR_MUST_FORMAT(name, sizeof name, "p%d", i);
        record(name, "Normal", "Started", "");
    }
    assert_non_null(script_find(&s, "POST", "/api/v1/namespaces/quiet/events"));
}

static void a_long_name_is_cut_to_a_valid_one(void **state)
{
    char name[254] = "";
    (void)state;
    memset(name, 'a', 253);
    name[234] = '.';
    name[235] = 'b';
    record(name, "Normal", "Started", "");
    expect("POST", "a.b.3b9ac", 201);
    name[235] = '-';
    name[234] = 'b';
    record(name, "Normal", "Started", "");
    expect("POST", "ab.3b9ad", 201);
}

static void a_name_is_escaped_in_the_path(void **state)
{
    (void)state;
    record("a b?c%41", "Warning", "BackOff", "again");
    expect("POST", "\"a b?c%41.", 201);
    record("a b?c%41", "Warning", "BackOff", "again");
    script_turn(&s, SECOND_MS);
    assert_non_null(strstr(expect("PATCH", "\"count\":2", 200)->path, "/events/a%20b%3Fc%2541."));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_event_is_counted),
        TEST(similar_events_are_combined_from_the_tenth),
        TEST(updates_are_limited_but_new_events_are_not),
        TEST(events_outlast_an_outage_but_not_a_rejection),
        TEST(the_oldest_are_forgotten),
        TEST(the_namespace_with_the_most_events_loses_them),
        TEST(a_long_name_is_cut_to_a_valid_one),
        TEST(a_name_is_escaped_in_the_path),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

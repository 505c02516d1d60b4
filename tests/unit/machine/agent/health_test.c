/* The health line of the node's screen. */
#include "fake_agent.h"

#include "lib/codec/time.h"

static void *part;
static const char *shown;

static void show_health(void *ctx, const char *line)
{
    (void)ctx;
    shown = arena_strdup(&arena, line);
}

static const char *line_for(const char *pressure, const struct json *machine)
{
    shown = "unchanged";
    machine_part_health.sync(
        part, machine,
        tree("{'metadata':{'name':'n'},'status':{'conditions':[{'type':'Ready','status':'True'},"
             "{'type':'DiskPressure','status':'%s','message':'full'}]}}",
             pressure));
    return shown;
}

static void the_first_problem_is_shown_until_it_ends(void **state)
{
    char now[TIME_TEXT];
    (void)state;
    fake_open();
    fake.options.show_health = show_health;
    assert_int_equal(machine_part_health.start(&fake, &part), 0);
    time_format(loop_realtime_ns(fake.options.loop) / 1000, now);
    const struct json *crashed = tree(
        "{'status':{'processes':[{'name':'dns','lastError':'killed','lastErrorTime':'%s'}]}}", now);
    assert_string_equal(line_for("False", tree("{}")), "ok");
    assert_string_equal(line_for("False", tree("{}")), "unchanged");
    assert_string_equal(line_for("True", crashed), "n has DiskPressure: full (and 1 more)");
    assert_string_equal(line_for("True", tree("{}")), "n has DiskPressure: full");
    assert_non_null(strstr(line_for("False", crashed), "the process dns failed"));
    script_turn(&fake.script, 61000);
    assert_string_equal(line_for("False", crashed), "ok");
    const struct json *held = tree("{'status':{'processes':[{'name':'dns','state':'DiskWait'}]}}");
    assert_non_null(strstr(line_for("False", held), "dns does not respond, because it waits"));
    assert_string_equal(
        line_for("False", tree("{'status':{'release':{'phase':'Trial','message':'why'}}}")),
        "a new release is on trial: why");
    machine_part_health.stop(part);
    script_done(&fake.script);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_first_problem_is_shown_until_it_ends, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

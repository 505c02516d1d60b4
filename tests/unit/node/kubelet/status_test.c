/* The status that the kubelet writes for a pod. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fake_world.h"

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

#define STATUS(pod, path) api_text(&w, &a, "pods", "default", pod, "status." path)

static const char one[] = "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]";

static void a_rejected_status_is_reported_and_sent_again(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 3000);
    w.api.rejects = "containerStatuses";
    w.rt.start_error = "no such file";
    rt_exit(&w, "app", 1);
    world_run(&w, 3000);
    assert_true(api_has_event(&w, "FailedStatusUpdate", "rejected"));
    assert_string_equal(STATUS("p1", "conditions.2.type"), "Ready");
    assert_string_equal(STATUS("p1", "conditions.2.status"), "False");
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "true");
    world_run(&w, 20 * 60 * 1000);
    w.api.rejects = NULL;
    world_run(&w, 31 * 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "false");

    w.api.rejects = "conditions";
    api_delete_pod(&w, "p1", 1);
    world_run(&w, 10 * 1000);
    assert_null(api_get(&w, "pods", "default", "p1"));
}

static void pod_scheduled_gets_the_generation_and_keeps_its_time(void **state)
{
    (void)state;
    api_put(
        &w, "pods", "default", "p1",
        arena_printf(&a,
                     "{\"metadata\":{\"name\":\"p1\",\"namespace\":\"default\",\"uid\":\"uid-p1\","
                     "\"generation\":3},\"spec\":{\"nodeName\":\"n1\",%s},"
                     "\"status\":{\"conditions\":[{\"type\":\"PodScheduled\",\"status\":\"True\","
                     "\"lastTransitionTime\":\"2020-01-01T00:00:00Z\"}]}}",
                     one));
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "conditions.4.type"), "PodScheduled");
    assert_string_equal(STATUS("p1", "conditions.4.observedGeneration"), "3");
    assert_string_equal(STATUS("p1", "conditions.4.lastTransitionTime"), "2020-01-01T00:00:00Z");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_rejected_status_is_reported_and_sent_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pod_scheduled_gets_the_generation_and_keeps_its_time, setup,
                                        teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

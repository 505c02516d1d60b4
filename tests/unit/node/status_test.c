/* A pod's status that the API server rejects. */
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test_setup_teardown(
        a_rejected_status_is_reported_and_sent_again, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Ports of the node that lead to pods: which are told, and when they go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "fake_world.h"

static struct world w;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    w.api.pod_range = "10.244.0.0/24";
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    return mem_live_count() == 0 ? 0 : -1;
}

#define CONTAINER(name, more) "{\"name\":\"" name "\",\"image\":\"busybox\"," more "}"

static void open_as_long_as_the_pod_runs(void **state)
{
    (void)state;
    assert_int_equal(w.host_ports_told, 1); /* that there are none */
    assert_string_equal(w.host_ports, "");
    api_put_pod(&w, "a", "\"initContainers\":["
                CONTAINER("once", "\"ports\":[{\"containerPort\":1,\"hostPort\":1}]") ","
                CONTAINER("side", "\"restartPolicy\":\"Always\",\"ports\":[{\"containerPort\":53,\"hostPort\":5353,\"protocol\":\"UDP\",\"hostIP\":\"0.0.0.0\"}]") "],"
                "\"containers\":[" CONTAINER("c", "\"ports\":[{\"containerPort\":8080},{\"containerPort\":8080,\"hostPort\":80,"
                "\"hostIP\":\"192.168.1.5\",\"protocol\":\"TCP\"},{\"containerPort\":9,\"hostPort\":9,\"hostIP\":\"2001:db8::1\"}]") "]");
    api_put_pod(&w, "b", "\"hostNetwork\":true,\"containers\":[" CONTAINER("c", "\"ports\":[{\"containerPort\":81,\"hostPort\":81}]") "]");
    world_run(&w, 5000);
    assert_string_equal(w.host_ports, "udp :5353>10.244.0.2:53 tcp 192.168.1.5:80>10.244.0.2:8080 ");
    world_restart_node(&w);
    world_run(&w, 5000);
    assert_string_equal(w.host_ports, "udp :5353>10.244.0.2:53 tcp 192.168.1.5:80>10.244.0.2:8080 ");
    api_delete_pod(&w, "a", 0);
    world_run(&w, 5000);
    assert_string_equal(w.host_ports, "");
}

static void closed_when_the_pod_has_ended(void **state)
{
    (void)state;
    api_put_pod(&w, "job", "\"restartPolicy\":\"Never\",\"containers\":[" CONTAINER("c", "\"ports\":[{\"containerPort\":1,\"hostPort\":2}]") "]");
    world_run(&w, 5000);
    assert_string_equal(w.host_ports, "tcp :2>10.244.0.2:1 ");
    rt_exit(&w, "c", 0);
    world_run(&w, 5000);
    assert_string_equal(w.host_ports, "");
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {T(open_as_long_as_the_pod_runs), T(closed_when_the_pod_has_ended)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

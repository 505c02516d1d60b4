/* When the node gives policies to the runtime, and which pods wait for that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fake_world.h"

static struct world w;
static const char one[] = "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]";

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    api_put(
        &w, "networkpolicies", "default", "deny",
        "{\"metadata\":{\"name\":\"deny\",\"namespace\":\"default\",\"uid\":\"u\"},\"spec\":{"
        "\"podSelector\":{\"matchLabels\":{\"app\":\"closed\"}},\"policyTypes\":[\"Egress\"]}}");
    world_start_node(&w);
    world_run(&w, 2000);
    buf_clear(&w.rt.log);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    return mem_live_count() == 0 ? 0 : -1;
}

static void a_pod_is_isolated_before_it_has_a_link_and_through_a_restart(void **state)
{
    (void)state;
    api_put_pod(&w, "closed", one);
    world_run(&w, 2000);
    const char *isolated = strstr(buf_cstr(&w.rt.log), "policy_apply 1 pods");
    assert_true(isolated && strstr(isolated, "pod_create"));
    assert_true(api_has_event(&w, "NetworkPolicy", "Ingress is open; egress is limited by deny"));
    api_put_pod(&w, "open", one);
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "policy_apply"), 1);
    world_restart_node(&w);
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "policy_apply 0 pods"), 0);
    api_delete_pod(&w, "closed", 1);
    world_run(&w, 5000);
    assert_int_equal(rt_count(&w, "policy_apply 0 pods"), 1);
}

static void where_the_kernel_cannot_only_selected_pods_wait_and_say_why(void **state)
{
    (void)state;
    w.rt.policy_error = "needs CONFIG_NFT_CT";
    api_put_pod(&w, "closed", one);
    api_put_pod(&w, "open", one);
    world_run(&w, 20000);
    assert_int_equal(rt_count(&w, "pod_create"), 1);
    assert_true(api_has_event(&w, "FailedNetworkPolicy", w.rt.policy_error));
    w.rt.policy_error = NULL;
    world_run(&w, 6000);
    assert_int_equal(rt_count(&w, "pod_create"), 2);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_pod_is_isolated_before_it_has_a_link_and_through_a_restart),
        T(where_the_kernel_cannot_only_selected_pods_wait_and_say_why),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* When the node gives policies to the runtime, and which pods wait for that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fake_world.h"
#include "kube/machine_api/address_group.h"
#include "node/kubelet/policy/policy_table.h"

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
    assert_true(api_has_event(&w, "NetworkPolicy",
                              "Ingress is open; egress is limited by deny (allows nothing)"));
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

static void put_policy_in(const char *namespace, const char *name, const char *rules)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, 1 << 24);
    api_put(&w, "networkpolicies", namespace, name,
            arena_printf(
                &a,
                "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"%s\",\"uid\":\"%s\"},"
                "\"spec\":{\"podSelector\":{},\"policyTypes\":[\"Ingress\"],\"ingress\":[%s]}}",
                name, namespace, name, rules));
}

static void put_policy(const char *name, const char *rules)
{
    put_policy_in("default", name, rules);
}

static void a_rejected_policy_is_reported_and_retried_until_it_is_accepted(void **state)
{
    (void)state;
    api_put_pod(&w, "open", one);
    world_run(&w, 2000);
    w.rt.policy_rejection = "refused";
    put_policy("all", "{}");
    world_run(&w, 1000);
    assert_true(api_has_event(
        &w, "FailedNetworkPolicy",
        "NetworkPolicy all isolates its pods on node n1 but allows no traffic: refused"));
    w.rt.policy_rejection = NULL;
    buf_clear(&w.rt.log);
    world_run(&w, 30000);
    assert_int_equal(rt_count(&w, "policy_apply"), 1);
}

static void a_policy_beyond_the_limit_allows_nothing_and_blocks_no_other(void **state)
{
    struct buf rules CLEANUP_BUF = {0};
    (void)state;
    buf_init(&rules, 1 << 20);
    for (int i = 0; i < 70000; i++) /* four entries each */
        buf_puts(&rules, i ? ",{}" : "{}");
    api_put_pod(&w, "open", one);
    put_policy("huge", buf_cstr(&rules));
    put_policy("small", "{}");
    world_run(&w, 2000);
    assert_true(api_has_event(&w, "FailedNetworkPolicy", "NetworkPolicy huge isolates"));
    assert_true(api_has_event(&w, "NetworkPolicy", "small (from"));
    assert_int_equal(rt_count(&w, "pod_create"), 1);
}

#define PEER "{\"podSelector\":{\"matchLabels\":{\"app\":\"web\"}}}"

static void put_group(int first, int count)
{
    struct arena a CLEANUP_ARENA = {0};
    struct buf text CLEANUP_BUF = {0};
    struct json *peer;
    arena_init(&a, 1 << 20);
    buf_init(&text, 1 << 20);
    assert_int_equal(json_parse(&a, STR(PEER), NULL, &peer, &(struct err){0}), 0);
    const char *name = address_group_name(&a, peer);
    buf_printf(&text, "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"default\"},\"addresses\":[",
               name);
    for (int i = first; i < first + count; i++)
        buf_printf(&text, "%s\"10.1.%d.%d\"", i > first ? "," : "", i / 256, i % 256);
    buf_puts(&text, "]}");
    api_put(&w, "addressgroups", "default", name, buf_cstr(&text));
    world_run(&w, 2000);
}

static void put_friends(void)
{
    api_put(
        &w, "networkpolicies", "default", "friends",
        "{\"metadata\":{\"name\":\"friends\",\"namespace\":\"default\",\"uid\":\"f\"},\"spec\":{"
        "\"podSelector\":{},\"policyTypes\":[\"Ingress\",\"Ingress\"],\"ingress\":[{\"from\":[" PEER
        ",{\"ipBlock\":{\"cidr\":\"10.0.0.0/8\",\"except\":[\"10.0.0.0/9\"]}}],"
        "\"ports\":[{\"protocol\":\"TCP\",\"port\":80,\"endPort\":90}]}]}}");
    api_put_pod(&w, "one", one);
    world_run(&w, 2000);
}

static void a_change_does_not_give_two_thousand_peers_again(void **state)
{
    (void)state;
    put_friends();
    put_group(0, 2000);
    assert_int_equal(rt_count(&w, "policy_apply 0 pods, 2000 entries for 0"), 1);
    put_group(1, 2000);
    assert_int_equal(rt_count(&w, "policy_apply 0 pods, 1 entries for 1"), 1);
    api_put_pod(&w, "two", one);
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "policy_apply 2 pods, 8 entries for 6"), 1);
    w.rt.policy_error = "refused";
    put_group(2, 2000);
    assert_int_equal(rt_count(&w, "policy_apply 2 pods, 2007 entries for 0"), 1); /* at once */
    w.rt.policy_error = NULL;
    world_run(&w, 6000);
    assert_int_equal(rt_count(&w, "policy_apply 2 pods, 2007 entries for 0"), 2);
}

static void too_many_peers_match_nothing_and_new_restrictions_apply(void **state)
{
    struct buf rules CLEANUP_BUF = {.max_bytes = 1 << 20};
    (void)state;
    for (int i = 0; i < 62000; i++)
        buf_puts(&rules, i ? ",{}" : "{}");
    put_policy("large", buf_cstr(&rules));
    put_friends();
    put_group(0, 10);
    put_group(0, 53000);
    assert_int_equal(rt_count(&w, "policy_apply 0 pods, 0 entries for 10"), 1);
    assert_true(api_has_event(&w, "FailedNetworkPolicy", "match no peer"));
    put_policy("new", "");
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "policy_apply 3 pods"), 1);
    put_group(0, 100);
    assert_int_equal(rt_count(&w, "policy_apply 0 pods, 100 entries for 0"), 1);
}

static void the_largest_namespace_is_the_one_that_does_not_fit(void **state)
{
    static const char *const namespaces[] = {"default", "b"};
    struct buf rules CLEANUP_BUF = {.max_bytes = 1 << 20};
    (void)state;
    api_put_pod(&w, "open", one);
    api_put(&w, "pods", "b", "p",
            "{\"metadata\":{\"name\":\"p\",\"namespace\":\"b\",\"uid\":\"b\"},\"spec\":{"
            "\"nodeName\":\"n1\",\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]}}");
    for (int i = 0; i < 62490; i++) /* they fit alone */
        buf_puts(&rules, i ? ",{}" : "{}");
    const char *few = buf_cstr(&rules) + buf_len(&rules) - (3 * 20 - 1);
    for (int i = 0; i < 2; i++) {
        put_policy_in(namespaces[i], "large", buf_cstr(&rules));
        put_policy_in(namespaces[!i], "small", few);
        world_run(&w, 2000);
        assert_true(api_has_event(&w, "FailedNetworkPolicy", "NetworkPolicy large isolates"));
        assert_false(api_has_event(&w, "FailedNetworkPolicy", "NetworkPolicy small isolates"));
        api_remove(&w, "networkpolicies", namespaces[i], "large");
        api_remove(&w, "networkpolicies", namespaces[!i], "small");
    }
}

static void a_pod_is_told_what_its_policies_allow(void **state)
{
    (void)state;
    put_friends();
    assert_true(api_has_event(&w, "NetworkPolicy",
                              "Ingress is limited by friends (from pods app=web of this namespace "
                              "or 10.0.0.0/8 except 10.0.0.0/9 on TCP 80-90); egress is open"));
}

/* The number names a chain in the kernel, which outlives the process and the release. */
static void a_policy_has_the_same_number_in_every_process(void **state)
{
    struct arena a CLEANUP_ARENA = {.cap_bytes = 1 << 20};
    struct json *policy;
    const struct str text = STR("{\"metadata\":{\"namespace\":\"default\",\"uid\":\"0123456789\"},"
                                "\"spec\":{\"podSelector\":{},\"policyTypes\":[\"Egress\"]}}");
    struct policy_pod pod = {.namespace = "default",
                             .addrs = &(struct net_addr){.family = 4, .ip = {10, 0, 0, 1}},
                             .addr_count = 1};
    struct policy_input in = {.arena = &a, .pods = &pod, .pod_count = 1, .entries.max_bytes = 4096};
    (void)state;
    assert_int_equal(json_parse(&a, text, NULL, &policy, NULL), 0);
    assert_true(policy_table_add(&in, policy));
    assert_int_equal(policy_table_of(&in.entries, NULL).at[0].number,
                     str_hash_stable(STR("0123456789")));
    in.max_entries = policy_table_of(&in.entries, NULL).count;
    assert_false(policy_table_add(&in, policy)); /* and takes no room, since the pod is isolated */
    assert_int_equal(policy_table_of(&in.entries, NULL).count, in.max_entries);
    buf_done(&in.entries);
}

/* All namespaces share the arena, and no policy is applied once it fails. */
static void many_policies_do_not_fill_the_arena(void **state)
{
    enum { COUNT = 1000 };
    struct arena a CLEANUP_ARENA = {.cap_bytes = 1 << 20};
    struct json *policy, *tree = json_new(&a, JSON_OBJECT), *container = json_new(&a, JSON_OBJECT);
    const struct str text =
        STR("{\"metadata\":{\"namespace\":\"default\"},\"spec\":{\"podSelector\":{},"
            "\"policyTypes\":[\"Ingress\"],\"ingress\":[{\"ports\":[{\"port\":\"p7\"}]}]}}");
    struct policy_pod pod = {.namespace = "default",
                             .addrs = &(struct net_addr){.family = 4, .ip = {10, 0, 0, 1}},
                             .addr_count = 1};
    struct policy_input in = {.arena = &a, .pods = &pod, .pod_count = 1, .entries.max_bytes = 4096};
    (void)state;
    json_append(&a, json_array_at(&a, json_object_at(&a, tree, "spec"), "containers"), container);
    for (int i = 1; i <= COUNT; i++) {
        struct json *port = json_new(&a, JSON_OBJECT);
        json_set_cstr(&a, port, "name", arena_printf(&a, "p%d", i));
        json_set_i64(&a, port, "containerPort", i);
        json_append(&a, json_array_at(&a, container, "ports"), port);
    }
    policy_pod_read(&pod, &a, tree);
    assert_int_equal(json_parse(&a, text, NULL, &policy, NULL), 0);
    for (int i = 0; i < COUNT; i++) {
        buf_clear(&in.entries);
        assert_true(policy_table_add(&in, policy));
        assert_false(a.failed);
        const struct policy_table t = policy_table_of(&in.entries, NULL);
        assert_int_equal(t.at[t.count - 1].first.port, 7);
    }
    buf_done(&in.entries);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_rejected_policy_is_reported_and_retried_until_it_is_accepted, setup, teardown),
        cmocka_unit_test_setup_teardown(
            a_policy_beyond_the_limit_allows_nothing_and_blocks_no_other, setup, teardown),
        T(a_pod_is_isolated_before_it_has_a_link_and_through_a_restart),
        T(where_the_kernel_cannot_only_selected_pods_wait_and_say_why),
        T(a_change_does_not_give_two_thousand_peers_again),
        T(too_many_peers_match_nothing_and_new_restrictions_apply),
        T(the_largest_namespace_is_the_one_that_does_not_fit),
        T(a_pod_is_told_what_its_policies_allow),
        cmocka_unit_test(a_policy_has_the_same_number_in_every_process),
        cmocka_unit_test(many_policies_do_not_fill_the_arena),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

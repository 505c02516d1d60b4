/* Rules of a Service: which addresses, which backends, which policy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "node/service_proxy/table.h"

static struct arena arena;
static struct table_input in;

static struct json *tree(const char *text)
{
    struct json *j = NULL;
    struct err err = {0};
    if (json_parse(&arena, str_of(text), NULL, &j, &err) < 0)
        fail_msg("%s in %s", err.text, text);
    return j;
}

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, 1 << 20);
    in = (struct table_input){.arena = &arena, .node_name = "n1"};
    return net_addr_parse(STR("10.96.0.10"), false, &in.dns_addr);
}

static int teardown(void **state)
{
    (void)state;
    arena_done(&arena);
    return 0;
}

static const char slice[] =
    "{\"ports\":[{\"name\":\"http\",\"port\":8080,\"protocol\":\"TCP\"}],\"endpoints\":["
    "{\"addresses\":[\"10.244.0.5\"],\"nodeName\":\"n1\",\"conditions\":{\"ready\":true}},"
    "{\"addresses\":[\"10.244.1.6\"],\"nodeName\":\"n2\",\"conditions\":{\"ready\":true}},"
    "{\"addresses\":[\"10.244.0.7\"],\"nodeName\":\"n1\",\"conditions\":{\"ready\":false,\"serving\":true,\"terminating\":true}}]}";

static void add(const char *service, const char *slice_text)
{
    const struct json *slices[] = {tree(slice_text)};
    assert_int_equal(table_add(&in, tree(service), slices, 1), 0);
}

static void a_node_port_service_has_two_rules(void **state)
{
    (void)state;
    add("{\"spec\":{\"type\":\"NodePort\",\"clusterIPs\":[\"10.96.3.4\"],\"ports\":[{\"name\":\"http\",\"port\":80,\"nodePort\":30080,\"protocol\":\"TCP\"}]}}", slice);
    assert_int_equal(in.service_count, 2);
    assert_int_equal(in.services[0].vip.port, 80);
    assert_int_equal(in.services[0].backend_count, 2);
    assert_int_equal(in.services[0].backends[0].port, 8080);
    assert_false(in.services[0].masquerade);
    assert_true(in.services[1].node_port && in.services[1].masquerade);
    assert_int_equal(in.services[1].vip.port, 30080);
}

static void local_policy_keeps_to_this_node_and_the_client_s_address(void **state)
{
    (void)state;
    add("{\"spec\":{\"externalTrafficPolicy\":\"Local\",\"clusterIPs\":[\"10.96.3.4\"],\"ports\":[{\"name\":\"http\",\"port\":80,\"nodePort\":30080,\"protocol\":\"TCP\"}]}}", slice);
    assert_int_equal(in.services[0].backend_count, 2);
    assert_int_equal(in.services[1].backend_count, 1);
    assert_false(in.services[1].masquerade);
    assert_int_equal(in.services[1].backends[0].ip[3], 5);
    assert_true(in.services[1].local);
    assert_int_equal(in.services[1].inside_count, 2); /* the node's own pods reach all of them */
    assert_false(in.services[0].local);
}

#define ANNOTATED(conditions) \
    "{\"metadata\":{\"annotations\":{\"service.beta.kubernetes.io/load-balancer-source-ranges\":\"10.0.0.0/8, 192.0.2.0/24\"}}," \
    "\"spec\":{\"type\":\"LoadBalancer\",\"ports\":[{\"name\":\"http\",\"port\":80}]}," \
    "\"status\":{\"loadBalancer\":{\"ingress\":[{\"ip\":\"203.0.113.1\"}]},\"conditions\":[" conditions "]}}"

static void the_source_range_annotation_applies_to_a_pool_s_address_but_not_to_a_cloud_s(void **state)
{
    (void)state;
    add(ANNOTATED("{\"type\":\"machine.keelson.dev/AddressAssigned\",\"status\":\"True\"}"), slice);
    add(ANNOTATED(""), slice);
    assert_int_equal(in.service_count, 2);
    assert_int_equal(in.services[0].source_count, 2);
    assert_int_equal(in.services[1].source_count, 0);
}

static void a_balancer_s_address_has_its_source_ranges_also_as_an_external_one(void **state)
{
    (void)state;
    add("{\"spec\":{\"type\":\"LoadBalancer\",\"loadBalancerSourceRanges\":[\"10.0.0.0/8\",\" 192.0.2.0/24\"],"
        "\"externalIPs\":[\"203.0.113.1\",\"203.0.113.3\"],\"clusterIPs\":[\"10.96.3.4\"],"
        "\"ports\":[{\"name\":\"http\",\"port\":80,\"protocol\":\"TCP\"}]},"
        "\"status\":{\"loadBalancer\":{\"ingress\":[{\"ip\":\"203.0.113.1\"},{\"ip\":\"203.0.113.2\",\"ipMode\":\"Proxy\"}]}}}", slice);
    assert_int_equal(in.service_count, 4); /* not where the balancer ends connections itself */
    assert_int_equal(in.services[0].source_count, 0);
    assert_int_equal(in.services[1].vip.ip[3], 1);
    assert_int_equal(in.services[1].source_count, 2); /* of two rules for one address the first counts */
    assert_int_equal(in.services[1].sources[1].bits, 24);
    assert_int_equal(in.services[3].vip.ip[3], 3);
    assert_int_equal(in.services[3].source_count, 0);
}

static void serving_endpoints_that_terminate_are_the_last_resort(void **state)
{
    (void)state;
    add("{\"spec\":{\"clusterIPs\":[\"10.96.3.4\"],\"ports\":[{\"name\":\"http\",\"port\":80,\"protocol\":\"TCP\"}]}}",
        "{\"ports\":[{\"name\":\"http\",\"port\":8080,\"protocol\":\"TCP\"}],\"endpoints\":["
        "{\"addresses\":[\"10.244.0.7\"],\"conditions\":{\"ready\":false,\"serving\":true,\"terminating\":true}},"
        "{\"addresses\":[\"10.244.0.8\"],\"conditions\":{\"ready\":false,\"serving\":false,\"terminating\":false}}]}");
    assert_int_equal(in.services[0].backend_count, 1);
    assert_int_equal(in.services[0].backends[0].ip[3], 7);
}

/* CVE-2021-25737 */
static void an_address_that_the_api_has_not_checked_is_no_backend(void **state)
{
    static const char *const endpoints[][2] = {{"IPv4", "192.0.2.1"}, {"FQDN", "192.0.2.1"}, {"IPv6", "::ffff:192.0.2.1"}};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        add("{\"spec\":{\"clusterIPs\":[\"10.96.0.5\",\"fd00::5\"],\"ipFamilies\":[\"IPv4\",\"IPv6\"],\"ports\":[{\"port\":80}]}}",
            arena_printf(&arena, "{\"addressType\":\"%s\",\"ports\":[{\"port\":80}],\"endpoints\":[{\"addresses\":[\"%s\"]}]}",
                         endpoints[i][0], endpoints[i][1]));
        assert_int_equal(in.services[2 * i].backend_count + in.services[2 * i + 1].backend_count, i == 0);
    }
}

/* CVE-2021-25736 */
static void a_balancer_without_an_ip_takes_no_port_of_the_node(void **state)
{
    (void)state;
    add("{\"spec\":{\"type\":\"LoadBalancer\",\"clusterIPs\":[\"10.96.0.5\"],\"ports\":[{\"port\":80}]},"
        "\"status\":{\"loadBalancer\":{\"ingress\":[{\"hostname\":\"lb.example\"},{\"ip\":\"\"},{\"ip\":\"0.0.0.0\"}]}}}", slice);
    assert_int_equal(in.service_count, 1);
    assert_true(in.services[0].cluster_address);
}

static void what_has_no_rules_gets_none(void **state)
{
    (void)state;
    add("{\"spec\":{\"clusterIP\":\"None\",\"ports\":[{\"port\":80}]}}", slice);
    add("{\"spec\":{\"type\":\"ExternalName\",\"externalName\":\"x.y\",\"ports\":[{\"port\":80}]}}", slice);
    add("{\"spec\":{\"clusterIPs\":[\"10.96.0.10\"],\"ports\":[{\"name\":\"http\",\"port\":53,\"protocol\":\"UDP\"}]}}", slice); /* served here */
    assert_int_equal(in.service_count, 0);
    add("{\"spec\":{\"clusterIPs\":[\"10.96.0.1\"],\"sessionAffinity\":\"ClientIP\",\"ports\":[{\"name\":\"other\",\"port\":1,\"protocol\":\"TCP\"}]}}", slice);
    assert_int_equal(in.service_count, 1); /* no backends: rejected, not dropped */
    assert_int_equal(in.services[0].backend_count, 0);
    assert_int_equal(in.services[0].affinity_s, 10800);
}

#define HINTED(last, zone, node)                                                                   \
    "{\"addresses\":[\"10.244.0." last "\"],\"hints\":{\"forZones\":[{\"name\":\"" zone "\"}],"    \
    "\"forNodes\":[{\"name\":\"" node "\"}]}}"
#define THREE HINTED("1", "a", "n1") "," HINTED("2", "a", "n2") "," HINTED("3", "b", "n3")

static void hints_count_if_all_ready_endpoints_have_them_and_one_is_for_here(void **state)
{
    static const struct {
        const char *node, *zone, *endpoints;
        size_t chosen;
    } cases[] = {
        {"n1", "a", THREE, 1},
        {"n4", "a", THREE, 2},
        {"n4", "c", THREE, 3},
        {"n4", "", THREE, 3},
        {"n1", "a", THREE ",{\"addresses\":[\"10.244.0.4\"]}", 4},
        {"n1", "a", THREE ",{\"addresses\":[\"10.244.0.4\"],\"conditions\":{\"ready\":false}}", 1},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        in.node_name = cases[i].node;
        str_copy(in.node.zone, sizeof in.node.zone, str_of(cases[i].zone));
        add("{\"spec\":{\"clusterIP\":\"10.96.3.4\",\"ports\":[{\"port\":80}]}}",
            arena_printf(&arena, "{\"ports\":[{\"port\":1}],\"endpoints\":[%s]}", cases[i].endpoints));
        assert_int_equal(in.services[i].backend_count, cases[i].chosen);
    }
}

static void only_a_user_s_endpoints_of_kube_dns_take_the_dns_address(void **state)
{
    static const struct {
        const char *namespace, *address, *manager, *ready;
        size_t rules;
    } cases[] = {
        {"default", "\"clusterIP\":\"10.96.0.10\"", "user", "true", 0},
        {"kube-system", "\"externalIPs\":[\"10.96.0.10\"]", "user", "true", 0},
        {"kube-system", "\"clusterIP\":\"10.96.0.10\"", "cluster-dns.keelson.dev", "true", 0},
        {"kube-system", "\"clusterIP\":\"10.96.0.10\"", "user", "false", 0},
        {"kube-system", "\"clusterIP\":\"10.96.0.10\"", "user", "true", 1},
    };
    (void)state;
    in.dns_addr.port = 53;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        add(arena_printf(&arena, "{\"metadata\":{\"namespace\":\"%s\",\"name\":\"kube-dns\"},\"spec\":{%s,\"ports\":[{\"port\":53}]}}",
                         cases[i].namespace, cases[i].address),
            arena_printf(&arena, "{\"metadata\":{\"namespace\":\"kube-system\",\"labels\":{\"endpointslice.kubernetes.io/managed-by\":\"%s\"}},\"ports\":[{\"port\":1}],"
                                 "\"endpoints\":[{\"addresses\":[\"10.244.0.5\"],\"conditions\":{\"ready\":%s}}]}",
                         cases[i].manager, cases[i].ready));
        assert_int_equal(in.service_count, cases[i].rules);
    }
}

static void add_silent(struct silent_nodes *silent, const char *node)
{
    assert_int_equal(silent_nodes_add(silent, tree(node)), 0);
}

/* The last byte of each backend. */
static const char *backends_of(const char *endpoints)
{
    const char *text = "";
    add("{\"spec\":{\"clusterIPs\":[\"10.96.3.4\"],\"ports\":[{\"port\":80}]}}",
        arena_printf(&arena, "{\"ports\":[{\"port\":8080}],\"endpoints\":[%s]}", endpoints));
    const struct rules_service *rule = &in.services[in.service_count - 1];
    for (size_t i = 0; i < rule->backend_count; i++)
        text = arena_printf(&arena, "%s%d ", text, rule->backends[i].ip[3]);
    return text;
}

#define ON(node, number, more) "{\"addresses\":[\"10.0.0." #number "\"],\"nodeName\":\"" node "\"" more "}"
#define IN_ZONE(name)          ",\"hints\":{\"forZones\":[{\"name\":\"" name "\"}]}"
#define TERMINATES             ",\"conditions\":{\"ready\":false,\"serving\":true,\"terminating\":true}"

static void endpoints_on_silent_nodes_count_only_if_there_are_no_others(void **state)
{
    struct silent_nodes silent = {0};
    (void)state;
    add_silent(&silent, "{\"metadata\":{\"name\":\"n2\"},\"status\":{\"addresses\":[{\"type\":\"InternalIP\",\"address\":\"10.0.0.2\"}]}}");
    add_silent(&silent, "{\"metadata\":{\"name\":\"n4\"}}");
    in.silent = &silent;
    in.node.zone[0] = 'a';
    assert_string_equal(backends_of(ON("n2", 7, "") "," ON("n3", 8, "")), "8 ");
    assert_string_equal(backends_of(ON("n2", 7, "") "," ON("n4", 8, "")), "7 8 ");
    assert_string_equal(backends_of("{\"addresses\":[\"10.0.0.2\"]},{\"addresses\":[\"10.0.0.3\"]}"), "3 ");
    assert_string_equal(backends_of(ON("n2", 7, IN_ZONE("a")) "," ON("n3", 8, IN_ZONE("b"))), "8 ");
    assert_string_equal(backends_of(ON("n2", 7, "") "," ON("n3", 8, TERMINATES)), "8 ");
    assert_string_equal(backends_of(ON("n2", 7, "") "," ON("n4", 8, TERMINATES)), "7 ");
    assert_string_equal(backends_of(ON("n2", 7, TERMINATES)), "7 ");
    silent_nodes_clear(&silent);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_node_port_service_has_two_rules),
        T(local_policy_keeps_to_this_node_and_the_client_s_address),
        T(a_balancer_s_address_has_its_source_ranges_also_as_an_external_one),
        T(the_source_range_annotation_applies_to_a_pool_s_address_but_not_to_a_cloud_s),
        T(serving_endpoints_that_terminate_are_the_last_resort),
        T(hints_count_if_all_ready_endpoints_have_them_and_one_is_for_here),
        T(an_address_that_the_api_has_not_checked_is_no_backend),
        T(a_balancer_without_an_ip_takes_no_port_of_the_node),
        T(endpoints_on_silent_nodes_count_only_if_there_are_no_others),
        T(what_has_no_rules_gets_none),
        T(only_a_user_s_endpoints_of_kube_dns_take_the_dns_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

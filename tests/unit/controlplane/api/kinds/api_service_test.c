/* Services and who stands behind them: Endpoints and EndpointSlices. */
#include "../cases.h"

#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"

#define SERVICES "/api/v1/namespaces/default/services"
#define ENDPOINTS "/api/v1/namespaces/default/endpoints"
#define SLICES "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
#define SERVICE(...) J({"metadata":{"name":"s"},"spec":{"ports":[{"port":80}],__VA_ARGS__}})
#define PORTS(...) J({"metadata":{"name":"s"},"spec":{"ports":[__VA_ARGS__]}})
#define SUBSET(...) J({"metadata":{"name":"e"},"subsets":[{"addresses":[{"ip":"10.0.0.1"}],__VA_ARGS__}]})
#define SLICE(...) J({"metadata":{"name":"e"},"addressType":"IPv4",__VA_ARGS__})
#define IP "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"

static const struct invalid_case addresses[] = {
    {SERVICE("clusterIP":"10.96.0.9","clusterIPs":["10.96.0.8"]),
     "Invalid spec.clusterIPs: Invalid value: [\"10.96.0.8\"]: first value must match `clusterIP`"},
    {SERVICE("clusterIPs":["10.96.0.8"]),
     "Invalid spec.clusterIPs: Invalid value: [\"10.96.0.8\"]: must be empty when `clusterIP` is not "
     "specified"},
    {SERVICE("clusterIP":"10.96.0.8","clusterIPs":["10.96.0.8","10.96.0.8"]),
     "Invalid spec.clusterIPs: Invalid value: [\"10.96.0.8\",\"10.96.0.8\"]: may specify no more than "
     "one IP for each IP family"},
    {SERVICE("clusterIP":"None","clusterIPs":["None","10.96.0.8"]),
     "Invalid spec.clusterIPs: Invalid value: [\"None\",\"10.96.0.8\"]: 'None' must be the first and "
     "only value"},
    {SERVICE("clusterIP":"x"), "Invalid spec.clusterIPs[0]: Invalid value: \"x\": " IP},
    {SERVICE("ipFamilies":["IPv4","IPv4"],"ipFamilyPolicy":"Any"),
     "Duplicate spec.ipFamilies[1]: Duplicate value: \"IPv4\"\n"
     "NotSupported spec.ipFamilyPolicy: Unsupported value: \"Any\": supported values: "
     "\"PreferDualStack\", \"RequireDualStack\", \"SingleStack\""},
    {SERVICE("ipFamilies":["IPv6"]),
     "Invalid spec.ipFamilies[0]: Invalid value: \"IPv6\": not configured on this cluster"},
    {SERVICE("clusterIP":"10.96.0.8","ipFamilies":["IPv6"]),
     "Invalid spec.clusterIPs[0]: Invalid value: \"10.96.0.8\": expected an IPv6 value as indicated by "
     "`ipFamilies[0]`"},
    {SERVICE("clusterIP":"None","ipFamilyPolicy":"SingleStack","ipFamilies":["IPv4","IPv6"]),
     "Invalid spec.ipFamilyPolicy: Invalid value: \"SingleStack\": must be RequireDualStack or "
     "PreferDualStack when multiple `ipFamilies` are specified"},
    /* Addresses come first: nothing else is told. */
    {SERVICE("clusterIP":"10.0.0.1","sessionAffinity":"X"),
     "Invalid spec.clusterIPs: Invalid value: [\"10.0.0.1\"]: failed to allocate IP 10.0.0.1: the "
     "provided IP (10.0.0.1) is not in the valid range. The range of valid IPs is 10.96.0.0/12"},
    {J({"metadata":{"name":"s"},"spec":{"type":"ExternalName","externalName":"a.b","clusterIP":"10.96.0.8",
        "ipFamilies":["IPv4"]}}),
     "Forbidden spec.clusterIPs: Forbidden: may not be set for ExternalName services\n"
     "Forbidden spec.ipFamilies: Forbidden: may not be set for ExternalName services"},
    {NULL, NULL},
};

static const struct invalid_case services[] = {
    {PORTS({"port":80,"appProtocol":"a b","name":"a"},{"port":80,"name":"a"},{"port":81}),
     "Invalid spec.ports[0].appProtocol: Invalid value: \"a b\": " NAME_PART "\n"
     "Duplicate spec.ports[1].name: Duplicate value: \"a\"\n"
     "Duplicate spec.ports[1]: Duplicate value: {\"Name\":\"\",\"Protocol\":\"TCP\",\"AppProtocol\":null,"
     "\"Port\":80,\"TargetPort\":0,\"NodePort\":0}\n"
     "Required spec.ports[2].name: Required value"},
    {PORTS({"port":80,"nodePort":30001}),
     "Forbidden spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'"},
    {SERVICE("sessionAffinity":"ClientIP","sessionAffinityConfig":{"clientIP":{"timeoutSeconds":0}}),
     "Invalid spec.sessionAffinityConfig.clientIP.timeoutSeconds: Invalid value: 0: must be greater "
     "than 0 and less than 86400"},
    {SERVICE("loadBalancerSourceRanges":["1.2.3.4"],"allocateLoadBalancerNodePorts":true,
             "loadBalancerClass":"a","externalTrafficPolicy":"Local","healthCheckNodePort":5),
     "Forbidden spec.LoadBalancerSourceRanges: Forbidden: may only be used when `type` is "
     "'LoadBalancer'\n"
     "Invalid spec.LoadBalancerSourceRanges[0]: Invalid value: \"1.2.3.4\": must be a valid CIDR value, "
     "(e.g. 10.9.8.0/24 or 2001:db8::/64)\n"
     "Forbidden spec.allocateLoadBalancerNodePorts: Forbidden: may only be used when `type` is "
     "'LoadBalancer'\n"
     "Forbidden spec.loadBalancerClass: Forbidden: may only be used when `type` is 'LoadBalancer'\n"
     "Invalid spec.externalTrafficPolicy: Invalid value: \"Local\": may only be set for "
     "externally-accessible services\n"
     "Invalid spec.healthCheckNodePort: Invalid value: 5: may only be set when `type` is 'LoadBalancer' "
     "and `externalTrafficPolicy` is 'Local'"},
    {SERVICE("internalTrafficPolicy":"","trafficDistribution":"Near","externalIPs":["x","127.0.0.1"]),
     "Invalid spec.externalIPs[0]: Invalid value: \"x\": " IP "\n"
     "Invalid spec.externalIPs[1]: Invalid value: \"127.0.0.1\": may not be in the loopback range "
     "(127.0.0.0/8, ::1/128)\n"
     "NotSupported spec.internalTrafficPolicy: Unsupported value: \"\": supported values: \"Cluster\", "
     "\"Local\"\n"
     "NotSupported spec.trafficDistribution: Unsupported value: \"Near\": supported values: "
     "\"PreferClose\", \"PreferSameNode\", \"PreferSameZone\""},
    {NULL, NULL},
};

static const struct invalid_case endpoints[] = {
    {SUBSET("ports":[{"port":80}]), ""},
    {SUBSET("ports":[{"port":0},{"port":80,"name":"A","protocol":"X"}]),
     "Required subsets[0].ports[0].name: Required value\n"
     "Invalid subsets[0].ports[0].port: Invalid value: 0: must be between 1 and 65535, inclusive\n"
     "Invalid subsets[0].ports[1].name: Invalid value: \"A\": " LABEL "\n"
     "NotSupported subsets[0].ports[1].protocol: Unsupported value: \"X\": supported values: \"SCTP\", "
     "\"TCP\", \"UDP\""},
    {SUBSET("notReadyAddresses":[{"ip":"10.0.0.300","hostname":"A"},{"ip":"169.254.1.1"}]),
     "Invalid subsets[0].notReadyAddresses[0].ip: Invalid value: \"10.0.0.300\": " IP "\n"
     "Invalid subsets[0].notReadyAddresses[0].hostname: Invalid value: \"A\": " LABEL "\n"
     "Invalid subsets[0].notReadyAddresses[0].ip: Invalid value: \"10.0.0.300\": must be a valid IP "
     "address\n"
     "Invalid subsets[0].notReadyAddresses[1].ip: Invalid value: \"169.254.1.1\": may not be in the "
     "link-local range (169.254.0.0/16, fe80::/10)"},
    {NULL, NULL},
};

static const struct invalid_case slices[] = {
    {SLICE("endpoints":[{"addresses":["10.0.0.2"]}],"ports":[{"port":80}]), ""},
    {SLICE("endpoints":[{"addresses":["::5","x"],"nodeName":"A b","hostname":"H"},{"addresses":[]}]),
     "Invalid endpoints[0].addresses: Invalid value: \"::5\": must be an IPv4 address\n"
     "Invalid endpoints[0].addresses[1]: Invalid value: \"x\": " IP "\n"
     "Invalid endpoints[0].nodeName: Invalid value: \"A b\": a lowercase RFC 1123 subdomain must consist "
     "of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric "
     "character (e.g. 'example.com', regex used for validation is "
     "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')\n"
     "Invalid endpoints[0].hostname: Invalid value: \"H\": " LABEL "\n"
     "Required endpoints[1].addresses: Required value: must contain at least 1 address"},
    {SLICE("endpoints":[],"ports":[{"name":"a"},{"name":"a","protocol":""}]),
     "Duplicate ports[1].name: Duplicate value: \"a\"\n"
     "NotSupported ports[1].protocol: Unsupported value: \"\": supported values: \"SCTP\", \"TCP\", "
     "\"UDP\""},
    {NULL, NULL},
};

static const struct invalid_case warned[] = {
    {SERVICE("externalName":"a.b","externalIPs":["2001:DB8::1"]),
     "spec.externalIPs[0]: IPv6 address \"2001:DB8::1\" should be in RFC 5952 canonical format "
     "(\"2001:db8::1\")\n"
     "spec.externalName is ignored when spec.type is not \"ExternalName\""},
    {SERVICE("clusterIP":"None","sessionAffinity":"ClientIP"),
     "spec.SessionAffinity is ignored for headless services"},
    {NULL, NULL},
};

static void what_is_refused(void **state)
{
    check_created(*state, SERVICES, addresses);
    check_created(*state, SERVICES, services);
    check_created(*state, ENDPOINTS, endpoints);
    check_created(*state, SLICES, slices);
    check_warned(*state, SERVICES, warned);
}

static void who_writes_endpoints_may_take_any_family(void **state)
{
    struct answer *a = ask(*state, "POST", SERVICES, SERVICE("clusterIP":"None"));
    expect(a, 201);
    assert_string_equal(at(a, "spec.ipFamilyPolicy"), "RequireDualStack");
    assert_int_equal(json_count(json_path(a->json, "spec.ipFamilies")), 2);
}

static void balancers_get_a_port_to_ask_at(void **state)
{
    struct fixture *f = *state;
    struct answer *a = ask(f, "POST", SERVICES,
                           SERVICE("type":"LoadBalancer","externalTrafficPolicy":"Local"));
    expect(a, 201);
    int64_t port = int_at(a, "spec.healthCheckNodePort");
    assert_in_range(port, 30000, 32767);
    a = ask_with(f, NULL, "PATCH", SERVICES "/s", "application/merge-patch+json", NULL,
                 J({"spec":{"healthCheckNodePort":30001}})); /* allocated last, so not its own */
    expect(a, 422);
    a = ask_with(f, NULL, "PATCH", SERVICES "/s", "application/merge-patch+json", NULL,
                 J({"spec":{"type":"ClusterIP"}}));
    expect(a, 200);
    assert_null(json_path(a->json, "spec.healthCheckNodePort"));
    assert_string_equal(at(a, "spec.externalTrafficPolicy"), "");
    assert_null(json_path(a->json, "spec.allocateLoadBalancerNodePorts"));
}

static struct answer *patch(struct fixture *f, const char *body, int status)
{
    struct answer *a = ask_with(f, NULL, "PATCH", SERVICES "/s", "application/merge-patch+json", NULL, body);
    expect(a, status);
    return a;
}

static const char *second_ip(const struct answer *a)
{
    return json_cstr(json_at(json_path(a->json, "spec.clusterIPs"), 1));
}

static void a_second_family_is_taken_kept_and_given_back(void **state)
{
    static const char other[] = J({"metadata":{"name":"t"},"spec":{"clusterIP":"fd00:10:96:0::7","ports":[{"port":1}]}});
    struct fixture *f = *state;
    expect(ask(f, "POST", SERVICES, other), 422);
    expect(ask(f, "POST", SERVICES, SERVICE("clusterIP":"10.96.0.7","ipFamilyPolicy":"PreferDualStack")), 201);
    f->api->dual_stack = true;
    assert_string_equal(second_ip(patch(f, J({"metadata":{"labels":{"a":"b"}}}), 200)), "");
    patch(f, J({"spec":{"clusterIPs":["10.96.0.7","fd00:10:97::7"]}}), 422);
    patch(f, J({"spec":{"clusterIPs":["10.96.0.7","fd00:10:96::7"]}}), 200);
    expect(ask(f, "POST", SERVICES, other), 422);
    patch(f, J({"spec":{"clusterIPs":["10.96.0.7","fd00:10:96::8"]}}), 422);
    patch(f, J({"spec":{"clusterIPs":["10.96.0.7"]}}), 422);
    patch(f, J({"spec":{"ipFamilies":["IPv6","IPv4"]}}), 422);
    assert_string_equal(second_ip(ask(f, "PUT", SERVICES "/s", SERVICE("clusterIP":"10.96.0.7"))), "fd00:10:96::7");
    assert_string_equal(second_ip(patch(f, J({"spec":{"ipFamilyPolicy":"SingleStack"}}), 200)), "");
    expect(ask(f, "POST", SERVICES, other), 201);
    assert_non_null(strstr(second_ip(patch(f, J({"spec":{"ipFamilyPolicy":"RequireDualStack"}}), 200)), "fd00:10:96::"));
}

static void a_balancer_keeps_the_node_ports_that_it_has(void **state)
{
    struct answer *a = ask(*state, "POST", SERVICES, J({"metadata":{"name":"s"},"spec":{"type":"LoadBalancer",
        "ports":[{"name":"t","port":53,"nodePort":30053},{"name":"u","port":53,"protocol":"UDP"}]}}));
    expect(a, 201);
    a = patch(*state, J({"spec":{"allocateLoadBalancerNodePorts":false}}), 200);
    assert_int_equal(json_path_i64(json_at(json_path(a->json, "spec.ports"), 1), "nodePort", 0), 30053);
}

static struct answer *create_in(struct fixture *f, const char *namespace, const char *type, const char *protocol)
{
    return ask(f, "POST", arena_printf(&f->arena, "/api/v1/namespaces/%s/services", namespace),
               arena_printf(&f->arena, J({"metadata":{"generateName":"s"},"spec":{"type":"%s","ports":[{"port":80,"protocol":"%s"}]}}),
                            type, protocol));
}

static void expect_share(struct fixture *f, const char *type, int count, const char *words)
{
    for (int i = 0; i < count; i++)
        expect(create_in(f, "default", type, "TCP"), 201);
    const size_t notes = api_problems_state(f->api).count;
    struct answer *a = create_in(f, "default", type, "TCP");
    expect(a, 422);
    assert_non_null(strstr(at(a, "message"), words));
    assert_int_equal(api_problems_state(f->api).count, notes + 1);
}

static void namespaces_share_the_node_ports(void **state)
{
    struct fixture *f = *state;
    f->api->cluster.node_port_last = 30015;
    expect(ask(f, "POST", SERVICES, SERVICE("type":"NodePort")), 201);
    for (int i = 1; i < 16; i++) /* all of a tiny range */
        expect(create_in(f, "default", "NodePort", "TCP"), 201);
    f->api->cluster.node_port_last = 30063;
    expect_share(f, "NodePort", 45, "namespace default has 61 of the 64 TCP node ports");
    expect(create_in(f, "default", "NodePort", "UDP"), 201);
    for (int i = 0; i < 3; i++)
        expect(create_in(f, "kube-public", "NodePort", "TCP"), 201);
    patch(f, J({"spec":{"selector":{"a":"b"}}}), 200);
}

static void namespaces_share_the_cluster_ips(void **state)
{
#define CIDRS "/apis/networking.k8s.io/v1/servicecidrs"
    struct fixture *f = *state;
    assert_int_equal(net_prefix_parse(STR("10.96.0.0/26"), &f->api->cluster.services), 0);
    assert_int_equal(node_delete(&f->node, "/networking.k8s.io/servicecidrs/kubernetes"), 0);
    expect(ask(f, "POST", CIDRS, J({"metadata":{"name":"inner"},"spec":{"cidrs":["10.96.0.0/27"]}})), 201);
    expect_share(f, "ClusterIP", 57, "namespace default has 58 of the 62 IPv4 cluster IPs");
    expect(create_in(f, "kube-public", "ClusterIP", "TCP"), 201);
    expect(ask(f, "POST", CIDRS, J({"metadata":{"name":"more"},"spec":{"cidrs":["10.96.1.0/28"]}})), 201);
    expect(create_in(f, "default", "ClusterIP", "TCP"), 201);
}

static void the_lowest_node_ports_are_allocated_last(void **state)
{
    for (int i = 0; i < 2768; i++) {
        struct answer *a = create_in(*state, i < 2596 ? "default" : i < 2758 ? "kube-public" : "kube-system", "NodePort", "TCP");
        expect(a, 201);
        const int64_t port = json_path_i64(json_first(json_path(a->json, "spec.ports")), "nodePort", 0);
        assert_in_range(port, i < 2682 ? 30086 : 30000, i < 2682 ? 32767 : 30085);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_is_refused, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(who_writes_endpoints_may_take_any_family, fixture_setup_boot,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(balancers_get_a_port_to_ask_at, fixture_setup_boot,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(a_second_family_is_taken_kept_and_given_back, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(a_balancer_keeps_the_node_ports_that_it_has, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(namespaces_share_the_node_ports, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(namespaces_share_the_cluster_ips, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(the_lowest_node_ports_are_allocated_last, fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

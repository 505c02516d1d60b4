/* AddressPools that contain the addresses of machines, pods or other Services. */
#include "unit_fixture.h"

#define SERVICES "/api/v1/services"
#define NODES    "/api/v1/nodes"
#define STATUS   "/api/v1/namespaces/a/services/s/status"
#define META(name, more) \
    "\"metadata\":{\"name\":\"" name "\",\"uid\":\"u-" name "\",\"resourceVersion\":\"2\"" more "}"
#define NODE(name, address)                                                                      \
    "{" META(name, "") ",\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]," \
                       "\"addresses\":[{\"type\":\"InternalIP\",\"address\":\"" address "\"}]}}"
#define POOL(range) "{" META("lan", "") ",\"spec\":{\"addresses\":[\"" range "\"]}}"
#define SERVICE(spec, status)                                                          \
    "{" META("s", ",\"namespace\":\"a\"") ",\"spec\":{\"type\":\"LoadBalancer\"," spec \
                                          "\"ports\":[{\"port\":80}]},\"status\":{" status "}}"
#define ASSIGNED(address)                                                                    \
    "\"loadBalancer\":{\"ingress\":[{\"ip\":\"" address "\",\"ipMode\":\"VIP\"}]},"          \
    "\"conditions\":[{\"type\":\"machine.keelson.dev/AddressAssigned\",\"status\":\"True\"," \
    "\"reason\":\"PoolAddressAssigned\",\"message\":\"Assigned " address                     \
    " from AddressPool lan\"}]"

static struct unit_fixture f;

/* Node n1 has 192.0.2.1, and the API has the virtual IP 192.0.2.2. */
static void begin(void)
{
    unit_open(&f);
    f.ctl.api_addrs[1] = (struct net_addr){.family = 4, .ip = {192, 0, 2, 2}};
    f.ctl.pod_range = cluster_net_default.pods;
    unit_start(&f, load_balancer_start);
}

static void list_the_rest(const char *pool)
{
    unit_list(&f, "/apis/machine.keelson.dev/v1alpha1/addresspools", 2, pool);
    unit_list(&f, "/apis/discovery.k8s.io/v1/endpointslices", 2, "");
    unit_list(&f, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", 2, "");
    unit_list(&f, "/api/v1/namespaces", 2,
              "{" META("kube-system",
                       ",\"annotations\":{\"keelson.dev/node-load-balancers\":\"auto\"}") "}");
    unit_list(&f, NODES, 2, NODE("n1", "192.0.2.1"));
}

static void start(const char *pool, const char *service)
{
    begin();
    unit_list(&f, SERVICES, 2, service);
    list_the_rest(pool);
}

static int stop(void **state)
{
    (void)state;
    unit_close(&f);
    return 0;
}

static void expect_written(const char *text, bool present)
{
    const struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    if ((strstr(c->body, text) != NULL) != present)
        fail_msg("%s: %s", text, c->body);
}

static void machines_addresses_are_skipped(void **state)
{
    (void)state;
    start(POOL("192.0.2.1-192.0.2.9"), SERVICE("", ""));
    expect_written("\"ip\":\"192.0.2.3\"", true);
}

static void a_pool_without_others_says_why(void **state)
{
    (void)state;
    start(POOL("192.0.2.1-192.0.2.2"), SERVICE("", ""));
    expect_written("\"ip\"", false);
    expect_written("192.0.2.1 is the address of node n1", true);
}

static void the_virtual_ip_cannot_be_requested(void **state)
{
    (void)state;
    start(POOL("192.0.2.0/28"), SERVICE("\"loadBalancerIP\":\"192.0.2.2\",", ""));
    expect_written("\"ip\"", false);
    expect_written("192.0.2.2 is the API's virtual IP", true);
}

static void a_requested_node_serves_the_service_itself(void **state)
{
    (void)state;
    start(POOL("192.0.2.0/28"), SERVICE("\"loadBalancerIP\":\"192.0.2.1\",", ""));
    expect_written("\"ip\":\"192.0.2.1\",\"ipMode\":\"Proxy\"", true);
}

static void pods_addresses_are_not_assigned(void **state)
{
    (void)state;
    start(POOL("10.243.255.254-10.244.0.9"), SERVICE("", ""));
    expect_written("\"ip\"", false);
    expect_written("10.244.0.0/16 is the pod CIDR", true);
}

#define OTHER(spec) "{" META("t", ",\"namespace\":\"a\"") ",\"spec\":{" spec "}},"

static void other_services_addresses_are_skipped(void **state)
{
    (void)state;
    start(POOL("192.0.2.3-192.0.2.9"),
          OTHER("\"type\":\"LoadBalancer\",\"loadBalancerClass\":\"other\",\"clusterIPs\":[\"192.0."
                "2.3\"],"
                "\"externalIPs\":[\"192.0.2.4\"],\"loadBalancerIP\":\"192.0.2.5\"")
              SERVICE("", ""));
    expect_written("\"ip\":\"192.0.2.6\"", true);
}

static void an_external_ip_cannot_be_requested(void **state)
{
    (void)state;
    start(POOL("192.0.2.3-192.0.2.9"), OTHER("\"externalIPs\":[\"192.0.2.4\"]")
                                           SERVICE("\"loadBalancerIP\":\"192.0.2.4\",", ""));
    expect_written("\"ip\"", false);
    expect_written("in use by Service a/t", true);
}

static void an_address_that_a_node_gets_later_is_kept_and_reported(void **state)
{
    (void)state;
    start(POOL("192.0.2.0/28"),
          SERVICE("\"loadBalancerIP\":\"192.0.2.3\",", ASSIGNED("192.0.2.3")));
    assert_null(unit_write(&f, "PUT", STATUS));
    unit_event(&f, NODES, "ADDED", NODE("n2", "192.0.2.3"));
    expect_written("\"ip\":\"192.0.2.3\",\"ipMode\":\"VIP\"", true);
    expect_written("but 192.0.2.3 is the address of node n2", true);
}

#define SHARING ",\"annotations\":{\"metallb.io/allow-shared-ip\":\"key\"}"

#define BALANCER   "\"spec\":{\"type\":\"LoadBalancer\",\"ports\":[{\"port\":80}]}"
#define LARGE_META META("t#", ",\"namespace\":\"b\",\"finalizers\":[@]" SHARING)

static void large_services_with_the_same_sharing_key_stop_no_other(void **state)
{
    (void)state;
    begin();
    unit_list_large(&f, SERVICES,
                    "{" LARGE_META "," BALANCER ",\"status\":{" ASSIGNED("192.0.2.1#") "}}", 4,
                    1400 * 1000);
    list_the_rest(POOL("192.0.2.3-192.0.2.99"));
    unit_event(&f, SERVICES, "ADDED",
               "{" META("s", ",\"namespace\":\"a\"" SHARING) "," BALANCER "}");
    expect_written("\"ip\":\"192.0.2.3\"", true);
}

#define REFUSED_STATUS "/api/v1/namespaces/b/services/t/status"

/* Refuses each write of the Service b/t for a second. Returns their number. */
static int refuse_writes(void)
{
    int count = 0;
    for (int i = 0; i < 100; i++) {
        struct script_call *c = unit_write(&f, "PUT", REFUSED_STATUS);
        if (c)
            script_answer(c, 403, "{\"kind\":\"Status\",\"code\":403,\"message\":\"denied\"}");
        count += c != NULL;
        unit_pass(&f, 10);
    }
    return count;
}

static void a_service_whose_status_is_refused_holds_up_no_other(void **state)
{
    (void)state;
    start(POOL("192.0.2.3-192.0.2.3"),
          "{" META("t", ",\"namespace\":\"b\"" SHARING) "," BALANCER "}");
    assert_in_range(refuse_writes(), 1, 12);
    unit_event(&f, SERVICES, "ADDED",
               "{" META("s", ",\"namespace\":\"a\"" SHARING) "," BALANCER "}");
    refuse_writes();
    expect_written("\"ip\":\"192.0.2.3\"", true);
}

/* The requests stay open, because they are for a pool that does not exist. */
static void two_namespaces_block_no_pool_with_requests(void **state)
{
    CLEANUP_BUF struct buf services = {.max_bytes = 64 * 1024};
    (void)state;
    buf_puts(&services, SERVICE("", ""));
    for (int n = 3; n <= 22; n++)
        buf_printf(&services,
                   ",{\"metadata\":{\"name\":\"r%d\",\"namespace\":\"%s\",\"uid\":\"u%d\","
                   "\"annotations\":{\"metallb.io/address-pool\":\"none\"}},\"spec\":{\"type\":"
                   "\"LoadBalancer\",\"loadBalancerIP\":\"192.0.2.%d\",\"ports\":[{\"port\":80}]}}",
                   n, n <= 12 ? "b" : "c", n, n);
    start(POOL("192.0.2.3-192.0.2.22"), buf_cstr(&services));
    expect_written("\"ip\":\"192.0.2.3\"", true);
}

#define T(f) cmocka_unit_test_teardown(f, stop)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(machines_addresses_are_skipped),
        T(a_pool_without_others_says_why),
        T(pods_addresses_are_not_assigned),
        T(other_services_addresses_are_skipped),
        T(an_external_ip_cannot_be_requested),
        T(large_services_with_the_same_sharing_key_stop_no_other),
        T(a_service_whose_status_is_refused_holds_up_no_other),
        T(two_namespaces_block_no_pool_with_requests),
        T(the_virtual_ip_cannot_be_requested),
        T(a_requested_node_serves_the_service_itself),
        T(an_address_that_a_node_gets_later_is_kept_and_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Which nodes get the queries that other service proxies send to kube-dns. */
#include "kube/machine_api/dns_endpoints.h"
#include "unit_fixture.h"

#define NODES  "/api/v1/nodes"
#define SLICES "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices"
#define NODE(name, address, annotations)                                                        \
    "{\"metadata\":{\"name\":\"" name "\",\"uid\":\"" name "\",\"resourceVersion\":\"2\","      \
    "\"annotations\":{\"" DNS_SERVED_ANNOTATION "\":\"k\"" annotations "}},\"status\":{"        \
    "\"nodeInfo\":{\"osImage\":\"k\"},\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}" \
    "],\"addresses\":[{\"type\":\"InternalIP\",\"address\":\"" address "\"}]}}"
#define REACHABLE    NODE("reachable", "192.0.2.1", "")
#define BEHIND_NAT   NODE("hidden", "192.0.2.2", ",\"" NODE_BEHIND_NAT "\":\"true\"")
#define READY(value) "\"ready\":" value ",\"serving\":" value "},\"nodeName\":\"hidden\""

static struct unit_fixture f;

/* The slices never reach the cache, so each is created again when it is due. */
static void expect_written(const char *text)
{
    bool found = false;
    for (struct script_call *c; (c = unit_write(&f, "POST", SLICES)); unit_pass(&f, 10)) {
        found |= strstr(c->body, text) != NULL;
        script_answer(c, 201, "{}");
    }
    assert_true(found);
}

static void nodes_behind_nat_serve_only_if_no_other_does(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, dns_endpoints_start);
    unit_list(&f, "/apis/discovery.k8s.io/v1/endpointslices", 2, "");
    unit_list(&f, "/api/v1/services", 2,
              "{\"metadata\":{\"name\":\"kube-dns\",\"namespace\":\"kube-system\",\"uid\":\"u\","
              "\"annotations\":{\"keelson.dev/served-by\":\"x\"}}}");
    unit_list(&f, NODES, 2, REACHABLE "," BEHIND_NAT);
    expect_written(READY("false"));
    unit_event(&f, NODES, "DELETED", REACHABLE);
    expect_written(READY("true"));
    unit_event(&f, NODES, "ADDED", REACHABLE);
    expect_written(READY("false"));
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_behind_nat_serve_only_if_no_other_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

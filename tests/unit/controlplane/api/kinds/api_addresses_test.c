/* IP addresses and CIDRs in all kinds, IPAddress objects, and the names of Services. */
#include "../api_fixture.h"

#include "controlplane/api/server.h"

#define CORE       "/api/v1/namespaces/default/"
#define NETWORKING "/apis/networking.k8s.io/v1/namespaces/default/"
#define SLICES     "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
#define ADDRESSES  "/apis/networking.k8s.io/v1/ipaddresses"

/* JSON is written with ' for ", and @ for the value. */
#define PORTS        "'ports':[{'port':80}]"
#define CONTAINERS   "'containers':[{'name':'c','image':'i'}]"
#define BLOCK(block) "'spec':{'egress':[{'to':[{'ipBlock':{" block "}}]}]}"
#define BACKEND      "'spec':{'defaultBackend':{'service':{'name':'3scale','port':{'number':80}}}}"
#define BALANCER     "'status':{'loadBalancer':{'ingress':[{'ip':'@'}]}}"
#define SLICE(type)  "'addressType':'" type "','endpoints':[{'addresses':['@']}]"

struct place {
    const char *collection, *key_prefix, *fields, *subresource;
};

static const char *object(struct fixture *f, const char *name, const char *fields,
                          const char *value)
{
    const int before = (int)strcspn(fields, "@");
    char *text = arena_printf(&f->arena, "{'metadata':{'name':'%s'},%.*s%s%s}", name, before,
                              fields, value, fields + before + !!fields[before]);
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    return text;
}

static void expect_fault(struct answer *a, const char *fault)
{
    expect(a, 422);
    if (!strstr(at(a, "message"), fault))
        fail_msg("no \"%s\" in: %s", fault, at(a, "message"));
}

static void stored(void *done, const struct store_result *result)
{
    assert_int_equal(result->rc, 0);
    *(bool *)done = true;
}

/* As if an earlier version had accepted `to`. */
static void replace_stored(struct fixture *f, const char *key, const char *from, const char *to)
{
    const struct str was = store_value_text(store_get(f->node.store, str_of(key)), &f->arena);
    const char *text = arena_strndup(&f->arena, was.p, was.n);
    bool done = false;
    for (const char *found; (found = strstr(text, from));)
        text = arena_printf(&f->arena, "%.*s%s%s", (int)(found - text), text, to,
                            found + strlen(from));
    const struct store_op put = {.key = str_of(key), .value = str_of(text)};
    assert_int_equal(store_txn(f->node.store, NULL, 0, &put, 1, stored, &done), 0);
    while (!done)
        fixture_turn(f, 1);
}

static struct answer *patch(struct fixture *f, const struct place *p, const char *name,
                            const char *value)
{
    return ask_with(f, NULL, "PATCH",
                    arena_printf(&f->arena, "%s/%s%s", p->collection, name, p->subresource),
                    "application/merge-patch+json", NULL, object(f, name, p->fields, value));
}

struct values {
    const char *valid, *zeros, *ambiguous[2], *fault;
};

static void check_place(struct fixture *f, const struct place *p, size_t number,
                        const struct values *v)
{
    const char *name = arena_printf(&f->arena, "o%zu", number);
    if (!p->subresource[0]) {
        expect_fault(ask(f, "POST", p->collection, object(f, name, p->fields, v->zeros)),
                     "must not have leading 0s");
        expect_fault(ask(f, "POST", p->collection, object(f, name, p->fields, v->ambiguous[0])),
                     v->fault);
    }
    expect(ask(f, "POST", p->collection, object(f, name, p->fields, v->valid)), 201);
    if (p->subresource[0]) {
        expect(patch(f, p, name, v->valid), 200);
        expect_fault(patch(f, p, name, v->ambiguous[0]), v->fault);
    }
    replace_stored(f, arena_printf(&f->arena, "%s%s", p->key_prefix, name), v->valid,
                   v->ambiguous[0]);
    expect(ask(f, "PATCH", arena_printf(&f->arena, "%s/%s%s", p->collection, name, p->subresource),
               "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}"),
           200);
    expect(patch(f, p, name, v->ambiguous[1]), 422);
}

static void ambiguous_addresses_are_rejected_unless_stored(void **state)
{
    static const struct values values = {"2001:db8::1",
                                         "192.0.02.1",
                                         {"::ffff:192.0.2.1", "::ffff:c000:202"},
                                         "must not be an IPv4-mapped"};
    static const struct place places[] = {
        {CORE "services", "/core/services/default/", "'spec':{" PORTS ",'externalIPs':['@']}", ""},
        {CORE "services", "/core/services/default/",
         "'spec':{" PORTS ",'type':'LoadBalancer'}," BALANCER, "/status"},
        {NETWORKING "ingresses", "/networking.k8s.io/ingresses/default/", BACKEND "," BALANCER,
         "/status"},
        {CORE "endpoints", "/core/endpoints/default/", "'subsets':[{'addresses':[{'ip':'@'}]}]",
         ""},
        {SLICES, "/discovery.k8s.io/endpointslices/default/", SLICE("IPv6"), ""},
        {CORE "pods", "/core/pods/default/",
         "'spec':{" CONTAINERS "},'status':{'podIP':null,'podIPs':[{'ip':'@'}]}", "/status"},
        {CORE "pods", "/core/pods/default/", "'spec':{" CONTAINERS ",'hostAliases':[{'ip':'@'}]}",
         ""},
        {CORE "pods", "/core/pods/default/",
         "'spec':{" CONTAINERS ",'dnsConfig':{'nameservers':['@']}}", ""},
    };
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++)
        check_place(*state, &places[i], i, &values);
}

static void ambiguous_cidrs_are_rejected_unless_stored(void **state)
{
    static const struct values values = {"192.0.2.0/24",
                                         "192.0.2.0/024",
                                         {"192.0.2.5/24", "192.0.2.6/24"},
                                         "must not have bits set"};
    static const struct place places[] = {
        {NETWORKING "networkpolicies", "/networking.k8s.io/networkpolicies/default/",
         BLOCK("'cidr':'@'"), ""},
        {NETWORKING "networkpolicies", "/networking.k8s.io/networkpolicies/default/",
         BLOCK("'cidr':'0.0.0.0/0','except':['@']"), ""},
        {CORE "services", "/core/services/default/",
         "'spec':{" PORTS ",'type':'LoadBalancer','loadBalancerSourceRanges':[' @']}", ""},
        {"/api/v1/nodes", "/core/nodes/", "'spec':{'podCIDR':'@'}", ""},
    };
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++)
        check_place(*state, &places[i], i, &values);
}

/* CVE-2021-25737 */
static void no_spelling_of_a_local_address_is_an_endpoint(void **state)
{
    static const char *const cases[][2] = {
        {"127.0.0.2", "loopback"},   {"::1", "loopback"},
        {"0:0::1", "canonical"},     {"169.254.7.7", "link-local"},
        {"fe80::1", "link-local"},   {"0.0.0.0", "unspecified"},
        {"::", "unspecified"},       {"::ffff:7f00:1", "IPv4-mapped"},
        {"0127.0.0.1", "leading 0s"}};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *ip = cases[i][0];
        expect_fault(ask(f, "POST", SLICES,
                         object(f, "s", strchr(ip, ':') ? SLICE("IPv6") : SLICE("IPv4"), ip)),
                     cases[i][1]);
    }
}

static struct answer *create_service(struct fixture *f, const char *name, const char *ip)
{
    return ask(f, "POST", CORE "services",
               object(f, name, "'spec':{" PORTS ",'clusterIP':'@'}", ip));
}

static struct answer *create_address(struct fixture *f, const char *ip)
{
    return ask(f, "POST", ADDRESSES,
               object(f, ip, "'spec':{'parentRef':{'resource':'gateways','name':'g'}}", ""));
}

static void an_address_belongs_to_a_service_or_an_ip_address(void **state)
{
    struct fixture *f = *state;
    f->api->dual_stack = true;
    expect(create_address(f, "fd00:10:96::7"), 201);
    expect_fault(create_service(f, "a", "fd00:10:96:0::7"), "already allocated");
    expect(ask(f, "DELETE", ADDRESSES "/fd00:10:96::7", NULL), 200);
    expect(create_service(f, "a", "fd00:10:96:0::7"), 201);
    expect(create_address(f, "fd00:10:96::7"), 409);

    assert_int_equal(net_prefix_parse(STR("192.0.2.0/30"), &f->api->cluster.services), 0);
    expect(create_address(f, "192.0.2.1"), 201);
    expect(create_address(f, "192.0.2.2"), 201);
    struct answer *a = create_service(f, "b", "");
    expect(a, 201); /* from the ServiceCIDR `kubernetes` */
    assert_null(strstr(at(a, "spec.clusterIP"), "192.0.2."));
}

static void the_name_of_a_service_may_begin_with_a_digit(void **state)
{
    struct fixture *f = *state;
    expect(create_service(f, "3scale", ""), 201);
    expect(ask(f, "POST", NETWORKING "ingresses", object(f, "i", BACKEND, "")), 201);
    expect_fault(create_service(f, "-3", ""), "RFC 1123 label");
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(ambiguous_addresses_are_rejected_unless_stored),
        WITH(ambiguous_cidrs_are_rejected_unless_stored),
        WITH(no_spelling_of_a_local_address_is_an_endpoint),
        WITH(an_address_belongs_to_a_service_or_an_ip_address),
        WITH(the_name_of_a_service_may_begin_with_a_digit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

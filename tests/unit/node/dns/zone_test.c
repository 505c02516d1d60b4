/* Names of the cluster: what is answered, what is there without a record of the type, what is not there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "tests/unit/kube/client/script.h"
#include "node/dns/reply.h"

static struct script script;
static struct zone zone = {.domain = "cluster.local", .self = {.family = 4, .ip = {10, 96, 0, 10}},
                           .cidrs = {{{.family = 4, .ip = {10, 96}}, 12}, {{.family = 6, .ip = {0xfd}}, 108},
                                     {{.family = 4, .ip = {10, 244}}, 16}, {{.family = 6, .ip = {0xfd, 0, 0, 1}}, 56}}};

static void list(const char *path, const char *items)
{
    static char text[16 * 1024];
    script_turn(&script, 1);
    struct script_call *c = script_find(&script, "GET", path);
    assert_non_null(c);
    snprintf(text, sizeof text, "{\"kind\":\"List\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"5\"},\"items\":[%s]}", items);
    script_answer(c, 200, text);
    script_turn(&script, 1);
}

#define META(name) "\"metadata\":{\"name\":\"" name "\",\"namespace\":\"default\",\"uid\":\"u-" name "\",\"resourceVersion\":\"3\"}"
#define SERVICE(name, spec) "{" META(name) ",\"spec\":{" spec "}}"
#define EXTERNAL(name, to) SERVICE(name, "\"type\":\"ExternalName\",\"externalName\":\"" to "\"")
#define PORTS "\"ports\":[{\"name\":\"http\",\"port\":80,\"protocol\":\"TCP\"},{\"name\":\"dns\",\"port\":53,\"protocol\":\"UDP\"}]"
#define SLICE(name, service, rest) "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"default\",\"uid\":\"u-" name "\",\"resourceVersion\":\"3\"," \
    "\"labels\":{\"kubernetes.io/service-name\":\"" service "\"}}," rest "}"

#define TEN(x) x "," x "," x "," x "," x "," x "," x "," x "," x "," x

static int setup(void **state)
{
    (void)state;
    script_init(&script);
    assert_int_equal(cache_new(&script.client, "/api/v1/services", NULL, NULL, &zone.services), 0);
    assert_int_equal(cache_new(&script.client, "/apis/discovery.k8s.io/v1/endpointslices", NULL, NULL, &zone.slices), 0);
    assert_int_equal(cache_new_metadata(&script.client, "/api/v1/namespaces", &zone.namespaces), 0);
    assert_int_equal(zone_init(&zone), 0);
    list("/api/v1/namespaces", "{\"metadata\":{\"name\":\"default\",\"uid\":\"n\",\"resourceVersion\":\"1\"}}");
    list("/api/v1/services",
         SERVICE("web", "\"clusterIP\":\"10.96.0.5\",\"clusterIPs\":[\"10.96.0.5\",\"fd00::0:5\"]," PORTS) ","
         SERVICE("db", "\"clusterIP\":\"None\",\"clusterIPs\":[\"None\"]," PORTS) ","
         SERVICE("empty", "\"clusterIP\":\"None\",\"clusterIPs\":[\"None\"]," PORTS) ","
         EXTERNAL("in", "Web.default.svc.cluster.local") "," EXTERNAL("twice", "in.default.svc.cluster.local.") ","
         EXTERNAL("nowhere", "none.default.svc.cluster.local") "," EXTERNAL("round", "round.default.svc.cluster.local") ","
         EXTERNAL("out", "Example.com") "," EXTERNAL("ip", "192.0.2.7"));
    list("/apis/discovery.k8s.io/v1/endpointslices",
         SLICE("db-1", "db", PORTS ",\"endpoints\":["
               "{\"addresses\":[\"10.244.0.5\"],\"hostname\":\"db-0\"},{\"addresses\":[\"10.244.0.6\"]},"
               "{\"addresses\":[\"10.244.0.7\"],\"hostname\":\"db-2\",\"conditions\":{\"ready\":false}}]") ","
         SLICE("web-1", "web", PORTS ",\"endpoints\":[{\"addresses\":[\"10.244.0.8\"]}]") ","
         SLICE("web-2", "web", "\"ports\":[{\"name\":\"all\"}],\"endpoints\":[{\"addresses\":[\"10.244.0.20\",\"10.244.0.21\"]}]") ","
         SLICE("same-1", "same", "\"endpoints\":[" TEN(TEN("{\"addresses\":[\"10.244.0.30\"]}")) "]") ","
         SLICE("web-6", "web", PORTS ",\"endpoints\":[{\"addresses\":[\"fd00:1:0:2::\"]}]") ","
         SLICE("db-6", "db", PORTS ",\"endpoints\":[{\"addresses\":[\"FD00:1::5\"],\"hostname\":\"db-0\"}]"));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    cache_free(zone.services);
    cache_free(zone.slices);
    cache_free(zone.namespaces);
    cache_free(zone.service_cidrs);
    script_done(&script);
    return 0;
}

static struct dns_query ask(struct buf *message, const char *name, uint16_t type)
{
    struct dns_query q;
    buf_init(message, 4096);
    assert_int_equal(dns_query_write(message, 7, name, type), 0);
    assert_int_equal(dns_query_parse(buf_str(message), &q), 0);
    return q;
}

static const char *type_name(uint16_t type)
{
    return type == DNS_A ? "A" : type == DNS_AAAA ? "AAAA" : type == DNS_CNAME ? "CNAME" : type == DNS_PTR ? "PTR"
           : type == DNS_SRV ? "SRV" : type == DNS_NS ? "NS" : type == DNS_SOA ? "SOA" : "?";
}

/* The answers as text, "NAME TYPE DATA;" each; "NXDOMAIN", "NODATA" without any. */
static const char *answer_text(struct str message)
{
    static char text[4096];
    size_t n = 0;
    struct dns_reader r;
    struct dns_entry e;
    struct dns_summary s;
    text[0] = 0;
    assert_int_equal(dns_summary(message, &s), 0);
    if (!s.answers)
        return s.rcode == DNS_NXDOMAIN ? "NXDOMAIN" : s.rcode == DNS_REFUSED ? "REFUSED" : s.rcode ? "?" : "NODATA";
    assert_int_equal(dns_reader_open(message, &r), 0);
    while ((r.questions || r.answers)) {
        bool question = r.questions;
        char data[DNS_NAME_TEXT] = "";
        assert_int_equal(dns_reader_next(&r, &e), 1);
        size_t at = e.data_at + (e.type == DNS_SRV ? 6 : 0);
        struct net_addr a = {.family = e.type == DNS_A ? 4 : 6};
        if (question)
            continue;
        if (e.type == DNS_A || e.type == DNS_AAAA) {
            memcpy(a.ip, e.data.p, e.data.n);
            net_addr_format(&a, false, data);
        } else
            assert_int_equal(dns_name_read(message, &at, data), 0);
        n += (size_t)snprintf(text + n, sizeof text - n, "%s %s %s;", e.name, type_name(e.type), data);
    }
    return text;
}

static const char *look(const char *name, uint16_t type)
{
    struct buf message CLEANUP_BUF, out CLEANUP_BUF;
    struct dns_query q = ask(&message, name, type);
    struct reply_missing missing;
    buf_init(&out, 65536);
    if (!zone_owns(&zone, &q))
        return "not ours";
    int rc = reply_write(&zone, &q, str_make(NULL, 0), 4096, &out, &missing);
    static char text[DNS_NAME_TEXT + 8];
    static uint64_t seed;
    dns_shuffle(out.data, buf_len(&out), seed++);
    snprintf(text, sizeof text, "ask %s", missing.name);
    return rc == 1 ? text : rc < 0 ? err_text(rc) : answer_text(buf_str(&out));
}

static void names_are_as_coredns_gives_them(void **state)
{
    static const struct {
        const char *name;
        uint16_t type;
        const char *answer;
    } cases[] = {
        {"web.default.svc.cluster.local", DNS_A, "web.default.svc.cluster.local A 10.96.0.5;"},
        {"web.default.svc.cluster.local", DNS_AAAA, "web.default.svc.cluster.local AAAA fd00::5;"},
        {"WEB.Default.SVC.cluster.local", DNS_A, "web.default.svc.cluster.local A 10.96.0.5;"},
        {"web.default.svc.cluster.local", DNS_CNAME, "NODATA"},
        {"_http._tcp.web.default.svc.cluster.local", DNS_SRV, "_http._tcp.web.default.svc.cluster.local SRV web.default.svc.cluster.local;"},
        {"_http._tcp.web.default.svc.cluster.local", DNS_A, "_http._tcp.web.default.svc.cluster.local A 10.96.0.5;"},
        {"_http._udp.web.default.svc.cluster.local", DNS_SRV, "NXDOMAIN"},
        {"10-244-0-8.web.default.svc.cluster.local", DNS_A, "10-244-0-8.web.default.svc.cluster.local A 10.244.0.8;"},
        {"10-244-0-9.web.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"db-0.db.default.svc.cluster.local", DNS_A, "db-0.db.default.svc.cluster.local A 10.244.0.5;"},
        {"db-0.db.default.svc.cluster.local", DNS_AAAA, "db-0.db.default.svc.cluster.local AAAA fd00:1::5;"},
        {"10-244-0-6.db.default.svc.cluster.local", DNS_AAAA, "NODATA"},
        {"10-244-0-20.web.default.svc.cluster.local", DNS_A, "10-244-0-20.web.default.svc.cluster.local A 10.244.0.20;"},
        {"10-244-0-21.web.default.svc.cluster.local", DNS_A, "10-244-0-21.web.default.svc.cluster.local A 10.244.0.21;"},
        {"10-244-0-21.web.default.svc.cluster.local", DNS_SRV, "NODATA"}, /* its port has no number */
        {"fd00-1-0-2--0.web.default.svc.cluster.local", DNS_AAAA, "fd00-1-0-2--0.web.default.svc.cluster.local AAAA fd00:1:0:2::;"},
        {"http.tcp.web.default.svc.cluster.local", DNS_SRV, "http.tcp.web.default.svc.cluster.local SRV web.default.svc.cluster.local;"},
        {"www.example.web.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"x._http._tcp.web.default.svc.cluster.local", DNS_SRV, "NXDOMAIN"},
        {"*.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"web.default.svc.cluster.local", DNS_PTR, "NODATA"},
        {"svc.cluster.local", DNS_NS, "NODATA"},
        {"other.cluster.local", DNS_NS, "NXDOMAIN"},
        {"1-2-3.default.pod.cluster.local", DNS_A, "NXDOMAIN"},
        {"1-2-3-4.other.pod.cluster.local", DNS_A, "NXDOMAIN"},
        {"cluster.local", 252, "REFUSED"}, /* AXFR */
        {"empty.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"none.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"default.svc.cluster.local", DNS_A, "NODATA"},
        {"other.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"example.com.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"example.com.cluster.local", DNS_A, "NXDOMAIN"},
        {"1-2-3-4.default.pod.cluster.local", DNS_A, "1-2-3-4.default.pod.cluster.local A 1.2.3.4;"},
        {"cluster.local", DNS_A, "NODATA"},
        {"cluster.local", DNS_NS, "cluster.local NS ns.dns.cluster.local;"},
        {"cluster.local", DNS_SOA, "cluster.local SOA ns.dns.cluster.local;"},
        {"ns.dns.cluster.local", DNS_A, "ns.dns.cluster.local A 10.96.0.10;"},
        {"example.com", DNS_A, "not ours"},
        /* Whom an address belongs to: others' are asked elsewhere. */
        {"5.0.96.10.in-addr.arpa", DNS_PTR, "5.0.96.10.in-addr.arpa PTR web.default.svc.cluster.local;"},
        {"5.0.244.10.in-addr.arpa", DNS_PTR, "5.0.244.10.in-addr.arpa PTR db-0.db.default.svc.cluster.local;"},
        {"6.0.244.10.in-addr.arpa", DNS_PTR, "6.0.244.10.in-addr.arpa PTR 10-244-0-6.db.default.svc.cluster.local;"},
        {"8.0.244.10.in-addr.arpa", DNS_PTR, "8.0.244.10.in-addr.arpa PTR 10-244-0-8.web.default.svc.cluster.local;"},
        {"21.0.244.10.in-addr.arpa", DNS_PTR, "21.0.244.10.in-addr.arpa PTR 10-244-0-21.web.default.svc.cluster.local;"},
        {"7.0.244.10.in-addr.arpa", DNS_PTR, "not ours"}, /* not ready */
        {"5.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa", DNS_PTR,
         "5.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa PTR web.default.svc.cluster.local;"},
        {"5.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.1.0.0.0.0.0.d.f.ip6.arpa", DNS_PTR,
         "5.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.1.0.0.0.0.0.d.f.ip6.arpa PTR db-0.db.default.svc.cluster.local;"},
        {"0.0.0.0.d.f.ip6.arpa", DNS_PTR, "not ours"},
        /* Names above them exist, as far up as the cluster's CIDRs reach. */
        {"0.96.10.in-addr.arpa", DNS_PTR, "NODATA"},
        {"96.10.in-addr.arpa", DNS_NS, "NODATA"},
        {"244.10.IN-ADDR.arpa", DNS_A, "NODATA"},
        {"0.0.0.0.0.0.1.0.0.0.0.0.d.f.ip6.arpa", DNS_PTR, "NODATA"},
        {"0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa", DNS_PTR, "NODATA"},
        {"0.0.0.0.0.1.0.0.0.0.0.d.f.ip6.arpa", DNS_PTR, "not ours"},
        {"10.in-addr.arpa", DNS_PTR, "not ours"},
        {"in-addr.arpa", DNS_SOA, "not ours"},
        {"1.96.10.in-addr.arpa", DNS_PTR, "not ours"},
        {"97.10.in-addr.arpa", DNS_PTR, "not ours"},
        {"096.10.in-addr.arpa", DNS_PTR, "not ours"},
        {"352.10.in-addr.arpa", DNS_PTR, "not ours"},
        {"+96.10.in-addr.arpa", DNS_PTR, "not ours"},
        {"0.5.0.96.10.in-addr.arpa", DNS_PTR, "not ours"},
        {"0.5.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa", DNS_PTR, "not ours"},
        /* External names, with what a C library needs to be content. */
        {"in.default.svc.cluster.local", DNS_A,
         "in.default.svc.cluster.local CNAME web.default.svc.cluster.local;web.default.svc.cluster.local A 10.96.0.5;"},
        {"twice.default.svc.cluster.local", DNS_AAAA,
         "twice.default.svc.cluster.local CNAME in.default.svc.cluster.local;in.default.svc.cluster.local CNAME "
         "web.default.svc.cluster.local;web.default.svc.cluster.local AAAA fd00::5;"},
        {"in.default.svc.cluster.local", DNS_CNAME, "in.default.svc.cluster.local CNAME web.default.svc.cluster.local;"},
        {"nowhere.default.svc.cluster.local", DNS_A, "NODATA"},
        {"round.default.svc.cluster.local", DNS_A, "NODATA"},
        {"ip.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"out.default.svc.cluster.local", DNS_AAAA, "ask example.com"},
        {"out.default.svc.cluster.local", DNS_SRV, "NODATA"},
        {"out.default.svc.cluster.local", DNS_TXT, "NODATA"},
        {"replica.in.default.svc.cluster.local", DNS_A, "NXDOMAIN"},
        {"a.b.out.default.svc.cluster.local", DNS_CNAME, "NXDOMAIN"},
        {"_tcp.out.default.svc.cluster.local", DNS_SRV, "NXDOMAIN"},
        {"_http._tcp.out.default.svc.cluster.local", DNS_SRV, "NXDOMAIN"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *answer = look(cases[i].name, cases[i].type);
        if (strcmp(answer, cases[i].answer))
            fail_msg("%s %s: %s, not %s", cases[i].name, type_name(cases[i].type), answer, cases[i].answer);
    }
}

static void what_an_external_name_leads_to_comes_along(void **state)
{
    struct buf message CLEANUP_BUF, other CLEANUP_BUF, third CLEANUP_BUF, outside CLEANUP_BUF, out CLEANUP_BUF;
    struct dns_query q = ask(&message, "out.default.svc.cluster.local", DNS_A), asked = ask(&other, "example.com", DNS_A);
    struct dns_record records[] = {{.type = DNS_CNAME, .target = "cdn.example.net", .ttl_s = 60},
                                   {.type = DNS_A, .owner = "cdn.example.net", .ttl_s = 60, .addr = {.family = 4, .ip = {192, 0, 2, 1}}}};
    struct dns_answer from = {.records = records, .record_count = 2};
    struct reply_missing missing;
    (void)state;
    buf_init(&outside, 4096);
    buf_init(&out, 4096);
    dns_answer_write(&outside, &asked, &from, 1232);
    assert_int_equal(reply_write(&zone, &q, buf_str(&outside), 1232, &out, &missing), 0);
    assert_string_equal(answer_text(buf_str(&out)),
                        "out.default.svc.cluster.local CNAME example.com;example.com CNAME cdn.example.net;cdn.example.net A 192.0.2.1;");
    /* The service leads elsewhere by now: the client asks again. */
    asked = ask(&third, "web.example.com", DNS_A);
    buf_clear(&outside);
    dns_answer_write(&outside, &asked, &from, 1232);
    assert_int_equal(reply_write(&zone, &q, buf_str(&outside), 1232, &out, &missing), -E_SYNTAX);
}

static void an_added_service_cidr_has_its_reverse_names_too(void **state)
{
    struct script_call *watch = script_find(&script, "GET", "/api/v1/services");
    (void)state;
    assert_false(zone_exceeds_cidrs(&zone));
    script_head(watch, 200);
    script_data(watch, "{\"type\":\"ADDED\",\"object\":" SERVICE("last", "\"clusterIPs\":[\"10.111.255.254\"]") "}\n");
    script_turn(&script, 1);
    assert_false(zone_exceeds_cidrs(&zone));
    script_data(watch, "{\"type\":\"ADDED\",\"object\":" SERVICE("added", "\"clusterIPs\":[\"10.112.0.1\"]") "}\n");
    script_turn(&script, 1);
    assert_true(zone_exceeds_cidrs(&zone));
    assert_string_equal(look("0.112.10.in-addr.arpa", DNS_PTR), "not ours");
    assert_int_equal(cache_new(&script.client, "/apis/networking.k8s.io/v1/servicecidrs", NULL, NULL, &zone.service_cidrs), 0);
    list("/apis/networking.k8s.io/v1/servicecidrs",
         "{\"metadata\":{\"name\":\"more\",\"uid\":\"m\",\"resourceVersion\":\"1\"},\"spec\":{\"cidrs\":[\"10.112.0.0/20\"]}}");
    assert_string_equal(look("0.112.10.in-addr.arpa", DNS_PTR), "NODATA");
    assert_string_equal(look("112.10.in-addr.arpa", DNS_PTR), "not ours");
}

static void srv_weights_count_addresses(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct buf message CLEANUP_BUF;
    const struct dns_query q = ask(&message, "_http._tcp.web.default.svc.cluster.local", DNS_SRV);
    struct dns_answer answer;
    const char *elsewhere;
    (void)state;
    arena_init(&a, 1 << 20);
    assert_int_equal(zone_answer(&zone, &a, &q, &answer, &elsewhere), 0);
    assert_int_equal(answer.record_count, 1);
    assert_int_equal(answer.records[0].weight, 50);
    assert_int_equal(answer.additional_count, 2);
}

static void a_slice_that_repeats_an_address_is_read_once(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct buf message CLEANUP_BUF;
    const struct dns_query q = ask(&message, "30.0.244.10.in-addr.arpa", DNS_PTR);
    struct dns_answer answer;
    const char *elsewhere;
    (void)state;
    arena_init(&a, 1 << 20); /* too small for a hundred copies */
    assert_int_equal(zone_answer(&zone, &a, &q, &answer, &elsewhere), 0);
    assert_int_equal(answer.record_count, 1);
}

static void addresses_come_in_any_order(void **state)
{
    int first[2] = {0};
    (void)state;
    for (int i = 0; i < 64; i++) {
        const char *text = look("db.default.svc.cluster.local", DNS_A), *five = strstr(text, "10.244.0.5"), *six = strstr(text, "10.244.0.6");
        assert_true(five && six && !strstr(text, "10.244.0.7"));
        first[five < six]++;
    }
    assert_true(first[0] > 8 && first[1] > 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(names_are_as_coredns_gives_them),
                                       cmocka_unit_test(what_an_external_name_leads_to_comes_along),
                                       cmocka_unit_test(an_added_service_cidr_has_its_reverse_names_too),
                                       cmocka_unit_test(srv_weights_count_addresses),
                                       cmocka_unit_test(a_slice_that_repeats_an_address_is_read_once),
                                       cmocka_unit_test(addresses_come_in_any_order)};
    return cmocka_run_group_tests(tests, setup, teardown);
}

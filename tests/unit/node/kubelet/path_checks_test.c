/* The path checks of a kubelet, on a network that the test breaks and with a fake clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/socket.h>

#include "fake_world.h"
#include "kube/health/node.h"
#include "kube/health/paths.h"
#include "lib/codec/condition.h"
#include "lib/net/dns.h"
#include "lib/port/check_socket.h"
#include "node/kubelet/network/path_checks.h"

enum fault {
    DNS_FROM_POD = 1 << 0,
    DNS_FROM_HOST = 1 << 1,
    DNS_EMPTY = 1 << 2,
    API_FROM_POD = 1 << 3,
    API_FROM_HOST = 1 << 4,
    API_SOMETIMES = 1 << 5,
    PEER_FROM_POD = 1 << 6,
    PEER_FROM_HOST = 1 << 7,
    LARGE_ECHO = 1 << 8,
    SMALL_ECHO = 1 << 9,
    NO_VETH = 1 << 10,
    SERVER_FROM_POD = 1 << 11, /* the third of three */
    SERVER_FROM_HOST = 1 << 12,
    ONLY_DNAT = 1 << 13,
    OWN_FROM_HOST = 1 << 14,
    PEER_DOWN = PEER_FROM_POD | PEER_FROM_HOST,
};

static struct world w;
static struct arena a;
static unsigned faults, api_connections, server_connections;
static struct node_path_limits limits;
static struct far_end {
    int fd;
    struct check_socket request;
} far_ends[256]; /* by the node's descriptor */
static const struct net_ops *plain_net;
static const char *attach_message;

static void attach(void *self, const struct net_addr addrs[2], runtime_done_fn *done, void *ctx)
{
    (void)self, (void)addrs;
    done(ctx, faults & NO_VETH ? &(struct runtime_result){-E_UNSUPPORTED, "no veth"}
                               : &(struct runtime_result){0, attach_message});
}

static bool is_dropped(const struct check_socket *s)
{
    if (s->to.port == 53)
        return faults & (s->from_pod ? DNS_FROM_POD : DNS_FROM_HOST);
    const bool third = faults & (s->from_pod ? SERVER_FROM_POD : SERVER_FROM_HOST);
    if (s->to.port == 6443)
        return (third && s->to.ip[3] == 3) || (faults & ONLY_DNAT && s->from_pod);
    if (s->to.port == 443 && third)
        return api_connections % 3 == 0;
    if (s->to.port == 443)
        return faults & (s->from_pod ? API_FROM_POD : API_FROM_HOST) ||
               (faults & API_SOMETIMES && s->from_pod && api_connections % 3);
    if (!s->from_pod && s->to.ip[1] == 244)
        return faults & OWN_FROM_HOST;
    return faults & (s->from_pod ? PEER_FROM_POD : PEER_FROM_HOST);
}

static void open_socket(void *self, const struct check_socket *s, runtime_streams_fn *done,
                        void *ctx)
{
    static const char filler[4096];
    int pair[2];
    (void)self;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    far_ends[pair[0]] = (struct far_end){pair[1], *s};
    api_connections += s->to.port == 443 && s->from_pod;
    server_connections += s->to.port == 6443;
    while (is_dropped(s) && send(pair[0], filler, sizeof filler, 0) > 0)
        ; /* never writable, like a socket that is still connecting */
    done(ctx, &(struct runtime_result){0, ""}, &(struct runtime_streams){.out = pair[0]});
}

static ssize_t respond(void *ctx, int fd, const void *p, size_t n)
{
    const struct far_end *far = &far_ends[fd];
    const struct dns_record record = {.type = DNS_A, .addr = {.family = 4}};
    const struct dns_answer answer = {.records = &record, .record_count = !(faults & DNS_EMPTY)};
    struct dns_query query;
    struct buf out CLEANUP_BUF;
    (void)ctx;
    buf_init(&out, 4096);
    if (far->request.kind == CHECK_SOCKET_UDP) {
        assert_int_equal(dns_query_parse(str_make(p, n), &query), 0);
        assert_string_equal(query.name, "kubernetes.default.svc.cluster.local");
        dns_answer_write(&out, &query, &answer, DNS_UDP_PLAIN);
    } else if (!(faults & (n + 20 == 1450 ? LARGE_ECHO : SMALL_ECHO))) {
        buf_append(&out, (char[24]){0x45}, 24);
        buf_append(&out, (const char *)p + 4, 4);
    }
    if (!is_dropped(&far->request))
        assert_int_equal(send(far->fd, buf_cstr(&out), buf_len(&out), 0), buf_len(&out));
    return (ssize_t)n;
}

static void close_both(void *ctx, int fd)
{
    if (far_ends[fd].fd)
        plain_net->close(ctx, far_ends[fd].fd);
    far_ends[fd].fd = 0;
    plain_net->close(ctx, fd);
}

static struct node_path_limits get_limits(void *ctx)
{
    (void)ctx;
    return limits;
}

static void connect_node(void)
{
    static struct net_ops ops;
    ops = *(plain_net = w.node->o.net.ops);
    ops.write = respond;
    ops.close = close_both;
    w.node->o.net.ops = &ops;
    w.node->o.path_limits = get_limits;
}

static struct json *parse(const char *text)
{
    struct json *tree;
    assert_int_equal(json_parse(&a, str_of(text), NULL, &tree, NULL), 0);
    return tree;
}

static void put_peer(const char *name, int number)
{
    api_put(&w, "nodes", "", name,
            arena_printf(
                &a,
                "{\"metadata\":{\"name\":\"%s\",\"annotations\":{\"" HEALTH_PATHS_ANNOTATION "\":"
                "\"{\\\"addresses\\\":[\\\"10.244.%d.254\\\"],\\\"mtu\\\":1450}\"}},"
                "\"spec\":{\"podCIDRs\":[\"10.244.%d.0/24\"]},\"status\":{\"addresses\":["
                "{\"type\":\"InternalIP\",\"address\":\"192.168.2.%d\"}],\"conditions\":["
                "{\"type\":\"Ready\",\"status\":\"True\"},{\"type\":\"" HEALTH_PATHS_CONDITION
                "\",\"reason\":\"PathsChecked\"}]}}",
                name, number, number, number));
}

static void start(const char *settings)
{
    static struct runtime_ops ops;
    faults = 0;
    attach_message = "1500";
    limits = (struct node_path_limits){0};
    arena_init(&a, 1 << 26);
    world_init(&w);
    ops = *w.rt.runtime.ops;
    ops.check_attach = attach;
    ops.check_socket = open_socket;
    w.rt.runtime.ops = &ops;
    w.settings = parse(settings);
    api_put(&w, "services", "default", "kubernetes",
            "{\"metadata\":{\"namespace\":\"default\",\"name\":\"kubernetes\"},"
            "\"spec\":{\"clusterIP\":\"10.96.0.1\"}}");
    put_peer("n2", 2);
    world_start_node(&w);
    connect_node();
    world_run(&w, 3000);
}

static void stop(void)
{
    world_done(&w);
    arena_done(&a);
    assert_int_equal(mem_live_count(), 0);
}

static const struct json *own_node(void)
{
    return parse(api_get(&w, "nodes", "", "n1"));
}

static const char *reason(void)
{
    return json_path_cstr(condition_find(own_node(), HEALTH_PATHS_CONDITION), "reason");
}

static const char *problem(void)
{
    struct health_report report;
    health_report_init(&report, &a, 0);
    health_node_check(&report, own_node(), NULL);
    return health_report_first(&report);
}

static const char *baseline_paths(void)
{
    const struct json *paths = json_get(health_node_baseline(&a, own_node(), NULL), "paths");
    const char *text = "";
    for (const struct json *p = json_first(paths); p; p = p->next)
        text = arena_printf(&a, "%s%s ", text, json_cstr(p));
    return text;
}

static unsigned writes_during(unsigned with_faults, int64_t seconds)
{
    const unsigned before = api_count(&w, "PATCH", "/nodes/") + api_count(&w, "POST", "/events");
    faults = with_faults;
    world_run(&w, seconds * 1000);
    return api_count(&w, "PATCH", "/nodes/") + api_count(&w, "POST", "/events") - before;
}

static void a_failure_is_named_once_and_clears(void **state)
{
    static const struct {
        unsigned faults;
        const char *reason, *text;
    } cases[] = {
        {DNS_FROM_POD, "ClusterDNSUnreachable", "ufw allow from 10.244.0.0/16"},
        {DNS_FROM_POD | DNS_FROM_HOST, "ClusterDNSUnreachable", "the process dns is not serving"},
        {DNS_EMPTY, "ClusterDNSUnreachable", "dns.rewrites"},
        {API_FROM_POD, "APIServiceUnreachable", "10.96.0.1:443: the node itself can"},
        {API_FROM_POD | API_FROM_HOST, "APIServiceUnreachable", "endpoints"},
        {PEER_FROM_POD, "PeerPodsUnreachable", "`ufw allow 4789/udp; ufw route allow from"},
        {OWN_FROM_HOST, "LocalPodsUnreachable", "`ufw allow out to 10.244.0.0/16`"},
        {LARGE_ECHO, "PeerPodsUnreachable", "n2: packets of 1450 bytes"},
        {NO_VETH, "PathCheckFailed", "no veth"},
        {DNS_FROM_POD | API_FROM_POD | PEER_FROM_POD, "ClusterDNSUnreachable", "the pods of n2"},
    };
    (void)state;
    start("{}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        writes_during(cases[i].faults, 45);
        assert_string_equal(reason(), cases[i].reason);
        assert_non_null(strstr(problem(), cases[i].text));
        assert_true(condition_is_true(own_node(), "Ready"));
        assert_int_equal(writes_during(cases[i].faults, 150), 0);
        writes_during(0, 8);
        assert_string_equal(problem(), "");
        assert_string_equal(baseline_paths(), "dns api node/n2 ");
    }
    stop();
}

static void a_chain_of_nftables_gets_its_own_command(void **state)
{
    static const struct {
        unsigned faults;
        const char *command;
    } cases[] = {{DNS_FROM_POD, "`nft insert rule inet a in ip saddr 10.244.0.0/16 accept`"},
                 {OWN_FROM_HOST, "`nft insert rule ip b out ip daddr 10.244.0.0/16 accept`"},
                 {PEER_FROM_POD, "`nft insert rule inet c in udp dport 4789 accept`"}};
    (void)state;
    start("{}");
    attach_message = "1500::inet a in:ip b out:inet c in::::";
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        writes_during(cases[i].faults, 45);
        assert_non_null(strstr(problem(), cases[i].command));
    }
    stop();
}

static void a_blocked_kubelet_is_named_after_two_minutes(void **state)
{
    (void)state;
    start("{}");
    api_replace(&w, &a, "nodes", "", "n1", "\"labels\":{",
                "\"labels\":{\"node-role.kubernetes.io/control-plane\":\"\",");
    put_peer("n3", 3);
    writes_during(0, 30);
    writes_during(PEER_FROM_HOST, 115);
    assert_string_equal(problem(), "");
    writes_during(PEER_FROM_HOST, 20);
    assert_string_equal(reason(), "KubeletUnreachable");
    stop();
}

static void harmless_faults_write_nothing(void **state)
{
    (void)state;
    start("{}");
    assert_int_equal(writes_during(API_SOMETIMES | LARGE_ECHO | SMALL_ECHO, 90), 0);
    assert_int_equal(writes_during(PEER_DOWN, 70), 0);
    assert_int_equal(writes_during(PEER_FROM_POD, 20), 0); /* it boots */
    assert_int_equal(writes_during(DNS_FROM_POD, 8), 0);
    w.clock.now_ns += 60 * 1000000000LL; /* a pause */
    assert_int_equal(writes_during(DNS_FROM_POD, 4) + writes_during(0, 10), 0);
    w.api.down = true;
    writes_during(API_FROM_POD | API_FROM_HOST | PEER_DOWN, 200);
    w.api.down = false;
    writes_during(API_FROM_POD | API_FROM_HOST | PEER_DOWN, 12);
    assert_string_equal(problem(), "");
    stop();
}

static void one_blocked_server_is_named_and_one_that_is_down_is_not(void **state)
{
    struct cache *slices;
    (void)state;
    start("{}");
    api_put(&w, "endpointslices", "default", "kubernetes",
            "{\"metadata\":{\"namespace\":\"default\",\"name\":\"kubernetes\"},"
            "\"ports\":[{\"port\":6443}],\"endpoints\":[{\"addresses\":[\"192.168.2.1\"]},"
            "{\"addresses\":[\"192.168.2.2\"]},{\"addresses\":[\"192.168.2.3\"]}]}");
    assert_int_equal(
        cache_new(w.node->client, "/apis/discovery.k8s.io/v1/endpointslices", NULL, NULL, &slices),
        0);
    path_checks_set_slices(w.node, slices);
    assert_int_equal(writes_during(SERVER_FROM_POD | SERVER_FROM_HOST, 140), 0);
    assert_int_equal(writes_during(ONLY_DNAT | API_SOMETIMES, 90), 0);
    writes_during(SERVER_FROM_POD, 65);
    assert_string_equal(reason(), "APIServiceUnreachable");
    assert_non_null(strstr(problem(), "reach the API server at 192.168.2.3:6443: the node itself"));
    assert_int_equal(writes_during(SERVER_FROM_POD, 150), 0);
    writes_during(0, 10);
    assert_string_equal(problem(), "");
    server_connections = 0;
    assert_int_equal(writes_during(0, 60), 0);
    assert_int_equal(server_connections, 0);
    writes_during(API_FROM_POD | ONLY_DNAT, 90);
    assert_non_null(strstr(problem(), "the API's Service"));
    assert_null(strstr(problem(), "server at"));
    path_checks_set_slices(w.node, NULL);
    cache_free(slices);
    stop();
}

static void a_silent_peer_counts_only_while_it_stays_ready(void **state)
{
    (void)state;
    start("{}");
    writes_during(PEER_DOWN, 140);
    assert_non_null(strstr(problem(), "n2 is Ready, but does not respond"));
    api_replace(&w, &a, "nodes", "", "n2", "True", "Unknown");
    writes_during(PEER_DOWN, 8);
    assert_string_equal(problem(), "");
    stop();
}

static void only_what_keelson_provides_is_checked(void **state)
{
    static const char *const cases[][2] = {{"{\"disable\":[\"dns\"]}", "api node/n2 "},
                                           {"{\"disable\":[\"service-proxy\"]}", "node/n2 "},
                                           {"{\"network\":{\"cni\":true}}", ""}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        start(cases[i][0]);
        assert_string_equal(baseline_paths(), cases[i][1]);
        assert_int_equal(node_check_path(w.node, HEALTH_PATH_DNS, 0, NULL), 0);
        stop();
    }
    start("{}");
    limits = (struct node_path_limits){.behind_nat = true, .dns_replaced = true};
    writes_during(0, 11);
    assert_string_equal(baseline_paths(), "api ");
    assert_null(json_get(health_paths_record(&a, own_node()), "addresses"));
    stop();
}

static void the_sample_is_the_next_three_nodes_that_advertise_an_address(void **state)
{
    static const char *const names[] = {"a", "b", "n3", "n4", "n5"};
    (void)state;
    start("{}");
    for (int i = 0; i < 5; i++)
        put_peer(names[i], 10 + i);
    writes_during(0, 11);
    assert_string_equal(baseline_paths(), "dns api node/n2 node/n3 node/n4 ");
    api_replace(&w, &a, "nodes", "", "n2", "PathsChecked", HEALTH_FIREWALL_ALLOWS); /* rollback */
    api_replace(&w, &a, "nodes", "", "n3", HEALTH_PATHS_ANNOTATION, "another-kubelet");
    api_replace(&w, &a, "nodes", "", "n4", "10.244.13.254", "10.244.2.254");
    writes_during(0, 11);
    assert_string_equal(baseline_paths(), "dns api node/n5 node/a ");
    stop();
}

static void a_restart_neither_hides_nor_keeps_a_failure(void **state)
{
    (void)state;
    start("{}");
    writes_during(DNS_FROM_POD, 45);
    for (int fixed = 0; fixed < 2; fixed++) {
        world_restart_node(&w);
        connect_node();
        writes_during(fixed ? 0 : DNS_FROM_POD, 10);
        assert_string_equal(reason(), fixed ? "PathsChecked" : "ClusterDNSUnreachable");
    }
    stop();
}

static void pods_get_every_address(void **state)
{
    (void)state;
    start("{}");
    api_give_range(&w, "10.244.0.0/30");
    writes_during(0, 11);
    api_put_pod(&w, "p", "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]");
    writes_during(0, 11);
    assert_string_equal(api_text(&w, &a, "pods", "default", "p", "status.podIP"), "10.244.0.2");
    assert_string_equal(reason(), "PathsNotChecked");
    api_remove(&w, "pods", "default", "p");
    writes_during(0, 60);
    assert_string_equal(reason(), "PathsChecked");
    stop();
}

static void a_trial_gets_a_new_measurement(void **state)
{
    static const int cases[][2] = {
        {0, 0}, {PEER_FROM_POD, -E_UNAVAILABLE}, {LARGE_ECHO, -E_UNAVAILABLE}, {PEER_DOWN, 0}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        start("{}");
        const int64_t since_ms = loop_now_ms(w.clock.loop);
        assert_int_equal(node_check_path(w.node, "node/n2", since_ms, NULL), -E_AGAIN);
        writes_during((unsigned)cases[i][0], 4);
        assert_int_equal(node_check_path(w.node, "node/n2", since_ms, NULL), cases[i][1]);
        assert_int_equal(node_check_path(w.node, "node/gone", since_ms, NULL), 0);
        stop();
    }
}

/* A rollout of that key separates the nodes until it has reached them all. */
static void another_tunnel_port_is_named_and_fails_no_trial(void **state)
{
    static const char *const annotations[] = {
        "\"machine.keelson.dev/tunnels-open\":\"udp\",\"" HEALTH_PATHS_ANNOTATION
        "\":\"{\\\"tunnelPort\\\":8285,",
        "\"" HEALTH_PATHS_ANNOTATION "\":\"{\\\"tunnelPort\\\":8285,",
        "\"machine.keelson.dev/tunnels-open\":\"udp\",\"" HEALTH_PATHS_ANNOTATION
        "\":\"{\\\"tunnelPort\\\":443,"};
    (void)state;
    for (size_t i = 0; i < sizeof annotations / sizeof annotations[0]; i++) {
        const bool separated = i == 0;
        start("{\"network\":{\"tunnel\":\"udp\",\"tunnel_port\":443}}");
        api_replace(&w, &a, "nodes", "", "n2", "\"" HEALTH_PATHS_ANNOTATION "\":\"{",
                    annotations[i]);
        writes_during(PEER_FROM_POD, 55);
        assert_int_equal(json_path_i64(health_paths_record(&a, own_node()), "tunnelPort", 0), 443);
        assert_int_equal(node_check_path(w.node, "node/n2", 0, NULL),
                         separated ? 0 : -E_UNAVAILABLE);
        assert_non_null(
            strstr(problem(), separated ? "n2 has network.tunnel_port 8285" : "firewall"));
        stop();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failure_is_named_once_and_clears),
        cmocka_unit_test(a_chain_of_nftables_gets_its_own_command),
        cmocka_unit_test(a_blocked_kubelet_is_named_after_two_minutes),
        cmocka_unit_test(harmless_faults_write_nothing),
        cmocka_unit_test(one_blocked_server_is_named_and_one_that_is_down_is_not),
        cmocka_unit_test(a_silent_peer_counts_only_while_it_stays_ready),
        cmocka_unit_test(only_what_keelson_provides_is_checked),
        cmocka_unit_test(the_sample_is_the_next_three_nodes_that_advertise_an_address),
        cmocka_unit_test(a_restart_neither_hides_nor_keeps_a_failure),
        cmocka_unit_test(pods_get_every_address),
        cmocka_unit_test(a_trial_gets_a_new_measurement),
        cmocka_unit_test(another_tunnel_port_is_named_and_fails_no_trial),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

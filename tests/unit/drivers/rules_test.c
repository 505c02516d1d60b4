/* Service rules with real packets: a pod whose server is reached through a service. */
#include "engine_fixture.h"
#include "lib/port/rules.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"
#include "tests/lib/rule_ids.h"

static int setup(void **state)
{
    static struct fixture f;
    fixture_open(&f);
    if (fixture_pod(&f) < 0)
        fail_msg("pod_create: %s", f.message);
    *state = &f;
    const char *process = "\"args\":[\"sh\",\"-c\",\"nc -ll -p 8080 -e echo served\"],\"cwd\":\"/\"";
    assert_int_equal(fixture_create(&f, 'a', process, "", "", false), 0);
    assert_int_equal(fixture_start(&f, 'a'), 0);
    assert_int_equal(fixture_run(&f, '9', "until nc 127.0.0.1 8080 </dev/null; do sleep 0.1; done", NULL, 0), 0);
    assert_int_equal(fixture_remove(&f, '9'), 0);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    if (fixture_pod_remove(f) < 0)
        fail_msg("pod_remove: %s", f->message);
    fixture_close(f);
    return 0;
}

static struct net_addr addr(const char *ip, uint16_t port)
{
    struct net_addr a;
    assert_int_equal(net_addr_parse(str_of(ip), false, &a), 0);
    a.port = port;
    return a;
}

static void never_rejected(void *ctx, size_t index, const char *reason)
{
    (void)ctx;
    fail_msg("service %zu: %s", index, reason);
}

static void apply(struct fixture *f, const struct rules_service *services, size_t count)
{
    struct rules_table t = {.services = services, .service_count = count, .pods = {{addr("10.244.0.0", 0), 24}},
                            .cluster = {{addr("10.244.0.0", 0), 16}}};
    f->answered = false;
    f->rt.ops->rules_apply(f->rt.self, with_rule_ids(&t), never_rejected, fixture_done, f);
    fixture_wait(f, &f->answered);
    if (f->rc < 0)
        fail_msg("rules_apply: %s", f->message);
}

/* What a client in the pod gets from address:port. */
static int ask(struct fixture *f, char digit, const char *where, int timeout_s, char *out, size_t size)
{
    char script[128];
    snprintf(script, sizeof script, "nc -w %d %s </dev/null", timeout_s, where);
    int code = fixture_run(f, digit, script, out, size);
    assert_int_equal(fixture_remove(f, digit), 0);
    return code;
}

static int from_node(const char *ip, uint16_t port, char *out, size_t size)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct timeval limit = {TEST_DEADLINE_S, 0};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    inet_pton(AF_INET, ip, &at.sin_addr);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    ssize_t n = -1;
    if (connect(fd, (struct sockaddr *)&at, sizeof at) == 0)
        n = recv(fd, out, size - 1, 0);
    out[n > 0 ? n : 0] = 0;
    close(fd);
    return n > 0 ? 0 : -1;
}

static void a_pod_reaches_itself_through_a_cluster_address(void **state)
{
    struct fixture *f = *state;
    char out[4096];
    struct net_addr backend = addr("10.244.0.7", 8080);
    struct rules_service s = {
        .protocol = RULES_TCP, .vip = addr("10.96.0.50", 80), .backends = &backend, .backend_count = 1};
    apply(f, &s, 1);
    assert_int_equal(ask(f, 'b', "10.96.0.50 80", TEST_DEADLINE_S, out, sizeof out), 0);
    assert_string_equal(out, "served\n");
    s.affinity_s = 10800;
    apply(f, &s, 1);
    assert_int_equal(ask(f, 'c', "10.96.0.50 80", TEST_DEADLINE_S, out, sizeof out), 0);
    assert_string_equal(out, "served\n");
}

static void the_node_port_is_open_on_the_nodes_addresses_only(void **state)
{
    struct fixture *f = *state;
    char out[4096];
    struct net_addr backend = addr("10.244.0.7", 8080);
    struct rules_service s = {.protocol = RULES_TCP, .vip = {.port = 30080}, .node_port = true, .masquerade = true,
                              .backends = &backend, .backend_count = 1};
    apply(f, &s, 1);
    assert_int_equal(from_node("10.244.0.1", 30080, out, sizeof out), 0);
    assert_string_equal(out, "served\n");
    assert_int_equal(from_node("10.244.0.7", 30080, out, sizeof out), -1);
}

static void a_service_without_backends_refuses_at_once(void **state)
{
    struct fixture *f = *state;
    char out[4096];
    struct rules_service s = {.protocol = RULES_TCP, .vip = addr("10.244.0.1", 81)};
    apply(f, &s, 1);
    assert_int_not_equal(ask(f, 'd', "10.244.0.1 81", TEST_DEADLINE_S, out, sizeof out), 0);
    assert_non_null(strstr(out, "refused"));
}

static void must_answer(const char *ip, char out[64])
{
    if (from_node(ip, 80, out, 64) < 0)
        fail_msg("%s does not answer", ip);
}

static void ask_six_times(const char *ip, const char *want)
{
    char out[64];
    for (int i = 0; i < 6; i++) {
        must_answer(ip, out);
        assert_string_equal(out, want);
    }
}

static void a_client_stays_until_its_time_is_over_or_its_backend_gone(void **state)
{
    struct fixture *f = *state;
    const char *second = "\"args\":[\"sh\",\"-c\",\"nc -ll -p 8081 -e echo other\"],\"cwd\":\"/\"";
    struct net_addr both[2] = {addr("10.244.0.7", 8080), addr("10.244.0.7", 8081)};
    struct rules_service s[2] = {{.protocol = RULES_TCP,
                                  .vip = addr("10.244.0.19", 80),
                                  .backends = both,
                                  .backend_count = 1},
                                 {.protocol = RULES_TCP,
                                  .vip = addr("10.244.0.150", 80),
                                  .backends = both,
                                  .backend_count = 2,
                                  .affinity_s = 10800}};
    char first[64], out[64];
    assert_int_equal(fixture_create(f, 'b', second, "", "", false), 0);
    assert_int_equal(fixture_start(f, 'b'), 0);
    assert_int_equal(fixture_run(f, '9', "until nc 127.0.0.1 8081 </dev/null; do sleep 0.1; done", NULL, 0), 0);
    apply(f, s, 2);
    must_answer("10.244.0.150", first);
    ask_six_times("10.244.0.150", first);
    apply(f, s + 1, 1); /* another number, the same service */
    ask_six_times("10.244.0.150", first);
    s[1].backend_count = 1;
    s[1].backends = strcmp(first, "served\n") == 0 ? both + 1 : both;
    apply(f, s + 1, 1);
    must_answer("10.244.0.150", out);
    assert_string_not_equal(out, first);
    s[1].backends = both;
    s[1].backend_count = 2;
    apply(f, s + 1, 1);
    ask_six_times("10.244.0.150", out);
    s[1].vip.ip[3] = 151;
    s[1].affinity_s = 1;
    apply(f, s + 1, 1);
    must_answer("10.244.0.151", first);
    for (int i = 0; i < 40; i++) {
        usleep(1100000);
        must_answer("10.244.0.151", out);
        if (strcmp(out, first) != 0)
            return;
    }
    fail_msg("the client still gets %s", out);
}

static void ten_thousand_services_are_one_transaction(void **state)
{
    enum { COUNT = 10000 };
    struct fixture *f = *state;
    static struct rules_service s[COUNT];
    struct net_addr backends[2] = {addr("10.244.0.7", 8080), addr("10.244.0.7", 8080)};
    char out[4096];
    for (int i = 0; i < COUNT; i++) {
        s[i] = (struct rules_service){
            .protocol = RULES_TCP, .vip = addr("10.96.0.0", 80), .backends = backends, .backend_count = 2};
        s[i].vip.ip[2] = (uint8_t)(i >> 8);
        s[i].vip.ip[3] = (uint8_t)i;
    }
    apply(f, s, COUNT);
    assert_int_equal(ask(f, 'e', "10.96.39.15 80", TEST_DEADLINE_S, out, sizeof out), 0); /* the last one */
    assert_string_equal(out, "served\n");
    apply(f, NULL, 0);
    assert_int_not_equal(ask(f, 'f', "10.96.39.15 80", 2, out, sizeof out), 0);
}

static void port_forward_reaches_loopback_of_the_pod(void **state)
{
    struct fixture *f = *state;
    char out[64] = "";
    f->answered = false;
    f->rt.ops->dial(f->rt.self, TEST_UID, 8080, fixture_streams, f);
    fixture_wait(f, &f->answered);
    assert_int_equal(f->rc, 0);
    for (int i = 0; i < TEST_DEADLINE_MS / 10 && recv(f->streams.in, out, sizeof out - 1, MSG_DONTWAIT) <= 0; i++)
        usleep(10000);
    assert_string_equal(out, "served\n");
    close(f->streams.in);
    close(f->streams.out);
    f->answered = false;
    f->rt.ops->dial(f->rt.self, TEST_UID, 9, fixture_streams, f);
    fixture_wait(f, &f->answered);
    assert_true(f->rc < 0);
    assert_non_null(strstr(f->message, "refused"));
}

int main(void)
{
    if (needs_skip("rules_test", NEED_CONTAINERS))
        return 0;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_pod_reaches_itself_through_a_cluster_address, setup, teardown),
        cmocka_unit_test_setup_teardown(the_node_port_is_open_on_the_nodes_addresses_only, setup, teardown),
        cmocka_unit_test_setup_teardown(a_service_without_backends_refuses_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_client_stays_until_its_time_is_over_or_its_backend_gone, setup, teardown),
        cmocka_unit_test_setup_teardown(ten_thousand_services_are_one_transaction, setup, teardown),
        cmocka_unit_test_setup_teardown(port_forward_reaches_loopback_of_the_pod, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

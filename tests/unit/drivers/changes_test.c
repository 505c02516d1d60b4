/*
 * What a change of services or policies costs in the kernel, counted in the bytes that pass netlink
 * and in the chains that a commit visits; and who gets which of many backends. One network
 * namespace, all of whose addresses are its own. Needs root.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/rules/affinity.h"
#include "drivers/rules/policy.h"
#include "drivers/rules/rules.h"
#include "tests/lib/needs.h"
#include "tests/lib/rule_ids.h"
#include "tests/lib/waiting.h"

enum { MANY = 3000, PORT = 8080, KILLED = 9 };
enum network { SERVICES = 1, BACKENDS, CLIENTS };

static uint8_t family;
static size_t netlink_bytes;
static int server, steps_left /* of netlink, until the process ends; 0: any number */;
static struct net_addr backends[MANY];

ssize_t send(int fd, const void *bytes, size_t size, int flags)
{
    if (steps_left && --steps_left == 0)
        _exit(KILLED);
    netlink_bytes += size;
    return sendto(fd, bytes, size, flags, NULL, 0);
}

ssize_t recv(int fd, void *bytes, size_t size, int flags)
{
    const ssize_t n = recvfrom(fd, bytes, size, flags, NULL, NULL);
    netlink_bytes += n > 0 ? (size_t)n : 0;
    return n;
}

static struct net_addr addr(enum network net, int number, uint16_t port)
{
    struct net_addr a = {.family = family, .ip = {family == 6 ? 0xfd : 10, net}, .port = port};
    uint8_t *end = a.ip + (family == 6 ? 14 : 2);
    end[0] = (uint8_t)(number >> 8);
    end[1] = (uint8_t)number;
    return a;
}

static struct sockaddr_in6 socket_addr(struct net_addr a)
{
    struct sockaddr_in6 s = {.sin6_family = AF_INET6, .sin6_port = htons(a.port)};
    s.sin6_addr.s6_addr[10] = s.sin6_addr.s6_addr[11] = 0xff;
    memcpy(s.sin6_addr.s6_addr + (family == 6 ? 0 : 12), a.ip, family == 6 ? 16 : 4);
    return s;
}

static int number_from(const char *command)
{
    char line[32] = "";
    FILE *f = popen(command, "r");
    assert_non_null(fgets(line, sizeof line, f));
    pclose(f);
    return (int)strtol(line, NULL, 10);
}

static int setup(void **state)
{
    const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(PORT)};
    const struct timeval limit = {TEST_DEADLINE_S, 0};
    const int yes = 1;
    (void)state;
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    assert_int_equal(system("ip link set lo up && ip route add local 10.0.0.0/8 dev lo && ip route "
                            "add local fd00::/8 dev lo"),
                     0);
    for (int i = 0; i < MANY; i++)
        backends[i] = addr(BACKENDS, i, PORT);
    server = socket(AF_INET6, SOCK_DGRAM, 0);
    setsockopt(server, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(server, IPPROTO_IPV6, IPV6_RECVPKTINFO, &yes, sizeof yes);
    return bind(server, (const struct sockaddr *)&any, sizeof any);
}

/* A datagram that begins a new flow. False: it was dropped. */
static bool ask(int client, struct net_addr service)
{
    static uint16_t port = 10000;
    const struct sockaddr_in6 from = socket_addr(addr(CLIENTS, client, ++port)),
                              to = socket_addr(service);
    const int yes = 1, fd = socket(AF_INET6, SOCK_DGRAM, 0);
    setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &yes, sizeof yes);
    assert_int_equal(bind(fd, (const struct sockaddr *)&from, sizeof from), 0);
    const bool sent = sendto(fd, "", 0, 0, (const struct sockaddr *)&to, sizeof to) == 0;
    close(fd);
    return sent;
}

static int backend_for(int client, const struct rules_service *s)
{
    struct {
        struct cmsghdr head;
        struct in6_pktinfo info;
    } control;
    struct msghdr m = {.msg_control = &control, .msg_controllen = sizeof control};
    assert_true(ask(client, s->vip));
    assert_int_equal(recvmsg(server, &m, 0), 0);
    return control.info.ipi6_addr.s6_addr[14] << 8 | control.info.ipi6_addr.s6_addr[15];
}

/* Returns the cost. former: NULL for a whole table. */
static size_t apply(const struct rules_service *services, size_t count,
                    const struct rules_service *former)
{
    const struct rules_table t = {.services = services,
                                  .service_count = count,
                                  .partial = former,
                                  .former = former,
                                  .former_count = former != NULL};
    struct err err = {0};
    netlink_bytes = 0;
    if (rules_apply(with_rule_ids(&t), NULL, &err) < 0)
        fail_msg("%s", err.text);
    return netlink_bytes;
}

static struct rules_service service(int number, size_t count)
{
    return (struct rules_service){.protocol = RULES_UDP,
                                  .vip = addr(SERVICES, number, (uint16_t)(number + 1)),
                                  .backends = backends,
                                  .backend_count = count};
}

/* ---- costs ---- */

static size_t cost_of_a_new_backend(const struct rules_service *s)
{
    static struct net_addr others[MANY];
    struct rules_service changed = *s;
    memcpy(others, backends, sizeof others);
    others[0].port++;
    changed.backends = changed.inside = others;
    return apply(&changed, 1, s);
}

static void a_change_costs_the_same_among_many_services_clients_and_flows(void **state)
{
    static const char chains[] = "nft list chains | grep -c chain";
    static struct rules_service all[MANY];
    const struct net_prefix clients = {addr(CLIENTS, 0, 0), 16};
    (void)state;
    for (int i = 0; i < MANY; i++) {
        all[i] = service(i, 2);
        all[i].affinity_s = 600;
        all[i].sources = &clients, all[i].source_count = 1;
        all[i].local = true, all[i].inside = backends, all[i].inside_count = 3;
    }
    apply(all, 1, NULL);
    assert_int_equal(system("listed=$(nft list ruleset 2>&1) && ! echo \"$listed\" | grep Error"),
                     0);
    const size_t alone = cost_of_a_new_backend(all);
    const int chains_alone = number_from(chains);
    apply(all, MANY, NULL);
    for (int i = 1; i < MANY; i++)
        assert_in_range(backend_for(i, &all[i]), 0, 2);
    assert_in_range(cost_of_a_new_backend(all), 1, alone);
    assert_in_range(number_from(chains), 1, chains_alone);
}

static void a_change_costs_the_same_among_many_backends(void **state)
{
    const struct rules_service small = service(0, 2), large = service(0, MANY - 1),
                               larger = service(0, MANY);
    (void)state;
    apply(&small, 1, NULL);
    const size_t of_two = cost_of_a_new_backend(&small);
    apply(&large, 1, NULL);
    assert_in_range(cost_of_a_new_backend(&large), 1, of_two);
    apply(&large, 1, NULL);
    for (int i = 0; i < 100; i++)
        backend_for(i, &large);
    assert_in_range(apply(&larger, 1, &large), 1, of_two); /* no new pick, and no flow is read */
}

static int count_element(void *count, const struct nft_element *e)
{
    (void)e;
    ++*(int *)count;
    return 0;
}

/* Applies a change on a node that has all backends, and returns the size of its set `hairpin`. */
static int hairpins_after(const struct rules_service *former, const struct rules_service *s,
                          bool partial)
{
    struct rules_table t = {.services = s,
                            .service_count = s != NULL,
                            .partial = partial,
                            .former = former,
                            .former_count = former != NULL};
    struct err err = {0};
    int count = 0;
    t.pods[family == 6] = (struct net_prefix){backends[0], family == 6 ? 120 : 24};
    if (rules_apply(with_rule_ids(&t), NULL, &err) < 0 ||
        nft_element_each(family, "keelson", "hairpin", count_element, &count, &err) < 0)
        fail_msg("%s", err.text);
    return count;
}

static void a_hairpin_goes_with_the_last_service_of_its_pod(void **state)
{
    const struct rules_service five = service(0, 5), two = service(0, 2), other = service(1, 3);
    (void)state;
    assert_int_equal(hairpins_after(NULL, &five, false), 5);
    assert_int_equal(hairpins_after(NULL, &other, true), 5);
    assert_int_equal(hairpins_after(NULL, &other, true), 5); /* as for a second address of it */
    assert_int_equal(hairpins_after(&five, &two, true), 3);
    assert_int_equal(hairpins_after(&other, NULL, true), 2);
    assert_int_equal(hairpins_after(&two, NULL, true), 0);
}

static size_t enforce(const struct policy_table t)
{
    struct err err = {0};
    netlink_bytes = 0;
    if (policy_apply(&t, NULL, &err) < 0)
        fail_msg("%s", err.text);
    return netlink_bytes;
}

static size_t cost_of_a_new_pod_and_peer(int policies, int peers)
{
    static struct policy_entry before[2 * MANY], now[2 * MANY];
    size_t count = 0;
    for (int i = 0; i < policies; i++) {
        before[count++] = (struct policy_entry){.kind = POLICY_INGRESS, .number = (uint64_t)i};
        before[count++] = (struct policy_entry){.kind = POLICY_POD, .first = addr(BACKENDS, i, 0)};
        before[count++] = (struct policy_entry){.kind = POLICY_RULE};
        before[count++] = (struct policy_entry){.kind = POLICY_GROUP, .number = 1};
        before[count++] = (struct policy_entry){.kind = POLICY_PORTS};
    }
    for (int i = 0; i < peers; i++)
        before[count++] =
            (struct policy_entry){.kind = POLICY_MEMBER, .number = 1, .first = addr(CLIENTS, i, 0)};
    enforce((struct policy_table){0});
    enforce((struct policy_table){.at = before, .count = count});
    memcpy(now, before, sizeof now);
    now[1].first = now[count - 1].first = addr(BACKENDS, MANY, 0);
    return enforce((struct policy_table){now, count, true, before, count});
}

static void a_change_costs_the_same_among_many_policies_and_peers(void **state)
{
    (void)state;
    const size_t alone = cost_of_a_new_pod_and_peer(1, 1);
    assert_in_range(cost_of_a_new_pod_and_peer(100, MANY), 1, alone);
    assert_int_equal(system("nft flush ruleset"), 0); /* then only a whole table will do */
    assert_int_equal(policy_apply(&(struct policy_table){.partial = true}, NULL, &(struct err){0}),
                     -E_NOT_FOUND);
}

/* ---- choices ---- */

static void each_of_many_backends_gets_its_share(void **state)
{
    enum { COUNT = 34, SHARE = 150 }; /* the pick draws from 36, and at last from 33 */
    const struct rules_service s = service(0, COUNT);
    int got[COUNT] = {0};
    (void)state;
    apply(&s, 1, NULL);
    for (int i = 0; i < COUNT * SHARE; i++)
        got[backend_for(0, &s)]++;
    for (int i = 0; i < COUNT; i++)
        assert_in_range(got[i], SHARE / 3, SHARE * 5 / 3); /* eight standard deviations */
}

static void only_the_clients_of_a_backend_that_goes_are_moved(void **state)
{
    enum { COUNT = 200 };
    struct rules_service four = service(0, 4), others = service(0, 40);
    int got[COUNT], moved = 0;
    (void)state;
    four.affinity_s = others.affinity_s = 600;
    others.backends++; /* the first is gone, and each has another place */
    apply(&four, 1, NULL);
    for (int i = 0; i < COUNT; i++)
        got[i] = backend_for(i, &four);
    apply(&others, 1, &four);
    for (int i = 0; i < COUNT; i++) {
        const int now = backend_for(i, &others);
        assert_true(got[i] ? now == got[i] : now > 0);
        moved += !got[i];
        got[i] = now;
    }
    assert_in_range(moved, 1, COUNT / 2);
    others.backends--, others.backend_count++;
    apply(&others, 1, NULL);
    for (int i = 0; i < COUNT; i++)
        assert_int_equal(backend_for(i, &others), got[i]);
}

static void the_addresses_of_a_port_share_their_backends_and_clients(void **state)
{
    enum { COUNT = 20 };
    struct rules_service all[COUNT];
    (void)state;
    for (int i = 0; i < COUNT; i++) {
        all[i] = service(i, MANY);
        all[i].affinity_s = 600;
        all[i].affinity_id = all[i].list_ids[RULES_BACKENDS] = 1;
    }
    const size_t of_one = apply(all, 1, NULL);
    assert_in_range(apply(all, COUNT, NULL), 1, of_one * 11 / 10);
    const int backend = backend_for(0, all);
    all[0].list_stays[RULES_BACKENDS] = true;
    apply(NULL, 0, all);
    for (int i = 1; i < COUNT; i++)
        assert_int_equal(backend_for(0, &all[i]), backend);
}

static int put_by_target(void *batch, const struct nft_element *e)
{
    const struct family *f = &match_families[family == 6];
    const struct net_addr vip = service(0, 0).vip, client = addr(CLIENTS, 0, 0);
    uint8_t key[2 * MATCH_TARGET_BYTES];
    memcpy(key + match_target_key(f, RULES_UDP, &vip, false, key), client.ip, f->n);
    nft_memory(batch, AFFINITY_MAP, 0, 2 * f->n + 8, TYPE_MARK);
    nft_memory_put(batch, AFFINITY_MAP,
                   &(struct nft_element){str_make(key, 2 * f->n + 8), e->data, e->left_ms});
    return 0;
}

static void clients_of_an_earlier_release_keep_their_backends(void **state)
{
    struct rules_service s = service(0, MANY);
    struct nft n;
    (void)state;
    s.affinity_s = 600;
    apply(&s, 1, NULL);
    const int backend = backend_for(0, &s);
    nft_begin(&n, family, "keelson");
    nft_table_clear(&n, true);
    assert_int_equal(nft_element_each(family, n.table, AFFINITY_MAP, put_by_target, &n, NULL), 0);
    assert_int_equal(nft_commit(&n, NULL), 0);
    nft_done(&n);
    apply(&s, 1, NULL);
    assert_int_equal(backend_for(0, &s), backend);
}

static void source_ranges_of_any_length_may_overlap(void **state)
{
    const unsigned all = family == 6 ? 128 : 32;
    struct net_prefix ranges[] = {{addr(CLIENTS, 9, 0), all - 2},
                                  {addr(CLIENTS, 8, 0), all - 2},
                                  {addr(CLIENTS, 8, 0), all - 1},
                                  {addr(CLIENTS, 16, 0), all},
                                  {addr(CLIENTS, 0, 0), 0}};
    struct rules_service closed = service(0, 1);
    (void)state;
    closed.sources = ranges, closed.source_count = 4;
    apply(&closed, 1, NULL);
    for (int i = 0; i < 20; i++)
        assert_int_equal(ask(i, closed.vip), i / 4 == 2 || i == 16);
    struct rules_service open = closed;
    open.sources = ranges + 4, open.source_count = 1;
    apply(&open, 1, &closed);
    assert_true(ask(1000, open.vip));
}

/* ---- faults ---- */

static void after_a_death_at_any_step_services_and_policies_hold_and_converge(void **state)
{
    static const char isolating[] = "nft list ruleset | grep -c 'goto ingress-'";
    const struct policy_entry entries[] = {{.kind = POLICY_INGRESS},
                                           {.kind = POLICY_POD, .first = backends[0]}};
    const struct policy_table closed = {.at = entries, .count = 2};
    struct rules_service before = service(0, 1), after = before;
    int status, step = 0;
    (void)state;
    after.backends++, after.affinity_s = 600;
    do {
        apply(&before, 1, NULL);
        enforce(closed);
        assert_int_equal(backend_for(0, &before), 0);
        assert_int_equal(number_from(isolating), 1);
        step++;
        if (fork() == 0) {
            steps_left = step;
            apply(&after, 1, &before);
            apply(&after, 1, NULL);
            enforce(closed);
            _exit(0);
        }
        assert_true(wait(&status) > 0);
        assert_in_range(backend_for(0, &before), 0, 1);
        assert_in_range(number_from(isolating), 1, 2);
    } while (WEXITSTATUS(status) == KILLED);
    assert_true(status == 0 && step > 10);
}

#define T(f) cmocka_unit_test_setup(f, setup)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_change_costs_the_same_among_many_services_clients_and_flows),
        T(a_change_costs_the_same_among_many_backends),
        T(a_change_costs_the_same_among_many_policies_and_peers),
        T(a_hairpin_goes_with_the_last_service_of_its_pod),
        T(each_of_many_backends_gets_its_share),
        T(only_the_clients_of_a_backend_that_goes_are_moved),
        T(the_addresses_of_a_port_share_their_backends_and_clients),
        T(clients_of_an_earlier_release_keep_their_backends),
        T(source_ranges_of_any_length_may_overlap),
        T(after_a_death_at_any_step_services_and_policies_hold_and_converge),
    };
    int failed = 0;
    if (needs_skip("changes_test", NEED_POD_NETWORK | NEED_IPV6 | NEED_LARGE_NETLINK))
        return 0;
    for (family = 4; family <= 6; family += 2)
        failed += cmocka_run_group_tests_name(family == 4 ? "IPv4" : "IPv6", tests, NULL, NULL);
    return failed;
}

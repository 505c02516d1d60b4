/*
 * IPVS entries and WireGuard peers that another program changes are noticed and can be written
 * again. A host's kernel need not have either, so this file stands in for kernel-glue's two
 * modules; tests/network has the same steps for the appliance's kernel. Needs root.
 */
#include "engine_fixture.h"

#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "drivers/netif/tunnel.h"
#include "kernel-glue/netlink/ipvs.h"
#include "lib/port/rules.h"
#include "tests/lib/needs.h"
#include "tests/lib/rule_ids.h"
#include "tests/lib/waiting.h"

enum { SLOTS = 4 };

/* Everything is in the slot of the last byte of its address, or of the first of its key. */
static struct kernel {
    struct virtual_service {
        struct ipvs_service service;
        struct ipvs_server servers[SLOTS];
    } services[SLOTS];
    struct wireguard_peer peers[SLOTS];
} kernel;
static struct fixture f;
static unsigned reads, damaged;

/* ---- IPVS ---- */

int ipvs_set_up(uint8_t family, uint32_t mark, uint32_t table, struct err *err)
{
    (void)family, (void)mark, (void)table, (void)err;
    return 0;
}

void ipvs_tear_down(uint8_t family, uint32_t mark, uint32_t table)
{
    (void)family, (void)mark, (void)table;
}

bool ipvs_present(void)
{
    return true;
}

void ipvs_close(struct ipvs *v)
{
    (void)v;
}

static struct virtual_service *slot_of(const struct ipvs_service *s)
{
    return &kernel.services[s->at.ip[3]];
}

int ipvs_server_list(struct ipvs *v, const struct ipvs_service *s, struct buf *servers,
                     struct err *err)
{
    (void)v, (void)err;
    for (size_t i = 0; i < SLOTS; i++)
        if (slot_of(s)->servers[i].at.family)
            buf_append(servers, &slot_of(s)->servers[i], sizeof(struct ipvs_server));
    return 0;
}

int ipvs_service_put(struct ipvs *v, const struct ipvs_service *s, struct buf *servers,
                     struct err *err)
{
    slot_of(s)->service = (struct ipvs_service){.protocol = s->protocol, .at = s->at};
    return ipvs_server_list(v, s, servers, err);
}

int ipvs_service_list(struct ipvs *v, struct buf *services, struct err *err)
{
    (void)v, (void)err;
    reads++;
    for (size_t i = 0; i < SLOTS; i++)
        if (kernel.services[i].service.at.family)
            buf_append(services, &kernel.services[i].service, sizeof(struct ipvs_service));
    return 0;
}

int ipvs_service_remove(struct ipvs *v, const struct ipvs_service *s, struct err *err)
{
    (void)v, (void)err;
    memset(slot_of(s), 0, sizeof(struct virtual_service));
    return 0;
}

int ipvs_server_put(struct ipvs *v, const struct ipvs_service *s, const struct net_addr *server,
                    uint32_t weight, struct err *err)
{
    (void)v, (void)err;
    slot_of(s)->servers[server->ip[3]] = (struct ipvs_server){.at = *server, .weight = weight};
    return 0;
}

int ipvs_server_remove(struct ipvs *v, const struct ipvs_service *s, const struct net_addr *server,
                       struct err *err)
{
    (void)v, (void)err;
    slot_of(s)->servers[server->ip[3]] = (struct ipvs_server){0};
    return 0;
}

/* ---- WireGuard ---- */

int wireguard_open(struct wireguard *w, struct err *err)
{
    (void)err;
    w->fd = open("/dev/null", O_RDONLY);
    return 0;
}

int wireguard_get(const struct wireguard *w, const char *link, struct buf *peers,
                  struct wireguard_keys *ret_keys, struct err *err)
{
    (void)w, (void)link, (void)err;
    reads++;
    for (size_t i = 0; peers && i < SLOTS; i++)
        if (tunnel_key_given(&kernel.peers[i].key))
            buf_append(peers, &kernel.peers[i], sizeof kernel.peers[i]);
    *ret_keys = (struct wireguard_keys){.public = {{SLOTS}}};
    return 0;
}

int wireguard_set(const struct wireguard *w, const char *link, const struct tunnel_key *secret,
                  uint16_t port, struct err *err)
{
    (void)w, (void)link, (void)secret, (void)port, (void)err;
    return 0;
}

int wireguard_peer_remove(const struct wireguard *w, const char *link, const struct tunnel_key *key,
                          struct err *err)
{
    (void)w, (void)link, (void)err;
    kernel.peers[key->bytes[0]] = (struct wireguard_peer){0};
    return 0;
}

int wireguard_peer_set(const struct wireguard *w, const char *link, const struct tunnel_end *peer,
                       const struct tunnel_key *former, uint16_t port, struct err *err)
{
    const int rc = wireguard_peer_remove(w, link, former, err);
    (void)port;
    kernel.peers[peer->key.bytes[0]] = (struct wireguard_peer){peer->key, peer->pods[0], false};
    return rc;
}

/* ---- the node's side ---- */

static const struct net_prefix pods = {{.family = 4, .ip = {10, 244}}, 24};
static const struct net_prefix cluster = {{.family = 4, .ip = {10, 244}}, 16};

static void on_changed(void *ctx, unsigned parts)
{
    (void)ctx;
    damaged |= parts;
}

static void on_rejected(void *ctx, size_t index, const char *reason)
{
    (void)ctx;
    fail_msg("rule %zu: %s", index, reason);
}

static void finish_call(void)
{
    fixture_wait(&f, &f.answered);
    f.answered = false;
    if (f.rc < 0)
        fail_msg("%s", f.message);
}

static void wait_for(const unsigned *counter, unsigned min)
{
    const int64_t end_ms = loop_now_ms(f.loop) + TEST_DEADLINE_MS;
    while (*counter < min && loop_now_ms(f.loop) < end_ms)
        assert_int_equal(loop_turn(f.loop, 10), 0);
    assert_true(*counter >= min);
}

static void expect_damage(unsigned part)
{
    wait_for(&damaged, 1);
    assert_int_equal(damaged, part);
    damaged = 0;
}

/* What the first comparison finds is reported before the second. */
static void expect_no_damage(void)
{
    wait_for(&reads, reads + 2);
    assert_int_equal(damaged, 0);
}

static int setup(void **state)
{
    static const struct runtime_events events = {.network_changed = on_changed};
    (void)state;
    fixture_open(&f);
    f.rt = engine_runtime(f.engine);
    f.rt.ops->listen(f.rt.self, &events, NULL);
    f.rt.ops->network_setup(f.rt.self, &(struct runtime_network){.pods = pods, .cluster = cluster},
                            fixture_done, &f);
    finish_call();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fixture_close(&f);
    return 0;
}

static struct rules_service service(uint8_t number, size_t backend_count)
{
    static const struct net_addr backends[] = {{.family = 4, .ip = {10, 244, 1, 1}, .port = 80},
                                               {.family = 4, .ip = {10, 244, 1, 2}, .port = 80}};
    return (struct rules_service){.protocol = RULES_TCP,
                                  .vip = {.family = 4, .ip = {10, 96, 0, number}, .port = 80},
                                  .ipvs = true,
                                  .backends = backends,
                                  .backend_count = backend_count};
}

/* former NULL: the whole table. */
static void write_rules(const struct rules_service *former, const struct rules_service *services,
                        size_t count)
{
    const struct rules_table t = {.pods = {pods},
                                  .cluster = {cluster},
                                  .scheduler = "rr",
                                  .partial = former != NULL,
                                  .former = former,
                                  .former_count = former != NULL,
                                  .services = services,
                                  .service_count = count};
    f.rt.ops->rules_apply(f.rt.self, with_rule_ids(&t), on_rejected, fixture_done, &f);
    finish_call();
}

static void ipvs_entries_are_restored(void **state)
{
    const struct rules_service first = service(1, 2), now[] = {service(1, 1), service(2, 0)};
    struct virtual_service *one = &kernel.services[1];
    (void)state;
    write_rules(NULL, &first, 1);
    write_rules(&first, now, 2);
    expect_no_damage();
    memset(kernel.services, 0, sizeof kernel.services);
    expect_damage(RUNTIME_NETWORK_SERVICES);
    write_rules(NULL, now, 2);
    assert_true(one->servers[1].weight && kernel.services[2].service.at.family);
    one->servers[1].weight = 0;
    one->servers[3] = (struct ipvs_server){{.family = 4, .ip = {192, 0, 2, 3}, .port = 80}, 1, 0};
    write_rules(&now[1], &now[1], 1); /* a change of our own hides nothing */
    expect_damage(RUNTIME_NETWORK_SERVICES);
    write_rules(NULL, now, 2);
    assert_true(one->servers[1].weight && !one->servers[3].weight);
}

/* Its address is on the bridge's link, so its route needs no tunnel. */
static struct runtime_route peer(uint8_t number, uint8_t key)
{
    return (struct runtime_route){.peer = {.pods = {{{.family = 4, .ip = {10, 244, number}}, 24}},
                                           .address = {{.family = 4, .ip = {10, 244, 0, 9}}},
                                           .key = {{key}}}};
}

static void write_routes(bool partial, const struct runtime_route *at, size_t count)
{
    const struct runtime_routes routes = {
        .at = at,
        .count = count,
        .partial = partial,
        .self = {.pods = {pods}, .address = {{.family = 4, .ip = {192, 0, 2, 1}}}},
        .cluster = {cluster},
        .open = 1u << TUNNEL_WIREGUARD};
    f.rt.ops->routes_apply(f.rt.self, &routes, fixture_done, &f);
    finish_call();
}

static void wireguard_peers_are_restored(void **state)
{
    struct ifreq link = {.ifr_name = TUNNEL_WIREGUARD_LINK, .ifr_flags = IFF_TUN};
    struct runtime_route all[] = {peer(1, 1), peer(2, 2)};
    const int tun = open("/dev/net/tun", O_RDWR);
    (void)state;
    assert_int_equal(ioctl(tun, TUNSETIFF, &link), 0);
    write_routes(false, all, 2);
    struct runtime_route changes[] = {all[0] = peer(1, 3), all[1]};
    changes[0].former_key.bytes[0] = 1;
    changes[1].former_key.bytes[0] = 2;
    changes[1].gone = true;
    write_routes(true, changes, 2);
    expect_no_damage();
    write_routes(true, &all[1], 1);
    for (int round = 0; round < 3; round++) { /* the same twice, then only its allowed IPs */
        if (round < 2)
            kernel.peers[2] = (struct wireguard_peer){0};
        else
            kernel.peers[2].pods = (struct net_prefix){0};
        expect_damage(RUNTIME_NETWORK_ROUTES);
        write_routes(false, all, 2);
        assert_int_equal(kernel.peers[2].pods.bits, 24);
    }
    close(tun);
}

int main(void)
{
    if (needs_skip("network_watch_test", NEED_CONTAINERS))
        return 0;
    const struct CMUnitTest tests[] = {
        NEEDING(NEED_TUN,
                cmocka_unit_test_setup_teardown(wireguard_peers_are_restored, setup, teardown)),
        cmocka_unit_test_setup_teardown(ipvs_entries_are_restored, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

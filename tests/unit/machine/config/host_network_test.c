/* The interfaces of keelson.yaml: what is read, and what is rejected. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/config/config.h"
#include "machine/config/host_network.h"

static struct config config;

/* By the way that the process `lease` gets it. */
static struct host_network parse(const char *yaml)
{
    CLEANUP_ARENA struct arena a;
    struct host_network n;
    const struct json *settings;
    struct err err = {0};
    arena_init(&a, 1024 * 1024);
    if (config_parse("keelson.yaml", str_of(yaml), &config, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(config_settings(&a, config.settings, &settings, &err), 0);
    host_network_read(json_get(settings, "network"), &n);
    return n;
}

static void the_released_keys_describe_one_interface(void **state)
{
    struct host_network n = parse("");
    const struct host_interface *h = &n.interfaces[0];
    (void)state;
    assert_true(n.count == 1 && h->dhcp && !h->link.text[0]);
    n = parse(
        "network:\n  interface: eth1\n  addresses: [192.0.2.10/24, '2001:db8::10/64']\n"
        "  gateway: 192.0.2.1\n  gateway6: fe80::1\n  ntp: [192.0.2.1, '2001:db8::1', ntp]\n");
    assert_string_equal(h->link.text, "eth1");
    assert_true(!h->dhcp && h->address_count == 2 && h->addresses[1].bits == 64);
    assert_true(h->route_count == 2 && h->routes[0].via.ip[3] == 1 && !h->routes[0].to.bits);
    assert_int_equal(h->routes[1].to.addr.family, 6);
    n = parse("network:\n  interface: 52:54:00:12:34:56\n");
    assert_true(h->dhcp && h->link.by_mac && h->link.mac[5] == 0x56);
}

static void bonds_and_vlans_are_read(void **state)
{
    struct host_network n =
        parse("network:\n  interfaces:\n  - interface: bond0\n    mtu: 9000\n"
              "    bond: {interfaces: [eth0, 52-54-00-AB-00-01], mode: 802.3ad, lacp_rate: fast,\n"
              "           xmit_hash_policy: layer3+4}\n"
              "  - interface: lan\n    vlan: {id: 10, link: bond0}\n    dhcp: true\n"
              "    routes: [{to: default, via: 192.0.2.1, metric: 5}]\n");
    const struct host_interface *bond = &n.interfaces[0], *vlan = &n.interfaces[1];
    (void)state;
    assert_true(!bond->dhcp && bond->mtu == 9000 && bond->bond.members[1].mac[3] == 0xab);
    assert_true(bond->bond.mode == 4 && bond->bond.lacp_rate == 1 && bond->bond.hash_policy == 1);
    assert_true(vlan->dhcp && vlan->vlan.id == 10 && vlan->routes[0].metric == 5);
}

#define ENTRIES(text) "network: {interfaces: [" text "]}"

static void wrong_settings_are_explained(void **state)
{
    static const char *const cases[][2] = {
        {"network: {interface: '52:54:00'}", "or a MAC address"},
        {"network: {interface: '01:00:5e:00:00:01'}", "or a MAC address"},
        {"network: {mtu: 68}", "576"},
        {"network: {ntp: [192.0.2.256]}", "host name"},
        {"network: {ntp: ['ntp.test:123']}", "host name"},
        {"network: {routes: [{to: 10.1.2.3/8}]}", "without host bits"},
        {"network: {routes: [{to: anywhere}]}", "a CIDR"},
        {"network: {routes: [{to: 10.0.0.0/8, via: 'fe80::1'}]}", "same IP family"},
        {"network: {mtu: 1400, interfaces: [{interface: a, dhcp: true}]}", "inside an entry"},
        {ENTRIES("{interface: a}"), "addresses or dhcp"},
        {ENTRIES("{dhcp: true}"), "'interface'"},
        {ENTRIES("{interface: a, dhcp: true}, {interface: a}"), "listed once"},
        {ENTRIES("{interface: a, addresses: [192.0.2.0/24]}"), "network or broadcast"},
        {ENTRIES("{interface: a, routes: [{to: default}]}"), "interface with routes"},
        {ENTRIES("{interface: b, dhcp: true, bond: {interfaces: [a, a]}}"), "nowhere else"},
        {ENTRIES("{interface: b, bond: {interfaces: [a], lacp_rate: fast}}"), "802.3ad"},
        {ENTRIES("{interface: v, vlan: {id: 4095, link: a}}"), "4094"},
        {ENTRIES("{interface: v, vlan: {id: 1, link: v}}"), "carries this VLAN"},
        {ENTRIES("{interface: '52:54:00:00:00:01', vlan: {id: 1, link: a}}"), "not a MAC"},
        {ENTRIES("{interface: v, vlan: {id: 1, link: a}, bond: {interfaces: [b]}}"), "either"},
        {ENTRIES("{interface: a, mtu: 1500}, {interface: v, mtu: 9000, vlan: {id: 1, link: a}}"),
         "at most that of its link"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct err err = {0};
        if (config_parse("keelson.yaml", str_of(cases[i][0]), &config, &err) == 0 ||
            !strstr(err.text, cases[i][1]))
            fail_msg("%s: %s", cases[i][0], err.text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_released_keys_describe_one_interface),
        cmocka_unit_test(bonds_and_vlans_are_read),
        cmocka_unit_test(wrong_settings_are_explained),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* No optional value of network-config or meta-data stops a boot, or costs the node its address. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/prng.h"
#include "machine/config/config.h"
#include "machine/install/nocloud.h"

enum { SEEDS = 150, LONG_LIST = 300 };

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* Each <...> is an optional value. */
static const char *const networks[] = {
    "{version: 1, config: [\n"
    " {type: physical, name: eth0, mac_address: <'52:54:00:00:00:01'>, mtu: <1400>, subnets: [\n"
    "  {type: static, address: 192.0.2.5/24, gateway: <192.0.2.1>, dns_search: <lan>,\n"
    "   dns_nameservers: <[192.0.2.3]>, routes: [<{network: 198.51.100.0/25}>,\n"
    "    {network: <198.51.100.128>, netmask: <25>, gateway: <192.0.2.9>, metric: <5>}]},\n"
    "  {type: <static6>, address: <'2001:db8::5/64'>, gateway: <'fe80::1'>}, <{type: manual}>]},\n"
    " {type: physical, name: <eth1>, subnets: <[{type: dhcp}]>}, <{type: nameserver}>,\n"
    " {type: nameserver, address: [<192.0.2.2>, 192.0.2.53], search: [<a.test>, kept.test]}]}",

    "{version: 2, ethernets: {ens3: {match: <{}>, dhcp4: <false>, dhcp6: <false>, mtu: <1400>,\n"
    " addresses: [<192.0.2.6/24>, 192.0.2.5/24], gateway4: <192.0.2.1>, gateway6: <'fe80::1'>,\n"
    " routes: [{to: <default>, via: <192.0.2.1>, metric: <9>}],\n"
    " nameservers: {addresses: [<192.0.2.2>], search: [kept.test, <lan>]}}}, vlans: <{}>}",

    "{version: 2, ethernets: {eth0: {}, eth1: {nameservers: {search: [kept.test]}}},\n"
    " bonds: {b: {interfaces: [eth0], mtu: <9000>, parameters: {mode: <802.3ad>,\n"
    "  lacp-rate: <fast>, transmit-hash-policy: <layer2>, mii-monitor-interval: <50>}}},\n"
    " vlans: {v: {id: 7, link: b, mtu: <1500>, addresses: [192.0.2.5/24], routes: <[]>},\n"
    "  w: {id: <8>, link: <b>, addresses: <[198.51.100.5/24]>, nameservers: <{}>}, eth2: <{id: 9, "
    "link: b}>}}",
};

/* Separated by '|'. */
static const char odd_values[] =
    "''|' '|.|~|0|-1|1|600|70000|1e99|9223372036854775807|true|'yes'|[]|{}|[[]]|[~]|{a: b}|"
    "Home.Test.|a_b|a..b|'a,b c'|\"a\\0b\"|\"\\e\\n\"|b\xc3\xbc.test|'*'|auto|default|v|w|eth7|"
    "0.0.0.0|127.0.0.53|224.0.0.1|192.0.2.5|192.0.2.0/24|192.0.2.5/24|10.96.0.9/12|0.0.0.0/0|"
    "'::'|'::1'|'fe80::1%vmbr0'|'fe80::5/64'|'2001:db8::1'|'ff:ff:ff:ff:ff:ff'|"
    "[192.0.2.11, 192.0.2.12, 192.0.2.13, 192.0.2.14, 192.0.2.15]";

static struct str draw(struct prng *r)
{
    struct str rest = str_of(odd_values), value, chosen = {0};
    for (uint64_t seen = 1; str_split(&rest, '|', &value); seen++)
        if (!prng_below(r, seen))
            chosen = value;
    return chosen;
}

/* Replaces the values whose bit is set in `which`, with `value` or else at random. Returns how many
 * optional values there are. */
static unsigned fill(struct buf *out, const char *template, uint64_t which, const char *value,
                     struct prng *r)
{
    struct str rest = str_of(template), part;
    unsigned count = 0;
    while (str_split(&rest, '<', &part)) {
        buf_append_str(out, part);
        if (str_split(&rest, '>', &part))
            buf_append_str(out, !(which >> count++ & 1) ? part : value ? str_of(value) : draw(r));
    }
    return count;
}

/* Returns whether there was a warning. */
static bool boots(struct buf *meta, struct buf *network)
{
    CLEANUP_BUF struct buf config, notes;
    const struct str files[NOCLOUD_FILE__COUNT] = {STR("network: {ntp: []}"), buf_str(meta),
                                                   buf_str(network)};
    struct err err = {0};
    buf_init(&config, CONFIG_FILE_MOST);
    buf_init(&notes, CONFIG_FILE_MOST);
    if (nocloud_convert(files, &config, &notes, &err) < 0 ||
        !strstr(buf_cstr(&config), "192.0.2.5/24") || !strstr(buf_cstr(&config), "kept.test"))
        fail_msg("%s\n%s\n%s%s", buf_cstr(meta), buf_cstr(network), buf_cstr(&config), err.text);
    buf_clear(meta);
    buf_clear(network);
    return buf_len(&notes) > 0;
}

static void any_mix_of_odd_values_boots(void **state)
{
    CLEANUP_BUF struct buf meta, network;
    struct prng r;
    (void)state;
    buf_init(&meta, CONFIG_FILE_MOST);
    buf_init(&network, CONFIG_FILE_MOST);
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        prng_init(&r, seed);
        fill(&meta, "instance-id: <1>\nlocal-hostname: <a>\n<>\n", prng_next(&r), NULL, &r);
        fill(&network, networks[seed % COUNT(networks)], prng_next(&r), NULL, &r);
        boots(&meta, &network);
    }
}

static void each_unusable_value_gets_a_warning(void **state)
{
    CLEANUP_BUF struct buf meta, network;
    (void)state;
    buf_init(&meta, CONFIG_FILE_MOST);
    buf_init(&network, CONFIG_FILE_MOST);
    for (size_t i = 0; i < COUNT(networks); i++) {
        const unsigned count = fill(&network, networks[i], 0, NULL, NULL);
        assert_false(boots(&meta, &network));
        for (unsigned n = 0; n < count; n++) {
            fill(&network, networks[i], 1ULL << n, "no/such_thing", NULL);
            if (!boots(&meta, &network))
                fail_msg("no warning for value %u of %s", n, networks[i]);
        }
    }
}

static void a_long_list_is_cut(void **state)
{
    CLEANUP_BUF struct buf meta, network;
    (void)state;
    buf_init(&meta, CONFIG_FILE_MOST);
    buf_init(&network, CONFIG_FILE_MOST);
    buf_puts(&network, "{version: 2, ethernets: {eth0: {addresses: [192.0.2.5/24], "
                       "nameservers: {search: [kept.test");
    for (int i = 0; i < LONG_LIST; i++)
        buf_printf(&network, ", d%060d.test", i);
    buf_puts(&network, "]}}}}");
    assert_true(boots(&meta, &network));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_mix_of_odd_values_boots),
        cmocka_unit_test(each_unusable_value_gets_a_warning),
        cmocka_unit_test(a_long_list_is_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

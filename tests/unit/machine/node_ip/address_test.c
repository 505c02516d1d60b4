/*
 * The choice of addresses, as scenarios. A step is the machine's addresses, by commas, and the
 * expected result, with a + before each secondary address. An address is "NAME INDEX CIDR FLAG...".
 * In its place, "wait" lets the grace period pass and "restart" keeps only what is stored.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/str_buffer.h"
#include "machine/node_ip/address.h"

#define LAN            "eth0 2 192.0.2.2/24 default,"
#define BARE           "eth0 2 192.0.2.2/24,"
#define SECOND         "eth1 3 198.51.100.2/24,"
#define DOCKER         "docker0 4 172.17.0.1/16 internal,"
#define VPN            "wg0 5 100.64.0.2/32 tunnel,"
#define FLOAT          "eth0 2 192.0.2.99/32 default,"
#define LEASED         "eth0 2 192.0.2.2/24 configured,"
#define SIX(ip, flags) "eth0 2 " ip "/64 dynamic default " flags ","
#define GLOBAL         SIX("2001:db8::2", "")
#define ULA            SIX("fd01::2", "")

struct step {
    const char *machine, *result;
};

static const struct scenario {
    const char *name;
    struct step steps[6];
    struct address_home home;
    const char *node_ip, *problem; /* of the last step */
    bool appliance, dual_stack, guessed;
} scenarios[] = {
    {"container networks are the last secondary addresses",
     .steps = {{DOCKER LAN
                "br-0123456789ab 6 172.18.0.1/16, podman0 7 10.88.0.1/16,"
                "cni0 8 10.42.0.1/24, flannel.1 9 10.42.0.0/32, keelson0 10 203.0.113.1/24,"
                "gw 11 10.244.0.1/24, gw 11 fd00:244::1/64, docker0 4 fd02::1/64,"
                "virbr0 12 fd03::1/64 internal",
                "192.0.2.2 +fd03::1 +172.17.0.1 +172.18.0.1 +10.88.0.1 +10.42.0.1 +10.42.0.0 "
                "+fd02::1"},
               {LAN, "192.0.2.2"}}},
    {"bridges of VMs are secondary, and those with an uplink are NICs",
     .steps = {{"virbr0 2 192.168.122.1/24 internal, vmbr1 3 198.51.100.2/24,"
                "br0 4 192.0.2.2/24 internal default",
                "192.0.2.2 198.51.100.2 +192.168.122.1"}}},
    {"the API's listen address comes before them",
     .steps = {{LAN DOCKER "docker1 6 172.30.0.1/16", "192.0.2.2 +172.30.0.1 +172.17.0.1"}}},
    {"the LAN comes after Docker and a VPN",
     .steps = {{"", ""},
               {DOCKER, "172.17.0.1"},
               {DOCKER VPN, "100.64.0.2 +172.17.0.1"},
               {DOCKER VPN BARE, "192.0.2.2 100.64.0.2 +172.17.0.1"}}},
    {"a new node prefers a NIC's default route to a VPN's",
     .steps = {{"tun0 1 100.64.0.2/24 tunnel default," SECOND LAN,
                "192.0.2.2 100.64.0.2 198.51.100.2"}}},
    {"without a default route it prefers carrier",
     .steps = {{"eth0 2 192.0.2.2/24 unplugged," SECOND, "198.51.100.2 192.0.2.2"}}},
    {"a VPN comes, takes the default route and goes",
     .steps = {{LAN, "192.0.2.2"},
               {BARE "wg0 5 100.64.0.2/32 tunnel default", "192.0.2.2 100.64.0.2"},
               {"restart," BARE "wg0 5 100.64.0.2/32 tunnel default", "192.0.2.2 100.64.0.2"},
               {LAN, "192.0.2.2"}}},
    {"loss of carrier changes nothing",
     .steps = {{LAN SECOND, "192.0.2.2 198.51.100.2"},
               {"eth0 2 192.0.2.2/24 unplugged," SECOND, "192.0.2.2 198.51.100.2"},
               {"wait, eth0 2 192.0.2.2/24 unplugged," SECOND, "192.0.2.2 198.51.100.2"}}},
    {"another NIC takes over after the grace period, until the home returns",
     .steps = {{LAN SECOND, "192.0.2.2 198.51.100.2"},
               {"eth0 2 192.0.2.2/24 down," SECOND, "192.0.2.2 198.51.100.2"},
               {"wait," SECOND, "198.51.100.2"},
               {LAN SECOND, "192.0.2.2 198.51.100.2"}}},
    {"neither Docker nor IPv6 takes over", .problem = "192.0.2.2 is gone from eth0",
     .steps = {{LAN DOCKER GLOBAL, "192.0.2.2 2001:db8::2 +172.17.0.1"},
               {DOCKER GLOBAL, "192.0.2.2 2001:db8::2 +172.17.0.1"},
               {"wait," DOCKER GLOBAL, "192.0.2.2 2001:db8::2 +172.17.0.1"}}},
    {"a new lease counts at once",
     .steps = {{LAN, "192.0.2.2"}, {"", "192.0.2.2"}, {"eth0 2 192.0.2.3/24", "192.0.2.3"}}},
    {"the address moves to a bridge",
     .steps = {{BARE SECOND, "192.0.2.2 198.51.100.2"},
               {"restart," SECOND "br0 6 192.0.2.2/24", "192.0.2.2 198.51.100.2"}}},
    {"a floating address outlasts a DHCP client's restart",
     .steps = {{LAN FLOAT, "192.0.2.2 +192.0.2.99"},
               {FLOAT, "192.0.2.2 +192.0.2.99"},
               {FLOAT LAN, "192.0.2.2 +192.0.2.99"},
               {"restart," FLOAT, "192.0.2.99"},
               {FLOAT LAN, "192.0.2.2 +192.0.2.99"}}},
    {"so does one that the kernel promotes",
     .steps = {{LAN "eth0 2 192.0.2.99/24 secondary", "192.0.2.2 +192.0.2.99"},
               {"eth0 2 192.0.2.99/24", "192.0.2.2 +192.0.2.99"},
               {"restart, eth0 2 192.0.2.99/24, eth0 2 192.0.2.2/24 secondary",
                "192.0.2.2 +192.0.2.99"}}},
    {"deprecated IPv4 addresses stay in use", .home.link = "eth0",
     .steps = {{"eth0 2 192.0.2.2/24 dynamic deprecated", "192.0.2.2"},
               {"eth0 2 192.0.2.2/24 default dynamic deprecated," FLOAT, "192.0.2.2 +192.0.2.99"},
               {LAN "eth1 3 198.51.100.2/24 dynamic deprecated", "192.0.2.2 +198.51.100.2"}}},
    {"but a new node prefers another",
     .steps = {{"eth0 2 203.0.113.2/24 default deprecated," LAN, "192.0.2.2 +203.0.113.2"}}},
    {"the virtual IP and cluster IPs are ignored",
     .steps = {{"eth0 2 192.0.2.100/32, lo 1 10.96.0.10/32 internal," LAN, "192.0.2.2"}}},
    {"a LAN in the Service CIDR",
     .steps = {{DOCKER "eth0 2 10.100.5.2/24", "10.100.5.2 +172.17.0.1"},
               {VPN "eth0 2 10.100.5.2/24", "10.100.5.2 100.64.0.2"}}},
    {"a LAN in the pod CIDR", .steps = {{"eth0 2 10.244.5.2/24", ""}}},
    {"a LAN in a guessed pod CIDR", .guessed = true,
     .steps = {{"eth0 2 10.244.5.2/24", "10.244.5.2"}}},
    {"IPv6 flags", .steps = {{LAN SIX("2001:db8::a", "temporary") SIX("2001:db8::b", "deprecated")
                                  SIX("2001:db8::c", "tentative")
                                      SIX("2001:db8::d", "tentative duplicate") GLOBAL,
                              "192.0.2.2 2001:db8::2"}}},
    {"a global address is worth waiting for",
     .steps = {{LAN ULA SIX("2001:db8::2", "tentative"), "192.0.2.2 +fd01::2"},
               {LAN ULA GLOBAL, "192.0.2.2 2001:db8::2 +fd01::2"}}},
    {"one that comes later displaces nothing",
     .steps = {{LAN ULA, "192.0.2.2 fd01::2"},
               {LAN GLOBAL ULA, "192.0.2.2 fd01::2 +2001:db8::2"},
               {"restart," LAN GLOBAL ULA, "192.0.2.2 fd01::2 +2001:db8::2"}}},
    {"the prefix changes, and then IPv6 ends",
     .steps = {{LAN GLOBAL, "192.0.2.2 2001:db8::2"},
               {LAN SIX("2001:db8:1::2", "tentative") SIX("2001:db8::2", "deprecated"),
                "192.0.2.2 2001:db8::2"},
               {LAN SIX("2001:db8:1::2", "") SIX("2001:db8::2", "deprecated"),
                "192.0.2.2 2001:db8:1::2"},
               {LAN, "192.0.2.2 2001:db8:1::2"},
               {"wait," LAN, "192.0.2.2"}}},
    {"only IPv6, at first",
     .steps = {{GLOBAL, "2001:db8::2"}, {LAN GLOBAL, "192.0.2.2 2001:db8::2"}}},
    {"a node of 0.3.0 keeps its interface", .home.link = "eth1",
     .steps = {{LAN SECOND, "198.51.100.2 192.0.2.2"}}},
    {"also if that is Docker's", .home.link = "docker0",
     .steps = {{LAN DOCKER, "172.17.0.1 192.0.2.2"}}},
    {"and the first addresses there", .home.link = "eth0",
     .steps = {{FLOAT LAN ULA GLOBAL, "192.0.2.99 192.0.2.2 fd01::2 +2001:db8::2"},
               {"restart," FLOAT LAN ULA GLOBAL, "192.0.2.99 192.0.2.2 fd01::2 +2001:db8::2"}}},
    {"even a static one that is deprecated", .home.link = "eth0",
     .steps = {{LAN "eth0 2 fd01::9/64 default deprecated," GLOBAL,
                "192.0.2.2 fd01::9 +2001:db8::2"},
               {"restart," LAN GLOBAL "eth0 2 fd01::9/64 default deprecated",
                "192.0.2.2 fd01::9 +2001:db8::2"}}},
    {"an older node keeps the kernel's order", .home.kernel_order = true,
     .steps = {{SECOND "br0 6 192.0.2.2/24 default", "198.51.100.2 192.0.2.2"},
               {"lo 1 203.0.113.1/32 internal," LAN SECOND,
                "198.51.100.2 192.0.2.2 +203.0.113.1"}}},
    {"a selected VPN comes late and restarts", .node_ip = "100.64.0.0/10",
     .problem = "gone from wg0",
     .steps = {{LAN, ""},
               {LAN VPN, "100.64.0.2 192.0.2.2"},
               {LAN, "100.64.0.2 192.0.2.2"},
               {"wait," LAN, "100.64.0.2 192.0.2.2"}}},
    {"both families are selected", .node_ip = "fd01::/64, 172.17.0.1",
     .steps = {{LAN DOCKER GLOBAL ULA, "172.17.0.1 192.0.2.2 fd01::2 +2001:db8::2"}}},
    {"one of them is missing", .node_ip = "192.0.2.2,fd01::/64",
     .problem = "has 192.0.2.2, 2001:db8::2", .steps = {{LAN GLOBAL, ""}}},
    {"a dual-stack appliance adds advertised addresses", .appliance = true, .dual_stack = true,
     .steps = {{GLOBAL, ""},
               {LEASED LAN FLOAT "eth1 3 2001:db8:1::2/64 dynamic," GLOBAL,
                "192.0.2.2 2001:db8::2"},
               {LEASED "eth0 2 fd01::9/64 configured," GLOBAL, "192.0.2.2 fd01::9 +2001:db8::2"},
               {GLOBAL, ""}}},
    {"a single-stack one does not", .appliance = true,
     .steps = {{LEASED GLOBAL, "192.0.2.2"},
               {"eth1 3 198.51.100.2/24 configured", "198.51.100.2"}}},
};

static const struct {
    const char *word;
    unsigned flag, link_flag;
} words[] = {{"dynamic", ADDRESS_DYNAMIC, 0},     {"secondary", ADDRESS_SECONDARY, 0},
             {"temporary", ADDRESS_TEMPORARY, 0}, {"deprecated", ADDRESS_DEPRECATED, 0},
             {"tentative", ADDRESS_TENTATIVE, 0}, {"duplicate", ADDRESS_DUPLICATE, 0},
             {"down", 0, HOST_LINK_DOWN},         {"unplugged", 0, HOST_LINK_NO_CARRIER},
             {"tunnel", 0, HOST_LINK_TUNNEL},     {"internal", 0, HOST_LINK_INTERNAL}};

static struct host_address parse(struct str rest)
{
    struct host_address a = {0};
    struct str word;
    int64_t index = 0;
    assert_true(str_split(&rest, ' ', &word) && str_copy(a.name, sizeof a.name, word));
    assert_true(str_split(&rest, ' ', &word) && str_to_i64(word, &index) == 0);
    assert_true(str_split(&rest, ' ', &word) && net_prefix_parse(word, &a.prefix) == 0);
    a.link = (int)index;
    while (str_split(&rest, ' ', &word)) {
        a.default_route |= str_is(word, "default");
        for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
            if (str_is(word, words[i].word)) {
                a.flags |= words[i].flag;
                a.link_flags |= words[i].link_flag;
            }
    }
    return a;
}

static void check(const struct scenario *s, const struct step *step, const struct machine_net *net)
{
    char got[512] = "", text[NET_ADDR_TEXT];
    for (size_t i = 0; i < net->addr_count; i++)
        str_shorten_append(got, sizeof got, "%s%s%s", i ? " " : "",
                           i + net->secondary_count >= net->addr_count ? "+" : "",
                           net_addr_format(&net->addrs[i], false, text));
    if (!cstr_eq(got, step->result))
        fail_msg("%s, step %d: got '%s'", s->name, (int)(step - s->steps) + 1, got);
}

static void play(const struct scenario *s)
{
    struct host_address kernel[16], configured[4];
    struct address_state state = {.home = s->home};
    struct address_report report = {0};
    struct machine_net net = {0};
    struct address_input in = {.kernel.at = kernel,
                               .configured.at = configured,
                               .appliance = s->appliance,
                               .dual_stack = s->dual_stack,
                               .cluster = &cluster_net_default,
                               .cluster_guessed = s->guessed,
                               .node_ip = s->node_ip ? s->node_ip : "",
                               .virtual_ip = {.family = 4, .ip = {192, 0, 2, 100}},
                               .listen = {.family = 4, .ip = {172, 30, 0, 1}}};
    for (const struct step *step = s->steps; step->machine; step++) {
        in.kernel.count = in.configured.count = 0;
        for (struct str rest = str_of(step->machine), one; str_split(&rest, ',', &one);)
            if (str_is(one, "wait"))
                in.now_ms = report.due_ms ? report.due_ms : in.now_ms;
            else if (str_is(one, "restart"))
                state = (struct address_state){.home = state.home};
            else if (str_ends(one, STR("configured")))
                configured[in.configured.count++] = parse(str_trim(one));
            else if (one.n)
                kernel[in.kernel.count++] = parse(str_trim(one));
        for (int twice = 0; twice < 2; twice++) { /* an unrelated event changes nothing */
            address_choose(&state, &in, &net, &report);
            check(s, step, &net);
        }
    }
    if (s->problem ? !strstr(report.problem.text, s->problem) : report.problem.code)
        fail_msg("%s: the problem is '%s'", s->name, report.problem.text);
}

static void scenarios_give_their_addresses(void **unused)
{
    (void)unused;
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++)
        play(&scenarios[i]);
}

static void node_ips_fit_and_the_rest_is_named(void **unused)
{
    struct host_address all[MACHINE_MAX_ADDRS + 2];
    struct address_report report;
    struct machine_net net;
    (void)unused;
    for (int i = 0; i < MACHINE_MAX_ADDRS; i++) {
        all[i] = parse(STR("eth1 3 10.0.0.1/24"));
        all[i].prefix.addr.ip[2] = (uint8_t)i;
    }
    all[MACHINE_MAX_ADDRS] = parse(STR("br0 4 192.0.2.2/24 default"));
    all[MACHINE_MAX_ADDRS + 1] = parse(STR("br0 4 2001:db8::2/64 default"));
    const struct address_input in = {
        .kernel = {all, MACHINE_MAX_ADDRS + 2}, .cluster = &cluster_net_default, .node_ip = ""};
    address_choose(&(struct address_state){0}, &in, &net, &report);
    assert_int_equal(net.addr_count, MACHINE_MAX_ADDRS);
    assert_int_equal(net.addrs[0].ip[0], 192);
    assert_int_equal(net.addrs[MACHINE_MAX_ADDRS - 1].family, 6);
    assert_non_null(strstr(report.problem.text, "api.cert_sans: 10.0.14.1, 10.0.15.1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(scenarios_give_their_addresses),
                                       cmocka_unit_test(node_ips_fit_and_the_rest_is_named)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

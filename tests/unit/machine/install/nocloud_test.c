/* The files of a NoCloud volume as keelson.yaml. tests/boot/nocloud_test.py has real volumes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/codec/yaml/yaml.h"
#include "machine/install/nocloud.h"

struct example {
    const char *user, *meta, *network;
    const char *config; /* in YAML's flow style; NULL: it is refused */
    const char *said;   /* all notes, or a part of the error */
};

static void check(const struct example *e)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf config, notes;
    const struct str files[NOCLOUD_FILE__COUNT] = {str_of(e->user), str_of(e->meta),
                                                   str_of(e->network)};
    struct json *got, *wanted;
    struct err err = {0};
    arena_init(&a, 1 << 20);
    buf_init(&config, 1 << 16);
    buf_init(&notes, 1 << 16);
    int rc = nocloud_convert(files, &config, &notes, &err);
    if (rc < 0 ? e->config || !strstr(err.text, e->said) : !e->config)
        fail_msg("expected '%s': %s%s", e->said, err.text, buf_cstr(&config));
    if (rc < 0)
        return;
    assert_int_equal(yaml_parse(&a, buf_str(&config), NULL, &got, NULL, NULL), 0);
    assert_int_equal(yaml_parse(&a, str_of(e->config), NULL, &wanted, NULL, NULL), 0);
    if (!json_equal(got, wanted))
        fail_msg("expected %s:\n%s", e->config, buf_cstr(&config));
    assert_string_equal(buf_cstr(&notes), e->said);
}

#define CHECK_ALL(examples)                                            \
    for (size_t i = 0; i < sizeof(examples) / sizeof *(examples); i++) \
    check(&(examples)[i])

static void user_data_is_the_configuration_and_meta_data_names_the_node(void **state)
{
    static const struct example examples[] = {
        {"endpoint: e:1", "instance-id: 1\nlocal-hostname: Web-1.example", NULL,
         "{endpoint: 'e:1', name: web-1}", ""},
        {"#cloud-config\nname: a", "{\"local-hostname\": \"b\", \"public-keys\": []}", NULL,
         "{name: a}",
         "meta-data: ignored: local-hostname, since the node is named a\n"
         "meta-data: ignored: public-keys\n"},
        {"#cloud-config\nhostname: vm\nfqdn: vm.lan\nusers: [default]\n\"a\\e\": 1", "", NULL,
         "{name: vm}", "user-data is a cloud-config, not a keelson.yaml: ignored: users a?\n"},
        {"", "local-hostname: a_b", NULL, "{}",
         "meta-data: ignored: local-hostname, which is not a valid node name\n"},
        {NULL, "hostname: a", NULL, "{name: a}", "user-data is missing\n"},
        {"name: a\njion: {}", "", NULL, NULL, "user-data: line 2, column 1: 'jion'"},
        {"#cloud-config\nname: a\nusers: []", "", NULL, NULL, "user-data: line 3"},
        {"#include\n", "", NULL, NULL, "must be a plain keelson.yaml"},
        {"Content-Type: multipart/mixed", "", NULL, NULL, "must be a plain keelson.yaml"},
        {"", "[]", NULL, "{}", "meta-data: expected a mapping; it is read line by line\n"},
        {"#cloud-config\nhostname: a\n'join': {token: [", "", NULL, NULL, "user-data: "},
        {"#cloud-config\n{join: {token: [", "", NULL, NULL, "user-data: "},
        {"network: {search: [a_b]}", "", NULL, NULL, "user-data: line 1"},
        {NULL, NULL, NULL, NULL, "Rock Ridge"},
    };
    (void)state;
    CHECK_ALL(examples);
}

static void network_config_of_version_1_is_mapped(void **state)
{
    static const struct example examples[] = {
        {"", "",
         "version: 1\nconfig:\n"
         "- {type: physical, name: eth0, mac_address: 'BC:24:11:00:00:01', subnets: [\n"
         "   {type: static, address: 192.0.2.5, netmask: 255.255.254.0, gateway: 192.0.2.1},\n"
         "   {type: static6, address: '2001:db8::5/64', gateway: '2001:db8::1'}]}\n"
         "- {type: physical, name: eth1, mtu: 9000, subnets: [{type: dhcp4, routes: [\n"
         "   {network: 198.51.100.0, prefix: 24, gateway: 192.0.2.9}]}, {type: ipv6_slaac}]}\n"
         "- {type: nameserver, address: [192.0.2.2], search: lan}\n"
         "- {type: bridge, name: br0}",
         "network: {dns: [192.0.2.2], search: [lan], interfaces: [\n"
         " {interface: 'BC:24:11:00:00:01', addresses: [192.0.2.5/23, '2001:db8::5/64'],\n"
         "  gateway: 192.0.2.1, gateway6: '2001:db8::1'},\n"
         " {interface: eth1, mtu: 9000, dhcp: true,\n"
         "  routes: [{to: 198.51.100.0/24, via: 192.0.2.9}]}]}",
         "network-config: eth1: ignored: ipv6_slaac\nnetwork-config: br0: ignored: bridge\n"},
        {"", "",
         "network: {version: 1, config: [\n"
         " {type: physical, name: a, mac_address: '52:54:00:00:00:01'},\n"
         " {type: bond, name: bond0, bond_interfaces: [a], params: {bond-mode: 802.3ad, x: 1}},\n"
         " {type: vlan, name: v, vlan_link: bond0, vlan_id: 7, subnets: [{type: dhcp}]}]}",
         "network: {interfaces: [\n"
         " {interface: bond0, bond: {interfaces: ['52:54:00:00:00:01'], mode: 802.3ad}},\n"
         " {interface: v, vlan: {id: 7, link: bond0}, dhcp: true}]}",
         "network-config: bond0: ignored: x\n"},
        {"", "",
         "{version: 1, config: [{type: physical, name: eth0, subnets: [{type: static, "
         "address: 192.0.2.5}]}]}",
         NULL, "network-config: eth0 is needed for the node's address: addresses \"192.0.2.5\""},
    };
    (void)state;
    CHECK_ALL(examples);
}

static void network_config_of_version_2_is_mapped(void **state)
{
    static const struct example examples[] = {
        {"", "",
         "version: 2\nrenderer: networkd\nethernets:\n  ens3:\n    addresses: [192.0.2.5/24]\n"
         "    dhcp6: false\n    wakeonlan: true\n    routes: [{to: default, via: 192.0.2.1}]\n"
         "    nameservers: {addresses: [192.0.2.2, 192.0.2.2]}",
         "network: {addresses: [192.0.2.5/24], gateway: 192.0.2.1, dns: [192.0.2.2]}",
         "network-config: ens3: ignored: wakeonlan\nnetwork-config: ignored: renderer\n"},
        {"", "",
         "version: 2\nethernets:\n  a:\n    match:\n      macaddress: 52:54:00:12:34:56\n"
         "vlans: {v: {id: 7, link: a, dhcp4: yes}}",
         "network: {interfaces: [{interface: '52:54:00:12:34:56'},\n"
         " {interface: v, dhcp: true, vlan: {id: 7, link: '52:54:00:12:34:56'}}]}",
         ""},
        {"network: {mtu: 1400}", "",
         "{version: 2, ethernets: {eth0: {dhcp4: true, nameservers: {search: [lan]}}}}",
         "network: {mtu: 1400, search: [lan]}",
         "network-config, where user-data has its own: ignored: interfaces\n"},
        {"", "", "{version: 2, ethernets: {all: {match: {name: 'e*'}, dhcp4: true}}}", "{}", ""},
        {"", "", "{version: 2, ethernets: {a: {dhcp4: true}, b: {}}}", "{}",
         "network-config: NICs are not matched by MAC address, so the node uses DHCP on its wired "
         "NICs\n"},
        {"", "", "{version: 2, ethernets: {a: {addresses: [192.0.2.5/24]}, b: {}}}", NULL,
         "its MAC address"},
        {"", "", "{version: 2, ethernets: {a: {addresses: [10.96.0.5/24]}}}", NULL,
         "the CIDR of Services"},
        {"", "", "{version: 2, bonds: {b: {}}, vlans: {v: {id: 7, link: b, dhcp4: true}}}", NULL,
         "b is needed"},
        {"network: {mtu: 1400}", "", "[]", "network: {mtu: 1400}",
         "network-config: expected a mapping; the file is ignored\n"},
        {"", "", "version: 3", NULL, "network-config: expected version"},
    };
    (void)state;
    CHECK_ALL(examples);
}

#define PROXMOX_NIC(number, subnets)                \
    "    - type: physical\n      name: eth" #number \
    "\n      mac_address: 'bc:24:11:00:00:0" #number "'\n      subnets:\n" subnets
#define PROXMOX_DNS(server, domain)                            \
    "    - type: nameserver\n      address:\n      - '" server \
    "'\n      search:\n      - '" domain "'\n"
#define CLOUD_CONFIG "user-data is a cloud-config, not a keelson.yaml: ignored: "

/* It quotes nothing in user-data, and copies its host's resolv.conf. */
static void volumes_of_proxmox_boot(void **state)
{
    static const struct example examples[] = {
        {"#cloud-config\nhostname: VM100\nmanage_etc_hosts: true\nfqdn: VM100.Home.test b.test\n"
         "user: root\ndisable_root: False\npassword: $5$a$b\nchpasswd:\n  expire: "
         "False\npackage_upgrade: true\n",
         "instance-id: 12e4\n",
         "version: 1\nconfig:\n" PROXMOX_NIC(0, "      - type: dhcp4\n      - type: dhcp6\n")
             PROXMOX_DNS("192.0.2.2;192.0.2.3", "Home.test.,home.TEST"),
         "{name: vm100, network: {interfaces: [{interface: 'bc:24:11:00:00:00', dhcp: true}],\n"
         " dns: [192.0.2.2, 192.0.2.3], search: [home.test]}}",
         CLOUD_CONFIG "manage_etc_hosts user disable_root password chpasswd package_upgrade\n"
                      "network-config: eth0: ignored: dhcp6\n"},
        {"#cloud-config\nhostname: 007\nssh_authorized_keys:\n  - ssh-ed25519 AAAA work: old: pc\n",
         "", "version: 1\nconfig:\n" PROXMOX_DNS("127.0.0.53", "."), "{name: '007'}",
         CLOUD_CONFIG "ssh_authorized_keys\n"
                      "network-config: no interface has DHCPv4 or a static address, so the node "
                      "uses DHCP on its wired NICs\n"
                      "network-config: DNS: ignored: dns \"127.0.0.53\": expected unicast, "
                      "non-loopback addresses of DNS servers\n"
                      "network-config: DNS: ignored: search \".\": expected a domain name\n"},
        {"", "",
         "version: 1\nconfig:\n" PROXMOX_NIC(
             0, "      - type: static\n        address: '192.0.2.5'\n"
                "        netmask: '255.255.255.255'\n        gateway: '198.51.100.1'\n")
             PROXMOX_NIC(1, "") PROXMOX_DNS("fe80::1%vmbr0", "lan"),
         "network: {search: [lan], interfaces: [{interface: 'bc:24:11:00:00:00',\n"
         " addresses: [192.0.2.5/32], gateway: 198.51.100.1}, {interface: 'bc:24:11:00:00:01'}]}",
         "network-config: DNS: ignored: dns \"fe80::1%vmbr0\": expected an IP address\n"},
    };
    (void)state;
    CHECK_ALL(examples);
}

/* virt-install and the Terraform provider write empty files, or their user's. Incus appends its
 * user's meta-data to its own. */
static void volumes_of_libvirt_and_incus_boot(void **state)
{
    static const struct example examples[] = {
        {"#cloud-config\n", "", NULL, "{}", ""},
        {"#cloud-config\nchpasswd:\n  list: |\n    root:x\nusers:\n  - name: root\nruncmd:\n- a > "
         "b\n",
         "", NULL, "{}", CLOUD_CONFIG "chpasswd users runcmd\n"},
        {"", "", "", "{}", ""},
        {"\n#cloud-config\r\nhostname: no\r\n", "",
         "{version: '2', ethernets: {ens3: {dhcp4: 'true', mtu: 1, mtu: '1400', addresses: "
         "'2001:db8::5/64'}}}",
         "{name: 'no', network: {interfaces: [{interface: eth0, dhcp: true, mtu: 1400, addresses: "
         "['2001:db8::5/64']}]}}",
         "network-config: ignored: all but the last mtu\n"
         "network-config: ens3 has no MAC address, and is taken to be eth0\n"},
        {"#cloud-config\n{}", "instance-id: V1\nlocal-hostname: V1\n\n", NULL, "{name: v1}", ""},
        {"#cloud-config\n{}", "instance-id: a\nlocal-hostname: a\nlocal-hostname: b\n", NULL,
         "{name: b}",
         "meta-data: line 3, column 1: key \"local-hostname\" already set in map; it is read line "
         "by line\n"},
    };
    (void)state;
    CHECK_ALL(examples);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(user_data_is_the_configuration_and_meta_data_names_the_node),
        cmocka_unit_test(network_config_of_version_1_is_mapped),
        cmocka_unit_test(network_config_of_version_2_is_mapped),
        cmocka_unit_test(volumes_of_proxmox_boot),
        cmocka_unit_test(volumes_of_libvirt_and_incus_boot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

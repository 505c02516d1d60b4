/* The rules of network:. See config_check.h. */
#include "lib/codec/names.h"
#include "lib/port/tunnel.h"
#include "machine/config/config_check.h"
#include "machine/config/host_network.h"

static bool unicast(const struct net_addr *a)
{
    static const uint8_t none[16];
    if (a->family == 6)
        return a->ip[0] != 0xff && memcmp(a->ip, none, 15) != 0;
    return a->ip[0] != 0 && a->ip[0] != 127 && a->ip[0] < 224;
}

bool config_host_address_ok(const struct net_addr *a)
{
    if (!unicast(a))
        return false;
    if (a->family == 6)
        return (a->ip[0] & 0xe0) == 0x20 || (a->ip[0] & 0xfe) == 0xfc;
    return a->ip[0] != 169 || a->ip[1] != 254;
}

/* Of the address's bits behind its prefix: are all of them zeros, or all ones? */
static bool host_bits_are(const struct net_addr *a, unsigned prefix, bool ones)
{
    for (unsigned bit = prefix; bit < 32; bit++)
        if ((a->ip[bit / 8] >> (7 - bit % 8) & 1) != ones)
            return false;
    return true;
}

/* ---- single values ---- */

bool config_interface_ok(struct str text)
{
    return str_find_byte(text, '/') < 0;
}

bool config_link_ok(struct str text)
{
    struct host_link link;
    return host_link_parse(text, &link);
}

bool config_ntp_server_ok(struct str text)
{
    struct net_addr a;
    if (net_addr_parse(text, false, &a) == 0)
        return true;
    text.n -= str_ends(text, STR("."));
    return config_host_name_ok(text);
}

const char *config_check_address(struct config_value *v)
{
    struct net_prefix p;
    if (net_prefix_parse(json_str(v->json), &p) < 0)
        return "an address with its prefix length, like 192.0.2.10/24";
    return NULL;
}

const char *config_check_domain(struct config_value *v)
{
    return names_dns1123_subdomain(json_str(v->json)) ? "a domain name" : NULL;
}

const char *config_check_route(struct config_value *v)
{
    struct host_route r;
    if (!host_route_read(v->json, &r))
        return config_blame(v, "to", "a CIDR like 198.51.100.0/24, or default");
    struct net_addr base = net_prefix_base(&r.to);
    if (!net_addr_same_ip(&base, &r.to.addr))
        return config_blame(v, "to", "a CIDR without host bits, like 198.51.100.0/24");
    if (r.via.family && (!unicast(&r.via) || r.via.family != r.to.addr.family))
        return config_blame(v, "via", "the router's address, of the same IP family as 'to'");
    return NULL;
}

/* ---- one interface ---- */

static const char *check_addresses(const struct host_interface *h)
{
    for (const struct net_prefix *p = h->addresses; p < h->addresses + h->address_count; p++) {
        if (!config_host_address_ok(&p->addr))
            return "routable unicast addresses: not loopback, link-local or multicast";
        if (p->addr.family == 4 && p->bits < 31 &&
            (host_bits_are(&p->addr, p->bits, false) || host_bits_are(&p->addr, p->bits, true)))
            return "a host address like 192.0.2.10/24, not the network or broadcast address";
        if (!p->bits)
            return "a prefix length above 0";
    }
    return NULL;
}

static const char *check_gateway(const struct host_interface *h, const struct net_addr *gateway)
{
    bool family = h->dhcp;
    for (size_t i = 0; i < h->address_count; i++) {
        if (net_addr_same_ip(&h->addresses[i].addr, gateway))
            return "the router's address, not this node's own";
        family |= h->addresses[i].addr.family == gateway->family;
    }
    if (!unicast(gateway))
        return "the router's address";
    return family ? NULL : "an address of the same IP family as the interface's addresses";
}

/* v: `network`, or an element of `network.interfaces`. */
static const char *check_addressing(struct config_value *v, const struct host_interface *h)
{
    struct net_addr gateway;
    const char *expected = check_addresses(h);
    if (expected)
        return config_blame(v, "addresses", expected);
    if (net_addr_parse(json_path_str(v->json, "gateway"), false, &gateway) == 0 &&
        (expected = check_gateway(h, &gateway)))
        return config_blame(v, "gateway", expected);
    if (net_addr_parse(json_path_str(v->json, "gateway6"), false, &gateway) == 0 &&
        (gateway.family != 6 || !unicast(&gateway) || !h->address_count))
        return config_blame(v, "gateway6", "the router's IPv6 address, together with addresses");
    if (h->route_count && !h->dhcp && !h->address_count)
        return config_blame(v, "routes", "addresses or dhcp: true on an interface with routes");
    return NULL;
}

const char *config_check_interface(struct config_value *v)
{
    struct host_interface h;
    host_interface_read(v->json, &h);
    if (h.vlan.id && h.bond.member_count)
        return config_blame(v, "vlan", "either vlan or bond: give the VLAN an entry of its own");
    if ((h.vlan.id || h.bond.member_count) && h.link.by_mac)
        return config_blame(v, "interface", "a name for the VLAN or bond, not a MAC address");
    if (h.vlan.id && host_link_equal(&h.link, &h.vlan.parent))
        return config_blame(v, "vlan.link", "the interface that carries this VLAN");
    if (json_path_str(v->json, "bond.lacp_rate").n &&
        !str_is(json_path_str(v->json, "bond.mode"), "802.3ad"))
        return config_blame(v, "bond.lacp_rate", "no lacp_rate unless mode is 802.3ad");
    return check_addressing(v, &h);
}

/* ---- all interfaces ---- */

/* How many entries and bond members select this link. */
static size_t count_uses(const struct host_network *n, const struct host_link *link)
{
    size_t uses = 0;
    for (const struct host_interface *h = n->interfaces; h < n->interfaces + n->count; h++) {
        uses += host_link_equal(&h->link, link);
        for (size_t i = 0; i < h->bond.member_count; i++)
            uses += host_link_equal(&h->bond.members[i], link);
    }
    return uses;
}

static const char *check_among_others(const struct host_network *n, const struct host_interface *h)
{
    if (count_uses(n, &h->link) > 1)
        return "an interface that is listed once, and is not a member of a bond";
    for (size_t i = 0; i < h->bond.member_count; i++)
        if (count_uses(n, &h->bond.members[i]) > 1)
            return "bond members that are listed nowhere else";
    for (const struct host_interface *o = n->interfaces; o < n->interfaces + n->count; o++)
        if (h->vlan.id && o->mtu && h->mtu > o->mtu && host_link_equal(&h->vlan.parent, &o->link))
            return "a VLAN whose mtu is at most that of its link";
    return NULL;
}

static const char *check_interfaces(struct config_value *v, const struct host_network *n)
{
    static const char *const single[] = {"interface", "addresses", "gateway",
                                         "gateway6",  "mtu",       "routes"};
    size_t addresses = 0;
    for (size_t i = 0; i < sizeof single / sizeof single[0]; i++)
        if (!json_absent(json_get(v->json, single[i])))
            return config_blame(v, single[i], "this key inside an entry of network.interfaces");
    for (uint32_t i = 0; i < n->count; i++) {
        const char *expected = check_among_others(n, &n->interfaces[i]);
        if (expected) {
            v->json = json_at(json_get(v->json, "interfaces"), i);
            return expected;
        }
        addresses += n->interfaces[i].address_count + n->interfaces[i].dhcp;
    }
    if (!addresses)
        return config_blame(v, "interfaces", "an interface with addresses or dhcp: true");
    if (addresses > HOST_MAX_TOTAL_ADDRESSES)
        return config_blame(v, "interfaces", "at most 8 addresses in total, including DHCP's");
    return NULL;
}

static const char *check_virtual(const struct host_network *n, const struct net_addr *vip)
{
    bool near = false;
    if (!config_host_address_ok(vip))
        return "a routable unicast address";
    for (const struct host_interface *h = n->interfaces; h < n->interfaces + n->count; h++) {
        near |= h->dhcp;
        for (size_t i = 0; i < h->address_count; i++) {
            if (net_addr_same_ip(&h->addresses[i].addr, vip))
                return "an unused address, not this node's own";
            near |= net_prefix_contains(&h->addresses[i], vip);
        }
    }
    return near ? NULL : "an address in a subnet of network.addresses";
}

/* Names in the list pass. */
static bool all_unicast(const struct json *list)
{
    struct net_addr a;
    for (const struct json *e = json_first(list); e; e = e->next)
        if (net_addr_parse(json_str(e), false, &a) == 0 && !unicast(&a))
            return false;
    return true;
}

static const char *check_services(struct config_value *v)
{
    size_t search_bytes = 0;
    for (const struct json *e = json_first(json_get(v->json, "search")); e; e = e->next)
        search_bytes += json_str(e).n + 1;
    if (search_bytes > MACHINE_SEARCH)
        return config_blame(v, "search", "at most 2047 characters of domains");
    if (!all_unicast(json_get(v->json, "dns")))
        return config_blame(v, "dns", "unicast, non-loopback addresses of DNS servers");
    if (!all_unicast(json_get(v->json, "ntp")))
        return config_blame(v, "ntp", "unicast, non-loopback addresses of NTP servers");
    return NULL;
}

const char *config_take_network(struct config_value *v)
{
    struct config_network *kept = &v->config->network;
    struct host_network n;
    host_network_read(v->json, &n);
    kept->mdns_off = !json_path_bool(v->json, "mdns", true);
    const char *expected = json_count(json_get(v->json, "interfaces"))
                               ? check_interfaces(v, &n)
                               : check_addressing(v, &n.interfaces[0]);
    if (expected)
        return expected;
    if (kept->virtual_addr.family && (expected = check_virtual(&n, &kept->virtual_addr)))
        return config_blame(v, "virtual_ip", expected);
    if (json_path_bool(v->json, "encrypt", false) && json_path_str(v->json, "tunnel").n &&
        tunnel_named(json_path_str(v->json, "tunnel")) != TUNNEL_WIREGUARD)
        return config_blame(v, "tunnel", "wireguard, since network.encrypt is true");
    return check_services(v);
}

const char *config_check_pod_network(struct config_value *v)
{
    struct net_prefix subnet, range;
    if (net_prefix_parse(json_path_str(v->json, "subnet"), &subnet) < 0 ||
        !config_host_address_ok(&subnet.addr))
        return config_blame(v, "subnet", "the CIDR of the interface's subnet, like 192.0.2.0/24");
    if (net_prefix_parse(json_path_str(v->json, "pod_cidr"), &range) < 0 ||
        range.bits < subnet.bits || !net_prefix_contains(&subnet, &range.addr))
        return config_blame(
            v, "pod_cidr",
            "a CIDR within subnet that only this node's pods use, like 192.0.2.64/28");
    return NULL;
}

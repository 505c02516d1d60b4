/* The rules of network:. See config_check.h. */
#include "base/assert.h"
#include "codec/names.h"
#include "config/config_check.h"
#include "port/tunnel.h"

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
    bool link_local = a->ip[0] == 169 && a->ip[1] == 254;
    bool ours = a->ip[0] == 10 && (a->ip[1] == 244 || (a->ip[1] & 0xf0) == 96);
    return !link_local && !ours;
}

/* Of the address's bits behind its prefix: are all of them zeros, or all ones? */
static bool host_bits_are(const struct net_addr *a, unsigned prefix, bool ones)
{
    for (unsigned bit = prefix; bit < 32; bit++)
        if ((a->ip[bit / 8] >> (7 - bit % 8) & 1) != ones)
            return false;
    return true;
}

static bool same_network(const struct net_addr *a, const struct net_addr *b, unsigned prefix)
{
    for (unsigned bit = 0; a->family == b->family && bit < prefix; bit++)
        if ((a->ip[bit / 8] ^ b->ip[bit / 8]) >> (7 - bit % 8) & 1)
            return false;
    return a->family == b->family;
}

static const char *check_addresses(const struct config_network *n)
{
    for (size_t i = 0; i < n->addr_count; i++) {
        const struct net_addr *a = &n->addrs[i];
        unsigned prefix = n->prefix_lens[i];
        if (!config_host_address_ok(a))
            return "routable unicast addresses: not loopback, link-local or multicast, and outside "
                   "the CIDRs of pods (10.244.0.0/16) and Services (10.96.0.0/12)";
        if (a->family == 4 && prefix < 31 &&
            (host_bits_are(a, prefix, false) || host_bits_are(a, prefix, true)))
            return "a host address like 192.0.2.10/24, not the network or broadcast address";
        if (!prefix)
            return "a prefix length above 0";
    }
    return NULL;
}

static const char *check_virtual(const struct config_network *n)
{
    const struct net_addr *v = &n->virtual_addr;
    bool near = !n->addr_count;
    if (!config_host_address_ok(v))
        return "a routable unicast address";
    for (size_t i = 0; i < n->addr_count; i++) {
        if (net_addr_same_ip(&n->addrs[i], v))
            return "an unused address, not this node's own";
        near |= same_network(&n->addrs[i], v, n->prefix_lens[i]);
    }
    return near ? NULL : "an address in a subnet of network.addresses";
}

static const char *check_gateway(const struct config_network *n)
{
    bool family = !n->addr_count;
    for (size_t i = 0; i < n->addr_count; i++) {
        if (net_addr_same_ip(&n->addrs[i], &n->gateway))
            return "the router's address, not this node's own";
        family |= n->addrs[i].family == n->gateway.family;
    }
    if (!unicast(&n->gateway))
        return "the router's address";
    return family ? NULL : "an address of the same IP family as network.addresses";
}

static bool all_unicast(const struct net_addr *list, size_t count)
{
    while (count && unicast(list))
        count--, list++;
    return !count;
}

bool config_interface_ok(struct str text)
{
    return str_find_byte(text, '/') < 0;
}

const char *config_take_address(struct config_value *v)
{
    struct config_network *n = &v->config->network;
    struct str s = json_str(v->json);
    ptrdiff_t slash = str_find_byte(s, '/');
    struct net_addr a;
    uint64_t bits;
    if (slash < 0 || net_addr_parse(str_make(s.p, (size_t)slash), false, &a) < 0 ||
        str_to_u64(str_make(s.p + slash + 1, s.n - (size_t)slash - 1), &bits) < 0 ||
        bits > (a.family == 6 ? 128 : 32))
        return "an address with its prefix length, like 192.0.2.10/24";
    ASSERT(n->addr_count < CONFIG_ADDRS);
    n->prefix_lens[n->addr_count] = (uint8_t)bits;
    n->addrs[n->addr_count++] = a;
    return NULL;
}

const char *config_take_domain(struct config_value *v)
{
    char *search = v->config->network.search;
    struct str s = json_str(v->json);
    size_t n = strlen(search);
    if (names_dns1123_subdomain(s))
        return "a domain name";
    if (n + s.n + 2 > MACHINE_SEARCH)
        return "at most 250 characters of domains";
    snprintf(search + n, MACHINE_SEARCH - n, "%s" STR_FMT, n ? " " : "", STR_ARG(s));
    return NULL;
}

/* The list's row has bounded it to the room in `to`. */
static size_t take_servers(const struct json *list, struct net_addr *to)
{
    size_t count = 0;
    for (const struct json *e = json_first(list); e; e = e->next)
        count += net_addr_parse(json_str(e), false, &to[count]) == 0;
    return count;
}

const char *config_take_network(struct config_value *v)
{
    struct config_network *n = &v->config->network;
    n->dns_count = take_servers(json_get(v->json, "dns"), n->dns);
    n->ntp_count = take_servers(json_get(v->json, "ntp"), n->ntp);
    n->mdns_off = !json_path_bool(v->json, "mdns", true);
    const char *expected = check_addresses(n);
    if (expected)
        return config_blame(v, "addresses", expected);
    if (n->gateway.family && (expected = check_gateway(n)))
        return config_blame(v, "gateway", expected);
    if (json_path_str(v->json, "gateway6").n) {
        struct config_route *r = &n->routes[n->route_count++];
        *r = (struct config_route){.to.family = 6};
        if (net_addr_parse(json_path_str(v->json, "gateway6"), false, &r->via) < 0 ||
            r->via.family != 6 || !unicast(&r->via) || !n->addr_count)
            return config_blame(v, "gateway6",
                                "the router's IPv6 address, together with network.addresses");
    }
    if (n->virtual_addr.family && (expected = check_virtual(n)))
        return config_blame(v, "virtual_ip", expected);
    if (json_path_bool(v->json, "encrypt", false) && json_path_str(v->json, "tunnel").n &&
        tunnel_named(json_path_str(v->json, "tunnel")) != TUNNEL_WIREGUARD)
        return config_blame(v, "tunnel", "wireguard, since network.encrypt is true");
    if (!all_unicast(n->dns, n->dns_count))
        return config_blame(v, "dns", "unicast, non-loopback addresses of DNS servers");
    if (!all_unicast(n->ntp, n->ntp_count))
        return config_blame(v, "ntp", "unicast, non-loopback addresses of NTP servers");
    return NULL;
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

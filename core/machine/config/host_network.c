/* See host_network.h. */
#include "machine/config/host_network.h"

#include "lib/base/str_buffer.h"

enum { MAX_NAME = 15, MAC_TEXT = 17, DEFAULT_MIIMON_MS = 100, ACTIVE_BACKUP = 1 };

static bool parse_mac(struct str text, uint8_t mac[6])
{
    if (text.n != MAC_TEXT)
        return false;
    for (size_t i = 0; i < 6; i++) {
        const char *at = text.p + 3 * i;
        if (hex_decode(&mac[i], 1, str_make(at, 2)) < 0 || (i < 5 && at[2] != ':' && at[2] != '-'))
            return false;
    }
    return !(mac[0] & 1);
}

/* The rules of the kernel's dev_valid_name; '%' would make it a pattern. */
static bool is_name(struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        if ((unsigned char)text.p[i] <= ' ' || strchr("/:%", text.p[i]))
            return false;
    return text.n && text.n <= MAX_NAME && !str_is(text, ".") && !str_is(text, "..");
}

bool host_link_parse(struct str text, struct host_link *ret_link)
{
    struct host_link l = {0};
    l.by_mac = parse_mac(text, l.mac);
    if (!l.by_mac && !is_name(text))
        return false;
    STR_MUST_COPY(l.text, sizeof l.text, text);
    *ret_link = l;
    return true;
}

bool host_link_equal(const struct host_link *a, const struct host_link *b)
{
    return a->by_mac && b->by_mac ? !memcmp(a->mac, b->mac, 6) : cstr_eq(a->text, b->text);
}

bool host_route_read(const struct json *route, struct host_route *ret_route)
{
    struct host_route r = {.metric = (uint32_t)json_path_i64(route, "metric", 0)};
    struct str to = json_path_str(route, "to");
    if (net_addr_parse(json_path_str(route, "via"), false, &r.via) < 0)
        r.via.family = 0;
    if (str_is(to, "default"))
        r.to.addr.family = r.via.family ? r.via.family : 4;
    else if (net_prefix_parse(to, &r.to) < 0)
        return false;
    *ret_route = r;
    return true;
}

static void add_gateway(struct host_interface *h, struct str text)
{
    struct host_route r = {.gateway = true};
    if (net_addr_parse(text, false, &r.via) < 0)
        return;
    r.to.addr.family = r.via.family;
    h->routes[h->route_count++] = r;
}

static uint8_t choice(struct str text, const char *const *choices, uint8_t otherwise)
{
    for (uint8_t i = 0; choices[i]; i++)
        if (str_is(text, choices[i]))
            return i;
    return otherwise;
}

static void read_bond(const struct json *bond, struct host_interface *h)
{
    static const char *const modes[] = {HOST_BOND_MODES, NULL};
    static const char *const policies[] = {HOST_BOND_HASH_POLICIES, NULL};
    static const char *const rates[] = {HOST_BOND_LACP_RATES, NULL};
    for (const struct json *e = json_first(json_get(bond, "interfaces"));
         e && h->bond.member_count < HOST_MAX_MEMBERS; e = e->next)
        h->bond.member_count +=
            host_link_parse(json_str(e), &h->bond.members[h->bond.member_count]);
    h->bond.mode = choice(json_path_str(bond, "mode"), modes, ACTIVE_BACKUP);
    h->bond.hash_policy = choice(json_path_str(bond, "xmit_hash_policy"), policies, 0);
    h->bond.lacp_rate = choice(json_path_str(bond, "lacp_rate"), rates, 0);
    h->bond.miimon_ms = (uint32_t)json_path_i64(bond, "miimon", DEFAULT_MIIMON_MS);
}

void host_interface_read(const struct json *entry, struct host_interface *h)
{
    *h = (struct host_interface){.dhcp = json_path_bool(entry, "dhcp", false),
                                 .mtu = (uint32_t)json_path_i64(entry, "mtu", 0),
                                 .vlan.id = (uint16_t)json_path_i64(entry, "vlan.id", 0)};
    host_link_parse(json_path_str(entry, "interface"), &h->link);
    host_link_parse(json_path_str(entry, "vlan.link"), &h->vlan.parent);
    read_bond(json_get(entry, "bond"), h);
    for (const struct json *e = json_first(json_get(entry, "addresses"));
         e && h->address_count < HOST_MAX_ADDRESSES; e = e->next)
        h->address_count += net_prefix_parse(json_str(e), &h->addresses[h->address_count]) == 0;
    for (const struct json *e = json_first(json_get(entry, "routes"));
         e && h->route_count < HOST_MAX_ROUTES; e = e->next)
        h->route_count += host_route_read(e, &h->routes[h->route_count]);
    add_gateway(h, json_path_str(entry, "gateway"));
    add_gateway(h, json_path_str(entry, "gateway6"));
}

void host_network_read(const struct json *network, struct host_network *n)
{
    n->count = 0;
    for (const struct json *e = json_first(json_get(network, "interfaces"));
         e && n->count < HOST_MAX_INTERFACES; e = e->next)
        host_interface_read(e, &n->interfaces[n->count++]);
    if (n->count)
        return;
    host_interface_read(network, &n->interfaces[n->count++]);
    n->interfaces[0].dhcp = !n->interfaces[0].address_count;
}

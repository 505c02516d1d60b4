/*
 * cloud-init's network configuration, versions 1 and 2, as keys of keelson.yaml. See nocloud_int.h.
 * Members are taken out of the tree as they are mapped, so what remains is what is ignored.
 */
#include "machine/config/config_check.h"
#include "machine/config/host_network.h"
#include "machine/install/nocloud_int.h"

enum { ENTRIES_MAX = 256 }; /* of any list or mapping */

struct mapping {
    struct arena *a;
    struct json *network;
    struct json *entries; /* of network.interfaces, by their name in network-config */
    struct buf *notes;
};

/* A copy that can be put elsewhere; NULL if it is absent. */
static struct json *take(struct mapping *m, struct json *object, const char *key)
{
    struct json *value = json_get(object, key);
    json_remove(object, key);
    return json_absent(value) ? NULL : json_clone(m->a, value);
}

/* A value of another type stays, and is thus reported. */
static struct json *take_as(struct mapping *m, struct json *object, const char *key,
                            enum json_type type)
{
    const struct json *value = json_get(object, key);
    return json_absent(value) || json_is(value, type) ? take(m, object, key) : NULL;
}

/* The first element of a list, or a single value. */
static struct json *take_each(struct mapping *m, struct json *object, const char *key)
{
    struct json *value = take(m, object, key);
    return json_is(value, JSON_ARRAY) ? json_first(value) : value;
}

/* Templates often quote numbers. */
static struct json *take_number(struct mapping *m, struct json *object, const char *key)
{
    int64_t number;
    if (str_to_i64(json_str(json_get(object, key)), &number) == 0)
        json_set_i64(m->a, object, key, number);
    return take_as(m, object, key, JSON_INT);
}

static bool take_flag(struct mapping *m, struct json *object, const char *key)
{
    if (config_choice(CONFIG_CHOICES("true", "yes", "on"), json_str(json_get(object, key))))
        json_set_bool(m->a, object, key, true);
    return json_bool(take_as(m, object, key, JSON_BOOL), false);
}

static struct json *take_mac(struct mapping *m, struct json *object, const char *key)
{
    struct host_link link;
    const bool valid = host_link_parse(json_str(json_get(object, key)), &link) && link.by_mac;
    return valid ? take(m, object, key) : NULL;
}

static void put(struct mapping *m, struct json *object, const char *key, struct json *value)
{
    if (value)
        json_set(m->a, object, key, value);
}

static void append(struct mapping *m, struct json *object, const char *key, struct json *value)
{
    json_append(m->a, json_array_at(m->a, object, key), value);
}

static void note_rest(struct mapping *m, const char *name, const struct json *object)
{
    const char *where = arena_printf(m->a, "network-config%s%s", name[0] ? ": " : "", name);
    if (where && !json_absent(object) && !json_is(object, JSON_OBJECT))
        nocloud_note(m->notes, "%s: ignored: a value that is not a mapping", where);
    else if (where)
        nocloud_note_ignored(m->notes, where, object);
}

static void note_value(struct mapping *m, const char *name, struct str value)
{
    struct json *object = json_new(m->a, JSON_OBJECT);
    json_set_key(m->a, object, value, json_new(m->a, JSON_NULL));
    note_rest(m, name, object);
}

/* Proxmox passes on a list that was typed with commas or semicolons as one value. */
static void add_words(struct mapping *m, const char *key, const struct json *value)
{
    static const char separators[] = " \t\n,;";
    const char *at = json_cstr(value);
    if (!at[strspn(at, separators)])
        append(m, m->network, key, json_clone(m->a, value));
    while (*(at += strspn(at, separators))) {
        const size_t n = strcspn(at, separators);
        const struct str word = str_make(at, n - (n > 1 && at[n - 1] == '.'));
        append(m, m->network, key, json_new_str(m->a, config_lower_case(m->a, word)));
        at += n;
    }
}

static void take_dns(struct mapping *m, struct json *from, const char *servers, const char *search)
{
    for (const struct json *v = take_each(m, from, servers); v; v = v->next)
        add_words(m, "dns", v);
    for (const struct json *v = take_each(m, from, search); v; v = v->next)
        add_words(m, "search", v);
}

static void set_gateway(struct mapping *m, struct json *entry, struct json *via)
{
    const char *key = str_find_byte(json_str(via), ':') >= 0 ? "gateway6" : "gateway";
    struct net_addr addr;
    if (via && net_addr_parse(json_str(via), false, &addr) < 0)
        note_value(m, "a gateway that is not an IP address", json_str(via));
    else if (via && json_get(entry, key) && !json_equal(json_get(entry, key), via))
        note_value(m, "a second default gateway", json_str(via));
    else if (via)
        json_set(m->a, entry, key, via);
}

static void add_route(struct mapping *m, struct json *entry, struct json *to, struct json *via,
                      struct json *metric)
{
    struct str target = json_str(to);
    bool is_default = str_is(target, "default") || str_ends(target, STR("/0"));
    if (json_is(metric, JSON_INT) && metric->i64 == 0)
        metric = NULL;
    if (is_default && via && !metric) {
        set_gateway(m, entry, via);
        return;
    }
    struct json *route = json_new(m->a, JSON_OBJECT);
    put(m, route, "to", to);
    put(m, route, "via", via);
    put(m, route, "metric", metric);
    append(m, entry, "routes", route);
}

static struct json *add_entry(struct mapping *m, struct str name, struct json *selector)
{
    if (json_get_str(m->entries, name))
        note_value(m, "an earlier interface of the same name", name);
    struct json *entry = json_set_key(m->a, m->entries, name, json_new(m->a, JSON_OBJECT));
    json_set(m->a, entry, "interface", selector ? selector : json_new_str(m->a, name));
    return entry;
}

/* keys: of the mode, the hash policy, the LACP rate and the monitoring interval. */
static void take_bond(struct mapping *m, struct json *entry, struct json *members,
                      struct json *parameters, const char *const keys[4])
{
    static const char *const modes[] = {HOST_BOND_MODES};
    struct json *bond = json_object_at(m->a, entry, "bond");
    struct json *number = take_number(m, parameters, keys[0]);
    const uint64_t mode =
        (uint64_t)json_i64(number, 0); /* the kernel's default, and cloud-init's */
    put(m, bond, "interfaces", members ? members : json_new(m->a, JSON_ARRAY));
    put(m, bond, "mode",
        mode < sizeof modes / sizeof modes[0] ? json_new_cstr(m->a, modes[mode]) : number);
    put(m, bond, "mode", take(m, parameters, keys[0]));
    put(m, bond, "xmit_hash_policy", take(m, parameters, keys[1]));
    put(m, bond, "lacp_rate", take(m, parameters, keys[2]));
    put(m, bond, "miimon", take_number(m, parameters, keys[3]));
    note_rest(m, json_path_cstr(entry, "interface"), parameters);
}

/* An address with `netmask` or `prefix`, in CIDR notation. */
static struct json *take_cidr(struct mapping *m, struct json *from, const char *key)
{
    struct json *address = take(m, from, key), *mask = take(m, from, "netmask");
    struct json *prefix = take(m, from, "prefix");
    struct net_addr dotted;
    const struct json *length = prefix ? prefix : mask;
    int64_t bits = json_i64(length, 0);
    if (!length || !json_str(address).n || str_find_byte(json_str(address), '/') >= 0)
        return address;
    if (net_addr_parse(json_str(length), false, &dotted) == 0) {
        while (bits < (dotted.family == 6 ? 128 : 32) && (dotted.ip[bits / 8] << bits % 8 & 0x80))
            bits++;
    } else if (!json_is(length, JSON_INT) && str_to_i64(json_str(length), &bits) < 0) {
        return address;
    }
    const char *text = arena_printf(m->a, "%s/%lld", json_cstr(address), (long long)bits);
    return json_new_cstr(m->a, text ? text : "");
}

static void map_subnet(struct mapping *m, const char *name, struct json *subnet, struct json *entry)
{
    struct str type = json_str(take(m, subnet, "type"));
    if (str_is(type, "dhcp") || str_is(type, "dhcp4")) {
        json_set_bool(m->a, entry, "dhcp", true);
    } else if (str_is(type, "static") || str_is(type, "static6")) {
        struct json *address = take_cidr(m, subnet, "address");
        append(m, entry, "addresses", address ? address : json_new_cstr(m->a, ""));
    } else if (!str_is(type, "manual")) {
        note_value(m, name, type);
    }
    set_gateway(m, entry, take(m, subnet, "gateway"));
    take_dns(m, subnet, "dns_nameservers", "dns_search");
    for (struct json *r = take_each(m, subnet, "routes"); r; r = r->next) {
        struct json *to = take_cidr(m, r, json_get(r, "network") ? "network" : "destination");
        add_route(m, entry, to, take(m, r, "gateway"), take_number(m, r, "metric"));
        note_rest(m, name, r);
    }
    note_rest(m, name, subnet);
}

static void map_version_1_item(struct mapping *m, struct json *item)
{
    static const char *const bond_keys[] = {"bond-mode", "bond-xmit-hash-policy", "bond-lacp-rate",
                                            "bond-miimon"};
    struct str type = json_str(take(m, item, "type"));
    const char *name = json_cstr(take(m, item, "name"));
    bool physical = str_is(type, "physical");
    if (str_is(type, "nameserver")) {
        take_dns(m, item, "address", "search");
        note_rest(m, "nameserver", item);
        return;
    }
    if (!physical && !str_is(type, "bond") && !str_is(type, "vlan")) {
        note_value(m, name, type);
        return;
    }
    struct json *entry =
        add_entry(m, str_of(name), physical ? take_mac(m, item, "mac_address") : NULL);
    put(m, entry, "mtu", take_number(m, item, "mtu"));
    if (str_is(type, "bond"))
        take_bond(m, entry, take(m, item, "bond_interfaces"), take(m, item, "params"), bond_keys);
    if (str_is(type, "vlan")) {
        put(m, json_object_at(m->a, entry, "vlan"), "id", take_number(m, item, "vlan_id"));
        put(m, json_get(entry, "vlan"), "link", take(m, item, "vlan_link"));
    }
    for (struct json *subnet = take_each(m, item, "subnets"); subnet; subnet = subnet->next)
        map_subnet(m, name, subnet, entry);
    note_rest(m, name, item);
}

static struct json *map_version_2_device(struct mapping *m, struct json *device)
{
    const char *name = device->key.p ? device->key.p : "";
    struct json *match = take_as(m, device, "match", JSON_OBJECT);
    struct json *dns = take_as(m, device, "nameservers", JSON_OBJECT);
    struct json *mac = take_mac(m, match, "macaddress"), *pattern = take(m, match, "name");
    struct json *entry = add_entry(m, str_of(name), mac ? mac : pattern);
    if (take_flag(m, device, "dhcp4"))
        json_set_bool(m->a, entry, "dhcp", true);
    if (!json_bool(json_get(device, "dhcp6"), true))
        json_remove(device, "dhcp6");
    for (struct json *e = take_each(m, device, "addresses"); e; e = e->next) {
        const struct json *options = json_is(e, JSON_OBJECT) ? json_first(e) : NULL;
        append(m, entry, "addresses",
               options ? json_new_str(m->a, options->key) : json_clone(m->a, e));
        note_rest(m, name, options);
    }
    put(m, entry, "mtu", take_number(m, device, "mtu"));
    set_gateway(m, entry, take(m, device, "gateway4"));
    set_gateway(m, entry, take(m, device, "gateway6"));
    for (struct json *r = take_each(m, device, "routes"); r; r = r->next) {
        add_route(m, entry, take(m, r, "to"), take(m, r, "via"), take_number(m, r, "metric"));
        note_rest(m, name, r);
    }
    take_dns(m, dns, "addresses", "search");
    note_rest(m, name, dns);
    note_rest(m, name, match);
    return entry;
}

static void map_version_2(struct mapping *m, struct json *root, const char *section)
{
    static const char *const bond_keys[] = {"mode", "transmit-hash-policy", "lacp-rate",
                                            "mii-monitor-interval"};
    if (!json_is(json_get(root, section), JSON_OBJECT))
        return;
    for (struct json *device = json_first(take(m, root, section)); device; device = device->next) {
        struct json *entry = map_version_2_device(m, device);
        if (cstr_eq(section, "bonds"))
            take_bond(m, entry, take(m, device, "interfaces"), take(m, device, "parameters"),
                      bond_keys);
        if (cstr_eq(section, "vlans")) {
            put(m, json_object_at(m->a, entry, "vlan"), "id", take_number(m, device, "id"));
            put(m, json_get(entry, "vlan"), "link", take(m, device, "link"));
        }
        note_rest(m, device->key.p ? device->key.p : "", device);
    }
}

/* Bounds the work that follows. */
static void shorten(struct mapping *m, struct json *j)
{
    if (json_count(j) > ENTRIES_MAX) {
        struct json *last = json_first(j);
        for (int i = 1; i < ENTRIES_MAX; i++)
            last = last->next;
        last->next = NULL;
        j->list.last = last;
        j->list.count = ENTRIES_MAX;
        nocloud_note(m->notes, "network-config: %.40s: ignored: all but %d entries",
                     j->key.p ? j->key.p : "a list", ENTRIES_MAX);
    }
    for (struct json *part = json_first(j); part; part = part->next)
        shorten(m, part);
}

int nocloud_network(struct arena *a, struct json *root, struct json *mapped, struct buf *notes,
                    struct err *err)
{
    struct mapping m = {a, mapped, json_new(a, JSON_OBJECT), notes};
    shorten(&m, root);
    if (json_is(json_get(root, "network"), JSON_OBJECT))
        root = json_get(root, "network");
    if (!json_count(root))
        return 0;
    int64_t version = json_i64(take_number(&m, root, "version"), 0);
    if (str_is(json_path_str(root, "config"), "disabled"))
        return 0;
    if (version != 1 && version != 2)
        return err_set(err, E_INVALID, "expected version: 1 or version: 2");
    put(&m, mapped, "interfaces", m.entries);
    if (version == 1 && json_is(json_get(root, "config"), JSON_ARRAY))
        for (struct json *item = json_first(take(&m, root, "config")); item; item = item->next)
            map_version_1_item(&m, item);
    if (version == 2) {
        map_version_2(&m, root, "ethernets");
        map_version_2(&m, root, "bonds");
        map_version_2(&m, root, "vlans");
    }
    note_rest(&m, "", root);
    shorten(&m, mapped);
    return 0;
}

/*
 * Adds the values of network-config to keelson.yaml one at a time, and keeps each with which the
 * file is still valid, so the rules are those of the key table alone. See nocloud_int.h.
 *
 * The volume is read only once, and a cluster keeps the address that it was created with. So the
 * primary interface, which provides the node IP, is not optional, nor are the links below it.
 */
#include "machine/config/config_cluster.h"
#include "machine/config/config_keys.h"
#include "machine/config/host_network.h"
#include "machine/install/nocloud_int.h"

enum { CHECK_ARENA_BYTES = 32 << 20, VALUE_BYTES = 4096, LINK_DEPTH_MAX = 3 };

struct merge {
    struct arena *a;
    struct json *draft, *network; /* a copy of keelson.yaml, and its `network` */
    struct json *entries;
    struct config *scratch;
    struct buf *notes;
    const char *name;   /* the part of network-config that is being added */
    struct err problem; /* with the last value that was refused */
};

static bool is_valid(struct merge *m)
{
    CLEANUP_ARENA struct arena a;
    struct configuration_fault fault = {0};
    arena_init(&a, CHECK_ARENA_BYTES);
    struct json *copy = json_clone(&a, m->draft);
    struct config_value value = {.json = copy, .config = m->scratch, .arena = &a};
    int rc = config_read_tree(&a, copy, m->scratch, &fault);
    const char *expected = rc == 0 ? config_check_file(&value) : NULL;
    if (expected)
        rc = err_set(&fault.problem, E_INVALID, "expected %s", expected);
    if (rc < 0)
        m->problem = fault.problem;
    m->a->failed |= a.failed;
    return rc == 0;
}

static void note_refused(struct merge *m, const char *key, const struct json *value)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, VALUE_BYTES);
    json_write(&text, value);
    err_wrap(&m->problem, -E_INVALID, "%s %.80s", key, buf_cstr(&text));
    nocloud_note(m->notes, "network-config: %.40s: ignored: %s", m->name, m->problem.text);
}

static void add_member(struct merge *m, struct json *to, const struct json *from, const char *key)
{
    const struct json *value = json_get(from, key);
    if (!value)
        return;
    json_set(m->a, to, key, json_clone(m->a, value));
    if (is_valid(m))
        return;
    json_remove(to, key);
    note_refused(m, key, value);
}

static void add_element(struct merge *m, struct json *to, const char *key, const struct json *value)
{
    struct json *list = json_array_at(m->a, to, key);
    for (const struct json *known = json_first(list); known; known = known->next)
        if (json_equal(known, value))
            return;
    json_append(m->a, list, json_clone(m->a, value));
    if (m->a->failed || is_valid(m))
        return;
    json_remove_at(list, json_count(list) - 1);
    if (!json_count(list))
        json_remove(to, key);
    note_refused(m, key, value);
}

static void add_list(struct merge *m, struct json *to, const struct json *from, const char *key)
{
    for (const struct json *e = json_first(json_get(from, key)); e; e = e->next)
        add_element(m, to, key, e);
}

/* ---- one interface ---- */

static bool is_ipv6(const struct json *address)
{
    return str_find_byte(json_str(address), ':') >= 0;
}

static bool has_ipv4(const struct json *entry)
{
    const struct json *e = json_first(json_get(entry, "addresses"));
    while (e && is_ipv6(e))
        e = e->next;
    return e || json_get(entry, "dhcp");
}

static void add_addresses(struct merge *m, struct json *to, const struct json *entry, bool ipv6)
{
    for (const struct json *e = json_first(json_get(entry, "addresses")); e; e = e->next)
        if (is_ipv6(e) == ipv6)
            add_element(m, to, "addresses", e);
}

static void add_options(struct merge *m, struct json *to, const struct json *entry)
{
    const struct json *bond = json_get(entry, "bond");
    add_member(m, to, entry, "mtu");
    add_member(m, to, entry, "gateway");
    add_member(m, to, entry, "gateway6");
    add_list(m, to, entry, "routes");
    for (const struct json *option = json_first(bond); option; option = option->next)
        if (!str_is(option->key, "interfaces"))
            add_member(m, json_get(to, "bond"), bond, option->key.p);
}

static bool is_nic(const struct json *entry)
{
    return !json_get(entry, "bond") && !json_get(entry, "vlan");
}

/* Linux names the NICs, and nothing renames them. */
static bool can_be_found(const struct json *entry)
{
    struct host_link link;
    const struct str text = json_path_str(entry, "interface");
    uint64_t number;
    return !is_nic(entry) || (host_link_parse(text, &link) && link.by_mac) ||
           (str_starts(text, STR("eth")) &&
            str_to_u64(str_make(text.p + 3, text.n - 3), &number) == 0);
}

/* Replaces a name of network-config with what selects that link here. False: nothing does. */
static bool resolve(struct merge *m, struct json *reference)
{
    const struct json *entry = json_get_str(m->entries, json_str(reference));
    if (!entry || !json_is(reference, JSON_STRING))
        return true;
    reference->string = json_path_str(entry, "interface");
    return can_be_found(entry);
}

/* Inserts what identifies the link. NULL: it is refused. */
static struct json *add_link(struct merge *m, const struct json *entry, uint32_t index, bool dhcp)
{
    static const char *const paths[] = {"interface", "vlan", "bond.interfaces"};
    struct json *list = json_array_at(m->a, m->network, "interfaces");
    struct json *link = json_new(m->a, JSON_OBJECT);
    m->name = entry->key.p;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        if (json_path(entry, paths[i]))
            json_set_path(m->a, link, paths[i], json_clone(m->a, json_path(entry, paths[i])));
    if (dhcp)
        json_set_bool(m->a, link, "dhcp", true);
    bool found = can_be_found(entry) && resolve(m, json_path(link, "vlan.link"));
    for (struct json *nic = json_first(json_path(link, "bond.interfaces")); nic; nic = nic->next)
        found &= resolve(m, nic);
    if (!found)
        err_set(&m->problem, E_INVALID,
                "NICs are named eth0, eth1 and so on here: match each by its MAC address");
    if (!found || m->a->failed)
        return NULL;
    json_insert_at(list, index, link);
    if (is_valid(m))
        return link;
    json_remove_at(list, index);
    return NULL;
}

/* It has DHCP until it has addresses, because a list without either is invalid. */
static bool add_primary(struct merge *m, const struct json *entry)
{
    struct json *link = add_link(m, entry, 0, true);
    if (!link)
        return false;
    add_addresses(m, link, entry, !has_ipv4(entry));
    if (!json_get(entry, "dhcp")) {
        if (!json_get(link, "addresses"))
            return false;
        json_remove(link, "dhcp");
    }
    if (has_ipv4(entry))
        add_addresses(m, link, entry, true);
    add_options(m, link, entry);
    return true;
}

static bool add_secondary(struct merge *m, const struct json *entry, uint32_t index)
{
    struct json *link = add_link(m, entry, index, false);
    if (!link)
        return false;
    add_member(m, link, entry, "dhcp");
    add_addresses(m, link, entry, false);
    add_addresses(m, link, entry, true);
    add_options(m, link, entry);
    return true;
}

/* ---- all interfaces ---- */

static const struct json *find_primary(const struct merge *m)
{
    const struct json *only_ipv6 = NULL;
    for (const struct json *e = json_first(m->entries); e; e = e->next) {
        if (has_ipv4(e))
            return e;
        if (!only_ipv6 && json_get(e, "addresses"))
            only_ipv6 = e;
    }
    return only_ipv6;
}

static bool is_bond_member(const struct merge *m, const struct json *entry)
{
    for (const struct json *e = json_first(m->entries); e; e = e->next)
        for (struct json *nic = json_first(json_path(e, "bond.interfaces")); nic; nic = nic->next)
            if (str_eq(json_str(nic), entry->key))
                return true;
    return false;
}

static bool carries(const struct merge *m, const struct json *entry, const struct json *vlan)
{
    for (int depth = 0; depth < LINK_DEPTH_MAX && json_get(vlan, "vlan") && vlan != entry; depth++)
        vlan = json_get_str(m->entries, json_path_str(vlan, "vlan.link"));
    return vlan == entry;
}

static bool is_plain_dhcp(const struct merge *m)
{
    const struct json *e = json_first(m->entries);
    while (e && is_nic(e) && !json_get(e, "addresses"))
        e = e->next;
    return !e;
}

/* The only NIC needs no selector of its own. Returns its entry if it had none. */
static const struct json *name_only_nic(struct merge *m)
{
    struct json *only = NULL;
    for (struct json *e = json_first(m->entries); e; e = e->next) {
        if (only && is_nic(e))
            return NULL;
        only = is_nic(e) ? e : only;
    }
    if (!only || can_be_found(only))
        return NULL;
    json_set_cstr(m->a, only, "interface", "eth0");
    return only;
}

/* The keys for a single interface take any wired NIC, but have either DHCP or addresses. */
static bool use_any_nic(struct merge *m)
{
    const struct json *link = json_first(json_get(m->network, "interfaces"));
    if (!link || link->next || (json_get(link, "dhcp") && json_get(link, "addresses")))
        return false;
    json_remove(m->network, "interfaces");
    for (const struct json *k = json_first(link); k; k = k->next)
        if (!str_is(k->key, "interface") && !str_is(k->key, "dhcp"))
            json_set_key(m->a, m->network, k->key, json_clone(m->a, k));
    return true;
}

/* False: m->name is required, and has m->problem. */
static bool add_interfaces(struct merge *m)
{
    const struct json *unnamed = name_only_nic(m), *primary = find_primary(m);
    uint32_t index = 0;
    if (!primary || (!can_be_found(primary) && is_plain_dhcp(m))) {
        nocloud_note(m->notes, "network-config: %s, so the node uses DHCP on its wired NICs",
                     primary ? "NICs are not matched by MAC address"
                             : "no interface has DHCPv4 or a static address");
        return true;
    }
    if (!add_primary(m, primary))
        return false;
    for (const struct json *e = json_first(m->entries); e; e = e->next) {
        if (e != primary && is_bond_member(m, e))
            continue;
        if (e == primary || add_secondary(m, e, index))
            index++;
        else if (carries(m, e, primary))
            return false;
        else
            note_refused(m, "interface", json_get(e, "interface"));
    }
    if (unnamed && !(unnamed == primary && use_any_nic(m)))
        nocloud_note(m->notes, "network-config: %.40s has no MAC address, and is taken to be eth0",
                     unnamed->key.p);
    return true;
}

bool nocloud_has_interfaces(const struct json *root)
{
    for (const struct json *k = json_first(json_get(root, "network")); k; k = k->next)
        if (config_choice(CONFIG_CHOICES("interface", "interfaces", "addresses", "gateway",
                                         "gateway6", "mtu", "routes"),
                          k->key))
            return true;
    return false;
}

/* Without what is slow to check and does not depend on the network, and without the virtual IP,
 * whose subnet may be the last to be added. */
static void make_draft(struct merge *m, const struct json *root)
{
    m->draft = json_clone(m->a, root);
    m->network = json_object_at(m->a, m->draft, "network");
    json_remove(m->draft, "ca");
    json_remove(m->draft, "manifests");
    json_remove(m->network, "virtual_ip");
    json_remove(m->network, config_key_former("network.virtual_ip"));
}

int nocloud_merge(struct arena *a, struct json *mapped, struct json *root, struct config *scratch,
                  struct buf *notes, struct err *err)
{
    struct merge m = {
        .a = a, .entries = json_get(mapped, "interfaces"), .scratch = scratch, .notes = notes};
    struct json *overridden = json_new(a, JSON_OBJECT);
    make_draft(&m, root);
    for (const struct json *k = json_first(mapped); k; k = k->next) {
        m.name = "DNS";
        if (k == m.entries ? nocloud_has_interfaces(root) : !!json_get_str(m.network, k->key))
            json_set_bool(a, overridden, k->key.p, true);
        else if (k != m.entries)
            add_list(&m, m.network, mapped, k->key.p);
        else if (!add_interfaces(&m) && !a->failed)
            return err_set(err, E_INVALID, "%.40s is needed for the node's address: %s", m.name,
                           m.problem.text);
    }
    nocloud_note_ignored(notes, "network-config, where user-data has its own", overridden);
    for (const struct json *k = json_first(m.network); k; k = k->next)
        json_set_key(a, json_object_at(a, root, "network"), k->key, json_clone(a, k));
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

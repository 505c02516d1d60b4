/* See hardware_fit.h. */
#include "machine/install/page/hardware_fit.h"

#include "lib/base/str_buffer.h"
#include "machine/config/disk_selector.h"
#include "machine/config/host_network.h"

enum { GUESSED_BITS = 24, GUESSED_BITS6 = 64 };
/* Firmware reserves different amounts of the same memory. */
enum { MEMORY_TOLERANCE_DIVISOR = 10 };

void hardware_fit_init(struct hardware_fit *f, const struct json *machine, const struct json *old)
{
    *f = (struct hardware_fit){.machine = machine, .old = old};
    for (const struct json *text = json_first(json_get(machine, "addresses"));
         text && f->address_count < HARDWARE_FIT_MAX_ADDRESSES; text = text->next) {
        struct net_addr addr;
        if (net_addr_parse(json_str(text), false, &addr) == 0)
            f->addresses[f->address_count++] =
                (struct net_prefix){addr, addr.family == 4 ? GUESSED_BITS : GUESSED_BITS6};
    }
}

void hardware_fit_use_network(struct hardware_fit *f, const struct json *network)
{
    struct host_network n;
    size_t count = 0;
    host_network_read(network, &n);
    for (const struct host_interface *i = n.interfaces; i < n.interfaces + n.count; i++)
        if (i->dhcp && i->address_count == 0)
            count = f->address_count;
    for (const struct host_interface *i = n.interfaces; i < n.interfaces + n.count; i++)
        for (size_t at = 0; at < i->address_count && count < HARDWARE_FIT_MAX_ADDRESSES; at++)
            f->addresses[count++] = i->addresses[at];
    if (count)
        f->address_count = count;
    if (json_count(json_get(network, "interfaces")))
        f->network = network;
}

/* ---- NICs ---- */

static int check_nic(const struct json *machine, struct str name, struct err *err)
{
    const struct json *nics = json_get(machine, "interfaces");
    char names[sizeof err->text] = "";
    struct host_link link, own;
    if (!nics || !host_link_parse(name, &link))
        return 0;
    for (const struct json *nic = json_first(nics); nic; nic = nic->next) {
        if (host_link_parse(json_path_str(nic, link.by_mac ? "mac" : "name"), &own) &&
            host_link_equal(&own, &link))
            return 0;
        str_shorten_append(names, sizeof names, " %s (%s)", json_path_cstr(nic, "name"),
                           json_path_cstr(nic, "mac"));
    }
    return err_set(err, E_INVALID, "this machine has no NIC %s. It has:%s", link.text, names);
}

static int check_link(const struct json *machine, const struct host_network *network,
                      const struct host_link *link, struct err *err)
{
    for (const struct host_interface *i = network->interfaces;
         i < network->interfaces + network->count; i++)
        if ((i->vlan.id || i->bond.member_count) && host_link_equal(&i->link, link))
            return 0;
    return check_nic(machine, str_of(link->text), err);
}

int hardware_fit_nics(const struct json *machine, const struct json *network, struct err *err)
{
    struct host_network n;
    int rc = 0;
    host_network_read(network, &n);
    for (const struct host_interface *i = n.interfaces; rc == 0 && i < n.interfaces + n.count;
         i++) {
        rc = check_link(machine, &n, i->vlan.id ? &i->vlan.parent : &i->link, err);
        for (size_t m = 0; rc == 0 && m < i->bond.member_count; m++)
            rc = check_link(machine, &n, &i->bond.members[m], err);
    }
    return rc;
}

static int check_interface(const struct hardware_fit *f, struct str name, struct err *err)
{
    struct host_network network;
    struct host_link link;
    host_network_read(f->network, &network);
    return host_link_parse(name, &link) ? check_link(f->machine, &network, &link, err) : 0;
}

static int check_offloads(const struct hardware_fit *f, const struct json *map, struct err *err)
{
    int rc = 0;
    for (const struct json *nic = json_first(map); rc == 0 && nic; nic = nic->next)
        rc = check_interface(f, nic->key, err);
    return rc;
}

static int check_pod_networks(const struct hardware_fit *f, const struct json *list,
                              struct err *err)
{
    int rc = 0;
    for (const struct json *network = json_first(list); rc == 0 && network; network = network->next)
        rc = check_interface(f, json_path_str(network, "interface"), err);
    return rc;
}

/* ---- addresses ---- */

static bool has_address_in(const struct hardware_fit *f, const struct net_prefix *subnet)
{
    for (size_t i = 0; i < f->address_count; i++)
        if (net_prefix_contains(subnet, &f->addresses[i].addr))
            return true;
    return false;
}

/* text: a CIDR or an address. */
static bool has_address(const struct hardware_fit *f, struct str text)
{
    struct net_prefix p;
    if (net_addr_parse(text, false, &p.addr) == 0)
        p.bits = p.addr.family == 4 ? 32 : 128;
    else if (net_prefix_parse(text, &p) < 0)
        return false;
    return has_address_in(f, &p);
}

int hardware_fit_subnet(const struct hardware_fit *f, const struct json *network, struct err *err)
{
    struct host_network n;
    size_t count = 0;
    host_network_read(network, &n);
    for (const struct host_interface *i = n.interfaces; i < n.interfaces + n.count; i++)
        for (size_t at = 0; at < i->address_count; at++, count++)
            if (has_address_in(f, &i->addresses[at]))
                return 0;
    return count ? err_set(err, E_INVALID, "this machine is in another subnet") : 0;
}

static int check_node_ip(const struct hardware_fit *f, const struct json *value, struct err *err)
{
    for (struct str rest = json_str(value), part; str_split(&rest, ',', &part);)
        if (!has_address(f, str_trim(part)))
            return err_set(err, E_INVALID, "this machine has no such address");
    return 0;
}

static int check_virtual_ip(const struct hardware_fit *f, const struct json *value, struct err *err)
{
    struct net_addr addr;
    if (net_addr_parse(json_str(value), false, &addr) == 0)
        for (size_t i = 0; i < f->address_count; i++)
            if (net_prefix_contains(&f->addresses[i], &addr))
                return 0;
    return err_set(err, E_INVALID, "this machine seems to be in another subnet");
}

/* A name can be pointed at this machine. */
static int check_endpoint(const struct hardware_fit *f, const struct json *value, struct err *err)
{
    struct net_addr addr;
    if (net_addr_parse(json_str(value), true, &addr) < 0 ||
        has_address_in(f, &(struct net_prefix){addr, addr.family == 4 ? 32 : 128}))
        return 0;
    return err_set(err, E_INVALID, "this machine has no such address");
}

static int check_firewall(const struct hardware_fit *f, const struct json *value, struct err *err)
{
    for (const struct json *cidr = json_first(json_get(value, "nodes")); cidr; cidr = cidr->next)
        if (has_address(f, json_str(cidr)))
            return 0;
    return err_set(err, E_INVALID,
                   "this machine is outside firewall.nodes, so the rules could lock you out");
}

/* ---- the rest ---- */

int hardware_fit_data_disk(const struct hardware_fit *f, const struct json *entry, struct err *err)
{
    const struct json *at = json_get(entry, "disk");
    struct disk_selector selector;
    size_t count = 0;
    if (!at || disk_selector_parse(&at, &selector))
        return err_set(err, E_INVALID, "it is a mount point of a Linux host");
    for (const struct json *d = json_first(json_get(f->machine, "disks")); d; d = d->next)
        count += disk_selector_matches(&selector, json_path_cstr(d, "path"),
                                       (uint64_t)json_path_i64(d, "sizeBytes", 0),
                                       json_path_cstr(d, "model"), json_path_cstr(d, "serial"));
    return count == 1 ? 0
                      : err_set(err, E_INVALID,
                                "it selects %s of this machine. Its volumes need a data disk of "
                                "this name",
                                count ? "several disks" : "no disk");
}

static int check_capacity(const struct hardware_fit *f, const struct json *value, struct err *err)
{
    const int64_t old_bytes = json_path_i64(f->old, "hardware.memoryBytes", 0);
    (void)value;
    if (json_path_i64(f->machine, "hardware.cpu.threads", 0) <
        json_path_i64(f->old, "hardware.cpu.threads", 0))
        return err_set(err, E_INVALID, "this machine has fewer CPUs");
    if (json_path_i64(f->machine, "hardware.memoryBytes", 0) <
        old_bytes - old_bytes / MEMORY_TOLERANCE_DIVISOR)
        return err_set(err, E_INVALID, "this machine has less memory");
    return 0;
}

int hardware_fit_leaf(const struct hardware_fit *f, const char *path, const struct json *value,
                      struct err *err)
{
    static const struct rule {
        const char *path; /* of the leaf, or of an object around it with a final dot */
        int (*check)(const struct hardware_fit *f, const struct json *value, struct err *err);
        const char *never; /* instead of a check */
    } rules[] = {
        {"endpoint", .check = check_endpoint},
        {"firewall", .check = check_firewall},
        {"network.node_ip", .check = check_node_ip},
        {"network.virtual_ip", .check = check_virtual_ip},
        {"kernel.offloads", .check = check_offloads},
        {"pods.networks", .check = check_pod_networks},
        {"kernel.arguments", .check = check_capacity},
        {"pods.hugepages", .check = check_capacity},
        {"pods.hugepages.", .check = check_capacity},
        {"pods.system_reserved.", .check = check_capacity},
        {"store.quota", .check = check_capacity},
        {"cloud.provider_id", .never = "it identifies the old machine"},
        {"encryption.tpm", .never = "it was meant for the old machine's TPM"},
        {"pods.external_runtimes", .never = "the appliance has no such programs"},
    };
    for (const struct rule *r = rules; r < rules + sizeof rules / sizeof rules[0]; r++)
        if (cstr_eq(path, r->path) ||
            (str_ends(str_of(r->path), STR(".")) && str_starts(str_of(path), str_of(r->path))))
            return r->check ? r->check(f, value, err) : err_set(err, E_INVALID, "%s", r->never);
    return 0;
}

/*
 * Links: see lease_int.h. Each change to a link causes an event and so another reconciliation,
 * which is where a new bond or VLAN is set up further.
 */
#include "cmd/main/lease/lease_int.h"
#include "kernel-glue/netlink/links.h"
#include "lib/base/str_buffer.h"

enum { MEMBER_WAIT_MS = 5000 };

int lease_link_compare(const struct link_info *a, const struct link_info *b)
{
    int longer = (int)strlen(a->name) - (int)strlen(b->name);
    return longer ? longer : strcmp(a->name, b->name);
}

/* ---- finding ---- */

bool lease_link_selects(const struct host_link *selector, const struct link_info *l)
{
    if (!selector->by_mac)
        return cstr_eq(selector->text, l->name);
    return l->nic && memcmp(selector->mac, l->permanent_mac, sizeof l->mac) == 0;
}

static bool is_bond_member(const struct lease_role *r, const struct link_info *l)
{
    for (size_t i = 0; i < r->config.count; i++)
        for (size_t m = 0; m < r->config.interfaces[i].bond.member_count; m++)
            if (lease_link_selects(&r->config.interfaces[i].bond.members[m], l))
                return true;
    return false;
}

static bool is_used(const struct lease_role *r, const struct link_info *l)
{
    for (size_t i = 0; i < r->config.count; i++)
        if (lease_link_selects(&r->config.interfaces[i].link, l) ||
            lease_link_selects(&r->config.interfaces[i].vlan.parent, l))
            return true;
    return l->nic || is_bond_member(r, l);
}

bool lease_link_matters(const struct lease_role *r, const struct link_info *link)
{
    for (size_t i = 0; i < r->link_count; i++)
        if (r->links[i].index == link->index)
            return true;
    return is_used(r, link);
}

static void listed(void *ctx, const struct link_info *link)
{
    struct lease_role *r = ctx;
    if (!is_used(r, link))
        return;
    if (r->link_count < LEASE_MAX_LINKS)
        r->links[r->link_count++] = *link;
    else
        lease_problem(r, "%s is ignored: too many NICs", link->name);
}

/* A Hyper-V NIC has a virtual function below it with the same MAC address. */
static const struct link_info *find(const struct lease_role *r, const struct host_link *selector)
{
    const struct link_info *found = NULL;
    for (const struct link_info *l = r->links; l < r->links + r->link_count; l++)
        if (lease_link_selects(selector, l) && (!found || found->master))
            found = l;
    return found;
}

static void list_nics(const struct lease_role *r, char *text, size_t size)
{
    text[0] = 0;
    for (const struct link_info *l = r->links; l < r->links + r->link_count; l++)
        if (l->nic)
            str_shorten_append(text, size, "%s%s " MAC_FMT, text[0] ? ", " : "", l->name,
                               MAC_ARG(l->permanent_mac));
    if (!text[0])
        str_shorten(text, size, STR("none"));
}

static const struct link_info *require(struct lease_role *r, const struct host_link *selector)
{
    char nics[LEASE_NOTICE / 2];
    const struct link_info *l = find(r, selector);
    if (l || !lease_reached(r, r->started_ms + LEASE_SETTLE_MS))
        return l;
    list_nics(r, nics, sizeof nics);
    lease_problem(r, "keelson.yaml names the interface %s, which does not exist (NICs: %s)",
                  selector->text, nics);
    return NULL;
}

/* ---- changing ---- */

static void bring_up(struct lease_role *r, const struct link_info *l)
{
    struct err err = {0};
    if (!l->up && route_link_up(r->netlink_fd, l->index, &err) < 0)
        lease_failed(r, l->name, &err);
}

void lease_link_set_mtu(struct lease_role *r, const struct link_info *link, uint32_t mtu)
{
    struct err err = {0};
    if (!mtu || mtu == link->mtu)
        return;
    int rc = route_link_mtu(r->netlink_fd, link->index, mtu, &err);
    if (rc < 0) {
        err_wrap(&err, rc, "cannot set the MTU to %u", mtu);
        lease_failed(r, link->name, &err);
    }
}

/* The bond takes the MAC address of its first member, so they join in the order of the list. */
static void add_members(struct lease_role *r, const struct host_interface *h, int bond)
{
    for (size_t i = 0; i < h->bond.member_count; i++) {
        const struct link_info *l = require(r, &h->bond.members[i]);
        struct err err = {0};
        if (!l && !lease_reached(r, r->started_ms + MEMBER_WAIT_MS))
            return;
        if (l && l->master == bond && !l->carrier &&
            lease_reached(r, r->started_ms + LEASE_SETTLE_MS))
            lease_problem(r, "%s: its member %s has no link", h->link.text, l->name);
        if (l && l->master != bond &&
            (route_link_down(r->netlink_fd, l->index, &err) < 0 ||
             route_link_master(r->netlink_fd, l->index, bond, &err) < 0))
            lease_failed(r, l->name, &err);
    }
}

static void create(struct lease_role *r, const struct host_interface *h)
{
    const struct link_bond bond = {h->bond.mode, h->bond.hash_policy, h->bond.lacp_rate,
                                   h->bond.miimon_ms};
    const struct link_info *parent = h->vlan.id ? require(r, &h->vlan.parent) : NULL;
    struct err err = {0};
    int rc = 0;
    if (parent)
        rc = link_make_vlan(r->netlink_fd, h->link.text, parent->index, h->vlan.id, &err);
    else if (!h->vlan.id)
        rc = link_make_bond(r->netlink_fd, h->link.text, &bond, &err);
    if (rc < 0)
        lease_failed(r, h->link.text, &err);
}

/* ---- ports ---- */

static struct lease_port *port_of(const struct lease_role *r, const struct link_info *l)
{
    for (size_t i = 0; i < r->port_count; i++)
        if (r->ports[i]->link.index == l->index &&
            memcmp(r->ports[i]->link.mac, l->mac, sizeof l->mac) == 0)
            return r->ports[i];
    return NULL;
}

static void use(struct lease_role *r, const struct host_interface *h, const struct link_info *l)
{
    struct lease_port *p = port_of(r, l);
    lease_undo_note(r, h, l);
    if (h->mtu)
        lease_link_set_mtu(r, l, h->mtu);
    if (!h->dhcp && !h->address_count)
        return;
    if (p ? p->wanted : l->master) {
        lease_problem(r, "keelson.yaml uses %s twice, by name and by MAC address", l->name);
        return;
    }
    if (!p && r->port_count < LEASE_MAX_PORTS && (p = lease_port_new(r, h, l)))
        r->ports[r->port_count++] = p;
    if (!p) {
        lease_failed(r, l->name, &(struct err){.text = "too many interfaces, or out of memory"});
        return;
    }
    p->wanted = true;
    p->config = h;
    lease_port_reconcile(p, l);
}

static void configure(struct lease_role *r, const struct host_interface *h)
{
    const char *kind = h->vlan.id ? "vlan" : h->bond.member_count ? "bond" : NULL;
    const struct link_info *l = kind ? find(r, &h->link) : require(r, &h->link);
    if (!l && kind)
        create(r, h);
    if (!l)
        return;
    if (kind && !cstr_eq(l->kind, kind)) {
        lease_problem(r, "cannot create the %s %s: the name is taken", kind, l->name);
        return;
    }
    add_members(r, h, l->index);
    if (!l->nic)
        bring_up(r, l);
    use(r, h, l);
}

/* DHCP runs on every NIC. Static addresses go to the first one that has a link; while none has,
 * they stay where they are. */
static void configure_any_nic(struct lease_role *r, const struct host_interface *h)
{
    const struct link_info *best = NULL;
    int best_rank = -1;
    for (const struct link_info *l = r->links; l < r->links + r->link_count; l++) {
        int rank = l->carrier ? 2 : port_of(r, l) ? 1 : 0;
        if (!l->nic || (l->master && !port_of(r, l)))
            continue;
        if (h->dhcp)
            use(r, h, l);
        if (rank > best_rank || (rank == best_rank && lease_link_compare(l, best) < 0)) {
            best = l;
            best_rank = rank;
        }
    }
    if (best && !h->dhcp)
        use(r, h, best);
    if (!best && lease_reached(r, r->started_ms + LEASE_SETTLE_MS))
        lease_problem(r, "no wired NIC found: the image may lack its driver or firmware");
}

static void sweep_ports(struct lease_role *r)
{
    size_t kept = 0;
    for (size_t i = 0; i < r->port_count; i++) {
        struct lease_port *p = r->ports[i];
        if (p->wanted) {
            p->wanted = false;
            r->ports[kept++] = p;
        } else {
            lease_port_free(p);
        }
    }
    r->port_count = kept;
}

bool lease_links_reconcile(struct lease_role *r)
{
    struct err err = {0};
    r->link_count = 0;
    if (link_list(r->netlink_fd, listed, r, &err) < 0) {
        lease_failed(r, "netlink", &err);
        return false;
    }
    const struct stable_mac_sources sources = {r->netlink_fd, r->dir_fd, r->settings};
    if (!stable_macs_apply(&r->macs, &sources, r->links, r->link_count) &&
        !lease_reached(r, r->started_ms + LEASE_DISK_MS))
        return false;
    if (r->macs.failure.text[0])
        lease_problem(r, "%s", r->macs.failure.text);
    /* Also those without an address: they may carry VLANs or pod networks. */
    for (const struct link_info *l = r->links; l < r->links + r->link_count; l++)
        if (l->nic && (l->master || !is_bond_member(r, l)))
            bring_up(r, l);
    /* VLANs last: a new one inherits the MTU of its link. */
    for (int vlans = 0; vlans < 2; vlans++)
        for (size_t i = 0; i < r->config.count; i++) {
            const struct host_interface *h = &r->config.interfaces[i];
            if ((h->vlan.id != 0) != vlans)
                continue;
            if (h->link.text[0])
                configure(r, h);
            else
                configure_any_nic(r, h);
        }
    sweep_ports(r);
    return true;
}

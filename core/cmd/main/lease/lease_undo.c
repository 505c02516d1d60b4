/*
 * A new configuration, or its revert, restarts this process, and links outlive it. So a link's
 * alias says what was done to it: how a bond or VLAN was configured, or a NIC's original MTU.
 */
#include "cmd/main/lease/lease_int.h"
#include "kernel-glue/netlink/links.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

#define PREFIX     "keelson: "
#define MTU_PREFIX PREFIX "mtu was "

/* Of a bond or VLAN. One whose description changes is created again. */
static void describe(const struct host_interface *h, char text[LINK_ALIAS_BYTES])
{
    const char *mtu = h->mtu ? "mtu " : "";
    if (h->vlan.id)
        STR_MUST_FORMAT(text, LINK_ALIAS_BYTES, PREFIX "%svlan %u %s", mtu, h->vlan.id,
                        h->vlan.parent.text);
    else
        STR_MUST_FORMAT(text, LINK_ALIAS_BYTES, PREFIX "%sbond %u %u %u %u", mtu, h->bond.mode,
                        h->bond.hash_policy, h->bond.lacp_rate, h->bond.miimon_ms);
    for (size_t i = 0; i < h->bond.member_count; i++)
        STR_MUST_FIT(str_append(text, LINK_ALIAS_BYTES, " %s", h->bond.members[i].text));
}

void lease_undo_note(struct lease_role *r, const struct host_interface *h,
                     const struct link_info *link)
{
    char text[LINK_ALIAS_BYTES] = "";
    struct err err = {0};
    if (link->alias[0])
        return;
    if (h->vlan.id || h->bond.member_count)
        describe(h, text);
    else if (h->mtu)
        STR_MUST_FORMAT(text, sizeof text, MTU_PREFIX "%u", link->mtu);
    if (text[0] && link_set_alias(r->netlink_fd, link->index, text, &err) < 0)
        lease_failed(r, link->name, &err);
}

static bool is_still_configured(const struct lease_role *r, const struct link_info *link)
{
    for (size_t i = 0; i < r->config.count; i++) {
        const struct host_interface *h = &r->config.interfaces[i];
        char text[LINK_ALIAS_BYTES];
        if (h->link.text[0] ? !lease_link_selects(&h->link, link) : !link->nic)
            continue;
        if (!h->vlan.id && !h->bond.member_count)
            return h->mtu && str_starts(str_of(link->alias), STR(MTU_PREFIX));
        describe(h, text);
        return cstr_eq(text, link->alias);
    }
    return false;
}

static void collect(void *ctx, const struct link_info *link)
{
    struct lease_role *r = ctx;
    if (r->link_count < LEASE_MAX_LINKS && str_starts(str_of(link->alias), STR(PREFIX)) &&
        !is_still_configured(r, link))
        r->links[r->link_count++] = *link;
}

static int undo(struct lease_role *r, const struct link_info *link, struct err *err)
{
    uint64_t mtu;
    if (!str_starts(str_of(link->alias), STR(MTU_PREFIX)))
        return route_link_delete(r->netlink_fd, link->name, err);
    int rc = str_to_u64(str_of(link->alias + strlen(MTU_PREFIX)), &mtu) == 0
                 ? route_link_mtu(r->netlink_fd, link->index, (uint32_t)mtu, err)
                 : 0;
    return rc < 0 ? rc : link_set_alias(r->netlink_fd, link->index, "", err);
}

void lease_undo(struct lease_role *r)
{
    struct err err = {0};
    r->link_count = 0;
    if (link_list(r->netlink_fd, collect, r, &err) < 0)
        log_err("cannot look for interfaces of the previous configuration: %s", err.text);
    for (const struct link_info *l = r->links; l < r->links + r->link_count; l++)
        if (undo(r, l, &err) < 0)
            log_err("cannot undo the previous configuration of %s: %s", l->name, err.text);
    r->link_count = 0;
}

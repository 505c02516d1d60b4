/*
 * DHCP on one port: see lease_int.h.
 *
 *   NONE --an unexpired lease is on disk--> SAVED --no server responds--> ACTIVE
 *   any --DHCPACK--> ACTIVE        any --DHCPNAK, conflict, expiry--> NONE
 *
 * The lease stays while the link is down, and is confirmed when it returns (RFC 2131 section 3.7).
 * Its address is requested again however it ended, except by a conflict.
 */
#include <unistd.h>

#include "cmd/main/lease/lease_int.h"
#include "kernel-glue/boot/packet.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum {
    SERVER_WAIT_MS = 5000,  /* for a server, before the saved lease is used */
    MIN_LEASE_S = 120,      /* lwIP renews at most once a minute */
    PROBE_AGAIN_MS = 60000, /* whether a static address is still in conflict */
    NOTICE_MS = 90000,      /* for a conflict that is not found again */
};

static int64_t now_ms(const struct lease_port *p)
{
    return loop_now_ms(p->role->env->loop);
}

const struct dhcp_lease *lease_port_lease(const struct lease_port *p)
{
    return p->state == LEASE_ACTIVE ? &p->lease : NULL;
}

static void end_lease(struct lease_port *p)
{
    p->state = LEASE_NONE;
    p->unsaved = true;
    p->started_ms = now_ms(p);
    lease_reconcile_soon(p->role);
}

/* ---- the saved lease ---- */

void lease_port_save(struct lease_port *p)
{
    struct err err = {0};
    if (!p->unsaved || !p->loaded)
        return;
    int64_t left_s = (p->expires_ms - now_ms(p)) / 1000;
    p->file.expires_s = p->state == LEASE_NONE ? 0 : lease_time_now_s(p->role) + left_s;
    p->unsaved = false;
    if (lease_file_write(p->role->dir_fd, &p->file, &err) < 0)
        log_warn("%s: cannot save the DHCP lease: %s", p->link.name, err.text);
}

static void load(struct lease_port *p)
{
    if (!lease_file_read(p->role->dir_fd, &p->file, &p->lease))
        return;
    int64_t left_s = p->file.expires_s - lease_time_now_s(p->role);
    if (left_s > p->lease.seconds) /* the clock has gone back */
        left_s = p->lease.seconds;
    p->expires_ms = now_ms(p) + left_s * 1000;
    p->running = false;
    /* After a restart of this process, the kernel is still using the address. */
    if (left_s > 0)
        p->state = p->role->env->start.restarts ? LEASE_ACTIVE : LEASE_SAVED;
}

/* ---- lwIP's events ---- */

static void leased(void *ctx, const struct dhcp_lease *lease, struct str message)
{
    struct lease_port *p = ctx;
    char text[NET_ADDR_TEXT];
    if (p->state != LEASE_ACTIVE || !net_addr_same_ip(&lease->address.addr, &p->lease.address.addr))
        log_info("%s has %s/%u", p->link.name, net_addr_format(&lease->address.addr, false, text),
                 lease->address.bits);
    if (lease->ignored && lease->ignored != p->lease.ignored)
        log_warn("%s: ignoring %s of the DHCP lease", p->link.name, lease->ignored);
    p->state = LEASE_ACTIVE;
    p->lease = *lease;
    p->expires_ms =
        now_ms(p) + 1000LL * (lease->seconds > MIN_LEASE_S ? lease->seconds : MIN_LEASE_S);
    memcpy(p->file.ack, message.p, message.n);
    p->file.ack_bytes = message.n;
    p->unsaved = true;
    lease_reconcile_soon(p->role);
}

static void rejected(void *ctx)
{
    struct lease_port *p = ctx;
    log_info("%s: the DHCP server does not confirm the previous address", p->link.name);
    end_lease(p);
}

static const struct net_prefix *defended(const struct lease_port *p)
{
    for (size_t i = 0; i < p->config->address_count && !p->config->dhcp; i++)
        if (p->config->addresses[i].addr.family == 4)
            return &p->config->addresses[i];
    return p->state == LEASE_ACTIVE ? &p->lease.address : NULL;
}

/* A static address stays: only the owner can tell which host should have it. */
static void conflict(void *ctx, const uint8_t mac[6])
{
    struct lease_port *p = ctx;
    p->conflict = p->config->dhcp ? p->lease.address.addr : defended(p)->addr;
    p->conflict_ms = now_ms(p);
    memcpy(p->conflict_mac, mac, sizeof p->conflict_mac);
    p->lease = (struct dhcp_lease){0};
    p->file.ack_bytes = 0;
    end_lease(p);
}

static bool is_local_mac(void *ctx, const uint8_t mac[6])
{
    const struct lease_role *r = ((struct lease_port *)ctx)->role;
    for (size_t i = 0; i < r->link_count; i++)
        if (memcmp(r->links[i].mac, mac, 6) == 0)
            return true;
    return false;
}

/* ---- reconciliation ---- */

static int open_lwip(struct lease_port *p, struct err *err)
{
    static const struct lwip_events events = {leased, rejected, conflict, is_local_mac};
    const char *name = json_path_cstr(p->role->env->settings, "name");
    name = name[0] ? name : p->role->env->start.node_name;
    struct lwip_port_options o = {.host_name = name, .events = &events, .ctx = p};
    struct packet_card card;
    int rc = packet_open(p->link.name, PACKET_LEASE, &o.packet_fd, &card, err);
    if (rc < 0)
        return rc;
    memcpy(o.mac, p->link.mac, sizeof o.mac);
    if ((rc = lwip_port_new(p->role->lwip, &o, &p->lwip)) < 0) {
        close(o.packet_fd);
        return err_set(err, -rc, "DHCP: %s", err_text(rc));
    }
    return 0;
}

static int start(struct lease_port *p, struct err *err)
{
    const struct net_addr *previous = p->lease.address.addr.family ? &p->lease.address.addr : NULL;
    int rc = p->lwip ? 0 : open_lwip(p, err);
    if (rc < 0)
        return rc;
    lwip_port_stop(p->lwip);
    if (p->config->dhcp && (rc = lwip_port_start_dhcp(p->lwip, previous)) < 0)
        return err_set(err, -rc, "DHCP: %s", err_text(rc));
    if (defended(p))
        lwip_port_probe(p->lwip, defended(p));
    p->running = true;
    p->started_ms = now_ms(p);
    ntp_client_retry(p->role->ntp);
    return 0;
}

static void run_while_linked(struct lease_port *p)
{
    struct lease_role *r = p->role;
    struct err err = {0};
    if (!p->link.carrier) {
        lwip_port_free(p->lwip);
        p->lwip = NULL;
        p->running = false;
    } else if (!p->running &&
               (!p->config->dhcp || p->loaded || lease_reached(r, r->started_ms + LEASE_DISK_MS)) &&
               start(p, &err) < 0) {
        lease_failed(r, p->link.name, &err);
    }
}

static void age_lease(struct lease_port *p)
{
    if (!p->loaded && p->role->dir_fd >= 0) {
        p->loaded = true;
        if (p->state == LEASE_NONE)
            load(p);
    }
    if (p->state != LEASE_NONE && lease_reached(p->role, p->expires_ms)) {
        log_warn("%s: the DHCP lease has expired", p->link.name);
        end_lease(p);
        p->running = false;
    }
}

static void follow_lease_mtu(struct lease_port *p)
{
    uint32_t mtu = p->state == LEASE_ACTIVE ? p->lease.mtu : 0;
    if (mtu && !p->mtu_before_dhcp)
        p->mtu_before_dhcp = p->link.mtu;
    if (!p->config->mtu && p->state == LEASE_ACTIVE)
        lease_link_set_mtu(p->role, &p->link, mtu ? mtu : p->mtu_before_dhcp);
}

void lease_port_reconcile(struct lease_port *p, const struct link_info *link)
{
    if (link->carrier != p->link.carrier || link->carrier_changes != p->link.carrier_changes) {
        log_info("%s: link %s", link->name, link->carrier ? "up" : "down");
        p->carrier_ms = now_ms(p);
        p->running = false;
    }
    p->link = *link;
    if (p->config->dhcp)
        age_lease(p);
    else if (p->conflict.family && lease_reached(p->role, p->started_ms + PROBE_AGAIN_MS))
        p->running = false;
    if (p->conflict.family && lease_reached(p->role, p->conflict_ms + NOTICE_MS))
        p->conflict.family = 0;
    run_while_linked(p);
    if (p->state == LEASE_SAVED && p->running &&
        lease_reached(p->role, p->started_ms + SERVER_WAIT_MS)) {
        log_info("%s: no DHCP server responds; using the saved lease", link->name);
        p->state = LEASE_ACTIVE;
        lwip_port_probe(p->lwip, &p->lease.address);
    }
    if (cstr_eq(p->lease.host_name, p->role->env->start.node_name)) /* an echo names no node */
        p->lease.host_name[0] = 0;
    follow_lease_mtu(p);
}

/* With forwarding on, a link ignores router advertisements unless told otherwise. */
static void accept_router_advertisements(const struct link_info *link)
{
    char path[80];
    struct err err = {0};
    STR_MUST_FORMAT(path, sizeof path, "/proc/sys/net/ipv6/conf/%s/accept_ra", link->name);
    if (file_put(path, "2", &err) < 0)
        log_warn("%s", err.text);
}

struct lease_port *lease_port_new(struct lease_role *r, const struct host_interface *config,
                                  const struct link_info *link)
{
    struct lease_port *p = mem_zalloc(sizeof *p);
    if (!p)
        return NULL;
    p->role = r;
    p->config = config;
    p->file.vlan = config->vlan.id;
    memcpy(p->file.mac, link->mac, sizeof link->mac);
    p->link = *link;
    p->carrier_ms = now_ms(p);
    if (cluster_net_pods6(&r->env->start.cluster, r->env->settings).addr.family)
        accept_router_advertisements(link);
    return p;
}

void lease_port_free(struct lease_port *p)
{
    lwip_port_free(p->lwip);
    mem_free(p);
}

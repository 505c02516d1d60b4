/* See network_watch.h. */
#include "drivers/runtime/network_watch.h"

#include <time.h>
#include <unistd.h>

#include "drivers/netif/repair.h"
#include "drivers/netif/tunnel.h"
#include "drivers/netif/tunnel_peers.h"
#include "drivers/rules/antispoof.h"
#include "drivers/rules/host_firewall.h"
#include "drivers/rules/ipvs_services.h"
#include "drivers/rules/tables.h"
#include "drivers/runtime/check_network.h"
#include "drivers/runtime/pod_network.h"
#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/net_events.h"
#include "kernel-glue/netlink/nft_watch.h"
#include "lib/base/backoff.h"
#include "lib/base/log.h"

enum { GATHER_MS = 20, APART_MS = 250, LOOPBACK = 1 };
enum { MISSED_MAX_MS = 30 * 1000, AUDIT_MS = 10 * 1000, FIREWALL_MS = 1000, POLL_MS = 500 };
enum { IDLE_FACTOR = 500, ENTRY_MS = 5 }; /* periodic checks take about 1/500 of the time */
enum {
    POD_FILTER = RUNTIME_NETWORK_ALL + 1,
    POD_LINKS = POD_FILTER << 1, /* of all pods */
    NFT_PARTS =
        RUNTIME_NETWORK_SERVICES | RUNTIME_NETWORK_POLICIES | RUNTIME_NETWORK_ROUTES | POD_FILTER
};

struct network_watch {
    struct engine *e;
    struct loop_fd nft, links;
    struct loop_timer repair, missed, audit, firewall, ipvs, wireguard;
    struct net_prefix pods[2], cluster[2];
    struct net_addr dns;
    struct tunnel_peers peers;
    struct check_hints hints[2];
    bool own; /* no CNI plugins */
    bool bridges_filtered;
    int bridge;
    unsigned damaged;   /* enum runtime_network_part, POD_FILTER, POD_LINKS */
    bool check_node;    /* netif_node_intact may be false */
    struct map changed; /* names of pods' links */
    int64_t repaired_ms, missed_ms, firewall_wait_ms;
    struct backoff missed_backoff;
    uint64_t ipvs_checksum;
    uint64_t missing_peers; /* tunnel_peers_missing, when they were last written or reported */
};

static int64_t clock_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* The pause after a check of the firewall that began at this CPU time. */
static int64_t firewall_pause_ms(int64_t began_ms)
{
    const int64_t ms = (clock_ms() - began_ms - 1) * IDLE_FACTOR;
    return ms < FIREWALL_MS ? FIREWALL_MS : ms > AUDIT_MS ? AUDIT_MS : ms;
}

/* By size and not by time, so that one slow check does not delay the next repair. */
static int64_t poll_pause_ms(int64_t entries)
{
    return entries * ENTRY_MS > POLL_MS ? entries * ENTRY_MS : POLL_MS;
}

static void arm(struct network_watch *w, struct loop_timer *timer, int64_t ms)
{
    if (!loop_timer_armed(timer))
        loop_timer_set(w->e->loop, timer, ms);
}

static void damage(struct network_watch *w, unsigned parts)
{
    const int64_t wait_ms = w->repaired_ms + APART_MS - loop_now_ms(w->e->loop);
    w->damaged |= parts;
    arm(w, &w->repair, wait_ms > GATHER_MS ? wait_ms : GATHER_MS);
}

/* ---- pods ---- */

static struct sandbox *next_pod(const struct network_watch *w, struct map_iter *it)
{
    for (void *value; map_iter_next(&w->e->pods, it, NULL, &value);) {
        struct sandbox *p = value;
        if (p->alive && !p->killed && !p->host_network && p->addr_count)
            return p;
    }
    return NULL;
}

static struct antispoof_pod filter_of(const struct network_watch *w, const char *uid,
                                      const struct net_addr *addrs, size_t count)
{
    const struct net_addr gateway = netif_gateway(&w->pods[0]);
    struct antispoof_pod one = {.addrs = addrs, .count = count};
    netif_pod_name(uid, one.link);
    netif_mac(&addrs[0], one.macs.pod);
    netif_mac(&gateway, one.macs.gateway);
    return one;
}

static void restore_filter(const struct network_watch *w)
{
    CLEANUP_FREE struct antispoof_pod *all = mem_calloc(w->e->pods.count + 1, sizeof *all);
    const struct check_network *check = w->e->check_network;
    struct err err = {0};
    struct map_iter it;
    size_t count = 0;
    map_iter_init(&w->e->pods, &it);
    for (const struct sandbox *p; all && (p = next_pod(w, &it));)
        all[count++] = filter_of(w, p->uid, p->addrs, p->addr_count);
    if (all && check)
        all[count++] = filter_of(w, CHECK_NETWORK_UID, check->addrs, check->addr_count);
    if (!all || antispoof_replace(all, count, &err) < 0)
        log_warn("pods may not be prevented from spoofing addresses: %s",
                 all ? err.text : "out of memory");
}

static void restore_pods(struct network_watch *w)
{
    struct map_iter it;
    char name[NETIF_NAME_BYTES];
    if (w->own && w->damaged & POD_FILTER)
        restore_filter(w);
    map_iter_init(&w->e->pods, &it);
    for (const struct sandbox *p; w->own && (p = next_pod(w, &it));) {
        struct err err = {0};
        netif_pod_name(p->uid, name);
        if (!(w->damaged & POD_LINKS) && !map_has(&w->changed, str_of(name)))
            continue;
        int rc = pod_network_restore(p, &err);
        if (rc == 0 && w->damaged & POD_LINKS)
            rc = netif_port_restore(name, &err);
        if (rc < 0)
            log_err("pod %s/%s: cannot restore its link: %s", p->namespace, p->name, err.text);
        else if (rc)
            log_warn("pod %s/%s: its link %s has been restored", p->namespace, p->name, name);
    }
    netif_pod_name(CHECK_NETWORK_UID, name);
    if (w->damaged & POD_LINKS || map_has(&w->changed, str_of(name)))
        check_network_restore(w->e);
    w->damaged &= RUNTIME_NETWORK_ALL;
    map_done(&w->changed, NULL);
    map_init(&w->changed);
}

/* ---- repair ---- */

static void repair(void *ctx)
{
    struct network_watch *w = ctx;
    const struct runtime_events *events = w->e->events;
    if (!w->pods[0].addr.family)
        return;
    for (int i = 0; i < 2 && (w->check_node || w->damaged & POD_LINKS); i++)
        if (w->pods[i].addr.family && !netif_node_intact(&w->pods[i], w->own))
            w->damaged |= RUNTIME_NETWORK_BRIDGE;
    w->check_node = false;
    if (w->damaged)
        w->repaired_ms = loop_now_ms(w->e->loop);
    if (!(w->damaged & RUNTIME_NETWORK_BRIDGE))
        restore_pods(w);
    else /* once the bridge is back; until then the pods' links cannot be */
        w->damaged |= POD_LINKS;
    const unsigned parts = w->damaged & RUNTIME_NETWORK_ALL;
    w->damaged &= ~parts;
    if (parts && events && events->network_changed)
        events->network_changed(w->e->events_ctx, parts);
}

/* ---- the host's firewall ---- */

static void check_firewall(void *ctx)
{
    struct network_watch *w = ctx;
    const struct runtime_events *events = w->e->events;
    const int64_t began_ms = clock_ms();
    struct err problem = {0};
    int rc = 0;
    for (int i = 0; i < 2 && w->own && rc == 0; i++) {
        if (!w->pods[i].addr.family || !w->cluster[i].addr.family)
            continue;
        if (host_firewall_find_chains(&w->pods[i], &w->hints[i], &problem) < 0)
            log_warn("cannot find the chains of the host's firewall: %s", problem.text);
        rc = host_firewall_check(&w->pods[i], &w->cluster[i], &problem);
    }
    w->firewall_wait_ms = firewall_pause_ms(began_ms);
    if (rc < 0 && rc != -E_FORBIDDEN)
        log_warn("cannot check the host's firewall: %s", problem.text);
    else if (events && events->firewall_checked)
        events->firewall_checked(w->e->events_ctx, rc < 0 ? problem.text : "");
}

struct check_hints network_watch_hints(const struct network_watch *w, bool six)
{
    return w ? w->hints[six] : (struct check_hints){0};
}

/* ---- nftables ---- */

static void table_changed(void *ctx, uint8_t family, const char *table)
{
    static const char *const policies[] = {RULES_POLICY_TABLES};
    struct network_watch *w = ctx;
    arm(w, &w->firewall, w->firewall_wait_ms);
    if (family && cstr_eq(table, RULES_TABLE))
        damage(w, family == NFT_BRIDGE ? POD_FILTER : RUNTIME_NETWORK_SERVICES);
    else if (family && cstr_eq(table, RULES_TUNNEL_TABLE))
        damage(w, RUNTIME_NETWORK_ROUTES);
    else if (family && (cstr_eq(table, policies[0]) || cstr_eq(table, policies[1])))
        damage(w, RUNTIME_NETWORK_POLICIES);
}

static void rewrite_tables(void *ctx)
{
    struct network_watch *w = ctx;
    w->missed_ms = loop_now_ms(w->e->loop);
    arm(w, &w->firewall, w->firewall_wait_ms);
    damage(w, NFT_PARTS);
}

/* A busy neighbor can make us miss notifications again and again, so those rewrites back off. */
static void read_nft(void *ctx, unsigned events)
{
    struct network_watch *w = ctx;
    (void)events;
    if (nft_watch_read(table_changed, w))
        return;
    if (!nft_chain_exists(4, RULES_TABLE, NULL))
        damage(w, NFT_PARTS);
    if (loop_timer_armed(&w->missed))
        return;
    const bool recent = w->missed_ms && loop_now_ms(w->e->loop) - w->missed_ms < MISSED_MAX_MS;
    if (!recent)
        backoff_reset(&w->missed_backoff);
    arm(w, &w->missed,
        recent ? backoff_next_exact(&w->missed_backoff, APART_MS, MISSED_MAX_MS) : 0);
}

/* ---- links, addresses, routes ---- */

static void check_node(struct network_watch *w)
{
    w->check_node = true;
    damage(w, 0);
}

static bool harms_bridge(const struct network_watch *w, const struct net_event *e)
{
    const struct net_prefix *pods = &w->pods[e->prefix.addr.family == 6];
    /* The kernel takes IPv6 off the bridge when a pod's MTU is below 1280. */
    if (e->kind == NET_EVENT_ADDRESS_REMOVED)
        return (e->index == w->bridge && pods->addr.family) ||
               (e->index == LOOPBACK && net_addr_same_ip(&e->prefix.addr, &w->dns));
    if (!w->own || !e->main || e->prefix.bits != pods->bits ||
        !net_prefix_contains(pods, &e->prefix.addr))
        return false;
    return e->kind == NET_EVENT_ROUTE_REMOVED ? e->index == w->bridge : !netif_node_routed(pods);
}

static bool harms_vxlan(const struct network_watch *w, const struct net_event *e)
{
    const struct net_addr own = net_prefix_base(&w->pods[0]);
    uint8_t mac[6];
    if (e->kind == NET_EVENT_FORWARDING_SET)
        return tunnel_peers_misdirected(&w->peers, e->mac, &e->prefix.addr) &&
               e->index == link_index(TUNNEL_VXLAN_LINK);
    netif_mac(&own, mac);
    return e->kind == NET_EVENT_LINK && cstr_eq(e->name, TUNNEL_VXLAN_LINK) &&
           memcmp(e->mac, mac, sizeof mac) != 0 && e->index == link_index(TUNNEL_VXLAN_LINK);
}

/* Our own changes come by too. They remove nothing that is wanted, and leave the state intact. */
static void take_event(void *ctx, const struct net_event *e)
{
    struct network_watch *w = ctx;
    const bool removed = e->kind == NET_EVENT_ROUTE_REMOVED || e->kind == NET_EVENT_RULE_REMOVED;
    if (e->kind == NET_EVENT_SYSCTL || (e->kind == NET_EVENT_LINK && e->index == w->bridge))
        check_node(w);
    else if (e->kind == NET_EVENT_LINK && netif_is_pod_link(e->name, "veth"))
        damage(w, map_set(&w->changed, str_of(e->name), w, NULL) < 0 ? POD_LINKS : 0);
    else if (removed && e->table == VIRTUAL_ROUTING_TABLE && loop_timer_armed(&w->ipvs))
        damage(w, RUNTIME_NETWORK_SERVICES);
    else if (harms_bridge(w, e))
        damage(w, RUNTIME_NETWORK_BRIDGE);
    else if (harms_vxlan(w, e))
        damage(w, RUNTIME_NETWORK_ROUTES);
}

static void read_links(void *ctx, unsigned events)
{
    struct network_watch *w = ctx;
    (void)events;
    if (!net_events_read(w->links.fd, take_event, w))
        damage(w, RUNTIME_NETWORK_BRIDGE |
                      (loop_timer_armed(&w->ipvs) ? RUNTIME_NETWORK_SERVICES : 0));
}

/* ---- what the kernel does not announce ---- */

/* The timeouts apply to all of the host's connections, so only the configuration lowers one. */
static int set_timeout(const struct json *configured, const char *state, int64_t min_seconds,
                       struct err *err)
{
    return netif_conntrack_timeout(state, json_i64(configured, min_seconds), !configured, err);
}

static int set_timeouts(const struct network_watch *w, struct err *err)
{
    const struct json *c = json_path(w->e->o.settings, "services.conntrack");
    int rc = set_timeout(json_get(c, "tcp_established_timeout_seconds"), "established", 86400, err);
    if (rc == 0)
        rc = set_timeout(json_get(c, "tcp_close_wait_timeout_seconds"), "close_wait", 3600, err);
    return rc;
}

static void audit(void *ctx)
{
    struct network_watch *w = ctx;
    struct err err = {0};
    if (set_timeouts(w, &err) < 0)
        log_debug("conntrack timeouts: %s", err.text); /* network_watch_expect has warned */
    if (w->bridges_filtered != netif_bridges_filtered()) {
        w->bridges_filtered = !w->bridges_filtered;
        w->damaged |= POD_LINKS;
    }
    if (host_firewall_is_legacy())
        arm(w, &w->firewall, w->firewall_wait_ms);
    w->check_node = true;
    repair(w);
    arm(w, &w->audit, AUDIT_MS);
}

static void check_ipvs(void *ctx)
{
    struct network_watch *w = ctx;
    uint64_t sum;
    const int count = ipvs_services_checksum(&sum, NULL);
    if (count >= 0 && sum != w->ipvs_checksum) {
        w->ipvs_checksum = sum;
        damage(w, RUNTIME_NETWORK_SERVICES);
    }
    arm(w, &w->ipvs, poll_pause_ms(count));
}

/* Peers that a whole round could not write are not reported again. */
static void check_wireguard(void *ctx)
{
    struct network_watch *w = ctx;
    uint64_t sum;
    if (!w->peers.wireguard_count)
        return;
    if (tunnel_peers_missing(&w->peers, &sum) == 0 && sum != w->missing_peers) {
        w->missing_peers = sum;
        if (sum)
            damage(w, RUNTIME_NETWORK_ROUTES);
    }
    arm(w, &w->wireguard, poll_pause_ms((int64_t)w->peers.wireguard_count));
}

void network_watch_routed(struct network_watch *w, const struct runtime_routes *routes)
{
    if (!w || routes->learned)
        return;
    if (tunnel_peers_update(&w->peers, routes) < 0)
        log_warn("tunnel peers that other programs change may not be restored: out of memory");
    if (!w->peers.wireguard_count)
        return;
    if (!routes->partial && tunnel_peers_missing(&w->peers, &w->missing_peers) < 0)
        w->missing_peers = 0;
    arm(w, &w->wireguard, POLL_MS);
}

void network_watch_applied(struct network_watch *w, const struct rules_table *t)
{
    if (!w)
        return;
    read_nft(w, POLL_IN); /* a large commit may have hidden another program's */
    if (t && t->partial)
        w->ipvs_checksum += ipvs_services_checksum_change(t);
    else if (t && t->scheduler[0] && ipvs_services_checksum(&w->ipvs_checksum, NULL) >= 0)
        arm(w, &w->ipvs, POLL_MS);
    else if (t)
        loop_timer_cancel(w->e->loop, &w->ipvs);
}

/* ---- life ---- */

static void listen_to(struct network_watch *w, struct loop_fd *f, bool nft)
{
    struct err err = {0};
    int fd, rc = nft ? nft_watch_open(&fd, &err) : net_events_open(NET_EVENTS_SETTINGS, &fd, &err);
    if (rc == 0 && (rc = loop_fd_add(w->e->loop, f, fd, POLL_IN)) < 0 && !nft)
        close(fd);
    if (rc < 0)
        log_err("%s that other programs change will not be restored: %s",
                nft ? "nftables rules" : "links", err.code ? err.text : err_text(rc));
}

int network_watch_open(struct engine *e, struct err *err)
{
    if (e->network_watch)
        return 0;
    struct network_watch *w = e->network_watch = mem_alloc(sizeof *w);
    if (!w)
        return err_set(err, E_NOMEM, "out of memory");
    *w = (struct network_watch){.e = e,
                                .own = !json_path_bool(e->o.settings, "network.cni", false),
                                .bridges_filtered = netif_bridges_filtered(),
                                .damaged = POD_FILTER | POD_LINKS, /* while nobody was watching */
                                .firewall_wait_ms = FIREWALL_MS};
    loop_fd_init(&w->nft, read_nft, w);
    loop_fd_init(&w->links, read_links, w);
    loop_timer_init(&w->repair, repair, w);
    loop_timer_init(&w->missed, rewrite_tables, w);
    loop_timer_init(&w->audit, audit, w);
    loop_timer_init(&w->firewall, check_firewall, w);
    loop_timer_init(&w->ipvs, check_ipvs, w);
    loop_timer_init(&w->wireguard, check_wireguard, w);
    listen_to(w, &w->nft, true);
    listen_to(w, &w->links, false);
    return 0;
}

int network_watch_expect(struct network_watch *w, const struct runtime_network *n, struct err *err)
{
    const bool six = n->pods.addr.family == 6;
    struct err why = {0};
    if (!six && set_timeouts(w, &why) < 0 && !w->pods[0].addr.family)
        log_warn("services.conntrack is not applied: %s", why.text);
    w->pods[six] = n->pods;
    w->cluster[six] = n->cluster;
    if (n->dns.family)
        w->dns = n->dns_disabled ? (struct net_addr){0} : n->dns;
    w->bridge = link_index(NETIF_BRIDGE);
    arm(w, &w->audit, AUDIT_MS);
    arm(w, &w->firewall, FIREWALL_MS);
    if (w->damaged)
        loop_timer_set(w->e->loop, &w->repair, GATHER_MS);
    return w->own ? netif_node_restore(&n->pods, err) : 0;
}

void network_watch_free(struct network_watch *w)
{
    if (!w)
        return;
    struct loop_timer *const timers[] = {&w->repair,   &w->missed, &w->audit,
                                         &w->firewall, &w->ipvs,   &w->wireguard};
    const int links = w->links.fd;
    for (size_t i = 0; i < sizeof timers / sizeof timers[0]; i++)
        loop_timer_cancel(w->e->loop, timers[i]);
    loop_fd_remove(w->e->loop, &w->nft);
    loop_fd_remove(w->e->loop, &w->links);
    nft_watch_close();
    if (links >= 0)
        close(links);
    map_done(&w->changed, NULL);
    tunnel_peers_clear(&w->peers);
    mem_free(w);
}

/* See peers.h. */
#include "node/kubelet/network/peers.h"

#include "kube/machine_api/cloud_provider.h"
#include "lib/base/limits.h"
#include "node/kubelet/context.h"

enum { REPORTED_MAX = 8, LAST_RENEWAL = 8, KUBELET_PORT = 10250 };

struct peer {
    struct list link; /* in `refused`, in `rekeyed`, or in none */
    struct tunnel_end end;
    struct offer offer;
    const char *refusal; /* NULL: it has its routes */
    unsigned renewals;   /* calls of peers_renew since its key was new */
    uint16_t probe_port; /* 0: it is not probed */
    uint64_t boot;
    char name[];
};

/* False: it has no IPv4 range or no address yet. */
static bool read_end(const struct peers *p, const struct json *node, struct tunnel_end *e)
{
    struct net_prefix range;
    struct net_addr a;
    for (const struct json *j = json_first(json_path(node, "spec.podCIDRs")); j; j = j->next)
        if (net_prefix_parse(json_str(j), &range) == 0 &&
            p->own.self.pods[range.addr.family == 6].addr.family)
            e->pods[range.addr.family == 6] =
                (struct net_prefix){net_prefix_base(&range), range.bits};
    struct str own = json_str(json_get(json_path(node, "metadata.annotations"), CLOUD_MACHINE_IPS));
    for (struct str one; str_split(&own, ',', &one);)
        if (net_addr_parse(one, false, &a) == 0)
            e->address[a.family == 6] = a;
    for (const struct json *j = json_first(json_path(node, "status.addresses")); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(j, "address"), false, &a) == 0 &&
            !e->address[a.family == 6].family)
            e->address[a.family == 6] = a;
    return e->pods[0].addr.family && (e->address[0].family || e->address[1].family);
}

/* Firewalls between nodes let the kubelet's port pass. Other kubelets have no tunnel of ours. */
static uint16_t read_probe_port(const struct json *node)
{
    const struct str runtime = json_path_str(node, "status.nodeInfo.containerRuntimeVersion");
    const int64_t port = json_path_i64(node, "status.daemonEndpoints.kubeletEndpoint.Port", 0);
    if (!str_starts(runtime, STR("keelson://")))
        return 0;
    return port > 0 && port <= UINT16_MAX ? (uint16_t)port : KUBELET_PORT;
}

static bool same_ip(const struct net_addr *a, const struct net_addr *b)
{
    return a->family ? net_addr_same_ip(a, b) : !b->family;
}

static bool same_ranges(const struct tunnel_end *a, const struct tunnel_end *b)
{
    return a->pods[0].bits == b->pods[0].bits && same_ip(&a->pods[0].addr, &b->pods[0].addr) &&
           a->pods[1].bits == b->pods[1].bits && same_ip(&a->pods[1].addr, &b->pods[1].addr);
}

static const char *judge(const struct peers *p, const struct peer *one)
{
    const struct tunnel_end *e = &one->end;
    if (!e->address[0].family)
        return "it has no IPv4 address";
    for (int i = 0; i < 2; i++) {
        const struct net_prefix *all = &p->own.cluster[i], *own = &p->own.self.pods[i];
        const struct net_prefix *range = &e->pods[i];
        if (e->address[i].family && net_prefix_contains(all, &e->address[i]))
            return "its address is in the cluster CIDR";
        if (!range->addr.family)
            continue;
        if (range->bits < all->bits || !net_prefix_contains(all, &range->addr))
            return "its pod CIDR is outside the cluster CIDR";
        if (net_prefix_contains(own, &range->addr) || net_prefix_contains(range, &own->addr))
            return "its pod CIDR overlaps this node's";
        if (cidr_set_overlaps(&p->ranges[i], range))
            return "its pod CIDR overlaps another node's";
    }
    if (map_has(&p->by_key, tunnel_key_str(&e->key)))
        return "its WireGuard key is used by another node";
    if (p->own.encrypt && !(one->offer.open >> TUNNEL_WIREGUARD & 1))
        return "it offers no WireGuard, which network.encrypt requires on this node";
    return NULL;
}

static void count(struct peers *p, const struct offer *o, int by)
{
    p->preferring[o->kind] += (unsigned)by;
    for (int k = 0; k < TUNNEL_KINDS; k++)
        p->having[k] += (unsigned)by * (o->open >> k & 1);
}

static enum tunnel_kind kind_to(const struct peers *p, const struct peer *one)
{
    return p->own.encrypt ? TUNNEL_WIREGUARD : offer_choose(&p->offer, &one->offer);
}

bool peers_target(const struct peers *p, const char *name, struct fallback_target *ret_target)
{
    const struct peer *one = map_get(&p->by_name, str_of(name));
    if (!one || one->refusal || !one->probe_port || kind_to(p, one) != TUNNEL_AUTO)
        return false;
    *ret_target = (struct fallback_target){&p->own.self, &one->end, one->probe_port, one->boot};
    return true;
}

static void put_route(struct peers *p, const struct peer *one, struct tunnel_key former,
                      bool unless_met)
{
    struct fallback_target target;
    struct fallback f = {0};
    if (peers_target(p, one->name, &target))
        p->changes.failed |= fallback_monitor_track(p->monitor, one->name, &target, &f) < 0;
    else
        fallback_monitor_forget(p->monitor, one->name);
    const struct runtime_route r = {.peer = one->end,
                                    .kind = kind_to(p, one),
                                    .former_key = former,
                                    .unless_met = unless_met,
                                    .standby = f.standby,
                                    .tunneled = {f.tunneled[0], f.tunneled[1]}};
    buf_append(&p->changes, &r, sizeof r);
}

void peers_reroute(struct peers *p, const char *name)
{
    const struct peer *one = map_get(&p->by_name, str_of(name));
    if (one && !one->refusal)
        put_route(p, one, (struct tunnel_key){0}, false);
}

static void take(struct peers *p, struct peer *one, struct tunnel_key former)
{
    const struct tunnel_end *e = &one->end;
    const bool new_key = !tunnel_key_same(&former, &e->key);
    for (int i = 0; i < 2 && e->pods[i].addr.family; i++)
        p->changes.failed |= cidr_set_add(&p->ranges[i], &e->pods[i]) < 0;
    if (tunnel_key_given(&e->key)) {
        p->changes.failed |= map_set(&p->by_key, tunnel_key_str(&e->key), one, NULL) < 0;
        if (new_key && list_empty(&one->link) &&
            memcmp(p->own.self.pods[0].addr.ip, e->pods[0].addr.ip, 4) < 0)
            list_push_back(&p->rekeyed, &one->link);
    }
    if (new_key)
        one->renewals = 0;
    count(p, &one->offer, 1);
    put_route(p, one, new_key ? former : (struct tunnel_key){0}, false);
}

static void give_up(struct peers *p, const struct peer *one)
{
    for (int i = 0; i < 2 && one->end.pods[i].addr.family; i++)
        cidr_set_remove(&p->ranges[i], &one->end.pods[i]);
    map_remove(&p->by_key, tunnel_key_str(&one->end.key));
    count(p, &one->offer, -1);
}

static void try_refused(struct peers *p)
{
    struct peer *one, *next;
    LIST_EACH_SAFE (one, next, &p->refused, link)
        if (!(one->refusal = judge(p, one))) {
            list_remove(&one->link);
            take(p, one, (struct tunnel_key){0});
        }
}

static struct peer *peer_new(struct peers *p, const char *name)
{
    struct peer *one = mem_zalloc(sizeof *one + strlen(name) + 1);
    if (!one || map_set(&p->by_name, str_of(name), one, NULL) < 0) {
        mem_free(one);
        p->changes.failed = true;
        return NULL;
    }
    memcpy(one->name, name, strlen(name));
    list_init(&one->link);
    one->refusal = "it is new";
    return one;
}

bool peers_set(struct peers *p, const char *name, const struct json *node)
{
    const struct offer offer = offer_read(node);
    struct tunnel_end end = {.key = offer.key};
    struct peer *one = map_get(&p->by_name, str_of(name));
    const bool there = read_end(p, node, &end);
    const uint16_t probe_port = read_probe_port(node);
    const uint64_t boot = str_hash(json_path_str(node, "status.nodeInfo.bootID"));
    if (one ? same_ranges(&one->end, &end) && offer_same(&one->offer, &offer) &&
                  one->probe_port == probe_port && one->boot == boot &&
                  same_ip(&one->end.address[0], &end.address[0]) &&
                  same_ip(&one->end.address[1], &end.address[1])
            : !there)
        return false;
    if (!one && !(one = peer_new(p, name)))
        return true;
    const bool had = !one->refusal;
    const struct runtime_route old = {.peer = one->end, .gone = true, .former_key = one->end.key};
    if (had)
        give_up(p, one);
    one->end = end;
    one->offer = offer;
    one->probe_port = probe_port;
    one->boot = boot;
    one->refusal = there ? judge(p, one) : "it is gone";
    const bool stays = had && !one->refusal && same_ranges(&old.peer, &end);
    if (!stays)
        list_remove(&one->link);
    if (had && !stays) {
        buf_append(&p->changes, &old, sizeof old);
        fallback_monitor_forget(p->monitor, name);
    }
    if (!there)
        mem_free(map_remove(&p->by_name, str_of(name)));
    else if (one->refusal)
        list_push_back(&p->refused, &one->link);
    else
        take(p, one, stays ? old.former_key : (struct tunnel_key){0});
    if (had && (!stays || !tunnel_key_same(&old.former_key, &end.key)))
        try_refused(p);
    return true;
}

void peers_renew(struct peers *p, bool renew)
{
    struct peer *one, *next;
    LIST_EACH_SAFE (one, next, &p->rekeyed, link) {
        const unsigned nth = ++one->renewals;
        if (!renew || nth == LAST_RENEWAL)
            list_remove(&one->link);
        if (renew && !(nth & (nth - 1)))
            put_route(p, one, one->end.key, !p->key_rotated);
    }
    p->key_rotated = false;
}

void peers_report_refused(const struct peers *p, struct buf *out)
{
    const struct peer *one;
    unsigned reported = 0;
    LIST_EACH (one, &p->refused, link) {
        if (reported == REPORTED_MAX) {
            buf_puts(out, "; and more");
            return;
        }
        buf_printf(out, "%snode %s: %s", reported++ ? "; " : "", one->name, one->refusal);
    }
}

void peers_init(struct peers *p, struct fallback_monitor *monitor)
{
    *p = (struct peers){.monitor = monitor};
    buf_init(&p->changes, LIMIT_RECONCILE_ARENA);
    list_init(&p->refused);
    list_init(&p->rekeyed);
}

void peers_clear(struct peers *p)
{
    buf_done(&p->changes);
    map_done(&p->by_name, mem_free);
    map_done(&p->by_key, NULL);
    cidr_set_clear(&p->ranges[0]);
    cidr_set_clear(&p->ranges[1]);
    peers_init(p, p->monitor);
}

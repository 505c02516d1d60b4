/* See conntrack.h. */
#include "drivers/rules/conntrack.h"

#include <ifaddrs.h>
#include <netinet/in.h>

#include "kernel-glue/netlink/conntrack.h"
#include "lib/base/map.h"

struct flow_scan {
    const struct family *f;
    const struct rules_table *t;
    struct map now, before; /* target -> struct rules_service */
    struct map backends;    /* the IDs of the current lists, and each with each of its backends */
    struct map
        losses;     /* by a former list's ID and the current ones: NULL, or it has lost a backend */
    struct map own; /* addresses of this node */
    struct conntrack_filter filter;
    bool needed, failed;
};

struct key {
    uint8_t bytes[MATCH_TARGET_BYTES + sizeof(uint32_t)];
};

static struct str key_of(const struct flow_scan *v, struct key *k, const struct net_addr *to,
                         bool node_port)
{
    return str_make(k->bytes, match_target_key(v->f, v->filter.protocol, to, node_port, k->bytes));
}

static struct str backend_key(const struct flow_scan *v, struct key *k, uint32_t list_id,
                              const struct net_addr *backend)
{
    const size_t size = key_of(v, k, backend, false).n;
    memcpy(k->bytes + size, &list_id, sizeof list_id);
    return str_make(k->bytes, size + sizeof list_id);
}

static bool has_backend(const struct flow_scan *v, const struct rules_service *s,
                        const struct net_addr *backend)
{
    struct key k;
    return map_has(&v->backends, backend_key(v, &k, s->list_ids[RULES_BACKENDS], backend)) ||
           map_has(&v->backends, backend_key(v, &k, s->list_ids[RULES_INSIDE], backend));
}

static void note_backends(struct flow_scan *v, const struct rules_service *s, enum rules_list which)
{
    const struct net_addr *at = rules_items(s, which).at;
    const uint32_t id = s->list_ids[which];
    void *known = NULL;
    struct key k;
    v->failed |= map_set(&v->backends, str_make(&id, sizeof id), v, &known) < 0;
    for (size_t i = 0; i < rules_items(s, which).count && !known; i++)
        v->failed |= map_set(&v->backends, backend_key(v, &k, id, &at[i]), v, NULL) < 0;
}

/* now: the rule that has the former one's target, or NULL. */
static bool loses_backend(struct flow_scan *v, const struct rules_service *former,
                          enum rules_list which, const struct rules_service *now)
{
    const struct net_addr *at = rules_items(former, which).at;
    const size_t count = rules_items(former, which).count;
    if (!now || !count)
        return count;
    const uint32_t ids[] = {former->list_ids[which], now->list_ids[RULES_BACKENDS],
                            now->list_ids[RULES_INSIDE]};
    const struct str key = str_make(ids, sizeof ids);
    if (map_has(&v->losses, key))
        return map_get(&v->losses, key);
    bool lost = false;
    for (size_t i = 0; i < count && !lost; i++)
        lost = !has_backend(v, now, &at[i]);
    v->failed |= map_set(&v->losses, key, lost ? v : NULL, NULL) < 0;
    return lost;
}

/* Widens the filter to the flows of this service. */
static void look_at(struct flow_scan *v, const struct rules_service *s)
{
    struct net_addr *to = &v->filter.to;
    if (!v->needed)
        *to = s->vip;
    v->needed = true;
    if (s->node_port || !net_addr_same_ip(to, &s->vip))
        to->family = 0;
    if (to->port != s->vip.port)
        to->port = 0;
}

static bool concerns(const struct flow_scan *v, const struct rules_service *s)
{
    return s->protocol == v->filter.protocol && rules_family(s) == v->f->number;
}

static void note(struct flow_scan *v, struct map *to, const struct rules_service *s)
{
    struct key k;
    if (!concerns(v, s))
        return;
    const struct str target = key_of(v, &k, &s->vip, s->node_port);
    v->failed |= map_set(to, target, (void *)(uintptr_t)s, NULL) < 0;
    for (enum rules_list which = RULES_BACKENDS; which <= RULES_INSIDE; which++) {
        if (to == &v->now)
            note_backends(v, s, which);
        else if (s->protocol == RULES_UDP && loses_backend(v, s, which, map_get(&v->now, target)))
            look_at(v, s);
    }
}

static void note_changes(struct flow_scan *v)
{
    const struct rules_table *t = v->t;
    struct key k;
    for (size_t i = 0; i < t->service_count; i++)
        note(v, &v->now, &t->services[i]);
    for (size_t i = 0; i < t->former_count; i++)
        note(v, &v->before, &t->former[i]);
    for (size_t i = 0; i < t->service_count; i++) {
        const struct rules_service *s = &t->services[i];
        if (concerns(v, s) && !map_has(&v->before, key_of(v, &k, &s->vip, s->node_port)))
            look_at(v, s);
    }
}

static void note_own(struct flow_scan *v)
{
    struct ifaddrs *list = NULL;
    if (getifaddrs(&list) < 0) {
        v->failed = true;
        return;
    }
    for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
        const void *a = i->ifa_addr;
        if (!a || i->ifa_addr->sa_family != (v->f->number == 6 ? AF_INET6 : AF_INET))
            continue;
        const void *ip = &((const struct sockaddr_in *)a)->sin_addr;
        if (v->f->number == 6)
            ip = &((const struct sockaddr_in6 *)a)->sin6_addr;
        v->failed |= map_set(&v->own, str_make(ip, v->f->n), v, NULL) < 0;
    }
    freeifaddrs(list);
}

static bool is_stale(void *ctx, const struct conntrack_flow *flow)
{
    const struct flow_scan *v = ctx;
    const struct net_prefix *cluster = &v->t->cluster[v->f->number == 6];
    const bool own = map_has(&v->own, str_make(flow->to.ip, v->f->n));
    const bool led = !net_addr_same_ip(&flow->to, &flow->answers_from) ||
                     flow->to.port != flow->answers_from.port;
    struct key k;
    if (flow->protocol != v->filter.protocol || (led && flow->protocol != RULES_UDP))
        return false;
    for (int node_port = 0; node_port <= (int)own; node_port++) {
        const struct str target = key_of(v, &k, &flow->to, node_port);
        const struct rules_service *now = map_get(&v->now, target);
        if (now)
            return !has_backend(v, now, &flow->answers_from);
        if (map_has(&v->before, target))
            return led;
    }
    /* Its service is gone: it would go to whoever gets the pod's address next. */
    return !v->t->partial && led && cluster->addr.family &&
           net_prefix_contains(cluster, &flow->answers_from);
}

static int flush(const struct family *f, enum rules_protocol protocol, const struct rules_table *t,
                 struct err *err)
{
    struct flow_scan v = {.f = f,
                          .t = t,
                          .filter = {.family = f->number, .protocol = (uint8_t)protocol},
                          .needed = !t->partial && protocol == RULES_UDP};
    int rc = 0;
    note_changes(&v);
    if (v.needed && !v.filter.to.family)
        note_own(&v);
    if (v.failed)
        rc = err_set(err, E_NOMEM, "stale conntrack entries: out of memory");
    else if (v.needed)
        rc = conntrack_forget(&v.filter, is_stale, &v, err);
    map_done(&v.now, NULL);
    map_done(&v.before, NULL);
    map_done(&v.backends, NULL);
    map_done(&v.losses, NULL);
    map_done(&v.own, NULL);
    return rc;
}

int conntrack_flush_stale(const struct family *f, const struct rules_table *t, struct err *err)
{
    int rc = flush(f, RULES_UDP, t, err);
    return rc < 0 ? rc : flush(f, RULES_SCTP, t, err);
}

static bool is_of(void *addrs, const struct conntrack_flow *flow)
{
    const size_t size = flow->from.family == 6 ? 16 : 4;
    return map_has(addrs, str_make(flow->from.ip, size)) ||
           map_has(addrs, str_make(flow->answers_from.ip, size));
}

int conntrack_flush_pods(const struct net_addr *addrs, size_t count, struct err *err)
{
    int rc = 0;
    for (const struct family *f = match_families; f < match_families + MATCH_FAMILIES; f++) {
        struct map set = {0};
        for (size_t i = 0; i < count && rc == 0; i++)
            if (addrs[i].family == f->number &&
                map_set(&set, str_make(addrs[i].ip, f->n), &set, NULL) < 0)
                rc = err_set(err, E_NOMEM, "conntrack entries of deleted pods: out of memory");
        if (rc == 0 && set.count)
            rc =
                conntrack_forget(&(struct conntrack_filter){.family = f->number}, is_of, &set, err);
        map_done(&set, NULL);
    }
    return rc;
}

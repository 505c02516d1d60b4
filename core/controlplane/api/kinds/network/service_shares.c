/* See service_shares.h. */
#include "controlplane/api/kinds/network/service_shares.h"

#include "controlplane/api/kinds/network/service_ranges.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "kube/machine_api/address_pool.h"
#include "lib/base/share.h"
#include "lib/codec/condition.h"

static const struct pool {
    const char *name, *prefix, *end;
    int family; /* 0: ports */
} pools[] = {
    {"TCP node ports", PORT_KEYS "TCP/", PORT_KEYS "TCP0", 0},
    {"UDP node ports", PORT_KEYS "UDP/", PORT_KEYS "UDP0", 0},
    {"SCTP node ports", PORT_KEYS "SCTP/", PORT_KEYS "SCTP0", 0},
    {"IPv4 cluster IPs", IP_KEYS, IP_KEYS "~", 4},
    {"IPv6 cluster IPs", IP_KEYS, IP_KEYS "~", 6},
};

struct usage {
    struct str namespace;
    const struct service_range *ranges; /* NULL: of ports */
    uint64_t capacity, used, held;
};

static uint64_t count_in(const struct pool *pool, const struct reservations *all)
{
    uint64_t count = 0;
    for (size_t i = 0; i < all->count; i++)
        count += str_starts(all->keys[i], str_of(pool->prefix)) &&
                 (str_find_byte(all->keys[i], ':') >= 0) == (pool->family == 6);
    return count;
}

static bool count_stored(void *ctx, struct store_value *v)
{
    struct usage *u = ctx;
    const struct str key = store_value_key(v);
    const struct str ip = str_make(key.p + strlen(IP_KEYS), key.n - strlen(IP_KEYS));
    struct str owner = store_value_bytes(v), namespace;
    struct net_addr addr;
    if (u->ranges &&
        (net_addr_parse(ip, false, &addr) < 0 || !service_ranges_find(u->ranges, &addr)))
        return true;
    u->used++;
    u->held += str_split(&owner, '/', &namespace) && str_eq(namespace, u->namespace);
    return true;
}

/* Applies the rule to the moment before the last one is taken, so that a small holder can have the
 * last of a pool, and one namespace all of a tiny pool. */
static bool fits(uint64_t capacity, uint64_t used, uint64_t held, uint64_t amount)
{
    return share_allows(capacity, used + amount - 1, held + amount - 1, 0);
}

static void refuse(struct write *w, const struct pool *pool, const struct usage *u)
{
    const char *text =
        arena_printf(w->a,
                     "namespace " STR_FMT " has %llu of the %llu %s, and asked for more than its "
                     "share; delete unneeded Services%s",
                     STR_ARG(w->ns), (unsigned long long)u->held, (unsigned long long)u->capacity,
                     pool->name, pool->family ? ", or add a ServiceCIDR" : "");
    if (!text)
        return;
    field_forbidden(&w->errors, FIELD(FIELD(NULL, "spec"), pool->family ? "clusterIPs" : "ports"),
                    text);
    api_problem_note(w->api, pool->name, text);
}

static void check_pool(struct write *w, const struct pool *pool, uint64_t amount)
{
    const struct cluster_net *net = &w->api->cluster;
    const struct str from = str_of(pool->prefix), to = str_of(pool->end);
    struct usage u = {.namespace = w->ns};
    struct store_snapshot *snapshot;
    if (pool->family && !(u.ranges = service_ranges(w, pool->family == 6)))
        return;
    if (store_snapshot_take(w->api->store, &snapshot) < 0) {
        w->a->failed = true;
        return;
    }
    const uint64_t keys = store_snapshot_count(snapshot, from, to);
    u.capacity = u.ranges ? service_ranges_size(u.ranges, 2 * (keys + amount))
                          : (uint64_t)(net->node_port_last - net->node_port_first + 1);
    if (!fits(u.capacity, keys, keys, amount)) /* only a nearly full pool is read */
        store_snapshot_range(snapshot, from, to, count_stored, &u);
    store_snapshot_release(snapshot);
    if (!fits(u.capacity, u.used, u.held, amount))
        refuse(w, pool, &u);
}

void service_shares_check(struct write *w, const struct reservations *held,
                          const struct reservations *wanted)
{
    for (size_t i = 0; i < sizeof pools / sizeof pools[0]; i++) {
        const uint64_t before = count_in(&pools[i], held), after = count_in(&pools[i], wanted);
        if (after > before)
            check_pool(w, &pools[i], after - before);
    }
}

void service_shares_note_status(struct write *w)
{
    const struct json *assigned = condition_find(w->object, ADDRESS_POOL_CONDITION);
    if (!strstr(json_path_cstr(assigned, "message"), ADDRESS_POOL_OVER_SHARE))
        return;
    const char *text = arena_printf(w->a,
                                    "namespace " STR_FMT
                                    " asked for more than its share of load balancer addresses; "
                                    "delete unneeded Services, or enlarge the AddressPool",
                                    STR_ARG(w->ns));
    if (text)
        api_problem_note(w->api, "load balancer addresses", text);
}

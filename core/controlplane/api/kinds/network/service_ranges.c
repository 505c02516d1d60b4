/* See service_ranges.h. */
#include "controlplane/api/kinds/network/service_ranges.h"

#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/codec/condition.h"

enum { HOST_BITS_MAX = 62, STATIC_MIN = 16, STATIC_MAX = 256, LISTED_MAX = 16 };

/* ---- reading ---- */

struct reading {
    struct arena *a;
    struct service_range *last;
    const struct net_prefix *pods; /* left out before the controller has seen the overlap */
};

static bool read_object(void *ctx, struct store_value *v)
{
    struct reading *r = ctx;
    struct json *object;
    struct net_prefix cidr;
    if (json_parse(r->a, store_value_bytes(v), NULL, &object, NULL) < 0 ||
        json_path_str(object, "metadata.deletionTimestamp").n ||
        condition_is_false(object, "Ready"))
        return true;
    for (const struct json *j = json_first(json_path(object, "spec.cidrs")); j; j = j->next) {
        if (net_prefix_parse(json_str(j), &cidr) < 0 ||
            cidr.addr.family != r->last->cidr.addr.family || net_prefix_overlaps(&cidr, r->pods))
            continue;
        struct service_range *range = arena_alloc(r->a, sizeof *range);
        if (!range)
            return false;
        *range = (struct service_range){NULL, cidr, arena_str(r->a, store_value_key(v)),
                                        v->mod_revision};
        r->last = r->last->next = range;
    }
    return true;
}

static bool same_cidr(const struct net_prefix *a, const struct net_prefix *b)
{
    return a->bits == b->bits && net_addr_same_ip(&a->addr, &b->addr);
}

const struct service_range *service_ranges(struct write *w, bool six)
{
    struct service_range *own = arena_zalloc(w->a, sizeof *own);
    struct reading r = {w->a, own, six ? &w->api->cluster.pods6 : &w->api->cluster.pods};
    struct store_snapshot *snapshot;
    if (!own || store_snapshot_take(w->api->store, &snapshot) < 0) {
        w->a->failed = true; /* so that the write fails for lack of memory, not as invalid */
        return NULL;
    }
    own->cidr = six ? w->api->cluster.services6 : w->api->cluster.services;
    store_snapshot_range(snapshot, STR("/networking.k8s.io/servicecidrs/"),
                         STR("/networking.k8s.io/servicecidrs0"), read_object, &r);
    store_snapshot_release(snapshot);
    for (struct service_range *at = own; at->next;) /* the ServiceCIDR `kubernetes` */
        if (same_cidr(&at->next->cidr, &own->cidr))
            at->next = at->next->next;
        else
            at = at->next;
    return w->a->failed ? NULL : own;
}

const char *service_ranges_text(struct arena *a, const struct service_range *all)
{
    char cidr[NET_PREFIX_TEXT];
    const char *text = "";
    for (unsigned n = 0; all && text && n <= LISTED_MAX; all = all->next, n++)
        text = arena_printf(a, "%s%s%s", text, n ? ", " : "",
                            n < LISTED_MAX ? net_prefix_format(&all->cidr, cidr) : "...");
    return text ? text : "";
}

void service_range_hold(struct write *w, const struct service_range *range)
{
    if (range && range->key.n)
        write_compare(w, range->key, range->revision);
}

/* ---- addresses ---- */

/* Of a huge IPv6 CIDR only the beginning is chosen from. */
static uint64_t size_of(const struct net_prefix *cidr)
{
    const unsigned host_bits = (cidr->addr.family == 6 ? 128 : 32) - cidr->bits;
    return UINT64_C(1) << (host_bits < HOST_BITS_MAX ? host_bits : HOST_BITS_MAX);
}

static struct net_addr address_at(const struct net_prefix *cidr, uint64_t offset)
{
    struct net_addr addr = cidr->addr;
    for (size_t i = addr.family == 6 ? 15 : 3; offset; offset >>= 8, i--)
        addr.ip[i] |= (uint8_t)offset;
    return addr;
}

const struct service_range *service_ranges_find(const struct service_range *all,
                                                const struct net_addr *addr)
{
    for (; all; all = all->next) {
        const struct net_addr last = address_at(&all->cidr, size_of(&all->cidr) - 1);
        if (net_prefix_contains(&all->cidr, addr) && !net_addr_same_ip(addr, &all->cidr.addr) &&
            (addr->family == 6 || !net_addr_same_ip(addr, &last)))
            break;
    }
    return all;
}

/* Whether it lies in a larger one, or equals an earlier one. */
static bool is_covered(const struct service_range *all, const struct service_range *range)
{
    for (bool earlier = true; all; all = all->next) {
        earlier &= all != range;
        if (all->cidr.bits < range->cidr.bits + earlier &&
            net_prefix_contains(&all->cidr, &range->cidr.addr))
            return true;
    }
    return false;
}

uint64_t service_ranges_size(const struct service_range *all, uint64_t enough)
{
    uint64_t total = 0;
    for (const struct service_range *r = all; r && total < enough; r = r->next) {
        const uint64_t size = size_of(&r->cidr), unusable = r->cidr.addr.family == 4 ? 2 : 1;
        if (size > unusable && !is_covered(all, r))
            total += size - unusable;
    }
    return total;
}

struct choice {
    struct write *w;
    bool (*is_free)(struct write *w, const struct net_addr *addr);
    struct net_addr addr;
};

/* Among the offsets first <= n < end. Every node serves the addresses of the API and of DNS, even
 * while their Services are deleted. */
static bool choose_between(struct choice *c, const struct net_prefix *cidr, uint64_t first,
                           uint64_t end)
{
    const struct net_addr api = cluster_net_api(&c->w->api->cluster);
    const struct net_addr dns = cluster_net_dns(&c->w->api->cluster);
    const uint64_t count = first < end ? end - first : 0;
    const uint64_t start = count ? prng_below(&c->w->api->prng, count) : 0;
    for (uint64_t i = 0; i < count; i++) {
        c->addr = address_at(cidr, first + (start + i) % count);
        if (!net_addr_same_ip(&c->addr, &api) && !net_addr_same_ip(&c->addr, &dns) &&
            c->is_free(c->w, &c->addr))
            return true;
    }
    return false;
}

static bool choose_in(struct choice *c, const struct net_prefix *cidr)
{
    const uint64_t size = size_of(cidr), end = cidr->addr.family == 4 ? size - 1 : size;
    const uint64_t part = size / 16;
    const uint64_t named = size <= STATIC_MIN  ? 0
                           : part < STATIC_MIN ? STATIC_MIN
                           : part > STATIC_MAX ? STATIC_MAX
                                               : part;
    return choose_between(c, cidr, named + 1, end) || choose_between(c, cidr, 1, named + 1);
}

/* Finding a CIDR full takes a lookup for each of its addresses, so the one that had room last time
 * comes first. */
bool service_ranges_choose(struct write *w, const struct service_range *all,
                           bool (*is_free)(struct write *w, const struct net_addr *addr),
                           struct net_addr *ret_addr)
{
    struct net_prefix *last = &w->api->last_service_cidr[all->cidr.addr.family == 6];
    struct choice c = {.w = w, .is_free = is_free};
    const struct service_range *start = all;
    while (start && !same_cidr(&start->cidr, last))
        start = start->next;
    start = start ? start : all;
    const struct service_range *range = start;
    while (!choose_in(&c, &range->cidr)) {
        range = range->next ? range->next : all;
        if (range == start)
            return false;
    }
    *last = range->cidr;
    *ret_addr = c.addr;
    return true;
}

/* Divides each IP family of an AddressPool among namespaces, by the rule of lib/base/share.h.
 * Addresses are never taken back, so a second namespace could take all that the first one must
 * leave. The last ones of a pool are therefore only for namespaces that have none. */
#include "controlplane/controllers/services/load_balancer_int.h"
#include "lib/base/share.h"

enum { SMALL_POOL = 16 /* one namespace may have all */, RESERVE_MIN = 2, RESERVE_DIVISOR = 32 };

struct search {
    const char *namespace;
    bool found;
};

struct usage {
    uint64_t size, held, requested, free; /* `requested` counts as free too */
};

static bool find_namespace(void *ctx, struct object *o)
{
    struct search *s = ctx;
    s->found = cstr_eq(o->namespace, s->namespace);
    return !s->found;
}

static bool is_indexed(const struct balancers *u, const char *namespace, const char *index_value)
{
    struct search s = {.namespace = namespace};
    cache_index_each(u->services, LB_INDEX, index_value, find_namespace, &s);
    return s.found;
}

static void count_address(struct balancer_job *j, const char *namespace,
                          const struct net_addr *addr, struct usage *usage)
{
    char text[NET_ADDR_TEXT], token[LB_TOKEN_BYTES];
    const struct str address = str_of(net_addr_format(addr, false, text));
    const char *promised_to = map_get(&j->u->promised, address);
    usage->size += promised_to || !pool_addresses_excluded(addr);
    if (promised_to) {
        usage->held += str_is(str_make(promised_to, strcspn(promised_to, "/")), namespace);
    } else if (cache_index_count(j->u->services, LB_INDEX, text)) {
        usage->held += is_indexed(j->u, namespace, text);
    } else if (!pool_addresses_excluded(addr) && !node_addresses_owner(j, text) &&
               !cache_index_count(j->u->services, LB_INDEX,
                                  balancer_token(LB_HOLDS, address, token))) {
        usage->free++;
        usage->requested +=
            is_indexed(j->u, namespace, balancer_token(LB_REQUESTS, address, token));
    }
}

static bool next_range(const struct json **at, uint8_t family, struct address_range *ret_range)
{
    bool found = false;
    for (; *at && !found; *at = (*at)->next)
        found =
            address_range_parse(json_str(*at), ret_range) == 0 && ret_range->first.family == family;
    return found;
}

/* Stops once so many are neither taken nor requested that no namespace can be over its share. */
static struct usage usage_of(struct balancer_job *j, const char *namespace,
                             const struct json *ranges, uint8_t family)
{
    const uint64_t services = cache_count(j->u->services);
    struct usage usage = {0};
    struct address_range r;
    for (const struct json *e = json_first(ranges); next_range(&e, family, &r);)
        do
            count_address(j, namespace, &r.first, &usage);
        while (usage.free - usage.requested <= services + RESERVE_MIN && address_range_shift(&r));
    return usage;
}

static bool has_more_than(const struct json *ranges, uint8_t family, uint64_t count)
{
    uint64_t size = 0;
    struct address_range r;
    for (const struct json *e = json_first(ranges); size <= count && next_range(&e, family, &r);) {
        uint64_t distance = 0;
        for (size_t i = 0; i < (family == 6 ? 16 : 4) && distance <= count; i++)
            distance = distance * 256 + r.last.ip[i] - r.first.ip[i];
        size += distance + 1;
    }
    return size > count;
}

/* The rule applies to the moment before the address is taken, so that a small pool can be filled.
 */
static bool may_take_one(uint64_t size, uint64_t held, uint64_t free)
{
    const uint64_t part = size / RESERVE_DIVISOR, reserve = part > RESERVE_MIN ? part : RESERVE_MIN;
    if (held && size > SMALL_POOL && free <= reserve)
        return false;
    return share_allows(held + free, held, held, 0);
}

bool pool_shares_allow(struct balancer_job *j, const struct json *ranges, uint8_t family)
{
    if (has_more_than(ranges, family, 2 * cache_index_count(j->u->services, LB_INDEX, LB_ALL)))
        return true;
    const struct usage u = usage_of(j, j->object->namespace, ranges, family);
    return !u.free || may_take_one(u.size, u.held, u.free);
}

bool pool_shares_cover_requests(struct balancer_job *j, const char *namespace,
                                const struct json *ranges, uint8_t family)
{
    const struct usage u = usage_of(j, namespace, ranges, family);
    return !u.requested || may_take_one(u.size, u.held + u.requested - 1, u.free - u.requested + 1);
}

bool pool_shares_reserved_for(struct balancer_job *j, const struct json *ranges, uint8_t family)
{
    const struct usage u = usage_of(j, j->object->namespace, ranges, family);
    return !u.held && u.size > SMALL_POOL;
}

/* Divides each IP family of an AddressPool among namespaces, by the rule of base/share.h. */
#include "base/share.h"
#include "ctl/services/load_balancer_int.h"

struct search {
    const char *namespace;
    bool found;
};

static bool find_namespace(void *ctx, struct object *o)
{
    struct search *s = ctx;
    s->found = cstr_eq(o->namespace, s->namespace);
    return !s->found;
}

static bool is_held(const struct balancer_job *j, const char *address)
{
    struct search s = {.namespace = j->object->namespace};
    const char *promised_to = map_get(&j->u->promised, str_of(address));
    if (promised_to)
        return str_is(str_make(promised_to, strcspn(promised_to, "/")), s.namespace);
    cache_index_each(j->u->services, LB_INDEX, address, find_namespace, &s);
    return s.found;
}

static bool has_more_than(const struct address_range *r, uint64_t count)
{
    uint64_t distance = 0;
    for (size_t i = 0; i < (r->first.family == 6 ? 16 : 4) && distance <= count; i++)
        distance = distance * 256 + r->last.ip[i] - r->first.ip[i];
    return distance > count;
}

bool pool_shares_allow(struct balancer_job *j, const struct json *ranges, uint8_t family)
{
    const uint64_t services = cache_index_count(j->u->services, LB_INDEX, LB_ALL);
    uint64_t held = 0, free = 0;
    char text[NET_ADDR_TEXT];
    struct address_range r;
    for (const struct json *e = json_first(ranges); e; e = e->next) {
        if (address_range_parse(json_str(e), &r) < 0 || r.first.family != family)
            continue;
        if (has_more_than(&r, services + services / 8)) /* only a nearly full pool is read */
            return true;
        do {
            net_addr_format(&r.first, false, text);
            if (cache_index_count(j->u->services, LB_INDEX, text) ||
                map_has(&j->u->promised, str_of(text)))
                held += is_held(j, text);
            else
                free += !pool_addresses_excluded(&r.first) && !node_addresses_owner(j, text);
        } while (address_range_shift(&r));
    }
    /* For the moment before it takes one, so that a namespace can have all of a tiny pool. */
    return !free || share_allows(held + free, held, held, 0);
}

/* The rules for `bgp:`. See config_check.h. */
#include "lib/port/net_prefix.h"
#include "machine/config/config_check.h"

bool config_community_ok(struct str text)
{
    struct str as;
    uint64_t high, low;
    return str_split(&text, ':', &as) && text.p && str_to_u64(as, &high) == 0 &&
           str_to_u64(text, &low) == 0 && high <= UINT16_MAX && low <= UINT16_MAX;
}

bool config_announced_range_ok(struct str text)
{
    struct net_prefix p;
    if (net_prefix_parse(text, &p) < 0)
        return false;
    const struct net_addr base = net_prefix_base(&p);
    return net_addr_same_ip(&base, &p.addr);
}

const char *config_check_routers(struct config_value *v)
{
    struct net_addr a;
    for (const struct json *j = json_first(v->json); j; j = j->next)
        if (net_addr_parse(json_path_str(j, "address"), false, &a) < 0 ||
            (a.family == 6 && net_addr_is_local(&a))) {
            v->json = json_get(j, "address");
            return "the peer's IP address, not an IPv6 link-local one";
        }
    return config_repeats(v, "address") ? "each peer only once" : NULL;
}

const char *config_check_bgp(struct config_value *v)
{
    for (const struct json *j = json_first(json_get(v->json, "peers")); j; j = j->next)
        if (json_path_bool(j, "passive", false) && !json_path_i64(v->json, "port", 1)) {
            v->json = json_get(v->json, "port");
            return "a port other than 0, since a peer is passive";
        }
    return NULL;
}

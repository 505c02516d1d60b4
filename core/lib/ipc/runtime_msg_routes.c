/* Encoding of inter-node routes. Each tunnel endpoint is its key followed by its CIDRs and
 * addresses; the first is this node's, and each other one follows its route. See runtime_msg.h. */
#include "lib/ipc/runtime_msg.h"

enum { GONE = 1, UNLESS_MET = 2, STANDBY = 4, TUNNELED4 = 8, TUNNELED6 = 16 };
enum { PARTIAL = 1, REFILTER = 2, ENCRYPT = 4, TELL_KEY = 8, TURN_KEY = 16, LEARNED = 32 };
enum { ROUTE_BYTES = 2 + TUNNEL_KEY_BYTES };

static void put_end(struct buf *out, const struct tunnel_end *e)
{
    runtime_put(out, RT_AUTH, tunnel_key_str(&e->key));
    for (int i = 0; i < 2; i++) {
        runtime_put_prefix(out, RT_PODS, &e->pods[i]);
        if (e->address[i].family)
            runtime_put_addr(out, RT_VIA, &e->address[i]);
    }
}

void runtime_put_routes(struct buf *out, const struct runtime_routes *r)
{
    field_put_u64(out, RT_FLAGS,
                  r->partial * PARTIAL | r->refilter * REFILTER | r->encrypt * ENCRYPT |
                      r->tell_key * TELL_KEY | r->turn_key * TURN_KEY | r->learned * LEARNED);
    field_put_u64(out, RT_KIND, r->open);
    field_put_u64(out, RT_TYPE, r->guarded);
    field_put_u64(out, RT_PORT, r->udp_port);
    runtime_put_prefix(out, RT_CLUSTER, &r->cluster[0]);
    runtime_put_prefix(out, RT_CLUSTER, &r->cluster[1]);
    put_end(out, &r->self);
    for (size_t i = 0; i < r->count; i++) {
        uint8_t bytes[ROUTE_BYTES] = {(uint8_t)r->at[i].kind,
                                      r->at[i].gone * GONE | r->at[i].unless_met * UNLESS_MET};
        bytes[1] |= r->at[i].standby * STANDBY | r->at[i].tunneled[0] * TUNNELED4 |
                    r->at[i].tunneled[1] * TUNNELED6;
        memcpy(bytes + 2, r->at[i].former_key.bytes, TUNNEL_KEY_BYTES);
        runtime_put(out, RT_ROUTE, str_make(bytes, sizeof bytes));
        put_end(out, &r->at[i].peer);
    }
}

static int get_range(struct str b, struct net_prefix by_family[2])
{
    struct net_prefix p;
    int rc = runtime_get_prefix(b, &p);
    if (rc == 0)
        by_family[p.addr.family == 6] = p;
    return rc;
}

static int get_part(uint8_t tag, struct str b, struct tunnel_end *e)
{
    struct net_addr a;
    int rc = 0;
    if (tag == RT_PODS)
        rc = get_range(b, e->pods);
    else if (tag == RT_VIA && (rc = runtime_get_addr(b, &a)) == 0)
        e->address[a.family == 6] = a;
    else if (tag == RT_AUTH && (rc = b.n == TUNNEL_KEY_BYTES ? 0 : -E_SYNTAX) == 0)
        memcpy(e->key.bytes, b.p, b.n);
    return rc;
}

static int get_route(struct str b, struct runtime_route *r)
{
    if (b.n != ROUTE_BYTES || (uint8_t)b.p[0] >= TUNNEL_KINDS)
        return -E_SYNTAX;
    r->kind = (uint8_t)b.p[0];
    r->gone = b.p[1] & GONE;
    r->unless_met = b.p[1] & UNLESS_MET;
    r->standby = b.p[1] & STANDBY;
    r->tunneled[0] = b.p[1] & TUNNELED4;
    r->tunneled[1] = b.p[1] & TUNNELED6;
    memcpy(r->former_key.bytes, b.p + 2, TUNNEL_KEY_BYTES);
    return 0;
}

int runtime_get_routes(struct arena *a, const struct imsg_in *m, struct runtime_routes *ret_routes)
{
    const uint64_t flags = runtime_get_u64(m, RT_FLAGS, 0);
    struct runtime_routes r = {.partial = flags & PARTIAL,
                               .refilter = flags & REFILTER,
                               .encrypt = flags & ENCRYPT,
                               .tell_key = flags & TELL_KEY,
                               .turn_key = flags & TURN_KEY,
                               .learned = flags & LEARNED,
                               .open = (unsigned)runtime_get_u64(m, RT_KIND, 0),
                               .guarded = (unsigned)runtime_get_u64(m, RT_TYPE, 0),
                               .udp_port = (uint16_t)runtime_get_u64(m, RT_PORT, 0)};
    size_t count = 0;
    uint8_t tag;
    struct str b;
    for (struct imsg_cursor at = {0}; imsg_next(m, &at, &tag, &b);)
        count += tag == RT_ROUTE;
    struct runtime_route *routes = arena_zalloc(a, (count + 1) * sizeof *routes);
    int rc = routes ? 0 : -E_NOMEM;
    for (struct imsg_cursor at = {0}; rc == 0 && imsg_next(m, &at, &tag, &b);)
        rc = tag == RT_ROUTE     ? get_route(b, &routes[r.count++])
             : tag == RT_CLUSTER ? get_range(b, r.cluster)
                                 : get_part(tag, b, r.count ? &routes[r.count - 1].peer : &r.self);
    r.at = routes;
    if (rc == 0)
        *ret_routes = r;
    return rc;
}

/* See update.h. */
#include "node/bgp/update.h"

#include "lib/net/octets.h"

enum { ORIGIN = 1, AS_PATH, NEXT_HOP, MED, LOCAL_PREF, ORIGINATOR_ID = 9 };
enum { MP_REACH = 14, MP_UNREACH, AS4_PATH = 17, KNOWN_TYPES };
enum { EXTENDED_LENGTH = 0x10, UNICAST = 1, USUAL_PREFERENCE = 100, INCOMPLETE = 2 };
enum { AS_SET = 1, AS_SEQUENCE, AS_CONFED_SET = 4 };

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

bool bgp_prefixes_next(struct bgp_prefixes *p, struct net_prefix *ret_prefix)
{
    if (!p->family || !p->list.n)
        return false;
    struct net_prefix one = {{.family = p->family == BGP_IPV6 ? 6 : 4}, (uint8_t)p->list.p[0]};
    const size_t size = (one.bits + 7) / 8;
    if (size > (p->family == BGP_IPV6 ? 16 : 4) || size >= p->list.n)
        return false;
    memcpy(one.addr.ip, p->list.p + 1, size);
    p->list = after(p->list, 1 + size);
    *ret_prefix = (struct net_prefix){net_prefix_base(&one), one.bits};
    return true;
}

static bool is_complete(struct bgp_prefixes p)
{
    for (struct net_prefix one; bgp_prefixes_next(&p, &one);)
        continue;
    return !p.family || !p.list.n;
}

/* The first of each type; p is NULL for those that are absent. */
static bool split_attributes(struct str rest, struct str values[KNOWN_TYPES])
{
    while (rest.n) {
        const size_t head = rest.p[0] & EXTENDED_LENGTH ? 4 : 3;
        if (rest.n < head)
            return false;
        const uint8_t type = (uint8_t)rest.p[1];
        const size_t size = head == 4 ? octets_get16(rest.p + 2) : (uint8_t)rest.p[2];
        if (rest.n < head + size || ((type == MP_REACH || type == MP_UNREACH) && values[type].p))
            return false;
        if (type < KNOWN_TYPES && !values[type].p)
            values[type] = str_make(rest.p + head, size);
        rest = after(rest, head + size);
    }
    return true;
}

static bool read_path(struct str rest, size_t width, uint32_t own_as, struct bgp_rank *rank,
                      bool *loop)
{
    while (rest.n) {
        const size_t type = (uint8_t)rest.p[0], count = rest.n < 2 ? 0 : (uint8_t)rest.p[1];
        if (!count || type < AS_SET || type > AS_CONFED_SET || rest.n < 2 + count * width)
            return false;
        for (const char *p = rest.p + 2; p < rest.p + 2 + count * width; p += width) {
            const uint32_t as = width == 4 ? octets_get32(p) : octets_get16(p);
            *loop |= as == own_as;
            if (!rank->neighbor_as)
                rank->neighbor_as = as;
        }
        rank->path_length += type == AS_SEQUENCE ? (uint32_t)count : type == AS_SET;
        rest = after(rest, 2 + count * width);
    }
    return true;
}

static bool read_number(struct str value, uint32_t *number)
{
    if (value.n == 4)
        *number = octets_get32(value.p);
    return !value.p || value.n == 4;
}

static bool read_rank(const struct str values[KNOWN_TYPES], const struct bgp_receiver *r,
                      struct bgp_rank *rank, bool *loop)
{
    uint32_t originator = 0;
    *rank = (struct bgp_rank){.preference = USUAL_PREFERENCE, .internal = r->internal};
    if (values[ORIGIN].n != 1 || (rank->origin = (uint8_t)values[ORIGIN].p[0]) > INCOMPLETE ||
        !values[AS_PATH].p || !read_number(values[MED], &rank->med) ||
        !read_path(values[AS_PATH], r->four_byte_as ? 4 : 2, r->as, rank, loop))
        return false;
    if (!r->four_byte_as) /* a malformed one is ignored (RFC 6793, 6) */
        read_path(values[AS4_PATH], 4, r->as, &(struct bgp_rank){0}, loop);
    const bool valid = !r->internal || (read_number(values[LOCAL_PREF], &rank->preference) &&
                                        read_number(values[ORIGINATOR_ID], &originator));
    *loop |= originator == r->identifier;
    return valid;
}

static unsigned family_of(struct str value)
{
    return value.p[2] == UNICAST && octets_get16(value.p) <= BGP_IPV6 ? octets_get16(value.p) : 0;
}

/* Of IPv6 the global address, which a link-local one may follow. */
static struct net_addr read_next_hop(unsigned family, struct str value)
{
    struct net_addr a = {0};
    if (family == BGP_IPV6 ? value.n == 16 || value.n == 32 : value.n == 4) {
        a.family = family == BGP_IPV6 ? 6 : 4;
        memcpy(a.ip, value.p, family == BGP_IPV6 ? 16 : 4);
    }
    return a;
}

static bool read_multiprotocol(struct str unreach, struct str reach, struct bgp_update *u)
{
    const size_t hop = reach.n > 3 ? (uint8_t)reach.p[3] : 0;
    if ((unreach.p && unreach.n < 3) || (reach.p && reach.n < 5 + hop))
        return false;
    if (unreach.p)
        u->parts[1] = (struct bgp_prefixes){family_of(unreach), after(unreach, 3), {0}};
    if (reach.p)
        u->parts[3] =
            (struct bgp_prefixes){family_of(reach), after(reach, 5 + hop),
                                  read_next_hop(family_of(reach), str_make(reach.p + 4, hop))};
    return true;
}

unsigned bgp_update_read(const struct bgp_message *m, const struct bgp_receiver *r,
                         struct bgp_update *u)
{
    struct str values[KNOWN_TYPES] = {{0}};
    bool loop = false;
    *u = (struct bgp_update){0};
    if (!split_attributes(m->attributes, values) ||
        !read_multiprotocol(values[MP_UNREACH], values[MP_REACH], u))
        return BGP_BAD_ATTRIBUTES;
    u->parts[0] = (struct bgp_prefixes){BGP_IPV4, m->withdrawn, {0}};
    u->parts[2] =
        (struct bgp_prefixes){BGP_IPV4, m->reachable, read_next_hop(BGP_IPV4, values[NEXT_HOP])};
    for (int i = 0; i < 4; i++)
        if (!is_complete(u->parts[i]))
            return BGP_BAD_NETWORK;
    if (!m->withdrawn.n && !m->reachable.n && !values[MP_REACH].p && !u->parts[1].list.n)
        u->end_of_rib = m->attributes.n ? u->parts[1].family : BGP_IPV4;
    const bool valid = read_rank(values, r, &u->rank, &loop);
    for (struct bgp_prefixes *p = u->parts + 2; p < u->parts + 4; p++) {
        u->malformed |= p->family && p->list.n && (!valid || !p->next_hop.family);
        if (!valid || loop)
            p->next_hop.family = 0;
    }
    return 0;
}

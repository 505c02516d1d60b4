/* See message.h. */
#include "node/bgp/message.h"

#include "lib/net/octets.h"

#define MARKER "\377\377\377\377\377\377\377\377\377\377\377\377\377\377\377\377"

enum { LENGTH_AT = 16, TYPE_AT = 18, HEADER = 19, OPEN_FIXED = 10 };
enum { VERSION = 4, AS_TRANS = 23456, UNICAST = 1, AS_SEQUENCE = 2, USUAL_PREFERENCE = 100 };
enum { CAPABILITIES = 2, LONG_PARAMETERS = 255 /* RFC 9072 */ };
enum { MULTIPROTOCOL = 1, REFRESH = 2, GRACEFUL = 64, FOUR_BYTE_AS = 65 };
enum { RESTARTED = 0x8000, FORWARDING_KEPT = 0x80 };
enum attribute { /* flags and type */
                 ORIGIN = 0x4001,
                 AS_PATH = 0x4002,
                 NEXT_HOP = 0x4003,
                 LOCAL_PREF = 0x4005,
                 COMMUNITIES = 0xc008,
                 MP_REACH = 0x800e,
                 MP_UNREACH = 0x800f,
                 AS4_PATH = 0xc011,
};

/* ---- reading ---- */

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

/* Takes `lead` bytes, a length of `width` bytes, and the value. */
static bool take(struct str *rest, size_t lead, size_t width, struct str *ret_value)
{
    if (rest->n < lead + width)
        return false;
    const size_t n = width == 2 ? octets_get16(rest->p + lead) : (uint8_t)rest->p[lead];
    if (rest->n < lead + width + n)
        return false;
    *ret_value = str_make(rest->p + lead + width, n);
    *rest = after(*rest, lead + width + n);
    return true;
}

static unsigned family_at(const char *p)
{
    return p[3] == UNICAST && octets_get16(p) <= BGP_IPV6 ? octets_get16(p) : 0;
}

/* RFC 4724, 3 */
static void read_restart(struct str value, struct bgp_open *o)
{
    enum { TIME_MASK = 0xfff };
    o->restart_s = value.n < 2 ? 0 : octets_get16(value.p) & TIME_MASK;
    for (size_t at = 2; at + 4 <= value.n; at += 4) {
        const unsigned family = octets_get16(value.p + at);
        if (family > BGP_IPV6 || value.p[at + 2] != UNICAST)
            continue;
        o->restarts |= family;
        o->preserved |= value.p[at + 3] & FORWARDING_KEPT ? family : 0;
    }
}

static bool read_capabilities(struct str rest, struct bgp_open *o, bool *multiprotocol)
{
    for (struct str value; rest.n;) {
        const uint8_t code = (uint8_t)rest.p[0];
        if (!take(&rest, 1, 1, &value) ||
            ((code == MULTIPROTOCOL || code == FOUR_BYTE_AS) && value.n != 4))
            return false;
        if (code == MULTIPROTOCOL)
            o->families |= family_at(value.p);
        if (code == FOUR_BYTE_AS)
            o->as = octets_get32(value.p);
        if (code == GRACEFUL)
            read_restart(value, o);
        *multiprotocol |= code == MULTIPROTOCOL;
        o->four_byte_as |= code == FOUR_BYTE_AS;
        o->graceful |= code == GRACEFUL;
    }
    return true;
}

/* 0, or what is wrong. */
static unsigned read_open(struct str body, struct bgp_open *o)
{
    const bool wide = body.n > OPEN_FIXED && (uint8_t)body.p[OPEN_FIXED] == LONG_PARAMETERS;
    bool multiprotocol = false;
    struct str parameters, value;
    o->as = octets_get16(body.p + 1);
    o->hold_s = octets_get16(body.p + 3);
    o->identifier = octets_get32(body.p + 5);
    if (!take(&body, wide ? OPEN_FIXED + 1 : OPEN_FIXED - 1, 1 + wide, &parameters) || body.n)
        return BGP_BAD_OPEN;
    while (parameters.n) {
        if (parameters.p[0] != CAPABILITIES)
            return BGP_BAD_PARAMETER;
        if (!take(&parameters, 1, 1 + wide, &value) || !read_capabilities(value, o, &multiprotocol))
            return BGP_BAD_OPEN;
    }
    if (!multiprotocol)
        o->families = BGP_IPV4;
    return o->hold_s == 1 || o->hold_s == 2 ? BGP_BAD_HOLD_TIME
           : o->identifier                  ? 0
                                            : BGP_BAD_IDENTIFIER;
}

static int object(struct bgp_message *m, unsigned error, struct str data)
{
    m->notification = (struct bgp_notification){error, data};
    return -E_SYNTAX;
}

int bgp_read(struct str stream, struct bgp_message *m)
{
    static const size_t least[] = {
        [BGP_OPEN] = OPEN_FIXED, [BGP_UPDATE] = 4, [BGP_NOTIFICATION] = 2, [BGP_ROUTE_REFRESH] = 4};
    unsigned error = 0;
    if (stream.n < HEADER)
        return 0;
    const size_t size = octets_get16(stream.p + LENGTH_AT);
    *m = (struct bgp_message){.type = (uint8_t)stream.p[TYPE_AT]};
    if (!str_starts(stream, STR(MARKER)))
        return object(m, BGP_NOT_SYNCHRONIZED, STR(""));
    if (m->type < BGP_OPEN || m->type > BGP_ROUTE_REFRESH)
        return object(m, BGP_BAD_TYPE, str_make(stream.p + TYPE_AT, 1));
    if (size < HEADER + least[m->type] ||
        size > (m->type == BGP_KEEPALIVE ? HEADER : BGP_MESSAGE_MOST))
        return object(m, BGP_BAD_LENGTH, str_make(stream.p + LENGTH_AT, 2));
    if (stream.n < size)
        return 0;
    struct str body = str_make(stream.p + HEADER, size - HEADER);
    if (m->type == BGP_OPEN && body.p[0] != VERSION)
        return object(m, BGP_BAD_VERSION, STR("\0\4"));
    if (m->type == BGP_OPEN)
        error = read_open(body, &m->open);
    else if (m->type == BGP_UPDATE &&
             !(take(&body, 0, 2, &m->withdrawn) && take(&body, 0, 2, &m->attributes)))
        error = BGP_BAD_ATTRIBUTES;
    else if (m->type == BGP_UPDATE)
        m->reachable = body;
    else if (m->type == BGP_NOTIFICATION)
        m->notification = (struct bgp_notification){octets_get16(body.p), after(body, 2)};
    else if (m->type == BGP_ROUTE_REFRESH)
        m->refresh = family_at(body.p);
    return error ? object(m, error, STR("")) : (int)size;
}

const char *bgp_error_text(unsigned error)
{
    static const char *const by_code[] = {"unknown error",
                                          "malformed message",
                                          "unacceptable OPEN",
                                          "malformed UPDATE",
                                          "hold time expired",
                                          "unexpected message",
                                          "cease"};
    switch (error) {
    case BGP_BAD_AS:
        return "wrong AS number: compare bgp.as and bgp.peers[].as with the peer's configuration";
    case BGP_TOO_MANY_PREFIXES:
        return "too many prefixes";
    case BGP_BAD_IDENTIFIER:
        return "unacceptable router id";
    case BGP_BAD_HOLD_TIME:
        return "unacceptable hold time: see bgp.hold_time_seconds";
    default:
        return by_code[error >> 8 <= BGP_CEASE >> 8 ? error >> 8 : 0];
    }
}

/* ---- writing ---- */

static void put8(struct buf *out, size_t v)
{
    buf_putc(out, (char)v);
}

static size_t begin(struct buf *out, enum bgp_type type)
{
    const size_t start = buf_len(out);
    buf_puts(out, MARKER);
    octets_put16(out, 0);
    put8(out, type);
    return start;
}

/* Two bytes at `at` say how much has been written since `from`. */
static void set_length(struct buf *out, size_t at, size_t from)
{
    if (!out->failed)
        octets_set16(out->data + out->head + at, (unsigned)(buf_len(out) - from));
}

static void put_capability(struct buf *out, unsigned code, size_t size)
{
    put8(out, code);
    put8(out, size);
}

static void put_short_as(struct buf *out, uint32_t as)
{
    octets_put16(out, as > UINT16_MAX ? AS_TRANS : as);
}

void bgp_write_open(struct buf *out, const struct bgp_open *o)
{
    struct buf all CLEANUP_BUF;
    buf_init(&all, UINT8_MAX);
    for (unsigned family = BGP_IPV4; family <= BGP_IPV6; family++)
        if (o->families & family) {
            put_capability(&all, MULTIPROTOCOL, 4);
            octets_put32(&all, family << 16 | UNICAST);
        }
    put_capability(&all, REFRESH, 0);
    put_capability(&all, FOUR_BYTE_AS, 4);
    octets_put32(&all, o->as);
    if (o->graceful) {
        put_capability(&all, GRACEFUL, 2 + 4 * (size_t)__builtin_popcount(o->families));
        octets_put16(&all, (o->restarted ? RESTARTED : 0) | o->restart_s);
        for (unsigned family = BGP_IPV4; family <= BGP_IPV6; family++)
            if (o->families & family)
                octets_put32(&all, family << 16 | UNICAST << 8 |
                                       (o->preserved & family ? FORWARDING_KEPT : 0));
    }
    const size_t start = begin(out, BGP_OPEN);
    put8(out, VERSION);
    put_short_as(out, o->as);
    octets_put16(out, o->hold_s);
    octets_put32(out, o->identifier);
    put8(out, buf_len(&all) + 2);
    put_capability(out, CAPABILITIES, buf_len(&all));
    buf_append_str(out, buf_str(&all));
    out->failed |= all.failed;
    set_length(out, start + LENGTH_AT, start);
}

void bgp_write_keepalive(struct buf *out)
{
    const size_t start = begin(out, BGP_KEEPALIVE);
    set_length(out, start + LENGTH_AT, start);
}

void bgp_write_notification(struct buf *out, const struct bgp_notification *n)
{
    const size_t start = begin(out, BGP_NOTIFICATION);
    octets_put16(out, n->error);
    buf_append_str(out, n->data);
    set_length(out, start + LENGTH_AT, start);
}

static void put_attribute(struct buf *out, enum attribute which, size_t size)
{
    octets_put16(out, which);
    put8(out, size);
}

static size_t prefix_size(const struct net_prefix *p)
{
    return p ? 1 + (p->bits + 7) / 8 : 0;
}

static void put_prefix(struct buf *out, const struct net_prefix *p)
{
    if (!p)
        return;
    const struct net_addr base = net_prefix_base(p);
    put8(out, p->bits);
    buf_append(out, base.ip, prefix_size(p) - 1);
}

static void put_as_path(struct buf *out, enum attribute which, uint32_t as, bool four_bytes)
{
    put_attribute(out, which, four_bytes ? 6 : 4);
    put8(out, AS_SEQUENCE);
    put8(out, 1);
    (four_bytes ? octets_put32 : put_short_as)(out, as);
}

void bgp_write_route(struct buf *out, const struct net_prefix *to, const struct net_addr *next_hop,
                     const struct bgp_path *path)
{
    const size_t start = begin(out, BGP_UPDATE);
    const bool six = to->addr.family == 6;
    octets_put32(out, 0); /* nothing withdrawn; the attributes' length */
    if (six) {            /* comes first (RFC 7606, 5.1) */
        put_attribute(out, MP_REACH, 4 + 16 + 1 + prefix_size(to));
        octets_put32(out, BGP_IPV6 << 16 | UNICAST << 8 | 16);
        buf_append(out, next_hop->ip, 16);
        put8(out, 0);
        put_prefix(out, to);
    }
    put_attribute(out, ORIGIN, 1);
    put8(out, 0); /* IGP */
    if (path->internal)
        put_attribute(out, AS_PATH, 0);
    else
        put_as_path(out, AS_PATH, path->as, path->four_byte_as);
    if (!six) {
        put_attribute(out, NEXT_HOP, 4);
        buf_append(out, next_hop->ip, 4);
    }
    if (path->internal) {
        put_attribute(out, LOCAL_PREF, 4);
        octets_put32(out, USUAL_PREFERENCE);
    }
    if (path->community_count)
        put_attribute(out, COMMUNITIES, 4 * path->community_count);
    for (size_t i = 0; i < path->community_count; i++)
        octets_put32(out, path->communities[i]);
    if (!path->internal && !path->four_byte_as && path->as > UINT16_MAX)
        put_as_path(out, AS4_PATH, path->as, true);
    set_length(out, start + HEADER + 2, start + HEADER + 4);
    put_prefix(out, six ? NULL : to);
    set_length(out, start + LENGTH_AT, start);
}

void bgp_write_withdrawal(struct buf *out, enum bgp_family family, const struct net_prefix *to)
{
    const size_t start = begin(out, BGP_UPDATE);
    if (family == BGP_IPV4) {
        octets_put16(out, (unsigned)prefix_size(to));
        put_prefix(out, to);
        octets_put16(out, 0);
    } else {
        octets_put32(out, 0);
        put_attribute(out, MP_UNREACH, 3 + prefix_size(to));
        octets_put16(out, BGP_IPV6);
        put8(out, UNICAST);
        put_prefix(out, to);
        set_length(out, start + HEADER + 2, start + HEADER + 4);
    }
    set_length(out, start + LENGTH_AT, start);
}

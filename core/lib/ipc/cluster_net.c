/* See cluster_net.h. */
#include "lib/ipc/cluster_net.h"

#include <limits.h>
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/codec/names.h"
#include "lib/port/file.h"

enum { API_HOST = 1, DNS_HOST = 10, NODES_MAX_BITS = 16, LABEL_MAX = 63 };
enum { PREFIX_BYTES = 18, PACKED_VERSION = 1, PACKED_HEAD_BYTES = 1 + 4 * PREFIX_BYTES + 6 };
enum { VALUE_BYTES = CLUSTER_DOMAIN_MAX + 1, ARENA_BYTES = 64 * 1024 };

_Static_assert(PACKED_HEAD_BYTES + CLUSTER_DOMAIN_MAX <= CLUSTER_NET_PACKED_BYTES, "it fits");

const struct cluster_net cluster_net_default = {
    .pods = {{.family = 4, .ip = {10, 244}}, 16},
    .services = {{.family = 4, .ip = {10, 96}}, 12},
    .services6 = {{.family = 6, .ip = {0xfd, 0, 0, 0x10, 0, 0x96}}, 108},
    .node_bits = 24,
    .node_bits6 = 64,
    .node_port_first = 30000,
    .node_port_last = 32767,
    .domain = "cluster.local",
};

static const struct key {
    const char *name;
    enum { CIDR, MASK, PORTS, DOMAIN } type;
    size_t offset; /* of a CIDR or mask */
    uint8_t family;
    unsigned min_bits, max_bits;
    const char *expected;
} keys[] = {
    {"pod_cidr", CIDR, offsetof(struct cluster_net, pods), 4, 8, 28,
     "a unicast IPv4 CIDR from /8 to /28 without host bits, like 172.20.0.0/16 (IPv6 goes into "
     "pod_cidr_ipv6)"},
    {"pod_cidr_ipv6", CIDR, offsetof(struct cluster_net, pods6), 6, 32, 123,
     "a global or unique local IPv6 CIDR from /32 to /123 without host bits, like fd00:20::/56"},
    {"service_cidr", CIDR, offsetof(struct cluster_net, services), 4, 8, 28,
     "a unicast IPv4 CIDR from /8 to /28 without host bits, like 172.21.0.0/16 (IPv6 goes into "
     "service_cidr_ipv6)"},
    {"service_cidr_ipv6", CIDR, offsetof(struct cluster_net, services6), 6, 32, 124,
     "a global or unique local IPv6 CIDR from /32 to /124 without host bits, like fd00:21::/108"},
    {"node_cidr_mask_size", MASK, offsetof(struct cluster_net, node_bits), 4, CLUSTER_NODE_BITS_MIN,
     CLUSTER_NODE_BITS_MAX, "a prefix length from 16 to 29"},
    {"node_cidr_mask_size_ipv6", MASK, offsetof(struct cluster_net, node_bits6), 6,
     CLUSTER_NODE_BITS6_MIN, CLUSTER_NODE_BITS6_MAX, "a prefix length from 48 to 124"},
    {"node_port_range", PORTS, .expected = "FIRST-LAST within 1-65535, like 30000-32767"},
    {"domain", DOMAIN,
     .expected = "a domain of at most 180 characters, without a final dot, like k8s.example"},
};
#define KEYS_END (keys + sizeof keys / sizeof keys[0])

static const void *member(const struct cluster_net *c, const struct key *k)
{
    return (const char *)c + k->offset;
}

/* ---- what follows from the values ---- */

static struct net_addr service_host(const struct cluster_net *c, uint8_t host, uint16_t port)
{
    struct net_addr a = c->services.addr;
    a.ip[3] |= host;
    a.port = port;
    return a;
}

struct net_addr cluster_net_api(const struct cluster_net *c)
{
    return service_host(c, API_HOST, 0);
}

struct net_addr cluster_net_dns(const struct cluster_net *c)
{
    return service_host(c, DNS_HOST, 53);
}

const char *cluster_net_api_name(const struct cluster_net *c, char ret_name[CLUSTER_API_NAME_BYTES])
{
    STR_MUST_FORMAT(ret_name, CLUSTER_API_NAME_BYTES, CLUSTER_API_NAME ".%s", c->domain);
    return ret_name;
}

struct net_prefix cluster_net_pods6(const struct cluster_net *c, const struct json *settings)
{
    struct net_prefix later;
    if (c->pods6.addr.family ||
        net_prefix_parse(json_path_str(settings, "pods.cluster_cidr_ipv6"), &later) < 0)
        return c->pods6;
    return later;
}

bool cluster_net_mask_fits(const struct net_prefix *pods, unsigned node_bits)
{
    return node_bits > pods->bits && node_bits - pods->bits <= NODES_MAX_BITS;
}

unsigned cluster_net_node_bits(const struct cluster_net *c, const struct json *settings)
{
    const unsigned later = (unsigned)json_path_i64(settings, "pods.node_cidr_mask_size", 0);
    return cluster_net_mask_fits(&c->pods, later) ? later : c->node_bits;
}

/* ---- checking ---- */

static bool wrong(struct cluster_fault *fault, const char *key, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
static bool wrong(struct cluster_fault *fault, const char *key, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fault->key = key;
    str_shorten_vformat(fault->expected, sizeof fault->expected, fmt, ap);
    va_end(ap);
    return false;
}

/* 240.0.0.0/4 is allowed: large clusters use it. */
static bool is_unicast(const struct net_prefix *p)
{
    static const struct net_prefix link_local = {{.family = 4, .ip = {169, 254}}, 16};
    const uint8_t first = p->addr.ip[0];
    if (p->addr.family == 6)
        return (first & 0xe0) == 0x20 || (first & 0xfe) == 0xfc;
    return first != 0 && first != 127 && (first & 0xf0) != 224 && first != 255 &&
           !net_prefix_overlaps(p, &link_local);
}

static bool cidr_ok(const struct key *k, const struct net_prefix *p)
{
    if (p->addr.family != k->family || p->bits < k->min_bits || p->bits > k->max_bits)
        return false;
    const struct net_addr base = net_prefix_base(p);
    return net_addr_same_ip(&base, &p->addr) && is_unicast(p);
}

static bool domain_ok(struct str domain)
{
    struct str rest = domain, label;
    while (str_split(&rest, '.', &label))
        if (label.n > LABEL_MAX)
            return false;
    return !names_dns1123_subdomain(domain);
}

static bool value_ok(const struct cluster_net *c, const struct key *k)
{
    switch (k->type) {
    case CIDR:
        return cidr_ok(k, member(c, k)) || (member(c, k) == &c->pods6 && !c->pods6.addr.family);
    case MASK:
        return *(const unsigned *)member(c, k) >= k->min_bits &&
               *(const unsigned *)member(c, k) <= k->max_bits;
    case PORTS:
        return c->node_port_first && c->node_port_first <= c->node_port_last;
    case DOMAIN:
        break;
    }
    return domain_ok(str_of(c->domain));
}

static bool check_family(const struct net_prefix *pods, const struct net_prefix *services,
                         unsigned node_bits, struct cluster_fault *fault)
{
    const char *suffix = pods->addr.family == 6 ? "_ipv6" : "";
    char text[NET_PREFIX_TEXT], other[NET_PREFIX_TEXT];
    net_prefix_format(pods, text);
    if (net_prefix_overlaps(pods, services))
        return wrong(fault, *suffix ? "service_cidr_ipv6" : "service_cidr",
                     "CIDRs that do not overlap, but pod_cidr%s is %s and service_cidr%s is %s",
                     suffix, text, suffix, net_prefix_format(services, other));
    if (!cluster_net_mask_fits(pods, node_bits))
        return wrong(fault, *suffix ? "node_cidr_mask_size_ipv6" : "node_cidr_mask_size",
                     "a node_cidr_mask_size%s that is 1 to 16 bits longer than the prefix of "
                     "pod_cidr%s, but they are %u and %s",
                     suffix, suffix, node_bits, text);
    return true;
}

bool cluster_net_check(const struct cluster_net *c, struct cluster_fault *fault)
{
    for (const struct key *k = keys; k < KEYS_END; k++)
        if (!value_ok(c, k))
            return wrong(fault, k->name, "%s", k->expected);
    if (!check_family(&c->pods, &c->services, c->node_bits, fault))
        return false;
    if (c->pods6.addr.family)
        return check_family(&c->pods6, &c->services6, c->node_bits6, fault);
    return c->node_bits6 == cluster_net_default.node_bits6 ||
           wrong(fault, "node_cidr_mask_size_ipv6", "this key only together with pod_cidr_ipv6");
}

/* ---- JSON ---- */

static bool read_port(struct str text, uint16_t *ret_port)
{
    uint64_t port;
    if (str_to_u64(text, &port) < 0 || port > UINT16_MAX)
        return false;
    *ret_port = (uint16_t)port;
    return true;
}

static bool read_value(struct cluster_net *c, const struct key *k, const struct json *v)
{
    void *to = (char *)c + k->offset;
    struct str text = json_str(v), first;
    switch (k->type) {
    case CIDR:
        return net_prefix_parse(text, to) == 0;
    case MASK:
        *(unsigned *)to = json_is(v, JSON_INT) && v->i64 > 0 && v->i64 < 128 ? (unsigned)v->i64 : 0;
        return true;
    case PORTS:
        return str_split(&text, '-', &first) && text.p && read_port(first, &c->node_port_first) &&
               read_port(text, &c->node_port_last);
    case DOMAIN:
        break;
    }
    return str_copy(c->domain, sizeof c->domain, text) && strlen(c->domain) == text.n;
}

bool cluster_net_read(const struct json *section, struct cluster_net *ret_cluster,
                      struct cluster_fault *fault)
{
    struct cluster_net c = cluster_net_default;
    for (const struct key *k = keys; k < KEYS_END; k++) {
        const struct json *v = json_get(section, k->name);
        if (!json_absent(v) && !(read_value(&c, k, v) && value_ok(&c, k)))
            return wrong(fault, k->name, "%s", k->expected);
    }
    *ret_cluster = c;
    return true;
}

int cluster_net_parse(struct str text, struct cluster_net *ret_cluster, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct cluster_fault fault;
    struct cluster_net c;
    struct json *root;
    arena_init(&a, ARENA_BYTES);
    int rc = json_parse(&a, text, NULL, &root, err);
    if (rc < 0)
        return rc;
    if (json_absent(json_get(root, "pod_cidr")))
        return err_set(err, E_INVALID, "pod_cidr is missing");
    if (!cluster_net_read(root, &c, &fault) || !cluster_net_check(&c, &fault))
        return err_set(err, E_INVALID, "%s: expected %s", fault.key, fault.expected);
    *ret_cluster = c;
    return 0;
}

/* In canonical form; "" for a CIDR that is not set. */
static const char *value_text(const struct cluster_net *c, const struct key *k,
                              char text[VALUE_BYTES])
{
    const struct net_prefix *cidr = member(c, k);
    if (k->type == CIDR)
        return cidr->addr.family ? net_prefix_format(cidr, text) : "";
    if (k->type == DOMAIN)
        return c->domain;
    if (k->type == MASK)
        snprintf(text, VALUE_BYTES, "%u", *(const unsigned *)member(c, k));
    else
        snprintf(text, VALUE_BYTES, "%u-%u", c->node_port_first, c->node_port_last);
    return text;
}

void cluster_net_write(const struct cluster_net *c, struct buf *out)
{
    char text[VALUE_BYTES];
    for (const struct key *k = keys; k < KEYS_END; k++) {
        const char *value = value_text(c, k, text);
        if (value[0])
            json_format(out, k->type == MASK ? "%s\"%s\":%s" : "%s\"%s\":\"%s\"",
                        k == keys ? "{" : ",", k->name, value);
    }
    buf_puts(out, "}\n");
}

int cluster_net_compare(const struct json *section, const struct cluster_net *c, struct err *err)
{
    char configured_text[VALUE_BYTES], actual_text[VALUE_BYTES];
    struct cluster_net configured;
    struct cluster_fault fault;
    if (!cluster_net_read(section, &configured, &fault))
        return err_set(err, E_CONFLICT, "cluster.%s: expected %s", fault.key, fault.expected);
    for (const struct key *k = keys; k < KEYS_END; k++) {
        const char *here = value_text(&configured, k, configured_text);
        const char *there = value_text(c, k, actual_text);
        if (json_absent(json_get(section, k->name)) || cstr_eq(here, there))
            continue;
        return err_set(err, E_CONFLICT,
                       "cluster.%s is %s in keelson.yaml, but the cluster was created with %s: %s",
                       k->name, here, there[0] ? there : "none",
                       there[0] ? "remove or correct the key"
                                : "use pods.cluster_cidr_ipv6 in its place");
    }
    return 0;
}

/* ---- packed ---- */

struct str cluster_net_pack(const struct cluster_net *c, char buffer[CLUSTER_NET_PACKED_BYTES])
{
    uint8_t *p = (uint8_t *)buffer;
    const size_t domain_bytes = strlen(c->domain);
    memset(p, 0, PACKED_HEAD_BYTES);
    *p++ = PACKED_VERSION;
    for (const struct key *k = keys; k->type == CIDR; k++, p += PREFIX_BYTES) {
        const struct net_prefix *cidr = member(c, k);
        if (!cidr->addr.family)
            continue;
        p[0] = cidr->addr.family;
        p[1] = (uint8_t)cidr->bits;
        memcpy(p + 2, cidr->addr.ip, cidr->addr.family == 6 ? 16 : 4);
    }
    *p++ = (uint8_t)c->node_bits;
    *p++ = (uint8_t)c->node_bits6;
    *p++ = (uint8_t)c->node_port_first;
    *p++ = (uint8_t)(c->node_port_first >> 8);
    *p++ = (uint8_t)c->node_port_last;
    *p++ = (uint8_t)(c->node_port_last >> 8);
    memcpy(p, c->domain, domain_bytes);
    return str_make(buffer, PACKED_HEAD_BYTES + domain_bytes);
}

bool cluster_net_unpack(struct str packed, struct cluster_net *ret_cluster)
{
    const uint8_t *p = (const uint8_t *)packed.p;
    struct cluster_net c = {0};
    struct cluster_fault fault;
    if (packed.n < PACKED_HEAD_BYTES || *p++ != PACKED_VERSION)
        return false;
    for (const struct key *k = keys; k->type == CIDR; k++, p += PREFIX_BYTES) {
        struct net_prefix cidr = {{.family = p[0]}, p[1]};
        memcpy(cidr.addr.ip, p + 2, p[0] == 6 ? 16 : 4);
        if (p[0])
            memcpy((char *)&c + k->offset, &cidr, sizeof cidr);
    }
    c.node_bits = p[0];
    c.node_bits6 = p[1];
    c.node_port_first = (uint16_t)(p[2] | p[3] << 8);
    c.node_port_last = (uint16_t)(p[4] | p[5] << 8);
    if (!str_copy(c.domain, sizeof c.domain, str_make(p + 6, packed.n - PACKED_HEAD_BYTES)) ||
        !cluster_net_check(&c, &fault))
        return false;
    *ret_cluster = c;
    return true;
}

bool cluster_net_equal(const struct cluster_net *a, const struct cluster_net *b)
{
    char one[CLUSTER_NET_PACKED_BYTES], other[CLUSTER_NET_PACKED_BYTES];
    return str_eq(cluster_net_pack(a, one), cluster_net_pack(b, other));
}

int cluster_net_load(const char *data_dir, struct cluster_net *ret_cluster, struct err *err)
{
    char path[PATH_MAX], packed[CLUSTER_NET_PACKED_BYTES + 2];
    size_t n;
    if (!str_format(path, sizeof path, "%s/" CLUSTER_NET_FILE, data_dir))
        return err_set(err, E_TOO_LARGE, "the path of the data directory is too long");
    int rc = file_read(FILE_HERE, path, packed, sizeof packed, &n, err);
    if (rc == 0 && !cluster_net_unpack(str_make(packed, n), ret_cluster))
        return err_set(err, E_CORRUPT, "%s is damaged", path);
    return rc;
}

struct cluster_net cluster_net_stored(const char *data_dir)
{
    struct cluster_net c;
    return cluster_net_load(data_dir, &c, NULL) == 0 ? c : cluster_net_default;
}

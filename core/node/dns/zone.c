/*
 * Names below the cluster's domain:
 *   SERVICE.NS.svc                  A, AAAA: cluster address, or the endpoints of a headless one;
 *                                   CNAME and what it leads to for ExternalName; SRV: every port
 *   _PORT._PROTO.SERVICE.NS.svc     SRV, and the addresses
 *   HOST.SERVICE.NS.svc             A, AAAA: one endpoint
 *   A-B-C-D.NS.pod                  A: the address in the name
 *   dns-version                     TXT
 * and PTR for service addresses and ready endpoints. Which names are there without a record
 * of a type, and which are not there at all, is as CoreDNS has it: C libraries search on after the one
 * and end with the other. See zone.h.
 */
#include "node/dns/zone.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "kube/machine_api/dns_endpoints.h"
#include "node/dns/reverse_name.h"

enum { TTL_S = 5, VERSION_TTL_S = 28800, MAX_LABELS = 8, MAX_CHAIN = 8 };
enum { SRV_MAX = 4096 }; /* more than a message holds */
enum { TYPE_IXFR = 251, TYPE_AXFR = 252 };

#define LABEL_SERVICE "kubernetes.io/service-name"

struct records {
    struct arena *arena;
    struct dns_record *at;
    size_t count, size;
};

/* One question being answered. */
struct lookup {
    const struct zone *zone;
    struct arena *arena;
    const struct dns_query *query;
    const char *owner; /* of the records; NULL: the question's name */
    const char *next;  /* what an external name leads to */
    struct records *answers, *extra;
    struct str labels[MAX_LABELS]; /* those before the domain */
    size_t label_count;
    bool exists; /* the name is there, perhaps without this type */
    const struct json *service;
    const char *service_name, *ns;
    struct str port, protocol, host; /* filters; n == 0: any */
    bool srv;
    size_t srv_count; /* of a headless Service, by addresses and ports, with duplicates */
    bool full;        /* it has more than SRV_MAX distinct records, so the response is truncated */
    bool protocol_only; /* _PROTO.SERVICE: no records, but it exists if a name below it does (RFC 8020) */
};

/* ---- indexes ---- */

static void index_slice_service(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    char key[DNS_NAME_TEXT * 2];
    struct json *labels = json_path(tree, "metadata.labels");
    const char *service = json_cstr(json_get(labels, LABEL_SERVICE));
    const char *namespace = json_path_cstr(tree, "metadata.namespace");
    if (service[0] && str_format(key, sizeof key, "%s/%s", namespace, service)) /* else no query names it */
        emit(arg, key);
}

static void emit_ip(struct str ip, void (*emit)(void *, const char *), void *arg)
{
    struct net_addr addr;
    char key[REVERSE_KEY_BYTES];
    if (net_addr_parse(ip, false, &addr) < 0)
        return;
    const struct net_prefix whole = reverse_of_address(&addr);
    emit(arg, reverse_key(&whole, key));
}

/* The first of them, or NULL. */
static const struct json *ready_addresses(const struct json *endpoint)
{
    return json_path_bool(endpoint, "conditions.ready", true) ? json_first(json_get(endpoint, "addresses")) : NULL;
}

/* Only the addresses that have a PTR record. Nodes keep the names that the LAN has for them. */
static void index_slice_ip(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (!json_str(json_get(json_path(tree, "metadata.labels"), LABEL_SERVICE)).n || dns_slice_is_of_nodes(tree))
        return;
    for (struct json *e = json_first(json_get(tree, "endpoints")); e; e = e->next)
        for (const struct json *ip = ready_addresses(e); ip; ip = ip->next)
            emit_ip(json_str(ip), emit, arg);
}

static void index_service_ip(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    for (struct json *ip = json_first(json_path(tree, "spec.clusterIPs")); ip; ip = ip->next)
        emit_ip(json_str(ip), emit, arg);
}

int zone_init(struct zone *z)
{
    int rc = cache_index_add(z->slices, "service", index_slice_service);
    if (rc == 0)
        rc = cache_index_add_ordered(z->slices, "ip", index_slice_ip);
    return rc < 0 ? rc : cache_index_add_ordered(z->services, "ip", index_service_ip);
}

bool zone_synced(const struct zone *z)
{
    return cache_synced(z->services) && cache_synced(z->slices) && cache_synced(z->namespaces);
}

/* ---- records ---- */

/* NULL: the arena has failed, and with it the query. */
static struct dns_record *add(struct records *r, enum dns_type type)
{
    if (r->count == r->size) {
        const size_t size = r->size ? 2 * r->size : 8;
        struct dns_record *at = arena_alloc(r->arena, size * sizeof *at);
        if (!at)
            return NULL;
        if (r->count)
            memcpy(at, r->at, r->count * sizeof *at);
        r->at = at;
        r->size = size;
    }
    struct dns_record *n = &r->at[r->count++];
    *n = (struct dns_record){.type = type, .ttl_s = TTL_S};
    return n;
}

static int compare_records(const void *left, const void *right)
{
    const struct dns_record *a = left, *b = right;
    int order = strcmp(a->owner ? a->owner : "", b->owner ? b->owner : "");
    if (!order)
        order = (int)a->type - (int)b->type;
    if (!order)
        order = memcmp(a->addr.ip, b->addr.ip, sizeof a->addr.ip);
    if (!order)
        order = strcmp(a->target ? a->target : "", b->target ? b->target : "");
    return order ? order : a->port - b->port;
}

/* Among the records from `first` on (RFC 2181, 5). An endpoint can be in several slices, and one with
 * a host name has the same SRV record in both families. */
static void remove_duplicates(struct records *r, size_t first)
{
    size_t kept = first;
    if (r->count < first + 2)
        return;
    qsort(r->at + first, r->count - first, sizeof *r->at, compare_records);
    for (size_t i = first; i < r->count; i++)
        if (kept == first || compare_records(&r->at[kept - 1], &r->at[i]))
            r->at[kept++] = r->at[i];
    r->count = kept;
}

static bool wants(const struct lookup *l, enum dns_type type)
{
    return l->query->type == type || l->query->type == DNS_ANY;
}

static void add_addr(struct lookup *l, struct records *to, const char *owner, struct str ip)
{
    struct net_addr addr;
    if (net_addr_parse(ip, false, &addr) < 0)
        return;
    enum dns_type type = addr.family == 4 ? DNS_A : DNS_AAAA;
    if (to == l->answers && !wants(l, type))
        return;
    struct dns_record *r = add(to, type);
    if (r) {
        r->owner = owner;
        r->addr = addr;
    }
}

static void add_srv(struct lookup *l, const char *target, int64_t port)
{
    struct dns_record *r = add(l->answers, DNS_SRV);
    if (r) {
        r->target = target;
        r->weight = 100;
        r->port = (uint16_t)port;
    }
}

static bool port_matches(const struct lookup *l, const struct json *port)
{
    if (l->protocol_only && !json_path_str(port, "name").n)
        return false;
    return (l->port.n == 0 || str_eq_nocase(json_path_str(port, "name"), l->port)) &&
           (l->protocol.n == 0 || str_eq_nocase(json_path_str(port, "protocol"), l->protocol));
}

/* ---- services ---- */

static void cluster_service(struct lookup *l)
{
    const struct json *spec = json_get(l->service, "spec");
    char *self = arena_printf(l->arena, "%s.%s.svc.%s", l->service_name, l->ns, l->zone->domain);
    bool found = false;

    if (!self)
        return;
    for (struct json *p = json_first(json_get(spec, "ports")); p; p = p->next) {
        if (!port_matches(l, p))
            continue;
        for (struct json *ip = json_first(json_get(spec, "clusterIPs")); ip && !found; ip = ip->next)
            add_addr(l, l->answers, l->owner, json_str(ip));
        l->exists = found = true;
        for (uint32_t i = 0; wants(l, DNS_SRV) && i < json_count(json_get(spec, "clusterIPs")); i++)
            add_srv(l, self, json_path_i64(p, "port", 0));
    }
    if (wants(l, DNS_SRV) && l->answers->count)
        for (struct json *ip = json_first(json_get(spec, "clusterIPs")); ip; ip = ip->next)
            add_addr(l, l->extra, self, json_str(ip));
}

/* The name of an endpoint within its service: its hostname, or its address with dashes. */
static const char *endpoint_host(struct arena *a, const struct json *endpoint, const char *ip)
{
    const char *host = json_path_cstr(endpoint, "hostname");
    if (host[0])
        return host;
    char *dashed = arena_printf(a, "%s%s", ip, str_ends(str_of(ip), STR(":")) ? "0" : ""); /* no label ends in a dash */
    for (char *c = dashed; c && *c; c++)
        if (*c == '.' || *c == ':')
            *c = '-';
    return dashed ? dashed : "";
}

struct slice_ports { /* those that match the query */
    bool any;
    size_t count;            /* that have SRV records */
    struct records distinct; /* one for each of their numbers */
    struct map hosts;        /* whose SRV records were added */
};

static void read_ports(struct lookup *l, const struct json *list, struct slice_ports *ports)
{
    ports->any =
        !json_count(list) && !l->srv; /* a service without ports has addresses all the same */
    for (const struct json *p = json_first(list); p; p = p->next) {
        if (!port_matches(l, p))
            continue;
        ports->any = true;
        struct dns_record *r = wants(l, DNS_SRV) && !json_absent(json_get(p, "port"))
                                   ? add(&ports->distinct, DNS_SRV)
                                   : NULL;
        if (r)
            r->port = (uint16_t)json_path_i64(p, "port", 0);
    }
    ports->count = ports->distinct.count;
    remove_duplicates(&ports->distinct, 0);
}

static void endpoint(struct lookup *l, struct slice_ports *ports, const struct json *e,
                     const struct json *ip)
{
    const char *host = endpoint_host(l->arena, e, json_cstr(ip));
    if (l->full || (l->host.n && !str_eq_nocase(l->host, str_of(host))))
        return;
    l->exists = true;
    add_addr(l, l->answers, l->owner, json_str(ip));
    char *name = ports->count ? arena_printf(l->arena, "%s.%s.%s.svc.%s", host, l->service_name,
                                             l->ns, l->zone->domain)
                              : NULL;
    if (!name)
        return;
    l->srv_count += ports->count;
    add_addr(l, l->extra, name, json_str(ip));
    if (map_has(&ports->hosts, str_of(host)))
        return;
    l->arena->failed |= map_set(&ports->hosts, str_of(host), NULL, NULL) < 0;
    for (size_t i = 0; i < ports->distinct.count; i++)
        add_srv(l, name, ports->distinct.at[i].port);
    if (l->answers->count > 2 * SRV_MAX) {
        remove_duplicates(l->answers, 0);
        l->full = l->answers->count > SRV_MAX;
    }
}

static bool take_slice(void *ctx, struct object *o)
{
    struct lookup *l = ctx;
    struct json *slice = object_json(o, l->arena);
    struct slice_ports ports = {.distinct.arena = l->arena};
    read_ports(l, json_get(slice, "ports"), &ports);
    for (struct json *e = json_first(json_get(slice, "endpoints")); e && ports.any; e = e->next)
        for (const struct json *ip = ready_addresses(e); ip; ip = ip->next)
            endpoint(l, &ports, e, ip);
    map_done(&ports.hosts, NULL);
    return slice && !l->full;
}

/* Of the types that a resolver looks up at the end of the chain; to all others such a name has nothing. */
static void external_name(struct lookup *l, struct str name)
{
    struct net_addr addr;
    if (str_ends(name, STR(".")))
        name.n--;
    if (!name.n || net_addr_parse(name, false, &addr) == 0)
        return;
    l->exists = true;
    uint16_t type = l->query->type;
    bool follow = type == DNS_A || type == DNS_AAAA;
    struct dns_record *r = follow || wants(l, DNS_CNAME) ? add(l->answers, DNS_CNAME) : NULL;
    char *target = r ? arena_strndup(l->arena, name.p, name.n) : NULL;
    for (char *c = target; c && *c; c++)
        *c = *c >= 'A' && *c <= 'Z' ? (char)(*c + 32) : *c;
    if (!target)
        return;
    r->owner = l->owner;
    r->target = target;
    l->next = follow ? target : NULL;
}

/* Each its share of 100. */
static void weigh(struct lookup *l)
{
    size_t count = l->srv_count ? l->srv_count : l->answers->count;
    for (size_t i = 0; i < l->answers->count; i++)
        l->answers->at[i].weight = count < 100 ? (uint16_t)(100 / count) : 1;
}

static void service(struct lookup *l)
{
    char *ns = arena_strndup(l->arena, l->ns, strlen(l->ns));
    struct object *o = ns ? cache_get(l->zone->services, ns, l->service_name) : NULL;
    l->service = object_json(o, l->arena);
    if (!l->service)
        return;
    const struct json *spec = json_get(l->service, "spec");
    char *key = arena_printf(l->arena, "%s/%s", l->ns, l->service_name);
    const size_t first = l->answers->count;
    const bool external = cstr_eq(json_path_cstr(spec, "type"), "ExternalName");
    if (external && (l->host.n || l->srv))
        return; /* through the search list, names below it would hide the namespace of the same name */
    if (external)
        external_name(l, json_path_str(spec, "externalName"));
    else if (!l->host.n && !cstr_eq(json_path_cstr(spec, "clusterIP"), "None"))
        cluster_service(l);
    else if (key) /* without endpoints there is no such name */
        cache_index_each(l->zone->slices, "service", key, take_slice, l);
    if (l->protocol_only) {
        l->answers->count = first;
        l->extra->count = 0;
        l->next = NULL;
    }
    if (l->query->type == DNS_SRV)
        weigh(l); /* by addresses, so before duplicates are removed */
    remove_duplicates(l->answers, first);
    remove_duplicates(l->extra, 0);
}

static bool namespace_exists(struct lookup *l, struct str ns)
{
    char *name = arena_strndup(l->arena, ns.p, ns.n);
    return name && cache_get(l->zone->namespaces, "", name);
}

static struct str without_underscore(struct str label)
{
    return str_starts(label, STR("_")) ? str_make(label.p + 1, label.n - 1) : label;
}

/* labels: [... host or _port._proto,] SERVICE, NS, "svc" */
static void below_svc(struct lookup *l)
{
    size_t n = l->label_count;
    if (n == 1) {
        l->exists = true;
        return;
    }
    if (n == 2) {
        l->exists = namespace_exists(l, l->labels[0]);
        return;
    }
    struct str name = l->labels[n - 3], ns = l->labels[n - 2];
    l->service_name = arena_strndup(l->arena, name.p, name.n);
    l->ns = arena_strndup(l->arena, ns.p, ns.n);
    if (!l->service_name || !l->ns || n > 5)
        return;
    if (n == 4 && l->labels[0].n > 1 && l->labels[0].p[0] == '_') {
        l->protocol = without_underscore(l->labels[0]);
        l->srv = l->protocol_only = true;
    } else if (n == 4) {
        l->host = l->labels[0];
    } else if (n == 5) {
        l->port = without_underscore(l->labels[0]);
        l->protocol = without_underscore(l->labels[1]);
        l->srv = true;
    }
    service(l);
}

/* labels: A-B-C-D, NS, "pod": the address is in the name; the namespace must be there. */
static void below_pod(struct lookup *l)
{
    char text[64];
    struct net_addr addr;
    if (l->label_count == 1) {
        l->exists = true;
        return;
    }
    if (l->label_count == 2) {
        l->exists = namespace_exists(l, l->labels[0]);
        return;
    }
    if (l->label_count != 3 || !namespace_exists(l, l->labels[1]) ||
        !str_copy(text, sizeof text, l->labels[0]))
        return;
    for (char *c = text; *c; c++)
        *c = *c == '-' ? '.' : *c;
    if (net_addr_parse(str_of(text), false, &addr) < 0) {
        for (char *c = text; *c; c++)
            *c = *c == '.' ? ':' : *c;
        if (net_addr_parse(str_of(text), false, &addr) < 0)
            return;
    }
    l->exists = true;
    add_addr(l, l->answers, l->owner, str_of(text));
}

/* ---- reverse ---- */

static bool lies_in(const struct net_prefix *p, const struct net_prefix *cidr)
{
    return cidr->addr.family && p->bits >= cidr->bits && net_prefix_contains(cidr, &p->addr);
}

struct cidr_search {
    const struct net_prefix *prefix;
    bool found;
};

static bool look_at_cidr(void *ctx, struct object *o)
{
    struct cidr_search *s = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct net_prefix cidr;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (const struct json *j = json_first(json_path(object_read(o, &a), "spec.cidrs")); j; j = j->next)
        s->found |= net_prefix_parse(json_str(j), &cidr) == 0 && lies_in(s->prefix, &cidr);
    return !s->found;
}

static bool is_in_cluster(const struct zone *z, const struct net_prefix *p)
{
    struct cidr_search s = {.prefix = p};
    for (size_t i = 0; i < ZONE_CIDRS; i++)
        s.found |= lies_in(p, &z->cidrs[i]);
    if (!s.found && z->service_cidrs)
        cache_each(z->service_cidrs, look_at_cidr, &s);
    return s.found;
}

/* The key of the last address of the CIDR that has the address of this key. False: none has it. */
static bool end_of_cidr(const struct zone *z, const char *key, char ret_end[REVERSE_KEY_BYTES])
{
    for (const struct net_prefix *cidr = z->cidrs; cidr < z->cidrs + ZONE_CIDRS; cidr++) {
        const struct net_addr base = net_prefix_base(cidr);
        struct net_prefix at = reverse_of_address(&base);
        if (!cidr->addr.family || strcmp(key, reverse_key(&at, ret_end)) < 0)
            continue;
        for (unsigned bit = cidr->bits; bit < at.bits; bit++)
            at.addr.ip[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
        if (strcmp(key, reverse_key(&at, ret_end)) <= 0)
            return true;
    }
    return false;
}

bool zone_exceeds_cidrs(const struct zone *z)
{
    char end[REVERSE_KEY_BYTES], after[REVERSE_KEY_BYTES + 1] = "";
    for (const char *key; (key = cache_index_from(z->services, "ip", after));) {
        if (!end_of_cidr(z, key, end))
            return true;
        STR_MUST_FORMAT(after, sizeof after, "%s ", end);
    }
    return false;
}

struct reverse {
    struct lookup *lookup;
    struct net_addr addr;
};

static void add_ptr(struct lookup *l, const char *target)
{
    struct dns_record *r = target && wants(l, DNS_PTR) ? add(l->answers, DNS_PTR) : NULL;
    if (r)
        r->target = target;
}

static bool reverse_service(void *ctx, struct object *o)
{
    struct lookup *l = ((struct reverse *)ctx)->lookup;
    add_ptr(l, arena_printf(l->arena, "%s.%s.svc.%s", o->name, o->namespace, l->zone->domain));
    return false;
}

static bool reverse_slice(void *ctx, struct object *o)
{
    struct reverse *r = ctx;
    struct lookup *l = r->lookup;
    struct net_addr addr;
    struct json *slice = object_json(o, l->arena);
    const char *svc = json_cstr(json_get(json_path(slice, "metadata.labels"), LABEL_SERVICE));
    for (struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next)
        for (const struct json *ip = ready_addresses(e); ip; ip = ip->next)
            if (net_addr_parse(json_str(ip), false, &addr) == 0 && net_addr_same_ip(&addr, &r->addr))
                add_ptr(l, arena_printf(l->arena, "%s.%s.%s.svc.%s", endpoint_host(l->arena, e, json_cstr(ip)), svc,
                                        o->namespace, l->zone->domain));
    return !l->arena->failed;
}

static bool has_key_below(const struct cache *c, const char *key)
{
    return str_starts(str_of(cache_index_from(c, "ip", key)), str_of(key));
}

/* Whether the name exists. l, unless NULL, gets its records. */
static bool reverse(const struct zone *z, struct lookup *l, const char *name)
{
    char key[REVERSE_KEY_BYTES];
    struct net_prefix p;
    if (!reverse_name_parse(name, &p))
        return false;
    const bool of_service = has_key_below(z->services, reverse_key(&p, key));
    if (!of_service && !has_key_below(z->slices, key))
        return false;
    if (!reverse_is_address(&p)) /* an empty non-terminal (RFC 8020) */
        return is_in_cluster(z, &p);
    struct reverse r = {.lookup = l, .addr = p.addr};
    if (l)
        cache_index_each(of_service ? z->services : z->slices, "ip", key, of_service ? reverse_service : reverse_slice, &r);
    return true;
}

/* ---- the answer ---- */

/* Labels before the domain; false: the name is elsewhere. */
static bool split(const struct zone *z, struct lookup *l, const char *name)
{
    struct str s = str_of(name), domain = str_of(z->domain);
    if (!str_ends(s, domain))
        return false;
    s.n -= domain.n;
    if (s.n == 0)
        return true;
    if (s.p[s.n - 1] != '.')
        return false;
    s.n--;
    while (s.p && l->label_count < MAX_LABELS && str_split(&s, '.', &l->labels[l->label_count]))
        l->label_count++;
    return true;
}

bool zone_owns(const struct zone *z, const struct dns_query *q)
{
    struct lookup l = {0};
    return split(z, &l, q->name) || reverse(z, NULL, q->name);
}

/* The zone itself, and its name server. */
static void apex(struct lookup *l, bool server)
{
    char ip[NET_ADDR_TEXT];
    char *name = arena_printf(l->arena, "ns.dns.%s", l->zone->domain);
    l->exists = true;
    net_addr_format(&l->zone->self, false, ip);
    if (server) {
        add_addr(l, l->answers, l->owner, str_of(ip));
        return;
    }
    struct dns_record *r = wants(l, DNS_NS) ? add(l->answers, DNS_NS) : NULL;
    if (r && name) {
        r->target = name;
        add_addr(l, l->extra, name, str_of(ip));
    }
}

static void resolve(struct lookup *l)
{
    struct str top = l->label_count ? l->labels[l->label_count - 1] : STR("");
    if (l->label_count == 0)
        apex(l, false);
    else if (str_is(top, "svc"))
        below_svc(l);
    else if (str_is(top, "pod"))
        below_pod(l);
    else if (l->label_count == 2 && str_is(top, "dns") && str_is(l->labels[0], "ns"))
        apex(l, true);
    else if (l->label_count == 1 && str_is(top, "dns"))
        l->exists = true;
    else if (l->label_count == 1 && str_is(top, "dns-version")) {
        struct dns_record *r = wants(l, DNS_TXT) ? add(l->answers, DNS_TXT) : NULL;
        l->exists = true;
        if (r) {
            r->text = "1.1.0";
            r->ttl_s = VERSION_TTL_S;
        }
    }
}

/* From external name to external name, as long as they lead within the cluster. A chain that ends in
 * nothing has no records at all. The name outside, or NULL. */
static const char *follow(struct lookup *l)
{
    const char *name = l->query->name;
    for (int i = 0; i < MAX_CHAIN; i++) {
        struct lookup step = {.zone = l->zone, .arena = l->arena, .query = l->query, .answers = l->answers,
                              .extra = l->extra, .owner = i ? name : NULL};
        size_t before = l->answers->count;
        if (!split(l->zone, &step, name))
            return name;
        resolve(&step);
        l->exists |= step.exists;
        if (!step.next) {
            if (i && l->answers->count == before)
                break;
            return NULL;
        }
        name = step.next;
    }
    l->answers->count = 0;
    return NULL;
}

int zone_answer(const struct zone *z, struct arena *a, const struct dns_query *q,
                struct dns_answer *ret_answer, const char **ret_elsewhere)
{
    struct records answers = {.arena = a}, extra = {.arena = a};
    struct lookup l = {.zone = z, .arena = a, .query = q, .answers = &answers, .extra = &extra};
    struct dns_record *soa = arena_zalloc(a, sizeof *soa);
    const char *elsewhere = NULL;

    if (!soa)
        return -E_NOMEM;
    if (q->type == TYPE_AXFR || q->type == TYPE_IXFR) {
        *ret_answer = (struct dns_answer){.rcode = DNS_REFUSED, .recursion_available = true};
        *ret_elsewhere = NULL;
        return 0;
    }
    bool ours = split(z, &l, q->name);
    if (ours)
        elsewhere = follow(&l);
    else
        l.exists = reverse(z, &l, q->name);
    *soa = (struct dns_record){.owner = z->domain, .type = DNS_SOA, .ttl_s = TTL_S,
                               .target = arena_printf(a, "ns.dns.%s", z->domain),
                               .mail = arena_printf(a, "hostmaster.%s", z->domain),
                               .serial = 1, .minimum_s = TTL_S};
    if (!ours) {
        remove_duplicates(&answers, 0);
        soa->owner = str_ends(str_of(q->name), STR(".ip6.arpa")) ? "ip6.arpa" : "in-addr.arpa";
    }
    struct dns_record *own = ours && !l.label_count && wants(&l, DNS_SOA) ? add(&answers, DNS_SOA) : NULL;
    if (own)
        *own = *soa;
    if (a->failed)
        return -E_NOMEM;
    *ret_answer = (struct dns_answer){
        .rcode = l.exists ? DNS_NOERROR : DNS_NXDOMAIN,
        .authoritative = true,
        .recursion_available = true,
        .records = l.answers->at,
        .record_count = l.answers->count,
        .authority = l.answers->count ? NULL : soa,
        .additional = l.extra->at,
        .additional_count = l.extra->count,
    };
    *ret_elsewhere = elsewhere;
    return 0;
}

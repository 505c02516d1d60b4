/*
 * Keeps the EndpointSlices of the built-in Service kube-dns (kube/machine_api/dns_endpoints.h). A
 * Node's name selects one of 16 slices, and a key is the name of a slice.
 */
#include "kube/machine_api/dns_endpoints.h"

#include <stdlib.h>

#include "controlplane/controllers/services/slices.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/port/dns_socket.h"

#define NAMESPACE "kube-system"
#define SERVICE   "kube-dns"
#define INDEX     "dns-slice"
#define REACHABLE "reachable" /* in INDEX, beside the names of slices */

enum { SLICES = 16, SLICE_ENDPOINTS_MAX = 1000, NAME_BYTES = 32 };

struct dns_endpoints {
    struct ctl_unit unit;
    struct cache *nodes, *services, *slices;
    bool had_reachable; /* at the last change of a Node */
};

struct endpoint {
    const char *node;
    struct net_addr addr; /* family 0: the node is no endpoint */
    bool ready, behind_nat;
};

static const char *slice_name(uint64_t number, char name[NAME_BYTES])
{
    STR_MUST_FORMAT(name, NAME_BYTES, SERVICE "-nodes-%x", (unsigned)(number % SLICES));
    return name;
}

static struct endpoint endpoint_of(const struct json *node)
{
    const struct json *annotations = json_path(node, "metadata.annotations");
    const struct str served = json_str(json_get(annotations, DNS_SERVED_ANNOTATION));
    struct endpoint e = {.ready = served.n && condition_is_true(node, "Ready") &&
                                  str_eq(served, json_path_str(node, "status.nodeInfo.osImage")),
                         .behind_nat = json_get(annotations, NODE_BEHIND_NAT)};
    struct net_addr addr;
    for (const struct json *j = json_first(json_path(node, "status.addresses"));
         j && !e.addr.family; j = j->next)
        if (str_is(json_path_str(j, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(j, "address"), false, &addr) == 0 && addr.family == 4 &&
            !net_addr_is_local(&addr) && addr.ip[0] < 224) /* the API refuses these */
            e.addr = addr;
    return e;
}

static void index_slice(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    char name[NAME_BYTES];
    emit(arg, slice_name(str_hash_stable(json_path_str(node, "metadata.name")), name));
    const struct endpoint e = endpoint_of(node);
    if (e.addr.family && e.ready && !e.behind_nat)
        emit(arg, REACHABLE);
}

static bool has_reachable(const struct dns_endpoints *d)
{
    return cache_index_count(d->nodes, INDEX, REACHABLE) > 0;
}

struct members {
    struct arena scratch;
    struct endpoint *at;
    size_t count;
};

static bool add_member(void *ctx, struct object *o)
{
    struct members *m = ctx;
    arena_clear(&m->scratch);
    m->at[m->count] = endpoint_of(object_read(o, &m->scratch));
    m->at[m->count].node = o->name;
    m->count += m->at[m->count].addr.family != 0;
    return !m->scratch.failed;
}

static int by_node(const void *a, const void *b)
{
    return strcmp(((const struct endpoint *)a)->node, ((const struct endpoint *)b)->node);
}

static void put_endpoint(struct arena *a, struct json *list, const struct endpoint *e)
{
    char text[NET_ADDR_TEXT];
    struct json *o = json_append(a, list, json_new(a, JSON_OBJECT));
    json_append(a, json_array_at(a, o, "addresses"),
                json_new_cstr(a, net_addr_format(&e->addr, false, text)));
    json_set_bool(a, json_object_at(a, o, "conditions"), "ready", e->ready);
    json_set_bool(a, json_object_at(a, o, "conditions"), "serving", e->ready);
    json_set_cstr(a, o, "nodeName", e->node);
}

static void put_port(struct arena *a, struct json *slice, const char *name, const char *protocol)
{
    struct json *o = json_append(a, json_array_at(a, slice, "ports"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, o, "name", name);
    json_set_cstr(a, o, "protocol", protocol);
    json_set_i64(a, o, "port", CLUSTER_DNS_SOCKET_PORT);
}

/* A Service of that name with a selector, or without our annotation, is of another DNS server. */
static bool is_built_in(const struct json *service)
{
    return json_get(json_path(service, "metadata.annotations"), "keelson.dev/served-by") &&
           !json_count(json_path(service, "spec.selector")) &&
           !json_path(service, "metadata.deletionTimestamp");
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct dns_endpoints *d = ctx;
    const struct json *service = object_json(cache_get(d->services, NAMESPACE, SERVICE), a);
    const struct object *stored = cache_get(d->slices, NAMESPACE, key);
    struct members m = {
        .at = arena_alloc(a, (cache_index_count(d->nodes, INDEX, key) + 1) * sizeof *m.at)};
    arena_init(&m.scratch, LIMIT_REQUEST_ARENA);
    if (m.at && is_built_in(service))
        cache_index_each(d->nodes, INDEX, key, add_member, &m);
    const bool failed = !m.at || m.scratch.failed || a->failed;
    arena_done(&m.scratch);
    if (failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!m.count) {
        if (stored)
            slice_delete(p, d->slices, stored);
        return 0;
    }
    qsort(m.at, m.count, sizeof *m.at, by_node);
    struct json *slice = slice_new(a, DNS_SLICES_MANAGER, "Service", service, key, "IPv4");
    for (size_t i = 0; i < m.count && i < SLICE_ENDPOINTS_MAX; i++) {
        m.at[i].ready &= !m.at[i].behind_nat || !has_reachable(d);
        put_endpoint(a, json_array_at(a, slice, "endpoints"), &m.at[i]);
    }
    put_port(a, slice, "dns", "UDP");
    put_port(a, slice, "dns-tcp", "TCP");
    slice_write(p, d->slices, slice, 0);
    return 0;
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct dns_endpoints *d = unit;
    CLEANUP_ARENA struct arena a;
    char name[NAME_BYTES];
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct endpoint before = endpoint_of(object_read(old, &a)),
                          now = endpoint_of(object_read(new, &a));
    if (a.failed || before.ready != now.ready || before.behind_nat != now.behind_nat ||
        !net_addr_same_ip(&before.addr, &now.addr))
        controller_enqueue(d->unit.controller,
                           slice_name(str_hash_stable(str_of((new ? new : old)->name)), name));
    for (unsigned i = 0; i < SLICES && d->had_reachable != has_reachable(d); i++)
        controller_enqueue(d->unit.controller, slice_name(i, name));
    d->had_reachable = has_reachable(d);
}

/* Of Services and of slices. */
static void object_changed(void *unit, struct object *old, struct object *new)
{
    const struct object *o = new ? new : old;
    char name[NAME_BYTES];
    for (unsigned i = 0; i < SLICES && cstr_eq(o->namespace, NAMESPACE); i++)
        if (cstr_eq(o->name, slice_name(i, name)) || cstr_eq(o->name, SERVICE))
            controller_enqueue(((struct ctl_unit *)unit)->controller, name);
}

int dns_endpoints_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct dns_endpoints), "dns-endpoints", reconcile, &u);
    if (rc < 0)
        return rc;
    struct dns_endpoints *d = (struct dns_endpoints *)u;
    if ((rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &d->nodes)) < 0 ||
        (rc = cache_index_add(d->nodes, INDEX, index_slice)) < 0 ||
        (rc = ctl_unit_listen(u, "/api/v1/services", object_changed, &d->services)) < 0)
        return rc;
    return ctl_unit_listen(u, "/apis/discovery.k8s.io/v1/endpointslices", object_changed,
                           &d->slices);
}

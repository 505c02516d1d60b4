/* See backends.h. */
#include "node/service_proxy/backends.h"

#include <stdlib.h>

#include "kube/machine_api/endpoint_address.h"
#include "node/service_proxy/frontends.h"

enum { KEY_BYTES = 128, COPIED_MAX = 2 * TABLE_ENTRIES_MAX };

/* The first of these that has endpoints applies: ready ones that are meant for this node, for its
 * zone (KEP-3015, KEP-2433), any ready ones, those that terminate but still serve (KEP-1669). A
 * local policy ignores hints. Endpoints on silent nodes count only if there are no others. */
enum choice {
    FOR_NODE,
    FOR_ZONE,
    READY,
    TERMINATING,
    SILENT_READY,
    SILENT_TERMINATING,
    LOCAL_READY,
    LOCAL_TERMINATING,
    CHOICES
};

struct chosen {
    bool known;
    bool lacks_hints; /* an endpoint has none, so those of the others do not count */
    struct backends backends;
};

struct slice {
    const struct json *tree;
    struct chosen chosen[2][CHOICES]; /* by family; without ports */
};

struct slice_port {
    struct slice_port *next;
    struct slice *slice;
    uint16_t number;
};

struct port {
    struct slice_port *first;
    struct chosen chosen[2][2]; /* by family and `local` */
};

/* A list without the field means that nothing is known against the endpoint. */
static bool usable(const struct json *endpoint, bool terminating_too)
{
    const struct json *c = json_get(endpoint, "conditions");
    if (!terminating_too)
        return json_bool(json_get(c, "ready"), true);
    return json_bool(json_get(c, "serving"), true) && json_bool(json_get(c, "terminating"), false);
}

static bool has_name(const struct json *hints, const char *name)
{
    for (const struct json *j = json_first(hints); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "name"), name))
            return true;
    return false;
}

/* An endpoint may be in two slices for a while, and slices come in any order. */
static void sort_unique(struct backends *b)
{
    size_t kept = 0;
    if (b->count)
        qsort(b->at, b->count, sizeof *b->at, frontends_compare_backends);
    for (size_t i = 0; i < b->count; i++)
        if (!kept || frontends_compare_backends(&b->at[kept - 1], &b->at[i]))
            b->at[kept++] = b->at[i];
    b->count = kept;
}

static void read_slice(const struct table_input *in, const struct json *slice, uint8_t family,
                       enum choice by, struct chosen *out)
{
    const struct json *endpoints = json_get(slice, "endpoints");
    const char *hints = by == FOR_NODE   ? "hints.forNodes"
                        : by == FOR_ZONE ? "hints.forZones"
                                         : NULL;
    const char *name = by == FOR_NODE ? in->node_name : in->node.zone;
    const bool terminating =
        by == TERMINATING || by == SILENT_TERMINATING || by == LOCAL_TERMINATING;
    struct backends *b = &out->backends;
    out->known = true;
    for (const struct json *e = json_first(endpoints); e && !out->lacks_hints; e = e->next) {
        struct net_addr addr;
        if (!usable(e, terminating) ||
            (by >= LOCAL_READY && !cstr_eq(json_path_cstr(e, "nodeName"), in->node_name)) ||
            !endpoint_address_parse(json_path_str(slice, "addressType"),
                                    json_str(json_first(json_get(e, "addresses"))), &addr) ||
            addr.family != family)
            continue;
        out->lacks_hints = hints && !json_count(json_path(e, hints));
        if ((hints && !has_name(json_path(e, hints), name)) ||
            (by < SILENT_READY && silent_nodes_have_endpoint(in->silent, e, &addr)))
            continue;
        if (!b->at && !(b->at = arena_alloc(in->arena, json_count(endpoints) * sizeof addr)))
            return;
        b->at[b->count++] = addr;
    }
    sort_unique(b);
}

static int collect(struct backend_index *x, const struct port *port, uint8_t family, enum choice by,
                   struct backends *out)
{
    size_t count = 0;
    for (const struct slice_port *p = port->first; p; p = p->next) {
        struct chosen *c = &p->slice->chosen[family == 6][by];
        if (!c->known)
            read_slice(x->in, p->slice->tree, family, by, c);
        if (c->lacks_hints)
            return 0;
        count += c->backends.count;
    }
    if (!count)
        return 0;
    if ((x->copied += count) > COPIED_MAX)
        return -E_LIMIT;
    if (!(out->at = arena_alloc(x->in->arena, count * sizeof *out->at)))
        return -E_NOMEM;
    for (const struct slice_port *p = port->first; p; p = p->next) {
        const struct backends *b = &p->slice->chosen[family == 6][by].backends;
        for (size_t i = 0; i < b->count; i++) {
            out->at[out->count] = b->at[i];
            out->at[out->count++].port = p->number;
        }
    }
    if (port->first->next)
        sort_unique(out);
    return 0;
}

/* False: no valid port has so long a name. */
static bool key_of(const struct json *port, char key[KEY_BYTES])
{
    key[0] = (char)rules_protocol_of(json_path_cstr(port, "protocol"));
    return str_copy(key + 1, KEY_BYTES - 1, json_path_str(port, "name"));
}

int backends_of_port(struct backend_index *x, const struct json *port, uint8_t family, bool local,
                     struct backends *ret_backends)
{
    char key[KEY_BYTES];
    struct port *p = key_of(port, key) ? map_get(&x->ports, str_of(key)) : NULL;
    if (!p) {
        *ret_backends = (struct backends){0};
        return 0;
    }
    struct chosen *c = &p->chosen[family == 6][local];
    for (enum choice by = local ? LOCAL_READY : FOR_NODE; !c->known; by++) {
        const int rc = collect(x, p, family, by, &c->backends);
        if (rc < 0 || x->in->arena->failed)
            return rc < 0 ? rc : -E_NOMEM;
        c->known = c->backends.count || by == SILENT_TERMINATING || by == LOCAL_TERMINATING;
    }
    *ret_backends = c->backends;
    return 0;
}

int backend_index_add(struct backend_index *x, const struct json *slice)
{
    struct arena *a = x->in->arena;
    struct slice *s = arena_zalloc(a, sizeof *s);
    char key[KEY_BYTES];
    if (!s)
        return -E_NOMEM;
    s->tree = slice;
    for (const struct json *j = json_first(json_get(slice, "ports")); j; j = j->next) {
        const uint16_t number = (uint16_t)json_path_i64(j, "port", 0);
        if (!number || !key_of(j, key))
            continue;
        struct port *port = map_get(&x->ports, str_of(key));
        if (!port && (!(port = arena_zalloc(a, sizeof *port)) ||
                      map_set(&x->ports, str_of(key), port, NULL) < 0))
            return -E_NOMEM;
        struct slice_port *p = arena_alloc(a, sizeof *p);
        if (!p)
            return -E_NOMEM;
        *p = (struct slice_port){port->first, s, number};
        port->first = p;
    }
    return 0;
}

void backend_index_done(struct backend_index *x)
{
    map_done(&x->ports, NULL);
}

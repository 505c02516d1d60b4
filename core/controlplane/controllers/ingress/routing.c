/* Informer caches and dependency tracking for reconcile jobs. See routing.h. A dependency is named
 * like a work queue key; a list has no name, and a cache that has yet to sync has only its kind. */
#include "controlplane/controllers/ingress/routing.h"

#include "controlplane/controllers/ingress/dedicated.h"
#include "controlplane/controllers/objects/graph.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

#define NETWORKING "networking.k8s.io"
enum { ORDERS_AT_ONCE = 5 }; /* at ACME servers; one namespace gets four */

static const struct kind_row {
    const char *name, *group, *plural;
    void (*job)(struct job *j);
    cache_index_fn *index;
    const char *selector; /* then the cache is this controller's own */
    const char *version;  /* NULL: v1 */
} kinds[KIND__COUNT] = {
    [KIND_INGRESS] = {"Ingress", NETWORKING, "ingresses", .job = ingress_job},
    [KIND_GATEWAY_CLASS] = {"GatewayClass", GATEWAY_GROUP, "gatewayclasses",
                            .job = gateway_class_job},
    [KIND_GATEWAY] = {"Gateway", GATEWAY_GROUP, "gateways", .job = gateway_job},
    [KIND_HTTP_ROUTE] = {"HTTPRoute", GATEWAY_GROUP, "httproutes", .job = route_job},
    [KIND_GRPC_ROUTE] = {"GRPCRoute", GATEWAY_GROUP, "grpcroutes", .job = route_job},
    [KIND_TLS_ROUTE] = {"TLSRoute", GATEWAY_GROUP, "tlsroutes", .job = route_job},
    [KIND_TCP_ROUTE] = {"TCPRoute", GATEWAY_GROUP, "tcproutes", .job = route_job},
    [KIND_UDP_ROUTE] = {"UDPRoute", GATEWAY_GROUP, "udproutes", .job = route_job},
    [KIND_GRANT] = {"ReferenceGrant", GATEWAY_GROUP, "referencegrants",
                    .index = cache_index_namespace},
    [KIND_BACKEND_POLICY] = {"BackendTLSPolicy", GATEWAY_GROUP, "backendtlspolicies",
                             .job = backend_policy_job, .index = cache_index_namespace},
    [KIND_INGRESS_CLASS] = {"IngressClass", NETWORKING, "ingressclasses", .job = ingress_class_job},
    [KIND_SLICE] = {"EndpointSlice", "discovery.k8s.io", .plural = "endpointslices"},
    [KIND_POOL] = {"AddressPool", "machine.keelson.dev", "addresspools", .version = "v1alpha1"},
    [KIND_CONFIG_MAP] = {"ConfigMap", .plural = "configmaps"},
    [KIND_SERVICE] = {"Service", .plural = "services"},
    [KIND_SECRET] = {"Secret", .plural = "secrets",
                     .selector = "type!=helm.sh/release.v1,type!=" ROUTING_SET_TYPE},
    [KIND_NAMESPACE] = {"Namespace", .plural = "namespaces"},
    [KIND_NODE] = {"Node", .plural = "nodes"},
    [KIND_SET] = {"Secret", .plural = "secrets", .index = claims_index,
                  .selector = "type=" ROUTING_SET_TYPE},
};

const char *routing_kind_name(enum routing_kind kind)
{
    return kinds[kind].name;
}

static void keys_free(void *keys)
{
    map_done(keys, NULL);
    mem_free(keys);
}

void routing_wake(struct routing *r, const char *what)
{
    const struct map *keys = what ? map_get(&r->readers, str_of(what)) : NULL;
    struct map_iter it;
    struct str key;
    char text[512];
    void *unused;
    if (!keys)
        return;
    for (map_iter_init(keys, &it); map_iter_next(keys, &it, &key, &unused);)
        if (str_copy(text, sizeof text, key))
            controller_enqueue(r->unit.controller, text);
}

void job_depend(struct job *j, const char *what)
{
    if (!*what) /* job_text is out of memory */
        return;
    struct map *all = &j->routing->readers, *keys = map_get(all, str_of(what));
    if (!keys &&
        (!(keys = mem_zalloc(sizeof *keys)) || map_set(all, str_of(what), keys, NULL) < 0)) {
        mem_free(keys);
        j->a->failed = true;
    } else if (!map_has(keys, str_of(j->key))) {
        buf_append(&j->read, what, strlen(what) + 1);
        j->a->failed |= map_set(keys, str_of(j->key), NULL, NULL) < 0;
    }
}

static void forget_reads(struct routing *r, struct str key)
{
    CLEANUP_FREE char *read = map_remove(&r->read, key);
    for (struct str what = str_of(read); what.n; what = str_of(what.p + what.n + 1)) {
        struct map *keys = map_get(&r->readers, what);
        if (keys)
            map_remove(keys, key);
        if (keys && !keys->count)
            keys_free(map_remove(&r->readers, what));
    }
}

/* Of most kinds with a status, readers need only the spec. */
static bool concerns_readers(struct arena *a, enum routing_kind kind, const struct object *old,
                             const struct object *new)
{
    if (!old || !new || (kind != KIND_GATEWAY && kind != KIND_BACKEND_POLICY))
        return true;
    const struct json *before = object_read(old, a), *now = object_read(new, a);
    return !cstr_eq(old->uid, new->uid) ||
           !json_equal(json_get(before, "spec"), json_get(now, "spec")) ||
           gateway_placement(before) != gateway_placement(now);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    const struct source *s = ctx;
    const struct kind_row *k = &kinds[s->kind];
    const struct object *o = new ? new : old;
    struct routing *r = s->routing;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const char *key = arena_printf(&a, "%s/%s/%s", k->name, o->namespace, o->name);
    if (k->job && key)
        controller_enqueue(r->unit.controller, key);
    if (k->job && !new)
        map_remove(&r->told, str_of(o->uid));
    if (s->kind == KIND_SERVICE && r->indexes_addresses) {
        address_users_wake(r, old ? object_read(old, &a) : NULL);
        address_users_wake(r, new ? object_read(new, &a) : NULL);
    }
    if (s->kind == KIND_NODE) {
        nodes_changed(r, o->name, new ? object_read(new, &a) : NULL);
    } else if (s->kind == KIND_SET) {
        controller_enqueue(r->unit.controller, annotation_of(object_read(o, &a), ROUTING_SOURCE).p);
        claims_changed(r, old ? object_read(old, &a) : NULL, new ? object_read(new, &a) : NULL);
        if (!old || !new)
            controller_enqueue(r->unit.controller, ROUTING_NODES);
    } else if (concerns_readers(&a, s->kind, old, new)) {
        routing_wake(r, key);
        routing_wake(r, arena_printf(&a, "%s/%s/", k->name, o->namespace));
    }
}

static void synced(void *ctx)
{
    const struct source *s = ctx;
    routing_wake(s->routing, kinds[s->kind].name);
}

/* A definition that was applied may have other versions than the built-in one. */
static const char *version_of(struct routing *r, struct arena *a, enum routing_kind kind)
{
    if (!cstr_eq(kinds[kind].group, GATEWAY_GROUP))
        return kinds[kind].version ? kinds[kind].version : "v1";
    const char *name = arena_printf(a, "%s." GATEWAY_GROUP, kinds[kind].plural);
    const struct object *o = name ? cache_get(r->definitions, "", name) : NULL;
    const struct json *v = graph_served_version(o ? object_read(o, a) : NULL);
    return v ? json_path_cstr(v, "name") : kind == KIND_GRANT ? "v1beta1" : "v1";
}

static int source_open(struct routing *r, enum routing_kind kind)
{
    static const struct cache_handlers handlers = {changed, synced};
    const struct kind_row *k = &kinds[kind];
    struct source *s = &r->sources[kind];
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (s->listener)
        cache_unlisten(s->listener);
    *s = (struct source){.routing = r, .kind = kind, .cache = s->cache};
    STR_MUST_COPY(s->version, sizeof s->version, str_of(version_of(r, &a, kind))); /* a DNS label */
    const char *path =
        client_path(&a, k->group, s->version, kind == KIND_SET ? ROUTE_SET_NAMESPACE : NULL,
                    k->plural, NULL, NULL);
    int rc = a.failed ? -E_NOMEM : 0;
    if (rc == 0 && !k->selector)
        rc = cache_set_get(r->unit.ctl->caches, path, &s->cache);
    else if (rc == 0 && !s->cache)
        rc = cache_new(&r->unit.client, path, k->selector, NULL, &s->cache);
    if (rc == 0 && k->index)
        rc = cache_index_add_ordered(s->cache, ROUTING_INDEX, k->index);
    return rc < 0 ? rc : cache_listen(s->cache, &handlers, s, &s->listener);
}

static void definition_changed(void *unit, struct object *old, struct object *new)
{
    struct routing *r = unit;
    struct str name = str_of((new ? new : old)->name);
    for (enum routing_kind kind = KIND_GATEWAY_CLASS; kind <= KIND_BACKEND_POLICY; kind++)
        if (r->sources[kind].listener && gateway_api_find(name) >= 0 &&
            str_starts(name, str_of(kinds[kind].plural)) && source_open(r, kind) == 0)
            synced(&r->sources[kind]);
}

struct cache *job_cache(struct job *j, enum routing_kind kind)
{
    const struct source *s = &j->routing->sources[kind];
    if (!s->listener && source_open(j->routing, kind) < 0)
        j->a->failed = true;
    if (s->listener && cache_synced(s->cache))
        return s->cache;
    j->waiting = true;
    job_depend(j, kinds[kind].name);
    return NULL;
}

static struct json *typed(struct job *j, enum routing_kind kind, struct json *object)
{
    const struct kind_row *k = &kinds[kind];
    json_set_cstr(j->a, object, "apiVersion",
                  k->group ? job_text(j, "%s/%s", k->group, j->routing->sources[kind].version)
                           : "v1");
    json_set_cstr(j->a, object, "kind", k->name);
    return object;
}

struct json *job_new_object(struct job *j, enum routing_kind kind, const char *name)
{
    struct json *object = typed(j, kind, json_new(j->a, JSON_OBJECT));
    json_set_path(j->a, object, "metadata.name", json_new_cstr(j->a, name));
    return object;
}

struct json *job_get(struct job *j, enum routing_kind kind, const char *namespace, const char *name)
{
    const struct cache *c = job_cache(j, kind);
    const struct object *o = c ? cache_get(c, namespace, name) : NULL;
    if (kind != j->kind && kind != KIND_SET) /* those bring their job back by themselves */
        job_depend(j, job_text(j, "%s/%s/%s", kinds[kind].name, namespace, name));
    return o ? typed(j, kind, object_json(o, j->a)) : NULL;
}

struct listing {
    struct job *job;
    enum routing_kind kind;
    struct json *found;
};

static bool list_one(void *ctx, struct object *o)
{
    struct listing *l = ctx;
    return json_append(l->job->a, l->found, typed(l->job, l->kind, object_json(o, l->job->a)));
}

const struct json *job_list(struct job *j, enum routing_kind kind, const char *namespace)
{
    bool new;
    struct listing *l = job_memo(j, job_text(j, "list %d/%s", kind, namespace), sizeof *l, &new);
    if (!l || !new)
        return l ? l->found : NULL;
    *l = (struct listing){j, kind, json_new(j->a, JSON_ARRAY)};
    const struct cache *c = job_cache(j, kind);
    job_depend(j, job_text(j, "%s/%s/", kinds[kind].name, namespace));
    if (c && kinds[kind].index)
        cache_index_each(c, ROUTING_INDEX, namespace, list_one, l);
    else if (c)
        cache_each(c, list_one, l);
    return l->found;
}

const char *job_path(struct job *j, enum routing_kind kind, const char *namespace, const char *name,
                     const char *subresource)
{
    const char *path =
        client_path(j->a, kinds[kind].group, j->routing->sources[kind].version,
                    *namespace ? namespace : NULL, kinds[kind].plural, name, subresource);
    return path ? path : "";
}

static void object_job(struct job *j)
{
    struct str rest = str_of(j->key), kind, namespace;
    if (!str_split(&rest, '/', &kind) || !str_split(&rest, '/', &namespace) || !rest.n)
        return;
    for (j->kind = 0; !str_is(kind, kinds[j->kind].name); j->kind++)
        if (j->kind == KIND_INGRESS_CLASS)
            return;
    if (!kinds[j->kind].job)
        return;
    j->namespace = job_text(j, STR_FMT, STR_ARG(namespace));
    j->name = rest.p;
    j->object = job_get(j, j->kind, j->namespace, j->name);
    j->status = json_clone(j->a, json_object_at(j->a, j->object, "status"));
    j->set = json_new(j->a, JSON_OBJECT);
    j->services = json_new(j->a, JSON_OBJECT);
    j->claims = json_new(j->a, JSON_OBJECT);
    j->problems = json_new(j->a, JSON_OBJECT);
    j->renewals = json_new(j->a, JSON_OBJECT);
    if (j->object && !j->a->failed)
        kinds[j->kind].job(j);
    if (!j->waiting && !j->a->failed)
        renewals_settle(j);
    job_publish(j);
    if (j->object && (j->kind == KIND_GATEWAY || j->kind == KIND_INGRESS_CLASS))
        dedicated_services_settle(j);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct job j = {.routing = ctx, .a = a, .plan = p, .key = key, .kind = KIND__COUNT};
    buf_init(&j.read, LIMIT_RECONCILE_ARENA);
    forget_reads(j.routing, str_of(key));
    if (cstr_eq(key, ROUTING_NODES))
        nodes_job(&j);
    else
        object_job(&j);
    char *read = buf_len(&j.read) ? buf_take(&j.read, NULL) : NULL;
    if (read && map_set(&j.routing->read, str_of(key), read, NULL) < 0)
        mem_free(read); /* it is then woken more often than it needs */
    buf_done(&j.read);
    job_memos_done(&j);
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static void done(struct ctl_unit *unit)
{
    struct routing *r = (struct routing *)unit;
    for (enum routing_kind kind = 0; kind < KIND__COUNT; kind++) {
        if (r->sources[kind].listener)
            cache_unlisten(r->sources[kind].listener);
        if (kinds[kind].selector)
            cache_free(r->sources[kind].cache);
    }
    renewals_done(r);
    map_done(&r->readers, keys_free);
    map_done(&r->read, mem_free);
    map_done(&r->told, NULL);
    map_done(&r->holders, mem_free);
    nodes_done(r);
    mem_free(r->addresses);
}

int routing_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct routing), "ingress", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct routing *r = (struct routing *)unit;
    unit->done = done;
    r->orders.capacity = ORDERS_AT_ONCE;
    rc = ctl_unit_listen(unit, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                         definition_changed, &r->definitions);
    for (enum routing_kind kind = 0; rc == 0 && kind <= KIND_GATEWAY; kind++)
        rc = source_open(r, kind);
    controller_enqueue(unit->controller, ROUTING_NODES);
    return rc;
}

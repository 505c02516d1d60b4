/*
 * A ServiceCIDR is ready once it is seen, and one that is deleted stays until no cluster IP or
 * IPAddress lies in it that no other one covers (upstream's pkg/controller/servicecidrs). One that
 * overlaps the pod CIDR or a node's address is not ready, since a Service there would take their traffic.
 */
#include "lib/base/limits.h"
#include "controlplane/controllers/ctl_int.h"
#include "lib/codec/condition.h"
#include "lib/port/net_prefix.h"

#define FINALIZER "networking.k8s.io/service-cidr-finalizer"

struct service_cidrs {
    struct ctl_unit unit;
    struct cache *cidrs, *addresses, *services, *nodes;
};

static bool covers(const struct json *cidr, const struct net_addr *addr)
{
    struct net_prefix p;
    for (const struct json *m = json_first(json_path(cidr, "spec.cidrs")); m; m = m->next)
        if (net_prefix_parse(json_str(m), &p) == 0 && net_prefix_contains(&p, addr))
            return true;
    return false;
}

struct search {
    struct arena *a;
    const struct json *cidr;
    struct json *others; /* those that are not being deleted */
    bool used;
};

static bool add_other(void *ctx, struct object *o)
{
    struct search *s = ctx;
    if (!o->deleting)
        json_append(s->a, s->others, json_clone(s->a, object_read(o, s->a)));
    return true;
}

static bool only_here(const struct search *s, struct str ip)
{
    struct net_addr addr;
    if (net_addr_parse(ip, false, &addr) < 0 || !covers(s->cidr, &addr))
        return false;
    for (const struct json *other = json_first(s->others); other; other = other->next)
        if (covers(other, &addr))
            return false;
    return true;
}

static bool look_address(void *ctx, struct object *o)
{
    struct search *s = ctx;
    s->used = only_here(s, str_of(o->name));
    return !s->used;
}

static bool look_service(void *ctx, struct object *o)
{
    struct search *s = ctx;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *service = object_read(o, &a);
    s->used = !service; /* out of memory */
    for (const struct json *ip = json_first(json_path(service, "spec.clusterIPs")); ip; ip = ip->next)
        s->used |= only_here(s, json_str(ip));
    return !s->used;
}

static bool is_used(struct service_cidrs *u, struct arena *a, const struct json *cidr)
{
    struct search s = {.a = a, .cidr = cidr, .others = json_new(a, JSON_ARRAY)};
    cache_each(u->cidrs, add_other, &s);
    cache_each(u->addresses, look_address, &s);
    if (!s.used)
        cache_each(u->services, look_service, &s);
    return s.used;
}

/* ---- overlaps ---- */

struct overlap {
    struct arena *a;
    struct net_prefix cidr;
    const char *with; /* NULL: nothing */
};

static bool look_node(void *ctx, struct object *o)
{
    struct overlap *s = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct net_addr addr;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (const struct json *e = json_first(json_path(object_read(o, &a), "status.addresses")); e; e = e->next)
        if (net_addr_parse(json_path_str(e, "address"), false, &addr) == 0 && net_prefix_contains(&s->cidr, &addr))
            s->with = "the address of a node";
    s->a->failed |= a.failed;
    return !s->with;
}

/* The message of its condition, or NULL. Nodes report an overlap with the cluster's own CIDRs. */
static const char *find_overlap(const struct service_cidrs *u, struct arena *a, const struct json *cidr)
{
    const struct ctl *c = u->unit.ctl;
    struct overlap s = {.a = a};
    for (const struct json *m = json_first(json_path(cidr, "spec.cidrs")); m; m = m->next) {
        if (net_prefix_parse(json_str(m), &s.cidr) < 0)
            continue;
        const bool six = s.cidr.addr.family == 6;
        const struct net_prefix *own = six ? &c->cluster->services6 : &c->cluster->services;
        if (s.cidr.bits == own->bits && net_prefix_overlaps(&s.cidr, own))
            continue;
        if (net_prefix_overlaps(&s.cidr, six ? &c->pod_range6 : &c->pod_range))
            s.with = "the pod CIDR";
        else
            cache_each(u->nodes, look_node, &s);
        if (s.with)
            return arena_printf(a, "%s overlaps %s, so no Service gets an address from this ServiceCIDR: replace it",
                                json_cstr(m), s.with);
    }
    return NULL;
}

/* ---- the status ---- */

/* problem NULL: it is ready. 1: there is something to write. */
static int set_ready(struct arena *a, struct json *cidr, const char *reason, const char *problem, const char *now)
{
    const char *status = problem ? "False" : "True";
    const struct json *is = ctl_condition(cidr, "Ready");
    if (cstr_eq(json_path_cstr(is, "status"), status) && (!problem || cstr_eq(json_path_cstr(is, "message"), problem)))
        return 0;
    const struct condition_update update = {
        .type = "Ready", .status = status, .reason = problem ? reason : "",
        .message = problem ? problem : "Kubernetes Service CIDR is ready", .now = now};
    condition_set(a, json_object_at(a, cidr, "status"), &update);
    return 1;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    static const char terminating[] = "There are still IPAddresses referencing the ServiceCIDR, "
                                      "please remove them or create a new ServiceCIDR";
    struct service_cidrs *u = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(u->cidrs, "", name);
    struct json *cidr = object_json(o, a);
    if (!cidr)
        return 0;
    const bool used = o->deleting && is_used(u, a, cidr);
    char *path = client_path(a, "networking.k8s.io", "v1", NULL, "servicecidrs", name, NULL);
    char *status = client_path(a, "networking.k8s.io", "v1", NULL, "servicecidrs", name, "status");
    const char *problem = o->deleting ? terminating : find_overlap(u, a, cidr);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (ctl_protection_settle(p, cidr, FINALIZER, used)) {
        plan_update(p, path, cidr, u->cidrs); /* its change brings us here again */
    } else if ((!o->deleting || used) &&
               set_ready(a, cidr, o->deleting ? "Terminating" : "Overlap", problem, plan_now_text(p))) {
        json_set_cstr(a, cidr, "apiVersion", "networking.k8s.io/v1");
        json_set_cstr(a, cidr, "kind", "ServiceCIDR");
        plan_update(p, status, cidr, u->cidrs);
        if (problem && !o->deleting)
            plan_event(p, cidr, "Warning", "Overlap", "service-cidrs-controller", problem);
    }
    return 0;
}

static bool enqueue_deleting(void *unit, struct object *o)
{
    if (o->deleting)
        controller_enqueue_object(((struct service_cidrs *)unit)->unit.controller, o);
    return true;
}

static void address_changed(void *unit, struct object *old, struct object *new)
{
    if (old && !new)
        cache_each(((struct service_cidrs *)unit)->cidrs, enqueue_deleting, unit);
}

/* An update may have given back an address. */
static void service_changed(void *unit, struct object *old, struct object *new)
{
    (void)new;
    if (old)
        cache_each(((struct service_cidrs *)unit)->cidrs, enqueue_deleting, unit);
}

struct node_change {
    struct service_cidrs *u;
    struct arena *a;
    const struct json *addresses[2]; /* before and now */
};

static bool enqueue_covering(void *ctx, struct object *o)
{
    const struct node_change *c = ctx;
    const struct json *cidr = object_read(o, c->a);
    struct net_addr addr;
    for (size_t i = 0; i < 2; i++)
        for (const struct json *e = json_first(c->addresses[i]); e; e = e->next)
            if (net_addr_parse(json_path_str(e, "address"), false, &addr) == 0 && covers(cidr, &addr))
                controller_enqueue_object(c->u->unit.controller, o);
    return true;
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    struct node_change c = {.u = unit, .a = &a};
    if (cache_count(c.u->cidrs) < 2) /* only the cluster's own */
        return;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    c.addresses[0] = old ? json_path(object_read(old, &a), "status.addresses") : NULL;
    c.addresses[1] = new ? json_path(object_read(new, &a), "status.addresses") : NULL;
    if (!old || !new || !json_equal(c.addresses[0], c.addresses[1]))
        cache_each(c.u->cidrs, enqueue_covering, &c);
}

/* A new one may cover what held others. */
static void cidr_changed(void *unit, struct object *old, struct object *new)
{
    ctl_enqueue_self(unit, old, new);
    if (new && !old)
        cache_each(((struct service_cidrs *)unit)->cidrs, enqueue_deleting, unit);
}

int service_cidr_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct service_cidrs), "service-cidrs", reconcile, &u);
    if (rc < 0)
        return rc;
    struct service_cidrs *s = (struct service_cidrs *)u;
    rc = ctl_unit_listen(u, "/apis/networking.k8s.io/v1/servicecidrs", cidr_changed, &s->cidrs);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/services", service_changed, &s->services);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &s->nodes);
    return rc < 0 ? rc
                  : ctl_unit_listen(u, "/apis/networking.k8s.io/v1/ipaddresses", address_changed,
                                    &s->addresses);
}

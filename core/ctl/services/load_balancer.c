/*
 * Gives Services of the type LoadBalancer an address of an AddressPool. Their status is the only
 * record. Left alone are those with a loadBalancerClass, those to which somebody else has given an
 * address, and all while there is no pool.
 */
#include <stdio.h>

#include "base/limits.h"
#include "ctl/ctl_int.h"
#include "port/address_pool.h"

#define POOL_ANNOTATION "machine.keelson.dev/address-pool"
#define COMPONENT       "load-balancer-controller"
/* The index has a Service under each address that it uses, and under these. */
#define INDEX   "balancer"
#define ALL     "all"
#define WAITING "waiting"

struct balancers {
    struct ctl_unit unit;
    struct cache *services, *pools;
    struct map promised; /* address -> the key whose write of it may be under way */
};

struct choice {
    struct balancers *u;
    struct arena *a;
    const struct object *service;
    const char *pool_wanted, *address_wanted, *present; /* "": none */
    const char *pool, *address;                         /* found so far */
    bool taken, keeping;
};

static bool wants_address(const struct json *service)
{
    return cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer") &&
           !json_path_str(service, "spec.loadBalancerClass").n;
}

static const struct json *ingress_of(const struct json *service)
{
    return json_first(json_path(service, "status.loadBalancer.ingress"));
}

static void index_service(const struct json *service, void (*emit)(void *, const char *), void *arg)
{
    for (const struct json *j = ingress_of(service); j; j = j->next)
        if (json_path_str(j, "ip").n)
            emit(arg, json_path_cstr(j, "ip"));
    if (wants_address(service))
        emit(arg, ALL);
    if (wants_address(service) && !ingress_of(service))
        emit(arg, WAITING);
}

/* ---- choosing ---- */

/* Two can have one address after a change of leader: it stays with the one that was written first.
 */
static bool find_rival(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    c->taken |=
        o != c->service && (!c->keeping || o->resource_version < c->service->resource_version);
    return !c->taken;
}

static bool take(struct choice *c, uint32_t n)
{
    char text[NET_ADDR_TEXT];
    snprintf(text, sizeof text, "%u.%u.%u.%u", n >> 24, n >> 16 & 255, n >> 8 & 255, n & 255);
    c->taken = !c->keeping && map_has(&c->u->promised, str_of(text));
    cache_index_each(c->u->services, INDEX, text, find_rival, c);
    if (!c->taken)
        c->address = arena_strdup(c->a, text);
    return !c->taken;
}

static bool take_of_range(struct choice *c, struct address_range r)
{
    const char *one = c->keeping ? c->present : c->address_wanted;
    struct address_range only;
    if (*one)
        return address_range_parse(str_of(one), &only) == 0 && only.first == only.last &&
               only.first >= r.first && only.first <= r.last && take(c, only.first);
    for (uint64_t n = r.first; n <= r.last; n++)
        if ((n & 255) != 0 && (n & 255) != 255 && take(c, (uint32_t)n))
            return true;
    return false;
}

/* Of the pools that have an address to give, the first by name. */
static bool try_pool(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    struct address_range r;
    if ((c->pool && strcmp(c->pool, o->name) < 0) ||
        (*c->pool_wanted && !cstr_eq(c->pool_wanted, o->name)))
        return true;
    const struct json *spec = json_get(object_json(o, c->a), "spec");
    if (json_path_bool(spec, "onRequest", false) && !*c->pool_wanted && !*c->address_wanted &&
        !c->keeping)
        return true;
    for (const struct json *j = json_first(json_get(spec, "addresses")); j && c->pool != o->name;
         j = j->next)
        if (address_range_parse(json_str(j), &r) == 0 && take_of_range(c, r))
            c->pool = o->name;
    return true;
}

static void choose(struct choice *c, const struct json *service)
{
    c->pool_wanted =
        json_cstr(json_get(json_path(service, "metadata.annotations"), POOL_ANNOTATION));
    c->address_wanted = json_path_cstr(service, "spec.loadBalancerIP");
    c->present = json_path_cstr(ingress_of(service), "ip");
    c->keeping = *c->present && (!*c->address_wanted || cstr_eq(c->address_wanted, c->present));
    if (c->keeping)
        cache_each(c->u->pools, try_pool, c);
    c->keeping = false;
    if (!c->pool)
        cache_each(c->u->pools, try_pool, c);
}

static const char *outcome(const struct choice *c)
{
    if (c->pool)
        return arena_printf(c->a, "%s is from the AddressPool %s", c->address, c->pool);
    if (*c->pool_wanted && !cache_get(c->u->pools, "", c->pool_wanted))
        return "The annotation " POOL_ANNOTATION " names no AddressPool";
    return *c->address_wanted
               ? "spec.loadBalancerIP is another Service's, or in no AddressPool for this one"
               : "No AddressPool for this Service has a free address: add addresses to one";
}

/* ---- writing ---- */

static bool enqueue(void *unit, struct object *o)
{
    controller_enqueue_object(((struct ctl_unit *)unit)->controller, o);
    return true;
}

/* A key comes again only when its last write shows in the cache, or has failed. */
static const char *withdraw_promise(struct balancers *u, struct arena *a, const char *key)
{
    struct map_iter it;
    struct str address;
    void *to;
    map_iter_init(&u->promised, &it);
    while (map_iter_next(&u->promised, &it, &address, &to))
        if (cstr_eq(to, key)) {
            const char *copy = arena_str(a, address).p;
            mem_free(map_remove(&u->promised, address));
            return copy;
        }
    return NULL;
}

static int promise(struct balancers *u, const char *address, const char *key)
{
    char *copy = mem_strdup(key);
    void *former = NULL;
    int rc = copy ? map_set(&u->promised, str_of(address), copy, &former) : -E_NOMEM;
    mem_free(rc < 0 ? copy : former);
    return rc;
}

static void remove_condition(struct json *conditions)
{
    for (uint32_t i = json_count(conditions); i-- > 0;)
        if (cstr_eq(json_path_cstr(json_at(conditions, i), "type"), ADDRESS_POOL_CONDITION))
            json_remove_at(conditions, i);
}

/* Sets the status of a Service that is ours. False: it was so already. */
static bool settle(struct choice *c, struct plan *p, struct json *service)
{
    struct json *status = json_object_at(c->a, service, "status"),
                *balancer = json_new(c->a, JSON_OBJECT);
    struct json *conditions = json_array_at(c->a, status, "conditions");
    if (!wants_address(service) || !cache_count(c->u->pools)) {
        remove_condition(conditions);
        return json_set(c->a, status, "loadBalancer", balancer) != NULL;
    }
    choose(c, service);
    const char *message = c->a->failed ? NULL : outcome(c),
               *reason = c->pool ? "AddressAssigned" : "NoAddress";
    if (!message || (cstr_eq(c->present, c->pool ? c->address : "") &&
                     cstr_eq(message, json_path_cstr(ctl_condition(service, ADDRESS_POOL_CONDITION),
                                                     "message"))))
        return false;
    ctl_condition_put(c->a, conditions, ADDRESS_POOL_CONDITION, c->pool ? "True" : "False", reason,
                      message, plan_now_text(p));
    if (c->pool) {
        struct json *ingress = json_new(c->a, JSON_OBJECT);
        json_set_cstr(c->a, ingress, "ip", c->address);
        json_set_cstr(c->a, ingress, "ipMode", "VIP");
        json_append(c->a, json_array_at(c->a, balancer, "ingress"), ingress);
    }
    json_set(c->a, status, "loadBalancer", balancer);
    json_set_cstr(c->a, service, "apiVersion", "v1");
    json_set_cstr(c->a, service, "kind", "Service");
    plan_event(p, service, c->pool ? "Normal" : "Warning", reason, COMPONENT, message);
    return true;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct choice c = {.u = ctx, .a = a};
    const char *namespace, *name;
    if (controller_key(a, key, &namespace, &name) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    c.service = cache_get(c.u->services, namespace, name);
    struct json *service = c.service ? object_json(c.service, a) : NULL;
    const struct json *condition = ctl_condition(service, ADDRESS_POOL_CONDITION);
    const bool ours = ingress_of(service)
                          ? cstr_eq(json_path_cstr(condition, "status"), "True")
                          : condition || (wants_address(service) && cache_count(c.u->pools));
    const char *had = json_path_cstr(ingress_of(service), "ip"),
               *promised = withdraw_promise(c.u, a, key);
    const bool changed = ours && settle(&c, p, service);
    if (promised && !cstr_eq(promised, c.address ? c.address : had))
        cache_index_each(c.u->services, INDEX, WAITING, enqueue, c.u);
    const char *path = client_path(a, NULL, "v1", namespace, "services", name, "status");
    if (a->failed || (changed && c.address && promise(c.u, c.address, key) < 0))
        return err_set(err, E_NOMEM, "out of memory");
    if (changed)
        plan_update(p, path, service, c.u->services);
    return 0;
}

static void service_changed(void *unit, struct object *old, struct object *new)
{
    struct balancers *u = unit;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const char *before = json_path_cstr(ingress_of(old ? object_read(old, &a) : NULL), "ip");
    const char *now = json_path_cstr(ingress_of(new ? object_read(new, &a) : NULL), "ip");
    enqueue(u, new ? new : old);
    if (a.failed || (*before && !cstr_eq(before, now)))
        cache_index_each(u->services, INDEX, WAITING, enqueue, u);
}

static void pool_changed(void *unit, struct object *old, struct object *new)
{
    (void)old, (void)new;
    cache_index_each(((struct balancers *)unit)->services, INDEX, ALL, enqueue, unit);
}

static void done(struct ctl_unit *unit)
{
    map_done(&((struct balancers *)unit)->promised, mem_free);
}

int load_balancer_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct balancers), "load-balancer", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct balancers *u = (struct balancers *)unit;
    unit->done = done;
    rc = ctl_unit_listen(unit, "/api/v1/services", service_changed, &u->services);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/apis/machine.keelson.dev/v1alpha1/addresspools", pool_changed,
                             &u->pools);
    return rc < 0 ? rc : cache_index_add(u->services, INDEX, index_service);
}

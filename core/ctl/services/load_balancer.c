/*
 * Assigns each Service of type LoadBalancer an address per IP family from an AddressPool. The
 * Service status is the only record. It skips Services with a loadBalancerClass or with an address
 * from another controller, and does nothing while there is no pool.
 */
#include "base/limits.h"
#include "ctl/ctl_int.h"
#include "port/address_pool.h"

#define POOL_ANNOTATION "machine.keelson.dev/address-pool"
#define COMPONENT       "load-balancer-controller"
/* The index has a Service under each address that it uses, and under these. */
#define INDEX   "balancer"
#define ALL     "all"
#define WAITING "waiting"

enum { LOW_ADDRESSES = 32 };

struct balancers {
    struct ctl_unit unit;
    struct cache *services, *pools;
    struct map promised; /* address -> the key whose write of it may be in progress */
    struct map
        reached; /* first address of a range -> struct net_addr: where its last long search ended */
};

struct choice { /* of one family's address */
    struct balancers *u;
    struct arena *a;
    const struct object *service;
    uint8_t family;
    const char *pool_wanted, *address_wanted, *present; /* "": none */
    const char *pool, *address;                         /* found so far */
    char wanted_text[NET_ADDR_TEXT];
    bool taken, keeping;
};

static bool wants_address(const struct json *service)
{
    return cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer") &&
           !json_path_str(service, "spec.loadBalancerClass").n;
}

static const struct json *all_ingress(const struct json *service)
{
    return json_path(service, "status.loadBalancer.ingress");
}

static const struct json *ingress_of(const struct json *service)
{
    return json_first(all_ingress(service));
}

static uint32_t family_count(const struct json *service)
{
    return json_count(json_path(service, "spec.ipFamilies")) > 1 ? 2 : 1;
}

static uint8_t family_of(const char *address)
{
    return strchr(address, ':') ? 6 : 4;
}

/* "": none. */
static const char *address_of(const struct json *service, uint8_t family)
{
    for (const struct json *j = ingress_of(service); j; j = j->next)
        if (family_of(json_path_cstr(j, "ip")) == family)
            return json_path_cstr(j, "ip");
    return "";
}

static bool has_address(const struct json *service, const char *address)
{
    return cstr_eq(address, address_of(service, family_of(address)));
}

static void index_service(const struct json *service, void (*emit)(void *, const char *), void *arg)
{
    for (const struct json *j = ingress_of(service); j; j = j->next)
        if (json_path_str(j, "ip").n)
            emit(arg, json_path_cstr(j, "ip"));
    if (wants_address(service))
        emit(arg, ALL);
    if (wants_address(service) && json_count(all_ingress(service)) < family_count(service))
        emit(arg, WAITING);
}

/* ---- choosing ---- */

/* Two can have one address after a change of leader: it stays with the one that was written first.
 */
static bool find_conflict(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    c->taken |=
        o != c->service && (!c->keeping || o->resource_version < c->service->resource_version);
    return !c->taken;
}

static bool take(struct choice *c, const struct net_addr *addr)
{
    char text[NET_ADDR_TEXT];
    net_addr_format(addr, false, text);
    c->taken = !c->keeping && map_has(&c->u->promised, str_of(text));
    cache_index_each(c->u->services, INDEX, text, find_conflict, c);
    if (!c->taken)
        c->address = arena_strdup(c->a, text);
    return !c->taken;
}

/* Some devices take these for a network's own, or its broadcast. */
static bool is_excluded(const struct net_addr *a)
{
    static const uint8_t zeros[8];
    return a->family == 6 ? memcmp(a->ip + 8, zeros, sizeof zeros) == 0
                          : a->ip[3] == 0 || a->ip[3] == 255;
}

/* Of the first so many; the range then begins with the one that was taken. */
static bool take_first(struct choice *c, struct address_range *r, size_t most)
{
    do {
        if (!is_excluded(&r->first) && take(c, &r->first))
            return true;
    } while (--most && address_range_shift(r));
    return false;
}

/* Goes on where the last search ended, and round, so that it does not pass all that are given. */
static bool take_next(struct choice *c, struct address_range whole)
{
    char text[NET_ADDR_TEXT];
    struct str key = str_of(net_addr_format(&whole.first, false, text));
    CLEANUP_FREE struct net_addr *reached = map_remove(&c->u->reached, key);
    struct address_range rest = whole;
    if (reached && address_range_contains(&whole, reached))
        rest.first = *reached;
    if (!take_first(c, &rest, SIZE_MAX)) {
        rest = whole;
        if (!reached || !take_first(c, &rest, SIZE_MAX))
            return false;
    }
    struct net_addr *now = mem_dup(&rest.first, sizeof rest.first);
    if (now && map_set(&c->u->reached, key, now, NULL) < 0)
        mem_free(now);
    return true;
}

static bool take_of_range(struct choice *c, struct address_range r)
{
    const char *one = c->keeping ? c->present : c->address_wanted;
    struct net_addr only;
    if (*one)
        return net_addr_parse(str_of(one), false, &only) == 0 &&
               address_range_contains(&r, &only) && take(c, &only);
    struct address_range low = r;
    return take_first(c, &low, LOW_ADDRESSES) || take_next(c, r);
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
        if (address_range_parse(json_str(j), &r) == 0 && r.first.family == c->family &&
            take_of_range(c, r))
            c->pool = o->name;
    return true;
}

static void choose(struct choice *c, const struct json *service)
{
    struct net_addr wanted;
    c->pool_wanted =
        json_cstr(json_get(json_path(service, "metadata.annotations"), POOL_ANNOTATION));
    c->address_wanted = json_path_cstr(service, "spec.loadBalancerIP");
    if (family_count(service) == 2 && family_of(c->address_wanted) != c->family)
        c->address_wanted = "";
    if (net_addr_parse(str_of(c->address_wanted), false, &wanted) == 0) /* as we spell it */
        c->address_wanted = net_addr_format(&wanted, false, c->wanted_text);
    c->present = address_of(service, c->family);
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
        return arena_printf(c->a, "Assigned %s from AddressPool %s", c->address, c->pool);
    if (*c->pool_wanted && !cache_get(c->u->pools, "", c->pool_wanted))
        return "The annotation " POOL_ANNOTATION " does not name an AddressPool";
    return *c->address_wanted ? "spec.loadBalancerIP is in use by another Service, or is not in an "
                                "AddressPool available to this "
                                "one"
                              : arena_printf(c->a,
                                             "No AddressPool for this Service has a free IPv%d "
                                             "address: add addresses to one",
                                             c->family);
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

/* Fills in the status of the balancer, and returns what is to be said of it. */
static const char *choose_all(const struct choice *blank, const struct json *service,
                              struct json *balancer)
{
    struct arena *a = blank->a;
    const char *message = "";
    for (uint32_t i = 0; i < family_count(service) && !a->failed; i++) {
        struct choice c = *blank;
        c.family =
            cstr_eq(json_cstr(json_at(json_path(service, "spec.ipFamilies"), i)), "IPv6") ? 6 : 4;
        choose(&c, service);
        const char *said = a->failed ? NULL : outcome(&c);
        if (said && !cstr_eq(said, message))
            message = arena_printf(a, "%s%s%s", message, i ? ". " : "", said);
        if (!c.address)
            continue;
        struct json *ingress = json_new(a, JSON_OBJECT);
        json_set_cstr(a, ingress, "ip", c.address);
        json_set_cstr(a, ingress, "ipMode", "VIP");
        json_append(a, json_array_at(a, balancer, "ingress"), ingress);
    }
    return a->failed ? NULL : message;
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
    const char *message = choose_all(c, service, balancer);
    const uint32_t given = json_count(json_get(balancer, "ingress"));
    const char *reason = given ? "AddressAssigned" : "NoAddress";
    bool same = given == json_count(all_ingress(service));
    for (const struct json *j = json_first(json_get(balancer, "ingress")); j; j = j->next)
        same &= has_address(service, json_path_cstr(j, "ip"));
    if (!message ||
        (same && cstr_eq(message, json_path_cstr(ctl_condition(service, ADDRESS_POOL_CONDITION),
                                                 "message"))))
        return false;
    ctl_condition_put(c->a, conditions, ADDRESS_POOL_CONDITION, given ? "True" : "False", reason,
                      message, plan_now_text(p));
    json_set(c->a, status, "loadBalancer", balancer);
    json_set_cstr(c->a, service, "apiVersion", "v1");
    json_set_cstr(c->a, service, "kind", "Service");
    plan_event(p, service, given == family_count(service) ? "Normal" : "Warning", reason, COMPONENT,
               message);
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
    const char *promised[] = {withdraw_promise(c.u, a, key), withdraw_promise(c.u, a, key)};
    const bool changed = ours && settle(&c, p, service);
    for (size_t i = 0; i < 2; i++)
        if (promised[i] && !has_address(service, promised[i]))
            cache_index_each(c.u->services, INDEX, WAITING, enqueue, c.u);
    const char *path = client_path(a, NULL, "v1", namespace, "services", name, "status");
    int rc = a->failed ? -E_NOMEM : 0;
    for (const struct json *j = ingress_of(service); changed && j && rc == 0; j = j->next)
        rc = promise(c.u, json_path_cstr(j, "ip"), key);
    if (rc < 0)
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
    const struct json *before = all_ingress(old ? object_read(old, &a) : NULL);
    const struct json *now = all_ingress(new ? object_read(new, &a) : NULL);
    enqueue(u, new ? new : old);
    if (a.failed || (json_count(before) && !json_equal(before, now)))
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
    map_done(&((struct balancers *)unit)->reached, mem_free);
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

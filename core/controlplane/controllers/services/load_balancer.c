/* Decides who provides the addresses of a LoadBalancer Service: an AddressPool, the nodes, or
 * another controller. See load_balancer_int.h. */

#include "controlplane/controllers/services/load_balancer_int.h"
#include "kube/client/plan_outcome.h"
#include "kube/machine_api/route_set.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

enum { KEY_BYTES = 512, OFFER_AGAIN_MS = 500 };

static bool wants_address(const struct json *service)
{
    return cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer") &&
           !json_path_str(service, "spec.loadBalancerClass").n;
}

const struct json *balancer_ingress(const struct json *service)
{
    return json_path(service, "status.loadBalancer.ingress");
}

uint32_t balancer_family_count(const struct json *service)
{
    return json_count(json_path(service, "spec.ipFamilies")) > 1 ? 2 : 1;
}

uint8_t balancer_family(const struct json *service, uint32_t index)
{
    return str_is(json_str(json_at(json_path(service, "spec.ipFamilies"), index)), "IPv6") ? 6 : 4;
}

bool balancer_is_local(const struct json *service)
{
    return cstr_eq(json_path_cstr(service, "spec.externalTrafficPolicy"), "Local");
}

bool balancer_condition_holds(const struct json *service, const char *type)
{
    return condition_is_true(service, type);
}

const char *balancer_token(const char *prefix, struct str name, char ret_token[LB_TOKEN_BYTES])
{
    STR_MUST_FORMAT(ret_token, LB_TOKEN_BYTES, "%s" STR_FMT, prefix, STR_ARG(name));
    return ret_token;
}

static void index_service(const struct json *service, void (*emit)(void *, const char *), void *arg)
{
    const uint32_t count = json_count(balancer_ingress(service));
    const char *sharing_key = address_request_sharing_key(service);
    const bool at_nodes = node_addresses_assigned(service);
    char token[LB_TOKEN_BYTES];
    for (const struct json *e = json_first(balancer_ingress(service)); e && !at_nodes; e = e->next)
        if (json_path_str(e, "ip").n)
            emit(arg, json_path_cstr(e, "ip"));
    node_ports_index(service, emit, arg);
    address_request_index(service, emit, arg);
    if (!wants_address(service))
        return;
    emit(arg, LB_ALL);
    if (count < balancer_family_count(service))
        emit(arg, LB_WAITING);
    if (!count || at_nodes)
        emit(arg, LB_POOLLESS);
    if ((!count || at_nodes) && balancer_is_local(service))
        emit(arg, LB_LOCAL);
    if (count && !at_nodes && *sharing_key)
        emit(arg, address_request_sharing_token(sharing_key, token));
}

static bool enqueue(void *unit, struct object *o)
{
    controller_enqueue_object(((struct ctl_unit *)unit)->controller, o);
    return true;
}

void balancer_enqueue(struct balancers *u, const char *index_value)
{
    cache_index_each(u->services, LB_INDEX, index_value, enqueue, u);
}

/* ---- promises ---- */

bool balancer_await(struct balancer_job *j, const char *index_value)
{
    if (!map_has(&j->u->promised, str_of(index_value)))
        return false;
    j->blocked = true;
    j->a->failed |= map_set(&j->u->blocked, str_of(j->key), NULL, NULL) < 0;
    return true;
}

static void wake_blocked(struct balancers *u)
{
    char text[KEY_BYTES];
    struct map_iter it;
    struct str key;
    void *unused;
    for (map_iter_init(&u->blocked, &it); map_iter_next(&u->blocked, &it, &key, &unused);) {
        if (str_copy(text, sizeof text, key))
            controller_enqueue(u->unit.controller, text);
        map_remove(&u->blocked, key);
    }
}

struct offer {
    struct balancers *u;
    const char *except; /* a key */
};

/* Not at once, or two Services whose writes keep failing would wake each other without a pause. */
static bool offer_again(void *ctx, struct object *o)
{
    const struct offer *offer = ctx;
    char key[KEY_BYTES];
    if (str_format(key, sizeof key, "%s/%s", o->namespace, o->name) && !cstr_eq(key, offer->except))
        controller_enqueue_after(offer->u->unit.controller, key, OFFER_AGAIN_MS);
    return true;
}

/* When the key's last write shows in the cache, or has failed. */
static void withdraw_promises(void *ctx, const char *key)
{
    struct balancers *u = ctx;
    bool any = false, broken = false;
    char text[NET_ADDR_TEXT];
    struct map_iter it;
    struct str value;
    void *to;
    for (map_iter_init(&u->promised, &it); map_iter_next(&u->promised, &it, &value, &to);) {
        if (!cstr_eq(to, key))
            continue;
        any = true;
        broken |=
            !str_copy(text, sizeof text, value) || !cache_index_count(u->services, LB_INDEX, text);
        mem_free(map_remove(&u->promised, value));
    }
    if (any)
        wake_blocked(u);
    if (broken && cache_count(u->pools))
        cache_index_each(u->services, LB_INDEX, LB_WAITING, offer_again, &(struct offer){u, key});
}

static void make_promises(struct balancer_job *j)
{
    for (const struct json *m = json_first(j->promises); m && !j->a->failed; m = m->next) {
        char *copy = mem_strdup(j->key);
        void *former = NULL;
        j->a->failed = !copy || map_set(&j->u->promised, m->key, copy, &former) < 0;
        mem_free(j->a->failed ? copy : former);
    }
}

/* ---- the status ---- */

void balancer_condition_put(struct balancer_job *j, const char *type, bool holds,
                            const char *reason, const char *message)
{
    const struct condition_update update = {.type = type,
                                            .status = condition_status(holds),
                                            .reason = reason,
                                            .message = message,
                                            .now = plan_now_text(j->plan)};
    condition_set(j->a, j->status, &update);
}

struct json *balancer_add_address(struct balancer_job *j, const char *ip, const char *mode)
{
    struct json *all =
        json_array_at(j->a, json_object_at(j->a, j->status, "loadBalancer"), "ingress");
    struct json *entry = json_append(j->a, all, json_new(j->a, JSON_OBJECT));
    json_set_cstr(j->a, entry, "ip", ip);
    json_set_cstr(j->a, entry, "ipMode", mode);
    return entry;
}

enum provider { PROVIDER_NONE, PROVIDER_POOL, PROVIDER_NODES, PROVIDER_OTHER };

static enum provider present_provider(struct balancer_job *j)
{
    if (!json_count(balancer_ingress(j->service)))
        return PROVIDER_NONE;
    if (balancer_condition_holds(j->service, ADDRESS_POOL_CONDITION))
        return PROVIDER_POOL;
    return node_addresses_assigned(j->service) && !node_addresses_replaced(j) ? PROVIDER_NODES
                                                                              : PROVIDER_OTHER;
}

static enum provider next_provider(struct balancer_job *j, enum provider present)
{
    const bool dedicated = json_get(json_path(j->service, "metadata.labels"), DEDICATED_LABEL);
    if (present == PROVIDER_OTHER)
        return present;
    if (j->u->withdraws || !wants_address(j->service))
        return PROVIDER_NONE;
    if (!dedicated && node_addresses_requested(j) && !pool_addresses_kept(j))
        return PROVIDER_NODES;
    if (cache_count(j->u->pools) &&
        (present == PROVIDER_POOL || dedicated || address_request_is_specific(&j->request) ||
         pool_addresses_offered(j)))
        return PROVIDER_POOL;
    return dedicated ? PROVIDER_NONE : PROVIDER_NODES;
}

static void decide(struct balancer_job *j)
{
    const bool pinned = pinned_address_request(j);
    const enum provider next = next_provider(j, present_provider(j));
    if (next != PROVIDER_OTHER)
        json_remove(json_get(j->status, "loadBalancer"), "ingress");
    if (next != PROVIDER_POOL)
        condition_remove(j->status, ADDRESS_POOL_CONDITION);
    if (next != PROVIDER_NODES) {
        condition_remove(j->status, NODE_PORTS_CONDITION);
        condition_remove(j->status, NODE_ADDRESSES_CONDITION);
    }
    if (next == PROVIDER_POOL)
        pool_addresses_assign(j);
    else if (next == PROVIDER_NODES)
        node_addresses_assign(j);
    pinned_address_report(j, next == PROVIDER_POOL || next == PROVIDER_NODES, pinned);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct balancer_job j = {.u = ctx, .a = a, .plan = p, .key = key};
    const char *namespace, *name;
    withdraw_promises(j.u, key);
    if (controller_key(a, key, &namespace, &name) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    if (!(j.object = cache_get(j.u->services, namespace, name)))
        return 0;
    j.service = object_json(j.object, a);
    j.status = json_clone(a, json_object_at(a, j.service, "status"));
    j.promises = json_new(a, JSON_OBJECT);
    j.request = address_request_read(a, j.service, true);
    json_set_cstr(a, j.service, "apiVersion", "v1");
    json_set_cstr(a, j.service, "kind", "Service");
    if (!a->failed)
        decide(&j);
    if (!a->failed && !j.blocked && !json_equal(j.status, json_get(j.service, "status"))) {
        make_promises(&j);
        plan_on_failure(p, withdraw_promises);
        json_set(a, j.service, "status", j.status);
        const char *path = client_path(a, NULL, "v1", namespace, "services", name, "status");
        if (!a->failed)
            plan_update(p, path, j.service, j.u->services);
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* Whether another Service may now have or share an address of this one. */
static bool may_free_address(const struct json *before, const struct json *now)
{
    static const char *const paths[] = {"spec", "metadata.annotations",
                                        "status.loadBalancer.ingress"};
    bool changed = false;
    for (size_t i = 0; before && i < sizeof paths / sizeof paths[0]; i++) {
        const struct json *was = json_path(before, paths[i]), *is = json_path(now, paths[i]);
        changed |= json_count(was) && !json_equal(was, is);
    }
    return changed ||
           (json_count(balancer_ingress(before)) &&
            !cstr_eq(address_request_sharing_key(before), address_request_sharing_key(now)));
}

static void service_changed(void *unit, struct object *old, struct object *new)
{
    struct balancers *u = unit;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *before = old ? object_read(old, &a) : NULL;
    const struct json *now = new ? object_read(new, &a) : NULL;
    enqueue(u, new ? new : old);
    if (old && !new)
        map_remove(&u->told, str_of(old->uid));
    if (a.failed || (cache_count(u->pools) && may_free_address(before, now)))
        balancer_enqueue(u, a.failed ? LB_ALL : LB_WAITING);
    node_ports_changed(u, before, now);
}

static void pool_changed(void *unit, struct object *old, struct object *new)
{
    (void)old, (void)new;
    balancer_enqueue(unit, LB_ALL);
}

static void done(struct ctl_unit *unit)
{
    struct balancers *u = (struct balancers *)unit;
    map_done(&u->promised, mem_free);
    map_done(&u->blocked, NULL);
    map_done(&u->reached, mem_free);
    map_done(&u->told, NULL);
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
        rc = cache_index_add(u->services, LB_INDEX, index_service);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/apis/machine.keelson.dev/v1alpha1/addresspools", pool_changed,
                             &u->pools);
    return rc < 0 ? rc : node_addresses_start(u);
}

static void withdraw_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    (void)old;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (new && (json_count(json_path(object_read(new, &a), "status.conditions")) || a.failed))
        enqueue(unit, new);
}

int load_balancer_withdraw_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct balancers), "load-balancer", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct balancers *u = (struct balancers *)unit;
    unit->done = done;
    u->withdraws = true;
    rc = ctl_unit_listen(unit, "/api/v1/services", withdraw_changed, &u->services);
    return rc < 0 ? rc : ctl_unit_cache(unit, "/api/v1/nodes", &u->nodes);
}

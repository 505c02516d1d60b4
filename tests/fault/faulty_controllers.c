/*
 * Bugs for tests/cluster/ctl/crashes_test.py. The linker puts these wrappers between the unchanged
 * objects of the binary. An object's label PLACE=FAULT triggers one.
 */
#include "cmd/main/control/standby.h"
#include "controlplane/controllers/objects/garbage.h"
#include "controlplane/scheduler/cycle.h"
#include "lib/base/assert.h"
#include "lib/base/limits.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*,misc-no-recursion,readability-identifier-naming)
 */
typeof(ctl_unit_new) __real_ctl_unit_new, __wrap_ctl_unit_new;
typeof(ctl_index_pod_node) __real_ctl_index_pod_node, __wrap_ctl_index_pod_node;
typeof(cache_index_namespace) __real_cache_index_namespace, __wrap_cache_index_namespace;
typeof(owner_added) __real_owner_added, __wrap_owner_added;
typeof(sched_choose) __real_sched_choose, __wrap_sched_choose;
typeof(sched_state_class) __real_sched_state_class, __wrap_sched_state_class;
typeof(sched_state_expire) __real_sched_state_expire, __wrap_sched_state_expire;
typeof(standby_new) __real_standby_new, __wrap_standby_new;

static volatile bool forever = true;
static int *volatile nowhere;
static controller_reconcile_fn *reconcile_deployment;
static bool timer_fails;

static int recurse(const volatile char *outer)
{
    volatile char frame[256] = {outer[0]};
    return forever ? recurse(frame) + frame[1] : 0;
}

static const char *fault_at(const struct json *object, const char *place)
{
    return json_cstr(json_get(json_path(object, "metadata.labels"), place));
}

static void trigger(const char *fault)
{
    ASSERT(!cstr_eq(fault, "assert"));
    if (cstr_eq(fault, "segfault"))
        *nowhere = 1;
    if (cstr_eq(fault, "overflow"))
        recurse("");
    while (cstr_eq(fault, "spin") && forever)
        continue;
}

static void on_response(void *ctx, const struct client_reply *reply)
{
    (void)ctx;
    (void)reply;
    trigger("segfault");
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    static const struct client_request request = {.method = "GET", .path = "/version"};
    struct ctl_unit *u = ctx;
    struct cache *cache = NULL;
    const char *ns = NULL, *name = NULL;
    ASSERT(cache_set_get(u->ctl->caches, "/apis/apps/v1/deployments", &cache) == 0);
    ASSERT(controller_key(a, key, &ns, &name) == 0);
    const struct json *deployment = object_json(cache_get(cache, ns, name), a);
    trigger(fault_at(deployment, "reconcile"));
    if (*fault_at(deployment, "response"))
        return client_do(&u->client, &request, on_response, NULL, NULL);
    return reconcile_deployment(ctx, key, a, p, err);
}

int __wrap_ctl_unit_new(struct ctl *c, size_t size, const char *name, controller_reconcile_fn *fn,
                        struct ctl_unit **ret_unit)
{
    if (cstr_eq(name, "deployment")) {
        reconcile_deployment = fn;
        fn = reconcile;
    }
    return __real_ctl_unit_new(c, size, name, fn, ret_unit);
}

void __wrap_ctl_index_pod_node(const struct json *tree, void (*emit)(void *, const char *),
                               void *arg)
{
    trigger(fault_at(tree, "node-index"));
    __real_ctl_index_pod_node(tree, emit, arg);
}

void __wrap_cache_index_namespace(const struct json *tree, void (*emit)(void *, const char *),
                                  void *arg)
{
    trigger(fault_at(tree, "namespace-index"));
    __real_cache_index_namespace(tree, emit, arg);
}

void __wrap_owner_added(struct garbage *g, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    trigger(fault_at(object_read(o, &a), "collector-listener"));
    __real_owner_added(g, o);
}

void __wrap_sched_choose(struct sched_cycle *c, const char *nominated, struct sched_choice *ret)
{
    trigger(fault_at(c->pod.class->tree, "scheduler-cycle"));
    __real_sched_choose(c, nominated, ret);
}

struct sched_class *__wrap_sched_state_class(struct sched_state *s, const struct json *pod)
{
    trigger(fault_at(pod, "scheduler-listener"));
    timer_fails |= *fault_at(pod, "scheduler-timer") != 0;
    return __real_sched_state_class(s, pod);
}

void __wrap_sched_state_expire(struct sched_state *s, int64_t now_ms)
{
    trigger(timer_fails ? "segfault" : "");
    __real_sched_state_expire(s, now_ms);
}

/* Followers of a small cluster keep a standby scheduler too. */
int __wrap_standby_new(const struct standby_options *o, struct standby **ret_standby,
                       struct err *err)
{
    struct standby_options small = *o;
    small.min_pods = 0;
    return __real_standby_new(&small, ret_standby, err);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*,misc-no-recursion,readability-identifier-naming)
 */

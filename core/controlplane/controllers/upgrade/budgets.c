/* See budgets.h. */
#include "controlplane/controllers/upgrade/budgets.h"

#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "lib/codec/selector.h"

struct budget {
    struct budget *next; /* by name */
    const struct object *object;
    struct selector selector;
    struct str label_value; /* that all its pods have, or "" */
    int64_t desired, expected;
    bool observed, failed; /* by the disruption controller */
    bool always_evicts_unhealthy;
    bool counted, has_down_pods;
    int64_t healthy;           /* if has_down_pods */
    int64_t staying, per_node; /* healthy pods on the node; DaemonSet and static ones among them */
};

struct upgrade_budget_namespace {
    struct upgrade_budget_namespace *next; /* by name */
    const char *name;
    struct budget *budgets;
};

struct loader {
    struct arena *arena;
    struct upgrade_budget_namespace *namespace;
};

/* The arena's limit grows by what a budget takes, or one namespace could fail every Upgrade. */
static struct budget *budget_new(struct arena *a, const struct json *stored_selector)
{
    const size_t cap_bytes = a->cap_bytes, used_bytes = a->used_bytes;
    a->cap_bytes += LIMIT_REQUEST_ARENA;
    const struct json *selector = json_clone(a, stored_selector);
    struct budget *budget = arena_zalloc(a, sizeof *budget);
    const int rc = budget ? selector_from_object(a, selector, &budget->selector, NULL) : -E_NOMEM;
    a->cap_bytes = cap_bytes + (a->used_bytes - used_bytes);
    if (rc < 0)
        return NULL;
    budget->label_value = json_str(json_first(json_get(selector, "matchLabels")));
    return budget;
}

static bool load_budget(void *ctx, struct object *o)
{
    struct loader *l = ctx;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_json(o, &scratch), *status = json_get(tree, "status");
    struct budget *budget = budget_new(l->arena, json_path(tree, "spec.selector"));
    struct budget **at = &l->namespace->budgets;
    l->arena->failed |= !tree;
    if (!budget)
        return !l->arena->failed;
    budget->object = o;
    budget->desired = json_path_i64(status, "desiredHealthy", 0);
    budget->expected = json_path_i64(status, "expectedPods", 0);
    budget->observed = json_path_i64(status, "observedGeneration", 0) >=
                       json_path_i64(tree, "metadata.generation", 0);
    budget->failed =
        str_is(json_path_str(condition_find(tree, "DisruptionAllowed"), "reason"), "SyncFailed");
    budget->always_evicts_unhealthy =
        str_is(json_path_str(tree, "spec.unhealthyPodEvictionPolicy"), "AlwaysAllow");
    while (*at && strcmp((*at)->object->name, o->name) < 0)
        at = &(*at)->next;
    budget->next = *at;
    *at = budget;
    return true;
}

static struct budget *budgets_in(struct upgrade_budgets *b, const char *namespace)
{
    struct upgrade_budget_namespace **at = &b->namespaces;
    while (*at && strcmp((*at)->name, namespace) < 0)
        at = &(*at)->next;
    if (*at && cstr_eq((*at)->name, namespace))
        return (*at)->budgets;
    struct loader l = {b->pass->arena, arena_zalloc(b->pass->arena, sizeof **at)};
    if (!l.namespace)
        return NULL;
    l.namespace->name = upgrade_text(b->pass, "%s", namespace);
    l.namespace->next = *at;
    *at = l.namespace;
    cache_index_each(b->pass->controller->budgets, "namespace", namespace, load_budget, &l);
    return l.namespace->budgets;
}

static bool relies_on(const struct budget *budget, const struct json *pod)
{
    return ctl_pod_active(pod) && ctl_pod_ready(pod) &&
           selector_matches(&budget->selector, json_path(pod, "metadata.labels"));
}

/* A node on trial may still roll back. */
static bool is_going_down(const struct upgrade_pass *pass, const char *name)
{
    const struct upgrade_node *n = upgrade_node_find(pass, name);
    const unsigned postponed = n && n->awaits_drain ? MAINTENANCE_CONFIGURATION : 0;
    return (n && (n->phase == UPGRADE_REBOOTING || n->phase == UPGRADE_TRIAL)) ||
           (maintenance_find(&pass->maintenance, name)->causes.down & ~postponed);
}

struct count {
    struct upgrade_pass *pass;
    const struct budget *budget;
    const char *without_node;
    int64_t enough, healthy, down;
};

static bool count_pod(void *ctx, struct object *o)
{
    struct count *c = ctx;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    if (!cstr_eq(o->namespace, c->budget->object->namespace) ||
        (c->budget->label_value.n && !object_mentions(o, c->budget->label_value)))
        return true;
    const struct json *pod = object_json(o, &scratch);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    if (pod && relies_on(c->budget, pod) && !cstr_eq(node, c->without_node)) {
        if (is_going_down(c->pass, node))
            c->down++;
        else if (!upgrade_is_evicting(c->pass, node, o))
            c->healthy++;
    }
    c->pass->arena->failed |= scratch.failed;
    return c->healthy < c->enough;
}

static int64_t count_healthy(struct upgrade_pass *pass, const struct budget *budget,
                             const char *without_node, int64_t enough)
{
    struct count c = {pass, budget, without_node, .enough = enough};
    cache_index_each(pass->controller->pods, "namespace", budget->object->namespace, count_pod, &c);
    return c.healthy;
}

static bool has_down_pods(struct upgrade_pass *pass, const struct budget *budget)
{
    struct count c = {pass, budget, "", .enough = INT64_MAX};
    for (const struct maintenance_node *n = pass->maintenance.nodes; n && !c.down; n = n->next)
        if (is_going_down(pass, n->name))
            cache_index_each(pass->controller->pods, "node", n->name, count_pod, &c);
    return c.down;
}

/* After its node has restarted, a pod is Pending again until its init containers have ended. */
static bool is_restarting(const struct json *pod)
{
    if (!str_is(json_path_str(pod, "status.phase"), "Pending"))
        return false;
    const struct json *statuses = json_path(pod, "status.containerStatuses");
    for (const struct json *c = json_first(statuses); c; c = c->next) {
        if (json_path(c, "lastState.terminated") || json_path(c, "state.terminated"))
            return true;
    }
    return false;
}

/* The Eviction API lets any Pending pod go. This is its rule for running pods that are not ready.
 */
static const char *check_restarting_pod(struct upgrade_budgets *b, const struct budget *budget,
                                        const struct json *pod)
{
    for (; budget; budget = budget->next)
        if (!budget->always_evicts_unhealthy &&
            selector_matches(&budget->selector, json_path(pod, "metadata.labels")) &&
            count_healthy(b->pass, budget, "", budget->desired) < budget->desired)
            return upgrade_text(b->pass,
                                "it is restarting, and PodDisruptionBudget %s needs %lld healthy "
                                "pods",
                                budget->object->name, (long long)budget->desired);
    return NULL;
}

/* Unless the budget has pods on a node that is going down, the Eviction API is exact for ready
 * pods. */
const char *upgrade_budgets_charge(struct upgrade_budgets *b, const struct json *pod)
{
    struct budget *budget = budgets_in(b, json_path_cstr(pod, "metadata.namespace"));
    if (is_restarting(pod))
        return check_restarting_pod(b, budget, pod);
    while (budget && !relies_on(budget, pod)) /* the API evicts no pod that has a second one */
        budget = budget->next;
    if (!budget)
        return NULL;
    if (!budget->counted && (budget->has_down_pods = has_down_pods(b->pass, budget)))
        budget->healthy = count_healthy(b->pass, budget, "", INT64_MAX);
    budget->counted = true;
    if (!budget->has_down_pods || budget->healthy-- > budget->desired)
        return NULL;
    return upgrade_text(b->pass,
                        "PodDisruptionBudget %s needs %lld healthy pods, and some of its pods are "
                        "on a node that is out of service",
                        budget->object->name, (long long)budget->desired);
}

static bool add_staying_pod(void *ctx, struct object *o)
{
    struct upgrade_budgets *b = ctx;
    struct budget *budget = budgets_in(b, o->namespace);
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *pod = budget ? object_json(o, &scratch) : NULL;
    b->pass->arena->failed |= scratch.failed;
    for (; pod && budget; budget = budget->next)
        if (relies_on(budget, pod)) {
            budget->staying++;
            budget->per_node += upgrade_pod_belongs_to_node(pod);
        }
    return true;
}

static bool is_out_of_service(const struct upgrade_pass *pass, const struct upgrade_node *n)
{
    return n && n->exists && (!n->ready || is_going_down(pass, n->name));
}

static bool count_peer(void *ctx, struct object *o)
{
    struct count *c = ctx;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_json(o, &scratch);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    c->healthy += selector_matches(&c->budget->selector, json_path(pod, "metadata.labels")) &&
                  node[0] && !cstr_eq(node, c->without_node) &&
                  !is_out_of_service(c->pass, upgrade_node_find(c->pass, node));
    c->pass->arena->failed |= scratch.failed;
    return c->healthy < c->enough;
}

/* expectedPods omits the deleted pods of nodes that are out of service. Each of those nodes is
 * taken to return with as many as this one has. */
static bool is_satisfiable(struct upgrade_budgets *b, const struct budget *budget)
{
    struct count c = {b->pass, budget, b->node, .enough = budget->desired};
    if (budget->expected - budget->staying >= budget->desired)
        return true;
    UPGRADE_EACH_NODE (n, b->pass) {
        if (!cstr_eq(n->name, b->node) && is_out_of_service(b->pass, n))
            c.healthy += budget->per_node;
    }
    cache_index_each(b->pass->controller->pods, "namespace", budget->object->namespace, count_peer,
                     &c);
    return c.healthy >= c.enough;
}

/* `kubectl drain` ignores DaemonSet and static pods. Here they wait for their peers, but not for a
 * budget that could never let them go. */
static const char *check_staying_pods(struct upgrade_budgets *b, const struct budget *budget)
{
    const struct object *o = budget->object;
    if (!budget->staying || (budget->staying == budget->per_node &&
                             (budget->failed || (budget->observed && !is_satisfiable(b, budget)))))
        return NULL;
    if (!budget->observed || budget->failed)
        return upgrade_text(b->pass, "the status of PodDisruptionBudget %s/%s is not current",
                            o->namespace, o->name);
    const int64_t healthy = count_healthy(b->pass, budget, b->node, budget->desired);
    if (healthy >= budget->desired)
        return NULL;
    return upgrade_text(b->pass,
                        "PodDisruptionBudget %s/%s needs %lld healthy pods, and would have %lld "
                        "without the %lld on this node",
                        o->namespace, o->name, (long long)budget->desired, (long long)healthy,
                        (long long)budget->staying);
}

const char *upgrade_budgets_check_reboot(struct upgrade_budgets *b)
{
    const char *why = NULL;
    cache_index_each(b->pass->controller->pods, "node", b->node, add_staying_pod, b);
    for (const struct upgrade_budget_namespace *n = b->namespaces; n; n = n->next)
        for (const struct budget *budget = n->budgets; budget && !why; budget = budget->next)
            why = check_staying_pods(b, budget);
    return why;
}

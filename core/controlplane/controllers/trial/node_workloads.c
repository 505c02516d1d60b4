/* See node_workloads.h. */
#include "controlplane/controllers/trial/node_workloads.h"

#include "controlplane/controllers/objects/graph.h"
#include "lib/base/limits.h"
#include "lib/codec/taint.h"
#include "lib/codec/time.h"

enum { OWNERS_MAX = 8 }; /* references can form a cycle */

static void clear_scratch(struct node_workloads *all)
{
    plan_arena(all->plan)->failed |= all->scratch.failed;
    arena_clear(&all->scratch);
}

static bool is_exempt(const struct json *object)
{
    return str_is(json_str(json_get(json_path(object, "metadata.annotations"), TRIAL_EXEMPT)),
                  "true");
}

bool node_workload_pod_counts(struct arena *a, const struct json *pod)
{
    return trial_workload_of(a, pod) && !is_exempt(pod);
}

struct node_workload *node_workloads_get(struct node_workloads *all, const struct json *reference)
{
    struct arena *a = plan_arena(all->plan);
    const char *name = trial_workload_name(a, reference);
    struct node_workload *w = map_get(&all->by_name, str_of(name));
    if (w)
        return w;
    w = arena_alloc(a, sizeof *w);
    if (!w || map_set(&all->by_name, str_of(name), w, NULL) < 0) {
        a->failed = true;
        return NULL;
    }
    *w = (struct node_workload){
        .next = all->first, .reference = json_clone(a, reference), .name = name};
    all->first = w;
    return w;
}

/* Of the first container that is not ready; or NULL. */
static const char *describe_containers(struct arena *a, const struct json *statuses)
{
    const struct json *s = json_first(statuses);
    while (s && json_path_bool(s, "ready", false))
        s = s->next;
    if (!s)
        return NULL;
    const char *name = json_path_cstr(s, "name");
    const struct json *end = json_path(s, "state.terminated");
    const struct str waiting = json_path_str(s, "state.waiting.reason");
    if (waiting.n && !str_is(waiting, "CrashLoopBackOff"))
        return arena_printf(a, "waits for the container %s (%.40s)", name, waiting.p);
    end = end ? end : json_path(s, "lastState.terminated");
    if (!end)
        return arena_printf(a, "runs the container %s, which is not ready", name);
    return arena_printf(a, "last had exit code %lld (%.40s) in the container %s",
                        (long long)json_path_i64(end, "exitCode", 0), json_path_cstr(end, "reason"),
                        name);
}

/* A rollback deletes the pod with its logs, so this may be all that remains of it. */
static const char *describe_pod(struct arena *a, const struct json *pod)
{
    const char *text = describe_containers(a, json_path(pod, "status.initContainerStatuses"));
    text = text ? text : describe_containers(a, json_path(pod, "status.containerStatuses"));
    return text ? text : "is not Ready";
}

static bool add_pod(void *ctx, struct object *o)
{
    struct node_workloads *all = ctx;
    const struct json *pod = object_json(o, &all->scratch);
    const struct json *reference = trial_workload_of(&all->scratch, pod);
    struct node_workload *w = reference ? node_workloads_get(all, reference) : NULL;
    if (w) {
        health_workload_add_pod(&w->state, pod, plan_now_s(all->plan) * 1000);
        w->pod_count++;
        w->exempt |= is_exempt(pod);
        if (health_pod_is_active(pod) && !health_pod_is_ready(pod))
            w->unready_pod = arena_printf(plan_arena(all->plan), "%s %s", o->name,
                                          describe_pod(&all->scratch, pod));
    }
    clear_scratch(all);
    return true;
}

void node_workloads_init(struct node_workloads *all, struct ctl *ctl, struct plan *p,
                         const char *node)
{
    *all = (struct node_workloads){.ctl = ctl, .plan = p};
    arena_init(&all->scratch, LIMIT_RECONCILE_ARENA);
    if (cache_set_get(ctl->caches, "/api/v1/pods", &all->pods) < 0 || !cache_synced(all->pods) ||
        cache_index_add(all->pods, "node", ctl_index_pod_node) < 0 ||
        cache_index_add(all->pods, "controller", cache_index_controller) < 0)
        all->incomplete = true;
    else
        cache_index_each(all->pods, "node", node, add_pod, all);
}

void node_workloads_done(struct node_workloads *all)
{
    map_done(&all->by_name, NULL);
    arena_done(&all->scratch);
}

struct pod_count {
    struct node_workloads *all;
    struct health_replicas replicas;
};

static bool count_pod(void *ctx, struct object *o)
{
    struct pod_count *count = ctx;
    const struct json *pod = object_json(o, &count->all->scratch);
    if (trial_workload_of(&count->all->scratch, pod)) {
        count->replicas.desired += health_pod_is_active(pod);
        count->replicas.ready += health_pod_is_ready(pod);
    }
    clear_scratch(count->all);
    return true;
}

static struct health_replicas count_replicas(struct node_workloads *all,
                                             const struct node_workload *w, const struct object *o,
                                             int64_t min_desired)
{
    const char *kind = json_path_cstr(w->reference, "kind");
    const struct json *object = object_json(o, &all->scratch);
    struct pod_count count = {.all = all};
    if (cstr_eq(kind, "Pod"))
        return (struct health_replicas){w->state.ready + w->state.unready + w->state.evicted,
                                        w->state.ready};
    /* Of a custom resource, whatever its kind is called, only the metadata is cached. */
    if (json_get(object, "spec") && health_workload_replicas(kind, object, &count.replicas)) {
        /* Its status may still count pods that this node has lost. */
        const int64_t max_ready = (int64_t)cache_index_count(all->pods, "controller", o->uid) -
                                  w->pod_count + w->state.ready;
        if (count.replicas.ready > max_ready)
            count.replicas.ready = max_ready;
        return count.replicas;
    }
    cache_index_each(all->pods, "controller", o->uid, count_pod, &count);
    if (count.replicas.desired < min_desired)
        count.replicas.desired = min_desired;
    return count.replicas;
}

/* False if objects of that kind cannot be read now. *ret_object is NULL if it does not exist. */
static bool look_up(struct node_workloads *all, const struct json *reference, const char *namespace,
                    const struct object **ret_object)
{
    const struct graph *g = all->ctl->graph;
    const struct graph_resource *r = g && graph_usable(g) ? graph_find(g, reference) : NULL;
    if (!r || !r->cache || !cache_synced(r->cache)) {
        all->incomplete |= r && r->type.origin == GRAPH_BUILT_IN;
        return false;
    }
    *ret_object =
        cache_get(r->cache, r->type.namespaced ? namespace : "", json_path_cstr(reference, "name"));
    return true;
}

bool node_workload_resolve(struct node_workloads *all, struct node_workload *w, int64_t min_desired)
{
    const char *namespace = json_path_cstr(w->reference, "namespace");
    const struct json *reference = w->reference;
    const struct object *o, *first = NULL;
    w->version = 0;
    for (int depth = 0; reference && depth < OWNERS_MAX; depth++) {
        if (!look_up(all, reference, namespace, &o)) {
            w->version = 0;
            break;
        }
        const struct json *object = o ? object_json(o, &all->scratch) : NULL;
        if (!o || o->deleting || is_exempt(object)) {
            clear_scratch(all);
            return false;
        }
        const char *name =
            arena_printf(plan_arena(all->plan), "%s %s%s%s", json_path_cstr(reference, "kind"),
                         o->namespace, o->namespace[0] ? "/" : "", o->name);
        w->name = name ? name : w->name;
        /* A mirror pod is replaced by a reboot, or by the very change that is on trial. */
        if (!json_get(json_path(object, "metadata.annotations"), "kubernetes.io/config.mirror"))
            w->version += (uint32_t)str_hash_stable(str_of(o->uid)) +
                          (uint32_t)json_path_i64(object, "metadata.generation", 0);
        first = first ? first : o;
        reference = trial_controller_of(object);
    }
    w->uid = first ? first->uid : NULL;
    w->state.cluster =
        first ? count_replicas(all, w, first, min_desired)
              : (struct health_replicas){w->state.ready + w->state.unready, w->state.ready};
    clear_scratch(all);
    return !w->exempt;
}

bool node_workload_is_unedited(const struct node_workload *w, const struct json *entry)
{
    const int64_t version = json_path_i64(entry, "version", 0);
    return !version || !w->version || version == w->version;
}

/* The taints that follow from the node's conditions excuse no workload. */
static bool admits(struct arena *a, const struct json *node, const struct json *tolerations)
{
    static const char cordon[] =
        "{\"key\":\"node.kubernetes.io/unschedulable\",\"effect\":\"NoSchedule\"}";
    for (const struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next)
        if (!str_is(json_path_str(t, "effect"), "PreferNoSchedule") &&
            !str_starts(json_path_str(t, "key"), STR("node.kubernetes.io/")) &&
            !taint_tolerated(tolerations, t))
            return false;
    return !json_path_bool(node, "spec.unschedulable", false) ||
           taint_tolerated(tolerations, ctl_tree(a, cordon));
}

struct pod_search {
    struct node_workloads *all;
    const struct json *node;
    bool found;
};

static bool find_admitted_pod(void *ctx, struct object *o)
{
    struct pod_search *s = ctx;
    const struct json *pod = object_json(o, &s->all->scratch);
    s->found = !health_pod_is_ready(pod) &&
               admits(&s->all->scratch, s->node, json_path(pod, "spec.tolerations"));
    clear_scratch(s->all);
    return !s->found;
}

bool node_workload_can_return(struct node_workloads *all, const struct node_workload *w,
                              const struct json *node)
{
    const bool stayed = str_is(json_path_str(w->reference, "kind"), "Pod");
    struct pod_search s = {all, node, .found = stayed || admits(&all->scratch, node, NULL)};
    clear_scratch(all);
    if (!s.found && w->uid)
        cache_index_each(all->pods, "controller", w->uid, find_admitted_pod, &s);
    return s.found;
}

struct replacement_count {
    struct node_workloads *all;
    const char *node;
    int64_t drain_start_ms;
    struct node_workload_pods pods;
};

static bool count_replacement(void *ctx, struct object *o)
{
    struct replacement_count *c = ctx;
    const struct json *pod = object_json(o, &c->all->scratch);
    const struct str node = json_path_str(pod, "spec.nodeName");
    const int64_t created_ms = time_text_ms(json_path_str(pod, "metadata.creationTimestamp"), 0);
    if (!c->pods.unready && node.n && health_pod_is_active(pod) && !health_pod_is_ready(pod))
        c->pods.unready = arena_printf(plan_arena(c->all->plan), "%s on the node %s %s", o->name,
                                       node.p, describe_pod(&c->all->scratch, pod));
    c->pods.scheduled += node.n && health_pod_is_active(pod);
    c->pods.replacements +=
        health_pod_is_ready(pod) && !str_is(node, c->node) && created_ms >= c->drain_start_ms;
    clear_scratch(c->all);
    return true;
}

struct node_workload_pods node_workload_count_pods(struct node_workloads *all,
                                                   const struct node_workload *w, const char *node,
                                                   int64_t drain_start_ms)
{
    struct replacement_count c = {.all = all, .node = node, .drain_start_ms = drain_start_ms};
    if (w->uid)
        cache_index_each(all->pods, "controller", w->uid, count_replacement, &c);
    return c.pods;
}

/* Records a node's state before a change. See trial.h. */
#include "controlplane/controllers/trial/node_workloads.h"
#include "kube/health/node.h"
#include "lib/base/limits.h"

#define API "/apis/machine.keelson.dev/v1alpha1/"

enum {
    TRIAL_WORKLOADS_MAX_BYTES = 128 * 1024, /* half of what an object's annotations may hold */
    CACHE_WAIT_MS = 200,
};

static struct json *entry_of(struct arena *a, const struct node_workload *w)
{
    json_set_i64(a, w->reference, "version", w->version);
    json_set_i64(a, w->reference, "clusterReady", w->state.cluster.ready);
    json_set_i64(a, w->reference, "ready", w->state.ready);
    json_set_i64(a, w->reference, "runs", w->state.runs);
    return w->reference;
}

static void add_workloads(struct node_workloads *all, const struct json *node, struct json *list)
{
    struct arena *a = plan_arena(all->plan);
    size_t bytes = 0, omitted = 0;
    for (struct node_workload *w = all->first; w && !a->failed; w = w->next) {
        if (!node_workload_resolve(all, w, 0) || !health_workload_is_healthy(&w->state))
            continue;
        struct json *entry = entry_of(a, w);
        CLEANUP_FREE char *text = ctl_text(entry);
        a->failed |= !text;
        bytes += str_of(text).n + 1;
        if (bytes <= TRIAL_WORKLOADS_MAX_BYTES)
            json_append(a, list, entry);
        else
            omitted++;
    }
    const char *message = arena_printf(
        a,
        "The trial checks %u workloads and omits %zu, because their list exceeds %d KiB. To "
        "choose which, annotate the least important with " TRIAL_EXEMPT "=true",
        (unsigned)json_count(list), omitted, TRIAL_WORKLOADS_MAX_BYTES / 1024);
    if (omitted && message)
        plan_event(all->plan, node, "Warning", "WorkloadsNotChecked", TRIAL_COMPONENT, message);
}

struct leader_search {
    struct cache *machines, *members;
    const char *node; /* on trial */
    bool found, may_be_older;
};

/* Takes a Member or a NodeMachine. A host's binary can be replaced at any time. */
static bool check_leader(void *ctx, struct object *o)
{
    struct leader_search *s = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct object *machine = cache_get(s->machines, "", o->name);
    const struct json *status = machine ? json_get(object_json(machine, &a), "status") : NULL;
    if (!a.failed && !json_path_bool(status, "controlPlane", false) &&
        !cache_get(s->members, "", o->name))
        return true;
    s->found = true;
    s->may_be_older |= !cstr_eq(o->name, s->node) && !json_path_bool(status, "appliance", false);
    return !s->may_be_older;
}

/* The maintenance lock keeps the other control plane nodes at their releases during the trial. */
static bool all_leaders_judge(struct ctl *ctl, const char *node)
{
    struct leader_search s = {.node = node};
    if (cache_set_get(ctl->caches, API "nodemachines", &s.machines) < 0 ||
        cache_set_get(ctl->caches, API "members", &s.members) < 0 || !cache_synced(s.members))
        return false;
    cache_each(s.members, check_leader, &s);
    cache_each(s.machines, check_leader, &s);
    return s.found && !s.may_be_older;
}

bool trial_add_baseline(struct ctl *ctl, struct plan *p, const struct trial_change *change,
                        struct json *patch)
{
    struct arena *a = plan_arena(p);
    const struct json *node = object_json(change->node, a);
    const struct json *machine = object_json(change->machine, a);
    struct json *baseline = json_new(a, JSON_OBJECT);
    struct node_workloads all;
    json_set_cstr(a, baseline, "subject", change->subject);
    json_set_cstr(a, baseline, "request", change->request);
    json_set_cstr(a, baseline, "time", change->time);
    json_set_bool(a, baseline, "verdictRequired", all_leaders_judge(ctl, change->node->name));
    json_set(a, baseline, "node", health_node_baseline(a, node, json_get(machine, "status")));
    node_workloads_init(&all, ctl, p, change->node->name);
    add_workloads(&all, node, json_array_at(a, baseline, "workloads"));
    node_workloads_done(&all);
    trial_add_to_patch(a, machine, baseline, ctl_format(ctl), patch);
    if (all.incomplete || a->failed) {
        plan_requeue(p, CACHE_WAIT_MS);
        return false;
    }
    return true;
}

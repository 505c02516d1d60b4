/*
 * Completes a rollback. A drained pod can pass one node's trial on a node without the change, and
 * fail when a later drain moves it to a node with it. Undoing the change on the node on trial does
 * not bring that pod back.
 *
 * A pod is *stranded* if it belongs to a workload of the baseline, was created since the drain
 * began, is on a changed node, and is not ready although it is as old as the trial was long. The
 * changed nodes are cordoned, and it is deleted. They are uncordoned once its replacement has a
 * node. It is not evicted, because a PodDisruptionBudget can protect a pod that is not ready.
 *
 * Removing the baseline ends the recall. It waits while an Upgrade or another change runs, and the
 * node's next request cancels it. See upgrade_int.h.
 */
#include "controlplane/controllers/trial/node_workloads.h"
#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"

enum {
    REPLACEMENT_MS = 5000,         /* for a controller to replace a pod that is gone */
    CORDON_MAX_MS = 5 * 60 * 1000, /* for pods that do not terminate, or fit nowhere else */
};

struct search {
    struct upgrade_pass *pass;
    const struct upgrade_node *node; /* that has undone the change */
    bool of_release;
    int64_t drain_start_ms, trial_ms;
    bool deletes; /* the stranded pods */
    /* Results */
    bool has_stranded, has_young, has_moving;
};

static bool is_changed(const struct search *s, const struct upgrade_node *n)
{
    return n && n->exists && n->appliance &&
           (s->of_release ? !cstr_eq(n->version, s->node->version)
                          : !cstr_eq(n->kernel_arguments, s->node->kernel_arguments));
}

static void delete_pod(const struct search *s, const struct object *pod, const char *node)
{
    struct upgrade_pass *pass = s->pass;
    const struct upgrade_controller *c = pass->controller;
    const char *path =
        client_path(pass->arena, NULL, "v1", pod->namespace, "pods", pod->name, NULL);
    if (!path)
        return;
    plan_delete(pass->plan, path, pod, NULL, c->pods);
    plan_event(pass->plan, object_json(cache_get(c->nodes, "", s->node->name), pass->arena),
               "Warning", "PodMovedBack", UPGRADE_COMPONENT,
               upgrade_text(pass,
                            "Deleted pod %s/%s, which is not ready on %s, so that it is replaced "
                            "on a node without the change that %s has undone",
                            pod->namespace, pod->name, node, s->node->name));
}

static bool check_pod(void *ctx, struct object *o)
{
    struct search *s = ctx;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_json(o, &scratch);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    const int64_t created_ms = time_text_ms(json_path_str(pod, "metadata.creationTimestamp"), 0);
    s->pass->arena->failed |= !pod;
    if (created_ms < s->drain_start_ms || health_pod_is_ready(pod) ||
        !node_workload_pod_counts(&scratch, pod) ||
        (node[0] && !is_changed(s, upgrade_node_find(s->pass, node))))
        return true;
    if (!node[0] || o->deleting) {
        s->has_moving = true;
    } else if (plan_now_s(s->pass->plan) * 1000 - created_ms < s->trial_ms) {
        s->has_young = true;
    } else if (health_pod_is_active(pod)) {
        s->has_stranded = true;
        if (s->deletes)
            delete_pod(s, o, node);
    }
    return true;
}

/* False: the caches are not complete yet. */
static bool search_workloads(struct search *s, const struct json *trial)
{
    const struct upgrade_controller *c = s->pass->controller;
    struct node_workloads all;
    node_workloads_init(&all, c->unit.ctl, s->pass->plan, s->node->name);
    for (const struct json *e = json_first(json_get(trial, "workloads")); e && !all.incomplete;
         e = e->next) {
        struct node_workload *w = node_workloads_get(&all, e);
        if (w && !str_is(json_path_str(e, "kind"), "DaemonSet") &&
            node_workload_resolve(&all, w, 0) && w->uid && node_workload_is_unedited(w, e))
            cache_index_each(all.pods, "controller", w->uid, check_pod, s);
    }
    node_workloads_done(&all);
    return !all.incomplete;
}

/* Returns whether the recall has ended. */
static bool recall(struct search *s, const struct json *trial)
{
    struct upgrade_pass *pass = s->pass;
    struct upgrade_recall *r = &pass->controller->recall;
    const int64_t now_ms = loop_now_ms(pass->controller->unit.client.loop);
    bool resumes = false; /* the recall of a former leader */
    r->since_ms = r->since_ms ? r->since_ms : now_ms;
    if (now_ms - r->since_ms > s->trial_ms + CORDON_MAX_MS ||
        (r->cordons && now_ms - r->cordoned_ms > CORDON_MAX_MS))
        return true;
    s->deletes = s->node->ready;
    UPGRADE_EACH_NODE (n, pass) {
        s->deletes &= n->unschedulable || !is_changed(s, n);
        resumes |= cstr_eq(n->cordon_purpose, UPGRADE_CORDON_RECALL) && !r->cordoned_ms;
    }
    const bool complete = search_workloads(s, trial);
    if (!r->cordons && (resumes || (s->has_stranded && s->node->ready)))
        *r = (struct upgrade_recall){r->since_ms, true, now_ms, now_ms};
    if (s->has_stranded || s->has_moving || !complete)
        r->moving_ms = now_ms;
    r->cordons &= now_ms - r->moving_ms < REPLACEMENT_MS;
    UPGRADE_EACH_NODE (n, pass) {
        n->repels_pods = r->cordons && is_changed(s, n);
        if (n->repels_pods && !n->unschedulable)
            upgrade_set_cordon(pass, n, UPGRADE_CORDON_RECALL);
    }
    return complete && !r->cordons && !s->has_stranded && !s->has_young;
}

bool upgrade_recall(struct upgrade_pass *pass)
{
    struct upgrade_controller *c = pass->controller;
    struct arena *a = pass->arena;
    struct search s = {.pass = pass};
    bool waits = pass->upgrade && !pass->stopped;
    UPGRADE_EACH_NODE (n, pass) {
        s.node = !s.node && n->awaits_recall ? n : s.node;
        waits |= upgrade_phase_disruptive(n->phase) || n->is_reconfiguring;
    }
    if (!s.node || waits) {
        c->recall = (struct upgrade_recall){0};
        return false;
    }
    const struct json *machine = object_json(cache_get(c->machines, "", s.node->name), a);
    const struct json *trial = trial_of(a, machine);
    struct json *patch = json_new(a, JSON_OBJECT);
    s.of_release = str_is(json_path_str(trial, "subject"), "release");
    s.drain_start_ms = time_text_ms(json_path_str(trial, "time"), INT64_MAX);
    s.trial_ms = trial_length_ms(machine, trial);
    if (recall(&s, trial) && !a->failed &&
        trial_add_to_patch(a, machine, NULL, ctl_format(c->unit.ctl), patch)) {
        upgrade_patch_machine(pass, s.node, patch);
        c->recall = (struct upgrade_recall){0};
    }
    return true;
}

/*
 * One DaemonSet on one node: whether it belongs there, what is there, what should be done.
 * Source: kubernetes.io, "DaemonSet" (how pods are scheduled, taints and tolerations).
 */
#include "controlplane/controllers/workloads/daemonset.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "lib/codec/node_selector.h"
#include "lib/codec/taint.h"

/* ---- tolerations ---- */

void daemon_tolerate(struct arena *a, struct json *spec)
{
    static const struct {
        const char *key, *effect;
        bool host_network;
    } own[] = {
        {"node.kubernetes.io/not-ready", "NoExecute", false},
        {"node.kubernetes.io/unreachable", "NoExecute", false},
        {"node.kubernetes.io/disk-pressure", "NoSchedule", false},
        {"node.kubernetes.io/memory-pressure", "NoSchedule", false},
        {"node.kubernetes.io/pid-pressure", "NoSchedule", false},
        {"node.kubernetes.io/unschedulable", "NoSchedule", false},
        {"node.kubernetes.io/network-unavailable", "NoSchedule", true},
    };
    struct json *all = json_array_at(a, spec, "tolerations");
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (own[i].host_network && !json_path_bool(spec, "hostNetwork", false))
            continue;
        struct json *t = json_first(all);
        while (t && !(cstr_eq(json_path_cstr(t, "key"), own[i].key) && cstr_eq(json_path_cstr(t, "effect"), own[i].effect) &&
                      cstr_eq(json_path_cstr(t, "operator"), "Exists")))
            t = t->next;
        if (!t)
            t = json_append(a, all, json_new(a, JSON_OBJECT));
        json_remove(t, "tolerationSeconds");
        json_set_cstr(a, t, "key", own[i].key);
        json_set_cstr(a, t, "operator", "Exists");
        json_set_cstr(a, t, "effect", own[i].effect);
    }
}

/* ---- pods ---- */

const char *daemon_node(const struct json *pod)
{
    const char *node = json_path_cstr(pod, "spec.nodeName");
    const struct json *required =
        json_path(pod, "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
    if (node[0])
        return node;
    for (struct json *t = json_first(json_get(required, "nodeSelectorTerms")); t; t = t->next)
        for (struct json *f = json_first(json_get(t, "matchFields")); f; f = f->next)
            if (cstr_eq(json_path_cstr(f, "key"), "metadata.name") && cstr_eq(json_path_cstr(f, "operator"), "In"))
                return json_cstr(json_first(json_get(f, "values")));
    return "";
}

void daemon_index(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    char value[600];
    const struct json *owner = ctl_controller_of(pod);
    if (!cstr_eq(json_path_cstr(owner, "kind"), "DaemonSet"))
        return;
    /* What does not fit names no DaemonSet or no node. */
    if (str_format(value, sizeof value, "%s/%s", json_path_cstr(owner, "uid"), daemon_node(pod)))
        emit(arg, value);
}

struct reading {
    const struct daemon_want *want;
    struct arena *arena;
    struct place_view *view;
};

static int older(const void *pa, const void *pb)
{
    const struct daemon_pod *a = pa, *b = pb;
    if (a->assigned != b->assigned)
        return a->assigned ? -1 : 1;
    if (a->created_s != b->created_s)
        return a->created_s < b->created_s ? -1 : 1;
    return strcmp(a->object->name, b->object->name);
}

static bool read_pod(void *ctx, struct object *o)
{
    struct reading *r = ctx;
    const struct daemon_want *w = r->want;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_json(o, &a);
    const char *phase = json_path_cstr(pod, "status.phase");
    int64_t wait = 0;
    struct daemon_pod p = {
        .object = o,
        .created_s = ctl_time(json_path(pod, "metadata.creationTimestamp")),
        .assigned = json_path_cstr(pod, "spec.nodeName")[0] != 0,
        .ended = ctl_pod_finished(pod),
        .failed = cstr_eq(phase, "Failed"),
        .updated = cstr_eq(json_cstr(json_get(json_path(pod, "metadata.labels"), "controller-revision-hash")), w->hash),
        .ready = ctl_pod_ready(pod),
        .available = ctl_pod_available(pod, w->min_ready_s, w->now_s, &wait),
        .release = !o->deleting && !ctl_selects(json_path(w->set, "spec.selector"), json_path(pod, "metadata.labels")),
    };
    struct place_view *v = r->view;
    if (wait > 0 && (!v->wait_s || wait < v->wait_s))
        v->wait_s = wait;
    r->arena->failed |= a.failed;
    if (!(p.ended && o->deleting)) /* only a finalizer keeps such a pod */
        v->pods[v->count++] = p;
    return true;
}

/* ---- the node ---- */

static bool selected(const struct json *spec, const char *node, const struct json *labels)
{
    const char *name = json_path_cstr(spec, "nodeName");
    if (name[0] && !cstr_eq(name, node))
        return false;
    CLEANUP_JSON_INDEX struct json_index of_node = json_index_of(labels);
    for (struct json *m = json_first(json_get(spec, "nodeSelector")); m; m = m->next)
        if (!json_equal(json_index_get(&of_node, m->key), m))
            return false;
    const struct json *required =
        json_path(spec, "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
    return json_absent(required) || node_selector_matches(required, node, labels);
}

/* *ret_run: a pod belongs there. *ret_stay: one that is there may stay. */
static void judge(const struct daemon_want *w, const struct json *node, bool *ret_run, bool *ret_stay)
{
    const struct json *labels = json_path(node, "metadata.labels");
    CLEANUP_TOLERATIONS struct tolerations tolerations = {.list = w->tolerations};
    *ret_run = *ret_stay = selected(json_path(w->set, "spec.template.spec"), json_path_cstr(node, "metadata.name"), labels);
    for (struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next) {
        bool leave = cstr_eq(json_path_cstr(t, "effect"), "NoExecute");
        if ((!leave && !cstr_eq(json_path_cstr(t, "effect"), "NoSchedule")) ||
            tolerations_find(&tolerations, t))
            continue;
        *ret_run = false;
        *ret_stay &= !leave;
    }
}

/* ---- what to do ---- */

/* One pod is enough; while an update surges, an old one that serves may stand beside the new one until
 * that is available. */
static void choose(const struct daemon_want *w, struct place_view *v, bool run)
{
    struct daemon_pod *new = NULL, *old = NULL;
    size_t terminating = 0;
    for (size_t i = 0; i < v->count; i++) {
        struct daemon_pod *p = &v->pods[i];
        terminating += p->object->deleting;
        if (p->object->deleting || p->release)
            continue;
        if (p->ended || (!w->surges && (new || old)) || (p->updated ? new : old))
            p->drop = true;
        else if (p->updated)
            new = p;
        else
            old = p;
    }
    if (new && old) {
        old->drop = !old->ready || new->available;
        v->facts |= old->drop ? 0u : 1u << PLACE_SURGING;
    }
    v->create = run && v->count == (w->surges ? terminating : 0);
    if (old && !new)
        v->old = old;
    if ((old && old->available) || (new && new->available))
        v->facts |= 1u << (run ? PLACE_SERVED : PLACE_STRAY_SERVED);
}

static void state_facts(struct place_view *v, bool run)
{
    const struct daemon_pod *first = v->count ? &v->pods[0] : NULL;
    if (!run) {
        v->facts |= first ? 1u << PLACE_STRAY : 0;
        return;
    }
    v->facts |= 1u << PLACE_DESIRED;
    if (first)
        v->facts |= 1u << PLACE_CURRENT | (unsigned)first->ready << PLACE_READY |
                    (unsigned)first->available << PLACE_AVAILABLE | (unsigned)first->updated << PLACE_UPDATED;
}

void place_look(const struct daemon_want *w, struct arena *a, const char *node, struct place_view *ret_view)
{
    char value[600];
    const struct object *o = cache_get(w->ctl->nodes, "", node);
    bool run = false, stay = false;
    *ret_view = (struct place_view){0};
    struct reading r = {w, a, ret_view};
    if (!str_format(value, sizeof value, "%s/%s", w->uid, node))
        return;
    size_t count = cache_index_count(w->ctl->workload.pods, "daemon", value);
    ret_view->pods = arena_alloc(a, (count + 1) * sizeof *ret_view->pods);
    if (!ret_view->pods)
        return;
    cache_index_each(w->ctl->workload.pods, "daemon", value, read_pod, &r);
    qsort(ret_view->pods, ret_view->count, sizeof *ret_view->pods, older);
    if (o)
        judge(w, object_json(o, a), &run, &stay);
    if (o)
        state_facts(ret_view, run);
    if (stay) {
        choose(w, ret_view, run);
        return;
    }
    /* Pods on a node that is gone are the pod garbage collector's; those that never came there, ours. */
    for (size_t i = 0; i < ret_view->count; i++)
        ret_view->pods[i].drop = !ret_view->pods[i].object->deleting && !ret_view->pods[i].release &&
                                 (o || !ret_view->pods[i].assigned);
}

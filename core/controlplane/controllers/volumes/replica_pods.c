/* The pods of a replicated volume, for replica_policy.h. See local_int.h. */
#include <stdlib.h>

#include "controlplane/controllers/nodes/early_eviction.h"
#include "controlplane/controllers/volumes/local_int.h"
#include "kube/machine_api/node_failure.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

enum { RECHECK_MS = 1000, WAIT_MAX_S = 60 };

/* One pod, in an arena of its own. */
struct reading {
    struct local_task *d;
    struct replica_facts *f;
    struct arena *a;
    const struct json *pod, *node;
    const struct json *other; /* the Node that it would move to, or NULL */
    bool is_tied;
};

/* The pod spec of its controller, or NULL. */
static const struct json *template_of(const struct reading *r, const struct object *o)
{
    static const char *const owners[][2] = {
        {"ReplicaSet", "/apis/apps/v1/replicasets"},
        {"StatefulSet", "/apis/apps/v1/statefulsets"},
        {"Job", "/apis/batch/v1/jobs"},
        {"ReplicationController", "/api/v1/replicationcontrollers"}};
    const struct json *reference = ctl_controller_of(r->pod);
    struct cache *cache = NULL;
    for (size_t i = 0; i < sizeof owners / sizeof *owners; i++)
        if (str_is(json_path_str(reference, "kind"), owners[i][0]))
            r->a->failed |= cache_set_get(r->d->u->unit.ctl->caches, owners[i][1], &cache) < 0;
    if (cache && !cache_synced(cache))
        plan_requeue(r->d->p, RECHECK_MS);
    const struct object *owner =
        cache ? cache_get(cache, o->namespace, json_path_cstr(reference, "name")) : NULL;
    return json_path(object_json(owner, r->a), "spec.template.spec");
}

/* As in taint_eviction.c, it begins when the node gets a taint. */
static bool toleration_runs(const struct reading *r, const struct json *toleration)
{
    const int64_t seconds = json_path_i64(toleration, "tolerationSeconds", INT64_MAX);
    for (const struct json *t = json_first(json_path(r->node, "spec.taints")); t; t = t->next) {
        const struct str key = json_path_str(t, "key");
        const int64_t added_s = ctl_time(json_get(t, "timeAdded"));
        if (!added_s || added_s > plan_now_s(r->d->p) + WAIT_MAX_S ||
            (!str_is(key, "node.kubernetes.io/unreachable") &&
             !str_is(key, "node.kubernetes.io/not-ready")))
            continue;
        const int64_t passed_s = plan_now_s(r->d->p) - added_s;
        if (passed_s >= seconds)
            return false;
        if (seconds < INT64_MAX)
            plan_requeue(r->d->p, 1000 * (seconds < passed_s + WAIT_MAX_S ? seconds - passed_s
                                                                          : WAIT_MAX_S));
    }
    return seconds > 0;
}

static const char *why_it_waits(const struct reading *r, const struct json *template)
{
    const struct json *toleration = early_eviction_find_toleration(json_get(r->pod, "spec"));
    if (!r->node)
        return NULL;
    if (!node_lacks_offline_restart(r->node))
        return "the node has pods.offline_restart";
    if (!toleration || (early_eviction_looks_defaulted(r->d->u->unit.ctl, toleration) &&
                        !early_eviction_find_toleration(template)))
        return NULL;
    return toleration_runs(r, toleration) ? "it tolerates an unreachable node" : NULL;
}

static void check_claim(void *ctx, const char *key)
{
    struct reading *r = ctx;
    const struct locals *u = r->d->u;
    const char *name = key ? strchr(key, '/') + 1 : "";
    const struct json *claim =
        object_json(cache_get(u->claims, json_path_cstr(r->pod, "metadata.namespace"), name), r->a);
    const char *volume = json_path_cstr(claim, "spec.volumeName");
    r->a->failed |= !key;
    if (!cstr_eq(volume, json_path_cstr(r->f->record, "metadata.name")))
        r->is_tied |= !storage_reaches(object_json(cache_get(u->volumes, "", volume), r->a),
                                       json_path_cstr(r->other, "metadata.name"),
                                       json_path(r->other, "metadata.labels"));
}

static const char *why_it_is_tied(struct reading *r, const struct json *template)
{
    if (!r->other)
        return NULL;
    if (json_path_str(template, "nodeName").n || !replica_pod_fits(r->pod, r->other))
        return "it cannot be scheduled to the other node";
    r->is_tied = false;
    storage_index_pod_claims(r->pod, check_claim, r);
    return r->is_tied ? "another of its volumes is not available on the other node" : NULL;
}

static bool read_pod(void *ctx, struct object *o)
{
    struct reading *r = ctx;
    struct replica_facts *f = r->f;
    const struct cache *nodes = r->d->u->nodes;
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_RECONCILE_ARENA);
    r->a = &scratch;
    r->pod = object_json(o, r->a);
    const char *node = arena_strdup(r->d->a, json_path_cstr(r->pod, "spec.nodeName"));
    if (node && node[0] && (!ctl_pod_finished(r->pod) || o->deleting)) {
        const struct json *template = template_of(r, o);
        r->node = object_json(cache_get(nodes, "", node), r->a);
        r->other =
            object_json(cache_get(nodes, "", f->nodes[cstr_eq(node, f->nodes[0].name)].name), r->a);
        f->pods[f->pod_count++] =
            (struct replica_pod){.name = o->name,
                                 .node = node,
                                 .node_ready = condition_is_true(r->node, "Ready"),
                                 .terminating = o->deleting,
                                 .has_controller = o->controller_uid[0],
                                 .waits = why_it_waits(r, template),
                                 .tied = why_it_is_tied(r, template)};
    }
    r->d->a->failed |= scratch.failed;
    r->a = NULL;
    return true;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct replica_pod *)a)->name, ((const struct replica_pod *)b)->name);
}

void replica_read_pods(struct local_task *d, const struct json *claim, struct replica_facts *f)
{
    const char *key = claim
                          ? arena_printf(d->a, "%s/%s", json_path_cstr(claim, "metadata.namespace"),
                                         json_path_cstr(claim, "metadata.name"))
                          : NULL;
    const size_t count = key ? cache_index_count(d->u->pods, "claim", key) : 0;
    f->pods = arena_zalloc(d->a, (count + 1) * sizeof *f->pods);
    if (!count || !f->pods)
        return;
    cache_index_each(d->u->pods, "claim", key, read_pod, &(struct reading){.d = d, .f = f});
    qsort(f->pods, f->pod_count, sizeof *f->pods, by_name);
}

void replica_delete_pods(struct local_task *d, const struct replica_facts *f)
{
    const char *namespace = json_path_cstr(f->record, "spec.claim.namespace");
    for (const struct replica_pod *p = f->pods; p < f->pods + f->pod_count; p++) {
        const struct object *o = p->action ? cache_get(d->u->pods, namespace, p->name) : NULL;
        const struct json *pod = object_json(o, d->a);
        const bool forced = p->action == REPLICA_POD_FORCE_DELETE;
        if (!pod || (forced && json_path_i64(pod, "metadata.deletionGracePeriodSeconds", 1) == 0))
            continue;
        struct json *options = json_new(d->a, JSON_OBJECT);
        const char *message =
            arena_printf(d->a, "Deleting the pod: node %s %s, and claim %s is available on node %s",
                         p->node, forced ? "does not respond" : "has no current copy",
                         json_path_cstr(f->record, "spec.claim.name"),
                         f->nodes[cstr_eq(p->node, f->nodes[0].name)].name);
        if (forced)
            json_set_i64(d->a, options, "gracePeriodSeconds", 0);
        if (!message)
            return;
        plan_barrier(d->p); /* its replacement needs the volume's new node affinity */
        ctl_pod_disrupt(d->p, d->u->pods, o, pod, "VolumeFailover", message, false);
        plan_barrier(d->p);
        plan_delete(d->p, ctl_object_path(d->a, NULL, "v1", "pods", pod, NULL), o, options,
                    d->u->pods);
        plan_event_done(d->p, pod, "VolumeFailover", STORAGE_LOCAL, message);
    }
}

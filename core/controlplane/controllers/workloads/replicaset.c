/*
 * ReplicaSet and ReplicationController: as many pods as spec.replicas says, made from spec.template.
 * Source: kubernetes.io, "ReplicaSet"; the order in which pods are given up is upstream's.
 */
#include "kube/client/plan_outcome.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_index.h"
#include "controlplane/controllers/workloads/owned_pods.h"

enum { BURST = 500, LONGEST_PAUSE_S = 60 };

static const struct workload_kind replica_set = {
    .group = "apps",
    .api_version = "apps/v1",
    .kind = "ReplicaSet",
    .plural = "replicasets",
    .collection = "/apis/apps/v1/replicasets",
    .component = "replicaset-controller",
    .skips_finished = true,
};
static const struct workload_kind replication_controller = {
    .api_version = "v1",
    .kind = "ReplicationController",
    .plural = "replicationcontrollers",
    .collection = "/api/v1/replicationcontrollers",
    .component = "replication-controller",
    .plain_selector = true,
    .skips_finished = true,
};

/* The ordinal of a pod is a hash of its node's name. */
enum fact { ACTIVE, PLACED, LABELLED, READY, AVAILABLE, TERMINATING, ENDED };

struct pass {
    struct workload *workload;
    struct plan *plan;
    struct object *object;
    const struct json *set;
    struct owned_pod *pod; /* that is being ranked */
    bool unread;            /* a set of the same Deployment has yet to have its first turn */
};

static void set_count(struct arena *a, struct json *status, const char *key, int64_t v)
{
    if (v || json_get(status, key))
        json_set_i64(a, status, key, v);
}

/* Why there are not as many pods as there should be: what the API said when one was made or
 * deleted, the first time. So a busy server does not count: it would hide a lasting cause. */
static void set_failure(struct arena *a, struct plan *p, struct json *status, int64_t diff,
                        const char *failure)
{
    const bool present = condition_list_find(json_get(status, "conditions"), "ReplicaFailure");
    if (failure && !present && !plan_failure_is_transient(p)) {
        const struct condition_update update = {
            .type = "ReplicaFailure", .status = "True",
            .reason = diff < 0 ? "FailedCreate" : "FailedDelete", .message = failure,
            .now = plan_now_text(p)};
        condition_set(a, status, &update);
    }
    if ((failure || present) && diff == 0)
        condition_remove(status, "ReplicaFailure");
}

static void write_status(const struct workload *w, struct plan *p, struct json *set, const int64_t *counts, int64_t diff)
{
    struct arena *a = plan_arena(p);
    const struct json *before = json_clone(a, json_get(set, "status"));
    struct json *status = json_object_at(a, set, "status");

    json_set_i64(a, status, "replicas", counts[ACTIVE]);
    set_count(a, status, "fullyLabeledReplicas", counts[LABELLED]);
    set_count(a, status, "readyReplicas", counts[READY]);
    set_count(a, status, "availableReplicas", counts[AVAILABLE]);
    if (!w->kind->plain_selector) /* a ReplicationController has no such field */
        json_set_i64(a, status, "terminatingReplicas", counts[TERMINATING]);
    json_set_i64(a, status, "observedGeneration", json_path_i64(set, "metadata.generation", 0));
    set_failure(a, p, status, diff, diff ? plan_failure(p, diff < 0 ? "POST" : "DELETE") : NULL);
    char *path = ctl_object_path(a, w->kind->group, "v1", w->kind->plural, set, "status");
    if (path && !json_equal(before, status))
        plan_update(p, path, set, w->owners);
}

/* ---- judging pods ---- */

static bool labelled(const struct json *owner, const struct json *pod)
{
    return json_has_strings(json_path(pod, "metadata.labels"), json_path(owner, "spec.template.metadata.labels"));
}

static bool rank_anew(void *workload, struct object *pod)
{
    struct owned_pods *r = map_get(&((struct workload *)workload)->owned_pods_by_uid, str_of(pod->controller_uid));
    struct owned_pod *m = r && r->line.root ? map_get(&r->pods, str_of(pod->name)) : NULL;
    if (m && m->in_line && list_empty(&m->open))
        list_push_back(&r->open, &m->open);
    return true;
}

/* Open are those that have yet to be lined up, or may now stand further in front. */
static struct owned_pod_facts judge(void *ctx, struct arena *a, struct owned_pod *m, const struct ctl_item *item)
{
    const struct pass *s = ctx;
    const struct json *pod = item->tree;
    const char *node = json_path_cstr(pod, "spec.nodeName");
    struct owned_pod_facts v = {.open = true, .ordinal = (int64_t)(str_hash_stable(str_of(node)) >> 2)};
    (void)a;
    if (!ctl_pod_active(pod))
        return (struct owned_pod_facts){.facts = 1u << (ctl_pod_finished(pod) ? ENDED : TERMINATING)};
    bool available = ctl_pod_available(pod, json_path_i64(s->set, "spec.minReadySeconds", 0), plan_now_s(s->plan), &v.wait_s);
    v.facts = 1u << ACTIVE | (node[0] != 0) << PLACED | labelled(s->set, pod) << LABELLED | ctl_pod_ready(pod) << READY |
              available << AVAILABLE;
    if (v.ordinal != m->is.ordinal)
        cache_index_each(s->workload->pods, "node", node, rank_anew, s->workload);
    return v;
}

/* ---- giving up pods ---- */

static bool note_unread(void *ctx, struct object *set)
{
    struct pass *s = ctx;
    s->unread |= !map_has(&s->workload->owned_pods_by_uid, str_of(set->uid));
    return true;
}

static bool count_beside(void *ctx, struct object *set)
{
    struct pass *s = ctx;
    const struct owned_pods *r = map_get(&s->workload->owned_pods_by_uid, str_of(set->uid));
    if (r)
        s->pod->standing.beside -= owned_pods_at(r, PLACED, s->pod->is.ordinal);
    return true;
}

/* Pods that share a node with others of the same Deployment go first. True: its place has changed. */
static bool line_up(struct pass *s, struct owned_pods *r, struct owned_pod *m)
{
    s->pod = m;
    m->standing.beside = 0;
    list_remove(&m->open);
    if (s->object->controller_uid[0])
        cache_index_each(s->workload->owners, "controller", s->object->controller_uid, count_beside, s);
    return owned_pods_rank(r, m, plan_now_s(s->plan));
}

/* A pod that has aged, or lost neighbours, is found out when its turn seems to have come. */
static int give_up(struct pass *s, struct owned_pods *r, size_t excess)
{
    const struct ordered_entry *e;
    while (!list_empty(&r->open))
        line_up(s, r, LIST_OF(r->open.next, struct owned_pod, open));
    for (size_t i = 0; i < excess && (e = ordered_nth(&r->line, i));)
        i += !line_up(s, r, e->value);
    for (size_t i = 0; i < excess && (e = ordered_nth(&r->line, i)); i++) {
        const struct owned_pod *m = e->value;
        const struct ctl_item item = {.object = cache_get(s->workload->pods, s->object->namespace, m->name)};
        workload_delete(s->workload, s->plan, s->set, &item);
    }
    return r->broken ? -E_NOMEM : 0;
}

/* ---- one pass ---- */

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    static const char *const basis[] = {"spec.template.metadata.labels", "spec.minReadySeconds", NULL};
    struct workload *w = ctx;
    const char *ns, *name;
    struct owned_pods *r;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(w->owners, ns, name);
    struct json *set = object_json(o, a);
    if (!set)
        return o ? -E_NOMEM : 0;
    plan_report_failures(p, set, w->kind->component);
    struct pass s = {w, p, o, set, NULL, false};
    rc = owned_pods_open(w, p, set, &(struct owned_pods_rules){judge, &s, basis, .ranked = 1u << PLACED}, &r);
    if (rc <= 0)
        return rc;
    int64_t diff = o->deleting ? 0 : r->counts[ACTIVE] - json_path_i64(set, "spec.replicas", 1);
    if (diff > 0)
        cache_index_each(w->owners, "controller", o->controller_uid, note_unread, &s);
    if (s.unread) {
        plan_requeue(p, 1);
        return 0;
    }
    write_status(w, p, set, r->counts, diff);
    if (diff > 0)
        return give_up(&s, r, diff < BURST ? (size_t)diff : BURST);
    int64_t ended = r->counts[ENDED]; /* a second for each */
    if (diff && workload_pauses(p, r->ended_made_s, ended < LONGEST_PAUSE_S ? ended : LONGEST_PAUSE_S))
        return 0;
    for (int64_t i = 0; i < -diff && i < BURST && workload_has_room(p, i); i++) {
        workload_pace(p, i);
        workload_create(w, p, set, workload_pod(w, p, set, json_path(set, "spec.template")));
    }
    return 0;
}

static int start(struct ctl *c, const char *name, const struct workload_kind *kind)
{
    struct workload *w;
    int rc = workload_new(c, sizeof *w, name, kind, reconcile, NULL, &w);
    if (rc < 0)
        return rc;
    rc = owned_pods_init(w);
    if (rc == 0)
        rc = cache_index_add(w->pods, "node", ctl_index_pod_node);
    return rc < 0 ? rc : cache_index_add(w->owners, "controller", cache_index_controller);
}

int replicaset_start(struct ctl *c)
{
    return start(c, "replicaset", &replica_set);
}

int replication_controller_start(struct ctl *c)
{
    return start(c, "replicationcontroller", &replication_controller);
}

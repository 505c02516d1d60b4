/* See early_eviction.h. */
#include "controlplane/controllers/nodes/early_eviction.h"

#include <stdlib.h>

#include "kube/machine_api/cluster_switch.h"
#include "kube/machine_api/node_failure.h"
#include "lib/base/limits.h"
#include "lib/ipc/disable.h"

#define COMPONENT   "node-controller"
#define UNREACHABLE "node.kubernetes.io/unreachable"

int early_eviction_init(struct early_eviction *e, struct ctl_unit *u)
{
    e->ctl = u->ctl;
    int rc = ctl_unit_cache(u, "/api/v1/pods", &e->pods);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/namespaces", &e->namespaces);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/apis/apps/v1/replicasets", &e->replica_sets);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/replicationcontrollers", &e->replication_controllers);
    return rc;
}

bool early_eviction_is_on(const struct early_eviction *e, struct arena *a)
{
    const struct json *key = json_path(e->ctl->settings, "node_failure.early_eviction");
    if (!e->ctl->try_moves || disable_has_controller(e->ctl->disabled, "taint-eviction"))
        return false;
    if (!json_absent(key))
        return json_bool(key, false);
    const struct json *namespace = object_json(cache_get(e->namespaces, "", SWITCH_NAMESPACE), a);
    return cluster_switch(namespace, SWITCH_EARLY_EVICTION) != SWITCH_NEVER;
}

/* ---- one pod ---- */

const struct json *early_eviction_find_toleration(const struct json *spec)
{
    for (const struct json *t = json_first(json_get(spec, "tolerations")); t; t = t->next) {
        const struct str key = json_path_str(t, "key"), effect = json_path_str(t, "effect");
        if ((!key.n || str_is(key, UNREACHABLE)) && (!effect.n || str_is(effect, "NoExecute")))
            return t;
    }
    return NULL;
}

/* The pod may be older than the setting. */
bool early_eviction_looks_defaulted(const struct ctl *c, const struct json *toleration)
{
    const int64_t seconds = json_path_i64(toleration, "tolerationSeconds", -1);
    return str_is(json_path_str(toleration, "key"), UNREACHABLE) &&
           (seconds == DEFAULT_TOLERATION_SECONDS ||
            seconds == json_path_i64(c->settings, "api.default_toleration_seconds",
                                     DEFAULT_TOLERATION_SECONDS));
}

/* The spec in the template of the controller that replaces the pod while it is still being
 * deleted, or NULL. A StatefulSet waits until the pod is gone, and a Job counts it as failed. */
static const struct json *replacement_of(const struct early_eviction *e, struct arena *a,
                                         const struct object *o, const struct json *pod)
{
    const struct json *reference = ctl_controller_of(pod);
    const bool is_set = str_is(json_path_str(reference, "kind"), "ReplicaSet");
    const struct object *owner = cache_get(is_set ? e->replica_sets : e->replication_controllers,
                                           o->namespace, json_path_cstr(reference, "name"));
    if (!owner || owner->deleting || !cstr_eq(owner->uid, o->controller_uid) ||
        disable_has_controller(e->ctl->disabled, is_set ? "replicaset" : "replicationcontroller"))
        return NULL;
    return json_path(object_json(owner, a), "spec.template.spec");
}

/* One whose data could be left behind, or be written by two pods at once. */
static bool has_persistent_volume(const struct json *pod)
{
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (!json_get(v, "projected") && !json_get(v, "configMap") && !json_get(v, "secret") &&
            !json_get(v, "downwardAPI") && !json_get(v, "emptyDir") && !json_get(v, "image"))
            return true;
    return false;
}

static bool never_pulls(const struct json *containers)
{
    for (const struct json *c = json_first(containers); c; c = c->next)
        if (str_is(json_path_str(c, "imagePullPolicy"), "Never"))
            return true;
    return false;
}

/* NULL: only the scheduler can object. */
static const char *why_it_stays(const struct json *pod, const struct json *replacement)
{
    if (!replacement)
        return "no ReplicaSet or ReplicationController would replace it";
    if (early_eviction_find_toleration(replacement))
        return "its template has its own toleration";
    if (json_path_str(replacement, "nodeName").n)
        return "its template names the node";
    if (has_persistent_volume(pod))
        return "it has a PersistentVolumeClaim, a share or a host path; only a replicated volume "
               "can move it sooner";
    if (json_count(json_path(pod, "spec.resourceClaims")) ||
        json_path(pod, "status.extendedResourceClaimStatus"))
        return "it has a ResourceClaim";
    if (never_pulls(json_path(pod, "spec.containers")) ||
        never_pulls(json_path(pod, "spec.initContainers")))
        return "its imagePullPolicy is Never, and other nodes may lack the image";
    return NULL;
}

/* ---- a node's pods ---- */

struct selection {
    const struct early_eviction *e;
    struct plan *plan;
    bool explain;
    struct ctl_list pods;
    int rc;
};

static void explain_stay(const struct selection *s, const struct json *pod, const char *why)
{
    if (s->explain)
        plan_event(s->plan, pod, "Normal", "EarlyEvictionSkipped", COMPONENT,
                   arena_printf(plan_arena(s->plan),
                                "The pod waits for its node until its toleration ends: %s", why));
}

static bool consider(void *ctx, struct object *o)
{
    struct selection *s = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *pod = object_json(o, &a);
    if (!pod || !ctl_pod_active(pod) ||
        !early_eviction_looks_defaulted(s->e->ctl,
                                        early_eviction_find_toleration(json_get(pod, "spec"))))
        return true;
    const char *why = why_it_stays(pod, replacement_of(s->e, &a, o, pod));
    if (why)
        explain_stay(s, pod, why);
    else
        s->rc = ctl_list_add(plan_arena(s->plan), &s->pods, o);
    return s->rc == 0;
}

/* If there is room for only some, the scheduler gives it to those of the highest priority. */
static int by_priority(const void *pa, const void *pb)
{
    const struct ctl_item *a = pa, *b = pb;
    const int64_t of_a = json_path_i64(a->tree, "spec.priority", 0);
    const int64_t of_b = json_path_i64(b->tree, "spec.priority", 0);
    if (of_a != of_b)
        return of_a > of_b ? -1 : 1;
    return strcmp(a->object->uid, b->object->uid);
}

static int keep_those_that_fit(struct selection *s)
{
    struct arena *a = plan_arena(s->plan);
    const struct ctl *c = s->e->ctl;
    const size_t count = s->pods.count;
    const char **uids = arena_alloc(a, count * sizeof *uids);
    const char **refusals = arena_alloc(a, count * sizeof *refusals);
    if (!uids || !refusals)
        return -E_NOMEM;
    qsort(s->pods.at, count, sizeof *s->pods.at, by_priority);
    for (size_t i = 0; i < count; i++)
        uids[i] = s->pods.at[i].object->uid;
    const int rc = c->try_moves(c->client_ctx, a, uids, count, refusals);
    if (rc < 0)
        return rc;
    s->pods.count = 0;
    for (size_t i = 0; i < count; i++)
        if (refusals[i])
            explain_stay(s, s->pods.at[i].tree, refusals[i]);
        else
            s->pods.at[s->pods.count++] = s->pods.at[i];
    return 0;
}

int early_eviction_select(const struct early_eviction *e, struct plan *p, const char *node,
                          bool explain, struct ctl_list *ret_pods)
{
    struct selection s = {.e = e, .plan = p, .explain = explain};
    cache_index_each(e->pods, "node", node, consider, &s);
    if (s.rc == 0 && s.pods.count)
        s.rc = keep_those_that_fit(&s);
    if (s.rc == 0)
        *ret_pods = s.pods;
    return s.rc;
}

/* Without a barrier, so that a pod that cannot be changed holds up no other. */
void early_eviction_evict(const struct early_eviction *e, struct plan *p,
                          const struct ctl_list *pods, const char *node, int64_t silent_s)
{
    struct arena *a = plan_arena(p);
    const char *message = arena_printf(
        a,
        "Evicted early: %s has not responded to other nodes for %lld seconds, the pod has only "
        "the default tolerations, and its replacement fits on another node",
        node, (long long)silent_s);
    for (const struct ctl_item *pod = pods->at; message && pod < pods->at + pods->count; pod++) {
        ctl_pod_disrupt(p, e->pods, pod->object, pod->tree, "DeletionByTaintManager", message,
                        false);
        plan_delete(p, ctl_object_path(a, NULL, "v1", "pods", pod->tree, NULL), pod->object, NULL,
                    e->pods);
        plan_event_done(p, pod->tree, "EarlyEviction", COMPONENT, message);
    }
}

/*
 * Resets the condition DisruptionTarget of a pod that is still not being deleted two minutes later,
 * so that a Job's podFailurePolicy does not take a later failure for a disruption. The kubelet's
 * own condition stays, because it ends a pod without deleting it. Source: KEP-3329.
 */
#include "controlplane/controllers/ctl_int.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

#define CONDITION "DisruptionTarget"

enum { STALE_AFTER_S = 120 };

struct stale_disruption {
    struct ctl_unit unit;
    struct cache *pods;
};

static const struct json *pending_disruption(const struct object *o, const struct json *pod)
{
    const struct json *c = o && !o->deleting ? condition_find(pod, CONDITION) : NULL;
    const bool pending = c && str_is(json_path_str(c, "status"), "True") &&
                         !str_is(json_path_str(c, "reason"), "TerminationByKubelet") &&
                         !ctl_pod_finished(pod);
    return pending ? c : NULL;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct stale_disruption *u = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    const struct object *o = cache_get(u->pods, ns, name);
    struct json *pod = object_json(o, a);
    const struct json *c = pending_disruption(o, pod);
    const char *path = client_path(a, NULL, "v1", ns, "pods", name, "status");
    if (!c || !path)
        return 0;
    const int64_t left_s =
        ctl_time(json_get(c, "lastTransitionTime")) + STALE_AFTER_S - plan_now_s(p);
    if (left_s > 0) {
        plan_requeue(p, 1000 * (left_s < STALE_AFTER_S ? left_s : STALE_AFTER_S));
        return 0;
    }
    const struct condition_update update = {.type = "DisruptionTarget",
                                            .status = "False",
                                            .generation =
                                                json_path_i64(pod, "metadata.generation", 0),
                                            .now = plan_now_text(p)};
    condition_set(a, json_get(pod, "status"), &update);
    plan_update(p, path, pod, u->pods);
    return 0;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (new && !new->deleting && pending_disruption(new, object_read(new, &a)))
        ctl_enqueue_self(unit, old, new);
}

int stale_disruption_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct stale_disruption), "stale-disruption", reconcile, &u);
    return rc < 0 ? rc
                  : ctl_unit_listen(u, "/api/v1/pods", pod_changed,
                                    &((struct stale_disruption *)u)->pods);
}

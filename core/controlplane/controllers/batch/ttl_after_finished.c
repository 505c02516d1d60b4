/* Jobs that ended are deleted spec.ttlSecondsAfterFinished later, with their pods. Source: KEP-592. */
#include "controlplane/controllers/ctl_int.h"

struct ttl {
    struct ctl_unit unit;
    struct cache *jobs;
};

static const struct json *finished(const struct json *job)
{
    static const char *const types[] = {"Complete", "Failed"};
    for (size_t i = 0; i < 2; i++) {
        const struct json *c = ctl_condition(job, types[i]);
        if (cstr_eq(json_path_cstr(c, "status"), "True"))
            return c;
    }
    return NULL;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct ttl *t = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    const struct object *o = cache_get(t->jobs, ns, name);
    const struct json *job = o ? object_json(o, a) : NULL, *end = finished(job),
                      *ttl = json_path(job, "spec.ttlSecondsAfterFinished");
    if (o && !job)
        return -E_NOMEM;
    if (!ctl_time(json_get(end, "lastTransitionTime")) || json_absent(ttl) || o->deleting)
        return 0;
    int64_t left = ctl_time(json_get(end, "lastTransitionTime")) + json_i64(ttl, 0) - plan_now_s(p);
    if (left > 0) {
        plan_requeue(p, left * 1000);
        return 0;
    }
    struct json *options = json_new(a, JSON_OBJECT);
    char *path = ctl_object_path(a, "batch", "v1", "jobs", job, NULL);
    json_set_cstr(a, options, "propagationPolicy", "Foreground");
    /* Its time to live may just have been extended. */
    json_set_path(a, options, "preconditions.resourceVersion", json_clone(a, json_path(job, "metadata.resourceVersion")));
    plan_report_failures(p, job, "ttl-after-finished-controller");
    if (path)
        plan_delete(p, path, o, options, t->jobs);
    return 0;
}

static void changed(void *unit, struct object *old, struct object *new)
{
    if (new && object_mentions(new, STR("\"ttlSecondsAfterFinished\"")))
        ctl_enqueue_self(unit, old, new);
}

int ttl_after_finished_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct ttl), "ttl-after-finished", reconcile, &u);
    return rc < 0 ? rc : ctl_unit_listen(u, "/apis/batch/v1/jobs", changed, &((struct ttl *)u)->jobs);
}

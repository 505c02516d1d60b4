/*
 * Annotates every NodeMachine while there are CertificateRevocations. A node watches its
 * NodeMachine anyway, so it needs a watch of the revocations only in a cluster that has some.
 */
#include "controlplane/controllers/ctl_int.h"
#include "lib/port/credentials.h"

#define MACHINES_PATH "/apis/machine.keelson.dev/v1alpha1/nodemachines"

struct notifier {
    struct ctl_unit unit;
    struct cache *revocations, *machines;
};

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct notifier *n = ctx;
    const struct object *o = cache_get(n->machines, "", key);
    const bool wanted = cache_count(n->revocations) > 0;
    if (!o)
        return 0;
    const struct json *annotations = json_path(object_json(o, a), "metadata.annotations");
    if (wanted != (json_get(annotations, REVOCATIONS_ANNOTATION) != NULL)) {
        struct json *patch = json_new(a, JSON_OBJECT);
        const char *path = arena_printf(a, MACHINES_PATH "/%s", o->name);
        json_set(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
                 REVOCATIONS_ANNOTATION,
                 wanted ? json_new_cstr(a, "true") : json_new(a, JSON_NULL));
        if (!a->failed)
            plan_patch(p, path, "application/merge-patch+json", patch, n->machines,
                       PLAN_TOLERATE_NOT_FOUND);
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static bool enqueue_machine(void *ctx, struct object *o)
{
    controller_enqueue(((struct notifier *)ctx)->unit.controller, o->name);
    return true;
}

static void machine_changed(void *unit, struct object *old, struct object *new)
{
    struct notifier *n = unit;
    (void)old;
    if (new && (cache_count(n->revocations) || object_mentions(new, STR(REVOCATIONS_ANNOTATION))))
        enqueue_machine(n, new);
}

static void revocation_changed(void *unit, struct object *old, struct object *new)
{
    struct notifier *n = unit;
    if (!old || !new)
        cache_each(n->machines, enqueue_machine, n);
}

int revocation_notice_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct notifier), "revocation-notice", reconcile, &u);
    if (rc < 0)
        return rc;
    struct notifier *n = (struct notifier *)u;
    rc = ctl_unit_listen(u, REVOCATIONS_PATH, revocation_changed, &n->revocations);
    return rc < 0 ? rc : ctl_unit_listen(u, MACHINES_PATH, machine_changed, &n->machines);
}

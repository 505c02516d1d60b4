/* See controlplane/api/old_workloads.h. */
#include "controlplane/api/old_workloads.h"

#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/store/format.h"

enum { OWNER_LEVELS = 2 }; /* a pod's ReplicaSet or Job, and its Deployment or CronJob */

static const struct workload_kind {
    const char *api_version, *kind, *group, *plural;
} kinds[] = {
    {"apps/v1", "ReplicaSet", "apps", "replicasets"},
    {"apps/v1", "Deployment", "apps", "deployments"},
    {"apps/v1", "StatefulSet", "apps", "statefulsets"},
    {"apps/v1", "DaemonSet", "apps", "daemonsets"},
    {"batch/v1", "Job", "batch", "jobs"},
    {"batch/v1", "CronJob", "batch", "cronjobs"},
    {"v1", "ReplicationController", "", "replicationcontrollers"},
};

/* NULL: its controller is no workload, or is gone. */
static const struct json *controller_of(const struct write *w, const struct json *object,
                                        const struct store_value **ret_stored)
{
    const struct json *reference = json_first(json_path(object, "metadata.ownerReferences"));
    while (reference && !json_path_bool(reference, "controller", false))
        reference = reference->next;
    for (const struct workload_kind *k = kinds; k < kinds + sizeof kinds / sizeof kinds[0]; k++) {
        if (!str_is(json_path_str(reference, "kind"), k->kind) ||
            !str_is(json_path_str(reference, "apiVersion"), k->api_version))
            continue;
        const struct str key =
            object_key_of(w->a, k->group, k->plural, w->ns, json_path_str(reference, "name"));
        const struct store_value *v = key.p ? store_get(w->api->store, key) : NULL;
        struct json *owner;
        if (!v || object_metadata(w->a, store_value_bytes(v), v->mod_revision, &owner) < 0 ||
            !str_eq(json_path_str(owner, "metadata.uid"), json_path_str(reference, "uid")))
            return NULL;
        *ret_stored = v;
        return owner;
    }
    return NULL;
}

/* The format's key is the first of a new cluster, and is added to one of 0.1.0 after its upgrade.
 */
bool write_is_for_old_workload(const struct write *w)
{
    const struct store_value *format = store_get(w->api->store, STR(STORE_FORMAT_KEY));
    const struct json *object = w->is_create ? w->object : NULL;
    const struct store_value *owner;
    for (int i = 0; i < OWNER_LEVELS && (object = controller_of(w, object, &owner)); i++)
        if (!format || owner->create_revision < format->create_revision)
            return true;
    return false;
}

const struct json *write_source_template(const struct write *w)
{
    const struct store_value *stored;
    struct json *owner;
    if (!controller_of(w, w->object, &stored) ||
        json_parse(w->a, store_value_bytes(stored), &json_options_trusted, &owner, NULL) < 0)
        return NULL;
    /* During a rollout, a StatefulSet also creates pods from its previous template. */
    const struct str revision = json_path_str(owner, "status.currentRevision");
    if (revision.n &&
        str_eq(revision, json_path_str(w->object, "metadata.labels.controller-revision-hash")))
        return json_path(
            object_load(w->api, w->a, "apps", "controllerrevisions", w->ns, revision, NULL),
            "data.spec.template");
    const struct json *job = json_path(owner, "spec.jobTemplate");
    return json_path(job ? job : owner, "spec.template");
}

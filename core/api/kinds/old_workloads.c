/* See old_workloads.h. */
#include "api/kinds/old_workloads.h"

#include "api/object.h"
#include "api/server.h"
#include "store/format.h"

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
                                        int64_t *ret_create_revision)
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
        *ret_create_revision = v->create_revision;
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
    int64_t created = 0;
    for (int i = 0; i < OWNER_LEVELS && (object = controller_of(w, object, &created)); i++)
        if (!format || created < format->create_revision)
            return true;
    return false;
}

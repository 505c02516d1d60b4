/* Defaults and validation of VolumeJobs (kube/volume/volume_job.h). */
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/backup/volume_jobs.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/volume_job_old_form.h"
#include "lib/codec/condition.h"
#include "lib/codec/names.h"

#define CONTROLLER_USER "system:serviceaccount:kube-system:backup-controller"

static const struct kind_field fields[] = {{SELECTABLE("spec.nodeName")}, {.selector = NULL}};

static const struct json *load(struct write *w, const char *group, const char *resource,
                               struct str ns, struct str name)
{
    return name.n ? object_load(w->api, w->a, group, resource, ns, name, NULL) : NULL;
}

static const struct json *volume_of(struct write *w, const struct json *spec)
{
    const struct json *claim =
        load(w, "", "persistentvolumeclaims", json_path_str(spec, "claim.namespace"),
             json_path_str(spec, "claim.name"));
    return load(w, "", "persistentvolumes", STR(""), json_path_str(claim, "spec.volumeName"));
}

struct ready_search {
    struct write *w;
    struct str node; /* stays as it is if none is ready */
};

static bool is_ready(struct write *w, struct str node)
{
    return condition_is_true(load(w, "", "nodes", STR(""), node), "Ready");
}

static bool keep_if_ready(void *ctx, struct store_value *v)
{
    struct ready_search *s = ctx;
    struct str ns, name;
    object_key_split(store_value_key(v), false, &ns, &name);
    if (!is_ready(s->w, name))
        return true;
    s->node = arena_str(s->w->a, name);
    return false;
}

/* Without a volume: the node that has backed the source up. If that is gone, or is down and the
 * target is a bucket, any that is ready. */
static struct str node_for_listing(struct write *w, const struct json *spec)
{
    const struct json *restore = json_get(spec, "restore");
    const struct json *backup =
        load(w, MACHINE_GROUP, "backups", STR(""), json_path_str(restore, "backupName"));
    const struct str ns = json_path_str(restore, "source.namespace");
    const struct str name = json_path_str(restore, "source.name");
    const struct json *entry =
        volume_backup_entry(backup, ns.n ? ns : json_path_str(spec, "claim.namespace"),
                            name.n ? name : json_path_str(spec, "claim.name"));
    const bool is_local = json_path_str(backup, "spec.volumes.disk").n ||
                          json_path_str(backup, "spec.volumes.path").n;
    struct ready_search s = {w, json_path_str(restore, "source.node")};
    struct store_snapshot *snapshot;
    if (!s.node.n)
        s.node = json_path_str(entry, "node");
    if (is_ready(w, s.node) || (is_local && load(w, "", "nodes", STR(""), s.node)) ||
        store_snapshot_take(w->api->store, &snapshot) < 0)
        return s.node;
    store_snapshot_range(snapshot, STR("/core/nodes/"), STR("/core/nodes0"), keep_if_ready, &s);
    store_snapshot_release(snapshot);
    return s.node;
}

static void prepare_create(struct write *w)
{
    struct json *spec = json_object_at(w->a, w->object, "spec");
    const struct store_value *id = store_get(w->api->store, STR(BACKUP_CLUSTER_ID_KEY));
    json_remove(w->object, "job");
    json_set_str(w->a, spec, "cluster", id ? store_value_bytes(id) : STR(""));
    if (json_path_str(spec, "nodeName").n || volume_job_type(w->object) != VOLUME_JOB_LIST)
        return;
    const struct json *volume = volume_of(w, spec);
    const struct str node = str_of(storage_node_of_volume(volume));
    json_set_str(w->a, spec, "nodeName", node.n ? node : node_for_listing(w, spec));
    if (node.n)
        json_set_str(w->a, spec, "volumeName", json_path_str(volume, "metadata.name"));
}

static void prepare_update(struct write *w)
{
    json_remove(w->object, "job");
}

static void check_name(struct write *w, const struct field *f, struct str value,
                       const char *(*rule)(struct str))
{
    if (value.n)
        field_check_name(&w->errors, f, value, rule);
    else
        field_required(&w->errors, f, "");
}

/* The leader and the nodes trust the other jobs, and find them by their names. */
static void check_author(struct write *w, const struct field *f, const struct json *spec)
{
    static const char reason[] = "only the control plane may create such a job";
    if (cstr_eq(w->r->user.name, CONTROLLER_USER))
        return;
    if (volume_job_type(w->object) != VOLUME_JOB_LIST)
        field_forbidden(&w->errors, FIELD(f, "type"), reason);
    else if (json_get(spec, "point") || json_get(spec, "restoreUID") ||
             json_get(spec, "backupName"))
        field_forbidden(&w->errors, f, reason);
    if (volume_job_name_is_reserved(json_path_str(w->object, "metadata.name")))
        field_forbidden(&w->errors, FIELD(FIELD(NULL, "metadata"), "name"), reason);
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec"), *claim = FIELD(f, "claim");
    const struct json *spec = json_get(w->object, "spec");
    const enum volume_job_type type = volume_job_type(w->object);
    const struct str node = json_path_str(spec, "nodeName");
    if (!w->is_create)
        return;
    if (!store_has_volume_jobs(w->api->store))
        field_forbidden(&w->errors, f, VOLUME_JOBS_NEED_FORMAT);
    if (type == VOLUME_JOB_TYPES)
        field_invalid_str(&w->errors, FIELD(f, "type"), json_path_str(spec, "type"),
                          "must be Backup, Verify, List, Restore or Check");
    check_author(w, f, spec);
    check_name(w, FIELD(f, "nodeName"), node, names_dns1123_subdomain);
    if (type != VOLUME_JOB_VERIFY) {
        check_name(w, FIELD(claim, "namespace"), json_path_str(spec, "claim.namespace"),
                   names_dns1123_label);
        check_name(w, FIELD(claim, "name"), json_path_str(spec, "claim.name"),
                   names_dns1123_subdomain);
    }
    if (type == VOLUME_JOB_LIST || type == VOLUME_JOB_RESTORE)
        volume_restore_validate_spec(w, FIELD(f, "restore"), json_get(spec, "restore"));
    if (type == VOLUME_JOB_LIST &&
        volume_job_old_form_is_needed(load(w, MACHINE_GROUP, "nodemachines", STR(""), node)))
        field_invalid_str(&w->errors, FIELD(f, "nodeName"), node,
                          "that node cannot list backups until it is upgraded");
}

static void validate_update(struct write *w)
{
    static const char *const mutable[] = {"time", "dueTime", "verifyPart"};
    struct json *now = json_clone(w->a, json_get(w->object, "spec"));
    struct json *was = json_clone(w->a, json_get(w->old, "spec"));
    const bool is_leader = cstr_eq(w->r->user.name, CONTROLLER_USER);
    for (size_t i = 0; is_leader && i < sizeof mutable / sizeof mutable[0]; i++) {
        json_remove(now, mutable[i]);
        json_remove(was, mutable[i]);
    }
    field_check_immutable(&w->errors, FIELD(NULL, "spec"), now, was);
}

/* Or a node could get the credentials again, at any time. An honest one meets this with a late
 * report to a cluster that was restored meanwhile. */
static int commit(struct write *w)
{
    const bool reopens = cstr_eq(w->subresource, "status") &&
                         volume_job_has_phase(w->old, "Succeeded") &&
                         !volume_job_has_phase(w->object, "Succeeded");
    return reopens ? fail_code(w->r, -E_CONFLICT, "the job has succeeded") : 0;
}

const struct kind kind_volume_job = {
    .group = MACHINE_GROUP,
    .resource = "volumejobs",
    .flags = KIND_STATUS | KIND_STATUS_ONLY | KIND_GENERATION,
    .fields = fields,
    .prepare_create = prepare_create,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = validate_update,
    .commit = commit,
};

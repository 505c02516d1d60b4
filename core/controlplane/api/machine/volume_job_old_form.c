/* The route nodemachines/volumejob as release 0.4.0 has it: kube/volume/volume_job_old_form.h. */
#include "controlplane/api/machine/volume_job_int.h"
#include "kube/volume/volume_job.h"

struct due_claims {
    struct volume_job_lookup *l;
    const struct json *backup;
    struct json *claims; /* by the name of the volume */
};

/* The status may leave out claims that are due. */
static bool add_claim_of_job(void *ctx, struct store_value *v)
{
    struct due_claims *d = ctx;
    struct str ns, name;
    if (str_find(store_value_bytes(v), d->l->node) < 0)
        return true;
    object_key_split(store_value_key(v), false, &ns, &name);
    const struct json *job = volume_job_load(d->l, MACHINE_GROUP, "volumejobs", STR(""), name);
    const struct str volume = json_path_str(job, "spec.volumeName");
    if (volume_job_is_due(d->l, job) && !json_get_str(d->claims, volume) &&
        json_equal(json_path(job, "spec.backupName"), json_path(d->backup, "metadata.name")))
        json_set_key(d->l->a, d->claims, volume, json_clone(d->l->a, json_path(job, "spec.claim")));
    return true;
}

int volume_job_old_describe_backup(struct volume_job_lookup *l, struct str name)
{
    struct due_claims d = {l, volume_job_load(l, MACHINE_GROUP, "backups", STR(""), name),
                           json_object_at(l->a, l->job, "claims")};
    const struct json *status = json_path(d.backup, "status.volumes");
    for (const struct json *c = json_first(json_get(status, "claims")); c; c = c->next)
        if (str_eq(json_path_str(c, "node"), l->node) && json_get(c, "dueTime"))
            json_set_key(l->a, d.claims, json_path_str(c, "volumeName"), json_clone(l->a, c));
    if (json_path_bool(status, "truncated", false))
        volume_job_each_stored(l, STR("/" MACHINE_GROUP "/volumejobs/backup-"), add_claim_of_job,
                               &d);
    if (!json_count(d.claims) || !str_eq(json_path_str(status, "cluster"), l->cluster) ||
        !json_path(d.backup, "spec.volumes"))
        return err_set(&l->err, E_CONFLICT, "no volume of this node is due in that Backup");
    json_set_str(l->a, l->job, "request", json_path_str(status, "time"));
    json_set_str(l->a, l->job, "time", json_path_str(status, "time"));
    return volume_job_put_repository(l, d.backup, l->node);
}

int volume_job_old_describe_restore(struct volume_job_lookup *l, struct str volume)
{
    const struct json *restore = volume_job_active_restore(l, volume);
    const struct json *spec = json_get(restore, "spec"), *backup = NULL;
    if (!restore || json_path(restore, "status.point") || json_get(spec, "snapshot"))
        return err_set(&l->err, E_CONFLICT, "no restore is due for such a volume of this node");
    const int rc = volume_job_load_backup(l, json_path_str(spec, "backupName"), &backup);
    if (rc < 0)
        return rc;
    const struct json *entry =
        volume_job_put_selection(l, backup, spec, json_get(restore, "metadata"));
    struct str node = json_path_str(spec, "source.node");
    if (!node.n)
        node = json_path_str(entry, "node");
    if (json_path_str(spec, "source.cluster").n) /* 0.4.0 prefers the snapshots of this one */
        json_set_str(l->a, l->job, "cluster", json_path_str(spec, "source.cluster"));
    json_set_str(l->a, l->job, "request", json_path_str(restore, "metadata.uid"));
    return volume_job_put_repository(l, backup, node.n ? node : l->node);
}

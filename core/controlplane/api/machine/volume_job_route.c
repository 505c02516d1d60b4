/*
 * nodemachines/NODE/volumejob?job=NAME. See kube/volume/volume_job.h.
 *
 * This is the only way in which a node gets a repository's password and the S3 credentials, and
 * only while it has work for them. 409 means that it has none. The response's `job` has:
 *
 *   always    cluster, and members: the stored job, and for a Backup also those of its run for the
 *             PersistentVolumes in the query's volumes=A,B, which are then copied together
 *   Backup    the node's repository, hasBackups, force, restoring
 *   Verify    the node's repository, part, parts, restoring, and the time of the Backup's run
 *   List      a selection, and the repositories
 *   Restore   the same, with only the repository of spec.point. Nothing for an undo
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/machine/volume_job_int.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/backup/backup.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_job.h"
#include "lib/codec/time.h"

enum { MAX_MEMBERS = 64, REPEAT_MS = 3600 * 1000 };

const struct json *volume_job_load(struct volume_job_lookup *l, const char *group,
                                   const char *resource, struct str ns, struct str name)
{
    return name.n ? object_load_lazily(l->api, l->a, group, resource, ns, name) : NULL;
}

void volume_job_each_stored(struct volume_job_lookup *l, struct str prefix,
                            bool (*fn)(void *ctx, struct store_value *v), void *ctx)
{
    char *end = arena_strndup(l->a, prefix.p, prefix.n);
    struct store_snapshot *snapshot;
    if (!end || store_snapshot_take(l->api->store, &snapshot) < 0) {
        l->a->failed = true;
        return;
    }
    end[prefix.n - 1]++;
    store_snapshot_range(snapshot, prefix, str_of(end), fn, ctx);
    store_snapshot_release(snapshot);
}

bool volume_job_is_due(const struct volume_job_lookup *l, const struct json *job)
{
    return str_eq(json_path_str(job, "spec.nodeName"), l->node) &&
           volume_job_is_of_cluster(job, l->cluster) && !volume_job_has_phase(job, "Succeeded");
}

const struct json *volume_job_active_restore(struct volume_job_lookup *l, struct str volume_name)
{
    const struct json *volume = volume_job_load(l, "", "persistentvolumes", STR(""), volume_name);
    const struct str ns = json_path_str(volume, "spec.claimRef.namespace"),
                     name = json_path_str(volume, "spec.claimRef.name");
    const struct json *claim = volume_job_load(l, "", "persistentvolumeclaims", ns, name);
    const struct json *restore = volume_job_load(l, MACHINE_GROUP, "volumerestores", ns, name);
    const bool active = str_is(l->node, storage_node_of_volume(volume)) &&
                        str_eq(json_path_str(claim, "spec.volumeName"), volume_name) &&
                        storage_annotation(claim, VOLUME_RESTORE_HOLD).n && l->cluster.n &&
                        str_eq(json_path_str(restore, "status.cluster"), l->cluster) &&
                        !volume_backup_has_phase(json_get(restore, "status"), "Succeeded");
    return active ? restore : NULL;
}

static const struct json *load_job(struct volume_job_lookup *l, enum volume_job_type type,
                                   struct str backup, struct str subject)
{
    return volume_job_load(l, MACHINE_GROUP, "volumejobs", STR(""),
                           str_of(volume_job_name(l->a, type, backup, subject)));
}

static void add_member(struct volume_job_lookup *l, const struct json *job)
{
    json_append(l->a, json_array_at(l->a, l->job, "members"), json_clone(l->a, job));
}

/* A pod may have begun to share the volume since it was copied, so it is copied again: the attempt
 * with more claims wins (lib/codec/restic_snapshots.h). That hides the first copy, so neither
 * a restore nor the damage of hours later may get into it. */
static bool can_be_repeated(struct volume_job_lookup *l, const struct json *job)
{
    const struct str ns = json_path_str(job, "spec.claim.namespace"),
                     name = json_path_str(job, "spec.claim.name"),
                     run = json_path_str(job, "spec.time");
    const struct json *claim = volume_job_load(l, "", "persistentvolumeclaims", ns, name);
    const struct json *restore = volume_job_load(l, MACHINE_GROUP, "volumerestores", ns, name);
    return claim && !storage_annotation(claim, VOLUME_RESTORE_HOLD).n &&
           api_now_us(l->api) / 1000 - time_text_ms(run, 0) <= REPEAT_MS &&
           str_cmp(json_path_str(restore, "metadata.creationTimestamp"), run) <= 0 &&
           str_eq(json_path_str(job, "spec.nodeName"), l->node) &&
           volume_job_is_of_cluster(job, l->cluster);
}

static void add_members(struct volume_job_lookup *l, const struct json *first, struct str volumes)
{
    const struct str backup = json_path_str(first, "spec.backupName");
    size_t count = 1, named = 1;
    for (struct str rest = volumes, name; rest.n && str_split(&rest, ',', &name);)
        named++;
    const bool is_whole = named < MAX_MEMBERS; /* or each of the rest would repeat all of these */
    for (struct str name; count++ < MAX_MEMBERS && volumes.n && str_split(&volumes, ',', &name);) {
        const struct json *claim =
            json_path(volume_job_load(l, "", "persistentvolumes", STR(""), name), "spec.claimRef");
        const struct json *job =
            load_job(l, VOLUME_JOB_BACKUP, backup,
                     str_of(arena_printf(l->a, "%s/%s", json_path_cstr(claim, "namespace"),
                                         json_path_cstr(claim, "name"))));
        if ((volume_job_is_due(l, job) || (is_whole && can_be_repeated(l, job))) &&
            str_eq(json_path_str(job, "spec.volumeName"), name) &&
            json_equal(json_path(job, "spec.time"), json_path(first, "spec.time")))
            add_member(l, job);
    }
}

static bool add_restored_snapshot(void *ctx, struct store_value *v)
{
    struct volume_job_lookup *l = ctx;
    struct str ns, name;
    if (str_find(store_value_bytes(v), l->node) < 0)
        return true;
    object_key_split(store_value_key(v), false, &ns, &name);
    const struct json *job = volume_job_load(l, MACHINE_GROUP, "volumejobs", STR(""), name);
    if (str_eq(json_path_str(job, "spec.point.node"), l->node) &&
        volume_job_is_of_cluster(job, l->cluster) && !volume_job_has_phase(job, "Succeeded"))
        json_set_key(l->a, json_object_at(l->a, l->job, "restoring"),
                     json_path_str(job, "spec.point.snapshot"), json_new_bool(l->a, true));
    return true;
}

/* Retention must leave the snapshots of this node that a restore on any node has chosen. */
static void put_restoring(struct volume_job_lookup *l)
{
    volume_job_each_stored(l, STR("/" MACHINE_GROUP "/volumejobs/restore-"), add_restored_snapshot,
                           l);
}

/* The leader moves the status to a run once it has written all of the run's jobs. */
static int describe_backup(struct volume_job_lookup *l, const struct json *job, struct str volumes)
{
    const struct str name = json_path_str(job, "spec.backupName");
    const struct json *backup = volume_job_load(l, MACHINE_GROUP, "backups", STR(""), name);
    if (!json_path(backup, "spec.volumes") ||
        !json_equal(json_path(backup, "status.volumes.time"), json_path(job, "spec.time")))
        return err_set(&l->err, E_CONFLICT, "that run of the Backup is not under way");
    const struct json *entry = volume_backup_entry(
        backup, json_path_str(job, "spec.claim.namespace"), json_path_str(job, "spec.claim.name"));
    add_members(l, job, volumes);
    put_restoring(l);
    json_set_bool(l->a, l->job, "hasBackups",
                  json_path(job, "status.time") ||
                      (json_get(entry, "time") && !json_get(entry, "formerNodes") &&
                       str_eq(json_path_str(entry, "node"), l->node)));
    json_set_bool(
        l->a, l->job, "force",
        json_path_bool(load_job(l, VOLUME_JOB_VERIFY, name, l->node), "status.damaged", false));
    return volume_job_put_repository(l, backup, l->node);
}

static int describe_verify(struct volume_job_lookup *l, const struct json *job)
{
    const struct json *backup = NULL;
    if (volume_job_load_backup(l, json_path_str(job, "spec.backupName"), &backup) < 0)
        return -(l->err.code = E_CONFLICT);
    const int64_t percent =
        json_path_i64(backup, "spec.volumes.verifyPercent", VOLUME_BACKUP_VERIFY_PERCENT);
    const int64_t parts = percent > 0 ? 100 / percent : 0;
    const uint32_t counter = (uint32_t)json_path_i64(job, "spec.verifyPart", 0);
    /* The job's own time may lag, or be that of a clock that has been corrected since. */
    json_set_str(l->a, l->job, "time", json_path_str(backup, "status.volumes.time"));
    json_set_i64(l->a, l->job, "parts", parts);
    json_set_i64(l->a, l->job, "part", parts ? counter % parts + 1 : 0);
    json_set_bool(l->a, l->job, "hasBackups", true);
    put_restoring(l);
    return volume_job_put_repository(l, backup, l->node);
}

static int describe_source(struct volume_job_lookup *l, const struct json *job)
{
    const struct json *spec = json_path(job, "spec.restore"), *point = json_path(job, "spec.point");
    const struct json *backup = NULL;
    if (json_path_bool(spec, "undo", false))
        return 0;
    const int rc =
        volume_job_load_backup(l, json_path_str(point ? point : spec, "backupName"), &backup);
    if (rc < 0)
        return rc;
    const struct json *entry =
        volume_job_put_selection(l, backup, spec, json_path(job, "spec.claim"));
    return volume_job_put_repositories(l, backup, spec, entry, json_path_str(point, "node"));
}

static bool is_of_active_restore(struct volume_job_lookup *l, const struct json *job)
{
    const struct json *restore =
        volume_job_active_restore(l, json_path_str(job, "spec.volumeName"));
    return restore &&
           json_equal(json_path(restore, "metadata.uid"), json_path(job, "spec.restoreUID")) &&
           json_equal(json_get(restore, "spec"), json_path(job, "spec.restore")) &&
           str_eq(json_path_str(restore, "status.point.snapshot"),
                  json_path_str(job, "spec.point.snapshot"));
}

static int describe(struct volume_job_lookup *l, struct api_request *r)
{
    if (url_param(&r->url, "restore").n)
        return volume_job_old_describe_restore(l, url_param(&r->url, "restore"));
    if (!url_param(&r->url, "job").n)
        return volume_job_old_describe_backup(l, url_param(&r->url, "backup"));
    const struct json *job =
        volume_job_load(l, MACHINE_GROUP, "volumejobs", STR(""), url_param(&r->url, "job"));
    const enum volume_job_type type = volume_job_type(job);
    if (!volume_job_is_due(l, job) || (type == VOLUME_JOB_RESTORE && !is_of_active_restore(l, job)))
        return err_set(&l->err, E_CONFLICT, "this node has no such job to do");
    add_member(l, job);
    switch (type) {
    case VOLUME_JOB_BACKUP:
        return describe_backup(l, job, url_param(&r->url, "volumes"));
    case VOLUME_JOB_VERIFY:
        return describe_verify(l, job);
    case VOLUME_JOB_LIST:
    case VOLUME_JOB_RESTORE:
        return describe_source(l, job);
    default:
        return 0;
    }
}

void volume_job_serve(struct api_request *r)
{
    const char *user = node_of_user(&r->user);
    const struct store_value *id = store_get(r->api->store, STR(BACKUP_CLUSTER_ID_KEY));
    struct json *out = json_new(&r->arena, JSON_OBJECT);
    struct volume_job_lookup l = {.api = r->api,
                                  .a = &r->arena,
                                  .node = r->url.name,
                                  .cluster = id ? store_value_bytes(id) : STR(""),
                                  .job = json_object_at(&r->arena, out, "job")};
    json_set_str(l.a, l.job, "cluster", l.cluster);
    const int rc = !user || !str_is(l.node, user)
                       ? err_set(&l.err, E_FORBIDDEN, "only the node itself may get its jobs")
                       : describe(&l, r);
    json_set_cstr(l.a, out, "kind", "VolumeJob");
    json_set_cstr(l.a, out, "apiVersion", MACHINE_GROUP "/v1alpha1");
    json_set_str(l.a, json_object_at(l.a, out, "metadata"), "name", l.node);
    if (l.a->failed)
        fail_memory(r);
    else if (rc < 0)
        fail_code(r, rc, l.err.text);
    else
        reply_tree(r, 200, out);
}

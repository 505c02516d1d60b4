/* See volume_operations.h. */
#include "tests/sim/cluster/volume_operations.h"

#include "kube/volume/replicated.h"
#include "tests/sim/cluster/backups.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/restic.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/cluster/workloads.h"

#define FIRST_BACKUP "volumes"
#define CLAIMS       CORE_API "/persistentvolumeclaims/"
#define VOLUMES      "/api/v1/persistentvolumes/"
#define RESTORES     MACHINE_API "/namespaces/default/volumerestores/"

enum { DELETION_S = 150 };

static const char *draw_pod(void)
{
    return sim_text("db-%d", (int)sim_below(DB_REPLICAS));
}

static bool has_phase(const struct json *status, const char *phase)
{
    return str_is(json_path_str(status, "phase"), phase);
}

/* ---- backups ---- */

static const char *is_backed_up(const char *backup, const struct json *entry)
{
    const char *claim = json_path_cstr(entry, "name");
    if (has_phase(entry, "Pending") || has_phase(entry, "Failed"))
        return sim_text("the backup of %s is %s: %s", claim, json_path_cstr(entry, "phase"),
                        json_path_cstr(entry, "message"));
    if (json_get(entry, "time") && !restic_has_backup(backup, "default", claim))
        sim_fail("the Backup %s lists %s, but no repository has it", backup, claim);
    return NULL;
}

static const char *back_up(const char *name)
{
    const char *path = sim_text(MACHINE_API "/backups/%s", name);
    const char *yaml =
        sim_text("apiVersion: " MACHINE_VERSION "\nkind: Backup\nmetadata: {name: %s}\n"
                 "spec: {plain: true, volumes: {namespaces: [default], path: /backups}}",
                 name);
    const struct json *backup;
    const char *reason = volumes_start_empty() ?: owner_apply(path, yaml);
    if (reason || (reason = owner_get(path, &backup)))
        return reason;
    if (backups_is_lost(backup))
        return owner_delete_object(path, backup) ?: "its file is lost";
    if (!json_path(backup, "status.volumes.time"))
        return sim_text("the Backup %s has not begun with its volumes: %s", name,
                        json_path_cstr(backup, "status.message"));
    JSON_EACH (entry, json_path(backup, "status.volumes.claims"))
        reason = reason ?: is_backed_up(name, entry);
    return reason;
}

void volume_operations_prepare(void)
{
    UNTIL(back_up(FIRST_BACKUP));
}

void volume_back_up(void)
{
    const char *name = owner_new_name("volumes");
    UNTIL(back_up(name));
    UNTIL(owner_delete(sim_text(MACHINE_API "/backups/%s", name)));
}

/* ---- restores ---- */

static const char *restore(const char *pod, const char *claim)
{
    const char *path = sim_text(RESTORES "%s", claim);
    const char *yaml = sim_text("apiVersion: " MACHINE_VERSION "\nkind: VolumeRestore\n"
                                "metadata: {name: %s}\nspec: {backupName: " FIRST_BACKUP "}",
                                claim);
    const struct json *object;
    const char *reason = volumes_start_empty() ?: owner_apply(path, yaml);
    if (reason || (reason = owner_get(path, &object)))
        return reason;
    const struct json *status = json_get(object, "status");
    const char *message = json_path_cstr(status, "message");
    if (has_phase(status, "Succeeded")) {
        volumes_check_restored(json_path_cstr(object, "metadata.uid"));
        return NULL;
    }
    if (strstr(message, "is using the volume: delete it"))
        reason = owner_delete(sim_text(CORE_API "/pods/%s", pod));
    return reason ?: sim_text("the restore of %s has not succeeded: %s", claim, message);
}

void volume_restore_of(const char *pod)
{
    const char *claim = sim_text(CLAIM_TEMPLATE "-%s", pod);
    const char *path = sim_text(RESTORES "%s", claim);
    static bool restoring; /* a lock: the ledger allows one restore at a time */
    owner_lock(&restoring);
    UNTIL(owner_delete(path) ?: owner_is_gone(path));
    volumes_allow_restore(claim, FIRST_BACKUP);
    UNTIL(restore(pod, claim));
    volumes_allow_restore(NULL, NULL);
    restoring = false;
}

void volume_restore(void)
{
    volume_restore_of(draw_pod());
}

/* ---- clones ---- */

static const char *is_bound(const char *path, const struct json **ret_claim)
{
    const char *reason = owner_get(path, ret_claim);
    return reason || has_phase(json_get(*ret_claim, "status"), "Bound")
               ? reason
               : sim_text("%s is not bound", path);
}

void volume_clone_into(const char *class)
{
    const char *pod = draw_pod(), *name = owner_new_name("clone");
    const char *path = sim_text(CLAIMS "%s", name);
    const char *yaml =
        sim_text("apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: %s}\n"
                 "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}},\n"
                 "  dataSource: {kind: PersistentVolumeClaim, name: " CLAIM_TEMPLATE "-%s},\n"
                 "  storageClassName: %s}",
                 name, pod, class);
    const struct volume *source = volumes_find("default", pod);
    const struct volume before = source ? *source : (struct volume){0};
    const struct json *claim;
    UNTIL(volumes_start_empty() ?: owner_apply(path, yaml) ?: is_bound(path, &claim));
    const char *volume = json_path_cstr(claim, "spec.volumeName");
    const char *directory = sim_text(DATA_DIR "/volumes/%s", volume);
    struct replica_volume *replicated = replicas_volume(volume);
    if (replicated) {
        replicated->deletable = true;
        directory = replicated_path(&sim.arena, str_of(volume), STR(DATA_DIR "/volumes"));
    }
    if (source && !source->given_up &&
        (!replicated || replicas_is_mounted(source->machine, directory))) {
        const char *rows = volumes_read_rows(source->machine, directory);
        volumes_check_copy(source->machine, source->name, rows);
        if (source->restore == before.restore && strlen(rows) < strlen(before.rows))
            sim_fail("the clone %s lacks rows that were written before it was requested", name);
    }
    UNTIL(owner_delete(path));
}

void volume_clone(void)
{
    volume_clone_into("local");
}

/* ---- deleted volumes ---- */

static const char *delete_claim_of(const struct volume *v)
{
    const struct json *claim;
    const char *reason = owner_get(sim_text(CLAIMS CLAIM_TEMPLATE "-%s", v->pod), &claim);
    if (v->given_up)
        return NULL;
    return reason || !cstr_eq(json_path_cstr(claim, "spec.volumeName"), v->name)
               ? reason
               : volumes_delete_claim(claim);
}

/* A restore can bring it back first, and a full or wiped disk loses it. */
static const char *undelete(struct volume *v, const char *name)
{
    const struct response r = owner_request("GET", sim_text(VOLUMES "%s", v->name), NULL);
    if (!v->kept)
        return NULL;
    if (r.status == 404)
        return owner_run(
                   sim_text("volume undelete pv/%s --namespace default --to %s", v->name, name))
                   ?: "its PersistentVolume is new";
    return owner_failure(v->name, r) ?: volumes_expect_back(v);
}

void volume_undelete(void)
{
    struct volume *v = volumes_find("default", "cache-0");
    if (!v)
        return;
    const char *path = sim_text(VOLUMES "%s", v->name), *name = owner_new_name("undeleted");
    v->deletable = true;
    UNTIL(delete_claim_of(v));
    const int64_t deadline_ns = sim.now_ns + DELETION_S * SECOND;
    while (owner_is_gone(path)) {
        if (sim.now_ns > deadline_ns) /* a restore has canceled the deletion, or the node is off */
            return;
        task_sleep(2 * SECOND);
    }
    UNTIL(undelete(v, name));
}

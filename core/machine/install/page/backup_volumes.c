/* See backup_volumes.h. It predicts what controlplane/backup/volumes_check.c does in the restored
 * cluster. */
#include "machine/install/page/backup_volumes.h"

#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"

struct listed {
    struct json *json;
    const struct json *backup; /* without its claims */
};

static struct str claim_of(struct arena *a, const struct json *reference)
{
    return str_of(arena_printf(a, "%s/%s", json_path_cstr(reference, "namespace"),
                               json_path_cstr(reference, "name")));
}

void backup_volumes_add_volume(struct backup_volumes *b, const struct json *volume)
{
    struct arena *a = b->arena;
    if (!storage_annotation(volume, STORAGE_LOCAL_MADE).n ||
        !str_is(json_path_str(volume, "status.phase"), "Bound"))
        return;
    if (json_count(b->volumes) == BACKUP_VOLUMES_MAX) {
        b->omitted++;
        return;
    }
    const struct str claim = claim_of(a, json_path(volume, "spec.claimRef"));
    struct listed *v = arena_zalloc(a, sizeof *v);
    if (!v || map_set(&b->by_claim, claim, v, NULL) < 0) {
        a->failed = true;
        return;
    }
    if (!b->volumes)
        b->volumes = json_new(a, JSON_ARRAY);
    v->json = json_append(a, b->volumes, json_new(a, JSON_OBJECT));
    json_set_str(a, v->json, "claim", claim);
    json_set_cstr(a, v->json, "node", storage_node_of_volume(volume));
    if (storage_disk_id_of_volume(volume).n)
        json_set_bool(a, v->json, "onDataDisk", true);
}

void backup_volumes_begin(struct backup_volumes *b, const struct backup_info *info)
{
    backup_info_format_run(info, b->run);
}

static const struct json *summarize(const struct backup_volumes *b, const struct json *backup)
{
    struct arena *a = b->arena;
    static const char *const paths[] = {"metadata.name", "spec.volumes.disk", "spec.volumes.path",
                                        "status.volumes.time"};
    struct json *summary = json_new(a, JSON_OBJECT);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        json_set_path(a, summary, paths[i], json_new_str(a, json_path_str(backup, paths[i])));
    json_append(a,
                json_set_path(a, summary, "status.volumes.predecessors", json_new(a, JSON_ARRAY)),
                volume_backup_predecessor(a, backup, str_of(b->run), &(struct zone_files){0}));
    return summary;
}

void backup_volumes_add_backup(struct backup_volumes *b, struct arena *scratch,
                               const struct json *backup)
{
    struct arena *a = b->arena;
    const struct json *first = json_first(json_path(backup, "status.volumes.claims"));
    const struct json *summary = first ? summarize(b, backup) : NULL;
    for (const struct json *c = first; c; c = c->next) {
        struct listed *v = map_get(&b->by_claim, claim_of(scratch, c));
        if (!v || !json_get(c, "node") || volume_backup_has_phase(c, "Removed") ||
            (v->backup && !volume_backup_is_preferred(summary, v->backup)))
            continue;
        v->backup = summary;
        json_set_str(a, v->json, "backup", json_path_str(summary, "metadata.name"));
        json_remove(v->json, "neverSucceeded");
        if (!json_get(c, "time") && volume_backup_has_phase(c, "Failed"))
            json_set_bool(a, v->json, "neverSucceeded", true);
    }
    a->failed |= scratch->failed;
}

void backup_volumes_done(struct backup_volumes *b)
{
    map_done(&b->by_claim, NULL);
}

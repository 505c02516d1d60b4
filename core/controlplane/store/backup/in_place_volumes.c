/* PersistentVolumes and their claims in a restore. See in_place_objects.h. */
#include "controlplane/store/backup/in_place_objects.h"
#include "controlplane/store/backup/replica_records.h"
#include "kube/object_restore/volume.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/replicated.h"

/* ---- claims ---- */

static struct str volume_key(struct in_place_merge *m, const struct json *claim)
{
    return in_place_key(m, IN_PLACE_VOLUMES, "", json_path_cstr(claim, "spec.volumeName"));
}

static struct str claim_key(struct in_place_merge *m, const struct json *volume)
{
    return in_place_key(m, IN_PLACE_CLAIMS, json_path_cstr(volume, "spec.claimRef.namespace"),
                        json_path_cstr(volume, "spec.claimRef.name"));
}

/* Whether its node has the data of a volume that was deleted. A replicated one may have moved. */
static bool is_kept(struct in_place_merge *m, const struct json *volume)
{
    const char *node = storage_node_of_volume(volume);
    const char *name = json_path_cstr(volume, "metadata.name");
    if (storage_is_replicated(volume) &&
        replicated_is_kept(in_place_current(m, in_place_key(m, REPLICA_RECORDS_KEY, "", name))))
        return true;
    return node[0] &&
           storage_node_keeps(
               m->arena, in_place_current(m, in_place_key(m, IN_PLACE_NODES, "", node)), volume);
}

/* One that a pod controls is deleted after that pod, as in a StatefulSet's scale-down. */
static bool is_leaving(const struct json *claim)
{
    return in_place_is_deleting(claim) ||
           str_is(json_path_str(in_place_controller_of(claim), "kind"), "Pod");
}

/* Whether the backup's claim leads to no data that the current one should give way to. */
static bool is_obsolete(struct in_place_merge *m, const struct json *backup,
                        const struct json *current)
{
    if (!json_path_str(backup, "spec.volumeName").n || is_leaving(backup))
        return true;
    if (in_place_same(backup, current, "spec.volumeName"))
        return false;
    const struct str key = volume_key(m, backup);
    if (in_place_current(m, key))
        return false;
    const struct json *volume = in_place_backup(m, key);
    return !restore_volume_is_retained(volume) && !is_kept(m, volume);
}

static bool keeps_volume(struct in_place_merge *m, struct str key)
{
    const struct json *backup = in_place_backup(m, key), *current = in_place_current(m, key);
    if (!current || in_place_same(backup, current, "spec.volumeName"))
        return true;
    const struct json *then = in_place_backup(m, volume_key(m, current));
    const struct json *bound_to = json_path(then, "spec.claimRef.uid");
    return is_obsolete(m, backup, current) &&
           (!bound_to || json_equal(bound_to, json_path(current, "metadata.uid")));
}

/* Empty if that volume of the pod has no claim. */
static struct str pod_claim_key(struct in_place_merge *m, const struct json *pod,
                                const struct json *volume)
{
    const char *name = json_get(volume, "ephemeral")
                           ? arena_printf(m->arena, "%s-%s", json_path_cstr(pod, "metadata.name"),
                                          json_path_cstr(volume, "name"))
                           : json_path_cstr(volume, "persistentVolumeClaim.claimName");
    return name && name[0] ? in_place_key(m, IN_PLACE_CLAIMS, in_place_namespace_of(pod), name)
                           : STR("");
}

bool in_place_keep_claims(struct in_place_merge *m, const struct json *pod)
{
    const struct json *first = json_first(json_path(pod, "spec.volumes"));
    for (const struct json *v = first; v; v = v->next)
        if (!keeps_volume(m, pod_claim_key(m, pod, v)))
            return false;
    for (const struct json *v = first; v; v = v->next)
        in_place_need(m, pod_claim_key(m, pod, v));
    return true;
}

/* The backup's StatefulSet of a claim that is named TEMPLATE-SET-ORDINAL; or NULL. */
static const struct json *find_set(struct in_place_merge *m, const struct json *claim)
{
    const char *name = json_path_cstr(claim, "metadata.name"), *end = strrchr(name, '-');
    for (const char *dash = strchr(name, '-'); dash != end; dash = strchr(dash + 1, '-')) {
        const char *set_name = arena_str(m->arena, str_make(dash + 1, (size_t)(end - dash - 1))).p;
        const struct json *set =
            in_place_backup(m, in_place_key(m, "/apps/statefulsets/", in_place_namespace_of(claim),
                                            set_name ? set_name : ""));
        for (const struct json *t = json_first(json_path(set, "spec.volumeClaimTemplates")); t;
             t = t->next)
            if (str_eq(json_path_str(t, "metadata.name"), str_make(name, (size_t)(dash - name))))
                return set;
    }
    return NULL;
}

/* A newer claim stays for a pod that continues, and for a StatefulSet's next pod. */
struct json *in_place_merge_claim(struct in_place_merge *m, struct json *backup,
                                  struct json *current)
{
    const struct str key = in_place_key_of(m, IN_PLACE_CLAIMS, current);
    if (!current || !is_obsolete(m, backup, current) ||
        !(map_has(&m->needed, key) || (find_set(m, current) && keeps_volume(m, key))))
        return backup;
    in_place_follow_owners(m, current);
    return current;
}

static const struct json *restored_claim(struct in_place_merge *m, const struct json *volume)
{
    const struct str key = claim_key(m, volume);
    return in_place_merge_claim(m, in_place_backup(m, key), in_place_current(m, key));
}

/* A StatefulSet may give a claim its owner only just before it is deleted. */
static bool may_be_collected(struct in_place_merge *m, const struct json *claim)
{
    const struct json *policy =
        json_path(find_set(m, claim), "spec.persistentVolumeClaimRetentionPolicy");
    return json_count(json_path(claim, "metadata.ownerReferences")) ||
           str_is(json_path_str(policy, "whenScaled"), "Delete") ||
           str_is(json_path_str(policy, "whenDeleted"), "Delete");
}

/* ---- volumes ---- */

static void report(struct in_place_merge *m, const struct json *volume, const char *outcome)
{
    struct arena *a = m->report_arena;
    struct json *line = json_append(a, m->volumes, json_new(a, JSON_OBJECT));
    const struct json *claim = json_path(volume, "spec.claimRef");
    const char *text =
        arena_printf(a, "%s/%s", json_path_cstr(claim, "namespace"), json_path_cstr(claim, "name"));
    json_set_str(a, line, "name", json_path_str(volume, "metadata.name"));
    json_set_cstr(a, line, "claim", claim && text ? text : "");
    json_set_cstr(a, line, "outcome", outcome);
}

/* Whether the claim that it is bound to outlasts the restore. */
static bool has_claim(struct in_place_merge *m, const struct json *volume)
{
    const struct json *claim = restored_claim(m, volume);
    return claim && !in_place_is_doomed(m, claim) &&
           str_eq(json_path_str(claim, "metadata.uid"), json_path_str(volume, "spec.claimRef.uid"));
}

static bool loses_claim(struct in_place_merge *m, const struct json *volume)
{
    return json_path_str(volume, "spec.claimRef.uid").n && !has_claim(m, volume);
}

static void retain(struct arena *a, struct json *volume)
{
    json_set_cstr(a, json_object_at(a, volume, "spec"), "persistentVolumeReclaimPolicy", "Retain");
}

static void cancel_deletion(struct json *volume)
{
    json_remove(json_get(volume, "metadata"), "deletionTimestamp");
    json_remove(json_get(volume, "metadata"), "deletionGracePeriodSeconds");
}

/* A volume that is still bound keeps its data, whatever its deletionTimestamp. */
static bool is_being_erased(const struct json *volume)
{
    return in_place_is_deleting(volume) && !str_is(json_path_str(volume, "status.phase"), "Bound");
}

/* Its size, node and reclaim policy are today's. Its binding is the backup's, unless that would
 * offer its data to any claim, or take it from a claim that stays for one that does not. */
static void merge_binding(struct in_place_merge *m, const struct json *backup, struct json *current)
{
    const struct str claim_then = json_path_str(backup, "spec.claimRef.uid");
    const bool rebound = !str_eq(json_path_str(current, "spec.claimRef.uid"), claim_then);
    const bool claimed =
        rebound && (!claim_then.n || (loses_claim(m, backup) && has_claim(m, current)));
    const char *outcome = claimed                         ? "Claimed"
                          : rebound                       ? "Rebound"
                          : in_place_is_deleting(current) ? "Undeleted"
                                                          : NULL;
    if (!claimed) {
        in_place_copy(m, current, backup, "spec", "claimRef");
        in_place_copy(m, current, backup, "status", "phase");
    }
    if (outcome || restore_volume_is_retained(backup))
        retain(m->arena, current);
    if (outcome)
        report(m, current, outcome);
    cancel_deletion(current);
}

struct json *in_place_merge_volume(struct in_place_merge *m, struct json *backup,
                                   struct json *current)
{
    if (!backup) {
        if (!is_being_erased(current)) {
            cancel_deletion(current);
            retain(m->arena, current);
            report(m, current, "Unknown");
        }
        return current;
    }
    const bool doomed = in_place_is_deleting(backup) || loses_claim(m, backup);
    if (in_place_has_current_state(m) && (!current || is_being_erased(current))) {
        const struct json *claim = in_place_backup(m, claim_key(m, backup));
        if (!doomed ||
            (json_path(claim, "spec.volumeName") && str_eq(json_path_str(claim, "spec.volumeName"),
                                                           json_path_str(backup, "metadata.name"))))
            report(m, backup, !doomed && is_kept(m, backup) ? "Recovered" : "Deleted");
        if (doomed)
            return current;
        current = NULL;
    }
    struct json *volume = current ? current : backup;
    if (current)
        merge_binding(m, backup, current);
    if (doomed || may_be_collected(m, restored_claim(m, volume))) {
        cancel_deletion(volume);
        if (!restore_volume_is_retained(volume))
            report(m, volume, "Retained");
        retain(m->arena, volume);
    }
    return volume;
}

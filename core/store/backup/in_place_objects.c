/* See in_place_objects.h. */
#include "store/backup/in_place_objects.h"

#include "codec/time.h"

enum { DEFAULT_GRACE_S = 30, GRACE_MAX_S = 365 * 24 * 3600 };

static bool is_deleting(const struct json *object)
{
    return !json_absent(json_path(object, "metadata.deletionTimestamp"));
}

static bool same_uid(const struct json *a, const struct json *b)
{
    return str_eq(json_path_str(a, "metadata.uid"), json_path_str(b, "metadata.uid"));
}

static void copy_member(struct arena *a, struct json *to, const struct json *from,
                        const char *parent, const char *name)
{
    const struct json *value = json_get(json_get(from, parent), name);
    if (value)
        json_set(a, json_object_at(a, to, parent), name, json_clone(a, value));
    else if (json_get(to, parent))
        json_remove(json_get(to, parent), name);
}

/* An object of the restored state; NULL if there is none. */
static const struct json *staged(struct in_place_merge *m, struct arena *a, const char *resource,
                                 const char *namespace, const char *name)
{
    struct json *object;
    const char *key = arena_printf(a, REPLACE_STAGED "/core/%s/%s%s%s", resource, namespace,
                                   namespace[0] ? "/" : "", name);
    const struct store_value *v = key ? store_snapshot_get(m->snapshot, str_of(key)) : NULL;
    return v && json_parse(a, store_value_bytes(v), NULL, &object, NULL) == 0 ? object : NULL;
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

static bool loses_claim(struct in_place_merge *m, struct arena *a, const struct json *volume)
{
    const struct json *ref = json_path(volume, "spec.claimRef");
    const char *namespace = json_path_cstr(ref, "namespace");
    if (!json_path_str(ref, "uid").n)
        return false;
    const struct json *claim =
        staged(m, a, "persistentvolumeclaims", namespace, json_path_cstr(ref, "name"));
    return !claim || !str_eq(json_path_str(claim, "metadata.uid"), json_path_str(ref, "uid")) ||
           is_deleting(claim) || is_deleting(staged(m, a, "namespaces", "", namespace));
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
    return is_deleting(volume) && !str_is(json_path_str(volume, "status.phase"), "Bound");
}

/* Its size, node and reclaim policy are today's. Its binding is the backup's, unless that would
 * offer its data to any claim. */
static void merge_binding(struct in_place_merge *m, struct arena *a, const struct json *backup,
                          struct json *current)
{
    const struct str claim_then = json_path_str(backup, "spec.claimRef.uid");
    const bool rebound = !str_eq(json_path_str(current, "spec.claimRef.uid"), claim_then);
    const char *outcome = rebound                ? claim_then.n ? "Rebound" : "Claimed"
                          : is_deleting(current) ? "Undeleted"
                                                 : NULL;
    if (claim_then.n || !rebound) {
        copy_member(a, current, backup, "spec", "claimRef");
        copy_member(a, current, backup, "status", "phase");
    }
    if (outcome || str_is(json_path_str(backup, "spec.persistentVolumeReclaimPolicy"), "Retain"))
        retain(a, current);
    if (outcome)
        report(m, current, outcome);
    cancel_deletion(current);
}

struct json *in_place_merge_volume(struct in_place_merge *m, struct arena *a, struct json *backup,
                                   struct json *current)
{
    if (!backup) {
        if (!is_being_erased(current)) {
            cancel_deletion(current);
            retain(a, current);
            report(m, current, "Unknown");
        }
        return current;
    }
    const bool doomed = is_deleting(backup) || loses_claim(m, a, backup);
    const bool has_current_state =
        store_snapshot_get(m->snapshot, STR("/core/namespaces/kube-system"));
    if (has_current_state && (!current || is_being_erased(current))) {
        if (doomed)
            return current;
        report(m, backup, "Deleted");
        current = NULL;
    }
    struct json *volume = current ? current : backup;
    if (current)
        merge_binding(m, a, backup, current);
    /* A claim with an owner can be collected as garbage after the restore. */
    const struct json *claim =
        staged(m, a, "persistentvolumeclaims", json_path_cstr(volume, "spec.claimRef.namespace"),
               json_path_cstr(volume, "spec.claimRef.name"));
    if (doomed || json_count(json_path(claim, "metadata.ownerReferences"))) {
        cancel_deletion(volume);
        if (!str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Retain"))
            report(m, volume, "Retained");
        retain(a, volume);
    }
    return volume;
}

/* ---- pods ---- */

static bool has_controller(const struct json *pod)
{
    for (const struct json *o = json_first(json_path(pod, "metadata.ownerReferences")); o;
         o = o->next)
        if (json_path_bool(o, "controller", false))
            return true;
    return false;
}

static bool has_finished(const struct json *pod)
{
    const struct str phase = json_path_str(pod, "status.phase");
    return str_is(phase, "Succeeded") || str_is(phase, "Failed");
}

static struct json *terminate(struct in_place_merge *m, struct arena *a, struct json *pod)
{
    char time[TIME_TEXT];
    if (!pod || has_finished(pod) || !json_path_str(pod, "spec.nodeName").n ||
        !staged(m, a, "namespaces", "", json_path_cstr(pod, "metadata.namespace")))
        return NULL;
    struct json *metadata = json_get(pod, "metadata");
    int64_t grace_s = json_path_i64(pod, "spec.terminationGracePeriodSeconds", DEFAULT_GRACE_S);
    grace_s = grace_s < 1 ? 1 : grace_s > GRACE_MAX_S ? GRACE_MAX_S : grace_s;
    json_remove(metadata, "finalizers");
    if (!is_deleting(pod)) {
        time_format((m->now_s + grace_s) * 1000000, time);
        json_set_cstr(a, metadata, "deletionTimestamp", time);
        json_set_i64(a, metadata, "deletionGracePeriodSeconds", grace_s);
    }
    return pod;
}

struct json *in_place_merge_pod(struct in_place_merge *m, struct arena *a, struct json *backup,
                                struct json *current)
{
    if (backup && current && same_uid(backup, current) &&
        (!is_deleting(current) || has_controller(backup))) {
        copy_member(a, current, backup, "metadata", "labels");
        copy_member(a, current, backup, "metadata", "ownerReferences");
        return current;
    }
    /* Without a current state, nothing tells which of the backup's pods still run. */
    if (backup && (!has_controller(backup) || (!current && has_finished(backup)) ||
                   !store_snapshot_get(m->snapshot, STR("/core/namespaces/kube-system"))))
        return backup;
    return terminate(m, a, current);
}

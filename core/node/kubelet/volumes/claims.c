/*
 * Volumes of a pod that claims stand for: claim -> bound volume -> a directory of this machine. What is
 * not bound yet is waited for; what cannot be mounted here is refused by name. See volumes.h.
 */
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/server/server.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volume_jobs.h"
#include "node/kubelet/volumes/volume_keys.h"
#include "node/kubelet/volumes/volumes_int.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "kube/volume/volume_encryption.h"

enum { REPLICA_WAIT_MS = 10 * 1000 }; /* for its creation or its move, without a warning */

static const char *text_of(struct step *s, struct str text)
{
    char *copy = arena_strndup(s->a, text.p, text.n);
    return copy ? copy : "";
}

/* A claim that is made for a pod may have been there before it, as somebody else's. */
static bool made_for(const struct pod *p, const struct json *claim)
{
    for (const struct json *o = json_first(json_path(claim, "metadata.ownerReferences")); o; o = o->next)
        if (json_path_bool(o, "controller", false) && str_is(json_path_str(o, "uid"), p->uid))
            return true;
    return false;
}

static int bound_claim(struct step *s, const char *name, bool ephemeral, struct json **ret_claim, struct err *err)
{
    struct pod *p = s->pod;
    struct json *claim;
    int rc = sources_read(p, s->a, SOURCE_CLAIM, name, &claim, err);
    if (rc < 0)
        return rc;
    const char *phase = json_path_cstr(claim, "status.phase");
    if (ephemeral && !made_for(p, claim))
        return err_set(err, E_CONFLICT, "PVC \"%s\" was not created for the pod", name);
    if (!json_absent(json_path(claim, "metadata.deletionTimestamp")) && !p->recovered)
        err_set(err, E_CONFLICT, "PVC \"%s\" is being deleted", name);
    else if (!cstr_eq(phase, "Bound") || !json_path_str(claim, "spec.volumeName").n)
        err_set(err, E_UNAVAILABLE, "PVC %s/%s has non-bound phase (\"%s\") or empty pvc.Spec.VolumeName (\"%s\")",
                p->namespace, name, phase, json_path_cstr(claim, "spec.volumeName"));
    else if (storage_annotation(claim, VOLUME_RESTORE_HOLD).n && !pod_any_running(p))
        err_set(err, E_UNAVAILABLE, "PVC \"%s\" awaits the VolumeRestore of that name (annotation %s)", name,
                VOLUME_RESTORE_HOLD);
    else {
        *ret_claim = claim;
        return 0;
    }
    sources_again(p, SOURCE_CLAIM, name);
    return -err->code;
}

static int its_volume(struct step *s, const struct json *claim, struct json **ret_volume, struct err *err)
{
    struct pod *p = s->pod;
    const char *name = json_path_cstr(claim, "spec.volumeName");
    struct json *volume;
    int rc = sources_read(p, s->a, SOURCE_VOLUME, name, &volume, err);
    if (rc < 0)
        return rc;
    if (!str_eq(json_path_str(volume, "spec.claimRef.uid"), json_path_str(claim, "metadata.uid"))) {
        sources_again(p, SOURCE_VOLUME, name);
        return err_set(err, E_CONFLICT, "PV \"%s\" is bound to another claim", name);
    }
    struct json *node = object_json(cache_get(p->node->self, "", p->node->o.node_name), s->a);
    if (!storage_reaches(volume, p->node->o.node_name, json_path(node, "metadata.labels")))
        return err_set(err, E_CONFLICT, "volume node affinity: \"%s\" is not accessible from node %s", name,
                       p->node->o.node_name);
    if (volumes_check_path("hostPath.path", json_path_str(volume, "spec.hostPath.path"), err) < 0 ||
        volumes_check_path("local.path", json_path_str(volume, "spec.local.path"), err) < 0)
        return -err->code;
    *ret_volume = volume;
    return 0;
}

static bool is_being_replaced(const struct pod *p)
{
    return pod_is_stopped_by_restore(p) && pod_any_running(p);
}

/* Another pod on this node that has the volume, or NULL. counts: NULL for any. */
static const struct pod *other_user(const struct pod *p, const char *name, bool (*counts)(const struct pod *other))
{
    struct map_iter it;
    void *value;
    map_iter_init(&p->node->pods, &it);
    while (map_iter_next(&p->node->pods, &it, NULL, &value)) {
        const struct pod *o = value;
        for (size_t i = 0; o != p && !o->volumes->torn_down && i < o->volumes->count; i++)
            if (volume_is_ready(&o->volumes->at[i]) && cstr_eq(o->volumes->at[i].persistent, name) &&
                (!counts || counts(o)))
                return o;
    }
    return NULL;
}

static bool once_a_pod(const struct json *claim)
{
    return str_is(json_str(json_first(json_path(claim, "spec.accessModes"))), "ReadWriteOncePod");
}

/* "nfs", "csi", ...: the member of the spec that says where the data is. */
static const char *source_kind(const struct json *volume)
{
    const struct json *m = json_first(json_get(volume, "spec"));
    while (m && (!json_is(m, JSON_OBJECT) || str_is(m->key, "capacity") || str_is(m->key, "claimRef") ||
                 str_is(m->key, "nodeAffinity")))
        m = m->next;
    return m ? m->key.p : "(none)";
}

const char *const volume_restrictions[VOLUME_RESTRICTIONS] = {"noexec", "nosuid", "nodev"};

/* Options of the file system itself mean nothing to a bind mount. */
static void take_mount_options(struct volume *v, const struct json *volume)
{
    for (const struct json *item = json_first(json_path(volume, "spec.mountOptions")); item; item = item->next)
        for (struct str rest = json_str(item), option; str_split(&rest, ',', &option);) {
            v->read_only |= str_is(str_trim(option), "ro");
            for (unsigned i = 0; i < VOLUME_RESTRICTIONS; i++)
                v->restrictions |= (unsigned)str_is(str_trim(option), volume_restrictions[i]) << i;
        }
}

static void provisioned_set_done(void *ctx, const struct runtime_result *r)
{
    struct err why = {0};
    err_set(&why, E_NOT_FOUND, "%s, so the volume's data is missing: restore a backup with a VolumeRestore, "
            "import an archive, or delete the claim to start empty", r->rc < 0 ? r->message : "");
    volume_set_done(ctx, r->rc == -E_NOT_FOUND ? &(struct runtime_result){r->rc, why.text} : r);
}

static void set_path(struct step *s, struct volume *v, const struct json *volume)
{
    struct node *n = v->pod->node;
    bool ours = str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL);
    const struct json *security = json_get(s->spec, "securityContext");
    struct runtime_volume path = {
        .pod_uid = v->pod->uid, .name = v->name, .kind = RUNTIME_VOLUME_PATH, .shown_as = volume_shown_as(s->a, volume),
        .fs_group = v->read_only || v->recalled ? -1 : json_path_i64(security, "fsGroup", -1),
        .size_limit_bytes = ours ? storage_volume_size(volume) : 0, .path = v->path, .make = ours && !storage_annotation(volume, STORAGE_LOCAL_MADE).n,
        .claim = arena_printf(s->a, "%s/%s", v->pod->namespace, json_path_cstr(volume, "spec.claimRef.name")),
        .encryption = ours || storage_is_encrypted(volume) ? volume_keys_encryption(n, volume) : 0,
        .group_once = str_is(json_path_str(security, "fsGroupChangePolicy"), "OnRootMismatch")};
    v->unmarked = path.make;
    volume_begin(v);
    n->runtime->ops->volume_set(n->runtime->self, &path, ours ? provisioned_set_done : volume_set_done, v);
}

static void set_volume(struct step *s, struct volume *v, const struct json *volume, const struct json *claim)
{
    struct runtime *rt = v->pod->node->runtime;
    const struct json *local = json_path(volume, "spec.local"), *host = json_path(volume, "spec.hostPath");
    const char *kind = source_kind(volume);
    v->block = str_is(json_path_str(volume, "spec.volumeMode"), "Block");
    if (volume_plugin_find(json_get(volume, "spec"))) {
        node_text_set(&v->persistent, json_path_cstr(volume, "metadata.name"));
        volume_plugin_set_up(s, v, json_get(volume, "spec"), volume, claim);
    } else if (!local && !host)
        volume_fail(v, text_of(s, str_of(arena_printf(s->a, "volumes of kind %s are not supported", kind))));
    else {
        node_text_set(&v->path, volumes_clean_path(s->a, local ? disks_volume_path(v->pod->node, s->a, volume)
                                                               : json_path_cstr(host, "path")));
        node_text_set(&v->persistent, json_path_cstr(volume, "metadata.name"));
        if (!v->path || !v->persistent) {
            volume_fail(v, "out of memory");
        } else if (local && !v->block) {
            take_mount_options(v, volume);
            set_path(s, v, volume);
        } else if (v->block) {
            const struct runtime_volume device = {.pod_uid = v->pod->uid, .name = v->name, .kind = RUNTIME_VOLUME_DEVICE,
                                                  .shown_as = volume_shown_as(s->a, volume), .fs_group = -1, .path = v->path};
            volume_begin(v);
            rt->ops->volume_set(rt->self, &device, volume_set_done, v);
        } else {
            v->may_create = volumes_may_create(host);
            volume_begin(v);
            rt->ops->host_path(rt->self, v->path, json_path_cstr(host, "type"), true, volume_set_done, v);
        }
    }
}

bool volumes_is_claim(const struct json *volume)
{
    return !json_absent(json_get(volume, "persistentVolumeClaim")) || !json_absent(json_get(volume, "ephemeral"));
}

void claims_set_up(struct step *s, struct volume *v, const struct json *source)
{
    struct err err = {0};
    struct json *claim = NULL, *volume = NULL;
    const char *name = text_of(s, storage_claim_name(s->a, s->tree, source));
    int rc = bound_claim(s, name, !json_absent(json_get(source, "ephemeral")), &claim, &err);
    if (rc == 0)
        rc = its_volume(s, claim, &volume, &err);
    if (rc == -E_AGAIN)
        return; /* woken when it is there */
    if (rc < 0) {
        volume_fail(v, err.text);
        return;
    }
    const char *persistent = json_path_cstr(volume, "metadata.name");
    if (storage_is_replicated(volume) && replicas_check_usable(s->pod->node, persistent, &err) < 0) {
        node_text_set(&v->persistent, persistent);
        s->pod->volumes->stale = true;
        if (loop_realtime_ns(s->pod->node->loop) - s->pod->seen_ns < REPLICA_WAIT_MS * 1000000LL)
            pod_wake_after(s->pod, REPLICA_WAIT_MS);
        else if (!v->recalled)
            volume_fail(v, err.text);
        return;
    }
    if (once_a_pod(claim) && other_user(s->pod, persistent, NULL)) {
        volume_fail(v, "volume uses the ReadWriteOncePod access mode and is already in use by another pod");
        return;
    }
    if (!s->pod->recovered && other_user(s->pod, persistent, is_being_replaced)) { /* through another claim */
        volume_fail(v, "a pod that a restore is stopping still uses the volume");
        return;
    }
    if (disks_is_removing(s->pod->node->disks, persistent)) {
        volume_fail(v, "the volume is still being deleted");
        return;
    }
    if (server_is_importing(s->pod->node->server, persistent)) {
        volume_fail(v, "an archive is being imported into the volume");
        return;
    }
    if (volume_jobs_may_replace(s->pod->node->volume_jobs, persistent)) {
        volume_fail(v, "a backup is being restored into the volume");
        return;
    }
    if (json_path(volume, "spec.local") && volume_keys_encryption(s->pod->node, volume) &&
        volume_keys_are_awaited(s->pod->node->volume_keys))
        return; /* woken afterwards */
    v->read_only = json_path_bool(source, "persistentVolumeClaim.readOnly", false);
    set_volume(s, v, volume, claim);
    sources_let_go(s->pod, SOURCE_CLAIM, name);
    sources_let_go(s->pod, SOURCE_VOLUME, persistent);
}

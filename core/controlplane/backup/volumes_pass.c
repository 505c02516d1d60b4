/* The lookups and writes that the reconciles share. See volumes_int.h. */
#include "controlplane/backup/volumes_int.h"
#include "controlplane/store/backup/backup.h"
#include "kube/volume/storage.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"

enum { PASSWORD_BYTES = 24, DIRECTORY_ID_BYTES = 4, NAME_BYTES = 320 };

struct json *volume_pass_get(struct volume_pass *x, struct cache *cache, const char *ns,
                             const char *name)
{
    const struct object *o = name ? cache_get(cache, ns, name) : NULL;
    return o ? object_json(o, x->a) : NULL;
}

const struct json *volume_pass_volume_of(struct volume_pass *x, const struct json *claim)
{
    const struct json *volume =
        volume_pass_get(x, x->v->volumes, "", json_path_cstr(claim, "spec.volumeName"));
    return str_eq(json_path_str(volume, "spec.claimRef.uid"), json_path_str(claim, "metadata.uid"))
               ? volume
               : NULL;
}

struct str volume_pass_node_of(const struct json *volume)
{
    return str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL)
               ? json_str(json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE))
               : STR("");
}

void volume_pass_hold(struct volume_pass *x, const struct json *claim, bool held)
{
    struct arena *a = x->a;
    if (!claim || held == (storage_annotation(claim, VOLUME_RESTORE_HOLD).n > 0))
        return;
    struct json *patch = json_new(a, JSON_OBJECT);
    const char *path =
        client_path(a, NULL, "v1", json_path_cstr(claim, "metadata.namespace"),
                    "persistentvolumeclaims", json_path_cstr(claim, "metadata.name"), NULL);
    json_set(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
             VOLUME_RESTORE_HOLD, held ? json_new_cstr(a, "true") : json_new(a, JSON_NULL));
    if (!a->failed)
        plan_patch(x->plan, path, "application/merge-patch+json", patch, x->v->claims,
                   PLAN_TOLERATE_NOT_FOUND);
}

/* ---- passwords ---- */

static bool has_password(struct store *store, struct str node)
{
    static const char prefix[] = "/core/secrets/kube-system/" VOLUME_REPOSITORY_SECRET_PREFIX;
    char key[sizeof prefix + NAME_BYTES];
    memcpy(key, prefix, sizeof prefix);
    return str_copy(key + sizeof prefix - 1, NAME_BYTES, node) && store_get(store, str_of(key));
}

bool volume_backups_are_ready(const struct volume_backups *v, const struct json *backup)
{
    const struct json *status = json_path(backup, "status.volumes");
    const struct store_value *id = store_get(v->store, STR(BACKUP_CLUSTER_ID_KEY));
    if (!json_path(backup, "spec.volumes"))
        return true;
    if (!id || !str_eq(store_value_bytes(id), json_path_str(status, "cluster")))
        return false;
    for (const struct json *c = json_first(json_get(status, "claims")); c; c = c->next)
        if (json_get(c, "volumeName") && !has_password(v->store, json_path_str(c, "node")))
            return false;
    return true;
}

/* The directory is random too: clusters may share a target, and the names of their nodes. */
void volume_pass_ensure_password(struct volume_pass *x, struct str node)
{
    struct arena *a = x->a;
    uint8_t random[PASSWORD_BYTES + DIRECTORY_ID_BYTES];
    char password[2 * PASSWORD_BYTES + 1], id[2 * DIRECTORY_ID_BYTES + 1];
    if (has_password(x->v->store, node) || json_get_str(x->passwords, node))
        return;
    if (!x->passwords)
        x->passwords = json_new(a, JSON_OBJECT);
    json_set_key(a, x->passwords, node, json_new_bool(a, true));
    crypto_random(random, sizeof random);
    hex_encode(password, random, PASSWORD_BYTES);
    hex_encode(id, random + PASSWORD_BYTES, DIRECTORY_ID_BYTES);
    struct json *secret = json_new(a, JSON_OBJECT), *data = json_object_at(a, secret, "stringData");
    json_set_cstr(a, secret, "apiVersion", "v1");
    json_set_cstr(a, secret, "kind", "Secret");
    json_set_bool(a, secret, "immutable", true);
    json_set_cstr(a, json_object_at(a, secret, "metadata"), "name",
                  arena_printf(a, VOLUME_REPOSITORY_SECRET_PREFIX STR_FMT, STR_ARG(node)));
    json_set_cstr(a, data, "password", password);
    json_set_cstr(a, data, "directory", arena_printf(a, STR_FMT "-%s", STR_ARG(node), id));
    plan_create(x->plan, "/api/v1/namespaces/kube-system/secrets", secret, NULL,
                PLAN_TOLERATE_EXISTS);
}

/* ---- jobs ---- */

struct json *volume_pass_job(struct volume_pass *x, enum volume_job_type type, struct str owner,
                             struct str subject)
{
    return volume_pass_get(x, x->v->jobs, "", volume_job_name(x->a, type, owner, subject));
}

struct json *volume_pass_new_job(struct volume_pass *x, enum volume_job_type type, struct str owner,
                                 const struct json *volume)
{
    struct arena *a = x->a;
    const char *ns = json_path_cstr(volume, "spec.claimRef.namespace");
    const char *name = json_path_cstr(volume, "spec.claimRef.name");
    const struct str claim = str_of(arena_printf(a, "%s/%s", ns, name));
    struct json *job = volume_job_new(a, type, volume_job_name(a, type, owner, claim));
    struct json *spec = json_get(job, "spec");
    json_set_str(a, spec, "nodeName", volume_pass_node_of(volume));
    json_set_str(a, spec, "volumeName", json_path_str(volume, "metadata.name"));
    json_set_path(a, spec, "claim.namespace", json_new_cstr(a, ns));
    json_set_path(a, spec, "claim.name", json_new_cstr(a, name));
    return job;
}

bool volume_pass_is_job_of(const struct volume_pass *x, const struct json *job,
                           const struct json *volume)
{
    return job && volume && str_eq(json_path_str(job, "spec.cluster"), x->cluster) &&
           str_eq(json_path_str(job, "spec.volumeName"), json_path_str(volume, "metadata.name")) &&
           str_eq(json_path_str(job, "spec.nodeName"), volume_pass_node_of(volume));
}

static const char *job_path(struct volume_pass *x, const struct json *job)
{
    return arena_printf(x->a, VOLUME_JOBS_PATH "/%s", json_path_cstr(job, "metadata.name"));
}

void volume_pass_create_job(struct volume_pass *x, const struct json *job)
{
    if (!x->a->failed)
        plan_create(x->plan, VOLUME_JOBS_PATH, job, x->v->jobs, PLAN_TOLERATE_NOTHING);
}

void volume_pass_update_job(struct volume_pass *x, const struct json *job)
{
    if (!x->a->failed)
        plan_update(x->plan, job_path(x, job), job, x->v->jobs);
}

void volume_pass_delete_job(struct volume_pass *x, const struct json *job)
{
    const struct object *o = cache_get(x->v->jobs, "", json_path_cstr(job, "metadata.name"));
    if (o)
        plan_delete(x->plan, job_path(x, job), o, NULL, x->v->jobs);
}

void volume_set_message(struct arena *a, struct json *to, struct str message)
{
    char text[VOLUME_JOB_MESSAGE_BYTES];
    str_shorten(text, sizeof text, message);
    json_remove(to, "message");
    if (text[0])
        json_set_cstr(a, to, "message", text);
}

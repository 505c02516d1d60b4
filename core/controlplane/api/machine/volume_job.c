/*
 * nodemachines/NODE/volumejob?backup=NAME or ?restore=VOLUME. See kube/volume/volume_backup.h.
 *
 * This is the only way in which a node gets a repository's password and the S3 credentials, and
 * only while it has work for them. 409 means that it has none.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/backup/backup.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"

struct lookup {
    struct api *api;
    struct arena *a;
    struct str node;
    struct json *job;
    struct err err;
};

static const struct json *load(struct lookup *l, const char *group, const char *resource,
                               struct str ns, struct str name)
{
    return object_load(l->api, l->a, group, resource, ns, name, NULL);
}

static bool is_of_this_cluster(const struct lookup *l, const struct json *status)
{
    const struct store_value *id = store_get(l->api->store, STR(BACKUP_CLUSTER_ID_KEY));
    return id && str_eq(store_value_bytes(id), json_path_str(status, "cluster"));
}

/* Copies the key of a Secret in kube-system to the job. */
static int put_secret(struct lookup *l, const char *name, const char *key, bool required)
{
    const struct json *secret = load(l, "", "secrets", STR("kube-system"), str_of(name));
    const struct str encoded = json_str(json_get(json_get(secret, "data"), key));
    char *text = arena_zalloc(l->a, encoded.n + 4);
    size_t n;
    if (!secret)
        return err_set(&l->err, E_NOT_FOUND, "the Secret kube-system/%s does not exist", name);
    if (text && encoded.n && base64_decode(text, &n, encoded) == 0) {
        json_set_str(l->a, json_object_at(l->a, l->job, "secrets"), key,
                     str_trim(str_make(text, n)));
        return 0;
    }
    return required ? err_set(&l->err, E_NOT_FOUND, "the Secret kube-system/%s lacks the key %s",
                              name, key)
                    : 0;
}

static int put_repository(struct lookup *l, const struct json *backup, struct str node)
{
    const struct json *spec = json_get(backup, "spec"), *volumes = json_get(spec, "volumes");
    const char *own = arena_printf(l->a, VOLUME_REPOSITORY_SECRET_PREFIX STR_FMT, STR_ARG(node));
    const char *credentials = json_path_cstr(volumes, "secretName");
    int64_t keep = json_path_i64(spec, "keep", 0);
    int rc = own ? put_secret(l, own, "password", true) : -E_NOMEM;
    if (rc < 0 || (rc = put_secret(l, own, "directory", true)) < 0)
        return rc;
    json_set_str(l->a, l->job, "backup", json_path_str(backup, "metadata.name"));
    json_set_i64(l->a, l->job, "memoryMiB",
                 json_path_i64(volumes, "memoryMiB", VOLUME_BACKUP_MEMORY_MIB));
    if (json_path_str(volumes, "disk").n) {
        json_set_str(l->a, l->job, "disk", json_path_str(volumes, "disk"));
    } else if (json_path_str(volumes, "path").n) {
        json_set_str(l->a, l->job, "hostPath", json_path_str(volumes, "path"));
    } else {
        keep = json_path_i64(spec, "s3.keep", keep);
        credentials = credentials[0] ? credentials : json_path_cstr(spec, "s3.secretName");
        json_set(l->a, l->job, "s3", json_clone(l->a, json_get(spec, "s3")));
        if ((rc = put_secret(l, credentials, "AWS_ACCESS_KEY_ID", true)) == 0 &&
            (rc = put_secret(l, credentials, "AWS_SECRET_ACCESS_KEY", true)) == 0)
            rc = put_secret(l, credentials, "AWS_SESSION_TOKEN", false);
    }
    json_set_i64(l->a, l->job, "keep", keep);
    return rc;
}

static const struct json *claims_of(const struct json *backup)
{
    return json_first(json_path(backup, "status.volumes.claims"));
}

static int describe_backup(struct lookup *l, struct str name)
{
    const struct json *backup = load(l, MACHINE_GROUP, "backups", STR(""), name);
    const struct json *status = json_path(backup, "status.volumes");
    struct json *claims = json_object_at(l->a, l->job, "claims");
    for (const struct json *c = claims_of(backup); c; c = c->next)
        if (str_eq(json_path_str(c, "node"), l->node) && json_get(c, "dueTime"))
            json_set_key(l->a, claims, json_path_str(c, "volumeName"), json_clone(l->a, c));
    if (!json_count(claims) || !is_of_this_cluster(l, status) || !json_path(backup, "spec.volumes"))
        return err_set(&l->err, E_CONFLICT, "no volume of this node is due in that Backup");
    json_set_str(l->a, l->job, "cluster", json_path_str(status, "cluster"));
    json_set_str(l->a, l->job, "request", json_path_str(status, "time"));
    json_set_str(l->a, l->job, "time", json_path_str(status, "time"));
    return put_repository(l, backup, l->node);
}

static struct str text_or(const struct json *object, const char *path, struct str otherwise)
{
    return json_path_str(object, path).n ? json_path_str(object, path) : otherwise;
}

static int describe_source(struct lookup *l, const struct json *spec, struct str ns,
                           struct str name)
{
    const struct str backup_name = json_path_str(spec, "backupName");
    const struct json *backup = load(l, MACHINE_GROUP, "backups", STR(""), backup_name);
    struct str node = l->node;
    if (!json_path(backup, "spec.volumes"))
        return err_set(&l->err, E_NOT_FOUND, "there is no Backup " STR_FMT " with spec.volumes",
                       STR_ARG(backup_name));
    ns = text_or(spec, "source.namespace", ns);
    name = text_or(spec, "source.name", name);
    for (const struct json *c = claims_of(backup); c; c = c->next)
        if (str_eq(json_path_str(c, "namespace"), ns) && str_eq(json_path_str(c, "name"), name))
            node = text_or(c, "node", node);
    json_set_str(l->a, l->job, "namespace", ns);
    json_set_str(l->a, l->job, "claim", name);
    json_set_str(l->a, l->job, "time", json_path_str(spec, "time"));
    json_set_bool(l->a, l->job, "allowLate", json_path_bool(spec, "allowLate", false));
    json_set_str(l->a, l->job, "part", json_path_str(spec, "path"));
    return put_repository(l, backup, text_or(spec, "source.node", node));
}

static int describe_restore(struct lookup *l, struct str volume_name)
{
    const struct json *volume = load(l, "", "persistentvolumes", STR(""), volume_name);
    const struct str ns = json_path_str(volume, "spec.claimRef.namespace"),
                     name = json_path_str(volume, "spec.claimRef.name");
    const struct json *claim = load(l, "", "persistentvolumeclaims", ns, name);
    const struct json *restore = load(l, MACHINE_GROUP, "volumerestores", ns, name);
    const struct json *status = json_get(restore, "status");
    const struct json *node = json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE);
    if (!str_eq(json_str(node), l->node) ||
        !str_eq(json_path_str(claim, "spec.volumeName"), volume_name) ||
        !storage_annotation(claim, VOLUME_RESTORE_HOLD).n || !is_of_this_cluster(l, status) ||
        volume_backup_has_phase(status, "Succeeded"))
        return err_set(&l->err, E_CONFLICT, "no restore is due for such a volume of this node");
    json_set_str(l->a, l->job, "cluster", json_path_str(status, "cluster"));
    json_set_str(l->a, l->job, "request", json_path_str(restore, "metadata.uid"));
    return describe_source(l, json_get(restore, "spec"), ns, name);
}

void volume_job_serve(struct api_request *r)
{
    const char *user = node_of_user(&r->user);
    const struct str volume = url_param(&r->url, "restore");
    struct json *out = json_new(&r->arena, JSON_OBJECT);
    struct lookup l = {.api = r->api,
                       .a = &r->arena,
                       .node = r->url.name,
                       .job = json_object_at(&r->arena, out, "job")};
    const int rc = !user || !str_is(l.node, user)
                       ? err_set(&l.err, E_FORBIDDEN, "only the node itself may get its jobs")
                   : volume.n ? describe_restore(&l, volume)
                              : describe_backup(&l, url_param(&r->url, "backup"));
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

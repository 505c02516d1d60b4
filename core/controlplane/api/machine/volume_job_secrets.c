/* Which repositories a job may open, and what it selects in them. See volume_job_int.h. */
#include "controlplane/api/machine/volume_job_int.h"
#include "kube/machine_api/secret_credential.h"
#include "kube/volume/volume_backup.h"

#define SECRETS_KEY "/core/secrets/kube-system/" VOLUME_REPOSITORY_SECRET_PREFIX

static int load_secret(struct volume_job_lookup *l, const char *name, const struct json **ret)
{
    *ret = volume_job_load(l, "", "secrets", STR("kube-system"), str_of(name));
    return *ret ? 0
                : err_set(&l->err, E_NOT_FOUND, "the Secret kube-system/%s does not exist", name);
}

static int lacks_key(struct volume_job_lookup *l, const char *name, const char *key)
{
    return err_set(&l->err, E_NOT_FOUND, "the Secret kube-system/%s lacks the key %s", name, key);
}

/* Copies the key of a repository's Secret. A byte order mark stays: the repository may have been
 * created with it. */
static int put_secret(struct volume_job_lookup *l, struct json *to, const char *name,
                      const char *key)
{
    const struct json *secret;
    const int rc = load_secret(l, name, &secret);
    if (rc < 0)
        return rc;
    const struct str encoded = json_str(json_get(json_get(secret, "data"), key));
    char *text = arena_zalloc(l->a, encoded.n + 4);
    size_t n;
    if (!text || !encoded.n || base64_decode(text, &n, encoded) < 0)
        return lacks_key(l, name, key);
    json_set_str(l->a, to, key, str_trim(str_make(text, n)));
    return 0;
}

static int put_credential(struct volume_job_lookup *l, struct json *to, const char *name,
                          const char *key, bool required)
{
    const struct json *secret;
    struct str value;
    int rc = load_secret(l, name, &secret);
    if (rc < 0 || (rc = secret_credential_read(l->a, secret, key, &value, &l->err)) < 0)
        return rc;
    if (!value.n)
        return required ? lacks_key(l, name, key) : 0;
    json_set_str(l->a, to, key, value);
    return 0;
}

static const char *secret_name(struct volume_job_lookup *l, struct str node)
{
    const char *name = arena_printf(l->a, VOLUME_REPOSITORY_SECRET_PREFIX STR_FMT, STR_ARG(node));
    return name ? name : "";
}

static int put_password(struct volume_job_lookup *l, struct json *to, struct str node)
{
    const int rc = put_secret(l, to, secret_name(l, node), "password");
    return rc < 0 ? rc : put_secret(l, to, secret_name(l, node), "directory");
}

int volume_job_load_backup(struct volume_job_lookup *l, struct str name,
                           const struct json **ret_backup)
{
    const struct json *backup = volume_job_load(l, MACHINE_GROUP, "backups", STR(""), name);
    if (!json_path(backup, "spec.volumes"))
        return err_set(&l->err, E_NOT_FOUND, "there is no Backup " STR_FMT " with spec.volumes",
                       STR_ARG(name));
    *ret_backup = backup;
    return 0;
}

int volume_job_put_target(struct volume_job_lookup *l, const struct json *backup)
{
    const struct json *spec = json_get(backup, "spec"), *volumes = json_get(spec, "volumes");
    const char *credentials = json_path_cstr(volumes, "secretName");
    struct json *secrets = json_object_at(l->a, l->job, "secrets");
    int64_t keep = json_path_i64(spec, "keep", 0);
    int rc = 0;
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
        if ((rc = put_credential(l, secrets, credentials, "AWS_ACCESS_KEY_ID", true)) == 0 &&
            (rc = put_credential(l, secrets, credentials, "AWS_SECRET_ACCESS_KEY", true)) == 0)
            rc = put_credential(l, secrets, credentials, "AWS_SESSION_TOKEN", false);
    }
    json_set_i64(l->a, l->job, "keep", keep);
    return rc;
}

int volume_job_put_repository(struct volume_job_lookup *l, const struct json *backup,
                              struct str node)
{
    const int rc = put_password(l, json_object_at(l->a, l->job, "secrets"), node);
    return rc < 0 ? rc : volume_job_put_target(l, backup);
}

/* ---- the selection ---- */

/* This cluster and its predecessors. For a file: the cluster that wrote it, and each predecessor of
 * that one up to the file that was restored, because what it did later is a copy's history. */
static struct json *clusters_of(struct volume_job_lookup *l, const struct json *backup,
                                struct str of_file)
{
    struct json *clusters = json_new(l->a, JSON_ARRAY);
    bool is_reached = !of_file.n || str_eq(of_file, l->cluster);
    json_set_str(l->a, json_append(l->a, clusters, json_new(l->a, JSON_OBJECT)), "cluster",
                 of_file.n ? of_file : l->cluster);
    for (const struct json *p = json_first(json_path(backup, "status.volumes.predecessors")); p;
         p = p->next) {
        struct json *c = is_reached ? json_append(l->a, clusters, json_clone(l->a, p)) : NULL;
        if (!of_file.n)
            json_remove(c, "time");
        is_reached |= str_eq(json_path_str(p, "cluster"), of_file);
    }
    return clusters;
}

static struct str text_or(const struct json *object, const char *path, struct str otherwise)
{
    return json_path_str(object, path).n ? json_path_str(object, path) : otherwise;
}

const struct json *volume_job_put_selection(struct volume_job_lookup *l, const struct json *backup,
                                            const struct json *spec, const struct json *claim)
{
    const struct str ns = text_or(spec, "source.namespace", json_path_str(claim, "namespace"));
    const struct str name = text_or(spec, "source.name", json_path_str(claim, "name"));
    const struct str time = json_path_str(spec, "time");
    const struct str of_file = json_path_str(spec, "source.cluster");
    const struct json *entry = volume_backup_entry(backup, ns, name);
    json_set_str(l->a, l->job, "namespace", ns);
    json_set_str(l->a, l->job, "claim", name);
    json_set_str(l->a, l->job, "part", json_path_str(spec, "path"));
    json_set_str(l->a, l->job, "snapshot", json_path_str(spec, "snapshot"));
    json_set_str(l->a, l->job, "reason", json_path_str(spec, "reason"));
    struct json *clusters = json_set(l->a, l->job, "clusters", clusters_of(l, backup, of_file));
    if (!time.n &&
        json_path(backup, "status.volumes.time")) /* a wrong clock has dated later runs */
        json_set_str(l->a, json_first(clusters), "time",
                     json_path_str(backup, "status.volumes.time"));
    json_set_str(l->a, l->job, "time", time);
    json_set_bool(l->a, l->job, "allowLate", json_path_bool(spec, "allowLate", false));
    json_set_bool(l->a, l->job, "ofFile", of_file.n > 0);
    const struct str last = json_path_str(entry, "time");
    const bool reads_all = !json_path_str(spec, "source.node").n;
    if (of_file.n)
        json_set_str(l->a, l->job, "notBefore", text_or(spec, "source.notBefore", time));
    else if (reads_all && !time.n)
        json_set_str(l->a, l->job, "notBefore", last);
    else if (reads_all && str_cmp(last, time) <= 0)
        json_set_str(l->a, l->job, "lastRun", last);
    return entry;
}

/* ---- several repositories ---- */

struct candidates {
    struct volume_job_lookup *l;
    struct json *nodes; /* as keys, in order: whether its Secret must exist */
};

static void add_node(struct candidates *c, struct str node, bool required)
{
    if (node.n && !json_get_str(c->nodes, node))
        json_set_key(c->l->a, c->nodes, node, json_new_bool(c->l->a, required));
}

static bool add_node_of_secret(void *ctx, struct store_value *v)
{
    const struct str key = store_value_key(v);
    add_node(ctx, str_make(key.p + strlen(SECRETS_KEY), key.n - strlen(SECRETS_KEY)), false);
    return true;
}

static const struct json *candidates_of(struct volume_job_lookup *l, const struct json *backup,
                                        const struct json *spec, const struct json *entry)
{
    struct candidates c = {l, json_new(l->a, JSON_OBJECT)};
    add_node(&c, json_path_str(spec, "source.node"), true);
    if (json_count(c.nodes))
        return c.nodes;
    add_node(&c, json_path_str(entry, "node"), json_get(entry, "time") != NULL);
    for (const struct json *n = json_first(json_get(entry, "formerNodes")); n; n = n->next)
        add_node(&c, json_str(n), false);
    add_node(&c, l->node, false);
    if (json_path_bool(entry, "truncated", false) ||
        (!json_get(entry, "time") && json_path_bool(backup, "status.volumes.truncated", false)))
        volume_job_each_stored(l, STR(SECRETS_KEY), add_node_of_secret, &c);
    return c.nodes;
}

/* A node has chosen `only`, so it is no reason to hand out a password. */
int volume_job_put_repositories(struct volume_job_lookup *l, const struct json *backup,
                                const struct json *spec, const struct json *entry, struct str only)
{
    struct json *list = json_array_at(l->a, l->job, "repositories");
    for (const struct json *n = json_first(candidates_of(l, backup, spec, entry)); n; n = n->next) {
        const struct str secret = str_of(secret_name(l, n->key));
        if (only.n ? !str_eq(n->key, only)
                   : !json_bool(n, false) &&
                         !volume_job_load(l, "", "secrets", STR("kube-system"), secret))
            continue;
        struct json *repository = json_append(l->a, list, json_new(l->a, JSON_OBJECT));
        json_set_str(l->a, repository, "node", n->key);
        json_set_bool(l->a, repository, "hasBackups",
                      json_get(entry, "time") && !json_get(entry, "formerNodes") &&
                          str_eq(n->key, l->node) && str_eq(n->key, json_path_str(entry, "node")));
        const int rc = put_password(l, repository, n->key);
        if (rc < 0)
            return rc;
    }
    if (only.n && !json_count(list))
        return err_set(&l->err, E_NOT_FOUND,
                       "the Backup no longer lists node " STR_FMT
                       " for that claim: restore again, with that node as source.node",
                       STR_ARG(only));
    return volume_job_put_target(l, backup);
}

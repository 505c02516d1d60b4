/* `keelson volume undelete` and `purge`. See kube/volume/deleted_volumes.h. */
#include "cmd/cli/commands.h"
#include "cmd/cli/repair.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_format.h"
#include "lib/port/deleted_volume.h"

enum { TIMEOUT_MS = 2 * 60 * 1000 };

struct deleted {
    const char *word, *ns; /* as the user gave them */
    const struct json *nodes;
    const struct json *node, *record; /* both nodes of a replicated volume may keep it */
    const char *node_name, *path, *name;
    const char *awaited; /* the volume of that claim that was still being deleted, or NULL */
};

static bool matches(const struct session *s, const struct deleted *d, const struct json *record)
{
    const char *name = strrchr(record->key.p, '/');
    const struct str word = str_of(d->word);
    if (!name || str_starts(word, STR("pv/")))
        return name && cstr_eq(name + 1, d->word + strlen("pv/"));
    return cstr_eq(json_path_cstr(record, "claim"), d->word) &&
           cstr_eq(json_path_cstr(record, "namespace"), session_namespace(s, d->ns));
}

static void choose(struct deleted *d, const struct json *node, const struct json *record)
{
    d->node = node;
    d->node_name = json_path_cstr(node, "metadata.name");
    d->record = record;
    d->path = record->key.p;
    d->name = strrchr(d->path, '/') + 1;
}

/* Only a primary knows the volume's class. The choice does not decide which copy is used. */
static int rank(const struct json *node, const struct json *record)
{
    return 2 * (json_get(record, "storageClassName") != NULL) + condition_is_true(node, "Ready");
}

/* The PersistentVolumes of one claim name that a node will keep once they are deleted. */
struct deletions {
    struct session *session;
    struct deleted *sought;
    const char *ns;
    const struct json *claim; /* NULL: it does not exist */
    bool pending;
};

static void note_deletion(void *ctx, const struct json *volume)
{
    struct deletions *x = ctx;
    const struct json *ref = json_path(volume, "spec.claimRef");
    const struct str uid = json_path_str(ref, "uid"); /* none until an undelete has bound it */
    if (x->pending || !uid.n || !storage_keeps_deleted(volume) ||
        !str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete") ||
        !str_is(json_path_str(ref, "namespace"), x->ns) ||
        !str_is(json_path_str(ref, "name"), x->sought->word))
        return;
    const bool has_claim = str_eq(uid, json_path_str(x->claim, "metadata.uid"));
    const char *name = json_path_cstr(volume, "metadata.name");
    if (has_claim && !json_path(x->claim, "metadata.deletionTimestamp"))
        return;
    x->pending = true;
    x->sought->awaited = arena_printf(&x->session->memory, "%s", name);
    if (has_claim)
        progress_update(&x->session->progress,
                        "the claim %s is still being deleted, and its data is intact: stop its "
                        "pods, or give pv/NAME for an older volume",
                        x->sought->word);
    else
        progress_update(&x->session->progress,
                        "waiting for node %s to set aside %s: start the node if it is off, or give "
                        "pv/NAME for an older volume",
                        storage_node_of_volume(volume), name);
}

static int check_deletions(struct session *s, void *ctx, struct err *err)
{
    struct deleted *d = ctx;
    struct deletions x = {s, d, .ns = session_namespace(s, d->ns)};
    struct json *claim = NULL;
    const char *claims = session_path(s, "/api/v1/namespaces/", x.ns, "/persistentvolumeclaims/");
    int rc = session_get(s, session_path(s, claims, d->word, ""), &claim, err);
    x.claim = rc == 0 ? claim : NULL;
    if (rc == 0 || rc == -E_NOT_FOUND)
        rc = session_each(s, "/api/v1/persistentvolumes", true, note_deletion, &x, err);
    return rc < 0 ? rc : !x.pending;
}

/* A node lists a volume only seconds after its claim has gone. Until then, the claim's name would
 * match only an older volume, which may be the one with the data. */
static int wait_for_deletions(struct session *s, struct deleted *d, struct err *err)
{
    const int rc = str_starts(str_of(d->word), STR("pv/")) ? 1 : check_deletions(s, d, err);
    if (rc == -E_FORBIDDEN)
        terminal_line(stderr, "Note: a volume that is still being deleted is not seen: %s",
                      err->text);
    if (rc == 0)
        return session_wait(s, TIMEOUT_MS, check_deletions, d, err);
    return rc < 0 && rc != -E_FORBIDDEN ? rc : 0;
}

static int find(struct session *s, struct deleted *d, struct err *err)
{
    const char *found = "";
    unsigned count = 0;
    int rc = session_open(s, err) ?: wait_for_deletions(s, d, err);
    if (rc < 0 || (rc = session_get_nodes(s, &d->nodes, err)) < 0)
        return rc;
    for (const struct json *node = json_first(d->nodes); node; node = node->next)
        for (const struct json *r = json_first(storage_deleted_volumes(s->arena, node)); r && found;
             r = r->next) {
            if (!matches(s, d, r))
                continue;
            if (!d->node || rank(node, r) > rank(d->node, d->record))
                choose(d, node, r);
            const char *name = arena_printf(s->arena, "pv%s (", strrchr(r->key.p, '/'));
            if (!name)
                found = NULL;
            else if (!json_path_bool(r, "replicated", false) || !strstr(found, name))
                found = arena_printf(s->arena, "%s%s%s%s)", found, count++ ? ", " : "", name,
                                     json_path_cstr(r, "deleted"));
        }
    if (!found)
        return err_set(err, E_NOMEM, "out of memory");
    if (count > 1)
        return err_set(err, E_CONFLICT, "%u deleted volumes match; name one: %s", count, found);
    if (count && d->awaited && !cstr_eq(d->name, d->awaited))
        return err_set(err, E_CONFLICT, "no node lists %s as kept; for the older volume, name %s",
                       d->awaited, found);
    return count ? 0
                 : err_set(err, E_NOT_FOUND,
                           "no node keeps a deleted volume of %s; check --namespace, or list them "
                           "with keelson volume list",
                           d->word);
}

void volume_mention_deleted(struct session *s, const char *ns, const char *claim)
{
    const struct deleted d = {.word = claim, .ns = ns};
    struct json *nodes;
    struct err ignored = {0};
    if (session_get(s, "/api/v1/nodes", &nodes, &ignored) < 0)
        return;
    for (const struct json *node = json_first(json_get(nodes, "items")); node; node = node->next)
        for (const struct json *r = json_first(storage_deleted_volumes(s->arena, node)); r;
             r = r->next)
            if (matches(s, &d, r)) {
                terminal_line(stderr,
                              "Node %s still keeps the deleted volume of %s/%s. To get it back "
                              "with its latest data: keelson volume undelete %s --namespace %s",
                              json_path_cstr(node, "metadata.name"), ns, claim, claim, ns);
                return;
            }
}

/* For a failed request to the volume's node. */
static int name_stopped_node(const struct deleted *d, int rc, struct err *err)
{
    return session_is_transient(rc) && !condition_is_true(d->node, "Ready")
               ? err_wrap(err, rc, "node %s is not Ready; start it, and run this again",
                          d->node_name)
               : rc;
}

/* ---- undelete ---- */

struct undelete {
    struct deleted volume;
    const char *ns, *claim, *size;
    const char *claims_path, *claim_path;
};

static struct json *parse(struct arena *a, const char *text)
{
    struct json *tree;
    return text && json_parse(a, str_of(text), NULL, &tree, NULL) == 0 ? tree : NULL;
}

static int create(struct session *s, const char *path, struct json *object,
                  const struct json *record, struct err *err)
{
    struct arena *a = s->arena;
    struct json *spec = json_get(object, "spec");
    if (!object)
        return err_set(err, E_NOMEM, "out of memory");
    json_set_str(a, spec, "storageClassName", json_path_str(record, "storageClassName"));
    if (json_get(record, "accessModes"))
        json_set(a, spec, "accessModes", json_clone(a, json_get(record, "accessModes")));
    return session_request(
        s, &(struct session_request){.method = "POST", .path = path, .object = object}, NULL, err);
}

/* See kube/volume/claim_metadata.h. */
static int add_metadata(struct session *s, const struct deleted *d, struct json *claim,
                        struct err *err)
{
    static const char *const members[] = {"labels", "annotations"};
    const char *file = arena_printf(s->arena, "%s" DELETED_VOLUME_RECORD_SUFFIX, d->path);
    const char *const parameters[] = {"path", file, NULL};
    const struct session_request r = {
        .method = "POST",
        .path = file ? repair_path(s, d->node_name, "readfiles", parameters) : NULL};
    struct json *record;
    if (!json_path_bool(d->record, "hasMetadata", false))
        return 0;
    const int rc = session_request(s, &r, &record, err);
    if (rc == -E_FORBIDDEN) {
        terminal_line(stderr, "Warning: the claim gets no labels or annotations: %s", err->text);
        return 0;
    }
    if (rc < 0)
        return name_stopped_node(
            d,
            err_wrap(err, rc, "reading the claim's labels and annotations from %s", d->node_name),
            err);
    const struct json *metadata = json_get(record, "metadata");
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++)
        if (json_count(json_get(metadata, members[i])))
            json_set(s->arena, json_get(claim, "metadata"), members[i],
                     json_clone(s->arena, json_get(metadata, members[i])));
    if (json_path_i64(metadata, "omitted", 0))
        terminal_line(stderr, "Warning: labels and annotations that were too large to keep: %lld",
                      (long long)json_path_i64(metadata, "omitted", 0));
    return 0;
}

/* It comes before the volume, so that the command can be repeated after any failure. */
static int create_claim(struct session *s, const struct undelete *u, struct err *err)
{
    struct json *existing;
    int rc = session_get(s, u->claim_path, &existing, err);
    if (rc == 0 && !str_is(json_path_str(existing, "spec.volumeName"), u->volume.name))
        return err_set(
            err, E_EXISTS,
            "the claim %s/%s exists: stop its pods and delete it, or choose another name "
            "with --to",
            u->ns, u->claim);
    if (rc != -E_NOT_FOUND)
        return rc;
    const char *text = json_format_arena(
        s->arena,
        "{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\",\"metadata\":{\"name\":\"%s\"},"
        "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"volumeName\":\"%s\","
        "\"resources\":{\"requests\":{\"storage\":\"%s\"}}}}",
        u->claim, u->volume.name, u->size);
    struct json *claim = parse(s->arena, text);
    rc = claim ? add_metadata(s, &u->volume, claim, err) : 0;
    if (rc == 0 && (rc = create(s, u->claims_path, claim, u->volume.record, err)) == -E_NOT_FOUND)
        return err_wrap(err, rc, "create or restore the namespace first");
    return rc;
}

/* An earlier run has created the PersistentVolume. */
static bool is_reserved(struct session *s, const struct undelete *u)
{
    struct json *volume;
    struct err ignored = {0};
    return session_get(s, session_path(s, "/api/v1/persistentvolumes/", u->volume.name, ""),
                       &volume, &ignored) == 0 &&
           !json_path(volume, "metadata.deletionTimestamp") &&
           str_is(json_path_str(volume, "spec.claimRef.namespace"), u->ns) &&
           str_is(json_path_str(volume, "spec.claimRef.name"), u->claim);
}

/* As the provisioner made it, and reserved for the claim. */
static int create_volume(struct session *s, const struct undelete *u, struct err *err)
{
    const struct deleted *d = &u->volume;
    struct arena *a = s->arena;
    const struct json *host = json_get(json_path(d->node, "metadata.labels"), STORAGE_HOSTNAME);
    const bool replicated = json_path_bool(d->record, "replicated", false);
    const char *path = replicated ? replicated_path(a, str_of(d->name),
                                                    storage_annotation(d->node, STORAGE_LOCAL_PATH))
                                  : d->path;
    const char *text = json_format_arena(
        a,
        "{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolume\",\"metadata\":{\"name\":\"%s\","
        "\"labels\":{\"" STORAGE_LOCAL_NODE "\":\"%s\"},\"finalizers\":[\"" STORAGE_LOCAL "\"],"
        "\"annotations\":{\"" STORAGE_PROVISIONED_BY "\":\"" STORAGE_LOCAL "\","
        "\"" STORAGE_LOCAL_MADE "\":\"true\",\"" STORAGE_KEEP_DELETED "\":\"true\"}},"
        "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"capacity\":{\"storage\":\"%s\"},"
        "\"persistentVolumeReclaimPolicy\":\"Delete\",\"local\":{\"path\":\"%s\"},"
        "\"claimRef\":{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\","
        "\"namespace\":\"%s\",\"name\":\"%s\"},"
        "\"nodeAffinity\":{\"required\":{\"nodeSelectorTerms\":[{\"%s\":"
        "[{\"key\":\"%s\",\"operator\":\"In\",\"values\":[\"%s\"]}]}]}}}}",
        d->name, d->node_name, u->size, path, u->ns, u->claim,
        host ? "matchExpressions" : "matchFields", host ? STORAGE_HOSTNAME : STORAGE_NODE_NAME,
        host ? json_cstr(host) : d->node_name);
    struct json *volume = parse(a, text);
    if (volume && json_path_bool(d->record, "encrypted", false))
        json_set_cstr(a, json_path(volume, "metadata.annotations"), STORAGE_ENCRYPTED, "true");
    if (volume && replicated)
        json_set_cstr(a, json_path(volume, "metadata.annotations"), STORAGE_REPLICATED, "true");
    const struct str id = data_disk_id_of_volume(str_of(d->path));
    for (const struct json *disk = json_first(storage_disks_of_node(a, d->node)); disk && volume;
         disk = disk->next)
        if (id.n && str_eq(data_disk_id_of_directory(json_path_str(disk, "path")), id))
            json_set_str(a, json_path(volume, "metadata.labels"), STORAGE_DISK_LABEL, disk->key);
    const int rc = create(s, "/api/v1/persistentvolumes", volume, d->record, err);
    return rc < 0 && s->status == 409 && is_reserved(s, u) ? 0 : rc;
}

static int check_restored(struct session *s, void *ctx, struct err *err)
{
    const struct undelete *u = ctx;
    const struct deleted *d = &u->volume;
    struct json *claim, *node;
    int rc = session_get(s, u->claim_path, &claim, err);
    if (rc < 0 ||
        (rc = session_get(s, session_path(s, "/api/v1/nodes/", d->node_name, ""), &node, err)) < 0)
        return rc;
    const bool is_kept = json_get(storage_deleted_volumes(s->arena, node), d->path);
    if (is_kept && !condition_is_true(node, "Ready"))
        progress_update(&s->progress,
                        "node %s is not Ready; start it, and it restores the data by itself",
                        d->node_name);
    else if (is_kept)
        progress_update(&s->progress, "waiting for node %s to restore the data", d->node_name);
    else if (!str_is(json_path_str(claim, "status.phase"), "Bound"))
        progress_update(&s->progress, "waiting for the claim %s to be bound", u->claim);
    else
        return 1;
    return 0;
}

static int undelete(struct session *s, struct undelete *u, struct err *err)
{
    const struct json *record = u->volume.record;
    u->claim = u->claim ? u->claim : json_path_cstr(record, "claim");
    u->size = u->size ? u->size : json_path_cstr(record, "capacity");
    u->ns = u->volume.ns ? u->volume.ns : json_path_cstr(record, "namespace");
    u->ns = u->ns[0] ? u->ns : session_namespace(s, NULL);
    if (!u->claim[0] || !u->size[0])
        return err_set(err, E_INVALID, "the claim of %s is unknown: give --to and --size",
                       u->volume.word);
    u->claims_path = session_path(s, "/api/v1/namespaces/", u->ns, "/persistentvolumeclaims");
    u->claim_path = session_path(s, session_path(s, u->claims_path, "", "/"), u->claim, "");
    int rc = create_claim(s, u, err);
    if (rc == 0 && (rc = create_volume(s, u, err)) == 0)
        rc = session_wait(s, TIMEOUT_MS, check_restored, u, err);
    if (rc < 0)
        return rc;
    progress_clear(&s->progress);
    terminal_line(stdout, "Undeleted %s on %s, as the claim %s/%s.", u->volume.name,
                  u->volume.node_name, u->ns, u->claim);
    if (!json_get(record, "storageClassName"))
        terminal_line(stderr, "Warning: the volume's StorageClass was not kept, so the claim has "
                              "none, and cannot be expanded.");
    if (!json_path_bool(record, "hasMetadata", false))
        terminal_line(stdout, "No labels or annotations were kept. If a Backup selects claims by "
                              "label, label it again.");
    return 0;
}

int volume_undelete_main(const struct args *a)
{
    struct undelete u = {.volume = {.word = a->words[0], .ns = a->flags[FLAG_NAMESPACE]},
                         .claim = a->flags[FLAG_TO],
                         .size = a->flags[FLAG_SIZE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    const int rc = find(&s, &u.volume, &err);
    return session_finish(&s, rc < 0 ? rc : undelete(&s, &u, &err), &err);
}

/* ---- purge ---- */

static int purge_copy(struct session *s, const struct deleted *d, struct err *err)
{
    const char *path = arena_printf(s->arena, "%s" DELETED_VOLUME_SUFFIX, d->path);
    if (!path)
        return err_set(err, E_NOMEM, "out of memory");
    const char *const parameters[] = {"path", path, "mode", "recursive", NULL};
    const struct session_request r = {.path =
                                          repair_path(s, d->node_name, "removefiles", parameters)};
    const int rc = repair_send(s, d->node_name, r, err);
    if (rc == 0)
        terminal_line(stdout, "Purged %s on %s.", d->name, d->node_name);
    return name_stopped_node(d, rc, err);
}

/* The result is all zero if no other node keeps a copy. */
static struct deleted find_other_copy(struct session *s, const struct deleted *d)
{
    struct deleted other = {0};
    for (const struct json *node = json_first(d->nodes); node; node = node->next)
        for (const struct json *r = json_first(storage_deleted_volumes(s->arena, node)); r;
             r = r->next)
            if (node != d->node && matches(s, d, r))
                choose(&other, node, r);
    return other;
}

/* A node that is down does not save the other's copy. */
static int purge(struct session *s, const struct deleted *d, bool yes, struct err *err)
{
    const struct deleted other = find_other_copy(s, d);
    struct err other_err = {0};
    const char *origin =
        json_get(d->record, "claim") && json_get(d->record, "deleted")
            ? arena_printf(s->arena, ", the volume of %s/%s that was deleted at %s,",
                           json_path_cstr(d->record, "namespace"),
                           json_path_cstr(d->record, "claim"), json_path_cstr(d->record, "deleted"))
            : NULL;
    int rc = terminal_confirm(yes, NULL, err, "This removes %s%s from %s%s%s for good.", d->name,
                              origin ?: "", d->node_name, other.record ? " and " : "",
                              other.record ? other.node_name : "");
    if (rc < 0)
        return rc;
    const int other_rc = other.record ? purge_copy(s, &other, &other_err) : 0;
    rc = purge_copy(s, d, err);
    if (rc == 0 && (rc = other_rc) < 0)
        *err = other_err;
    return rc;
}

int volume_purge_main(const struct args *a)
{
    struct deleted d = {.word = a->words[0], .ns = a->flags[FLAG_NAMESPACE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    const int rc = find(&s, &d, &err);
    return session_finish(&s, rc < 0 ? rc : purge(&s, &d, a->flags[FLAG_YES], &err), &err);
}

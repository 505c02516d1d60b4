/* The files of configMap, secret, downwardAPI and projected volumes. See volumes.h. */
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"
#include "node/kubelet/containers/downward.h"
#include "node/kubelet/containers/spec.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volumes_int.h"

enum { DEFAULT_MODE = 0644, POD_FILES_BYTES = LIMIT_RECONCILE_ARENA, VOLUME_BYTES = 24 * 1024 * 1024 };
enum { REQUESTED_BYTES = 256 * 1024 * 1024 }; /* the kubelet hashes all files in one iteration of its loop */

static int clean_path(struct arena *a, struct str path, const char **ret_path, struct err *err)
{
    struct str rest = path, part;
    bool bad = path.p[0] == '/' || str_find_byte(path, 0) >= 0;
    while (str_split(&rest, '/', &part))
        bad |= str_is(part, "..");
    const char *clean = volumes_clean_path(a, path.p) + 1;
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (bad || !clean[0])
        return err_set(err, E_INVALID, "path %s must name a file, and be relative and without \"..\" or NUL", path.p);
    *ret_path = clean;
    return 0;
}

/* A later file replaces an earlier one with the same path. */
static int add(struct arena *a, struct file_list *l, struct str path, struct str content, int64_t mode, uint32_t uid,
               struct err *err)
{
    struct runtime_file file = {.content = content, .mode = (uint32_t)mode & 0777, .uid = uid};
    const int rc = clean_path(a, path, &file.path, err);
    if (rc < 0)
        return rc;
    l->bytes += content.n;
    if ((l->from->bytes += content.n) > l->from->max_bytes || l->bytes > VOLUME_BYTES)
        return -E_LIMIT;
    const uintptr_t earlier = (uintptr_t)map_get(&l->positions, str_of(file.path));
    if (earlier) {
        l->files[earlier - 1] = file;
        return 0;
    }
    if (l->count == l->room) {
        size_t room = l->room ? l->room * 2 : 16;
        struct runtime_file *more = arena_alloc(a, room * sizeof *more);
        if (!more)
            return -E_NOMEM;
        if (l->count)
            memcpy(more, l->files, l->count * sizeof *more);
        l->files = more;
        l->room = room;
    }
    l->files[l->count++] = file;
    return map_set(&l->positions, str_of(file.path), (void *)(uintptr_t)l->count, NULL);
}

/* ---- ConfigMaps and Secrets ---- */

struct keyed { /* what a configMap or secret source says */
    enum source_kind kind;
    const char *name;
    const struct json *items;
    bool optional;
    int64_t mode;
};

static int add_decoded(struct step *s, struct file_list *l, struct str path, const struct json *value,
                       bool base64, int64_t mode, struct err *err)
{
    struct str text = json_str(value);
    if (!base64)
        return add(s->a, l, path, text, mode, 0, err);
    char *raw = arena_alloc(s->a, text.n / 4 * 3 + 4);
    size_t n = 0;
    if (!raw)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = base64_decode(raw, &n, text);
    return rc < 0 ? err_set(err, -rc, "key %s: not base64", value->key.p)
                  : add(s->a, l, path, str_make(raw, n), mode, 0, err);
}

static int add_items(struct step *s, const struct keyed *k, struct source_data *source,
                     struct file_list *l, struct err *err)
{
    int rc = 0;
    for (struct json *i = json_first(k->items); i && rc == 0; i = i->next) {
        struct str key = json_path_str(i, "key");
        const struct json *text = json_index_get(&source->data, key),
                          *bytes = json_index_get(&source->binary_data, key);
        if (!text && !bytes) {
            if (!k->optional)
                return err_set(err, E_NOT_FOUND, "references non-existent %s key: " STR_FMT,
                               k->kind == SOURCE_CONFIG_MAP ? "config" : "secret", STR_ARG(key));
            continue;
        }
        rc = add_decoded(s, l, json_path_str(i, "path"), text ? text : bytes, !text || k->kind == SOURCE_SECRET,
                         json_path_i64(i, "mode", k->mode), err);
    }
    return rc;
}

static int add_all(struct step *s, const struct keyed *k, const struct json *data,
                   const struct json *binary, struct file_list *l, struct err *err)
{
    int rc = 0;
    for (struct json *m = json_first(data); m && rc == 0; m = m->next)
        rc = add_decoded(s, l, m->key, m, k->kind == SOURCE_SECRET, k->mode, err);
    for (struct json *m = json_first(binary); m && rc == 0; m = m->next)
        rc = add_decoded(s, l, m->key, m, true, k->mode, err);
    return rc;
}

static int add_keyed(struct step *s, const struct keyed *k, struct file_list *l, struct err *err)
{
    struct source_data *source = NULL;
    int rc = references_read(&l->from->references, k->kind, k->name, &source, err);
    if (rc == -E_NOT_FOUND && k->optional)
        return 0;
    if (rc < 0)
        return rc;
    return json_count(k->items)
               ? add_items(s, k, source, l, err)
               : add_all(s, k, source->data.object, source->binary_data.object, l, err);
}

/* ---- downward API ---- */

static int add_downward(struct step *s, const struct json *items, int64_t mode, struct file_list *l,
                        struct err *err)
{
    struct downward *pod = &l->from->references.pod;
    int rc = 0;
    for (struct json *i = json_first(items); i && rc == 0; i = i->next) {
        const struct json *field = json_get(i, "fieldRef"), *resource = json_get(i, "resourceFieldRef");
        struct str text = {"", 0};
        if (field)
            rc = downward_field(pod, json_path_cstr(field, "fieldPath"), &text, err);
        else if (resource)
            rc = downward_resource(pod, resource, NULL, &text, err);
        if (rc == 0)
            rc = add(s->a, l, json_path_str(i, "path"), text, json_path_i64(i, "mode", mode), 0, err);
    }
    return rc;
}

/* ---- projected ---- */

static struct keyed keyed_of(const struct json *source, enum source_kind kind, const char *name_key, int64_t mode)
{
    return (struct keyed){.kind = kind, .name = json_path_cstr(source, name_key),
                          .items = json_get(source, "items"),
                          .optional = json_path_bool(source, "optional", false),
                          .mode = json_path_i64(source, "defaultMode", mode)};
}

/* For the pod's user alone, where there is one, or for its group. */
static int add_private(struct step *s, struct file_list *l, struct str path, struct str content, int64_t mode,
                       struct err *err)
{
    int64_t user = l->from->user;
    if (user >= 0 || !json_absent(json_path(s->spec, "securityContext.fsGroup")))
        mode = 0600;
    return add(s->a, l, path, content, mode, user > 0 ? (uint32_t)user : 0, err);
}

static int add_certificate(struct step *s, struct volume *v, size_t place, const struct json *source, int64_t mode,
                           struct file_list *l, struct err *err)
{
    static const char *const paths[] = {"credentialBundlePath", "keyPath", "certificateChainPath"};
    struct credential c = {0};
    int rc = certificate_get(s, v, place, source, &c, err);
    const struct str contents[] = {c.bundle, c.key, c.chain};
    for (size_t i = 0; rc == 0 && i < sizeof paths / sizeof paths[0]; i++)
        if (json_path_str(source, paths[i]).n)
            rc = add_private(s, l, json_path_str(source, paths[i]), contents[i], mode, err);
    return rc;
}

static int add_projected(struct step *s, struct volume *v, size_t place, const struct json *source, int64_t mode,
                         struct file_list *l, struct err *err)
{
    struct str text;
    int rc;
    const struct json *one;
    if ((one = json_get(source, "configMap"))) {
        struct keyed k = keyed_of(one, SOURCE_CONFIG_MAP, "name", mode);
        return add_keyed(s, &k, l, err);
    }
    if ((one = json_get(source, "secret"))) {
        struct keyed k = keyed_of(one, SOURCE_SECRET, "name", mode);
        return add_keyed(s, &k, l, err);
    }
    if ((one = json_get(source, "downwardAPI")))
        return add_downward(s, json_get(one, "items"), mode, l, err);
    if ((one = json_get(source, "podCertificate")))
        return add_certificate(s, v, place, one, mode, l, err);
    if ((one = json_get(source, "serviceAccountToken")))
        rc = token_get(v, s->spec, one, &text, err);
    else if ((one = json_get(source, "clusterTrustBundle")))
        rc = trust_bundle_get(s, one, &text, err);
    else
        return json_count(source) ? err_set(err, E_UNSUPPORTED, "a projected source of this kind is not supported") : 0;
    return rc < 0 ? rc : add_private(s, l, json_path_str(one, "path"), text, mode, err);
}

/* Every source is asked for, whatever becomes of the others; the first real failure is the one told. */
static int add_sources(struct step *s, struct volume *v, const struct json *projected, struct file_list *l,
                       struct err *err)
{
    int64_t mode = json_path_i64(projected, "defaultMode", DEFAULT_MODE);
    size_t place = 0;
    int worst = 0;
    for (struct json *j = json_first(json_get(projected, "sources"));
         j && l->from->bytes <= l->from->max_bytes && l->bytes <= VOLUME_BYTES && !s->a->failed; j = j->next) {
        struct err one = {0};
        int rc = add_projected(s, v, place++, j, mode, l, &one);
        if (rc < 0 && (worst == 0 || worst == -E_AGAIN))
            worst = err_set(err, -rc, "%s", one.text);
    }
    return worst;
}

bool volumes_is_files(const struct json *volume)
{
    return json_get(volume, "configMap") || json_get(volume, "secret") || json_get(volume, "downwardAPI") ||
           json_get(volume, "projected");
}

struct file_sources file_sources_of(struct step *s)
{
    const size_t request = (size_t)qos_pod_request(s->spec, "memory", false);
    return (struct file_sources){.references = references_of(s),
                                 .max_bytes = POD_FILES_BYTES + (request < REQUESTED_BYTES ? request : REQUESTED_BYTES),
                                 .user = security_one_user(s->spec)};
}

int files_collect(struct file_sources *from, struct volume *v, const struct json *volume,
                  struct file_list *ret_list, struct err *err)
{
    const struct json *source;
    struct step *s = from->references.step;
    struct file_list l = {.from = from};
    int rc = 0;
    if (from->bytes > from->max_bytes) {
        rc = -E_LIMIT;
    } else if ((source = json_get(volume, "configMap"))) {
        struct keyed k = keyed_of(source, SOURCE_CONFIG_MAP, "name", DEFAULT_MODE);
        rc = add_keyed(s, &k, &l, err);
    } else if ((source = json_get(volume, "secret"))) {
        struct keyed k = keyed_of(source, SOURCE_SECRET, "secretName", DEFAULT_MODE);
        rc = add_keyed(s, &k, &l, err);
    } else if ((source = json_get(volume, "downwardAPI"))) {
        rc = add_downward(s, json_get(source, "items"), json_path_i64(source, "defaultMode", DEFAULT_MODE), &l, err);
    } else {
        rc = add_sources(s, v, json_get(volume, "projected"), &l, err);
    }
    map_done(&l.positions, NULL);
    if (from->bytes > from->max_bytes)
        return err_set(err, E_LIMIT,
                       "the files of the pod's volumes exceed %zu MiB together; mount fewer keys%s",
                       from->max_bytes >> 20,
                       from->max_bytes < POD_FILES_BYTES + REQUESTED_BYTES ? ", or request more memory" : "");
    if (l.bytes > VOLUME_BYTES)
        return err_set(err, E_LIMIT, "the volume's files exceed %d MiB; split it", VOLUME_BYTES >> 20);
    if (rc == 0 && s->a->failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret_list = l;
    return rc;
}

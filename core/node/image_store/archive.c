/* See archive.h. */
#include "node/image_store/archive.h"

#include "lib/base/arch.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "node/image_store/image_role.h"
#include "lib/port/fd.h"
#include "lib/port/image_confine.h"
#include "kube/registry/digest.h"

struct archive {
    int dir_fd;
    int (*found)(void *ctx, const struct archive_image *i, struct err *err);
    void *ctx;
    size_t count;
    const struct json *docker_list; /* manifest.json, or NULL */
    struct json *layout_names;      /* as the keys of an object */
    struct archive_image image;
    struct arena paths;
    struct buf config;
};

static int read_document(struct archive *a, const char *path, struct buf *out, struct err *err)
{
    int fd;
    int rc = image_file_open(a->dir_fd, path, &fd);
    if (rc < 0)
        return err_set(err, -rc, "the archive has no %s", path);
    buf_clear(out);
    rc = fd_read_to_buf(fd, out, err);
    fd_close(fd);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

/* "blobs/sha256/<hex>" */
static const char *blob_path(struct arena *a, const char *digest)
{
    size_t name = strcspn(digest, ":");
    return arena_printf(a, "blobs/%.*s/%s", (int)name, digest, digest + name + (digest[name] == ':'));
}

static int read_blob(struct archive *a, const char *digest, struct buf *out, struct err *err)
{
    char got[PULL_DIGEST_BYTES];
    const char *path = blob_path(&a->paths, digest);
    int rc = path ? read_document(a, path, out, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    pull_hash_of(buf_str(out), digest, got);
    return strcmp(got, digest) == 0
               ? 0 : err_set(err, E_CORRUPT, "digest mismatch in the archive: expected %s, got %s", digest, got);
}

/* A bare tag ("latest") is no name, nor is the digest of another manifest than this one. */
static void add_name(struct archive *a, const char *text, const char *digest)
{
    struct pull_reference r;
    bool whole = strchr(text, ':') || strchr(text, '/');
    if (!whole || pull_reference_parse(text, &r, NULL) < 0 ||
        (r.digest[0] && !cstr_eq(r.digest, digest)))
        return;
    char name[PULL_REFERENCE_BYTES];
    pull_reference_name(&r, name);
    if (!a->image.names)
        a->image.names = json_new(&a->paths, JSON_ARRAY);
    json_append(&a->paths, a->image.names, json_new_cstr(&a->paths, name));
}

static void add_repo_digest(struct archive *a, const char *digest)
{
    struct pull_reference r;
    char name[PULL_REFERENCE_BYTES];
    if (!a->image.names || pull_reference_parse(json_cstr(json_first(a->image.names)), &r, NULL) < 0)
        return;
    pull_reference_by_digest(&r, digest, name);
    if (!a->image.repo_digests)
        a->image.repo_digests = json_new(&a->paths, JSON_ARRAY);
    json_append(&a->paths, a->image.repo_digests, json_new_cstr(&a->paths, name));
}

static int give(struct archive *a, bool any_architecture, struct err *err)
{
    if (a->paths.failed)
        return err_set(err, E_LIMIT, "the archive has too many names and layers");
    a->image.config = buf_str(&a->config);
    int rc = pull_config_parse(a->image.config, any_architecture, &a->image.manifest, err);
    if (rc == 0)
        rc = a->found(a->ctx, &a->image, err);
    a->count += rc == 0;
    return rc;
}

/* ---- OCI layout ---- */

static int oci_image(struct archive *a, const struct json *entry, struct err *err)
{
    struct pull_manifest *m = &a->image.manifest;
    struct buf text CLEANUP_BUF;
    char digest[PULL_DIGEST_BYTES];
    buf_init(&text, PULL_MANIFEST_BYTES);
    if (!pull_digest_ok(json_path_str(entry, "digest")))
        return err_set(err, E_SYNTAX, "index.json: an entry without digest");
    STR_MUST_COPY(digest, sizeof digest, json_path_str(entry, "digest"));
    bool has_platform = json_get(entry, "platform") != NULL;
    int rc = 0;
    for (unsigned depth = 0; rc == 0; depth++) {
        add_repo_digest(a, digest);
        rc = depth == 3 ? err_set(err, E_LIMIT, "indexes nested too deep") : read_blob(a, digest, &text, err);
        if (rc == 0)
            rc = pull_manifest_parse(buf_str(&text), (struct str){"", 0}, m, err);
        if (rc == 0 && !m->is_index)
            break;
        has_platform |= m->has_platform;
        memcpy(digest, m->digest, sizeof digest);
    }
    if (rc == 0)
        rc = read_blob(a, m->digest, &a->config, err);
    if (rc == 0)
        pull_hash_of(buf_str(&a->config), "", m->digest); /* the image's id */
    for (size_t n = 0; rc == 0 && n < m->layer_count; n++) {
        a->image.layer_paths[n] = blob_path(&a->paths, m->layers[n].digest);
        rc = a->image.layer_paths[n] ? 0 : err_set(err, E_NOMEM, "out of memory");
    }
    return rc < 0 ? rc : give(a, has_platform, err);
}

static bool other_machine(const struct json *entry)
{
    const struct json *p = json_get(entry, "platform");
    return p && !pull_platform_is_here(json_path_cstr(p, "os"), json_path_cstr(p, "architecture"));
}

static int oci_layout(struct archive *a, const struct json *index, struct err *err)
{
    int rc = 0;
    for (const struct json *e = json_first(json_get(index, "manifests")); e && rc == 0; e = e->next) {
        const struct json *notes = json_get(e, "annotations");
        if (other_machine(e))
            continue;
        memset(&a->image, 0, sizeof a->image);
        const char *name = json_cstr(json_get(notes, "io.containerd.image.name"));
        add_name(a, name[0] ? name : json_cstr(json_get(notes, "org.opencontainers.image.ref.name")),
                 json_path_cstr(e, "digest"));
        if (a->image.names)
            json_set_bool(&a->paths, a->layout_names, json_cstr(json_first(a->image.names)), true);
        /* An entry without a name may be an attestation. If it is an image, manifest.json has it too. */
        if (a->image.names || !a->docker_list)
            rc = oci_image(a, e, err);
    }
    return rc;
}

/* ---- docker save ---- */

static bool is_in_layout(const struct archive *a)
{
    for (const struct json *name = json_first(a->image.names); name; name = name->next)
        if (!json_get(a->layout_names, json_cstr(name)))
            return false;
    return a->image.names != NULL;
}

/* A missing file is reported when the layer is handed over. */
static int64_t file_size(const struct archive *a, const char *path)
{
    int fd;
    if (image_file_open(a->dir_fd, path, &fd) < 0)
        return 0;
    const int64_t size = fd_size(fd);
    fd_close(fd);
    return size < 0 ? 0 : size;
}

static int docker_image(struct archive *a, const struct json *entry, struct err *err)
{
    struct pull_manifest *m = &a->image.manifest;
    const struct json *layers = json_get(entry, "Layers");
    memset(&a->image, 0, sizeof a->image);
    if (json_count(layers) > LIMIT_IMAGE_LAYERS)
        return err_set(err, E_LIMIT, "the image has %u layers; the maximum is %d", json_count(layers), LIMIT_IMAGE_LAYERS);
    for (const struct json *l = json_first(layers); l; l = l->next) {
        m->layers[m->layer_count].size_bytes = file_size(a, json_cstr(l));
        a->image.layer_paths[m->layer_count++] = json_cstr(l);
    }
    for (const struct json *t = json_first(json_get(entry, "RepoTags")); t; t = t->next)
        add_name(a, json_cstr(t), "");
    if (is_in_layout(a))
        return 0;
    int rc = read_document(a, json_path_cstr(entry, "Config"), &a->config, err);
    if (rc < 0)
        return rc;
    pull_hash_of(buf_str(&a->config), "", m->digest);
    /* An image that the layout names by digest is listed here without a name. */
    return give(a, !a->image.names && json_count(a->layout_names), err);
}

static int read_tree(struct archive *a, const char *path, struct arena *memory, struct json **ret_tree,
                     struct err *err)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, PULL_MANIFEST_BYTES);
    int rc = read_document(a, path, &text, err);
    if (rc < 0)
        return rc;
    rc = json_parse(memory, buf_str(&text), NULL, ret_tree, err);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static int read_images(struct archive *a, struct err *err)
{
    struct arena memory CLEANUP_ARENA;
    struct json *docker_list = NULL, *index = NULL;
    arena_init(&memory, 16 * PULL_MANIFEST_BYTES);
    int rc = read_tree(a, "manifest.json", &memory, &docker_list, err);
    if (rc == 0 || rc == -E_NOT_FOUND)
        rc = read_tree(a, "index.json", &memory, &index, err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    if (!docker_list && !index)
        return err_set(err, E_NOT_FOUND, "not an image archive: it is empty, or has neither index.json nor manifest.json");
    err_clear(err);
    a->docker_list = docker_list;
    a->layout_names = json_new(&a->paths, JSON_OBJECT);
    rc = oci_layout(a, index, err);
    for (const struct json *e = json_first(docker_list); e && rc == 0; e = e->next)
        rc = docker_image(a, e, err);
    return rc;
}

int archive_each(int dir_fd, int (*found)(void *ctx, const struct archive_image *i, struct err *err),
                 void *ctx, struct err *err)
{
    struct archive *a = mem_zalloc(sizeof *a);
    if (!a)
        return err_set(err, E_NOMEM, "out of memory");
    a->dir_fd = dir_fd;
    a->found = found;
    a->ctx = ctx;
    arena_init(&a->paths, PULL_MANIFEST_BYTES);
    buf_init(&a->config, PULL_MANIFEST_BYTES);
    int rc = read_images(a, err);
    if (rc == 0 && a->count == 0)
        rc = err_set(err, E_NOT_FOUND, "the archive contains no image for linux/" ARCH_NAME);
    arena_done(&a->paths);
    buf_done(&a->config);
    mem_free(a);
    return rc;
}

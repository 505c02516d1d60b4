/* What a release archive claims to be: the version from the image name in its index.json, the
 * architectures from its image configurations, and the manifests in its layers. See upgrade.h. */
#include <errno.h>
#include <unistd.h>

#include "cmd/cli/upgrade.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/archive/tar.h"

enum { INDEX_MAX_BYTES = 64 * 1024, ARENA_BYTES = 4 * 1024 * 1024 };

struct reader {
    struct buf index;
    struct buf blob; /* the current entry, unless it is too large for a configuration */
    bool in_index;
    struct tar *layer; /* reads the current entry; NULL once that has proved not to be an archive */
    struct buf manifest, signature, *member; /* member: which of them is being read, or NULL */
    struct arena *arena;
    struct release_claims file;
};

static int on_member(void *ctx, const struct tar_entry *e, struct err *err)
{
    struct reader *r = ctx;
    const char *name = e->path + (str_starts(str_of(e->path), STR("./")) ? 2 : 0);
    (void)err;
    r->member = cstr_eq(name, RELEASE_MANIFEST_FILE)    ? &r->manifest
                : cstr_eq(name, RELEASE_SIGNATURE_FILE) ? &r->signature
                                                        : NULL;
    if (r->member)
        buf_clear(r->member);
    return 0;
}

static int on_member_data(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    struct reader *r = ctx;
    (void)offset;
    (void)err;
    if (r->member)
        buf_append_str(r->member, bytes);
    return 0;
}

static int on_member_end(void *ctx, struct err *err)
{
    (void)ctx;
    (void)err;
    return 0;
}

static void close_layer(struct reader *r)
{
    if (r->layer)
        tar_free(r->layer);
    r->layer = NULL;
}

static int open_layer(struct reader *r, struct err *err)
{
    static const struct tar_sink sink = {on_member, on_member_data, on_member_end};
    close_layer(r);
    buf_clear(&r->manifest);
    buf_clear(&r->signature);
    return tar_new(&sink, r, &r->layer) < 0 ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int take_manifest(struct reader *r, struct err *err)
{
    if (r->manifest.failed || r->signature.failed)
        return err_set(err, E_TOO_LARGE, "its manifest or its signature is too large");
    if (r->file.manifest_count == RELEASE_FILES_MAX)
        return err_set(err, E_LIMIT, "it has more than %d images", RELEASE_FILES_MAX);
    struct release_signed *found = &r->file.manifests[r->file.manifest_count++];
    found->text = arena_str(r->arena, buf_str(&r->manifest));
    found->signature = arena_str(r->arena, buf_str(&r->signature));
    return r->arena->failed ? err_set(err, E_NOMEM, "out of memory")
                            : release_manifest_parse(found->text, &found->manifest, err);
}

static int on_entry(void *ctx, const struct tar_entry *e, struct err *err)
{
    struct reader *r = ctx;
    r->in_index = cstr_eq(e->path, "index.json") || cstr_eq(e->path, "./index.json");
    if (r->in_index)
        buf_clear(&r->index);
    buf_done(&r->blob);
    buf_init(&r->blob, INDEX_MAX_BYTES);
    return open_layer(r, err);
}

static int on_data(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    struct reader *r = ctx;
    (void)offset;
    if (r->layer && tar_feed(r->layer, bytes, &(struct err){0}) < 0)
        close_layer(r);
    buf_append_str(r->in_index ? &r->index : &r->blob, bytes);
    return r->index.failed ? err_set(err, E_TOO_LARGE, "its index.json is too large") : 0;
}

static int on_end(void *ctx, struct err *err)
{
    struct reader *r = ctx;
    struct release_claims *f = &r->file;
    CLEANUP_ARENA struct arena a = {0};
    struct json *config;
    arena_init(&a, ARENA_BYTES);
    if (buf_len(&r->manifest) || r->manifest.failed)
        return take_manifest(r, err);
    if (r->blob.failed || json_parse(&a, buf_str(&r->blob), NULL, &config, NULL) < 0 ||
        !json_get(config, "rootfs"))
        return 0;
    if (f->architecture_count == RELEASE_FILES_MAX)
        return err_set(err, E_LIMIT, "it has more than %d images", RELEASE_FILES_MAX);
    if (!str_copy(f->architectures[f->architecture_count++], sizeof f->architectures[0],
                  json_path_str(config, "architecture")))
        return err_set(err, E_SYNTAX, "the name of its architecture is too long");
    return 0;
}

static int read_archive(int fd, struct reader *r, struct err *err)
{
    static const struct tar_sink sink = {on_entry, on_data, on_end};
    char bytes[64 * 1024];
    struct tar *tar;
    int rc = 0;
    if (tar_new(&sink, r, &tar) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    for (ssize_t n; rc == 0 && (n = read(fd, bytes, sizeof bytes));)
        if (n > 0)
            rc = tar_feed(tar, str_make(bytes, (size_t)n), err);
        else if (errno != EINTR)
            rc = err_set_errno(err, "read");
    if (rc == 0)
        rc = tar_finish(tar, err);
    tar_free(tar);
    return rc;
}

static int take_version(struct str index, char ret_version[VERSION_TEXT_BYTES], struct err *err)
{
    CLEANUP_ARENA struct arena a = {0};
    struct release_version version;
    struct json *root;
    arena_init(&a, ARENA_BYTES);
    if (json_parse(&a, index, NULL, &root, NULL) < 0)
        return err_set(err, E_SYNTAX, "it has no valid index.json");
    const struct json *annotations =
        json_get(json_first(json_get(root, "manifests")), "annotations");
    const struct str name = json_str(json_get(annotations, "org.opencontainers.image.ref.name"));
    const size_t skip = strlen(RELEASE_IMAGE_PREFIX);
    if (!str_starts(name, STR(RELEASE_IMAGE_PREFIX)))
        return err_set(err, E_SYNTAX, "its image is named '" STR_FMT "'", STR_ARG(name));
    const struct str text = str_make(name.p + skip, name.n - skip);
    const int rc = release_version_parse(text, &version, err);
    if (rc == 0)
        STR_MUST_COPY(ret_version, VERSION_TEXT_BYTES, text);
    return rc;
}

int release_file_read(struct arena *a, int fd, struct release_claims *ret_file, struct err *err)
{
    struct reader r = {.arena = a};
    buf_init(&r.manifest, RELEASE_MANIFEST_MAX_BYTES);
    buf_init(&r.signature, RELEASE_MANIFEST_MAX_BYTES);
    buf_init(&r.index, INDEX_MAX_BYTES);
    int rc = read_archive(fd, &r, err);
    if (rc == 0)
        rc = take_version(buf_str(&r.index), r.file.version, err);
    if (rc == 0)
        *ret_file = r.file;
    close_layer(&r);
    buf_done(&r.manifest);
    buf_done(&r.signature);
    buf_done(&r.blob);
    buf_done(&r.index);
    return rc < 0 ? err_wrap(err, rc, "not a complete Keelson release (keelson-VERSION-ARCH.tar)")
                  : 0;
}

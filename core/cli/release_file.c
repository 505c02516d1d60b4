/* What a release archive claims to be: the version from the image name in its index.json, and the
 * architectures from its image configurations. See upgrade.h. */
#include <errno.h>
#include <unistd.h>

#include "base/str_buffer.h"
#include "cli/upgrade.h"
#include "codec/archive/tar.h"
#include "release/version.h"

#define NAME_PREFIX "localhost/keelson-release:"

enum { INDEX_MAX_BYTES = 64 * 1024, ARENA_BYTES = 4 * 1024 * 1024 };

struct reader {
    struct buf index;
    struct buf blob; /* the current entry, unless it is too large for a configuration */
    bool in_index;
    struct release_claims file;
};

static int on_entry(void *ctx, const struct tar_entry *e, struct err *err)
{
    struct reader *r = ctx;
    (void)err;
    r->in_index = cstr_eq(e->path, "index.json") || cstr_eq(e->path, "./index.json");
    if (r->in_index)
        buf_clear(&r->index);
    buf_done(&r->blob);
    buf_init(&r->blob, INDEX_MAX_BYTES);
    return 0;
}

static int on_data(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    struct reader *r = ctx;
    (void)offset;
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
    const size_t skip = strlen(NAME_PREFIX);
    if (!str_starts(name, STR(NAME_PREFIX)))
        return err_set(err, E_SYNTAX, "its image is named '" STR_FMT "'", STR_ARG(name));
    const struct str text = str_make(name.p + skip, name.n - skip);
    const int rc = release_version_parse(text, &version, err);
    if (rc == 0)
        STR_MUST_COPY(ret_version, VERSION_TEXT_BYTES, text);
    return rc;
}

int release_file_read(int fd, struct release_claims *ret_file, struct err *err)
{
    struct reader r = {0};
    buf_init(&r.index, INDEX_MAX_BYTES);
    int rc = read_archive(fd, &r, err);
    if (rc == 0)
        rc = take_version(buf_str(&r.index), r.file.version, err);
    if (rc == 0)
        *ret_file = r.file;
    buf_done(&r.blob);
    buf_done(&r.index);
    return rc < 0 ? err_wrap(err, rc, "not a complete Keelson release (keelson-VERSION-ARCH.tar)")
                  : 0;
}

/* Whole files of a directory: read, hashed and replaced. See slots_int.h. */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/port/disk_replace.h"
#include "machine/boot_slots/slots_int.h"

enum { PIECE_BYTES = 256 << 10, NAME_BYTES = 128 };

struct open_file {
    const struct disk *dir;
    struct disk_file *file;
};

#define CLEANUP_FILE __attribute__((cleanup(close_file)))

static void close_file(struct open_file *f)
{
    if (f->file)
        f->dir->ops->close(f->dir->ctx, f->file);
}

static int failed(int rc, const char *verb, const char *name, struct err *err)
{
    return rc < 0 ? err_set(err, -rc, "cannot %s %s: %s", verb, name, err_text(rc)) : 0;
}

int slots_file_read(const struct disk *dir, const char *name, struct buf *out, struct err *err)
{
    CLEANUP_FILE struct open_file f = {.dir = dir};
    uint64_t size;
    size_t n;
    int rc = dir->ops->open(dir->ctx, name, false, &f.file);
    if (rc < 0 || (rc = dir->ops->size(dir->ctx, f.file, &size)) < 0 || !size)
        return failed(rc, "read", name, err);
    char *room = buf_reserve(out, size);
    if (!room)
        return failed(size >= out->max_bytes ? -E_TOO_LARGE : -E_NOMEM, "read", name, err);
    if ((rc = dir->ops->read(dir->ctx, f.file, 0, room, size, &n)) == 0)
        buf_commit(out, n);
    return failed(rc, "read", name, err);
}

int slots_file_write(const struct disk *dir, const char *name, struct str content, struct err *err)
{
    char temporary[NAME_BYTES];
    if (!str_format(temporary, sizeof temporary, "%s.part", name))
        return failed(-E_LIMIT, "write", name, err);
    return failed(disk_replace(dir, name, temporary, content), "write", name, err);
}

/* Hashes a file, and writes the same bytes to `copy` unless that is NULL. */
static int transfer(const struct disk *dir, const char *name, const struct open_file *copy,
                    struct release_file *ret_file, struct err *err)
{
    CLEANUP_FILE struct open_file f = {.dir = dir};
    CLEANUP_FREE char *piece = mem_alloc(PIECE_BYTES);
    struct sha256 hash;
    uint64_t at = 0;
    sha256_init(&hash);
    int rc = piece ? dir->ops->open(dir->ctx, name, false, &f.file) : -E_NOMEM;
    for (size_t n = PIECE_BYTES; rc == 0 && n == PIECE_BYTES; at += n) {
        if (at > RELEASE_SYSTEM_MAX_BYTES)
            return failed(-E_TOO_LARGE, "read", name, err);
        if ((rc = dir->ops->read(dir->ctx, f.file, at, piece, PIECE_BYTES, &n)) < 0)
            break;
        sha256_update(&hash, piece, n);
        if (copy && n && (rc = copy->dir->ops->write(copy->dir->ctx, copy->file, at, piece, n)) < 0)
            return failed(rc, "copy", name, err);
    }
    if (rc < 0)
        return failed(rc, "read", name, err);
    ret_file->size_bytes = at;
    sha256_final(&hash, ret_file->sha256);
    return 0;
}

int slots_file_measure(const struct disk *dir, const char *name, struct release_file *ret_file,
                       struct err *err)
{
    return transfer(dir, name, NULL, ret_file, err);
}

int slots_file_compare(const char *name, const struct release_file *found,
                       const struct release_file *expected, struct err *err)
{
    if (found->size_bytes != expected->size_bytes)
        return err_set(err, E_CORRUPT, "%s %s: it has %llu bytes, and the manifest says %llu", name,
                       found->size_bytes < expected->size_bytes ? "is truncated" : "was altered",
                       (unsigned long long)found->size_bytes,
                       (unsigned long long)expected->size_bytes);
    if (memcmp(found->sha256, expected->sha256, SHA256_BYTES) != 0)
        return err_set(err, E_CORRUPT,
                       "%s is damaged or was altered: its digest is not the one in the manifest",
                       name);
    return 0;
}

struct checked_copy {
    const struct disk *from;
    const char *name;
    const struct release_file *expected;
    struct err *err;
    int rc;
};

static int copy_and_check(void *ctx, const struct disk *to, struct disk_file *file)
{
    struct checked_copy *c = ctx;
    struct release_file written = {0};
    c->rc = transfer(c->from, c->name, &(struct open_file){to, file}, &written, c->err);
    if (c->rc == 0)
        c->rc = slots_file_compare(c->name, &written, c->expected, c->err);
    return c->rc;
}

int slots_file_copy(const struct disk *from, const char *from_name, const struct disk *to,
                    const char *to_name, const struct release_file *expected, struct err *err)
{
    struct checked_copy copy = {.from = from, .name = from_name, .expected = expected, .err = err};
    char temporary[NAME_BYTES];
    if (!str_format(temporary, sizeof temporary, "%s.part", to_name))
        return failed(-E_LIMIT, "write", to_name, err);
    const int rc = disk_replace_with(to, to_name, temporary, copy_and_check, &copy);
    return copy.rc < 0 ? copy.rc : failed(rc, "write", to_name, err);
}

/* The store's disk, with its files made from spares and returned to them. See reserve.h. */
#include "controlplane/store/disk/reserve_int.h"

#include "lib/base/mem.h"
#include "lib/base/str.h"

struct reserve_file {
    struct disk_file *file;
    enum reserve_kind kind; /* RESERVE_KINDS: none of them */
    bool taken;             /* it was a spare when it was opened */
};

static enum reserve_kind kind_of(const char *name)
{
    return str_starts(str_of(name), STR("log-"))   ? RESERVE_LOG
           : str_starts(str_of(name), STR("snap")) ? RESERVE_SNAPSHOT
           : cstr_eq(name, "keys.tmp")             ? RESERVE_KEYS
                                                   : RESERVE_KINDS;
}

static struct reserve_file *file_of(struct disk_file *f)
{
    return (struct reserve_file *)f;
}

/* A segment always comes from a spare: the log cannot try again if a pod takes the room first. */
static int open_or_take(struct reserve *r, const char *name, bool create, struct reserve_file *f)
{
    const struct disk *d = &r->disk;
    if (create && f->kind != RESERVE_KINDS &&
        (f->kind == RESERVE_LOG || reserve_is_low(r, f->kind))) {
        int rc = d->ops->open(d->ctx, name, false, &f->file);
        if (rc != -E_NOT_FOUND)
            return rc;
        if ((rc = reserve_take(r, f->kind, name)) < 0 && rc != -E_NOT_FOUND)
            return rc;
        f->taken = rc == 0;
    }
    return d->ops->open(d->ctx, name, create, &f->file);
}

static int wrap_open(void *ctx, const char *name, bool create, struct disk_file **ret_file)
{
    struct reserve_file *f = mem_zalloc(sizeof *f);
    if (!f)
        return -E_NOMEM;
    f->kind = kind_of(name);
    const int rc = open_or_take(ctx, name, create, f);
    if (rc < 0)
        mem_free(f);
    else
        *ret_file = (struct disk_file *)f;
    return rc;
}

static void wrap_close(void *ctx, struct disk_file *f)
{
    const struct reserve *r = ctx;
    r->disk.ops->close(r->disk.ctx, file_of(f)->file);
    mem_free(f);
}

static int wrap_read(void *ctx, struct disk_file *f, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct reserve *r = ctx;
    return r->disk.ops->read(r->disk.ctx, file_of(f)->file, at, p, n, ret_n);
}

static int wrap_write(void *ctx, struct disk_file *f, uint64_t at, const void *p, size_t n)
{
    const struct reserve *r = ctx;
    return r->disk.ops->write(r->disk.ctx, file_of(f)->file, at, p, n);
}

static int wrap_sync(void *ctx, struct disk_file *f)
{
    const struct reserve *r = ctx;
    return r->disk.ops->sync(r->disk.ctx, file_of(f)->file);
}

static int wrap_size(void *ctx, struct disk_file *f, uint64_t *ret_size)
{
    const struct reserve *r = ctx;
    return r->disk.ops->size(r->disk.ctx, file_of(f)->file, ret_size);
}

static int wrap_truncate(void *ctx, struct disk_file *file, uint64_t size)
{
    struct reserve *r = ctx;
    const struct reserve_file *f = file_of(file);
    uint64_t end = 0;
    if (f->taken && size == 0) /* what its writer does first */
        return 0;
    if (f->kind != RESERVE_LOG || !reserve_is_low(r, f->kind))
        return r->disk.ops->truncate(r->disk.ctx, f->file, size);
    int rc = wrap_size(r, file, &end);
    if (rc == 0)
        rc = reserve_write_zeros(r, f->file, size, end);
    return rc == -E_NO_SPACE ? r->disk.ops->truncate(r->disk.ctx, f->file, size) : rc;
}

/* When they are full, XFS and Btrfs refuse to allocate even blocks that the file has. */
static int wrap_allocate(void *ctx, struct disk_file *f, uint64_t size)
{
    struct reserve *r = ctx;
    uint64_t have = 0;
    int rc = wrap_size(r, f, &have);
    if (rc < 0 || (file_of(f)->taken && have >= size))
        return rc;
    rc = r->disk.ops->allocate(r->disk.ctx, file_of(f)->file, size);
    return rc == -E_UNSUPPORTED ? reserve_write_zeros(r, file_of(f)->file, have, size) : rc;
}

static int wrap_rename(void *ctx, const char *from, const char *to)
{
    const struct reserve *r = ctx;
    return r->disk.ops->rename(r->disk.ctx, from, to);
}

static int wrap_unlink(void *ctx, const char *name)
{
    struct reserve *r = ctx;
    const enum reserve_kind kind = kind_of(name);
    return kind == RESERVE_KINDS ? r->disk.ops->unlink(r->disk.ctx, name)
                                 : reserve_release(r, kind, name);
}

static int wrap_sync_dir(void *ctx)
{
    const struct reserve *r = ctx;
    return r->disk.ops->sync_dir(r->disk.ctx);
}

static int wrap_list(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    const struct reserve *r = ctx;
    return r->disk.ops->list(r->disk.ctx, fn, arg);
}

static int wrap_free_bytes(void *ctx, uint64_t *ret_bytes)
{
    const struct reserve *r = ctx;
    const uint64_t missing = reserve_missing_bytes(r);
    uint64_t bytes = 0;
    const int rc = r->disk.ops->free_bytes(r->disk.ctx, &bytes);
    if (rc == 0)
        *ret_bytes = bytes > missing ? bytes - missing : 0;
    return rc;
}

static void wrap_done(void *ctx)
{
    struct reserve *r = ctx;
    r->disk.ops->done(r->disk.ctx);
    mem_free(r);
}

const struct disk_ops reserve_disk_ops = {
    .open = wrap_open,
    .close = wrap_close,
    .read = wrap_read,
    .write = wrap_write,
    .sync = wrap_sync,
    .truncate = wrap_truncate,
    .allocate = wrap_allocate,
    .size = wrap_size,
    .rename = wrap_rename,
    .unlink = wrap_unlink,
    .sync_dir = wrap_sync_dir,
    .list = wrap_list,
    .free_bytes = wrap_free_bytes,
    .done = wrap_done,
};

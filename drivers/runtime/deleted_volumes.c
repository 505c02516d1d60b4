/* The calls of lib/port/deleted_volume.h, each in a worker. */
#include <errno.h>
#include <fcntl.h>

#include "drivers/runtime/usage.h"
#include "drivers/volume/deleted.h"
#include "drivers/volume/local.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define LOCK_FILE ".restore-lock" /* in a directory of volumes, from its first restore on */

enum { DEADLINE_MS = 10 * 60 * 1000, LISTING_MAX_BYTES = 64 * 1024 * 1024 };

struct call {
    runtime_streams_fn *done;
    void *ctx;
    /* Valid in the child: */
    const struct engine *e;
    enum deleted_volume_action action;
    const char *path;
    struct str record;
};

static void measure(void *ctx, int dir_fd, const char *entry, int64_t ret_used[DISK_UNITS])
{
    struct worker_output *out = ctx;
    CLEANUP_FD int fd = -1;
    struct quota_amount used, limit;
    out->progress++;
    if (path_open_plain(dir_fd, entry, O_RDONLY | O_DIRECTORY, true, &fd) < 0)
        return;
    if (quota_tree_read(fd, &used, &limit) < 0) {
        int64_t values[4] = {0};
        const int rc = usage_of_tree(fd, ".", values);
        if (rc < 0)
            log_warn("only a part of %s was measured: %s", entry, err_text(rc));
        used = (struct quota_amount){values[USAGE_DISK_BYTES], values[USAGE_INODES]};
    }
    ret_used[DISK_BYTES] = used.bytes;
    ret_used[DISK_INODES] = used.inodes;
}

/* A worker outlives a restart of the kubelet, whose first listing would take its exchange for an
 * interrupted one. */
static int lock(const struct call *c, int dir_fd, struct worker_output *out, int *ret_fd)
{
    const bool exchanges = c->action == DELETED_VOLUME_REPLACE || c->action == DELETED_VOLUME_UNDO;
    if (path_open_in(dir_fd, LOCK_FILE, O_RDONLY | (exchanges ? O_CREAT : 0), 0600, ret_fd) < 0)
        return errno == ENOENT ? 0 : err_set_errno(&out->err, "cannot open " LOCK_FILE);
    return worker_lock(out, *ret_fd, c->e) < 0 ? err_set_errno(&out->err, "cannot lock " LOCK_FILE)
                                               : 0;
}

static int perform(void *ctx, struct worker_output *out)
{
    const struct call *c = ctx;
    char own[PATH_MAX], path[PATH_MAX];
    CLEANUP_FD int dir_fd = -1, lock_fd = -1;
    CLEANUP_BUF struct buf fields;
    buf_init(&fields, LISTING_MAX_BYTES);
    STR_MUST_FORMAT(own, sizeof own, "%s/volumes", c->e->o.data_dir);
    if (!str_format(path, sizeof path, "%s%s", c->path,
                    c->action == DELETED_VOLUME_LIST ? "/*" : ""))
        return err_set(&out->err, E_LIMIT, "%.300s...: the path is too long", c->path);
    int rc = local_volume_open_parent(&(struct local_volumes){c->e->volumes_dir, own}, path,
                                      &dir_fd, &out->err);
    if (rc < 0 || (rc = lock(c, dir_fd, out, &lock_fd)) < 0)
        return rc;
    const struct deleted_volume_call call = {.action = c->action,
                                             .dir_fd = dir_fd,
                                             .name = strrchr(path, '/') + 1,
                                             .record = c->record,
                                             .measure = measure,
                                             .ctx = out,
                                             .progress = &out->progress};
    if ((rc = deleted_volume_perform(&call, &fields, &out->err)) < 0)
        return rc;
    if (fields.failed)
        return err_set(&out->err, E_NOMEM, "out of memory");
    out->fd_count = 1;
    return file_memory("listing", buf_str(&fields), &out->fds[0], &out->err);
}

static void performed(void *ctx, const struct worker_output *out)
{
    struct call *c = ctx;
    if (out->rc < 0)
        engine_streams_failed(c->done, c->ctx, out->rc, out->err.text);
    else
        c->done(c->ctx, &(struct runtime_result){0, ""},
                &(struct runtime_streams){.in = -1, .out = out->fds[0], .error = -1});
    mem_free(c);
}

void deleted_volumes_call(void *self, enum deleted_volume_action action, const char *path,
                          struct str record, runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    struct call *c = mem_alloc(sizeof *c);
    if (!c) {
        engine_streams_failed(done, ctx, -E_NOMEM, "out of memory");
        return;
    }
    *c = (struct call){done, ctx, e, action, path, record};
    worker_start(&e->workers, &(struct worker_job){.deadline_ms = DEADLINE_MS,
                                                   .fn = perform,
                                                   .done = performed,
                                                   .ctx = c,
                                                   .path = path,
                                                   .fds = &e->volumes_dir,
                                                   .fd_count = 1});
}

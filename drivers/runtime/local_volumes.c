/*
 * Directories that outlive pods (drivers/volume/local.h), for the engine. Only a few calls on the
 * node's own directory of volumes are made in the loop; all else is a worker's job.
 */
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/worker.h"
#include "drivers/volume/local.h"
#include "drivers/volume/ownership.h"
#include "drivers/volume/replaced.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/repair.h"

/* Both wait for the disk to flush. */
/* The node's metrics wait for it, and scrapers commonly give up after 10 seconds. */
enum { MEASURE_DEADLINE_MS = 5 * 1000 };
enum { SET_DEADLINE_MS = 60 * 1000, REMOVE_DEADLINE_MS = 10 * 60 * 1000, NAME_BYTES = 256 };

struct call {
    runtime_done_fn *done;
    runtime_room_fn *room_done; /* instead of `done` */
    void *ctx;
    /* Valid in the child: */
    const struct local_volumes *own;
    const struct runtime_volume *volume;
    const char *path;
};

struct local_volumes local_volumes_own(const struct engine *e, char path[PATH_MAX])
{
    STR_MUST_FORMAT(path, PATH_MAX, "%s/volumes", e->o.data_dir);
    return (struct local_volumes){e->volumes_dir, path};
}

static void respond(const struct call *c, int rc, const struct err *err, const void *room)
{
    if (c->room_done)
        c->room_done(c->ctx, &(struct runtime_result){rc, rc < 0 ? err->text : ""},
                     rc < 0 ? NULL : room);
    else
        engine_done(c->done, c->ctx, rc, err);
}

static void worked(void *ctx, const struct worker_output *out)
{
    respond(ctx, out->rc, &out->err, out->data);
    mem_free(ctx);
}

static void start(struct engine *e, const struct call *call, int deadline_ms,
                  int (*fn)(void *ctx, struct worker_output *out))
{
    struct err err = {0};
    struct call *c = mem_dup(call, sizeof *call);
    if (!c) {
        respond(call, err_set(&err, E_NOMEM, "out of memory"), &err, NULL);
        return;
    }
    worker_start(&e->workers, &(struct worker_job){.deadline_ms = deadline_ms,
                                                   .fn = fn,
                                                   .done = worked,
                                                   .ctx = c,
                                                   .path = c->path,
                                                   .fds = &e->volumes_dir,
                                                   .fd_count = 1});
}

static int set_in_child(void *ctx, struct worker_output *out)
{
    const struct call *c = ctx;
    const struct ownership how = {
        .group = c->volume->fs_group, .once = c->volume->group_once, .progress = &out->progress};
    CLEANUP_FD int fd = -1;
    int rc = local_volume_open(c->own, c->volume, &fd, &out->err);
    if (rc == 0 && (rc = ownership_apply(fd, &how)) < 0)
        err_set(&out->err, -rc, "applying fsGroup to %s: %s", c->volume->name, err_text(rc));
    return rc;
}

void local_volumes_set(struct engine *e, const struct runtime_volume *v, runtime_done_fn *done,
                       void *ctx)
{
    char own_path[PATH_MAX];
    const struct local_volumes own = local_volumes_own(e, own_path);
    const struct call call = {.done = done, .ctx = ctx, .own = &own, .volume = v, .path = v->path};
    struct err err = {0};
    int fd;
    if (v->fs_group >= 0 || !local_volume_is_own(&own, v->path)) {
        start(e, &call, SET_DEADLINE_MS, set_in_child);
        return;
    }
    const int rc = local_volume_open(&own, v, &fd, &err);
    if (rc == 0)
        close(fd);
    respond(&call, rc, &err, NULL);
}

struct runtime_room local_volumes_room_of(const struct statvfs *fs)
{
    const int64_t block = (int64_t)fs->f_frsize;
    return (struct runtime_room){.size_bytes = (int64_t)fs->f_blocks * block,
                                      .free_bytes = (int64_t)fs->f_bfree * block,
                                      .available_bytes = (int64_t)fs->f_bavail * block,
                                      .inodes = (int64_t)fs->f_files,
                                      .inodes_free = (int64_t)fs->f_ffree};
}

static int measure(const char *path, struct runtime_room *ret_room, struct err *err)
{
    struct statvfs fs;
    if (path[0] != '/')
        return err_set(err, E_NOT_FOUND, "%s is not an absolute path", path);
    if (statvfs(path, &fs) < 0)
        return err_set_errno(err, "%s", path);
    *ret_room = local_volumes_room_of(&fs);
    return 0;
}

static int measure_in_child(void *ctx, struct worker_output *out)
{
    return measure(((const struct call *)ctx)->path, (struct runtime_room *)out->data, &out->err);
}

void local_volumes_room(void *self, const char *path, runtime_room_fn *done, void *ctx)
{
    char own_path[PATH_MAX];
    const struct local_volumes own = local_volumes_own(self, own_path);
    const struct call call = {.room_done = done, .ctx = ctx, .path = path};
    struct runtime_room room;
    struct err err = {0};
    if (local_volume_is_own(&own, path))
        respond(&call, measure(path, &room, &err), &err, &room);
    else
        start(self, &call, MEASURE_DEADLINE_MS, measure_in_child);
}

static int remove_in_child(void *ctx, struct worker_output *out)
{
    const struct call *c = ctx;
    char staging[PATH_MAX + NAME_BYTES + sizeof REPAIR_IMPORT_SUFFIX];
    CLEANUP_FD int dir_fd = -1;
    int rc = local_volume_open_parent(c->own, c->path, &dir_fd, &out->err);
    if (rc == 0)
        rc = replaced_volume_forget(dir_fd, strrchr(c->path, '/') + 1, &out->err);
    if (rc == 0 && str_format(staging, sizeof staging, "%s" REPAIR_IMPORT_SUFFIX, c->path))
        rc = local_volume_remove(c->own, staging, &out->err);
    return rc < 0 ? rc : local_volume_remove(c->own, c->path, &out->err);
}

void local_volumes_remove(void *self, const char *name, runtime_done_fn *done, void *ctx)
{
    char own_path[PATH_MAX], path[PATH_MAX + NAME_BYTES];
    const struct local_volumes own = local_volumes_own(self, own_path);
    const struct call call = {
        .done = done, .ctx = ctx, .own = &own, .path = name[0] == '/' ? name : path};
    struct err err = {0};
    STR_MUST_FORMAT(path, sizeof path, "%s/%.*s", own_path, NAME_BYTES - 1, name);
    if (name[0] == '/' || record_name_ok(name, NAME_BYTES))
        start(self, &call, REMOVE_DEADLINE_MS, remove_in_child);
    else
        respond(&call, err_set(&err, E_BAD_REQUEST, "volume %s: bad name", name), &err, NULL);
}

/*
 * volume_set, volume_open and host_path of lib/port/runtime.h.
 *
 * A pod's own volumes are set up in the loop only until its first container is created. From then
 * on a container may have mounted anything in them. Many files are never written in the loop,
 * where all other pods would wait for them.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "drivers/plugin/plugin_host.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/volume/kubelet_dir.h"
#include "drivers/volume/resolve.h"
#include "drivers/volume/volume.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum {
    WRITE_DEADLINE_MS = 60 * 1000,
    SHOWN_BYTES = ENGINE_UID_BYTES + 2 * NAME_MAX,
    FILE_MAX_BYTES = 1024 * 1024,
    LOOP_FILES_MAX = 32,
};

struct volume_call {
    struct engine *e;
    struct sandbox *pod;                 /* while set, it is not taken down */
    const struct runtime_volume *volume; /* valid only in the worker, as is `text` */
    const char *text;
    bool make_parents;
    runtime_done_fn *done;
    runtime_streams_fn *streams;
    void *ctx;
    char uid[ENGINE_UID_BYTES];
    char shown[SHOWN_BYTES]; /* below kubelet_pods; "": nowhere */
    char path[PATH_MAX];
};

static void finish(struct volume_call *c, int rc, const struct err *err)
{
    if (c->pod)
        c->pod->volume_workers--;
    engine_done(c->done, c->ctx, rc, err);
    mem_free(c);
}

static void finished(void *ctx, const struct worker_output *out)
{
    finish(ctx, out->rc, &out->err);
}

static void start(struct volume_call *c, struct sandbox *pod, int deadline_ms,
                  int (*fn)(void *, struct worker_output *),
                  void (*done)(void *, const struct worker_output *))
{
    const int fds[] = {pod ? pod->dir : -1, c->e->kubelet_pods.fd};
    if ((c->pod = pod))
        pod->volume_workers++;
    worker_start(&c->e->workers, &(struct worker_job){.deadline_ms = deadline_ms,
                                                      .fn = fn,
                                                      .done = done,
                                                      .ctx = c,
                                                      .path = c->path,
                                                      .fds = fds,
                                                      .fd_count = 2});
}

void pod_volumes_path(const struct sandbox *p, const char *name, char ret_path[PATH_MAX])
{
    STR_MUST_FORMAT(ret_path, PATH_MAX, "%s/pods/%s/volumes/%s", p->e->o.data_dir, p->uid, name);
}

int pod_volumes_lock(const struct sandbox *p, struct worker_output *out)
{
    int fd, rc = record_dir(p->dir, "volumes", 0755, &fd, &out->err);
    if (rc == 0 && worker_lock(out, fd, p) < 0)
        return err_set_errno(&out->err, "cannot lock the pod's volumes");
    return rc;
}

int pod_volumes_open(const struct sandbox *p, const char *name, int *ret_fd, struct err *err)
{
    char path[ENGINE_PATH_BYTES];
    if (!record_name_ok(name, ENGINE_UID_BYTES))
        return err_set(err, E_BAD_REQUEST, "volume %s: bad name", name);
    STR_MUST_FORMAT(path, sizeof path, "volumes/%s", name);
    return path_open_plain(p->dir, path, O_PATH | O_DIRECTORY, false, ret_fd) < 0
               ? err_set_errno(err, "volume %s", name)
               : 0;
}

/* ---- volume_set ---- */

/* The pod itself does not need it, and must also start on a full disk. */
static void warn_not_shown(const struct volume_call *c, const struct err *err)
{
    log_warn("backup tools will not find %s/pods/%s: %s", c->e->kubelet_pods.parent, c->shown,
             err->text);
}

static int set_own(const struct volume_call *c, struct sandbox *p, uint64_t *progress,
                   struct err *err)
{
    const struct runtime_volume *v = c->volume;
    CLEANUP_FD int volumes_fd = -1, fd = -1;
    struct err why = {0};
    int rc = record_dir(p->dir, "volumes", 0755, &volumes_fd, err);
    if (rc == 0 && !v->exists)
        rc = v->kind == RUNTIME_VOLUME_IMAGE ? image_volumes_set(p, volumes_fd, v, err)
                                             : volume_set(volumes_fd, v, progress, err);
    if (rc == 0 && c->shown[0] &&
        (pod_volumes_open(p, v->name, &fd, &why) < 0 ||
         kubelet_dir_show(c->e->kubelet_pods.fd, c->shown, fd, &why) < 0))
        warn_not_shown(c, &why);
    return rc;
}

static int set_own_in_worker(void *ctx, struct worker_output *out)
{
    const struct volume_call *c = ctx;
    const int rc = pod_volumes_lock(c->pod, out);
    return rc < 0 ? rc : set_own(c, c->pod, &out->progress, &out->err);
}

static bool needs_worker(const struct sandbox *p, const struct runtime_volume *v)
{
    const bool of_files = v->kind == RUNTIME_VOLUME_FILES || v->kind == RUNTIME_VOLUME_FILES_MEMORY;
    if (v->kind == RUNTIME_VOLUME_IMAGE) /* it is only ever mounted on, never entered */
        return false;
    /* A worker may still be writing this volume for a kubelet that has restarted since. */
    return p->had_containers || v->file_count > LOOP_FILES_MAX || (of_files && p->volume_workers);
}

static void begin_own(struct volume_call *c, struct sandbox *p)
{
    struct err err = {0};
    uint64_t progress = 0;
    if (needs_worker(p, c->volume)) {
        pod_volumes_path(p, c->volume->name, c->path);
        start(c, p, WRITE_DEADLINE_MS, set_own_in_worker, finished);
        return;
    }
    finish(c, set_own(c, p, &progress, &err), &err);
}

static int show_local(void *ctx, struct worker_output *out)
{
    const struct volume_call *c = ctx;
    int fd, rc = resolve_host_path(c->path, false, &fd, &out->err);
    return rc < 0 ? rc : kubelet_dir_show(c->e->kubelet_pods.fd, c->shown, fd, &out->err);
}

static void local_shown(void *ctx, const struct worker_output *out)
{
    if (out->rc < 0)
        warn_not_shown(ctx, &out->err);
    finish(ctx, 0, NULL);
}

static void local_set(void *ctx, const struct runtime_result *r)
{
    struct volume_call *c = ctx;
    struct sandbox *p = engine_pod(c->e, c->uid);
    if (r->rc == 0 && c->shown[0] && p && p->alive) {
        start(c, p, WORKER_PATH_DEADLINE_MS, show_local, local_shown);
        return;
    }
    c->done(c->ctx, r);
    mem_free(c);
}

static int set_device(void *ctx, struct worker_output *out)
{
    const struct volume_call *c = ctx;
    struct err why = {0};
    const int rc = volume_host_path(c->path, "BlockDevice", false, &out->err);
    if (rc == 0 && c->shown[0] &&
        kubelet_dir_link(c->e->kubelet_pods.fd, c->shown, c->path, &why) < 0)
        warn_not_shown(c, &why);
    return rc;
}

static int describe(struct volume_call *c, const struct runtime_volume *v, struct err *err)
{
    const bool shown = v->shown_as && v->shown_as[0];
    const char *kind = v->kind == RUNTIME_VOLUME_DEVICE ? "volumeDevices" : "volumes";
    if (!str_copy(c->uid, sizeof c->uid, str_of(v->pod_uid)) ||
        !str_copy(c->path, sizeof c->path, str_of(v->path ? v->path : "")))
        return err_set(err, E_BAD_REQUEST, "volume %s: its path is too long", v->name);
    if (shown && (!str_format(c->shown, sizeof c->shown, "%s/%s/%s", c->uid, kind, v->shown_as) ||
                  !kubelet_dir_is_clean(c->shown)))
        return err_set(err, E_BAD_REQUEST, "volume %s: bad name %s", v->name, v->shown_as);
    return 0;
}

static int check_pod(const struct sandbox *p, const struct runtime_volume *v, struct err *err)
{
    if (!p || !record_name_ok(v->name, ENGINE_UID_BYTES))
        return err_set(err, p ? E_BAD_REQUEST : E_NOT_FOUND, "volume %s of pod %s: %s", v->name,
                       v->pod_uid, p ? "bad name" : "no such pod");
    /* A mount would outlast it. */
    return p->removing ? err_set(err, E_NOT_FOUND, "pod %s is being removed", p->uid) : 0;
}

void pod_volumes_set(void *self, const struct runtime_volume *v, runtime_done_fn *done, void *ctx)
{
    struct sandbox *p = engine_pod(self, v->pod_uid);
    struct volume_call *c = mem_alloc(sizeof *c);
    struct err err = {0};
    if (!c) {
        engine_done(done, ctx, -E_NOMEM, NULL);
        return;
    }
    *c = (struct volume_call){.e = self, .volume = v, .done = done, .ctx = ctx};
    int rc = describe(c, v, &err);
    if (rc == 0 && v->kind != RUNTIME_VOLUME_PATH)
        rc = check_pod(p, v, &err);
    if (rc < 0)
        finish(c, rc, &err);
    else if (v->kind == RUNTIME_VOLUME_PATH)
        local_volumes_set(self, v, local_set, c);
    else if (v->kind == RUNTIME_VOLUME_DEVICE)
        start(c, p, WORKER_PATH_DEADLINE_MS, set_device, finished);
    else
        begin_own(c, p);
}

/* ---- host_path ---- */

static int check_host_path(void *ctx, struct worker_output *out)
{
    const struct volume_call *c = ctx;
    return volume_host_path(c->path, c->text, c->make_parents, &out->err);
}

void pod_volumes_host_path(void *self, const char *path, const char *type, bool make_parents,
                           runtime_done_fn *done, void *ctx)
{
    const struct engine *e = self;
    struct err err = {0};
    int rc = e->o.plugins ? plugin_host_check_path(e->o.plugins, path, &err) : 0;
    if (rc < 0) {
        engine_done(done, ctx, rc, &err);
        return;
    }
    const bool typed = type && type[0];
    struct volume_call *c = typed ? mem_alloc(sizeof *c) : NULL;
    if (!c) {
        engine_done(done, ctx, typed ? -E_NOMEM : 0, NULL);
        return;
    }
    *c = (struct volume_call){
        .e = self, .text = type, .make_parents = make_parents, .done = done, .ctx = ctx};
    if (str_copy(c->path, sizeof c->path, str_of(path)))
        start(c, NULL, WORKER_PATH_DEADLINE_MS, check_host_path, finished);
    else
        finish(c, err_set(&err, E_LIMIT, "hostPath %.200s...: the path is too long", path), &err);
}

/* ---- volume_open ---- */

/* A copy, so that the reader cannot hang. The file's type is checked before it is opened: a
 * container may have put a device or a FIFO there. */
static int copy_file(void *ctx, struct worker_output *out)
{
    const struct volume_call *c = ctx;
    char again[PATH_FD_TEXT];
    struct stat st;
    size_t n;
    int root_fd, at_fd, fd;
    char *text = mem_alloc(FILE_MAX_BYTES + 2);
    int rc = text ? pod_volumes_open(c->pod, strrchr(c->path, '/') + 1, &root_fd, NULL) : -E_NOMEM;
    if (rc < 0 || (rc = path_open_in(root_fd, c->text, O_PATH, 0, &at_fd)) < 0)
        return err_set(&out->err, -rc, rc == -E_NOT_FOUND ? "no such file" : "not a regular file");
    if (fstat(at_fd, &st) < 0 || !S_ISREG(st.st_mode) ||
        (fd = open(path_of_fd(at_fd, again), O_RDONLY | O_NONBLOCK | O_CLOEXEC)) < 0)
        return err_set(&out->err, E_INVALID, "not a regular file");
    if (st.st_size > FILE_MAX_BYTES)
        return err_set(&out->err, E_TOO_LARGE, "more than 1 MiB");
    if ((rc = file_read_fd(fd, text, FILE_MAX_BYTES + 2, &n, &out->err)) < 0)
        return rc;
    out->fd_count = 1;
    return file_memory("volume-file", str_make(text, n), &out->fds[0], &out->err);
}

static void copied(void *ctx, const struct worker_output *out)
{
    struct volume_call *c = ctx;
    c->pod->volume_workers--;
    if (out->rc < 0)
        engine_streams_failed(c->streams, c->ctx, out->rc, out->err.text);
    else
        c->streams(c->ctx, &(struct runtime_result){0, ""},
                   &(struct runtime_streams){0, -1, out->fds[0], -1});
    mem_free(c);
}

void pod_volumes_read(void *self, const char *path, runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    struct str rest = str_of(path), uid, volume;
    char name[ENGINE_UID_BYTES];
    struct sandbox *p = str_split(&rest, '/', &uid) ? map_get(&e->pods, uid) : NULL;
    if (!p || p->removing || !str_split(&rest, '/', &volume) || !rest.n ||
        !str_copy(name, sizeof name, volume)) {
        engine_streams_failed(done, ctx, -E_NOT_FOUND, "no such file");
        return;
    }
    struct volume_call *c = mem_alloc(sizeof *c);
    if (!c) {
        engine_streams_failed(done, ctx, -E_NOMEM, "out of memory");
        return;
    }
    *c = (struct volume_call){.e = e, .text = rest.p, .streams = done, .ctx = ctx};
    pod_volumes_path(p, name, c->path);
    start(c, p, WORKER_PATH_DEADLINE_MS, copy_file, copied);
}

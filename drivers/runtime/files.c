/* Logs, termination messages, volumes, host paths. See engine.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/runtime/engine_int.h"
#include "drivers/volume/volume.h"
#include "kernel-glue/abi/path.h"

static void give_file(int rc, int fd, const char *what, runtime_streams_fn *done, void *ctx)
{
    struct runtime_result ok = {0, ""};
    struct runtime_streams s = {0, -1, fd, -1};
    if (rc < 0)
        engine_streams_failed(done, ctx, rc, what);
    else
        done(ctx, &ok, &s);
}

void files_log_open(void *self, const char *path, runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    int fd = -1, rc = path_open_plain(e->logs_dir, path, O_RDONLY | O_NONBLOCK, true, &fd);
    give_file(rc, fd, "no such log", done, ctx);
}

void files_termination_open(void *self, const char *id, runtime_streams_fn *done, void *ctx)
{
    struct task *c = engine_container(self, id);
    int fd = -1, rc = c ? path_open_plain(c->dir, "termination", O_RDONLY | O_NONBLOCK, true, &fd) : -E_NOT_FOUND;
    give_file(rc, fd, "no such container", done, ctx);
}

static void rotated(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    int rc = m ? -(int)field_get_u64(m->fields, SHIM_F_RC, E_INTERNAL) : -E_NOT_FOUND;
    engine_done(r->done, r->ctx, rc, NULL);
    mem_free(r);
}

void files_log_rotate(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct task *c = engine_container(e, id);
    struct reply *r = c && c->pod->link ? reply_new(e, ctx) : NULL;
    int rc = c && c->pod->link ? r ? 0 : -E_NOMEM : -E_NOT_FOUND;
    if (rc == 0) {
        r->done = done;
        shim_link_begin(c->pod->link, &e->message, SHIM_ROTATE);
        field_put_cstr(&e->message, SHIM_F_ID, id);
        rc = shim_link_send(c->pod->link, &e->message, NULL, 0, rotated, NULL, r);
    }
    if (rc < 0) {
        mem_free(r);
        engine_done(done, ctx, rc, NULL);
    }
}

/* ---- volumes ---- */

void files_volume_set(void *self, const struct runtime_volume *v, runtime_done_fn *done, void *ctx)
{
    struct sandbox *p = engine_pod(self, v->pod_uid);
    struct err err = {0};
    int volumes, rc = 0;
    if (v->kind == RUNTIME_VOLUME_PATH) {
        local_volumes_set(self, v, done, ctx);
        return;
    }
    if (!p || !record_name_ok(v->name, ENGINE_UID_BYTES))
        rc = err_set(&err, p ? E_BAD_REQUEST : E_NOT_FOUND, "volume %s of pod %s: %s", v->name, v->pod_uid,
                     p ? "bad name" : "no such pod");
    if (rc == 0 && p->removing) /* a mount would outlast it */
        rc = err_set(&err, E_NOT_FOUND, "pod %s is being removed", p->uid);
    if (rc == 0)
        rc = record_dir(p->dir, "volumes", 0755, &volumes, &err);
    if (rc == 0) {
        rc = v->kind == RUNTIME_VOLUME_IMAGE ? image_volumes_set(p, volumes, v, &err) : volume_set(volumes, v, &err);
        close(volumes);
    }
    engine_done(done, ctx, rc, &err);
}

/* Its kind is looked at before it is opened: a container may have put a device or a FIFO there. */
static int open_regular(int root, const char *path, int *ret_fd)
{
    char again[PATH_FD_TEXT];
    struct stat st;
    int at, rc = path_open_in(root, path, O_PATH, 0, &at);
    if (rc < 0)
        return rc;
    if (fstat(at, &st) < 0 || !S_ISREG(st.st_mode) ||
        (*ret_fd = open(path_of_fd(at, again), O_RDONLY | O_NONBLOCK | O_CLOEXEC)) < 0)
        rc = -E_INVALID;
    close(at);
    return rc;
}

void files_volume_open(void *self, const char *path, runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    struct str rest = str_of(path), uid, name;
    char text[ENGINE_UID_BYTES], volume[ENGINE_PATH_BYTES];
    int root, fd = -1, rc = -E_NOT_FOUND;
    const struct sandbox *p = str_split(&rest, '/', &uid) ? map_get(&e->pods, uid) : NULL;
    if (p && str_split(&rest, '/', &name) && rest.n && str_copy(text, sizeof text, name) && record_name_ok(text, sizeof text)) {
        snprintf(volume, sizeof volume, "volumes/%s", text);
        rc = path_open_plain(p->dir, volume, O_PATH | O_DIRECTORY, false, &root);
    }
    if (rc == 0) {
        rc = open_regular(root, rest.p, &fd);
        close(root);
    }
    give_file(rc, fd, rc == -E_NOT_FOUND ? "no such file" : "not a regular file", done, ctx);
}

void files_host_path(void *self, const char *path, const char *type, runtime_done_fn *done, void *ctx)
{
    struct err err = {0};
    (void)self;
    engine_done(done, ctx, volume_host_path(path, type, &err), &err);
}

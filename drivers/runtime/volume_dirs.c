/* The calls of lib/port/volume_dir.h. */
#include <errno.h>
#include <fcntl.h>

#include "drivers/runtime/engine_int.h"
#include "drivers/volume/kubelet_dir.h"
#include "drivers/volume/ownership.h"
#include "drivers/volume/volume.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/volume_dir.h"

enum {
    DEFAULT_DEADLINE_MS = 2 * 60 * 1000,
    LISTING_MAX_BYTES = 64 * 1024 * 1024,
    OPTIONS_MAX_BYTES = 64 * 1024,
    /* Drivers mount plugins/kubernetes.io/csi/DRIVER as a hostPath, so it is never removed. */
    PLUGINS_KEPT_DEPTH = 3,
};

struct dir_call {
    const struct volume_dir_call *request; /* valid only in the worker */
    enum volume_dir_action action;
    struct engine *e;
    const struct kubelet_top *top;
    const char *below; /* the part of `path` below `top` */
    runtime_streams_fn *done;
    void *ctx;
    char path[PATH_MAX]; /* absolute */
};

/* ---- in the worker ---- */

static int list(const struct dir_call *c, struct worker_output *out)
{
    CLEANUP_BUF struct buf fields;
    buf_init(&fields, LISTING_MAX_BYTES);
    const int rc = kubelet_dir_list(c->top->fd, c->top->name, c->below, &fields, &out->err);
    out->fd_count = 1;
    return rc < 0 ? rc : file_memory("listing", buf_str(&fields), &out->fds[0], &out->err);
}

/* Velero requires a directory for each pod. */
static unsigned kept_depth(const struct dir_call *c)
{
    if (c->top == &c->e->kubelet_plugins)
        return PLUGINS_KEPT_DEPTH;
    return map_get(&c->e->pods, str_make(c->below, strcspn(c->below, "/"))) ? 1 : 0;
}

static int set_group(const struct dir_call *c, struct worker_output *out)
{
    CLEANUP_FD int fd = -1;
    const struct ownership how = {.group = c->request->fs_group,
                                  .once = c->request->group_once,
                                  .read_only = c->request->read_only,
                                  .progress = &out->progress};
    if (path_open_plain(c->top->fd, c->below, O_PATH | O_NOFOLLOW, false, &fd) < 0)
        return err_set_errno(&out->err, "applying fsGroup to %s", c->path);
    const int rc = ownership_apply(fd, &how);
    return rc < 0 ? err_set(&out->err, -rc, "applying fsGroup to %s: %s", c->path, err_text(rc))
                  : 0;
}

/* Options of mount(8) that neither a mount nor a file system knows. */
static bool is_for_user_space(struct str option)
{
    return !option.n || str_is(option, "_netdev") || str_is(option, "nofail") ||
           str_is(option, "auto") || str_is(option, "noauto") || str_starts(option, STR("x-"));
}

static int new_file_system(const struct volume_dir_call *r, int *ret_fd, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    unsigned attributes = 0;
    size_t count = 0;
    arena_init(&a, 32 * OPTIONS_MAX_BYTES);
    const char **options = arena_zalloc(&a, (strlen(r->options) + 2) * sizeof *options);
    for (struct str rest = str_of(r->options), word; options && str_split(&rest, ',', &word);) {
        const char *option = arena_strndup(&a, word.p, word.n);
        if (option && !is_for_user_space(word) && !prepare_attribute(option, &attributes))
            options[count++] = option;
    }
    if (a.failed || strlen(r->options) > OPTIONS_MAX_BYTES)
        return err_set(err, E_TOO_LARGE, "the mount options exceed %d bytes", OPTIONS_MAX_BYTES);
    attributes |= r->read_only ? MOUNT_READ_ONLY : 0;
    if (attributes & MOUNT_READ_ONLY)
        options[count] = "ro";
    struct err why = {0};
    const int rc =
        mount_new(r->type, r->source[0] ? r->source : NULL, options, attributes, ret_fd, &why);
    return rc < 0 ? err_set(err, -rc, "%d %s", errno, why.text) : 0;
}

/* An earlier call may have mounted it while this one waited for the server. */
static int mount_at(const struct dir_call *c, struct err *err)
{
    CLEANUP_FD int mount_fd = -1, target_fd = -1;
    if (kubelet_dir_is_mounted(c->top->fd, c->below))
        return 0;
    int rc = kubelet_dir_create(c->top->fd, c->below, STR(""), err);
    if (rc < 0 || (rc = new_file_system(c->request, &mount_fd, err)) < 0)
        return rc;
    if (path_open_plain(c->top->fd, c->below, O_PATH | O_DIRECTORY, true, &target_fd) < 0)
        return errno == EXDEV ? 0 : err_set_errno(err, "mount point %s", c->path);
    return mount_attach(mount_fd, target_fd) < 0 ? err_set_errno(err, "mount at %s", c->path) : 0;
}

static int unmount(const struct dir_call *c, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const char *name = "";
    const int rc = kubelet_dir_open_parent(c->top->fd, c->below, &parent_fd, &name, err);
    if (rc == 0 && volume_unmount(parent_fd, name, c->request->force) < 0)
        return err_set_errno(err, "cannot unmount %s", c->path);
    return rc;
}

static int perform(void *ctx, struct worker_output *out)
{
    const struct dir_call *c = ctx;
    switch (c->action) {
    case VOLUME_DIR_CREATE:
        return kubelet_dir_create(c->top->fd, c->below, c->request->record, &out->err);
    case VOLUME_DIR_LIST:
        return list(c, out);
    case VOLUME_DIR_REMOVE:
        return kubelet_dir_remove(c->top->fd, c->below, kept_depth(c), &out->err);
    case VOLUME_DIR_SET_GROUP:
        return set_group(c, out);
    case VOLUME_DIR_MOUNT:
        return mount_at(c, &out->err);
    case VOLUME_DIR_UNMOUNT:
        return unmount(c, &out->err);
    case VOLUME_DIR_LINK:
        return kubelet_dir_link(c->top->fd, c->below, c->request->source, &out->err);
    default:
        return -E_UNSUPPORTED;
    }
}

/* Only what waits for a user's file system is refused because an earlier call is stuck there. */
static int perform_alone(void *ctx, struct worker_output *out)
{
    const struct dir_call *c = ctx;
    char subject[PATH_MAX + 32];
    STR_MUST_FORMAT(subject, sizeof subject, "%s%s",
                    c->action == VOLUME_DIR_MOUNT       ? "mounting "
                    : c->action == VOLUME_DIR_UNMOUNT   ? "unmounting "
                    : c->action == VOLUME_DIR_SET_GROUP ? ""
                                                        : "the directory of ",
                    c->path);
    worker_keep_fds(out, &c->top->fd, 1);
    const int rc = worker_enter(out, subject);
    return rc < 0 ? rc : perform(ctx, out);
}

/* ---- in the loop ---- */

static void succeed(struct dir_call *c, const char *message, int fd)
{
    c->done(c->ctx, &(struct runtime_result){0, message}, &(struct runtime_streams){0, -1, fd, -1});
    mem_free(c);
}

static void performed(void *ctx, const struct worker_output *out)
{
    struct dir_call *c = ctx;
    if (out->rc == 0 && c->action == VOLUME_DIR_LIST) {
        succeed(c, c->top->parent, out->fds[0]);
    } else if (out->rc == 0 ||
               (c->action == VOLUME_DIR_UNMOUNT && !kubelet_dir_is_mounted(c->top->fd, c->below))) {
        succeed(c, c->path, -1);
    } else {
        engine_streams_failed(c->done, c->ctx, out->rc, out->err.text);
        mem_free(c);
    }
}

static int locate(struct dir_call *c, const char *path, struct err *err)
{
    c->top = str_starts(str_of(path), STR("pods/")) ? &c->e->kubelet_pods : &c->e->kubelet_plugins;
    const char *below = path_below(c->top->name, path);
    if (!below || !below[0] || !kubelet_dir_is_clean(path) ||
        !str_format(c->path, sizeof c->path, "%s/%s", c->top->parent, path))
        return err_set(err, E_BAD_REQUEST, "\"%.300s\" is not a path below pods/ or plugins/",
                       path);
    if (c->top->fd < 0)
        return err_set(err, E_UNAVAILABLE,
                       "%s/%s could not be created; free some disk space and restart the node",
                       c->top->parent, c->top->name);
    c->below = c->path + strlen(c->path) - strlen(below);
    return 0;
}

void volume_dirs_call(void *self, const struct volume_dir_call *request, runtime_streams_fn *done,
                      void *ctx)
{
    struct dir_call *c = mem_alloc(sizeof *c);
    struct err err = {0};
    if (c)
        *c = (struct dir_call){
            .request = request, .action = request->action, .e = self, .done = done, .ctx = ctx};
    const int rc = c ? locate(c, request->path, &err) : err_set(&err, E_NOMEM, "out of memory");
    if (rc < 0) {
        mem_free(c);
        engine_streams_failed(done, ctx, rc, err.text);
    } else if (c->action == VOLUME_DIR_IS_MOUNTED) {
        succeed(c, kubelet_dir_is_mounted(c->top->fd, c->below) ? VOLUME_DIR_MOUNTED : "", -1);
    } else {
        const uint32_t timeout_ms = request->timeout_ms < INT_MAX ? request->timeout_ms : INT_MAX;
        worker_start(
            &c->e->workers,
            &(struct worker_job){.deadline_ms = timeout_ms ? (int)timeout_ms : DEFAULT_DEADLINE_MS,
                                 .fn = perform_alone,
                                 .done = performed,
                                 .ctx = c});
    }
}

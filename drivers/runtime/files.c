/* Logs and termination messages. See engine.h. */
#include <fcntl.h>
#include <unistd.h>

#include "drivers/runtime/engine_int.h"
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

static void keep_log_reader(struct engine *e, const char *path, int fd)
{
    struct map_iter it;
    struct str id;
    void *value;
    for (map_iter_init(&e->containers, &it); map_iter_next(&e->containers, &it, &id, &value);) {
        struct task *c = value;
        if (!c->stdin_once || c->state == RUNTIME_EXITED || !cstr_eq(c->log_path, path))
            continue;
        if (c->log_reader >= 0)
            close(c->log_reader);
        c->log_reader = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    }
}

void files_log_open(void *self, const char *path, runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    int fd = -1, rc = path_open_plain(e->logs_dir, path, O_RDONLY | O_NONBLOCK, true, &fd);
    if (rc == 0)
        keep_log_reader(e, path, fd);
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

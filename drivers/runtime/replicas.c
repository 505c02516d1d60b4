/*
 * `replica` of lib/port/runtime.h. Each call gets its worker at once, which first waits for the end
 * of the call before it. One that has timed out has been killed, so it does nothing more.
 */
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "drivers/replica/replica.h"
#include "drivers/runtime/engine_int.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

/* The longer one allows for e2fsck. */
enum { STEP_DEADLINE_MS = 60 * 1000, MOUNT_DEADLINE_MS = 4 * 3600 * 1000, WAIT_STEP_MS = 1000 };

struct call {
    struct list link; /* in engine.replica_calls */
    uint16_t port;
    bool of_mounts;
    int ended_fd; /* becomes readable */
    runtime_streams_fn *done;
    void *ctx;
    /* Valid in the child: */
    struct replica_job job;
    int earlier_fd; /* or -1 */
};

static int perform(const struct replica_job *job, int *ret_fd)
{
    CLEANUP_BUF struct buf out;
    buf_init(&out, REPLICA_OUTPUT_MAX_BYTES);
    const int rc = replica_job_perform(job, &out);
    if (rc < 0 || job->call->action > REPLICA_INSPECT)
        return rc;
    return out.failed ? err_set(job->err, E_NOMEM, "out of memory")
                      : file_memory("replica", buf_str(&out), ret_fd, job->err);
}

static int perform_in_child(void *ctx, struct worker_output *out)
{
    struct call *c = ctx;
    struct pollfd earlier = {.fd = c->earlier_fd, .events = POLLIN};
    while (earlier.fd >= 0 && poll(&earlier, 1, WAIT_STEP_MS) <= 0)
        out->progress++;
    c->job.progress = &out->progress;
    c->job.err = &out->err;
    out->fd_count = c->job.call->action == REPLICA_INSPECT;
    return perform(&c->job, &out->fds[0]);
}

static void respond(runtime_streams_fn *done, void *ctx, int rc, const struct err *err, int fd)
{
    if (rc < 0)
        engine_streams_failed(done, ctx, rc, err->text);
    else
        done(ctx, &(struct runtime_result){0, ""},
             &(struct runtime_streams){.in = -1, .out = fd, .error = -1});
}

static void call_free(struct call *c)
{
    list_remove(&c->link);
    close(c->ended_fd);
    mem_free(c);
}

static void performed(void *ctx, const struct worker_output *out)
{
    const struct call c = *(struct call *)ctx;
    eventfd_write(c.ended_fd, 1);
    call_free(ctx);
    respond(c.done, c.ctx, out->rc, &out->err, out->fd_count ? out->fds[0] : -1);
}

/* A worker that is stuck on one of these does not hold up the actions that need only the others. */
static void name_path(const struct call *c, char ret_path[PATH_MAX])
{
    const struct replica_call *call = c->job.call;
    if (c->of_mounts)
        STR_MUST_FORMAT(ret_path, PATH_MAX, "the file system of /dev/drbd%u", call->port);
    else if (call->action <= REPLICA_CONNECT)
        STR_MUST_FORMAT(ret_path, PATH_MAX, "%s/%s", call->directory, call->name);
    else
        STR_MUST_FORMAT(ret_path, PATH_MAX, "/dev/drbd%u", call->port);
}

static int start(struct engine *e, const struct replica_call *call, runtime_streams_fn *done,
                 void *ctx, struct err *err)
{
    char own_path[PATH_MAX], path[PATH_MAX];
    const struct call *other;
    struct call *c = mem_alloc(sizeof *c);
    const int ended_fd = c ? eventfd(0, EFD_CLOEXEC) : -1;
    if (ended_fd < 0) {
        mem_free(c);
        return err_set_errno(err, "cannot start a worker process");
    }
    *c =
        (struct call){.port = call->port,
                      .of_mounts = call->action == REPLICA_MOUNT || call->action == REPLICA_UNMOUNT,
                      .ended_fd = ended_fd,
                      .done = done,
                      .ctx = ctx,
                      .job = {.call = call,
                              .resource = call->name,
                              .minor = call->port,
                              .data_dir = e->o.data_dir,
                              .own = local_volumes_own(e, own_path),
                              .runtime = getpid(),
                              .supervisor = getppid()},
                      .earlier_fd = -1};
    LIST_EACH (other, &e->replica_calls, link) {
        if (other->port == c->port && other->of_mounts == c->of_mounts)
            c->earlier_fd = other->ended_fd;
    }
    list_push_back(&e->replica_calls, &c->link);
    name_path(c, path);
    worker_start(&e->workers, &(struct worker_job){.deadline_ms = c->of_mounts ? MOUNT_DEADLINE_MS
                                                                               : STEP_DEADLINE_MS,
                                                   .fn = perform_in_child,
                                                   .done = performed,
                                                   .ctx = c,
                                                   .path = path,
                                                   .fds = (int[]){e->volumes_dir, c->earlier_fd},
                                                   .fd_count = 2});
    return 0;
}

void replicas_call(void *self, const struct replica_call *call, runtime_streams_fn *done, void *ctx)
{
    struct err err = {0};
    int fd = -1, rc = replica_call_check(call, &err);
    if (rc == 0 && call->action == REPLICA_STATUS)
        rc = perform(&(struct replica_job){.call = call, .err = &err}, &fd);
    else if (rc == 0 && (rc = start(self, call, done, ctx, &err)) == 0)
        return;
    respond(done, ctx, rc, &err, fd);
}

void replicas_close(struct engine *e)
{
    for (struct call *c; (c = LIST_FIRST(&e->replica_calls, struct call, link));)
        call_free(c);
}

/*
 * See worker.h.
 *
 *   running --exits--> done
 *      | no progress until the deadline: SIGKILL
 *   killed  --exits--> done
 *      | KILL_WAIT_MS
 *    done, stuck --exits--> reaped
 */
#include "drivers/runtime/worker.h"

#include <errno.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/replica/replica.h"
#include "drivers/runtime/shim_msg.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/assert.h"
#include "lib/base/exit_log.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"

enum { KILL_WAIT_MS = 1000, CHECKS_PER_DEADLINE = 10 };

struct worker {
    struct list link; /* in workers.running or workers.stuck */
    struct workers *all;
    struct loop_fd watch;
    struct loop_timer deadline;
    int pidfd, socket, check_ms;
    enum { RUNNING, RELEASED, KILLED, STUCK } state;
    uint64_t progress;
    unsigned idle_checks; /* since it last changed */
    struct worker_output *out;
    void (*done)(void *ctx, const struct worker_output *out);
    void *ctx;
};

static int not_responding(struct err *err, const char *path)
{
    return err_set(err, E_TIMEOUT,
                   "%.300s does not respond; check the server or device that is mounted there",
                   path);
}

static int check_path(const struct workers *all, const char *path, struct err *err)
{
    const struct worker *w;
    unsigned count = 0;
    LIST_EACH (w, &all->stuck, link) {
        if (cstr_eq(w->out->path, path))
            return not_responding(err, path);
        count++;
    }
    return count < WORKER_STUCK_MAX
               ? 0
               : err_set(err, E_TIMEOUT,
                         "%.300s is not accessed: %u calls hang on mounts that do not respond; "
                         "restore their servers or reboot the node",
                         path, count);
}

/* ---- the child ---- */

int worker_enter(struct worker_output *out, const char *path)
{
    const int rc = check_path(out->workers, path, &out->err);
    out->progress++;
    if (rc == 0 && !str_copy(out->path, sizeof out->path, str_of(path)))
        return err_set(&out->err, E_LIMIT, "%.300s...: the path is too long", path);
    return rc;
}

void worker_leave(struct worker_output *out)
{
    out->path[0] = 0;
}

int worker_lock(struct worker_output *out, int fd, const void *key)
{
    out->lock = key;
    if (flock(fd, LOCK_EX) < 0)
        return -err_from_errno(errno);
    out->holds_lock = true;
    out->progress++;
    return 0;
}

void worker_keep_fds(const struct worker_output *out, const int *fds, size_t count)
{
    int kept[WORKER_KEPT_FDS_MAX + 1] = {out->socket};
    ASSERT(count <= WORKER_KEPT_FDS_MAX);
    for (size_t i = 0; i < count; i++)
        kept[i + 1] = fds[i];
    if (process_close_others(STDERR_FILENO + 1, kept, count + 1) < 0)
        log_warn("a worker process cannot close its inherited descriptors");
}

static int send_fds(struct worker_output *out)
{
    CLEANUP_BUF struct buf message;
    buf_init(&message, SHIM_MSG_BYTES);
    shim_msg_begin(&message, SHIM_REPLY, 0);
    return shim_msg_send(out->socket, &message, out->fds, out->fd_count);
}

static _Noreturn void run_child(const struct worker_job *job, struct worker_output *out)
{
    int rc = 0;
    process_die_with_parent();
    out->fds = &out->one_fd;
    if (job->path) {
        worker_keep_fds(out, job->fds, job->fd_count);
        rc = worker_enter(out, job->path);
    }
    if (rc == 0)
        rc = job->fn(job->ctx, out);
    out->rc = rc == 0 && out->fd_count ? send_fds(out) : rc;
    __atomic_store_n(&out->finished, true, __ATOMIC_RELEASE); /* exiting may hang too */
    _exit(0);
}

/* ---- the parent ---- */

static void worker_free(struct worker *w)
{
    list_remove(&w->link);
    loop_timer_cancel(w->all->loop, &w->deadline);
    if (w->pidfd >= 0) {
        loop_fd_remove(w->all->loop, &w->watch);
        close(w->pidfd);
    }
    if (w->socket >= 0)
        close(w->socket);
    if (w->out != MAP_FAILED)
        munmap(w->out, sizeof *w->out);
    mem_free(w);
}

static void complete(struct worker_output *out,
                     void (*done)(void *ctx, const struct worker_output *out), void *ctx)
{
    if (out->rc < 0) {
        out->fd_count = 0;
        if (!out->err.code)
            err_set(&out->err, -out->rc, "%s", err_text(out->rc));
    }
    done(ctx, out);
}

/* From a copy, since a stuck child may wake up and write. */
static void report(const struct worker *w)
{
    const bool finished = __atomic_load_n(&w->out->finished, __ATOMIC_ACQUIRE);
    struct worker_output out = *w->out;
    if (!finished && w->state == RELEASED) {
        out.rc = err_set(&out.err, E_UNAVAILABLE, "this node has given up the replicated volume");
    } else if (!finished) {
        err_clear(&out.err);
        out.rc = w->state == RUNNING ? -E_INTERNAL
                 : out.path[0]       ? not_responding(&out.err, out.path)
                                     : -E_TIMEOUT;
    }
    const bool has_fds = out.rc == 0 && out.fd_count;
    char bytes[SHIM_MSG_BYTES];
    struct shim_msg m = {0};
    if (has_fds)
        out.rc = shim_msg_recv(w->socket, bytes, &m);
    out.fds = m.fds;
    complete(&out, w->done, w->ctx);
    m.fd_count = 0; /* they were given away */
    shim_msg_close_fds(&m);
}

static void exited(void *ctx, unsigned events)
{
    struct worker *w = ctx;
    int code = 0, sig = 0;
    (void)events;
    if (process_reap(w->pidfd, &code, &sig) == PROCESS_RUNNING)
        return;
    if (sig == REPLICA_RELEASE_SIGNAL && w->state == RUNNING)
        w->state = RELEASED;
    if (code && w->state == RUNNING)
        exit_log("a worker process", code, sig, "");
    if (w->state != STUCK)
        report(w);
    worker_free(w);
}

static bool has_time_left(struct worker *w)
{
    const struct worker *other;
    uint64_t progress = w->out->progress;
    if (w->out->lock && !w->out->holds_lock) {
        LIST_EACH (other, &w->all->running, link) {
            if (other->out->lock == w->out->lock && other->out->holds_lock)
                progress += other->out->progress;
        }
    }
    w->idle_checks = progress == w->progress ? w->idle_checks + 1 : 0;
    w->progress = progress;
    return w->idle_checks < CHECKS_PER_DEADLINE;
}

static void expired(void *ctx)
{
    struct worker *w = ctx;
    if (w->state == KILLED) {
        log_warn("a worker process cannot be killed%s%s", w->out->path[0] ? "; it waits for " : "",
                 w->out->path);
        w->state = STUCK;
        list_remove(&w->link);
        list_push_back(&w->all->stuck, &w->link);
        report(w);
    } else if (has_time_left(w)) {
        loop_timer_set(w->all->loop, &w->deadline, w->check_ms);
    } else {
        w->state = KILLED;
        (void)!process_signal(w->pidfd, SIGKILL);
        loop_timer_set(w->all->loop, &w->deadline, KILL_WAIT_MS);
    }
}

static int spawn(struct worker *w, const struct worker_job *job, struct err *err)
{
    int ends[2], pidfd = -1;
    pid_t pid;
    w->out = mmap(NULL, sizeof *w->out, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (w->out == MAP_FAILED || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set_errno(err, "cannot start a worker process");
    w->socket = ends[0];
    w->out->workers = w->all;
    w->out->socket = ends[1];
    int rc = process_clone(0, -1, &pid, &pidfd);
    if (rc == 0 && pid == 0)
        run_child(job, w->out);
    close(ends[1]);
    if (rc == 0 && (rc = loop_fd_add(w->all->loop, &w->watch, pidfd, POLL_IN)) < 0) {
        kill(pid, SIGKILL);
        close(pidfd);
    }
    if (rc < 0)
        return err_set(err, -rc, "cannot start a worker process: %s", err_text(rc));
    w->pidfd = pidfd;
    loop_timer_set(w->all->loop, &w->deadline, w->check_ms);
    return 0;
}

static int start(struct workers *all, const struct worker_job *job, struct err *err)
{
    int rc = job->path ? check_path(all, job->path, err) : 0;
    struct worker *w = rc == 0 ? mem_alloc(sizeof *w) : NULL;
    if (!w)
        return rc < 0 ? rc : -E_NOMEM;
    *w = (struct worker){.all = all,
                         .pidfd = -1,
                         .socket = -1,
                         .check_ms = job->deadline_ms / CHECKS_PER_DEADLINE + 1,
                         .done = job->done,
                         .ctx = job->ctx};
    loop_fd_init(&w->watch, exited, w);
    loop_timer_init(&w->deadline, expired, w);
    list_push_back(&all->running, &w->link);
    if ((rc = spawn(w, job, err)) < 0)
        worker_free(w);
    return rc;
}

void worker_start(struct workers *all, const struct worker_job *job)
{
    struct err err = {0};
    const int rc = start(all, job, &err);
    if (rc < 0)
        complete(&(struct worker_output){.rc = rc, .err = err}, job->done, job->ctx);
}

void workers_init(struct workers *all, struct loop *loop)
{
    all->loop = loop;
    list_init(&all->running);
    list_init(&all->stuck);
}

void workers_done(struct workers *all)
{
    struct worker *w;
    while ((w = LIST_FIRST(&all->running, struct worker, link)) ||
           (w = LIST_FIRST(&all->stuck, struct worker, link))) {
        (void)!process_signal(w->pidfd, SIGKILL);
        worker_free(w);
    }
}

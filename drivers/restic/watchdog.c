/* See watchdog.h. */
#include "drivers/restic/watchdog.h"

#include <signal.h>
#include <sys/mman.h>

#include "drivers/restic/lane.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/port/fd.h"

enum {
    POLL_MS = 50,
    STOP_GRACE_MS = 5000, /* for restic to remove its lock */
    KILL_MS = 1000,
};

struct shared {
    struct restic_watchdog watchdog;
    struct err err;
};

struct child {
    restic_watched_fn *fn;
    void *ctx;
    struct shared *shared;
};

int restic_watchdog_beat(struct restic_watchdog *w, struct err *err)
{
    w->beats++;
    return w->must_stop ? err_set(err, E_CLOSED, "restic was stopped") : 0;
}

static int run_child(const void *ctx)
{
    const struct child *c = ctx;
    struct err err = {0};
    process_die_with_parent();
    const int rc = c->fn(c->ctx, &c->shared->watchdog, &err);
    c->shared->err = err;
    c->shared->err.code = -rc;
    return 0;
}

/* It counts polls, so the time for which this process is held up too does not count. */
static int await_exit(struct restic_watchdog *w, int pidfd, int limit_s, struct err *err)
{
    unsigned seen = 0;
    int silent_ms = 0, stopping_ms = 0;
    while (fd_wait_readable(pidfd, POLL_MS) < 0) {
        const unsigned beats = w->beats;
        silent_ms = beats != seen || w->is_paused ? 0 : silent_ms + POLL_MS;
        seen = beats;
        if (restic_lane_is_stopped()) {
            w->must_stop = true;
            stopping_ms += POLL_MS;
        }
        if (stopping_ms >= STOP_GRACE_MS)
            return err_set(err, E_CLOSED, "restic was stopped");
        if (silent_ms >= limit_s * 1000)
            return err_set(err, E_TIMEOUT,
                           "a file system does not respond within %d s: check the target's mount",
                           limit_s);
    }
    return 0;
}

static int supervise(struct shared *shared, pid_t pid, int limit_s, struct err *err)
{
    CLEANUP_FD int pidfd = -1;
    const int rc = process_pidfd(pid, &pidfd) < 0
                       ? err_set_errno(err, "cannot wait for the step of restic")
                       : await_exit(&shared->watchdog, pidfd, limit_s, err);
    if (rc < 0) {
        if (kill(pid, SIGKILL) == 0 && fd_wait_readable(pidfd, KILL_MS) == 0)
            subprocess_reap(pid);
        return rc;
    }
    if (subprocess_wait(pid, "the step of restic", 0, err) != 0)
        return -E_IO;
    return shared->err.code ? err_set(err, shared->err.code, "%s", shared->err.text) : 0;
}

int restic_watchdog_run(restic_watched_fn *fn, void *ctx, int limit_s, struct err *err)
{
    struct shared *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t pid;
    if (shared == MAP_FAILED)
        return err_set_errno(err, "cannot start the step of restic");
    const int rc = subprocess_fork(run_child, &(struct child){fn, ctx, shared}, &pid) < 0
                       ? err_set_errno(err, "cannot start the step of restic")
                       : supervise(shared, pid, limit_s, err);
    munmap(shared, sizeof *shared);
    return rc;
}

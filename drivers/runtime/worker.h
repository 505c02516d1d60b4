/*
 * Work that may take long or hang, done in a short-lived child with a deadline, so that the loop
 * goes on. Every file system call on a user's path is such work.
 *
 * The deadline applies to each step: a worker that makes no progress for that long is killed. One
 * that survives that, in an uninterruptible wait, is stuck. While a worker is stuck on a path,
 * others that announce the same path fail at once, so retries add no processes.
 */
#ifndef DRIVERS_RUNTIME_WORKER_H
#define DRIVERS_RUNTIME_WORKER_H

#include <limits.h>

#include "lib/base/err.h"
#include "lib/loop/loop.h"

enum {
    WORKER_PATH_DEADLINE_MS = 10 * 1000, /* for a few calls on a user's path */
    WORKER_STUCK_MAX = 256,              /* from then on no path is entered */
    WORKER_KEPT_FDS_MAX = 8,
    WORKER_DATA_BYTES = 256,
};

struct workers {
    struct loop *loop;
    struct list running, stuck;
};

/* In memory that the child shares with its parent. Starts as all zero. */
struct worker_output {
    int rc;         /* what fn returned; -E_TIMEOUT; -E_INTERNAL if it crashed */
    struct err err; /* for `done`, always set if rc < 0 */
    int64_t values[4];
    /* Passed on if rc is 0; `done` owns the descriptors, but not the array. That has room for one,
     * and fn may replace it by a larger one. */
    int *fds;
    unsigned fd_count;
    _Alignas(8) char data[WORKER_DATA_BYTES];
    uint64_t progress; /* fn increments it to begin a new step */
    bool finished;     /* fn has returned */

    /* Private. */
    const struct workers *workers;
    int socket, one_fd;
    const void *lock; /* the key of worker_lock */
    bool holds_lock;
    char path[PATH_MAX];
};

struct worker_job {
    int deadline_ms;
    int (*fn)(void *ctx, struct worker_output *out); /* in the child */
    void (*done)(void *ctx, const struct worker_output *out);
    void *ctx;
    /* Optional: the child begins with worker_keep_fds(fds) and worker_enter(path). */
    const char *path;
    const int *fds;
    size_t fd_count;
};

void workers_init(struct workers *all, struct loop *loop);
/* Kills all of them. No `done` runs. */
void workers_done(struct workers *all);

/* `done` runs exactly once: from the loop, or before this returns if no child was started. The
 * child has a copy of the caller's memory, so only ctx must outlive this call. */
void worker_start(struct workers *all, const struct worker_job *job);

/* In the child, before anything that may hang: closes all other descriptors, which a stuck worker
 * would keep open. Entries of -1 are ignored; at most WORKER_KEPT_FDS_MAX. */
void worker_keep_fds(const struct worker_output *out, const int *fds, size_t count);
/* In the child: begins a new step, and announces its path for the message of a timeout.
 * -E_TIMEOUT, with out->err set: another worker is stuck on it. */
int worker_enter(struct worker_output *out, const char *path) MUST_CHECK;
void worker_leave(struct worker_output *out);
/* In the child: locks fd exclusively until it exits. While it waits, the progress of a worker that
 * holds the lock under the same key counts as its own. -E_* by errno, left in errno. */
int worker_lock(struct worker_output *out, int fd, const void *key) MUST_CHECK;

#endif

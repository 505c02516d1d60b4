/*
 * Reads each disk in a child of its own. See faults_int.h.
 *
 * A child that is stuck in the kernel cannot be killed, and is left behind. It holds the lock of
 * its disk, so later children wait for that instead, where they can be killed, and do not pile up.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "drivers/host/faults_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/port/fd.h"

enum { RESULT_MAX_BYTES = 16 * 1024, FIRST_OWN_FD = 3 }; /* a pipe takes that in one write */

struct child {
    const struct faults *faults;
    const struct faults_probe *probe;
    pid_t pid;
    int ends[2];
};

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int run_child(const void *ctx)
{
    const struct child *c = ctx;
    struct faults own = *c->faults;
    CLEANUP_BUF struct buf text;
    buf_init(&text, RESULT_MAX_BYTES);
    if (process_close_others(FIRST_OWN_FD, &c->ends[1], 1) < 0)
        return 1;
    CLEANUP_FD const int lock_fd = open(c->probe->lock, O_RDONLY | O_CLOEXEC);
    if (lock_fd >= 0 && flock(lock_fd, LOCK_EX) < 0)
        return 1;
    own.observations = json_new(own.arena, JSON_ARRAY);
    c->probe->observe(&own, c->probe->subject);
    json_write(&text, own.observations);
    return own.arena->failed || text.failed || fd_write_all(c->ends[1], buf_str(&text), NULL) < 0;
}

static void start(struct child *c)
{
    if (fd_pipe(0, c->ends) < 0)
        return;
    if (subprocess_fork(run_child, c, &c->pid) < 0)
        close(c->ends[0]);
    close(c->ends[1]);
}

/* False: the disk was not read. */
static bool collect(const struct faults *f, const struct child *c, int64_t deadline_ms)
{
    char text[RESULT_MAX_BYTES];
    struct json *list = NULL;
    if (!c->pid)
        return false;
    CLEANUP_FD const int fd = c->ends[0];
    const int64_t left_ms = deadline_ms - now_ms();
    const bool stuck = fd_wait_readable(fd, left_ms > 0 ? (int)left_ms : 0) < 0;
    if (stuck) {
        kill(c->pid, SIGKILL);
    } else {
        subprocess_reap(c->pid);
        const ssize_t n = fd_read(fd, text, sizeof text);
        if (n <= 0 || json_parse(f->arena, str_make(text, (size_t)n), NULL, &list, NULL) < 0)
            return false;
    }
    for (const struct json *o = json_first(list); o; o = o->next)
        json_append(f->arena, f->observations, json_clone(f->arena, o));
    faults_add(f,
               (struct observation){FINDING_IO_ERRORS,
                                    faults_text(f, "%s timeout", c->probe->source), NULL, stuck},
               "%s has not responded for minutes. Read the kernel's log, and copy its volumes",
               c->probe->label);
    return !stuck;
}

bool faults_run_probes(const struct faults *f, const struct faults_probe *probes, size_t count)
{
    struct child *children = arena_zalloc(f->arena, (count + 1) * sizeof *children);
    const int64_t deadline_ms = now_ms() + f->probe_ms;
    bool complete = children;
    for (size_t i = 0; children && i < count; i++) {
        children[i] = (struct child){.faults = f, .probe = &probes[i]};
        start(&children[i]);
    }
    for (size_t i = 0; children && i < count; i++)
        complete &= collect(f, &children[i], deadline_ms);
    return complete;
}

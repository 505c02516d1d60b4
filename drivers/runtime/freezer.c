/* See freezer.h. Source: the kernel's cgroup-v2.rst, cgroup.freeze and cgroup.events. */
#include "drivers/runtime/freezer.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "drivers/runtime/cgroup.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/log.h"

enum { POLL_MS = 1 };

static int64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static int open_cgroup(const struct sandbox *p, int *ret_fd)
{
    char path[ENGINE_PATH_BYTES];
    pod_cgroup_path(p, "", path);
    return path_open_plain(p->e->cgroup, path, O_RDONLY | O_DIRECTORY, true, ret_fd);
}

static void thaw(int cgroup_fd)
{
    if (cgroup_read(cgroup_fd, "cgroup.freeze", NULL) == 1 && cgroup_freeze(cgroup_fd, false) < 0)
        log_err("a pod cannot be thawed after a copy of its volumes");
}

static void thaw_all(const struct freezer *f)
{
    for (size_t i = 0; i < f->count; i++)
        thaw(f->cgroups[i]);
}

void freezer_thaw_pod(const struct sandbox *p)
{
    CLEANUP_FD int fd = -1;
    if (p->cgroup && p->cgroup[0] && open_cgroup(p, &fd) == 0)
        thaw(fd);
}

static _Noreturn void run_guard(const struct freezer *f, int socket)
{
    sigset_t all;
    int rc = 0;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    setsid();
    for (size_t i = 0; rc == 0 && i < f->count; i++)
        if ((rc = cgroup_freeze(f->cgroups[i], true)) == -E_NOT_FOUND)
            rc = 0;
    const int64_t left_ms = f->began_ms + f->max_ms - now_ms();
    if (send(socket, &rc, sizeof rc, MSG_NOSIGNAL) > 0 && rc == 0 && left_ms > 0)
        poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, (int)left_ms);
    thaw_all(f);
    _exit(0);
}

static int start_guard(struct freezer *f)
{
    CLEANUP_FD int pidfd = -1;
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -err_from_errno(errno);
    f->socket = ends[0];
    f->began_ms = now_ms();
    int rc = process_clone(0, -1, &f->guard, &pidfd);
    if (rc == 0 && f->guard == 0) {
        close(ends[0]);
        run_guard(f, ends[1]);
    }
    close(ends[1]);
    return rc == 0 && recv(f->socket, &rc, sizeof rc, 0) != sizeof rc ? -E_INTERNAL : rc;
}

/* A cgroup that has been removed has no process left. */
static bool all_frozen(const struct freezer *f)
{
    for (size_t i = 0; i < f->count; i++)
        if (cgroup_read(f->cgroups[i], "cgroup.events", "frozen") == 0)
            return false;
    return true;
}

int freezer_begin(struct freezer *f, struct engine *e, const char *const *uids, int64_t max_ms,
                  struct err *err)
{
    size_t count = 0;
    int rc = 0;
    while (uids[count])
        count++;
    *f = (struct freezer){
        .cgroups = mem_alloc((count + 1) * sizeof(int)), .socket = -1, .max_ms = max_ms};
    if (!f->cgroups)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < count; i++) {
        const struct sandbox *p = engine_pod(e, uids[i]);
        rc = p && p->cgroup && p->cgroup[0] ? open_cgroup(p, &f->cgroups[f->count]) : -E_NOT_FOUND;
        if (rc < 0 && rc != -E_NOT_FOUND)
            return err_set_errno(err, "cannot open the cgroup of pod %s", uids[i]);
        f->count += rc == 0;
    }
    if (f->count && (rc = start_guard(f)) < 0)
        return err_set(err, -rc, "cannot freeze the pods: %s", err_text(rc));
    while (!all_frozen(f)) {
        if ((rc = freezer_check_time(f, err)) < 0)
            return err_wrap(err, rc, "a pod has a process that does not stop");
        poll(NULL, 0, POLL_MS);
    }
    return 0;
}

int freezer_check_time(const struct freezer *f, struct err *err)
{
    return f->count && now_ms() - f->began_ms >= f->max_ms
               ? err_set(err, E_TIMEOUT, "the max pause of %lld s is over",
                         (long long)f->max_ms / 1000)
               : 0;
}

int freezer_check_frozen(const struct freezer *f, struct err *err)
{
    if (all_frozen(f))
        return 0;
    const int rc = freezer_check_time(f, err);
    return rc < 0 ? rc : err_set(err, E_UNAVAILABLE, "another program has thawed a pod");
}

int64_t freezer_end(struct freezer *f)
{
    path_close(&f->socket);
    if (f->guard > 0) {
        kill(f->guard, SIGCONT);
        subprocess_reap(f->guard);
    }
    thaw_all(f);
    for (size_t i = 0; i < f->count; i++)
        close(f->cgroups[i]);
    mem_free(f->cgroups);
    const int64_t pause_ms = f->began_ms ? now_ms() - f->began_ms + 1 : 0;
    *f = (struct freezer){.socket = -1};
    return pause_ms;
}

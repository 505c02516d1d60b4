/* See subprocess.h. */
#include "kernel-glue/abi/subprocess.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"

enum { STREAMS = 3, EXIT_CANNOT_RUN = 127 };

static const char *name_of(const struct subprocess *s)
{
    return s->path ? s->path : s->argv[0];
}

static pid_t reap(pid_t pid, int *ret_status)
{
    pid_t reaped;
    do
        reaped = waitpid(pid, ret_status, 0);
    while (reaped < 0 && errno == EINTR);
    return reaped;
}

static ssize_t read_some(int fd, void *p, size_t size)
{
    ssize_t n;
    do
        n = read(fd, p, size);
    while (n < 0 && errno == EINTR);
    return n;
}

void subprocess_reap(pid_t pid)
{
    reap(pid, NULL);
}

void subprocess_kill(pid_t pid)
{
    if (kill(pid, SIGKILL) == 0)
        reap(pid, NULL);
}

void subprocess_wait_all(void)
{
    while (reap(-1, NULL) > 0)
        continue;
}

static int await_exit(pid_t pid, const char *name, int timeout_s, struct err *err)
{
    CLEANUP_FD int pidfd = -1;
    if (process_pidfd(pid, &pidfd) < 0)
        return err_set_errno(err, "cannot wait for %s", name);
    struct pollfd exited = {.fd = pidfd, .events = POLLIN};
    struct timespec left = {.tv_sec = timeout_s};
    long n;
    do /* unlike libc's wrapper, the system call updates the time left */
        n = syscall(SYS_ppoll, &exited, 1, &left, NULL, 0);
    while (n < 0 && errno == EINTR);
    if (n < 0)
        return err_set_errno(err, "cannot wait for %s", name);
    return n ? 0 : err_set(err, E_TIMEOUT, "%s timed out after %d s", name, timeout_s);
}

int subprocess_wait(pid_t pid, const char *name, int timeout_s, struct err *err)
{
    int status, rc = timeout_s ? await_exit(pid, name, timeout_s, err) : 0;
    if (rc < 0) {
        subprocess_kill(pid);
        return rc;
    }
    if (reap(pid, &status) < 0)
        return err_set_errno(err, "cannot wait for %s", name);
    if (WIFSIGNALED(status))
        return err_set(err, E_IO, "%s was killed by signal %d", name, WTERMSIG(status));
    if (WEXITSTATUS(status))
        err_set(err, E_IO, "%s exited with status %d", name, WEXITSTATUS(status));
    return WEXITSTATUS(status);
}

int subprocess_fork(int (*fn)(const void *ctx), const void *ctx, pid_t *ret_pid)
{
    const pid_t pid = fork();
    if (pid < 0)
        return -err_from_errno(errno);
    if (pid == 0)
        _exit(fn(ctx));
    *ret_pid = pid;
    return 0;
}

/* A source may itself be 0, 1 or 2, so all are copied before any is replaced. */
static bool redirect(const int streams[STREAMS])
{
    int copies[STREAMS];
    for (int i = 0; i < STREAMS; i++) {
        const bool null = streams[i] == SUBPROCESS_NULL;
        const int fd = null ? open("/dev/null", O_RDWR | O_CLOEXEC) : streams[i];
        if (null && fd < 0)
            return false;
        copies[i] = fcntl(fd, F_DUPFD_CLOEXEC, STREAMS);
        if (copies[i] < 0 && !(fd == i && errno == EBADF)) /* the caller's own may be closed */
            return false;
    }
    for (int i = 0; i < STREAMS; i++)
        if (copies[i] >= 0 && dup2(copies[i], i) < 0)
            return false;
    return true;
}

void subprocess_exec(const struct subprocess *s)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    signal(SIGPIPE, SIG_DFL);
    if (!redirect(s->streams) || (!s->inherit_fds && process_close_from(STREAMS, true) < 0) ||
        (s->prepare && !s->prepare(s->ctx)))
        return;
    char *const *argv = (char *const *)s->argv, *const *env =
                                                    s->env ? (char *const *)s->env : environ;
    if (s->path)
        execve(s->path, argv, env);
    else
        execvpe(argv[0], argv, env);
}

/* Both ends are above the standard streams, also if the caller has closed those. */
static bool open_pipe(int ends[2])
{
    if (pipe2(ends, O_CLOEXEC) < 0)
        return false;
    for (int i = 0; i < 2; i++)
        if (ends[i] < STREAMS) {
            CLEANUP_FD const int low = ends[i];
            ends[i] = fcntl(low, F_DUPFD_CLOEXEC, STREAMS);
        }
    if (ends[0] >= 0 && ends[1] >= 0)
        return true;
    path_close(&ends[0]);
    path_close(&ends[1]);
    return false;
}

int subprocess_start(const struct subprocess *s, pid_t *ret_pid, struct err *err)
{
    int ends[2], failure;
    if (!open_pipe(ends))
        return err_set_errno(err, "cannot run %s", name_of(s));
    const pid_t pid = fork();
    if (pid == 0) {
        subprocess_exec(s);
        failure = errno;
        (void)!write(ends[1], &failure, sizeof failure);
        _exit(EXIT_CANNOT_RUN);
    }
    failure = pid < 0 ? errno : 0;
    close(ends[1]);
    if (pid > 0 && read_some(ends[0], &failure, sizeof failure) > 0 && failure)
        reap(pid, NULL);
    close(ends[0]);
    errno = failure;
    if (failure)
        return err_set_errno(err, "cannot run %s", name_of(s));
    *ret_pid = pid;
    return 0;
}

int subprocess_run(const struct subprocess *s, struct buf *output, struct err *err)
{
    struct subprocess piped = *s;
    char piece[4096];
    int ends[2];
    pid_t pid = 0;
    if (!open_pipe(ends))
        return err_set_errno(err, "cannot run %s", name_of(s));
    for (int i = 0; i < STREAMS; i++)
        if (s->streams[i] == SUBPROCESS_CAPTURE)
            piped.streams[i] = ends[1];
    const int rc = subprocess_start(&piped, &pid, err);
    close(ends[1]);
    bool stopped = false;
    for (ssize_t n; rc == 0 && !stopped && (n = read_some(ends[0], piece, sizeof piece)) > 0;) {
        buf_append(output, piece, (size_t)n);
        stopped = output->failed && s->stop_when_full;
    }
    close(ends[0]);
    if (!stopped)
        return rc < 0 ? rc : subprocess_wait(pid, name_of(s), 0, err);
    subprocess_kill(pid);
    return err_set(err, E_TOO_LARGE, "%s printed more than %zu bytes", name_of(s),
                   output->max_bytes);
}

static pid_t fork_into(unsigned namespaces)
{
    CLEANUP_FD int pidfd = -1;
    pid_t pid;
    if (!namespaces)
        return fork();
    return process_clone(namespaces, -1, &pid, &pidfd) < 0 ? -1 : pid;
}

int subprocess_call(const struct subprocess_function *f, void *result, size_t result_bytes,
                    struct err *err)
{
    void *shared =
        mmap(NULL, result_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        memset(result, 0, result_bytes);
        return err_set_errno(err, "cannot start %s", f->name);
    }
    const pid_t pid = fork_into(f->namespaces);
    if (pid == 0)
        _exit(f->fn(f->ctx, shared));
    const int status = pid < 0 ? err_set_errno(err, "cannot start %s", f->name)
                               : subprocess_wait(pid, f->name, 0, err);
    memcpy(result, shared, result_bytes);
    munmap(shared, result_bytes);
    return status;
}

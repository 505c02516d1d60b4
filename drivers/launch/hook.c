/* See hook.h. Input and output are files in memory: a hook that reads or writes nothing, or much,
 * blocks nobody. */
#include "drivers/launch/hook.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kernel-glue/abi/process.h"

const char *hook_state(struct arena *a, const char *object, const char *status, int pid)
{
    return arena_printf(a, "{\"status\":\"%s\",\"pid\":%d,%s", status, pid, object + 1);
}

static void __attribute__((noreturn)) become(const struct container_hook *h, int in, int out)
{
    const char *const plain[] = {h->path, NULL};
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    if (lseek(in, 0, SEEK_SET) == 0 && dup2(in, 0) == 0 && dup2(out, 1) == 1 && dup2(out, 2) == 2 &&
        process_close_from(3, true) == 0)
        execve(h->path, (char *const *)(h->args[0] ? h->args : plain),
               h->env[0] ? (char *const *)h->env : environ);
    dprintf(out, "%s", strerror(errno));
    _exit(127);
}

static bool ends_in_time(pid_t pid, int timeout_s)
{
    struct pollfd end = {.events = POLLIN};
    if (!timeout_s)
        return true;
    if (process_pidfd(pid, &end.fd) < 0)
        return false;
    bool ended = poll(&end, 1, timeout_s * 1000) > 0;
    close(end.fd);
    return ended;
}

static int await(const struct container_hook *h, pid_t pid, int out, struct err *err)
{
    char text[320];
    int status = 0;
    bool late = !ends_in_time(pid, h->timeout_s);
    if (late)
        kill(pid, SIGKILL);
    if (waitpid(pid, &status, 0) < 0)
        return err_set_errno(err, "wait");
    if (late)
        return err_set(err, E_TIMEOUT, "timed out after %d s", h->timeout_s);
    if (status == 0)
        return 0;
    ssize_t n = pread(out, text, sizeof text, 0);
    struct str said = str_trim(str_make(text, n > 0 ? (size_t)n : 0));
    return err_set(err, E_IO, "%s %d%s" STR_FMT, WIFEXITED(status) ? "exit status" : "signal",
                   WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status), said.n ? ": " : "",
                   STR_ARG(said));
}

int hook_run(const struct container_hook *h, const char *directory, struct str input,
             struct err *err)
{
    int in = -1, out = memfd_create("output", MFD_CLOEXEC), rc;
    pid_t pid = -1;
    if (out >= 0 && process_sealed_memory("state", input.p, input.n, false, &in) == 0)
        pid = fork();
    if (pid == 0 && chdir(directory) < 0 &&
        chdir("/") < 0) /* a bundle may be gone before poststop */
        _exit(127);
    if (pid == 0)
        become(h, in, out);
    rc = pid < 0 ? err_set_errno(err, "start") : await(h, pid, out, err);
    close(in);
    close(out);
    return rc < 0 ? err_wrap(err, rc, "error running %s (%s)", h->name, h->path) : 0;
}

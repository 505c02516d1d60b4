/* Foreground mode: forwards signals and the terminal to the container's process, and returns its
 * exit code. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/process.h"

enum { CHUNK_BYTES = 4096, LAST_CHUNKS = 256, NOT_YET = -1 };

struct relay {
    int terminal, in; /* -1 after their ends */
    char typed[CHUNK_BYTES];
    struct str pending; /* of it */
};

int standalone_expect(const struct standalone_process *p, struct err *err)
{
    sigset_t all;
    if (!p->foreground)
        return 0;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    return p->subreaper && process_become_reaper() < 0 ? err_set_errno(err, "subreaper") : 0;
}

static void copy_size(int terminal)
{
    struct winsize size;
    if (ioctl(0, TIOCGWINSZ, &size) == 0 || ioctl(1, TIOCGWINSZ, &size) == 0)
        ioctl(terminal, TIOCSWINSZ, &size);
}

/* False: there is nothing now. */
static bool show(struct relay *r)
{
    char text[CHUNK_BYTES];
    struct pollfd room = {1, POLLOUT, 0};
    ssize_t n = read(r->terminal, text, sizeof text);
    if (n == 0 || (n < 0 && errno != EAGAIN))
        r->terminal = r->in = -1;
    for (ssize_t at = 0; at < n;) {
        ssize_t done = write(1, text + at, (size_t)(n - at));
        if (done < 0 && (errno != EAGAIN || poll(&room, 1, -1) < 0))
            break;
        at += done > 0 ? done : 0;
    }
    return n > 0;
}

static void type(struct relay *r)
{
    ssize_t n;
    if (!r->pending.n) {
        n = read(r->in, r->typed, sizeof r->typed);
        r->pending = str_make(r->typed, n > 0 ? (size_t)n : 0);
        if (n == 0 || (n < 0 && errno != EAGAIN))
            r->in = -1;
    }
    if ((n = write(r->terminal, r->pending.p, r->pending.n)) > 0)
        r->pending = str_make(r->pending.p + n, r->pending.n - (size_t)n);
}

static int reap(pid_t process, int options)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, options)) > 0;)
        if (pid == process)
            return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    return NOT_YET;
}

static int take_signal(int signals, const struct standalone_process *p)
{
    struct signalfd_siginfo info;
    if (read(signals, &info, sizeof info) != sizeof info || info.ssi_signo == SIGCHLD)
        return reap(p->pid, WNOHANG);
    if (info.ssi_signo == SIGWINCH && p->terminal >= 0)
        copy_size(p->terminal);
    else
        kill(p->pid, (int)info.ssi_signo);
    return NOT_YET;
}

int standalone_foreground(struct standalone *c, struct standalone_process *p)
{
    struct relay r = {.terminal = p->terminal, .in = p->terminal >= 0 ? 0 : -1};
    struct termios before, raw;
    sigset_t all;
    sigfillset(&all);
    int signals = signalfd(-1, &all, SFD_CLOEXEC), code = NOT_YET;
    if (signals < 0)
        return reap(p->pid, 0);
    bool interactive = p->terminal >= 0 && tcgetattr(0, &before) == 0;
    if (interactive) {
        raw = before;
        cfmakeraw(&raw);
        tcsetattr(0, TCSANOW, &raw);
    }
    fcntl(p->terminal, F_SETFL, O_NONBLOCK);
    while (code == NOT_YET) {
        struct pollfd fds[] = {{signals, POLLIN, 0},
                               {r.pending.n ? -1 : r.in, POLLIN, 0},
                               {r.terminal, POLLIN | (r.pending.n ? POLLOUT : 0), 0},
                               {c->notify, POLLIN, 0}};
        poll(fds, 4, -1);
        if (fds[3].revents)
            standalone_notify_pass(c, getpid());
        if (fds[1].revents || fds[2].revents & POLLOUT)
            type(&r);
        if (fds[2].revents & ~POLLOUT)
            show(&r);
        if (fds[0].revents)
            code = take_signal(signals, p);
    }
    for (int i = 0; i < LAST_CHUNKS; i++) /* bounded: its orphans may write on */
        if (!show(&r))
            break;
    if (interactive)
        tcsetattr(0, TCSADRAIN, &before);
    return code;
}

/* Signals are ignored, read from a signalfd, or fatal. Keelson has handlers only for crashes, and a
 * crash fails the run. */
#include <sys/signalfd.h>

#include "kernel.h"

struct signal_file {
    struct file file;
    uint64_t mask;
};

static bool is_blocked(const struct process *p, int signal)
{
    const struct thread *t;
    for (int slot = 0; (t = thread_next(p, &slot));)
        if (!(t->blocked & SIGNAL_BIT(signal)))
            return false;
    return signal != SIGKILL;
}

void signal_send(struct process *p, int signal)
{
    if (!p->space || !signal)
        return;
    threads_wake(p);
    if (signal == SIGSTOP || signal == SIGCONT)
        p->stopped = signal == SIGSTOP;
    else if (is_blocked(p, signal))
        p->pending |= SIGNAL_BIT(signal);
    else if (signal != SIGCHLD && !(p->ignored & SIGNAL_BIT(signal)))
        process_end(p, signal);
}

static long sys_kill(const union argument *a)
{
    struct process *p = process_by_id(abs(a[0].i));
    if (!p || p->machine != caller()->machine)
        return -ESRCH;
    signal_send(p, a[1].i);
    return 0;
}

/* Only abort() and raise() call it. */
static long sys_tkill(const union argument *a)
{
    space_crash(strsignal(a[1].i), NULL, __builtin_frame_address(0));
}

static long sys_sigaction(const union argument *a)
{
    struct action {
        void (*handler)(int);
        uint64_t flags, restorer, mask;
    } *action = a[1].p, *before = a[2].p;
    uint64_t *ignored = &caller()->ignored;
    const uint64_t bit = SIGNAL_BIT(a[0].i);
    if (before)
        *before = (struct action){.handler = *ignored & bit ? SIG_IGN : SIG_DFL};
    if (action)
        *ignored = action->handler == SIG_IGN ? *ignored | bit : *ignored & ~bit;
    return 0;
}

static long sys_sigprocmask(const union argument *a)
{
    const uint64_t *set = a[1].p, before = kernel.current->blocked;
    if (set)
        kernel.current->blocked = a[0].i == SIG_BLOCK     ? before | *set
                                  : a[0].i == SIG_UNBLOCK ? before & ~*set
                                                          : *set;
    if (a[2].p)
        *(uint64_t *)a[2].p = before;
    return 0;
}

static int first_pending(const struct file *f)
{
    return __builtin_ffsll((long long)(caller()->pending & ((const struct signal_file *)f)->mask));
}

static unsigned signal_events(struct file *f)
{
    return first_pending(f) ? POLLIN : 0;
}

static long signal_read(struct file *f, struct transfer *t)
{
    const struct signalfd_siginfo info = {.ssi_signo = (uint32_t)first_pending(f)};
    if (!info.ssi_signo)
        return -EAGAIN;
    caller()->pending &= ~SIGNAL_BIT(info.ssi_signo);
    memcpy(t->p, &info, sizeof info);
    return sizeof info;
}

static long sys_signalfd(const union argument *a)
{
    static const struct file_ops ops = {.read = signal_read, .events = signal_events};
    struct signal_file *f = file_new(&ops, sizeof *f, a[3].i);
    f->mask = *(const uint64_t *)a[1].p;
    return descriptor_add(caller(), &f->file, a[3].i);
}

const struct system_call signal_calls[] = {
    {SYS_kill, sys_kill},
    {SYS_tkill, sys_tkill},
    {SYS_rt_sigaction, sys_sigaction},
    {SYS_rt_sigprocmask, sys_sigprocmask},
    {SYS_signalfd4, sys_signalfd},
    {0},
};

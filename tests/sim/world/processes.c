/* Processes. A forked child runs in its parent's memory, without waiting, until it executes or
 * exits. */
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "kernel.h"

struct process *process_new(struct machine *m)
{
    struct process *p = kernel_alloc(sizeof *p);
    p->machine = m;
    p->pid = ++kernel.last_id;
    p->umask = 022;
    list_push_back(&kernel.processes, &p->link);
    return p;
}

struct process *process_by_id(int pid)
{
    struct process *p;
    LIST_EACH (p, &kernel.processes, link)
        if (p->pid == pid)
            return p;
    return NULL;
}

void process_load(struct thread *t, const char *const *argv)
{
    struct process *p = t->process;
    snprintf(p->name, sizeof p->name, "%s", argv[0]);
    t->tls = NULL;
    p->space = space_new(argv, t);
}

/* ---- exit ---- */

static void reap(struct process *p)
{
    list_remove(&p->link);
    free(p);
}

static struct process *first_child(const struct process *parent)
{
    struct process *p;
    LIST_EACH (p, &kernel.processes, link)
        if (p->parent == parent)
            return p;
    return NULL;
}

static void orphan_children(const struct process *parent)
{
    for (struct process *p; (p = first_child(parent));) {
        p->parent = NULL;
        if (!p->space)
            reap(p);
        else if (p->parent_death_signal)
            signal_send(p, p->parent_death_signal);
    }
}

static void free_threads(const struct process *p, const struct thread *except)
{
    struct thread *t;
    for (int slot = 0; (t = thread_next(p, &slot));)
        if (t != except)
            thread_free(t);
}

static void end_own_process(struct thread *t)
{
    process_end(t->process, t->process->wait_status);
}

void process_end(struct process *p, int wait_status)
{
    const int status = WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + wait_status;
    p->wait_status = wait_status;
    if (kernel.current && p == caller())
        thread_leave(end_own_process);
    free_threads(p, NULL);
    for (int fd = 0; fd < FDS_MAX; fd++)
        descriptor_close(p, fd);
    if (!p->forked)
        space_free(p->space);
    p->space = NULL;
    if (p->command)
        command_ended(p->command, status);
    if (p->machine->on && kernel.options.exited)
        kernel.options.exited(p->machine->number, p->name, status);
    orphan_children(p);
    if (p->parent)
        signal_send(p->parent, SIGCHLD);
    else
        reap(p);
}

static long sys_exit_group(const union argument *a)
{
    process_end(caller(), (a[0].i & 0xff) << 8);
    return 0;
}

static long sys_wait4(const union argument *a)
{
    for (struct process *p;; thread_wait(NEVER)) {
        bool found = false;
        LIST_EACH (p, &kernel.processes, link) {
            const int pid = p->pid;
            if (p->parent != caller() || (a[0].i > 0 && a[0].i != pid))
                continue;
            found = true;
            if (p->space)
                continue;
            if (a[1].p)
                *(int *)a[1].p = p->wait_status;
            reap(p);
            return pid;
        }
        if (!found || a[2].i & WNOHANG)
            return found ? 0 : -ECHILD;
    }
}

/* ---- fork and exec ---- */

static void run_child(struct thread *parent)
{
    struct thread *child = parent->ctx;
    child->sp = parent->sp;
    space_lend(parent->process->space, child);
    thread_wake(parent, sim.now_ns);
}

static long sys_fork(const union argument *a)
{
    struct thread *self = kernel.current;
    struct process *parent = caller(), *p = process_new(parent->machine);
    struct thread *child = thread_new(p);
    const int pid = p->pid;
    (void)a;
    if (parent->forked || self->id != parent->pid)
        unsupported("a fork by the child or thread", self->id);
    p->parent = parent;
    p->forked = true;
    p->space = parent->space;
    p->uid = parent->uid;
    p->umask = parent->umask;
    p->ignored = parent->ignored;
    memcpy(p->name, parent->name, sizeof p->name);
    memcpy(p->close_on_exec, parent->close_on_exec, sizeof p->close_on_exec);
    for (int fd = 0; fd < FDS_MAX; fd++)
        if ((p->fds[fd] = parent->fds[fd]))
            p->fds[fd]->references++;
    child->tls = self->tls;
    child->blocked = self->blocked;
    self->ctx = child;
    thread_leave(run_child);
    return kernel.current == self ? pid : 0;
}

static void execute(struct thread *t)
{
    struct process *p = t->process;
    struct space *before = p->space;
    free_threads(p, t);
    for (int fd = 0; fd < FDS_MAX; fd++)
        if (p->close_on_exec[fd])
            descriptor_close(p, fd);
    process_load(t, t->ctx);
    if (!p->forked)
        space_free(before);
    p->forked = false;
}

/* A machine has no other program. */
static long sys_execve(const union argument *a)
{
    kernel.current->ctx = a[1].p;
    if (cstr_eq(a[0].text, "/proc/self/exe"))
        thread_leave(execute);
    return -ENOENT;
}

/* ---- attributes ---- */

static long get_attribute(const union argument *a)
{
    enum { NICE_ZERO = 20 };
    const struct process *p = caller();
    (void)a;
    switch (kernel.current->call) {
    case SYS_getpid:
        return p->pid;
    case SYS_gettid:
        return kernel.current->id;
    case SYS_getppid:
        return p->parent ? p->parent->pid : 1;
    case SYS_getpriority:
        return NICE_ZERO;
    default: /* each user has the group of the same number */
        return p->uid;
    }
}

static long sys_setresuid(const union argument *a)
{
    caller()->uid = (uid_t)a[1].i;
    return 0;
}

/* User 0 has all capabilities, and the others have none. Each of the three sets has two words. */
static long sys_capget(const union argument *a)
{
    memset(a[1].p, caller()->uid ? 0 : 0xff, sizeof(uint32_t[2][3]));
    return 0;
}

static long sys_umask(const union argument *a)
{
    const mode_t before = caller()->umask;
    caller()->umask = (mode_t)a[0].i;
    return before;
}

static long sys_prctl(const union argument *a)
{
    if (a[0].i == PR_SET_PDEATHSIG)
        caller()->parent_death_signal = a[1].i;
    if (a[0].i == PR_GET_PDEATHSIG)
        *(int *)a[1].p = caller()->parent_death_signal;
    return 0;
}

static long sys_prlimit(const union argument *a)
{
    const rlim_t limit = a[1].i == RLIMIT_NOFILE ? 65536 : RLIM_INFINITY;
    if (a[3].p)
        *(struct rlimit *)a[3].p = (struct rlimit){limit, limit};
    return 0;
}

const struct system_call process_calls[] = {
    {SYS_fork, sys_fork},
    {SYS_execve, sys_execve},
    {SYS_exit_group, sys_exit_group},
    {SYS_wait4, sys_wait4},
    {SYS_getpid, get_attribute},
    {SYS_gettid, get_attribute},
    {SYS_getppid, get_attribute},
    {SYS_getpriority, get_attribute},
    {SYS_getuid, get_attribute},
    {SYS_geteuid, get_attribute},
    {SYS_getgid, get_attribute},
    {SYS_getegid, get_attribute},
    {SYS_setresuid, sys_setresuid},
    {SYS_capget, sys_capget},
    {SYS_umask, sys_umask},
    {SYS_prctl, sys_prctl},
    {SYS_prlimit64, sys_prlimit},
    {0},
};

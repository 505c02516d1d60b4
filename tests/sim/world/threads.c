/* The system calls of musl's threads. A thread is never preempted. */
#include <linux/futex.h>
#include <sched.h>

#include "kernel.h"

static long sys_clone(const union argument *a)
{
    if (!(a[0].n & CLONE_THREAD))
        unsupported("the flags", a[0].n);
    struct thread *t = thread_new(caller());
    t->id = *(int *)a[2].p = ++kernel.last_id;
    t->clear_id = a[3].p;
    t->tls = a[4].p;
    t->blocked = kernel.current->blocked;
    cpu_clone(t, a[1].p);
    return t->id;
}

static long wake_futex(const int *futex, long max)
{
    struct thread *t;
    long woken = 0;
    for (int slot = 0; woken < max && (t = thread_next(caller(), &slot));)
        if (t->futex == futex) {
            t->futex = NULL;
            thread_wake(t, sim.now_ns + kernel_jitter(MS / 10));
            woken++;
        }
    return woken;
}

static long wait_futex(int *futex, int expected, int64_t until_ns)
{
    struct thread *t = kernel.current;
    if (*futex != expected)
        return -EAGAIN;
    for (t->futex = futex; t->futex && sim.now_ns < until_ns;)
        thread_wait(until_ns);
    const bool woken = !t->futex;
    t->futex = NULL;
    return woken ? 0 : -ETIMEDOUT;
}

static long sys_futex(const union argument *a)
{
    switch (a[1].i & ~FUTEX_PRIVATE_FLAG) {
    case FUTEX_WAIT:
        return wait_futex(a[0].p, a[2].i, deadline_after(a[3].p));
    case FUTEX_WAKE:
        return wake_futex(a[0].p, a[2].i);
    case FUTEX_REQUEUE: /* waiters must expect to wake early */
        return wake_futex(a[0].p, THREADS_MAX);
    default:
        unsupported("the operation", a[1].i);
    }
}

static long sys_exit(const union argument *a)
{
    (void)a;
    *kernel.current->clear_id = 0;
    wake_futex(kernel.current->clear_id, 1);
    thread_leave(thread_free);
    return 0;
}

static long sys_set_tid_address(const union argument *a)
{
    kernel.current->clear_id = a[0].p;
    return kernel.current->id;
}

static long sys_arch_prctl(const union argument *a)
{
    kernel.current->tls = a[1].p;
    return 0;
}

static long sys_nanosleep(const union argument *a)
{
    task_sleep(deadline_after(a[0].p) - sim.now_ns);
    return 0;
}

static long sys_sched_yield(const union argument *a)
{
    (void)a;
    task_sleep(0);
    return 0;
}

const struct system_call thread_calls[] = {
    {SYS_clone, sys_clone},
    {SYS_futex, sys_futex},
    {SYS_exit, sys_exit},
    {SYS_set_tid_address, sys_set_tid_address},
    {SYS_arch_prctl, sys_arch_prctl},
    {SYS_nanosleep, sys_nanosleep},
    {SYS_sched_yield, sys_sched_yield},
    {0},
};

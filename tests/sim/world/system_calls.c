/* Dispatches system calls. One without a model fails the run. */
#include <sys/mman.h>

#include "guest.h"
#include "kernel-glue/abi/syscall_table.h"
#include "kernel.h"

/* Each call takes some time, so that a process cannot stop the clock by polling it. */
enum { CALLS = SYS_WORLD_CALL + 1, CALL_NS = 500 };

static long (*handlers[CALLS])(const union argument *a);

/* Confinement, priorities and CPU time are not simulated. */
static const int without_effect[] = {
    SYS_brk,           SYS_capset,    SYS_seccomp,         SYS_setgroups,     SYS_setresgid,
    SYS_setsid,        SYS_setpgid,   SYS_personality,     SYS_setpriority,   SYS_ioprio_set,
    SYS_sched_setattr, SYS_setitimer, SYS_timer_create,    SYS_timer_settime, SYS_sigaltstack,
    SYS_mprotect,      SYS_mlock,     SYS_set_robust_list, SYS_fadvise64,     SYS_sync_file_range,
    SYS_membarrier,
};

/* Their callers do without them. */
static const int absent[] = {SYS_landlock_create_ruleset, SYS_mremap};

static long succeed(const union argument *a)
{
    (void)a;
    return 0;
}

static long refuse(const union argument *a)
{
    (void)a;
    return -ENOSYS;
}

static long call_scenario(const union argument *a)
{
    if (a[0].i == WORLD_PUBLISH) {
        caller()->published = a[1].p;
        return 0;
    }
    if (!kernel.options.call)
        unsupported("world_call", a[0].i);
    return kernel.options.call(caller()->machine->number, a[0].i, a[1].p);
}

void system_calls_init(void)
{
    static const struct system_call *const tables[] = {
        descriptor_calls, poll_calls,   channel_calls, socket_calls, file_calls,   path_calls,
        process_calls,    thread_calls, signal_calls,  memory_calls, machine_calls};
    for (size_t i = 0; i < sizeof tables / sizeof *tables; i++)
        for (const struct system_call *c = tables[i]; c->run; c++)
            handlers[c->number] = c->run;
    for (size_t i = 0; i < sizeof without_effect / sizeof *without_effect; i++)
        handlers[without_effect[i]] = succeed;
    for (size_t i = 0; i < sizeof absent / sizeof *absent; i++)
        handlers[absent[i]] = refuse;
    handlers[SYS_WORLD_CALL] = call_scenario;
}

void unsupported(const char *what, long value)
{
    space_crash(sim_text("%s: tests/sim/world has no model of %s %ld",
                         syscall_name((int)kernel.current->call), what, value),
                NULL, __builtin_frame_address(0));
}

static void check_progress(long number, long result)
{
    enum { MAX_IDLE_EVENTS = 100 * 1000 };
    struct thread *t = kernel.current;
    if (number != SYS_clock_gettime)
        t->idle_events = number == SYS_epoll_pwait && result > 0 ? t->idle_events + 1 : 0;
    if (t->idle_events > MAX_IDLE_EVENTS)
        sim_fail("%s on %s spins on an event that it does not handle", caller()->name,
                 caller()->machine->host_name);
}

long system_call(long number, const union argument *a)
{
    kernel.current->call = number;
    if (number < 0 || number >= CALLS || !handlers[number])
        unsupported("system call", number);
    sim.now_ns += CALL_NS;
    const long result = handlers[number](a);
    check_progress(number, result);
    /* The scenario and a mapped file have addresses of the simulator, which differ between runs. */
    const bool varies =
        number == SYS_WORLD_CALL || (number == SYS_mmap && !(a[3].i & MAP_ANONYMOUS));
    const long record[] = {sim.now_ns, number, varies ? 0 : result};
    sim_digest(record, sizeof record);
    if (sim.trace > 1 && number != SYS_clock_gettime)
        sim_trace("%s %s[%d] %s(%#lx, %#lx, %#lx) = %ld, digest %016lx",
                  caller()->machine->host_name, caller()->name, kernel.current->id,
                  syscall_name((int)number), a[0].n, a[1].n, a[2].n, record[2], sim.digest);
    return result;
}

/*
 * Processes and the clock. PID 1 runs on the main stack, and the others run while it waits for
 * events, each on a stack of its own. One that hangs or exits is not resumed, so it cleans nothing
 * up.
 */
#include <sys/param.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/port/crypto.h"
#include "machine/init/init.h"
#include "machine/init/init_int.h"
#include "machine/init/setup/setup.h"
#include "tests/sim/boot/process.h"
#include "tests/sim/world/coroutine.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

enum { START_MAX_MS = 80, SLOW_MS = 90000, TURNS_MAX = 200000, STACK_BYTES = 2 * MIB };

struct process *current;

static struct {
    struct process init; /* the head of the list */
    void *init_memory;
    pid_t last_pid;
    unsigned signals, turns;
} table;

void processes_run_init(void)
{
    if (table.init_memory)
        memset(table.init_memory, 0, sizeof(struct init));
    memset(&table, 0, sizeof table);
    table.init = (struct process){.pid = ++table.last_pid, .role = ROLE_INIT, .name = "init"};
    current = &table.init;
    init_main();
}

/* Finds PID 1's static state, which the next boot must zero. */
typeof(supervisor_init) __real_supervisor_init, __wrap_supervisor_init;
int __wrap_supervisor_init(struct supervisor *s, const struct supervisor_options *o,
                           struct err *err)
{
    table.init_memory = o->ctx;
    return __real_supervisor_init(s, o, err);
}

void processes_observe_init(void)
{
    const struct init *i = table.init_memory;
    if (i && i->boot.states[REGION_POWER] > BOOT_POWER_ON)
        machine.shutdown_ms = machine.shutdown_ms ?: now_ms();
    const bool on_trial = i && i->sup.configuration.trial.phase != CONFIGURATION_CONFIRMED;
    machine.configuration_trial_ms = on_trial ? machine.configuration_trial_ms ?: now_ms() : 0;
}

void processes_signal_init(int number)
{
    table.signals |= 1U << number;
}

int processes_take_signal(void)
{
    const int number = table.signals ? __builtin_ctz(table.signals) : 0;
    table.signals &= ~(1U << number);
    return number;
}

int signalfd(int fd, const sigset_t *set, int flags)
{
    return fd_new((struct open_file){.kind = FILE_SIGNALS});
}

static void process_main(void)
{
    if (current->role == ROLE_DNS && has_defect(DEFECT_PROCESS))
        process_exit(1 << 8);
    if (fault_point(POINT_PROCESS, "start", ""))
        process_exit(SIGKILL);
    if (current->role == ROLE_SETUP)
        process_exit(setup_main(current->argc, current->argv) << 8);
    const int status = role_run();
    process_exit(fault_point(POINT_CALL, "stop", "") ? SIGKILL : status << 8);
}

int spawn_self(const struct spawn *s, pid_t *ret_pid, struct err *err)
{
    struct process *p = mem_zalloc(sizeof *p);
    for (; s->argv[p->argc]; p->argc++)
        p->argv[p->argc] = mem_strdup(s->argv[p->argc]);
    p->stack = mem_alloc(STACK_BYTES);
    p->sp = coroutine_frame(p->stack + STACK_BYTES, process_main);
    p->name = p->argv[0] + strlen("keelson: ");
    p->role = role_find(p->name);
    if (p->role == ROLE_SETUP)
        p->name = p->argv[cstr_eq(p->argv[1], "operation") ? 2 : 1];
    p->fds[SPAWN_CONTROL_FD] = fd_get(s->control_fd);
    p->fds[SPAWN_CONTROL_FD]->references++;
    p->wake_ms = now_ms() + 1 + (int64_t)sim_below(START_MAX_MS);
    if (scenario->slow_step && cstr_eq(p->name, scenario->slow_step))
        p->wake_ms += SLOW_MS;
    p->next = table.init.next;
    table.init.next = p;
    *ret_pid = p->pid = ++table.last_pid;
    return 0;
}

static void terminate(struct process *p, int status)
{
    p->state = EXITED;
    p->status = status;
    for (int fd = 0; fd < FDS_MAX; fd++)
        if (p->fds[fd])
            p->fds[fd]->references--;
    if (p->role == ROLE_NODE) {
        api_disconnect();
        machine.ready_ms = 0;
    }
    machine.serving &= p->role != ROLE_CONTROL;
    processes_signal_init(SIGCHLD);
}

static void yield(void)
{
    coroutine_switch(&current->sp, table.init.sp);
}

void process_exit(int status)
{
    terminate(current, status);
    yield();
    fail("a process runs after its exit");
}

/* These steps have no time limit by design. */
static bool is_unlimited(const struct process *p)
{
    return cstr_eq(p->name, "state") || cstr_eq(p->name, "check") || cstr_eq(p->name, "reset") ||
           cstr_eq(p->name, "install-write");
}

void process_hang(void)
{
    trace("hangs");
    if (current == &table.init)
        kernel_freeze();
    machine.needs_restart |= is_unlimited(current);
    current->state = HUNG;
    yield();
    fail("a process runs although it hangs");
}

/* A process that waits for a dead disk survives SIGKILL. */
int kill(pid_t pid, int number)
{
    for (struct process *p = table.init.next; p; p = p->next)
        if (p->pid == pid && (p->state == ALIVE || (p->state == HUNG && !machine.dead_disk)))
            terminate(p, number);
    return 0;
}

/* A shutdown must not depend on the restart of a role that hangs. */
struct process_state process_state_read(pid_t pid)
{
    for (const struct process *p = table.init.next; p; p = p->next)
        if (p->pid == pid && p->state == HUNG)
            return (struct process_state){.activity = machine.dead_disk || machine.shutdown_ms
                                                          ? PROCESS_DISK_WAIT
                                                          : PROCESS_SLEEPING};
    return (struct process_state){.activity = PROCESS_RUNNABLE};
}

pid_t waitpid(pid_t pid, int *status, int options)
{
    for (struct process **link = &table.init.next, *p; (p = *link); link = &p->next)
        if (p->state == EXITED) {
            *link = p->next;
            *status = p->status;
            mem_free(p->stack);
            return p->pid;
        }
    return 0;
}

pid_t getpid(void)
{
    return current ? current->pid : 1;
}

long sysconf(int name)
{
    return name == _SC_NPROCESSORS_ONLN ? 1 : -1;
}

static void run(struct process *p)
{
    const enum fault earlier = machine.fault;
    current = p;
    p->wake_ms = NEVER;
    coroutine_switch(&table.init.sp, p->sp);
    if (cstr_eq(current->name, "trial-begin") && current->state == EXITED &&
        machine.fault == earlier)
        machine.trial_read_ms = now_ms();
    current = &table.init;
}

static int ready_events(const struct process *p, struct poll_event *events, int max)
{
    int count = 0;
    for (int i = 0; i < p->polled_count && count < max; i++) {
        const struct polled *e = &p->polled[i];
        const struct open_file *f = p->fds[e->fd];
        if (!f)
            continue;
        const bool readable = f->messages || (f->peer && !f->peer->references) ||
                              (f->kind == FILE_SIGNALS && table.signals);
        const unsigned ready = e->events & ((readable ? POLL_IN : 0U) | (f->peer ? POLL_OUT : 0U));
        if (ready)
            events[count++] = (struct poll_event){e->tag, ready};
    }
    return count;
}

static int64_t due_ms(const struct process *p)
{
    struct poll_event event;
    if (p->state != ALIVE)
        return NEVER;
    return ready_events(p, &event, 1) ? now_ms() : p->wake_ms;
}

/* Until PID 1 has an event or its time is up. */
static void run_others(int64_t end_ms)
{
    for (;;) {
        REQUIRE(++table.turns < TURNS_MAX, "the machine is never idle");
        const int64_t owner_ms = owner_turn();
        if (due_ms(&table.init) <= now_ms())
            return;
        struct process *first = NULL;
        int64_t first_ms = NEVER;
        for (struct process *p = table.init.next; p; p = p->next) {
            const int64_t ms = due_ms(p);
            if (ms <= first_ms) {
                first = p;
                first_ms = ms;
            }
        }
        if (first && first_ms <= now_ms())
            run(first);
        else
            kernel_sleep_until(MIN(MIN(end_ms, owner_ms), first_ms));
    }
}

static int wait_for_events(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    current->wake_ms = timeout_ms < 0 ? NEVER : now_ms() + timeout_ms;
    if (current == &table.init)
        run_others(current->wake_ms);
    else
        yield();
    return ready_events(current, ret_events, max);
}

static int set_events(void *ctx, int fd, unsigned events, void *tag)
{
    struct polled *e = current->polled, *end = e + current->polled_count;
    while (e < end && e->fd != fd)
        e++;
    if (events) {
        current->polled_count += e == end;
        *e = (struct polled){fd, events, tag};
    } else if (e < end) {
        *e = current->polled[--current->polled_count];
    }
    return 0;
}

static void close_poll(void *ctx)
{
}

static int64_t monotonic_ns(void *ctx)
{
    return (now_ms() - machine.booted_ms + 1000) * 1000000;
}

static int64_t realtime_ns(void *ctx)
{
    return (START_S * INT64_C(1000) + now_ms()) * 1000000;
}

int poll_epoll_open(struct poll *ret_poll)
{
    static const struct poll_ops ops = {.monotonic_ns = monotonic_ns,
                                        .realtime_ns = realtime_ns,
                                        .set = set_events,
                                        .wait = wait_for_events,
                                        .close = close_poll};
    *ret_poll = (struct poll){.ops = &ops};
    return 0;
}

int clock_gettime(clockid_t clock, struct timespec *t)
{
    const int64_t ns = clock == CLOCK_REALTIME ? realtime_ns(NULL) : monotonic_ns(NULL);
    *t = (struct timespec){ns / 1000000000, ns % 1000000000};
    return 0;
}

time_t time(time_t *ret)
{
    const time_t now = realtime_ns(NULL) / 1000000000;
    return ret ? *ret = now : now;
}

void crypto_random(void *p, size_t n)
{
    prng_fill(&sim.choices, p, n);
}

/* For seeds that are drawn once for each process, and so must not depend on the case. */
ssize_t getrandom(void *p, size_t n, unsigned flags)
{
    memset(p, 1, n);
    return (ssize_t)n;
}

/*
 * Processes, their sockets and the clock. PID 1 runs on the main stack, and the others run while it
 * waits for events. A process that hangs or exits leaves by longjmp, so it cleans nothing up.
 */
#include <poll.h>
#include <setjmp.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "init/init.h"
#include "init/init_int.h"
#include "init/setup/setup.h"
#include "kernel-glue/boot/spawn.h"
#include "port/crypto.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

enum { START_MAX_MS = 80, SLOW_MS = 90000, TURNS_MAX = 200000 };

struct message {
    struct message *next;
    struct open_file *files[LIMIT_IMSG_FDS];
    unsigned file_count;
    size_t size;
    char bytes[];
};

struct process *current;

static struct {
    struct process init; /* the head of the list */
    void *init_memory;
    pid_t last_pid;
    unsigned signals, turns;
    void *tags[FDS_MAX]; /* of what PID 1 polls */
    int polled_max;
    jmp_buf leave;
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

int spawn_self(const struct spawn *s, pid_t *ret_pid, struct err *err)
{
    struct process *p = mem_zalloc(sizeof *p);
    for (; s->argv[p->argc]; p->argc++)
        p->argv[p->argc] = mem_strdup(s->argv[p->argc]);
    p->name = p->argv[0] + strlen("keelson: ");
    p->role = role_find(p->name);
    if (p->role == ROLE_SETUP)
        p->name = p->argv[cstr_eq(p->argv[1], "operation") ? 2 : 1];
    p->fds[SPAWN_CONTROL_FD] = fd_get(s->control_fd);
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
    if (p->role == ROLE_NODE) {
        api_disconnect();
        machine.ready_ms = 0;
    }
    machine.serving &= p->role != ROLE_CONTROL;
    processes_signal_init(SIGCHLD);
}

void process_exit(int status)
{
    terminate(current, status);
    longjmp(table.leave, 1);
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
    longjmp(table.leave, 1);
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

int socketpair(int domain, int type, int protocol, int fds[2])
{
    fds[0] = fd_new((struct open_file){0});
    fds[1] = fd_new((struct open_file){.peer = fd_get(fds[0])});
    fd_get(fds[0])->peer = fd_get(fds[1]);
    return 0;
}

int imsg_send(int sock, const struct imsg_out *m)
{
    if (m->failed)
        return -E_TOO_LARGE;
    /* A step can also be interrupted after it has done all its work. */
    if (current->role == ROLE_SETUP && fault_point(POINT_CALL, "send", "the result"))
        process_exit(SIGKILL);
    struct message *sent = mem_alloc(sizeof *sent + m->n), **link = &fd_get(sock)->peer->messages;
    *sent = (struct message){.file_count = m->fd_count, .size = m->n};
    memcpy(sent->bytes, m->p, m->n);
    for (unsigned i = 0; i < m->fd_count; i++)
        sent->files[i] = fd_get(m->fds[i]);
    while (*link)
        link = &(*link)->next;
    *link = sent;
    return 0;
}

int imsg_recv(int sock, void *buffer, size_t size, struct imsg_in *ret_m)
{
    CLEANUP_FREE struct message *m = fd_get(sock)->messages;
    if (!m)
        return -E_AGAIN;
    fd_get(sock)->messages = m->next;
    if (m->size > size)
        return -E_TOO_LARGE;
    MUST(imsg_parse(ret_m, memcpy(buffer, m->bytes, m->size), m->size));
    for (ret_m->fd_count = 0; ret_m->fd_count < m->file_count; ret_m->fd_count++)
        ret_m->fds[ret_m->fd_count] = fd_add(m->files[ret_m->fd_count]);
    return 0;
}

int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    return fd_get(fds->fd)->messages != NULL;
}

static void run(struct process *p)
{
    const enum fault earlier = machine.fault;
    current = p;
    p->wake_ms = NEVER;
    if (!setjmp(table.leave)) {
        if (!current->started && fault_point(POINT_PROCESS, "start", ""))
            process_exit(SIGKILL);
        current->started = true;
        if (current->role == ROLE_SETUP)
            process_exit(setup_main(current->argc, current->argv) << 8);
        role_turn();
    }
    if (cstr_eq(current->name, "trial-begin") && current->state == EXITED &&
        machine.fault == earlier)
        machine.trial_read_ms = now_ms();
    current = &table.init;
}

static int64_t due_ms(const struct process *p)
{
    if (p->state != ALIVE)
        return NEVER;
    return p->started && p->fds[SPAWN_CONTROL_FD]->messages ? now_ms() : p->wake_ms;
}

static struct process *first_due(void)
{
    struct process *first = table.init.next;
    for (struct process *p = first; p; p = p->next)
        first = due_ms(p) <= due_ms(first) ? p : first;
    return first;
}

static int ready_events(struct poll_event *events, int max)
{
    int count = 0;
    for (int fd = 0; fd <= table.polled_max && count < max; fd++) {
        const struct open_file *f = table.tags[fd] ? table.init.fds[fd] : NULL;
        if (f && (f->messages || (f->kind == FILE_SIGNALS && table.signals)))
            events[count++] = (struct poll_event){table.tags[fd], POLL_IN};
    }
    return count;
}

static int wait_for_events(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    const int64_t end_ms = timeout_ms < 0 ? NEVER : now_ms() + timeout_ms;
    current->wake_ms = end_ms;
    while (current == &table.init) {
        REQUIRE(++table.turns < TURNS_MAX, "the machine is never idle");
        const int64_t owner_ms = owner_turn();
        const int count = ready_events(ret_events, max);
        if (count || now_ms() >= end_ms)
            return count;
        struct process *p = first_due();
        const int64_t process_ms = p ? due_ms(p) : NEVER;
        if (process_ms <= now_ms())
            run(p);
        else
            kernel_sleep_until(MIN(MIN(end_ms, owner_ms), process_ms));
    }
    return 0;
}

static int set_events(void *ctx, int fd, unsigned events, void *tag)
{
    table.tags[fd] = events ? tag : NULL;
    table.polled_max = MAX(table.polled_max, fd);
    return 0;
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
                                        .wait = wait_for_events};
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

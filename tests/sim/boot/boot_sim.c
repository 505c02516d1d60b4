/*
 * Sweeps the scenarios with faults. See sim.h.
 *
 *   boot_sim [case=SCENARIO[:POINT:FAULT]] [quick=1] [stride=N] [seed=N] [trace=1]
 *
 * The seed decides how long each step takes, and what a torn write keeps. With quick=1, the
 * variants run only without a fault, a case with a fault omits its last boot, a series of writes
 * hangs only at its end, and in a series of reads only every second one fails. With stride=N,
 * only every Nth point has faults, and the seed decides which.
 */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "tests/sim/boot/process.h"
#include "tests/sim/runtime/host/containers.h"

enum { POINTS_MAX = 8192, BOOTS_MAX = 12, FAILURES_SHOWN = 3, POWER_ON = 1, FAILED };

struct world world;
struct machine machine;
const struct scenario *scenario;
bool quick;
static int stride = 1;

static const char *const fault_names[FAULT_COUNT] = {"none",    "power-cut", "torn",   "reordered",
                                                     "failure", "hang",      "freeze", "dead-disk"};

#define BIT(fault) (1U << FAULT_##fault)
/* A power cut or a hang at a read leaves the disk as one at the next write does. */
static const unsigned faults_at[] = {
    [POINT_PROCESS] = BIT(POWER_CUT) | BIT(FAILURE) | BIT(HANG) | BIT(FREEZE) | BIT(DEAD_DISK),
    [POINT_CALL] = BIT(POWER_CUT) | BIT(FAILURE) | BIT(HANG),
    [POINT_READ] = BIT(FAILURE),
    [POINT_WRITE] = BIT(POWER_CUT) | BIT(FAILURE) | BIT(HANG),
    [POINT_FLUSH] = BIT(POWER_CUT) | BIT(TORN) | BIT(REORDERED) | BIT(FAILURE) | BIT(HANG),
};

static struct {
    int seed, point;
    enum fault fault;
    char place[200];
    jmp_buf power;
    /* From the run without a fault. A case starts at the last power-on before its point. */
    struct world *power_ons[BOOTS_MAX];
    struct {
        enum point kind;
        int boot;
    } points[POINTS_MAX];
} plan;

static void print_line(const char *fmt, va_list ap)
{
    printf("# %8.3f %-22s ", (double)now_ms() / 1000, current ? current->name : "");
    vprintf(fmt, ap);
    putchar('\n');
}

void trace(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    if (sim.trace)
        print_line(fmt, ap);
    va_end(ap);
}

void log_write(enum log_level level, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    if (sim.trace && level < LOG_DEBUG)
        print_line(fmt, ap);
    va_end(ap);
}

void fail(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    printf("not ok %s: ", scenario->name);
    vprintf(fmt, ap);
    va_end(ap);
    printf("\n# make check-boot CASE=%s:%d:%s SEED=%d TRACE=1 # %s\n", scenario->name, plan.point,
           fault_names[plan.fault], plan.seed, world.fault ? plan.place : "no fault");
    longjmp(plan.power, FAILED);
}

void assert_failed(const char *file, int line, const char *expr)
{
    fail("assertion failed at %s:%d: %s", file, line, expr);
}

void power_cycle(enum fault loss)
{
    const bool died_unwritten =
        machine.dead_disk && str_find(state_file("boot-record"), str_of(machine.boot_id)) < 0;
    if (machine.ready_ms && !machine.shutdown_ms && !died_unwritten)
        world.cut_boot = world.boots;
    if (machine.state_released && !machine.fault)
        world.clean_boots |= 1U << world.boots;
    for (int i = 0; i < DISK_COUNT; i++)
        disk_power_cut(&world.disks[i], loss);
    containers_power_off(0);
    longjmp(plan.power, POWER_ON);
}

static bool inject(void)
{
    trace("FAULT: %s", fault_names[plan.fault]);
    switch (world.fault = machine.fault = plan.fault) {
    case FAULT_FAILURE:
        errno = EIO;
        return true;
    case FAULT_DEAD_DISK:
        machine.dead_disk = machine.needs_restart = true;
        return false;
    case FAULT_HANG:
        process_hang();
    case FAULT_FREEZE:
        kernel_freeze();
    default:
        power_cycle(plan.fault);
    }
}

bool fault_point(enum point kind, const char *verb, const char *object)
{
    if (machine.dead_disk && kind >= POINT_READ)
        process_hang();
    if (!world.counting || world.fault) {
        trace("%s %s", verb, object);
        return false;
    }
    REQUIRE(++world.points < POINTS_MAX, "the scenario has too many fault points");
    trace("[%d] %s %s", world.points, verb, object);
    plan.points[world.points].kind = kind;
    plan.points[world.points].boot = world.boots - 1;
    if (world.points != plan.point || !plan.fault)
        return false;
    str_shorten_format(plan.place, sizeof plan.place, "%s: %s %s", current->name, verb, object);
    /* An unreadable record or slot counts as empty, so that it cannot block an upgrade. */
    const bool misread = kind == POINT_READ && (cstr_eq(current->name, "release-status") ||
                                                cstr_eq(current->name, "arguments"));
    if (misread && cstr_eq(object, "attempt.json"))
        machine.trial_read_ms = 0;
    world.cause_may_differ = misread || machine.on_trial || scenario->max_pods;
    return inject();
}

static void power_on(void)
{
    REQUIRE(world.boots < BOOTS_MAX, "the machine restarts again and again");
    if (!plan.fault) {
        free(plan.power_ons[world.boots]);
        plan.power_ons[world.boots] = world_save();
    }
    current = NULL;
    memory_power_on();
    sim.now_ns += 5 * SECOND;
    machine = (struct machine){.booted_ms = now_ms()};
    if (!world.boots)
        image_flash(disk_booted());
    if (!world.has_begun && (scenario->flashed || world.stage == RUNNING)) {
        world.has_begun = true;
        world.stage = RUNNING;
        world.counting = !scenario->request;
        if (scenario->prepare)
            scenario->prepare();
    }
    STR_MUST_FORMAT(machine.boot_id, sizeof machine.boot_id, "boot-%d", ++world.boots);
    loader_boot();
    image_unpack_root();
    api_disconnect();
    processes_run_init();
}

/* Continues from `world`. */
static bool run(int point, enum fault fault)
{
    plan.point = point;
    plan.fault = fault;
    if (setjmp(plan.power) == FAILED)
        return false;
    if (world.stage != DONE)
        power_on();
    loader_boot(); /* checks the slots once more */
    REQUIRE(world.fault == plan.fault, "the fault point was not reached");
    return true;
}

static bool run_from_start(int point, enum fault fault)
{
    world = (struct world){0};
    containers_wipe(0);
    sim.now_ns = 0;
    sim_seed((uint64_t)plan.seed);
    return run(point, fault);
}

static bool applies(enum fault fault, int point, int points)
{
    const bool precedes_write = point < points && plan.points[point].kind == POINT_WRITE &&
                                plan.points[point + 1].kind >= POINT_WRITE;
    if ((point + plan.seed) % stride)
        return false;
    /* A power cut loses this write anyway, so the one at the next point covers it. */
    if (precedes_write && (fault == FAULT_POWER_CUT || (fault == FAULT_HANG && quick)))
        return false;
    if (quick && (point + plan.seed) % 2 && point < points &&
        plan.points[point].kind == POINT_READ && plan.points[point + 1].kind == POINT_READ)
        return false;
    return faults_at[plan.points[point].kind] >> fault & 1;
}

static bool sweep(void)
{
    int cases = 0, failures = 0;
    if (!run_from_start(0, FAULT_NONE))
        return false;
    const int points = world.points;
    for (int point = 1; point <= points && failures < FAILURES_SHOWN; point++)
        for (enum fault fault = 1; fault < FAULT_COUNT; fault++) {
            if (!applies(fault, point, points))
                continue;
            world_restore(plan.power_ons[plan.points[point].boot]);
            failures += !run(point, fault);
            cases++;
        }
    if (!failures)
        printf("%s %s: %d faults at %d points\n", cases ? "ok" : "not ok", scenario->name, cases,
               points);
    return cases && !failures;
}

static bool replay(const char *text)
{
    char *name;
    const int point = (int)strtol(text, &name, 10);
    for (enum fault fault = 0; *name == ':' && fault < FAULT_COUNT; fault++)
        if (cstr_eq(name + 1, fault_names[fault]))
            return run_from_start(point, fault) && printf("ok %s:%s\n", scenario->name, text);
    printf("not ok %s: expected POINT:FAULT, as in 7:power-cut or 0:none\n", text);
    return false;
}

static void crashed(int number, siginfo_t *info, void *context)
{
    (void)context;
    if (number == SIGSYS)
        fail("%s makes system call %d: add a model to tests/sim/boot",
             current ? current->name : "the loader", info->si_syscall);
    fail("%s", strsignal(number));
}

/* The code under test erases disks and reboots. Whatever lacks a model must not reach the host. */
static bool forbid_system_calls(void)
{
#define ALLOW(name)                                        \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1), \
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        ALLOW(writev),
        ALLOW(mmap),
        ALLOW(munmap),
        ALLOW(mremap),
        ALLOW(mprotect),
        ALLOW(madvise),
        ALLOW(brk),
        ALLOW(exit_group),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP)};
    const struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
    const struct sigaction action = {.sa_sigaction = crashed, .sa_flags = SA_SIGINFO | SA_NODEFER};
    return sigaction(SIGSYS, &action, NULL) == 0 && sigaction(SIGSEGV, &action, NULL) == 0 &&
           prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

int main(int argc, char **argv)
{
    const char *wanted = "";
    bool passed = true, found = false;
    for (int i = 1; i < argc; i++) {
        char *value = argv[i];
        const char *key = strsep(&value, "=");
        if (value && cstr_eq(key, "case"))
            wanted = value;
        else if (value && cstr_eq(key, "seed"))
            plan.seed = atoi(value);
        else if (value && cstr_eq(key, "trace"))
            sim.trace = atoi(value);
        else if (value && cstr_eq(key, "quick"))
            quick = atoi(value);
        else if (value && cstr_eq(key, "stride") && atoi(value) > 0)
            stride = atoi(value);
        else
            return printf("not ok %s: expected case=, seed=, trace=, quick= or stride=\n", key) !=
                   0;
    }
    printf("# seed %d\n", plan.seed);
    fflush(stdout); /* its first write makes an ioctl */
    images_init();
    if (!forbid_system_calls())
        return printf("not ok seccomp: %s\n", strerror(errno)) != 0;
    const struct str name = str_make(wanted, strcspn(wanted, ":"));
    for (scenario = scenarios; scenario->name; scenario++) {
        if (name.n && !str_is(name, scenario->name))
            continue;
        found = true;
        if (wanted[name.n])
            passed &= replay(wanted + name.n + 1);
        else
            passed &= scenario->is_variant && quick ? replay("0:none") : sweep();
        fflush(stdout);
    }
    if (!found)
        printf("not ok %s: tests/sim/boot/scenarios.c has no such scenario\n", wanted);
    return !(found && passed);
}

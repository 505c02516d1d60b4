/* See inherited.h. */
#include "kernel-glue/abi/inherited.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/process.h"
#include "lib/port/container.h"
#include "lib/port/file.h"

enum { MIB = 1024 * 1024, STACK_BYTES = 8 * MIB, TIMER_SLACK_NS = 50 * 1000 };

/* As keelson.service gets them, or more. Higher limits stay, such as a LimitMEMLOCK= for pods. */
static const struct limit {
    int resource;
    const char *name;
    rlim_t wanted, min;
} limits[] = {
    {RLIMIT_AS, "RLIMIT_AS", RLIM_INFINITY, RLIM_INFINITY},
    {RLIMIT_CPU, "RLIMIT_CPU", RLIM_INFINITY, RLIM_INFINITY},
    {RLIMIT_DATA, "RLIMIT_DATA", RLIM_INFINITY, RLIM_INFINITY},
    {RLIMIT_FSIZE, "RLIMIT_FSIZE", RLIM_INFINITY, RLIM_INFINITY},
    {RLIMIT_MEMLOCK, "RLIMIT_MEMLOCK", 8 * MIB, 0},
    {RLIMIT_MSGQUEUE, "RLIMIT_MSGQUEUE", 819200, 0},
    {RLIMIT_NOFILE, "RLIMIT_NOFILE", MIB, 4096},
    {RLIMIT_NPROC, "RLIMIT_NPROC", RLIM_INFINITY, 512},
    {RLIMIT_RTTIME, "RLIMIT_RTTIME", RLIM_INFINITY, 0},
    {RLIMIT_SIGPENDING, "RLIMIT_SIGPENDING", 4096, 0},
    {RLIMIT_STACK, "RLIMIT_STACK", RLIM_INFINITY, STACK_BYTES},
};
enum { LIMITS = sizeof limits / sizeof limits[0] };

static void reset_limit(const struct limit *l)
{
    struct rlimit r;
    if (getrlimit(l->resource, &r) < 0)
        return;
    if (r.rlim_max < l->wanted &&
        setrlimit(l->resource, &(struct rlimit){r.rlim_cur, l->wanted}) == 0)
        r.rlim_max = l->wanted;
    if (l->resource == RLIMIT_STACK) /* glibc gives each thread that much */
        r.rlim_cur = STACK_BYTES;
    else if (r.rlim_cur < l->wanted)
        r.rlim_cur = l->wanted;
    r.rlim_cur = r.rlim_cur < r.rlim_max ? r.rlim_cur : r.rlim_max;
    setrlimit(l->resource, &r);
}

int inherited_check_limits(struct err *err)
{
    struct rlimit r;
    for (const struct limit *l = limits; l < limits + LIMITS; l++)
        if (getrlimit(l->resource, &r) == 0 && r.rlim_max < l->min)
            return err_set(err, E_UNSUPPORTED, "%s is %llu", l->name,
                           (unsigned long long)r.rlim_max);
    return 0;
}

/* Otherwise the next file to be opened would receive the output. Writes still fail. */
static void occupy_standard_streams(void)
{
    for (int fd = 0; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", O_RDONLY) < 0)
            return;
}

static void reset_signals_and_timers(void)
{
    static const int timers[] = {ITIMER_REAL, ITIMER_VIRTUAL, ITIMER_PROF};
    for (size_t i = 0; i < sizeof timers / sizeof timers[0]; i++)
        setitimer(timers[i], &(struct itimerval){0}, NULL);
    for (int number = 1; number < NSIG; number++)
        signal(number, SIG_DFL);
}

static void reset_priorities(void)
{
    static const char path[] = "/proc/self/oom_score_adj";
    char score[16];
    size_t n;
    const struct container_scheduler normal = {.nice = getpriority(PRIO_PROCESS, 0)};
    (void)!process_set_scheduler(&normal);
    prctl(PR_SET_TIMERSLACK, TIMER_SLACK_NS, 0, 0, 0);
    if (file_read(FILE_HERE, path, score, sizeof score, &n, NULL) == 0 && score[0] > '0')
        (void)!file_put(path, "0", NULL);
}

static void reset_credentials(void)
{
    int parent_death_signal = 0;
    if (geteuid() != 0)
        return;
    prctl(PR_GET_PDEATHSIG, &parent_death_signal, 0, 0, 0);
    prctl(PR_SET_SECUREBITS, 0, 0, 0, 0);
    (void)!caps_user(0, 0, NULL, 0);
    prctl(PR_SET_PDEATHSIG, parent_death_signal, 0, 0, 0); /* a change of group clears it */
}

static void exit_as_if_killed(int number)
{
    _exit(128 + number);
}

/* The first process of a container gets no signal for which it has no handler. */
static void stay_interruptible(void)
{
    static const int fatal[] = {SIGHUP, SIGINT, SIGTERM, SIGPWR};
    for (size_t i = 0; getpid() == 1 && i < sizeof fatal / sizeof fatal[0]; i++)
        signal(fatal[i], exit_as_if_killed);
}

void inherited_reset(enum inherited_scope scope)
{
    const mode_t mask = umask(022);
    sigset_t none;
    occupy_standard_streams();
    if (scope == INHERITED_COMMAND) {
        umask(mask & 077);
        stay_interruptible();
    }
    if (scope != INHERITED_NODE) {
        signal(SIGCHLD, SIG_DFL);
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        return;
    }
    reset_signals_and_timers();
    for (const struct limit *l = limits; l < limits + LIMITS; l++)
        reset_limit(l);
    reset_priorities();
    reset_credentials();
    personality(PER_LINUX);
    prctl(PR_SET_THP_DISABLE, 0, 0, 0, 0);
}

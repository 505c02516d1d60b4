/* See crash_handler.h. The signal handlers neither allocate nor lock. */
#include "crash/crash_handler.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/str_buffer.h"
#include "loop/activity.h"
#include "port/file.h"

#define FILE_NAME "crashes"

/* Ticks are counted, not time: a paused virtual machine, whose CPU clock may jump, adds one. */
enum {
    TICKS_PER_S = 4,
    SPIN_TICKS = CRASH_SPIN_S * TICKS_PER_S,
    NESTED_SPIN_TICKS = 6 * SPIN_TICKS, /* for a loop around activities that do end */
    STACK_BYTES = 64 * 1024,
};

static const struct {
    int number;
    const char *cause;
} signals[] = {{SIGABRT, "crashed (SIGABRT)"}, {SIGSEGV, "crashed (SIGSEGV)"},
               {SIGBUS, "crashed (SIGBUS)"},   {SIGILL, "crashed (SIGILL)"},
               {SIGFPE, "crashed (SIGFPE)"},   {SIGTRAP, "crashed (SIGTRAP)"}};

enum { SIGNALS = sizeof signals / sizeof signals[0] };

/* At file scope, because a signal handler has no context. */
static struct {
    bool installed;
    pthread_t thread;
    struct sigaction previous[SIGNALS];
    struct activities *volatile activities; /* NULL: nothing is recorded */
    const struct store *store;
    int read_fd, write_fd;
    unsigned used_slots;
} handler = {.read_fd = -1, .write_fd = -1};

static void write_slots(unsigned from, unsigned to, const struct crash *c)
{
    for (unsigned slot = from; slot < to; slot++) {
        if (pwrite(handler.write_fd, c, sizeof *c, (off_t)(slot * sizeof *c)) == (ssize_t)sizeof *c)
            continue;
        log_warn("cannot write store/" FILE_NAME ": %s; a controller that crashes may do so again",
                 err_text(-err_from_errno(errno)));
        return;
    }
}

static void copy_or_omit(char *to, size_t size, const char *text)
{
    if (!str_copy(to, size, str_of(text)))
        to[0] = 0;
}

static void record(const struct activity *a, const char *cause)
{
    const unsigned slot = handler.used_slots < CRASH_SLOTS ? handler.used_slots : CRASH_SLOTS - 1;
    char text[CRASH_DESCRIPTION_BYTES];
    struct timespec now = {0};
    handler.activities = NULL;
    clock_gettime(CLOCK_REALTIME, &now);
    struct crash c = {.time_us = now.tv_sec * 1000000 + now.tv_nsec / 1000};
    copy_or_omit(c.release, sizeof c.release, keelson_version);
    copy_or_omit(c.component, sizeof c.component, a->component);
    copy_or_omit(c.cause, sizeof c.cause, cause);
    write_slots(slot, slot + 1, &c); /* reading the rest may crash again */
    copy_or_omit(c.index, sizeof c.index, a->index);
    copy_or_omit(c.key, sizeof c.key, a->key);
    copy_or_omit(c.resource, sizeof c.resource, a->resource);
    copy_or_omit(c.namespace, sizeof c.namespace, a->namespace);
    copy_or_omit(c.name, sizeof c.name, a->name);
    c.revision = store_revision(handler.store);
    if (a->revision > 0 && a->revision < c.revision)
        c.revision = a->revision;
    write_slots(slot, slot + 1, &c);
    crash_describe(&c, text);
    log_err("%s: this is a bug in Keelson", text);
}

static struct activity *running(void)
{
    struct activities *all = handler.activities;
    if (!all || !all->depth || all->depth > ACTIVITY_MAX_DEPTH ||
        !pthread_equal(pthread_self(), handler.thread))
        return NULL;
    struct activity *a = &all->stack[all->depth - 1];
    return a->component ? a : NULL;
}

static void on_crash(int number, siginfo_t *info, void *context)
{
    const struct activity *a = running();
    (void)context;
    for (size_t i = 0; i < SIGNALS; i++) {
        if (signals[i].number != number)
            continue;
        sigaction(number, &handler.previous[i], NULL);
        if (a && info->si_code != SI_USER) /* not sent by kill */
            record(a, signals[i].cause);
    }
    /* A faulting instruction runs again, and meets the previous action. */
    if (info->si_code <= 0 || number == SIGTRAP)
        (void)raise(number);
}

static void on_tick(int number)
{
    struct activity *a = running();
    (void)number;
    if (!a || a->in_api)
        return;
    if (++a->ticks <= SPIN_TICKS && ++handler.activities->total_ticks <= NESTED_SPIN_TICKS)
        return;
    record(a, "was stuck in a loop");
    abort();
}

void crash_handler_install(void)
{
    static char stack[STACK_BYTES];
    const struct timespec period = {.tv_nsec = 1000000000 / TICKS_PER_S};
    struct sigaction crash = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    const struct sigaction tick = {.sa_handler = on_tick, .sa_flags = SA_RESTART | SA_ONSTACK};
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGVTALRM};
    timer_t timer;
    handler.installed = true;
    handler.thread = pthread_self();
    sigaddset(&crash.sa_mask, SIGVTALRM);
    bool ok = sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL) == 0;
    for (size_t i = 0; ok && i < SIGNALS; i++)
        ok = sigaction(signals[i].number, &crash, &handler.previous[i]) == 0;
    if (!ok || sigaction(SIGVTALRM, &tick, NULL) < 0 ||
        timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) < 0 ||
        timer_settime(timer, 0, &(struct itimerspec){period, period}, NULL) < 0)
        log_warn("cannot watch for controllers that crash or are stuck: %s",
                 err_text(-err_from_errno(errno)));
}

bool crash_handler_read(unsigned slot, struct crash *ret_crash)
{
    struct crash c;
    if (handler.read_fd < 0 || slot >= CRASH_SLOTS ||
        pread(handler.read_fd, &c, sizeof c, (off_t)(slot * sizeof c)) != (ssize_t)sizeof c ||
        !crash_is_valid(&c) || !cstr_eq(c.release, keelson_version))
        return false;
    *ret_crash = c;
    return true;
}

void crash_handler_clear(void)
{
    write_slots(0, handler.used_slots, &(struct crash){0});
    handler.used_slots = 0;
}

static int open_file(int dir_fd, struct err *err)
{
    int rc = file_open_append(dir_fd, FILE_NAME, 0600, &handler.write_fd, err);
    if (rc == 0 && fcntl(handler.write_fd, F_SETFL, 0) < 0) /* slots are overwritten */
        rc = err_set_errno(err, FILE_NAME);
    return rc < 0 ? rc : file_open(dir_fd, FILE_NAME, &handler.read_fd, err);
}

void crash_handler_open(int dir_fd, struct loop *loop, const struct store *store)
{
    struct err err = {0};
    if (!handler.installed)
        return;
    const int rc = open_file(dir_fd, &err);
    for (struct crash c; crash_handler_read(handler.used_slots, &c);)
        handler.used_slots++;
    if (rc < 0)
        log_warn("datastore directory: %s; a controller that crashes may do so again", err.text);
    else
        write_slots(handler.used_slots, CRASH_SLOTS, &(struct crash){0});
    handler.store = store;
    handler.activities = loop_activities(loop);
}

void crash_handler_close(void)
{
    handler.activities = NULL;
    if (handler.read_fd >= 0)
        close(handler.read_fd);
    if (handler.write_fd >= 0)
        close(handler.write_fd);
    handler.read_fd = handler.write_fd = -1;
    handler.used_slots = 0;
}

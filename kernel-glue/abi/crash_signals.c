/* See lib/port/crash_signals.h. */
#include "lib/port/crash_signals.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <time.h>

static const struct {
    int number;
    const char *cause;
} signals[] = {{SIGABRT, "crashed (SIGABRT)"}, {SIGSEGV, "crashed (SIGSEGV)"},
               {SIGBUS, "crashed (SIGBUS)"},   {SIGILL, "crashed (SIGILL)"},
               {SIGFPE, "crashed (SIGFPE)"},   {SIGTRAP, "crashed (SIGTRAP)"}};

enum { SIGNALS = sizeof signals / sizeof signals[0], STACK_BYTES = 64 * 1024 };

/* At file scope, because a signal handler has no context. */
static struct {
    pthread_t thread;
    struct crash_callbacks callbacks;
    struct sigaction previous[SIGNALS];
} handler;

static void on_crash(int number, siginfo_t *info, void *context)
{
    (void)context;
    for (size_t i = 0; i < SIGNALS; i++) {
        if (signals[i].number != number)
            continue;
        sigaction(number, &handler.previous[i], NULL);
        if (pthread_equal(pthread_self(), handler.thread) && info->si_code != SI_USER)
            handler.callbacks.crashed(signals[i].cause);
    }
    /* A faulting instruction runs again, and meets the previous action. */
    if (info->si_code <= 0 || number == SIGTRAP)
        (void)raise(number);
}

static void on_tick(int number)
{
    (void)number;
    if (pthread_equal(pthread_self(), handler.thread))
        handler.callbacks.tick();
}

int crash_signals_install(struct crash_callbacks callbacks)
{
    static char stack[STACK_BYTES];
    const struct timespec period = {.tv_nsec = 1000000000 / CRASH_TICKS_PER_S};
    struct sigaction crash = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    const struct sigaction tick = {.sa_handler = on_tick, .sa_flags = SA_RESTART | SA_ONSTACK};
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGVTALRM};
    timer_t timer;
    handler.thread = pthread_self();
    handler.callbacks = callbacks;
    sigaddset(&crash.sa_mask, SIGVTALRM);
    bool ok = sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL) == 0;
    for (size_t i = 0; ok && i < SIGNALS; i++)
        ok = sigaction(signals[i].number, &crash, &handler.previous[i]) == 0;
    if (!ok || sigaction(SIGVTALRM, &tick, NULL) < 0 ||
        timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) < 0 ||
        timer_settime(timer, 0, &(struct itimerspec){period, period}, NULL) < 0)
        return -err_from_errno(errno);
    return 0;
}

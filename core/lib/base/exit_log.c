/* See exit_log.h. */
#include "lib/base/exit_log.h"

#include <signal.h>
#include <sys/wait.h>

#include "lib/base/log.h"

void exit_log(const char *name, int status, int signal, const char *detail)
{
    log_err("%s %s %d%s%s", name, signal ? "was killed by signal" : "ended with status",
            signal ? signal : status, detail[0] ? ": " : "", detail);
}

void exit_log_wait_status(const char *name, int wait_status, const char *detail)
{
    exit_log(name, WEXITSTATUS(wait_status), WIFSIGNALED(wait_status) ? WTERMSIG(wait_status) : 0,
             detail);
}

bool exit_signal_is_crash(int signal)
{
    return signal == SIGSEGV || signal == SIGBUS || signal == SIGILL || signal == SIGFPE ||
           signal == SIGABRT || signal == SIGSYS || signal == SIGTRAP;
}

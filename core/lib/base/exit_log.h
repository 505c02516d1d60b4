/*
 * The log line for a child process that exited when its parent did not expect it. Every parent uses
 * this wording, so that one search of the log finds every crash.
 */
#ifndef BASE_EXIT_LOG_H
#define BASE_EXIT_LOG_H

#include <stdbool.h>

/* Logs the error "NAME was killed by signal N" or, if signal is 0, "NAME ended with status N",
 * followed by ": DETAIL" unless detail is empty. */
void exit_log(const char *name, int status, int signal, const char *detail);
/* The same for a status of waitpid. */
void exit_log_wait_status(const char *name, int wait_status, const char *detail);

/* True for the signals that a process's own fault raises: SIGSEGV, SIGABRT and the like. */
bool exit_signal_is_crash(int signal);

#endif

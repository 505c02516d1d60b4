/*
 * Runs a program or a function in a child process. All but subprocess_fork block, so they are not
 * for PID 1 or an event loop. Signals that the caller handles interrupt nothing.
 *
 * Functions that wait return the exit status, 0 to 255, or -E_* if the child did not start, was
 * killed (-E_IO) or timed out. Any result but 0 sets err to a message that includes the name.
 */
#ifndef KERNEL_GLUE_ABI_SUBPROCESS_H
#define KERNEL_GLUE_ABI_SUBPROCESS_H

#include <sys/types.h>

#include "lib/base/buf.h"

enum {
    SUBPROCESS_NULL = -1,    /* /dev/null */
    SUBPROCESS_CAPTURE = -2, /* the output of subprocess_run */
};

/* The program starts with no signal blocked, and with the default action for SIGPIPE. */
struct subprocess {
    const char *path; /* NULL: argv[0], which is searched for in PATH unless it has a slash */
    const char *const *argv;
    const char *const *env; /* NULL: the caller's, as `prepare` leaves it */
    int streams[3];         /* the descriptors that become 0, 1 and 2, or SUBPROCESS_* */
    bool inherit_fds;       /* also passes those above 2 that are not close-on-exec */
    bool stop_when_full;    /* excess output kills the child, instead of being discarded */
    bool (*prepare)(const void *ctx); /* optional, in the child; false with errno set */
    const void *ctx;
};

/* Starts the program, appends what it writes to `output` and waits. Excess sets output->failed. */
int subprocess_run(const struct subprocess *s, struct buf *output, struct err *err) MUST_CHECK;
/* Returns once the program has been executed. A failure leaves no child. */
int subprocess_start(const struct subprocess *s, pid_t *ret_pid, struct err *err) MUST_CHECK;
/* For a child that the caller has cloned. Returns only on failure, with errno set. */
void subprocess_exec(const struct subprocess *s);

/* Runs fn in a child, which exits with the value that fn returns. */
int subprocess_fork(int (*fn)(const void *ctx), const void *ctx, pid_t *ret_pid) MUST_CHECK;

struct subprocess_function {
    const char *name;
    int (*fn)(const void *ctx, void *result); /* gets a zeroed result; returns the exit status */
    const void *ctx;
    unsigned namespaces; /* PROCESS_NEW_* of process.h */
};

/* Runs the function in a child and waits. `result` always receives what the child has written,
 * which is no more trustworthy than the child. */
int subprocess_call(const struct subprocess_function *f, void *result, size_t result_bytes,
                    struct err *err) MUST_CHECK;

/* Reaps the child. After timeout_s, unless that is 0, kills it and returns -E_TIMEOUT. */
int subprocess_wait(pid_t pid, const char *name, int timeout_s, struct err *err) MUST_CHECK;
/* Waits for a child that reports its result in another way. */
void subprocess_reap(pid_t pid);
/* Kills and reaps the child. */
void subprocess_kill(pid_t pid);
void subprocess_wait_all(void);

#endif

/* Messages from a child to its parent between clone and exec. The first byte is the type. */
#ifndef DRIVERS_LAUNCH_REPORT_H
#define DRIVERS_LAUNCH_REPORT_H

#include "lib/base/str.h"

enum report_kind {
    REPORT_CLOSED = 0,     /* it has executed its program, or is dead */
    REPORT_FAILED = 'E',   /* u8 E_ code, u8 exit code, text */
    REPORT_TERMINAL = 'T', /* with the master's descriptor */
    REPORT_LISTENER = 'L', /* with the descriptor of seccomp's notifications */
    REPORT_MOUNTED =
        'M',            /* the root is complete. A launch then waits for an int, its pid outside */
    REPORT_READY = 'R', /* it waits at its gate, or its work is done */
    REPORT_USER = 'U',  /* of a pod's container: its LinuxContainerUser as JSON */
};

enum { REPORT_USER_BYTES = 24 * 1024 };

struct launch_report {
    enum report_kind kind;
    int fd; /* the receiver's; -1: none */
    int exit_code;
    struct err err;
};

/* Bytes with a descriptor (or -1) over a unix socket. -1 with errno. */
int launch_report_send_bytes(int sock, struct str bytes, int fd) MUST_CHECK;
int launch_report_send(int sock, enum report_kind kind, int fd) MUST_CHECK;
/* Says REPORT_FAILED, to a socket or a pipe, and exits. */
void launch_report_fail(int to, int exit_code, const struct err *err) __attribute__((noreturn));
/* Waits for the next message, from a socket or a pipe. */
void launch_report_receive(int from, struct launch_report *ret_report);

/* Runs work in a child, which may change its namespaces and ids, and waits for it. The work may
 * leave a descriptor in *ret_fd, which begins as -1. */
typedef int launch_work_fn(void *ctx, int *ret_fd, struct err *err);
int launch_apart(launch_work_fn *work, void *ctx, int *ret_fd, struct err *err) MUST_CHECK;

#endif

/* What the kernel says that a process is doing. See proc_pid_stat(5) and proc_pid_io(5). */
#ifndef PORT_PROCESS_STATE_H
#define PORT_PROCESS_STATE_H

#include <stdint.h>
#include <sys/types.h>

/* Of the main thread. If that sleeps, it may be waiting for another thread or for a child in its
 * session, so it counts as RUNNABLE or in DISK_WAIT if one of them is. */
enum process_activity {
    PROCESS_UNKNOWN,
    PROCESS_RUNNABLE,
    PROCESS_SLEEPING,
    PROCESS_STOPPED,   /* by a signal */
    PROCESS_DISK_WAIT, /* in an uninterruptible sleep, or waiting for a FUSE server */
    PROCESS_HELD,      /* by a debugger, a frozen cgroup, or the reader of its standard error */
};

struct process_state {
    enum process_activity activity;
    uint64_t cpu_ms;         /* of all its threads */
    uint64_t io_bytes;       /* read and written by the main thread */
    uint64_t resident_pages; /* RSS */
};

/* Allocates nothing. What cannot be read is 0. */
struct process_state process_state_read(pid_t pid);

#endif

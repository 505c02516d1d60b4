/*
 * The sandbox in which restic runs and its output is parsed. It has private mount, PID, IPC and UTS
 * namespaces, and no network if the repository is a directory. It sees programs and libraries
 * read-only, a directory for temporary files, one volume, and that repository.
 *
 * It stays root, with the capabilities to read any file or, for a restore, to create any file,
 * under the containers' filter of system calls.
 */
#ifndef DRIVERS_RESTIC_SANDBOX_H
#define DRIVERS_RESTIC_SANDBOX_H

#include "lib/base/str.h"

#define RESTIC_SANDBOX_WORK       "/work"
#define RESTIC_SANDBOX_REPOSITORY "/repository"
#define RESTIC_SANDBOX_PROGRAM    "/restic"

/* The descriptors that fn has, and restic has not. */
enum {
    RESTIC_SANDBOX_PROC_FD = 3, /* a read-only /proc with only the sandbox's processes */
    RESTIC_SANDBOX_LOCK_FD,
    RESTIC_SANDBOX_EXCHANGE_FD,
    RESTIC_SANDBOX_DISK_FD, /* only if there is a disk_fd */
};

struct restic_sandbox {
    const char *system_dir;         /* has usr/, lib/ and so on; "" for the machine's own */
    const char *compressed_program; /* in there, to become RESTIC_SANDBOX_PROGRAM; or NULL */
    const char *host_name;
    int work_fd;
    int lock_fd;       /* of the lanes (lane.h) */
    int exchange_fd;   /* a file in memory, for what does not fit into the result */
    int repository_fd; /* or -1 */
    int volume_fd;     /* or -1 */
    int disk_fd;       /* a file outside the volume's quota that shows the disk's space; or -1 */
    const char *volume_at;
    bool restores; /* the volume is writable, and the repository is not */
};

/* Runs fn there and waits for it. All that it has started ends with it, or with the caller.
 * `result` receives what fn has written, and is no more trustworthy than restic. */
int restic_sandbox_run(const struct restic_sandbox *s,
                       int (*fn)(const void *ctx, void *result, struct err *err), const void *ctx,
                       void *result, size_t result_bytes, struct err *err) MUST_CHECK;

/* For a child of fn, before it executes restic. False with errno set.
 *
 * restic takes a lock of its own host name for stale if it cannot signal the lock's process. It
 * gets ESRCH for every process, which is right: only the write lane takes locks. */
bool restic_sandbox_limit(int64_t memory_bytes);

#endif

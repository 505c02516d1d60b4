/*
 * The actions of lib/port/replica.h. They block, start drbdsetup and drbdmeta, and leave it to the
 * caller to run those of one device in order.
 */
#ifndef DRIVERS_REPLICA_REPLICA_H
#define DRIVERS_REPLICA_REPLICA_H

#include <signal.h>

#include "drivers/volume/local.h"
#include "lib/base/buf.h"
#include "lib/port/replica.h"

enum { REPLICA_OUTPUT_MAX_BYTES = 1024 * 1024 };
/* Precedes SIGKILL for a child of the runtime that uses a device, to tell the runtime why it ends.
 */
#define REPLICA_RELEASE_SIGNAL SIGUSR2

struct replica_job {
    const struct replica_call *call;
    const char *resource; /* DRBD's names of the device */
    uint32_t minor;
    const char *data_dir;
    struct local_volumes own;
    /* Never killed, nor are PID 1 and the supervisor's unprivileged roles. */
    pid_t runtime, supervisor;
    uint64_t *progress; /* counts the steps */
    struct err *err;    /* not NULL */
};

/* -E_BAD_REQUEST unless the members that the action uses are valid. */
int replica_call_check(const struct replica_call *call, struct err *err) MUST_CHECK;
/* For a call that has been checked. Appends what streams->out is to hold. REPLICA_STATUS needs only
 * `call` and `err`, and does not block. */
int replica_job_perform(const struct replica_job *job, struct buf *out) MUST_CHECK;

/* For a node whose processes have ended: unmounts and removes all its devices, in parallel. One
 * that is suspended is abandoned, and with `only_suspended` nothing else is done. It waits as long
 * as a disk does. Each failure is also logged. */
int replica_remove_all(bool only_suspended, struct err *err) MUST_CHECK;

/* Whether an open directory is DIRECTORY/NAME. Needs CAP_SYS_ADMIN. */
bool replica_is_copy(int dir_fd);
/* If that directory of a volume is a copy, it then counts as missing. Its data stays until it is
 * rebuilt. */
int replica_give_up_copy(const char *directory, struct err *err) MUST_CHECK;

#endif

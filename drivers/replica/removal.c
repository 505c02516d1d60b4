/* replica_remove_all of replica.h. */
#include <unistd.h>

#include "drivers/replica/replica_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/log.h"

enum { ABANDON_ATTEMPTS = 6 }; /* each waits for a slow disk */

struct removal {
    bool only_suspended;
    pid_t caller;
    uint16_t port; /* for the next child */
    size_t count;
    pid_t children[REPLICA_PORTS]; /* 0: it could not be started */
};

static int perform(const struct removal *r, enum replica_action action)
{
    const struct replica_call call = {.action = action, .name = "", .port = r->port};
    const struct replica_job job = {.call = &call,
                                    .minor = r->port,
                                    .runtime = r->caller,
                                    .progress = &(uint64_t){0},
                                    .err = &(struct err){0}};
    struct drbd_status s;
    int rc = action == REPLICA_ABANDON ? replica_device_status(&job, &s) : 0;
    if (rc == 0 && (action != REPLICA_ABANDON || s.suspended))
        rc = replica_job_perform(&job, NULL);
    for (int i = 1; action == REPLICA_ABANDON && rc == -E_BUSY && i < ABANDON_ATTEMPTS; i++)
        rc = replica_job_perform(&job, NULL);
    if (rc < 0)
        log_err("%s", job.err->text);
    return rc;
}

static int unmount(const void *removal)
{
    return perform(removal, REPLICA_UNMOUNT) < 0;
}

/* The device may lose its peer while it is being unmounted. */
static int remove_device(const void *removal)
{
    const struct removal *r = removal;
    CLEANUP_FD int pidfd = -1;
    pid_t pid;
    int status, signal;
    if (perform(r, REPLICA_ABANDON) < 0)
        return 1;
    if (r->only_suspended)
        return 0;
    if (subprocess_fork(unmount, r, &pid) < 0 || process_pidfd(pid, &pidfd) < 0)
        return 1;
    while (process_reap(pidfd, &status, &signal) == PROCESS_RUNNING) {
        usleep(REPLICA_WAIT_US);
        if (perform(r, REPLICA_ABANDON) < 0)
            return 1;
    }
    return perform(r, REPLICA_DEMOTE) < 0 || perform(r, REPLICA_DOWN) < 0;
}

static void start(void *ctx, uint32_t minor, const struct drbd_status *status)
{
    struct removal *r = ctx;
    (void)status;
    if (minor - REPLICA_FIRST_PORT >= REPLICA_PORTS || r->count == REPLICA_PORTS)
        return;
    r->port = (uint16_t)minor;
    (void)!subprocess_fork(remove_device, r, &r->children[r->count++]);
}

int replica_remove_all(bool only_suspended, struct err *err)
{
    struct removal r = {.only_suspended = only_suspended, .caller = getpid()};
    CLEANUP_BUF struct buf text;
    buf_init(&text, REPLICA_OUTPUT_MAX_BYTES);
    int rc = replica_host_has_own_module() ? replica_device_read_all(&text, err) : 0;
    if (rc == 0)
        rc = drbd_status_each(buf_str(&text), start, &r, err);
    for (size_t i = 0; i < r.count; i++)
        if (!r.children[i] || subprocess_wait(r.children[i], "", 0, NULL) != 0)
            rc = err_set(err, E_BUSY, "a replicated volume's device stays; see /proc/drbd");
    return rc;
}

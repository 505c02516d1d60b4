/* See lane.h. */
#include "drivers/restic/lane.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>

#include "drivers/image/space.h"
#include "drivers/runtime/usage.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/log.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define TOP_DIR     "restic"
#define LOCK_FILE   "lock"
#define CANNOT_LOCK "cannot lock " TOP_DIR "/" LOCK_FILE " in the data directory"

enum {
    MAX_CACHE_BYTES = 1024 * 1024 * 1024,
    STOP_SIGNAL = SIGUSR1,
    POLL_MS = 50,
    OCCUPY_LIMIT_MS = 5 * 1000,
    STOP_GRACE_MS = 15 * 1000, /* then the step is killed */
    STOP_LIMIT_MS = 60 * 1000,
};

/* Bytes of the lock file. The first two have one for each lane. */
enum { STEP_BYTE = 0, PROCESSES_BYTE = 2, RESTORE_BYTE = 4 };

static const char *const names[] = {[RESTIC_LANE_READ] = "read", [RESTIC_LANE_WRITE] = "write"};

static struct flock range(off_t byte)
{
    return (struct flock){.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
}

static int lock(int fd, off_t byte, struct err *err)
{
    struct flock l = range(byte);
    if (fcntl(fd, F_SETLK, &l) == 0)
        return 0;
    if (errno == EAGAIN || errno == EACCES)
        return err_set(err, E_BUSY, "an earlier run of restic has not ended yet");
    return err_set_errno(err, CANNOT_LOCK);
}

/* 0: none. */
static pid_t holder(int fd, off_t byte)
{
    struct flock l = range(byte);
    return fcntl(fd, F_GETLK, &l) == 0 && l.l_type != F_UNLCK && l.l_pid > 0 ? l.l_pid : 0;
}

int restic_lane_open(struct restic_lane *l, int data_fd, enum restic_lane_id id, struct err *err)
{
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, STOP_SIGNAL);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    l->id = id;
    const int rc = file_make_dir(data_fd, TOP_DIR, 0700, 0, &l->top_fd, err);
    if (rc == 0 && path_open_in(l->top_fd, LOCK_FILE, O_RDWR | O_CREAT, 0600, &l->lock_fd) < 0)
        return err_set_errno(err, "cannot open " TOP_DIR "/" LOCK_FILE " in the data directory");
    return rc;
}

/* Temporary files show that the last step was killed. A power cut may have damaged its cache. */
int restic_lane_enter(struct restic_lane *l, bool use_cache, struct err *err)
{
    CLEANUP_FD int temporary_fd = -1, cache_fd = -1;
    int rc = lock(l->lock_fd, STEP_BYTE + l->id, err);
    if (rc < 0 || (rc = file_make_dir(l->top_fd, names[l->id], 0700, 0, &l->work_fd, err)) < 0)
        return rc;
    use_cache &= !file_exists(l->work_fd, RESTIC_LANE_TEMPORARY);
    if ((!use_cache && path_remove_tree(l->work_fd, RESTIC_LANE_CACHE) < 0) ||
        path_remove_tree(l->work_fd, RESTIC_LANE_TEMPORARY) < 0)
        return err_set_errno(err, "cannot remove the temporary files of restic");
    rc = file_make_dir(l->work_fd, RESTIC_LANE_TEMPORARY, 0700, 0, &temporary_fd, err);
    return rc < 0 ? rc : file_make_dir(l->work_fd, RESTIC_LANE_CACHE, 0700, 0, &cache_fd, err);
}

static bool cache_fits(const struct restic_lane *l)
{
    int64_t usage[4] = {0};
    return usage_of_tree(l->work_fd, RESTIC_LANE_CACHE, usage) == 0 &&
           usage[USAGE_DISK_BYTES] <= MAX_CACHE_BYTES &&
           image_space_check(l->work_fd, 0, NULL) == 0;
}

void restic_lane_close(struct restic_lane *l, bool keep_cache)
{
    if (l->work_fd >= 0 &&
        (keep_cache && cache_fits(l) ? path_remove_tree(l->work_fd, RESTIC_LANE_TEMPORARY)
                                     : path_remove_tree(l->top_fd, names[l->id])) < 0)
        log_warn("cannot remove the temporary files of restic: %s", strerror(errno));
    path_close(&l->work_fd);
    path_close(&l->lock_fd);
    path_close(&l->top_fd);
    *l = (struct restic_lane)RESTIC_LANE_CLOSED;
}

/* A pidfd, or -1. Looking twice shows that the process ID has not been used again. */
static int open_holder(int lock_fd, off_t byte)
{
    const pid_t pid = holder(lock_fd, byte);
    int fd = -1;
    if (pid && process_pidfd(pid, &fd) == 0 && holder(lock_fd, byte) == pid)
        return fd;
    path_close(&fd);
    return -1;
}

/* Children share a lock of the open file description. */
int restic_lane_occupy(const struct restic_lane *l, struct err *err)
{
    struct flock lock = range(PROCESSES_BYTE + l->id);
    for (int waited_ms = 0; fcntl(l->lock_fd, F_OFD_SETLK, &lock) < 0; waited_ms += POLL_MS) {
        if (errno != EAGAIN)
            return err_set_errno(err, CANNOT_LOCK);
        if (waited_ms >= OCCUPY_LIMIT_MS)
            return err_set(err, E_TIMEOUT,
                           "an earlier run of restic is stuck in the kernel: bring back the file "
                           "system of its target, or unmount that with --force");
        (void)!fd_wait_readable(-1, POLL_MS);
    }
    return 0;
}

int restic_lane_stop(const struct restic_lane *l, struct err *err)
{
    CLEANUP_FD const int step = open_holder(l->lock_fd, STEP_BYTE + l->id);
    if (step < 0)
        return 0;
    (void)!process_signal(step, STOP_SIGNAL);
    if (fd_wait_readable(step, STOP_GRACE_MS) == 0)
        return 0;
    (void)!process_signal(step, SIGKILL);
    if (fd_wait_readable(step, STOP_LIMIT_MS - STOP_GRACE_MS) == 0)
        return 0;
    return err_set(err, E_TIMEOUT, "restic is stuck in the kernel: check its disks");
}

bool restic_lane_is_stopped(void)
{
    sigset_t pending;
    return sigpending(&pending) == 0 && sigismember(&pending, STOP_SIGNAL);
}

int restic_lane_announce_restore(const struct restic_lane *l, struct err *err)
{
    return lock(l->lock_fd, RESTORE_BYTE, err);
}

/* In the sandbox, the holder has no process ID. */
bool restic_lane_sees_restore(int lock_fd)
{
    struct flock l = range(RESTORE_BYTE);
    return fcntl(lock_fd, F_GETLK, &l) == 0 && l.l_type != F_UNLCK;
}

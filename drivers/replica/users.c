/* What keeps a device open: processes and mounts. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/replica/replica_int.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/mountinfo.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/boot/disk_users.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { TABLE_MAX_BYTES = 256 * 1024 * 1024, PROC_FILE_MAX_BYTES = 1024 * 1024 };

/* ---- processes ---- */

/* What follows the first `key` in /proc/PID/FILE, until the next call; NULL if there is none. */
static const char *find_in(int pid, const char *file, const char *key, char *buffer)
{
    char path[REPLICA_WORD_BYTES];
    size_t n;
    STR_MUST_FORMAT(path, sizeof path, "/proc/%d/%s", pid, file);
    const char *at = file_read(FILE_HERE, path, buffer, PROC_FILE_MAX_BYTES, &n, NULL) == 0
                         ? strstr(buffer, key)
                         : NULL;
    return at ? at + strlen(key) : NULL;
}

static long long status_number(int pid, const char *key, char *buffer)
{
    const char *text = find_in(pid, "status", key, buffer);
    return text ? strtoll(text, NULL, 10) : -1;
}

static bool is_spared(const struct replica_job *job, int pid, char *buffer)
{
    if (pid == 1 || pid == getpid() || pid == job->runtime || pid == job->supervisor)
        return true;
    const long long user = status_number(pid, "\nUid:", buffer);
    return user >= OWN_USERS_FIRST && user < OWN_USERS_FIRST + OWN_USERS_COUNT &&
           status_number(pid, "\nPPid:", buffer) == job->supervisor;
}

static bool is_container_with_mount(const struct replica_job *job, int pid, char *buffer)
{
    char device[REPLICA_WORD_BYTES];
    STR_MUST_FORMAT(device, sizeof device, " %d:%u /", REPLICA_DRBD_MAJOR, job->minor);
    return find_in(pid, "cgroup", "/kubepods/", buffer) &&
           find_in(pid, "mountinfo", device, buffer);
}

static int kill_processes(const struct replica_job *job, bool also_for_mounts)
{
    const dev_t device = makedev(REPLICA_DRBD_MAJOR, job->minor);
    char *buffer = mem_alloc(PROC_FILE_MAX_BYTES);
    DIR *proc = buffer ? opendir("/proc") : NULL;
    int count = proc ? 0 : err_set_errno(job->err, "cannot list the processes");
    for (const char *name; count >= 0 && proc && (name = path_next_name(proc));) {
        const int pid = (int)strtol(name, NULL, 10);
        CLEANUP_FD int pidfd = -1; /* the ID may be reused meanwhile */
        if (pid <= 0 || process_pidfd(pid, &pidfd) < 0)
            continue;
        const bool is_user = disk_users_include(device, pid) ||
                             (also_for_mounts && is_container_with_mount(job, pid, buffer));
        if (!is_user || is_spared(job, pid, buffer))
            continue;
        if (status_number(pid, "\nPPid:", buffer) == job->runtime)
            (void)!process_signal(pidfd, REPLICA_RELEASE_SIGNAL);
        if (process_signal(pidfd, SIGKILL) == 0)
            count++;
        else if (errno != ESRCH)
            count = err_set_errno(job->err, "cannot kill process %d", pid);
    }
    if (proc)
        closedir(proc);
    mem_free(buffer);
    if (count > 0)
        log_warn("killed %d processes that used /dev/drbd%u", count, job->minor);
    return count;
}

int replica_kill_users(const struct replica_job *job)
{
    return kill_processes(job, false);
}

/* ---- mounts ---- */

/* The later ones first. */
static int read_mounts(const struct replica_job *job, struct arena *a,
                       struct mountinfo_entry **ret_first)
{
    char device[REPLICA_WORD_BYTES];
    STR_MUST_FORMAT(device, sizeof device, "%d:%u", REPLICA_DRBD_MAJOR, job->minor);
    arena_init(a, TABLE_MAX_BYTES);
    const int rc = mountinfo_read(a, ret_first, job->err);
    for (struct mountinfo_entry **link = ret_first; rc == 0 && *link;)
        if (cstr_eq((*link)->device, device))
            link = &(*link)->next;
        else
            *link = (*link)->next;
    return rc;
}

/* By the end of the path, because the data directory may be reached through a link. */
static bool is_main(const char *point)
{
    const char *name = strrchr(point, '/');
    return name && str_ends(str_make(point, (size_t)(name - point)), STR("/" REPLICA_MOUNTS));
}

int replica_is_mounted(const struct replica_job *job)
{
    CLEANUP_ARENA struct arena a = {0};
    struct mountinfo_entry *e = NULL;
    const int rc = read_mounts(job, &a, &e);
    while (rc == 0 && e && !is_main(e->point))
        e = e->next;
    return rc < 0 ? rc : e != NULL;
}

/* Removing a mount point detaches what other namespaces have mounted there. Those that a host's
 * owner has created stay. */
static void remove_mount_points(const struct replica_job *job, const struct mountinfo_entry *e)
{
    char point[PATH_MAX];
    for (; e; e = e->next)
        if (is_main(e->point) || strstr(e->point, "/volumes/kubernetes.io~"))
            (void)rmdir(e->point);
    if (job->call->name[0] &&
        str_format(point, sizeof point, "%s/" REPLICA_MOUNTS "/%s", job->data_dir, job->call->name))
        (void)rmdir(point);
}

static bool is_claimed(const struct replica_job *job)
{
    char path[REPLICA_WORD_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "/dev/drbd%u", job->minor);
    CLEANUP_FD const int fd = open(path, O_RDONLY | O_EXCL | O_CLOEXEC);
    return fd < 0 && errno == EBUSY;
}

/* It keeps the sources of a new container's mounts open for a few seconds. Whoever closes the last
 * file of a detached file system waits for its device, which the runtime's loop must not. */
static int wait_for_runtime(const struct replica_job *job)
{
    for (int round = 0; round < 2 * REPLICA_WAIT_ROUNDS; round++) {
        if (!disk_users_include(makedev(REPLICA_DRBD_MAJOR, job->minor), job->runtime))
            return 0;
        usleep(REPLICA_WAIT_US);
    }
    return err_set(job->err, E_BUSY, "a container that uses /dev/drbd%u is starting", job->minor);
}

int replica_unmount(const struct replica_job *job)
{
    CLEANUP_ARENA struct arena a = {0};
    struct mountinfo_entry *first = NULL;
    int rc = replica_kill_users(job);
    if (rc < 0 || (rc = wait_for_runtime(job)) < 0 || (rc = read_mounts(job, &a, &first)) < 0)
        return rc;
    /* A mount may have gone with its peer. */
    for (const struct mountinfo_entry *e = first; e; e = e->next)
        if (mount_detach(e->point) < 0 && errno != EINVAL && errno != ENOENT)
            return err_set_errno(job->err, "cannot unmount %s", e->point);
    remove_mount_points(job, first);
    if (is_claimed(job) && (rc = kill_processes(job, true)) < 0)
        return rc;
    for (int round = 0; round < REPLICA_WAIT_ROUNDS && is_claimed(job); round++)
        usleep(REPLICA_WAIT_US);
    return 0; /* REPLICA_DEMOTE reports a device that is still open */
}

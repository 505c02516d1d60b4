/* The commands' side of a cluster. See lib/port/dev_cluster.h. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/host_cleanup.h"

#define KUBECONFIG_FILE "node1" DEV_DATA_DIR "/admin.kubeconfig"

enum { PASTA_START_MS = 60 * 1000, KUBECONFIG_BYTES = 1024 * 1024, NODE_POLL_MS = 10 };

int dev_lock_directory(const char *path, bool create, bool wait, int *ret_fd, struct err *err)
{
    for (;;) { /* the command that had the lock may have removed the directory */
        struct stat st;
        int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), rc = 0;
        if (fd < 0 && errno == ENOENT && create)
            rc = file_make_dir(FILE_HERE, path, 0700, (uid_t)-1, &fd, err);
        else if (fd < 0)
            rc = err_set_errno(err, "%s", path);
        if (rc < 0)
            return rc;
        if (flock(fd, LOCK_EX | (wait ? 0 : LOCK_NB)) < 0 || fstat(fd, &st) < 0) {
            rc = err_set_errno(err, "cannot lock %s", path);
        } else if (st.st_nlink) {
            *ret_fd = fd;
            return 0;
        }
        close(fd);
        if (rc < 0)
            return rc;
    }
}

/* ---- starting ---- */

int dev_start(const struct dev_plan *plan, int dir_fd, const struct dev_listeners *listeners,
              int *ret_channel, struct err *err)
{
    int ends[2];
    pid_t watcher;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set_errno(err, "cannot start the cluster");
    const struct dev_launch launch = {plan, listeners, dir_fd, ends[1]};
    const int rc = subprocess_fork(dev_watcher_main, &launch, &watcher) < 0
                       ? err_set_errno(err, "cannot start the cluster")
                       : 0;
    close(ends[1]);
    if (rc < 0)
        close(ends[0]);
    else
        *ret_channel = ends[0];
    return rc;
}

static int receive(int channel, struct err *err)
{
    struct err said = {0};
    ssize_t n = read(channel, &said, sizeof said);
    if (n < 0 && errno == ECONNRESET) /* it left a request unread; its message follows */
        n = read(channel, &said, sizeof said);
    if (n != sizeof said)
        return err_set(err, E_IO, "the cluster was stopped while it started");
    return said.code ? err_set(err, said.code, "%s", said.text) : 0;
}

int dev_watch(int channel, int delay_ms, struct err *err)
{
    return fd_wait_readable(channel, delay_ms) == -E_TIMEOUT ? 0 : receive(channel, err);
}

static int request(int channel, enum dev_request what, struct err *err)
{
    const char byte = (char)what;
    return send(channel, &byte, 1, MSG_NOSIGNAL) == 1 ? 0 : receive(channel, err);
}

int dev_start_workers(int channel, struct err *err)
{
    return request(channel, DEV_START_WORKERS, err);
}

int dev_detach(int channel, struct err *err)
{
    const int rc = request(channel, DEV_DETACH, err);
    if (rc == 0 && fd_wait_readable(channel, PASTA_START_MS) < 0)
        return err_set(err, E_TIMEOUT, "pasta does not start");
    return rc < 0 ? rc : receive(channel, err);
}

static int copy_kubeconfig(const void *ctx, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    CLEANUP_FD int fd = -1;
    int copy;
    buf_init(&text, KUBECONFIG_BYTES);
    if (path_open_in(*(const int *)ctx, KUBECONFIG_FILE, O_RDONLY | O_NONBLOCK, 0, &fd) < 0)
        return err_set_errno(err, KUBECONFIG_FILE);
    return fd_read_to_buf(fd, &text, err)
               ?: file_memory("kubeconfig", buf_str(&text), &copy, err)
               ?: copy;
}

int dev_copy_kubeconfig(int dir_fd, int *ret_fd, struct err *err)
{
    const int fd = dev_users_call(copy_kubeconfig, &dir_fd, err);
    if (fd >= 0)
        *ret_fd = fd;
    return fd < 0 ? fd : 0;
}

/* ---- stopping ---- */

/* -1: it does not run. 0: it is outside the caller's PID namespace. */
static pid_t find_launcher(int dir_fd)
{
    CLEANUP_FD int fd = -1;
    struct flock lock = {.l_type = F_WRLCK};
    if (path_open_in(dir_fd, DEV_LOCK_FILE, O_RDONLY, 0, &fd) < 0 || fcntl(fd, F_GETLK, &lock) < 0)
        return -1;
    return lock.l_type == F_UNLCK ? -1 : lock.l_pid;
}

bool dev_is_running(int dir_fd)
{
    return find_launcher(dir_fd) >= 0;
}

/* The caller closes *ret_pidfd in any case. */
static bool signal_launcher(int dir_fd, int signal, int *ret_pidfd)
{
    const pid_t pid = find_launcher(dir_fd);
    /* The second look shows that the descriptor is of that process. */
    return pid > 0 && process_pidfd(pid, ret_pidfd) == 0 && find_launcher(dir_fd) == pid &&
           process_signal(*ret_pidfd, signal) == 0;
}

int dev_stop(int dir_fd, bool orderly, struct err *err)
{
    CLEANUP_FD int pidfd = -1;
    if (signal_launcher(dir_fd, orderly ? SIGTERM : SIGKILL, &pidfd))
        (void)!fd_wait_readable(pidfd, orderly ? 2 * DEV_STOP_MS : DEV_STOP_MS);
    const int rc = dev_cgroup_end(dir_fd, err);
    if (rc == 0 && dev_is_running(dir_fd))
        return err_set(err, E_BUSY,
                       "the cluster cannot be stopped from here: use the container or the user "
                       "that started it");
    return rc;
}

/* Only nodes' directories can have files of other users. */
static int erase(const void *ctx, void *result)
{
    const int dir_fd = *(const int *)ctx;
    struct err *err = result;
    DIR *list = path_open_dir(dir_fd, ".");
    int rc = list ? 0 : err_set_errno(err, "cannot list the directory");
    for (const char *name; list && rc == 0 && (name = path_next_name(list));) {
        struct stat st;
        if (path_stat_cached(dir_fd, name, &st) == 0 && S_ISDIR(st.st_mode))
            rc = dev_users_enter(false, err);
        if (rc == 0 && !cstr_eq(name, DEV_DELETED_FILE))
            rc = host_remove_path(dir_fd, name, err);
    }
    if (list)
        closedir(list);
    return rc < 0 || host_remove_path(dir_fd, DEV_DELETED_FILE, err) < 0;
}

int dev_erase(int dir_fd, struct err *err)
{
    const struct subprocess_function f = {.name = "the removal", .fn = erase, .ctx = &dir_fd};
    struct err why;
    const int status = subprocess_call(&f, &why, sizeof why, err);
    return status > 0 ? err_set(err, why.code ? why.code : E_IO, "%s", why.text) : status;
}

/* ---- single nodes ---- */

struct dev_marks dev_marks_of(unsigned index)
{
    struct dev_marks m;
    STR_MUST_FORMAT(m.stopping, sizeof m.stopping, "node%u.stopping", index + 1);
    STR_MUST_FORMAT(m.stopped, sizeof m.stopped, "node%u.stopped", index + 1);
    return m;
}

int dev_marks_remove(int dir_fd, unsigned index, struct err *err)
{
    const struct dev_marks m = dev_marks_of(index);
    return host_remove_path(dir_fd, m.stopping, err) ?: host_remove_path(dir_fd, m.stopped, err);
}

bool dev_node_is_stopped(int dir_fd, unsigned index)
{
    const struct dev_marks m = dev_marks_of(index);
    return file_exists(dir_fd, m.stopping) || file_exists(dir_fd, m.stopped);
}

static int announce_marks(int dir_fd, struct err *err)
{
    CLEANUP_FD int pidfd = -1;
    return signal_launcher(dir_fd, SIGUSR1, &pidfd)
               ? 0
               : err_set(err, E_BUSY, "use the container or the user that started the cluster");
}

int dev_node_start(int dir_fd, unsigned index, struct err *err)
{
    if (!dev_node_is_stopped(dir_fd, index))
        return 0;
    return dev_marks_remove(dir_fd, index, err) ?: announce_marks(dir_fd, err);
}

int dev_node_stop(int dir_fd, unsigned index, struct err *err)
{
    CLEANUP_FD int fd = -1;
    const struct dev_marks m = dev_marks_of(index);
    if (path_open_in(dir_fd, m.stopping, O_WRONLY | O_CREAT, 0600, &fd) < 0)
        return err_set_errno(err, "cannot create %s", m.stopping);
    int rc = announce_marks(dir_fd, err);
    for (int waited_ms = 0; rc == 0 && file_exists(dir_fd, m.stopping); waited_ms += NODE_POLL_MS) {
        if (waited_ms >= DEV_STOP_MS)
            rc = err_set(err, E_TIMEOUT,
                         "node%u does not stop; if an earlier version started the cluster, stop "
                         "and start all of it first",
                         index + 1);
        poll(NULL, 0, NODE_POLL_MS);
    }
    if (rc < 0)
        (void)!dev_node_start(dir_fd, index, &(struct err){0});
    return rc;
}

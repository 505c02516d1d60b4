/* Lifecycle operations on an existing container: start, exec, kill, delete. See
 * lib/port/standalone.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/launch/report.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/port/file.h"

enum { END_PATIENCE_MS = 30000, PIDS_BYTES = 32 * 1024 * 1024 };

bool standalone_is_rootless(void)
{
    return !process_is_real_root();
}

void standalone_vocabulary(struct buf *mount_options, struct buf *capabilities)
{
    prepare_mount_options(mount_options);
    for (int i = 0; caps_name(i); i++)
        buf_printf(capabilities, "%sCAP_%s", i ? " " : "", caps_name(i));
}

bool standalone_knows_capability(const char *name)
{
    return caps_number(str_of(name)) >= 0;
}

static bool ends(const struct standalone *c)
{
    struct pollfd end = {c->pidfd, POLLIN, 0};
    return poll(&end, 1, END_PATIENCE_MS) > 0;
}

int standalone_start(struct standalone *c, const struct container_spec *s, struct err *err)
{
    struct launch_report r;
    int rc = standalone_notify_listen(c, err);
    if (rc < 0)
        return rc;
    /* Also for reading: a process that dies just now causes no SIGPIPE. */
    int gate = openat(c->dir, "gate", O_RDWR | O_CLOEXEC);
    int report = openat(c->dir, "report", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    /* Of several who start it at once, one can remove the gate. */
    if (gate < 0 || report < 0 || unlinkat(c->dir, "gate", 0) < 0)
        return errno == ENOENT
                   ? err_set(err, E_CONFLICT, "cannot start an already running container")
                   : err_set_errno(err, "signal the container to start");
    if (write(gate, "", 1) < 0 || fcntl(report, F_SETFL, 0) < 0)
        return err_set_errno(err, "signal the container to start");
    launch_report_receive(report, &r);
    if (r.err.code) {
        ends(c);
        return err_set(err, r.err.code, "%s", r.err.text);
    }
    c->status = STANDALONE_RUNNING;
    return standalone_hooks(c, s, CONTAINER_POSTSTART, err);
}

int standalone_exec(struct standalone *c, const struct container_spec *s,
                    struct standalone_process *p, struct err *err)
{
    struct spawning w;
    int cgroup, rc = standalone_cgroup_of_exec(c, p->sub_cgroup, &cgroup, err);
    if (rc < 0)
        return rc;
    spawning_init(&w, c, s, p);
    w.p.flags |= PLAN_EXEC;
    if (cgroup >= 0)
        spawning_give(&w, LAUNCHER_CGROUP, cgroup);
    if ((rc = prepare_process(&w.p, s, err)) == 0 && (rc = spawning_join(&w, err)) == 0)
        rc = spawning_run(&w, err);
    spawning_done(&w);
    return rc;
}

/* Frozen meanwhile, so that no process is missed and no pid is given out again. */
static int signal_all(struct standalone *c, int signal, struct err *err)
{
    struct buf pids CLEANUP_BUF;
    buf_init(&pids, PIDS_BYTES);
    int rc = standalone_freeze(c, true, err);
    if (rc == 0)
        rc = standalone_pids(c, &pids, err);
    struct str rest = buf_str(&pids), line;
    for (int64_t pid; str_split(&rest, '\n', &line);)
        if (str_to_i64(line, &pid) == 0 && pid > 0)
            kill((pid_t)pid, signal);
    int thawed = c->status == STANDALONE_PAUSED ? 0 : standalone_freeze(c, false, err);
    if (!file_exists(c->cgroup_dir, "cgroup.procs")) /* all have ended, and systemd has tidied up */
        return 0;
    return rc < 0 ? rc : thawed;
}

int standalone_signal(struct standalone *c, int signal, bool all, struct err *err)
{
    if (!c->pid && !all)
        return err_set(err, E_CONFLICT, "container not running");
    /* Without a PID namespace of its own, the others would not end with the first. A group that
     * outlives the container is spared cgroup.kill: from Linux 6.14 on that also kills what is
     * cloned into it later. */
    if (signal == SIGKILL && c->cgroup_dir >= 0 && c->own_cgroup &&
        cgroup_kill(c->cgroup_root, c->cgroup) == 0)
        all = true;
    else if (all && c->cgroup_dir >= 0)
        return signal_all(c, signal, err);
    if (c->pid && process_signal(c->pidfd, signal) < 0 && !(all && errno == ESRCH))
        return errno == ESRCH ? err_set(err, E_CONFLICT, "container not running")
                              : err_set_errno(err, "signal %d", signal);
    return 0;
}

int standalone_delete(struct standalone *c, const struct container_spec *s, struct err *err)
{
    /* With a cgroup, that tells of the end: a process 1 lingers until others have reaped their
     * execs. */
    if (c->pid && process_signal(c->pidfd, SIGKILL) == 0 && c->cgroup_dir < 0 && !ends(c))
        return err_set(err, E_BUSY, "process %d did not exit within %d s", c->pid,
                       END_PATIENCE_MS / 1000);
    /* A foreground `run` and a `delete --force` both come here. The second must not touch what has
     * the same name by then. */
    struct stat st;
    int turn = openat(c->dir, "config.json", O_RDONLY | O_CLOEXEC);
    flock(turn, LOCK_EX);
    if (fstat(c->dir, &st) == 0 && st.st_nlink == 0)
        return 0;
    int rc = standalone_cgroup_end(c, err);
    if (rc < 0)
        return rc;
    if (unlinkat(c->dir, "mounted", 0) == 0 && mount_detach(c->rootfs) < 0 && errno != ENOENT &&
        errno != EINVAL)
        return err_set_errno(err, "unmount %s", c->rootfs);
    if ((rc = path_remove_tree(c->root_dir, c->id)) < 0 && rc != -E_NOT_FOUND)
        return err_set_errno(err, "remove %s/%s", c->root, c->id);
    c->status = STANDALONE_STOPPED;
    c->pid = 0;
    return standalone_hooks(c, s, CONTAINER_POSTSTOP, err);
}

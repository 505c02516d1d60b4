/* The cgroup of a standalone container. Unlike for pods, a limit that cannot be set is an error,
 * because there is no Node on which to report it. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/runtime/cgroup.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"

#define V1_REMEDY "this runtime uses cgroup v2: boot with systemd.unified_cgroup_hierarchy=1"

enum { PATIENCE_MS = 30000, DEPTH = 64, FILE_BYTES = 16 * 1024 };

int standalone_cgroup_put(int dir, const char *file, struct str value)
{
    int fd = openat(dir, file, O_WRONLY | O_CLOEXEC);
    int rc = fd < 0 || write(fd, value.p, value.n) < 0 ? -err_from_errno(errno) : 0;
    if (fd >= 0)
        close(fd);
    return rc;
}

struct str standalone_cgroup_file(const struct standalone *c, struct arena *a, const char *name)
{
    char text[FILE_BYTES];
    size_t n;
    if (file_read(c->cgroup_dir, name, text, sizeof text, &n, NULL) < 0)
        return STR("");
    struct str copy = arena_str(a, str_trim(str_make(text, n)));
    return copy.p ? copy : STR("");
}

static int need_group(const struct standalone *c, struct err *err)
{
    return c->cgroup_dir >= 0 ? 0
                              : err_set(err, E_UNSUPPORTED, "container %s has no cgroup", c->id);
}

/* ---- limits ---- */

/* By the lines "4:cpu,cpuacct:/" of the process. */
static bool is_bound_to_v1(struct arena *a, struct str controller)
{
    struct str lines = {0}, line, names, name;
    if (standalone_read(a, FILE_HERE, "/proc/self/cgroup", &lines, NULL) < 0)
        return false;
    while (str_split(&lines, '\n', &line) && str_split(&line, ':', &name) &&
           str_split(&line, ':', &names))
        while (str_split(&names, ',', &name))
            if (str_eq(name, str_is(controller, "io") ? STR("blkio") : controller))
                return true;
    return false;
}

/* Engines send these unasked, and they hold without a controller. */
static bool asks_nothing(const struct container_pair *limit)
{
    int64_t weight;
    return cstr_eq(limit->value, "max") ||
           (cstr_eq(limit->name, "cpu.weight") && str_to_i64(str_of(limit->value), &weight) == 0 &&
            weight == container_cpu_weight(1024));
}

static int put_limit(struct standalone *c, const struct container_pair *limit, struct err *err)
{
    struct str lines = str_trim(str_of(limit->value)), line;
    struct str controller = str_make(limit->name, strcspn(limit->name, "."));
    int rc = 0;
    while (rc == 0 && str_split(&lines, '\n', &line))
        rc = standalone_cgroup_put(c->cgroup_dir, limit->name, line);
    if (rc == 0)
        return 0;
    if (errno != ENOENT)
        return err_set_errno(err, "cgroup %s: %s = %s", c->cgroup, limit->name, limit->value);
    if (asks_nothing(limit))
        return 0;
    if (is_bound_to_v1(c->a, controller))
        return err_set(err, E_UNSUPPORTED,
                       "%s = %s: this host has the " STR_FMT
                       " controller in cgroup v1, and " V1_REMEDY ", or set no such limit",
                       limit->name, limit->value, STR_ARG(controller));
    if (cstr_eq(limit->name, "memory.swap.max") &&
        cstr_eq(limit->value, "0")) /* a kernel without swap */
        return 0;
    return err_set(err, E_UNSUPPORTED, "cgroup %s has no %s; its controllers are \"%s\"", c->cgroup,
                   limit->name, standalone_cgroup_file(c, c->a, "cgroup.controllers").p);
}

int standalone_limit(struct standalone *c, const struct container_pair *limits, size_t count,
                     struct err *err)
{
    int rc = count ? need_group(c, err) : 0;
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = put_limit(c, &limits[i], err);
    return rc;
}

/* ---- making ---- */

static int make(struct standalone *c, const char *path, struct err *err)
{
    int fd, rc = 0;
    if (file_exists(FILE_HERE, "/sys/fs/cgroup/memory/tasks") &&
        !file_exists(FILE_HERE, "/sys/fs/cgroup/unified/cgroup.procs"))
        return err_set(err, E_UNSUPPORTED, "this host has only cgroup v1, and " V1_REMEDY);
    if (c->cgroup_root < 0 && (rc = cgroup_root_open(&c->cgroup_root, err)) < 0)
        return rc;
    const char *below = path + strspn(path, "/");
    bool existed = !below[0] || file_exists(c->cgroup_root, below);
    if ((rc = cgroup_make_among_others(c->cgroup_root, path, &fd, err)) < 0)
        return rc;
    if (existed && faccessat(fd, "cgroup.procs", W_OK, 0) < 0)
        return err_set_errno(err, "cgroup %s", path);
    /* Deleting the container kills all that is in its group. */
    if (existed && (cgroup_read(fd, "cgroup.events", "populated") ||
                    cgroup_read(fd, "cgroup.events", "frozen")))
        return err_set(
            err, E_BUSY,
            "container's cgroup is not empty, or is frozen: %s; name another in linux.cgroupsPath",
            path);
    c->cgroup = path;
    c->cgroup_dir = fd;
    c->own_cgroup = !existed;
    return 0;
}

int standalone_cgroup_make(struct standalone *c, const char *path,
                           const struct standalone_options *o, struct err *err)
{
    if (path[0] != '/' && !(path = arena_printf(c->a, "/keelson-oci/%s", path[0] ? path : c->id)))
        return err_set(err, E_NOMEM, "out of memory");
    int rc = make(c, path, err);
    return rc < 0 && rc != -E_BUSY && o->rootless && !o->limit_count ? 0 : rc;
}

int standalone_cgroup_of_pid(struct arena *a, pid_t pid, const char **ret_path, struct err *err)
{
    char path[32];
    struct str lines, line;
    snprintf(path, sizeof path, "/proc/%d/cgroup", (int)pid);
    int rc = standalone_read(a, FILE_HERE, path, &lines, err);
    while (rc == 0 && str_split(&lines, '\n', &line))
        if (str_starts(line, STR("0::")) && (*ret_path = arena_strndup(a, line.p + 3, line.n - 3)))
            return 0;
    return rc < 0 ? rc
                  : err_set(err, E_UNSUPPORTED, "process %d is only in cgroup v1, and " V1_REMEDY,
                            (int)pid);
}

int standalone_cgroup_of_exec(struct standalone *c, const char *sub, int *ret_fd, struct err *err)
{
    int dir = c->cgroup_dir, rc = 0;
    *ret_fd = -1;
    if (dir < 0)
        return sub ? need_group(c, err) : 0;
    /* A container that hands its controllers on (systemd does) has no room at its top. */
    if (!sub && standalone_cgroup_file(c, c->a, "cgroup.subtree_control").n) {
        dir = c->cgroup_root;
        rc = standalone_cgroup_of_pid(c->a, c->pid, &sub, err);
    }
    if (rc == 0 && path_open_in(dir, sub ? sub : ".", O_RDONLY | O_DIRECTORY, 0, ret_fd) < 0)
        rc = err_set_errno(err, "cgroup %s of the container", sub ? sub : ".");
    return rc;
}

/* ---- its processes ---- */

/* Until cgroup.events says so, or the group is gone. The kernel tells of a change at most every 10
 * ms, so it is asked more often at first. */
static bool reaches(const struct standalone *c, const char *key, int64_t value)
{
    for (int waited = 0, pause_ms = 1; waited < PATIENCE_MS;
         waited += pause_ms, pause_ms = 1 + waited / 8) {
        int64_t now = cgroup_read(c->cgroup_dir, "cgroup.events", key);
        if (now == value || now < 0)
            return true;
        poll(NULL, 0, pause_ms);
    }
    return false;
}

int standalone_freeze(struct standalone *c, bool frozen, struct err *err)
{
    int rc = need_group(c, err);
    if (rc == 0 &&
        standalone_cgroup_put(c->cgroup_dir, "cgroup.freeze", str_of(frozen ? "1" : "0")) < 0)
        rc = err_set_errno(err, "cgroup %s: cgroup.freeze", c->cgroup);
    if (rc < 0 || !frozen || reaches(c, "frozen", 1))
        return rc;
    rc = standalone_freeze(c, false, err);
    return rc < 0 ? rc
                  : err_set(err, E_TIMEOUT,
                            "a process did not freeze within %d s; the container keeps running",
                            PATIENCE_MS / 1000);
}

static void collect(struct arena *a, int parent, const char *name, int depth, struct buf *out)
{
    struct str pids;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = fd < 0 ? NULL : fdopendir(fd);
    if (!d)
        return;
    if (standalone_read(a, fd, "cgroup.procs", &pids, NULL) == 0)
        buf_append_str(out, pids);
    for (const struct dirent *e; depth < DEPTH && (e = readdir(d));)
        if (e->d_type == DT_DIR && !cstr_eq(e->d_name, ".") && !cstr_eq(e->d_name, ".."))
            collect(a, fd, e->d_name, depth + 1, out);
    closedir(d);
}

int standalone_pids(struct standalone *c, struct buf *out, struct err *err)
{
    collect(c->a, c->cgroup_dir, ".", 0, out);
    if (out->failed || c->a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    return c->pid ? need_group(c, err) : 0;
}

bool standalone_watch(struct standalone *c, int timeout_ms)
{
    char text[256];
    struct pollfd fds[] = {
        {c->pidfd, POLLIN, 0},
        {openat(c->cgroup_dir, "memory.events", O_RDONLY | O_CLOEXEC), POLLPRI, 0}};
    /* Only what happens after a read is an event. */
    poll(fds, read(fds[1].fd, text, sizeof text) > 0 ? 2 : 1, timeout_ms);
    close(fds[1].fd);
    return !fds[0].revents;
}

int standalone_cgroup_end(struct standalone *c, struct err *err)
{
    if (c->cgroup_dir < 0)
        return 0;
    if (cgroup_read(c->cgroup_dir, "cgroup.events", "populated") == 1 &&
        standalone_signal(c, SIGKILL, true, err) == 0 && !reaches(c, "populated", 0))
        return err_set(err, E_BUSY, "processes of cgroup %s did not exit within %d s", c->cgroup,
                       PATIENCE_MS / 1000);
    if (c->own_cgroup && cgroup_remove(c->cgroup_root, c->cgroup) < 0 &&
        file_exists(c->cgroup_dir, "cgroup.procs"))
        return err_set(err, E_BUSY, "cgroup %s is still in use", c->cgroup);
    return 0;
}

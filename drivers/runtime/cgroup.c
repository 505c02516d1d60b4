/* See cgroup.h. */
#include "drivers/runtime/cgroup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/path_walk.h"
#include "lib/port/file.h"

#define CGROUP_OWN_LEAF "init"

/* The threaded ones come last: a cgroup with processes accepts them, but its children then accept no process. */
static const char *const controllers[] = {"memory", "io", "hugetlb", "rdma", "cpu", "pids", "cpuset"};

int cgroup_root_open(int *ret_fd, struct err *err)
{
    static const char *const places[] = {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        int fd = open(places[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0 && mount_magic(fd) == MOUNT_MAGIC_CGROUP2) {
            *ret_fd = fd;
            return 0;
        }
        if (fd >= 0)
            close(fd);
    }
    return mount_new("cgroup2", "cgroup2", NULL, MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_EXEC, ret_fd, err);
}

static int write_file(int dir, const char *file, const char *text)
{
    int fd = openat(dir, file, O_WRONLY | O_CLOEXEC), rc = 0;
    if (fd < 0)
        return -err_from_errno(errno);
    if (write(fd, text, strlen(text)) < 0)
        rc = -err_from_errno(errno);
    close(fd);
    return rc;
}

static struct str read_text(int dir, const char *file, char *buffer, size_t size)
{
    int fd = openat(dir, file, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, buffer, size);
    if (fd >= 0)
        close(fd);
    return str_make(buffer, n > 0 ? (size_t)n : 0);
}

int64_t cgroup_read(int fd, const char *file, const char *key)
{
    char text[4096];
    struct str rest = read_text(fd, file, text, sizeof text), line;
    int64_t v;
    if (!key)
        return str_to_i64(str_trim(rest), &v) == 0 ? v : -1;
    size_t n = strlen(key);
    while (str_split(&rest, '\n', &line))
        if (line.n > n && memcmp(line.p, key, n) == 0 && line.p[n] == ' ' &&
            str_to_i64(str_make(line.p + n + 1, line.n - n - 1), &v) == 0)
            return v;
    return -1;
}

int64_t cgroup_working_set(int fd)
{
    int64_t all = cgroup_read(fd, "memory.current", NULL), inactive = cgroup_read(fd, "memory.stat", "inactive_file");
    if (all < 0 || inactive < 0)
        return all;
    return all > inactive ? all - inactive : 0;
}

static bool among(struct str words, const char *name)
{
    struct str rest = str_trim(words), part;
    while (str_split(&rest, ' ', &part))
        if (str_is(part, name))
            return true;
    return false;
}

int cgroup_enable(int fd, const char *controller)
{
    char text[256];
    if (among(read_text(fd, "cgroup.subtree_control", text, sizeof text), controller))
        return 0;
    errno = 0;
    if (!among(read_text(fd, "cgroup.controllers", text, sizeof text), controller))
        return errno ? -err_from_errno(errno) : -E_NOT_FOUND;
    STR_MUST_FORMAT(text, sizeof text, "+%s", controller);
    return write_file(fd, "cgroup.subtree_control", text);
}

/* Those of other PID namespaces are listed as 0, and have to stay. */
static int move_processes(int from_fd, int to_fd, struct err *err)
{
    char text[4096], pid[16];
    struct str rest = read_text(from_fd, "cgroup.procs", text, sizeof text), line;
    while (str_find_byte(rest, '\n') >= 0 && str_split(&rest, '\n', &line)) {
        if (str_is(line, "0") || !str_copy(pid, sizeof pid, line))
            continue;
        if (write_file(to_fd, "cgroup.procs", pid) < 0 && errno != ESRCH)
            return err_set_errno(err, "cannot move process %s to the cgroup " CGROUP_OWN_LEAF, pid);
    }
    return 0;
}

/* One by one: one controller that is refused must not take the others along. */
static int enable_controllers(int fd, struct err *err)
{
    char text[32], all[256], enabled[256];
    struct str there = read_text(fd, "cgroup.controllers", all, sizeof all);
    struct str on = read_text(fd, "cgroup.subtree_control", enabled, sizeof enabled);
    int rc = 0;
    for (size_t i = 0; rc != -E_BUSY && i < sizeof controllers / sizeof controllers[0]; i++) {
        if (!among(there, controllers[i]) || among(on, controllers[i]))
            continue;
        STR_MUST_FORMAT(text, sizeof text, "+%s", controllers[i]);
        if (write_file(fd, "cgroup.subtree_control", text) < 0 && rc == 0)
            rc = err_set_errno(err, "cannot enable the %s controller", controllers[i]);
    }
    return rc;
}

/* A process may fork before it is moved, and an engine's exec adds others until a controller is on. */
int cgroup_vacate(int root_fd, struct err *err)
{
    enum { ROUNDS = 100 };
    CLEANUP_FD int fd = -1;
    char text[16];
    if (faccessat(root_fd, "cgroup.type", F_OK, 0) < 0)
        return 0;
    for (int i = 0; i < ROUNDS; i++) {
        if (!read_text(root_fd, "cgroup.procs", text, sizeof text).n && enable_controllers(root_fd, NULL) != -E_BUSY)
            return 0;
        if (fd < 0 && ((mkdirat(root_fd, CGROUP_OWN_LEAF, 0755) < 0 && errno != EEXIST) ||
                       path_open_in(root_fd, CGROUP_OWN_LEAF, O_RDONLY | O_DIRECTORY, 0, &fd) < 0))
            return err_set_errno(err, "cannot create the cgroup " CGROUP_OWN_LEAF);
        const int rc = move_processes(root_fd, fd, err);
        if (rc < 0)
            return rc;
    }
    return err_set(err, E_BUSY, "the root cgroup has processes that cannot be moved from here");
}

/* own: all cgroups below the root are the node's. */
static int make(int root_fd, const char *path, bool own, int *ret_fd, struct err *err)
{
    bool must_enable = false;
    struct str rest = str_of(path), part;
    char name[NAME_MAX + 1];
    int at = openat(root_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    while (at >= 0 && str_split(&rest, '/', &part)) {
        if (!part.n)
            continue;
        if (!str_copy(name, sizeof name, part) || cstr_eq(name, "..") || cstr_eq(name, ".")) {
            close(at);
            return err_set(err, E_BAD_REQUEST, "cgroup %s: bad path", path);
        }
        const int rc = enable_controllers(at, must_enable ? err : NULL);
        if (rc < 0 && must_enable) {
            close(at);
            return err_wrap(err, rc, "cgroup %s", path);
        }
        must_enable = own;
        int next = mkdirat(at, name, 0755) < 0 && errno != EEXIST
                       ? -1
                       : openat(at, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
        int keep = errno;
        close(at);
        errno = keep;
        at = next;
    }
    if (at < 0)
        return err_set_errno(err, "cgroup %s", path);
    *ret_fd = at;
    return 0;
}

int cgroup_make(int root_fd, const char *path, int *ret_fd, struct err *err)
{
    return make(root_fd, path, true, ret_fd, err);
}

int cgroup_make_among_others(int root_fd, const char *path, int *ret_fd, struct err *err)
{
    return make(root_fd, path, false, ret_fd, err);
}

/* ---- limits ---- */

static int put(int fd, const char *file, const char *value, struct err *err)
{
    int rc = write_file(fd, file, value);
    if (rc == -E_NOT_FOUND || rc == -E_PERM) /* no such controller here */
        return 0;
    return rc < 0 ? err_set(err, -rc, "%s = %s: %s", file, value, err_text(rc)) : 0;
}

int cgroup_apply(int fd, const struct container_resources *r, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < r->count; i++)
        rc = put(fd, r->files[i].name, r->files[i].value, err);
    return rc;
}

void cgroup_end_whole(int fd)
{
    int rc = write_file(fd, "memory.oom.group", "1");
    (void)rc; /* without the controller there is nothing to end it for */
}

int cgroup_freeze(int fd, bool frozen)
{
    const int rc = write_file(fd, "cgroup.freeze", frozen ? "1" : "0");
    return rc < 0 && faccessat(fd, "cgroup.procs", F_OK, 0) < 0 ? -E_NOT_FOUND : rc;
}

/* ---- the end ---- */

static int open_path(int root_fd, const char *path, int *ret_fd)
{
    while (*path == '/')
        path++;
    int fd = openat(root_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return -err_from_errno(errno);
    *ret_fd = fd;
    return 0;
}

int cgroup_kill(int root_fd, const char *path)
{
    int fd = -1, rc = open_path(root_fd, path, &fd);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    rc = write_file(fd, "cgroup.kill", "1");
    close(fd);
    return rc;
}

static int find_child(void *ctx, int dir_fd, const char *name)
{
    struct stat st;
    (void)ctx;
    return path_stat_cached(dir_fd, name, &st) == 0 && S_ISDIR(st.st_mode) ? PATH_WALK_ENTER : 0;
}

static int remove_child(void *busy, int dir_fd, const char *name, const struct stat *before)
{
    (void)before;
    *(bool *)busy |= unlinkat(dir_fd, name, AT_REMOVEDIR) < 0 && errno != ENOENT;
    return 0;
}

static int remove_below(int fd)
{
    bool busy = false;
    const int rc = path_walk(fd, ".", &(struct path_walk){.visit = find_child, .leave = remove_child, .ctx = &busy});
    close(fd);
    return busy ? -E_BUSY : rc;
}

int cgroup_remove(int root_fd, const char *path)
{
    int fd = -1, rc = open_path(root_fd, path, &fd);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    if ((rc = remove_below(fd)) < 0)
        return rc;
    while (*path == '/')
        path++;
    return unlinkat(root_fd, path, AT_REMOVEDIR) < 0 && errno != ENOENT ? -err_from_errno(errno) : 0;
}

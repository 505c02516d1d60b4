/* The cluster's cgroup. Where systemd runs, it is a delegated scope, which also works from a login
 * session, whose own cgroup belongs to root. Elsewhere it is next to or below the caller's. */
#include "drivers/runtime/cgroup.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define RECORD "cgroup"
#define PREFIX "keelson-dev-"
#define SCOPE  ".scope"
#define LEAF   "launcher"

enum { BUS_PATH_BYTES = 64, MARK_BYTES = 24, SCOPE_WAIT_MS = 30 * 1000 };

/* Paths here are relative to the root cgroup, and begin with "./". */
static bool read_own(char ret_path[PATH_MAX])
{
    char text[4 * PATH_MAX];
    size_t n;
    if (file_read(FILE_HERE, "/proc/self/cgroup", text, sizeof text, &n, NULL) < 0)
        return false;
    for (struct str rest = str_make(text, n), line; str_split(&rest, '\n', &line);)
        if (str_starts(line, STR("0::/")))
            return str_format(ret_path, PATH_MAX, ".%.*s", (int)line.n - 3, line.p + 3);
    return false;
}

static bool has_systemd(void)
{
    return file_exists(FILE_HERE, "/run/systemd/system");
}

/* Not by the environment, which su(1) and cron(8) do not set up. */
static bool find_bus(char ret_path[BUS_PATH_BYTES])
{
    if (geteuid() == 0)
        STR_MUST_COPY(ret_path, BUS_PATH_BYTES, STR("/run/dbus/system_bus_socket"));
    else
        snprintf(ret_path, BUS_PATH_BYTES, "/run/user/%u/bus", (unsigned)geteuid());
    return has_systemd() && file_exists(FILE_HERE, ret_path);
}

static bool is_delegated(int root_fd, const char *path)
{
    CLEANUP_FD int fd = -1;
    return path_open_in(root_fd, path, O_PATH | O_DIRECTORY, 0, &fd) == 0 &&
           faccessat(fd, ".", W_OK, 0) == 0 && faccessat(fd, "cgroup.procs", W_OK, 0) == 0;
}

/* The parent is preferred, because a cgroup with processes passes no controllers on. */
static bool find_delegated(int root_fd, char ret_path[PATH_MAX], bool *ret_is_own)
{
    char *slash = read_own(ret_path) ? strrchr(ret_path, '/') : NULL;
    if (!slash)
        return false;
    *slash = 0;
    *ret_is_own = !slash[1] || !is_delegated(root_fd, ret_path);
    if (*ret_is_own)
        *slash = '/';
    return is_delegated(root_fd, ret_path);
}

void dev_cgroup_check(struct buf *out)
{
    CLEANUP_FD int root_fd = -1;
    char bus[BUS_PATH_BYTES], path[PATH_MAX];
    bool is_own;
    const unsigned uid = geteuid();
    if (cgroup_root_open(&root_fd, NULL) < 0)
        buf_puts(out, "cgroup v2 is not mounted; run: sudo mount -t cgroup2 none /sys/fs/cgroup\n");
    else if (find_bus(bus) || find_delegated(root_fd, path, &is_own))
        return;
    else if (uid == 0 || !file_real_path(root_fd, path, sizeof path))
        buf_puts(out, "cgroups are read-only; run: sudo mount -o remount,rw /sys/fs/cgroup\n");
    else if (has_systemd())
        buf_printf(out,
                   "no cgroup is delegated to you, as systemd has no session bus for you; run: "
                   "sudo apt install dbus-user-session && sudo loginctl enable-linger %s && "
                   "sudo systemctl restart user@%u\n",
                   dev_user_name(), uid);
    else
        buf_printf(
            out,
            "no cgroup is delegated to you; run: sudo sh -c \"cd %s && mkdir -p "
            "user-%u/shell && chown -R %u user-%u && echo $$ >user-%u/shell/cgroup.procs\"\n",
            path, uid, uid, uid, uid);
}

/* systemd-run(1) would have to execute the process that it moves. */
static int request_scope(const char *bus, const char *unit, struct err *err)
{
    CLEANUP_BUF struct buf said = {0};
    char address[BUS_PATH_BYTES + 32], pid[16];
    buf_init(&said, sizeof err->text);
    STR_MUST_FORMAT(address, sizeof address, "--address=unix:path=%s", bus);
    snprintf(pid, sizeof pid, "%d", (int)getpid());
    /* clang-format off */
    const char *const argv[] = {
        "busctl", address, "call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1",
        "org.freedesktop.systemd1.Manager", "StartTransientUnit", "ssa(sv)a(sa(sv))", unit, "fail",
        "4",
        "PIDs", "au", "1", pid,
        "Delegate", "b", "true",
        "TasksMax", "t", "18446744073709551615",
        "CollectMode", "s", "inactive-or-failed",
        "0", NULL};
    /* clang-format on */
    const struct subprocess s = {.argv = argv,
                                 .streams = {SUBPROCESS_NULL, SUBPROCESS_NULL, SUBPROCESS_CAPTURE}};
    const int status = subprocess_run(&s, &said, err);
    return status <= 0 ? status
                       : err_set(err, E_UNAVAILABLE, "systemd does not create %s: " STR_FMT, unit,
                                 STR_ARG(str_trim(buf_str(&said))));
}

static int enter_scope(const char *bus, const char *unit, char ret_path[PATH_MAX], struct err *err)
{
    const int rc = request_scope(bus, unit, err);
    for (int waited = 0, pause_ms = 1; rc == 0 && waited < SCOPE_WAIT_MS;
         waited += pause_ms, pause_ms = 1 + waited / 8) {
        if (read_own(ret_path) && str_ends(str_of(ret_path), str_of(unit)))
            return 0;
        poll(NULL, 0, pause_ms);
    }
    return rc < 0 ? rc
                  : err_set(err, E_TIMEOUT, "systemd has not started %s; see: journalctl %s %s",
                            unit, geteuid() ? "--user-unit" : "--unit", unit);
}

/* Not synced: no cgroup survives a power cut. */
static int record(int dir_fd, const char *path, struct err *err)
{
    CLEANUP_FD int fd = -1;
    if (path_open_in(dir_fd, RECORD, O_WRONLY | O_CREAT | O_TRUNC, 0600, &fd) < 0)
        return err_set_errno(err, "cannot record the cgroup");
    return fd_write_all(fd, str_of(path), err);
}

static int create_directly(int root_fd, const char *name, int dir_fd, char ret_path[PATH_MAX],
                           struct err *err)
{
    CLEANUP_FD int parent_fd = -1, fd = -1;
    bool is_own = false;
    if (!find_delegated(root_fd, ret_path, &is_own) ||
        path_open_in(root_fd, ret_path, O_RDONLY | O_DIRECTORY, 0, &parent_fd) < 0 ||
        !str_append(ret_path, PATH_MAX, "/%s", name))
        return err_set(err, E_PERM, "no cgroup is delegated to you");
    const int rc = record(dir_fd, ret_path, err);
    if (rc < 0)
        return rc;
    /* Controllers would make a cgroup with processes threaded. The machine's root has no type. */
    if (is_own && file_exists(parent_fd, "cgroup.type"))
        return mkdirat(parent_fd, name, 0755) < 0 ? err_set_errno(err, "cgroup %s", ret_path) : 0;
    return cgroup_make(parent_fd, name, &fd, err);
}

static int move_self(int fd, struct err *err)
{
    CLEANUP_FD const int procs = openat(fd, "cgroup.procs", O_WRONLY | O_CLOEXEC);
    return procs < 0 || write(procs, "0", 1) < 0 ? err_set_errno(err, "cannot enter the scope") : 0;
}

/* The part of a cgroup's name that tells a cluster's directory from a copy, which has the record
 * too. */
static const char *mark_of(int dir_fd, char ret_text[MARK_BYTES])
{
    struct stat st;
    STR_MUST_FORMAT(ret_text, MARK_BYTES, "-%llx-",
                    fstat(dir_fd, &st) == 0 ? (unsigned long long)st.st_ino : 0);
    return ret_text;
}

int dev_cgroup_create(const char *name, int dir_fd, char ret_path[PATH_MAX], int *ret_fd,
                      int *ret_leaf_fd, struct err *err)
{
    CLEANUP_FD int root_fd = -1;
    char bus[BUS_PATH_BYTES], unit[NAME_MAX], mark[MARK_BYTES];
    const bool scope = find_bus(bus);
    unsigned suffix;
    crypto_random(&suffix, sizeof suffix);
    STR_MUST_FORMAT(unit, sizeof unit, PREFIX "%s%s%08x%s", name, mark_of(dir_fd, mark), suffix,
                    scope ? SCOPE : "");
    int rc = cgroup_root_open(&root_fd, err);
    if (rc == 0 && !scope)
        rc = create_directly(root_fd, unit, dir_fd, ret_path, err);
    else if (rc == 0 && (rc = enter_scope(bus, unit, ret_path, err)) == 0)
        rc = record(dir_fd, ret_path, err);
    if (rc < 0)
        return rc;
    if (path_open_in(root_fd, ret_path, O_RDONLY | O_DIRECTORY, 0, ret_fd) < 0 ||
        mkdirat(*ret_fd, LEAF, 0755) < 0 ||
        path_open_in(*ret_fd, LEAF, O_RDONLY | O_DIRECTORY, 0, ret_leaf_fd) < 0)
        return err_set_errno(err, "cgroup %s", ret_path);
    return scope ? move_self(*ret_leaf_fd, err) : 0;
}

/* An empty cgroup is also busy if a subordinate ID owns one below it. */
static int remove_as_caller(int root_fd, const char *path)
{
    const int rc = cgroup_remove(root_fd, path);
    return rc == -E_BUSY && geteuid() != 0 ? -E_PERM : rc;
}

/* If a scope's cgroup vanished, systemd might miss that it had become empty, and keep the unit.
 * The user's systemd cannot remove what a subordinate ID owns. */
static int release(const void *ctx, struct err *err)
{
    CLEANUP_FD int root_fd = -1;
    const char *path = ctx;
    char node[PATH_MAX];
    const int opened = cgroup_root_open(&root_fd, err);
    if (opened < 0 || !str_ends(str_of(path), STR(SCOPE)))
        return opened < 0 ? opened : remove_as_caller(root_fd, path);
    for (int i = 1; i <= DEV_NODES_MAX; i++)
        if (str_format(node, sizeof node, "%s/node%d", path, i) &&
            remove_as_caller(root_fd, node) == -E_PERM && geteuid() != 0)
            return -E_PERM;
    return 0;
}

int dev_cgroup_release(const char *path)
{
    return dev_users_call(release, path, &(struct err){0});
}

int dev_cgroup_end(int dir_fd, struct err *err)
{
    CLEANUP_FD int root_fd = -1, fd = -1;
    char path[PATH_MAX], mark[MARK_BYTES];
    size_t n;
    const char *name =
        file_read(dir_fd, RECORD, path, sizeof path, &n, NULL) == 0 ? strrchr(path, '/') : NULL;
    if (!name || !str_starts(str_of(name), STR("/" PREFIX)) ||
        !strstr(name, mark_of(dir_fd, mark)) || cgroup_root_open(&root_fd, NULL) < 0 ||
        path_open_in(root_fd, path, O_RDONLY | O_DIRECTORY, 0, &fd) < 0)
        return 0;
    int rc = cgroup_kill(fd, ".");
    for (int waited = 0, pause_ms = 1; waited < DEV_STOP_MS;
         waited += pause_ms, pause_ms = 1 + waited / 8) {
        if (cgroup_read(fd, "cgroup.events", "populated") != 1 &&
            (rc = dev_cgroup_release(path)) == 0)
            return 0;
        poll(NULL, 0, pause_ms);
    }
    return err_set(err, E_BUSY, "cannot remove the cgroup %s: %s", path + 1,
                   rc < 0 ? err_text(rc) : "its processes do not exit");
}

/*
 * Device nodes and symlinks of /dev. A user namespace cannot mknod, so the host's are bind-
 * mounted.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/launch/launch.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"

static mode_t type_of(const struct plan_device *d)
{
    return d->type == 'b' ? S_IFBLK : d->type == 'p' ? S_IFIFO : S_IFCHR;
}

static dev_t number_of(const struct plan_device *d)
{
    return d->type == 'p' ? 0 : makedev((unsigned)d->major, (unsigned)d->minor);
}

static int clone_if_it_is(const char *path, const struct plan_device *d)
{
    struct stat st;
    int fd = open(path, O_PATH | O_CLOEXEC), copy = -1;
    if (fd < 0)
        return -1;
    bool same =
        fstat(fd, &st) == 0 && (st.st_mode & S_IFMT) == type_of(d) && st.st_rdev == number_of(d);
    int rc = same ? mount_clone(fd, false, &copy) : -1;
    close(fd);
    return rc < 0 ? -1 : copy;
}

static int bind_node(int dir, const char *name, const struct plan_device *d, struct err *err)
{
    char by_number[64];
    int target, rc = 0, copy = clone_if_it_is(d->path, d);
    STR_MUST_FORMAT(by_number, sizeof by_number, "/dev/%s/%u:%u", d->type == 'b' ? "block" : "char",
                    (unsigned)d->major, (unsigned)d->minor);
    if (copy < 0 && (copy = clone_if_it_is(by_number, d)) < 0)
        return err_set(
            err, E_PERM,
            "device %s: cannot be created, and the host has it neither at that path nor as %s",
            d->path, by_number);
    if (path_make_file(dir, name, 0600, &target) < 0)
        rc = err_set_errno(err, "device %s", d->path);
    else {
        if (mount_attach(copy, target) < 0)
            rc = err_set_errno(err, "device %s", d->path);
        close(target);
    }
    close(copy);
    return rc;
}

/* The umask is 0. What the container has mounted in its place stays. */
static int make_node(int dir, const char *name, const struct plan_device *d, struct err *err)
{
    mode_t mode = type_of(d) | (mode_t)(d->mode & 0777);
    int rc = mknodat(dir, name, mode, number_of(d));
    if (rc < 0 && errno == EEXIST) {
        if (unlinkat(dir, name, 0) < 0 && (errno == EBUSY || errno == EROFS))
            return 0;
        rc = mknodat(dir, name, mode, number_of(d));
    }
    if (rc < 0 && errno == EPERM)
        return bind_node(dir, name, d, err);
    if (rc == 0 && (d->uid || d->gid))
        rc = fchownat(dir, name, (uid_t)d->uid, (gid_t)d->gid, AT_SYMLINK_NOFOLLOW);
    return rc < 0 ? err_set_errno(err, "device %s", d->path) : 0;
}

static int standard_devices(const struct launch *l, struct stat *ret_dev, struct err *err)
{
    static const struct plan_device nodes[] = {
        {"/dev/null", 'c', 1, 3, 0666, 0, 0},    {"/dev/zero", 'c', 1, 5, 0666, 0, 0},
        {"/dev/full", 'c', 1, 7, 0666, 0, 0},    {"/dev/random", 'c', 1, 8, 0666, 0, 0},
        {"/dev/urandom", 'c', 1, 9, 0666, 0, 0}, {"/dev/tty", 'c', 5, 0, 0666, 0, 0}};
    static const char *const links[][2] = {{"/proc/self/fd", "fd"},
                                           {"/proc/self/fd/0", "stdin"},
                                           {"/proc/self/fd/1", "stdout"},
                                           {"/proc/self/fd/2", "stderr"},
                                           {"pts/ptmx", "ptmx"}};
    int dev, rc = path_open_plain(l->root_fd, "/dev", O_PATH | O_DIRECTORY, false, &dev);
    if (rc == -E_NOT_FOUND)
        rc = path_make_dirs(l->root_fd, "/dev", 0755, 0, 0, &dev);
    if (rc < 0 || fstat(dev, ret_dev) < 0)
        return err_set_errno(err, "/dev of the container");
    for (size_t i = 0; rc == 0 && i < sizeof nodes / sizeof nodes[0]; i++)
        rc = make_node(dev, nodes[i].path + strlen("/dev/"), &nodes[i], err);
    for (size_t i = 0; rc == 0 && i < sizeof links / sizeof links[0]; i++)
        if (symlinkat(links[i][0], dev, links[i][1]) < 0 && errno != EEXIST)
            rc = err_set_errno(err, "/dev/%s", links[i][1]);
    if (rc == 0 && access("/proc/kcore", F_OK) == 0 && symlinkat("/proc/kcore", dev, "core") < 0 &&
        errno != EEXIST)
        rc = err_set_errno(err, "/dev/core");
    close(dev);
    return rc;
}

static int further_device(const struct launch *l, dev_t own, const struct plan_device *d,
                          struct err *err)
{
    const char *slash = strrchr(d->path, '/');
    char *parent = slash ? arena_strndup(l->a, d->path, (size_t)(slash - d->path)) : NULL;
    int dir, rc = 0;
    if (!parent || path_make_dirs(l->root_fd, parent[0] ? parent : "/", 0755, 0, 0, &dir) < 0)
        return err_set_errno(err, "device %s", d->path);
    /* A directory that was mounted from elsewhere, the machine's /dev perhaps, keeps what it has.
     */
    struct stat st;
    if (fstatat(dir, slash + 1, &st, AT_SYMLINK_NOFOLLOW) < 0 || st.st_dev == own)
        rc = make_node(dir, slash + 1, d, err);
    close(dir);
    return rc;
}

int launch_devices(const struct launch *l, struct err *err)
{
    const struct plan *p = l->plan;
    struct stat own = {0};
    int rc = p->flags & PLAN_DEVICES ? standard_devices(l, &own, err) : 0;
    for (size_t i = 0; rc == 0 && i < p->device_count; i++)
        if (!cstr_eq(p->devices[i].path, "/dev/ptmx")) /* that of the container's own devpts */
            rc = further_device(l, own.st_dev, &p->devices[i], err);
    return rc;
}

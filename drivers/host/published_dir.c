/* See published_dir.h. */
#include "drivers/host/published_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/mount_table.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"

#define MARK "trusted.keelson.published"

static bool is_same(int a, int b)
{
    struct stat x, y;
    return fstat(a, &x) == 0 && fstat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static bool has_files(int fd)
{
    DIR *list = path_open_dir(fd, ".");
    const char *name = NULL;
    while (list && (name = path_next_name(list)) && name[0] == '.')
        ;
    const bool found = name != NULL;
    if (list)
        closedir(list);
    return found;
}

/* The descriptor stays open for its lock. Without the mark, no later node replaces the mount. */
static void claim(int own_fd)
{
    const int fd = openat(own_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && (flock(fd, LOCK_SH | LOCK_NB) < 0 ||
                    (fsetxattr(fd, MARK, "1", 1, XATTR_CREATE) < 0 && errno != EEXIST)))
        close(fd);
}

int published_dir_mount(int own_fd, const char *path, bool cover)
{
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), target = -1, copy = -1;
    int rc = path_make_dirs(root, path, 0755, 0, 0, &target);
    if (rc < 0)
        return rc;
    claim(own_fd);
    if (is_same(own_fd, target))
        return 0;
    if (!cover && has_files(target))
        return -E_BUSY;
    rc = mount_clone(own_fd, false, &copy);
    if (rc == 0) /* or each mount on or below it would also appear in the data directory */
        rc = mount_set(copy, 0, 0, MOUNT_PRIVATE, false);
    return rc < 0 ? rc : mount_attach(copy, target);
}

/* Returns false if there is nothing more to detach. */
static bool detach_top(int own_fd, const char *path)
{
    CLEANUP_FD int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    char name[PATH_MAX];
    struct err err = {0};
    struct stat st;
    if (fd < 0 || !path_is_mount_root(fd) || is_same(own_fd, fd) || fstat(fd, &st) < 0)
        return false;
    if (st.st_nlink && (fgetxattr(fd, MARK, NULL, 0) < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0))
        return false;
    if (!realpath(path, name) || mount_table_detach_tree(name, &err) < 0) {
        log_warn("%s is still the mount of an earlier data directory (%s): reboot", path,
                 err.code ? err.text : strerror(errno));
        return false;
    }
    log_info("unmounted %s, which belonged to an earlier data directory", path);
    return true;
}

void published_dir_detach_stale(int own_fd, const char *path)
{
    while (detach_top(own_fd, path))
        ;
}

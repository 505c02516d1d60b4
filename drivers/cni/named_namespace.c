/* See named_namespace.h. */
#include "drivers/cni/named_namespace.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"

enum { PATH_BYTES = sizeof NAMED_NAMESPACE_DIR + sizeof NAMED_NAMESPACE_PREFIX + NAME_MAX };

static const char *path_of(const char *uid, char path[PATH_BYTES])
{
    STR_MUST_FORMAT(path, PATH_BYTES, NAMED_NAMESPACE_DIR "/" NAMED_NAMESPACE_PREFIX "%s", uid);
    return path;
}

int named_namespaces_prepare(struct err *err)
{
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), dir = -1, copy = -1;
    int rc = path_make_dirs(root, NAMED_NAMESPACE_DIR, 0755, 0, 0, &dir);
    if (rc == 0 && !path_is_mount_root(dir) && (rc = mount_clone(dir, true, &copy)) == 0)
        rc = mount_attach(copy, dir);
    if (rc == 0)
        rc = mount_set(copy >= 0 ? copy : dir, 0, 0, MOUNT_SHARED, false);
    return rc < 0 ? err_set_errno(err, "mount " NAMED_NAMESPACE_DIR) : 0;
}

/* Deleting the file also detaches the copies that containers have of the mount. */
int named_namespace_remove(const char *uid, struct err *err)
{
    char path[PATH_BYTES];
    path_of(uid, path);
    while (mount_detach(path) == 0)
        continue;
    return unlink(path) < 0 && errno != ENOENT ? err_set_errno(err, "remove %s", path) : 0;
}

int named_namespace_add(const char *uid, int namespace_fd, struct err *err)
{
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), file = -1, copy = -1;
    char path[PATH_BYTES];
    struct stat named, wanted;
    if (stat(path_of(uid, path), &named) == 0 && fstat(namespace_fd, &wanted) == 0 &&
        named.st_dev == wanted.st_dev && named.st_ino == wanted.st_ino)
        return 0;
    int rc = named_namespace_remove(uid, err);
    if (rc == 0 && (mount_clone(namespace_fd, false, &copy) < 0 ||
                    path_make_file(root, path, 0444, &file) < 0 || mount_attach(copy, file) < 0)) {
        rc = err_set_errno(err, "mount %s", path);
        unlink(path);
    }
    return rc;
}

int named_namespaces_prune(bool (*keeps)(void *ctx, const char *uid), void *ctx, struct err *err)
{
    DIR *dir = opendir(NAMED_NAMESPACE_DIR);
    int rc = 0;
    if (!dir)
        return errno == ENOENT ? 0 : err_set_errno(err, NAMED_NAMESPACE_DIR);
    for (const struct dirent *e; (e = readdir(dir));) {
        const char *uid = e->d_name + strlen(NAMED_NAMESPACE_PREFIX);
        if (str_starts(str_of(e->d_name), STR(NAMED_NAMESPACE_PREFIX)) &&
            !(keeps && keeps(ctx, uid)) && named_namespace_remove(uid, err) < 0)
            rc = -E_IO;
    }
    closedir(dir);
    return rc;
}

static bool is_empty(void)
{
    DIR *dir = opendir(NAMED_NAMESPACE_DIR);
    unsigned entries = 0;
    while (dir && readdir(dir))
        entries++;
    if (dir)
        closedir(dir);
    return entries == 2;
}

/* A file system of its own there is not our mount. */
int named_namespaces_clean_up(struct err *err)
{
    struct stat dir, parent;
    const int rc = named_namespaces_prune(NULL, NULL, err);
    if (rc == 0 && is_empty() && stat(NAMED_NAMESPACE_DIR, &dir) == 0 &&
        stat(NAMED_NAMESPACE_DIR "/..", &parent) == 0 && dir.st_dev == parent.st_dev &&
        mount_detach(NAMED_NAMESPACE_DIR) < 0 && errno != EINVAL)
        return err_set_errno(err, "unmount " NAMED_NAMESPACE_DIR);
    return rc;
}

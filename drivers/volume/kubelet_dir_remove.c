/* Removing. See kubelet_dir.h. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/volume/kubelet_dir.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/volume_dir.h"

enum { DEPTH_MAX = 16 }; /* a deeper tree is data */

/* ---- a volume's directory ---- */

/* A failure in one pass leaves everything that later passes remove. */
enum pass { CHECK, REMOVE_OTHERS, REMOVE_RECORDS, PASSES };

static int visit(int dir_fd, const char *name, enum pass pass, int depth);

static int visit_entries(int dir_fd, enum pass pass, int depth)
{
    int rc = 0;
    if (depth == DEPTH_MAX)
        return -E_CONFLICT;
    DIR *d = path_open_dir(dir_fd, ".");
    if (!d)
        return -err_from_errno(errno);
    for (const char *name; rc == 0 && (name = path_next_name(d));)
        rc = visit(dir_fd, name, pass, depth + 1);
    closedir(d);
    return rc;
}

static int visit(int dir_fd, const char *name, enum pass pass, int depth)
{
    CLEANUP_FD int fd = -1;
    struct stat st;
    int rc = path_open_plain(dir_fd, name, O_PATH | O_NOFOLLOW, true, &fd);
    if (rc < 0)
        return errno == ENOENT ? 0 : errno == EXDEV ? -E_BUSY : rc;
    if (fstat(fd, &st) < 0)
        return -err_from_errno(errno);
    const bool is_dir = S_ISDIR(st.st_mode),
               is_record = !is_dir && str_starts(str_of(name), STR(VOLUME_DIR_RECORD));
    if (S_ISREG(st.st_mode) && st.st_size && !is_record)
        return -E_CONFLICT;
    if (is_dir && (rc = visit_entries(fd, pass, depth)) < 0)
        return rc;
    if (pass < (is_record ? REMOVE_RECORDS : REMOVE_OTHERS) ||
        unlinkat(dir_fd, name, is_dir ? AT_REMOVEDIR : 0) == 0 || errno == ENOENT ||
        (errno == ENOTEMPTY && pass == REMOVE_OTHERS))
        return 0;
    return -err_from_errno(errno);
}

static void remove_empty_parents(int top_fd, const char *path, unsigned kept_depth)
{
    char parent[PATH_MAX];
    unsigned depth = 0;
    STR_MUST_COPY(parent, sizeof parent, str_of(path));
    for (const char *p = parent; *p; p++)
        depth += *p == '/';
    for (; depth > kept_depth; depth--) {
        CLEANUP_FD int above_fd = -1;
        const char *name;
        *strrchr(parent, '/') = 0;
        if (kubelet_dir_open_parent(top_fd, parent, &above_fd, &name, NULL) == 0 &&
            unlinkat(above_fd, name, AT_REMOVEDIR) < 0 && errno != ENOENT)
            return;
    }
}

int kubelet_dir_remove(int top_fd, const char *path, unsigned kept_depth, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const char *name = "";
    int rc = kubelet_dir_open_parent(top_fd, path, &parent_fd, &name, err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    for (enum pass pass = CHECK; parent_fd >= 0 && pass < PASSES; pass++)
        if ((rc = visit(parent_fd, name, pass, 0)) < 0)
            return err_set(err, -rc, "cannot remove %s: %s", path,
                           rc == -E_BUSY ? "something is still mounted there"
                           : rc == -E_CONFLICT
                               ? "it holds files although nothing is mounted there; "
                                 "save or delete them"
                               : err_text(rc));
    remove_empty_parents(top_fd, path, kept_depth);
    return 0;
}

/* ---- a pod's directory ---- */

static const char *const plugin_dirs[] = {"volumes/kubernetes.io~csi", "volumes/kubernetes.io~nfs",
                                          "volumeDevices/kubernetes.io~csi"};

bool kubelet_dir_is_plugins(const char *path)
{
    for (size_t i = 0; i < sizeof plugin_dirs / sizeof plugin_dirs[0]; i++)
        if (path_below(plugin_dirs[i], path))
            return true;
    return false;
}

/* kind: "volumes" or "volumeDevices". */
static int clear_volumes(int pod_fd, const char *kind)
{
    char path[2 * NAME_MAX + 2];
    int rc = 0;
    DIR *d = path_open_dir(pod_fd, kind);
    if (!d)
        return path_remove_tree(pod_fd, kind);
    for (const char *plugin; rc == 0 && (plugin = path_next_name(d));) {
        STR_MUST_FORMAT(path, sizeof path, "%s/%s", kind, plugin);
        if (kubelet_dir_is_plugins(path))
            unlinkat(dirfd(d), plugin, AT_REMOVEDIR);
        else
            rc = path_remove_tree(dirfd(d), plugin);
    }
    closedir(d);
    unlinkat(pod_fd, kind, AT_REMOVEDIR);
    return rc;
}

int kubelet_dir_clear_pod(int pods_fd, const char *uid, bool whole)
{
    int rc = 0;
    if (pods_fd < 0 || (whole && unlinkat(pods_fd, uid, AT_REMOVEDIR) == 0))
        return 0;
    DIR *d = path_open_dir(pods_fd, uid);
    if (!d)
        return path_remove_tree(pods_fd, uid);
    for (const char *name; rc == 0 && (name = path_next_name(d));)
        rc = cstr_eq(name, "volumes") || cstr_eq(name, "volumeDevices")
                 ? clear_volumes(dirfd(d), name)
                 : path_remove_tree(dirfd(d), name);
    closedir(d);
    if (whole)
        unlinkat(pods_fd, uid, AT_REMOVEDIR);
    return rc;
}

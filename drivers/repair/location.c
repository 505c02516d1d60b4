/* See location.h. */
#include "drivers/repair/location.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "drivers/replica/replica.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/data_disk.h"

#define LOST_AND_FOUND "lost+found"

enum { DIRECTORY = O_RDONLY | O_DIRECTORY };

static int clean(const char *path, char ret_path[PATH_MAX], struct err *err)
{
    struct str rest = str_of(path), part;
    ret_path[0] = 0;
    if (path[0] != '/')
        return err_set(err, E_INVALID, "\"%.200s\" is not an absolute path", path);
    while (str_split(&rest, '/', &part)) {
        if (str_is(part, ".."))
            return err_set(err, E_INVALID, "%.200s: a path may not contain ..", path);
        if (part.n && !str_is(part, ".") &&
            !str_append(ret_path, PATH_MAX, "/" STR_FMT, STR_ARG(part)))
            return err_set(err, E_INVALID, "the path is longer than %d bytes", PATH_MAX - 1);
    }
    return 0;
}

static int explain_errno(const char *path, struct err *err)
{
    if (errno == ELOOP)
        return err_set(err, E_FORBIDDEN, "%.300s: symbolic links are not followed", path);
    if (errno == EXDEV)
        return err_set(err, E_FORBIDDEN, "%.300s: mounts are not entered", path);
    return err_set_errno(err, "%.300s", path);
}

/* The root is `name`, which has name_bytes and lies in l->path, below the directory. */
static int open_root(struct location *l, const char *directory, int flags, const char *name,
                     size_t name_bytes, struct err *err)
{
    char text[PATH_MAX];
    CLEANUP_FD int top_fd = open("/", O_PATH | O_CLOEXEC), fd = -1;
    STR_MUST_COPY(text, sizeof text, str_make(name, name_bytes));
    l->below = name + name_bytes + (name[name_bytes] == '/');
    if (path_open_in(top_fd, directory, DIRECTORY | flags, 0, &fd) < 0 ||
        path_open_plain(fd, text, DIRECTORY, true, &l->root_fd) < 0)
        return explain_errno(l->path, err);
    l->is_replica = replica_is_copy(l->root_fd);
    return 0;
}

/* What follows the first directory that is named like that of a data disk, or NULL. */
static const char *below_data_disk(const char *path, char ret_directory[PATH_MAX])
{
    for (const char *slash = path; slash[0] && (slash = strchr(slash + 1, '/'));) {
        const struct str directory = str_make(path, (size_t)(slash - path));
        if (data_disk_id_of_directory(directory).n) {
            STR_MUST_COPY(ret_directory, PATH_MAX, directory);
            return slash + 1;
        }
    }
    return NULL;
}

/* Whether the directory is the root of the data directory's file system, or of a data disk. */
static bool is_disk_root(const char *directory, const char *data_dir)
{
    CLEANUP_FD int top_fd = open("/", O_PATH | O_CLOEXEC), fd = -1;
    char path[PATH_MAX];
    if (path_open_in(top_fd, directory, DIRECTORY, 0, &fd) < 0 || !path_is_mount_root(fd))
        return false;
    bool found = cstr_eq(directory, data_dir);
    DIR *dir = path_open_dir(fd, ".");
    for (const char *name; dir && !found && (name = path_next_name(dir));)
        found = str_format(path, sizeof path, "%s/%s", directory, name) &&
                data_disk_id_of_directory(str_of(path)).n;
    if (dir)
        closedir(dir);
    return found;
}

/* Where the name of such a disk's lost+found begins in the path, or NULL. */
static const char *lost_and_found(const char *path, const char *data_dir,
                                  char ret_directory[PATH_MAX])
{
    const char *slash = strstr(path, "/" LOST_AND_FOUND);
    if (!slash || slash == path || !path_below("/" LOST_AND_FOUND, slash))
        return NULL;
    STR_MUST_COPY(ret_directory, PATH_MAX, str_make(path, (size_t)(slash - path)));
    return is_disk_root(ret_directory, data_dir) ? slash + 1 : NULL;
}

static int open_host_path(struct location *l, const char *data_dir, struct err *err)
{
    char directory[PATH_MAX];
    const char *name = l->path + (l->path[0] == '/'), *in_usr = path_below("/usr", l->path);
    const char *last = in_usr ? in_usr : name;
    int rc = -E_NOT_FOUND;
    if (last[0] && str_format(directory, sizeof directory, "%s/host", data_dir))
        rc = open_root(l, directory, 0, name, (size_t)(last - name) + strcspn(last, "/"), err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_FORBIDDEN,
                       "%.300s is neither in a local volume nor in a directory for hostPaths, such "
                       "as /mnt or /var",
                       l->path[0] ? l->path : "/");
    return rc;
}

int location_open(struct location *l, const char *data_dir, bool appliance, const char *path,
                  struct err *err)
{
    char directory[PATH_MAX];
    l->root_fd = -1;
    const int rc = clean(path, l->path, err);
    if (rc < 0)
        return rc;
    if (!str_format(directory, sizeof directory, "%s/volumes", data_dir))
        return err_set(err, E_INVALID, "the path of the data directory is too long");
    const char *name = path_below(directory, l->path);
    if (name && name[0])
        return open_root(l, directory, 0, name, strcspn(name, "/"), err);
    /* A link of that name could make any directory pass for a data disk. */
    if ((name = below_data_disk(l->path, directory)))
        return open_root(l, directory, O_NOFOLLOW, name, strcspn(name, "/"), err);
    if ((name = lost_and_found(l->path, data_dir, directory)))
        return open_root(l, directory, 0, name, strlen(LOST_AND_FOUND), err);
    if (appliance)
        return open_host_path(l, data_dir, err);
    return err_set(err, E_FORBIDDEN,
                   "%.300s is not in a local volume: on a Linux host, use the host's own tools for "
                   "hostPaths",
                   path);
}

void location_close(struct location *l)
{
    path_close(&l->root_fd);
    l->root_fd = -1;
}

int location_open_below(const struct location *l, const char *below, int flags, int *ret_fd,
                        struct err *err)
{
    if (path_open_plain(l->root_fd, below[0] ? below : ".", flags, true, ret_fd) < 0)
        return explain_errno(l->path, err);
    return 0;
}

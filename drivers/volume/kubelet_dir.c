/* Creating and listing. See kubelet_dir.h. */
#include "drivers/volume/kubelet_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "drivers/volume/links.h"
#include "drivers/volume/volume.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/field.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/volume_dir.h"

enum { DIR_MODE = 0750, CREATE_TRIES = 5 };

bool kubelet_dir_is_clean(const char *path)
{
    struct str rest = str_of(path), part;
    if (!rest.n || rest.n >= PATH_MAX / 2 || path[rest.n - 1] == '/')
        return false;
    while (str_split(&rest, '/', &part))
        if (!part.n || part.n > NAME_MAX || str_is(part, ".") || str_is(part, ".."))
            return false;
    return true;
}

static int open_parent(int top_fd, const char *path, bool create, int *ret_fd,
                       const char **ret_name)
{
    int fd, rc = path_open_plain(top_fd, ".", O_PATH | O_DIRECTORY, true, &fd);
    for (const char *slash; rc == 0 && (slash = strchr(path, '/')); path = slash + 1) {
        CLEANUP_FD const int above_fd = fd;
        char name[NAME_MAX + 1];
        STR_MUST_COPY(name, sizeof name, str_make(path, (size_t)(slash - path)));
        rc = create && mkdirat(above_fd, name, DIR_MODE) < 0 && errno != EEXIST
                 ? -err_from_errno(errno)
                 : path_open_plain(above_fd, name, O_PATH | O_DIRECTORY, true, &fd);
    }
    if (rc == 0) {
        *ret_fd = fd;
        *ret_name = path;
    }
    return rc;
}

int kubelet_dir_open_parent(int top_fd, const char *path, int *ret_fd, const char **ret_name,
                            struct err *err)
{
    return open_parent(top_fd, path, false, ret_fd, ret_name) < 0
               ? err_set_errno(err, "the parent of %s", path)
               : 0;
}

bool kubelet_dir_is_mounted(int top_fd, const char *path)
{
    CLEANUP_FD int parent_fd = -1;
    const char *name;
    return open_parent(top_fd, path, false, &parent_fd, &name) == 0 &&
           volume_is_mounted(parent_fd, name);
}

/* ---- creating ---- */

/* A directory, or a link to target. ENOENT: a removal of a sibling has taken an empty parent. */
static int create_entry(int top_fd, const char *path, const char *target, struct err *err)
{
    for (int i = 0; i < CREATE_TRIES && (!i || errno == ENOENT); i++) {
        CLEANUP_FD int parent_fd = -1;
        const char *name;
        if (open_parent(top_fd, path, true, &parent_fd, &name) < 0)
            continue;
        if (target ? (unlinkat(parent_fd, name, 0) == 0 || errno == ENOENT) &&
                         symlinkat(target, parent_fd, name) == 0
                   : mkdirat(parent_fd, name, DIR_MODE) == 0 || errno == EEXIST)
            return 0;
    }
    return err_set_errno(err, "cannot create %s", path);
}

int kubelet_dir_create(int top_fd, const char *path, struct str record, struct err *err)
{
    CLEANUP_FD int fd = -1;
    if (record.n > VOLUME_DIR_RECORD_MAX_BYTES)
        return err_set(err, E_TOO_LARGE, "%s: " VOLUME_DIR_RECORD " exceeds %d bytes", path,
                       VOLUME_DIR_RECORD_MAX_BYTES);
    const int rc = create_entry(top_fd, path, NULL, err);
    if (rc < 0 || !record.n)
        return rc;
    if (path_open_plain(top_fd, path, O_RDONLY | O_DIRECTORY, true, &fd) < 0)
        return err_set_errno(err, "cannot write " VOLUME_DIR_RECORD " in %s", path);
    return links_file_holds(fd, VOLUME_DIR_RECORD, record)
               ? 0
               : file_write_atomic(fd, VOLUME_DIR_RECORD, record, 0644, err);
}

int kubelet_dir_link(int top_fd, const char *path, const char *target, struct err *err)
{
    return create_entry(top_fd, path, target, err);
}

static bool shows(int parent_fd, const char *name, int source_fd)
{
    struct stat shown, source;
    return path_stat_cached(parent_fd, name, &shown) == 0 &&
           path_stat_cached(source_fd, "", &source) == 0 && shown.st_dev == source.st_dev &&
           shown.st_ino == source.st_ino;
}

/* Private, so that nothing that is mounted or unmounted in it reaches its source. */
int kubelet_dir_show(int pods_fd, const char *path, int source_fd, struct err *err)
{
    CLEANUP_FD int parent_fd = -1, target_fd = -1, mount_fd = -1;
    const char *name = "";
    int rc = create_entry(pods_fd, path, NULL, err);
    if (rc < 0 || (rc = kubelet_dir_open_parent(pods_fd, path, &parent_fd, &name, err)) < 0)
        return rc;
    if (shows(parent_fd, name, source_fd))
        return 0;
    if (volume_unmount(parent_fd, name, true) == 0 &&
        path_open_plain(parent_fd, name, O_PATH | O_DIRECTORY, true, &target_fd) == 0 &&
        mount_clone(source_fd, false, &mount_fd) == 0 &&
        mount_set(mount_fd, 0, 0, MOUNT_PRIVATE, false) == 0 &&
        mount_attach(mount_fd, target_fd) == 0)
        return 0;
    rc = err_set_errno(err, "cannot mount %s", path);
    unlinkat(parent_fd, name, AT_REMOVEDIR);
    return rc;
}

/* ---- listing ---- */

struct listing {
    struct buf *out;
    char path[PATH_MAX];
    char content[VOLUME_DIR_RECORD_MAX_BYTES + 1];
};

static int put_match(struct listing *l, int dir_fd, const char *name)
{
    CLEANUP_FD int fd = -1, file_fd = -1;
    struct stat st;
    size_t n = 0;
    int rc = path_open_plain(dir_fd, name, O_PATH | O_NOFOLLOW, true, &fd);
    const bool mounted = rc < 0 && errno == EXDEV;
    if (rc == 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
        st.st_size <= VOLUME_DIR_RECORD_MAX_BYTES &&
        (rc = path_open_plain(dir_fd, name, O_RDONLY | O_NONBLOCK, true, &file_fd)) == 0)
        rc = file_read_fd(file_fd, l->content, sizeof l->content, &n, NULL);
    if (rc < 0 && !mounted)
        return rc == -E_NOT_FOUND ? 0 : rc;
    field_put_cstr(l->out, VOLUME_DIR_FIELD_PATH, l->path);
    field_put_u64(l->out, VOLUME_DIR_FIELD_MOUNTED, mounted);
    field_put(l->out, VOLUME_DIR_FIELD_CONTENT, str_make(l->content, n));
    return 0;
}

static int list_below(struct listing *l, int dir_fd, struct str pattern);

static int list_entry(struct listing *l, int dir_fd, const char *name, struct str rest)
{
    CLEANUP_FD int fd = -1;
    const size_t length = strlen(l->path);
    int rc;
    if (length + 1 + strlen(name) >= sizeof l->path)
        return -E_LIMIT;
    STR_MUST_FORMAT(l->path + length, sizeof l->path - length, "/%s", name);
    if (!rest.n)
        rc = put_match(l, dir_fd, name);
    else if ((rc = path_open_plain(dir_fd, name, O_PATH | O_DIRECTORY, true, &fd)) == 0)
        rc = list_below(l, fd, rest);
    else if (rc == -E_NOT_FOUND || errno == EXDEV || errno == ELOOP)
        rc = 0;
    if (rc == 0)
        l->path[length] = 0;
    return rc;
}

static int list_below(struct listing *l, int dir_fd, struct str pattern)
{
    char name[NAME_MAX + 1];
    struct str first;
    int rc = 0;
    if (!str_split(&pattern, '/', &first) || !str_copy(name, sizeof name, first))
        return -E_INVALID;
    if (!cstr_eq(name, "*"))
        return list_entry(l, dir_fd, name, pattern);
    DIR *d = path_open_dir(dir_fd, ".");
    if (!d)
        return errno == ENOENT ? 0 : -err_from_errno(errno);
    for (const char *entry; rc == 0 && (entry = path_next_name(d));)
        rc = list_entry(l, dir_fd, entry, pattern);
    if (rc == 0 && errno != ENOENT)
        rc = -err_from_errno(errno);
    closedir(d);
    return rc;
}

int kubelet_dir_list(int top_fd, const char *prefix, const char *pattern, struct buf *out,
                     struct err *err)
{
    CLEANUP_FREE struct listing *l = mem_alloc(sizeof *l);
    if (!l)
        return err_set(err, E_NOMEM, "out of memory");
    l->out = out;
    if (!str_copy(l->path, sizeof l->path, str_of(prefix)))
        return err_set(err, E_LIMIT, "the path is too long: %s", prefix);
    int rc = list_below(l, top_fd, str_of(pattern));
    if (rc == 0 && out->failed)
        rc = -E_TOO_LARGE;
    return rc < 0 ? err_set(err, -rc, "cannot list %.300s: %s", l->path, err_text(rc)) : 0;
}

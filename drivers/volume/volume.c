/* See volume.h. */
#include "drivers/volume/volume.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "drivers/volume/links.h"
#include "drivers/volume/resolve.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"

enum { NAME_BYTES = 256 };

static int make_dir(int at, const char *name, mode_t mode, int *ret_fd, struct err *err)
{
    if (mkdirat(at, name, mode) < 0 && errno != EEXIST)
        return err_set_errno(err, "volume %s", name);
    int fd = openat(at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "volume %s", name);
    *ret_fd = fd;
    return 0;
}

/* fsGroup: the group owns it, and what is made inside belongs to it too. */
static int give_group(int fd, int64_t group, mode_t mode)
{
    if (group < 0)
        return fchmod(fd, mode);
    return fchown(fd, (uid_t)-1, (gid_t)group) < 0 ? -1 : fchmod(fd, mode | 02000);
}

static bool is_empty(int dir)
{
    int copy = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = copy >= 0 ? fdopendir(copy) : NULL;
    const struct dirent *e = NULL;
    while (d && (e = readdir(d)) && (cstr_eq(e->d_name, ".") || cstr_eq(e->d_name, "..")))
        ;
    if (d)
        closedir(d);
    else if (copy >= 0)
        close(copy);
    return !e;
}

/* ---- mounts ---- */

bool volume_is_mounted(int volumes_fd, const char *name)
{
    int fd;
    if (path_open_plain(volumes_fd, name, O_PATH, true, &fd) < 0)
        return errno == EXDEV;
    close(fd);
    return false;
}

int volume_attach(int volumes_fd, const char *name, int mount_fd, struct err *err)
{
    int dir = -1, rc = make_dir(volumes_fd, name, 0755, &dir, err);
    if (rc < 0)
        return rc;
    if (mount_attach(mount_fd, dir) < 0)
        rc = err_set_errno(err, "volume %s: mount", name);
    close(dir);
    return rc;
}

/* Linux knows "noswap" from 6.4 on. */
static int mount_memory(int volumes, const struct runtime_volume *v, struct err *err)
{
    bool huge = v->kind == RUNTIME_VOLUME_HUGE_PAGES;
    const char *type = huge ? "hugetlbfs" : "tmpfs";
    char size[48];
    const char *options[] = {"noswap", v->size_limit_bytes > 0 ? size : NULL, NULL};
    int fd, rc = 0;
    if (volume_is_mounted(volumes, v->name))
        return 0;
    STR_MUST_FORMAT(size, sizeof size, "%s=%lld", huge ? "pagesize" : "size", (long long)v->size_limit_bytes);
    if (huge || mount_new(type, type, options, 0, &fd, NULL) < 0)
        rc = mount_new(type, type, options + 1, 0, &fd, err);
    if (rc < 0)
        return rc;
    rc = volume_attach(volumes, v->name, fd, err);
    close(fd);
    return rc;
}

/* ---- emptyDir ---- */

static int empty_dir(int volumes, const struct runtime_volume *v, struct err *err)
{
    int dir = -1, rc = make_dir(volumes, v->name, 0777, &dir, err);
    if (rc < 0)
        return rc;
    const mode_t mode = v->kind == RUNTIME_VOLUME_EMPTY_DIR_MEMORY ? 01777 : 0777; /* as tmpfs makes it */
    if (is_empty(dir) && give_group(dir, v->fs_group, mode) < 0) /* once in use, its mode is the pod's */
        rc = own_users_explain(err, err_set_errno(err, "volume %s: group", v->name));
    close(dir);
    return rc;
}

/* ---- files ---- */

static bool path_ok(const char *path)
{
    struct str rest = str_of(path), part;
    if (!path[0] || path[0] == '/' || strlen(path) >= PATH_MAX || strncmp(path, "..", 2) == 0)
        return false;
    while (str_split(&rest, '/', &part))
        if (!part.n || str_is(part, "..") || str_is(part, ".") || part.n >= NAME_BYTES)
            return false;
    return true;
}

static int write_one(int dir, const struct runtime_file *f, int64_t group, struct err *err)
{
    char path[PATH_MAX];
    int fd, parent, rc = 0;
    STR_MUST_COPY(path, sizeof path, str_of(f->path));
    char *slash = strrchr(path, '/');
    if (slash) {
        *slash = 0;
        if (path_make_dirs(dir, path, 0755, 0, group >= 0 ? (gid_t)group : 0, &parent) < 0)
            return err_set_errno(err, "volume file %s", f->path);
        close(parent);
    }
    if (path_open_in(dir, f->path, O_WRONLY | O_CREAT | O_EXCL, 0600, &fd) < 0)
        return err_set_errno(err, "volume file %s", f->path);
    ssize_t n = f->content.n ? write(fd, f->content.p, f->content.n) : 0;
    mode_t mode = (f->mode & 0777) | (group >= 0 ? 0440 : 0); /* what fsGroup adds to files that are read only */
    if (n != (ssize_t)f->content.n || fchown(fd, f->uid, group >= 0 ? (gid_t)group : (gid_t)-1) < 0 || fchmod(fd, mode) < 0)
        rc = own_users_explain(err, err_set_errno(err, "volume file %s", f->path));
    close(fd);
    return rc;
}

static size_t count_files(int dir)
{
    int copy = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), child;
    DIR *d = copy >= 0 ? fdopendir(copy) : NULL;
    struct dirent *e;
    struct stat st;
    size_t n = 0;
    while (d && (e = readdir(d))) {
        if (cstr_eq(e->d_name, ".") || cstr_eq(e->d_name, ".."))
            continue;
        if (path_open_plain(dir, e->d_name, O_RDONLY | O_DIRECTORY, true, &child) == 0) {
            n += count_files(child);
            close(child);
        } else
            n += fstatat(dir, e->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0 || !(st.st_mode & LINKS_MOUNT_POINT);
    }
    if (d)
        closedir(d);
    return n;
}

/* The present contents are exactly these files. */
static bool unchanged(int volume, const char *data, const struct runtime_volume *v, uint64_t *progress)
{
    int dir;
    bool same = data[0] && path_open_plain(volume, data, O_RDONLY | O_DIRECTORY, true, &dir) == 0;
    if (!same)
        return false;
    for (size_t i = 0; i < v->file_count && same; i++, ++*progress)
        same = links_file_holds(dir, v->files[i].path, v->files[i].content);
    same = same && count_files(dir) == v->file_count;
    close(dir);
    return same;
}

static int write_all(int dir, const struct runtime_volume *v, uint64_t *progress, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < v->file_count; i++, ++*progress)
        rc = path_ok(v->files[i].path) ? write_one(dir, &v->files[i], v->fs_group, err)
                                       : err_set(err, E_INVALID, "volume file %s: bad path", v->files[i].path);
    return rc;
}

/* "..2006_01_02_15_04_05.123456789" as upstream names it. */
static void stamp(char *dst, size_t size)
{
    struct timespec now;
    struct tm tm;
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &tm);
    snprintf(dst, size, "..%04d_%02d_%02d_%02d_%02d_%02d.%09ld", tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday,
             tm.tm_hour, tm.tm_min, tm.tm_sec, now.tv_nsec);
}

static int replace(int volume, const char *old, const struct runtime_volume *v, uint64_t *progress, struct err *err)
{
    char name[NAME_BYTES];
    int dir, rc;
    stamp(name, sizeof name);
    if ((rc = make_dir(volume, name, 0755, &dir, err)) < 0)
        return rc;
    if (give_group(dir, v->fs_group, 0755) < 0) /* first, so that subdirectories inherit setgid */
        rc = own_users_explain(err, err_set_errno(err, "volume %s", v->name));
    else
        rc = write_all(dir, v, progress, err);
    close(dir);
    unlinkat(volume, "..data_tmp", 0);
    if (rc == 0 && (symlinkat(name, volume, "..data_tmp") < 0 || renameat(volume, "..data_tmp", volume, "..data") < 0))
        rc = err_set_errno(err, "volume %s", v->name);
    const char *leave = rc == 0 ? old : name;
    if (rc == 0)
        rc = links_update(volume, v, progress, err);
    if (leave[0] && path_remove_tree(volume, leave) < 0 && rc == 0)
        rc = err_set(err, E_IO, "volume %s: its old contents could not be removed", v->name);
    return rc;
}

static int files(int volumes, const struct runtime_volume *v, uint64_t *progress, struct err *err)
{
    char old[NAME_BYTES] = "";
    int volume, rc = make_dir(volumes, v->name, 0755, &volume, err);
    if (rc < 0)
        return rc;
    if (is_empty(volume) && fchmod(volume, 0755) < 0)
        rc = err_set_errno(err, "volume %s", v->name);
    ssize_t n = readlinkat(volume, "..data", old, sizeof old - 1);
    old[n > 0 ? n : 0] = 0;
    if (strncmp(old, "..", 2) != 0 || strchr(old, '/'))
        old[0] = 0;
    if (rc == 0) /* the last update may have ended before its links */
        rc = unchanged(volume, old, v, progress) ? links_update(volume, v, progress, err)
                                                 : replace(volume, old, v, progress, err);
    close(volume);
    return rc;
}

/* Of a pod that an earlier release began: its containers would not see what is mounted over them. */
static bool has_files(int volumes, const char *name)
{
    char path[NAME_BYTES + 16];
    struct stat st;
    STR_MUST_FORMAT(path, sizeof path, "%s/..data", name);
    return fstatat(volumes, path, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

int volume_set(int volumes_fd, const struct runtime_volume *v, uint64_t *progress, struct err *err)
{
    bool on_disk = v->kind == RUNTIME_VOLUME_FILES || v->kind == RUNTIME_VOLUME_EMPTY_DIR;
    bool of_files = v->kind == RUNTIME_VOLUME_FILES || v->kind == RUNTIME_VOLUME_FILES_MEMORY;
    int rc = on_disk || has_files(volumes_fd, v->name) ? 0 : mount_memory(volumes_fd, v, err);
    if (rc < 0)
        return rc;
    return of_files ? files(volumes_fd, v, progress, err) : empty_dir(volumes_fd, v, err);
}

int volume_unmount(int dir_fd, const char *name, bool lazily)
{
    char path[PATH_FD_TEXT + NAME_BYTES + 1], base[PATH_FD_TEXT];
    int rc = 0;
    STR_MUST_FORMAT(path, sizeof path, "%s/%s", path_of_fd(dir_fd, base), name);
    while (rc == 0 && volume_is_mounted(dir_fd, name))
        rc = lazily ? mount_detach(path) : mount_unmount(path);
    return rc;
}

/* ---- hostPath ---- */

int volume_host_path(const char *path, const char *type, bool make_parents, struct err *err)
{
    static const struct {
        const char *name;
        mode_t kind;
    } kinds[] = {{"Directory", S_IFDIR}, {"DirectoryOrCreate", S_IFDIR}, {"File", S_IFREG},
                 {"FileOrCreate", S_IFREG}, {"Socket", S_IFSOCK}, {"CharDevice", S_IFCHR}, {"BlockDevice", S_IFBLK}};
    struct stat st;
    mode_t kind = 0;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (cstr_eq(type, kinds[i].name))
            kind = kinds[i].kind;
    if (!kind || path[0] != '/')
        return err_set(err, E_INVALID, "hostPath %s: bad path or type %s", path, type);
    if (stat(path, &st) == 0)
        return (st.st_mode & S_IFMT) == kind ? 0
                                             : err_set(err, E_INVALID, "hostPath type check failed: %s is not a %s", path, type);
    if (errno != ENOENT || !strstr(type, "OrCreate"))
        return err_set_errno(err, "hostPath type check failed: %s is not a %s", path, type);
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), fd = -1;
    char parent[PATH_MAX];
    const struct str directory = str_make(path, (size_t)(strrchr(path, '/') - path) + 1);
    if (kind == S_IFREG && !make_parents && str_copy(parent, sizeof parent, directory) && stat(parent, &st) < 0)
        return err_set_errno(err, "the directory of hostPath %s", path);
    if (kind == S_IFREG)
        return path_make_file(root, path, 0644, &fd) < 0 ? err_set_errno(err, "hostPath %s", path) : 0;
    int rc = resolve_host_path(path, true, &fd, err);
    return rc < 0 ? err_wrap(err, rc, "hostPath") : 0;
}

/* See file.h. */
#include "drivers/file/replace.h"
#include "lib/port/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/fd.h"

#define SPARE ".spare"
enum { SPARE_BYTES = 64 * 1024 };

int file_make_dir(int at_fd, const char *path, mode_t mode, uid_t uid, int *ret_fd, struct err *err)
{
    char part[PATH_MAX];
    if (!str_copy(part, sizeof part, str_of(path)))
        return err_set(err, E_TOO_LARGE, "path is too long");
    for (char *p = part + 1; *p; p++) {
        if (*p != '/')
            continue;
        *p = 0;
        if (mkdirat(at_fd, part, 0755) < 0 && errno != EEXIST)
            return err_set_errno(err, "%s: mkdir", part);
        *p = '/';
    }
    if (mkdirat(at_fd, part, mode) < 0 && errno != EEXIST)
        return err_set_errno(err, "%s: mkdir", part);
    int fd = openat(at_fd, part, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "%s: open", part);
    if (uid != (uid_t)-1 && (fchown(fd, uid, (gid_t)uid) < 0 || fchmod(fd, mode) < 0)) {
        int rc = err_set_errno(err, "%s: set owner and mode", part);
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}

static int open_at(int at_fd, const char *path, int flags, mode_t mode, int *ret_fd, struct err *err)
{
    int fd = openat(at_fd, path, flags | O_CLOEXEC, mode);
    if (fd < 0)
        return err_set_errno(err, "%s: open", path);
    *ret_fd = fd;
    return 0;
}

int file_open_dir(int at_fd, const char *path, int *ret_fd, struct err *err)
{
    return open_at(at_fd, path, O_RDONLY | O_DIRECTORY, 0, ret_fd, err);
}

int file_open(int at_fd, const char *path, int *ret_fd, struct err *err)
{
    return open_at(at_fd, path, O_RDONLY, 0, ret_fd, err);
}

int file_open_nonblocking(int at_fd, const char *path, int *ret_fd, struct err *err)
{
    return open_at(at_fd, path, O_RDONLY | O_NONBLOCK, 0, ret_fd, err);
}

int file_open_append(int at_fd, const char *path, mode_t mode, int *ret_fd, struct err *err)
{
    return open_at(at_fd, path, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW, mode, ret_fd, err);
}

int file_read_fd(int fd, char *buffer, size_t size, size_t *ret_n, struct err *err)
{
    size_t n = 0;
    bool seekable = lseek(fd, 0, SEEK_SET) == 0;
    (void)seekable; /* files of /proc are read from where they stand: their beginning */
    while (n < size) {
        ssize_t got = read(fd, buffer + n, size - n);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return err_set_errno(err, "read");
        if (got == 0) {
            buffer[n] = 0;
            *ret_n = n;
            return 0;
        }
        n += (size_t)got;
    }
    return err_set(err, E_TOO_LARGE, "is larger than %zu bytes", size - 1);
}

int file_read(int at_fd, const char *path, char *buffer, size_t size, size_t *ret_n, struct err *err)
{
    int fd = -1, rc = file_open(at_fd, path, &fd, err);
    if (rc < 0)
        return rc;
    rc = file_read_fd(fd, buffer, size, ret_n, err);
    close(fd);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static int open_parent(int at_fd, const char *path, int flags)
{
    char dir[PATH_MAX];
    const char *slash = strrchr(path, '/');
    struct str parent = slash ? str_make(path, slash == path ? 1 : (size_t)(slash - path)) : STR(".");
    if (!str_copy(dir, sizeof dir, parent)) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return openat(at_fd, dir, flags | O_DIRECTORY | O_CLOEXEC);
}

/* Makes the new name durable: the directory that holds it is synced. */
static int sync_parent(int at_fd, const char *path)
{
    int fd = open_parent(at_fd, path, O_RDONLY);
    if (fd < 0)
        return -1;
    int rc = fsync(fd);
    close(fd);
    return rc;
}

static int create_new(int at_fd, const char *path, mode_t mode)
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    CLEANUP_FD int dir = open_parent(at_fd, path, O_PATH);
    int fd = -1;
    if (dir >= 0 && path_open_in(dir, name, flags, mode, &fd) < 0 && errno == ENOSYS)
        fd = openat(dir, name, flags, mode); /* a workstation's kernel may lack openat2 */
    return fd;
}

/* Creates PATH.new with the content, durably. */
static int write_temporary(int at_fd, const char *temporary, struct str content, mode_t mode, struct err *err)
{
    int fd = create_new(at_fd, temporary, mode);
    if (fd < 0)
        return err_set_errno(err, "%s: create", temporary);
    int rc = 0;
    if (fd_write_all(fd, content, NULL) < 0 || fsync(fd) < 0)
        rc = err_set_errno(err, "%s: write", temporary);
    close(fd);
    return rc;
}

/* As far as that goes: a disk may write elsewhere. A file with a second name is still in use. */
static int overwrite(int fd)
{
    static const char zeros[4096];
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -1;
    if (!S_ISREG(st.st_mode) || st.st_nlink > 1)
        return 0;
    for (off_t left = st.st_size; left > 0; left -= (off_t)sizeof zeros)
        if (fd_write_all(fd, str_make(zeros, left < (off_t)sizeof zeros ? (size_t)left : sizeof zeros), NULL) < 0)
            return -1;
    return fsync(fd);
}

static int open_to_overwrite(int at_fd, const char *path)
{
    return openat(at_fd, path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
}

int file_erase(int at_fd, const char *path, struct err *err)
{
    int fd = open_to_overwrite(at_fd, path), rc = 0;
    if (fd < 0 && errno == ENOENT)
        return 0;
    /* After a rename, the old name must be gone from the disk before the content is. */
    if (fd >= 0 && (sync_parent(at_fd, path) < 0 || overwrite(fd) < 0))
        rc = err_set_errno(err, "%s: overwrite", path);
    if (fd >= 0)
        close(fd);
    if (unlinkat(at_fd, path, 0) < 0 && rc == 0)
        rc = err_set_errno(err, "%s: remove", path);
    return rc;
}

void file_reserve_spare(int dir_fd, uid_t uid)
{
    if (faccessat(dir_fd, SPARE, F_OK, 0) == 0)
        return;
    path_disable_copy_on_write(dir_fd);
    int fd = openat(dir_fd, SPARE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return; /* the disk is full already: at the next start */
    if ((uid != (uid_t)-1 && fchown(fd, uid, (gid_t)uid) < 0) || fallocate(fd, 0, 0, SPARE_BYTES) < 0)
        unlinkat(dir_fd, SPARE, 0);
    close(fd);
}

/* See file_reserve_spare. Clears err if it succeeds. An earlier exchange must be durable first. */
static bool replace_through_spare(int at_fd, const char *temporary, const char *path, struct str content,
                                  mode_t mode, struct err *err)
{
    char spare[PATH_MAX + sizeof SPARE];
    const char *slash = strrchr(path, '/');
    STR_MUST_FORMAT(spare, sizeof spare, "%.*s" SPARE, slash ? (int)(slash + 1 - path) : 0, path);
    int fd = file_erase(at_fd, temporary, NULL) < 0 || sync_parent(at_fd, path) < 0 ? -1 : open_to_overwrite(at_fd, spare);
    if (fd < 0)
        return false;
    bool written = fchmod(fd, mode) == 0 && fd_write_all(fd, content, NULL) == 0 && ftruncate(fd, (off_t)content.n) == 0 &&
                   fsync(fd) == 0;
    close(fd);
    bool replaced = written && (path_exchange(at_fd, spare, path) == 0 || renameat(at_fd, spare, at_fd, path) == 0);
    if (replaced && sync_parent(at_fd, path) < 0)
        return false;
    if ((fd = open_to_overwrite(at_fd, spare)) >= 0) {
        if (overwrite(fd) < 0)
            log_warn("%s: cannot overwrite its content: %s", spare, strerror(errno));
        close(fd);
    }
    if (replaced)
        err_clear(err);
    return replaced;
}

int file_commit(int at_fd, const char *temporary, const char *path, struct err *err)
{
    if (renameat(at_fd, temporary, at_fd, path) < 0 || sync_parent(at_fd, path) < 0)
        return err_set_errno(err, "%s: replace", path);
    return 0;
}

int file_write_unsynced(int at_fd, const char *path, struct str content, mode_t mode, struct err *err)
{
    char temporary[PATH_MAX];
    if (!str_format(temporary, sizeof temporary, "%s.%d.new", path, (int)getpid()))
        return err_set(err, E_TOO_LARGE, "path is too long");
    unlinkat(at_fd, temporary, 0); /* of a killed process that had this ID */
    CLEANUP_FD int fd = create_new(at_fd, temporary, mode);
    if (fd >= 0 && fd_write_all(fd, content, NULL) == 0 && renameat(at_fd, temporary, at_fd, path) == 0)
        return 0;
    const int rc = err_set_errno(err, "write %s", path);
    unlinkat(at_fd, temporary, 0);
    return rc;
}

int file_write_atomic(int at_fd, const char *path, struct str content, mode_t mode, struct err *err)
{
    char temporary[PATH_MAX];
    if (!str_format(temporary, sizeof temporary, "%s.new", path))
        return err_set(err, E_TOO_LARGE, "path is too long");
    unlinkat(at_fd, temporary, 0);
    int rc = write_temporary(at_fd, temporary, content, mode, err);
    if (rc == -E_NO_SPACE && replace_through_spare(at_fd, temporary, path, content, mode, err))
        return 0;
    if (rc == 0)
        rc = file_commit(at_fd, temporary, path, err);
    if (rc < 0)
        unlinkat(at_fd, temporary, 0);
    return rc;
}

/* Where names cannot be exchanged, a descriptor keeps the old content within reach. */
static int replace_by_rename(int at_fd, const char *temporary, const char *path, struct err *err)
{
    int old = open_to_overwrite(at_fd, path), rc = file_commit(at_fd, temporary, path, err);
    if (rc == 0 && old >= 0 && overwrite(old) < 0)
        log_warn("%s: cannot overwrite its previous content: %s", path, strerror(errno));
    if (old >= 0)
        close(old);
    return rc;
}

/* The old content keeps a name until it is overwritten, so no power cut leaves it in free space. */
int file_replace_secret(int at_fd, const char *path, struct str content, mode_t mode, struct err *err)
{
    char temporary[PATH_MAX];
    struct err why = {0};
    if (!str_format(temporary, sizeof temporary, "%s.new", path))
        return err_set(err, E_TOO_LARGE, "path is too long");
    int rc = file_erase(at_fd, temporary, err);
    if (rc == 0)
        rc = write_temporary(at_fd, temporary, content, mode, err);
    if (rc == -E_NO_SPACE && replace_through_spare(at_fd, temporary, path, content, mode, err))
        return 0;
    if (rc == 0 && path_exchange(at_fd, temporary, path) < 0)
        rc = replace_by_rename(at_fd, temporary, path, err);
    else if (rc == 0 && sync_parent(at_fd, path) < 0)
        return err_set_errno(err, "%s: replace", path);
    if (file_erase(at_fd, temporary, &why) < 0)
        log_warn("%s", why.text);
    return rc;
}

int file_put(const char *path, const char *text, struct err *err)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "%s: open", path);
    int rc = fd_write_all(fd, str_of(text), NULL) < 0 ? err_set_errno(err, "%s: write '%s'", path, text) : 0;
    close(fd);
    return rc;
}

int file_rename(int at_fd, const char *from, const char *to)
{
    return renameat(at_fd, from, at_fd, to) < 0 ? -err_from_errno(errno) : 0;
}

int file_remove(int at_fd, const char *path)
{
    return unlinkat(at_fd, path, 0) < 0 ? -err_from_errno(errno) : 0;
}

bool file_real_path(int fd, char *path, size_t size)
{
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, size);
    if (n <= 0 || (size_t)n >= size)
        return false;
    path[n] = 0;
    return true;
}

int64_t file_time(int at_fd, const char *path)
{
    struct stat st;
    return fstatat(at_fd, path, &st, AT_SYMLINK_NOFOLLOW) < 0 ? 0 : (int64_t)st.st_mtime;
}

bool file_exists(int at_fd, const char *path)
{
    return faccessat(at_fd, path, F_OK, 0) == 0;
}

int file_memory(const char *name, struct str content, int *ret_fd, struct err *err)
{
    int fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0)
        return err_set_errno(err, "memory for %s", name);
    if (fd_write_all(fd, content, NULL) < 0 || lseek(fd, 0, SEEK_SET) < 0) {
        int rc = err_set_errno(err, "write %s to memory", name);
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}

int file_open_authorities(int *ret_fd)
{
    static const char *const places[] = {FILE_CA_BUNDLES};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        int fd = open(places[i], O_RDONLY | O_CLOEXEC);
        struct stat st;
        if (fd < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM))
            return -err_from_errno(errno);
        if (fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0) {
            *ret_fd = fd;
            return 0;
        }
        path_close(&fd);
    }
    return -E_NOT_FOUND;
}

size_t file_read_authorities(char *buffer, size_t size)
{
    size_t n;
    int fd;
    if (file_open_authorities(&fd) < 0)
        return 0;
    int rc = file_read_fd(fd, buffer, size, &n, NULL);
    close(fd);
    return rc < 0 ? 0 : n;
}

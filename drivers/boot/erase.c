/* See erase.h. */
#include "drivers/boot/erase.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/str_buffer.h"

enum { OVERWRITE_MAX_BYTES = 1024 * 1024 };

static bool overwrite(int fd, off_t size)
{
    static const char zeros[4096];
    for (off_t at = 0; at < size && at < OVERWRITE_MAX_BYTES;) {
        size_t count = size - at < (off_t)sizeof zeros ? (size_t)(size - at) : sizeof zeros;
        ssize_t written = pwrite(fd, zeros, count, at);
        if (written <= 0)
            return errno == ENOSPC; /* a hole, which holds nothing */
        at += written;
    }
    return fsync(fd) == 0;
}

static int remove_entry(int dir_fd, const char *name)
{
    struct stat st;
    int fd = -1;
    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -err_from_errno(errno);
    int rc = S_ISREG(st.st_mode) ? path_open_plain(dir_fd, name, O_WRONLY, true, &fd) : 0;
    if (fd >= 0 && !overwrite(fd, st.st_size))
        rc = -err_from_errno(errno);
    if (rc == 0)
        rc = path_remove_tree(dir_fd, name);
    if (rc == 0 && fsync(dir_fd) < 0)
        rc = -err_from_errno(errno);
    if (fd >= 0)
        close(fd);
    return rc;
}

static int erase_entry(int dir_fd, const char *dir, const char *name, struct err *err)
{
    char path[PATH_MAX];
    str_shorten_format(path, sizeof path, "%s/%s", dir, name);
    int rc = remove_entry(dir_fd, name);
    if (rc < 0) {
        disks_clear_immutable(path);
        rc = remove_entry(dir_fd, name);
    }
    return rc < 0 ? err_set(err, -rc, "cannot remove %s: %s", path, err_text(rc)) : 0;
}

static bool is_kept(const char *name, const char *const *keep)
{
    for (; *keep; keep++)
        if (str_eq_nocase(str_of(name), str_of(*keep)))
            return true;
    return cstr_eq(name, ".") || cstr_eq(name, "..");
}

int erase_directory(const char *dir, const char *const *keep, struct err *err)
{
    DIR *listing = opendir(dir);
    const struct dirent *entry;
    int rc = 0;
    if (!listing)
        return errno == ENOENT || errno == ENOTDIR ? 0 : err_set_errno(err, "%s", dir);
    while (rc == 0 && (errno = 0, entry = readdir(listing)))
        if (!is_kept(entry->d_name, keep))
            rc = erase_entry(dirfd(listing), dir, entry->d_name, err);
    if (rc == 0 && (errno || syncfs(dirfd(listing)) < 0))
        rc = err_set_errno(err, "%s", dir);
    closedir(listing);
    return rc;
}

/*
 * Paths that an image, a pod or an archive names, resolved inside a directory: the one place that
 * does so (openat2, Linux 5.6). In all of these the root descriptor is "/" for the path: ".." stops
 * there, absolute symbolic links start there, magic links of /proc are refused.
 * All return -E_* by errno (also left in errno).
 */
#ifndef KERNEL_GLUE_ABI_PATH_H
#define KERNEL_GLUE_ABI_PATH_H

#include <dirent.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "lib/base/str.h"

/* For a variable with a descriptor or -1. Keeps errno. */
void path_close(const int *fd);
#define CLEANUP_FD __attribute__((cleanup(path_close)))

/* flags as for open(2), O_CLOEXEC is added; mode counts with O_CREAT. */
int path_open_in(int root_fd, const char *path, int flags, mode_t mode, int *ret_fd) MUST_CHECK;
/* The same, but no symbolic link at all, and (one_mount) no other mount on the way. */
int path_open_plain(int root_fd, const char *path, int flags, bool one_mount, int *ret_fd) MUST_CHECK;

/* Opens a directory as path_open_plain with one_mount does. NULL, with errno set, on failure. */
DIR *path_open_dir(int root_fd, const char *path);
/* The next name other than "." and "..". NULL at the end, with errno 0, and on failure. */
const char *path_next_name(DIR *d);
/* Compares only text. What follows the directory in path, without a slash before it: "" for the directory itself,
 * NULL if path is not in it. */
const char *path_below(const char *directory, const char *path);

/* lstat of name ("": of dir_fd itself) from what the kernel has cached, so that a mount point whose server is gone
 * does not block. Sets only the mode, device, inode, link count and blocks. */
int path_stat_cached(int dir_fd, const char *name, struct stat *ret_st) MUST_CHECK;
struct path_times {
    int64_t changed_ns, born_ns; /* ctime, and the time of its creation or 0 */
};
int path_stat_times(int dir_fd, const char *name, struct stat *ret_st, struct path_times *ret_times) MUST_CHECK;
bool path_is_mount_root(int fd);
bool path_is_encrypted(int fd); /* by fscrypt; does not block either */
/* When it was created; 0: unknown. */
int64_t path_birth_time_s(int dir_fd, const char *name);

/* mkdir -p: opens (O_PATH) the directory at path, making what is missing, owned by uid:gid, with just
 * this mode (and the set-group-id bit, where the directory above has it). A link that leads to
 * nothing stays, and what it names is made: so runtimes do it. */
int path_make_dirs(int root_fd, const char *path, mode_t mode, uid_t uid, gid_t gid, int *ret_fd) MUST_CHECK;
/* Opens (O_PATH) what is at path; makes an empty file there, or where links lead, with its
 * directories, when nothing is. */
int path_make_file(int root_fd, const char *path, mode_t mode, int *ret_fd) MUST_CHECK;

/* Removes name below dir_fd, a whole tree if it is one, following no symbolic link and entering no
 * other mount. 0 also when there is none. -E_BUSY: something is mounted inside. */
int path_remove_tree(int dir_fd, const char *name) MUST_CHECK;

/* "/proc/self/fd/N" for interfaces that take text only. */
enum { PATH_FD_TEXT = 32 };
const char *path_of_fd(int fd, char ret_text[PATH_FD_TEXT]);

/* Swaps two names atomically. -E_NOT_FOUND if one does not exist. */
int path_exchange(int dir_fd, const char *a, const char *b) MUST_CHECK;
/* On Btrfs, files made in the directory from now on are overwritten in place. Elsewhere nothing. */
void path_disable_copy_on_write(int dir_fd);
/* As `chattr +S`: each write to the file is on stable storage when it ends. Unlike O_DSYNC, that
 * also holds for the writes of a loop device. Sets errno. */
int path_make_synchronous(int fd) MUST_CHECK;

#endif

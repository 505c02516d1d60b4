/* The system calls on files. Each one that reaches a disk is a fault point. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/mem.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

struct __dirstream {
    int fd;
    const struct dir_entry *entries; /* a copy */
    size_t left;
    struct dirent result;
};

static int error(int number)
{
    errno = number;
    return -1;
}

int fd_add(struct open_file *file)
{
    for (int fd = 3; fd < FDS_MAX; fd++)
        if (!current->fds[fd]) {
            current->fds[fd] = file;
            file->references++;
            return fd;
        }
    fail("%s leaks descriptors", current->name);
}

int fd_new(struct open_file file)
{
    return fd_add(mem_dup(&file, sizeof file));
}

struct open_file *fd_get(int fd)
{
    REQUIRE(fd >= 0 && fd < FDS_MAX && current->fds[fd], "%s uses the closed descriptor %d",
            current->name, fd);
    return current->fds[fd];
}

static struct inode *base(int fd, const char *path)
{
    return fd == AT_FDCWD || path[0] == '/' ? machine.root : fd_get(fd)->inode;
}

static bool fails(enum point kind, const char *verb, const struct open_file *f)
{
    return (!f->inode->fs->in_memory || device_of(f->inode).disk) &&
           fault_point(kind, verb, f->name);
}

static bool change_fails(const char *verb, int fd, const char *path)
{
    const bool on_disk = !base(fd, path)->fs->in_memory ||
                         str_starts(str_of(path), STR("/state/")) ||
                         str_starts(str_of(path), STR("/esp/"));
    return on_disk && fault_point(POINT_WRITE, verb, path);
}

int openat(int fd, const char *path, int flags, ...)
{
    struct inode *inode = fs_find(base(fd, path), path);
    if (inode && (flags & O_CREAT) && (flags & O_EXCL))
        return error(EEXIST);
    if (!inode && (flags & O_CREAT)) {
        if (change_fails("create", fd, path))
            return -1;
        inode = fs_create(base(fd, path), path, S_IFREG);
    }
    if (!inode)
        return error(ENOENT);
    if (flags & O_TRUNC)
        inode_resize(inode, 0);
    return fd_new((struct open_file){.kind = FILE_INODE, .name = mem_strdup(path), .inode = inode});
}

int open(const char *path, int flags, ...)
{
    return openat(AT_FDCWD, path, flags);
}

int memfd_create(const char *name, unsigned flags)
{
    return fd_new(
        (struct open_file){.kind = FILE_INODE, .inode = inode_new(&machine.memory, S_IFREG)});
}

int close(int fd)
{
    if (fd < 0)
        return error(EBADF);
    fd_get(fd)->references--;
    current->fds[fd] = NULL;
    return 0;
}

int dup(int fd)
{
    return fd_add(fd_get(fd));
}

int fcntl(int fd, int command, ...)
{
    return command == F_DUPFD_CLOEXEC ? dup(fd) : 0;
}

ssize_t pread(int fd, void *p, size_t n, off_t at)
{
    const struct open_file *f = fd_get(fd);
    struct sim_disk *disk = device_of(f->inode).disk;
    if (!disk && (size_t)at >= f->inode->now.size)
        return 0;
    if (fails(POINT_READ, "read", f))
        return -1;
    if (disk) {
        disk->io.read(disk, device_of(f->inode).offset + (uint64_t)at, p, n);
    } else {
        n = inode_read(f->inode, (uint64_t)at, p, n);
    }
    return (ssize_t)n;
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t at)
{
    const struct open_file *f = fd_get(fd);
    struct sim_disk *disk = device_of(f->inode).disk;
    if (fails(POINT_WRITE, "write", f))
        return -1;
    if (disk)
        disk->io.write(disk, device_of(f->inode).offset + (uint64_t)at, p, n);
    else
        inode_write(f->inode, (size_t)at, p, n);
    return (ssize_t)n;
}

static ssize_t advance(struct open_file *f, ssize_t n)
{
    f->position += n > 0 ? (size_t)n : 0;
    return n;
}

ssize_t read(int fd, void *p, size_t n)
{
    struct open_file *f = fd_get(fd);
    if (f->peer)
        return recv(fd, p, n, 0);
    if (f->kind != FILE_SIGNALS)
        return advance(f, pread(fd, p, n, (off_t)f->position));
    struct signalfd_siginfo *info = p;
    info->ssi_signo = (uint32_t)processes_take_signal();
    return info->ssi_signo ? (ssize_t)sizeof *info : error(EAGAIN);
}

ssize_t write(int fd, const void *p, size_t n)
{
    struct open_file *f = fd_get(fd);
    if (f->kind != FILE_TERMINAL)
        return advance(f, pwrite(fd, p, n, (off_t)f->position));
    if (*(const char *)p == '\033')
        str_shorten(machine.screen, sizeof machine.screen, str_make(p, n));
    else
        trace("%.*s", (int)str_trim(str_make(p, n)).n, (const char *)p);
    return (ssize_t)n;
}

off_t lseek(int fd, off_t at, int whence)
{
    struct open_file *f = fd_get(fd);
    const size_t from = whence == SEEK_SET   ? 0
                        : whence == SEEK_CUR ? f->position
                                             : f->inode->now.size;
    f->position = from + (size_t)at;
    return (off_t)f->position;
}

int ftruncate(int fd, off_t size)
{
    const struct open_file *f = fd_get(fd);
    if (fails(POINT_WRITE, "truncate", f))
        return -1;
    inode_resize(f->inode, (uint64_t)size);
    return 0;
}

int fsync(int fd)
{
    const struct open_file *f = fd_get(fd);
    if (fails(POINT_FLUSH, "flush", f))
        return -1;
    inode_flush(f->inode);
    return device_of(f->inode).disk ? device_of(f->inode).disk->io.sync(device_of(f->inode).disk)
                                    : 0;
}

int fdatasync(int fd)
{
    return fsync(fd);
}

int syncfs(int fd)
{
    if (fsync(fd) < 0)
        return -1;
    fs_flush(fd_get(fd)->inode->fs);
    return 0;
}

static int describe(const struct inode *inode, struct stat *st)
{
    if (!inode)
        return error(ENOENT);
    *st = (struct stat){.st_mode = inode->mode, .st_size = (off_t)inode->now.size, .st_nlink = 1};
    return 0;
}

int fstat(int fd, struct stat *st)
{
    return describe(current && current->fds[fd] ? fd_get(fd)->inode : NULL, st);
}

int fstatat(int fd, const char *path, struct stat *st, int flags)
{
    return describe(fs_find(base(fd, path), path), st);
}

int faccessat(int fd, const char *path, int mode, int flags)
{
    return fs_find(base(fd, path), path) ? 0 : error(ENOENT);
}

int fstatvfs(int fd, struct statvfs *st)
{
    *st = (struct statvfs){.f_frsize = MIB, .f_blocks = 1024, .f_bfree = 400, .f_bavail = 400};
    return 0;
}

int statvfs(const char *path, struct statvfs *st)
{
    return fstatvfs(-1, st);
}

int mkdirat(int fd, const char *path, mode_t mode)
{
    if (fs_find(base(fd, path), path))
        return error(EEXIST);
    if (change_fails("mkdir", fd, path))
        return -1;
    return fs_create(base(fd, path), path, S_IFDIR) ? 0 : error(ENOENT);
}

int unlinkat(int fd, const char *path, int flags)
{
    if (faccessat(fd, path, F_OK, 0) < 0 || change_fails("remove", fd, path))
        return -1;
    fs_link(base(fd, path), path, NULL);
    return 0;
}

int renameat(int fd, const char *from, int to_fd, const char *to)
{
    REQUIRE(fd == to_fd, "renameat has a model only for one directory descriptor");
    if (change_fails("rename", fd, from))
        return -1;
    return fs_rename(base(fd, from), from, to, false) ? 0 : error(ENOENT);
}

/* Only devices have symbolic links. */
int symlinkat(const char *target, int fd, const char *path)
{
    return fs_link(base(fd, path), path, fs_find(machine.root, target)) ? 0 : error(ENOENT);
}

char *realpath(const char *path, char *resolved)
{
    struct inode *device = fs_find(machine.root, path);
    errno = ENOENT;
    return device ? memcpy(resolved, inode_bytes(device), device->now.size + 1) : NULL;
}

DIR *fdopendir(int fd)
{
    const struct inode *dir = fd_get(fd)->inode;
    const DIR d = {fd, mem_dup(dir->entries, dir->entry_count * sizeof *dir->entries),
                   .left = dir->entry_count};
    return mem_dup(&d, sizeof d);
}

DIR *opendir(const char *path)
{
    const int fd = open(path, O_RDONLY);
    return fd < 0 ? NULL : fdopendir(fd);
}

struct dirent *readdir(DIR *dir)
{
    if (!dir->left)
        return NULL;
    const struct dir_entry *e = &dir->entries[--dir->left];
    dir->result.d_type = IFTODT(e->inode->mode);
    STR_MUST_COPY(dir->result.d_name, sizeof dir->result.d_name, str_of(e->name));
    return &dir->result;
}

int dirfd(DIR *dir)
{
    return dir->fd;
}

int closedir(DIR *dir)
{
    return close(dir->fd);
}

int path_open_in(int root_fd, const char *path, int flags, mode_t mode, int *ret_fd)
{
    *ret_fd = openat(root_fd, path, flags);
    return *ret_fd < 0 ? -err_from_errno(errno) : 0;
}

int path_open_plain(int root_fd, const char *path, int flags, bool one_mount, int *ret_fd)
{
    return path_open_in(root_fd, path, flags, 0, ret_fd);
}

DIR *path_open_dir(int dir_fd, const char *name)
{
    int fd;
    return path_open_in(dir_fd, name, O_RDONLY | O_DIRECTORY, 0, &fd) < 0 ? NULL : fdopendir(fd);
}

int path_remove_tree(int dir_fd, const char *name)
{
    return unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT ? 0 : -E_IO;
}

int path_exchange(int dir_fd, const char *a, const char *b)
{
    if (change_fails("exchange", dir_fd, a))
        return -E_IO;
    return fs_rename(base(dir_fd, a), a, b, true) ? 0 : -E_NOT_FOUND;
}

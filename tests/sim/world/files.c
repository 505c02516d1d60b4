/* System calls on open files and directories. */
#include <dirent.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "kernel.h"

enum { WRITE_BACK_S = 30 };

struct open_inode {
    struct file file;
    struct inode *inode;
    uint64_t position;
    char listed[NAME_MAX + 1]; /* the last name that getdents has returned */
};

uint64_t disk_free_bytes(const struct machine *m, const struct sim_fs *fs)
{
    const uint64_t capacity = fs->in_memory ? DISK_BYTES : m->capacity_bytes;
    return capacity - MIN(capacity, sim_fs_used_bytes(fs));
}

void disk_write_back(struct machine *m)
{
    if (sim.now_ns < m->written_back_ns + WRITE_BACK_S * SECOND)
        return;
    m->written_back_ns = sim.now_ns;
    sim_fs_sync(&m->disk);
    sim_fs_sync(&m->memory);
}

/* Before a change that makes the file at least `size` long. */
static long prepare_change(struct inode *inode, uint64_t size)
{
    struct machine *m = caller()->machine;
    disk_write_back(m);
    if (size > inode->now.size && size - inode->now.size > disk_free_bytes(m, inode->fs))
        return -ENOSPC;
    inode->modified_ns = world_realtime_ns(m->number);
    return 0;
}

static long write_at(struct inode *inode, uint64_t at, const void *p, size_t n)
{
    const long rc = prepare_change(inode, at + n);
    if (rc == 0 && S_ISREG(inode->mode))
        inode_write(inode, at, p, n);
    return rc < 0 ? rc : (long)n;
}

static long read_next(struct file *file, struct transfer *t)
{
    struct open_inode *f = (struct open_inode *)file;
    const size_t n = inode_read(f->inode, f->position, t->p, t->n);
    f->position += n;
    return S_ISDIR(f->inode->mode) ? -EISDIR : (long)n;
}

static long write_next(struct file *file, struct transfer *t)
{
    struct open_inode *f = (struct open_inode *)file;
    if (file->flags & O_APPEND)
        f->position = f->inode->now.size;
    const long n = write_at(f->inode, f->position, t->p, t->n);
    f->position += (uint64_t)MAX(n, 0);
    return n;
}

static void close_inode(struct file *f)
{
    inode_close(((struct open_inode *)f)->inode);
}

static const struct file_ops inode_ops = {
    .read = read_next, .write = write_next, .close = close_inode};

struct file *file_of_inode(struct inode *inode, int flags)
{
    struct open_inode *f = file_new(&inode_ops, sizeof *f, flags);
    f->inode = inode_open(inode);
    return &f->file;
}

struct inode *descriptor_inode(int fd)
{
    const struct open_inode *f = descriptor_get(fd, &inode_ops);
    return f ? f->inode : NULL;
}

void inode_describe(const struct inode *inode, struct stat *ret_status)
{
    const struct timespec time = {inode->modified_ns / SECOND, inode->modified_ns % SECOND};
    *ret_status = (struct stat){.st_dev = 1u + inode->fs->in_memory,
                                .st_ino = inode->number,
                                .st_mode = inode->mode,
                                .st_nlink = inode->names,
                                .st_uid = inode->uid,
                                .st_gid = inode->gid,
                                .st_size = (off_t)inode->now.size,
                                .st_blksize = PAGE_BYTES,
                                .st_blocks = (blkcnt_t)howmany(inode->now.size, 512),
                                .st_mtim = time,
                                .st_ctim = time};
}

void sim_fs_describe(const struct sim_fs *fs, struct statfs *ret_status)
{
    const uint64_t free_blocks = disk_free_bytes(caller()->machine, fs) / PAGE_BYTES;
    *ret_status = (struct statfs){.f_type = fs->in_memory ? TMPFS_MAGIC : EXT4_SUPER_MAGIC,
                                  .f_bsize = PAGE_BYTES,
                                  .f_frsize = PAGE_BYTES,
                                  .f_blocks = DISK_BYTES / PAGE_BYTES,
                                  .f_bfree = free_blocks,
                                  .f_bavail = free_blocks,
                                  .f_files = WORLD_INODES,
                                  .f_ffree = WORLD_INODES - caller()->machine->used_inodes,
                                  .f_namelen = NAME_MAX};
}

/* In the order of the names, which removing some of them does not disturb. */
static long list_next(struct open_inode *f, char *out, size_t room)
{
    for (size_t done = 0, size;; done += size) {
        const struct dir_entry *next = NULL, *e = f->inode->entries;
        for (size_t i = 0; i < f->inode->entry_count; i++, e++)
            if (strcmp(e->name, f->listed) > 0 && (!next || strcmp(e->name, next->name) < 0))
                next = e;
        size = next ? roundup(offsetof(struct dirent, d_name) + strlen(next->name) + 1, 8) : 0;
        if (!next || done + size > room)
            return (long)done;
        struct dirent d = {.d_ino = next->inode->number,
                           .d_off = (off_t)++f->position,
                           .d_reclen = (unsigned short)size,
                           .d_type = IFTODT(next->inode->mode)};
        strcpy(f->listed, strcpy(d.d_name, next->name));
        memcpy(out + done, &d, size);
    }
}

static long seek(struct open_inode *f, long offset, int whence)
{
    if (whence > SEEK_END)
        unsupported("the mode", whence);
    offset += (long)(whence == SEEK_CUR   ? f->position
                     : whence == SEEK_END ? f->inode->now.size
                                          : 0);
    if (offset < 0)
        return -EINVAL;
    if (!offset)
        f->listed[0] = 0;
    f->position = (uint64_t)offset;
    return offset;
}

static long resize(struct inode *inode, uint64_t size)
{
    const long rc = prepare_change(inode, size);
    if (rc == 0)
        inode_resize(inode, size);
    return rc;
}

static long on_inode(const union argument *a)
{
    struct open_inode *f = descriptor_get(a[0].i, &inode_ops);
    if (!f)
        return descriptor_get(a[0].i, NULL) ? -ESPIPE : -EBADF;
    struct inode *inode = f->inode;
    switch (kernel.current->call) {
    case SYS_pread64:
        return (long)inode_read(inode, a[3].size, a[1].p, a[2].size);
    case SYS_pwrite64:
        sim_digest(a[1].p, a[2].size);
        return f->file.flags & (O_WRONLY | O_RDWR) ? write_at(inode, a[3].size, a[1].p, a[2].size)
                                                   : -EBADF;
    case SYS_lseek:
        return seek(f, a[1].n, a[2].i);
    case SYS_ftruncate:
        return resize(inode, a[1].size);
    case SYS_fallocate:
        return a[1].i ? -EOPNOTSUPP : resize(inode, MAX(inode->now.size, a[2].size + a[3].size));
    case SYS_getdents64:
        return list_next(f, a[1].p, (unsigned)a[2].i);
    case SYS_fstatfs:
        sim_fs_describe(inode->fs, a[1].p);
        return 0;
    case SYS_fchmod:
        inode->mode = (inode->mode & S_IFMT) | (mode_t)a[1].i;
        return 0;
    case SYS_fchown:
        inode->uid = a[1].i == -1 ? inode->uid : (uid_t)a[1].i;
        inode->gid = a[2].i == -1 ? inode->gid : (gid_t)a[2].i;
        return 0;
    default: /* SYS_fgetxattr */
        return -ENODATA;
    }
}

/* It takes time, in which the power can fail. What is written meanwhile stays unsynced. */
static long sys_fsync(const union argument *a)
{
    const uint64_t writes = descriptor_inode(a[0].i) ? descriptor_inode(a[0].i)->writes : 0;
    task_sleep(caller()->machine->sync_ns + kernel_jitter(2 * MS));
    struct inode *inode = descriptor_inode(a[0].i);
    if (!inode)
        return descriptor_get(a[0].i, NULL) ? -EINVAL : -EBADF;
    unsigned *failing = &caller()->machine->failing_sync;
    if (S_ISREG(inode->mode) && *failing && --*failing == 0) {
        inode_fail_sync(inode, &sim.entropy);
        return -EIO;
    }
    if (kernel.current->call == SYS_syncfs)
        sim_fs_sync(inode->fs);
    else if (S_ISREG(inode->mode))
        inode_sync_first(inode, writes);
    else
        inode_sync(inode);
    return 0;
}

static long sys_fstat(const union argument *a)
{
    const struct file *f = descriptor_get(a[0].i, NULL);
    if (descriptor_inode(a[0].i))
        inode_describe(descriptor_inode(a[0].i), a[1].p);
    else if (f)
        *(struct stat *)a[1].p = (struct stat){.st_mode = f->ops->is_socket ? S_IFSOCK : S_IFIFO};
    return f ? 0 : -EBADF;
}

static long sys_memfd_create(const union argument *a)
{
    struct inode *inode = inode_new(&caller()->machine->memory, S_IFREG | 0777);
    return descriptor_add(caller(), file_of_inode(inode, O_RDWR),
                          a[1].i & MFD_CLOEXEC ? O_CLOEXEC : 0);
}

const struct system_call file_calls[] = {
    {SYS_pread64, on_inode},
    {SYS_pwrite64, on_inode},
    {SYS_lseek, on_inode},
    {SYS_ftruncate, on_inode},
    {SYS_fallocate, on_inode},
    {SYS_getdents64, on_inode},
    {SYS_fstatfs, on_inode},
    {SYS_fchmod, on_inode},
    {SYS_fchown, on_inode},
    {SYS_fgetxattr, on_inode},
    {SYS_fsync, sys_fsync},
    {SYS_fdatasync, sys_fsync},
    {SYS_syncfs, sys_fsync},
    {SYS_fstat, sys_fstat},
    {SYS_memfd_create, sys_memfd_create},
    {0},
};

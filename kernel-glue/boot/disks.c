/* See disks.h. */
#include "kernel-glue/boot/disks.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <linux/blkpg.h>
#include <linux/fanotify.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

/* ext4's resize ioctl is not in the kernel's exported headers: fs/ext4/ext4.h. */
#define EXT4_RESIZE_FS _IOW('f', 16, uint64_t)

int disks_geometry(int fd, uint64_t *ret_bytes, unsigned *ret_sector_bytes)
{
    uint64_t bytes = 0;
    int sector = 0;
    if (ioctl(fd, BLKGETSIZE64, &bytes) < 0 || ioctl(fd, BLKSSZGET, &sector) < 0)
        return -err_from_errno(errno);
    *ret_bytes = bytes;
    *ret_sector_bytes = (unsigned)sector;
    return 0;
}

static int partition_op(int fd, int op, struct blkpg_partition partition)
{
    struct blkpg_ioctl_arg arg = {.op = op, .datalen = sizeof partition, .data = &partition};
    return ioctl(fd, BLKPG, &arg);
}

int disks_set_partition(int fd, unsigned number, uint64_t offset, uint64_t bytes, struct err *err)
{
    struct blkpg_partition p = {
        .start = (long long)offset, .length = (long long)bytes, .pno = (int)number};
    if (partition_op(fd, BLKPG_RESIZE_PARTITION, p) == 0)
        return 0;
    if ((partition_op(fd, BLKPG_DEL_PARTITION, p) < 0 && errno != ENXIO) ||
        partition_op(fd, BLKPG_ADD_PARTITION, p) < 0)
        return err_set_errno(err, "cannot update partition %u in the kernel", number);
    return 0;
}

int disks_reread_partitions(int fd)
{
    return ioctl(fd, BLKRRPART, 0) == 0 ? 0 : errno == EBUSY ? -E_BUSY : -err_from_errno(errno);
}

int disks_set_read_only(const char *device, bool read_only, struct err *err)
{
    int value = read_only;
    const int fd = open(device, O_RDONLY | O_CLOEXEC);
    const int rc = fd < 0 || ioctl(fd, BLKROSET, &value) < 0 ? err_set_errno(err, "%s", device) : 0;
    if (fd >= 0)
        close(fd);
    return rc;
}

int disks_mount(const char *device, const char *type, const char *where, bool read_only,
                const char *options, struct err *err)
{
    unsigned long flags = MS_NOSUID | MS_NODEV | MS_NOATIME | (read_only ? MS_RDONLY : 0);
    if (mount(device, where, type, flags, options) == 0)
        return 0;
    if (errno == EUCLEAN) /* musl has no text for it */
        return err_set(err, E_CORRUPT, "the file system on %s is damaged", device);
    return err_set_errno(err, "cannot mount %s as %s on %s", device, type, where);
}

int disks_mount_memory(const char *where, struct err *err)
{
    return disks_mount("state", "tmpfs", where, false, "mode=0755,size=50%", err);
}

int disks_bind(const char *source, const char *where, struct err *err)
{
    if (mount(source, where, NULL, MS_BIND, NULL) < 0)
        return err_set_errno(err, "cannot mount %s on %s", source, where);
    return 0;
}

int disks_unmount(const char *where)
{
    return umount2(where, UMOUNT_NOFOLLOW) < 0 ? -err_from_errno(errno) : 0;
}

int disks_detach(const char *where)
{
    return umount2(where, UMOUNT_NOFOLLOW | MNT_DETACH) < 0 ? -err_from_errno(errno) : 0;
}

int disks_remount_read_only(const char *where)
{
    return mount(NULL, where, NULL, MS_REMOUNT | MS_RDONLY, NULL) < 0 ? -err_from_errno(errno) : 0;
}

int disks_freeze(const char *where)
{
    int fd = open(where, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -err_from_errno(errno);
    int rc = ioctl(fd, (int)FIFREEZE, 0) < 0 ? -err_from_errno(errno) : 0;
    close(fd);
    return rc;
}

int disks_grow_ext4(const char *where, uint64_t blocks, struct err *err)
{
    int fd = open(where, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc = 0;
    if (fd < 0 || ioctl(fd, EXT4_RESIZE_FS, &blocks) < 0)
        rc = err_set_errno(err, "cannot grow the file system to %llu blocks",
                           (unsigned long long)blocks);
    if (fd >= 0)
        close(fd);
    return rc;
}

int disks_watch_errors(const char *where, int *ret_fd, struct err *err)
{
    int fd = (int)syscall(SYS_fanotify_init,
                          FAN_CLASS_NOTIF | FAN_REPORT_FID | FAN_CLOEXEC | FAN_NONBLOCK, O_RDONLY);
    if (fd < 0 || syscall(SYS_fanotify_mark, fd, FAN_MARK_ADD | FAN_MARK_FILESYSTEM,
                          (uint64_t)FAN_FS_ERROR, AT_FDCWD, where) < 0) {
        int rc = err_set_errno(err, "cannot watch %s for file system errors", where);
        if (fd >= 0)
            close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}

bool disks_discard_free_space(const char *where)
{
    struct fstrim_range all = {.len = UINT64_MAX};
    int fd = open(where, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool done = ioctl(fd, (int)FITRIM, &all) == 0;
    close(fd);
    return done;
}

int disks_set_immutable(int dir_fd)
{
    int flags;
    if (ioctl(dir_fd, (int)FS_IOC_GETFLAGS, &flags) < 0)
        return -err_from_errno(errno);
    flags |= FS_IMMUTABLE_FL;
    return ioctl(dir_fd, FS_IOC_SETFLAGS, &flags) < 0 ? -err_from_errno(errno) : 0;
}

static int clear_flags(const char *path, const struct stat *st, int type, struct FTW *at)
{
    const int locks = FS_IMMUTABLE_FL | FS_APPEND_FL;
    int flags;
    (void)at;
    if (type == FTW_NS || !(S_ISREG(st->st_mode) || S_ISDIR(st->st_mode)))
        return 0;
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return 0;
    if (ioctl(fd, (int)FS_IOC_GETFLAGS, &flags) == 0 && (flags & locks)) {
        flags &= ~locks;
        ioctl(fd, FS_IOC_SETFLAGS, &flags);
    }
    close(fd);
    return 0;
}

void disks_clear_immutable(const char *path)
{
    enum { DEPTH_MAX = 512 };
    nftw(path, clear_flags, DEPTH_MAX, FTW_PHYS | FTW_MOUNT);
}

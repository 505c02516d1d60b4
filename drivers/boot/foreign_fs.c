/*
 * See foreign_fs.h. Neither `ro` nor BLKROSET keeps a driver from writing: ext4, XFS and btrfs
 * replay their logs on a read-only mount, ntfs3 restores a boot sector, and the block layer only
 * warns of the kernel's own writes. A read-only loop device fails them, so it lies in between.
 */
#include "drivers/boot/foreign_fs.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/boot/modules.h"
#include "kernel-glue/abi/loop_device.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/str.h"

#define INSPECTION_DIR "/run/ntfs"

/* nouuid: pods may still hold the mount from before the disk was disconnected. */
static const struct driver {
    const char *type, *name, *read_only, *writable;
} drivers[] = {
    {"ext4", "ext4", "norecovery,errors=continue", "errors=remount-ro"},
    {"xfs", "xfs", "norecovery,nouuid", "nouuid"},
    {"btrfs", "btrfs", "rescue=nologreplay", ""},
    {"exfat", "exfat", "umask=0", "umask=0"},
    {"ntfs", "ntfs3", "umask=0", "umask=0"},
};

/* The backports kernel has this one instead of ntfs3. */
static const struct driver new_ntfs = {"ntfs", "ntfs", "umask=0", "umask=0,errors=remount-ro"};

static bool has_new_ntfs(void)
{
    glob_t found = {0};
    const bool has = glob("/lib/modules/*/ntfs.ko*", 0, NULL, &found) == 0;
    globfree(&found);
    return has;
}

static int mount_as(const struct driver *d, const char *device, const char *where, bool writable,
                    struct err *err)
{
    struct err why = {0};
    if (disks_mount(device, d->name, where, !writable, writable ? d->writable : d->read_only,
                    &why) == 0)
        return 0;
    return err_set(err, E_IO, "%s. The kernel's log says why; check it on another machine",
                   why.text);
}

/* Windows resumes with what it had cached, which destroys the changes of others, and ntfs3 does not
 * look. The system volume has the memory image. */
static int check_windows_is_off(const char *image_path, struct err *err)
{
    char start[4];
    CLEANUP_FD const int fd = open(image_path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0 && read(fd, start, sizeof start) == sizeof start &&
        str_eq_nocase(str_make(start, sizeof start), STR("hibr")))
        return err_set(err, E_CONFLICT, FOREIGN_FS_HIBERNATED);
    return 0;
}

static int mount_read_only(const struct driver *d, int fd, const char *where, struct err *err)
{
    char path[LOOP_DEVICE_PATH_BYTES];
    CLEANUP_FD int loop_fd = -1;
    uint64_t bytes;
    unsigned sector_bytes;
    if (disks_geometry(fd, &bytes, &sector_bytes) < 0 ||
        loop_device_open_read_only(fd, sector_bytes, path, &loop_fd) < 0)
        return err_set_errno(err, "cannot create a loop device");
    return mount_as(d, path, where, false, err);
}

/* Not on the mount point, where a pod would get it. */
static int inspect_ntfs(const struct driver *d, const char *device, struct err *err)
{
    static const char where[] = INSPECTION_DIR;
    CLEANUP_FD const int fd = open(device, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || (mkdir(where, 0700) < 0 && errno != EEXIST))
        return err_set_errno(err, "cannot inspect it");
    int rc = mount_read_only(d, fd, where, err);
    if (rc == 0)
        rc = check_windows_is_off(INSPECTION_DIR "/hiberfil.sys", err);
    while (disks_detach(where) == 0) /* also that of an attempt that was killed */
        ;
    return rc;
}

int foreign_fs_mount(const char *device, const char *type, const char *where, bool writable,
                     struct err *err)
{
    const struct driver *d = drivers;
    while (!cstr_eq(d->type, type))
        if (++d == drivers + sizeof drivers / sizeof drivers[0])
            return err_set(err, E_UNSUPPORTED, "%s cannot be mounted", type);
    if (cstr_eq(type, "ntfs") && has_new_ntfs())
        d = &new_ntfs;
    CLEANUP_FD int fd = open(device, O_RDONLY | O_EXCL | O_CLOEXEC);
    if (fd < 0 && errno == EBUSY)
        return err_set(err, E_CONFLICT,
                       "it is in use. Delete the pods that still have an earlier mount of it, and "
                       "configure it only once");
    if (fd < 0)
        return err_set_errno(err, "cannot open it");
    int rc = modules_load((const char *[]){d->name, NULL}, err);
    if (rc < 0 || !writable)
        return rc < 0 ? rc : mount_read_only(d, fd, where, err);
    if (cstr_eq(type, "ntfs") && (rc = inspect_ntfs(d, device, err)) < 0)
        return rc;
    path_close(&fd);
    fd = -1;
    return mount_as(d, device, where, true, err);
}

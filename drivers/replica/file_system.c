/*
 * REPLICA_MOUNT. The file system is prepared as a detached mount, so the mount table alone tells
 * that a volume is ready, also while its I/O is suspended.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "drivers/boot/ext4_tools.h"
#include "drivers/replica/replica_int.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/encryption.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/ext4.h"
#include "lib/codec/little_endian.h"
#include "lib/port/file.h"

/* Not the defaults of this host, because the peer's kernel must be able to mount it. */
#define FEATURES                                                                              \
    "none,has_journal,ext_attr,dir_index,filetype,meta_bg,extent,64bit,flex_bg,sparse_super," \
    "large_file,huge_file,dir_nlink,extra_isize,metadata_csum,project,quota,encrypt"

enum { GROUP_MIB = 128, INODES_PER_GROUP = 8192, STATE_HAS_ERRORS = 2 };

struct device {
    char path[REPLICA_WORD_BYTES];
    uint64_t bytes;
    bool has_superblock, has_errors;
};

static int examine(const struct replica_job *job, struct device *d)
{
    uint8_t block[EXT4_AT_STATE + 2];
    unsigned sector_bytes;
    STR_MUST_FORMAT(d->path, sizeof d->path, "/dev/drbd%u", job->minor);
    CLEANUP_FD const int fd = open(d->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || disks_geometry(fd, &d->bytes, &sector_bytes) < 0 ||
        pread(fd, block, sizeof block, EXT4_SUPERBLOCK_AT) != sizeof block)
        return err_set_errno(job->err, "cannot read %s", d->path);
    d->has_superblock = le_get(block + EXT4_AT_MAGIC, 2) == EXT4_MAGIC;
    d->has_errors = le_get(block + EXT4_AT_STATE, 2) & STATE_HAS_ERRORS;
    return 0;
}

/* replicated_device_bytes allows for this. */
static unsigned journal_mib(uint64_t device_mib)
{
    enum { SHARE = 128, SMALL_DEVICE_MIB = 64, MIN_MIB = 16, MAX_MIB = 256 };
    const uint64_t mib = device_mib / SHARE;
    if (device_mib < SMALL_DEVICE_MIB)
        return MIN_MIB / 2;
    return mib < MIN_MIB ? MIN_MIB : mib > MAX_MIB ? MAX_MIB : (unsigned)mib;
}

/* A new device is zero, so nothing is zeroed. Inodes are counted for whole groups, since each
 * group that growth adds gets as many as the first. */
static int format(const struct replica_job *job, const struct device *d)
{
    const uint64_t mib = d->bytes / REPLICA_MIB;
    const uint64_t inodes = (mib + GROUP_MIB - 1) / GROUP_MIB * INODES_PER_GROUP;
    return replica_host_run(
        job, NULL,
        "mke2fs -qF -text4 -b4096 -I256 -m0 -N%u -Jsize=%u -O" FEATURES
        " -Enodiscard,lazy_itable_init=1,lazy_journal_init=1,quotatype=prjquota %s",
        inodes < INT32_MAX ? (unsigned)inodes : INT32_MAX, journal_mib(mib), d->path);
}

/* Each write is durable when it ends (device.c), so none needs a flush. And DRBD never ends a flush
 * that is in progress when it suspends its I/O, which blocks the device until a reboot.
 * Initializing inode tables would flush despite nobarrier. */
static int mount_detached(const struct replica_job *job, const struct device *d, int *ret_fd)
{
    static const char *const options[] = {"errors=remount-ro", "prjquota", "noinit_itable",
                                          "nobarrier", NULL};
    const int rc = mount_new("ext4", d->path, options,
                             MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_ATIME, ret_fd, job->err);
    char path[REPLICA_WORD_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "/sys/fs/ext4/drbd%u/extent_max_zeroout_kb", job->minor);
    return rc < 0 ? rc : file_put(path, "0", job->err);
}

static int check_and_mount(const struct replica_job *job, const struct device *d, int *ret_fd)
{
    CLEANUP_BUF struct buf log;
    char e2fsck[REPLICA_WORD_BYTES], mount_point[PATH_FD_TEXT];
    bool repaired = false;
    buf_init(&log, EXT4_REPAIR_LOG_BYTES);
    int rc = d->has_errors ? -E_CORRUPT : mount_detached(job, d, ret_fd);
    if (rc < 0 && *ret_fd < 0 && (rc = replica_host_find(job, "e2fsck", e2fsck)) == 0) {
        log_warn("checking the file system of %s", job->call->name);
        err_clear(job->err);
        if ((rc = ext4_tools_check(e2fsck, d->path, &log, &repaired, job->err)) == 0)
            rc = mount_detached(job, d, ret_fd);
    }
    if (rc == 0)
        ext4_tools_record_repair(d->path, path_of_fd(*ret_fd, mount_point),
                                 repaired ? buf_str(&log) : STR(""));
    return rc;
}

static int prepare_layout(const struct replica_job *job, const struct device *d, const char *root)
{
    const struct replica_call *call = job->call;
    const char *id = call->name + strlen("pvc-");
    CLEANUP_FD int fd = -1;
    struct fscrypt_key_id key_id;
    char path[REPLICA_WORD_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "%s/" DATA_DISK_DIRECTORY_PREFIX "%s", root, id);
    int rc = disks_grow_ext4(root, d->bytes / EXT4_TOOLS_BLOCK_BYTES, job->err);
    if (rc == 0 && call->format)
        rc = data_disk_dir_create(root, id, job->err);
    if (rc < 0 || (rc = file_open_dir(FILE_HERE, path, &fd, job->err)) < 0 || !call->key.n)
        return rc;
    rc = volume_encryption_add_key(fd, (const uint8_t *)call->key.p, &key_id, job->err);
    return rc == 0 && call->format ? volume_encryption_set_key(fd, &key_id, job->err) : rc;
}

int replica_mount(const struct replica_job *job)
{
    CLEANUP_FD int point_fd = -1, mount_fd = -1;
    struct device d = {0};
    char point[PATH_MAX], root[PATH_FD_TEXT];
    STR_MUST_FORMAT(point, sizeof point, "%s/" REPLICA_MOUNTS "/%s", job->data_dir,
                    job->call->name);
    const int mounted = replica_is_mounted(job);
    int rc = mounted < 0 ? mounted : examine(job, &d);
    if (rc == 0 && !mounted && !d.has_superblock && job->call->format)
        rc = format(job, &d);
    if (rc == 0 && !mounted)
        rc = check_and_mount(job, &d, &mount_fd);
    if (rc < 0 || (rc = file_make_dir(FILE_HERE, point, 0700, (uid_t)-1, &point_fd, job->err)) < 0)
        return rc;
    if ((rc = prepare_layout(job, &d, path_of_fd(mounted ? point_fd : mount_fd, root))) < 0)
        return err_wrap(job->err, rc, "the file system on %s", d.path);
    return !mounted && mount_attach(mount_fd, point_fd) < 0
               ? err_set_errno(job->err, "cannot mount %s on %s", d.path, point)
               : 0;
}

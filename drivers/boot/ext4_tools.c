/*
 * See ext4_tools.h.
 *
 * A check first writes a new mark in front of the superblock, where ext4 keeps nothing, and takes
 * it back if it has repaired nothing. An attribute of the root directory has the last mark whose
 * repair is in the log. So a repair is pending, across any power cut, while the two differ.
 */
#include "drivers/boot/ext4_tools.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "drivers/boot/system_image.h"
#include "drivers/boot/tool.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/codec/ext4.h"
#include "lib/codec/little_endian.h"

#define MARK_MAGIC     "KEELFSCK"
#define MARK_ATTRIBUTE "user.keelson.repair"
#define LOST_OUTPUT \
    "e2fsck has run, but its output is lost: the machine stopped, or a mount failed.\n"

struct mark {
    char magic[8];
    int64_t id[3]; /* only compared */
};

enum { MARK_AT = 512 };
enum { MIB = 1 << 20, CHECK_PASSES = 3, FSCK_CORRECTED = 1 | 2, FSCK_CANNOT_OPEN = 8 };
enum { WRITE_ATTEMPTS = 3, WRITE_PAUSE_US = 500 * 1000 };

uint64_t ext4_tools_journal_mib(uint64_t blocks)
{
    uint64_t mib = blocks / (MIB / EXT4_TOOLS_BLOCK_BYTES);
    return mib < 128                             ? 4
           : mib < 1024                          ? 16
           : mib < 2048                          ? 32
           : mib < 16384                         ? 64
           : mib < EXT4_LARGEST_JOURNAL_FROM_MIB ? 128
                                                 : 256;
}

int ext4_tools_create(const struct ext4_new *fs, struct err *err)
{
    static const char mke2fs[] = SYSTEM_DIR "/sbin/mke2fs";
    char journal[32], extended[96], size[24];
    const uint64_t blocks = fs->size_bytes / EXT4_TOOLS_BLOCK_BYTES;
    snprintf(journal, sizeof journal, "-Jsize=%llu",
             (unsigned long long)ext4_tools_journal_mib(blocks));
    snprintf(extended, sizeof extended,
             "-Enodiscard,lazy_itable_init=1,quotatype=prjquota,offset=%llu",
             (unsigned long long)fs->offset_bytes);
    snprintf(size, sizeof size, "%llu", (unsigned long long)blocks);
    const char *const argv[] = {mke2fs,     "-qF",
                                "-text4",   "-b4096",
                                "-I256",    "-i16384",
                                "-m0",      journal,
                                "-L",       fs->label,
                                "-U",       fs->uuid,
                                extended,   "-Ometadata_csum,64bit,project,quota,encrypt",
                                fs->device, size,
                                NULL};
    return tool_run_logged(argv, err) == 0 ? 0 : -E_IO;
}

void ext4_tools_enable_encryption(const char *tune2fs, const char *device)
{
    enum { AT_INCOMPAT = 0x60, INCOMPAT_RECOVER = 0x4, INCOMPAT_ENCRYPT = 0x10000 };
    const char *const argv[] = {tune2fs, "-O", "encrypt", device, NULL};
    const int fd = open(device, O_RDONLY | O_EXCL | O_CLOEXEC);
    struct err err = {0};
    uint8_t features[4];
    const bool is_due =
        pread(fd, features, sizeof features, EXT4_SUPERBLOCK_AT + AT_INCOMPAT) == sizeof features &&
        !(le_get(features, sizeof features) & (INCOMPAT_RECOVER | INCOMPAT_ENCRYPT));
    path_close(&fd);
    if (is_due && tool_run_logged(argv, &err) != 0)
        log_warn("cannot enable encryption on %s: %s", device, err.text);
}

/* It looks for a backup superblock by itself. */
static int run_e2fsck(const char *e2fsck, const char *device, struct buf *log, struct err *err)
{
    const char *const argv[] = {e2fsck, "-fy", "-Eno_optimize_extents", device, NULL};
    int status = tool_run_logged_into(argv, log, err);
    if (status > 0 && (status & FSCK_CANNOT_OPEN))
        return err_set(err, E_CORRUPT, "e2fsck cannot read it, with any superblock");
    return status;
}

static bool read_mark(const char *device, struct mark *ret_mark)
{
    CLEANUP_FD const int fd = open(device, O_RDONLY | O_CLOEXEC);
    return fd >= 0 && pread(fd, ret_mark, sizeof *ret_mark, MARK_AT) == sizeof *ret_mark;
}

static void write_mark(const char *device, const struct mark *mark)
{
    CLEANUP_FD const int fd = open(device, O_WRONLY | O_EXCL | O_CLOEXEC);
    if (fd < 0 || pwrite(fd, mark, sizeof *mark, MARK_AT) != sizeof *mark || fdatasync(fd) < 0)
        log_warn("cannot record the check of %s: %s", device, strerror(errno));
}

/* It differs from the one before even if the clock begins at the same time in each boot. */
static struct mark mark_after(const struct mark *before)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    struct mark mark = {.id = {(before->id[0] & INT32_MAX) + 1, now.tv_sec, now.tv_nsec}};
    memcpy(mark.magic, MARK_MAGIC, sizeof mark.magic);
    return mark;
}

int ext4_tools_check(const char *e2fsck, const char *device, struct buf *log, bool *ret_repaired,
                     struct err *err)
{
    int status = 0, pass = 0;
    struct mark before = {0};
    const bool readable = read_mark(device, &before);
    const struct mark mark = mark_after(&before);
    write_mark(device, &mark);
    for (; pass < CHECK_PASSES && (status = run_e2fsck(e2fsck, device, log, err)) > 0; pass++)
        write_mark(device, &mark); /* the journal may have held its block */
    if (status < 0 || (status & ~FSCK_CORRECTED))
        return status < 0 ? status : -E_CORRUPT;
    if (!pass && readable)
        write_mark(device, &before);
    *ret_repaired = pass > 0;
    return 0;
}

bool ext4_tools_refuses_writes(const char *device)
{
    _Alignas(EXT4_TOOLS_BLOCK_BYTES) char block[EXT4_TOOLS_BLOCK_BYTES];
    const int flags = O_EXCL | O_DIRECT | O_CLOEXEC;
    (void)!disks_set_read_only(device, false, NULL); /* if that fails, so do the writes */
    CLEANUP_FD const int fd = open(device, O_RDWR | flags);
    if (fd < 0)
        return errno == EROFS || errno == EACCES; /* write-protected */
    for (int attempt = 0; attempt < WRITE_ATTEMPTS; attempt++) {
        usleep(attempt ? WRITE_PAUSE_US : 0);
        if (pread(fd, block, sizeof block, 0) != sizeof block ||
            (pwrite(fd, block, sizeof block, 0) == sizeof block && fdatasync(fd) == 0))
            return false;
    }
    return true;
}

/* Even read-only, ext4 deletes orphans and records errors, unless the device is read-only too. Its
 * own errors must not make it refuse reads. */
int ext4_tools_mount_read_only(const char *device, const char *where, struct err *err)
{
    const int rc = disks_set_read_only(device, true, err);
    return rc < 0 ? rc
                  : disks_mount(device, "ext4", where, true, "norecovery,errors=continue", err);
}

void ext4_tools_record_repair(const char *device, const char *mount_point, struct str log)
{
    CLEANUP_FD int root_fd = open(mount_point, O_RDONLY | O_DIRECTORY | O_CLOEXEC), fd = -1;
    struct mark mark, recorded;
    const bool pending =
        read_mark(device, &mark) && memcmp(mark.magic, MARK_MAGIC, sizeof mark.magic) == 0 &&
        (fgetxattr(root_fd, MARK_ATTRIBUTE, &recorded, sizeof recorded) != sizeof recorded ||
         memcmp(&mark, &recorded, sizeof mark) != 0);
    if (!pending && !log.n)
        return;
    if (!log.n)
        log = STR(LOST_OUTPUT);
    if (path_open_in(root_fd, "lost+found/" EXT4_REPAIR_LOG, O_WRONLY | O_CREAT | O_APPEND, 0600,
                     &fd) < 0 ||
        write(fd, log.p, log.n) < 0 || fsync(fd) < 0 ||
        (pending &&
         (fsetxattr(root_fd, MARK_ATTRIBUTE, &mark, sizeof mark, 0) < 0 || fsync(root_fd) < 0)))
        log_warn("cannot record the repair of %s: %s", mount_point, strerror(errno));
}

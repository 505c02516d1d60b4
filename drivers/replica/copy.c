/* The files of a copy. `state` is written last, so what a power cut leaves is no copy. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/replica/replica_int.h"
#include "drivers/volume/deleted.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define STATE     "state"
#define ATTRIBUTE "trusted.keelson.replica" /* a pod cannot set it on its volume */

static const char *const names[REPLICA_FILES] = {
    [REPLICA_METADATA] = "metadata", [REPLICA_DATA] = "data"};

static int failed(const struct replica_job *job, const char *verb)
{
    return err_set_errno(job->err, "cannot %s the copy %s/%s", verb, job->call->directory,
                         job->call->name);
}

bool replica_is_copy(int dir_fd)
{
    return fgetxattr(dir_fd, ATTRIBUTE, NULL, 0) >= 0;
}

void replica_copy_close(struct replica_copy *copy)
{
    path_close(&copy->dir_fd);
    for (int i = 0; i < REPLICA_FILES; i++)
        path_close(&copy->fds[i]);
}

/* An I/O error does not count as absence. */
static int open_existing(const struct replica_job *job, int parent_fd, struct replica_copy *copy)
{
    CLEANUP_FD int state_fd = -1;
    int rc =
        path_open_plain(parent_fd, job->call->name, O_RDONLY | O_DIRECTORY, true, &copy->dir_fd);
    if (rc == 0)
        rc = path_open_plain(copy->dir_fd, STATE, O_RDONLY, true, &state_fd);
    for (int i = 0; rc == 0 && i < REPLICA_FILES; i++)
        rc = path_open_plain(copy->dir_fd, names[i], O_RDWR, true, &copy->fds[i]);
    if (rc < 0)
        return errno == ENOENT ? 0 : failed(job, "open");
    copy->exists = true;
    return file_read_fd(state_fd, copy->state, sizeof copy->state, &copy->state_bytes, job->err);
}

static bool remove_file(int dir_fd, const char *name)
{
    return unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT;
}

int replica_give_up_copy(const char *directory, struct err *err)
{
    CLEANUP_FD int fd = -1;
    const int rc = file_open_dir(FILE_HERE, directory, &fd, err);
    if (rc == 0 && replica_is_copy(fd) && (!remove_file(fd, STATE) || fsync(fd) < 0))
        return err_set_errno(err, "cannot give up the copy %s", directory);
    return rc;
}

static int create_empty(const struct replica_job *job, int parent_fd, struct replica_copy *copy)
{
    const char *name = job->call->name;
    if (copy->dir_fd < 0 &&
        (mkdirat(parent_fd, name, 0700) < 0 ||
         path_open_plain(parent_fd, name, O_RDONLY | O_DIRECTORY, true, &copy->dir_fd) < 0))
        return failed(job, "create");
    const int dir_fd = copy->dir_fd;
    (void)!quota_tree_begin(dir_fd); /* without project quotas, its size is only counted */
    (void)fsetxattr(dir_fd, ATTRIBUTE, "", 0, 0); /* not every file system can store it */
    path_disable_copy_on_write(dir_fd);
    if (!remove_file(dir_fd, STATE) || fsync(dir_fd) < 0)
        return failed(job, "create");
    file_reserve_spare(dir_fd, (uid_t)-1); /* a failover must work on a full disk */
    for (int i = 0; i < REPLICA_FILES; i++) {
        path_close(&copy->fds[i]);
        copy->fds[i] = -1;
        if (!remove_file(dir_fd, names[i]) ||
            path_open_in(dir_fd, names[i], O_RDWR | O_CREAT | O_EXCL, 0600, &copy->fds[i]) < 0)
            return failed(job, "create");
    }
    return fsync(dir_fd) < 0 || fsync(parent_fd) < 0 ? failed(job, "create") : 0;
}

int replica_copy_open(const struct replica_job *job, bool create, struct replica_copy *copy)
{
    const struct replica_call *call = job->call;
    CLEANUP_FD int parent_fd = -1;
    char path[PATH_MAX];
    STR_MUST_FORMAT(path, sizeof path, "%s/%s", call->directory, call->name);
    int rc = local_volume_open_parent(&job->own, path, &parent_fd, job->err);
    if (rc == 0 && call->action == REPLICA_INSPECT && call->undelete)
        rc = deleted_volume_restore(parent_fd, call->name, job->err);
    if (rc < 0 && rc != -E_EXISTS)
        return rc;
    err_clear(job->err);
    /* A synchronous write to Btrfs does not store that a preallocated block has been written. */
    const uint32_t magic = mount_magic(parent_fd);
    if (call->action != REPLICA_INSPECT && magic != MOUNT_MAGIC_EXT4 && magic != MOUNT_MAGIC_XFS)
        return err_set(job->err, E_UNSUPPORTED,
                       "%s is not on ext4 or XFS; give the StorageClass a data disk that is",
                       call->directory);
    rc = open_existing(job, parent_fd, copy);
    return rc == 0 && create && !copy->exists ? create_empty(job, parent_fd, copy) : rc;
}

int64_t replica_copy_size(const struct replica_copy *copy, enum replica_file file)
{
    return lseek(copy->fds[file], 0, SEEK_END);
}

/* The size changes only once all blocks are there. */
static bool extend(const struct replica_copy *copy, enum replica_file file, int64_t bytes)
{
    const int fd = copy->fds[file];
    const int64_t before = replica_copy_size(copy, file);
    if (before < 0 || before >= bytes)
        return before >= 0;
    if (fallocate(fd, FALLOC_FL_KEEP_SIZE, before, bytes - before) == 0)
        return ftruncate(fd, bytes) == 0 && fsync(fd) == 0;
    const int error = errno;
    (void)!ftruncate(fd, before); /* frees what was allocated */
    errno = error;
    return false;
}

/* The bitmap has one bit for 4 KiB. The superblock and the activity log take 36 KiB. */
int replica_copy_grow(const struct replica_job *job, const struct replica_copy *copy)
{
    enum { BYTES_PER_BITMAP_BYTE = 32768, HEAD_BYTES = 64 * 1024 };
    const struct replica_call *call = job->call;
    const int64_t metadata_mib =
        (call->device_bytes / BYTES_PER_BITMAP_BYTE + HEAD_BYTES) / REPLICA_MIB + 1;
    if (extend(copy, REPLICA_METADATA, metadata_mib * REPLICA_MIB) &&
        extend(copy, REPLICA_DATA, call->device_bytes))
        return 0;
    if (errno != ENOSPC && errno != EDQUOT)
        return failed(job, "allocate");
    return err_set(job->err, E_NO_SPACE,
                   "the disk of %s has no room for a copy of %lld MiB; free some space there",
                   call->directory, (long long)(call->device_bytes / REPLICA_MIB));
}

/* The loop devices of older kernels punch a hole when they are told to write zeros. */
void replica_copy_fill_holes(const struct replica_job *job, const struct replica_copy *copy)
{
    for (int i = 0; i < REPLICA_FILES; i++) {
        struct stat st;
        if (fstat(copy->fds[i], &st) == 0 && st.st_blocks * 512 < st.st_size &&
            fallocate(copy->fds[i], FALLOC_FL_KEEP_SIZE, 0, st.st_size) < 0)
            log_warn("the copy of %s has holes, so a full disk can fail its writes: %s",
                     job->call->name, strerror(errno));
    }
}

int replica_copy_store_state(const struct replica_job *job, const struct replica_copy *copy)
{
    const struct replica_call *call = job->call;
    const int rc = file_write_atomic(copy->dir_fd, STATE, call->state, 0600, job->err);
    return rc < 0 ? err_wrap(job->err, rc, "the copy %s/%s", call->directory, call->name) : 0;
}

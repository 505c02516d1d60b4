/* See block_device.h. */
#include "drivers/boot/block_device.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "kernel-glue/boot/disks.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { BUSY_TRIES = 500, BUSY_PAUSE_US = 10000, NAME_MAX_BYTES = BLOCK_PATH - 8 };

static int read_at(void *ctx, uint64_t offset, void *p, size_t n)
{
    return pread(*(int *)ctx, p, n, (off_t)offset) == (ssize_t)n ? 0 : -E_IO;
}

static int write_at(void *ctx, uint64_t offset, const void *p, size_t n)
{
    ssize_t done = pwrite(*(int *)ctx, p, n, (off_t)offset);
    return done == (ssize_t)n ? 0 : done < 0 ? -err_from_errno(errno) : -E_IO;
}

static int flush(void *ctx)
{
    return fsync(*(int *)ctx) < 0 ? -E_IO : 0;
}

/* The kernel holds a new disk exclusively while it reads the partition table. */
static int open_when_free(const char *path, int flags)
{
    int fd = open(path, flags | O_CLOEXEC);
    for (int i = 0; i < BUSY_TRIES && fd < 0 && errno == EBUSY; i++) {
        usleep(BUSY_PAUSE_US);
        fd = open(path, flags | O_CLOEXEC);
    }
    return fd;
}

int block_device_open(struct block_device *d, const char *path, int flags, struct err *err)
{
    char resolved[PATH_MAX];
    uint64_t bytes;
    d->fd = -1;
    if (!realpath(path, resolved) || (d->fd = open_when_free(resolved, flags)) < 0)
        return err_set_errno(err, "%s", path);
    d->disk = (struct gpt_disk){.read = read_at, .write = write_at, .sync = flush, .ctx = &d->fd};
    int rc = 0;
    if (!str_copy(d->path, NAME_MAX_BYTES, str_of(resolved)) ||
        disks_geometry(d->fd, &bytes, &d->disk.sector_bytes) < 0)
        rc = err_set(err, E_NOT_FOUND, "not a disk");
    if (rc == 0) {
        d->disk.sectors = bytes / d->disk.sector_bytes;
        rc = gpt_read(&d->disk, &d->table, err);
    }
    if (rc < 0)
        block_device_close(d);
    return rc < 0 ? err_wrap(err, rc, "%s", resolved) : 0;
}

void block_device_close(struct block_device *d)
{
    if (d->fd >= 0)
        close(d->fd);
    d->fd = -1;
}

const char *block_device_partition(const struct block_device *d, unsigned number,
                                   char ret_path[BLOCK_PATH])
{
    bool ends_in_digit = isdigit((unsigned char)d->path[strlen(d->path) - 1]);
    STR_MUST_FORMAT(ret_path, BLOCK_PATH, "%.*s%s%u", NAME_MAX_BYTES, d->path,
                    ends_in_digit ? "p" : "", (uint8_t)number);
    return ret_path;
}

int block_device_open_partition(const struct block_device *d, unsigned number, int flags,
                                int *ret_fd, struct err *err)
{
    char path[BLOCK_PATH];
    int fd = open_when_free(block_device_partition(d, number, path), flags);
    if (fd < 0 && (errno == EBUSY || errno == ENOENT))
        return err_set(err, errno == EBUSY ? E_BUSY : E_AGAIN, "%s: %s", path, strerror(errno));
    if (fd < 0)
        return err_set_errno(err, "%s", path);
    *ret_fd = fd;
    return 0;
}

int block_device_link(const char *link, const char *target, struct err *err)
{
    char dir[PATH_MAX], temporary[32];
    const char *name = strrchr(link, '/') + 1;
    int fd;
    STR_MUST_FORMAT(dir, sizeof dir, "%.*s", (int)(name - link - 1), link);
    snprintf(temporary, sizeof temporary, ".new-%d", getpid());
    int rc = file_make_dir(FILE_HERE, dir, 0755, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    if (symlinkat(target, fd, temporary) < 0 || renameat(fd, temporary, fd, name) < 0) {
        rc = err_set_errno(err, "%s", link);
        unlinkat(fd, temporary, 0);
    }
    close(fd);
    return rc;
}

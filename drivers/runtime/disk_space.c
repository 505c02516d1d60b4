/*
 * See lib/port/disk_space.h. The quotas of the system disk are read in the loop, so that the limit
 * of hostPaths is set before any later call starts a container. Walks and data disks need a worker.
 *
 * What is in use is read before what is free, so that concurrent writes make the results smaller.
 */
#include "lib/port/disk_space.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "drivers/host/host_paths.h"
#include "drivers/runtime/usage.h"
#include "drivers/runtime/worker.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/deleted.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/field.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/volume_copy_call.h"

enum { VOLUME_DEADLINE_MS = 10 * 60 * 1000, NAME_BYTES = 256 };
enum { LIMIT_STEP_BYTES = 1 << 20, LIMIT_STEP_INODES = 64 }; /* each change is a write */

_Static_assert(sizeof(struct disk_space) <= WORKER_DATA_BYTES, "a worker returns it");

struct survey {
    const struct disk_space_request *request;
    int volumes_fd, host_fd;      /* -1: there is none */
    struct worker_output *worker; /* NULL in the loop */
    int64_t bytes_per_inode;      /* of the file system; 0: it does not count inodes */
    int64_t unfilled_inodes;
    struct disk_space space;
};

struct call {
    runtime_disk_space_fn *done;
    void *ctx;
    struct survey survey; /* valid in the child */
};

static int64_t at_least(int64_t value, int64_t min)
{
    return value > min ? value : min;
}

static int64_t inodes_for(const struct survey *s, int64_t bytes)
{
    return s->bytes_per_inode ? bytes / s->bytes_per_inode : 0;
}

/* size_bytes < 0: its quota says. -E_AGAIN: it must be walked, which the loop does not do. */
static int count_volume(struct survey *s, const char *name, int64_t size_bytes)
{
    CLEANUP_FD int fd = -1;
    struct quota_amount used = {0}, limit = {0};
    if (path_open_plain(s->volumes_fd, name, O_RDONLY | O_DIRECTORY, true, &fd) == 0 &&
        quota_tree_read(fd, &used, &limit) < 0 && size_bytes >= 0) {
        int64_t values[4] = {0};
        if (!s->worker)
            return -E_AGAIN;
        s->worker->progress++;
        const int rc = usage_of_tree(fd, ".", values);
        if (rc < 0) /* one volume must not keep others from being provisioned */
            log_warn("only a part of volume %s was measured: %s", name, err_text(rc));
        used = (struct quota_amount){values[USAGE_DISK_BYTES], values[USAGE_INODES]};
    }
    const int64_t granted = size_bytes < 0 ? limit.bytes : size_bytes;
    if (__builtin_add_overflow(s->space.granted_bytes, granted, &s->space.granted_bytes))
        return -E_LIMIT;
    s->space.filled_bytes += used.bytes < granted ? used.bytes : granted;
    s->space.volumes[DISK_BYTES] += used.bytes;
    s->space.volumes[DISK_INODES] += used.inodes;
    s->unfilled_inodes += at_least(inodes_for(s, granted) - used.inodes, 0);
    return 0;
}

static int count_directories(struct survey *s)
{
    DIR *dir = path_open_dir(s->volumes_fd, ".");
    int rc = dir ? 0 : -err_from_errno(errno);
    for (const char *name; rc == 0 && dir && (name = path_next_name(dir));)
        if (!str_ends(str_of(name), STR(DELETED_VOLUME_SUFFIX)) &&
            !str_ends(str_of(name), STR(DELETED_VOLUME_PURGING_SUFFIX)))
            rc = count_volume(s, name, -1);
    if (dir)
        closedir(dir);
    return rc;
}

static void count_if_missing(struct survey *s, const char *name)
{
    const uint64_t hash = str_hash_stable(str_of(name));
    if (!deleted_volume_is_gone(s->volumes_fd, name))
        return;
    if (!s->space.missing_count++ || hash < s->space.missing_hash) /* the same in any order */
        s->space.missing_hash = hash;
}

static int count_grants(struct survey *s)
{
    char name[NAME_BYTES] = "";
    struct str value;
    uint8_t tag;
    int rc = 0;
    for (size_t at = 0; rc == 0 && field_next(s->request->grants, &at, &tag, &value) > 0;) {
        if (tag == DISK_GRANT_NAME)
            rc = str_copy(name, sizeof name, value) ? 0 : -E_BAD_REQUEST;
        else if (!record_name_ok(name, sizeof name))
            continue;
        else if (tag == DISK_GRANT_HAS_DATA)
            count_if_missing(s, name);
        else
            rc = count_volume(s, name, at_least((int64_t)field_u64(value), 0));
    }
    return rc;
}

/* A copy of a volume is removed when the disk fills up, and a clone's space has been granted. So
 * neither lowers the quota of hostPaths. */
static struct quota_amount held_by_copies(const struct survey *s)
{
    struct quota_amount sum = {0}, used, limit;
    DIR *dir = path_open_dir(s->volumes_fd, ".");
    for (const char *name; dir && (name = path_next_name(dir));) {
        CLEANUP_FD int fd = -1;
        if (strstr(name, VOLUME_COPY_INFIX) &&
            path_open_plain(s->volumes_fd, name, O_RDONLY | O_DIRECTORY, true, &fd) == 0 &&
            quota_tree_read(fd, &used, &limit) == 0)
            sum = (struct quota_amount){sum.bytes + used.bytes, sum.inodes + used.inodes};
    }
    if (dir)
        closedir(dir);
    return sum;
}

static int limit_host_paths(struct survey *s, const struct statvfs *fs, struct quota_amount used,
                            struct quota_amount copies, struct quota_amount before)
{
    const struct disk_space_request *r = s->request;
    struct disk_space *space = &s->space;
    const int64_t unfilled = space->granted_bytes - space->filled_bytes;
    const int64_t spare =
        at_least(space->available_bytes + copies.bytes - r->keep[DISK_BYTES], -used.bytes);
    const int64_t inodes =
        used.inodes + copies.inodes + (int64_t)fs->f_ffree - r->keep[DISK_INODES];
    struct quota_amount limit = {
        at_least(used.bytes + spare - unfilled, r->min_host_bytes),
        at_least(inodes - s->unfilled_inodes, inodes_for(s, r->min_host_bytes))};
    limit.bytes = at_least(limit.bytes / LIMIT_STEP_BYTES, 1) * LIMIT_STEP_BYTES;
    limit.inodes = at_least(limit.inodes / LIMIT_STEP_INODES, 1) * LIMIT_STEP_INODES;
    const int64_t by_bytes = limit.bytes - used.bytes;
    const int64_t by_inodes = (limit.inodes - used.inodes) * s->bytes_per_inode;
    space->host[DISK_BYTES] = used.bytes;
    space->host[DISK_INODES] = used.inodes;
    space->host_room_bytes = at_least(by_bytes < by_inodes ? by_bytes : by_inodes, 0);
    return limit.bytes == before.bytes && limit.inodes == before.inodes
               ? 0
               : quota_tree_limit(s->host_fd, limit);
}

static int survey(struct survey *s, struct err *err)
{
    const char *directory = s->request->directory;
    struct quota_amount used, limit;
    struct statvfs fs;
    if (fstatvfs(s->volumes_fd, &fs) < 0)
        return err_set_errno(err, "%s", directory);
    s->bytes_per_inode = fs.f_files ? (int64_t)(fs.f_blocks * fs.f_frsize / fs.f_files) : 0;
    s->unfilled_inodes = 0;
    s->space = (struct disk_space){.host = {-1, -1}, .slow = s->worker != NULL};
    int rc = s->request->grants_unknown ? count_directories(s) : count_grants(s);
    if (rc < 0 || (rc = deleted_volumes_count(s->volumes_fd, &s->space)) < 0)
        return err_set(err, -rc, "%s: %s", directory, err_text(rc));
    const bool limited = s->host_fd >= 0 && quota_tree_read(s->host_fd, &used, &limit) == 0;
    const struct quota_amount copies = limited ? held_by_copies(s) : (struct quota_amount){0};
    if (fstatvfs(s->volumes_fd, &fs) < 0)
        return err_set_errno(err, "%s", directory);
    s->space.available_bytes = (int64_t)(fs.f_bavail * fs.f_frsize);
    if (limited && (rc = limit_host_paths(s, &fs, used, copies, limit)) < 0)
        return err_set(err, -rc, "cannot limit the size of hostPaths: %s", err_text(rc));
    return 0;
}

static int survey_in_child(void *ctx, struct worker_output *out)
{
    struct survey *s = &((struct call *)ctx)->survey;
    int rc = 0;
    s->worker = out;
    if (s->volumes_fd < 0)
        rc = data_disk_dir_open(s->request->directory, &s->volumes_fd, &out->err);
    if (rc == 0 && (rc = survey(s, &out->err)) == 0)
        memcpy(out->data, &s->space, sizeof s->space);
    return rc;
}

static void respond(const struct call *c, int rc, const struct err *err, const void *space)
{
    c->done(c->ctx, &(struct runtime_result){rc, rc < 0 ? err->text : ""}, rc < 0 ? NULL : space);
}

static void surveyed(void *ctx, const struct worker_output *out)
{
    respond(ctx, out->rc, &out->err, out->data);
    mem_free(ctx);
}

void disk_space_measure(void *self, const struct disk_space_request *request,
                        runtime_disk_space_fn *done, void *ctx)
{
    struct engine *e = self;
    struct call call = {done, ctx, {.request = request, .volumes_fd = -1, .host_fd = -1}};
    struct err err = {0};
    CLEANUP_FD int host_fd = -1;
    int rc = -E_AGAIN;
    if (!data_disk_id_of_directory(str_of(request->directory)).n) {
        host_fd = openat(e->volumes_dir, "../" HOST_STATE_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        call.survey.volumes_fd = e->volumes_dir;
        call.survey.host_fd = host_fd;
        rc = survey(&call.survey, &err);
    }
    struct call *c = rc == -E_AGAIN ? mem_dup(&call, sizeof call) : NULL;
    if (!c) {
        respond(&call, rc == -E_AGAIN ? err_set(&err, E_NOMEM, "out of memory") : rc, &err,
                &call.survey.space);
        return;
    }
    const int fds[] = {call.survey.volumes_fd, host_fd};
    worker_start(&e->workers, &(struct worker_job){.deadline_ms = VOLUME_DEADLINE_MS,
                                                   .fn = survey_in_child,
                                                   .done = surveyed,
                                                   .ctx = c,
                                                   .path = request->directory,
                                                   .fds = fds,
                                                   .fd_count = 2});
}

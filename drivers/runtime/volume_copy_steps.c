/* The steps of lib/port/volume_copy_call.h, in a worker. Its descriptors close when it exits. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/runtime/freezer.h"
#include "drivers/runtime/usage.h"
#include "drivers/runtime/volume_copies.h"
#include "drivers/volume/encryption.h"
#include "drivers/volume/tree_copy.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/str_buffer.h"
#include "lib/port/data_disk.h"
#include "lib/port/file.h"

enum { CLONE_EXISTS = 1, MIB = 1 << 20, DIRECTORY = O_RDONLY | O_DIRECTORY };
/* Work is counted in bytes, and an entry as one block. */
enum { ENTRY_BYTES = 4096, CHECK_SPACE_BYTES = MIB, MAX_LIVE_PASSES = 4, FEW_BYTES = 32 * MIB };

struct volume {
    const char *source, *beside; /* paths */
    bool never_used;
    int source_parent_fd, parent_fd, copy_fd, index_fd;
    dev_t device; /* of the copy */
    char name[NAME_MAX + 1], index_name[NAME_MAX + 1];
};

struct job {
    const struct volume_copy_call *call;
    const struct engine *e;
    struct worker_output *out;
    struct err *err;
    uint64_t id;
    struct arena arena;
    struct freezer freezer;
    const struct volume *current;
    int64_t unchecked_bytes, file_bytes; /* since the space was checked; in this pass */
    size_t count;
    struct volume volumes[VOLUME_COPY_MAX_SOURCES];
};

static const char *name_of(const char *path)
{
    return strrchr(path, '/') + 1;
}

static int check_wanted(const struct job *j)
{
    return __atomic_load_n(j->e->current_copy, __ATOMIC_SEQ_CST) == j->id
               ? 0
               : err_set(j->err, E_UNAVAILABLE, "the copy was canceled");
}

/* ---- space ---- */

/* *ret_fd is -1 for a volume that no pod has used. */
static int open_source(const struct job *j, const struct volume *v, int *ret_fd)
{
    *ret_fd = -1;
    const int rc =
        path_open_plain(v->source_parent_fd, name_of(v->source), DIRECTORY, true, ret_fd);
    if (rc == 0)
        return volume_encryption_check_unlocked(*ret_fd, v->source, j->err);
    return rc == -E_NOT_FOUND && v->never_used ? 0 : err_set_errno(j->err, "%s", v->source);
}

/* A clone has been granted at least its source's size. It can outgrow that, because the index keeps
 * the files that the source deletes. A disk without quotas enforces no grant. */
static bool is_within_grant(const struct job *j, const struct volume *v,
                            const int64_t need[DISK_UNITS])
{
    CLEANUP_FD int fd = -1;
    struct quota_amount used, grant, ignored;
    if (quota_tree_read(v->copy_fd, &used, &ignored) < 0)
        return true;
    return open_source(j, v, &fd) == 0 &&
           (fd < 0 || (quota_tree_read(fd, &ignored, &grant) == 0 &&
                       used.bytes + need[DISK_BYTES] <= grant.bytes &&
                       (!grant.inodes || used.inodes + need[DISK_INODES] <= grant.inodes)));
}

static int check_space(const struct job *j, const struct volume *v, const int64_t need[DISK_UNITS])
{
    struct statvfs fs;
    if (fstatvfs(v->parent_fd, &fs) < 0)
        return err_set_errno(j->err, "%s", v->beside);
    const struct runtime_room room = local_volumes_room_of(&fs);
    const bool on_data_disk = data_disk_id_of_volume(str_of(v->beside)).n;
    for (enum disk_unit unit = 0; unit < DISK_UNITS; unit++) {
        int64_t keep = on_data_disk ? volume_copy_margin(&room, unit) : j->call->keep[unit];
        if (on_data_disk && j->call->clone[0] &&
            need[unit] > volume_copy_spare(&room, unit, keep) && is_within_grant(j, v, need))
            keep = 0;
        const long long spare = volume_copy_spare(&room, unit, keep);
        const long long per = unit == DISK_BYTES ? MIB : 1;
        const char *suffix = unit == DISK_BYTES ? "Mi" : " inodes";
        if (need[unit] > spare)
            return err_set(
                j->err, E_NO_SPACE, "the copy needs another %lld%s, and its disk can spare %lld%s",
                (need[unit] + per - 1) / per, suffix, spare > 0 ? spare / per : 0, suffix);
    }
    return 0;
}

static int step(void *ctx, int64_t bytes, struct err *err)
{
    struct job *j = ctx;
    int rc = check_wanted(j);
    j->out->progress++;
    j->file_bytes += bytes;
    j->unchecked_bytes += bytes + ENTRY_BYTES;
    if (rc < 0 || (rc = freezer_check_time(&j->freezer, err)) < 0 ||
        j->unchecked_bytes < CHECK_SPACE_BYTES)
        return rc;
    j->unchecked_bytes = 0;
    return check_space(j, j->current, (const int64_t[]){bytes, 1});
}

static int add_usage(const struct job *j, const struct volume *v, int64_t need[DISK_UNITS])
{
    CLEANUP_FD int fd = -1;
    struct quota_amount used = {0}, limit;
    int64_t values[4] = {0};
    int rc = open_source(j, v, &fd);
    j->out->progress++;
    if (rc == 0 && fd >= 0 && quota_tree_read(fd, &used, &limit) < 0 &&
        (rc = usage_of_tree(fd, ".", values)) < 0)
        return err_set(j->err, -rc, "cannot measure %s: %s", v->source, err_text(rc));
    need[DISK_BYTES] += used.bytes + values[USAGE_DISK_BYTES];
    need[DISK_INODES] += used.inodes + values[USAGE_INODES];
    return rc;
}

/* Each disk once, with all volumes that are copied to it. */
static int check_all_fit(const struct job *j)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < j->count; i++) {
        int64_t need[DISK_UNITS] = {0};
        size_t first = 0;
        while (j->volumes[first].device != j->volumes[i].device)
            first++;
        for (size_t k = i; rc == 0 && first == i && k < j->count; k++)
            if (j->volumes[k].device == j->volumes[i].device)
                rc = add_usage(j, &j->volumes[k], need);
        if (rc == 0 && first == i)
            rc = check_space(j, &j->volumes[i], need);
    }
    return rc;
}

/* ---- directories ---- */

static int open_locked(const struct job *j, const struct volume *v, const char *name, int *ret_fd)
{
    if ((j->call->action == VOLUME_COPY_PREPARE && mkdirat(v->parent_fd, name, 0700) < 0) ||
        path_open_plain(v->parent_fd, name, DIRECTORY, true, ret_fd) < 0 ||
        flock(*ret_fd, LOCK_EX) < 0)
        return err_set_errno(j->err, "cannot open the directory %s", name);
    return 0;
}

/* The copy is a quota project of its own, as a clone must be. An earlier directory with its inode
 * number may have left a limit. Without project quotas, all three fail. */
static void begin_project(const struct volume *v)
{
    (void)!quota_tree_begin(v->copy_fd);
    (void)!quota_tree_add(v->copy_fd, v->index_fd);
    (void)!quota_tree_limit(v->copy_fd, (struct quota_amount){0});
}

/* Files are linked from the index into the copy, which takes the same key. */
static int begin_encryption(const struct job *j, const struct volume *v)
{
    CLEANUP_FD int fd = -1;
    int rc = open_source(j, v, &fd);
    if (rc < 0 || !(j->call->encrypt || (fd >= 0 && path_is_encrypted(fd))))
        return rc;
    rc = volume_encryption_apply(v->parent_fd, v->copy_fd, v->name, j->err);
    return rc < 0 ? rc : volume_encryption_apply(v->parent_fd, v->index_fd, v->index_name, j->err);
}

static int open_volume(struct job *j, const struct local_volumes *own, struct volume *v)
{
    struct stat st;
    int rc = local_volume_open_parent(own, v->beside, &v->parent_fd, j->err);
    if (rc < 0)
        return rc;
    if (j->call->clone[0] && path_stat_cached(v->parent_fd, name_of(v->beside), &st) == 0)
        return fsync(v->parent_fd) < 0 ? err_set_errno(j->err, "%s", v->beside) : CLONE_EXISTS;
    if ((rc = local_volume_open_parent(own, v->source, &v->source_parent_fd, j->err)) < 0)
        return rc;
    if (!str_format(v->name, sizeof v->name, "%s" VOLUME_COPY_INFIX "%s", name_of(v->beside),
                    j->call->id) ||
        !str_format(v->index_name, sizeof v->index_name, "%s" VOLUME_COPY_INDEX_SUFFIX, v->name))
        return err_set(j->err, E_LIMIT, "the name of the volume is too long");
    if ((rc = open_locked(j, v, v->name, &v->copy_fd)) < 0 ||
        (rc = open_locked(j, v, v->index_name, &v->index_fd)) < 0)
        return rc;
    if (fstat(v->copy_fd, &st) < 0)
        return err_set_errno(j->err, "%s", v->name);
    v->device = st.st_dev;
    if (j->call->action == VOLUME_COPY_PREPARE && (rc = begin_encryption(j, v)) == 0)
        begin_project(v);
    return rc;
}

/* ---- passes ---- */

/* An import exchanges the directory, and removes the one that was being read. */
static int check_not_replaced(const struct job *j, const struct volume *v, int fd)
{
    struct stat was, is;
    if (fstat(fd, &was) < 0 || path_stat_cached(v->source_parent_fd, name_of(v->source), &is) < 0 ||
        was.st_ino != is.st_ino)
        return err_set(j->err, E_UNAVAILABLE, "%s was replaced during the copy", v->source);
    return 0;
}

static int copy_volume(struct job *j, const struct volume *v)
{
    CLEANUP_FD int fd = -1;
    int rc = worker_enter(j->out, v->source);
    if (rc < 0 || (rc = open_source(j, v, &fd)) < 0)
        return rc;
    if (fd < 0) /* as the first pod would find it */
        return fchmod(v->copy_fd, 0777) < 0 ? err_set_errno(j->err, "%s", v->name) : 0;
    if (path_is_encrypted(fd) && !path_is_encrypted(v->copy_fd)) /* by an import */
        return err_set(j->err, E_UNAVAILABLE, "%s was replaced during the copy", v->source);
    j->current = v;
    rc = tree_copy_pass(&(struct tree_copy){.from_fd = fd,
                                            .to_fd = v->copy_fd,
                                            .index_fd = v->index_fd,
                                            .last = j->call->action == VOLUME_COPY_PAUSE,
                                            .step = step,
                                            .ctx = j},
                        j->err);
    return rc < 0 ? rc : check_not_replaced(j, v, fd);
}

static int copy_all(struct job *j)
{
    int rc = 0;
    j->file_bytes = 0;
    for (size_t i = 0; rc == 0 && i < j->count; i++)
        rc = copy_volume(j, &j->volumes[i]);
    return rc;
}

/* Repeats while that shortens the pause: the first pass may take hours. */
static int prepare(struct job *j)
{
    int64_t before = INT64_MAX;
    int rc = check_all_fit(j);
    for (int pass = 0; rc == 0 && pass < MAX_LIVE_PASSES; pass++) {
        rc = copy_all(j);
        if (j->file_bytes < FEW_BYTES || j->file_bytes > before / 2)
            break;
        before = j->file_bytes;
    }
    return rc;
}

static int pause_pods(struct job *j, struct engine *e)
{
    int rc = freezer_begin(&j->freezer, e, j->call->pods, j->call->max_pause_ms, j->err);
    if (rc == 0 && (rc = copy_all(j)) == 0)
        rc = freezer_check_frozen(&j->freezer, j->err);
    const long long pause_ms = freezer_end(&j->freezer);
    STR_MUST_FORMAT(j->out->data, sizeof j->out->data, "%lld", pause_ms);
    return rc;
}

/* A directory that has appeared at the clone's path stays, unless it is empty. */
static int finish(const struct job *j, const struct volume *v)
{
    j->out->progress++;
    if (path_remove_tree(v->parent_fd, v->index_name) < 0)
        return err_set_errno(j->err, "cannot remove %s", v->index_name);
    j->out->progress++;
    if (syncfs(v->copy_fd) < 0) /* what could not be written would later be read as zeros */
        return err_set_errno(j->err, "cannot write to the disk");
    if (!j->call->clone[0])
        return 0;
    const int rc = check_wanted(j);
    if (rc == 0 &&
        (file_rename(v->parent_fd, v->name, name_of(v->beside)) < 0 || fsync(v->parent_fd) < 0))
        return err_set_errno(j->err, "cannot create %s", v->beside);
    return rc;
}

/* The path that the copy lies beside; "" if it is invalid. */
static const char *place_of(struct job *j, size_t index)
{
    const struct volume_copy_call *call = j->call;
    const char *source = call->sources[index], *name = strrchr(source, '/');
    if (call->clone[0] || !(call->elsewhere >> index & 1))
        return call->clone[0] ? call->clone : source;
    const char *path = name ? arena_printf(&j->arena, "%s%s", call->directory, name) : NULL;
    return path ? path : "";
}

static int run(struct job *j, struct engine *e, const struct local_volumes *own)
{
    const struct volume_copy_call *call = j->call;
    int rc = 0;
    for (size_t i = 0; rc == 0 && call->sources[i]; i++) {
        j->volumes[j->count++] = (struct volume){.source = call->sources[i],
                                                 .beside = place_of(j, i),
                                                 .never_used = call->never_used >> i & 1,
                                                 .parent_fd = -1};
        rc = open_volume(j, own, &j->volumes[i]);
    }
    if (rc == CLONE_EXISTS) {
        STR_MUST_COPY(j->out->data, sizeof j->out->data, STR(VOLUME_COPY_CLONE_EXISTS));
        return 0;
    }
    if (rc < 0 || (rc = check_wanted(j)) < 0)
        return rc;
    if (call->action != VOLUME_COPY_FINISH)
        return call->action == VOLUME_COPY_PREPARE ? prepare(j) : pause_pods(j, e);
    for (size_t i = 0; rc == 0 && i < j->count; i++)
        rc = finish(j, &j->volumes[i]);
    return rc;
}

int volume_copy_step(struct engine *e, const struct local_volumes *own,
                     const struct volume_copy_call *call, struct worker_output *out)
{
    struct job j = {.call = call,
                    .e = e,
                    .out = out,
                    .err = &out->err,
                    .id = str_hash_stable(str_of(call->id))};
    arena_init(&j.arena, 2 * VOLUME_COPY_MAX_SOURCES * PATH_MAX);
    const int rc = run(&j, e, own);
    if (rc == 0 || check_wanted(&j) == 0)
        return rc;
    /* The sweep that canceled it may have come before the directories. */
    for (const struct volume *v = j.volumes; v < j.volumes + j.count && v->index_name[0]; v++) {
        (void)!path_remove_tree(v->parent_fd, v->name);
        (void)!path_remove_tree(v->parent_fd, v->index_name);
    }
    return -E_UNAVAILABLE;
}

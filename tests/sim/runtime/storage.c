/* Volumes, images and usage of the fake runtime; see fake.h. */
#include <limits.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/volume/deleted.h"
#include "drivers/volume/replaced.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/field.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_space.h"
#include "lib/port/file.h"
#include "lib/port/replaced_volume.h"
#include "lib/port/volume_copy_call.h"
#include "lib/port/volume_dir.h"
#include "tests/sim/runtime/fake.h"

static const struct runtime_result success = {0, ""};

static struct runtime_room measure(const struct fake_runtime *r)
{
    struct statvfs fs;
    const int rc = statvfs(r->data_dir, &fs);
    ASSERT(rc == 0);
    return (struct runtime_room){.size_bytes = (int64_t)(fs.f_blocks * fs.f_frsize),
                                 .free_bytes = (int64_t)(fs.f_bfree * fs.f_frsize),
                                 .available_bytes = (int64_t)(fs.f_bavail * fs.f_frsize),
                                 .inodes = (int64_t)fs.f_files,
                                 .inodes_free = (int64_t)fs.f_ffree};
}

bool fake_disk_is_full(const struct fake_runtime *r)
{
    return measure(r).free_bytes == 0;
}

/* -1 until the first volume is created. */
static int open_volumes(const char *directory)
{
    struct err ignored = {0};
    int fd;
    return file_open_dir(FILE_HERE, directory, &fd, &ignored) < 0 ? -1 : fd;
}

static int open_parent(const char *volume)
{
    char directory[PATH_MAX];
    STR_MUST_COPY(directory, sizeof directory,
                  str_make(volume, (size_t)(strrchr(volume, '/') - volume)));
    return open_volumes(directory);
}

static bool is_absent(const char *path)
{
    return fake_replica_files(path).rc == -E_NOT_FOUND;
}

int fake_undelete(const char *directory, const char *name, struct err *err)
{
    CLEANUP_FD const int dir_fd = open_volumes(directory);
    if (dir_fd < 0 || file_exists(dir_fd, name))
        return 0;
    return deleted_volume_restore(dir_fd, name, err);
}

static int open_local_volume(const struct fake_runtime *r, const struct runtime_volume *v)
{
    char path[PATH_MAX];
    CLEANUP_FD const int dir_fd = open_parent(v->path);
    struct err err = {0};
    const int rc = dir_fd < 0 ? 0 : deleted_volume_restore(dir_fd, strrchr(v->path, '/') + 1, &err);
    const bool is_replicated = is_replicated_path(v->path);
    if (is_absent(v->path))
        return -E_NOT_FOUND;
    if (v->encryption && !is_replicated &&
        !fake_call(TABLE_GET, (struct table_request){0})->key_is_open)
        return -E_PERM;
    if (file_exists(FILE_HERE, v->path))
        return 0;
    if (rc < 0)
        return rc;
    if (!v->make || (!is_replicated && fake_disk_is_full(r)))
        return v->make ? -E_NO_SPACE : -E_NOT_FOUND;
    STR_MUST_FORMAT(path, sizeof path, "%s/%s", v->path,
                    v->encryption ? ENCRYPTED_MARK : "created");
    fake_call(TABLE_WRITE_FILE, (struct table_request){.path = path, .content = STR("")});
    return 0;
}

static int write_files(const struct runtime_volume *v)
{
    char path[PATH_MAX];
    if (!fake_pod_find(v->pod_uid))
        return -E_NOT_FOUND;
    for (size_t i = 0; i < v->file_count; i++) {
        const struct runtime_file *f = &v->files[i];
        STR_MUST_FORMAT(path, sizeof path, POD_FILES "/%s/%s/%s", v->pod_uid, v->name, f->path);
        fake_call(TABLE_WRITE_FILE, (struct table_request){.path = path, .content = f->content});
    }
    return 0;
}

static void volume_set(void *self, const struct runtime_volume *v, runtime_done_fn *done, void *ctx)
{
    const int rc = v->kind == RUNTIME_VOLUME_PATH ? open_local_volume(self, v) : write_files(v);
    if (rc == 0 && v->kind == RUNTIME_VOLUME_PATH)
        fake_respond_synced(self, v->path, (struct fake_response){.done = done, .ctx = ctx});
    else
        fake_respond(done, ctx, rc);
}

static void volume_remove(void *self, const char *name, runtime_done_fn *done, void *ctx)
{
    const struct fake_runtime *r = self;
    char path[PATH_MAX];
    struct err err = {0};
    if (name[0] == '/')
        STR_MUST_COPY(path, sizeof path, str_of(name));
    else
        STR_MUST_FORMAT(path, sizeof path, "%s/volumes/%s", r->data_dir, name);
    CLEANUP_FD const int dir_fd = open_parent(path);
    const int rc = dir_fd < 0 ? 0 : replaced_volume_forget(dir_fd, strrchr(path, '/') + 1, &err);
    if (rc == 0)
        fake_call(TABLE_REMOVE_TREE, (struct table_request){.path = path});
    fake_respond(done, ctx, rc);
}

static void measure_deleted(void *ctx, int dir_fd, const char *entry, int64_t ret_used[DISK_UNITS])
{
    (void)ctx, (void)dir_fd, (void)entry;
    ret_used[DISK_BYTES] = 4096;
    ret_used[DISK_INODES] = 2;
}

/* This is the real driver, so a power cut can strike between its steps. */
static void deleted_volume(void *self, enum deleted_volume_action action, const char *path,
                           struct str record, runtime_streams_fn *done, void *ctx)
{
    CLEANUP_FD const int dir_fd =
        action == DELETED_VOLUME_LIST ? open_volumes(path) : open_parent(path);
    CLEANUP_BUF struct buf fields;
    struct err err = {0};
    const struct deleted_volume_call call = {.action = action,
                                             .dir_fd = dir_fd,
                                             .name = strrchr(path, '/') + 1,
                                             .record = record,
                                             .measure = measure_deleted};
    buf_init(&fields, 1 << 20);
    fake_call(TABLE_MOVE_VOLUME, (struct table_request){.path = path, .action = action});
    struct table_request replacement = {.path = path};
    if (action == DELETED_VOLUME_REPLACE &&
        field_get(record, REPLACED_VOLUME_REQUEST, &replacement.content))
        fake_call(TABLE_REPLACE_VOLUME, replacement);
    int rc = 0;
    if (dir_fd >= 0)
        rc = deleted_volume_perform(&call, &fields, &err);
    else if (action == DELETED_VOLUME_REPLACE || action == DELETED_VOLUME_UNDO)
        rc = err_set(&err, E_NOT_FOUND, "%s has no volumes", path);
    if (rc < 0)
        done(ctx, &(struct runtime_result){rc, err.text}, NULL);
    else
        fake_respond_synced(
            self, path,
            (struct fake_response){.streams = done, .fd = fake_file(buf_str(&fields)), .ctx = ctx});
}

/* A container's write is atomic here, so no pod is frozen. */
static int copy_volume(const struct fake_runtime *r, const struct volume_copy_call *call, size_t i)
{
    const char *source = call->sources[i];
    char copy[PATH_MAX];
    if (call->clone[0] || !(call->elsewhere >> i & 1))
        STR_MUST_FORMAT(copy, sizeof copy, "%s" VOLUME_COPY_INFIX "%s",
                        call->clone[0] ? call->clone : source, call->id);
    else
        STR_MUST_FORMAT(copy, sizeof copy, "%s%s" VOLUME_COPY_INFIX "%s", call->directory,
                        strrchr(source, '/'), call->id);
    if (is_absent(copy) || (call->action != VOLUME_COPY_FINISH && is_absent(source)))
        return -E_NOT_FOUND;
    if (call->action != VOLUME_COPY_PREPARE && !file_exists(FILE_HERE, copy))
        return -E_NOT_FOUND;
    if (call->action == VOLUME_COPY_FINISH) {
        if (call->clone[0])
            fake_call(TABLE_COPY_FILES,
                      (struct table_request){.path = call->clone, .source = copy});
        return 0;
    }
    if (!file_exists(FILE_HERE, source) && !(call->never_used >> i & 1))
        return -E_NOT_FOUND;
    if (fake_disk_is_full(r))
        return -E_NO_SPACE;
    fake_call(TABLE_COPY_FILES, (struct table_request){.path = copy, .source = source});
    return 0;
}

static void volume_copy(void *self, const struct volume_copy_call *call, runtime_done_fn *done,
                        void *ctx)
{
    int rc = 0;
    if (call->action == VOLUME_COPY_SWEEP)
        fake_call(TABLE_SWEEP_COPIES,
                  (struct table_request){.path = call->directory, .kept = call->kept});
    if (call->clone[0] && file_exists(FILE_HERE, call->clone)) {
        done(ctx, &(struct runtime_result){0, VOLUME_COPY_CLONE_EXISTS});
        return;
    }
    for (size_t i = 0; rc == 0 && call->sources[i]; i++)
        rc = copy_volume(self, call, i);
    if (rc == 0)
        fake_respond_synced(self, call->clone, (struct fake_response){.done = done, .ctx = ctx});
    else
        fake_respond(done, ctx, rc);
}

static void volume_open(void *self, const char *name, runtime_streams_fn *done, void *ctx)
{
    char path[PATH_MAX];
    struct err err = {0};
    int fd;
    (void)self;
    STR_MUST_FORMAT(path, sizeof path, POD_FILES "/%s", name);
    const int rc = file_open(FILE_HERE, path, &fd, &err);
    if (rc == 0)
        fake_respond_fd(done, ctx, fd);
    else
        done(ctx, &(struct runtime_result){rc, err.text}, NULL);
}

static void volume_room(void *self, const char *path, runtime_room_fn *done, void *ctx)
{
    const struct replica_files files = fake_replica_files(path);
    struct runtime_room room = measure(self);
    if (files.size_bytes) {
        room.size_bytes = files.size_bytes;
        room.free_bytes = room.available_bytes = files.size_bytes - files.used_bytes;
    }
    done(ctx, &success, &room);
}

/* There are no CSI or NFS volumes. */
static void volume_dir(void *self, const struct volume_dir_call *call, runtime_streams_fn *done,
                       void *ctx)
{
    const int fd = call->action == VOLUME_DIR_LIST ? fake_file(STR("")) : -1;
    (void)self;
    done(ctx, &(struct runtime_result){0, RUNTIME_KUBELET_DIR},
         &(struct runtime_streams){.in = -1, .out = fd, .error = -1});
}

static void disk_space(void *self, const struct disk_space_request *request,
                       runtime_disk_space_fn *done, void *ctx)
{
    CLEANUP_FD const int dir_fd = open_volumes(request->directory);
    struct disk_space space = {.available_bytes = measure(self).available_bytes, .host = {-1, -1}};
    const int rc = dir_fd < 0 ? 0 : deleted_volumes_count(dir_fd, &space);
    ASSERT(rc == 0);
    done(ctx, &success, &space);
}

static void usage(void *self, const char *of, runtime_usage_fn *done, void *ctx)
{
    char uid[TABLE_TEXT];
    (void)self;
    const bool fits = str_copy(uid, sizeof uid, str_make(of, strcspn(of, ":")));
    const struct fake_pod *p = fits && uid[0] ? fake_pod_find(uid) : NULL;
    done(ctx, &success, p ? &p->usage : &(struct runtime_usage){0});
}

static void counters(void *self, bool disks, runtime_streams_fn *done, void *ctx)
{
    (void)self, (void)disks;
    fake_respond_fd(done, ctx, fake_file(STR("{\"groups\":[],\"pods\":{}}")));
}

static void image_get(void *self, const char *name, runtime_image_fn *done, void *ctx)
{
    const struct runtime_image image = {
        .id = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
        .repo_digest = "",
        .names = (const char *const[]){name, NULL},
        .config_json = STR("{\"config\":{\"Entrypoint\":[\"/program\"]},"
                           "\"rootfs\":{\"diff_ids\":[\"sha256:0123\"]}}")};
    (void)self;
    done(ctx, &success, &image);
}

static void image_pull(void *self, const struct runtime_pull *p, runtime_image_fn *done, void *ctx)
{
    image_get(self, p->image, done, ctx);
}

static void image_load(void *self, int fd, runtime_image_fn *done, void *ctx)
{
    close(fd);
    image_get(self, NULL, done, ctx);
}

static void image_list(void *self, runtime_image_fn *each, runtime_done_fn *done, void *ctx)
{
    (void)self, (void)each;
    fake_respond(done, ctx, 0);
}

static void image_remove(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    (void)self, (void)id;
    fake_respond(done, ctx, 0);
}

void fake_storage_init(struct fake_runtime *r)
{
    r->ops.volume_set = volume_set;
    r->ops.volume_remove = volume_remove;
    r->ops.deleted_volume = deleted_volume;
    r->ops.volume_copy = volume_copy;
    r->ops.volume_open = volume_open;
    r->ops.volume_room = volume_room;
    r->ops.volume_dir = volume_dir;
    r->ops.disk_space = disk_space;
    r->ops.usage = usage;
    r->ops.counters = counters;
    r->ops.image_get = image_get;
    r->ops.image_pull = image_pull;
    r->ops.image_load = image_load;
    r->ops.image_list = image_list;
    r->ops.image_remove = image_remove;
}

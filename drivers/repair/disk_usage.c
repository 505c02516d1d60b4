/* See disk_usage.h. */
#include "drivers/repair/disk_usage.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/statvfs.h>

#include "drivers/repair/output.h"
#include "drivers/runtime/usage.h"
#include "drivers/volume/data_disk_dir.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/deleted_volume.h"
#include "lib/port/file.h"
#include "lib/port/replaced_volume.h"
#include "lib/port/replica.h"

enum { ROW_ARENA_BYTES = 256 * 1024 };

/* Directories below the data directory whose subdirectories get a row each. */
static const struct group {
    const char *path, *kind; /* kind NULL: it is left out */
} groups[] = {
    {"volumes", "volume"},
    {"pods", "pod"},
    {"logs", "log"},
    {"logs/pods", "log"},
    {"host", "hostPath"},
    {"host/usr/local", "hostPath"},
    {"host/usr/libexec", "hostPath"},
    {"host/var/lib", "hostPath"},
    {"images", NULL},
    {"disks", NULL},
    {"existing", NULL},
    {"kubelet", NULL},
    {REPLICA_MOUNTS, NULL},
};

struct report {
    int out_fd;
    const char *top; /* the data directory, or that of a data disk */
    bool is_state, appliance;
};

static const char *kind_of_group(const struct report *r, const char *path, bool *ret_is_group)
{
    const char *in_host = r->appliance ? path_below("host", path) : NULL;
    *ret_is_group = r->is_state;
    for (size_t i = 0; r->is_state && i < sizeof groups / sizeof groups[0]; i++)
        if (cstr_eq(groups[i].path, path))
            return groups[i].kind;
    *ret_is_group = in_host && !strchr(in_host, '/');
    return "hostPath";
}

static int put_row(const struct report *r, const char *kind, const char *path,
                   const int64_t usage[4], struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ROW_ARENA_BYTES);
    struct json *row = json_new(&a, JSON_OBJECT);
    const char *in_host = r->appliance ? path_below("host", path) : NULL;
    const char *shown = in_host ? arena_printf(&a, "/%s", in_host)
                                : arena_printf(&a, "%s%s%s", r->top, path[0] ? "/" : "", path);
    if (cstr_eq(kind, "volume") && str_ends(str_of(path), STR(DELETED_VOLUME_SUFFIX)))
        kind = strstr(path, REPLACED_VOLUME_INFIX) ? "replaced" : "deleted";
    json_set_cstr(&a, row, "kind", kind);
    json_set_str(&a, row, "path", str_of(shown ? shown : ""));
    json_set_i64(&a, row, "usedBytes", usage[USAGE_DISK_BYTES]);
    json_set_i64(&a, row, "inodes", usage[USAGE_INODES]);
    return output_row(r->out_fd, &a, row, err);
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the paths of `groups` */
static int put_group(const struct report *r, int top_fd, const char *path, const char *kind,
                     struct err *err)
{
    int64_t files[4] = {0};
    int rc = 0;
    DIR *dir = path_open_dir(top_fd, path[0] ? path : ".");
    if (!dir) /* a mount, or it has just been replaced */
        return errno == EXDEV || errno == ENOENT || errno == ELOOP || errno == ENOTDIR
                   ? 0
                   : err_set_errno(err, "%s/%s", r->top, path);
    for (const char *name; rc == 0 && (name = path_next_name(dir));) {
        char child[PATH_MAX];
        struct stat st;
        bool is_group;
        if (path_stat_cached(dirfd(dir), name, &st) < 0)
            continue;
        STR_MUST_FORMAT(child, sizeof child, "%s%s%s", path, path[0] ? "/" : "", name);
        const char *child_kind = kind_of_group(r, child, &is_group);
        int64_t usage[4] = {[USAGE_DISK_BYTES] = st.st_blocks * 512, [USAGE_INODES] = 1};
        if (!S_ISDIR(st.st_mode)) {
            files[USAGE_DISK_BYTES] += usage[USAGE_DISK_BYTES];
            files[USAGE_INODES]++;
        } else if (!is_group) {
            rc = usage_of_tree(dirfd(dir), name, usage);
            rc = rc < 0 ? err_set(err, -rc, "cannot measure %s/%s: %s", r->top, child, err_text(rc))
                        : put_row(r, kind, child, usage, err);
        } else if (child_kind) {
            rc = put_group(r, top_fd, child, child_kind, err);
        }
    }
    if (rc == 0 && errno)
        rc = err_set_errno(err, "%s/%s", r->top, path);
    closedir(dir);
    if (rc < 0 || !files[USAGE_DISK_BYTES])
        return rc;
    return put_row(r, path[0] && !cstr_eq(kind, "volume") ? kind : "system", path, files, err);
}

static int put_file_system(const struct report *r, int fd, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct statvfs fs;
    arena_init(&a, ROW_ARENA_BYTES);
    if (fstatvfs(fd, &fs) < 0)
        return err_set_errno(err, "%s", r->top);
    struct json *row = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, row, "kind", "filesystem");
    json_set_cstr(&a, row, "path", r->top);
    json_set_i64(&a, row, "capacityBytes", (int64_t)(fs.f_blocks * fs.f_frsize));
    json_set_i64(&a, row, "availableBytes", (int64_t)(fs.f_bavail * fs.f_frsize));
    json_set_i64(&a, row, "usedBytes", (int64_t)((fs.f_blocks - fs.f_bfree) * fs.f_frsize));
    json_set_i64(&a, row, "inodes", (int64_t)(fs.f_files - fs.f_ffree));
    json_set_i64(&a, row, "inodesFree", (int64_t)fs.f_ffree);
    return output_row(r->out_fd, &a, row, err);
}

int disk_usage_of_state(const char *data_dir, bool appliance, int out_fd, struct err *err)
{
    const struct report r = {out_fd, data_dir, .is_state = true, .appliance = appliance};
    CLEANUP_FD int fd = -1;
    int rc = file_open_dir(FILE_HERE, data_dir, &fd, err);
    if (rc == 0)
        rc = put_file_system(&r, fd, err);
    return rc < 0 ? rc : put_group(&r, fd, "", "system", err);
}

int disk_usage_of_data_disk(const char *path, int out_fd, struct err *err)
{
    const struct report r = {.out_fd = out_fd, .top = path};
    CLEANUP_FD int fd = -1;
    int rc = data_disk_dir_open(path, &fd, err);
    if (rc == 0)
        rc = put_file_system(&r, fd, err);
    return rc < 0 ? rc : put_group(&r, fd, "", "volume", err);
}

/* Lists the local volumes from their directories, since there may be no API. See rescue.h. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/statvfs.h>

#include "drivers/boot/sysfs.h"
#include "drivers/host/host_paths.h"
#include "drivers/repair/output.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/local.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/deleted_volume.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/init/operations/repair.h"
#include "machine/init/operations/rescue.h"
#include "machine/init/operations/rescue_disk.h"

enum { ROW_ARENA_BYTES = 64 * 1024 };

/* A directory that holds volumes. */
struct parent {
    const char *path;
    const char *disk; /* NULL: the data directory */
    int out_fd;
};

static int put_error(const struct parent *p, const char *message, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ROW_ARENA_BYTES);
    struct json *row = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, row, "path", p->path);
    json_set_cstr(&a, row, "error", message);
    return output_row(p->out_fd, &a, row, err);
}

static int put_volume(const struct parent *p, int parent_fd, const char *name, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_FD int fd = -1;
    char claim[LOCAL_VOLUME_CLAIM_BYTES];
    struct statvfs fs;
    arena_init(&a, ROW_ARENA_BYTES);
    const bool opened = path_open_plain(parent_fd, name, O_RDONLY | O_DIRECTORY, true, &fd) == 0;
    if (!opened && (errno == ENOTDIR || errno == ENOENT))
        return 0;
    const char *error = opened ? NULL : strerror(errno);
    struct json *row = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, row, "name", name);
    json_set_cstr(&a, row, "path", arena_printf(&a, "%s/%s", p->path, name));
    if (p->disk)
        json_set_cstr(&a, row, "disk", p->disk);
    if (str_ends(str_of(name), STR(DELETED_VOLUME_SUFFIX)))
        json_set_bool(&a, row, "deleted", true);
    if (error)
        json_set_cstr(&a, row, "error", error);
    else if (local_volume_claim(fd, claim))
        json_set_cstr(&a, row, "claim", claim);
    json_set_bool(&a, row, "readOnly", fstatvfs(parent_fd, &fs) == 0 && (fs.f_flag & ST_RDONLY));
    return output_row(p->out_fd, &a, row, err);
}

/* The other suffixes mark a volume's unfinished copies. */
static bool is_whole_volume(const char *name)
{
    const char *suffix = strchr(name, '+');
    return name[0] != '.' && (!suffix || str_ends(str_of(suffix), STR(DELETED_VOLUME_SUFFIX)));
}

static int list_parent(const struct parent *p, struct err *err)
{
    CLEANUP_FD int fd = -1;
    struct err why = {0};
    int rc = p->path ? file_open_dir(FILE_HERE, p->path, &fd, &why) : 0;
    if (fd < 0)
        return rc == 0 || rc == -E_NOT_FOUND ? 0 : put_error(p, why.text, err);
    DIR *dir = path_open_dir(fd, ".");
    for (const char *name; dir && rc == 0 && (name = path_next_name(dir));)
        if (is_whole_volume(name))
            rc = put_volume(p, fd, name, err);
    if (rc == 0 && (!dir || errno))
        rc = put_error(p, strerror(errno), err);
    if (dir)
        closedir(dir);
    return rc;
}

/* Then there is no `node` process to mount the data disks. */
static bool mounts_data_disks(const struct operation_call *call)
{
    struct statvfs fs;
    return call->on_installer ||
           (call->appliance && statvfs(call->data_dir, &fs) == 0 && (fs.f_flag & ST_RDONLY));
}

static int list_data_disk(struct operation_call *call, const char *name, const char *mount_point,
                          struct err *err)
{
    struct parent p = {.path = mount_point, .disk = name, .out_fd = call->input_fd};
    char id[DATA_DISK_ID_BYTES];
    struct err why = {0};
    if (!data_disk_is_mounted(mount_point) && mounts_data_disks(call) &&
        rescue_disk_mount_data(call, name, mount_point, &why) < 0)
        return put_error(&p, why.text, err);
    if (!data_disk_is_mounted(mount_point))
        return put_error(&p, "this data disk is not mounted", err);
    int rc = call->appliance && rescue_disk_may_be_old(call, name)
                 ? put_error(&p,
                             "this half of its mirror may be out of date. If you have the other, "
                             "attach it and reboot",
                             err)
                 : 0;
    if (rc < 0)
        return rc;
    if ((rc = data_disk_dir_find(mount_point, id, &why)) < 0)
        return rc == -E_NOT_FOUND ? 0 : put_error(&p, why.text, err);
    p.path = arena_printf(call->arena, "%s/" DATA_DISK_DIRECTORY_PREFIX "%s", mount_point, id);
    return list_parent(&p, err);
}

static bool is_empty(const char *path)
{
    CLEANUP_FD int fd = -1;
    DIR *dir = file_open_dir(FILE_HERE, path, &fd, NULL) < 0 ? NULL : path_open_dir(fd, ".");
    const bool empty = dir && !path_next_name(dir) && !errno;
    if (dir)
        closedir(dir);
    return empty;
}

/* below: "" or "/usr", whose directories are the roots of drivers/repair/location.h. */
static int list_host_paths(struct operation_call *call, const char *below, struct err *err)
{
    struct arena *a = call->arena;
    const char *pattern = arena_printf(a, "%s/" HOST_STATE_DIR "%s/*/", call->data_dir, below);
    int rc = pattern ? 0 : err_set(err, E_NOMEM, "out of memory");
    for (const char *const *dir = rc ? NULL : sysfs_list(a, pattern); rc == 0 && *dir; dir++) {
        const char *path = arena_printf(a, "%s/%s", below, sysfs_name(*dir));
        if (cstr_eq(path, "/usr") || is_empty(*dir))
            continue;
        /* output_row clears it. */
        CLEANUP_ARENA struct arena row_arena;
        arena_init(&row_arena, ROW_ARENA_BYTES);
        struct json *row = json_new(&row_arena, JSON_OBJECT);
        json_set_cstr(&row_arena, row, "name", path);
        json_set_cstr(&row_arena, row, "path", path);
        json_set_bool(&row_arena, row, "hostPath", true);
        rc = output_row(call->input_fd, &row_arena, row, err);
    }
    return rc;
}

int operation_list_volumes(struct operation_call *call, struct err *err)
{
    struct arena *a = call->arena;
    const struct json *settings;
    const char *mount_points = arena_printf(a, "%s/" DATA_DISKS_DIR "/*/", call->data_dir);
    const struct parent own = {.path = arena_printf(a, "%s/volumes", call->data_dir),
                               .out_fd = call->input_fd};
    int rc = a->failed ? err_set(err, E_NOMEM, "out of memory") : repair_begin(call, err);
    if (rc < 0 || (rc = list_parent(&own, err)) < 0)
        return rc;
    if (call->appliance) {
        for (const char *const *dir = sysfs_list(a, mount_points); rc == 0 && *dir; dir++)
            rc = list_data_disk(call, sysfs_name(*dir), *dir, err);
        if (rc == 0)
            rc = list_host_paths(call, "", err);
        return rc < 0 ? rc : list_host_paths(call, "/usr", err);
    }
    if ((rc = config_settings(a, call->settings, &settings, err)) < 0)
        return rc;
    const struct json *disk = json_first(json_path(settings, "storage.data_disks"));
    for (; rc == 0 && disk; disk = disk->next)
        if (json_path_str(disk, "mount_point").n)
            rc = list_data_disk(call, disk->key.p, json_path_cstr(disk, "mount_point"), err);
    return rc;
}

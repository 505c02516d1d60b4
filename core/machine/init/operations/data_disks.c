/* See data_disks.h. The operations, and all that a Linux host needs; data_disks_int.h has the rest.
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/volume/data_disk_dir.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"

void data_disk_report(struct data_disk *d, const char *phase, const char *fmt, ...)
{
    char message[2 * sizeof((struct err *)0)->text];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(message, sizeof message, fmt, ap);
    va_end(ap);
    json_set_cstr(d->call->arena, d->status, "phase", phase);
    if (message[0])
        json_set_cstr(d->call->arena, d->status, "message", message);
}

void data_disk_report_mounted(struct data_disk *d, const char *id)
{
    struct arena *a = d->call->arena;
    struct err why = {0};
    struct statvfs fs;
    int fd;
    const char *path = arena_printf(a, "%s/" DATA_DISK_DIRECTORY_PREFIX "%s", d->mount_point, id);
    if (!path)
        return;
    json_set_cstr(a, d->status, "id", id);
    if (data_disk_dir_open(path, &fd, &why) < 0) {
        d->step = d->call->appliance ? DATA_DISK_STEP_CREATE_DIRECTORY : DATA_DISK_STEP_NONE;
        data_disk_report(d, d->step ? "Mounting" : "Failed", "%s", d->step ? "" : why.text);
        return;
    }
    if (fstatvfs(fd, &fs) == 0) {
        json_set_i64(a, d->status, "capacityBytes",
                     (int64_t)((fs.f_blocks - (fs.f_bfree - fs.f_bavail)) * fs.f_frsize));
        json_set_cstr(a, d->status, "path", path);
        json_set_cstr(a, d->status, "phase", "Ready");
    } else {
        data_disk_report(d, "Failed", "%s: %s", path, strerror(errno));
    }
    close(fd);
}

static bool on_same_file_system(const char *one, const char *other)
{
    struct stat a, b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev;
}

/* A failed disk may not even report its root. */
bool data_disk_is_mounted(const char *mount_point)
{
    char parent[PATH_MAX];
    struct stat st;
    STR_MUST_FORMAT(parent, sizeof parent, "%s/..", mount_point);
    if (stat(mount_point, &st) < 0)
        return errno != ENOENT && errno != ENOTDIR;
    return S_ISDIR(st.st_mode) && !on_same_file_system(mount_point, parent);
}

/* The capacity of a file system must be counted once. */
static bool is_shared(struct data_disk *d)
{
    if (on_same_file_system(d->mount_point, d->call->data_dir)) {
        data_disk_report(d, "Refused", "%s is on the file system of the data directory, %s",
                         d->mount_point, d->call->data_dir);
        return true;
    }
    for (const struct json *m = json_first(d->all); m != d->config; m = m->next) {
        const char *other = json_path_cstr(m, "mount_point");
        if (on_same_file_system(d->mount_point, other) && data_disk_is_mounted(other)) {
            data_disk_report(d, "Refused", "%s is on the file system of the data disk \"%s\"",
                             d->mount_point, m->key.p);
            return true;
        }
    }
    return false;
}

static void plan_on_host(struct data_disk *d)
{
    char id[DATA_DISK_ID_BYTES];
    struct err why = {0};
    if (!data_disk_is_mounted(d->mount_point)) {
        data_disk_report(d, "Missing",
                         "no other file system is mounted on %s. Mount the disk there",
                         d->mount_point);
        return;
    }
    if (is_shared(d))
        return;
    const int rc = data_disk_dir_find(d->mount_point, id, &why);
    d->step = rc == -E_NOT_FOUND ? DATA_DISK_STEP_CREATE_DIRECTORY : DATA_DISK_STEP_NONE;
    if (rc == 0)
        data_disk_report_mounted(d, id);
    else
        data_disk_report(d, d->step ? "Pending" : "Failed", "%s", d->step ? "" : why.text);
}

static void plan(struct data_disk *d, const char *name, bool locked)
{
    struct arena *a = d->call->arena;
    const bool appliance = d->call->appliance;
    *d = (struct data_disk){.call = d->call,
                            .all = d->all,
                            .existing = d->existing,
                            .machine = d->machine,
                            .config = json_get(d->all, name),
                            .name = name,
                            .status = json_new(a, JSON_OBJECT)};
    d->mount_point = appliance
                         ? arena_printf(a, "%s/" DATA_DISKS_DIR "/%s", d->call->data_dir, name)
                         : json_path_cstr(d->config, "mount_point");
    json_set_cstr(a, d->status, "name", name);
    if (a->failed)
        return;
    if (d->config && json_absent(json_get(d->config, appliance ? "disk" : "mount_point")))
        data_disk_report(d, "Refused", "%s",
                         appliance ? "mount_point is for Linux hosts. Select the disk with `disk`"
                                   : "only the appliance formats and mounts disks. Mount it "
                                     "yourself, and set mount_point instead of `disk`");
    else if (appliance)
        data_disk_plan(d, locked);
    else if (d->config)
        plan_on_host(d);
    if (d->step)
        json_set_bool(a, d->status, "due", true);
    if (d->step >= DATA_DISK_STEP_MOUNT_MIRROR)
        json_set_cstr(a, d->status, "step",
                      arena_printf(a, "%d %d %d %s", d->step, d->mirror.plan.step,
                                   d->decision.action,
                                   d->mirror.other ? d->mirror.other->path : ""));
}

static int read_settings(struct data_disk *d, struct err *err)
{
    const struct json *settings;
    const int rc = config_settings(d->call->arena, d->call->settings, &settings, err);
    if (rc < 0)
        return rc;
    d->all = json_path(settings, "storage.data_disks");
    d->existing = json_path(settings, "storage.existing_disks");
    return 0;
}

/* An operation outlives a restart of its caller. */
static int lock_disks(const struct operation_call *call, int *ret_fd, struct err *err)
{
    char path[PATH_MAX];
    int fd;
    STR_MUST_FORMAT(path, sizeof path, "%s/" DATA_DISKS_DIR, call->data_dir);
    const int rc = file_make_dir(FILE_HERE, path, 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
        *ret_fd = fd;
        return 0;
    }
    close(fd);
    return err_set(err, E_BUSY, "waiting until work on a data disk has finished");
}

/* A pod may name it in a hostPath before the disk has ever been mounted. */
static void protect_mount_point(const struct data_disk *d)
{
    struct err why = {0};
    if (!data_disk_is_mounted(d->mount_point) &&
        data_disk_make_mount_point(d->mount_point, &why) < 0)
        log_warn("data disk %s: %s", d->name, why.text);
}

/* Not left to its step, which may wait for hours of work on another disk. */
static void record_failed_member(struct data_disk *d)
{
    struct err why = {0};
    if (d->mirror.plan.step == MIRROR_STEP_RECORD && d->mirror.plan.lost &&
        !d->call->arena->failed && data_disk_record_mirror(d, &why) < 0)
        log_warn("data disk %s: %s", d->name, why.text);
}

/* A failure must not hide the disks. That one is then refused, with the remedy. */
static void store_former_disks(struct operation_call *call)
{
    size_t left = DATA_DISKS_MAX;
    for (const struct json *m = json_first(json_get(call->arguments, "former")); m && left--;
         m = m->next) {
        struct err why = {0};
        if (data_disk_record_set_former(call, m->key, json_str(m), &why) < 0)
            log_warn("cannot store the ID of a former data disk: %s", why.text);
    }
}

int operation_data_disks_status(struct operation_call *call, struct err *err)
{
    struct arena *a = call->arena;
    struct data_disk d = {.call = call};
    CLEANUP_FD int lock_fd = -1;
    struct json *disks = json_array_at(a, call->result, "disks");
    const char *pattern = arena_printf(a, "%s/" DATA_DISKS_DIR "/*/", call->data_dir);
    int rc = pattern ? read_settings(&d, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0 || (call->appliance && (rc = lock_disks(call, &lock_fd, err)) < 0 && rc != -E_BUSY))
        return rc;
    if (call->appliance)
        store_former_disks(call);
    if (call->appliance && rc == 0)
        mirror_stop_abandoned(call, d.all);
    for (const char *const *dir = sysfs_list(a, pattern); call->appliance && *dir; dir++)
        if (!json_get(d.all, sysfs_name(*dir)) && data_disk_is_mounted(*dir)) {
            plan(&d, sysfs_name(*dir), rc == 0);
            json_append(a, disks, d.status);
        }
    for (const struct json *m = json_first(d.all); m; m = m->next) {
        plan(&d, m->key.p, rc == 0);
        if (call->appliance && rc == 0 && d.mount_point)
            protect_mount_point(&d);
        record_failed_member(&d);
        json_append(a, disks, d.status);
    }
    return 0;
}

int operation_data_disk_prepare(struct operation_call *call, struct err *err)
{
    struct data_disk d = {.call = call};
    CLEANUP_FD int lock_fd = -1;
    const struct str name = json_path_str(call->arguments, "name");
    if (!config_name_ok(name))
        return err_set(err, E_INVALID, "the name of a data disk is a DNS label");
    int rc = read_settings(&d, err);
    if (rc < 0 || (rc = lock_disks(call, &lock_fd, err)) < 0)
        return rc;
    plan(&d, name.p, true);
    return call->arena->failed ? err_set(err, E_NOMEM, "out of memory")
                               : data_disk_take_step(&d, err);
}

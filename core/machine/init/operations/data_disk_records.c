/*
 * The files NAME.json, {id, serial, selector, formats, mirror}, and NAME.former. See
 * data_disks_int.h. `mirror` has `failure`, the members of `numbers` below, and two `members`:
 * {id, serial, selector, number, state}, or {}. The state is an enum mirror_state.
 */
#include <stddef.h>
#include <sys/file.h>

#include "drivers/boot/sysfs.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"

#define SUFFIX ".json"

enum { RECORD_MAX_BYTES = 8192 };

static const struct {
    const char *key;
    size_t at;
} numbers[] = {
    {"events", offsetof(struct data_disk_record, mirror.events)},
    {"time", offsetof(struct data_disk_record, mirror.time_s)},
    {"mismatchedBefore", offsetof(struct data_disk_record, history.mismatched_before)},
    {"mismatchedSoFar", offsetof(struct data_disk_record, history.mismatched_so_far)},
    {"checkStopped", offsetof(struct data_disk_record, history.check_stopped)},
    {"failures", offsetof(struct data_disk_record, history.failures)},
    {"checkDue", offsetof(struct data_disk_record, history.check_due_s)},
    {"checked", offsetof(struct data_disk_record, history.checked_s)},
    {"mismatchedSectors", offsetof(struct data_disk_record, history.mismatched_sectors)},
    {"wentBack", offsetof(struct data_disk_record, history.went_back)},
    {"spentCode", offsetof(struct data_disk_record, history.spent_code)},
    {"checkAt", offsetof(struct data_disk_record, history.check_at)},
};

static void read_mirror(const struct json *mirror, struct data_disk_record *r)
{
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        *(int64_t *)((char *)r + numbers[i].at) = json_i64(json_get(mirror, numbers[i].key), 0);
    r->history.failure = json_path_cstr(mirror, "failure");
    for (uint32_t i = 0; i < MIRROR_MEMBERS; i++) {
        const struct json *m = json_at(json_get(mirror, "members"), i);
        if (json_get(m, "id"))
            r->mirror.members[i] =
                (struct mirror_member){json_path_cstr(m, "id"), json_path_cstr(m, "serial"),
                                       json_get(m, "selector"), (int)json_path_i64(m, "number", 0),
                                       (enum mirror_state)json_path_i64(m, "state", 0)};
    }
}

static void write_mirror(struct arena *a, struct json *mirror, const struct data_disk_record *r)
{
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        json_set_i64(a, mirror, numbers[i].key,
                     *(const int64_t *)((const char *)r + numbers[i].at));
    json_set_cstr(a, mirror, "failure", r->history.failure ? r->history.failure : "");
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        const struct mirror_member *m = &r->mirror.members[i];
        struct json *member =
            json_append(a, json_array_at(a, mirror, "members"), json_new(a, JSON_OBJECT));
        if (!m->id)
            continue;
        json_set_cstr(a, member, "id", m->id);
        json_set_cstr(a, member, "serial", m->serial);
        if (m->selector)
            json_set(a, member, "selector", json_clone(a, m->selector));
        json_set_i64(a, member, "number", m->number);
        json_set_i64(a, member, "state", m->state);
    }
}

static const char *path_of(struct operation_call *call, const char *name)
{
    return arena_printf(call->arena, "%s/" DATA_DISKS_DIR "/%s" SUFFIX, call->data_dir, name);
}

static const char *former_path_of(struct operation_call *call, const char *name)
{
    return arena_printf(call->arena, "%s/" DATA_DISKS_DIR "/%s.former", call->data_dir, name);
}

/* "" also if it is damaged: the disk is then refused, with the remedy. */
static const char *read_former(struct operation_call *call, const char *name)
{
    char *id = arena_alloc(call->arena, DATA_DISK_ID_BYTES + 1);
    const char *path = former_path_of(call, name);
    size_t n;
    if (!id || !path || file_read(FILE_HERE, path, id, DATA_DISK_ID_BYTES + 1, &n, NULL) < 0)
        return "";
    return data_disk_id_ok(str_make(id, n)) ? id : "";
}

int data_disk_record_read(struct operation_call *call, const char *name,
                          struct data_disk_record *ret_record, struct err *err)
{
    char text[RECORD_MAX_BYTES];
    struct json *record = NULL;
    size_t n;
    const char *path = path_of(call, name);
    if (!path)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(FILE_HERE, path, text, sizeof text, &n, err);
    if (rc == 0 && (rc = json_parse(call->arena, str_make(text, n), NULL, &record, err)) < 0)
        return err_wrap(err, rc, "%s", path);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    const struct str id = json_path_str(record, "id");
    if (id.n && !data_disk_id_ok(id))
        return err_set(err, E_CORRUPT, "%s is damaged", path);
    const char *former_id = record ? "" : read_former(call, name);
    *ret_record = (struct data_disk_record){.id = id.p,
                                            .serial = json_path_cstr(record, "serial"),
                                            .former_id = former_id,
                                            .selector = json_get(record, "selector"),
                                            .formats = json_path_i64(record, "formats", 0)};
    read_mirror(json_get(record, "mirror"), ret_record);
    return 0;
}

int data_disk_record_set_former(struct operation_call *call, struct str name, struct str id,
                                struct err *err)
{
    if (!config_name_ok(name) || !data_disk_id_ok(id))
        return err_set(err, E_INVALID, "its name or ID is invalid");
    const char *record = path_of(call, name.p), *path = former_path_of(call, name.p);
    if (!record || !path)
        return err_set(err, E_NOMEM, "out of memory");
    if (file_exists(FILE_HERE, record) || str_is(id, read_former(call, name.p)))
        return 0;
    return file_write_atomic(FILE_HERE, path, id, 0600, err);
}

static int write_record(struct operation_call *call, const char *name,
                        const struct data_disk_record *r, struct err *err)
{
    struct arena *a = call->arena;
    CLEANUP_BUF struct buf text;
    struct json *record = json_new(a, JSON_OBJECT);
    const char *path = path_of(call, name);
    buf_init(&text, RECORD_MAX_BYTES - 1);
    json_set_cstr(a, record, "id", r->id);
    json_set_cstr(a, record, "serial", r->serial);
    if (r->selector)
        json_set(a, record, "selector", json_clone(a, r->selector));
    json_set_i64(a, record, "formats", r->formats);
    if (mirror_record_exists(&r->mirror))
        write_mirror(a, json_object_at(a, record, "mirror"), r);
    json_write(&text, record);
    const char *lock = arena_printf(a, "%s/" DATA_DISKS_DIR "/.lock", call->data_dir);
    CLEANUP_FD int lock_fd = -1;
    if (a->failed || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
    /* A member's failure is recorded also while another operation works. */
    if (mirror_record_exists(&r->mirror) &&
        file_open_append(FILE_HERE, lock, 0600, &lock_fd, NULL) == 0)
        flock(lock_fd, LOCK_EX);
    return file_write_atomic(FILE_HERE, path, buf_str(&text), 0600, err);
}

static int unbind_others(struct data_disk *d, const char *id, struct err *err)
{
    struct arena *a = d->call->arena;
    struct data_disk_record other;
    const char *pattern = path_of(d->call, "*");
    int rc = pattern ? 0 : err_set(err, E_NOMEM, "out of memory");
    for (const char *const *path = rc ? NULL : sysfs_list(a, pattern); rc == 0 && *path; path++) {
        const char *file = sysfs_name(*path);
        const char *name = arena_strndup(a, file, strlen(file) - strlen(SUFFIX));
        if (name && !cstr_eq(name, d->name) &&
            data_disk_record_read(d->call, name, &other, NULL) == 0 && cstr_eq(other.id, id))
            rc = write_record(
                d->call, name,
                &(struct data_disk_record){.id = "", .formats = other.formats, .serial = ""}, err);
    }
    return rc;
}

int data_disk_record_bind(struct data_disk *d, const char *id, int64_t formats, struct err *err)
{
    const struct data_disk_record r = {.id = id,
                                       .selector = json_get(d->config, "disk"),
                                       .formats = formats,
                                       .serial = d->disk ? d->disk->serial : d->record.serial};
    if (cstr_eq(id, d->record.id) && formats == d->record.formats &&
        json_equal(r.selector, d->record.selector) && !mirror_record_exists(&d->record.mirror))
        return 0; /* so that a full system disk does not keep it from being mounted */
    const int rc = unbind_others(d, id, err);
    return rc < 0 ? rc : write_record(d->call, d->name, &r, err);
}

int data_disk_record_mirror(struct data_disk *d, struct err *err)
{
    struct data_disk_record r = d->record;
    r.mirror = d->mirror.plan.record;
    r.history = d->mirror.history;
    if (!cstr_eq(r.id, d->mirror.id)) {
        const int rc = unbind_others(d, d->mirror.id, err);
        if (rc < 0)
            return rc;
        r.id = d->mirror.id;
        r.serial = d->mirror.source->serial;
    }
    r.selector = json_get(d->config, "disk");
    return write_record(d->call, d->name, &r, err);
}

/* The files NAME.json, {id, serial, selector, formats}, and NAME.former. See data_disks_int.h. */
#include "drivers/boot/sysfs.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"

#define SUFFIX ".json"

enum { RECORD_MAX_BYTES = 8192 };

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
    json_write(&text, record);
    if (a->failed || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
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
            rc = write_record(d->call, name,
                              &(struct data_disk_record){"", NULL, other.formats, "", ""}, err);
    }
    return rc;
}

int data_disk_record_bind(struct data_disk *d, const char *id, int64_t formats, struct err *err)
{
    const struct data_disk_record r = {id, json_get(d->config, "disk"), formats,
                                       d->disk ? d->disk->serial : d->record.serial, ""};
    if (cstr_eq(id, d->record.id) && formats == d->record.formats &&
        json_equal(r.selector, d->record.selector))
        return 0; /* so that a full system disk does not keep it from being mounted */
    const int rc = unbind_others(d, id, err);
    return rc < 0 ? rc : write_record(d->call, d->name, &r, err);
}

/* See restore.h. */
#include "machine/init/operations/restore.h"

#include <sys/statvfs.h>

#include "controlplane/backup/restore_order.h"
#include "controlplane/store/backup/in_place.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "machine/init/operations/rescue.h"
#include "machine/init/operations/rescue_disk.h"

static int add_batch(struct operation_call *call, int dir_fd, struct json *order, struct err *err)
{
    char *batch = arena_alloc(call->arena, SECRET_FILE_MAX_BYTES);
    size_t size;
    if (!batch)
        return err_set(err, E_NOMEM, "out of memory");
    json_set_bool(call->arena, order, "incomplete", false);
    const int rc = file_read_fd(call->input_fd, batch, SECRET_FILE_MAX_BYTES, &size, err);
    return rc < 0 ? rc : restore_order_add(dir_fd, call->arena, order, str_make(batch, size), err);
}

struct loading {
    int dir_fd;
    struct arena *arena;
    struct json *order;
    struct buf batch;
    size_t batch_values;
};

static int store_batch(struct loading *l, struct err *err)
{
    const int rc = l->batch.failed
                       ? err_set(err, E_NOMEM, "out of memory")
                       : restore_order_add(l->dir_fd, l->arena, l->order, buf_str(&l->batch), err);
    buf_clear(&l->batch);
    l->batch_values = 0;
    return rc;
}

static int add_value(void *ctx, struct store_value *v, struct err *err)
{
    struct loading *l = ctx;
    in_place_batch_append(&l->batch, store_value_key(v), store_value_bytes(v));
    const bool full =
        ++l->batch_values == IN_PLACE_BATCH_VALUES || buf_len(&l->batch) >= IN_PLACE_BATCH_BYTES;
    return full ? store_batch(l, err) : 0;
}

/* The order can be committed only once all of the backup has been verified. */
static int load(struct operation_call *call, struct rescue_store *s, struct json *order,
                struct err *err)
{
    struct arena *a = call->arena;
    struct loading l = {.dir_fd = s->dir_fd, .arena = a, .order = order};
    const struct backup_visitor visitor = {.value = add_value, .ctx = &l};
    struct backup_info info;
    char time[TIME_TEXT];
    int rc = rescue_store_open_backup(call, s, err);
    if (rc < 0)
        return rc;
    json_set_i64(a, order, "batches", 0);
    json_set_bool(a, order, "incomplete", true);
    buf_init(&l.batch, SECRET_FILE_MAX_BYTES);
    rc = backup_read(&s->source, json_path_str(call->arguments, "backupPassphrase"), &visitor,
                     &info, err);
    if (rc == 0)
        rc = store_batch(&l, err);
    buf_done(&l.batch);
    if (rc < 0) /* 401 is about the client's own credentials, and a client repeats after 500 */
        return rc == -E_UNAUTHORIZED ? -E_FORBIDDEN : rc == -E_CORRUPT ? -E_INVALID : rc;
    json_set_bool(a, order, "incomplete", false);
    json_set_cstr(a, order, "cluster", info.cluster);
    char run[BACKUP_RUN_TEXT];
    backup_info_format_run(&info, run);
    json_set_cstr(a, order, "run", run);
    time_format(info.time_s * 1000000, time);
    json_set_cstr(a, call->result, "file", s->source.name);
    json_set_cstr(a, call->result, "time", time);
    json_set_i64(a, call->result, "objects", (int64_t)info.values);
    json_set_i64(a, call->result, "revision", info.revision);
    return restore_order_write(s->dir_fd, a, order, err);
}

static int begin(struct operation_call *call, int dir_fd, struct json *former, struct err *err)
{
    struct arena *a = call->arena;
    struct json *order = json_new(a, JSON_OBJECT);
    json_set_str(a, order, "name", json_path_str(call->arguments, "name"));
    json_set_str(a, order, "cluster", json_path_str(call->arguments, "cluster"));
    json_set_str(a, order, "run", json_path_str(call->arguments, "run"));
    json_set_bool(a, order, "onlyMember",
                  str_is(json_path_str(call->arguments, "onlyMember"), "true"));
    json_set_bool(a, order, "incomplete", true);
    json_set_cstr(a, order, "phase", RESTORE_ORDER_STAGING);
    const int rc = restore_order_end(dir_fd, a, former, RESTORE_ORDER_FAILED, "superseded", err);
    return rc < 0 ? rc : restore_order_write(dir_fd, a, order, err);
}

static int commit(struct operation_call *call, int dir_fd, struct json *order, struct err *err)
{
    int64_t revision;
    if (str_to_i64(json_path_str(call->arguments, "revision"), &revision) < 0 || revision < 1 ||
        revision > INT64_MAX / 4)
        return err_set(err, E_BAD_REQUEST, "revision must be that of the backup");
    if (json_path_bool(order, "incomplete", false))
        return err_set(err, E_BAD_REQUEST, "no whole backup has been sent or loaded");
    json_set_bool(call->arena, order, "onlyCorrupt", json_get(call->arguments, "passphrase"));
    json_set_i64(call->arena, order, "revision", revision);
    json_set_cstr(call->arena, order, "phase", RESTORE_ORDER_COMMITTED);
    imsg_put_u64(call->to_supervisor, TAG_STEP_FIRST, 1);
    return restore_order_write(dir_fd, call->arena, order, err);
}

/* Without its file `hard`, the node would not start `control`, which carries out the order. */
static int prepare_disk(struct operation_call *call, struct err *err)
{
    struct statvfs fs;
    const char *hard = arena_printf(call->arena, "%s/store/hard", call->data_dir);
    if (!hard || !file_exists(FILE_HERE, hard))
        return err_set(err, E_CONFLICT,
                       "the store is missing, so it cannot be restored here: download the backup, "
                       "and reinstall with an empty store");
    if (statvfs(call->data_dir, &fs) == 0 && !(fs.f_flag & ST_RDONLY))
        return 0;
    const int rc = rescue_disk_make_writable(call, false, err);
    return rc < 0 ? rc : rescue_disk_lock(call, false, err);
}

int operation_restore(struct operation_call *call, struct err *err)
{
    const struct str name = json_path_str(call->arguments, "name");
    const struct str step = json_path_str(call->arguments, "step");
    CLEANUP_RESCUE_STORE struct rescue_store store = {0};
    struct json *order;
    if (names_dns1123_label(name))
        return err_set(err, E_BAD_REQUEST, "name must be a DNS label");
    int rc = call->on_installer ? prepare_disk(call, err) : 0;
    if (rc == 0)
        rc = rescue_store_enter(call, &store, err);
    const int dir_fd = store.dir_fd;
    if (rc < 0 || (rc = restore_order_read(dir_fd, call->arena, &order, err)) < 0)
        return rc;
    if (str_is(step, "begin"))
        return begin(call, dir_fd, order, err);
    if (!str_eq(json_path_str(order, "name"), name))
        return err_set(err, E_GONE, "another restore has begun");
    if (str_is(step, "status")) {
        call->result = order;
        return 0;
    }
    if (!str_is(json_path_str(order, "phase"), RESTORE_ORDER_STAGING))
        return err_set(err, E_GONE, "this restore is already committed");
    if (str_is(step, "values"))
        return add_batch(call, dir_fd, order, err);
    if (str_is(step, "load"))
        return load(call, &store, order, err);
    if (str_is(step, "commit"))
        return commit(call, dir_fd, order, err);
    return err_set(err, E_BAD_REQUEST, "step must be begin, values, load, commit or status");
}

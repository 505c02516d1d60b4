/* See restore.h. */
#include "init/operations/restore.h"

#include <unistd.h>

#include "backup/restore_order.h"
#include "codec/names.h"
#include "kernel-glue/boot/confine.h"
#include "link/role_rights.h"
#include "port/file.h"
#include "port/secret_file.h"

static int become_control(struct operation_call *call, int *ret_fd, struct err *err)
{
    const struct role *control = role_get(ROLE_CONTROL);
    struct confine rights = setup_restore_rights(ROLE_CONTROL);
    const char *path = arena_printf(call->arena, "%s/%s", call->data_dir, control->dir);
    rights.syscalls |= SYSCALLS_MEMFD;
    if (!path)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = secret_file_load_key(secret_file_has_key() ? call->key_fd : -1, control->name, err);
    if (call->key_fd >= 0)
        close(call->key_fd);
    if (rc == 0)
        rc = file_open_dir(FILE_HERE, path, ret_fd, err);
    if (rc == -E_NOT_FOUND || (rc == 0 && !file_exists(*ret_fd, "backups")))
        return err_set(err, E_INVALID, "this node has never run a control plane");
    return rc < 0 ? rc : confine_apply(&rights, *ret_fd, err);
}

static int add_batch(struct operation_call *call, int dir_fd, struct json *order, struct err *err)
{
    char *batch = arena_alloc(call->arena, SECRET_FILE_MAX_BYTES);
    size_t size;
    if (!batch)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = file_read_fd(call->input_fd, batch, SECRET_FILE_MAX_BYTES, &size, err);
    return rc < 0 ? rc : restore_order_add(dir_fd, call->arena, order, str_make(batch, size), err);
}

static int begin(struct operation_call *call, int dir_fd, struct json *former, struct err *err)
{
    struct arena *a = call->arena;
    struct json *order = json_new(a, JSON_OBJECT);
    json_set_str(a, order, "name", json_path_str(call->arguments, "name"));
    json_set_str(a, order, "cluster", json_path_str(call->arguments, "cluster"));
    json_set_bool(a, order, "onlyMember",
                  str_is(json_path_str(call->arguments, "onlyMember"), "true"));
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
    json_set_i64(call->arena, order, "revision", revision);
    json_set_cstr(call->arena, order, "phase", RESTORE_ORDER_COMMITTED);
    imsg_put_u64(call->to_supervisor, TAG_STEP_FIRST, 1);
    return restore_order_write(dir_fd, call->arena, order, err);
}

int operation_restore(struct operation_call *call, struct err *err)
{
    const struct str name = json_path_str(call->arguments, "name");
    const struct str step = json_path_str(call->arguments, "step");
    struct json *order;
    int dir_fd;
    if (names_dns1123_label(name))
        return err_set(err, E_BAD_REQUEST, "name must be a DNS label");
    int rc = become_control(call, &dir_fd, err);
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
    if (str_is(step, "commit"))
        return commit(call, dir_fd, order, err);
    return err_set(err, E_BAD_REQUEST, "step must be begin, values, commit or status");
}

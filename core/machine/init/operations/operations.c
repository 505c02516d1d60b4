/* See operations.h. */
#include "machine/init/operations/operations.h"

#include "lib/ipc/operation.h"
#include "machine/init/operations/configuration.h"
#include "machine/init/operations/data_disks.h"
#include "machine/init/operations/encryption.h"
#include "machine/init/operations/existing_disks.h"
#include "machine/init/operations/kernel_arguments.h"
#include "machine/init/operations/logs.h"
#include "machine/init/operations/machine.h"
#include "machine/init/operations/release.h"
#include "machine/init/operations/repair.h"
#include "machine/init/operations/rescue.h"
#include "machine/init/operations/rescue_disk.h"
#include "machine/init/operations/restic.h"
#include "machine/init/operations/restore.h"
#include "machine/init/operations/volume_keys.h"

enum { ARENA_MAX_BYTES = 64 * OPERATION_JSON_MAX_BYTES };

#define HANDLER(id, name, handler, ...) [OPERATION_##id] = (handler),

static int (*const handlers[OPERATION__COUNT])(struct operation_call *call,
                                               struct err *err) = {OPERATION_TABLE(HANDLER)};

static int run(struct setup *s, struct arena *a, enum machine_operation operation, struct err *err)
{
    struct json *arguments;
    int result_fd;
    int rc = operation_read_json(a, s->fd, &arguments, err);
    if (rc < 0)
        return rc;
    struct operation_call call = {.arena = a,
                                  .arguments = arguments,
                                  .input_fd = s->secret_fd,
                                  .key_fd = s->key_fd,
                                  .stored_format = s->stored_format,
                                  .data_dir = s->in.directory,
                                  .settings = s->in.settings,
                                  .appliance = s->in.appliance,
                                  .result = json_new(a, JSON_OBJECT),
                                  .output_fd = -1,
                                  .lock_fd = -1,
                                  .to_supervisor = s->result};
    if ((rc = rescue_disk_enter(&call, operation, err)) < 0 ||
        (rc = handlers[operation](&call, err)) < 0)
        return rc;
    if (a->failed)
        return err_set(err, E_NOMEM, "%s: out of memory", s->in.name);
    if ((rc = operation_write_json(call.result, &result_fd, err)) < 0)
        return rc;
    imsg_put_u64(s->result, TAG_OPERATION_FILES, call.output_fd >= 0 ? 2 : 1);
    imsg_put_fd(s->result, result_fd);
    if (call.output_fd >= 0)
        imsg_put_fd(s->result, call.output_fd);
    return 0;
}

int setup_operation(struct setup *s, struct err *err)
{
    struct arena a;
    enum machine_operation operation = operation_find(s->in.name);
    if (!handlers[operation])
        return err_set(err, E_INVALID, "no such operation");
    arena_init(&a, ARENA_MAX_BYTES);
    int rc = run(s, &a, operation, err);
    arena_done(&a);
    return rc;
}

/* See operations.h. */
#include "machine/init/operations/operations.h"

#include "lib/ipc/operation.h"
#include "machine/init/operations/configuration.h"
#include "machine/init/operations/data_disks.h"
#include "machine/init/operations/encryption.h"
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

static int (*const handlers[OPERATION__COUNT])(struct operation_call *call, struct err *err) = {
    [OPERATION_NONE] = NULL,

    /* Hardware, processes and power */
    [OPERATION_HARDWARE] = operation_hardware,
    [OPERATION_TEMPERATURES] = operation_temperatures,
    [OPERATION_FAULTS] = operation_faults,
    [OPERATION_RESET] = operation_reset,
    [OPERATION_REBOOT] = operation_shut_down,
    [OPERATION_SHUTDOWN] = operation_shut_down,
    [OPERATION_INSTALL_HARDWARE] = operation_install_hardware,

    /* Logs and rescue */
    [OPERATION_READ_LOG] = operation_read_log,
    [OPERATION_SUPPORT_BUNDLE] = operation_support_bundle,
    [OPERATION_RESCUE_IDENTITY] = operation_rescue_identity,
    [OPERATION_RESCUE_LOGIN] = operation_rescue_login,
    [OPERATION_RESCUE_STATUS] = operation_rescue_status,
    [OPERATION_RESCUE_KUBECONFIG] = operation_rescue_kubeconfig,
    [OPERATION_LIST_VOLUMES] = operation_list_volumes,
    [OPERATION_LIST_BACKUPS] = operation_list_backups,
    [OPERATION_READ_BACKUP] = operation_read_backup,
    [OPERATION_RESTORE] = operation_restore,
    [OPERATION_REINSTALL] = operation_reinstall,

    /* Repair */
    [OPERATION_DISK_USAGE] = operation_disk_usage,
    [OPERATION_LIST_FILES] = operation_list_files,
    [OPERATION_READ_FILES] = operation_read_files,
    [OPERATION_REMOVE_FILES] = operation_remove_files,
    [OPERATION_UNPACK_VOLUME] = operation_unpack_volume,
    [OPERATION_FINISH_IMPORT] = operation_finish_import,
    [OPERATION_CAPTURE] = operation_capture,
    [OPERATION_FOLLOW_LOG] = operation_follow_log,

    /* Volume backups */
    [OPERATION_RESTIC] = operation_restic,

    /* Configuration */
    [OPERATION_CONFIGURATION_STATUS] = operation_configuration_status,
    [OPERATION_CONFIGURATION_TRY] = operation_configuration_try,
    [OPERATION_CONFIGURATION_CHECK] = operation_configuration_check,
    [OPERATION_CONFIGURATION_CONFIRM] = operation_configuration_confirm,
    [OPERATION_CONFIGURATION_REPLACE] = operation_configuration_replace,
    [OPERATION_MANIFESTS] = operation_manifests,

    /* Encryption at rest */
    [OPERATION_ENCRYPTION_STATUS] = operation_encryption_status,
    [OPERATION_RAISE_FORMAT] = operation_raise_format,
    [OPERATION_REMOVE_BOOT_SECRETS] = operation_remove_boot_secrets,
    [OPERATION_UNLOCK] = operation_unlock,
    [OPERATION_VOLUME_KEYS] = operation_volume_keys,

    /* Data disks */
    [OPERATION_DATA_DISKS_STATUS] = operation_data_disks_status,
    [OPERATION_DATA_DISK_PREPARE] = operation_data_disk_prepare,

    /* Releases and boot slots */
    [OPERATION_RELEASE_STATUS] = operation_release_status,
    [OPERATION_RELEASE_STAGE] = operation_release_stage,
    [OPERATION_RELEASE_ACTIVATE] = operation_release_activate,
    [OPERATION_RELEASE_CONFIRM] = operation_release_confirm,
    [OPERATION_ARGUMENTS_TRY] = operation_arguments_try,
    [OPERATION_ARGUMENTS_REVERT] = operation_arguments_revert,
};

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

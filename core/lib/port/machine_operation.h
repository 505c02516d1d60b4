/*
 * Privileged operations on the machine, as an unprivileged process requests them. The set is fixed.
 * Each runs in a short-lived root process, which validates its arguments and trusts none of them.
 */
#ifndef PORT_MACHINE_OPERATION_H
#define PORT_MACHINE_OPERATION_H

#include "lib/codec/json.h"

/*
 * X(ID, name, handler, callers, time limit in seconds, flags). A row defines OPERATION_ID.
 * `struct operation` (lib/ipc/operation.h) explains the callers, the limit and the flags. Arguments
 * and results are JSON objects, documented at the handler in machine/init/operations.
 */
/* clang-format off */
#define OPERATION_TABLE(X)                                                                         \
    /* Hardware, processes and power */                                                            \
    X(HARDWARE, "hardware", operation_hardware, BY_NODE, 60, ON_HOST)                              \
    X(TEMPERATURES, "temperatures", operation_temperatures, BY_NODE, 60, ON_HOST)                  \
    X(FAULTS, "faults", operation_faults, BY_NODE, 300, ON_HOST | WITH_SETTINGS)                   \
    X(RESET, "reset", operation_reset, BY_NODE, 60, EXCLUSIVE)                                     \
    X(REBOOT, "reboot", operation_shut_down, BY_NODE, 60, EXCLUSIVE)                               \
    X(SHUTDOWN, "shutdown", operation_shut_down, BY_NODE, 60, 0) /* a battery cannot wait */       \
    X(INSTALL_HARDWARE, "install-hardware", operation_install_hardware, BY_INSTALLER, 60, 0)       \
                                                                                                   \
    /* Logs and rescue */                                                                          \
    X(READ_LOG, "read-log", operation_read_log, BY_NODE | BY_RESCUE, 30, ON_HOST)                  \
    X(SUPPORT_BUNDLE, "support-bundle", operation_support_bundle,                                  \
      BY_NODE | BY_RESCUE, 60, ON_HOST)                                                            \
    X(RESCUE_IDENTITY, "rescue-identity", operation_rescue_identity,                               \
      BY_RESCUE, 30, ON_HOST | WITH_KEY)                                                           \
    X(RESCUE_LOGIN, "rescue-login", operation_rescue_login,                                        \
      BY_RESCUE, 120, ON_HOST | WITH_SOURCES)                                                      \
    X(RESCUE_STATUS, "rescue-status", operation_rescue_status, BY_RESCUE, 30, ON_HOST | WITH_KEY)  \
    X(RESCUE_KUBECONFIG, "rescue-kubeconfig", operation_rescue_kubeconfig,                         \
      BY_RESCUE, 120, ON_HOST | WITH_KEY | WITH_SOURCES)                                           \
    X(LIST_VOLUMES, "list-volumes", operation_list_volumes,                                        \
      BY_RESCUE, 600, ON_HOST | WITH_SETTINGS)                                                     \
    X(LIST_BACKUPS, "list-backups", operation_list_backups, BY_RESCUE, 600, ON_HOST | WITH_KEY)    \
    X(READ_BACKUP, "read-backup", operation_read_backup, BY_RESCUE, 24 * 3600, ON_HOST | WITH_KEY) \
    X(RESTORE, "restore", operation_restore, BY_RESCUE, 600, ON_HOST | EXCLUSIVE | WITH_KEY)       \
    X(REINSTALL, "reinstall", operation_reinstall,                                                 \
      BY_RESCUE, 24 * 3600, 0) /* e2fsck of a large disk */                                        \
                                                                                                   \
    /* Repair */                                                                                   \
    X(DISK_USAGE, "disk-usage", operation_disk_usage, BY_NODE, 3600, ON_HOST)                      \
    X(LIST_FILES, "list-files", operation_list_files, BY_NODE | BY_RESCUE, 3600, ON_HOST)          \
    X(READ_FILES, "read-files", operation_read_files, BY_NODE | BY_RESCUE, 7 * 24 * 3600, ON_HOST) \
    X(REMOVE_FILES, "remove-files", operation_remove_files, BY_NODE, 24 * 3600, ON_HOST)           \
    X(UNPACK_VOLUME, "unpack-volume", operation_unpack_volume, BY_NODE, 7 * 24 * 3600, ON_HOST)    \
    X(FINISH_IMPORT, "finish-import", operation_finish_import, BY_NODE, 24 * 3600, ON_HOST)        \
    X(CAPTURE, "capture", operation_capture, BY_NODE, 2 * 3600, ON_HOST)                           \
    X(FOLLOW_LOG, "follow-log", operation_follow_log, BY_NODE, 7 * 24 * 3600, ON_HOST)             \
                                                                                                   \
    /* Volume backups */                                                                           \
    X(RESTIC, "restic", operation_restic, BY_NODE, 7 * 24 * 3600, ON_HOST)                         \
                                                                                                   \
    /* Configuration */                                                                            \
    X(CONFIGURATION_STATUS, "configuration-status", operation_configuration_status,                \
      BY_NODE, 60, ON_HOST)                                                                        \
    X(CONFIGURATION_TRY, "configuration-try", operation_configuration_try, BY_NODE, 60, ON_HOST)   \
    X(CONFIGURATION_CHECK, "configuration-check", operation_configuration_check,                   \
      BY_NODE, 60, ON_HOST)                                                                        \
    X(CONFIGURATION_CONFIRM, "configuration-confirm", operation_configuration_confirm,             \
      BY_NODE, 60, ON_HOST | WITH_KEY)                                                             \
    X(CONFIGURATION_REPLACE, "configuration-replace", operation_configuration_replace,             \
      BY_RESCUE, 60, ON_HOST | EXCLUSIVE | WITH_KEY)                                               \
    X(MANIFESTS, "manifests", operation_manifests, BY_CONTROL, 60, ON_HOST | WITH_SOURCES)         \
                                                                                                   \
    /* Encryption at rest */                                                                       \
    X(ENCRYPTION_STATUS, "encryption-status", operation_encryption_status,                         \
      BY_NODE, 1800, ON_HOST | WITH_KEY | WITH_SOURCES) /* it waits for release-stage */           \
    X(RAISE_FORMAT, "raise-format", operation_raise_format, BY_NODE, 1800, ON_HOST | WITH_KEY)     \
    X(REMOVE_BOOT_SECRETS, "remove-boot-secrets", operation_remove_boot_secrets,                   \
      BY_NODE, 600, EXCLUSIVE | WITH_KEY | WITH_SOURCES)                                           \
    X(UNLOCK, "unlock", operation_unlock, BY_RESCUE, 120, ON_HOST)                                 \
    X(VOLUME_KEYS, "volume-keys", operation_volume_keys,                                           \
      BY_NODE, 300, ON_HOST | WITH_SETTINGS | WITH_KEY | WITH_SOURCES)                             \
                                                                                                   \
    /* Data disks */                                                                               \
    X(DATA_DISKS_STATUS, "data-disks-status", operation_data_disks_status,                         \
      BY_NODE, 300, ON_HOST | WITH_SETTINGS)                                                       \
    X(DATA_DISK_PREPARE, "data-disk-prepare", operation_data_disk_prepare,                         \
      BY_NODE, 24 * 3600, ON_HOST | WITH_SETTINGS | IRREVERSIBLE) /* e2fsck of a large disk */     \
                                                                                                   \
    /* Disks that already hold data */                                                             \
    X(DISK_CONTENTS, "disk-contents", operation_disk_contents, BY_NODE, 300, 0)                    \
    X(EXISTING_DISKS, "existing-disks", operation_existing_disks,                                  \
      BY_NODE, 1800, WITH_SETTINGS | IRREVERSIBLE)                                                 \
                                                                                                   \
    /* Releases and boot slots */                                                                  \
    X(RELEASE_STATUS, "release-status", operation_release_status, BY_NODE, 120, WITH_SETTINGS)     \
    X(RELEASE_STAGE, "release-stage", operation_release_stage,                                     \
      BY_NODE, 1800, EXCLUSIVE | WITH_SETTINGS)                                                    \
    X(RELEASE_ACTIVATE, "release-activate", operation_release_activate, BY_NODE, 120, EXCLUSIVE)   \
    X(RELEASE_CONFIRM, "release-confirm", operation_release_confirm, BY_NODE, 120, EXCLUSIVE)      \
    X(ARGUMENTS_TRY, "arguments-try", operation_arguments_try, BY_NODE, 120, EXCLUSIVE)            \
    X(ARGUMENTS_REVERT, "arguments-revert", operation_arguments_revert, BY_NODE, 120, EXCLUSIVE)

enum machine_operation {
    OPERATION_NONE,
#define X(id, ...) OPERATION_##id,
    OPERATION_TABLE(X)
#undef X
    OPERATION__COUNT
};
/* clang-format on */

enum { OPERATION_JSON_MAX_BYTES = 1024 * 1024 }; /* of the arguments, and of the result */

/* For shutdown_limit_ms (shutdown.h), if keelson.yaml sets no grace periods. */
enum { DEFAULT_SHUTDOWN_MS = 196 * 1000 };

struct operation_result {
    int rc;                  /* 0 or -E_*; -E_UNSUPPORTED: only the appliance can do that */
    const char *message;     /* for the user; "" on success */
    const struct json *body; /* NULL on failure; valid during the callback */
    int fd;                  /* a file that the operation returns, or -1; the callback closes it */
};

typedef void operation_done_fn(void *ctx, const struct operation_result *result);

struct machine_operations {
    /* `done` runs once, from the loop, unless the call fails or is cancelled. arguments may be
     * NULL. fd is an input file or -1, and stays the caller's. -E_BUSY: too many are running. */
    int (*request)(void *self, enum machine_operation operation, const struct json *arguments,
                   int fd, operation_done_fn *done, void *ctx);
    /* No `done` with this ctx runs afterwards. The operations themselves continue. */
    void (*cancel)(void *self, void *ctx);
    void *self;
};

#endif

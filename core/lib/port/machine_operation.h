/*
 * Privileged operations on the machine, as an unprivileged process requests them. The set is fixed.
 * Each runs in a short-lived root process, which validates its arguments and trusts none of them.
 * lib/ipc/operation.h says who may request which; machine/init/operations/operations.h has the
 * handlers.
 */
#ifndef PORT_MACHINE_OPERATION_H
#define PORT_MACHINE_OPERATION_H

#include "lib/codec/json.h"

/* Arguments and results are JSON objects, documented at the handler. */
enum machine_operation {
    OPERATION_NONE,

    /* Hardware, processes and power */
    OPERATION_HARDWARE,
    OPERATION_TEMPERATURES,
    OPERATION_FAULTS,
    OPERATION_RESET,
    OPERATION_REBOOT,
    OPERATION_SHUTDOWN,
    OPERATION_INSTALL_HARDWARE,

    /* Logs and rescue */
    OPERATION_READ_LOG,
    OPERATION_SUPPORT_BUNDLE,
    OPERATION_RESCUE_IDENTITY,
    OPERATION_RESCUE_LOGIN,
    OPERATION_RESCUE_STATUS,
    OPERATION_RESCUE_KUBECONFIG,
    OPERATION_LIST_VOLUMES,
    OPERATION_LIST_BACKUPS,
    OPERATION_READ_BACKUP,
    OPERATION_RESTORE,
    OPERATION_REINSTALL,

    /* Repair */
    OPERATION_DISK_USAGE,
    OPERATION_LIST_FILES,
    OPERATION_READ_FILES,
    OPERATION_REMOVE_FILES,
    OPERATION_UNPACK_VOLUME,
    OPERATION_FINISH_IMPORT,
    OPERATION_CAPTURE,
    OPERATION_FOLLOW_LOG,

    /* Volume backups */
    OPERATION_RESTIC,

    /* Configuration */
    OPERATION_CONFIGURATION_STATUS,
    OPERATION_CONFIGURATION_TRY,
    OPERATION_CONFIGURATION_CHECK,
    OPERATION_CONFIGURATION_CONFIRM,
    OPERATION_CONFIGURATION_REPLACE,
    OPERATION_MANIFESTS,

    /* Encryption at rest */
    OPERATION_ENCRYPTION_STATUS,
    OPERATION_RAISE_FORMAT,
    OPERATION_REMOVE_BOOT_SECRETS,
    OPERATION_UNLOCK,
    OPERATION_VOLUME_KEYS,

    /* Data disks */
    OPERATION_DATA_DISKS_STATUS,
    OPERATION_DATA_DISK_PREPARE,

    /* Releases and boot slots */
    OPERATION_RELEASE_STATUS,
    OPERATION_RELEASE_STAGE,
    OPERATION_RELEASE_ACTIVATE,
    OPERATION_RELEASE_CONFIRM,
    OPERATION_ARGUMENTS_TRY,
    OPERATION_ARGUMENTS_REVERT,

    OPERATION__COUNT
};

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

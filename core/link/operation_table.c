/* Who may request which privileged operation. See operation.h. */
#include <string.h>

#include "link/operation.h"

#define CALLER(role) (1u << ROLE_##role)

static const struct operation operations[OPERATION__COUNT] = {
    [OPERATION_NONE] = {.name = ""},

    /* Hardware, processes and power */
    [OPERATION_HARDWARE] = {.name = "hardware",
                            .callers = CALLER(NODE),
                            .on_host = true,
                            .limit_s = 60},
    [OPERATION_TEMPERATURES] = {.name = "temperatures",
                                .callers = CALLER(NODE),
                                .on_host = true,
                                .limit_s = 60},
    [OPERATION_RESET] = {.name = "reset",
                         .callers = CALLER(NODE),
                         .exclusive = true,
                         .limit_s = 60},
    [OPERATION_REBOOT] = {.name = "reboot",
                          .callers = CALLER(NODE),
                          .exclusive = true,
                          .limit_s = 60},
    [OPERATION_SHUTDOWN] = {.name = "shutdown",
                            .callers = CALLER(NODE),
                            .exclusive = true,
                            .limit_s = 60},
    [OPERATION_INSTALL_HARDWARE] = {.name = "install-hardware",
                                    .callers = CALLER(INSTALLER),
                                    .limit_s = 60},

    /* Logs and rescue */
    [OPERATION_READ_LOG] = {.name = "read-log",
                            .callers = CALLER(NODE) | CALLER(RESCUE),
                            .on_host = true,
                            .limit_s = 30},
    [OPERATION_SUPPORT_BUNDLE] = {.name = "support-bundle",
                                  .callers = CALLER(NODE) | CALLER(RESCUE),
                                  .on_host = true,
                                  .limit_s = 60},
    [OPERATION_RESCUE_IDENTITY] = {.name = "rescue-identity",
                                   .callers = CALLER(RESCUE),
                                   .with_key = true,
                                   .on_host = true,
                                   .limit_s = 30},
    [OPERATION_RESTORE] = {.name = "restore",
                           .callers = CALLER(RESCUE),
                           .with_key = true,
                           .on_host = true,
                           .exclusive = true,
                           .limit_s = 600},

    /* Repair */
    [OPERATION_DISK_USAGE] = {.name = "disk-usage",
                              .callers = CALLER(NODE),
                              .on_host = true,
                              .limit_s = 3600},
    [OPERATION_LIST_FILES] = {.name = "list-files",
                              .callers = CALLER(NODE),
                              .on_host = true,
                              .limit_s = 3600},
    [OPERATION_READ_FILES] = {.name = "read-files",
                              .callers = CALLER(NODE),
                              .on_host = true,
                              .limit_s = 7 * 24 * 3600},
    [OPERATION_REMOVE_FILES] = {.name = "remove-files",
                                .callers = CALLER(NODE),
                                .on_host = true,
                                .limit_s = 24 * 3600},
    [OPERATION_UNPACK_VOLUME] = {.name = "unpack-volume",
                                 .callers = CALLER(NODE),
                                 .on_host = true,
                                 .limit_s = 7 * 24 * 3600},
    [OPERATION_FINISH_IMPORT] = {.name = "finish-import",
                                 .callers = CALLER(NODE),
                                 .on_host = true,
                                 .limit_s = 24 * 3600},
    [OPERATION_CAPTURE] = {.name = "capture",
                           .callers = CALLER(NODE),
                           .on_host = true,
                           .limit_s = 2 * 3600},
    [OPERATION_FOLLOW_LOG] = {.name = "follow-log",
                              .callers = CALLER(NODE),
                              .on_host = true,
                              .limit_s = 7 * 24 * 3600},

    /* Configuration */
    [OPERATION_CONFIGURATION_STATUS] = {.name = "configuration-status",
                                        .callers = CALLER(NODE),
                                        .on_host = true,
                                        .limit_s = 60},
    [OPERATION_CONFIGURATION_TRY] = {.name = "configuration-try",
                                     .callers = CALLER(NODE),
                                     .on_host = true,
                                     .limit_s = 60},
    [OPERATION_CONFIGURATION_CHECK] = {.name = "configuration-check",
                                       .callers = CALLER(NODE),
                                       .on_host = true,
                                       .limit_s = 60},
    [OPERATION_CONFIGURATION_CONFIRM] = {.name = "configuration-confirm",
                                         .callers = CALLER(NODE),
                                         .with_key = true,
                                         .on_host = true,
                                         .limit_s = 60},
    [OPERATION_CONFIGURATION_REPLACE] = {.name = "configuration-replace",
                                         .callers = CALLER(RESCUE),
                                         .with_key = true,
                                         .on_host = true,
                                         .exclusive = true,
                                         .limit_s = 60},
    [OPERATION_MANIFESTS] = {.name = "manifests",
                             .callers = CALLER(CONTROL),
                             .on_host = true,
                             .with_sources = true,
                             .limit_s = 60},

    /* Encryption at rest */
    [OPERATION_ENCRYPTION_STATUS] = {.name = "encryption-status",
                                     .callers = CALLER(NODE),
                                     .on_host = true,
                                     .with_key = true,
                                     .with_sources = true,
                                     .limit_s = 1800}, /* it waits for release-stage */
    [OPERATION_RAISE_FORMAT] = {.name = "raise-format",
                                .callers = CALLER(NODE),
                                .on_host = true,
                                .with_key = true,
                                .limit_s = 1800},
    [OPERATION_REMOVE_BOOT_SECRETS] = {.name = "remove-boot-secrets",
                                       .callers = CALLER(NODE),
                                       .exclusive = true,
                                       .with_key = true,
                                       .with_sources = true,
                                       .limit_s = 600},
    [OPERATION_UNLOCK] = {.name = "unlock",
                          .callers = CALLER(RESCUE),
                          .on_host = true,
                          .limit_s = 120},

    /* Data disks */
    [OPERATION_DATA_DISKS_STATUS] = {.name = "data-disks-status",
                                     .callers = CALLER(NODE),
                                     .on_host = true,
                                     .with_settings = true,
                                     .limit_s = 300},
    [OPERATION_DATA_DISK_PREPARE] = {.name = "data-disk-prepare",
                                     .callers = CALLER(NODE),
                                     .on_host = true,
                                     .with_settings = true,
                                     .irreversible = true,
                                     .limit_s = 24 * 3600}, /* e2fsck of a large disk */

    /* Releases and boot slots */
    [OPERATION_RELEASE_STATUS] = {.name = "release-status",
                                  .with_settings = true,
                                  .callers = CALLER(NODE),
                                  .limit_s = 120},
    [OPERATION_RELEASE_STAGE] = {.name = "release-stage",
                                 .callers = CALLER(NODE),
                                 .exclusive = true,
                                 .with_settings = true,
                                 .limit_s = 1800},
    [OPERATION_RELEASE_ACTIVATE] = {.name = "release-activate",
                                    .callers = CALLER(NODE),
                                    .exclusive = true,
                                    .limit_s = 120},
    [OPERATION_RELEASE_CONFIRM] = {.name = "release-confirm",
                                   .callers = CALLER(NODE),
                                   .exclusive = true,
                                   .limit_s = 120},
};

const struct operation *operation_get(uint64_t id)
{
    return id > OPERATION_NONE && id < OPERATION__COUNT ? &operations[id] : NULL;
}

enum machine_operation operation_find(const char *name)
{
    for (int id = 0; id < OPERATION__COUNT; id++)
        if (strcmp(operations[id].name, name) == 0)
            return (enum machine_operation)id;
    return OPERATION_NONE;
}

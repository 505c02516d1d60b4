/* See boot.h. */
#include "lib/port/boot.h"

#include "lib/base/assert.h"
#include "lib/port/shutdown.h"

enum { SECOND = 1000, MINUTE = 60 * SECOND };

/* Steps that write a file system's structure have no limit: a kill would add to the damage. */
static const struct boot_step_rule rules[] = {
    /* No driver is loaded before it, and it holds none up for long. */
    [STEP_PANIC_RECORD] = {"panic-record", .limit_ms = 10 * SECOND, .reports_crash = true,
                           .no_exec = true},
    [STEP_TRIAL_WATCHDOG] = {"trial-watchdog", .limit_ms = MINUTE},
    [STEP_TRIAL_BEGIN] = {"trial-begin", .limit_ms = MINUTE},

    [STEP_FIND_DISK] = {"disk", .after = STEP_PANIC_RECORD, .limit_ms = MINUTE,
                        .retry_ms = 10 * SECOND, .no_exec = true},
    [STEP_MOUNT_STATE] = {"state", .retry_ms = 10 * SECOND, .no_exec = true},
    [STEP_MOUNT_MEMORY] = {"state-in-memory", .in_process = true},
    [STEP_CHECK_STATE] = {"check", .retry_ms = MINUTE},
    [STEP_RESET] = {"reset", .retry_ms = MINUTE},
    [STEP_DIRECTORIES] = {"directories", .retry_ms = 10 * SECOND, .in_process = true},
    [STEP_MARK_IN_USE] = {"mark-in-use", BOOT_HAS_SERVED, .limit_ms = MINUTE,
                          .retry_ms = 10 * SECOND, .no_exec = true},

    [STEP_READ_CONFIG] = {"config-esp", BOOT_HAS_ESP, .limit_ms = MINUTE, .retry_ms = 5 * SECOND},
    [STEP_NOCLOUD_READ] = {"nocloud-read", .limit_ms = MINUTE, .retry_ms = 5 * SECOND},
    [STEP_NOCLOUD_WRITE] = {"nocloud-write", .limit_ms = MINUTE, .retry_ms = 5 * SECOND,
                            .takes_file = true},
    [STEP_OPEN_CONFIG] = {"open-config", .after = STEP_SALVAGE_CONFIG, .limit_ms = MINUTE},
    [STEP_SALVAGE_CONFIG] = {"config-salvage", .limit_ms = MINUTE, .takes_file = true},
    [STEP_LOAD_STATE] = {"load-state", BOOT_HAS_STATE, .in_process = true},
    [STEP_ARGUMENTS] = {"arguments", .limit_ms = 2 * MINUTE, .reports_crash = true},
    [STEP_HOST] = {"host", BOOT_HAS_STATE | BOOT_HAS_CONFIG, .limit_ms = MINUTE,
                   .retry_ms = 5 * SECOND, .no_exec = true},
    [STEP_HOST_DHCP] = {"host-dhcp", BOOT_HAS_ADDRESS, .limit_ms = MINUTE, .retry_ms = 5 * SECOND},
    [STEP_FIND_STORE] = {"find-store", BOOT_HAS_IDENTITY, .in_process = true},
    [STEP_OPEN_BACKUP] = {"open-backup", .limit_ms = MINUTE},
    [STEP_RESTORE] = {"restore", .takes_file = true, .in_process = true},

    [STEP_NICS] = {"nics", .after = STEP_PANIC_RECORD, .limit_ms = MINUTE, .no_exec = true},
    [STEP_POD_MODULES] = {"pod-modules", .after = STEP_PANIC_RECORD, .limit_ms = MINUTE,
                          .priority = BOOT_PRIORITY_LOW, .no_exec = true},
    /* It deletes the module files that the two steps above read. */
    [STEP_SYSTEM_IMAGE] = {"system", BOOT_HAS_DIRECTORIES | BOOT_HAS_NICS | BOOT_HAS_POD_MODULES,
                           .limit_ms = MINUTE, .priority = BOOT_PRIORITY_LOW, .no_exec = true},
    [STEP_BOOT_PARTITION] = {"boot-partition", BOOT_IS_CALM, .limit_ms = MINUTE},
    [STEP_KERNEL] = {"kernel", BOOT_HAS_SYSTEM | BOOT_HAS_LAYERS, .limit_ms = MINUTE,
                     .reports_crash = true},
    [STEP_MODULES] = {"modules", BOOT_HAS_SYSTEM | BOOT_WANTS_DEVICES | BOOT_MAY_PROBE,
                      .limit_ms = MINUTE, .retry_ms = 5 * SECOND,
                      .priority = BOOT_PRIORITY_LOW_UNTIL_CALM, .no_exec = true},
    [STEP_LINKS] = {"links", .after = STEP_MODULES, .limit_ms = MINUTE, .retry_ms = 5 * SECOND,
                    .priority = BOOT_PRIORITY_LOW_UNTIL_CALM},

    [STEP_SEED] = {"seed", BOOT_HAS_STATE, .limit_ms = MINUTE, .no_exec = true},
    [STEP_PANIC_LOG] = {"panic-log", BOOT_HAS_SYSTEM | BOOT_HAS_JOURNAL | BOOT_IS_OVER,
                        .limit_ms = MINUTE, .priority = BOOT_PRIORITY_LOW},
    [STEP_TRIM] = {"trim", BOOT_HAS_DATA | BOOT_IS_OVER, .limit_ms = 120 * MINUTE,
                   .reports_crash = true, .no_exec = true},
    [STEP_WRITE_KUBECONFIG] = {"deliver-esp", .limit_ms = MINUTE, .takes_file = true},
    [STEP_REMOVE_RECOVERY_KEY] = {"recovery-done", .limit_ms = MINUTE},

    [STEP_INSTALL_FIND] = {"install-find", BOOT_HAS_DEVICES, .limit_ms = MINUTE,
                           .retry_ms = 5 * SECOND},
    [STEP_INSTALL_FETCH] = {"install-fetch", BOOT_HAS_LEASE, .limit_ms = MINUTE,
                            .retry_ms = 5 * SECOND},
    [STEP_INSTALL_SELECT] = {"install-select", BOOT_HAS_DEVICES, .limit_ms = MINUTE,
                             .retry_ms = 5 * SECOND},
    [STEP_INSTALL_SAVE] = {"install-save", .limit_ms = MINUTE, .retry_ms = 5 * SECOND,
                           .takes_file = true},
    [STEP_INSTALL_WRITE] = {"install-write", .takes_file = true},
    [STEP_INSTALL_BOOT] = {"install-boot", .limit_ms = MINUTE},

    [STEP_KILL_PROCESSES] = {"kill", .limit_ms = SHUTDOWN_BRIEF_GRACE_MS, .in_process = true},
    [STEP_UNMOUNT_VOLUMES] = {"unmount-volumes", .limit_ms = 10 * SECOND, .in_process = true},
    [STEP_UNMOUNT_STATE] = {"unmount-state", .limit_ms = MINUTE, .in_process = true},
    [STEP_RELEASE_ISCSI] = {"release-iscsi", .limit_ms = 10 * SECOND, .in_process = true},

    [STEP_PARSE_CONFIG] = {"config-file", .limit_ms = 30 * SECOND, .reports_crash = true,
                           .takes_file = true},
    [STEP_STORED_CONFIG] = {"config-stored", .limit_ms = MINUTE, .takes_file = true,
                            .takes_key = true},
    [STEP_REVERT_CONFIG] = {"config-revert", .limit_ms = MINUTE, .reports_crash = true,
                            .takes_file = true},
    [STEP_FIREWALL] = {"firewall", .limit_ms = MINUTE, .reports_crash = true, .takes_file = true},
    [STEP_DISK_KEY] = {"disk-key", .limit_ms = 2 * MINUTE, .reports_crash = true,
                       .takes_file = true, .takes_key = true},
    [STEP_RAISE_FORMAT] = {"raise-format", .limit_ms = 2 * MINUTE, .reports_crash = true,
                           .takes_file = true, .takes_key = true},
    [STEP_WRITE_FILE] = {"deliver", .limit_ms = MINUTE, .reports_crash = true, .takes_file = true},
    [STEP_RESTORE_KEYS] = {"restore-keys", .limit_ms = 20 * MINUTE, .reports_crash = true,
                           .takes_file = true, .takes_key = true},
    [STEP_RESTORE_STORE] = {"restore-store", .limit_ms = 20 * MINUTE, .reports_crash = true,
                            .takes_file = true, .takes_key = true},
    /* Its limit, and whether it takes the key, are in machine_operation.h. */
    [STEP_OPERATION] = {"operation", .reports_crash = true, .takes_file = true},
};
_Static_assert(sizeof rules / sizeof rules[0] == STEP__COUNT, "a row for each step");

const struct boot_step_rule *boot_step_rule(enum boot_step step)
{
    ASSERT(step > STEP_NONE && step < STEP__COUNT);
    return &rules[step];
}

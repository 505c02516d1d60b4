/*
 * The steps of a machine's life cycle: everything that can block, fail or hang. core/machine/boot
 * decides when each runs, core/machine/init executes it, and the table in boot.c has its
 * prerequisites, time limit and retry rule. A step may be interrupted at any point, and must be
 * safe to run again.
 */
#ifndef PORT_BOOT_H
#define PORT_BOOT_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/str.h"

/* Each comment has the step's boot_arguments and, after the arrow, its boot_result. FILE is a
 * descriptor. Steps that become ready together start in this order. */
enum boot_step {
    STEP_NONE,

    STEP_PANIC_RECORD,   /* has kernel panics recorded from now on */
    STEP_TRIAL_WATCHDOG, /* loads the software watchdog */
    STEP_TRIAL_BEGIN,    /* directory -> seconds: of the trial, or 0 if this boot is none */

    /* path, on_trial -> in_use, reset, keep_configuration, secure_boot, on_trial: according to the
     * boot slots. Extends the partitions. -E_AGAIN, unless on_trial: the boot loader counts
     * this boot. -E_NOT_FOUND: no disk yet. */
    STEP_FIND_DISK,
    STEP_MOUNT_STATE,  /* directory, checked -> on_trial. -E_CORRUPT: it needs the check */
    STEP_MOUNT_MEMORY, /* directory */
    STEP_CHECK_STATE,  /* directory -> repaired; or problem: why it is now mounted read-only */
    STEP_RESET,        /* directory, keep_configuration. Erases the state partition and the ESP */
    STEP_DIRECTORIES,  /* directory. Creates that of each process */
    STEP_MARK_IN_USE,  /* records in the partition table that the node is part of a cluster */

    /* -> name, path: of a backup, settings: the installer's. -E_NOT_FOUND -> has_nocloud. */
    STEP_READ_CONFIG,
    STEP_NOCLOUD_READ,   /* -> FILE: keelson.yaml, details: what was ignored */
    STEP_NOCLOUD_WRITE,  /* FILE */
    STEP_OPEN_CONFIG,    /* path -> FILE */
    STEP_SALVAGE_CONFIG, /* FILE. Parses the valid parts of an invalid keelson.yaml */
    /* on_trial -> problem, network_changed. The stored format, the disk key and the stored layers.
     * Waits for as long as a secret is unreadable. It starts before STEP_HOST, after which a new
     * data directory no longer looks new. */
    STEP_LOAD_STATE,
    /* directory, settings as for STEP_KERNEL -> on_trial: the next boot tries kernel.arguments. */
    STEP_ARGUMENTS,
    STEP_HOST,        /* directory, name -> name, provisional, problem: of hostPath directories */
    STEP_HOST_DHCP,   /* the same with dhcp_name, after a provisional result */
    STEP_FIND_STORE,  /* directory, path: of a backup -> has_cluster, needs_restore */
    STEP_OPEN_BACKUP, /* path -> FILE */
    STEP_RESTORE,     /* directory, FILE. Runs STEP_RESTORE_KEYS and STEP_RESTORE_STORE */

    STEP_NICS, /* loads their drivers, and that of the power button */
    STEP_POD_MODULES,
    STEP_SYSTEM_IMAGE,   /* directory, if there is an image. Also makes the root read-only */
    STEP_BOOT_PARTITION, /* creates that of slot b */
    STEP_KERNEL,         /* settings, which the executor adds. Applies their `kernel:` */
    STEP_MODULES,        /* -> problem: why devices have no driver */
    STEP_LINKS,          /* -> has_nocloud, problem: another format's label. Updates /dev's links */

    /* directory -> seconds: when the random seed was last saved. Records that a boot is running. */
    STEP_SEED,
    /* directory, checked: the watchdogs have their drivers -> problem, if it has recorded a reset
     * or a power loss. Also moves a kernel panic from pstore to the log. */
    STEP_PANIC_LOG,
    STEP_TRIM,             /* directory. Discards free blocks, unless that was done this week */
    STEP_WRITE_KUBECONFIG, /* FILE. To the ESP */
    STEP_REMOVE_RECOVERY_KEY,

    /* keep_nodes -> FILE and settings from the ISO, or name: a disk with a node; path: to boot. */
    STEP_INSTALL_FIND,
    STEP_INSTALL_FETCH, /* -> FILE and settings, or problem: how to provide a file */
    /* settings, keep_nodes -> details, and problem or path. FILE unless it is installed already.
     * It and STEP_INSTALL_WRITE get a backup from the setup page as their last descriptor. */
    STEP_INSTALL_SELECT,
    STEP_INSTALL_SAVE,  /* FILE. Keeps keelson.yaml for the other steps */
    STEP_INSTALL_WRITE, /* settings, path, FILE */
    STEP_INSTALL_BOOT,  /* path. Makes the firmware boot it; fails after two attempts in vain */

    /* These fail with -E_TIMEOUT after limit_ms without progress. */
    STEP_KILL_PROCESSES,
    STEP_UNMOUNT_VOLUMES,
    STEP_UNMOUNT_STATE,
    STEP_RELEASE_ISCSI,

    /* The supervisor starts these itself, also on a Linux host. */
    STEP_PARSE_CONFIG,  /* path: for messages, FILE */
    STEP_STORED_CONFIG, /* directory, has_imports, FILE: machine/config/config_sources.h */
    STEP_REVERT_CONFIG, /* reason, name: of that for programs, FILE */
    STEP_FIREWALL,      /* settings, FILE: addresses as JSON -> FILE: the rules' socket, if any */
    STEP_DISK_KEY,      /* as STEP_STORED_CONFIG, path: of the TPM -> FILE, if there is a key */
    STEP_RAISE_FORMAT,  /* FILE: the data directory */
    STEP_WRITE_FILE,    /* path, FILE */
    STEP_RESTORE_KEYS,  /* directory, FILE */
    STEP_RESTORE_STORE, /* directory, FILE */
    STEP_OPERATION, /* name, directory, settings, appliance, FILE: lib/port/machine_operation.h */
    STEP__COUNT
};

/* What a boot has reached. Only BOOT_HAS_LEASE and BOOT_HAS_ADDRESS can be lost again. */
enum boot_condition {
    BOOT_HAS_ESP = 1 << 0,         /* the disk is found, and no reset is pending */
    BOOT_HAS_DIRECTORIES = 1 << 1, /* the state partition is mounted and prepared, or read-only */
    BOOT_HAS_STATE = 1 << 2,       /* and, with Secure Boot, the system image is verified */
    BOOT_HAS_CONFIG = 1 << 3,      /* keelson.yaml is applied */
    BOOT_HAS_LAYERS = 1 << 4,      /* so are the imported secrets and stored NodeConfigurations */
    BOOT_HAS_NAME = 1 << 5,        /* at least a provisional one */
    BOOT_HAS_IDENTITY = 1 << 6,    /* the final name, and the hostPath directories */
    BOOT_HAS_DATA = 1 << 7,        /* nothing is left to restore: the cluster may start */
    BOOT_HAS_NETWORK_CONFIG = 1 << 8,
    BOOT_HAS_LEASE = 1 << 9,    /* an interface has an address */
    BOOT_HAS_CLOCK = 1 << 10,   /* it is plausible, or set to the last known time */
    BOOT_HAS_ADDRESS = 1 << 11, /* the three above, or the wait for them is over */
    BOOT_HAS_NICS = 1 << 12,
    BOOT_HAS_POD_MODULES = 1 << 13,
    BOOT_HAS_SYSTEM = 1 << 14,    /* the system image is mounted, or the node runs without it */
    BOOT_WANTS_DEVICES = 1 << 15, /* loading all drivers is no longer postponed */
    BOOT_HAS_DEVICES = 1 << 16,
    BOOT_HAS_JOURNAL = 1 << 17,
    BOOT_HAS_SERVED = 1 << 18, /* the node has served the API or been Ready */
    BOOT_IS_CALM = 1 << 19,    /* Ready, or configured 10 s ago: nothing needs priority any more */
    BOOT_IS_OVER = 1 << 20,    /* Ready, or reported as unhealthy */
    BOOT_HAS_KERNEL = 1 << 21, /* its settings are applied, as far as they can be */
    BOOT_MAY_PROBE = 1 << 22,  /* so drivers may load; or they no longer wait for the settings */
};

enum boot_priority { BOOT_PRIORITY_NORMAL, BOOT_PRIORITY_LOW, BOOT_PRIORITY_LOW_UNTIL_CALM };

struct boot_step_rule {
    const char *name;     /* in logs and in the process title */
    unsigned needs;       /* enum boot_condition */
    enum boot_step after; /* it also waits while this step is pending or running */
    int limit_ms;         /* then the executor kills it; 0: no limit */
    int retry_ms;         /* the pause after a failure; 0: it is not tried again */
    enum boot_priority priority;
    /* If it crashes or is killed, that is its result. Otherwise the executor reports nothing, and
     * runs it again after a second; after a kill, with twice the time. */
    bool reports_crash;
    bool takes_file;
    bool takes_key;  /* the disk key, if there is one */
    bool in_process; /* PID 1 executes it itself; all others run in a child */
    /* Its child is only forked, which is faster. It knows PID 1's addresses, so this is only for
     * steps that stay root and parse no configuration or network data. */
    bool no_exec;
};

/* Texts are borrowed until the step has its result. NULL: absent. */
struct boot_arguments {
    const char *directory; /* the data directory */
    const char *path, *name, *dhcp_name, *reason;
    const char *settings; /* JSON */
    bool on_trial, checked, keep_configuration, has_imports, appliance;
    bool keep_nodes; /* no disk with a Keelson node is overwritten */
};

/* Texts are borrowed, and empty if absent. */
struct boot_result {
    int rc;              /* 0 or -E_* */
    const char *message; /* of a failure */
    struct str name, path, settings;
    struct str problem; /* what is wrong although the step has succeeded */
    struct str details; /* lines for the console */
    uint64_t seconds;
    bool has_file;
    bool in_use, reset, keep_configuration; /* the attributes of the state partition */
    bool secure_boot, on_trial, repaired, has_nocloud, provisional, needs_restore;
    bool network_changed; /* `lease` had started with other settings */
    bool has_cluster;     /* the node has a store, joins a cluster, or uses an external datastore */
};

const struct boot_step_rule *boot_step_rule(enum boot_step step);

#endif

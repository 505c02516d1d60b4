/*
 * The life cycle of an appliance, from PID 1's start to reboot(), as a pure state machine: events
 * go in, actions come out. It performs no I/O, reads no clock and allocates nothing.
 *
 * The machine has concurrent regions, each in one state. Most states have a step (lib/port/boot.h),
 * which starts once its prerequisites are met and whose result selects the next state. The tables
 * are in boot.c, and each region's diagram is at the top of its file.
 *
 * Invariants:
 *   1. A step never runs twice at the same time.
 *   2. While a reset is pending, keelson.yaml is not read and no process gets the state partition.
 *   3. No cluster starts with an invalid keelson.yaml, lost state, a backup that is not restored,
 *      or on an installer.
 *   4. A trial that is not confirmed ends in a restart, whatever hangs. Neither that nor rescue
 *      waits for the cluster.
 */
#ifndef BOOT_BOOT_H
#define BOOT_BOOT_H

#include "lib/base/log.h"
#include "lib/port/boot.h"
#include "machine/config/config.h"

enum boot_region {
    REGION_DISK,
    REGION_NODE, /* or the installer */
    REGION_IDENTITY,
    REGION_RESCUE,
    REGION_TRIAL,
    REGION_POWER,
    REGION__COUNT
};

enum boot_state {
    BOOT_UNSTARTED,

    BOOT_DISK_FINDING,
    BOOT_DISK_MOUNTING,
    BOOT_DISK_CHECKING,
    BOOT_DISK_MOUNTING_CHECKED,
    BOOT_DISK_MOUNTING_MEMORY,
    BOOT_DISK_ERASING,
    BOOT_DISK_PREPARING,
    BOOT_DISK_READY,
    BOOT_DISK_READ_ONLY,
    BOOT_DISK_FAILED,

    BOOT_NODE_READING_CONFIG,
    BOOT_NODE_READING_NOCLOUD,
    BOOT_NODE_WRITING_NOCLOUD,
    BOOT_NODE_LOADING,
    BOOT_NODE_FINDING_STORE,
    BOOT_NODE_OPENING_BACKUP,
    BOOT_NODE_RESTORING,
    BOOT_NODE_CHECKING_ARGUMENTS,
    BOOT_NODE_RESTARTING, /* into their trial, once the watchdog has its driver */
    BOOT_NODE_RUNNING,
    BOOT_NODE_FAILED, /* the console says why, until the machine is restarted */
    BOOT_INSTALL_FINDING,
    BOOT_INSTALL_FETCHING,
    BOOT_INSTALL_SAVING,
    BOOT_INSTALL_SELECTING,
    BOOT_INSTALL_WRITING,
    BOOT_INSTALL_ACTIVATING,
    BOOT_INSTALL_DONE,

    BOOT_IDENTITY_RESOLVING,
    BOOT_IDENTITY_PROVISIONAL,
    BOOT_IDENTITY_FINAL,

    BOOT_RESCUE_IDLE,
    BOOT_RESCUE_OPENING,
    BOOT_RESCUE_SALVAGING,
    BOOT_RESCUE_SALVAGED,

    BOOT_TRIAL_UNKNOWN,
    BOOT_TRIAL_NONE,
    BOOT_TRIAL_RUNNING,
    BOOT_TRIAL_OVER,
    BOOT_TRIAL_EXPIRED,

    BOOT_POWER_ON,
    BOOT_POWER_STOPPING_PODS,
    BOOT_POWER_STOPPING_PROCESSES,
    BOOT_POWER_KILLING,
    BOOT_POWER_UNMOUNTING_VOLUMES,
    BOOT_POWER_UNMOUNTING_STATE,
    BOOT_POWER_RELEASING_ISCSI,
    BOOT_POWER_OFF,
    BOOT_STATE__COUNT
};

/* Comments name the members of boot_event that count. */
enum boot_event_type {
    BOOT_EVENT_START,
    BOOT_EVENT_TIME,      /* shutdown_limit_ms. boot_deadline_ms has come */
    BOOT_EVENT_STEP_DONE, /* step, result. Exactly one for each BOOT_ACTION_RUN that ends */
    BOOT_EVENT_LEASE,     /* has_address, dhcp_name */
    BOOT_EVENT_HOTPLUG,   /* step: STEP_MODULES, STEP_LINKS or STEP_KERNEL */
    BOOT_EVENT_CLOCK_STEPPED,
    BOOT_EVENT_JOURNAL_RUNNING,
    BOOT_EVENT_API_SERVING,
    BOOT_EVENT_NODE_READY, /* or it runs a pod */
    BOOT_EVENT_KUBECONFIG, /* comes with a file */
    BOOT_EVENT_RECOVERY_CERTIFIED,
    BOOT_EVENT_RECONFIGURED,
    BOOT_EVENT_TRIAL_STATUS, /* trial_s: from boot; 0 if it is confirmed, or there is none */
    BOOT_EVENT_SHUTDOWN,     /* restart. A process has requested it */
    BOOT_EVENT_SIGNAL,       /* restart. A hypervisor, overheating or Ctrl-Alt-Del */
    BOOT_EVENT_BUTTON,       /* the power button */
    BOOT_EVENT_DISK_ERROR,
    BOOT_EVENT_SUBMITTED,    /* result: as of STEP_INSTALL_FETCH, but from the setup page */
    BOOT_EVENT_RESCUED,      /* the rescue page of an installer is done: boot the node */
    BOOT_EVENT_PODS_STOPPED, /* the supervisor now stops the processes; may be left out */
    BOOT_EVENT_PROCESSES_STOPPED,
    BOOT_EVENT__COUNT
};

struct boot_event {
    enum boot_event_type type;
    int64_t now_ms; /* monotonic; in every event */
    enum boot_step step;
    struct boot_result result;
    struct str dhcp_name;
    int64_t trial_s;
    int64_t shutdown_limit_ms; /* how long the kubelet may take to stop its pods */
    bool has_address, restart;
};

enum boot_notice {
    BOOT_NOTICE_DISK,
    BOOT_NOTICE_CONFIG,
    BOOT_NOTICE_INSTALL,
    BOOT_NOTICE_NOCLOUD,
    BOOT_NOTICE_IDENTITY,
    BOOT_NOTICE_RESTORE,
    BOOT_NOTICE_HOST_PATHS,
    BOOT_NOTICE_DRIVERS,
    BOOT_NOTICE_KERNEL,
    BOOT_NOTICE__COUNT
};

/* Comments name the members of boot_action that count. */
enum boot_action_type {
    BOOT_ACTION_RUN,               /* step, arguments, low_priority, with_backup */
    BOOT_ACTION_KEEP_FILE,         /* step: its next run takes the file of this event */
    BOOT_ACTION_START_PROCESSES,   /* needs: all that are met (enum role_need) */
    BOOT_ACTION_RESTART_PROCESSES, /* roles: by 1 << role_id */

    BOOT_ACTION_LOG,     /* level, text */
    BOOT_ACTION_PRINT,   /* text: a line on the console */
    BOOT_ACTION_NOTICE,  /* notice, text; "" clears it */
    BOOT_ACTION_ERROR,   /* text: the console's last error */
    BOOT_ACTION_DETAILS, /* details: borrowed from this event */
    BOOT_ACTION_SHOW_RESCUE,
    BOOT_ACTION_HIDE_RESCUE,

    BOOT_ACTION_START_SETUP_PAGE,
    BOOT_ACTION_STOP_SETUP_PAGE,
    BOOT_ACTION_KEEP_BACKUP,    /* the next file of this event, if it has one */
    BOOT_ACTION_END_SUBMISSION, /* text: why it has failed, or "". Drops that backup */

    BOOT_ACTION_APPLY_CONFIG,    /* of this event's step; the defaults if that has failed */
    BOOT_ACTION_APPLY_SALVAGED,  /* the same, only for the network and the rescue port */
    BOOT_ACTION_FORGET_SALVAGED, /* its CA */
    BOOT_ACTION_APPLY_INSTALLER, /* DHCP, to download keelson.yaml */
    BOOT_ACTION_SET_NAME,        /* text */
    BOOT_ACTION_FORGET_ADDRESSES,
    BOOT_ACTION_CONFIRM_KUBECONFIG, /* to `keys`: it is written */
    BOOT_ACTION_ADVANCE_CLOCK,      /* seconds */
    BOOT_ACTION_WATCH_DISK,         /* for BOOT_EVENT_DISK_ERROR */

    /* The guard (kernel-glue/boot/boot_guard.h) runs from the start. The executor feeds it and the
     * watchdogs while boot_may_feed. */
    BOOT_ACTION_STOP_GUARD,
    BOOT_ACTION_ARM_WATCHDOG, /* seconds, hardware_only. Unless it is armed, or there is none */
    /* seconds. The software watchdog replaces the guard. If there is none, text is logged. */
    BOOT_ACTION_ARM_TRIAL_WATCHDOG,
    BOOT_ACTION_DISARM_TRIAL_WATCHDOG,
    BOOT_ACTION_EXTEND_WATCHDOGS, /* seconds: the new timeout of those that are armed */
    BOOT_ACTION_DISARM_WATCHDOGS,
    /* text: for SLOTS_TRIAL_END_FILE. add_process_status: append that of a failing process. */
    BOOT_ACTION_RECORD_TRIAL_END,

    /* BOOT_EVENT_PROCESSES_STOPPED follows both, within a limit. */
    BOOT_ACTION_STOP_PODS, /* and then the processes. planned: even without graceful shutdown */
    BOOT_ACTION_STOP_PROCESSES,
    BOOT_ACTION_REBOOT,
    BOOT_ACTION_POWER_OFF,
    BOOT_ACTION__COUNT
};

enum { BOOT_TEXT_BYTES = 640, BOOT_ACTIONS_MAX = 64 };

struct boot_action {
    enum boot_action_type type;
    enum boot_step step;
    struct boot_arguments arguments;
    enum boot_notice notice;
    enum log_level level;
    unsigned needs, roles;
    int64_t seconds;
    bool low_priority, hardware_only, add_process_status, planned, with_backup;
    struct str details;
    char text[BOOT_TEXT_BYTES];
};

enum boot_medium {
    BOOT_FROM_DISK,
    BOOT_WITHOUT_DISK, /* keelson.disk=none */
    BOOT_FROM_ISO,     /* this and the next are installers in memory */
    BOOT_FROM_NETWORK,
};

/* Texts are borrowed for the life of the machine. */
struct boot_options {
    enum boot_medium medium;
    const char *version;
    const char *state_dir, *installer_dir;
    const char *disk; /* keelson.disk, or "" */
    bool reinstall;   /* keelson.reinstall */
    bool clock_is_plausible;
    bool has_new_arguments; /* a trial is about them, not about the release */
};

enum boot_timer {
    BOOT_TIMER_TRIAL,
    BOOT_TIMER_SLOW_DISK,
    BOOT_TIMER_ADDRESS,
    BOOT_TIMER_CALM,
    BOOT_TIMER_DEVICES,
    BOOT_TIMER_PROBE,
    BOOT_TIMER_UNHEALTHY,
    BOOT_TIMER_RESTART,
    BOOT_TIMER__COUNT
};

#define BOOT_NEVER INT64_MAX

/* Callers may read `states` and `conditions`. The rest is private. */
struct boot {
    enum boot_state states[REGION__COUNT];
    unsigned conditions; /* enum boot_condition */

    struct boot_options options;
    int64_t now_ms, started_ms, feed_until_ms;
    int64_t timers_ms[BOOT_TIMER__COUNT];
    struct {
        int64_t due_ms; /* of its next run, or BOOT_NEVER */
        bool running;
    } steps[STEP__COUNT];
    unsigned needs; /* of the last BOOT_ACTION_START_PROCESSES */
    struct {
        bool found, in_use, reset, keep_configuration, secure_boot, repaired;
    } disk;
    struct {
        char name[START_NAME], backup[START_PATH];
        bool from_nocloud;
    } config;
    struct {
        enum boot_state source; /* where it starts over */
        char settings[CONFIG_INSTALL], device[START_PATH];
        char node[START_PATH]; /* the disk that the rescue page serves, or "" */
        unsigned failed_fetches;
        bool submitted; /* keelson.yaml is from the setup page, which waits for the result */
    } install;
    char dhcp_name[START_NAME];
    bool rescue_network; /* `lease` runs before BOOT_HAS_NETWORK_CONFIG */
    bool system_image_failed;
    bool restart;
    char notices[BOOT_NOTICE__COUNT][BOOT_TEXT_BYTES];
    size_t first_action, action_count;
    struct boot_action actions[BOOT_ACTIONS_MAX];
};

void boot_init(struct boot *b, const struct boot_options *options);
/* Queues the actions that follow from the event. The caller executes all of them, in order, before
 * it waits again. An action may cause further events at once; their actions join the queue. */
void boot_step(struct boot *b, const struct boot_event *event);
/* False: the queue is empty. */
bool boot_next_action(struct boot *b, struct boot_action *ret_action);
/* When BOOT_EVENT_TIME is due, or BOOT_NEVER. Every event can change it. */
int64_t boot_deadline_ms(const struct boot *b);
/* False once the restart after a failed trial is overdue: the watchdogs must then expire. */
bool boot_may_feed(const struct boot *b, int64_t now_ms);

#endif

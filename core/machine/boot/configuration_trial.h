/*
 * Changes of a node's configuration, on the appliance and on Linux hosts, as a pure state machine:
 * an event goes in, and at most one action comes out. It performs no I/O, reads no clock and
 * allocates nothing. machine/init/supervisor_configuration.h executes it.
 *
 * The phase says which configuration runs:
 *
 *               try                  confirm
 *   CONFIRMED ------> TRIAL ------------------------> CONFIRMED
 *                       | time is up, a process keeps exiting, or `kernel:` or `firewall:` fails
 *                       `---------> REVERTING ------> CONFIRMED
 *
 * The state says what the machine waits for:
 *
 *   IDLE --> LOADING --> IDLE
 *   IDLE --> OPERATING --> IDLE, or APPLYING --> IDLE, or REPLACED --> RESTARTING
 *   IDLE --> READING_PREVIOUS --> IDLE, or PAUSED --> READING_PREVIOUS, or RESTARTING
 *
 * Invariants:
 *   1. At most one child works on the configuration.
 *   2. A confirmation is admitted only in time, and while all that the trial watches runs steadily.
 *      Once admitted it may be on disk, so the trial cannot fail until its result is known.
 *   3. A failed trial is reverted, however many attempts that takes. If a change of `kernel:` keeps
 *      even its revert from running, the machine restarts.
 *   4. After a replacement that needs a restart, nothing more is loaded or stored.
 */
#ifndef BOOT_CONFIGURATION_TRIAL_H
#define BOOT_CONFIGURATION_TRIAL_H

#include "kube/machine_api/trial_reason.h"
#include "lib/base/log.h"
#include "lib/ipc/role.h"
#include "lib/port/machine_operation.h"

enum configuration_phase { CONFIGURATION_CONFIRMED, CONFIGURATION_TRIAL, CONFIGURATION_REVERTING };

enum configuration_state {
    CONFIGURATION_IDLE,
    CONFIGURATION_LOADING,
    CONFIGURATION_OPERATING,
    CONFIGURATION_APPLYING,
    CONFIGURATION_READING_PREVIOUS,
    CONFIGURATION_PAUSED,   /* before the next attempt to revert */
    CONFIGURATION_REPLACED, /* the operation's caller responds to its client */
    CONFIGURATION_RESTARTING,
    CONFIGURATION_STATE__COUNT
};

enum {
    CONFIGURATION_FAILURE_BYTES = 250,
    CONFIGURATION_KERNEL = 1U << ROLE_SETUP, /* among the roles of a change: it has `kernel:` */
};

/* The node at the time of an event. Texts are borrowed for that event; NULL counts as "". */
struct configuration_node {
    struct configuration_process {
        enum {
            CONFIGURATION_PROCESS_ABSENT,
            CONFIGURATION_PROCESS_RUNNING,
            CONFIGURATION_PROCESS_EXITED, /* and will be started again */
            CONFIGURATION_PROCESS_NOT_READY,
        } state;
        bool outdated; /* told to stop, to start again with another configuration */
        int64_t started_ms;
        uint64_t failures;
        const char *state_text, *status; /* never NULL, unless it is absent */
    } processes[ROLE__COUNT];
    const char *firewall_failure;
    const char *lease_problem; /* why the appliance has no address */
    bool node_ip_unmatched;    /* no address of the host matches network.node_ip */
    bool appliance, stopping;
};

/* Comments name the members of configuration_event that count. */
enum configuration_event_type {
    CONFIGURATION_EVENT_UPDATE, /* the deadline has come, or the node has changed during a trial */
    CONFIGURATION_EVENT_LOAD,   /* the stored configuration can be read now */
    CONFIGURATION_EVENT_LOADED, /* or that has failed */
    /* operation: one of OPERATION_CONFIGURATION_*. Unless it is refused, its result must follow. */
    CONFIGURATION_EVENT_REQUEST,
    /* failed. Of TRY: roles, trial_s (0: the machine must reboot first). Of CHECK: text and reason,
     * why the node does not confirm yet. Of REPLACE: roles (0: nothing has changed). */
    CONFIGURATION_EVENT_RESULT,
    CONFIGURATION_EVENT_APPLIED,     /* failed: nothing has changed. roles: all that restart */
    CONFIGURATION_EVENT_KERNEL_DONE, /* text: what could not be applied, if anything */
    CONFIGURATION_EVENT_REVERTED,    /* failed, text */
    CONFIGURATION_EVENT__COUNT
};

struct configuration_event {
    enum configuration_event_type type;
    int64_t now_ms;                        /* monotonic; in every event */
    const struct configuration_node *node; /* in every event */
    enum machine_operation operation;
    bool failed;
    uint32_t roles; /* by 1 << role_id */
    int64_t trial_s;
    struct str text;
    enum trial_reason reason;
};

enum configuration_action {
    CONFIGURATION_ACTION_NONE,
    CONFIGURATION_ACTION_LOAD, /* LOADED follows */
    /* Keep the running configuration, run this event's, and restart `roles`. APPLIED follows. */
    CONFIGURATION_ACTION_APPLY,
    CONFIGURATION_ACTION_COMMIT, /* take this event's sources, and drop the kept configuration */
    /* Run the kept configuration with `reason`, and restart `roles`. REVERTED follows. */
    CONFIGURATION_ACTION_REVERT,
    CONFIGURATION_ACTION_RESTART, /* the whole node */
    CONFIGURATION_ACTION__COUNT
};

struct configuration_output {
    enum configuration_action action; /* it may cause further events at once */
    struct err refusal;               /* of a request, if it has a code */
    enum log_level log_level;
    char log[600]; /* or "" */
    /* When an UPDATE is due, or CONFIGURATION_NEVER. It replaces the previous deadline. */
    int64_t deadline_ms;
};

#define CONFIGURATION_NEVER INT64_MAX

/* Starts zeroed. Callers may read the first five members. */
struct configuration_trial {
    enum configuration_phase phase;
    enum configuration_state state;
    uint32_t roles;                  /* that the change on trial has restarted */
    char reason[320];                /* for its revert */
    enum trial_reason status_reason; /* the same, for programs */

    enum machine_operation operation; /* while OPERATING */
    int64_t due_ms;                   /* the end of PAUSED or REPLACED */
    bool load_wanted;
    int64_t started_ms, expires_ms, failed_ms;
    uint32_t watched; /* roles */
    uint64_t failures_before[ROLE__COUNT];
    bool kernel_pending;
    char kernel_failure[CONFIGURATION_FAILURE_BYTES], check_failure[CONFIGURATION_FAILURE_BYTES];
    enum trial_reason check_reason;
};

void configuration_trial_step(struct configuration_trial *t, const struct configuration_event *e,
                              struct configuration_output *ret_output);

#endif

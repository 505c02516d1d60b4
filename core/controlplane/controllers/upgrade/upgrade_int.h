/*
 * The Upgrade controller. One reconcile looks at all Upgrades and nodes, and acts for at most one
 * Upgrade. The phases of a node:
 *
 *   Pending -> Staging -> Staged <-> Draining -> Rebooting -> Trial -> Upgraded
 *      |          |                                  |          |
 *   Skipped    Refused                            TimedOut   RolledBack
 *
 * Draining, Rebooting and Trial are *disruptive*: the node is out of service. Refused, TimedOut and
 * RolledBack fail the Upgrade.
 *
 * It owns all drains and cordons, so it also drains a node that reboots for a NodeConfiguration
 * (configuration_drain.c), and moves drained pods back after a failed trial (recall.c).
 *
 * Invariants of an Upgrade
 *  1. A node is cordoned, drained or rebooted only after the Upgrade's status has recorded that
 *     phase. The status is written with its resourceVersion, so a former leader decides nothing.
 *     The same write takes the maintenance lock.
 *  2. A node is cordoned only once its baseline is stored. It is uncordoned when its trial awaits
 *     its workloads, and at the latest before the status says that it is in service again.
 *  3. Only a node that has the annotation UPGRADE_CORDON is uncordoned, and only a
 *     request that the NodeMachine's annotation UPGRADE_REQUEST names is withdrawn.
 *  4. Memory holds only timers and the responses to evictions. A new leader restarts the timers,
 *     which are monotonic: no step of a clock ends a drain or a trial early.
 */
#ifndef CTL_UPGRADE_UPGRADE_INT_H
#define CTL_UPGRADE_UPGRADE_INT_H

#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/nodes/maintenance.h"
#include "controlplane/controllers/upgrade/upgrade.h"
#include "kube/machine_api/trial_reason.h"

#define UPGRADE_API       "/apis/machine.keelson.dev/v1alpha1/"
#define UPGRADE_REQUEST   "machine.keelson.dev/upgrade-request"
#define UPGRADE_COMPONENT "upgrade-controller"
#define UPGRADE_KEY       "upgrades" /* the only key of the controller's queue */
/* Values of UPGRADE_CORDON that are no Upgrade's name. */
#define UPGRADE_CORDON_CONFIGURATION "NodeConfiguration"
#define UPGRADE_CORDON_RECALL        "Recall"

enum upgrade_phase {
    UPGRADE_UNSELECTED, /* has no entry in the status */
    UPGRADE_PENDING,
    UPGRADE_STAGING,
    UPGRADE_STAGED,
    UPGRADE_DRAINING,
    UPGRADE_REBOOTING,
    UPGRADE_TRIAL,
    UPGRADE_UPGRADED,
    UPGRADE_SKIPPED,
    UPGRADE_REFUSED,
    UPGRADE_ROLLED_BACK,
    UPGRADE_TIMED_OUT,
    UPGRADE_PHASE_COUNT,
};

struct upgrade_recall {
    int64_t since_ms;
    bool cordons;
    int64_t cordoned_ms, moving_ms; /* when that began; when a pod was last on its way */
};

struct upgrade_controller {
    struct ctl_unit unit;
    struct cache *upgrades, *nodes, *machines, *members, *backups, *pods, *budgets;
    struct ctl_maintenance maintenance;
    struct map timers; /* node name -> struct upgrade_timer, for nodes that are out of service */
    struct upgrade_recall recall; /* of the first node that awaits one; zeros if there is none */
    bool has_work;                /* changes of nodes are of interest */
};

struct upgrade_timer {
    enum upgrade_phase phase;
    int64_t since_ms;
    bool cordoned;
    int64_t cordoned_ms;  /* when the cordon was first seen */
    struct map evictions; /* pod UID -> drain.c's record */
    bool blocked_reported, timeout_reported;
};

/* What a reconcile knows about a node. No text is NULL. */
struct upgrade_node {
    const char *name;
    /* From the Node. */
    bool foreign; /* kube/machine_api/foreign_node.h */
    bool exists, selected, ready, newly_ready, unschedulable, has_cordon, control_plane;
    const char *node_revision, *cordon_purpose;
    /* From the NodeMachine. */
    bool has_machine, appliance, activate, on_trial;
    bool going_down;         /* by a reboot, shutdown or reset request */
    const char *own_request; /* the last request that this controller made */
    int64_t reads_max;       /* the newest stored format of its release; 0: it does not say */
    const char *machine_revision, *version, *spec_request;
    const char *release_request, *release_phase, *release_message;
    enum trial_reason release_reason;
    const char
        *baseline_time; /* of the baseline for this Upgrade's trial (kube/machine_api/trial.h) */
    bool has_baseline, awaits_workloads;
    bool awaits_drain, awaits_recall; /* node_configuration_awaits_drain, trial_awaits_recall */
    bool is_reconfiguring;            /* and its trial does not await its workloads yet */
    const char *kernel_arguments;
    bool repels_pods; /* set by recall.c: it stays cordoned */
    /* From the Upgrade's status, and what becomes of it. */
    enum upgrade_phase recorded, phase;
    const char *message, *previous_version, *start_time;
    bool may_activate;
};

/* One reconcile. */
struct upgrade_pass {
    struct upgrade_controller *controller;
    struct arena *arena;
    struct plan *plan;
    struct json *upgrade; /* NULL: none is current */
    const struct json *spec;
    struct json *status; /* a copy, to be changed */
    const char *request; /* the Upgrade's status.request, or without one its UID */
    const char *version;
    bool stopped;               /* it has ended, or is being deleted */
    const char *format_warning; /* what the owner must do for a new stored format; or NULL */
    struct upgrade_node *nodes; /* by name */
    size_t node_count;
    struct maintenance maintenance; /* with the phases of this reconcile; set by upgrade_decide */
};

#define UPGRADE_EACH_NODE(n, pass) \
    for (struct upgrade_node *n = (pass)->nodes; n < (pass)->nodes + (pass)->node_count; n++)

/* ---- nodes.c ---- */
/* Fills pass->nodes with all Nodes and all nodes that the status names. -E_NOMEM. */
int upgrade_nodes_load(struct upgrade_pass *pass) MUST_CHECK;
struct upgrade_node *upgrade_node_find(const struct upgrade_pass *pass, const char *name);
/* The node reports that it is between two releases, for whichever Upgrade. */
bool upgrade_node_switching(const struct upgrade_node *n);

/* ---- phases.c ---- */
/* Sets the phase that follows from what the node reports. */
void upgrade_node_observe(struct upgrade_pass *pass, struct upgrade_node *n);
/* The timer of the node's recorded phase, started if necessary. NULL: out of memory. */
struct upgrade_timer *upgrade_timer_of(struct upgrade_pass *pass, const struct upgrade_node *n);
/* Frees the timers of nodes that are neither in a disruptive phase nor await a drain. */
void upgrade_timers_prune(struct upgrade_pass *pass);
void upgrade_timer_free(void *timer);

/* ---- rollout.c ---- */
/* Starts and advances nodes, and sets the Upgrade's phase and message. */
void upgrade_decide(struct upgrade_pass *pass);

/* ---- checks.c: each returns NULL, or why the Upgrade or the node cannot go on ---- */
const char *upgrade_check_skew(struct upgrade_pass *pass);
const char *upgrade_check_same_cluster(struct upgrade_pass *pass);
/* For nodes that have not begun. Sets status.nextWindowTime. */
const char *upgrade_check_window(struct upgrade_pass *pass);
/* Records the members for upgrade_check_same_cluster. */
void upgrade_record_members(struct upgrade_pass *pass);

/* ---- backup.c ---- */
/* NULL once the backup exists; otherwise what it waits for. */
const char *upgrade_backup(struct upgrade_pass *pass);

/* ---- drain.c ---- */
/* Whether nodes are cordoned: not the only one, whose pods have nowhere to go. */
bool upgrade_cordons(const struct upgrade_pass *pass);
/* Evicts the node's pods. NULL once it may reboot; otherwise what it waits for. */
const char *upgrade_drain(struct upgrade_pass *pass, const struct upgrade_node *n);
/* Whether the eviction of this pod is in flight or has succeeded. */
bool upgrade_is_evicting(const struct upgrade_pass *pass, const char *node,
                         const struct object *pod);
/* Whether it is a DaemonSet's or a static pod. */
bool upgrade_pod_belongs_to_node(const struct json *pod);
void upgrade_eviction_free(void *eviction);

/* ---- configuration_drain.c, recall.c: each returns whether it has work left ---- */
bool upgrade_drain_for_configuration(const struct upgrade_pass *pass);
bool upgrade_recall(struct upgrade_pass *pass);

/* ---- node_writes.c ---- */
/* purpose: the value of UPGRADE_CORDON; NULL uncordons the node. */
void upgrade_set_cordon(struct upgrade_pass *pass, const struct upgrade_node *n,
                        const char *purpose);
/* Adds the resourceVersion to a merge patch of its NodeMachine, and plans that. */
void upgrade_patch_machine(struct upgrade_pass *pass, const struct upgrade_node *n,
                           struct json *patch);
/* Takes back the cordons and release requests that no Upgrade needs any more. */
void upgrade_release_nodes(struct upgrade_pass *pass);
/* Stages, cordons and activates, as the recorded phases say. */
void upgrade_drive_nodes(struct upgrade_pass *pass);

/* ---- format.c ---- */
/* Of a Member without a Node: the version that it runs, as its administrator says. */
#define UPGRADE_MEMBER_VERSION "machine.keelson.dev/version"
/* Whether this release writes a stored format that the cluster does not use yet. */
bool upgrade_format_pending(const struct upgrade_controller *c);
/* Shows the text in the cluster's health, until the next call. NULL: nothing. */
void upgrade_format_warn(const struct upgrade_controller *c, const char *text);
/* Enables that format if all members are confirmed on this release. May set format_warning. */
int upgrade_format_raise(struct upgrade_pass *pass) MUST_CHECK;

/* ---- status.c ---- */
const char *upgrade_phase_name(enum upgrade_phase phase);
enum upgrade_phase upgrade_phase_parse(struct str name);
bool upgrade_phase_disruptive(enum upgrade_phase phase);
bool upgrade_finished(const struct json *upgrade);
/* Text in the arena, never NULL: an arena that is full fails the reconcile. */
const char *upgrade_text(struct upgrade_pass *pass, const char *fmt, ...) PRINTF_LIKE(2, 3);
void upgrade_set_phase(struct upgrade_pass *pass, const char *phase, const char *message);
void upgrade_finish(struct upgrade_pass *pass, bool succeeded, const char *reason,
                    const char *message);
void upgrade_event(struct upgrade_pass *pass, bool warning, const char *reason,
                   const char *message);
/* A Warning event if the write that was planned last fails. */
void upgrade_event_if_failed(struct upgrade_pass *pass, const char *what, const char *name);
/* Puts pass->nodes into pass->status, with an event for each step. */
void upgrade_report_nodes(struct upgrade_pass *pass);
/* Writes pass->status if it has changed. */
void upgrade_write_status(struct upgrade_pass *pass);

#endif

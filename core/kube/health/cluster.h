/*
 * Judges a cluster one object at a time, so that the caller can read in pages or in steps:
 * health_cluster_init, then the objects of health_kinds in that order, then health_cluster_finish.
 * No function keeps a pointer into an object.
 *
 * What a tenant can cause, such as a workload that is not ready, is a note and never a problem.
 */
#ifndef HEALTH_CLUSTER_H
#define HEALTH_CLUSTER_H

#include "kube/health/report.h"
#include "lib/release/version.h"

enum { HEALTH_NAMED_WORKLOADS = 50, HEALTH_NAMED_VOLUMES = 20 }; /* the others are counted */

enum health_kind_id {
    HEALTH_MEMBERS,
    HEALTH_NODES,
    HEALTH_UPGRADES,
    HEALTH_CONFIGURATIONS,
    HEALTH_BACKUPS,
    HEALTH_VOLUME_RESTORES,
    HEALTH_REPLICATED_VOLUMES,
    HEALTH_DEPLOYMENTS,
    HEALTH_STATEFUL_SETS,
    HEALTH_DAEMON_SETS,
    HEALTH_SERVICES,
    HEALTH_KINDS,
};

struct health_kind {
    const char *group, *api_version, *resource, *kind;
    bool workload; /* and so namespaced */
};
extern const struct health_kind health_kinds[HEALTH_KINDS];

struct health_cluster {
    struct health_report report;
    bool listed[HEALTH_KINDS]; /* set by the caller: it has added all objects of the kind */

    unsigned voters, connected, nodes, unready_workloads, bad_restores, degraded_volumes,
        port_conflicts;
    const char *vital_holder; /* has a copy of a replicated volume, and the API needs it; or NULL */
    const char *leader;
    struct json *disconnected, *upgrades;
    struct json *members, *virtual_ips; /* by name; the latter as health_virtual_ip returns them */
    struct json *backup_passphrases;    /* by name: whether the control plane node has one */
    struct json *control_planes;        /* the Nodes with that label */
    struct json *unlabeled;             /* those that run a control plane without it */
    bool reconfiguring;
    struct health_version {
        const char *text; /* NULL: none yet */
        struct release_version parsed;
    } oldest, newest;
    int64_t last_backup_ms;
    unsigned active_schedules, suspended_schedules;
    bool first_backup_ahead;    /* a schedule has not reached its first time yet */
    const char *first_expiring; /* the node whose certificate does; or NULL */
    int64_t first_expiry_ms;
};

void health_cluster_init(struct health_cluster *c, struct arena *a, int64_t now_ms);
/* machine: for a Node, the status of its NodeMachine; or NULL. */
void health_cluster_add(struct health_cluster *c, enum health_kind_id kind,
                        const struct json *object, const struct json *machine);
/* The response of /problems. */
void health_cluster_add_reports(struct health_cluster *c, const struct json *list);
/* The expiry of the CA, and of the user's own certificate; 0: unknown. */
void health_cluster_finish(struct health_cluster *c, int64_t ca_expiry_ms, int64_t own_expiry_ms);
/* How many more voting members may fail. */
unsigned health_cluster_spare_members(const struct health_cluster *c);

/* network.virtual_ip of a node's own file, from the status of its NodeMachine. "": it has none.
 * NULL: it does not say, or has it from a NodeConfiguration, which reaches all nodes. */
const char *health_virtual_ip(const struct json *machine);

bool upgrade_is_finished(const struct json *upgrade);
/* Of a list: the oldest Upgrade that is not finished, else the newest, else NULL. */
const struct json *upgrade_current(const struct json *list);

#endif

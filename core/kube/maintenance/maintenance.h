/*
 * The rule for "may this node go down", and who holds the maintenance lock.
 *
 * A node holds the lock for as long as the stored request that disrupts it is unfinished. So there
 * is no moment between taking the lock and acting, nothing to release, and the requests of a
 * release that has no lock count too.
 *
 *   holders.c                   reads the holders from Upgrades and NodeMachines
 *   rule.c                      decides
 *   controlplane/controllers/nodes/maintenance.h     fills the state from caches, for controllers
 * to plan with controlplane/api/machine/lock.h          decides again on the store, in the
 * transaction of the request
 *
 * What a node reports without a request makes it count as down, but gives it no lock.
 *
 * Everything lives in the arena. Check its `failed` before you act on a result.
 */
#ifndef MAINTENANCE_MAINTENANCE_H
#define MAINTENANCE_MAINTENANCE_H

#include "lib/codec/json.h"
#include "lib/raft/raft.h"

/* Bits. */
enum maintenance_cause {
    MAINTENANCE_UPGRADE = 1,
    MAINTENANCE_CONFIGURATION = 2,
    MAINTENANCE_RESET = 4,
    MAINTENANCE_REBOOT = 8,
    MAINTENANCE_SHUTDOWN = 16,    /* has no end, so it never holds the lock */
    MAINTENANCE_UNAVAILABLE = 32, /* a worker that its Upgrade counts against maxUnavailable */
    MAINTENANCE_REMOVAL = 64,     /* of a Member; only in requests */
};

struct maintenance_causes {
    unsigned held; /* for which it holds the lock */
    unsigned down; /* for which it may be down at any moment; a drain is not among them */
};

/* A control plane node, or one that has a cause. */
struct maintenance_node {
    struct maintenance_node *next; /* by name */
    const char *name;
    const char *upgrade; /* the name of the Upgrade that holds it, or NULL */
    uint64_t member_id;  /* 0: it has no Member */
    bool serves_api;     /* according to its NodeMachine */
    bool control_plane, forced_reset;
    struct maintenance_causes causes;
};

struct maintenance {
    /* Set by the caller. */
    struct arena *arena;
    int64_t now_ms; /* real time */
    bool (*has_node)(const void *ctx, const char *name);
    const void *ctx;
    struct maintenance_voter {
        uint64_t id;
        bool connected, lagging;
    } voters[RAFT_NODES_MAX];
    unsigned voter_count; /* 0: an external etcd */

    struct maintenance_node *nodes;
    /* From the running Upgrade. */
    int64_t max_unavailable; /* below 1 means 1 */
    bool allow_quorum_loss;
};

/* ---- holders.c ---- */

/* now_ms 0: no power request has expired. Accepts NULL. */
struct maintenance_causes maintenance_causes_of(const struct json *machine, int64_t now_ms);
/* Whether this entry of an Upgrade's status.nodes holds the lock. */
bool maintenance_entry_holds(const struct json *entry);

/* These keep no reference to the object. Add the Upgrades last. */
void maintenance_add_member(struct maintenance *m, const struct json *member);
void maintenance_add_machine(struct maintenance *m, const struct json *machine);
void maintenance_add_upgrade(struct maintenance *m, const struct json *upgrade);
/* For a caller that is still deciding on an Upgrade. upgrade: its name, or NULL. */
void maintenance_hold(struct maintenance *m, const char *node, enum maintenance_cause cause,
                      const char *upgrade);
void maintenance_set_limits(struct maintenance *m, const struct json *upgrade_spec,
                            int64_t worker_count);

/* Never NULL: an unknown name is a worker in service. */
const struct maintenance_node *maintenance_find(const struct maintenance *m, const char *name);

/* ---- rule.c ---- */

struct maintenance_request {
    const char *node;
    enum maintenance_cause cause; /* whether the node has it already makes no difference */
    bool drained; /* it has had the lock for its drain, and does not wait for other drains */
};

/* NULL if the node may go down; otherwise why not. */
const char *maintenance_check(const struct maintenance *m, struct maintenance_request request);
/* The part of that which an Upgrade of control plane nodes can know before it starts. */
const char *maintenance_check_two_members(const struct maintenance *m);
/* The part for a replica whose Member is already deleted. Needs only the voters. */
bool maintenance_has_quorum_without(const struct maintenance *m, uint64_t id);
/* As "a (Upgrade u), b (reset)"; "" if the lock is free. */
const char *maintenance_holders(const struct maintenance *m);

#endif

/*
 * The rule for "may this node go down", and who holds the maintenance lock.
 *
 * A node holds the lock for as long as the stored request that disrupts it is unfinished. So there
 * is no moment between taking the lock and acting, nothing to release, and the requests of a
 * release that has no lock count too.
 *
 *   holders.c                   reads the holders from Upgrades and NodeMachines
 *   rule.c                      decides
 *   volumes.c                   decides for replicated volumes (kube/volume/replicated.h)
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

/* Of a replicated volume that has data, and is not deleted. */
struct maintenance_copy {
    struct maintenance_copy *next;
    const char *volume, *claim; /* the claim as NAMESPACE/NAME */
    const char *node, *peer;
    const char *disk_id; /* "": the system disk */
    bool last;           /* by the record alone */
    bool repairs_peer;   /* the other copy reports that it is catching up */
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
    struct maintenance_copy *copies;
    /* From the running Upgrade. */
    int64_t max_unavailable; /* below 1 means 1 */
    bool allow_quorum_loss;
    bool skips_drain; /* so a last current copy holds it up only during a repair */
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
/* Whether the API is unavailable while the node is down. */
bool maintenance_stops_api(const struct maintenance *m, const char *node);
/* Never NULL, which would mean consent. */
const char *maintenance_message(const struct maintenance *m, const char *fmt, ...)
    PRINTF_LIKE(2, 3);

/* ---- volumes.c ---- */

/* Keeps no reference to the ReplicatedVolume. */
void maintenance_add_volume(struct maintenance *m, const struct json *record);
/* Also if the other copy is current, but its Node is deleted or is being reset. */
bool maintenance_is_last_copy(const struct maintenance *m, const struct maintenance_copy *c);
/* As "it has the last current copy of the replicated volume ..."; NULL if the node has none. */
const char *maintenance_last_copies(const struct maintenance *m, const char *node);
/* For a request that reboots the node or shuts it down: NULL if no volume suffers. It is part of
 * maintenance_check only for an upgrade, as most configuration changes need no reboot. */
const char *maintenance_check_volumes(const struct maintenance *m,
                                      struct maintenance_request request);

struct maintenance_erasure {
    const char *node;         /* NULL: any */
    const char *disk_id;      /* "": the system disk */
    const struct json *named; /* the array of volumes that the owner gives up; or NULL */
};

/* Whether it would erase this copy, which is the last current one and is not named. */
bool maintenance_erases(const struct maintenance *m, const struct maintenance_erasure *e,
                        const struct maintenance_copy *c);
/* NULL if it would erase no such copy; otherwise as maintenance_last_copies. */
const char *maintenance_check_erasure(const struct maintenance *m,
                                      const struct maintenance_erasure *e);

#endif

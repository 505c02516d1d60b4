/*
 * What the controller wants for a replicated volume (kube/volume/replicated.h), and what it tells
 * the owner. Both are pure functions. No acknowledged write depends on them: the nodes follow
 * spec.primary only if their arbiters allow it.
 */
#ifndef CTL_VOLUMES_REPLICA_POLICY_H
#define CTL_VOLUMES_REPLICA_POLICY_H

#include "kube/volume/replica_arbiter.h"
#include "lib/codec/json.h"

enum {
    /* A connected primary is replaced once its Node has not been ready for this long. */
    REPLICA_NOT_READY_MS = 50 * 1000,
    /* If it responds to that with a claim, its kubelet works, and each attempt only stalls writes.
     */
    REPLICA_TAKEOVER_PAUSE_MS = 30 * 60 * 1000,
    /* A pod waits this long for its node's copy to become current. */
    REPLICA_OUTDATED_MS = 15 * 1000,
    /* A new volume waits this long for a node that has not shown that it can hold a copy. */
    REPLICA_FIRST_REPORT_MS = 10 * 1000,
    /* Copies that have not connected for this long have a problem. */
    REPLICA_UNCONNECTED_MS = 60 * 1000,
};

struct replica_node {
    const char *name;
    const struct json *entry; /* of status.copies, or NULL */
    struct replica_report report;
    bool is_current;
    bool exists, ready; /* its Node */
};

enum replica_pod_action { REPLICA_POD_STAYS, REPLICA_POD_DELETE, REPLICA_POD_FORCE_DELETE };

/* A pod of the claim that has a node, and has not finished. */
struct replica_pod {
    const char *name, *node;
    bool node_ready, terminating, has_controller;
    const char *waits;              /* why it outlasts its node's silence, or NULL */
    const char *tied;               /* why it cannot run on the volume's other node, or NULL */
    enum replica_pod_action action; /* set by replica_policy_decide */
};

struct replica_facts {
    const struct json *record;
    /* The first is status.primary if there is one, and otherwise spec.primary. */
    struct replica_node nodes[2];
    bool has_primary, has_epoch;
    struct replica_pod *pods;
    size_t pod_count;
    bool has_volume;
    bool has_claim; /* if not, another claim may have the name in spec.claim */
    bool restoring; /* a VolumeRestore holds the claim */
    bool cloning;   /* the first primary has yet to copy its source */
    bool key_missing;
    int64_t now_ms;
};

enum replica_timer {
    REPLICA_TIMER_NOT_READY,
    REPLICA_TIMER_OUTDATED,
    REPLICA_TIMER_FIRST_REPORT,
    REPLICA_TIMER_UNCONNECTED,
    REPLICA_TIMER_LOST,
    REPLICA_TIMERS
};

/* Kept between calls. All zero at first, so a new leader only waits longer. */
struct replica_memory {
    int64_t deadlines_ms[REPLICA_TIMERS]; /* 0: its condition does not hold */
    uint64_t silent_node;                 /* str_hash of a primary that is being replaced, or 0 */
    int64_t takeover_epoch;               /* in which spec.takeover was set, or 0 */
    bool told_progress;
};

struct replica_verdict {
    const char *primary; /* for spec.primary */
    bool takeover;
    bool is_ready;      /* spec.new ends, unless the peer is replaced */
    bool starts_over;   /* as a new volume: both copies are lost, and a restore or clone waits */
    bool may_rebuild;   /* the primary runs without the second copy */
    bool replaces_peer; /* the second node, by any other */
    /* The spec is older than the copy on `witness`, whose peer is `successor`. NULL: it is not. */
    const char *witness, *successor;
    const struct replica_pod *blocker; /* it prevents a failover */
    bool unconnected;                  /* for REPLICA_UNCONNECTED_MS */
    int64_t wake_ms;                   /* the delay until a timer ends; 0: none runs */
};

/* Sets the members of f that follow from the record. */
void replica_policy_read(const struct json *record, struct replica_facts *f);
struct replica_verdict replica_policy_decide(const struct replica_facts *f,
                                             struct replica_memory *memory);

struct replica_status {
    const char *phase, *message; /* message NULL: out of memory */
    bool is_passing;             /* a step of every epoch, which is worth no event */
    bool is_progress;
};

/* no_peer: why the second node cannot be replaced, or NULL. */
struct replica_status replica_policy_describe(struct arena *a, const struct replica_facts *f,
                                              const struct replica_verdict *v, const char *no_peer);

#endif

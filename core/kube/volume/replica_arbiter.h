/*
 * Decides what one node does for its copy of a replicated volume. It is a pure function of the
 * volume's record in the store and of the node's own state. docs/internals/replication.md has the
 * reasoning; lib/port/replica.h performs the actions.
 *
 * Terms:
 *   epoch     One configuration of the pair, with its own connection secret. A node begins one by
 *             a compare-and-swap of the record. A copy joins each epoch at most once.
 *   claim     To begin an epoch as its primary. Its peer is not current then.
 *   meeting   An epoch without a primary, in which DRBD compares the copies.
 *   evidence  A node's own proof that its copy has all acknowledged writes. It is then a candidate.
 *
 * Invariants:
 *   1. A copy is promoted, or resumes I/O without its peer, only as it joins an epoch that it has
 *      claimed. It needs evidence to claim one, and again to join it.
 *   2. A secondary has evidence only while the record has peer_current, and its disk has been
 *      attached since it joined that epoch.
 *   3. peer_current is set only after both copies have completed the same resynchronization.
 *   4. A record without an ID, as a restore leaves it, is no evidence.
 */
#ifndef STORAGE_REPLICA_ARBITER_H
#define STORAGE_REPLICA_ARBITER_H

#include "lib/port/drbd_status.h"
#include "lib/port/replica.h"

enum {
    /* A primary stops its pods once its I/O has been suspended for this long. */
    REPLICA_STOP_PODS_MS = 20 * 1000,
    /* A secondary replaces a silent primary only after this long without a connection. */
    REPLICA_TAKEOVER_MS = REPLICA_DETECTION_MS + REPLICA_STOP_PODS_MS + 2 * 1000,
};

enum replica_side { REPLICA_NEITHER, REPLICA_SELF, REPLICA_PEER };
enum replica_deletion { REPLICA_NOT_DELETED, REPLICA_DELETE_KEEP, REPLICA_DELETE_ERASE };

enum replica_state {
    REPLICA_UNREPORTED,  /* the node has not responded to this epoch */
    REPLICA_UNAVAILABLE, /* its disk, module or tools fail */
    REPLICA_MISSING,     /* it has no copy, or one that must be rebuilt */
    REPLICA_WAITING,     /* its copy is not attached in this epoch */
    REPLICA_DISCONNECTED,
    REPLICA_SYNCING,
    REPLICA_IN_SYNC,
    REPLICA_KEPT, /* of a deleted volume */
    REPLICA_ERASED,
    REPLICA_STATES
};

/* What a node has written into the record. */
struct replica_report {
    enum replica_state state;
    bool candidate, promoted, leaving;
    uint64_t epoch, id; /* the last that it has joined; these two outlast the epoch */
    uint64_t generation;
};

/* The record, as one of its two nodes sees it. */
struct replica_record {
    /* Written by the nodes. */
    uint64_t epoch;
    uint64_t id;            /* random for each epoch; 0: nothing is known of the copies */
    uint64_t rebuild_epoch; /* a secondary that has joined no epoch since then starts empty */
    enum replica_side primary;
    bool peer_current; /* the primary's peer has all acknowledged writes */
    bool forced;       /* the owner has ordered this epoch */
    struct replica_report self, peer;

    /* Written by the controller or the owner. No invariant depends on the first three. */
    enum replica_side wanted; /* as the primary */
    bool takeover;            /* the wanted secondary is to end a connection that still works */
    bool resized;             /* the epoch has another size than the spec */
    bool other_pair;          /* the epoch has other nodes than the spec */
    bool is_new;              /* no pod has used the volume yet */
    bool promote;             /* the owner orders this node to claim the next epoch */
    enum replica_deletion deletion;
};

/* What the node keeps beside its copy. */
struct replica_stored {
    uint64_t epoch, id;
    bool sole;       /* it has joined as the primary, and has not connected since */
    bool other_peer; /* that epoch's other node is not the one in the spec */
};

enum replica_presence { REPLICA_UNREADABLE, REPLICA_ABSENT, REPLICA_PRESENT };

struct replica_local {
    enum replica_presence presence; /* also REPLICA_UNREADABLE for a while after a failure */
    struct replica_stored stored;   /* as last read; all zero without a copy */
    struct drbd_status device;
    uint64_t generation; /* REPLICA_FIELD_GENERATION */
    bool mounted;        /* at any size */
    bool needs_mount;    /* although mounted: to grow, or for its directory or key */
    bool kept;           /* the absent copy is among the node's deleted volumes */
    bool has_pods;       /* a pod may still run code that uses the volume */
    bool suspended_long; /* for REPLICA_STOP_PODS_MS */
    bool alone_long;     /* without a connection, in this epoch, for REPLICA_TAKEOVER_MS */
    bool leaving;        /* the machine is shutting down */
    bool overdue;        /* and cannot wait for the store any longer */
};

enum replica_step {
    REPLICA_STEP_NONE,
    REPLICA_STEP_PROMOTE, /* stores the record's epoch with `sole` */
    REPLICA_STEP_JOIN,    /* stores the record's epoch */
    REPLICA_STEP_CONNECT, /* clears `sole` */
    REPLICA_STEP_DISCONNECT,
    REPLICA_STEP_MOUNT,
    REPLICA_STEP_STOP_PODS, /* with SIGKILL */
    REPLICA_STEP_UNMOUNT,
    REPLICA_STEP_DEMOTE,
    REPLICA_STEP_ABANDON,
    REPLICA_STEP_DOWN,
    REPLICA_STEP_KEEP, /* as a deleted volume */
    REPLICA_STEP_ERASE,
};

enum replica_change {
    REPLICA_CHANGE_NONE,
    REPLICA_CHANGE_REPORT,
    REPLICA_CHANGE_CLAIM,
    REPLICA_CHANGE_MEET,
    REPLICA_CHANGE_CONFIRM, /* sets peer_current */
    REPLICA_CHANGE_RESET,   /* the record is older than the copy */
};

/* The step and the change are independent: either may be late, or fail. */
struct replica_decision {
    enum replica_step step;
    enum replica_create create; /* these three: of struct replica_call */
    bool verify, force;

    enum replica_change change;
    struct replica_record next; /* to be written only if the record has not changed */

    bool usable; /* a pod may start */
};

/* new_id: a random number other than 0, which is the ID of an epoch that this call begins.
 * The record must not be older than one that an earlier call has had, or has written. `l` may be
 * old, but is read after the last step has ended; only MOUNT and UNMOUNT may still be running. */
struct replica_decision replica_decide(const struct replica_record *r,
                                       const struct replica_local *l, uint64_t new_id);
/* For a device that no record names. Its files stay. */
enum replica_step replica_decide_orphan(const struct replica_local *l);

/* What a restore or a recovery of the store does to a record. */
void replica_record_forget(struct replica_record *r);

#endif

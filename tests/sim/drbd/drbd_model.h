/*
 * A model of a DRBD 8.4 device and its files under the actions of lib/port/replica.h. It allocates
 * nothing and has no clock: the caller decides when each event happens. A zeroed node is a machine
 * without a copy or a device.
 *
 * `peer` is the node with which `node` has, or last had, a connection. It may be NULL. The caller
 * keeps it the same while drbd_model_is_live(node).
 *
 * To run a pair without faults, call drbd_model_settle after each action. A partition is
 * drbd_model_cut, and later drbd_model_notice for each side.
 *
 * The model assumes that:
 *   - Metadata, resynchronized blocks and the writes of a diskless primary are durable at once.
 *   - A secondary's writes are durable by the time that it reconnects or detaches. The driver
 *     ensures both, by making every write synchronous.
 *   - Both sides start a resynchronization together. DRBD corrects a start that only one has seen.
 *   - A change of a role or a disk reaches a live peer at once.
 */
#ifndef SIM_DRBD_MODEL_H
#define SIM_DRBD_MODEL_H

#include <stddef.h>

#include "lib/port/drbd_status.h"
#include "lib/port/replica.h"

enum {
    DRBD_MODEL_BLOCKS = 2, /* each holds a number, such as the version of a tree of files */
    /* A set of blocks has a bit for each of those, and these. */
    DRBD_MODEL_NEARBY = 1 << DRBD_MODEL_BLOCKS, /* others in the extents of the activity log */
    DRBD_MODEL_REST = DRBD_MODEL_NEARBY << 1,   /* only a full resynchronization has them */
    DRBD_MODEL_ALL = 2 * DRBD_MODEL_REST - 1,

    DRBD_MODEL_JUST_CREATED = 1, /* generation IDs; 0 is none */
    DRBD_MODEL_INITIAL_ID = 2,
};

struct drbd_model_ids {
    uint32_t current, bitmap, history[2];
};

/* The files. They outlast a power cut; zero them to wipe the copy of a node that is detached. */
struct drbd_model_copy {
    struct drbd_model_ids ids;
    uint32_t data[DRBD_MODEL_BLOCKS], durable[DRBD_MODEL_BLOCKS];
    uint32_t state; /* of the last call that has stored one */
    uint32_t size_mib;
    uint8_t out_of_sync, activity_log; /* sets of blocks */
    bool exists;
    bool consistent, was_up_to_date, was_primary, crashed_primary;
    bool unused; /* leaves no padding */
};

enum drbd_model_write {
    DRBD_WRITE_NONE,
    DRBD_WRITE_BLOCKED,   /* I/O is suspended, and nothing was written: repeat it later */
    DRBD_WRITE_IN_FLIGHT, /* a later event ends it */
    DRBD_WRITE_DONE,
    DRBD_WRITE_FAILED,
};

struct drbd_model_device {
    uint32_t secret;
    uint32_t exposed_id;               /* the generation that a diskless primary may connect to */
    uint32_t value[DRBD_MODEL_BLOCKS]; /* of a write in flight */
    uint8_t write[DRBD_MODEL_BLOCKS];  /* enum drbd_model_write, of each block's last write */
    uint8_t written_locally;           /* a set of blocks that are in flight */
    uint8_t unflushed;                 /* a set of blocks that the peer may not have flushed */
    uint8_t link;                      /* enum drbd_link */
    uint8_t disk, peer_disk;           /* enum drbd_disk */
    bool primary, peer_primary;
    bool exchanging_bitmaps; /* the first part of DRBD_SYNC_SOURCE and DRBD_SYNC_TARGET */
    bool cut;                /* the connection is dead, and this side has not noticed */
    bool fencing, suspended;
    bool rotation_pending; /* it starts a new generation when it resumes without its peer */
    bool unused[2];        /* leaves no padding, so that a state can be hashed */
};

struct drbd_model_node {
    struct drbd_model_copy copy;
    struct drbd_model_device device;
    /* New generation IDs count up from here. Give each node its own range, such as N << 24. */
    uint32_t last_id;
};

/* ---- actions ---- */

/* As struct replica_call. The state and the secret are numbers that stand for the real ones. */
struct drbd_model_call {
    enum replica_action action;
    enum replica_create create;
    bool verify, force;
    uint32_t state, secret, size_mib;
};

/* Performs one part of an action, counted from 0. Those of REPLICA_PROMOTE are its numbered steps.
 * Returns 1 if another follows, 0 after the last, or the action's error. The caller models the file
 * system, open files and a disk that stays broken; actions on those do nothing here. */
int drbd_model_act_part(struct drbd_model_node *node, struct drbd_model_node *peer,
                        const struct drbd_model_call *call, unsigned part);
/* All its parts. */
int drbd_model_act(struct drbd_model_node *node, struct drbd_model_node *peer,
                   const struct drbd_model_call *call);

/* ---- data ---- */

/* A write and its fsync. The block must have no write in flight. device.write has the result. */
enum drbd_model_write drbd_model_write(struct drbd_model_node *node, struct drbd_model_node *peer,
                                       unsigned block, uint32_t value);
/* False: an I/O error. */
bool drbd_model_read(const struct drbd_model_node *node, const struct drbd_model_node *peer,
                     unsigned block, uint32_t *ret_value);
/* The peer flushes the writes of `node`, as it does soon after each. */
void drbd_model_barrier(struct drbd_model_node *node, struct drbd_model_node *peer);

/* ---- the connection ---- */

enum drbd_model_handshake {
    DRBD_HANDSHAKE_NONE, /* one of them is not DRBD_CONNECTING */
    DRBD_HANDSHAKE_CONNECTED,
    DRBD_HANDSHAKE_RETRY, /* a suspended primary has met a peer that is only Consistent */
    /* After these, a side that has completed the handshake is DRBD_STANDALONE. */
    DRBD_HANDSHAKE_WRONG_SECRET,
    DRBD_HANDSHAKE_SPLIT_BRAIN,
    DRBD_HANDSHAKE_UNRELATED,
    DRBD_HANDSHAKE_REFUSED, /* two primaries, a primary as the target, or no usable data */
};

/* Without `both`, the connection is cut before `peer` has completed it. Where DRBD picks either
 * side as the source, that is `node`. */
enum drbd_model_handshake drbd_model_handshake(struct drbd_model_node *node,
                                               struct drbd_model_node *peer, bool both);
/* Makes this side's next step of a resynchronization, if it has one: the source starts it, the
 * target gets all blocks and ends it, and the source ends it. */
bool drbd_model_resync(struct drbd_model_node *node, struct drbd_model_node *peer);
bool drbd_model_is_live(const struct drbd_model_node *node);
/* Neither side notices yet. An action that ends a connection leaves the peer so too. */
void drbd_model_cut(struct drbd_model_node *node, struct drbd_model_node *peer);
/* False: it has no connection that is cut. */
bool drbd_model_notice(struct drbd_model_node *node);
/* All that happens by itself between two nodes that reach each other. Returns the result of the
 * last handshake. */
enum drbd_model_handshake drbd_model_settle(struct drbd_model_node *a, struct drbd_model_node *b);

/* ---- faults ---- */

/* The disk is detached, and its metadata stays as it was. */
void drbd_model_disk_error(struct drbd_model_node *node, struct drbd_model_node *peer);
void drbd_model_power_cut(struct drbd_model_node *node, struct drbd_model_node *peer,
                          bool loses_unflushed);

/* ---- observation ---- */

/* Of out_of_sync_bytes, only whether it is 0 is exact. */
struct drbd_status drbd_model_status(const struct drbd_model_node *node);
/* REPLICA_FIELD_GENERATION: the current ID in the upper half, and the latest historical one. */
uint64_t drbd_model_generation(const struct drbd_model_node *node);

#define DRBD_MODEL_PROC_HEADER "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 0\n"
enum { DRBD_MODEL_PROC_BYTES = 256 };
/* The device's lines of /proc/drbd, which follow the header; "" without a device. */
void drbd_model_proc(const struct drbd_model_node *node, unsigned minor,
                     char ret_text[DRBD_MODEL_PROC_BYTES]);

#endif

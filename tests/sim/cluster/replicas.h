/*
 * The DRBD devices of the machines (tests/sim/drbd), with time, the LAN and file systems. A machine
 * has them behind the fake runtime's call `replica`.
 *
 * One block of a device holds the version of its files, which exist only while it is mounted. Each
 * container that uses the volume writes the other block four times a second, and hangs while that
 * is not acknowledged.
 *
 * Invariants:
 *   1. No acknowledged write is lost: a primary has them all, and the last such copy is not erased.
 *   2. Two pods never write at once.
 *   3. An outdated copy is promoted only if the owner has named its node.
 *   4. A container uses a volume only while it is mounted.
 */
#ifndef TESTS_SIM_CLUSTER_REPLICAS_H
#define TESTS_SIM_CLUSTER_REPLICAS_H

#include "tests/sim/drbd/drbd_model.h"
#include "tests/sim/runtime/host/containers.h"

struct replica_volume {
    const char *name;

    /* Observed. */
    uint32_t acknowledged[DRBD_MODEL_BLOCKS];
    int writer;               /* the machine of a pod's last acknowledged write */
    int64_t written_ns;       /* its time; 0: there was none */
    int64_t longest_pause_ns; /* between two of those; a scenario may clear it */
    unsigned full_syncs;      /* the resynchronizations of all blocks that have ended */
    /* Since its copies were last in sync: to a wiped or full disk, or to the limit of DRBD
     * in docs/internals/replication.md. */
    bool has_lost_copy;

    /* Set by the owner. */
    int64_t waiting_ns; /* since when it has been seen to wait; or 0 */
    bool deletable;
    unsigned promotable; /* a bit for each machine */
    int64_t used_bytes;  /* of its file system */
};

struct replica_volume *replicas_volume(const char *name); /* NULL: it has never had a copy */
struct drbd_status replicas_status(int machine, const char *name);
int64_t replicas_device_bytes(int machine, const char *name); /* 0: it has no copy there */
int64_t replicas_mounted_bytes(const char *name);             /* of its file system; or 0 */
bool replicas_is_kept(const char *name);                      /* as a deleted volume, anywhere */
bool replicas_have_lost_copy(void);                           /* any volume */
/* Whether it has a consistent copy there; and whether that has all acknowledged writes. */
bool replicas_is_whole(int machine, const char *name);
bool replicas_is_current(int machine, const char *name);
bool replicas_is_mounted(int machine, const char *path); /* of any file of a volume */
bool replicas_are_used(int machine);                     /* it has a device or a mount */

/* While it is broken, each copy on the machine fails. The rest of its disk works. */
void replicas_break_disk(int machine, bool broken);

/* For machines.c and pods.c. */
bool replicas_serve(int machine, enum table_call call, const struct table_request *request);
void replicas_power_off(int machine); /* after world_power */
void replicas_wipe(int machine);
void replicas_check_start(int machine, const struct fake_container *c);
bool replicas_check_removal(int machine, const char *directory); /* false: it is not a copy's */

#endif

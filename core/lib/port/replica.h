/*
 * `replica` of lib/port/runtime.h: one node's copy of a replicated volume, as a DRBD 8.4 device.
 * The runtime performs each action as it is told. kube/volume/replica_arbiter.h decides them.
 *
 *   DIRECTORY/NAME/data       the ext4 image, preallocated    } each on a loop device with direct
 *   DIRECTORY/NAME/metadata   DRBD's external metadata        } I/O and without discards
 *   DIRECTORY/NAME/state      the call's `state`, replaced atomically and durably
 *
 * DIRECTORY is a disk's directory of volumes, where NAME is counted, kept and purged like a local
 * volume. The resource is NAME, and its minor number is its port.
 *
 * The primary mounts the device at DATA/REPLICA_MOUNTS/NAME. That file system is laid out as a data
 * disk with one volume (data_disk.h), so all calls for local volumes work on its path:
 *
 *   DATA/replicated/NAME/keelson-ID/NAME      NAME is "pvc-ID"
 *
 * A device has protocol C, fencing resource-and-stonith and no helper program. So a primary that
 * loses a peer which was in sync suspends all I/O, until it reconnects or gets REPLICA_PROMOTE.
 * A disk is detached on its first error. A primary that then has no UpToDate peer suspends its I/O
 * too; otherwise it would report success for writes in flight that only the failed disk has.
 *
 * Calls for one port run one after another, also across a restart of the caller. REPLICA_MOUNT and
 * REPLICA_UNMOUNT hang while I/O is suspended, so they wait only for each other. No other action
 * waits for the device's I/O. Each may be repeated, and may follow one that was interrupted.
 */
#ifndef PORT_REPLICA_H
#define PORT_REPLICA_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/str.h"
#include "lib/port/net.h"

#define REPLICA_MOUNTS "replicated"

enum {
    REPLICA_FIRST_PORT = 29000, /* below the NodePorts and the ephemeral ones */
    REPLICA_PORTS = 1000,
    REPLICA_STATE_MAX_BYTES = 1024,
    REPLICA_KEY_BYTES = 64,
    REPLICA_SECRET_DIGITS = 48,
    /* Either side notices within this time that a connection is dead, with or without writes. */
    REPLICA_DETECTION_MS = 8 * 1000,
    /* No connection is made sooner. A primary's kernel can panic if it reconnects to a peer whose
     * disk has just failed, so one of the two kubelets must see the failure within this time. */
    REPLICA_CONNECT_DELAY_MS = 3 * 1000,
};

enum replica_action {
    /* Uses no other member, and starts no process. streams->out is the text of /proc/drbd
     * (drbd_status.h); it is empty unless Keelson has taken the module into use. */
    REPLICA_STATUS,
    /* streams->out is a file of enum replica_field. With `undelete`, a deleted volume of that name
     * is restored first (deleted_volume.h). Refills holes in `data`. Loads no module.
     * -E_UNSUPPORTED: the host lacks the module or a tool, or uses DRBD itself; the message names
     * the remedy. -E_UNAVAILABLE: the disk is absent. -E_EXISTS, also from REPLICA_PROMOTE,
     * REPLICA_CONNECT and REPLICA_MOUNT: the port's device is that of another volume. */
    REPLICA_INSPECT,
    /* Makes the copy the primary, without a connection. In this order:
     *   1. Disconnects by force, and waits until the device is StandAlone.
     *   2. With `verify`: -E_CONFLICT unless the disk is attached and UpToDate.
     *   3. If it is not, takes the device down; `create` applies.
     *   4. Stores `state`.
     *   5. Grows the files to device_bytes, and attaches the disk if need be.
     *   6. Resumes suspended I/O, and promotes. Only with `force` may the disk be Outdated, and
     *      it may never be Inconsistent; that is -E_CORRUPT, before step 4.
     *   7. Grows the device.
     * If only the growth fails, the other steps are still made; REPLICA_CONNECT tries it again. */
    REPLICA_PROMOTE,
    /* Makes the copy a secondary without a connection: takes the device down, applies `create`,
     * grows the files, applies the activity log, stores `state`, and attaches the disk with
     * fencing, so never as UpToDate. -E_BUSY: it is the primary. */
    REPLICA_JOIN,
    /* Stores `state`, turns fencing on, and connects; an earlier connection is ended by force.
     * Does not wait for the peer. Completes a growth to device_bytes first. -E_CONFLICT: no disk
     * is attached. */
    REPLICA_CONNECT,
    REPLICA_DISCONNECT, /* by force: the peer is not told, and no disk is marked as outdated */
    /* Mounts the primary, or grows what is mounted to fill the device. With `format`, a device
     * without a superblock is formatted, and gets the directory keelson-ID. Checks a file system
     * that has errors, and gives `key` to the kernel. -E_CONFLICT: it is not the primary. */
    REPLICA_MOUNT,
    /* Kills the processes that have a file of it open, and removes all its mounts, also in other
     * namespaces. */
    REPLICA_UNMOUNT,
    /* Kills the processes that have the device or a file of it open, and makes it a secondary.
     * It stays connected. -E_BUSY: it is still open. */
    REPLICA_DEMOTE,
    /* Ends the suspension of a primary that must not write any more. DRBD then reports success for
     * writes that only the local disk has, so it first kills as REPLICA_DEMOTE does. Then it
     * disconnects and detaches by force, and resumes. All later I/O fails. -E_BUSY: requests to
     * the disk do not end. */
    REPLICA_ABANDON,
    /* Removes the device of a secondary, after REPLICA_DISCONNECT, and its loop devices. The files
     * stay. -E_BUSY: it is the primary. */
    REPLICA_DOWN,
    REPLICA_ACTIONS
};

enum replica_create {
    REPLICA_EXISTING, /* -E_NOT_FOUND: there is no copy */
    /* A missing copy is created with zeros, consistent, and with a generation that follows from
     * NAME. The two copies of a new volume are thus in sync from the start. */
    REPLICA_INITIAL,
    REPLICA_EMPTY,   /* a missing copy is created as Inconsistent */
    REPLICA_REBUILD, /* the same, and an existing one gets such metadata too */
};

/* No member is NULL. REPLICA_DISCONNECT, and the actions from REPLICA_UNMOUNT on, need only `port`.
 */
struct replica_call {
    enum replica_action action;
    const char *name;
    const char *directory;
    uint16_t port;
    int64_t device_bytes; /* a multiple of 1 MiB; a device never shrinks */
    struct str state;
    enum replica_create create;
    bool verify, force, format, undelete;
    struct net_addr address, peer_address; /* REPLICA_CONNECT; both have the port */
    const char *secret;                    /* REPLICA_CONNECT: hex digits */
    struct str key; /* REPLICA_MOUNT: fscrypt's master key; empty: the volume is in clear text */
};

/* Fields (lib/base/field.h). */
enum replica_field {
    /* Absent if there is no copy. A copy exists only once it has a state, and is whole. */
    REPLICA_FIELD_STATE = 1,
    REPLICA_FIELD_MOUNTED, /* u64: with keelson-ID, and its key if it needs one */
    REPLICA_FIELD_STATUS,  /* as of REPLICA_STATUS, read after all earlier calls have ended */
    /* u64: a hash of DRBD's current and latest historical generation IDs, without their role bits.
     * Two copies have the same if they have completed the same resynchronization. 0 unless the
     * device is connected and in sync, and has no bitmap ID. */
    REPLICA_FIELD_GENERATION,
};

#endif

/* What the files of replicas.h share. */
#ifndef NODE_REPLICAS_REPLICAS_INT_H
#define NODE_REPLICAS_REPLICAS_INT_H

#include "kube/volume/replica_arbiter.h"
#include "lib/base/backoff.h"
#include "node/kubelet/context.h"
#include "node/kubelet/replicas/replicas.h"

enum { REPLICA_NAME_BYTES = 254 };

/* Calls of one lane do not overlap. */
struct replica_lane {
    bool busy;
    enum replica_step step; /* the last; an inspection is none */
    int64_t device_bytes;   /* of that step */
    int64_t retry_ms;       /* after a failure */
    struct backoff backoff;
    struct err failure;
};

/* The file `state` of lib/port/replica.h. */
struct replica_state_file {
    uint64_t epoch, id;
    bool sole;
    int64_t device_bytes;
    char peer[REPLICA_NAME_BYTES];
};

/* A time of 0 means never. */
struct replica {
    struct list link;
    struct replicas *all;
    struct loop_task task;
    uint16_t port;
    char name[REPLICA_NAME_BYTES];  /* empty for a device that no record has named */
    char *directory;                /* NULL until its disk has been seen */
    bool disk_is_ready, is_deleted; /* as last seen */

    /* The record. */
    char *text; /* NULL: none names this node, since orphaned_ms */
    int64_t revision, orphaned_ms;
    int64_t granted_bytes;
    struct client_call *call; /* a GET or a PUT of it */
    int64_t call_revision, call_retry_ms, written_ms;
    bool must_read;

    /* Its Secret. */
    struct client_call *key_call;
    uint8_t key[REPLICA_KEY_BYTES];
    bool has_key;
    int64_t key_retry_ms;
    struct err key_failure;

    /* The copy. */
    struct drbd_status device;
    struct replica_state_file stored;
    enum replica_presence presence;
    uint64_t generation;
    bool device_known; /* `device` was read after the last step */
    bool mounted;
    bool unmounted;        /* the last call of the lane `files` has removed all mounts */
    bool swept;            /* nothing is left of a deleted volume, unless it is kept */
    int64_t mounted_bytes; /* the device's size at the last REPLICA_MOUNT */
    int64_t inspect_ms;    /* when REPLICA_INSPECT is due */
    int64_t inspected_ms;
    struct err unreadable;
    struct replica_lane devices, files;
    unsigned pods_stopping;

    int64_t suspended_ms, alone_ms, leaving_ms; /* since when */
    uint64_t addresses;                         /* a hash of those of the last REPLICA_CONNECT */
    int64_t connect_ms;                         /* the next one is not before */
    struct backoff connect_backoff;             /* counts those since the last connection */
    int64_t rebuilding_ms;                      /* until when no other copy is rebuilt */
    bool usable;
    bool settled; /* only an event or a change of the device needs a new decision */

    struct { /* for replicas_make_room */
        bool measuring;
        int64_t asked_ms, began_ms, needed_bytes;
    } room;
};

struct replicas {
    struct node *node;
    struct list all;
    struct cache *records; /* NULL while there is neither a copy nor a device */
    struct cache_listener *records_listener, *self_listener;
    struct loop_task watch_task;
    struct loop_timer poll;
    bool polling;
    int64_t active_ms; /* of the last step */
};

static inline int64_t replica_now_ms(const struct replica *r)
{
    return loop_now_ms(r->all->node->loop);
}

/* ---- replicas.c ---- */
struct replica *replica_find(const struct replicas *m, const char *volume);
void replica_wake(struct replica *r);
void replica_free(struct replica *r);    /* no call to the runtime may be pending */
void replicas_hurry(struct replicas *m); /* polls more often for a while */
struct json *replica_object(const struct replica *r, struct arena *a); /* its record, or NULL */

/* ---- sync.c ---- */
void replica_sync(void *replica);
void replica_observe(struct replica *r, const struct drbd_status *device);

/* ---- steps.c ---- */
void replica_inspect(struct replica *r, const struct json *object);
/* Begins the step, unless it has to wait. object is NULL for an orphan. */
void replica_perform(struct replica *r, struct arena *a, const struct json *object,
                     const struct replica_decision *d);
/* Of this node and of its peer. False: one is not known yet. */
bool replica_addresses(const struct replica *r, const struct json *object, struct net_addr ret[2]);
struct net_addr replicas_own_address(const struct node *n); /* family 0: none yet */

/* ---- record.c ---- */
/* Replaces the record, if this is a later one. */
void replica_take_record(struct replica *r, struct arena *a, const struct json *object);
void replica_lose_record(struct replica *r);
/* Sends the decision's change and the node's report, if they differ from the record. */
void replica_write(struct replica *r, struct arena *a, const struct json *object,
                   const struct replica_decision *d);
void replica_fetch_key(struct replica *r);

/* ---- pods.c ---- */
bool replica_has_pods(const struct replica *r, const struct json *object);
/* For shutdown: not those whose grace period is over. They cannot exit while I/O is suspended. */
bool replica_awaits_pods(const struct replica *r, const struct json *object);
void replica_stop_pods(struct replica *r, const struct json *object, const char *why);
void replica_wake_pods(const struct replica *r);

/* ---- space.c ---- */
/* Follows the disk and the size that the record names. */
void replica_locate(struct replica *r, struct arena *a, const struct json *object);
const char *replica_path(const struct replica *r, struct arena *a); /* of the copy's directory */
int64_t replica_needed_bytes(const struct replica *r);              /* for the report; or 0 */

#endif

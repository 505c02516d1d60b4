/* What volume_copy.c shares with volume_copy_disks.c and volume_clones.c. */
#ifndef NODE_VOLUMES_VOLUME_COPY_INT_H
#define NODE_VOLUMES_VOLUME_COPY_INT_H

#include "kube/client/cache.h"
#include "lib/base/map.h"
#include "lib/port/volume_copy_call.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_users.h"

enum copy_state {
    COPY_QUEUED,
    COPY_PREPARING, /* this and the next two: a call to the runtime is pending */
    COPY_PAUSING,
    COPY_FINISHING,
    COPY_READY,
    COPY_FAILED,
};

struct copied_volume {
    const char *name;
    /* Set when the copy leaves the queue: */
    struct volume_use use;
    const char *path;     /* for the caller */
    struct str directory; /* of the volumes on the disk that has the copy; empty: none is made */
    bool live;
};

struct volume_copy {
    struct list link; /* in volume_copies.all */
    struct volume_copies *owner;
    struct arena arena;
    struct volume_copy_handlers handlers;
    void *ctx;
    enum copy_state state;
    bool released; /* it is freed when the runtime responds */
    const char *clone;
    char id[VOLUME_COPY_ID_DIGITS + 1];
    struct volume_copy_call call;
    int64_t pause_ms;
    size_t count;
    struct copied_volume volumes[];
};

struct volume_copies {
    struct node *node;
    struct list all; /* in the order of the requests */
    struct loop_task task;
    struct loop_timer retry;
    struct volume_copy *active; /* whose call is pending */
    struct volume_clones *clones;

    /* volume_copy_disks.c */
    bool connected, sweeping, sweeping_system, sweep_failed, measuring;
    char *measured;   /* the directory whose space was checked last, or NULL */
    struct map swept; /* the directories that have no leftovers */
    struct loop_timer sweep_again, space_check;
    struct cache_listener *self_listener;
};

void volume_copy_fail(struct volume_copy *c, int rc, const char *message);

/* ---- volume_copy_disks.c ---- */
int copy_disks_init(struct volume_copies *m) MUST_CHECK;
void copy_disks_done(struct volume_copies *m);
/* Removes leftovers. Until it returns false, no copy may begin; the task runs again. */
bool copy_disks_sweep(struct volume_copies *m);
void copy_disks_discard(struct volume_copy *c); /* its directories are leftovers now */
/* Fails the ready copies whose disk runs short of space, for as long as there are any. */
void copy_disks_watch(struct volume_copies *m);

/* ---- volume_clones.c ---- */
int volume_clones_new(struct node *n, struct volume_clones **ret_clones) MUST_CHECK;
void volume_clones_free(struct volume_clones *all); /* accepts NULL */

#endif

/* What deleted.c shares with deleted_calls.c, deleted_annotation.c and replaced.c. */
#ifndef NODE_VOLUMES_DELETED_INT_H
#define NODE_VOLUMES_DELETED_INT_H

#include "kube/client/failing_keys.h"
#include "kube/client/node_writer.h"
#include "lib/base/backoff.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/deleted.h"

/* In the record of what a restore has replaced: NAMESPACE/NAME. It lacks the members by which 0.4.0
 * would offer it to be undeleted. */
#define REPLACED_CLAIM_MEMBER "replacedIn"

struct deleted_volume {
    struct list link; /* in deleted_disk.volumes, the oldest first */
    int64_t since_ms, saved_ms;
    int64_t deleted_ms; /* by the API's clock; it only orders those of the same age */
    int64_t used[DISK_UNITS];
    const char *purge_reason; /* NULL: it stays */
    bool superseded;          /* its PersistentVolume has another directory */
    bool listed;
    bool replaced;   /* by a restore (replaced.h); it is not in the annotation */
    char *undo_part; /* NULL unless an undo would bring it back */
    char *record;    /* without its age */
    char *summary;   /* its member of the annotation */
    char path[];     /* without a suffix */
};

/* For DELETED_VOLUME_KEEP, DELETED_VOLUME_PURGE, or an action of lib/port/replaced_volume.h. */
struct deleted_request {
    struct list link;
    enum deleted_volume_action action;
    runtime_done_fn *done;
    void *ctx;
    struct str fields; /* only for the last; the caller keeps them until `done` */
    char *record;
    char path[];
};

struct deleted_disk {
    struct list link;
    struct deleted_volumes *owner;
    struct list volumes, requests;
    bool known; /* `volumes` is complete */
    bool must_list;
    int64_t retry_ms; /* after a failure, only requests are served until then */
    /* Interrupted purges and restores, which a listing finishes: */
    int64_t purging_count; /* of the last measurement */
    bool cleanup_tried;    /* a listing has ended since that counted some */
    int64_t cleanup_ms;    /* when they may be tried again */
    struct backoff cleanup_backoff;
    /* The call in progress: */
    bool calling;
    enum deleted_volume_action action;
    struct deleted_request *request; /* or NULL */
    struct deleted_volume *volume;   /* or NULL */
    char directory[];
};

struct deleted_volumes {
    struct node *node;
    struct cache *volumes;
    struct cache_listener *listener;
    struct list disks;
    struct list unpublished, publishing; /* requests that wait for the annotation */
    struct list replaced_calls;
    struct node_writer writer;
    struct failing_keys failing; /* by deleted_disk.directory */
};

/* ---- deleted.c ---- */
struct deleted_disk *deleted_disk_of(const struct deleted_volumes *d,
                                     struct str path); /* or NULL */
/* For a request with `fields`. Its `done` may run before this returns. */
void deleted_request_begin(struct deleted_volumes *d, const struct deleted_request *what,
                           struct str path);
void deleted_request_end(struct deleted_request *r, int rc, const char *message);
bool deleted_volume_is_expired(const struct deleted_volumes *d, const struct deleted_volume *v);

/* ---- deleted_calls.c ---- */
/* Begins the next call, unless one is in progress. */
void deleted_disk_proceed(struct deleted_disk *disk);
void deleted_volume_free(struct deleted_volume *v);
/* Whether its PersistentVolume is back, and waits for the data. */
bool deleted_volume_is_wanted(const struct deleted_volumes *d, const struct deleted_volume *v);

/* ---- deleted_annotation.c ---- */
/* Updates the annotation if it differs, and then ends the requests that wait for it. */
void deleted_volumes_publish(struct deleted_volumes *d);

/* ---- replaced.c ---- */
/* Whether a restore has replaced it in the volume at that path. */
bool replaced_belongs_to(const struct deleted_volume *v, const char *path);
void replaced_calls_free(struct deleted_volumes *d);

#endif

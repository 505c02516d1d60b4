/*
 * Puts restored data in place, and keeps what it replaces for a day, so that it can be undone.
 *
 * `volume` is a PersistentVolume of this node that no pod uses. `request` is the UID of a
 * VolumeRestore. A call with the request of the last completed one succeeds and changes nothing,
 * also after a power cut, so that a repeated job neither overwrites what is kept nor redoes.
 * `done` runs once, from the loop, unless the call is canceled or there is no memory to begin it.
 *
 * What is replaced becomes a deleted volume (deleted.h, lib/port/replaced_volume.h) that the Node
 * does not list.
 */
#ifndef NODE_VOLUMES_REPLACED_H
#define NODE_VOLUMES_REPLACED_H

#include "node/kubelet/types.h"

/* The message is for the owner. With rc 0, it is a warning or "". */
typedef void replaced_done_fn(void *ctx, int rc, const char *message);

/* After the action `restore` of OPERATION_RESTIC. part: "" for the whole volume. Whatever the
 * result, nothing stays staged. */
void replaced_commit(struct node *n, const struct json *volume, const char *part,
                     const char *request, replaced_done_fn *done, void *ctx);
/* Instead of that: removes what the action has staged, if anything. */
void replaced_discard(struct node *n, const struct json *volume, const char *part,
                      replaced_done_fn *done, void *ctx);
/* Exchanges what is kept with what has replaced it, which is kept in turn. -E_NOT_FOUND. */
void replaced_undo(struct node *n, const struct json *volume, const char *request,
                   replaced_done_fn *done, void *ctx);
void replaced_cancel(struct node *n, void *ctx); /* no `done` with it runs; the work continues */

/* {time, path} of what an undo would bring back, in the arena; or NULL. */
struct json *replaced_describe(struct node *n, struct arena *a, const struct json *volume);
/* The most restored data beside which the disk is expected to keep the volume's present data; or
 * -1. */
int64_t replaced_keep_limit(struct node *n, const struct json *volume);
/* Whether that request was the last to complete, and what it has replaced is still kept. */
bool replaced_is_kept_by(struct node *n, const struct json *volume, const char *request);
/* After a restore has lacked space: purges the oldest that the volume's earlier ones have kept,
 * before any later call. False: there is nothing more to purge. */
bool replaced_make_room(struct node *n, const struct json *volume, const char *request);

#endif

/*
 * Puts restored data in place, and keeps what it replaces for a day, so that it can be undone.
 *
 * `volume` is a PersistentVolume of this node that no pod uses. `request` is the UID of a
 * VolumeRestore. A call with the request of the last completed one succeeds and changes nothing,
 * also after a power cut, so that a repeated job neither overwrites what is kept nor redoes.
 * `done` runs once, from the loop, unless the call is canceled.
 */
#ifndef NODE_VOLUMES_REPLACED_H
#define NODE_VOLUMES_REPLACED_H

#include "node/kubelet/types.h"

/* The message is for the owner. With rc 0, it is a warning or "". */
typedef void replaced_done_fn(void *ctx, int rc, const char *message);

/* After the action `restore` of OPERATION_RESTIC. part: "" for the whole volume. */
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
/* Whether the disk is expected to have the space to keep the volume's present data as well. */
bool replaced_would_keep(struct node *n, const struct json *volume);

#endif

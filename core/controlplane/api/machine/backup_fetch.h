/*
 * Downloads a file of a Backup from another member's API, as the backup controller's service
 * account. It tries the holders in turn until one begins to send, and then each over its peer link
 * (backup_transfer.h), which a cluster with an external etcd lacks.
 */
#ifndef API_MACHINE_BACKUP_FETCH_H
#define API_MACHINE_BACKUP_FETCH_H

#include "controlplane/api/api.h"

struct backup_fetch;

struct backup_fetch_handlers { /* called from the loop; each may free the fetch */
    void (*data)(void *ctx, struct str bytes);
    void (*end)(void *ctx, int rc, const struct err *err);
};

/* file: an element of the Backup's status.files; borrowed for the call, like `backup`.
 * -E_UNAVAILABLE: no holder is running. */
int backup_fetch_start(struct api *api, struct str backup, const struct json *file,
                       const struct backup_fetch_handlers *h, void *ctx,
                       struct backup_fetch **ret_fetch, struct err *err) MUST_CHECK;
void backup_fetch_pause(struct backup_fetch *f, bool paused); /* as url_request_pause */
void backup_fetch_free(struct backup_fetch *f);               /* cancels it; accepts NULL */

#endif

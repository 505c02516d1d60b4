/*
 * `keelson objects restore` of one namespace, for the web console: POST /namespace-restore?step=
 *
 *   begin&namespace=&time=[&dryRun][&overwrite][&emptyVolumes][&volumesFrom=][&clusterID=]
 *       -> {id}
 *   values&id=           the body is a batch of a backup's values (store/backup/in_place.h)
 *   next&id=[&status=]   the body is the response to the last `request`
 *       -> {lines: [{outcome, type, name, note}]}, with one of
 *          request: {method, path, body}, waitMs, or done and perhaps failure
 *   abort&id=
 *
 * The server only decides (kube/object_restore/run.h). The client has read the backup, and sends
 * each request itself, so this reads and writes nothing, and tells the client nothing that it did
 * not upload.
 *
 * A restore is in the memory of one member, and belongs to the user who began it. It ends when it
 * is done or idle, or when that user begins another.
 */
#ifndef API_MACHINE_NAMESPACE_RESTORE_H
#define API_MACHINE_NAMESPACE_RESTORE_H

#include "controlplane/api/request.h"

/* The request is authorized. False: it has another path. */
bool namespace_restore_handle(struct api_request *r);

#endif

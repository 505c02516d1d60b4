/*
 * Keeps the newest file of each Backup with spec.s3 in its bucket, and writes status.s3. Only the
 * leader uploads. What is done is known from the status, so a new leader goes on from there.
 *
 * Objects are named PREFIX/CLUSTER/FILE. CLUSTER is random, and stored under a key that backups
 * leave out (BACKUP_CLUSTER_ID_KEY): a restored cluster, which may run beside the original, neither
 * overwrites nor deletes the original's objects.
 */
#ifndef BACKUP_UPLOADS_H
#define BACKUP_UPLOADS_H

#include "controlplane/backup/backup_dir.h"
#include "kube/client/controller.h"
#include "lib/net/http/url_client.h"

struct uploads;

struct uploads_options { /* all of it outlives the uploads */
    struct loop *loop;
    struct store *store;
    struct disk *disk;
    struct controller *controller; /* gets a Backup's name when its upload has ended */
    /* Called only when a Backup has a bucket. */
    int (*url_client)(void *ctx, struct url_client **ret_client, struct err *err);
    void *ctx;
};

int uploads_new(const struct uploads_options *o, struct uploads **ret_uploads) MUST_CHECK;
void uploads_free(struct uploads *all); /* accepts NULL */

/* Starts what is due for the Backup, whose newest file may be NULL, and sets `s3` in its new
 * status. -E_NOMEM. */
int uploads_reconcile(struct uploads *all, struct plan *p, const struct json *backup,
                      const struct backup_file *newest, struct json *status) MUST_CHECK;
/* The Backup is gone, or this replica no longer leads. Its objects stay in the bucket. */
void uploads_forget(struct uploads *all, const char *backup);
/* CLUSTER, which is created on first use. -E_AGAIN: it is being stored. */
int uploads_cluster_id(struct store *store, struct str *ret_id, struct err *err) MUST_CHECK;

#endif

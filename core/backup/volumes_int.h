/* What volumes.c (life cycle), volumes_backup.c and volumes_restore.c (reconciles) share. */
#ifndef BACKUP_VOLUMES_INT_H
#define BACKUP_VOLUMES_INT_H

#include "backup/volumes.h"

#define VOLUME_RESTORES_PATH "/apis/machine.keelson.dev/v1alpha1/volumerestores"

enum {
    VOLUME_BACKUPS_CACHES = 4,
    VOLUME_MESSAGE_BYTES = 512, /* in a status, so that no node can make it too large to store */
};

struct volume_backups {
    struct client *client;
    struct store *store;
    struct controller *controller; /* keys: the name of a Backup, or NAMESPACE/CLAIM */
    struct cache *backups, *restores;
    struct cache *claims, *volumes; /* NULL until they are needed */
    struct cache_listener *listeners[VOLUME_BACKUPS_CACHES];
};

struct volume_pass {
    struct volume_backups *v;
    struct plan *plan;
    struct arena *a;
    struct str cluster; /* its ID */
};

int volume_backups_reconcile(struct volume_pass *x, const char *name) MUST_CHECK;
int volume_restores_reconcile(struct volume_pass *x, const char *ns, const char *name) MUST_CHECK;

/* The PersistentVolume that the claim is bound to, or NULL. */
const struct json *volume_pass_volume_of(struct volume_pass *x, const struct json *claim);
/* "" unless the volume is one of the local provisioner. */
struct str volume_pass_node_of(const struct json *volume);
/* Brings the volume's annotation to that request. An empty one also removes the result. */
void volume_pass_request(struct volume_pass *x, const struct json *volume, const char *job,
                         struct str request);

#endif

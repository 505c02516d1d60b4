/* What volumes.c (life cycle), and the reconciles in the other volumes_*.c share. */
#ifndef BACKUP_VOLUMES_INT_H
#define BACKUP_VOLUMES_INT_H

#include "controlplane/backup/volumes.h"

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

/* volumes_check.c. Requests the check of a restored cluster's volume, unless that is under way. */
void volume_check_request(struct volume_pass *x, const struct json *volume);
/* Whether the volume may lack its data without a VolumeRestore that holds its claim yet. */
bool volume_check_is_open(struct volume_pass *x, const struct json *volume);
/* Acts on the result. True: the claim's VolumeRestore is being created or deleted. */
bool volume_check_reconcile(struct volume_pass *x, const struct json *claim,
                            const struct json *volume);

/* The PersistentVolume that the claim is bound to, or NULL. */
const struct json *volume_pass_volume_of(struct volume_pass *x, const struct json *claim);
/* "" unless the volume is one of the local provisioner. */
struct str volume_pass_node_of(const struct json *volume);
/* Brings the volume's annotation to that request. An empty one also removes the result. */
void volume_pass_request(struct volume_pass *x, const struct json *volume, const char *job,
                         struct str request);

#endif

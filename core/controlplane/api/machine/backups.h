/* What the API server's owner tells it about backups while it runs. */
#ifndef API_MACHINE_BACKUPS_H
#define API_MACHINE_BACKUPS_H

#include "controlplane/api/api.h"

/* This node's copies, and its credentials for those of other members (backup_fetch.h). */
struct api_backup_files {
    struct disk *disk;
    void (*recheck)(void *ctx, const char *file); /* a download found it missing or damaged */
    void *ctx;
    struct json *(*members)(struct api *api, struct arena *a); /* see problem_reports_members */
    struct backup_transfers *transfers;                        /* NULL: there are no peer links */
    struct str cert_pem, key_pem, ca_pem;                      /* empty at first */
};

/* Replaces api_options.backups, when the node gains or loses its passphrase. */
void api_backups_set(struct api *api, struct api_backups backups);

/* The subresource `content` of a Backup object. */
void backup_download(struct api_request *r);
/* The subresource `restore`. */
void backup_restore(struct api_request *r);

#endif

/* What the API server's owner tells it about backups while it runs. */
#ifndef API_MACHINE_BACKUPS_H
#define API_MACHINE_BACKUPS_H

#include "api/api.h"

/* Replaces api_options.backups, when the node gains or loses its passphrase. */
void api_backups_set(struct api *api, struct api_backups backups);

/* The subresource `restore`. */
void backup_restore(struct api_request *r);

#endif

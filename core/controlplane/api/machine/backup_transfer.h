/*
 * Reads a file of a Backup from another member over the peer links, one piece at a time. This is
 * for members that cannot reach each other's API (backup_fetch.h). The holder keeps no state.
 *
 * A message, little-endian: u8 PEERS_FILE_MESSAGE, u8 type, u16 error code, u64 transfer, u64
 * offset, and then the file's name (READ) or its bytes (PIECE). A short piece is the last.
 */
#ifndef API_MACHINE_BACKUP_TRANSFER_H
#define API_MACHINE_BACKUP_TRANSFER_H

#include "controlplane/api/machine/backup_fetch.h"
#include "controlplane/api/machine/backups.h"
#include "controlplane/store/store.h"

struct backup_transfer;

/* Serves the files to the other members. All three arguments outlive it. -E_NOMEM. */
int backup_transfers_new(struct loop *loop, struct store_transport links,
                         const struct api_backup_files *files,
                         struct backup_transfers **ret_transfers) MUST_CHECK;
/* For peers_on_file_message, with the transfers as ctx. */
void backup_transfers_receive(void *ctx, uint64_t from, struct str bytes);
void backup_transfers_free(struct backup_transfers *all); /* after each transfer; accepts NULL */

/* member: not of release 0.1.0, which would close the link. file: an element of status.files; it
 * outlives the transfer. Data that lacks the recorded digest ends with -E_CORRUPT. -E_NOMEM. */
int backup_transfer_start(struct backup_transfers *all, uint64_t member, const struct json *file,
                          const struct backup_fetch_handlers *h, void *ctx,
                          struct backup_transfer **ret_transfer) MUST_CHECK;
void backup_transfer_pause(struct backup_transfer *t, bool paused);
void backup_transfer_free(struct backup_transfer *t); /* cancels it; accepts NULL */

#endif

/*
 * The actions of lib/port/replaced_volume.h, for deleted.c. They block, and the caller keeps two
 * from running at once in one directory of volumes.
 *
 * An action is described by a file of fields: those of its request, the N of what is kept, and the
 * inode that it moves into the volume, which tells afterwards whether the exchange has happened.
 * The file is NAME+restoring+deleted.json until the action is complete, and then replaces
 * NAME+restored+deleted.json. 0.4.0 takes both for left-over records, and removes them.
 */
#ifndef DRIVERS_VOLUME_REPLACED_H
#define DRIVERS_VOLUME_REPLACED_H

#include <limits.h>

#include "drivers/volume/deleted.h"

#define REPLACED_VOLUME_PENDING_SUFFIX "+restoring" DELETED_VOLUME_RECORD_SUFFIX
#define REPLACED_VOLUME_LAST_SUFFIX    "+restored" DELETED_VOLUME_RECORD_SUFFIX

/* DELETED_VOLUME_REPLACE, which leaves nothing staged, or DELETED_VOLUME_UNDO. ret_kept is the name
 * of the deleted volume that has what was replaced; it does not exist if there was nothing. */
int replaced_volume_exchange(const struct deleted_volume_call *call, char ret_kept[NAME_MAX + 1],
                             struct err *err) MUST_CHECK;
/* Completes or reverts the interrupted actions in the directory. Failures are logged. */
void replaced_volumes_recover(const struct deleted_volume_call *call);
/* Appends DELETED_VOLUME_FIELD_UNDO_PART, if that applies to the deleted volume of this name. */
void replaced_volume_put_part(int dir_fd, const char *kept, struct buf *fields);
/* Removes all that is kept of a volume's restores, durably. */
int replaced_volume_forget(int dir_fd, const char *name, struct err *err) MUST_CHECK;

#endif

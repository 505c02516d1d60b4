/* What a restore in place makes of an object in the backup and the current one of that name. */
#ifndef STORE_BACKUP_IN_PLACE_OBJECTS_H
#define STORE_BACKUP_IN_PLACE_OBJECTS_H

#include "store/backup/in_place.h"

/* One of the two may be NULL. Returns one of them, edited, or NULL for no object. */
typedef struct json *in_place_merge_fn(struct in_place_merge *m, struct arena *a,
                                       struct json *backup, struct json *current);

/* No volume is deleted because of a restore: one that would lose its claim is retained. */
in_place_merge_fn in_place_merge_volume;
/* Running pods continue. Those that the backup lacks terminate gracefully, so that their
 * controllers wait for them before they start others on the same volumes. */
in_place_merge_fn in_place_merge_pod;

#endif

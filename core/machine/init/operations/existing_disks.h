/* Operations on disks that already hold data. Neither takes arguments. */
#ifndef INIT_OPERATIONS_EXISTING_DISKS_H
#define INIT_OPERATIONS_EXISTING_DISKS_H

#include "machine/init/operations/operations.h"

/* Only reads. Result: {contents}, as status.diskContents of a NodeMachine. */
int operation_disk_contents(struct operation_call *call, struct err *err) MUST_CHECK;
/* Mounts and unmounts what `storage.existing_disks` calls for. Result: {disks}, as
 * status.existingDisks. While all are mounted, no disk is read. */
int operation_existing_disks(struct operation_call *call, struct err *err) MUST_CHECK;

/* What the first one lists, without a limit. only: the name of the one disk to read; or NULL. */
struct json *disk_contents_list(struct operation_call *call, const char *only);

#endif

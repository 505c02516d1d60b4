/* Operations on disks that already hold data. */
#ifndef INIT_OPERATIONS_EXISTING_DISKS_H
#define INIT_OPERATIONS_EXISTING_DISKS_H

#include "machine/init/operations/operations.h"

/* Only reads. Result: {contents}, as status.diskContents of a NodeMachine. */
int operation_disk_contents(struct operation_call *call, struct err *err) MUST_CHECK;
/* Mounts and unmounts what `storage.existing_disks` calls for. Result: {disks}, as
 * status.existingDisks. While all are mounted, no disk is read. The argument {unchanged: true} says
 * that no disk has come or gone since the last call: then only a disk that is to be mounted is
 * read. */
int operation_existing_disks(struct operation_call *call, struct err *err) MUST_CHECK;

/* What the first one lists, without a limit. only: the name of the one disk to read; or NULL. */
struct json *disk_contents_list(struct operation_call *call, const char *only);

#endif

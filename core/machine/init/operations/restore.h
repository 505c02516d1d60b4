/* The rescue port's restore in place: stores what `control` restores when it starts. */
#ifndef INIT_OPERATIONS_RESTORE_H
#define INIT_OPERATIONS_RESTORE_H

#include "machine/init/operations/operations.h"

/* {name, step, cluster, run, revision}: the steps begin, values (the input is a batch), commit and
 * status, as in the API. It runs with the rights of `control`. After a commit, TAG_STEP_FIRST asks
 * the supervisor to restart that.
 *
 * The step load takes the place of values, with one of the node's own backups (rescue.h):
 * {from, backupPassphrase} -> {file, time, objects, revision}. -E_FORBIDDEN: it needs another
 * passphrase. What the rescue page commits replaces only a corrupt store. On an installer, the
 * order waits for the node's next start. */
int operation_restore(struct operation_call *call, struct err *err) MUST_CHECK;

#endif

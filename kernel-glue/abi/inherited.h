/*
 * Resets the state that a process inherits from its parent, so that Keelson behaves the same
 * whoever starts it. What the process has no right to reset stays as it is.
 */
#ifndef KERNEL_GLUE_ABI_INHERITED_H
#define KERNEL_GLUE_ABI_INHERITED_H

#include "lib/base/err.h"

enum inherited_scope {
    /* Closed standard streams, blocked signals, an ignored SIGCHLD, and the owner's bits of the
     * umask. The rest is the user's choice, as with nohup or nice. */
    INHERITED_COMMAND,
    /* Also the whole umask. By the OCI specification, containers inherit limits and priorities. */
    INHERITED_OCI_RUNTIME,
    /* Also ignored signals, timers, limits, the scheduling policy, groups and the personality.
     * The CPU affinity, nice value and I/O priority are the owner's choice. The signal mask stays
     * too: it holds back the signals of a supervisor that has executed itself again. */
    INHERITED_NODE,
};

void inherited_reset(enum inherited_scope scope);
/* -E_UNSUPPORTED names a hard limit that is too low for a node. */
int inherited_check_limits(struct err *err) MUST_CHECK;

#endif

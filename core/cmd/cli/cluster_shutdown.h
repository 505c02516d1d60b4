/* `keelson shutdown --all`. */
#ifndef CLI_CLUSTER_SHUTDOWN_H
#define CLI_CLUSTER_SHUTDOWN_H

#include "cmd/cli/session.h"

struct cluster_shutdown_flags {
    const char *deadline; /* or NULL */
    int64_t timeout_ms;
    bool force, yes, no_wait;
};

/* Takes a parsed session, and returns the exit status. */
int cluster_shutdown_run(struct session *s, const struct cluster_shutdown_flags *flags);

#endif

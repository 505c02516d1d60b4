/* `keelson shutdown --all`. */
#ifndef CLI_CLUSTER_SHUTDOWN_H
#define CLI_CLUSTER_SHUTDOWN_H

#include "cmd/cli/session.h"

/* Returns the exit status. */
int cluster_shutdown_run(const struct args *a, int64_t timeout_ms);

#endif

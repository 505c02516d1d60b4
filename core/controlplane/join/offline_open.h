/* Opens a role's offline copies (kube/client/offline.h), in the subdirectory `offline` of its own.
 */
#ifndef JOIN_OFFLINE_OPEN_H
#define JOIN_OFFLINE_OPEN_H

#include "kube/client/offline.h"
#include "lib/ipc/role_env.h"

#define OFFLINE_DIR "offline" /* in the role's directory */

/* Before the role's directory is taken from env. NULL if pods.offline_restart is off, which erases
 * the copies, or on a failure, which is logged: the node works without them. */
struct offline *offline_open(struct role_env *env,
                             void (*warn)(void *ctx, const char *reason, const char *message),
                             void *ctx);

#endif

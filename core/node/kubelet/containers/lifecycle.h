/* postStart and preStop hooks. */
#ifndef NODE_CONTAINERS_LIFECYCLE_H
#define NODE_CONTAINERS_LIFECYCLE_H

#include "node/kubelet/types.h"

/* True: the hook runs (c->hook); when it is over, the container is RUNNING, or is stopped because
 * the hook failed. False: there is none. */
bool lifecycle_post_start(struct container *c);
/* Starts the hook (c->hook) if there is one. It ends in stop_hook_done. */
void lifecycle_pre_stop(struct container *c);
/* Stops waiting for a hook. Its command runs on. */
void lifecycle_cancel(struct container *c);

#endif

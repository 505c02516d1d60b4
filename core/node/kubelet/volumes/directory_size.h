/* The size of a local volume that has no quota, and whose file system therefore cannot tell it. */
#ifndef NODE_VOLUMES_DIRECTORY_SIZE_H
#define NODE_VOLUMES_DIRECTORY_SIZE_H

#include "node/kubelet/types.h"

/* The last measured size in bytes, or -1. Starts a walk in the background if that is 10 minutes
 * old, or older if walks are slow. p may be NULL. */
int64_t volume_directory_size(struct pod *p, const char *name);

#endif

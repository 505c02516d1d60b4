/* For a link that must outlive a shortage of file descriptors, which network clients can cause. */
#ifndef LINK_IMSG_LOSSY_H
#define LINK_IMSG_LOSSY_H

#include "lib/ipc/imsg.h"

/* Like imsg_recv, but if the process cannot take all descriptors of a message, it has none. */
int imsg_recv_lossy(int sock, void *buffer, size_t size, struct imsg_in *ret_m) MUST_CHECK;

#endif

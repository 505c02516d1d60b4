/* The sockets between Keelson's processes, which carry whole messages with descriptors. Nothing
 * here allocates. drivers/file implements it. */
#ifndef PORT_MESSAGE_SOCKET_H
#define PORT_MESSAGE_SOCKET_H

#include "lib/base/limits.h"
#include "lib/base/str.h"

/* One message of head and tail, with up to LIMIT_IMSG_FDS descriptors, which stay the caller's.
 * -E_AGAIN, -E_CLOSED. */
int message_socket_send(int sock, struct str head, struct str tail, const int *fds,
                        unsigned fd_count) MUST_CHECK;

struct received_message {
    size_t size_bytes;
    unsigned fd_count;
    bool truncated;     /* it did not fit the buffer */
    bool fds_truncated; /* it had more descriptors than the process could take */
};

/* Never blocks: -E_AGAIN, -E_CLOSED. The descriptors are close-on-exec, and the caller's. */
int message_socket_receive(int sock, void *buffer, size_t size, int ret_fds[LIMIT_IMSG_FDS],
                           struct received_message *ret_message) MUST_CHECK;

/* The kernel may grant less (net.core.wmem_max). */
void message_socket_set_send_buffer(int sock, int size_bytes);

#endif

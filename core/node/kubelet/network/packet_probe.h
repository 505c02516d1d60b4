/* One exchange on a socket from the runtime: an ICMP echo, a DNS query or a TCP handshake. */
#ifndef NODE_NETWORK_PACKET_PROBE_H
#define NODE_NETWORK_PACKET_PROBE_H

#include "lib/base/buf.h"
#include "lib/loop/loop.h"
#include "lib/port/check_socket.h"
#include "node/kubelet/types.h"

enum { PACKET_PROBE_TIMEOUT_MS = 1500 }; /* from when the socket is there */

struct packet_probe_request {
    struct check_socket socket;
    size_t packet_bytes; /* CHECK_SOCKET_ECHO; 0: the smallest */
    const char *name;    /* CHECK_SOCKET_UDP: its A record is queried */
};

/* rc: 0; -E_UNAVAILABLE: no response, or a refusal; -E_NOT_FOUND: a DNS response without the
 * record; -E_AGAIN: nothing could be sent, which says nothing about the path. `why` explains the
 * last. */
typedef void packet_probe_fn(void *ctx, int rc, const char *why);

struct packet_probe {
    struct node *node;
    packet_probe_fn *done;
    void *ctx;
    struct check_socket socket;
    uint32_t token;
    struct buf request;
    int fd;
    struct loop_fd watch;
    struct loop_timer timeout;
};

void packet_probe_init(struct packet_probe *p, struct node *n, packet_probe_fn *done, void *ctx);
/* Between exchanges, or when the runtime no longer calls back. */
void packet_probe_done(struct packet_probe *p);
/* One at a time. `done` runs once, and may start the next. */
void packet_probe_start(struct packet_probe *p, const struct packet_probe_request *request);

#endif

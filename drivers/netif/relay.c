/* See relay.h. */
#include "drivers/netif/relay.h"

#include <errno.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"

enum { TYPE_AT = 12, HEAD_BYTES = 14, PACKETS_A_TURN = 64, SOCKET_BYTES = 4 << 20 };

struct relay {
    struct loop *loop;
    struct loop_fd from_tap, from_socket;
    int tap, socket;
    uint16_t port;
    uint8_t mac[6]; /* the tap's */
    uint8_t frame[HEAD_BYTES + UINT16_MAX];
};

/* What finds no room on the other side is lost, as on a wire. */
static void send_out(void *ctx, unsigned events)
{
    struct relay *r = ctx;
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(r->port)};
    (void)events;
    for (int i = 0; i < PACKETS_A_TURN; i++) {
        const ssize_t n = read(r->tap, r->frame, sizeof r->frame);
        if (n < 0 && errno == EBADFD)
            loop_stop(r->loop);
        if (n < 0)
            return;
        memcpy(&to.sin_addr, r->frame + 2, sizeof to.sin_addr);
        if (n > HEAD_BYTES && memcmp(r->frame, r->mac, 2) == 0)
            sendto(r->socket, r->frame + HEAD_BYTES, (size_t)n - HEAD_BYTES, 0,
                   (struct sockaddr *)&to, sizeof to);
    }
}

static void take_in(void *ctx, unsigned events)
{
    struct relay *r = ctx;
    (void)events;
    memcpy(r->frame, r->mac, sizeof r->mac);
    memcpy(r->frame + sizeof r->mac, r->mac, sizeof r->mac);
    for (int i = 0; i < PACKETS_A_TURN; i++) {
        const ssize_t n = recv(r->socket, r->frame + HEAD_BYTES, UINT16_MAX, 0);
        memcpy(r->frame + TYPE_AT, r->frame[HEAD_BYTES] >> 4 == 6 ? "\x86\xdd" : "\x08\x00", 2);
        if (n < 0 || write(r->tap, r->frame, HEAD_BYTES + (size_t)n) < 0)
            return;
    }
}

int relay_socket(uint16_t port, int *ret_fd, struct err *err)
{
    const struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port)};
    const int size = SOCKET_BYTES, may_fragment = IP_PMTUDISC_DONT;
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (const struct sockaddr *)&at, sizeof at) < 0) {
        int rc = err_set_errno(err, "UDP port %u (network.tunnel_port)", port);
        if (fd >= 0)
            close(fd);
        return rc;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size) < 0)
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
    if (setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &size, sizeof size) < 0)
        setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
    setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, &may_fragment, sizeof may_fragment);
    *ret_fd = fd;
    return 0;
}

int relay_new(struct loop *loop, uint16_t port, struct relay **ret_relay, struct err *err)
{
    if (!if_nametoindex(TUNNEL_UDP_LINK))
        return err_set(err, E_NOT_FOUND, "the link " TUNNEL_UDP_LINK " does not exist yet");
    struct relay *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->loop = loop;
    r->port = port;
    r->tap = r->socket = -1;
    netif_mac(&(struct net_addr){.family = 4}, r->mac);
    loop_fd_init(&r->from_tap, send_out, r);
    loop_fd_init(&r->from_socket, take_in, r);
    int rc = relay_socket(port, &r->socket, err);
    if (rc == 0)
        rc = link_open_tap(TUNNEL_UDP_LINK, &r->tap, err);
    if (rc == 0)
        rc = loop_fd_add(loop, &r->from_tap, r->tap, POLL_IN);
    if (rc == 0)
        rc = loop_fd_add(loop, &r->from_socket, r->socket, POLL_IN);
    if (rc < 0)
        relay_free(r);
    else
        *ret_relay = r;
    return rc;
}

void relay_free(struct relay *r)
{
    if (!r)
        return;
    loop_fd_remove(r->loop, &r->from_tap);
    loop_fd_remove(r->loop, &r->from_socket);
    if (r->tap >= 0)
        close(r->tap);
    if (r->socket >= 0)
        close(r->socket);
    mem_free(r);
}

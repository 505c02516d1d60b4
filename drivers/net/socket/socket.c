/* The kernel's sockets. See socket.h. */
#include "drivers/net/socket/socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "drivers/net/socket/socket_int.h"
#include "kernel-glue/abi/sendmmsg.h"
#include "lib/port/sockets.h"

static void enable_keepalive(int fd, int idle_s, int interval_s, int probes)
{
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

/* A peer that vanished without a word is noticed in half a minute, also by who only listens. */
static void notice_silence(int fd)
{
    const int timeout_ms = 30 * 1000;
    enable_keepalive(fd, 15, 5, 3);
    setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof timeout_ms);
}

int sockets_listen_marked(const struct net_addr *at, int backlog, unsigned mark, int *ret_fd)
{
    union address k;
    socklen_t size = to_kernel(at, &k);
    int fd = open_socket(at, SOCK_STREAM);
    if (fd < 0)
        return failed(fd);
    if (mark) /* without the right there are no pods either */
        setsockopt(fd, SOL_SOCKET, SO_MARK, &mark, sizeof mark);
    set_option(fd, SOL_SOCKET, SO_REUSEADDR);
    if (at->family == 6)
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY);
    if (bind(fd, &k.any, size) < 0 || listen(fd, backlog) < 0)
        return failed(fd);
    *ret_fd = fd;
    return 0;
}

static int net_listen(void *ctx, const struct net_addr *at, int backlog, int *ret_fd)
{
    (void)ctx;
    return sockets_listen_marked(at, backlog, 0, ret_fd);
}

static int net_accept(void *ctx, int fd, int *ret_fd, struct net_addr *ret_peer)
{
    union address k = {0};
    socklen_t size = sizeof k;
    int got = accept4(fd, &k.any, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    (void)ctx;
    if (got < 0) /* a connection that died in the queue is no error of the listener */
        return errno == ECONNABORTED || errno == EINTR ? -E_AGAIN : -err_from_errno(errno);
    set_option(got, IPPROTO_TCP, TCP_NODELAY);
    enable_keepalive(got, 60, 15, 4); /* TCP_USER_TIMEOUT would end paused downloads */
    from_kernel(&k, ret_peer);
    *ret_fd = got;
    return 0;
}

static int net_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    union address k;
    socklen_t size = to_kernel(to, &k);
    int fd = open_socket(to, SOCK_STREAM);
    (void)ctx;
    if (fd < 0)
        return failed(fd);
    set_option(fd, IPPROTO_TCP, TCP_NODELAY);
    notice_silence(fd);
    if (connect(fd, &k.any, size) < 0 && errno != EINPROGRESS)
        return failed(fd);
    *ret_fd = fd;
    return 0;
}

static int net_connect_result(void *ctx, int fd)
{
    int error = 0;
    socklen_t size = sizeof error;
    (void)ctx;
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
        return -err_from_errno(errno);
    return -err_from_errno(error);
}

static ssize_t result(ssize_t n)
{
    if (n >= 0)
        return n;
    return errno == EINTR ? -E_AGAIN : -err_from_errno(errno);
}

static ssize_t net_read(void *ctx, int fd, void *p, size_t n)
{
    (void)ctx;
    ssize_t done = recv(fd, p, n, 0); /* which passes by the checks of files */
    if (done < 0 && errno == ENOTSOCK)
        done = read(fd, p, n);
    return result(done);
}

static ssize_t net_write(void *ctx, int fd, const void *p, size_t n)
{
    (void)ctx;
    ssize_t done = send(fd, p, n, MSG_NOSIGNAL);
    if (done < 0 && errno == ENOTSOCK)
        done = write(fd, p, n);
    return result(done);
}

static int net_shutdown_write(void *ctx, int fd)
{
    (void)ctx;
    return shutdown(fd, SHUT_WR) < 0 ? -err_from_errno(errno) : 0;
}

static int net_udp_open(void *ctx, const struct net_addr *at, int *ret_fd)
{
    union address k;
    socklen_t size = to_kernel(at, &k);
    int fd = open_socket(at, SOCK_DGRAM);
    (void)ctx;
    if (fd < 0 || bind(fd, &k.any, size) < 0)
        return failed(fd);
    *ret_fd = fd;
    return 0;
}

static ssize_t net_recv_from(void *ctx, int fd, void *p, size_t n, struct net_addr *ret_from)
{
    union address k = {0};
    socklen_t size = sizeof k;
    (void)ctx;
    ssize_t got = recvfrom(fd, p, n, 0, &k.any, &size);
    if (got >= 0)
        from_kernel(&k, ret_from);
    return result(got);
}

static ssize_t net_send_to(void *ctx, int fd, const void *p, size_t n, const struct net_addr *to)
{
    union address k;
    socklen_t size = to_kernel(to, &k);
    (void)ctx;
    return result(sendto(fd, p, n, MSG_NOSIGNAL, &k.any, size));
}

static int net_local_addr(void *ctx, int fd, struct net_addr *ret_addr)
{
    union address k = {0};
    socklen_t size = sizeof k;
    (void)ctx;
    if (getsockname(fd, &k.any, &size) < 0)
        return -err_from_errno(errno);
    from_kernel(&k, ret_addr);
    return 0;
}

static void net_close(void *ctx, int fd)
{
    (void)ctx;
    close(fd);
}

static size_t net_unacknowledged(void *ctx, int fd)
{
    int bytes = 0;
    (void)ctx;
    return ioctl(fd, TIOCOUTQ, &bytes) == 0 && bytes > 0 ? (size_t)bytes : 0; /* pipes have none */
}

static void net_allow_backpressure(void *ctx, int fd)
{
    const int kernel_default = 0;
    (void)ctx;
    setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &kernel_default, sizeof kernel_default);
}

struct net net_socket(void)
{
    static const struct net_ops ops = {.listen = net_listen,
                                       .accept = net_accept,
                                       .connect = net_connect,
                                       .connect_result = net_connect_result,
                                       .read = net_read,
                                       .write = net_write,
                                       .shutdown_write = net_shutdown_write,
                                       .udp_open = net_udp_open,
                                       .recv_from = net_recv_from,
                                       .send_to = net_send_to,
                                       .local_addr = net_local_addr,
                                       .close = net_close,
                                       .unacknowledged = net_unacknowledged,
                                       .allow_backpressure = net_allow_backpressure};
    return (struct net){&ops, NULL};
}

/* ---- port/sockets.h ---- */

struct batch {
    struct mmsghdr heads[SOCKETS_BATCH];
    struct iovec parts[SOCKETS_BATCH];
    union address peers[SOCKETS_BATCH];
};

static void batch_set(struct batch *b, size_t i, char *bytes, size_t size, socklen_t peer_size)
{
    b->parts[i] = (struct iovec){bytes, size};
    b->heads[i] = (struct mmsghdr){.msg_hdr = {.msg_name = &b->peers[i],
                                               .msg_namelen = peer_size,
                                               .msg_iov = &b->parts[i],
                                               .msg_iovlen = 1}};
}

size_t sockets_receive(int fd, struct datagram batch[SOCKETS_BATCH], size_t room_bytes)
{
    struct batch b;
    for (size_t i = 0; i < SOCKETS_BATCH; i++)
        batch_set(&b, i, batch[i].bytes, room_bytes, sizeof b.peers[i]);
    const int count = recvmmsg(fd, b.heads, SOCKETS_BATCH, 0, NULL);
    for (int i = 0; i < count; i++) {
        batch[i].size = b.heads[i].msg_len;
        from_kernel(&b.peers[i], &batch[i].peer);
    }
    return count > 0 ? (size_t)count : 0;
}

void sockets_send(int fd, const struct datagram *batch, size_t count)
{
    struct batch b;
    for (size_t i = 0; i < count; i++)
        batch_set(&b, i, batch[i].bytes, batch[i].size, to_kernel(&batch[i].peer, &b.peers[i]));
    for (size_t at = 0; at < count;) {
        const long sent = sendmmsg_at_once(fd, b.heads + at, count - at);
        at += sent > 0 ? (size_t)sent : 1;
    }
}

static int set_guard(int fd, const struct net_addr *peer, const struct socket_guard *guard, struct err *err)
{
    union address k;
    const socklen_t size = to_kernel(peer, &k);
    const bool six = peer->family == 6;
    const int level = six ? IPPROTO_IPV6 : IPPROTO_IP;
    struct tcp_md5sig key = {.tcpm_keylen = (uint16_t)guard->md5_key.n};
    ASSERT(guard->md5_key.n <= sizeof key.tcpm_key);
    memcpy(&key.tcpm_addr, &k, size);
    memcpy(key.tcpm_key, guard->md5_key.p, guard->md5_key.n);
    if (key.tcpm_keylen && setsockopt(fd, IPPROTO_TCP, TCP_MD5SIG, &key, sizeof key) < 0)
        return err_set_errno(err, "a password needs a kernel with CONFIG_TCP_MD5SIG");
    if (setsockopt(fd, level, six ? IPV6_UNICAST_HOPS : IP_TTL, &guard->ttl, sizeof(int)) < 0 ||
        setsockopt(fd, level, six ? IPV6_MINHOPCOUNT : IP_MINTTL, &guard->least_ttl, sizeof(int)) < 0)
        return err_set_errno(err, "setting the TTL limit");
    return 0;
}

/* A socket has one limit of hops for all its peers, so each SYN is kept and looked at later. */
int sockets_expect(int listener, const struct net_addr *peer, const struct socket_guard *guard, struct err *err)
{
    set_option(listener, IPPROTO_TCP, TCP_SAVE_SYN);
    return set_guard(listener, peer, &(struct socket_guard){guard->md5_key, guard->ttl, 0}, err);
}

int sockets_admit(int fd, const struct net_addr *peer, const struct socket_guard *guard, struct err *err)
{
    enum { IPV4_TTL_AT = 8, IPV6_HOPS_AT = 7 };
    uint8_t syn[512] = {0};
    socklen_t size = sizeof syn;
    getsockopt(fd, IPPROTO_TCP, TCP_SAVED_SYN, syn, &size);
    if (syn[peer->family == 6 ? IPV6_HOPS_AT : IPV4_TTL_AT] < guard->least_ttl)
        return err_set(err, E_PERM, "it is too many hops away, or does not send with a TTL of 255");
    return set_guard(fd, peer, guard, err);
}

int sockets_connect_guarded(const struct net_addr *to, const struct socket_guard *guard, int *ret_fd,
                            struct err *err)
{
    union address k;
    const socklen_t size = to_kernel(to, &k);
    const int fd = open_socket(to, SOCK_STREAM);
    if (fd < 0)
        return err_set_errno(err, "socket");
    set_option(fd, IPPROTO_TCP, TCP_NODELAY);
    int rc = set_guard(fd, to, guard, err);
    if (rc == 0 && connect(fd, &k.any, size) < 0 && errno != EINPROGRESS)
        rc = err_set_errno(err, "connecting");
    if (rc < 0)
        close(fd);
    else
        *ret_fd = fd;
    return rc;
}

bool sockets_was_translated(int fd)
{
    enum { ORIGINAL_DST = 80 }; /* SO_ORIGINAL_DST and IP6T_SO_ORIGINAL_DST of netfilter */
    union address k;
    struct net_addr local, original;
    socklen_t size = sizeof k;
    if (getsockname(fd, &k.any, &size) < 0)
        return false;
    from_kernel(&k, &local);
    if (getsockopt(fd, local.family == 6 ? IPPROTO_IPV6 : IPPROTO_IP, ORIGINAL_DST, &k, &size) < 0)
        return false;
    from_kernel(&k, &original);
    return original.port != local.port || !net_addr_same_ip(&original, &local);
}

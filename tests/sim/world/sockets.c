/*
 * IPv4 sockets. TCP runs on streams.h, with Linux's retries and timeouts; for UDP see datagrams.c.
 * An address outside 10.0.0.0/24, such as a pod bridge's, belongs to the machine that last bound
 * it.
 */
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "kernel.h"

enum { LAN = 0x0a000000, EPHEMERAL_PORT = 32768, ROUTES_MAX = 64, TIMEOUT_S = 120 };

struct socket {
    struct file file;
    struct list link; /* of a listener */
    struct machine *machine;
    struct net net;
    enum { IDLE, LISTENING, CONNECTING, CONNECTED, FAILED } state;
    int stream; /* -1: none */
    int peer, error, user_timeout_ms;
    bool datagrams, filtered, probe;
    struct sockaddr_in local, remote;
    int64_t opened_ns, retry_ns;
    struct udp_port udp;
};

static struct list listeners = {&listeners, &listeners};
static struct route {
    in_addr_t address;
    int machine;
} routes[ROUTES_MAX];

static bool is_loopback(const struct sockaddr_in *a)
{
    return ntohl(a->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

static bool is_foreign(const struct sockaddr_in *a)
{
    return a->sin_addr.s_addr && !is_loopback(a) && ntohl(a->sin_addr.s_addr) >> 8 != LAN >> 8;
}

static struct route *route_to(const struct sockaddr_in *a)
{
    struct route *r = routes;
    while (r->address && r->address != a->sin_addr.s_addr)
        if (++r == routes + ROUTES_MAX)
            unsupported("more addresses than", ROUTES_MAX);
    return r;
}

/* -1: there is none. */
static int machine_at(const struct socket *s, const struct sockaddr_in *a)
{
    if (is_foreign(a))
        return route_to(a)->address ? route_to(a)->machine : -1;
    for (int i = 0; i < WORLD_MACHINES; i++)
        if (machine_sockaddr(i, 0).sin_addr.s_addr == a->sin_addr.s_addr)
            return i;
    return is_loopback(a) ? s->machine->number : -1;
}

/* ---- connections ---- */

static void close_stream(struct socket *s)
{
    if (s->stream >= 0)
        s->net.ops->close(s->net.ctx, s->stream);
    s->stream = -1;
}

static unsigned fail_socket(struct socket *s, int error)
{
    close_stream(s);
    s->state = FAILED;
    s->error = error;
    return POLLIN | POLLOUT | POLLERR | POLLHUP;
}

static void send_syn(struct socket *s)
{
    /* A probe never completes its handshake, so no server sees it, as with a closed port. */
    const struct net_addr to = world_address(s->peer, s->probe ? 0 : ntohs(s->remote.sin_port));
    close_stream(s);
    s->net.ops->connect(s->net.ctx, &to, &s->stream);
    s->retry_ns = sim.now_ns + MAX(2 * SECOND, sim.now_ns - s->opened_ns);
}

static int64_t timeout_at(const struct socket *s)
{
    const int64_t since_ns = s->state == CONNECTING
                                 ? s->opened_ns
                                 : MIN(s->machine->cut_since_ns[s->peer],
                                       kernel.machines[s->peer].cut_since_ns[s->machine->number]);
    if (s->state == LISTENING || since_ns == NEVER)
        return NEVER;
    return MAX(since_ns, s->opened_ns) +
           (s->user_timeout_ms ? s->user_timeout_ms * MS : TIMEOUT_S * SECOND);
}

static unsigned socket_events(struct file *f)
{
    struct socket *s = (struct socket *)f;
    int64_t *next_ns = &kernel.current->next_ns;
    if (s->datagrams)
        return POLLOUT | (udp_is_readable(&s->udp) ? POLLIN : 0);
    if (s->stream < 0)
        return s->state == FAILED ? fail_socket(s, s->error) : 0;
    const unsigned events =
        streams_events(kernel.streams, s->machine->number, s->stream, f, next_ns);
    if (s->state == CONNECTING && events) {
        if (s->net.ops->connect_result(s->net.ctx, s->stream) < 0)
            return fail_socket(s, ECONNREFUSED);
        s->state = CONNECTED;
        return socket_events(f);
    }
    const int64_t timeout_ns = timeout_at(s),
                  retry_ns = s->state == CONNECTING ? s->retry_ns : NEVER;
    if (timeout_ns <= sim.now_ns)
        return fail_socket(s, ETIMEDOUT);
    if (retry_ns <= sim.now_ns) {
        send_syn(s);
        return socket_events(f);
    }
    *next_ns = MIN(*next_ns, MIN(timeout_ns, retry_ns));
    return (events & POLL_IN ? POLLIN : 0) | (events & POLL_OUT ? POLLOUT : 0) |
           (events & POLL_ERR ? POLLERR | POLLHUP : 0);
}

static long check_connected(struct socket *s)
{
    if (s->state == CONNECTING || (s->state == CONNECTED && timeout_at(s) <= sim.now_ns))
        socket_events(&s->file);
    if (s->state == FAILED)
        return -s->error;
    return s->state == CONNECTED ? 0 : s->state == CONNECTING ? -EAGAIN : -ENOTCONN;
}

static long socket_read(struct file *f, struct transfer *t)
{
    struct socket *s = (struct socket *)f;
    if (s->datagrams)
        return udp_receive(&s->udp, t);
    long n = check_connected(s), done = 0;
    if (n < 0)
        return n;
    while ((size_t)done < t->n && (n = s->net.ops->read(s->net.ctx, s->stream, (char *)t->p + done,
                                                        t->n - (size_t)done)) > 0)
        done += n;
    return done || !n ? done : n == -E_AGAIN ? -EAGAIN : -ECONNRESET;
}

static long socket_write(struct file *f, struct transfer *t)
{
    struct socket *s = (struct socket *)f;
    long n = s->datagrams ? udp_send(&s->udp, t) : check_connected(s);
    if (n || !t->n)
        return n;
    n = s->net.ops->write(s->net.ctx, s->stream, t->p, t->n);
    return n >= 0 ? n : n == -E_AGAIN ? -EAGAIN : -ECONNRESET;
}

static void socket_close(struct file *f)
{
    struct socket *s = (struct socket *)f;
    close_stream(s);
    udp_close(&s->udp);
    list_remove(&s->link);
}

static const struct file_ops socket_ops = {socket_read, socket_write, socket_events, socket_close,
                                           .is_socket = true};

static void stream_changed(int machine, void *file, int64_t at_ns)
{
    if (file)
        file_notify(file, at_ns);
    else if (machine == WORKSTATION)
        thread_wake(kernel.api_thread, at_ns);
}

void sockets_init(void)
{
    kernel.streams = streams_new(prng_next(&sim.entropy), &sim.now_ns);
    streams_window(kernel.streams, kernel.options.window_bytes);
    streams_on_change(kernel.streams, stream_changed);
}

/* ---- system calls ---- */

static struct socket *socket_new(int flags)
{
    struct socket *s = file_new(&socket_ops, sizeof *s, O_RDWR | (flags & O_NONBLOCK));
    list_init(&s->link);
    s->machine = caller()->machine;
    s->net = streams_net(kernel.streams, s->machine->number);
    s->stream = -1;
    s->opened_ns = sim.now_ns;
    return s;
}

static long sys_socket(const union argument *a)
{
    struct file *other = a[0].i == AF_NETLINK  ? netlink_new(a[2].i, a[1].i & O_NONBLOCK)
                         : a[0].i == AF_PACKET ? packet_socket_new(a[1].i & O_NONBLOCK)
                                               : NULL;
    if (other)
        return descriptor_add(caller(), other, a[1].i);
    if (a[0].i != AF_INET)
        return -EAFNOSUPPORT;
    struct socket *s = socket_new(a[1].i);
    s->datagrams = (a[1].i & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM;
    return descriptor_add(caller(), &s->file, a[1].i);
}

static struct socket *socket_of(int fd)
{
    struct socket *s = descriptor_get(fd, &socket_ops);
    if (!s)
        unsupported("this call on the descriptor", fd);
    return s;
}

static unsigned ephemeral_port(void)
{
    return EPHEMERAL_PORT + (unsigned)kernel_jitter(EPHEMERAL_PORT);
}

static long sys_bind(const union argument *a)
{
    const struct sockaddr_in *at = a[1].p;
    if (at->sin_family == AF_NETLINK || at->sin_family == AF_PACKET)
        return 0;
    struct socket *s = socket_of(a[0].i), *l;
    LIST_EACH (l, &listeners, link)
        if (!s->datagrams && l->machine == s->machine && l->local.sin_port == at->sin_port &&
            l->local.sin_addr.s_addr == at->sin_addr.s_addr)
            return -EADDRINUSE;
    s->local = *at;
    if (!at->sin_port)
        s->local.sin_port = htons((uint16_t)ephemeral_port());
    if (s->datagrams)
        udp_bind(&s->udp, &s->file, &s->local);
    if (is_foreign(at))
        *route_to(at) = (struct route){at->sin_addr.s_addr, s->machine->number};
    return 0;
}

/* A listener with a filter only shows that a path works, which a refusal does too. */
static long sys_listen(const union argument *a)
{
    struct socket *s = socket_of(a[0].i);
    if (s->state == LISTENING)
        return 0;
    s->state = LISTENING;
    list_push_back(&listeners, &s->link);
    if (!s->filtered && !is_foreign(&s->local))
        s->stream = streams_listen(kernel.streams, s->machine->number, ntohs(s->local.sin_port));
    return 0;
}

static long put_address(const struct sockaddr_in *address, const union argument *a)
{
    socklen_t *size = a[2].p;
    if (a[1].p) {
        memcpy(a[1].p, address, MIN(*size, sizeof *address));
        *size = sizeof *address;
    }
    return 0;
}

static long sys_accept(const union argument *a)
{
    struct socket *l = socket_of(a[0].i);
    struct net_addr from;
    int stream;
    while (l->stream < 0 || l->net.ops->accept(l->net.ctx, l->stream, &stream, &from) < 0) {
        if (l->file.flags & O_NONBLOCK)
            return -EAGAIN;
        file_events(&l->file);
        thread_wait(NEVER);
    }
    const int flags = kernel.current->call == SYS_accept4 ? a[3].i : 0;
    struct socket *s = socket_new(flags);
    s->state = CONNECTED;
    s->stream = stream;
    s->peer = streams_peer(kernel.streams, s->machine->number, stream);
    s->local = machine_sockaddr(s->machine->number, ntohs(l->local.sin_port));
    s->remote = machine_sockaddr(s->peer, ephemeral_port());
    put_address(&s->remote, a);
    return descriptor_add(caller(), &s->file, flags);
}

static long sys_connect(const union argument *a)
{
    struct socket *s = socket_of(a[0].i);
    const int peer = machine_at(s, a[1].p);
    s->remote = *(const struct sockaddr_in *)a[1].p;
    s->local = machine_sockaddr(s->machine->number, ephemeral_port());
    if (is_loopback(&s->remote))
        s->local.sin_addr = s->remote.sin_addr;
    if (s->datagrams || peer < 0)
        return s->datagrams ? 0 : -EHOSTUNREACH;
    s->peer = peer;
    s->state = CONNECTING;
    send_syn(s);
    if (s->file.flags & O_NONBLOCK)
        return -EINPROGRESS;
    while (!file_events(&s->file))
        thread_wait(NEVER);
    return check_connected(s);
}

static long sys_shutdown(const union argument *a)
{
    struct socket *s = socket_of(a[0].i);
    if (a[1].i != SHUT_WR)
        unsupported("the mode", a[1].i);
    return s->state == CONNECTED ? s->net.ops->shutdown_write(s->net.ctx, s->stream) : -ENOTCONN;
}

static long get_name(const union argument *a)
{
    const struct socket *s = descriptor_get(a[0].i, &socket_ops);
    if (!s)
        return -EOPNOTSUPP;
    return put_address(kernel.current->call == SYS_getsockname ? &s->local : &s->remote, a);
}

static long sys_setsockopt(const union argument *a)
{
    struct socket *s = descriptor_get(a[0].i, &socket_ops);
    if (s && a[1].i == IPPROTO_TCP && a[2].i == TCP_USER_TIMEOUT)
        s->user_timeout_ms = *(const int *)a[3].p;
    if (s && a[1].i == SOL_SOCKET && a[2].i == SO_ATTACH_FILTER)
        s->filtered = true;
    if (s && a[1].i == IPPROTO_TCP && a[2].i == TCP_QUICKACK)
        s->probe = !*(const int *)a[3].p;
    return 0;
}

static long sys_getsockopt(const union argument *a)
{
    struct socket *s = descriptor_get(a[0].i, &socket_ops);
    if (s)
        check_connected(s);
    if (a[1].i == SOL_SOCKET && a[2].i == SO_ERROR)
        *(int *)a[3].p = s ? s->error : 0;
    else if (s && a[1].i == IPPROTO_TCP && a[2].i == TCP_INFO)
        ((struct tcp_info *)a[3].p)->tcpi_state =
            s->state == CONNECTING ? TCP_SYN_SENT : TCP_ESTABLISHED;
    else
        return -ENOPROTOOPT;
    return 0;
}

const struct system_call socket_calls[] = {
    {SYS_socket, sys_socket},         {SYS_bind, sys_bind},
    {SYS_listen, sys_listen},         {SYS_accept, sys_accept},
    {SYS_accept4, sys_accept},        {SYS_connect, sys_connect},
    {SYS_shutdown, sys_shutdown},     {SYS_getsockname, get_name},
    {SYS_getpeername, get_name},      {SYS_setsockopt, sys_setsockopt},
    {SYS_getsockopt, sys_getsockopt}, {0},
};

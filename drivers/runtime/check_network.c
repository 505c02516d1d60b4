/* See check_network.h. */
#include "drivers/runtime/check_network.h"

#include <net/if.h>

#include "drivers/net/socket/socket_int.h"
#include "drivers/netif/repair.h"
#include "drivers/runtime/network_watch.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/syn_filter.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/owned.h"
#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/check_socket.h"

enum { BACKLOG = 64, VETH_DEFAULT_MTU = 1500 };

static int open_in(int namespace_fd, enum check_socket_kind kind, uint8_t family, int *ret_fd)
{
    static const int types[CHECK_SOCKET_KINDS] = {[CHECK_SOCKET_ECHO] = SOCK_RAW,
                                                  [CHECK_SOCKET_UDP] = SOCK_DGRAM,
                                                  [CHECK_SOCKET_TCP] = SOCK_STREAM};
    const int icmp = family == 6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP;
    return netlink_socket_in(namespace_fd, family == 6 ? AF_INET6 : AF_INET,
                             types[kind] | SOCK_NONBLOCK, kind == CHECK_SOCKET_ECHO ? icmp : 0,
                             ret_fd);
}

static int create_namespace(int *ret_fd, struct err *err)
{
    int own, rc = 0;
    if (process_namespace_open(0, "net", &own) < 0)
        return err_set_errno(err, "opening the host's network namespace");
    const bool left = process_unshare(PROCESS_NEW_NET) == 0;
    if (!left || process_namespace_open(0, "net", ret_fd) < 0)
        rc = err_set_errno(err, "creating a network namespace");
    const bool returned = !left || process_enter(own, PROCESS_NEW_NET) == 0;
    ASSERT(returned);
    close(own);
    return rc;
}

static int start_listener(struct check_network *c, size_t i, struct err *err)
{
    const struct net_addr any = {.family = c->addrs[i].family, .port = CHECK_SOCKET_PORT};
    union address k;
    if (open_in(c->namespace_fd, CHECK_SOCKET_TCP, any.family, &c->listeners[i]) < 0)
        return err_set_errno(err, "opening a socket");
    const int fd = c->listeners[i];
    if (any.family == 6)
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY);
    if (syn_filter_attach(fd) < 0 || bind(fd, &k.any, to_kernel(&any, &k)) < 0 ||
        listen(fd, BACKLOG) < 0)
        return err_set_errno(err, "listening for other nodes' checks");
    return 0;
}

void check_network_close(struct engine *e)
{
    struct check_network *c = e->check_network;
    struct err err = {0};
    if (!c)
        return;
    if (netif_pod_detach(CHECK_NETWORK_UID, &err) < 0)
        log_warn("removing the link of the path checks: %s", err.text);
    const int fds[] = {c->listeners[0], c->listeners[1], c->namespace_fd};
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    mem_free(c);
    e->check_network = NULL;
}

static int create(struct engine *e, const struct check_network *wanted, struct err *err)
{
    check_network_close(e);
    struct check_network *c = e->check_network = mem_alloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    *c = *wanted;
    int rc = create_namespace(&c->namespace_fd, err);
    for (size_t i = 0; i < c->addr_count && rc == 0; i++)
        rc = start_listener(c, i, err);
    if (rc == 0)
        rc = netif_pod_attach(CHECK_NETWORK_UID, c->namespace_fd, c->addrs, c->addr_count, err);
    if (rc < 0)
        check_network_close(e);
    return rc;
}

void check_network_restore(struct engine *e)
{
    const struct check_network *c = e->check_network;
    struct err err = {0};
    int rc = c ? netif_pod_restore(CHECK_NETWORK_UID, &err) : 0;
    if (rc == -E_NOT_FOUND)
        rc = netif_pod_attach(CHECK_NETWORK_UID, c->namespace_fd, c->addrs, c->addr_count, &err);
    if (rc < 0) /* the next check_attach tries again, and reports a failure */
        check_network_close(e);
}

static size_t count_shared(const struct check_network *c, const struct net_addr *addrs, size_t n)
{
    size_t shared = 0;
    for (size_t i = 0; i < c->addr_count; i++)
        for (size_t k = 0; k < n; k++)
            shared += net_addr_same_ip(&c->addrs[i], &addrs[k]);
    return shared;
}

void check_network_yield(const struct sandbox *p)
{
    if (p->e->check_network && count_shared(p->e->check_network, p->addrs, p->addr_count))
        check_network_close(p->e);
}

static void name_wrong_link(int fd, const struct net_addr *pod, char name[IF_NAMESIZE])
{
    int index;
    bool direct;
    if (owned_way(fd, netif_ip(pod), &index, &direct, NULL) < 0 ||
        !if_indextoname((unsigned)index, name) || cstr_eq(name, NETIF_BRIDGE))
        name[0] = '\0';
}

void check_network_attach(void *self, const struct net_addr addrs[2], runtime_done_fn *done,
                          void *ctx)
{
    struct engine *e = self;
    const struct check_network *c = e->check_network;
    struct check_network wanted = {.namespace_fd = -1,
                                   .listeners = {-1, -1},
                                   .addrs = {addrs[0], addrs[1]},
                                   .addr_count = addrs[1].family ? 2 : 1};
    struct err err = {0};
    struct check_hints hints[2] = {network_watch_hints(e->network_watch, false),
                                   network_watch_hints(e->network_watch, true)};
    struct buf text CLEANUP_BUF;
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, &err);
    if (rc == 0) {
        wanted.mtu = netif_pod_mtu(fd);
        for (size_t i = 0; i < wanted.addr_count; i++)
            name_wrong_link(fd, &addrs[i], hints[i].wrong_link);
        close(fd);
        if (!c || c->mtu != wanted.mtu || c->addr_count != wanted.addr_count ||
            count_shared(c, addrs, c->addr_count) != c->addr_count)
            rc = create(e, &wanted, &err);
    }
    buf_init(&text, 2 * sizeof hints);
    buf_printf(&text, "%u", wanted.mtu ? wanted.mtu : VETH_DEFAULT_MTU);
    for (size_t i = 0; i < 2; i++) {
        buf_printf(&text, ":%s", hints[i].wrong_link);
        for (int flow = 0; flow < CHECK_FLOWS; flow++)
            buf_printf(&text, ":%s", hints[i].chains[flow]);
    }
    if (rc == 0 && text.failed)
        rc = err_set(&err, E_NOMEM, "out of memory");
    done(ctx, &(struct runtime_result){rc, rc < 0 ? err.text : buf_cstr(&text)});
}

/* *ret_fd is -1 if the kernel has no route. */
static int open_connected(int namespace_fd, const struct check_socket *request, int *ret_fd,
                          struct err *err)
{
    static const struct linger reset = {.l_onoff = 1};
    union address k;
    int fd;
    if (open_in(namespace_fd, request->kind, request->to.family, &fd) < 0)
        return err_set_errno(err, "opening a socket");
    if (setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) < 0) {
        const int rc = err_set_errno(err, "SO_LINGER");
        close(fd);
        return rc;
    }
    if (connect(fd, &k.any, to_kernel(&request->to, &k)) < 0 && errno != EINPROGRESS) {
        close(fd);
        fd = -1;
    }
    *ret_fd = fd;
    return 0;
}

void check_network_socket(void *self, const struct check_socket *request, runtime_streams_fn *done,
                          void *ctx)
{
    const struct check_network *c = ((struct engine *)self)->check_network;
    struct runtime_streams s = {.in = -1, .out = -1, .error = -1};
    struct err err = {0};
    const int rc =
        request->from_pod && !c
            ? err_set(&err, E_NOT_FOUND, "the checks have no network namespace")
            : open_connected(request->from_pod ? c->namespace_fd : -1, request, &s.out, &err);
    if (rc < 0)
        engine_streams_failed(done, ctx, rc, err.text);
    else
        done(ctx, &(struct runtime_result){0, ""}, &s);
}

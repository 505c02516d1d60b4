/* The cluster's network namespaces, and its sockets on the host. The router masquerades what leaves
 * through its tap, because pasta serves one address. */
#include <errno.h>

#include "drivers/dev/dev_int.h"
#include "drivers/net/socket/socket.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define BRIDGE "nodes"

enum {
    PREFIX_LENGTH = 24,
    FIRST_NODE = 11,
    BACKLOG = 1024,
    DNS_PORT = 53,
    LINK_NAME_BYTES = 16,
    SOURCE_NAT_PRIORITY = 100,
};

static struct net_addr parsed(const char *text, uint16_t port)
{
    struct net_addr a = {0};
    const int rc = net_addr_parse(str_of(text), false, &a);
    ASSERT(rc == 0);
    a.port = port;
    return a;
}

static struct net_addr in_network(unsigned number, uint16_t port)
{
    struct net_addr a = parsed(DEV_NETWORK "0", port);
    a.ip[3] = (uint8_t)number;
    return a;
}

struct net_addr dev_loopback(uint16_t port)
{
    return parsed("127.0.0.1", port);
}

struct net_addr dev_node_address(unsigned index, uint16_t port)
{
    return in_network(FIRST_NODE + index, port);
}

int dev_open_port(const struct net_addr *at, bool udp, int *ret_fd)
{
    const struct net_ops *net = net_socket().ops;
    return udp ? net->udp_open(NULL, at, ret_fd) : net->listen(NULL, at, BACKLOG, ret_fd);
}

/* ---- on the host ---- */

void dev_listeners_close(struct dev_listeners *l)
{
    while (l->count)
        fd_close(l->fds[--l->count]);
}

static int explain_listen(const struct dev_port *p, struct err *err)
{
    if (errno == EACCES)
        return err_set(err, E_PERM,
                       "only root may publish port %u: choose one from 1024, or run: sudo sysctl "
                       "net.ipv4.ip_unprivileged_port_start=%u",
                       p->host, p->host);
    if (errno == EADDRINUSE)
        return err_set(err, E_BUSY, "%s port %u of 127.0.0.1 is in use: publish another one",
                       p->udp ? "UDP" : "TCP", p->host);
    return err_set_errno(err, "cannot listen on port %u of 127.0.0.1", p->host);
}

int dev_listen(const struct dev_ports *published, uint16_t api_port,
               struct dev_listeners *ret_listeners, struct err *err)
{
    struct dev_listeners l = {0};
    struct net_addr api = dev_loopback(api_port), any = dev_loopback(0);
    int rc = 0;
    for (const struct dev_port *p = published->all; rc == 0 && l.count < published->count; p++) {
        const struct net_addr at = dev_loopback(p->host);
        rc = dev_open_port(&at, p->udp, &l.fds[l.count]) < 0 ? explain_listen(p, err) : 0;
        l.count += rc == 0;
    }
    if (rc == 0 && dev_open_port(&api, false, &l.fds[l.count]) < 0 &&
        dev_open_port(&any, false, &l.fds[l.count]) < 0)
        rc = err_set_errno(err, "cannot listen on 127.0.0.1");
    if (rc == 0 && net_socket().ops->local_addr(NULL, l.fds[l.count++], &api) < 0)
        rc = err_set_errno(err, "cannot find the API's port");
    l.api_port = api.port;
    if (rc < 0)
        dev_listeners_close(&l);
    else
        *ret_listeners = l;
    return rc;
}

/* ---- in the namespaces ---- */

static int link_start(int fd, const char *name, int *ret_index, struct err *err)
{
    const int rc = route_link_index(fd, name, ret_index, err);
    return rc < 0 ? rc : route_link_up(fd, *ret_index, err);
}

static int add_address(int fd, int index, struct net_addr a, struct err *err)
{
    return route_address_add(fd, index, (struct route_ip){4, a.ip, PREFIX_LENGTH}, false, err);
}

static int link_configure(int fd, const char *name, struct net_addr own, struct net_addr gateway,
                          struct err *err)
{
    int index, rc = link_start(fd, name, &index, err);
    if (rc < 0 || (rc = add_address(fd, index, own, err)) < 0)
        return rc;
    return route_add(fd, index, (struct route_ip){0}, (struct route_ip){4, gateway.ip, 32}, err);
}

/* Moves this process into a new one. */
static int namespace_create(int *ret_fd, int *ret_netlink, struct err *err)
{
    int index;
    if (process_unshare(PROCESS_NEW_NET) < 0 || process_namespace_open(0, "net", ret_fd) < 0)
        return err_set_errno(err, "cannot create a network namespace");
    const int rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, ret_netlink, err);
    return rc < 0 ? rc : link_start(*ret_netlink, "lo", &index, err);
}

static int add_outward(struct dev_network *n, struct net_addr at, struct dev_forward f)
{
    char text[NET_ADDR_TEXT];
    if (dev_open_port(&at, f.udp, &f.fd) < 0)
        return err_set_errno(&n->err, "cannot listen on %s", net_addr_format(&at, true, text));
    n->outward[n->outward_count++] = f;
    return 0;
}

static int add_host_ports(struct dev_network *n, const struct dev_ports *ports, struct net_addr at)
{
    int rc = 0;
    for (const struct dev_port *p = ports->all; rc == 0 && p < ports->all + ports->count; p++) {
        at.port = p->cluster;
        rc = add_outward(n, at, (struct dev_forward){.udp = p->udp, .to = dev_loopback(p->host)});
    }
    return rc;
}

static int masquerade(struct err *err)
{
    struct nft n;
    nft_begin(&n, 4, "keelson-dev");
    nft_table(&n);
    nft_base_chain(&n, "postrouting", "nat", NFT_HOOK_POSTROUTING, SOURCE_NAT_PRIORITY);
    nft_rule(&n, "postrouting");
    nft_load_output_name(&n, 0);
    nft_compare(&n, 0, true, (char[LINK_NAME_BYTES]){DEV_UPLINK}, LINK_NAME_BYTES);
    nft_masquerade(&n);
    nft_rule_end(&n);
    const int rc = nft_commit(&n, err);
    nft_done(&n);
    return rc < 0 ? rc : file_put("/proc/sys/net/ipv4/ip_forward", "1", err);
}

/* The router has an address for each of the host's name servers, so that nodes can fail over. */
static int set_up_router(const struct dev_plan *plan, struct dev_network *n, int fd,
                         int *ret_bridge)
{
    CLEANUP_FD int tap = -1;
    struct err *err = &n->err;
    int rc = route_bridge_make(fd, BRIDGE, err);
    if (rc == 0)
        rc = link_start(fd, BRIDGE, ret_bridge, err);
    for (unsigned i = 0; rc == 0 && i < DEV_NAME_SERVERS; i++) {
        const struct net_addr at = in_network(1 + i, DNS_PORT);
        rc = add_address(fd, *ret_bridge, at, err);
        for (int udp = 0; rc == 0 && udp < 2; udp++)
            rc = add_outward(n, at, (struct dev_forward){.udp = udp, .name_server = i});
    }
    if (rc < 0 || (rc = add_host_ports(n, &plan->host_ports, in_network(1, 0))) < 0 ||
        (rc = link_open_tap(DEV_UPLINK, &tap, err)) < 0 || (rc = masquerade(err)) < 0)
        return rc;
    return link_configure(fd, DEV_UPLINK, parsed(DEV_UPLINK_IP, 0), parsed(DEV_PASTA_IP, 0), err);
}

static int add_node(const struct dev_plan *plan, struct dev_network *n, unsigned index, int router,
                    int bridge)
{
    CLEANUP_FD int own = -1;
    struct err *err = &n->err;
    char name[LINK_NAME_BYTES];
    int *port = &n->node_links[index], rc = namespace_create(&n->node_fds[index], &own, err);
    STR_MUST_FORMAT(name, sizeof name, "node%u", index + 1);
    if (rc < 0 || (rc = route_veth_make(router, name, n->node_fds[index], "eth0", 0, err)) < 0 ||
        (rc = link_start(router, name, port, err)) < 0 ||
        (rc = route_link_master(router, *port, bridge, err)) < 0 ||
        (rc = link_configure(own, "eth0", dev_node_address(index, 0), in_network(1, 0), err)) < 0)
        return rc;
    return add_host_ports(n, &plan->host_ports, dev_loopback(0));
}

static int create_all(const void *ctx, void *result)
{
    const struct dev_plan *plan = ctx;
    struct dev_network *n = result;
    int bridge = 0, rc = namespace_create(&n->router_fd, &n->netlink_fd, &n->err);
    if (rc == 0)
        rc = set_up_router(plan, n, n->netlink_fd, &bridge);
    for (unsigned i = 0; rc == 0 && i < plan->nodes; i++)
        rc = add_node(plan, n, i, n->netlink_fd, bridge);
    return rc < 0;
}

/* In a child, because root of a user namespace cannot return to the host's network. */
int dev_network_create(const struct dev_plan *plan, struct dev_network *network, struct err *err)
{
    const struct subprocess_function f = {.name = "the network's setup",
                                          .fn = create_all,
                                          .ctx = plan,
                                          .namespaces = PROCESS_SHARE_FILES};
    const int status = subprocess_call(&f, network, sizeof *network, err);
    if (network->err.code)
        return err_set(err, network->err.code, "cannot set up the network: %s", network->err.text);
    return status > 0 ? -E_IO : status;
}

int dev_network_connect(const struct dev_network *network, unsigned index, bool connected,
                        struct err *err)
{
    const int fd = network->netlink_fd, link = network->node_links[index];
    return connected ? route_link_up(fd, link, err) : route_link_down(fd, link, err);
}

/* See machine.h. */
#include "machine/init/machine.h"

#include <ctype.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "machine/node_ip/home.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/config/config.h"
#include "machine/config/config_sources.h"
#include "kernel-glue/netlink/address_list.h"
#include "lib/port/file.h"

static bool usable(const struct net_addr *a)
{
    if (a->family == 4)
        return a->ip[0] != 127 && a->ip[0] != 0 && !(a->ip[0] == 169 && a->ip[1] == 254);
    return a->family == 6 && ((a->ip[0] & 0xe0) == 0x20 || (a->ip[0] & 0xfe) == 0xfc); /* global, unique local */
}

static struct net_addr from_kernel(const struct sockaddr *sa)
{
    struct net_addr a = {0};
    if (sa && sa->sa_family == AF_INET) {
        a.family = 4;
        memcpy(a.ip, &((const struct sockaddr_in *)(const void *)sa)->sin_addr, 4);
    } else if (sa && sa->sa_family == AF_INET6) {
        a.family = 6;
        memcpy(a.ip, &((const struct sockaddr_in6 *)(const void *)sa)->sin6_addr, 16);
    }
    return a;
}

static struct net_prefix prefix_of(const struct ifaddrs *i)
{
    const struct net_addr mask = from_kernel(i->ifa_netmask);
    struct net_prefix p = {from_kernel(i->ifa_addr), 0};
    for (size_t n = 0; n < sizeof mask.ip; n++)
        p.bits += (unsigned)__builtin_popcount(mask.ip[n]);
    return p;
}

static bool leads_outside(const struct ifaddrs *link)
{
    return (link->ifa_flags & IFF_UP) && !str_starts(str_of(link->ifa_name), STR("keelson"));
}

/* Not a single address, such as that of cluster DNS or a cluster IP on a proxy's interface. */
static bool has_subnet(const struct ifaddrs *i)
{
    const struct net_prefix p = prefix_of(i);
    return !(i->ifa_flags & IFF_LOOPBACK) && p.bits < (p.addr.family == 6 ? 128u : 32u);
}

static bool has_address(const struct machine_net *n, const struct net_addr *a)
{
    for (size_t i = 0; i < n->addr_count; i++)
        if (net_addr_same_ip(&n->addrs[i], a))
            return true;
    return false;
}

void machine_net_of_host(const char *data_dir, struct machine_net *ret_net)
{
    const struct cluster_net cluster = cluster_net_stored(data_dir);
    struct address_input in = {.cluster = &cluster, .cluster_guessed = true, .node_ip = ""};
    struct address_state state = {.home = address_home_load(data_dir)};
    struct address_report report;
    struct address_list list;
    struct err err = {0};
    address_list_init(&list);
    if (address_list_read(&list, &err) < 0)
        log_warn("%s", err.text);
    in.kernel = address_list_get(&list);
    *ret_net = (struct machine_net){0};
    address_choose(&state, &in, ret_net, &report);
    address_list_done(&list);
}

bool machine_find_overlap(const struct net_prefix *cidr, const struct machine_net *only,
                          char ret_link[CONFIG_INTERFACE], struct net_prefix *ret_subnet)
{
    struct ifaddrs *list = NULL;
    bool found = false;
    if (getifaddrs(&list) < 0)
        return false;
    for (const struct ifaddrs *i = list; i && !found; i = i->ifa_next) {
        const struct net_prefix p = prefix_of(i);
        found = usable(&p.addr) && leads_outside(i) && has_subnet(i) && net_prefix_overlaps(&p, cidr) &&
                (!only || !only->addr_count || has_address(only, &p.addr));
        if (!found)
            continue;
        STR_MUST_FORMAT(ret_link, CONFIG_INTERFACE, "%s", i->ifa_name);
        *ret_subnet = (struct net_prefix){net_prefix_base(&p), p.bits};
    }
    freeifaddrs(list);
    return found;
}

static bool same_network(const struct net_addr *a, const struct net_addr *b, const struct net_addr *mask)
{
    if (a->family != b->family || a->family != mask->family)
        return false;
    for (int i = 0; i < (a->family == 6 ? 16 : 4); i++)
        if ((a->ip[i] ^ b->ip[i]) & mask->ip[i])
            return false;
    return true;
}

bool machine_link_of(const struct net_addr *addr, char ret_name[CONFIG_INTERFACE])
{
    struct ifaddrs *list = NULL;
    bool found = false;
    if (getifaddrs(&list) < 0)
        return false;
    for (struct ifaddrs *i = list; i && !found; i = i->ifa_next) {
        struct net_addr own = from_kernel(i->ifa_addr), mask = from_kernel(i->ifa_netmask);
        found = leads_outside(i) && usable(&own) && !net_addr_same_ip(&own, addr) && same_network(&own, addr, &mask);
        if (found)
            STR_MUST_FORMAT(ret_name, CONFIG_INTERFACE, "%s", i->ifa_name);
    }
    freeifaddrs(list);
    return found;
}

void machine_host_name(char ret_name[START_NAME])
{
    char name[256] = "";
    size_t n = 0;
    gethostname(name, sizeof name - 1);
    for (; name[n] && name[n] != '.' && n < START_NAME - 1; n++)
        ret_name[n] = (char)tolower((unsigned char)name[n]);
    ret_name[n] = 0;
    if (!config_name_ok(str_of(ret_name)))
        snprintf(ret_name, START_NAME, "keelson");
}

void machine_keep_name(int data_fd, bool configured, char name[START_NAME])
{
    char stored[START_NAME + 1];
    struct err err = {0};
    size_t n;
    bool valid = file_read(data_fd, NODE_NAME_FILE, stored, sizeof stored, &n, NULL) == 0 && config_node_name_ok(str_of(stored));
    if (valid && cstr_eq(stored, name))
        return;
    if (valid && !configured) {
        log_info("the host name is %s, but this node keeps its name %s; `name` in keelson.yaml renames it", name, stored);
        STR_MUST_COPY(name, START_NAME, str_of(stored));
    } else if (file_write_atomic(data_fd, NODE_NAME_FILE, str_of(name), 0644, &err) < 0) {
        log_warn("cannot store the node's name, so a new host name would rename it: %s", err.text);
    }
}

int machine_bind(const struct net_addr *at, bool stream, int *ret_fd, struct err *err)
{
    struct sockaddr_in in4 = {.sin_family = AF_INET, .sin_port = htons(at->port)};
    struct sockaddr_in6 in6 = {.sin6_family = AF_INET6, .sin6_port = htons(at->port)};
    char text[NET_ADDR_TEXT];
    int on = 1;
    memcpy(&in4.sin_addr, at->ip, 4);
    memcpy(&in6.sin6_addr, at->ip, 16);
    const struct sockaddr *sa = at->family == 6 ? (const struct sockaddr *)(const void *)&in6
                                                : (const struct sockaddr *)(const void *)&in4;
    int fd = socket(sa->sa_family, (stream ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return err_set_errno(err, "socket");
    setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof on);
    if (stream)
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, sa, at->family == 6 ? sizeof in6 : sizeof in4) < 0 || (stream && listen(fd, 1024) < 0)) {
        int rc = err_set_errno(err, "bind to %s", net_addr_format(at, true, text));
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}

int machine_hold(const struct net_addr *at, struct err *err)
{
    int fd, least = 1, rc = machine_bind(at, false, &fd, err);
    if (rc == 0) /* never read: full at once, and it stays so */
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &least, sizeof least);
    return rc;
}

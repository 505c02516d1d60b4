/* See machine.h. */
#include "init/machine.h"

#include <ctype.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/str_buffer.h"
#include "config/config.h"
#include "config/config_sources.h"
#include "config/node_ip.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/route.h"
#include "port/file.h"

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

/* The IPv6 address of a CNI plug-in's link to pods looks like any other. */
static bool leads_to_pods(const struct ifaddrs *all, const struct ifaddrs *link, const struct cluster_net *c)
{
    for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
        const struct net_addr a = from_kernel(i->ifa_addr);
        if (net_prefix_contains(&c->pods, &a) && cstr_eq(i->ifa_name, link->ifa_name))
            return true;
    }
    return false;
}

/* A host's addresses, best first. IN_PODS counts only while the pod CIDR is a guess. */
enum address_class { UNUSABLE, IPV4, IN_SERVICES, IN_PODS, IPV6 };

static enum address_class classify(const struct ifaddrs *all, const struct ifaddrs *i, const struct cluster_net *c)
{
    const struct net_addr a = from_kernel(i->ifa_addr);
    const struct net_addr former_dns = cluster_net_dns(&cluster_net_default); /* an earlier cluster may have left it */
    if (!usable(&a) || !leads_outside(i) || (!has_subnet(i) && net_addr_same_ip(&a, &former_dns)))
        return UNUSABLE;
    if (a.family == 6)
        return leads_to_pods(all, i, c) ? UNUSABLE : IPV6;
    if (net_prefix_contains(&c->services, &a))
        return has_subnet(i) ? IN_SERVICES : UNUSABLE;
    if (net_prefix_contains(&c->pods, &a))
        return has_subnet(i) ? IN_PODS : UNUSABLE;
    return IPV4;
}

static bool has_address(const struct machine_net *n, const struct net_addr *a)
{
    for (size_t i = 0; i < n->addr_count; i++)
        if (net_addr_same_ip(&n->addrs[i], a))
            return true;
    return false;
}

struct address_query {
    const struct cluster_net *cluster;
    bool guessed; /* the cluster's CIDRs are */
    struct net_addr but;
    struct node_ip selected;     /* these are added in any class */
    char link[CONFIG_INTERFACE]; /* its addresses come first in their class; or "" */
    char first_link[CONFIG_INTERFACE]; /* set to that of the first address */
};

static void add_address(struct address_query *q, const struct ifaddrs *i, struct machine_net *n)
{
    const struct net_addr a = from_kernel(i->ifa_addr);
    if (n->addr_count == MACHINE_MAX_ADDRS || net_addr_same_ip(&a, &q->but) || has_address(n, &a))
        return;
    if (!n->addr_count)
        STR_MUST_FORMAT(q->first_link, sizeof q->first_link, "%s", i->ifa_name);
    n->addrs[n->addr_count++] = a;
}

static void read_addresses(struct address_query *q, struct machine_net *n)
{
    struct ifaddrs *list = NULL;
    bool has_ipv4 = false;
    if (getifaddrs(&list) < 0)
        return;
    for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
        const struct net_addr a = from_kernel(i->ifa_addr);
        if (node_ip_matches(&q->selected, &a) && classify(list, i, q->cluster) != UNUSABLE)
            add_address(q, i, n);
    }
    for (enum address_class class = IPV4; class <= IPV6; class++) {
        if ((class != IPV6 && has_ipv4) || (class == IN_PODS && !q->guessed))
            continue;
        for (int any_link = 0; any_link < 2; any_link++)
            for (const struct ifaddrs *i = list; i; i = i->ifa_next)
                if ((any_link || cstr_eq(i->ifa_name, q->link)) && classify(list, i, q->cluster) == class)
                    add_address(q, i, n);
        for (size_t i = 0; i < n->addr_count; i++)
            has_ipv4 |= n->addrs[i].family == 4;
    }
    freeifaddrs(list);
}

static void take_search(struct machine_net *n, struct str domains)
{
    if (str_copy(n->search, sizeof n->search, domains))
        return;
    char *last = strrchr(n->search, ' ');
    *(last ? last : n->search) = 0;
    log_warn("the search line of resolv.conf is longer than %d characters: the last domains are left out",
             MACHINE_SEARCH - 1);
}

/* A file without servers does not replace one with servers. */
static void read_resolv_conf(const char *path, struct machine_net *to)
{
    char text[16384];
    size_t size;
    struct str rest, line;
    struct machine_net n = *to;
    if (file_read(FILE_HERE, path, text, sizeof text, &size, NULL) < 0)
        return;
    n.resolver_count = 0;
    rest = str_make(text, size);
    while (str_split(&rest, '\n', &line)) {
        struct net_addr a;
        line = str_trim(line);
        if (str_starts(line, STR("nameserver ")) && n.resolver_count < MACHINE_MAX_RESOLVERS &&
            net_addr_parse(str_trim(str_make(line.p + 11, line.n - 11)), false, &a) == 0)
            n.resolvers[n.resolver_count++] = a;
        else if (str_starts(line, STR("search ")))
            take_search(&n, str_trim(str_make(line.p + 7, line.n - 7)));
    }
    if (n.resolver_count || !to->resolver_count)
        *to = n;
}

/* Pods cannot reach the stub of systemd-resolved. While it has no upstream server, the stub stays. */
static void read_resolvers(struct machine_net *n)
{
    static const struct net_addr stubs[] = {{.family = 4, .ip = {127, 0, 0, 53}}, {.family = 4, .ip = {127, 0, 0, 54}}};
    bool stub = false;
    read_resolv_conf("/etc/resolv.conf", n);
    for (size_t i = 0; i < n->resolver_count; i++)
        stub |= net_addr_same_ip(&n->resolvers[i], &stubs[0]) || net_addr_same_ip(&n->resolvers[i], &stubs[1]);
    if (stub)
        read_resolv_conf("/run/systemd/resolve/resolv.conf", n);
}

static void find_default_link(char name[CONFIG_INTERFACE])
{
    struct err err = {0};
    int fd, index;
    name[0] = 0;
    if (netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, &err) < 0)
        return;
    if (route_default_link(fd, &index, &err) < 0 || !if_indextoname((unsigned)index, name))
        name[0] = 0;
    close(fd);
}

/* Sets q->link. False: the stored interface is unknown or has no address. It does not depend on node_ip, so
 * that the node returns to its address when a change of that key is reverted. */
static bool prefer_link(const char *data_dir, struct address_query *q)
{
    char path[START_PATH + sizeof NODE_INTERFACE_FILE], stored[2 * CONFIG_INTERFACE];
    struct machine_net n = {0};
    struct err err = {0};
    size_t size;
    STR_MUST_FORMAT(path, sizeof path, "%s/" NODE_INTERFACE_FILE, data_dir);
    if (file_read(FILE_HERE, path, stored, sizeof stored, &size, NULL) < 0)
        return false;
    if (size && str_copy(q->link, sizeof q->link, str_trim(str_make(stored, size)))) {
        read_addresses(q, &n);
        if (n.addr_count && cstr_eq(q->first_link, q->link))
            return true;
    }
    find_default_link(q->link);
    if (size)
        return false;
    read_addresses(q, &n);
    if (n.addr_count && file_write_atomic(FILE_HERE, path, str_of(q->first_link), 0644, &err) < 0)
        log_warn("cannot store which interface has the node IP: %s", err.text);
    return false;
}

void machine_note_new_node(int data_fd)
{
    struct err err = {0};
    if (!file_exists(data_fd, NODE_INTERFACE_FILE) && !file_exists(data_fd, "node") && !file_exists(data_fd, "store") &&
        file_write_atomic(data_fd, NODE_INTERFACE_FILE, STR(""), 0644, &err) < 0)
        log_warn("the node IP may not be that of the default route: %s", err.text);
}

void machine_net_of_node(const struct role_start *start, const char *node_ip, struct host_net *ret_net)
{
    struct address_query q = {.cluster = &start->cluster,
                              .guessed = start->join.role && !start->cluster_known,
                              .but = start->network.virtual_addr};
    struct host_net n = {.preferred = prefer_link(start->data_dir, &q)};
    n.preferred |= node_ip[0] && node_ip_parse(str_of(node_ip), &q.selected);
    read_addresses(&q, &n.net);
    if (node_ip_select(node_ip, &n.net, &n.problem) < 0)
        n.preferred = false;
    read_resolvers(&n.net);
    *ret_net = n;
}

void machine_net_of_host(const char *data_dir, struct machine_net *ret_net)
{
    const struct cluster_net cluster = cluster_net_stored(data_dir);
    *ret_net = (struct machine_net){0};
    read_addresses(&(struct address_query){.cluster = &cluster, .guessed = true}, ret_net);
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

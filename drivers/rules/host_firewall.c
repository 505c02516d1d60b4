/* See host_firewall.h. */
#include "drivers/rules/host_firewall.h"

#include <net/if.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/rules/tables.h"
#include "kernel-glue/netlink/forward_trace.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft.h"
#include "kernel-glue/netlink/owned.h"
#include "lib/base/str_buffer.h"

#define BLOCKS "the host's firewall drops %s in "

/* Reserved for documentation. No packet is sent. */
static const struct net_addr examples[] = {{.family = 4, .ip = {198, 51, 100, 1}},
                                           {.family = 6, .ip = {0x20, 1, 0x0d, 0xb8, [15] = 1}}};

static bool is_of_iptables(const struct trace_drop *d, const char *chain)
{
    return !cstr_eq(d->family, "inet") && cstr_eq(d->table, "filter") && cstr_eq(d->chain, chain);
}

bool host_firewall_is_legacy(void)
{
    return forward_trace_has_legacy(4) || forward_trace_has_legacy(6);
}

static int explain_iptables(const char *what, const char *program, const char *cidr,
                            struct err *err)
{
    return err_set(err, E_FORBIDDEN,
                   BLOCKS "the FORWARD chain of %s; allow the pod CIDR: %s -I FORWARD -s %s -j "
                          "ACCEPT; %s -I FORWARD -d %s -j ACCEPT",
                   what, program, program, cidr, program, cidr);
}

static int explain_nft(const char *what, const struct trace_drop *d, bool six, const char *cidr,
                       struct err *err)
{
    char chain[3 * TRACE_NAME_BYTES];
    const char *ip = six ? "ip6" : "ip";
    const bool iptables = is_of_iptables(d, "FORWARD");
    /* `ufw disable` deletes this chain, and leaves some others. */
    if (iptables &&
        nft_chain_exists(six ? 6 : 4, "filter", six ? "ufw6-user-forward" : "ufw-user-forward"))
        return err_set(err, E_FORBIDDEN,
                       BLOCKS "the FORWARD chain of ufw; allow the pod CIDR: ufw allow from %s; "
                              "ufw route allow from %s; ufw route allow to %s",
                       what, cidr, cidr, cidr);
    if (iptables)
        return explain_iptables(what, six ? "ip6tables" : "iptables", cidr, err);
    str_shorten_format(chain, sizeof chain, "%s %s %s", d->family, d->table, d->chain);
    if (cstr_eq(d->table, "firewalld"))
        return err_set(err, E_FORBIDDEN,
                       BLOCKS "chain %s; allow the pod CIDR: firewall-cmd --permanent "
                              "--zone=trusted --add-source=%s; firewall-cmd --reload",
                       what, chain, cidr);
    return err_set(err, E_FORBIDDEN,
                   BLOCKS "chain %s; allow the pod CIDR: nft insert rule %s %s saddr %s accept; "
                          "nft insert rule %s %s daddr %s accept",
                   what, chain, chain, ip, cidr, chain, ip, cidr);
}

static int check_packet(const char *what, const struct trace_packet *p, const char *cidr,
                        struct err *err)
{
    const bool six = p->from.family == 6;
    struct trace_drop drop;
    bool dropped = false;
    int rc = forward_trace_nft(p, TRACE_FORWARD, RULES_TABLE, &drop, err);
    if (rc == 0 && drop.family)
        return explain_nft(what, &drop, six, cidr, err);
    if (rc == 0 && forward_trace_has_legacy(p->from.family))
        rc = forward_trace_legacy(p, &dropped, err);
    return dropped ? explain_iptables(what, six ? "ip6tables-legacy" : "iptables-legacy", cidr, err)
                   : rc;
}

/* Stays "" without a route. */
static void name_uplink(const struct net_addr *outside, char name[IF_NAMESIZE])
{
    int fd, index;
    bool direct;
    if (netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, NULL) < 0)
        return;
    if (owned_way(fd, netif_ip(outside), &index, &direct, NULL) == 0)
        if_indextoname((unsigned)index, name);
    close(fd);
}

int host_firewall_check(const struct net_prefix *pods, const struct net_prefix *cluster,
                        struct err *err)
{
    const bool six = pods->addr.family == 6;
    struct net_addr pod = net_prefix_base(pods), neighbor = pod;
    char text[NET_ADDR_TEXT], cidr[NET_ADDR_TEXT + 4];
    pod.ip[six ? 15 : 3] |= 2;
    neighbor.ip[six ? 15 : 3] |= 3;
    STR_MUST_FORMAT(cidr, sizeof cidr, "%s/%u", net_addr_format(&cluster->addr, false, text),
                    cluster->bits);
    const struct trace_packet between = {pod, neighbor, NETIF_BRIDGE, NETIF_BRIDGE, false};
    struct trace_packet request = {pod, examples[six], NETIF_BRIDGE, "", false};
    struct trace_packet response = {examples[six], pod, "", NETIF_BRIDGE, true};
    struct trace_packet arriving = {neighbor, pod, "", NETIF_BRIDGE, false};
    name_uplink(&request.to, request.out);
    memcpy(response.in, request.out, sizeof response.in);
    memcpy(arriving.in, request.out, sizeof arriving.in);
    int rc = check_packet("traffic between pods", &between, cidr, err);
    if (rc == 0)
        rc = check_packet("traffic from other nodes' pods", &arriving, cidr, err);
    if (rc == 0)
        rc = check_packet("traffic from pods to other hosts", &request, cidr, err);
    return rc < 0 ? rc : check_packet("responses to pods", &response, cidr, err);
}

int host_firewall_find_chains(const struct net_prefix *pods, struct check_hints *hints,
                              struct err *err)
{
    const bool six = pods->addr.family == 6;
    const struct net_addr host = netif_gateway(pods);
    struct net_addr pod = net_prefix_base(pods);
    pod.ip[six ? 15 : 3] |= 2;
    struct trace_packet packets[CHECK_FLOWS] = {
        [CHECK_PODS_TO_HOST] = {pod, host, NETIF_BRIDGE, "", false},
        [CHECK_HOST_TO_PODS] = {host, pod, "", NETIF_BRIDGE, false},
        [CHECK_OTHERS_TO_HOST] = {examples[six], host, "", "", false}};
    name_uplink(&examples[six], packets[CHECK_OTHERS_TO_HOST].in);
    memset(hints->chains, 0, sizeof hints->chains);
    for (int flow = 0; flow < CHECK_FLOWS; flow++) {
        const bool out = flow == CHECK_HOST_TO_PODS;
        struct trace_drop d;
        const int rc = forward_trace_nft(&packets[flow], out ? TRACE_OUTPUT : TRACE_INPUT,
                                         RULES_TABLE, &d, err);
        if (rc < 0)
            return rc;
        if (d.family && !is_of_iptables(&d, out ? "OUTPUT" : "INPUT") &&
            !cstr_eq(d.table, "firewalld") && !strchr(d.table, ':') && !strchr(d.chain, ':'))
            STR_MUST_FORMAT(hints->chains[flow], CHECK_CHAIN_BYTES, "%s %s %s", d.family, d.table,
                            d.chain);
    }
    return 0;
}

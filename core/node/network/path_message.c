/* See path_message.h. */
#include "node/network/path_message.h"

#include "link/own_address.h"
#include "node/context.h"
#include "node/network/routes.h"

const char *path_message_reason(const struct path_target *t)
{
    static const char *const reasons[] = {[PATH_TO_DNS] = "ClusterDNSUnreachable",
                                          [PATH_TO_API] = "APIServiceUnreachable",
                                          [PATH_TO_PEER] = "PeerPodsUnreachable",
                                          [PATH_TO_SERVER] = "APIServiceUnreachable",
                                          [PATH_TO_KUBELET] = "KubeletUnreachable"};
    return reasons[t->kind];
}

void path_message_name(struct buf *out, const struct path_target *t)
{
    char addr[NET_ADDR_TEXT];
    if (t->kind == PATH_TO_PEER)
        buf_printf(out, "the pods of %s%s", t->peer, t->to.family == 6 ? " over IPv6" : "");
    else if (t->kind == PATH_TO_KUBELET)
        buf_printf(out, "the kubelet of %s at %s", t->peer,
                   net_addr_format(&t->from_host, true, addr));
    else if (t->kind == PATH_TO_SERVER)
        buf_printf(out, "the API server at %s", t->name);
    else
        buf_printf(out, "%s at %s", t->kind == PATH_TO_DNS ? "cluster DNS" : "the API's Service",
                   net_addr_format(&t->to, true, addr));
}

/* The API's Service leads through INPUT to this node's server, and through FORWARD to others. */
static void put_commands(struct buf *out, const struct node *n, const struct path_target *t)
{
    const bool six = t->to.family == 6, peer = t->kind == PATH_TO_PEER;
    const bool api = t->kind == PATH_TO_API || t->kind == PATH_TO_SERVER;
    char cidr[NET_PREFIX_TEXT];
    net_prefix_format(six ? &n->o.pod_range6 : &n->o.pod_range, cidr);
    if (n->o.appliance) {
        buf_printf(out, "; on the appliance, look for a privileged pod that filters %s", cidr);
        return;
    }
    buf_printf(out, "; on the host, run `ufw %sallow from %s", peer ? "route " : "", cidr);
    if (api)
        buf_printf(out, "; ufw route allow from %s", cidr);
    buf_printf(out,
               "`, `firewall-cmd --permanent --zone=trusted --add-source=%s; firewall-cmd "
               "--reload` or `ip%stables -I %s -s %s -j ACCEPT",
               cidr, six ? "6" : "", peer ? "FORWARD" : "INPUT", cidr);
    if (api)
        buf_printf(out, "; iptables -I FORWARD -s %s -j ACCEPT", cidr);
    buf_puts(out, "`");
}

static void put_transport(struct buf *out, const struct node *n, const struct path_target *t)
{
    static const char *const transports[TUNNEL_KINDS] = {
        [TUNNEL_AUTO] = "the pod CIDR and UDP port 4789 (VXLAN)",
        [TUNNEL_VXLAN] = "UDP port 4789 (VXLAN)",
        [TUNNEL_IPIP] = "IP protocols 4 and 41 (IPIP)",
        [TUNNEL_UDP] = "the UDP port of network.tunnel_port, by default 8285,",
        [TUNNEL_WIREGUARD] = "UDP port 51871 (WireGuard)",
        [TUNNEL_GRE] = "IP protocol 47 (GRE)"};
    if (str_is(json_path_str(n->o.settings, "network.tunnel"), "none"))
        buf_puts(out, "with network.tunnel: none, your network must route the nodes' pod CIDRs");
    else
        buf_printf(out, "allow %s between the nodes", transports[t->tunnel]);
}

static void put_peer_cause(struct buf *out, const struct node *n, const struct path_target *t,
                           enum path_result failure)
{
    char addr[NET_ADDR_TEXT];
    if (t->other_port) {
        buf_printf(out, "%s has network.tunnel_port %u, and this node %u; give all nodes the same",
                   t->peer, t->other_port, path_targets_tunnel_port(n));
        return;
    }
    if (failure == PATH_LOSES_LARGE_PACKETS) {
        buf_printf(out,
                   "packets of %u bytes are lost while small ones arrive; lower the MTU of the "
                   "nodes' interfaces to that of the network between them, and recreate the pods",
                   t->mtu);
        return;
    }
    if (failure == PATH_SILENT) {
        buf_printf(out,
                   "%s is Ready, but does not respond at %s either, so probably a route is missing "
                   "or a firewall drops all traffic; ",
                   t->peer, net_addr_format(&t->from_host, true, addr));
        put_transport(out, n, t);
    } else {
        buf_printf(out, "%s itself responds, so a firewall probably drops pod traffic; ", t->peer);
        put_transport(out, n, t);
        buf_puts(out, ", and check the FORWARD chain of both");
        put_commands(out, n, t);
    }
    if (routes_failure(n->routes))
        buf_printf(out, "; this node also lacks routes: %s", routes_failure(n->routes));
}

void path_message_wrong_link(struct buf *out, const struct node *n, const struct path_target *t,
                             const char *link)
{
    const bool six = t->to.family == 6;
    char cidr[NET_PREFIX_TEXT];
    net_prefix_format(six ? &n->o.pod_range6 : &n->o.pod_range, cidr);
    buf_printf(out,
               "the host routes its pods' addresses to %s instead of keelson0, probably by a VPN's "
               "routing rule; run `ip %srule add pref 100 to %s lookup main`, now and at each boot",
               link, six ? "-6 " : "", cidr);
}

void path_message_cause(struct buf *out, const struct node *n, const struct path_target *t,
                        enum path_result failure)
{
    if (t->kind == PATH_TO_PEER) {
        put_peer_cause(out, n, t, failure);
    } else if (t->kind == PATH_TO_KUBELET) {
        buf_printf(out,
                   "logs, exec and image load fail there although it is Ready, probably because of "
                   "a firewall; open that port on every node, as with `ufw allow %u/tcp`, or set "
                   "network.reverse_tunnel on a worker",
                   t->from_host.port);
    } else if (failure == PATH_BLOCKED) {
        buf_printf(out, "the node itself can, so its firewall probably drops pods' packets in %s",
                   t->kind == PATH_TO_DNS ? "INPUT"
                                          : "INPUT, or in FORWARD to another node's API server");
        put_commands(out, n, t);
        if (t->kind == PATH_TO_SERVER)
            buf_puts(out, "; check that server's firewall too");
    } else if (failure == PATH_WRONG_RESPONSE) {
        buf_printf(out,
                   "it responds, but has no address for kubernetes.default.svc.%s; check "
                   "dns.rewrites, and the log of the process dns",
                   n->o.cluster_domain);
    } else if (t->kind == PATH_TO_DNS) {
        buf_puts(out, "neither can the node itself, so the process dns is not serving, or a "
                      "firewall drops UDP port 53; check the node's log and its INPUT chain");
    } else {
        buf_puts(out, "neither can the node itself; check that no firewall blocks the endpoints in "
                      "`kubectl get endpointslice kubernetes -n default`, and look for "
                      "FailedProxyRule events");
        if (!n->o.appliance)
            buf_puts(out, "; if the data directory has the file " API_PORT_SHARED_FILE
                          ", the API has left its port to another program: see the node's log");
    }
}

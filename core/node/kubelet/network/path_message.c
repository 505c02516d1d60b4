/* See path_message.h. */
#include "node/kubelet/network/path_message.h"

#include "lib/ipc/own_address.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/routes.h"

const char *path_message_reason(const struct path_target *t)
{
    static const char *const reasons[] = {
        [PATH_TO_DNS] = "ClusterDNSUnreachable",  [PATH_TO_API] = "APIServiceUnreachable",
        [PATH_TO_PEER] = "PeerPodsUnreachable",   [PATH_TO_SERVER] = "APIServiceUnreachable",
        [PATH_TO_KUBELET] = "KubeletUnreachable", [PATH_TO_OWN_PODS] = "LocalPodsUnreachable"};
    return reasons[t->kind];
}

const char *path_message_source(const struct path_target *t)
{
    if (t->kind == PATH_TO_KUBELET)
        return "the control plane";
    return t->kind == PATH_TO_OWN_PODS ? "the node" : "pods";
}

void path_message_name(struct buf *out, const struct path_target *t)
{
    char addr[NET_ADDR_TEXT];
    if (t->kind == PATH_TO_PEER)
        buf_printf(out, "the pods of %s%s", t->peer, t->to.family == 6 ? " over IPv6" : "");
    else if (t->kind == PATH_TO_OWN_PODS)
        buf_printf(out, "its own pods%s", t->to.family == 6 ? " over IPv6" : "");
    else if (t->kind == PATH_TO_KUBELET)
        buf_printf(out, "the kubelet of %s at %s", t->peer,
                   net_addr_format(&t->from_host, true, addr));
    else if (t->kind == PATH_TO_SERVER)
        buf_printf(out, "the API server at %s", t->name);
    else
        buf_printf(out, "%s at %s", t->kind == PATH_TO_DNS ? "cluster DNS" : "the API's Service",
                   net_addr_format(&t->to, true, addr));
}

/* ---- commands ---- */

/* What the host's firewall must allow. */
struct opening {
    bool input, output, forward; /* for the pod CIDR */
    uint16_t udp_port;           /* of the tunnel, or 0 */
    bool six;
    char cidr[NET_PREFIX_TEXT];
};

static uint16_t udp_port_of(const struct node *n, enum tunnel_kind tunnel)
{
    enum { VXLAN_PORT = 4789, WIREGUARD_PORT = 51871 };
    if (str_is(json_path_str(n->o.settings, "network.tunnel"), "none"))
        return 0;
    if (tunnel == TUNNEL_UDP)
        return path_targets_tunnel_port(n);
    if (tunnel == TUNNEL_WIREGUARD)
        return WIREGUARD_PORT;
    return tunnel == TUNNEL_AUTO || tunnel == TUNNEL_VXLAN ? VXLAN_PORT : 0;
}

static void put_ufw(struct buf *out, const struct opening *o)
{
    if (o->udp_port)
        buf_printf(out, "ufw allow %u/udp; ", o->udp_port);
    if (o->input)
        buf_printf(out, "ufw allow from %s%s", o->cidr, o->forward ? "; " : "");
    if (o->output)
        buf_printf(out, "ufw allow out to %s", o->cidr);
    if (o->forward)
        buf_printf(out, "ufw route allow from %s", o->cidr);
}

static void put_firewalld(struct buf *out, const struct opening *o)
{
    if (o->udp_port)
        buf_printf(out, "firewall-cmd --permanent --add-port=%u/udp; ", o->udp_port);
    buf_printf(out,
               "firewall-cmd --permanent --zone=trusted --add-source=%s; firewall-cmd --reload",
               o->cidr);
}

static void put_iptables(struct buf *out, const struct opening *o)
{
    const char *program = o->six ? "ip6tables" : "iptables";
    if (o->udp_port) /* tunnels run over IPv4 */
        buf_printf(out, "iptables -I INPUT -p udp --dport %u -j ACCEPT; ", o->udp_port);
    if (o->input)
        buf_printf(out, "%s -I INPUT -s %s -j ACCEPT%s", program, o->cidr, o->forward ? "; " : "");
    if (o->output)
        buf_printf(out, "%s -I OUTPUT -d %s -j ACCEPT", program, o->cidr);
    if (o->forward)
        buf_printf(out, "%s -I FORWARD -s %s -j ACCEPT", program, o->cidr);
}

/* False if no such chain is known. One in the forward hook is reported as HostFirewallBlocksPods.
 */
static bool put_nft(struct buf *out, const struct opening *o, const struct check_hints hints[2])
{
    const char *chain = o->udp_port ? hints[0].chains[CHECK_OTHERS_TO_HOST]
                        : o->input  ? hints[o->six].chains[CHECK_PODS_TO_HOST]
                        : o->output ? hints[o->six].chains[CHECK_HOST_TO_PODS]
                                    : "";
    if (!chain[0])
        return false;
    buf_printf(out, "; for the host's chain %s, run `nft insert rule %s ", chain, chain);
    if (o->udp_port)
        buf_printf(out, "udp dport %u accept`", o->udp_port);
    else
        buf_printf(out, "%s %s %s accept`", o->six ? "ip6" : "ip", o->input ? "saddr" : "daddr",
                   o->cidr);
    return true;
}

/* The API's Service leads through INPUT to this node's server, and through FORWARD to others. */
static void put_commands(struct buf *out, const struct node *n, const struct path_target *t,
                         const struct check_hints hints[2])
{
    const bool peer = t->kind == PATH_TO_PEER, own = t->kind == PATH_TO_OWN_PODS;
    struct opening o = {.input = !peer && !own,
                        .output = own,
                        .forward = !own && t->kind != PATH_TO_DNS,
                        .udp_port = peer ? udp_port_of(n, t->tunnel) : 0,
                        .six = t->to.family == 6};
    net_prefix_format(o.six ? &n->o.pod_range6 : &n->o.pod_range, o.cidr);
    if (n->o.appliance) {
        buf_printf(out, "; on the appliance, look for a privileged pod that filters %s", o.cidr);
        return;
    }
    /* Of a path to a peer, that chain may not be the one. */
    const bool named = put_nft(out, &o, hints);
    if (named && !peer)
        return;
    buf_printf(out, "; %son %s, run `", named ? "otherwise, " : "",
               peer ? "both hosts" : "the host");
    put_ufw(out, &o);
    if (!own) { /* firewalld's zones do not filter output */
        buf_puts(out, "`, `");
        put_firewalld(out, &o);
    }
    buf_puts(out, "` or `");
    put_iptables(out, &o);
    buf_puts(out, o.udp_port ? "`; on a public network, open the port only to the nodes" : "`");
}

/* ---- causes ---- */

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
                           enum path_result failure, const struct check_hints hints[2])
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
        put_commands(out, n, t, hints);
    }
    if (routes_failure(n->routes))
        buf_printf(out, "; this node also lacks routes: %s", routes_failure(n->routes));
}

void path_message_wrong_link(struct buf *out, const struct node *n, const struct path_target *t,
                             const char *link, const struct net_prefix *overlap)
{
    const bool six = t->to.family == 6;
    char cidr[NET_PREFIX_TEXT];
    net_prefix_format(six ? &n->o.pod_range6 : &n->o.pod_range, cidr);
    if (overlap->addr.family) {
        char subnet[NET_PREFIX_TEXT];
        net_prefix_format(&(struct net_prefix){net_prefix_base(overlap), overlap->bits}, subnet);
        buf_printf(out,
                   "the subnet %s of the host's interface %s overlaps the pod CIDR %s; remove that "
                   "network, or give it another subnet",
                   subnet, link, cidr);
        return;
    }
    buf_printf(out,
               "the host routes its pods' addresses to %s instead of keelson0, probably by a VPN's "
               "routing rule; run `ip %srule add pref 100 to %s lookup main`, now and at each boot",
               link, six ? "-6 " : "", cidr);
}

void path_message_cause(struct buf *out, const struct node *n, const struct path_target *t,
                        enum path_result failure, const struct check_hints hints[2])
{
    if (t->kind == PATH_TO_PEER) {
        put_peer_cause(out, n, t, failure, hints);
    } else if (t->kind == PATH_TO_OWN_PODS) {
        buf_puts(out, "probes and Ingress fail, probably because its firewall drops new "
                      "connections in OUTPUT, or the responses in INPUT");
        put_commands(out, n, t, hints);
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
        put_commands(out, n, t, hints);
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

"""Other programs on the node: a firewall that is reloaded or drops forwarded packets, a network manager, sysctl.
Also kube-proxy's conntrack timeouts and health port."""

import json

import echo
import hosts
import steps
from control import expect
from pod_links import CHECK_LINK
from pods import events
from policies import policy
from testbed import LONG_CONNECT, Testbed, becomes, from_outside, ipv6_of, lan, says, service

PROGRAMS = ["bridge", "ip", "ipvsadm", "nft"]
settings = echo.settings
TIMEOUTS = "cd /proc/sys/net/netfilter; cat nf_conntrack_tcp_timeout_established nf_conntrack_tcp_timeout_close_wait"
TABLES = "for t in 'ip keelson' 'ip6 keelson' 'ip keelson-tunnels' 'bridge keelson'; do nft list table $t; done 2>&1 | sort"
POLICY = "ip $(nft list tables ip | grep -o 'keelson-policy-.')"
PORTS = "ip -o link | grep 'master keelson0' | grep -o 'kl[0-9a-f]*' | sort"
LINKS = ("(ip -o addr show keelson0 | grep global | cut -d' ' -f2- | sort; ip route | grep keelson; ip -6 route | grep fd00:244;"
         "ip neigh show dev keelson-vxlan | grep PERM | cut -d' ' -f1,3; ip link show keelson0 | grep ether;"
         f"{PORTS}; cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding) 2>&1")


def all_works(h: Testbed) -> None:
    becomes(lambda: [h.ask("a", "web")[:1], h.ask("c", "a")[:1], h.ask("c", "a6")[:1]], ["c", "a", "a"])
    becomes(lambda: h.ask("b", "a"), "")


def rules_return(h: Testbed) -> None:
    h.apply(service("web", "c"), policy("only-c", "a", ingress=[{"from": [{"podSelector": {"matchLabels": {"app": "c"}}}]}]))
    h.ips["web"] = h.get("service", "web")["spec"]["clusterIP"]
    all_works(h)

    def rules() -> str:
        return h.on("node1", f"{TABLES}; nft list table {POLICY} | grep -v ^table | sort")

    h.on("node1", "nft flush ruleset")
    all_works(h)
    says(lambda: events(h, reason="PodNetworkChanged"), "node/node1")
    before = rules()
    for harm in ("delete table ip6 keelson", "flush chain ip keelson dispatch", "flush map ip keelson backends",
                 "insert rule ip keelson postrouting accept", "add table ip keelson '{ flags dormant; }'",
                 "delete table ip keelson-tunnels", "flush table bridge keelson", f"delete chain {POLICY} ingress",
                 f"delete element {POLICY} ingress '{{ {h.ips['a']} }}'"):
        h.on("node1", f"nft {harm}")
        becomes(rules, before)
    all_works(h)


def own_and_unrelated_changes_rewrite_nothing(h: Testbed) -> None:
    def handle() -> str:
        return h.on("node1", "nft -a list table ip keelson | head -n 1")

    before = handle()
    h.on("node1", "nft add table ip keelson-mine; nft add table inet keelson; nft delete table ip keelson-mine; nft delete table inet keelson")
    h.apply(service("wide", "c", ports=[{"name": f"p{n}", "port": 1000 + n, "targetPort": 8080} for n in range(600)]))
    h.ips["wide"] = h.get("service", "wide")["spec"]["clusterIP"]
    becomes(lambda: h.ask("a", "wide", 1599)[:1], "c")
    h.api().delete("service", "wide")
    becomes(lambda: h.ask("a", "wide", 1599), "")
    expect(handle() == before, "the table was rewritten")


def links_return(h: Testbed) -> None:
    veth = f"$({PORTS} | grep -v {CHECK_LINK} | head -n 1)"
    cidr, far = (h.get("node", node)["spec"]["podCIDR"] for node in ("node1", "node3"))
    before = h.on("node1", LINKS)
    for harm in ("ip link del keelson0", "ip link set keelson0 down", "ip addr flush dev keelson0",
                 "ip link set keelson0 address 02:00:00:00:00:01", f"ip link set {veth} nomaster", f"ip link del {veth}",
                 "ip link set keelson-vxlan down", f"ip neigh flush {far.split('/')[0]} dev keelson-vxlan nud permanent",
                 "echo 0 >/proc/sys/net/ipv4/ip_forward", "echo 0 >/proc/sys/net/ipv6/conf/all/forwarding"):
        h.on("node1", harm)
        becomes(lambda: h.on("node1", LINKS), before)
    all_works(h)
    h.on("node1", f"ip route del {cidr}")
    all_works(h)


def replaced_entries_return(h: Testbed) -> None:
    """The kernel announces only the new entry."""
    def entries() -> str:
        return h.on("node1", "(ip route | sed '/keelson0/s/ proto.*//'; ip -6 route | grep fd00:244; ip link show keelson-vxlan | grep ether;"
                             "/usr/bin/ip neigh show dev keelson-vxlan nud permanent; bridge fdb show dev keelson-vxlan) | sort")

    own, near, far, far6 = (h.get("node", f"node{node}")["spec"]["podCIDRs"][family] for node, family in ((1, 0), (2, 0), (3, 0), (3, 1)))
    peer = far.split("/")[0]
    mac = "0a:6b:" + ":".join(f"{int(byte):02x}" for byte in peer.split("."))
    before = entries()
    for harm in (f"ip route replace {near} via {lan(1)} metric 700", f"ip route change {far} via {lan(1)} metric 700 proto 107",
                 f"ip -6 route replace {far6} via {ipv6_of(lan(1))} metric 700", f"ip route replace {own} via {lan(1)}",
                 f"ip neigh replace {peer} lladdr 02:00:00:00:00:01 dev keelson-vxlan nud reachable",
                 "ip link set keelson-vxlan address 02:00:00:00:00:01"):
        h.on("node1", f"/usr/bin/{harm}")
        becomes(entries, before)
    for to in (lan(1), f"{h.host('node3').address} port 9"):
        h.on("node1", f"bridge fdb replace {mac} dev keelson-vxlan dst {to}")
        becomes(entries, before)
    all_works(h)
    becomes(lambda: h.on("node1", "timeout 1 /usr/bin/ip -6 monitor route; true"), "")  # repairs cause no repairs


def ipvs_returns(h: Testbed) -> None:
    if not h.on("node2", "grep '^TCP' /proc/net/ip_vs 2>/dev/null; true"):
        raise hosts.Unsupported("node2 does not use IPVS")
    h.on("node2", "/usr/bin/ip route flush table 7107")  # BusyBox's stops at table 1023
    says(lambda: h.on("node2", "/usr/bin/ip route show table 7107 2>&1; true"), "local")
    becomes(lambda: h.ask("b", "web")[:1], "c")

    def entries() -> str:
        return h.on("node2", "ipvsadm -Sn | grep -v -e '-w 0' | sort")

    before = entries()
    for harm in ("-C", f"-d -t {h.ips['web']}:8080 -r {h.ips['c']}:8080", f"-a -t {h.ips['web']}:8080 -r {h.ips['a']}:8080 -m"):
        h.on("node2", f"ipvsadm {harm}")
        becomes(entries, before)
    becomes(lambda: h.ask("b", "web")[:1], "c")


def condition(h: Testbed) -> str:
    conditions = h.get("node", "node1")["status"]["conditions"]
    return "".join(f"{c['status']} {c['message']}" for c in conditions if c["type"] == "PodForwardingReady")


def follow_remedy(h: Testbed, where: str) -> None:
    says(lambda: condition(h), where)
    expect(condition(h).startswith("False") and h.ask("a", "c") == "", "not blocked")
    h.on("node1", condition(h).split("allow the pod CIDR: ")[1])


def forward_drop(h: Testbed) -> None:
    h.on("node1", "nft 'add table inet wall { set nets { type ipv4_addr; flags interval; elements = { 192.168.0.0/16 }; };"
                  "chain deny { counter reject; }; chain forward { type filter hook forward priority 0; meta nfproto ipv6 accept;"
                  "ct state { established, related } accept; ip saddr @nets accept; tcp dport 22 accept; goto deny; }; }'")
    try:
        follow_remedy(h, "chain inet wall forward")
        says(lambda: condition(h), "True")
        becomes(lambda: h.ask("a", "c")[:1], "c")
        h.on("node1", "nft 'flush chain inet wall forward; add rule inet wall forward ip saddr != @nets goto deny'")
        says(lambda: condition(h), "False")
        h.on("node1", "nft 'add element inet wall nets { 0.0.0.0/1, 198.0.0.0/8 }'")
        says(lambda: condition(h), "True")
    finally:
        h.on("node1", "nft delete table inet wall")


def iptables_drop(h: Testbed) -> None:
    if h.appliance:
        raise steps.Skip("the appliance has no iptables")
    for program, named in (("iptables-nft", "iptables;"), ("iptables-legacy", "iptables-legacy;")):
        docker = ("*filter\\n:FORWARD DROP [0:0]\\n:DOCKER-USER - [0:0]\\n-A FORWARD -j DOCKER-USER\\n-A DOCKER-USER -j RETURN\\n"
                  "-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\\n-A FORWARD -i docker0 -j ACCEPT\\nCOMMIT\\n")
        h.on("node1", f"printf '{docker}' | {program}-restore; nft add table ip wake; nft delete table ip wake")
        try:
            says(lambda: condition(h), f"the FORWARD chain of {named}")
            expect(h.ask("a", "c") == "", "not blocked")
            cidr = condition(h).split()[-3]
            h.on("node1", f"{program} -I DOCKER-USER -s {cidr} -m comment --comment pods -j ACCEPT")
            says(lambda: condition(h), "True")
            becomes(lambda: h.ask("a", "c")[:1], "c")
        finally:
            h.on("node1", f"{program} -P FORWARD ACCEPT; {program} -F; {program} -X")


def as_kube_proxy(h: Testbed) -> None:
    def status(path: str) -> str:
        return str(from_outside(address, 10256, path, "-o", "/dev/null", "-w", "%{http_code}"))

    address = h.host("node2").address
    expect(h.on("node2", TIMEOUTS).split() == ["86400" if h.appliance else "432000", "3600"], "conntrack timeouts")
    becomes(lambda: [status(path) for path in ("/healthz", "/livez?x", "/")], ["200", "200", "404"])
    h.k("taint", "node", "node2", "ToBeDeletedByClusterAutoscaler=1:PreferNoSchedule")
    becomes(lambda: [status("/healthz"), status("/livez")], ["503", "200"])
    said = json.loads(from_outside(ipv6_of(address), 10256, "/healthz", *LONG_CONNECT))
    expect(said["healthy"] and not said["nodeEligible"] and said["status"]["IPv6"]["healthy"], said)
    h.k("taint", "node", "node2", "ToBeDeletedByClusterAutoscaler-")
    becomes(lambda: status("/healthz"), "200")


STEPS = [
    ("tables, chains, rules and elements that another program changes are restored", rules_return),
    ("our own changes and other programs' tables cause no rewrite", own_and_unrelated_changes_rewrite_nothing),
    ("the bridge, pods' links, tunnels and forwarding are restored", links_return),
    ("so are routes, neighbors and forwarding entries that another program replaces", replaced_entries_return),
    ("IPVS services, their backends and the route to them are restored", ipvs_returns),
    ("an nftables firewall that blocks pods is a node condition, whose remedy works", forward_drop),
    ("so is Docker's FORWARD policy, in both kinds of iptables", iptables_drop),
    ("a node has kube-proxy's conntrack timeouts and health port", as_kube_proxy),
]

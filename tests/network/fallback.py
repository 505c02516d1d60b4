"""`tunnel: auto` on a switch that filters pods' addresses, between nodes with strict reverse path filtering."""

import subprocess

from control import expect
from links import links_of, meet
from pods import events
from testbed import Testbed, becomes, restart_roles, says

PROGRAMS = ["ip"]
PAIR = ("node1", "node2")
DIRECT, VXLAN = "eth0", "keelson-vxlan"


def switch_drops(*matches: str) -> None:
    rules = "".join(f"{match} drop; " for match in matches)
    subprocess.run(["nft", "table bridge sources; delete table bridge sources;"
                    f"table bridge sources {{ chain c {{ type filter hook forward priority 0; {rules} }}; }}"], check=True)


def pods_take(h: Testbed, ipv4: str, ipv6: str) -> None:
    becomes(lambda: [links_of(h, node)[:2] for node in PAIR], [[ipv4, ipv6]] * 2)
    meet(h, "a", "b")


def set_rp_filter(h: Testbed, value: int) -> None:
    for node in PAIR:
        h.on(node, f"echo {value} >/proc/sys/net/ipv4/conf/eth0/rp_filter")


def one_direction(h: Testbed) -> None:
    set_rp_filter(h, 1)
    switch_drops(f"ip saddr {h.get('node', 'node2')['spec']['podCIDR']}", "meta l4proto icmp")
    pods_take(h, VXLAN, DIRECT)
    says(lambda: events(h, reason="PodRouteChanged"), "IPv4 packets to the pods of node node2 take VXLAN")


def restarts(h: Testbed) -> None:
    def fallbacks() -> int:
        return int(h.log("node2", 10000).count("IPv4 packets to the pods of node node1 take VXLAN"))

    before = fallbacks()
    restart_roles(h, "node2")
    h.on("node1", "/usr/bin/ip rule del priority 91")
    switch_drops("ip daddr 10.244.0.0/16", "ip6 daddr fd00:244::/56")
    pods_take(h, VXLAN, VXLAN)
    says(lambda: h.on("node1", "/usr/bin/ip rule"), "lookup 7108")
    expect(fallbacks() == before > 0, "the route has flapped")


def direct_again(h: Testbed) -> None:
    switch_drops()
    pods_take(h, DIRECT, DIRECT)
    set_rp_filter(h, 0)
    for node in PAIR:
        becomes(lambda: h.on(node, "for v in 4 6; do /usr/bin/ip -$v rule; /usr/bin/ip -$v route show table all; done | grep ' 7108'; true"), "")


STEPS = [
    ("pods take VXLAN for the family that a switch drops in one direction, also without ICMP", one_direction),
    ("a restart keeps that route, a removed routing rule returns, and IPv6 falls back too", restarts),
    ("they return to the direct route when it works, which leaves nothing behind", direct_again),
]

#!/usr/bin/env python3
"""One TCP stream of iperf3 from pod to pod by each kind of tunnel, on two hosts made of namespaces, beside the
same without Keelson: a bare veth pair, and two routers with a VXLAN made by hand and no packet filter,
then with one rule that masquerades, which turns connection tracking on.
Prints a line for each: what, Gbit/s. Needs root.

    tests/bench/tunnels.py [appliances]     between guests, whose kernel has every kind
"""

import json
import os
import statistics
import subprocess
import sys

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TESTS, "network"), os.path.join(TESTS, "lib")]
import checks  # noqa: E402
import cluster  # noqa: E402
import guests  # noqa: E402
import hosts  # noqa: E402
import links  # noqa: E402
from testbed import Testbed, becomes, pod  # noqa: E402

CLIENT = "iperf3 -J -t 1 --connect-timeout 1000 -c"
RUNS = 5
# pod1 -- node1 -- switch -- node2 -- pod2, and a pair of their own between the two pods.
BY_HAND = """mount -t tmpfs tmpfs /run; ip link add switch up type bridge
for n in 1 2; do
    m=$((3 - n)); ip netns add node$n; ip netns add pod$n
    ip link add port$n master switch up type veth peer name eth0 netns node$n
    ip netns exec node$n sh -ec "sysctl -qw net.ipv4.ip_forward=1; ip addr add 10.1.0.$n/24 dev eth0; ip link set eth0 up
        ip link add vx up type vxlan id 1 dstport 4789 remote 10.1.0.$m dev eth0; ip addr add 10.2.0.$n/24 dev vx
        ip link add pod up type veth peer name eth0 mtu 1450 netns pod$n; ip addr add 10.3.$n.1/24 dev pod
        ip route add 10.3.$m.0/24 via 10.2.0.$m"
    ip netns exec pod$n sh -ec "ip addr add 10.3.$n.2/24 dev eth0; ip link set eth0 up; ip route add default via 10.3.$n.1"
done
ip -n pod1 link add bare type veth peer name bare netns pod2
for n in 1 2; do ip -n pod$n addr add 10.4.0.$n/24 dev bare; ip -n pod$n link set bare up; done"""
MASQUERADE = """for n in 1 2; do ip netns exec node$n nft 'table ip t { chain c {
    type nat hook postrouting priority 100; ip saddr 10.3.0.0/16 ip daddr != 10.3.0.0/16 masquerade; }; }'; done"""


def gigabits(report: str) -> float:
    return float(json.loads(report)["end"]["sum_received"]["bits_per_second"]) / 1e9


def by_hand() -> None:
    subprocess.run(["sh", "-ec", BY_HAND], check=True)
    server = subprocess.Popen("ip netns exec pod2 iperf3 -s".split(), stdout=subprocess.DEVNULL, preexec_fn=hosts.die_with_parent)
    for what, address, more in (("bare veth", "10.4.0.2", ""), ("vxlan by hand", "10.3.2.2", ""),
                                ("vxlan by hand with NAT", "10.3.2.2", MASQUERADE)):
        subprocess.run(["sh", "-ec", more], check=True)
        argv = f"ip netns exec pod1 {CLIENT} {address}".split()
        rate = statistics.median(cluster.retry(lambda: gigabits(subprocess.check_output(argv, text=True)), 10) for _ in range(RUNS))
        print(f"{what}\t{rate:.3g}", flush=True)
    server.kill()
    server.wait()


def by_kind(h: Testbed, kind: str) -> str:
    def settled() -> bool:
        return f" dev {link} " in h.on("node1", f"ip route get {h.ips['sink']}") or "lacks the module" in conditions()

    def conditions() -> str:
        return "".join(part for part in h.field("node/node1", ".status.conditions[*].message").split(";") if f"tunnel {kind}:" in part)

    link = links.KINDS[kind][0] if kind in links.KINDS else "eth0"
    links.choose(h, kind)
    becomes(settled, True)
    if conditions():
        return "this kernel lacks it"
    rate = statistics.median(cluster.retry(lambda: gigabits(h.shell("a", f"{CLIENT} {h.ips['sink']}")), 20) for _ in range(RUNS))
    return f"{rate:.3g}"


def main() -> None:
    hosts.enter_namespace()
    h = guests.Guests() if sys.argv[1:] == ["appliances"] else Testbed()
    try:
        checks.start(h, {"iperf3"})
        h.run(pod("sink", "node2", "exec iperf3 -s"))
        if not h.appliance:
            by_hand()
        for kind in ("auto", *links.KINDS):
            print(f"{kind.replace('auto', 'direct route')}\t{by_kind(h, kind)}", flush=True)
    finally:
        h.down()


if __name__ == "__main__":
    main()

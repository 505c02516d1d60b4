"""From node to node."""

from control import expect
from testbed import BIG_BYTES, FAR_MTU, Testbed, becomes, get


def pods_meet(h: Testbed) -> None:
    for client, server in (("a", "b"), ("a", "c"), ("c", "b")):
        becomes(lambda: h.ask(client, server), f"{server} {h.ips[client]}")
    for name, link in (("b", "eth0"), ("c", "keelson-vxlan")):
        way = h.on("node1", f"ip route get {h.ips[name]}")
        expect(f" dev {link} " in way, way)
    becomes(lambda: len(h.k("get", "--raw", "/api/v1/namespaces/default/pods/c:8080/proxy/big")), BIG_BYTES)


def large_packets(h: Testbed) -> None:
    for client, server, mtu in (("a", "c", 1500), ("c", "a", FAR_MTU)):
        becomes(lambda: h.shell(client, "cat /sys/class/net/eth0/mtu"), str(mtu - 50))
        becomes(lambda: h.shell(client, f"{get(h.ips[server], 8080, '/big')} | tail -n 1 | wc -c"), str(BIG_BYTES))


STEPS = [
    ("pods meet under their own addresses, by a tunnel only across the router", pods_meet),
    ("pods have the tunnel's MTU, and large answers arrive", large_packets),
]

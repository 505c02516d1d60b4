"""What a pod gets on its node, and what it is kept from."""

import ipaddress
import time
from functools import partial

import hosts
from control import expect
from pods import events
from testbed import BIG_BYTES, Object, Testbed, becomes, filter_bridges, from_outside, ipv6_of, lan, pod, router_of, says, service

NETWORKS = "machine.keelson.dev/networks"
KIND_OF = {"node2": "macvlan", "node3": "ipvlan"}  # a card takes only one of them
BUCKET_BYTES = 32 << 10


def settings(node: str) -> Object:
    net = "10.93.0" if node == "node3" else hosts.NETWORK
    one = {"type": KIND_OF.get(node, "macvlan"), "interface": "eth0", "subnet": f"{net}.0/24", "range": f"{net}.64/31"}
    return {"pods": {"networks": [{"name": "lan", "namespaces": ["default"], **one},
                                  {"name": "closed", "namespaces": ["other"], **one}]}}


def refused(h: Testbed, name: str, why: str) -> None:
    says(lambda: events(h, name), why)


def hairpin(h: Testbed) -> None:
    h.apply(service("self", "self"))
    h.run(pod("self", "node2", container={"ports": [{"containerPort": 8080, "hostPort": 8090}]}))
    address = h.get("service", "self")["spec"]["clusterIP"]
    for on in 1, 0:
        filter_bridges(h, "node2", on)
        for client in "self", "b":
            becomes(lambda: h.ask(client, address)[:4], "self")
        for node in (lan(12), ipv6_of(lan(12))):
            becomes(lambda: h.ask("self", node, 8090)[:4], "self")
            becomes(lambda: from_outside(node, 8090)[:4], "self")
    becomes(lambda: h.shell("self", f"ping -c 1 -W 1 {ipv6_of(lan(1))} | grep -c ' 0% packet loss'"), "1")


def forgotten(h: Testbed) -> None:
    """Whoever gets its address next would inherit them."""
    def flows(name: str) -> int:
        answered = h.on("node2", "grep ASSURED /proc/net/nf_conntrack")
        return answered.count(f"src={ipaddress.ip_address(h.ips[name]).exploded} ")

    if h.on("node2", "test -e /proc/net/nf_conntrack || echo none"):
        raise hosts.Unsupported("this kernel does not list them")
    for name in ("self", "self6", "b"):
        becomes(lambda: bool(h.ask("a", name) and flows(name)), True)
    h.api().delete("pod", "self", gracePeriodSeconds=1)
    becomes(lambda: (flows("self"), flows("self6"), flows("b") > 0), (0, 0, True))


def bandwidth(h: Testbed) -> None:
    """A busy machine can only make it take longer."""
    h.apply(pod("absurd", "node2", annotations={"kubernetes.io/ingress-bandwidth": "fast"}))
    h.run(*(pod(way, "node2", annotations={f"kubernetes.io/{way}-bandwidth": "1M"}) for way in ("ingress", "egress")))
    for client, server in (("ingress", "b"), ("b", "egress")):
        becomes(lambda: h.ask(client, server).split()[0], server)
        began = time.monotonic()
        size = h.shell(client, f"wget -q -O - http://{h.ips[server]}:8080/big | wc -c")
        rate = (BIG_BYTES - BUCKET_BYTES) * 8 / (time.monotonic() - began)
        print(f"# {server} to {client}: {rate / 1e6:.2f} Mbit/s")
        expect(size == str(BIG_BYTES) and rate <= 1e6, f"{size} bytes at {rate:.0f} bit/s")
    refused(h, "absurd", "ingress-bandwidth must be in bits per second")
    h.api().delete("pod", "egress")
    becomes(lambda: " kq" in h.on("node2", "ip link"), False)


def joins(node: str, h: Testbed) -> None:
    kind, router = KIND_OF[node], router_of(h.host(node).address)
    if kind == "ipvlan" and not h.appliance:
        raise hosts.Unsupported("a host's kernel need not have it")
    first, second = router[:-1] + "64", router[:-1] + "65"
    h.run(pod(f"{kind}1", node, annotations={NETWORKS: f"lan={first}"}))
    h.kill_role(node, "runtime")  # what is taken is remembered
    h.run(pod(f"{kind}2", node, annotations={NETWORKS: "lan"}))
    h.apply(pod(f"{kind}3", node, annotations={NETWORKS: "lan"}), pod(f"{kind}4", node, annotations={NETWORKS: "closed"}))
    becomes(lambda: from_outside(second, 8080), f"{kind}2 {router}")
    becomes(lambda: h.ask(f"{kind}2", first), f"{kind}1 {second}")
    shared = h.shell(f"{kind}1", "cat /sys/class/net/net1/address") in h.on(node, "ip link show eth0")
    expect(shared == (kind == "ipvlan"), "the wrong hardware address")
    refused(h, f"{kind}3", "there is no free address")
    refused(h, f"{kind}4", "does not open it to the pod's namespace")
    h.api().delete("pod", f"{kind}1", f"{kind}3")
    h.run(pod(f"{kind}5", node, annotations={NETWORKS: "lan"}))
    becomes(lambda: from_outside(first, 8080), f"{kind}5 {router}")


def impostor(h: Testbed) -> None:
    """With the rights over its own link. tests/fault/network_test.c has the frames one by one."""
    def heard() -> str:
        return h.shell("a", "grep Icmp6InEchos /proc/net/snmp6; grep ^Icmp: /proc/net/snmp | cut -d' ' -f10")

    h.run(pod("liar", "node2", container={"securityContext": {"capabilities": {"add": ["NET_ADMIN"]}}}))
    gateway, before = router_of(h.ips["b"]), heard()
    h.shell("liar", f"""ip addr add {h.ips['b']}/32 dev eth0; ip addr add {h.ips['b6']}/128 dev eth0
        ping -c 1 -W 1 -I {h.ips['b']} {h.ips['a']} & arping -A -c 1 -w 1 -I eth0 {h.ips['b']}; wait
        ping -c 1 -W 1 -I {h.ips['b6']} {h.ips['a6']} &
        ip addr add {gateway}/32 dev eth0; arping -A -c 1 -w 1 -I eth0 {gateway}; wait""")
    expect(heard() == before, "a forged packet has arrived")
    mac = h.shell("liar", "cat /sys/class/net/eth0/address")
    expect(mac not in h.shell("b", "ip neigh") + h.on("node2", f"ip neigh | grep '^{h.ips['b']} ' || true"), "it is believed")
    becomes(lambda: h.shell("b", f"ping -c 1 -W 1 {h.ips['a']}") and heard() != before, True)


STEPS = [
    ("a pod reaches itself by its Service and by its host port, and the outside by IPv6", hairpin),
    ("its tracked connections end with it", forgotten),
    ("limits of bandwidth hold in both directions", bandwidth),
    ("pods that ask are on the LAN by macvlan", partial(joins, "node2")),
    ("and by ipvlan", partial(joins, "node3")),
    ("a pod speaks neither for its neighbour nor for the gateway", impostor),
]

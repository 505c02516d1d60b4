"""Backends that do not respond, through a node of each mode. The slices are hand-made, so that no controller
withdraws an endpoint. tests/cluster/node/silent_nodes_long.py has more faults."""

import socket
import subprocess

import echo
from control import expect
from echo import PORT, PROXIES, answerers, by, call, connect, make, say, server, slice_of
from testbed import Object, Testbed, becomes, lan
from waiting import DEADLINE, until

PROGRAMS = ["socat"]
settings = echo.settings
HOST_PORT = 7400


def without_selector(h: Testbed, name: str, *slices: Object) -> None:
    make(h, name, selector=None, ports=[{"port": 80}], **echo.BOTH)
    h.apply(*slices)


def pods_slice(h: Testbed, service: str, **nodes: str) -> Object:
    endpoints = [{"addresses": [h.ips[name]], "nodeName": node} for name, node in nodes.items()]
    return {**slice_of(service, [], PORT), "endpoints": endpoints}


def ipv6_slice(h: Testbed, service: str, **nodes: str) -> Object:
    endpoints = [{"addresses": [h.ips[name + "6"]], "nodeName": node} for name, node in nodes.items()]
    return {**slice_of(service, [], PORT, number=6), "addressType": "IPv6", "endpoints": endpoints}


def connects_from(port: int, ip: str) -> bool:
    try:
        socket.create_connection((ip, 80), 0.3, ("", port)).close()
    except OSError:
        return False
    return True


def removed_backend(h: Testbed) -> None:
    h.run(server("e1", "node1"), server("e3", "node3"), server("hosted", "node3", HOST_PORT, hostNetwork=True))
    live = pods_slice(h, "moving", e1="node1")
    without_selector(h, "moving", live)
    for port, node in enumerate(PROXIES, 20001):
        h.on(node, f"echo {2 * DEADLINE} >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent")  # outlasts the wait
        ip = by(h, node, "moving")
        becomes(lambda: call(ip)[0], "e1")
        h.apply(slice_of("moving", [lan(77)], PORT))
        becomes(lambda: {call(ip)[0] for _ in range(2)}, {"silence"})
        expect(not connects_from(port, ip), "an address that nobody has responds")
        h.apply(live)
        becomes(lambda: connects_from(port, ip), True)


def cut_off_node3(h: Testbed, cut: bool) -> None:
    link = h.host("node3").link
    chain = f"chain c {{ type filter hook forward priority 0; iifname {link} drop; oifname {link} drop; }};"
    subprocess.run(["nft", f"table inet cut; delete table inet cut; table inet cut {{ {chain * cut} }}"], check=True)


def connection_to(name: str, ip: str) -> socket.socket:
    while say(s := connect(ip))[0] != name:
        s.close()
    return s


def silent_node(h: Testbed) -> None:
    without_selector(h, "pods", pods_slice(h, "pods", e1="node1", e3="node3"), ipv6_slice(h, "pods", e1="node1", e3="node3"))
    without_selector(h, "alone", pods_slice(h, "alone", e3="node3"))
    without_selector(h, "hosts", pods_slice(h, "hosts", e1="node1"),
                     slice_of("hosts", [h.host("node3").address], HOST_PORT, number=1))

    def all_serve() -> None:
        for node in PROXIES:
            becomes(lambda: [answerers(by(h, node, name)) for name in ("pods", "pods6", "alone", "hosts")],
                    ["e1 e3", "e1 e3", "e3", "e1 hosted"])
    all_serve()
    with connection_to("e3", by(h, "node2", "pods")) as kept:
        cut_off_node3(h, True)
        try:
            for node in PROXIES:
                for ip in (by(h, node, name) for name in ("pods", "pods6", "hosts")):
                    until(lambda: all(call(ip)[0] == "e1" for _ in range(20)), what=f"{node} to avoid node3")
                expect(call(by(h, node, "alone"))[0] == "silence", "the only backend is left out")
        finally:
            cut_off_node3(h, False)
        all_serve()
        expect(say(kept)[0] == "e3", "the open connection has moved")
    h.api().wait_condition("node", "node3")


STEPS = [
    ("a new connection from the port of an unanswered one does not go to its removed backend", removed_backend),
    ("backends on a silent node are left out unless they are the only ones, and come back with it", silent_node),
]

"""From node to node: both families through every kind of tunnel."""

import select
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Callable

import hosts
from api_client import Api
from control import expect
from pods import annotate, events
from testbed import BIG_BYTES, FAR_MTU, Testbed, becomes, get, lan, pod, restart_roles, service
from waiting import DEADLINE

PROGRAMS = ["wg"]  # each megabyte costs three guests a second
NOTE = "machine.keelson.dev/"
# Its link, the bytes that it adds, and its packets as the router knows them.
KINDS = {"vxlan": ("keelson-vxlan", 50, "udp dport 4789"), "ipip": ("keelson-ipip", 20, "meta l4proto { 4, 41 }"),
         "gre": ("keelson-gre", 24, "meta l4proto 47"),
         "udp": ("keelson-udp", 28, "udp dport 8285"), "wireguard": ("keelson-wg", 60, "udp dport 51871")}
PINGS_A_SECOND = 10


def links_of(h: Testbed, node: str) -> list[str]:
    """That lead from there to the pods of the two other nodes, by IPv4 and IPv6."""
    others = [name + family for name in "abc" if name != "abc"[int(node[-1]) - 1] for family in ("", "6")]
    ways = h.on(node, ";".join(f"ip route get {h.ips[name]}" for name in others)).split()
    return [ways[i + 1] for i, word in enumerate(ways) if word == "dev"]


def meet(h: Testbed, client: str, *servers: str) -> None:
    """By both families, under the client's own address, and with large answers."""
    asks = [(name, family) for name in servers for family in ("", "6")]
    script = ";".join(f"{get(h.ips[name + family], 8080, '/cgi-bin/who')} | tail -n 1;"
                      f"{get(h.ips[name + family], 8080, '/big')} | tail -n 1 | wc -c" for name, family in asks)
    becomes(lambda: h.shell(client, script), "\n".join(f"{name} {h.ips[client + family]}\n{BIG_BYTES}" for name, family in asks))


def pods_meet(h: Testbed) -> None:
    meet(h, "a", "b", "c")
    meet(h, "c", "b")
    becomes(lambda: links_of(h, "node1"), ["eth0"] * 2 + ["keelson-vxlan"] * 2)
    becomes(lambda: len(h.api().text("/api/v1/namespaces/default/pods/c:8080/proxy/big")), BIG_BYTES)
    becomes(lambda: h.get("pod", "c")["status"]["hostIPs"], [{"ip": "10.93.0.13"}, {"ip": "fd00:93::13"}])
    expect(h.on("node1", "cat /proc/sys/net/ipv6/conf/eth0/accept_ra") != "1", "forwarding has made it deaf to routers")
    for name, mtu in (("a", 1500), ("c", FAR_MTU)):
        becomes(lambda: h.shell(name, "cat /sys/class/net/eth0/mtu"), str(mtu - 50))


def nothing_is_restored(h: Testbed) -> None:
    reported = events(h, reason="PodNetworkChanged")
    expect(not reported.strip(), f"a node has taken its own change for another program's: {reported}")


def start_echo(h: Testbed) -> None:
    h.apply(service("echo", "pass", type="NodePort", ports=[{"port": 8080, "nodePort": 30074}]))
    h.run(pod("echo", "node3", "exec nc -ll -p 8080 -e cat"))
    h.run(pod("pass", "node2", f"exec nc -ll -p 8080 -e busybox nc {h.ips['echo6']} 8080"))


class Conversation(threading.Thread):
    """One connection that has to last: from outside by node1's node port to a pod on node2, and on by IPv6 to node3."""

    def __init__(self, h: Testbed) -> None:
        super().__init__(daemon=True)
        self.over, self.silence, self.failure = threading.Event(), 0.0, ""
        self.pause = 0.2 if h.appliance else 0.05  # each round trip wakes three emulated guests
        becomes(lambda: self.connect(h), True)

    def connect(self, h: Testbed) -> bool:
        self.socket = socket.create_connection((h.host("node1").address, 30074), 5)
        return self.answers()

    def answers(self) -> bool:
        self.socket.send(b"x")
        return self.socket.recv(1) == b"x"

    def run(self) -> None:
        self.socket.settimeout(60)
        try:
            while not self.over.wait(self.pause):
                began = time.monotonic()
                expect(self.answers(), "closed")
                self.silence = max(self.silence, time.monotonic() - began)
        except Exception as e:
            self.failure = repr(e)

    def __enter__(self) -> None:
        self.start()

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.join()
        with self.socket:
            expect(not self.failure and self.answers(), f"the connection broke: {self.failure}")
        print(f"# the longest silence was {self.silence:.2f} s")


def longest_gap(h: Testbed, ping: socket.socket, over: threading.Event) -> int:
    """In ping intervals without a reply, up to the first reply after `over`. From the fourth on, each lasts until
    the API server and all kubelets have responded, so the count stops during a stall."""
    servers = [h.api(), *(Api(h.kubeconfig("node1"), f"{host.address}:10250") for host in h.hosts.values())]
    gap = longest = 0
    with ping:
        while gap <= PINGS_A_SECOND:
            last = over.is_set()
            if select.select([ping], [], [], 1 / PINGS_A_SECOND)[0]:
                expect(b"seq=" in (output := ping.recv(65536)), f"ping has failed: {output!r}")
                gap = 0
                if last:
                    break
                continue
            gap += 1
            longest = max(longest, gap)
            for server in servers if gap >= 4 else ():  # shorter gaps are common, and requests slow down guests
                server.text("/healthz")
    return longest


def start_ping(h: Testbed, target: str) -> socket.socket:
    """Its output after the first reply. It exits when that is closed."""
    with socket.create_server((lan(1), 0)) as listener:
        listener.settimeout(DEADLINE)
        h.shell("b", f"nc {lan(1)} {listener.getsockname()[1]} -e sh -c 'exec ping -i {1 / PINGS_A_SECOND} {h.ips[target]}' "
                     ">/dev/null 2>&1 &")
        ping = listener.accept()[0]
    ping.settimeout(DEADLINE)
    with ping.makefile("rb", buffering=0) as lines:
        expect(any(b"seq=" in line for line in lines), "ping has exited")
    return ping


def within_a_second(h: Testbed, change: Callable[[], None]) -> None:
    """Counted in pings to both other nodes. tests/unit/node/kubelet/routes_test.c bounds a node's delays on a simulated clock."""
    over = threading.Event()
    with ThreadPoolExecutor() as pool:
        try:
            gaps = [pool.submit(longest_gap, h, start_ping(h, name), over) for name in ("a", "c6")]
            with Conversation(h):
                change()
        finally:
            over.set()
    gap = max(one.result() for one in gaps)
    print(f"# at most {gap} ping intervals in a row had no reply")
    expect(gap <= PINGS_A_SECOND, "packets are lost for a second or more")


def router_passes(only: str) -> None:
    """And the nodes' TCP, and later fragments, which have no ports: a node that has learned the path's MTU sends those."""
    chain = ("chain c { type filter hook forward priority 0; policy drop; meta l4proto { tcp, icmpv6 } accept;"
             f"ip frag-off & 0x1fff != 0 accept; {only} accept; }};")
    subprocess.run(["nft", "-f", "-"], text=True, check=True,
                   input=f"table inet only; delete table inet only; table inet only {{ {chain if only else ''} }}")


def choose(h: Testbed, kind: str, *nodes: str) -> None:
    for node in nodes or h.hosts:
        annotate(h, "node", node, {f"{NOTE}tunnel": kind})


def settle(h: Testbed, kind: str) -> None:
    choose(h, kind)
    for node in h.hosts:
        becomes(lambda: links_of(h, node), [KINDS[kind][0]] * 4)


def change_to(kind: str, h: Testbed) -> None:
    def change() -> None:
        choose(h, kind, "node2")
        becomes(lambda: h.get("node", "node2")["metadata"]["annotations"][f"{NOTE}tunnels-open"].startswith(kind), True)
        settle(h, kind)
        if kind == "ipip":  # whose first IPv6 packet chooses the cached outer route
            h.on("node1", "echo 1 >/proc/sys/net/ipv4/route/flush")
            meet(h, "a", "b")
        try:
            router_passes(packets)
            meet(h, "c", "a")
        finally:
            router_passes("")

    link, overhead, packets = KINDS[kind]
    if not h.appliance and kind in ("ipip", "gre", "wireguard"):
        raise hosts.Unsupported("a host's kernel need not have it")
    within_a_second(h, change)
    becomes(lambda: f" mtu {FAR_MTU - overhead} " in h.on("node3", f"ip link show {link}"), True)


def roles_die(h: Testbed) -> None:
    before = h.api().list("endpointslices")
    with Conversation(h):
        restart_roles(h, "node2")
        h.kill_role("node2", "dns")
        h.kill_role("node3", "tunnel")
        meet(h, "b", "c")
    expect(h.api().list("endpointslices") == before, "pods have left their Service meanwhile")


def keys(h: Testbed) -> set[str]:
    return {key for node in h.api().list("nodes") if (key := node["metadata"]["annotations"].get(f"{NOTE}wireguard-key"))}


def keys_turn(h: Testbed) -> None:
    if not h.appliance:
        raise hosts.Unsupported("a host's kernel need not have it")
    before = keys(h)
    with Conversation(h):
        h.k("annotate", "--overwrite", "nodes", "--all", f"{NOTE}wireguard-key-made=2020-01-01T00:00:00Z")
        becomes(lambda: len(keys(h) - before), 3)
        becomes(lambda: set(h.on("node3", "wg show keelson-wg public-key; wg show keelson-wg peers").split()), keys(h))
        meet(h, "c", "a")


def peers_return(h: Testbed) -> None:
    def peers() -> list[str]:
        return sorted(h.on("node3", "wg show keelson-wg allowed-ips").split())

    if not h.appliance:
        raise hosts.Unsupported("a host's kernel need not have it")
    before, key = peers(), h.on("node3", "wg show keelson-wg peers").split()[0]
    for harm in ("remove", "allowed-ips 192.0.2.0/24"):
        h.on("node3", f"wg set keelson-wg peer {key} {harm}")
        becomes(peers, before)
    meet(h, "c", "a", "b")


def back_to_auto(h: Testbed) -> None:
    def change() -> None:
        unknown = "annotate", "--overwrite", "node", "node2", f"{NOTE}tunnel=carrier-pigeon"
        expect("must be auto, vxlan" in (said := h.k(*unknown, check=False)), said)
        h.k(*unknown, "--as=system:node:node2", "--as-group=system:nodes")  # a node gets only a warning
        becomes(lambda: "must be auto, vxlan" in h.conditions("node", "node2"), True)
        h.k("annotate", "nodes", "--all", f"{NOTE}tunnel-")
        for node in h.hosts:
            becomes(lambda: h.on(node, "ip -o link | grep -o 'keelson-[a-z]*'"), "keelson-vxlan")
        becomes(lambda: links_of(h, "node1"), ["eth0"] * 2 + ["keelson-vxlan"] * 2)

    within_a_second(h, change)
    expect(not keys(h), "a key is still announced")


def others_remove(h: Testbed) -> None:
    """flannel-io/flannel#869 and #1070: a restart of the host's network takes the tunnel and direct routes with it."""
    for harm in ("ip link del keelson-vxlan", f"ip route del {h.get('node', 'node1')['spec']['podCIDR']}",
                 "ip link set eth0 down; ip link set eth0 up; ip route replace default via 10.92.0.1;"
                 "ip addr add fd00:92::12/64 dev eth0; ip -6 route replace default via fd00:92::1"):
        h.on("node2", harm)
        becomes(lambda: links_of(h, "node2"), ["eth0"] * 2 + ["keelson-vxlan"] * 2)
        becomes(lambda: h.ask("b", "a")[:1], "a")
    meet(h, "b", "a", "c")


MEET = [
    ("pods meet by both families, with a tunnel and its MTU only across the router", pods_meet),
    ("two more pods pass a connection on", start_echo),
]
KERNEL_TUNNELS = [  # a host's kernel need not have them
    ("a connection outlasts the change to IPIP", partial(change_to, "ipip")),
    ("and the change to GRE", partial(change_to, "gre")),
    ("and the change to WireGuard", partial(change_to, "wireguard")),
    ("and the turning of all keys at once", keys_turn),
    ("no node has seen a change by another program so far", nothing_is_restored),
    ("WireGuard peers that another program removes or changes come back", peers_return),
]
BACK = ("and switching back, which leaves nothing behind", back_to_auto)
STEPS = [
    *MEET,
    ("a connection outlasts the change to the UDP tunnel, with no second of silence", partial(change_to, "udp")),
    ("and the death of node, runtime, dns and tunnel", roles_die),
    *KERNEL_TUNNELS,
    ("a connection outlasts the change to VXLAN everywhere", partial(change_to, "vxlan")),
    BACK,
    ("routes and tunnels that others remove come back", others_remove),
]

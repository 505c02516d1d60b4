#!/usr/bin/env python3
"""Connections through Services, and the time that a changed endpoint takes to the kernel: a whole node
beside the last release and the rule sets of service_layouts.py. Each is a router between a client and a server,
all three in network namespaces. SERVICES="10 1000" sets the sizes,
LOAD_SECONDS how long a rule set may take to load."""

import collections
import concurrent.futures
import http.client
import json
import os
import shutil
import socket
import ssl
import statistics
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import control  # noqa: E402
import hosts  # noqa: E402
from network_namespace import Space  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402
from service_layouts import FIRST, Backends, Iptables, Nftables  # noqa: E402

SIZES = [int(n) for n in os.environ.get("SERVICES", "10 1000 10000 30000").split()]
LOAD_SECONDS = int(os.environ.get("LOAD_SECONDS", "240"))
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
WRITERS, ROUNDS = 16, 8
NETLINK_NETFILTER, GROUP_NFTABLES = 12, 1 << 6
CONNTRACK_DELETE, REQUEST_WITH_ACK = 0x102, 0x5


def backends(version: int) -> Backends:
    return "10.244.201.2", f"10.244.201.{3 + version % 200}"


class Router:
    def __init__(self, space: Space) -> None:
        self.space, self.client, self.server = space, Space(), Space()
        self.count = self.version = 0
        for end, net in ((self.client, 200), (self.server, 201)):
            space.sh(f"ip link add to{net} up type veth peer name eth0 netns {end.path}; ip addr add 10.244.{net}.1/24 dev to{net}")
            end.sh(f"ip link set eth0 up; ip addr add 10.244.{net}.2/24 dev eth0; ip route add default via 10.244.{net}.1")
        self.server.sh("ip link set lo up; for n in $(seq 3 202); do echo addr add 10.244.201.$n/24 dev eth0; done | ip -batch -")
        space.sh("sysctl -qw net.ipv4.ip_forward=1")

    def flush_conntrack(self) -> None:
        """Entries of earlier runs make NAT search for free ports, which would slow later runs."""
        with self.space, socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as kernel:
            kernel.send(struct.pack("=IHHIIBxxx", 20, CONNTRACK_DELETE, REQUEST_WITH_ACK, 0, 0, socket.AF_INET))
            error = -struct.unpack_from("=i", kernel.recv(4096), 16)[0]
        if error:
            raise OSError(error, "cannot flush connection tracking")

    def connections(self) -> list[float]:
        self.flush_conntrack()
        program = os.path.join(cluster.BUILD, "bench", "connect_bench")
        return [float(word) for word in self.client.sh(f"{program} {self.server.path} {FIRST} {self.count}").split()]


class Layout(Router):
    def __init__(self, rules: Iptables | Nftables) -> None:
        super().__init__(Space())
        self.rules = rules

    def load(self, command: list[str], text: str, seconds: float) -> float:
        began = time.monotonic()
        with self.space:
            # The pipe tells the end at once; without one Python polls for it, in steps of up to 50 ms.
            subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True, timeout=seconds)
        return time.monotonic() - began

    def grow(self, count: int) -> None:
        left = float(LOAD_SECONDS)
        for loaded, text in self.rules.loads(self.count, count, backends(0)):
            left -= self.load(self.rules.load_command, text, left)
            self.count = loaded

    def change_ms(self) -> float:
        """The program's run alone: no API, no kube-proxy."""
        self.version += 1
        return 1000 * self.load(self.rules.change_command, self.rules.sync([0], self.count, backends(self.version)), LOAD_SECONDS)


class Node(Router):
    def __init__(self, h: hosts.Hosts, name: str) -> None:
        self.host = h.host(name)
        super().__init__(Space(self.host.anchor.pid))
        crt, key, ca = control.certificates(h.kubeconfig(name), self.host.dir)
        self.tls = ssl.create_default_context(cafile=ca)
        self.tls.load_cert_chain(crt, key)

    def connect(self) -> http.client.HTTPSConnection:
        api = http.client.HTTPSConnection(self.host.api, context=self.tls)
        api.connect()
        return api

    def create(self, numbers: range) -> None:
        api = self.connect()
        for n in numbers:
            service = {"metadata": {"name": f"s{n}"}, "spec": {"clusterIP": str(FIRST + n), "ports": [{"port": 80}]}}
            for path, body in ((SLICES, slice_of(n, 0)), ("/api/v1/namespaces/default/services", service)):
                send(api, "POST", path, body)
                check(api)

    def grow(self, count: int) -> None:
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(self.create, (range(self.count + i, count, WRITERS) for i in range(WRITERS))))
        self.count = count
        cluster.retry(lambda: control.expect(self.space.sh("nft list map ip keelson backends").count("10.244.201.2 ") == count,
                                             "not all Services have rules"), 60)

    def change_ms(self) -> float:
        """From sending the write to the kernel's news of the commit."""
        self.version += 1
        api = self.connect()
        time.sleep(0.1)  # changes that follow one another closely are gathered
        with self.space, socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as news:
            news.bind((0, GROUP_NFTABLES))
            news.settimeout(30)
            began = time.monotonic()
            send(api, "PUT", f"{SLICES}/s0", slice_of(0, self.version))
            while socket.inet_aton(backends(self.version)[1]) not in news.recv(65536):
                pass
            took = time.monotonic() - began
        check(api)
        return 1000 * took

    def write_ms(self) -> float:
        """Until the answer to a write that concerns no rule."""
        api = self.connect()
        time.sleep(0.1)
        began = time.monotonic()
        send(api, "POST", "/api/v1/namespaces/default/configmaps", {"metadata": {"generateName": "c"}})
        check(api)
        return 1000 * (time.monotonic() - began)


def slice_of(n: int, version: int) -> object:
    return {"metadata": {"name": f"s{n}", "labels": {"kubernetes.io/service-name": f"s{n}"}}, "addressType": "IPv4",
            "ports": [{"port": 8080}], "endpoints": [{"addresses": [ip]} for ip in backends(version)]}


def send(api: http.client.HTTPSConnection, method: str, path: str, body: object) -> None:
    api.request(method, path, json.dumps(body), {"Content-Type": "application/json"})


def check(api: http.client.HTTPSConnection) -> None:
    answer = api.getresponse()
    text = answer.read()
    control.expect(answer.status < 300, text)


def row(what: str, ours: str, theirs: str, ratio: float) -> None:
    print(json.dumps([what, ours, theirs, ratio]), flush=True)


def medians(routers: dict[str, Node | Layout], measure: Callable[[Node | Layout], list[float]]) -> dict[str, list[float]]:
    """The routers take turns, also at going first, so that changes of the host's speed hit them alike."""
    samples: dict[str, list[list[float]]] = {name: [] for name in routers}
    order = collections.deque(routers)
    for _ in range(ROUNDS):
        for name in order:
            samples[name].append(measure(routers[name]))
        order.rotate()
    return {name: [statistics.median(values) for values in zip(*found)] for name, found in samples.items()}


def compare_at(count: int, node: Node, peers: dict[str, Node | Layout]) -> None:
    node.grow(count)
    loaded: dict[str, Node | Layout] = {}
    for name, peer in peers.items():
        try:
            peer.grow(count)
            loaded[name] = peer
        except subprocess.TimeoutExpired:
            row(f"{count:,} Services, beside {name}", "", f"not loaded in {LOAD_SECONDS} s", 0)
    connections = medians({"here": node, **loaded}, Router.connections)
    changes = medians({"here": node, **loaded}, lambda router: [router.change_ms()])
    write = statistics.median(node.write_ms() for _ in range(ROUNDS))
    for name in loaded:
        where = f"{count:,} Services, beside {name}"
        here, there = ("{:,.0f} /s, p50 {:,.0f} us, p99 {:,.0f} us".format(*connections[side]) for side in ("here", name))
        row(f"new connections, {where}", here, there, connections["here"][0] / connections[name][0])
        ours, theirs = changes["here"][0], changes[name][0]
        row(f"a changed endpoint, {where}", f"{ours:.1f} ms; any write {write:.1f} ms", f"{theirs:,.1f} ms", theirs / ours)


def compare(h: hosts.Hosts) -> None:
    node = Node(h, "node1")
    peers: dict[str, Node | Layout] = {LAST_RELEASE: Node(h, "node2")}
    peers |= {f"the layout of {rules.name}": Layout(rules) for rules in (Iptables(), Nftables())}
    for count in SIZES:
        compare_at(count, node, peers)


def rows(table: Any) -> None:
    """In a process of its own, which enters namespaces."""
    table.title("**Services**, beside the last release and rule sets laid out as kube-proxy's, in this run")
    run = subprocess.run([sys.executable, __file__], stdout=subprocess.PIPE, text=True, check=False)
    for line in run.stdout.splitlines():
        table.beside(*json.loads(line))
    run.check_returncode()


def main() -> None:
    release = last_release_build() / "keelson"
    hosts.enter_namespace()
    h = hosts.Hosts(2)
    try:
        h.lay_network()
        for name, binary in (("node1", h.binary), ("node2", shutil.copy(release, os.path.join(h.dir, "released")))):
            h.binary = binary
            h.write_config(name, f"endpoint: {h.host(name).api}\n")
            h.start(name)
        compare(h)
    finally:
        h.down()


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Two control planes with several fronts, and workers that they cannot dial: node3 is behind NAT and finds
that out, node4 is behind a firewall and is told. Needs root."""

import http.client
import os
import re
import signal
import ssl
import subprocess
import sys

TESTS = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
sys.path[:0] = [os.path.join(TESTS, "network"), os.path.join(TESTS, "lib")]
import hosts  # noqa: E402
import incidents  # noqa: E402
import peers  # noqa: E402
from control import certificates, expect  # noqa: E402
from testbed import BIG_BYTES, FAR, SERVER, Testbed, becomes, from_outside, pod  # noqa: E402
from waiting import DEADLINE  # noqa: E402

NAT = f"""table ip home {{
    chain out {{ type nat hook postrouting priority 100; iifname n3 masquerade; }}
    chain in {{ type filter hook forward priority 0; ip daddr {FAR}.13 ct state new reject; }}
}}"""
FIREWALL = "table ip wall { chain in { type filter hook input priority 0; iifname eth0 ct state new reject; }; }"


class Homes(Testbed):
    def __init__(self) -> None:
        hosts.Hosts.__init__(self, 4, control=2)
        self.host("node3").address = f"{FAR}.13"
        self.ips: dict[str, str] = {}
        self.settings = {"node1": {"api": {"fronts": 2}}, "node2": {}, "node3": {}, "node4": {"network": {"way_back": True}}}

    def lay_network(self) -> None:
        super().lay_network()
        subprocess.run(["nft", NAT], check=True)
        self.inside("node4", "nft", FIREWALL)

    def begin(self, *words: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(["kubectl", "--kubeconfig", self.kubeconfig("node1"), *words], stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, preexec_fn=hosts.die_with_parent)


def reached(h: Homes, plane: str, node: str) -> None:
    becomes(lambda: h.api(plane).text(f"/api/v1/nodes/{node}/proxy/healthz"), "ok")


def start(h: Homes) -> None:
    peers.write(f"{h.dir}/image.tar", set())
    h.up()
    for node in ("node3", "node4"):
        dialled = h.inside("node1", "curl", "--noproxy", "*", f"https://{h.host(node).address}:10250", check=False)
        expect(dialled.returncode == 7, f"{node} can be dialled: {dialled.stderr}")
    for node in h.hosts:
        for plane in h.controls:
            reached(h, plane, node)
    h.load(f"{h.dir}/image.tar")
    h.run(pod("c", "node3", f"echo hello; {SERVER}"))


def verbs(h: Homes) -> None:
    for plane in h.controls:
        becomes(lambda: h.kubectl(plane, "logs", "c"), "hello\n")
        expect(h.kubectl(plane, "exec", "c", "--", "busybox", "hostname") == "c\n", "exec")
    with h.begin("port-forward", "c", ":8080") as forward:
        try:
            assert forward.stdout
            port = re.findall(r":(\d+) ", forward.stdout.readline().decode())[0]
            becomes(lambda: len(from_outside("127.0.0.1", port, "/big")), BIG_BYTES)
        finally:
            forward.kill()
    becomes(lambda: '"node3"' in h.api().text("/apis/metrics.k8s.io/v1beta1/nodes"), True)


def slow_reader(h: Homes) -> None:
    much, data = 40_000_000, os.urandom(4_000_000)
    with h.begin("exec", "c", "--", "busybox", "dd", "if=/dev/zero", "bs=100000", f"count={much // 100000}", "status=none") as stalled:
        assert stalled.stdout
        stalled.stdout.read(1)
        with h.begin("exec", "-i", "c", "--", "busybox", "cat") as echo:
            expect(echo.communicate(data, DEADLINE)[0] == data, "bytes were changed")
        expect(len(stalled.stdout.read()) == much - 1, "bytes were lost")


def slow_link(h: Homes) -> None:
    """The command exits at once, and its output then needs 20 s to cross the link."""
    size = 2_500_000
    h.inside("node3", "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "1mbit", "burst", "32k", "latency", "400ms")
    try:
        with h.begin("exec", "c", "--", "busybox", "head", "-c", str(size), "/dev/urandom") as copy:
            got = len(copy.communicate(timeout=150)[0])
        expect(got == size and copy.returncode == 0, f"{got} of {size} bytes, exit status {copy.returncode}")
    finally:
        h.inside("node3", "tc", "qdisc", "del", "dev", "eth0", "root")


def fronts(h: Homes) -> None:
    """A front that stands still accepts nothing: so the way is made at one, and asked for at the other."""
    def ways() -> int:
        return int(h.log("node1", 10000).count("node node3 opened a reverse tunnel"))

    roles, before = h.roles("node1"), ways()
    os.kill(roles["front2"], signal.SIGSTOP)
    h.kill_role("node3", "node")
    becomes(lambda: ways() > before, True)
    incidents.kill(roles["front2"])
    os.kill(roles["front"], signal.SIGSTOP)
    try:
        client = administrator(h)
    finally:
        os.kill(roles["front"], signal.SIGCONT)

    def health() -> bytes:
        client.request("GET", "/api/v1/nodes/node3/proxy/healthz")
        return client.getresponse().read()
    client.auto_open = 0
    becomes(health, b"ok")
    incidents.kill(roles["front"])
    becomes(lambda: ways() > before + 1, True)
    becomes(health, b"ok")


def administrator(h: Homes) -> http.client.HTTPSConnection:
    files = certificates(h.kubeconfig("node1"), h.dir)
    context = ssl.create_default_context(cafile=files[2])
    context.load_cert_chain(*files[:2])
    client = http.client.HTTPSConnection(h.host("node1").api, context=context, timeout=DEADLINE)
    client.connect()
    return client


def only_nodes(h: Homes) -> None:
    client = administrator(h)
    client.request("GET", "/way-back", headers={"Connection": "Upgrade", "Upgrade": "keelson-mux/1"})
    expect(client.getresponse().status == 403, "not refused")


def load_without_one(h: Homes) -> None:
    h.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "absent"}})
    load = subprocess.run([h.binary, "image", "load", "--kubeconfig", h.kubeconfig("node1"), f"{h.dir}/image.tar"],
                          capture_output=True, text=True, timeout=120)
    expect(load.returncode == 1 and "node absent: " in load.stderr and "1 of 5 nodes" in load.stderr, load.stderr)
    expect(all(f"{node}: " in load.stdout for node in h.hosts), load.stdout)


STEPS = [
    ("workers that cannot be dialled join, and get an image and a pod", start),
    ("logs, exec, port-forward and metrics use the reverse tunnel", verbs),
    ("a reader that stalls holds up no other and loses nothing", slow_reader),
    ("all output of a command crosses a slow link", slow_link),
    ("a tunnel serves every frontend, and comes back when either end was killed", fronts),
    ("only a node opens one", only_nodes),
    ("image load continues after a node that it cannot reach", load_without_one),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Homes(), STEPS))

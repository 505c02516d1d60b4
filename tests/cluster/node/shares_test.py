#!/usr/bin/env python3
"""One pod exhausts the pools of a node, or nests its files deeply, beside others."""
import concurrent.futures
import contextlib
import ctypes
import os
import socket
import ssl
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from name_servers import Scripted, answer, query  # noqa: E402
from pods import apply, boot, get, pod, same, thing, wait_event, wait_ready, wait_status  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

UPSTREAM, DNS, LOOPBACK_API = f"{hosts.NETWORK}.1", ("10.96.0.10", 53), ("127.0.0.1", 7445)
CONFIG = f"dns: {{forward: [{{domain: ., servers: [{UPSTREAM}]}}]}}\nnetwork: {{loopback_api_port: {LOOPBACK_API[1]}}}\n"
NAMESPACES = {"crawler": "a", "sibling": "a", "other": "b"}
LOCAL, SERVFAIL = query("kubernetes.default.svc.cluster.local", 0xFFFF), 2
DESCEND = "cd /v; p=$(yes d | head -n 700 | tr '\\n' /); for i in 1 2 3; do mkdir -p $p; cd -P $p; done; "
SO_RCVBUFFORCE = 33
pids: dict[str, int] = {}


def connect(name: str, kind: int = socket.SOCK_DGRAM, to: tuple[str, int] = DNS) -> socket.socket:
    def create() -> socket.socket:
        with open(f"/proc/{pids[name]}/ns/net") as namespace:
            same(ctypes.CDLL(None).setns(namespace.fileno(), 0), 0)
        return socket.socket(type=kind)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        s = thread.submit(create).result()
    s.settimeout(DEADLINE)
    s.connect(to)
    return s


def begin(h: hosts.Hosts) -> None:
    upstream = Scripted(UPSTREAM, 53)
    upstream.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 24)
    upstream.script = lambda asked, _: [] if b"silent" in asked else [answer(asked, "192.0.2.1")]
    boot(h)
    for i, (name, namespace) in enumerate(NAMESPACES.items()):
        one = pod(name, f"exec sleep 900{i}", nodeName="node1")
        one["metadata"]["namespace"] = namespace
        retry(lambda: apply(h, thing("Namespace", namespace), one))
        pids[name] = until(lambda: [pid for pid, title in h.processes("node1").items() if title.startswith(f"sleep 900{i}")])[0]
    pids["host"] = h.roles("node1")["node"]


def health(h: hosts.Hosts) -> str:
    """Its output, if it finds the cluster healthy."""
    result = subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True)
    return result.stdout if result.returncode == 0 else ""


def fill(pattern: str) -> None:
    """Sends queries until one is refused, in batches that the server's socket has room for."""
    with connect("crawler") as s, connect("crawler") as pacer:
        s.setblocking(False)
        for i in range(20000):
            s.send(query(pattern.format(os.urandom(6).hex())))
            if i % 64 == 63:
                pacer.send(LOCAL)
                pacer.recv(512)
                with contextlib.suppress(BlockingIOError):
                    return same(s.recv(512)[3] & 15, SERVFAIL)
    raise AssertionError("no query is refused")


def others_resolve(h: hosts.Hosts, pattern: str, pool: str) -> None:
    def attempt() -> str:
        fill(pattern)
        for name in ("other", "sibling"):
            with connect(name) as s:
                for _ in range(50):
                    s.send(query(f"{os.urandom(6).hex()}.example"))
                codes.update(s.recv(512)[3] & 15 for _ in range(50))
        return health(h)
    codes: set[int] = set()
    until(attempt, lambda text: f"node1: too many {pool}: namespace a holds the most" in text, pause=1)
    same(codes, {0})


def dns_connections(h: hosts.Hosts) -> None:
    with contextlib.ExitStack() as stack:
        other, sibling, *idle = (stack.enter_context(connect(name, socket.SOCK_STREAM)) for name in ["other", "sibling"] + 140 * ["crawler"])
        same(idle[0].recv(1), b"")
        for s in (other, sibling):
            s.sendall(len(LOCAL).to_bytes(2, "big") + LOCAL)
            expect(s.recv(512) != b"", "another pod's connection was closed")


def loopback_connections(h: hosts.Hosts) -> None:
    with contextlib.ExitStack() as stack:
        leaked = [stack.enter_context(connect("host", socket.SOCK_STREAM, LOOPBACK_API)) for _ in range(260)]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.wrap_socket(leaked[-1]).close()
    until(lambda: health(h), lambda text: "API on loopback: address 127.0.0.1 holds" in text, pause=1)


def deep_files(h: hosts.Hosts) -> None:
    apply(h, pod("deep", DESCEND + "head -c 40000000 /dev/zero >x; sleep 10000", {"emptyDir": {"sizeLimit": "30Mi"}}, nodeName="node1"))
    wait_status(h, "deep", "exceeds the limit")
    uid = get(h, "pod", "deep")["metadata"]["uid"]
    h.api().delete("pod", "deep")
    until(lambda: not os.path.exists(f"{h.host('node1').data}/pods/{uid}"))


def repeated_files(h: hosts.Hosts) -> None:
    items = [{"key": "k", "path": str(n)} for n in range(17)]
    spec = {"nodeName": "node1", "volumes": [{"name": v, "configMap": {"name": "large", "items": items}} for v in "abcd"]}
    mounts = {"volumeMounts": [{"name": v, "mountPath": f"/{v}"} for v in "abcd"]}
    h.api().create(thing("ConfigMap", "large", data={"k": "x" * 1_000_000}))
    for name, memory in (("small", "0"), ("large", "8Mi")):
        one = pod(name, container={**mounts, "resources": {"requests": {"memory": memory}}})
        one["spec"].update(spec)
        apply(h, one)
    wait_event(h, "small", "exceed 64 MiB together")
    wait_ready(h, "large")
    h.api().delete("pod", "small", "large")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1, config=CONFIG), [
        ("pods of two namespaces start", begin),
        ("unanswered names fail no other pod's lookups, and health has a note",
         lambda h: others_resolve(h, "{}.silent.test", "forwarded DNS queries")),
        ("idle DNS connections close no other pod's", dns_connections),
        ("leaked connections do not close the API on loopback", loopback_connections),
        ("files 2,100 levels deep count against sizeLimit, and are removed", deep_files),
        ("volume files beyond 64 MiB need a memory request", repeated_files),
        ("repeated queries for one name fail no other pod's lookups", lambda h: others_resolve(h, "silent.test", "pending DNS queries")),
    ]))

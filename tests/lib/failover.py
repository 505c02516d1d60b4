"""Three control plane nodes and a worker that each serve the Service `web`, clients of it, and power cuts."""

import contextlib
import ctypes
import os
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, NamedTuple

import hosts
import pods
from waiting import until

SETNS = ctypes.CDLL(None).setns
SERVER = "cd /tmp; echo $NODE >index.html; exec httpd -f -p 8080"
CONTAINER = {"imagePullPolicy": "IfNotPresent",  # with Never, a pod is not evicted early
             "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]}


def workload(name: str, **pod_spec: Any) -> pods.Object:
    """The spec of a Deployment or DaemonSet whose pods respond with their node's name."""
    pod = pods.pod(name, SERVER, container=CONTAINER, nodeName=None, **pod_spec)
    labels = pod["metadata"]["labels"]
    return {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod["spec"]}}


class Result(NamedTuple):
    sent: float  # time.monotonic()
    seconds: float
    node: str  # that has responded, or ""


class Cluster(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(4, control=3)
        self.ips: dict[str, str] = {}  # of Services

    def serve(self) -> None:
        pods.boot(self)
        api = self.api()
        until(lambda: api.table("members").count("Voter"), lambda followers: followers == 2)
        api.apply(pods.thing("DaemonSet", "web", "apps/v1", spec=workload("web")))
        self.add_service("web")
        api.apply(pods.thing("Ingress", "web", "networking.k8s.io/v1", spec={
            "ingressClassName": "keelson", "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}))
        self.ips["kubernetes"] = api.get("service", "kubernetes")["spec"]["clusterIP"]
        self.wait_all_served()

    def wait_all_served(self) -> None:
        for node in self.hosts:
            self.wait_served(node, *self.hosts)

    def add_service(self, name: str) -> None:
        spec = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]}
        self.ips[name] = self.api().create(pods.thing("Service", name, spec=spec))["spec"]["clusterIP"]

    def deploy(self, name: str, node: str) -> None:
        """A Deployment of one replica, which prefers that node, and its Service."""
        preference = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
        affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": preference}]}}
        self.api().apply(pods.thing("Deployment", name, "apps/v1", spec=workload(name, affinity=affinity)))
        self.add_service(name)
        until(lambda: self.request(node, self.ips[name]).node, lambda found: found == node)

    def paths(self, client: str) -> dict[str, str]:
        return {"Service": self.ips["web"], "Ingress": self.host(client).address}

    def socket_on(self, node: str) -> socket.socket:
        with open("/proc/thread-self/ns/net") as own, open(f"/proc/{self.host(node).anchor.pid}/ns/net") as theirs:
            if SETNS(theirs.fileno(), 0) < 0:
                raise RuntimeError(f"cannot enter the network of {node}")
            try:
                return socket.socket()
            finally:
                SETNS(own.fileno(), 0)

    def connects(self, client: str, ip: str, port: int) -> bool:
        with self.socket_on(client) as s:
            s.settimeout(1)
            return s.connect_ex((ip, port)) == 0

    def request(self, client: str, ip: str, timeout: float = 1) -> Result:
        """On a new connection."""
        sent, response = time.monotonic(), b""
        with self.socket_on(client) as s, contextlib.suppress(OSError):
            s.settimeout(timeout)
            s.connect((ip, 80))
            s.sendall(b"GET / HTTP/1.0\r\nHost: web\r\n\r\n")
            while part := s.recv(4096):
                response += part
        head, _, body = response.partition(b"\r\n\r\n")
        return Result(sent, time.monotonic() - sent, body.decode().strip() if head[9:12] == b"200" else "")

    def wait_served(self, client: str, *nodes: str) -> None:
        """Until 30 requests in a row reach all of these nodes and no other, on each path."""
        def served(ip: str) -> set[str]:
            found: set[str] = set()
            for _ in range(30):
                found.add(self.request(client, ip).node)
                if not found <= set(nodes):
                    break
            return found
        for path, ip in self.paths(client).items():
            until(lambda: served(ip), lambda found: found == set(nodes), what=f"the {path} of {client} to use {nodes}")

    @contextlib.contextmanager
    def requests(self, client: str, ip: str, interval: float) -> Iterator[list[Result]]:
        """Sent on time, whatever has become of the last. The list is filled when the block ends."""
        futures: list[Future[Result]] = []
        results: list[Result] = []
        done = threading.Event()

        def send() -> None:
            while not done.wait(interval):
                futures.append(pool.submit(self.request, client, ip, 3))
        with ThreadPoolExecutor(64) as pool:
            sender = pool.submit(send)
            try:
                yield results
            finally:
                done.set()
                sender.result()
        results += [future.result() for future in futures]

    def power_off(self, *nodes: str) -> None:
        """The links go first, so that their kernels reset nothing."""
        for node in nodes:
            hosts.ip("link", "set", self.host(node).link, "down")
        for node in nodes:
            self.kill(node)

    def power_on(self, *nodes: str) -> None:
        for node in nodes:
            hosts.ip("link", "set", self.host(node).link, "up")
            self.start(node, wait=False)

    def leader(self) -> str:
        rows = self.api(self.some_control()).table("members").splitlines()
        return str(next(name for row in rows if "Leader" in row for name in self.controls if name in row.split()))

    def cpu_seconds(self, node: str) -> float:
        with open(os.path.join(self.cgroups.base, node, "cpu.stat")) as f:
            return int(dict(line.split() for line in f)["usage_usec"]) / 1e6

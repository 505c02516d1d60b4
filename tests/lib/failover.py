"""Three control plane nodes and any workers that each serve the Service `web`, clients of it, and power cuts."""

import contextlib
import ctypes
import math
import os
import re
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import hosts
import pods
from waiting import DEADLINE, until

INTERVAL_SECONDS, STALL_SECONDS, WITHOUT_QUORUM_SECONDS = 0.1, 1.0, 70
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
    def __init__(self, count: int = 4) -> None:
        super().__init__(count, control=3)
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

    def effects(self, observer: str, dead: str, deployment: str) -> dict[str, Callable[[], object]]:
        kubeconfig, text = Path(self.dir, "observer.kubeconfig"), Path(self.kubeconfig(observer)).read_text()
        kubeconfig.write_text(re.sub(r"https://[0-9.:]+", f"https://{self.host(observer).api}", text))

        def endpoints_withdrawn() -> bool:
            slices = self.api(observer).list("endpointslices", labelSelector="kubernetes.io/service-name=web")
            return not any(e["nodeName"] == dead and e["conditions"]["ready"] for s in slices for e in s["endpoints"])

        def health_names_it() -> bool:
            health = subprocess.run([self.binary, "health", "--kubeconfig", kubeconfig], capture_output=True, text=True, check=False)
            return bool(health.returncode) and any(dead in line and not line.startswith("Note") and "keelson acknowledge" not in line
                                                   for line in health.stdout.splitlines())
        return {"endpoints withdrawn": endpoints_withdrawn,
                "node address withdrawn": lambda: self.host(dead).address not in self.ingress_addresses(observer),
                "Deployment responds": lambda: self.request(observer, self.ips[deployment], 0.5).node, "health names it": health_names_it}

    def ingress_addresses(self, observer: str) -> list[str]:
        return [entry["ip"] for entry in self.api(observer).get("ingress", "web")["status"]["loadBalancer"]["ingress"]]

    def outage(self, name: str, dead: list[str], observer: str, deadline: float = DEADLINE) -> dict[str, float]:
        """Cuts their power, and returns the seconds until each effect. A single node first gets a Deployment of that name.
        A path works from the last request on that failed or stalled."""
        def time_of(what: str) -> float:
            until(awaited[what], seconds=deadline, what=what)
            return time.monotonic()
        awaited = self.effects(observer, dead[0], name) if len(dead) == 1 else {}
        if awaited:
            self.deploy(name, dead[0])
        with contextlib.ExitStack() as stack, ThreadPoolExecutor(8) as pool:
            sent = {path: stack.enter_context(self.requests(observer, ip, INTERVAL_SECONDS)) for path, ip in self.paths(observer).items()}
            began = time.monotonic()
            self.power_off(*dead)
            seconds = {what: at - began for what, at in zip(awaited, pool.map(time_of, awaited))}
            time.sleep(0 if awaited else WITHOUT_QUORUM_SECONDS)
            ended = time.monotonic()
        for path, results in sent.items():
            last = max((r.sent for r in results if not r.node or r.seconds > STALL_SECONDS), default=began)
            seconds[f"{path} works"] = math.inf if last > ended - 10 else last - began
        return seconds

    def recover(self, dead: list[str], observer: str) -> None:
        self.power_on(*dead)
        until(lambda: len(self.ingress_addresses(observer)) == len(self.hosts))
        self.wait_all_served()

    def leader(self, observer: str = "") -> str:
        rows = self.api(observer or self.some_control()).table("members").splitlines()
        return str(next(name for row in rows if "Leader" in row for name in self.controls if name in row.split()))

    def cpu_seconds(self, node: str) -> float:
        with open(os.path.join(self.cgroups.base, node, "cpu.stat")) as f:
            return int(dict(line.split() for line in f)["usage_usec"]) / 1e6

#!/usr/bin/env python3
"""What a CSI volume costs on a host made of namespaces, and what a node without drivers uses when it is idle.
`storage.py [latency] [claims] [mounts] [idle]` prints the rows. docs/internals/benchmarks.md lists the variables."""
import contextlib
import os
import statistics
import subprocess
import sys
import time
from typing import Iterator

import pod_starts

import csi  # pod_starts has put tests/lib on the path
import hosts
import pods
from csi.api import Api

CLAIMS = [int(count) for count in os.environ.get("CLAIMS", "100 1000").split()]
SAMPLES = int(os.environ.get("SAMPLES", "30"))
IDLE_SECONDS = int(os.environ.get("IDLE_SECONDS", "60"))  # some work comes once a minute
BINARIES, BASELINE = os.environ.get("CSI_BINARIES", ""), os.environ.get("BASELINE", "")
CLAIMS_PER_POD, PODS_AT_ONCE = 10, 10
NAMESPACE = "/api/v1/namespaces/default"
CLAIMS_PATH = NAMESPACE + "/persistentvolumeclaims"
ATTACHMENTS_PATH = "/apis/storage.k8s.io/v1/volumeattachments"
HOST_PATH = "hostpath.csi.k8s.io"


@contextlib.contextmanager
def new_node(binary: str = "") -> Iterator[hosts.Hosts]:
    h = hosts.Hosts(1, config="" if binary else "pods: {max_pods: 250}\n")
    try:
        if binary:
            h.install(binary)
        pods.boot(h)
        yield h
    finally:
        h.down()
        subprocess.run(["ip", "link", "del", "n1"], check=False, capture_output=True)  # its namespace goes only later


@contextlib.contextmanager
def test_driver(h: hosts.Hosts) -> Iterator[str]:
    driver = csi.Driver(h.dir + "/csi")
    sidecars = csi.Sidecars(driver, h.kubeconfig("node1"), h.host("node1").api)
    try:
        pods.apply(h, driver.csi_driver())
        csi.NodePlugin.on(driver, h, "node1").wait_registered()
        yield driver.name
        driver.check()
    finally:
        sidecars.stop()
        driver.close()


@contextlib.contextmanager
def host_path_driver(h: hosts.Hosts) -> Iterator[str]:
    """As processes in the node's mount namespace, outside its cgroup. The sidecars' rate limits are raised."""
    kubelet = h.host("node1").data + "/kubelet"
    socket = f"plugins/{HOST_PATH}/csi.sock"
    sidecar = [f"--csi-address={kubelet}/{socket}", f"--kubeconfig={h.kubeconfig('node1')}", "--kube-api-qps=1000", "--kube-api-burst=1000"]
    commands = [
        ["hostpathplugin", f"--drivername={HOST_PATH}", f"--endpoint=unix://{kubelet}/{socket}", "--nodeid=node1",
         f"--statedir={h.dir}/volumes", "--enable-attach"],
        ["csi-node-driver-registrar", sidecar[0], f"--plugin-registration-path={kubelet}/plugins_registry",
         f"--kubelet-registration-path=/var/lib/kubelet/{socket}"],
        ["csi-provisioner", *sidecar], ["csi-attacher", *sidecar]]
    os.makedirs(os.path.dirname(f"{kubelet}/{socket}"))
    pods.apply(h, pods.thing("CSIDriver", HOST_PATH, "storage.k8s.io/v1", spec={"attachRequired": True}))
    with contextlib.ExitStack() as stack:
        log = stack.enter_context(open(os.path.join(pod_starts.node.host.BUILD, "bench-storage.log"), "w"))
        for program, *words in commands:
            process = subprocess.Popen(["nsenter", "-m", "-p", "-t", str(h.first_process("node1")), os.path.abspath(f"{BINARIES}/{program}"), *words],
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=hosts.die_with_parent,
                                       env={**os.environ, "KUBECONFIG": h.kubeconfig("node1")})
            stack.callback(process.wait)
        stack.callback(h.kill, "node1")  # and with its PID namespace, these
        pods.until(lambda: pods.kubectl(h, "get", "csinodes", "-o", "json"), lambda text: HOST_PATH in text)
        yield HOST_PATH


class Workload:
    def __init__(self, h: hosts.Hosts, provisioner: str) -> None:
        pods.apply(h, pods.thing("StorageClass", "csi", "storage.k8s.io/v1", provisioner=provisioner, volumeBindingMode="WaitForFirstConsumer"))
        self.api = Api(h.kubeconfig("node1"), h.host("node1").api, h.dir)
        self.running = pod_starts.Starter(h.kubeconfig("node1"), "").running
        self.created = 0
        self.batches: list[tuple[list[str], list[str]]] = []  # pods, claims

    def start(self, pod_count: int, claims_per_pod: int) -> None:
        """Returns when the pods run."""
        waiting, all_claims = set(), []
        for self.created in range(self.created + 1, self.created + pod_count + 1):
            name = f"p{self.created}"
            claims = [f"{name}-{i}" for i in range(claims_per_pod)]
            for claim in claims:
                self.api.request("POST", CLAIMS_PATH, csi.claim(claim, "csi"))
            self.api.request("POST", NAMESPACE + "/pods", pods.pod(
                name, container={"volumeMounts": [{"name": c, "mountPath": f"/{c}"} for c in claims]}, nodeName="",
                volumes=[{"name": c, "persistentVolumeClaim": {"claimName": c}} for c in claims]))
            waiting.add(name)
            all_claims += claims
        self.batches.append((list(waiting), all_claims))
        while waiting:
            waiting.discard(self.running.get(timeout=300)[0])

    def stop(self) -> None:
        """Deletes the pods of the last start, and keeps their claims. Returns when all volumes are detached."""
        names = self.batches[-1][0]
        while names:
            self.api.request("DELETE", f"{NAMESPACE}/pods/{names.pop()}")
        pods.until(lambda: self.api.request("GET", ATTACHMENTS_PATH + "?limit=1")["items"], lambda left: not left, 300)

    def delete_batch(self) -> None:
        """Of the last start. Returns when their volumes are gone."""
        names, claims = self.batches.pop()
        volumes = [self.api.request("GET", f"{CLAIMS_PATH}/{claim}")["spec"]["volumeName"] for claim in claims]
        for path in [*(f"{NAMESPACE}/pods/{name}" for name in names), *(f"{CLAIMS_PATH}/{claim}" for claim in claims)]:
            self.api.request("DELETE", path)
        for volume in volumes:
            query = f"/api/v1/persistentvolumes?fieldSelector=metadata.name={volume}"
            pods.until(lambda: self.api.request("GET", query)["items"], lambda left: not left, 300)


@contextlib.contextmanager
def workload() -> Iterator[tuple[hosts.Hosts, Workload]]:
    """A new node on which one volume has been used, so that nothing is measured that happens only once."""
    with new_node() as h, (host_path_driver if BINARIES else test_driver)(h) as provisioner:
        w = Workload(h, provisioner)
        w.start(1, 1)
        w.delete_batch()
        yield h, w


def cpu_ms(h: hosts.Hosts) -> dict[str, float]:
    """Of each role, with its children that have exited."""
    used = {}
    for role, pid in h.roles("node1").items():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as stat:
            children = sum(map(int, stat.read().rsplit(")", 1)[1].split()[13:15])) * 1000 / os.sysconf("SC_CLK_TCK")
            tasks = [f"/proc/{pid}/task/{task}/schedstat" for task in os.listdir(f"/proc/{pid}/task")]
            used[role] = children + sum(int(hosts.host_files.read(path).split()[0]) for path in tasks) / 1e6
    return used


def print_cpu(what: str, before: dict[str, float], after: dict[str, float], count: int) -> None:
    each = {role: (after[role] - before[role]) / count for role in after.keys() & before.keys()}
    busiest = ", ".join(f"{role} {each[role]:.2f}" for role in sorted(each, key=lambda role: -each[role])[:4])
    print(f"CPU per claim, {what} {count:,}\t{sum(each.values()):.2f} ms ({busiest})", flush=True)


def latency() -> None:
    with workload() as (_, w):
        times = []
        for _ in range(SAMPLES):
            began = time.monotonic()
            w.start(1, 1)
            times.append((time.monotonic() - began) * 1000)
        pod_starts.spread(f"claim to Running, {SAMPLES} one by one", times)


def claims() -> None:
    """All claims exist at once, but only those of PODS_AT_ONCE pods are mounted at a time."""
    for count in CLAIMS:
        with workload() as (h, w):
            pod_count, before = count // CLAIMS_PER_POD, cpu_ms(h)
            for started in range(0, pod_count, PODS_AT_ONCE):
                w.start(min(PODS_AT_ONCE, pod_count - started), CLAIMS_PER_POD)
                w.stop()
            while w.batches:
                w.delete_batch()
            print_cpu("creating, using in turn and deleting", before, cpu_ms(h), pod_count * CLAIMS_PER_POD)


def mounts() -> None:
    """All claims are mounted on the node at once."""
    for count in CLAIMS:
        with workload() as (h, w):
            pod_count, before = count // CLAIMS_PER_POD, cpu_ms(h)
            for started in range(0, pod_count, PODS_AT_ONCE):
                w.start(min(PODS_AT_ONCE, pod_count - started), CLAIMS_PER_POD)
            running = cpu_ms(h)
            print_cpu("starting", before, running, pod_count * CLAIMS_PER_POD)
            while w.batches:
                w.delete_batch()
            print_cpu("deleting", running, cpu_ms(h), pod_count * CLAIMS_PER_POD)


def idle_usage(binary: str) -> tuple[float, float]:
    """Megabytes, and percent of a core."""
    with new_node(binary) as h:
        time.sleep(min(IDLE_SECONDS, 10))
        began, before = time.monotonic(), cpu_ms(h)
        time.sleep(IDLE_SECONDS)
        used = sum(ms - before.get(role, 0) for role, ms in cpu_ms(h).items())
        memory_kb = sum(pod_starts.node.host.pss_kb(pid) for pid in (h.first_process("node1"), *h.roles("node1").values()))
        return memory_kb / 1024, used / 10 / (time.monotonic() - began)


def idle() -> None:
    builds = {"this build": hosts.KEELSON, **({"BASELINE": BASELINE} if BASELINE else {})}
    rounds = [{name: idle_usage(binary) for name, binary in builds.items()} for _ in range(3)]
    for name in builds:
        memory, cpu = (statistics.median(r[name][column] for r in rounds) for column in (0, 1))
        print(f"idle node without drivers, {name}\t{memory:.1f} MB, {cpu:.3f} % of a core", flush=True)


if __name__ == "__main__":
    hosts.enter_namespace()
    parts = {"latency": latency, "claims": claims, "mounts": mounts, "idle": idle}
    for part in sys.argv[1:] or parts:
        parts[part]()

#!/usr/bin/env python3
"""A large cluster of hollow nodes on this host (docs/internals/benchmarks.md).

SCALE_NODES (5000) sets all sizes. SCALE_ROWS picks among: bind deployment namespace full leader peers.
"""

import concurrent.futures
import contextlib
import os
import signal
import sys
import time
from typing import Any, Callable, Iterator

import host
from scale_cluster import Cluster, Connection, Count, Object

NODES = int(os.environ.get("SCALE_NODES", "5000"))
PODS = int(os.environ.get("SCALE_PODS", 30 * NODES))
ROWS = os.environ.get("SCALE_ROWS", "bind deployment namespace full leader peers").split()
ZONE, HOSTNAME = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
BOUND, RUNNING = "spec.nodeName!=", "status.phase=Running"
PODS_A_NAMESPACE, CHURN_A_SECOND, CHURN_CLIENTS, SAMPLE_SECONDS = 1000, 100, 20, 10
QUIET_CORES = 0.5
PODS_AFTER_FAILOVER = 100  # on as many nodes, each of which reconnects at its own time
OURS = {"matchLabels": {"app": "bench"}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
HELD, PREEMPTION, UNSCHEDULABLE = "basic, kubelets held", "preemption", "among as many that fit nowhere"
CASES: dict[str, Object] = {
    HELD: {},
    "basic": {},
    "node affinity": {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["zone-0", "zone-1"]}]}]}}}},
    "pod affinity": {"affinity": {"podAffinity": {REQUIRED: [{"labelSelector": OURS, "topologyKey": ZONE}]}}},
    "anti-affinity": {"affinity": {"podAntiAffinity": {REQUIRED: [{"labelSelector": OURS, "topologyKey": HOSTNAME}]}}},
    "spread": {"topologySpreadConstraints": [
        {"labelSelector": OURS, "topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]},
    PREEMPTION: {"cpu": "20", "priorityClassName": "high"},
    UNSCHEDULABLE: {},
}
Row = tuple[str, str]


def pod(name: str, cpu: str = "100m", **spec: Any) -> Object:
    container = {"name": "main", "image": "registry.example/pause:1", "resources": {"requests": {"cpu": cpu, "memory": "100Mi"}}}
    return {"metadata": {"name": name, "labels": {"app": "bench"}},
            "spec": {"containers": [container], "automountServiceAccountToken": False, **spec}}


def stopwatch(c: Cluster) -> Callable[..., str]:
    began, cpu = time.monotonic(), c.cpu_seconds()

    def read(count: int, ended: float = 0) -> str:
        seconds = (ended or time.monotonic()) - began
        return f"{count / seconds:,.0f} /s, {seconds:.1f} s, server's CPU {(c.cpu_seconds() - cpu) / count * 1e6:,.0f} us each"
    return read


def grow(c: Cluster, nodes: int) -> Row:
    """The objects are made beforehand with a range each: the default range of a cluster has only 256."""
    read, before = stopwatch(c), c.nodes
    c.create("/api/v1/nodes", ({"metadata": {"name": f"hollow-{i}", "labels": {ZONE: f"zone-{i % 3}"}},
                                "spec": {"podCIDR": f"10.{128 + i // 256}.{i % 256}.0/24"}} for i in range(before, nodes)))
    c.order("nodes", nodes)
    c.wait("the last node's taints to go", lambda: not c.ask("GET", f"/api/v1/nodes/hollow-{nodes - 1}")[1]["spec"].get("taints"))
    c.nodes = nodes
    return f"from {before:,} to {nodes:,} nodes, all Ready", read(nodes - before)


def settle(c: Cluster, namespace: str, numbers: range, cpu: str = "100m") -> str:
    """Pods that run as if for over an hour, when their events have expired. The namespace's path."""
    path, running = c.namespace(namespace), Count(c, namespace, RUNNING)
    c.order("events", 0)
    c.create(path + "/pods", (pod(f"old-{i}", cpu, nodeName=f"hollow-{i % c.nodes}") for i in numbers))
    running.reach(len(numbers))
    c.order("events", 1)
    return path


def bind(c: Cluster, case: str) -> Row:
    count = min(c.nodes * 4 // 5, 1000)
    name = f"bind-{c.nodes}-{list(CASES).index(case)}"
    paths = [c.namespace(name)]
    pods = [pod(f"p-{i}", **CASES[case]) for i in range(count)]
    if case == PREEMPTION:
        paths.append(settle(c, f"victims-{c.nodes}", range(c.nodes), cpu="20"))
    if case == UNSCHEDULABLE:
        pods = [p for i, fits in enumerate(pods) for p in (pod(f"huge-{i}", cpu="64"), fits)]
    bound = Count(c, name, BOUND)
    if case == HELD:
        c.hollow.send_signal(signal.SIGSTOP)
    read = stopwatch(c)
    c.create(paths[0] + "/pods", pods)
    text = read(count, bound.reach(count))
    c.hollow.send_signal(signal.SIGCONT)
    Count(c, name, RUNNING).reach(count)
    for path in paths:
        for resource in ("pods?gracePeriodSeconds=0", "events"):
            c.planes[0].kubectl("delete", "--raw", f"{path}/{resource}")
        c.wait(f"the end of the pods of {path}", lambda: '"items":[]' in c.planes[0].kubectl("get", "--raw", path + "/pods?limit=1"))
    return f"{count:,} pods made and bound, {c.nodes:,} nodes: {case}", text


def deployment(c: Cluster, replicas: int) -> Row:
    c.namespace("deployment")
    running, read = Count(c, "deployment", RUNNING), stopwatch(c)
    c.create("/apis/apps/v1/namespaces/deployment/deployments",
             [{"metadata": {"name": "bench"}, "spec": {"replicas": replicas, "selector": OURS, "template": pod("")}}])
    return f"a Deployment of {replicas:,} to all Running", read(replicas, running.reach(replicas))


def namespace(c: Cluster, count: int) -> Row:
    path = c.namespace("doomed")
    for resource in ("configmaps", "secrets"):
        c.create(f"{path}/{resource}", ({"metadata": {"name": f"o-{i}"}, "data": {"k": "dmFsdWUh"}} for i in range(count // 2)))
    read = stopwatch(c)
    c.remove(path)
    return f"deletion of a namespace with {count:,} objects", read(count)


def fill(c: Cluster, there: int) -> Row:
    read = stopwatch(c)
    for at in range(there, PODS, PODS_A_NAMESPACE):
        settle(c, f"fill-{at}", range(at, min(at + PODS_A_NAMESPACE, PODS)))
    return f"filling to {PODS:,} Running pods", read(PODS - there)


def churn(c: Cluster, path: str) -> str:
    """Each pod lives two seconds. A request's time counts from when it was due, however late its client is."""
    clients = list(c.connections(CHURN_CLIENTS))
    began, life = time.monotonic(), 2 * CHURN_A_SECOND

    def work(first: int, connection: Connection) -> list[float]:
        times = []
        for i in range(first, SAMPLE_SECONDS * CHURN_A_SECOND, CHURN_CLIENTS):
            due = began + i / CHURN_A_SECOND
            time.sleep(max(due - time.monotonic(), 0))
            requests = [("POST", path, pod(f"p-{i}")), ("DELETE", f"{path}/p-{i - life}", None)]
            for method, target, body in requests[:1 + (i >= life)]:
                connection.send(method, target, body)
                connection.finish()
                times.append(time.monotonic() - due)
                due = time.monotonic()
        return times

    with concurrent.futures.ThreadPoolExecutor(CHURN_CLIENTS) as pool:
        ms = sorted(t * 1000 for times in pool.map(work, range(CHURN_CLIENTS), clients) for t in times)
    return f", API p50 {ms[len(ms) // 2]:.1f} ms, p99 {ms[len(ms) * 99 // 100]:.1f} ms"


def use(c: Cluster, what: str, meanwhile: Callable[[], str | None]) -> Row:
    began, cpu = time.monotonic(), c.cpu_seconds()
    more = meanwhile() or ""
    percent = 100 * (c.cpu_seconds() - cpu) / (time.monotonic() - began)
    return f"{NODES:,} nodes, {PODS:,} pods, {what}", f"{c.measured.memory_kb()[0] / 1024:,.0f} MB, {percent:.0f} % of a core{more}"


def add_replicas(c: Cluster) -> None:
    c.create("/api/v1/namespaces/kube-system/secrets", [{
        "type": "bootstrap.kubernetes.io/token", "metadata": {"name": "bootstrap-token-abcdef"},
        "stringData": {"token-id": "abcdef", "token-secret": "0123456789abcdef", "usage-bootstrap-authentication": "true",
                       "usage-bootstrap-signing": "true", "auth-extra-groups": "system:bootstrappers:keelson:control-plane"}}])
    for name in ("scale-1", "scale-2"):
        c.add_plane("--join", f"127.0.0.1:{c.port}", "--token", "abcdef.0123456789abcdef", "--join-role", "control-plane")
        c.wait(f"{name} to vote", lambda: member_role(c, name) in ("Voter", "Leader"))
        c.wait(f"{name} to fill its standby scheduler", lambda: is_quiet(c.planes[-1].pids()))


def is_quiet(pids: list[int]) -> bool:
    before = sum(map(host.ticks, pids))
    time.sleep(1)
    return bool(sum(map(host.ticks, pids)) - before < QUIET_CORES * os.sysconf("SC_CLK_TCK"))


def member_role(c: Cluster, name: str) -> str:
    return str(c.ask("GET", f"/apis/machine.keelson.dev/v1alpha1/members/{name}")[1].get("status", {}).get("role"))


def leader(c: Cluster) -> Row:
    path = c.namespace("leader") + "/pods"
    add_replicas(c)
    leading = next(p for i, p in enumerate(c.planes) if member_role(c, f"scale-{i}") == "Leader")
    c.port, c.writers = next(p.port for p in c.planes if p is not leading), []
    c.order("port", c.port)
    c.measured = next(p for p in c.planes if p is not leading)
    c.pids = c.measured.pids()
    bound, running = Count(c, "leader", BOUND), Count(c, "leader", RUNNING)
    for pid in leading.pids():
        c.watched.remove(pid)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    began = time.monotonic()
    c.wait("a new pod", lambda: c.ask("POST", path, pod("after"))[0] in (201, 409))
    marks = {"a pod is made": time.monotonic(), "bound": bound.reach(1)}
    c.create(path, (pod(f"after-{i}") for i in range(1, PODS_AFTER_FAILOVER)))
    marks[f"{PODS_AFTER_FAILOVER} are Running"] = running.reach(PODS_AFTER_FAILOVER)
    return "the leader of three is killed at that size", ", ".join(f"{what} after {at - began:.1f} s" for what, at in marks.items())


def measure(c: Cluster) -> Iterator[Row]:
    c.create("/apis/scheduling.k8s.io/v1/priorityclasses", [{"metadata": {"name": "high"}, "value": 1000}])
    for nodes in (NODES // 10, NODES):
        yield grow(c, nodes)
        if "bind" in ROWS:
            yield from (bind(c, case) for case in CASES)
    if "namespace" in ROWS:
        yield namespace(c, 10 * NODES)
    replicas = 2 * NODES if "deployment" in ROWS else 0
    if replicas:
        yield deployment(c, replicas)
    if "full" in ROWS:
        yield fill(c, replicas)
        path = c.namespace("churn") + "/pods"
        yield use(c, "idle", lambda: time.sleep(SAMPLE_SECONDS))
        yield use(c, f"{CHURN_A_SECOND} pods/s come and go", lambda: churn(c, path))
    if "leader" in ROWS:
        yield leader(c)
    if "peers" in ROWS:
        c.order("peers", NODES)
        time.sleep(SAMPLE_SECONDS)
        yield use(c, "idle, each node watching all Nodes", lambda: time.sleep(SAMPLE_SECONDS))


def rows(add: Callable[[str, str], None]) -> None:
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        for what, text in measure(Cluster(stack)):
            print(f"{time.monotonic() - began:4.0f} s  {what}: {text}", file=sys.stderr, flush=True)
            add(what, text)


if __name__ == "__main__":
    rows(lambda what, text: None)

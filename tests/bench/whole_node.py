#!/usr/bin/env python3
"""A whole node with 50 probed pods, beside upstream's control plane, kubelet, kube-proxy and containerd.

RUNS (3) and IDLE_SECONDS (60) set the sizes. It prints a row for each measurement: what, ours, theirs, ratio."""

import os
import re
import statistics
import sys
import time
from pathlib import Path
from typing import NamedTuple

import host

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import host_files  # noqa: E402
import hosts  # noqa: E402
import pods  # noqa: E402
import upstream_worker  # noqa: E402
from api_client import Api, Object  # noqa: E402
from waiting import until  # noqa: E402

PODS, SETTLE_SECONDS = 50, 30
RUNS = int(os.environ.get("RUNS", "3"))
IDLE_SECONDS = int(os.environ.get("IDLE_SECONDS", "60"))
POD_CIDR = "10.244.0.0/24"
UNITS = {"memory": "MiB", "idle CPU": "% of a core", "CPU to start the pods": "s"}
CONTROL_PLANE = "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"
ONLY_IN_NEWER_ETCD = "--feature-gates=", "--watch-progress-notify-interval="


class Node(NamedTuple):
    api: Api
    cgroup: Path
    image: str


def start_upstream(h: hosts.Hosts) -> Node:
    """Its control plane has kubeadm's flags, but runs as plain processes."""
    worker = upstream_worker.Worker(h)
    common = f"--kubernetes-version {worker.run('kubeadm version -o short').strip()}"
    address = f"{common} --apiserver-advertise-address {upstream_worker.ADDRESS}"
    worker.run(f"kubeadm init phase certs all {address}; kubeadm init phase kubeconfig all {address}; "
               f"kubeadm init phase control-plane all {address}; kubeadm init phase etcd local; "
               "mv /etc/kubernetes/manifests/* .; cp /etc/kubernetes/super-admin.conf .; mkdir etcd; "
               "ln -s $PWD/etcd /var/lib/etcd")
    for name in CONTROL_PLANE:
        words = re.findall(r"^    - (--\S+)$", (worker.dir / f"{name}.yaml").read_text(), re.MULTILINE)
        worker.start(" ".join([name, *(w for w in words if name != "etcd" or not w.startswith(ONLY_IN_NEWER_ETCD))]))
    api = Api(worker.dir / "super-admin.conf")
    until(lambda: api.get("serviceaccount", "default"), seconds=300)
    worker.run("kubeadm init phase kubelet-start")
    worker.start_network(POD_CIDR, {}, kubeconfig="super-admin.conf")
    api.wait_condition("node", upstream_worker.NAME)
    return Node(api, Path(h.cgroups.base, upstream_worker.NAME), upstream_worker.BUSYBOX)


def deployment(image: str, replicas: int) -> Object:
    probe = {"httpGet": {"port": 80, "path": "/"}}
    container = pods.shell("web", "echo ok >/tmp/index.html; exec httpd -f -h /tmp", image=image,
                           readinessProbe=probe, livenessProbe=probe)
    return pods.thing("Deployment", "web", "apps/v1", spec={
        "replicas": replicas, "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}},
                     "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}}})


def scale(node: Node, replicas: int) -> None:
    node.api.apply(deployment(node.image, replicas))
    deadline = time.monotonic() + 600
    while node.api.get("deployment", "web")["status"].get("readyReplicas", 0) != replicas or (
            not replicas and node.api.list("pods")):
        assert time.monotonic() < deadline, f"{node.cgroup.name} does not reach {replicas} pods"
        time.sleep(1)


def cgroup_cpu_seconds(node: Node) -> float:
    """Includes the containers, and processes that have exited."""
    return int((node.cgroup / "cpu.stat").read_text().split()[1]) / 1e6


def own_processes(node: Node) -> dict[int, tuple[str, int, int]]:
    """The name, proportional KB and nanoseconds of CPU of each, without the containers and the test bed's shells."""
    found = {}
    for pid in host_files.pids_below(str(node.cgroup)):
        try:
            name = Path(f"/proc/{pid}/comm").read_text().strip()
            if name not in ("httpd", "sh", "sleep", "unshare"):
                tasks = Path(f"/proc/{pid}/task").glob("*/schedstat")
                found[pid] = name, host.pss_kb(pid), sum(int(t.read_text().split()[0]) for t in tasks)
        except (OSError, StopIteration):
            continue  # it has just exited
    return found


def measure(nodes: list[Node]) -> list[dict[str, float]]:
    results: list[dict[str, float]] = []
    for node in nodes:
        before = cgroup_cpu_seconds(node)
        scale(node, PODS)
        results.append({"CPU to start the pods": cgroup_cpu_seconds(node) - before})
    time.sleep(SETTLE_SECONDS)
    first = [own_processes(node) for node in nodes]
    time.sleep(IDLE_SECONDS)
    for node, result, old in zip(nodes, results, first):
        totals: dict[str, list[float]] = {}
        for pid, (name, kb, ns) in own_processes(node).items():
            total = totals.setdefault(name, [0, 0])
            total[0] += kb / 1024
            total[1] += (ns - (old[pid][2] if pid in old else 0)) / IDLE_SECONDS / 1e7
        result["memory"], result["idle CPU"] = map(sum, zip(*totals.values()))
        print(", ".join(f"{name} {mib:.1f} MiB {cpu:.2f}%" for name, (mib, cpu) in totals.items()), file=sys.stderr)
    for node in nodes:
        scale(node, 0)
    return results


def main() -> None:
    hosts.enter_namespace()
    upstream_worker.find_programs()
    h = hosts.Hosts(1)
    try:
        pods.boot(h)
        nodes = [Node(h.api(), Path(h.cgroups.base, "node1"), "busybox:latest"), start_upstream(h)]
        for node in nodes:
            node.api.apply(pods.thing("Service", "web", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}))
        runs = [measure(nodes) for _ in range(RUNS)]
    finally:
        h.down()
    for what, unit in UNITS.items():
        ours, theirs = (statistics.median(run[side][what] for run in runs) for side in (0, 1))
        print(f"{what}\t{ours:,.2f} {unit}\t{theirs:,.2f} {unit}\t{theirs / ours}")


if __name__ == "__main__":
    main()

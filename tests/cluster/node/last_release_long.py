#!/usr/bin/env python3
# binary: shipped
# timeout: 3600
"""Linux hosts go from the last release to this build one at a time, back, and forward again. At each stage their pods
keep running with their volumes, and another pod starts. Needs root."""

import os
import signal
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts  # noqa: E402
import pods  # noqa: E402
from pods import same  # noqa: E402
from released_build import last_release_build  # noqa: E402
from released_volumes import Volumes  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

OLD, NEW = str(last_release_build().absolute() / "keelson"), hosts.KEELSON
# Outlives each release, as systemd does.
SERVICE = ["bash", "-c", 'while "$@"; do :; done', "service"]
NODES = ("node1", "node2", "node3")  # the last is a worker
containers: dict[str, str] = {}  # by pod


def running(h: hosts.Hosts) -> dict[str, str]:
    return {p["metadata"]["name"]: p["status"]["containerStatuses"][0]["containerID"] for p in h.api().list("pods")}


def add_pod(h: hosts.Hosts, node: str) -> None:
    name = f"pod{len(containers)}"
    Volumes(h.binary, h.kubeconfig("node1")).create(name, name, node)
    h.api().apply(pods.pod(name, "echo started; sleep 10000", nodeName=node, volume={"persistentVolumeClaim": {"claimName": name}}))
    pods.wait_ready(h, name)
    containers[name] = running(h)[name]


def check(h: hosts.Hosts) -> None:
    retry(lambda: subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], check=True, capture_output=True,
                                 timeout=DEADLINE))
    same(running(h), containers)
    for name in containers:
        same(pods.inside(h, name, "cat /v/folder/*"), f"content-of-{name}\n")
        same(h.api().logs(name), "started\n")


def switch(h: hosts.Hosts, nodes: tuple[str, ...], program: str) -> None:
    version = subprocess.check_output([program, "version"], text=True).split()[1]
    h.install(program)
    for node in nodes:
        os.kill(h.first_process(node), signal.SIGTERM)
        until(lambda: h.api().get("nodemachine", node)["status"]["version"], lambda now: now == version)  # noqa: B023
        h.wait_ready(node)
        check(h)
        add_pod(h, node)


def start(h: hosts.Hosts) -> None:
    """the last release runs a pod with a volume on each node"""
    h.install(OLD)
    for node in NODES:
        h.host(node).wrapper = SERVICE
    pods.boot(h)
    for node in NODES:
        add_pod(h, node)


def upgrade(h: hosts.Hosts) -> None:
    """a control plane node and the worker are upgraded"""
    switch(h, NODES[1:], NEW)


def roll_back(h: hosts.Hosts) -> None:
    """they roll back, with the pods that this build has started"""
    switch(h, NODES[:0:-1], OLD)


def finish(h: hosts.Hosts) -> None:
    """all nodes are upgraded, control plane first"""
    switch(h, NODES, NEW)


def delete(h: hosts.Hosts) -> None:
    """the pods of both releases are deleted, and their volumes have all files"""
    h.api().delete("pod", *containers)
    until(lambda: [path for node in NODES for path in Path(h.host(node).data, "pods").iterdir()], lambda left: not left)
    for name in containers:
        Volumes(h.binary, h.kubeconfig("node1")).check(name, name)


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(3, control=2), [(step.__doc__, step) for step in (start, upgrade, roll_back, finish, delete)]))

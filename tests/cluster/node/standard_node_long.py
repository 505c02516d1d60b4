#!/usr/bin/env python3
# timeout: 3600
"""Pods run while a Linux host is upgraded from release 0.1.0, rolled back and upgraded again. Their names in /run/netns and
the node's endpoint of kube-dns follow."""
import os
import pathlib
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import KEELSON  # noqa: E402
from pods import apply, boot, get, inside, pod, same, until, wait_ready  # noqa: E402
from released_build import release_build  # noqa: E402

# A node's first process is a shell, which outlives each release as systemd does. $3 is the data directory.
LAUNCHER = """#!/bin/bash
[ "$1" = run ] || exec {dir}/old "$@"
while version=$(cat "$3.version" 2>/dev/null || echo old); do {dir}/$version "$@" || exit; done
"""


def supervisor(h: hosts.Hosts, node: str, version: str) -> int:
    return int(until(lambda: next((pid for pid, title in h.processes(node).items() if title.startswith(f"{h.dir}/{version} run")), 0)))


def switch(h: hosts.Hosts, node: str, before: str, after: str) -> None:
    image = get(h, "node", node)["status"]["nodeInfo"]["osImage"]
    pathlib.Path(f"{h.host(node).data}.version").write_text(after)
    os.kill(supervisor(h, node, before), signal.SIGTERM)
    until(lambda: get(h, "node", node)["status"]["nodeInfo"]["osImage"], image.__ne__)


def names(h: hosts.Hosts, version: str) -> list[str]:
    return sorted(os.listdir(f"/proc/{supervisor(h, 'node2', version)}/root/run/netns"))


def name_of(h: hosts.Hosts, name: str) -> str:
    return f"keelson-{get(h, 'pod', name)['metadata']['uid']}"


def wait_endpoints(h: hosts.Hosts, **ready: bool) -> None:
    until(lambda: {e["nodeName"]: e["conditions"]["ready"] for s in h.api().list("endpointslices", "kube-system") for e in s["endpoints"]},
          ready.__eq__)


def works(h: hosts.Hosts, *pods: str) -> None:
    wait_ready(h, *pods)
    for name in pods:
        until(lambda: inside(h, name, "nslookup -type=a kubernetes.default.svc.cluster.local"), lambda said: "10.96.0.1\n" in said)
        same(get(h, "pod", name)["status"]["containerStatuses"][0]["restartCount"], 0)


def upgrade(h: hosts.Hosts) -> None:
    boot(h)
    apply(h, pod("first"))
    works(h, "first")
    switch(h, "node2", "old", "new")
    apply(h, pod("second"))
    works(h, "first", "second")
    same(names(h, "new"), sorted(name_of(h, name) for name in ("first", "second")))


def rollback(h: hosts.Hosts) -> None:
    """Before the control plane is upgraded, because the stored format then rises."""
    switch(h, "node2", "new", "old")
    works(h, "first", "second")
    h.api().delete("pod", "second")
    apply(h, pod("third"))
    works(h, "first", "third")
    same(h.inside("node2", "ip", "-o", "link", "show", "master", "keelson0").stdout.count("\n"), 2)


def upgrade_control_plane(h: hosts.Hosts) -> None:
    switch(h, "node1", "old", "new")
    wait_endpoints(h, node1=True, node2=False)
    works(h, "first", "third")


def upgrade_again(h: hosts.Hosts) -> None:
    switch(h, "node2", "old", "new")
    wait_endpoints(h, node1=True, node2=True)
    works(h, "first", "third")
    same(names(h, "new"), sorted(name_of(h, name) for name in ("first", "third")))


def main() -> int:
    released = release_build()
    hosts.enter_namespace()
    h = hosts.Hosts(2, control=1)
    for name, binary in ("old", f"{released}/keelson"), ("new", KEELSON):
        pathlib.Path(h.dir, name).write_bytes(pathlib.Path(binary).read_bytes())
    pathlib.Path(h.dir, "launcher").write_text(LAUNCHER.format(dir=h.dir))
    for name in "old", "new", "launcher":
        os.chmod(f"{h.dir}/{name}", 0o755)
    h.install(f"{h.dir}/launcher")
    return int(hosts.run(h, [
        ("running pods get their names at an upgrade", upgrade),
        ("after a rollback they run on and can be deleted", rollback),
        ("a node on the old release is not a ready endpoint", upgrade_control_plane),
        ("the next upgrade removes the names that were left, and the endpoint is ready", upgrade_again),
    ]))


if __name__ == "__main__":
    sys.exit(main())

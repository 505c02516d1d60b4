#!/usr/bin/env python3
"""Three control planes and a worker of release a5e3c93 change to this build in the order of docs/operate/migrate.md.
One falls back on the way, with objects of the new kinds in its store."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts  # noqa: E402
from control import KEELSON  # noqa: E402
from pods import until  # noqa: E402
from released_build import release_build  # noqa: E402

OLD = str(release_build() / "keelson")
written: list[str] = []


def all_serve(h: hosts.Hosts) -> None:
    written.append(f"c{len(written)}")
    until(lambda: h.kubectl("node1", "create", "configmap", written[-1], check=False), lambda said: "created" in said or "exists" in said)
    for name in h.controls:
        until(lambda: h.kubectl(name, "get", "configmap", *written), bool)


def change(h: hosts.Hosts, name: str, binary: str) -> None:
    h.stop(name, 60)
    registered = h.log(name, 10000).count(f"node {name} is registered")
    h.install(binary)
    h.start(name)
    until(lambda: h.log(name, 10000).count(f"node {name} is registered"), lambda count: count > registered)
    h.kubectl("node1", "wait", "--for=condition=Ready", f"node/{name}")
    all_serve(h)


def old_cluster(h: hosts.Hosts) -> None:
    h.install(OLD)
    h.up()
    until(lambda: h.kubectl("node1", "get", "members", "--no-headers"), lambda said: len(said.splitlines()) == 3)
    all_serve(h)


def control_planes(h: hosts.Hosts) -> None:
    for name in "node2", "node3":
        change(h, name, KEELSON)
        until(lambda: h.kubectl(name, "get", "--raw", f"/apis/machine.keelson.dev/v1alpha1/nodemachines/{name}"), bool)


def fall_back(h: hosts.Hosts) -> None:
    change(h, "node1", KEELSON)
    change(h, "node1", OLD)


def the_rest(h: hosts.Hosts) -> None:
    for name in "node1", "node4":
        change(h, name, KEELSON)
    for name in h.hosts:
        until(lambda: h.kubectl("node1", "get", "--raw", f"/apis/machine.keelson.dev/v1alpha1/nodemachines/{name}"), bool)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(4, control=3), [
        ("a cluster of the old release serves", old_cluster),
        ("new control planes become Ready beside an old leader", control_planes),
        ("a control plane falls back to the old release", fall_back),
        ("in the end every node has its NodeMachine", the_rest)]))

#!/usr/bin/env python3
# guests: 2
# timeout: 5400
"""A node moves between both kernels, and a cluster mixes them: backports_upgrade_long.py [node] [cluster]"""

import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import backports  # noqa: E402
import releases  # noqa: E402
import slots  # noqa: E402
import steps  # noqa: E402
from pc import run  # noqa: E402
from pods import same, until  # noqa: E402
from released_build import last_release_build  # noqa: E402
from upgrade_scenario import NODE_S, Scenario  # noqa: E402

BUILDS = {"debian": releases.BUILD, "backports": backports.BUILD}


def runs(n: slots.Node, choice: str) -> None:
    until(lambda: n.get("nodes")["status"]["nodeInfo"]["kernelVersion"], lambda release: release == backports.kernel_release(choice))


def boots(n: slots.Node) -> None:
    n.boot()
    runs(n, "backports")


def moves(n: slots.Node, choice: str) -> None:
    n.releases = releases.Releases(n.releases.directory, build=BUILDS[choice])
    slots.upgrade(n)
    runs(n, choice)


def fails_its_trial(n: slots.Node) -> None:
    n.releases = releases.Releases(n.releases.directory, build=backports.BUILD)
    slots.panic(n)
    runs(n, "debian")


def rolls_back(n: slots.Node) -> None:
    slots.rollback(n)
    runs(n, "debian")


def node() -> bool:
    n = slots.Node("test-backports-node", backports.BUILD)
    try:
        return (steps.attempt("a node is flashed with the backports kernel", boots, n)
                and steps.attempt("it moves to the standard kernel", moves, n, "debian")
                and steps.attempt("it returns from a backports kernel that panics", fails_its_trial, n)
                and steps.attempt("it moves to the backports kernel", moves, n, "backports")
                and steps.attempt("it is rolled back by hand", rolls_back, n)
                and steps.attempt("its boot slots are intact", slots.clean_disk, n))
    finally:
        n.down()


def stored_formats(s: Scenario) -> set[int]:
    return {m["status"]["encryption"]["storedFormat"] for m in s.get("nodemachines")["items"]}


def upgrades(s: Scenario, name: str, choice: str, version: str) -> None:
    s.releases = releases.Releases(s.releases.directory, build=BUILDS[choice])
    status, rebooted = s.run_upgrade(choice, version=version, image=s.publish(version), trialSeconds=NODE_S // 2, allowQuorumLoss=True,
                                     nodeSelector={"matchLabels": {"kubernetes.io/hostname": name}})
    same((status["phase"], rebooted), ("Succeeded", {name}))
    s.versions[name] = version
    s.wait_healthy()
    same(s.get("node", name)["status"]["nodeInfo"]["kernelVersion"], backports.kernel_release(choice))


def raises_its_format(s: Scenario) -> None:
    newest = max(m["status"]["formats"]["readsMax"] for m in s.get("nodemachines")["items"])
    until(lambda: stored_formats(s), lambda formats: formats == {newest}, NODE_S)


def cluster(released: Path) -> bool:
    """The node that is upgraded first gets the higher version, and is the leader when the other one returns."""
    os.environ["DISK_IMAGE"] = str(released / "keelson.img")
    s = Scenario("test-backports-cluster", 2, 2, interval_s=2)
    s.versions = dict.fromkeys(s.nodes, run(released / "keelson", "version").split()[1])
    try:
        ok = (steps.attempt("two control plane nodes of the last release boot", s.boot)
              and steps.attempt("a StatefulSet serves through the ingress", s.deploy)
              and steps.attempt("one upgrades to the backports kernel", upgrades, s, "node1", "backports", releases.newer(2))
              and steps.attempt("the other upgrades to the standard kernel", upgrades, s, "node2", "debian", releases.newer(1))
              and steps.attempt("the cluster raises its format", raises_its_format, s)
              and steps.attempt("no acknowledged write is lost", s.check_writes))
        if not ok:
            s.cluster.print_logs()
        return ok
    finally:
        s.close()


def main() -> int:
    parts = sys.argv[1:] or ["node", "cluster"]
    if not steps.attempt("the image builds", backports.make, "keelson.img"):
        return 1
    released = last_release_build() if "cluster" in parts else None
    return int(not all(["node" not in parts or node(), not released or cluster(released)]))


if __name__ == "__main__":
    sys.exit(main())

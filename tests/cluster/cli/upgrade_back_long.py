#!/usr/bin/env python3
# binary: shipped
"""The section on Linux hosts in docs/operate/upgrade.md, from 0.4.0 and back, with members that run --role control.
Needs root."""

import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from pods import same  # noqa: E402
from released_build import last_release_build  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

OLD, NEW = str(last_release_build().absolute() / "keelson"), hosts.KEELSON
WITHOUT_NODE, WORKER = ("node2", "node3"), "node4"
RAISED = "the stored format is now"
TOO_NEW = "the store has format 5, and release 0.4.0"


def keelson(h: hosts.Hosts, *words: str) -> str:
    r = subprocess.run([h.binary, *words, "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True, timeout=DEADLINE)
    assert r.returncode == 0, r.stdout + r.stderr
    return r.stdout


def is_raised(h: hosts.Hosts) -> bool:
    return any(RAISED in Path(h.host(name).log).read_text().rpartition("upgraded\n")[2] for name in h.controls)


def snapshots(h: hosts.Hosts, name: str) -> set[Path]:
    return set(Path(h.host(name).data, "store").glob("snap-" + "?" * 16))


def wait_voters(h: hosts.Hosts) -> None:
    until(lambda: sorted(m["status"]["role"] for m in h.api().list("members")), lambda roles: roles == ["Leader", "Voter", "Voter"])


def store(h: hosts.Hosts, name: str) -> None:
    h.api().create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})


def upgrade(h: hosts.Hosts) -> None:
    """a cluster of 0.4.0 is backed up and upgraded"""
    h.install(OLD)
    for name in WITHOUT_NODE:
        h.host(name).options += ["--role", "control"]
    h.up()
    wait_voters(h)
    store(h, "before")
    keelson(h, "backup", f"{h.dir}/cluster.backup")
    h.install(NEW)
    for name, host in h.hosts.items():
        h.stop(name)
        with open(host.log, "a") as log:
            print("upgraded", file=log)
        h.start(name)


def annotate(h: hosts.Hosts) -> None:
    """health has the command that the stored format waits for, also after a wrong annotation"""
    h.kubectl("node1", "annotate", "member", *WITHOUT_NODE, "machine.keelson.dev/version=v0.5.0")
    command = until(lambda: re.findall(r"run kubectl (annotate .*)", keelson(h, "health")))[0]
    assert not is_raised(h)
    earlier = {name: snapshots(h, name) for name in h.controls}
    h.kubectl("node1", *command.split())
    until(lambda: is_raised(h))
    until(lambda: all(snapshots(h, name) - earlier[name] for name in h.controls))
    until(lambda: "not finished" not in keelson(h, "health"))
    store(h, "after")


def refuse(h: hosts.Hosts) -> None:
    """0.4.0 does not start on the data of any member"""
    for name in h.controls:
        h.stop(name)
    h.install(OLD)
    with incidents.allowed(f"control ended with status 1: {TOO_NEW}"):
        for name in h.controls:
            h.start(name, wait=False)
            until(lambda: TOO_NEW in Path(h.host(name).log).read_text())
            h.stop(name)


def go_back(h: hosts.Hosts) -> None:
    """the backup brings back 0.4.0, and the other nodes follow"""
    first = h.host("node1")
    h.inside("node1", h.binary, "restore", f"{h.dir}/cluster.backup", "--data", first.data, "--config", first.config, "--yes")
    h.start("node1")
    h.stop(WORKER)
    h.start(WORKER)
    for name in WITHOUT_NODE:
        h.wipe(name)
        h.start(name)
    wait_voters(h)
    renewed = h.api().get("lease", WORKER, namespace="kube-node-lease")["spec"]["renewTime"]
    until(lambda: h.api().get("lease", WORKER, namespace="kube-node-lease")["spec"]["renewTime"] > renewed)
    same([m["status"]["version"][:4] for m in h.api().list("nodemachines")], ["0.4.", "0.4."])
    keelson(h, "health", "--wait")
    same({m["metadata"]["name"] for m in h.api().list("configmaps")} & {"before", "after"}, {"before"})


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(4, control=3, config="backup: {passphrase: a passphrase of this test}\n"),
                   [(step.__doc__, step) for step in (upgrade, annotate, refuse, go_back)]))

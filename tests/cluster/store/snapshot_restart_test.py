#!/usr/bin/env python3
"""A follower that receives a snapshot restarts, which is no failure: docs/recover/troubleshooting.md."""
import base64
import random
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts
import incidents
from control import KEELSON, expect
from pods import Object, same, thing
from waiting import retry, until

FOLLOWER, OTHERS = "node3", ("node1", "node2")
WRITES = 12  # twice the 4 MiB of log that a leader keeps for a member that is away


def data(seed: int) -> Object:
    return {"value": base64.b64encode(random.Random(seed).randbytes(525_000)).decode()}


def process(h: hosts.Hosts, name: str) -> Object:
    return {p["name"]: dict(p) for p in h.api().get("nodemachine", FOLLOWER)["status"]["processes"]}[name]


def check_health(h: hosts.Hosts) -> None:
    def run() -> subprocess.CompletedProcess[str]:
        return subprocess.run([KEELSON, "health", "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True)
    report = until(run, lambda r: r.returncode == 0 or "the process" in r.stdout).stdout
    expect("the process" not in report, report)


def three_members_start(h: hosts.Hosts) -> None:
    h.up()
    until(lambda: sorted(m["status"]["role"] for m in h.api().list("members")), lambda roles: roles == ["Leader", "Voter", "Voter"])
    until(lambda: process(h, "control")["state"] == "Running")
    check_health(h)


def a_follower_is_ready_only_after_its_restart_from_a_snapshot(h: hosts.Hosts) -> None:
    before = h.roles(FOLLOWER)["control"]
    peer = f"{h.host(FOLLOWER).address}:{hosts.PEER_PORT}"
    for name in OTHERS:
        h.inside(name, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/tcp_orphan_retries")
    h.cut(FOLLOWER)
    for name in OTHERS:  # a connection that survived, even a closed one, would deliver old messages later
        until(lambda: not h.inside(name, "ss", "-Htn", "state", "established", "state", "fin-wait-1", "dst", peer).stdout,
              what="no connection")
    until(lambda: h.api(FOLLOWER).request("GET", "/readyz")[0], lambda status: status != 200)
    for seed in range(WRITES):  # the others may still be electing a leader
        retry(lambda: h.api().apply(thing("ConfigMap", "large", data=data(seed))))
    h.heal()
    retry(lambda: h.api(FOLLOWER).text("/readyz"), pause=0.005)
    ready = h.roles(FOLLOWER).get("control", before)
    until(lambda: h.api(FOLLOWER).get("configmap", "large")["data"] == data(WRITES - 1))
    expect("received a snapshot" in h.log(FOLLOWER, 1000), "it has received no snapshot")
    expect(ready != before, "it was ready before its restart")


def the_cluster_is_healthy(h: hosts.Hosts) -> None:
    uid = h.api().get("nodemachine", FOLLOWER)["metadata"]["uid"]
    h.api().delete("nodemachine", FOLLOWER, wait=False)  # so that its status is newer than the restart
    until(lambda: h.api().get("nodemachine", FOLLOWER)["metadata"]["uid"] != uid)
    until(lambda: process(h, "control")["state"] == "Running")
    check_health(h)


def only_a_failure_is_counted(h: hosts.Hosts) -> None:
    incidents.kill(until(lambda: h.roles(FOLLOWER)["dns"]))
    until(lambda: process(h, "dns")["restarts"] == 1)
    for name in ("control", "keys"):  # keys has restarted when the node joined
        same(process(h, name), {"name": name, "state": "Running", "restarts": 0})


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(3, control=3), [(step.__name__.replace("_", " "), step) for step in (
        three_members_start, a_follower_is_ready_only_after_its_restart_from_a_snapshot, the_cluster_is_healthy,
        only_a_failure_is_counted)]))

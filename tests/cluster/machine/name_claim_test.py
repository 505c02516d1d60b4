#!/usr/bin/env python3
# timeout: 600
"""Two machines never act as one Node: twins, a replaced machine that returns, a cloned disk."""

import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from delays import held  # noqa: E402
from pods import get, until  # noqa: E402

WORKERS, PLANES = ["node4", "node5"], ["node2", "node3"]  # the holder of the name comes first
LEASE = ("lease", "worker", "kube-node-lease")


def start_as(h: hosts.Hosts, machine: str, name: str) -> None:
    """With an empty log."""
    h.write_config(machine, "")
    Path(h.host(machine).config).write_text(f"name: {name}\n" + h.join_text(machine))
    Path(h.host(machine).log).write_text("")
    h.start(machine, wait=False)


def said(h: hosts.Hosts, machine: str, text: str) -> bool:
    return text in h.log(machine, 1000)


def wait_for(h: hosts.Hosts, machine: str, text: str) -> None:
    until(lambda: h.log(machine, 1000), lambda log: text in log)


def one_holds(h: hosts.Hosts, pair: list[str], name: str) -> None:
    """Sorts the pair."""
    until(lambda: [said(h, m, "is taken") for m in pair], any)
    pair.sort(key=lambda m: said(h, m, "is taken"))
    wait_for(h, pair[0], f"node {name} is registered")
    expect(not said(h, pair[1], "is registered"), f"both have registered as {name}")
    address = h.host(pair[0]).address
    until(lambda: str(get(h, "node", name)["status"]["addresses"]), lambda shown: address in shown)


def twins(h: hosts.Hosts) -> None:
    h.lay_network()
    h.write_config("node1", f"endpoint: {h.host('node1').api}\n")
    h.start("node1")
    h.admit(h.token)
    for pair, name in (WORKERS, "worker"), (PLANES, "plane"):
        for machine in pair:
            start_as(h, machine, name)
    one_holds(h, WORKERS, "worker")
    one_holds(h, PLANES, "plane")
    h.kill(PLANES[1])
    owners = until(lambda: get(h, *LEASE)["metadata"].get("ownerReferences"), bool)  # the first renewal adds them
    expect(owners[0]["uid"] == get(h, "node", "worker")["metadata"]["uid"], f"the Lease would outlive its Node: {owners}")


def restart(h: hosts.Hosts) -> None:
    h.kill(WORKERS[0])
    start_as(h, WORKERS[0], "worker")
    one_holds(h, WORKERS, "worker")
    expect(not said(h, WORKERS[0], "taking it over"), "the holder waited for its own name")


def replaced_returns(h: hosts.Hosts) -> None:
    first, second = WORKERS
    h.kill(first)
    wait_for(h, second, "node worker is registered")
    start_as(h, first, "worker")
    wait_for(h, first, "is taken")
    expect(not said(h, first, "is registered"), "the replaced machine has registered again")
    WORKERS.reverse()


def renamed(h: hosts.Hosts) -> None:
    h.kill(WORKERS[1])
    start_as(h, WORKERS[1], "other")
    wait_for(h, WORKERS[1], "node other is registered")


def cloned(h: hosts.Hosts) -> None:
    original, clone = WORKERS
    for machine in WORKERS:
        h.kill(machine)
    h.wipe(clone)
    subprocess.run(["cp", "-a", h.host(original).data + "/node", h.host(clone).data], check=True)
    for machine in WORKERS:
        start_as(h, machine, "worker")
    one_holds(h, WORKERS, "worker")


def promoted(h: hosts.Hosts) -> None:
    worker, plane = WORKERS[0], PLANES[1]
    h.kill(WORKERS[1])  # the clone would take the name first
    h.wipe(plane)
    start_as(h, plane, "worker")
    wait_for(h, plane, "the name worker is taken by another machine")
    expect(not h.api().find("member", "worker"), "a running worker has lost its name to a Member")
    h.kill(worker)
    wait_for(h, plane, "node worker is registered")
    start_as(h, worker, "worker")
    wait_for(h, worker, "is taken by a control plane node")
    expect(not said(h, worker, "is registered"), "the worker acts as the control plane node")


def founder(h: hosts.Hosts) -> None:
    with held(h.roles("node1")["node"]):
        start_as(h, WORKERS[1], "node1")
        wait_for(h, WORKERS[1], "is taken by a control plane node")


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(5, control=3), (
    ("of twins that start together one gets the name, as workers and as control planes", twins),
    ("the holder keeps the name over a restart", restart),
    ("a twin replaces a machine that is off, and that one waits when it returns", replaced_returns),
    ("with another name the loser joins", renamed),
    ("of a disk and its clone one gets the name", cloned),
    ("a control plane node gets a worker's name once that is off, and for good", promoted),
    ("a worker does not replace a founder whose kubelet is down", founder),
)))

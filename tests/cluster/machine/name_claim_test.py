#!/usr/bin/env python3
# timeout: 600
"""Twins never act as one Node. tests/sim/scenarios/names.c has the cases that wait for a Lease to lapse."""

import os
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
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


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(5, control=3), (
    ("of twins that start together one gets the name, as workers and as control planes", twins),
)))

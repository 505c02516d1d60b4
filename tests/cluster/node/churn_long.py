#!/usr/bin/env python3
# binary: shipped
"""After churn, three nodes hold no more in the kernel and on their disks than before. tests/sim/churn checks the allocations. Needs root."""

import collections
import json
import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts  # noqa: E402
from churn import Churn  # noqa: E402
from waiting import until  # noqa: E402

SEED, ROUNDS = int(os.environ.get("SEED") or 1), int(os.environ.get("ROUNDS") or 40)
REST_SECONDS = 1500  # TCP retransmits to a silent client for a quarter of an hour
COMMANDS = {"links": "ip -o link", "addresses": "ip -o address", "routes": "ip -o route show table all",
            "sockets": "ss -Htuax state connected exclude time-wait"}
DIRECTORIES = "pods", "run", "kubelet", "logs", "volumes", "images"
Inventory = collections.Counter[str]


def count_nftables(h: hosts.Hosts, node: str, inventory: Inventory) -> None:
    """Without what is bounded: the load-balancing chains, one for each shape of a Service, and affinity, which expires."""
    for item in json.loads(h.inside(node, "nft", "-j", "list", "ruleset").stdout)["nftables"]:
        (kind, fields), = item.items()
        name = fields.get("chain") or fields.get("name", "")
        if kind in ("set", "map") and name not in ("picks", "clients"):
            inventory[f"elements of {name}"] += len(fields.get("elem", []))
        if not name.startswith("pick-"):
            inventory[f"nftables {kind}s"] += 1


def take_inventory(churn: Churn) -> Inventory:
    """The sums of all nodes, since the pods that stay are replaced, and may move."""
    h, processes, inventory = churn.h, churn.processes(), Inventory()
    for (_, role), path in processes.items():
        inventory[f"descriptors of {role}"] += len(os.listdir(path / "fd"))
    for node in h.nodes:
        runtime = processes[node, "runtime"]
        inventory["processes"] += len(h.processes(node))
        inventory["mounts"] += (runtime / "mountinfo").read_text().count("\n")
        inventory["cgroups"] += sum(1 for _ in os.walk(Path(h.cgroups.base, node)))
        for name, command in COMMANDS.items():
            inventory[name] += h.inside(node, *command.split()).stdout.count("\n")
        for name in DIRECTORIES:
            inventory[f"files in {name}"] += sum(len(folders + files) for _, folders, files in os.walk(f"{runtime}/root{h.host(node).data}/{name}"))
        count_nftables(h, node, inventory)
    return inventory


def take_steady_inventory(churn: Churn) -> Inventory:
    """In its first seconds, a cluster still opens connections, and its links' IPv6 addresses are tentative."""
    samples = [Inventory()]

    def is_steady() -> bool:
        samples.append(take_inventory(churn))
        return samples[-1] == samples[-2]
    until(is_steady, what="a steady inventory", pause=10)
    return samples[-1]


def nothing_stays(h: hosts.Hosts) -> None:
    churn = Churn(h, SEED)
    before, processes = take_steady_inventory(churn), churn.processes()
    churn.play(ROUNDS)
    until(lambda: dict(take_inventory(churn) - before), lambda more: not more, REST_SECONDS, what="no more than before", pause=10)
    assert churn.processes() == processes, "a process has restarted"


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(3, control=3), [("churn leaves nothing behind in the kernel or on the disks", nothing_stays)]))

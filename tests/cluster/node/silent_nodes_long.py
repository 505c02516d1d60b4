#!/usr/bin/env python3
"""Which faults make a node silent, with real packets, and where Services and Ingress then send new connections.
The simulator's scenarios `node-failure` bound the times."""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from failover import Cluster  # noqa: E402
from waiting import retry, until  # noqa: E402

ANNOTATION = "machine.keelson.dev/silent-nodes"
LONGER_THAN_DETECTION, LONGER_THAN_LATE, LONGER_THAN_EVICTION = 8, 20, 45  # seconds


def reports(h: Cluster, at: str = "node1") -> dict[str, str]:
    leases = (lease["metadata"] for lease in h.api(at).list("leases", "kube-node-lease"))
    return {m["name"]: m["annotations"][ANNOTATION] for m in leases if ANNOTATION in m.get("annotations", {})}


def verdicts(h: Cluster) -> list[str]:
    return [f"{node}: {line}" for node in h.hosts for line in h.log(node, 100000).splitlines() if "does not respond at" in line]


def events(h: Cluster, reason: str) -> list[str]:
    return sorted(e["message"] for e in retry(lambda: h.api().list("events")) if e["reason"] == reason)


def recovered(h: Cluster) -> None:
    until(lambda: reports(h), lambda found: not found, what="the reports to be withdrawn")
    h.wait_all_served()


@contextlib.contextmanager
def harmless(h: Cluster) -> Iterator[None]:
    before, marks = verdicts(h), events(h, "NodeNotReady")
    yield
    time.sleep(LONGER_THAN_DETECTION / 2)
    expect(verdicts(h) == before, [line for line in verdicts(h) if line not in before])
    expect(events(h, "NodeNotReady") == marks, "a node was marked")


@contextlib.contextmanager
def filtered(hook: str, rule: str) -> Iterator[None]:
    subprocess.run(["nft", f"table bridge fault {{ chain c {{ type filter hook {hook} priority 0; {rule}; }}; }}"], check=True)
    try:
        yield
    finally:
        subprocess.run(["nft", "delete table bridge fault"], check=True)


def serve(h: Cluster) -> None:
    h.serve()
    h.deploy("single", "node4")


def never_evicted(h: Cluster) -> None:
    found = [(p["spec"]["nodeName"], p["metadata"].get("deletionTimestamp")) for p in h.api().list("pods", labelSelector="app=single")]
    created = [message for message in events(h, "SuccessfulCreate") if "single" in message]
    expect(found == [("node4", None)] and len(created) == 1, (found, created))


def packet_loss(h: Cluster) -> None:
    with harmless(h), filtered("forward", "numgen random mod 10 0 drop"):
        time.sleep(60)


def restarts(h: Cluster) -> None:
    with harmless(h):
        for role in ("node", "runtime"):
            incidents.kill(h.roles("node4")[role])
        time.sleep(LONGER_THAN_DETECTION)
        h.stop("node2")
        time.sleep(LONGER_THAN_DETECTION)
        h.start("node2")
    recovered(h)


def stalls(h: Cluster) -> None:
    with harmless(h):
        h.pause("node4")
        time.sleep(LONGER_THAN_LATE)
        h.resume("node4")
        for _ in range(5):
            h.cut("node4")
            time.sleep(1.8)  # with the two commands, about two seconds
            h.heal()
            time.sleep(2.3)


def election(h: Cluster) -> None:
    with harmless(h):
        old = h.leader()
        other = next(node for node in h.controls if node != old)
        h.pause(old)
        until(lambda: h.leader(other), lambda new: new != old)
        h.resume(old)
        time.sleep(LONGER_THAN_LATE)


def closed_port(h: Cluster) -> None:
    rule = f"ip daddr {h.host('node3').address} tcp dport 10250 drop"
    with harmless(h), filtered("forward", rule):
        time.sleep(LONGER_THAN_DETECTION)


def one_way_partition(h: Cluster) -> None:
    h.cut("node3", "node4", oneway=True)
    until(lambda: reports(h), lambda found: found == {"node3": "node4", "node4": "node3"})
    h.wait_served("node4", "node1", "node2", "node4")
    h.wait_served("node3", "node1", "node2", "node3")
    time.sleep(LONGER_THAN_EVICTION)
    h.wait_served("node1", *h.hosts)
    h.heal()
    recovered(h)


def flapping_link(h: Cluster) -> None:
    for down, up in ((1, 1), (5, 1), (1, 3), (5, 3), (3, 1), (5, 0)):
        for state, seconds in (("down", down), ("up", up)):
            hosts.ip("link", "set", h.host("node4").link, state)
            time.sleep(seconds)
    recovered(h)


def death_of_the_leader(h: Cluster) -> None:
    dead = h.leader()
    others = [node for node in h.hosts if node != dead]
    h.power_off(dead)
    until(lambda: reports(h, others[0]), lambda found: found == dict.fromkeys(others, dead))
    for node in others:
        h.wait_served(node, *others)
    h.power_on(dead)
    recovered(h)


def loss_of_quorum(h: Cluster) -> None:
    h.power_off("node2", "node3")
    for node in ("node1", "node4"):
        h.wait_served(node, "node1", "node4")
        until(lambda: all(h.connects(node, h.ips["kubernetes"], 443) for _ in range(30)), what="the API's Service")
    h.power_on("node2", "node3")
    recovered(h)


def site_power_cut(h: Cluster) -> None:
    h.deploy("last", "node4")
    h.power_off(*h.hosts)
    h.power_on("node1")
    for count in range(2, len(h.nodes) + 1):
        time.sleep(LONGER_THAN_EVICTION)
        h.power_on(h.nodes[count - 1])
        h.wait_served("node1", *h.nodes[:count])
    recovered(h)
    until(lambda: h.request("node1", h.ips["last"]).node, lambda node: node == "node4")
    expect(len([message for message in events(h, "SuccessfulCreate") if "last" in message]) == 1, "its pod was replaced")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(), [
        ("a Service and an Ingress lead to a pod on each of four nodes", serve),
        ("10% packet loss makes no node silent", packet_loss),
        ("nor does a restart of Keelson's processes", restarts),
        ("nor a stall of the processes, or of the network for two seconds", stalls),
        ("nor an election", election),
        ("nor a firewall that closes the kubelet's port", closed_port),
        ("in a one-way partition, only its two ends avoid each other", one_way_partition),
        ("after a flapping link, all backends are used again", flapping_link),
        ("none of these faults has evicted a pod", never_evicted),
        ("all nodes report a dead leader and avoid it until it returns", death_of_the_leader),
        ("without quorum, the survivors serve from their own pods and API server", loss_of_quorum),
        ("after a site's power cut, each node serves as it returns, and no pod is evicted", site_power_cut),
    ]))

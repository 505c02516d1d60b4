#!/usr/bin/env python3
"""Three members keep their leader while they are slow, say so, and replace one that is stuck."""
import contextlib
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts
from control import KEELSON, expect
from delays import slow_disk, stalled_loop
from waiting import retry, until

FOREVER = 1000


def metric(h: hosts.Hosts, node: str, name: str) -> float:
    return float(re.findall(rf"^{name} (\S+)$", h.api(node).text("/metrics"), re.M)[0])


def leader(h: hosts.Hosts, without: str = "") -> str:
    return until(lambda: [n for n in h.hosts if n != without and metric(h, n, "etcd_server_is_leader")], what="a leader")[0]


def elections(h: hosts.Hosts) -> list[float]:
    return [metric(h, node, "etcd_server_leader_changes_seen_total") for node in h.hosts]


def write(h: hosts.Hosts, node: str) -> None:
    made = h.api(node).create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "written-"}})
    h.api(node).get("configmaps", made["metadata"]["name"])


def health(h: hosts.Hosts, node: str) -> str:
    return subprocess.run([KEELSON, "health", "--kubeconfig", h.kubeconfig(node)], capture_output=True, text=True).stdout


def start(h: hosts.Hosts) -> None:
    h.up()
    until(lambda: sorted(m.get("status", {}).get("role", "") for m in h.api().list("members")),
          lambda roles: roles == ["Leader", "Voter", "Voter"])


def slow_disks(h: hosts.Hosts) -> None:
    before = elections(h)
    with contextlib.ExitStack() as stack:
        for node in h.hosts:
            stack.enter_context(slow_disk(h.roles(node)["control"], 3))
        for node in [*h.hosts] * 2:
            write(h, node)
        until(lambda: h.api().text("/problems"), lambda text: text.count("disk is slow") == 3)
        report = health(h, "node1")
    notes = [line for line in report.splitlines() if line.startswith("Note: member") and "the store's disk is slow" in line]
    expect(all(node in "".join(notes) for node in h.hosts), report)
    expect(elections(h) == before, "there was an election")
    expect(metric(h, "node1", "etcd_disk_wal_fsync_duration_seconds_sum") >= 9, "the fsync time is not counted")
    expect(metric(h, "node1", r'etcd_network_peer_round_trip_time_seconds_count\{To="\w+"\}') > 0, "no round trips")

    def reports() -> str:
        write(h, "node1")
        return h.api().text("/problems")
    until(reports, lambda text: "disk is slow" not in text)


def long_steps(h: hosts.Hosts) -> None:
    before, first = elections(h), leader(h)
    for nodes in [first], [node for node in h.hosts if node != first]:
        with contextlib.ExitStack() as stack:
            traces = [stack.enter_context(stalled_loop(h.roles(node)["control"], 3)) for node in nodes]
            until(lambda: all("DELAYED" in trace.read_text() for trace in traces), what="the end of the stall")
        write(h, first)
    expect(elections(h) == before, "there was an election")
    expect(metric(h, first, "keelson_loop_busy_seconds_sum") > 0, "the loop's work is not counted")


def stuck_loop(h: hosts.Hosts) -> None:
    before, first = elections(h), leader(h)
    with stalled_loop(h.roles(first)["control"], FOREVER):
        write(h, leader(h, without=first))
    retry(lambda: write(h, first))
    expect(all(now > was for now, was in zip(elections(h), before)), "the election is not counted")


def stuck_disk(h: hosts.Hosts) -> None:
    first = leader(h)
    other = next(node for node in h.hosts if node != first)
    with slow_disk(h.roles(first)["control"], FOREVER):
        write(h, other)
        write(h, leader(h, without=first))
        until(lambda: h.api(other).text("/problems"), lambda text: "no write for over" in text)
        ready = h.api(first).request("GET", "/readyz")
        expect("[-]store-disk failed" in str(ready), ready)
    retry(lambda: write(h, first))


def frequent_elections(h: hosts.Hosts) -> None:
    while max(elections(h)) < 5:
        stuck_loop(h)
    until(lambda: h.api().text("/problems"), lambda text: "the leader has changed at least 4 times" in text)


sys.exit(hosts.run(hosts.Hosts(3, control=3, options=["--role", "control"], config="store:\n  election_timeout_ms: 1200\n"), [
    ("three members start", start),
    ("at 3 s per fsync every request succeeds, the leader stays, and health names the disks", slow_disks),
    ("a step of 3 s causes no election, on the leader or on both followers", long_steps),
    ("a leader whose loop is stuck is replaced", stuck_loop),
    ("a leader whose disk is stuck is replaced, reported and not ready", stuck_disk),
    ("frequent elections are reported", frequent_elections),
]))

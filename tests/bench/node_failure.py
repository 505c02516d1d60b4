#!/usr/bin/env python3
"""What the users of an application see when a machine loses power, and what the probes cost an idle node, beside the last
release. A row beyond its limit fails the run.

FAILURES selects among "leader follower worker quorum", and IDLE_SECONDS sets the length of the idle sample. Run as a program,
this measures a cluster of $KEELSON."""

import json
import math
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import host

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import hosts  # noqa: E402
from failover import Cluster  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402

FAILURES = os.environ.get("FAILURES", "leader follower worker quorum").split()
IDLE_SECONDS = int(os.environ.get("IDLE_SECONDS", "120"))
SETTLE_SECONDS, GIVE_UP_SECONDS = 30, 420
LIMIT_SECONDS = {"Service works": 5, "Ingress works": 5, "endpoints withdrawn": 15, "node address withdrawn": 15,
                 "Deployment responds": 45, "health names it": 20}
MORE_CPU_PERCENT = 0.1
Metrics = dict[str, float]


def idle_cpu(h: Cluster) -> Metrics:
    time.sleep(SETTLE_SECONDS)
    kinds = {"control plane node": h.controls, "worker": [n for n in h.hosts if n not in h.controls]}
    before = {node: h.cpu_seconds(node) for node in h.hosts}
    time.sleep(IDLE_SECONDS)
    return {kind: 100 * sum(h.cpu_seconds(n) - before[n] for n in nodes) / len(nodes) / IDLE_SECONDS for kind, nodes in kinds.items()}


def fail(h: Cluster, failure: str) -> Metrics:
    leader = h.leader()
    followers = [node for node in h.controls if node != leader]
    dead = {"leader": [leader], "follower": followers[:1], "worker": ["node4"], "quorum": followers}[failure]
    observer = next(node for node in h.controls if node not in dead)
    metrics = h.outage(failure, dead, observer, GIVE_UP_SECONDS)
    h.recover(dead, observer)
    time.sleep(SETTLE_SECONDS)
    return metrics


def measure() -> dict[str, Metrics]:
    hosts.enter_namespace()
    h = Cluster()
    try:
        h.serve()
        return {"idle": idle_cpu(h), **{failure: fail(h, failure) for failure in FAILURES}}
    finally:
        h.down()


def rows(t: Any) -> None:
    def row(what: str, ours: float, theirs: float, text: str, limit: float) -> None:
        t.failed |= ours > limit
        now, before = ("never" if value == math.inf else text.format(value) for value in (ours, theirs))
        t.beside(what, f"{now} ({'BEYOND the ' * (ours > limit)}limit {text.format(limit)})", before, theirs / ours if ours and theirs < math.inf else 0)
    runs = [subprocess.Popen([os.path.abspath(__file__)], env={**os.environ, "KEELSON": str(build.absolute() / "keelson")},
                             stdout=subprocess.PIPE) for build in (Path(host.BUILD), last_release_build())]
    outputs = [run.communicate()[0] for run in runs]
    if any(run.returncode for run in runs):
        raise RuntimeError("a cluster could not be measured")
    ours, theirs = map(json.loads, outputs)
    t.title(f"**A machine loses power**, beside {LAST_RELEASE}")
    for failure in FAILURES:
        for what in filter(ours[failure].__contains__, LIMIT_SECONDS):
            row(f"{failure}: {what}", ours[failure][what], theirs[failure][what], "{:.1f} s", LIMIT_SECONDS[what])
    for kind, before in theirs["idle"].items():
        row(f"idle {kind}: CPU", ours["idle"][kind], before, "{:.3f} % of a core", before + MORE_CPU_PERCENT)


if __name__ == "__main__":
    print(json.dumps(measure()))

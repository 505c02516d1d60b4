#!/usr/bin/env python3
"""What the health checks add to an idle node: a control plane node and its workers, beside the same cluster of 0.3.0,
which has no checks. A row beyond its limit fails the run. Every process grows with the binary, so the limit for memory
applies to `node`, which runs the checks.

IDLE_SECONDS sets the length of each sample. Run as a program, this measures a cluster of $KEELSON."""

import json
import math
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import host

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import hosts  # noqa: E402
from released_build import release_build  # noqa: E402

BASELINE = "0.3.0"
NODES, SAMPLES, SETTLE_SECONDS = 4, 3, 45
SECONDS = int(os.environ.get("IDLE_SECONDS", "60"))
LIMITS = {"memory": ("MiB", math.inf), "memory of the process node": ("MiB", 1.0), "CPU": ("% of a core", 0.1)}


def cpu_seconds(h: hosts.Hosts, name: str) -> float:
    """Includes processes that have exited."""
    lines = Path(h.cgroups.base, name, "cpu.stat").read_text().splitlines()
    return int(dict(line.split() for line in lines)["usage_usec"]) / 1e6


def memory_mib(h: hosts.Hosts, name: str) -> float:
    pids = [h.first_process(name), *(pid for role, pid in h.roles(name).items() if role != "setup")]
    return float(sum(map(host.pss_kb, pids))) / 1024


class SeparateHosts(hosts.Hosts):
    def start(self, name: str = "node1", wait: bool = True) -> None:
        """With its own copy of the binary, so that it shares no pages with other nodes."""
        self.install(hosts.KEELSON)
        super().start(name)


def measure() -> dict[str, dict[str, list[float]]]:
    hosts.enter_namespace()
    h = SeparateHosts(NODES, control=1)
    samples: dict[str, dict[str, list[float]]] = {}
    try:
        h.up()
        time.sleep(SETTLE_SECONDS)
        for _ in range(SAMPLES):
            before = {name: cpu_seconds(h, name) for name in h.hosts}
            time.sleep(SECONDS)
            for name in h.hosts:
                kind = samples.setdefault("control plane node" if name in h.controls else "worker", {what: [] for what in LIMITS})
                kind["CPU"].append(100 * (cpu_seconds(h, name) - before[name]) / SECONDS)
                kind["memory"].append(memory_mib(h, name))
                kind["memory of the process node"].append(host.pss_kb(h.roles(name)["node"]) / 1024)
        subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], stdout=sys.stderr, check=True)
        for node in h.api().list("nodes"):
            if BASELINE not in node["status"]["nodeInfo"]["osImage"]:
                checks = json.loads(node["metadata"]["annotations"]["machine.keelson.dev/path-checks"])
                assert len(checks["working"]) == len(("dns", "api")) + NODES - 1, checks
        return samples
    finally:
        h.down()


def rows(t: Any) -> None:
    builds = Path(host.BUILD), release_build(BASELINE)
    runs = [subprocess.Popen([os.path.abspath(__file__)], env={**os.environ, "KEELSON": str(build.absolute() / "keelson")},
                             stdout=subprocess.PIPE) for build in builds]
    outputs = [run.communicate()[0] for run in runs]
    if any(run.returncode for run in runs):
        raise RuntimeError("a cluster could not be measured")
    ours, theirs = map(json.loads, outputs)
    t.title(f"**Idle nodes** beside {BASELINE}, medians of {SAMPLES} samples of {SECONDS} s")
    for kind in ours:
        for what, (unit, limit) in LIMITS.items():
            now, before = (statistics.median(samples[kind][what]) for samples in (ours, theirs))
            beyond = now - before > limit
            t.failed |= beyond
            verdict = f" ({'BEYOND the ' * beyond}limit {limit})" if limit < math.inf else ""
            t.beside(f"{kind}: {what}", f"{now:.3f} {unit}, {now - before:+.3f}{verdict}", f"{before:.3f}", before / now)


if __name__ == "__main__":
    print(json.dumps(measure()))

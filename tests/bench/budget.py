#!/usr/bin/env python3
"""What TLS and cryptography cost, beside 0.1.0 in alternating runs: size, API rates and a pull; and the ingress's
handshakes beside nginx's. Memory and boot time grow with every feature, so they are compared with the last release.
Each row has its limit, and a row beyond it fails the run.

RUNS sets the runs of the API, and BOOTS those in QEMU (0: none). Run as a program, this measures the node $KEELSON."""

import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Callable

import boot
import host
import pulls

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import host_node  # noqa: E402
from pc import Pc  # noqa: E402
from released_build import LAST_RELEASE, RELEASE, last_release_build, release_build  # noqa: E402

RUNS = int(os.environ.get("RUNS", "3"))
BOOTS = int(os.environ.get("BOOTS", "3"))
IDLE_SECONDS = 10
HANDSHAKE_RUNS = 31  # each lasts only a fraction of a second
MAX_BINARY_MB, MAX_MORE_PSS_MB, MAX_SLOWDOWN, MAX_PULL_SHARE = 13, 4, 0.1, 2 / 3
API_ROUNDS = {"create:1": "create, 1 connection", "create:64": "create, 64 connections", "get:1": "get, 1 connection",
              "get:64": "get, 64 connections", host.LIST_1000: "list of 1,000 ConfigMaps", "pods:2000": "create a pod",
              host.LIST_5000: "list of 2,000 pods"}
Metrics = dict[str, float]


def measure_node() -> Metrics:
    host_node.enter_namespace()
    host_node.make_link()
    node = host_node.HostNode()
    registry, image = pulls.serve_image(node.data)
    try:
        node.start()
        time.sleep(IDLE_SECONDS)
        pss_mb = sum(map(host.pss_kb, [node.process.pid, *node.roles().values()])) / 1024
        seconds, cpu_seconds = pulls.by_node(node.data + "/node", image)
        return {"pss": pss_mb, "pull": seconds, "pull_cpu": cpu_seconds}
    finally:
        registry.kill()
        node.stop()
        shutil.rmtree(node.data, ignore_errors=True)


def node_metrics(build: Path) -> Metrics:
    env = {**os.environ, "KEELSON": str(build / "keelson")}
    return dict(json.loads(subprocess.check_output([os.path.abspath(__file__)], env=env)))


def api_metrics(build: Path) -> Metrics:
    server = host.ControlPlane("budget", program=str(build / "keelson"))
    try:
        found = server.load(*API_ROUNDS)
    finally:
        server.stop()
    return {f"{name} {key}": found[name][key] for name in API_ROUNDS for key in ("rate", "server_cpu_us")}


def boot_metrics(build: Path) -> Metrics:
    pc = Pc(Path(host.BUILD, "bench-boot"), build)
    try:
        return {"boot": boot.boot(pc, pc.flash("bench"), "boot")["boot: power-on to Ready, s"]}
    finally:
        pc.down()


def handshake_rates() -> list[float]:
    """Per CPU second, of Keelson and nginx."""
    load = "a full handshake each"
    said = subprocess.check_output([os.path.join(host.TOP, "tests", "bench", "ingress.py"), load], text=True,
                                   env={**os.environ, "RUNS": str(HANDSHAKE_RUNS)})
    names, cells = (next(line for line in said.splitlines() if text in line).split(" | ") for text in ("| Keelson |", load))
    return [float(cells[names.index(name)].split()[0].replace(",", "")) for name in ("Keelson", "nginx")]


def rows(table: Any) -> None:
    builds, last = (Path(host.BUILD).absolute(), release_build()), last_release_build()

    def both(measure: Callable[[Path], Metrics], runs: int, peer: Path = builds[1]) -> list[Metrics]:
        pairs = [boot.measure_pair(measure, (builds[0], peer), run) for run in range(runs)]
        return [{key: statistics.median(pair[side][key] for pair in pairs) for key in pairs[0][0]} for side in (0, 1)]

    def row(what: str, limit: str, within: bool, ours: str, theirs: str, ratio: float) -> None:
        table.beside(f"{what} ({limit}: {'met' if within else 'MISSED'})", ours, theirs, ratio)
        table.failed |= not within

    table.title(f"**TLS and cryptography** beside {RELEASE}; medians of {RUNS}")
    a, b = ((build / "keelson").stat().st_size / 1e6 for build in builds)
    row("binary", f"at most {MAX_BINARY_MB} MB", a <= MAX_BINARY_MB, f"{a:.1f} MB", f"{b:.1f} MB", b / a)
    ours, theirs = both(node_metrics, 1)
    a, b = ours["pss"], node_metrics(last)["pss"]
    row(f"idle PSS of a node, beside {LAST_RELEASE}", f"at most {MAX_MORE_PSS_MB} MB more", a - b <= MAX_MORE_PSS_MB,
        f"{a:.1f} MB", f"{b:.1f} MB", b / a)
    a, b = ours["pull"], theirs["pull"]
    row("pull of 200 MB", "at most two thirds", a <= b * MAX_PULL_SHARE, f"{a:.2f} s, CPU {ours['pull_cpu']:.2f} s",
        f"{b:.2f} s, CPU {theirs['pull_cpu']:.2f} s", b / a)
    tolerance = f"within {MAX_SLOWDOWN:.0%}"
    if BOOTS:
        a, b = (side["boot"] for side in both(boot_metrics, BOOTS, last))
        row(f"first boot in QEMU, beside {LAST_RELEASE}", tolerance, a <= b * (1 + MAX_SLOWDOWN), f"{a:.1f} s", f"{b:.1f} s", b / a)
    ours, theirs = both(api_metrics, RUNS)
    for name, what in API_ROUNDS.items():
        a, b = ours[f"{name} rate"], theirs[f"{name} rate"]
        row(what, tolerance, a >= b * (1 - MAX_SLOWDOWN), f"{a:,.0f} /s, CPU {ours[f'{name} server_cpu_us']:,.0f} us",
            f"{b:,.0f} /s, CPU {theirs[f'{name} server_cpu_us']:,.0f} us", a / b)
    a, b = handshake_rates()
    row("ingress handshakes per CPU second", "at least nginx's", a >= b, f"{a:,.0f}", f"nginx: {b:,.0f}", a / b)


if __name__ == "__main__":
    print(json.dumps(measure_node()))

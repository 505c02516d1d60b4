"""Rates and CPU times of the API, beside the last release and upstream in alternating runs.

RUNS (12), ROUND_SECONDS (1), BIND_NODES (5000) and BIND_PODS (20000; 0 omits that row) set the sizes.
"""

import itertools
import os
import statistics
import sys
import time
from pathlib import Path
from typing import Any, Callable

import host
import kube_apiserver

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
from released_build import LAST_RELEASE, last_release_build  # noqa: E402

RUNS = int(os.environ.get("RUNS", "12"))
SECONDS = int(os.environ.get("ROUND_SECONDS", "1"))
NODES = int(os.environ.get("BIND_NODES", "5000"))
PODS = int(os.environ.get("BIND_PODS", "20000"))
BIND = f"bind:{PODS}"
# A round of api_bench, its row, and its target as a multiple of kube-apiserver's rate, if it has one.
API_ROWS = [("get:1", "get, 1 connection", 0), ("get:64", "get, 64 connections", 20),
            (host.LIST_1000, "list of 1,000 ConfigMaps", 12), ("create:1", "create a ConfigMap, 1 connection", 0),
            ("create:64", "create a ConfigMap, 64 connections", 13), ("pod:64", "create a pod, 64 connections", 15)]
# A dry run leaves out the store, the disk and the controllers, so no change to those makes a write faster than it.
BOUNDS = {"create:64": "create:64/dry", "pod:64": "pod:64/dry"}
# `front` only handles TLS and HTTP, on one core, so no change to `control` makes a read faster than its CPU time allows.
READS = "get:64", host.LIST_1000
# With one connection, a write takes at least as long as its dry run and then a sync of the same disk.
SYNC, SERIAL_DRY_RUN = "sync", "create:1/dry"
WHOLE_UPSTREAM = "upstream's control plane"  # it takes minutes to bind the pods, so it is measured once
Results = dict[str, dict[str, float]]
Start = Callable[[], Any]


def keelson(program: Path) -> Start:
    class ControlPlane(host.ControlPlane):
        def commands(self, port: int) -> list[list[str]]:
            return [[str(program), *super().commands(port)[0][1:]]]
    return lambda: ControlPlane("throughput", config="store: {quota: 4Gi}\n")


def measure_api(server: Any) -> Results:
    seconds = f"seconds:{SECONDS}"
    server.load("maps:1000")
    sync = f"sync:{server.dir}/sync"
    found = dict(server.load(seconds, "get:1", *READS, sync))
    found[SYNC] = found.pop(sync)
    if server.role_pids("front"):
        front = server.load(seconds, *READS, role="front")
        for row in READS:
            cpu = front[row]["server_cpu_us"]
            found[f"{row}/front"] = {"rate": 1e6 / cpu, "server_cpu_us": cpu}
    return {**found, **server.load(seconds, "serial:1000", "create:1", SERIAL_DRY_RUN, *BOUNDS, *BOUNDS.values())}


def measure_binding(server: Any) -> Results:
    """A node that never reports is marked as not ready after 50 seconds, so nothing here may wait long."""
    server.load(f"nodes:{NODES}")
    deadline = time.monotonic() + 300
    while '"taints"' in (nodes := server.kubectl("get", "--raw", "/api/v1/nodes")) or not nodes:
        if time.monotonic() > deadline:
            raise RuntimeError(f"the nodes keep their taints: see {server.log.name}")
        time.sleep(0.5)
    return dict(server.load(BIND))


def median_results(found: list[Results]) -> Results:
    return {row: {key: statistics.median(one[row][key] for one in found) for key in found[0][row]} for row in found[0]}


def medians(servers: dict[str, Start], measure: Callable[[Any], Results], runs: int = RUNS) -> dict[str, Results]:
    """Each run has new servers, in another order, so that none mostly follows the same one."""
    results: dict[str, list[Results]] = {name: [] for name in servers}
    for order in itertools.islice(itertools.cycle(itertools.permutations(servers)), runs):
        for name in order:
            if name == WHOLE_UPSTREAM and results[name]:
                continue
            server = servers[name]()
            try:
                results[name].append(measure(server))
            finally:
                server.stop()
    return {name: median_results(found) for name, found in results.items()}


def compare(table: Any, what: str, found: dict[str, Results], row: str, peer: str, target: int = 0, our_row: str = "") -> None:
    if peer not in found:
        table.title(f"{what}, beside {peer}: not measured, its programs are not on the PATH")
        return
    ours, theirs = found["here"][our_row or row], found[peer][row]
    ratio = ours["rate"] / theirs["rate"]
    verdict = f" (target {target} x: {'met' if ratio >= target else 'MISSED'})" if target else ""
    table.beside(f"{what}, beside {peer}{verdict}",
                 *(f"{r['rate']:,.0f} /s, CPU {r['server_cpu_us']:,.0f} us" for r in (ours, theirs)), ratio)


def rows(table: Any) -> None:
    builds = {"here": keelson(Path(host.KEELSON).absolute()), LAST_RELEASE: keelson(last_release_build() / "keelson")}
    api, whole = dict(builds), dict(builds)
    if kube_apiserver.version():
        api["kube-apiserver"] = lambda: kube_apiserver.Upstream("throughput")
    if kube_apiserver.has_control_plane():
        whole[WHOLE_UPSTREAM] = lambda: kube_apiserver.WholeUpstream("throughput")
    table.title(f"**Throughput** beside {LAST_RELEASE} and {kube_apiserver.version() or 'no upstream'}; medians of {RUNS}")
    if PODS:
        found = medians(whole, measure_binding)
        what = f"pods created and bound, {PODS:,} on {NODES:,} nodes that are only objects"
        compare(table, what, found, BIND, LAST_RELEASE)
        compare(table, what, found, BIND, WHOLE_UPSTREAM)
    found = medians(api, measure_api)
    for row, what, target in API_ROWS:
        compare(table, what, found, row, "kube-apiserver", target)
        if row in READS:
            compare(table, "its bound, the CPU of `front` here", found, row, "kube-apiserver", our_row=f"{row}/front")
        elif row in BOUNDS:
            compare(table, "its bound, a dry run here", found, row, "kube-apiserver", our_row=BOUNDS[row])
        elif row == "create:1":
            creates, dry_runs, syncs = (found["here"][name]["rate"] for name in (row, SERIAL_DRY_RUN, SYNC))
            for bound, rate in (("the disk's rate of pwrite and fdatasync", syncs), ("a dry run here", dry_runs),
                                ("a dry run and then a sync", 1 / (1 / dry_runs + 1 / syncs))):
                table.beside(f"its bound, {bound}", f"{creates:,.0f} /s", f"{rate:,.0f} /s", creates / rate)
        compare(table, what, found, row, LAST_RELEASE)

"""The full cluster (tests/lib/full_cluster) beside the last release and kube-apiserver with etcd.

FULL_SCALES ("1 10"), IDLE_CRDS (1075), IDLE_SECONDS (300) and RUNS (3) set the sizes.
FULL_ROWS ("cluster crds idle") selects rows.
"""

import contextlib
import functools
import itertools
import json
import math
import multiprocessing
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Callable

import host
import kube_apiserver
import throughput
from throughput import Results

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import full_cluster  # noqa: E402
from api_client import DISCOVERY, Api  # noqa: E402
from full_cluster import FullCluster, Informers, crds  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402

SCALES = [float(scale) for scale in os.environ.get("FULL_SCALES", "1 10").split()]
ALL_ROWS = "cluster crds idle"
ROWS = os.environ.get("FULL_ROWS", ALL_ROWS).split()
IDLE_CRDS = int(os.environ.get("IDLE_CRDS", "1075"))
IDLE_CRD_KILOBYTES = (5, 8, 10, 12, 15, 20, 25, 35, 60, 210)  # in turn; about 44 MB for 1,075
SETTLE_SECONDS, SETTLE_ROUNDS, QUIET_CORES = 20, 90, 0.15
UPSTREAM_BYTES = 6 << 30  # of memory at scale 1
UPSTREAM = "kube-apiserver"


def cpu_ms(pids: list[int], threads: str = "*") -> float:
    return sum(int(path.read_text().split()[0]) for pid in pids for path in Path(f"/proc/{pid}/task").glob(f"{threads}/schedstat")) / 1e6


def cost_ms(server: Any, work: Callable[[int], object], count: int) -> float:
    """CPU time of all server processes for one call."""
    pids = server.pids()
    before = cpu_ms(pids)
    for i in range(count):
        work(i)
    return (cpu_ms(pids) - before) / count


def sync_cost(server: Any, informers: Informers) -> Results:
    """`front` only encrypts and sends the responses, so its part is a bound for any change to `control`."""
    front = server.role_pids("front")
    before = cpu_ms(front)
    total = cost_ms(server, lambda _: informers.relist(), 1)
    return {"CPU to sync the informers": {"ms": total}, "its bound, the CPU of `front` here": {"ms": cpu_ms(front) - before if front else total}}


def client(server: Any) -> Api:
    return Api(server.kubeconfig, f"127.0.0.1:{server.port}")


def probe(address: tuple[str, str], loop: list[int], pipe: Any) -> None:
    """A process of its own, so that it does not wait for the threads of the informers."""
    api, waits, stall = Api(*address), [], 0.0
    loop_ms = functools.partial(cpu_ms, loop, str(loop[0]) if loop else "*")
    api.text("/api/v1/namespaces/default")
    pipe.send(None)
    while not pipe.poll(0.005):
        cpu, began = loop_ms(), time.monotonic()
        api.text("/api/v1/namespaces/default")
        waits.append(1000 * (time.monotonic() - began))
        stall = max(stall, loop_ms() - cpu)
    pipe.send((sorted(waits)[math.ceil(0.99 * len(waits)) - 1], stall))


def small_gets(server: Any, during: str, work: Callable[[], object]) -> Results:
    loop = server.role_pids("control")
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()
    context.Process(target=probe, args=((server.kubeconfig, client(server).server), loop, theirs), daemon=True).start()
    theirs.close()
    with ours:
        ours.recv()
        work()
        ours.send(None)
        p99, stall = ours.recv()
    return {f"p99 of a small GET during {during}": {"ms": p99},
            **({f"most CPU of `control` while a GET waits, during {during}": {"ms": stall}} if loop else {})}


def settled_memory(server: Any) -> dict[str, float]:
    """kube-apiserver works on new CRDs for minutes, which must not count towards later rows."""
    for _ in range(SETTLE_ROUNDS):
        if cost_ms(server, lambda _: time.sleep(SETTLE_SECONDS), 1) < 1000 * SETTLE_SECONDS * QUIET_CORES:
            break
    else:
        raise RuntimeError(f"the server stays busy: see {server.log.name}")
    return {"MB": server.memory_kb()[0] / 1024}


def measure_cluster(scale: float, server: Any) -> Results:
    api, full = client(server), FullCluster(scale)
    informers, findings = Informers([api], full.informers), crds.findings(1_000_000)

    def apply(scan: int) -> None:
        findings[scan]["severity"] = "LOW"
        report = full_cluster.named({"apiVersion": "example.com/v1", "kind": "Report", "spec": {"scan": scan, "findings": findings}}, "large")
        api.call("PATCH", full_cluster.path_of(report, "large"), report, "apply-patch+yaml")

    def create_pod(index: int) -> None:
        """No scheduler takes it, as none runs beside kube-apiserver."""
        pod = full_cluster.pod(f"measured-{index}")
        api.create({**pod, "spec": {**pod["spec"], "schedulerName": "none"}})

    def measure() -> Results:
        return {**sync_cost(server, informers),
                **small_gets(server, "relists", informers.relist),
                "CPU to apply a custom resource of 1 MB": {"ms": cost_ms(server, lambda _: apply(next(scans)), 5)},
                f"CPU to create a pod under {full.policies} policies and 2 webhooks": {"ms": cost_ms(server, lambda _: create_pod(next(pods)), 50)}}

    scans, pods = itertools.count(), itertools.count()
    with contextlib.closing(full), contextlib.closing(informers):
        full.load(api)
        informers.relist()
        return {"resident memory": settled_memory(server), **throughput.median_results([measure() for _ in range(throughput.RUNS)])}


def measure_crds(server: Any) -> Results:
    api = client(server)

    def create(index: int) -> None:
        api.create(crds.generated(1, index, 1000 * IDLE_CRD_KILOBYTES[index % len(IDLE_CRD_KILOBYTES)])[0])

    def read_documents() -> None:
        api.text("/apis", Accept=DISCOVERY)
        api.text("/openapi/v2", timeout=600)
        for document in json.loads(api.text("/openapi/v3"))["paths"].values():
            api.text(document["serverRelativeURL"])

    return {"CPU to create one": {"ms": cost_ms(server, create, IDLE_CRDS)}, "resident memory": settled_memory(server),
            **small_gets(server, "discovery and OpenAPI", read_documents), "resident memory after that": settled_memory(server)}


def show(table: Any, title: str, found: dict[str, Results]) -> None:
    """Less is better in each row."""
    table.title(f"**{title}**; medians of {throughput.RUNS}")
    for what, result in found.pop("here").items():
        (unit, ours), = result.items()
        for peer, theirs in ((peer, rows[what][unit]) for peer, rows in found.items() if what in rows):
            table.beside(f"{what}, beside {peer}", f"{ours:,.1f} {unit}", f"{theirs:,.1f} {unit}", ours and theirs / ours)


def idle_writes(program: Path) -> Results:
    runs = [float(subprocess.check_output([Path(__file__).with_name("idle_writes.py")], env={**os.environ, "KEELSON": str(program)}))
            for _ in range(throughput.RUNS)]
    return {"disk writes": {"MB a day": statistics.median(runs)}}


def rows(table: Any) -> None:
    if unknown := [row for row in ROWS if row not in ALL_ROWS.split()]:
        sys.exit(f"FULL_ROWS has no row '{unknown[0]}': choose among {ALL_ROWS}")
    programs = {"here": Path(host.KEELSON).absolute(), LAST_RELEASE: last_release_build() / "keelson"}
    builds = {name: throughput.keelson(program) for name, program in programs.items()}
    servers = dict(builds)
    if kube_apiserver.version():
        servers[UPSTREAM] = lambda: kube_apiserver.Upstream("full", seconds=120)
    table.title(f"Upstream: {kube_apiserver.version() or 'not measured, its programs are not on the PATH'}")
    for scale in SCALES if "cluster" in ROWS else []:
        fits = scale * UPSTREAM_BYTES < os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        if not fits:
            table.title(f"{UPSTREAM} at scale {scale:g}: not measured, this machine has too little memory")
        show(table, f"The full cluster at scale {scale:g}",
             throughput.medians(servers if fits else builds, functools.partial(measure_cluster, scale), runs=1))
    if "crds" in ROWS:
        show(table, f"{IDLE_CRDS:,} CRDs without objects", throughput.medians(servers, measure_crds))
    if "idle" in ROWS:
        show(table, "An idle single node", {name: idle_writes(program) for name, program in programs.items()})

"""What the hardening flags cost the API, beside this tree built without them, or beside UNHARDENED_BUILD.

Both servers stay up and take turns in short rounds, so that changes of the host's speed hit them alike."""

import contextlib
import os
import statistics
import subprocess
import sys
from pathlib import Path
from typing import Any

import host

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
from released_build import build_environment  # noqa: E402

RUNS = int(os.environ.get("RUNS", "100"))
MAX_CPU_RATIO = 1.05
ROUNDS = {"get:64": "get", host.LIST_1000: "list of 1,000 ConfigMaps", "patch:64": "patch", "apply:64": "apply",
          "maps:500": "create a ConfigMap", "pods:250": "create a pod"}


def unhardened_build() -> Path:
    if "UNHARDENED_BUILD" in os.environ:
        return Path(os.environ["UNHARDENED_BUILD"])
    build = Path(host.BUILD, "unhardened")
    subprocess.run(["make", "-s", f"BUILD={build}", f"DEPS={build}/deps", "HARDENING_CFLAGS=-fPIE -fno-strict-aliasing"],
                   cwd=host.TOP, env=build_environment(), stdout=subprocess.DEVNULL, check=True)
    return build


def rows(table: Any) -> None:
    builds = Path(host.BUILD), unhardened_build()
    table.title(f"**Hardening**: the server's CPU time for a request, beside a build without it; medians of {RUNS}")
    ratios = []
    with contextlib.ExitStack() as stack:
        servers = []
        for side, build in enumerate(builds):
            servers.append(host.ControlPlane(f"hardening{side}", program=str(build / "keelson")))
            stack.callback(servers[side].stop)
            servers[side].load("maps:1000")
        for number, (name, what) in enumerate(ROUNDS.items()):
            samples: list[list[float]] = [[], []]
            for run in range(RUNS):
                for side in run % 2, 1 - run % 2:
                    serial = f"serial:{(1 + number * RUNS + run) * 100000}"
                    samples[side].append(servers[side].load("seconds:0.1", serial, name)[name]["server_cpu_us"])
            ours, theirs = (statistics.median(side) for side in samples)
            ratios.append(ours / theirs)
            table.beside(what, f"{ours:,.1f} us", f"{theirs:,.1f} us", theirs / ours)
    mean = statistics.geometric_mean(ratios)
    table.beside(f"geometric mean (at most {MAX_CPU_RATIO})", f"{mean:.3f}", "1", 1 / mean)
    table.failed |= mean > MAX_CPU_RATIO
    ours, theirs = ((build / "keelson").stat().st_size / 1e6 for build in builds)
    table.beside("binary", f"{ours:.1f} MB", f"{theirs:.1f} MB", theirs / ours)

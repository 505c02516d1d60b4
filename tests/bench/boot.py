"""Boot time and idle memory of the appliance, beside those of the last release, in alternating runs.
LAST_RELEASE_BUILD names that release's build directory; without it the release is built from git."""

import json
import os
import statistics
import sys
import time
from pathlib import Path
from typing import Any, Callable

import host

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import emulation  # noqa: E402
from pc import MIB, Disk, Pc  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402

RUNS = int(os.environ.get("RUNS", "5"))
MEMORY_MIB = 1024
IDLE_SECONDS = 20


def boot(pc: Pc, disk: Disk, name: str) -> dict[str, float]:
    began = time.monotonic()
    pc.launch(disk.drive("virtio-blk-pci"), firmware=True, memory_mib=MEMORY_MIB)
    own = pc.wait(r"boot ms: .*Ready (\d+)[,\s]")
    took = time.monotonic() - began
    assert pc.process
    ticks = Path(f"/proc/{pc.process.pid}/stat").read_text().rsplit(")")[1].split()[11:13]
    return {f"{name}: power-on to Ready, s": took, f"{name}: of that from PID 1 on, s": int(own[1]) / 1000,
            f"{name}: CPU time of QEMU, s": sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")}


def measure(build: Path) -> dict[str, float]:
    emulation.use_defaults_of_users()
    pc = Pc(Path(host.BUILD, "bench-boot"), build)
    try:
        disk = pc.flash("bench")
        result = boot(pc, disk, "first boot")
        time.sleep(IDLE_SECONDS)
        memory = json.loads(pc.k("get", "--raw", "/api/v1/nodes/bench/proxy/stats/summary"))["node"]["memory"]
        result["idle memory as in `kubectl top node`, MiB"] = memory["workingSetBytes"] / MIB
        result["the same with what kernel and firmware reserve, MiB"] = MEMORY_MIB - memory["availableBytes"] / MIB
        pc.stop()
        return result | boot(pc, disk, "second boot")
    finally:
        pc.down()


def measure_pair(method: Callable[[Path], dict[str, float]], builds: tuple[Path, Path], run: int) -> list[dict[str, float]]:
    """The builds take turns at going first, since that one pays for cold caches and memory."""
    results = {side: method(builds[side]) for side in (run % 2, 1 - run % 2)}
    return [results[0], results[1]]


def rows(table: Any) -> None:
    builds = Path(host.BUILD), last_release_build()
    runs = [measure_pair(measure, builds, run) for run in range(RUNS)]
    table.title(f"**Boot** in QEMU ({os.environ.get('ACCEL', 'tcg')}, UEFI, 1 GiB) beside {LAST_RELEASE}; medians of {RUNS}")
    for what in runs[0][0]:
        ours, theirs = (statistics.median(pair[side][what] for pair in runs) for side in (0, 1))
        table.beside(what, f"{ours:.2f}", f"{theirs:.2f}", theirs / ours)

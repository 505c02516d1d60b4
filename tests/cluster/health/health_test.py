#!/usr/bin/env python3
# binary: shipped
"""Health agrees with what pods experience, in each case of faults.py, disk_faults.py, port_faults.py and harmless.py. Each has a cluster in
a process and in namespaces of its own. They start one after the other, and wait side by side. Needs root.

    health_test.py [WORDS...]    the cases whose name has any of them; by default a sample, or all with EXHAUSTIVE=1"""

import ctypes
import multiprocessing
import os
import subprocess
import sys
import tempfile
from multiprocessing.synchronize import Event
from pathlib import Path

LIB = Path(__file__).resolve().parents[2] / "lib"
sys.path.insert(0, str(LIB))
import cluster  # noqa: E402
import hosts  # noqa: E402
from disk_faults import DISK_FAULTS  # noqa: E402
from faults import FAULTS  # noqa: E402
from harmless import HARMLESS  # noqa: E402
from observed import Case, Observed  # noqa: E402
from port_faults import PORT_FAULTS  # noqa: E402

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000


def run_case(case: Case, image: str, booted: Event) -> None:
    def run(h: Observed) -> None:
        h.boot(image)
        booted.set()
        h.wait_measured()
        h.wait_healthy()
        case.run(h)
    hosts.die_with_parent()
    assert ctypes.CDLL(None).unshare(CLONE_NEWNS | CLONE_NEWNET) == 0
    for directory in "/var/lib/kubelet", "/var/log":
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "test", directory], check=True)
    sys.exit(hosts.run(Observed(case), [(case.name, run)]))


def is_selected(case: Case) -> bool:
    return any(words in case.name for words in sys.argv[1:]) if sys.argv[1:] else case.in_sample or "EXHAUSTIVE" in os.environ


def main() -> int:
    hosts.enter_namespace()
    images = Path(cluster.BUILD, "test-images")
    subprocess.run([LIB / "images/make", images], check=True, stdout=subprocess.DEVNULL)
    fork, processes = multiprocessing.get_context("fork"), []
    with tempfile.NamedTemporaryFile(suffix=".tar") as image:
        subprocess.run(["tar", "-C", images / "busybox", "-cf", image.name, "."], check=True)
        for case in filter(is_selected, HARMLESS + FAULTS + DISK_FAULTS + PORT_FAULTS):
            booted = fork.Event()
            processes.append(fork.Process(target=run_case, args=(case, image.name, booted)))
            processes[-1].start()
            while processes[-1].is_alive() and not booted.wait(1):
                pass
        for process in processes:
            process.join()
    return int(not processes or any(process.exitcode for process in processes))


if __name__ == "__main__":
    sys.exit(main())

"""The start and stop of an envtest environment, beside kube-apiserver with etcd if they are in PATH."""

import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import host
import kube_apiserver

sys.path.insert(0, os.path.join(host.TOP, "tests", "lib"))
import envtest  # noqa: E402
from waiting import retry  # noqa: E402

RUNS = int(os.environ.get("RUNS", "5"))
# Each with the factor by which Keelson has to be better.
MEASUREMENTS = (("CPU time of start and stop", "{:.3f} s", 20), ("peak resident memory of both programs", "{:.1f} MiB", 10),
                ("elapsed time of start and stop", "{:.2f} s", 0))


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(assets: Path, certificates: Path) -> tuple[float, float, float]:
    # Without a default route, upstream finds no address to advertise.
    environment = envtest.Environment(assets, certificates, {"advertise-address": "192.0.2.1"})
    cpu, start = children_cpu_seconds(), time.monotonic()
    with environment as e:
        retry(lambda: e.api.text("/api/v1/namespaces/default"), pause=0.05)
        memory_kb = sum(host.of_status(process.pid, "VmHWM") for process in e.processes.values())
    return children_cpu_seconds() - cpu, memory_kb / 1024, time.monotonic() - start


def rows(t: Any) -> None:
    t.title(f"**envtest**, medians of {RUNS}; upstream: {kube_apiserver.version() or 'not in PATH'}")
    with tempfile.TemporaryDirectory() as directory:
        certificates, servers = Path(directory, "certificates"), [Path(directory, "keelson")]
        envtest.write_certificates(certificates)
        subprocess.run([os.path.join(host.BUILD, "keelson"), "envtest", "--dir", servers[0]], check=True, capture_output=True)
        if kube_apiserver.version():
            servers.append(Path(directory))
            for name in ("etcd", "kube-apiserver"):
                Path(directory, name).symlink_to(os.path.abspath(kube_apiserver.program(name)))
        runs = [[measure(assets, certificates) for assets in servers] for _ in range(RUNS)]
    for i, (what, form, target) in enumerate(MEASUREMENTS):
        ours, *theirs = (statistics.median(run[server][i] for run in runs) for server in range(len(servers)))
        if theirs:
            t.beside(what + (f" (target: {target} x)" if target else ""), form.format(ours), form.format(theirs[0]), theirs[0] / ours)
            t.failed |= theirs[0] / ours < target
        else:
            t.row(what, form.format(ours))

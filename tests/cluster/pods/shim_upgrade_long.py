#!/usr/bin/env python3
# timeout: 3600
"""On a Linux host, a pod keeps the shim of the last release through an upgrade, and this build's runtime controls it."""

import os
import shutil
import signal
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import pod_view  # noqa: E402
from control import expect  # noqa: E402
from pods import boot, client, get, inside, same, until  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402

shims: list[int] = []


def processes(h: hosts.Hosts, title_start: str) -> list[int]:
    return sorted(pid for pid, title in h.processes("node1").items() if title.startswith(title_start))


def expect_runtime_of(h: hosts.Hosts, version: str) -> None:
    expect(os.path.samefile(f"/proc/{h.roles('node1')['runtime']}/exe", f"{h.dir}/{version}"), f"the runtime is not the {version} one")


def starts(h: hosts.Hosts) -> None:
    """The node's first process is a shell, which outlives the old release as systemd does."""
    os.rename(h.binary, f"{h.dir}/new")
    shutil.copy(released / "keelson", f"{h.dir}/old")
    Path(h.binary).write_text(f'#!/bin/bash\n[ "$1" != run ] || {h.dir}/old "$@"\n{h.dir}/new "$@"\n')
    os.chmod(h.binary, 0o755)
    boot(h)
    pod_view.start(h)
    expect_runtime_of(h, "old")
    shims.extend(processes(h, "keelson-shim"))
    same(len(shims), 2)


def upgrades(h: hosts.Hosts) -> None:
    before = pod_view.of_pod(h)
    os.kill(processes(h, f"{h.dir}/old run")[0], signal.SIGTERM)
    until(lambda: processes(h, f"{h.dir}/new run"), bool)
    pod_view.settle(h)
    expect_runtime_of(h, "new")
    pod_view.same_view(before, pod_view.of_pod(h))
    same(processes(h, "keelson-shim"), shims)


def logs_and_restarts(h: hosts.Hosts) -> None:
    inside(h, "watched", "echo upgraded >/proc/1/fd/1")
    until(lambda: client(h).logs("watched"), lambda log: "upgraded" in log)
    pod_view.container_restarts(h)
    same(get(h, "pod", "watched")["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"], 0)
    same(processes(h, "keelson-shim"), shims)


def is_deleted(h: hosts.Hosts) -> None:
    client(h).delete("pod", "watched", "marker")
    until(lambda: processes(h, "keelson-shim"), lambda left: not left)


released = last_release_build()
hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(1), [
    (f"release {LAST_RELEASE} runs a pod with every kind of volume, probes and hooks", starts),
    ("the upgrade keeps its shim, and changes nothing that it can see", upgrades),
    ("that shim still logs, reports an exit and starts a container", logs_and_restarts),
    ("and ends with the pod", is_deleted),
]))

#!/usr/bin/env python3
# timeout: 3600
"""The README's tour, as written, on one guest. The test has a network namespace of its own, so the documented ports
are free and no registry can be reached."""

import sys
import tempfile
from typing import Callable

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import emulation  # noqa: E402
import incidents  # noqa: E402
import isolation  # noqa: E402
import steps  # noqa: E402

QEMU = "docs/install/qemu.md"
# The tour's pods are Ready before they have printed anything, and `kubectl logs` does not wait for that.
WAIT_BEFORE_LOGS = """kubectl() {
    while [ "$1" = logs ] && [ "$(command kubectl logs -l app=web --tail=-1 | grep -c listening)" -lt 2 ]; do sleep 1; done
    command kubectl "$@"
}"""


def a_node_starts(shell: pages.Shell) -> None:
    output = shell.run(QEMU, "Start a node")
    assert "127.0.0.1:16443" in output and "16454:30080 16455:30443 16456:30000 16457:30001 16458:80 16459:443" in output, output


def the_tour_works_without_a_registry(shell: pages.Shell) -> None:
    del shell.env["KUBECONFIG"]  # the tour begins in a new terminal
    shell.script(WAIT_BEFORE_LOGS)
    output = shell.run("README.md", "Tour")
    shell.script("unset -f kubectl")
    assert all(text in output for text in ("Hello from web-", "listening on port 8080", "Linux 6.")), output


def the_cluster_is_deleted(shell: pages.Shell) -> None:
    shell.run(QEMU, "Delete the cluster")
    assert not (shell.dir / "build/cluster").exists()


def every_block_was_run(shell: pages.Shell) -> None:
    shell.check_all_run(pages.TOUR)


def run(functions: list[Callable[[pages.Shell], None]]) -> int:
    isolation.leave_network()
    with tempfile.TemporaryDirectory(prefix="keelson-tour-") as directory:
        terminal = pages.Shell(directory, seconds=1200)  # longer than qemu/cluster waits
        incidents.watch(f"{terminal.dir}/build/cluster/*/console.log")
        terminal.env.update(ACCEL="tcg", SMP="1", TCG_CPU=emulation.CHEAP_CPU)  # whatever the user has set: these avoid QEMU's bugs
        terminal.env["GLIBC_TUNABLES"] = "glibc.malloc.hugetlb=1"  # as the runner does for tests/boot
        try:
            return int(steps.run(functions, terminal))
        finally:
            terminal.script("qemu/cluster down")


if __name__ == "__main__":
    # On a slow machine, PID 1 kills a boot step at its time limit, and repeats it with twice the time.
    with incidents.allowed("init: setup was killed by signal 9"):
        sys.exit(run([a_node_starts, the_tour_works_without_a_registry, the_cluster_is_deleted, every_block_was_run]))

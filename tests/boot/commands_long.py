#!/usr/bin/env python3
# timeout: 1800
"""The commands of docs/operate/commands.md and upgrade.md that need an appliance, on a single node, whose API goes away
with each reboot."""

import sys
import tempfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import incidents  # noqa: E402
import isolation  # noqa: E402
import pages  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402

PAGE, UPGRADE = "docs/operate/commands.md", "docs/operate/upgrade.md"


def runs(shell: pages.Shell, version: str) -> None:
    output = shell.script("keelson health --wait")
    expect(f" {version} " in output and "appliance" in output, output)


def a_node_starts(shell: pages.Shell) -> None:
    signer = releases.Releases(shell.dir / "releases")
    (shell.dir / "trust.yaml").write_text(signer.config())
    shell.env.update(RELEASE=str(signer.make(releases.newer(1))), KUBECONFIG=str(shell.dir / "build/cluster/kubeconfig"))
    shell.script("EXTRA_CONFIG=trust.yaml qemu/cluster up --timeout 300")
    runs(shell, releases.current())


def it_reboots(shell: pages.Shell) -> None:
    output = shell.run(PAGE, "Reboot a node")
    expect("waiting for the API" in output and len(output.partition("is Ready.\n")[2].splitlines()) == 20, output)


def it_is_upgraded_from_a_file(shell: pages.Shell) -> None:
    output = shell.run(UPGRADE, "Start an upgrade")
    print("".join(f"# {line}\n" for line in output.splitlines()), end="")
    runs(shell, releases.newer(1))


def it_is_rolled_back(shell: pages.Shell) -> None:
    shell.run(UPGRADE, "Roll back")
    runs(shell, releases.current())


def it_shuts_down(shell: pages.Shell) -> None:
    shell.run(PAGE, "Shut down a node")
    cluster.retry(lambda: expect("stopped" in shell.script("qemu/cluster status"), "it is still on"), 200)


def its_disk_takes_no_backup(shell: pages.Shell) -> None:
    """A node that has a store would ignore it."""
    output = shell.script("! keelson restore trust.yaml --image build/cluster/node1/disk.img")
    expect("has booted" in output, output)


def every_block_was_run(shell: pages.Shell) -> None:
    shell.check_all_run("tests/boot/commands_long.py")


if __name__ == "__main__":
    isolation.leave_network()
    with tempfile.TemporaryDirectory(prefix="keelson-commands-") as directory:
        terminal = pages.Shell(directory)
        incidents.watch(f"{terminal.dir}/build/cluster/*/console.log")
        terminal.env.update(SMP="1", ACCEL="tcg")
        try:
            sys.exit(steps.run([a_node_starts, it_reboots, it_is_upgraded_from_a_file, it_is_rolled_back, it_shuts_down,
                                its_disk_takes_no_backup, every_block_was_run], terminal))
        finally:
            terminal.script("qemu/cluster down")

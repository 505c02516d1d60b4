#!/usr/bin/env python3
# timeout: 3600
"""The README's tour and the guides' commands that need QEMU or the disk image, as written, on one guest, which also
gets the first checks of an installed machine. The test has a network namespace of its own, so the documented ports are
free and no registry can be reached."""

import sys
import tempfile

import pages

sys.path[:0] = [str(pages.TOP / "tests" / name) for name in ("lib", "boot")]
import emulation  # noqa: E402
import everyday  # noqa: E402
import first_app  # noqa: E402
import incidents  # noqa: E402
import isolation  # noqa: E402
import steps  # noqa: E402
from flashed_machine import DELETION, RUNNING, WEB_CONSOLE, FlashedMachine  # noqa: E402
from waiting import until  # noqa: E402

QEMU, HTTPS, BACKUP = "docs/install/qemu.md", "docs/networking/https.md", "docs/recover/backups.md"
LOST = "docs/recover/lost-cluster.md"
# The tour's pods are Ready before they have printed anything, and `kubectl logs` does not wait for that.
WAIT_BEFORE_LOGS = """kubectl() {
    while [ "$1" = logs ] && [ "$(command kubectl logs -l app=web --tail=-1 | grep -c listening)" -lt 2 ]; do sleep 1; done
    command kubectl "$@"
}"""


def a_node_starts(shell: pages.Shell) -> None:
    output = shell.run(QEMU, "Start a node")
    shell.env.update(TCG_CPU=emulation.CHEAP_CPU, APPEND=emulation.KERNEL_ARGUMENTS)  # only the first boot is as users have it
    assert "127.0.0.1:16443" in output and "16454:30080 16455:30443 16456:30000 16457:30001 16458:80 16459:443" in output, output


def the_tour_works_without_a_registry(shell: pages.Shell) -> None:
    del shell.env["KUBECONFIG"]  # the tour begins in a new terminal
    shell.script(WAIT_BEFORE_LOGS)
    output = shell.run("README.md", "Tour")
    shell.script("unset -f kubectl")
    assert all(text in output for text in ("Hello from web-", "listening on port 8080", "Linux 6.")), output


def it_runs_a_first_app(shell: pages.Shell) -> None:
    first_app.check("docs/install/qemu.md", shell.env["KUBECONFIG"], "127.0.0.1:16458")


def an_app_is_served_over_https(shell: pages.Shell) -> None:
    shell.run(HTTPS, "1. Deploy the app")
    shell.run(HTTPS, "2. Create a certificate and an Ingress")
    output = shell.run(HTTPS, "3. Send a request", 1) + shell.run(HTTPS, "3. Send a request", 2)
    assert "Hello from hello-" in output, output


def the_log_is_read_and_a_debug_pod_sees_the_disk(shell: pages.Shell) -> None:
    output = shell.run("docs/recover/troubleshooting.md", "Read a node's log")
    assert len(output.splitlines()) >= 50 and "\njournal\n" in output, output


def it_passes_the_checks_of_an_installed_machine(shell: pages.Shell) -> None:
    machine = FlashedMachine.running_in(shell.dir / "build/cluster")
    until(lambda: not machine.api().list("pods", labelSelector="app=web"), what="the tour's pods to end")
    for name, step in *RUNNING, WEB_CONSOLE, *everyday.deploying(), *everyday.USING, DELETION:
        assert steps.attempt(name, step, machine), name
    machine.close_shells()
    machine.k("delete", "pod/paths", "pod/inspector", "deployment/page", "service/page", "pvc/page")


def a_plain_backup_is_restored(shell: pages.Shell) -> None:
    shell.run(BACKUP, "Take a backup", 1)
    shell.script("kubectl create configmap after-the-backup")
    shell.run(LOST, "In QEMU")
    output = shell.run(LOST, "After a restore") + shell.script("kubectl get configmaps")
    assert "deployment.apps/hello" in output and "after-the-backup" not in output, output


def an_image_is_prepared_for_flashing(shell: pages.Shell) -> None:
    shell.run("README.md", "Install on a machine")
    output = shell.script("mcopy -i keelson.img@@1M ::keelson.yaml . && cat keelson.yaml admin.kubeconfig")
    assert "BEGIN CERTIFICATE" in output and "https://192.0.2.10:6443" in output, "no CA in the image, or another server"


def the_cluster_is_deleted(shell: pages.Shell) -> None:
    shell.run(QEMU, "Delete the cluster")
    assert not (shell.dir / "build/cluster").exists()


def every_block_was_run(shell: pages.Shell) -> None:
    shell.check_all_run(pages.TOUR)


def main() -> int:
    isolation.leave_network()
    with tempfile.TemporaryDirectory(prefix="keelson-tour-") as directory:
        terminal = pages.Shell(directory, seconds=1200)  # longer than qemu/cluster waits
        incidents.watch(f"{terminal.dir}/build/cluster/*/console.log")
        terminal.env.update(ACCEL="tcg", SMP="1", TCG_CPU=emulation.FULL_CPU, APPEND="")  # whatever the user has set: these avoid QEMU's bugs
        terminal.env["GLIBC_TUNABLES"] = "glibc.malloc.hugetlb=1"  # as the runner does for tests/boot
        try:
            return int(steps.run([a_node_starts, the_tour_works_without_a_registry, it_runs_a_first_app, an_app_is_served_over_https,
                                  the_log_is_read_and_a_debug_pod_sees_the_disk, it_passes_the_checks_of_an_installed_machine,
                                  a_plain_backup_is_restored, an_image_is_prepared_for_flashing, the_cluster_is_deleted,
                                  every_block_was_run], terminal))
        finally:
            terminal.script("qemu/cluster down")


if __name__ == "__main__":
    # On a slow machine, PID 1 kills a boot step at its time limit, and repeats it with twice the time.
    with incidents.allowed("init: setup was killed by signal 9"):
        sys.exit(main())

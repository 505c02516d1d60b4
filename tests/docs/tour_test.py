#!/usr/bin/env python3
# timeout: 900
"""The README's tour and the guides' QEMU commands, as written, on one guest. The test has a network namespace of its
own, so the documented ports are free and no registry can be reached."""

import os
import sys
import tempfile

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import emulation  # noqa: E402
import incidents  # noqa: E402
import isolation  # noqa: E402
import steps  # noqa: E402

QEMU, HTTPS, BACKUP = "docs/install/qemu.md", "docs/networking/https.md", "docs/operate/backup-restore.md"


def a_node_starts(shell: pages.Shell) -> None:
    shell.env.update(TCG_CPU=emulation.FULL_CPU, APPEND="")  # this boot is as users have it
    output = shell.run(QEMU, "Start a node")
    shell.env.update(TCG_CPU=os.environ["TCG_CPU"], APPEND=os.environ["APPEND"])
    assert "127.0.0.1:16443" in output and "16454:30080 16455:30443 16456:30000 16457:30001 16458:80 16459:443" in output, output


def the_tour_works_without_a_registry(shell: pages.Shell) -> None:
    del shell.env["KUBECONFIG"]  # the tour begins in a new terminal
    output = shell.run("README.md", "Tour")
    assert all(text in output for text in ("Hello from web-", "listening on port 8080", "Linux 6.")), output


def an_app_is_served_over_https(shell: pages.Shell) -> None:
    shell.run(HTTPS, "1. Deploy the app")
    shell.run(HTTPS, "2. Create a certificate and an Ingress")
    output = shell.run(HTTPS, "3. Send a request", 1) + shell.run(HTTPS, "3. Send a request", 2)
    assert "Hello from hello-" in output, output


def the_log_is_read_and_a_debug_pod_sees_the_disk(shell: pages.Shell) -> None:
    output = shell.run("docs/operate/troubleshooting.md", "Read a node's log")
    assert len(output.splitlines()) >= 50 and "\njournal\n" in output, output


def a_plain_backup_is_restored(shell: pages.Shell) -> None:
    shell.run(BACKUP, "Take a backup", 1)
    shell.script("kubectl create configmap after-the-backup")
    shell.run(BACKUP, "In QEMU")
    output = shell.run(BACKUP, "After a restore") + shell.script("kubectl get configmaps")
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


if __name__ == "__main__":
    isolation.leave_network()
    with tempfile.TemporaryDirectory(prefix="keelson-tour-") as directory:
        terminal = pages.Shell(directory)
        incidents.watch(f"{terminal.dir}/build/cluster/*/console.log")
        terminal.env.update(ACCEL="tcg")
        try:
            sys.exit(steps.run([a_node_starts, the_tour_works_without_a_registry, an_app_is_served_over_https,
                                the_log_is_read_and_a_debug_pod_sees_the_disk, a_plain_backup_is_restored, an_image_is_prepared_for_flashing,
                                the_cluster_is_deleted, every_block_was_run], terminal))
        finally:
            terminal.script("qemu/cluster down")

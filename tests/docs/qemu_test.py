#!/usr/bin/env python3
# timeout: 3600
"""The guides' commands that need QEMU or the disk image, as written. They need the image of the README's tour,
which tour_test.py follows."""

import sys

import pages
from tour_test import QEMU, run

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import emulation  # noqa: E402
import first_app  # noqa: E402

HTTPS, BACKUP = "docs/networking/https.md", "docs/operate/backup-restore.md"


def a_node_starts(shell: pages.Shell) -> None:
    shell.env.update(TCG_CPU=emulation.FULL_CPU, APPEND="")  # this boot is as users have it
    shell.run(QEMU, "Start a node")
    shell.env.update(TCG_CPU=emulation.CHEAP_CPU, APPEND=emulation.KERNEL_ARGUMENTS)


def it_runs_a_first_app(shell: pages.Shell) -> None:
    first_app.check("docs/install/qemu.md", shell.env["KUBECONFIG"], "127.0.0.1:16458")


def an_app_is_served_over_https(shell: pages.Shell) -> None:
    shell.script("image/demo web build/web.tar; keelson image load build/web.tar")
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


def every_block_was_run(shell: pages.Shell) -> None:
    shell.check_all_run(pages.QEMU_GUIDES)


if __name__ == "__main__":
    sys.exit(run([a_node_starts, it_runs_a_first_app, an_app_is_served_over_https,
                  the_log_is_read_and_a_debug_pod_sees_the_disk, a_plain_backup_is_restored,
                  an_image_is_prepared_for_flashing, every_block_was_run]))

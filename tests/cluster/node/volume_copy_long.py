#!/usr/bin/env python3
"""Copies of volumes on a small ext4 disk, with project quotas if the kernel has them, and what takes time: see volume_copy_test.py. Needs root."""

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import volume_copy_test as t

import hosts  # volume_copy_test has put tests/lib on the path
from pods import events, inside, same, wait_ready
from repair_test import Site
from waiting import DEADLINE, until

MIB = 1 << 20


def mount_disk(s: Site, size: int, *mkfs_options: str) -> None:
    image, data = Path(s.dir, "disk.img"), s.host("node1").data
    os.makedirs(data)
    with open(image, "wb") as file:
        file.truncate(size)
    for features, options in ("project,quota", "loop,prjquota"), ("^quota", "loop"):
        subprocess.run(["/sbin/mkfs.ext4", "-qF", "-m0", "-O", features, *mkfs_options, image], check=True, capture_output=True)
        if subprocess.run(["mount", "-o", options, image, data], capture_output=True).returncode == 0:
            return
    raise hosts.Unsupported("this machine cannot mount ext4 from a file")


def the_disk_is_small(s: Site) -> None:
    mount_disk(s, 800 * MIB)
    t.a_pod_has_a_volume(s)


def ten_of_ten_copies_of_a_busy_database_are_intact(s: Site) -> None:
    t.start_writer(s)
    damaged = 0
    for _ in range(10):
        s.keelson("volume", "export", "data", "data.tar", "--consistent")
        t.is_consistent(t.exported(s))
        s.keelson("volume", "export", "data", "data.tar")
        damaged += bool(t.damage(t.exported(s)))
    print(f"# {damaged} of 10 live copies were damaged")
    assert damaged
    s.api().delete("pod", "writer")


def probes_are_suspended(s: Site) -> None:
    probe = {"exec": {"command": ["sh", "-c", "echo >>/v/probes"]}, "periodSeconds": 1, "timeoutSeconds": 3, "failureThreshold": 1}
    s.api().create(t.user("probed", "files", container={"livenessProbe": probe}))
    until((s.volume / "probes").read_text)
    with t.long_pause(s):
        command = t.export(s)
        until(t.is_frozen(s, "probed"))
        time.sleep(6)
    same(command.wait(DEADLINE), 0)
    count = (s.volume / "probes").stat().st_size
    until(lambda: (s.volume / "probes").stat().st_size > count + 1)
    assert "Unhealthy" not in events(s, "probed"), events(s, "probed")
    s.api().delete("pod", "probed")


def a_full_volume_is_copied_and_its_clone_has_its_own_limit(s: Site) -> None:
    inside(s, "app", "dd if=/dev/zero of=/v/big bs=1M count=90")
    if not any(s.host("node1").data in line and "prjquota" in line for line in Path("/proc/mounts").read_text().splitlines()):
        raise hosts.Unsupported("this kernel cannot mount ext4 with quotas")
    s.api().apply(t.claim("clone", "110Mi", "files"), t.user("reader", "clone"))
    wait_ready(s, "reader")
    assert "quota" in inside(s, "reader", "dd if=/dev/zero of=/v/more bs=1M count=30 2>&1; true").lower()
    assert 15 * MIB < (s.path_of("clone") / "more").stat().st_size <= 20 * MIB
    inside(s, "app", "dd if=/dev/zero of=/v/more bs=1M count=9")
    inside(s, "reader", "rm /v/more; mkdir /v/d; mv /v/big /v/d; ln /v/d/big /v/big")


def leave_free(s: Site, percent: float) -> Path:
    filler = Path(s.host("node1").data, "filler")
    filler.unlink(missing_ok=True)
    usage = shutil.disk_usage(s.volume.parent)
    with open(filler, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, usage.free - int(usage.total * percent / 100))
    return filler


def a_copy_takes_no_space_that_pods_need(s: Site) -> None:
    frozen = t.is_frozen(s)
    until(lambda: not t.copies(s))
    filler = leave_free(s, 20)
    said = s.keelson("volume", "export", "files", "out.tar", "--consistent", fails=f"annotate the claim with {t.MODE}=live")
    assert "the copy needs another" in said, said
    filler.unlink()
    command = s.start_command("volume", "export", "files", "-", "--consistent")
    assert command.stdout and command.stdout.read(1)
    assert "(a copy)" in s.keelson("disk", "usage", "node1")
    leave_free(s, 11.5)
    t.nothing_is_left(s, frozen)
    assert b"cut short" in command.communicate(timeout=DEADLINE)[0][-500:] and command.returncode
    assert "Evicted" not in events(s)
    filler.unlink()


def a_client_that_leaves_cancels_its_copy(s: Site) -> None:
    frozen = t.is_frozen(s)
    with t.long_pause(s):
        command = t.export(s)
        until(frozen)
        command.kill()
        command.communicate()
    t.nothing_is_left(s, frozen)


def a_tree_that_is_too_deep_is_refused(s: Site) -> None:
    inside(s, "app", "rm /v/big; mkdir -p /v/" + "d/" * 501)
    s.keelson("volume", "export", "files", "out.tar", "--consistent", fails="more than 500 directories deep")
    inside(s, "app", "rmdir /v/" + "d/" * 501)
    s.keelson("volume", "export", "files", "out.tar", "--consistent")
    inside(s, "app", "rm -r /v/d")
    t.nothing_is_left(s, t.is_frozen(s))


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(t.run(Site(1), the_disk_is_small, ten_of_ten_copies_of_a_busy_database_are_intact, probes_are_suspended,
                   a_full_volume_is_copied_and_its_clone_has_its_own_limit, a_copy_takes_no_space_that_pods_need,
                   a_client_that_leaves_cancels_its_copy, a_tree_that_is_too_deep_is_refused))

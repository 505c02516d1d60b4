#!/usr/bin/env python3
"""docs/recover/lost-cluster.md: the backup of a store that is filled to its quota restores with the stock image and the ISO."""

import base64
import os
import random
import sys
from pathlib import Path

from uefi_machine import SLOW, UefiMachine, make_media

import cluster
from api_client import Api, ApiError
from control import Control
from installer_test import empty_disk
from pc import MIB, Disk, run
from pods import same, thing
from waiting import until

QUOTA = "116Mi"  # just below the default of a machine with 1 GiB


def secret(n: int) -> str:
    return base64.b64encode(random.Random(n).randbytes(1_000_000)).decode()


def fill(api: Api) -> int:
    """Returns how many Secrets fit."""
    for n in range(200):
        try:
            api.create(thing("Secret", f"s{n}", data={"a": secret(n)}))
        except ApiError as e:
            assert "store.quota" in e.message, e
            return n
    raise AssertionError("the quota is not enforced")


class Machine(UefiMachine):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-restore"))
        self.backup, source = self.dir / "cluster.backup", Control()
        Path(source.data, "keelson.yaml").write_text(f"store: {{quota: {QUOTA}}}\n")
        source.options = ("--config", f"{source.data}/keelson.yaml")
        try:
            source.start()
            self.secrets = fill(source.api)
            run(source.binary, "backup", "--plain", "--kubeconfig", f"{source.data}/admin.kubeconfig", self.backup)
        finally:
            source.down()

    def has_restored(self, disk: Disk) -> None:
        for n in 0, self.secrets // 2, self.secrets - 1:
            assert self.api().get("secret", f"s{n}")["data"]["a"] == secret(n), f"s{n} differs"
        until(disk.partitions, lambda found: "KEELSON-BACKUP" not in found and "KEELSON-BOOT" in found)
        self.stop()
        with self.backup.open("rb") as f:
            sample = os.pread(f.fileno(), 64, 20 * MIB)
        with disk.path.open("rb") as f:
            assert not any(sample in piece for piece in iter(lambda: f.read(64 * MIB), b"")), "the backup stays on the disk"


def image(m: Machine) -> None:
    """a flashed image restores it, erases it, and gets its space back at the next boot"""
    disk = m.flash("node1", size_mib=None)
    run(m.build / "keelson", "restore", m.backup, "--image", disk.path)
    assert "KEELSON-BACKUP" in disk.partitions()
    os.truncate(disk.path, 1024 * MIB)
    m.launch(disk.drive("virtio-blk-pci"), memory_mib=1024)
    m.wait_ready()
    m.has_restored(disk)
    m.launch(disk.drive("virtio-blk-pci"), memory_mib=1024)
    m.wait_ready()
    boot = disk.partitions()["KEELSON-BOOT"]
    same((boot["start"] + boot["size"]) * 512, 1023 * MIB)
    m.kill()


def iso(m: Machine) -> None:
    """a CD installs a node that restores it"""
    cd, disk = make_media(m.dir, "iso"), empty_disk(m, "target", 1024)
    m.flash("node2", size_mib=None, config="install: {disk: /dev/vda}\n")
    run(m.build / "keelson", "restore", m.backup, "--image", cd, "--config", m.dir / "node2/keelson.yaml")
    m.switch_on(f"-drive id=cd,file={cd},format=raw,if=none,media=cdrom -device ide-cd,drive=cd,bootindex=0 "
                f"{disk.drive('virtio-blk-pci,bootindex=1')}")
    m.wait_ready(after=m.wait("Keelson: installed on /dev/vda", SLOW).end())
    m.has_restored(disk)


if __name__ == "__main__":
    sys.exit(Machine().run_steps([image, iso]))

#!/usr/bin/env python3
"""docs/install/iso.md: the installer ISO in a CD drive and on a stick."""

import filecmp
import os
import sys
from pathlib import Path

from uefi_machine import SLOW, UefiMachine, make_media

import cluster
import pages
from installer_test import check_file_systems, empty_disk
from pc import MIB, Disk, run
from pods import same


class Machine(UefiMachine):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-iso"))
        shell = pages.Shell(str(self.dir))
        self.unconfigured = make_media(shell.dir / "build", "iso")
        shell.run("docs/install/iso.md", "1. Configure the ISO")
        shell.check_all_run("tests/boot/iso_long.py")
        self.credentials, self.iso = shell.dir / "admin.kubeconfig", shell.dir / "node1.iso"
        self.kubeconfig().write_text(self.kubeconfig().read_text().replace("192.0.2.10:6443", f"127.0.0.1:{self.port}"))


def reproducible(m: Machine) -> None:
    """the ISO does not depend on the time, the directory or the umask"""
    umask = os.umask(0o077)
    again = make_media(m.dir, "iso")
    os.umask(umask)
    assert filecmp.cmp(again, m.unconfigured, shallow=False)


def cd(m: Machine) -> None:
    """a CD that stays first in the boot order installs a node, which runs a Deployment"""
    disk = empty_disk(m, "target", 2048)
    m.switch_on(f"-drive id=cd,file={m.iso},format=raw,if=none,media=cdrom -device ide-cd,drive=cd,bootindex=0 "
                f"{disk.drive('virtio-blk-pci,bootindex=1')}")
    m.wait_ready(after=m.wait("Keelson: installed on /dev/vda", SLOW).end())
    same(m.run_deployment("node1"), "running\n")
    assert "no system image" not in m.console()
    m.stop()
    check_file_systems(disk, 512)


def stick(m: Machine) -> None:
    """a stick that matches install.disk installs to the other disk, and is not written to"""
    disk, usb = empty_disk(m, "target", 2048), Disk(m.iso).copy("stick")
    os.truncate(usb.path, 4096 * MIB)
    before = usb.path.stat().st_mtime_ns
    m.reset_firmware()
    m.switch_on(f"-device qemu-xhci {usb.drive('usb-storage,bootindex=0')} {disk.drive('nvme,serial=N1,bootindex=1')}")
    m.wait_ready(after=m.wait("Keelson: installed on /dev/nvme0n1", SLOW).end())
    same(m.k("get", "nodes", "-o", "name"), "node/node1\n")
    same(usb.path.stat().st_mtime_ns, before)
    assert "install:" not in run("mtype", "-i", f"{disk.path}@@1M", "::keelson.yaml")


def unconfigured(m: Machine) -> None:
    """as virtual media without a configuration, it says how to give it one"""
    m.reset_firmware()
    m.switch_on(f"-drive id=cd,file={m.unconfigured},format=raw,if=none,media=cdrom -device qemu-xhci "
                "-device usb-storage,drive=cd,bootindex=0")
    m.wait("keelson.yaml instead, add it to the ISO with keelson config put --image, or set its URL", SLOW)


if __name__ == "__main__":
    sys.exit(Machine().run_steps([reproducible, cd, stick, unconfigured]))

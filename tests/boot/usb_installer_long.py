#!/usr/bin/env python3
"""docs/install/installer.md: a USB stick installs to an NVMe disk with 4096-byte sectors, which the firmware then boots."""

import os
import re
import sys
from pathlib import Path

from installer_test import LARGE_SECTORS, check_file_systems, empty_disk, has_active_mbr, partitions

import cluster
import pages
import steps
from pc import MIB, Disk, Pc, run
from pods import same, until

PAGE = "docs/install/installer.md"


class Machine(Pc):
    def prepare(self) -> None:
        shell = pages.Shell(str(self.dir))
        shell.run(PAGE, "1. Prepare the image")
        shell.run(PAGE, "Erase a disk that holds data")
        shell.check_all_run("tests/boot/usb_installer_long.py")
        self.credentials, self.stick = shell.dir / "admin.kubeconfig", Disk(shell.dir / "installer.img")
        self.kubeconfig().write_text(self.kubeconfig().read_text().replace("192.0.2.10:6443", f"127.0.0.1:{self.port}"))
        os.truncate(self.stick.path, 512 * MIB)
        self.target, self.other = empty_disk(self, "target", 2048), empty_disk(self, "other", 3072)
        run("fdisk", "-b", "4096", self.target.path, input="g\nn\n\n\n+100M\nn\n\n\n\nw\n")


def an_ambiguous_match_lists_the_disks_and_writes_nothing(m: Machine) -> None:
    m.prepare()
    before = [d.path.stat().st_mtime_ns for d in (m.target, m.other)]
    m.launch(f"-device qemu-xhci {m.stick.drive('usb-storage,bootindex=0')} {m.other.drive('usb-storage,id=usb2,serial=U2')} "
            f"{m.target.drive(f'nvme,serial=N1,bootindex=1,{LARGE_SECTORS}')}", firmware=True)
    m.wait("not installing: install.disk matches 2 disks")
    m.wait(r"/dev/nvme0n1 +2\.1G +QEMU NVMe Ctrl +N1 +other data \(matches\)")
    m.wait(r"/dev/sd. +3\.2G .* U2 +empty \(matches\)")
    m.wait(r"/dev/sd. +0\.5G .* the installer\n")
    same([d.path.stat().st_mtime_ns for d in (m.target, m.other)], before)


def the_only_match_is_installed_and_boots_with_the_stick_still_first(m: Machine) -> None:
    m.monitor("device_del usb2")
    restarted = m.wait("Keelson: installed on /dev/nvme0n1").end()
    m.wait_ready(after=restarted)
    assert not re.search("install", m.console().split("Keelson: restarting")[1]), m.console()[restarted:]
    disks = until(lambda: m.api().get("nodemachine", "node1")["status"].get("disks"), bool)
    same([(d["serial"], d["sectorBytes"]) for d in disks if d.get("system")], [("N1", 4096)])
    assert "no system image" not in m.console() and "checking the state partition" not in m.console()


def the_disk_is_sound_and_has_its_own_guids_and_configuration(m: Machine) -> None:
    m.stop()
    check_file_systems(m.target, 4096)
    assert not has_active_mbr(m.target) and not has_active_mbr(m.stick)
    assert not {p[2] for p in partitions(m.target, 4096)} & {p[2] for p in partitions(m.stick, 512)}
    stick, target = (run("mtype", "-i", f"{d.path}@@1M", "::keelson.yaml") for d in (m.stick, m.target))
    same(target, re.sub(r"(?m)^install:\n( .*\n)*", "", stick))
    assert target != stick


machine = Machine(Path(cluster.BUILD, "test-usb-installer"))
try:
    sys.exit(steps.run([an_ambiguous_match_lists_the_disks_and_writes_nothing,
                        the_only_match_is_installed_and_boots_with_the_stick_still_first,
                        the_disk_is_sound_and_has_its_own_guids_and_configuration], machine))
finally:
    machine.down()

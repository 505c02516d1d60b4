#!/usr/bin/env python3
"""The installer's refusals, a power cut, a stick that stays in, and an upgrade of what it installed. Arguments select
steps by a word of their names; the last two need the one before them."""

import os
import re
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import installer_test as installer  # noqa: E402
import slots  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, run  # noqa: E402
from pods import same, until  # noqa: E402


class Machine(slots.Node):
    def __init__(self) -> None:
        super().__init__("test-installer-long")
        self.image = self.disk

    def new_stick(self, install: str) -> None:
        self.kill()
        self.stick, config = self.image.copy("stick"), self.dir / "stick.yaml"
        config.write_text((self.dir / "node1/keelson.yaml").read_text() + f"install: {install}\n")
        run(self.build / "keelson", "config", "put", "--image", self.stick.path, config)

    def start_stick(self, devices: str) -> None:
        """Without firmware, so every restart is the stick's."""
        self.launch(f"{self.stick.drive('virtio-blk-pci,serial=stick')} {devices}", append="keelson.disk=/dev/vda")

    def large_sectors(self) -> str:
        return self.disk.drive(f"virtio-blk-pci,serial=inner,bootindex=1,{installer.LARGE_SECTORS}")

    def power_on(self) -> None:
        self.launch(self.large_sectors(), firmware=True)


def written(disk: Disk) -> int:
    return disk.path.stat().st_mtime_ns


def foreign_data_and_other_nodes_are_refused_without_wipe(m: Machine) -> None:
    m.new_stick("{disk: {model: 'qemu hard*', serial: '007'}}")
    foreign, node = installer.empty_disk(m, "foreign", 600), m.image.copy("node")
    run("mke2fs", "-qF", foreign.path)
    before = written(foreign), written(node)
    m.start_stick("-device virtio-scsi-pci")
    m.wait("not installing: install.disk matches no disk")
    for disk, content in (foreign, "other data"), (node, "another Keelson node"):
        name = disk.path.stem
        m.monitor(f"drive_add 0 id={name},file={disk.path},format=raw,if=none")
        m.monitor(f"device_add scsi-hd,id={name}-device,drive={name},serial=007")
        m.wait(f"not installing: /dev/sd. holds {content}. To erase it, set install.wipe")
        m.monitor(f"device_del {name}-device")
    same((written(foreign), written(node)), before)
    time.sleep(70)  # a node that is not Ready shows its rescue port after a minute
    assert "port 10270" not in m.console(), m.console()[-1500:]


def after_a_power_cut_it_installs_again_and_then_neither_writes_nor_restarts_for_ever(m: Machine) -> None:
    m.new_stick("{disk: /dev/disk/by-id/ata-QEMU_HARDDISK_inner}")
    disk = installer.empty_disk(m, "sata", 512)
    m.start_stick(disk.drive("ide-hd,serial=inner"))
    m.wait("Keelson: writing /dev/sda")
    until(lambda: disk.path.stat().st_blocks * 512, lambda size: size > 20 * MIB, 300)
    m.kill()
    assert disk.path.read_bytes()[:20].startswith(b"Keelson is being"), "the power was cut too late"
    m.start_stick(disk.drive("ide-hd,serial=inner"))
    m.wait("Keelson: installed on /dev/sda")
    before = written(disk)
    m.wait("Keelson is installed on /dev/sda, but the firmware does not boot it", 600)
    same((written(disk), m.console().count("Keelson: writing")), (before, 1))
    installer.check_file_systems(disk, 512)


def with_wipe_a_disk_with_large_sectors_is_installed(m: Machine) -> None:
    m.new_stick("{disk: {serial: inner}, wipe: true}")
    m.disk = installer.empty_disk(m, "inner", 1024)
    m.start_stick(m.large_sectors())
    m.wait("Keelson: installed on /dev/vdb")
    m.power_on()
    m.wait_ready()
    m.uid = until(lambda: m.get("nodes"), bool)["metadata"]["uid"]
    m.k("create", "configmap", "kept")


def the_installed_node_is_upgraded(m: Machine) -> None:
    until(m.slots, bool)
    slots.upgrade(m)


def a_stick_that_boots_first_hands_over_to_the_disk_which_has_been_enlarged(m: Machine) -> None:
    version = m.status()["version"]
    m.stop()
    os.truncate(m.disk.path, 2048 * MIB)
    m.launch(f"-device qemu-xhci {m.stick.drive('usb-storage,bootindex=0')} {m.large_sectors()}", firmware=True)
    m.wait_ready(after=m.wait("Keelson: installed on /dev/vda").end())
    assert "Keelson: writing" not in m.console() and re.search(f"Keelson {version}\\s", m.console())
    same(m.k("get", "configmap", "kept", "-o", "name"), "configmap/kept\n")
    m.stop()
    installer.check_file_systems(m.disk, 4096)
    assert installer.partitions(m.disk, 4096)[1][1] > 1500 * MIB


STEPS = [foreign_data_and_other_nodes_are_refused_without_wipe,
         after_a_power_cut_it_installs_again_and_then_neither_writes_nor_restarts_for_ever,
         with_wipe_a_disk_with_large_sectors_is_installed, the_installed_node_is_upgraded,
         a_stick_that_boots_first_hands_over_to_the_disk_which_has_been_enlarged]

if __name__ == "__main__":
    machine = Machine()
    try:
        sys.exit(steps.run([s for s in STEPS if any(word in s.__name__ for word in sys.argv[1:] or [""])], machine))
    finally:
        machine.down()

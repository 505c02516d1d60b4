#!/usr/bin/env python3
# timeout: 1200
"""docs/install/installer.md: a USB stick installs to an NVMe disk with 4096-byte sectors, which the firmware then boots.
docs/install/setup-page.md: an installer without a configuration is given one with curl."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import emulation  # noqa: E402
import pages  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import same, until  # noqa: E402

PAGE = "docs/install/installer.md"
SETUP_PAGE = "docs/install/setup-page.md"
LARGE_SECTORS = "logical_block_size=4096,physical_block_size=4096"


def empty_disk(pc: Pc, name: str, mib: int) -> Disk:
    disk = Disk(pc.dir / f"{name}.img")
    disk.path.write_bytes(b"")
    os.truncate(disk.path, mib * MIB)
    return disk


def partitions(disk: Disk, sector: int) -> list[tuple[int, int, str]]:
    """Offset, size and GUID of each, if fdisk finds no fault."""
    text = run("fdisk", "-b", str(sector), "-o", "Start,Sectors,UUID", "-l", disk.path)
    assert "No errors detected" in run("fdisk", "-b", str(sector), disk.path, input="v\nq\n")
    return [(int(a) * sector, int(b) * sector, c) for a, b, c in re.findall(r"(?m)^ *(\d+) +(\d+) (\S{36})$", text)]


def has_active_mbr(disk: Disk) -> bool:
    with disk.path.open("rb") as f:
        return f.read(512)[446] == 0x80


def check_file_systems(disk: Disk, sector: int) -> None:
    esp, state, *boot = partitions(disk, sector)
    same(len(boot), int(sector == 512))
    part = disk.path.with_name("partition")
    for offset, size, _ in esp, *boot:
        run("dd", f"if={disk.path}", f"of={part}", "bs=1M", "conv=sparse", f"skip={offset // MIB}", f"count={size // MIB}")
        report = run("fsck.fat", "-nv", part)
        assert "32 bit entries" in report and f"{sector} bytes per logical sector" in report and "arning" not in report, report
    run("e2fsck", "-fn", f"{disk.path}?offset={state[0]}")
    assert re.search(r"features:.* quota .*project", run("dumpe2fs", "-h", f"{disk.path}?offset={state[0]}"))


class Machine(Pc):
    def prepare(self) -> None:
        shell = self.shell = pages.Shell(str(self.dir))
        shell.run(PAGE, "1. Prepare the image")
        shell.run(PAGE, "Erase a disk that holds data")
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


def installer_initramfs(m: Pc) -> Path:
    """That of image/media/mkinstaller, but not compressed."""
    run(Path(cluster.TOP, "image/media/disk-files"), m.build / "keelson.img", m.dir / "root/installer")
    with (m.dir / "installer.cpio").open("wb") as out:
        subprocess.run(["cat", emulation.initramfs(m.build)], stdout=out, check=True)
        subprocess.run([Path(cluster.TOP, "image/rootfs/mkcpio"), m.dir / "root"], stdout=out, check=True)
    return m.dir / "installer.cpio"


def the_setup_page_installs_with_curl(m: Machine) -> None:
    disk, small = empty_disk(m, "used", 1024), empty_disk(m, "small", 16)
    run("fdisk", disk.path, input="g\nw\n")
    m.launch(f"-no-reboot {disk.drive('virtio-blk-pci,serial=V1')} {small.drive('virtio-blk-pci')}", memory_mib=768,
            initramfs=installer_initramfs(m), append="keelson.bios=")  # as GRUB starts it
    shown = m.wait(r"setup page  https://10.0.2.15:6443\s+code +(\S+)\s+fingerprint \w{64}\s+curl pin +(\S+)\s")
    m.shell.env.update(SERVER=f"https://127.0.0.1:{m.port}", CODE=shown[1], PIN=shown[2])
    listed = json.loads(m.shell.run(SETUP_PAGE, "With curl", 0))
    same([(d["path"], d["serial"], d["hasData"]) for d in listed["disks"]], [("/dev/vda", "V1", True), ("/dev/vdb", "", False)])
    same([nic["driver"] for nic in listed["interfaces"]], ["virtio_net"])
    m.shell.run(SETUP_PAGE, "With curl", 1)
    assert "/dev/vdb: it is too small" in m.shell.script("! setup install?disk=/dev/vdb -X POST")
    assert "Keelson is installed" in m.shell.run(SETUP_PAGE, "With curl", 2)
    m.shell.check_all_run("tests/boot/installer_test.py")
    assert m.process and m.process.wait(180) == 0
    assert has_active_mbr(disk)
    config = run("mtype", "-i", f"{disk.path}@@1M", "::keelson.yaml")
    assert (m.shell.dir / "recovery-passphrase.txt").read_text().strip() in config and "install:" not in config


if __name__ == "__main__":
    machine = Machine(Path(cluster.BUILD, "test-installer"))
    try:
        sys.exit(steps.run([an_ambiguous_match_lists_the_disks_and_writes_nothing,
                            the_only_match_is_installed_and_boots_with_the_stick_still_first,
                            the_disk_is_sound_and_has_its_own_guids_and_configuration,
                            the_setup_page_installs_with_curl], machine))
    finally:
        machine.down()

#!/usr/bin/env python3
# timeout: 1200
"""docs/reference/setup-page.md: an installer without a configuration is given one with curl. usb_installer_long.py starts
a configured one from a stick."""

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
from pods import same  # noqa: E402

SETUP_PAGE = "docs/reference/setup-page.md"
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


def installer_initramfs(m: Pc) -> Path:
    """That of image/media/mkinstaller, but not compressed."""
    run(Path(cluster.TOP, "image/media/disk-files"), m.build / "keelson.img", m.dir / "root/installer")
    with (m.dir / "installer.cpio").open("wb") as out:
        subprocess.run(["cat", emulation.initramfs(m.build)], stdout=out, check=True)
        subprocess.run([Path(cluster.TOP, "image/rootfs/mkcpio"), m.dir / "root"], stdout=out, check=True)
    return m.dir / "installer.cpio"


def the_setup_page_installs_with_curl(m: Pc) -> None:
    shell = pages.Shell(str(m.dir))
    disk, small = empty_disk(m, "used", 1024), empty_disk(m, "small", 16)
    run("fdisk", disk.path, input="g\nw\n")
    m.launch(f"-no-reboot {disk.drive('virtio-blk-pci,serial=V1')} {small.drive('virtio-blk-pci')}", memory_mib=768,
            initramfs=installer_initramfs(m), append="keelson.bios=")  # as GRUB starts it
    shown = m.wait(r"setup page  https://10.0.2.15:6443\s+code +(\S+)\s+fingerprint \w{64}\s+curl pin +(\S+)\s")
    shell.env.update(SERVER=f"https://127.0.0.1:{m.port}", CODE=shown[1], PIN=shown[2])
    listed = json.loads(shell.run(SETUP_PAGE, "With curl", 0))
    same([(d["path"], d["serial"], d["hasData"]) for d in listed["disks"]], [("/dev/vda", "V1", True), ("/dev/vdb", "", False)])
    same([nic["driver"] for nic in listed["interfaces"]], ["virtio_net"])
    shell.run(SETUP_PAGE, "With curl", 1)
    assert "/dev/vdb: it is too small" in shell.script("! setup install?disk=/dev/vdb -X POST")
    assert "Keelson is installed" in shell.run(SETUP_PAGE, "With curl", 2)
    shell.check_all_run("tests/boot/installer_test.py")
    assert m.process and m.process.wait(180) == 0
    assert has_active_mbr(disk)
    config = run("mtype", "-i", f"{disk.path}@@1M", "::keelson.yaml")
    assert (shell.dir / "recovery-passphrase.txt").read_text().strip() in config and "install:" not in config


if __name__ == "__main__":
    machine = Pc(Path(cluster.BUILD, "test-installer"))
    try:
        sys.exit(steps.run([the_setup_page_installs_with_curl], machine))
    finally:
        machine.down()

#!/usr/bin/env python3
# timeout: 900
"""docs/operate/migrate.md on a disk that release a5e3c93 ran on (released_disk_test.py). That disk is packed without
its kernel image, so it gets a stand-in of the same version; migrate_long.py boots the real one."""

import fcntl
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import pages  # noqa: E402
import released_disk_test  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, run  # noqa: E402
from pods import same, until  # noqa: E402

PAGE = "docs/operate/migrate.md"


def slot(disk: Disk, partition: str) -> list[str]:
    return [Path(line).name for line in run("mdir", "-b", "-i", f"{disk.path}@@{disk.offset(partition)}", "::EFI/Linux").split()]


def check_fat(disk: Disk) -> None:
    for name in "KEELSON-ESP", "KEELSON-BOOT":
        start, size = (disk.partitions()[name][key] * 512 // MIB for key in ("start", "size"))
        run("dd", f"if={disk.path}", f"of={disk.path}.fat", "bs=1M", f"skip={start}", f"count={size}")
        same(len(run("fsck.fat", "-n", f"{disk.path}.fat").splitlines()), 2)


class Machine(released_disk_test.Machine):
    def prepare(self) -> None:
        self.unpack()
        self.old = self.dir / "old.efi"
        filler = self.dir / "filler"
        filler.write_text("never booted\n")
        run(releases.TOP / "image/boot/mkuki", releases.KERNEL, filler, filler, "0.1.0", self.old)
        run("mcopy", "-o", "-i", f"{self.disk.path}@@1M", self.old, "::/EFI/BOOT/BOOTX64.EFI")
        self.shell = pages.Shell(str(self.dir))
        self.shell.run(PAGE, "Prepare")
        self.files = self.shell.dir / "build/migration"

    def leaves_alone(self, path: Path, status: int, text: str, *flags: str | Path) -> str:
        before = path.stat().st_mtime_ns
        result = subprocess.run([self.files / "keelson", "migrate", path, *flags], capture_output=True, text=True)
        assert result.returncode == status and text in result.stdout + result.stderr, result
        same(path.stat().st_mtime_ns, before)
        return result.stderr


def what_cannot_work_is_refused_by_name(m: Machine) -> None:
    m.prepare()
    m.leaves_alone(m.disk.path, 0, "Nothing was written", "--dry-run")
    m.leaves_alone(m.old, 1, "no GUID partition table")
    (m.dir / "qcow2").write_bytes(b"QFI\xfb".ljust(MIB, b"\0"))
    m.leaves_alone(m.dir / "qcow2", 1, "it is a qcow2 image")
    with m.disk.path.open("rb") as f:
        fcntl.lockf(f, fcntl.LOCK_SH, 1, 100)  # as QEMU does
        m.leaves_alone(m.disk.path, 1, "it is in use")
    shutil.copytree(m.files, m.dir / "cut")
    os.truncate(m.dir / "cut/keelson.efi", 9 * MIB)
    m.leaves_alone(m.disk.path, 1, "keelson.efi does not match SHA256SUMS", "--from", m.dir / "cut")
    m.leaves_alone(Path(shutil.copy(m.build / "keelson.img", m.dir)), 0, "Nothing to do")


def a_disk_without_room_is_migrated_once_it_is_enlarged(m: Machine) -> None:
    small = m.disk.copy("small")
    os.truncate(small.path, 900 * MIB)
    m.leaves_alone(small.path, 1, "it is truncated")
    os.truncate(small.path, 960 * MIB)
    said = m.leaves_alone(small.path, 1, "no room for the second boot partition")
    os.truncate(small.path, int(re.findall(r"Enlarge it to (\d+) MiB", said)[0]) * MIB)
    run(m.files / "keelson", "migrate", small.path)
    same(slot(small, "KEELSON-BOOT"), [f"keelson-1-{releases.current()}+1.efi"])


def the_command_keeps_the_old_kernel_image_and_the_state_partition(m: Machine) -> None:
    state = m.disk.partitions()["KEELSON-STATE"]
    m.shell.env["DISK"] = str(m.disk.path)
    assert f"The next boot tries {releases.current()}" in m.shell.run(PAGE, "Migrate a disk")
    m.shell.check_all_run("tests/boot/migrate_disk_long.py")
    m.leaves_alone(m.disk.path, 0, "The next boot tries")
    same(m.disk.partitions()["KEELSON-STATE"], state)
    check_fat(m.disk)
    run("mcopy", "-i", f"{m.disk.path}@@1M", "::EFI/Linux/keelson-0.1.0.efi", m.dir / "kept.efi")
    run("cmp", m.old, m.dir / "kept.efi")


def the_node_has_its_data_and_confirms_the_new_release(m: Machine) -> None:
    m.launch(m.disk.drive("virtio-blk-pci"), firmware=True)
    m.has_everything(2)
    until(lambda: slot(m.disk, "KEELSON-BOOT"), lambda names: names == [f"keelson-1-{releases.current()}.efi"], 300)
    assert "this release is on trial" in m.console() and not re.search("no system image|Failed to rename", m.console())
    m.kill()
    m.leaves_alone(m.disk.path, 0, "Nothing to do")


if __name__ == "__main__":
    machine = Machine(Path(cluster.BUILD, "test-migrate"))
    try:
        sys.exit(steps.run([what_cannot_work_is_refused_by_name, a_disk_without_room_is_migrated_once_it_is_enlarged,
                            the_command_keeps_the_old_kernel_image_and_the_state_partition,
                            the_node_has_its_data_and_confirms_the_new_release], machine))
    finally:
        machine.down()

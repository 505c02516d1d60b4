#!/usr/bin/env python3
"""What GRUB starts on a legacy BIOS, from the disk image and the ISO. In place of Linux, the kernel images have a program
that prints its command line and its initrd. The ISO takes EXHAUSTIVE=1, and bios_long.py runs real nodes."""

import os
import re
import struct
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import same  # noqa: E402

PRINT = bytes.fromhex("ac 84c0 7403 ee ebf8")  # the string at esi, to the port dx
PROGRAM = (bytes.fromhex("66baf803 89f3") +  # dx = the serial port, ebx = the boot parameters
           bytes.fromhex("8bb328020000") + PRINT +  # cmd_line_ptr
           bytes.fromhex("8bb318020000") + PRINT +  # ramdisk_image
           bytes.fromhex("b0fe e664 f4"))  # reset


def linux_header() -> bytes:
    """Version 2.06 of the kernel's Documentation/arch/x86/boot.rst."""
    header = bytearray(5 * 512)
    struct.pack_into("<B12xHH4sH", header, 0x1f1, 4, 0xaa55, 0x3aeb, b"HdrS", 0x206)  # setup_sects to version
    struct.pack_into("<B2xI", header, 0x211, 1, MIB)  # loadflags, code32_start
    struct.pack_into("<II4xI", header, 0x22c, 0x7fffffff, 4096, 2047)  # initrd_addr_max to cmdline_size
    return bytes(header)


class Machine(Pc):
    def prepare(self) -> None:
        kernel = self.dir / "kernel"
        kernel.mkdir()
        for name in "version", "release", "linux.efi.stub":
            (kernel / name).write_bytes((releases.KERNEL / name).read_bytes())
        (kernel / "vmlinuz").write_bytes(linux_header() + PROGRAM)
        (self.dir / "microcode").write_text(" microcode".ljust(512))
        (self.dir / "initrd").write_text("initrd.")
        for name in "old", "new":
            run(releases.TOP / "image/boot/mkuki", kernel, self.dir / "initrd", self.dir / "microcode", "1", self.dir / name,
                env={**os.environ, "CMDLINE": f"release={name}"})
        self.disk = self.flash("node", 512)
        run("sfdisk", "-q", "--relocate", "gpt-bak-std", self.disk.path)
        run("sfdisk", "-q", "--append", self.disk.path, input="start=400M, size=64M, name=KEELSON-BOOT")
        self.a, self.b = f"{self.disk.path}@@1M", f"{self.disk.path}@@400M"
        run("mformat", "-i", self.b, "-F", "-c", "1", "-T", "131072", "-h", "255", "-s", "63", "::")
        run("mmd", "-i", self.b, "::EFI", "::EFI/Linux")
        run("mdel", "-i", self.a, "::EFI/Linux/*")

    def put(self, volume: str, file: str, name: str) -> None:
        run("mcopy", "-o", "-i", volume, self.dir / file, f"::EFI/Linux/{name}")

    def boots(self, devices: str = "", keys: str = "") -> str:
        """The release, and GRUB's own arguments. keys: for the ISO's menu."""
        self.launch(f"-no-reboot {devices or self.disk.drive('virtio-blk-pci')}", bios=True, memory_mib=64)
        for key in keys.split():
            self.wait("Reinstall or restore")
            self.monitor(f"sendkey {key}")
        found = self.wait(r" panic=10 .* release=(.*?) +microcode[ ]+initrd\.|Press any key")
        assert found[1], self.console()
        return found[1]


def the_highest_generation_gets_one_try(m: Machine) -> None:
    m.prepare()
    own = f"keelson.bios={m.disk.partitions()['KEELSON-ESP']['uuid'].lower()}"
    m.put(m.a, "old", "keelson-9-1.0.0.efi")
    m.put(m.b, "new", "keelson-10-1.0.1-rc.1+1.efi")
    same(m.boots(), f"new {own} keelson.bios_trial")
    assert "error" not in m.console(), m.console()
    same(m.boots(), f"old {own}")
    run("mren", "-i", m.b, "::EFI/Linux/keelson-10-1.0.1-rc.1+1.efi", "keelson-10-1.0.1-rc.1.efi")
    m.put(m.a, "old", "keelson-11-1.0.0+0-1.efi")
    same(m.boots(), f"new {own}")


def a_damaged_kernel_image_is_skipped(m: Machine) -> None:
    m.put(m.b, "initrd", "keelson-10-1.0.1-rc.1.efi")
    assert re.fullmatch(r"old \S+", m.boots())


def the_stock_iso_starts_an_installed_node_unless_told_to_reinstall(m: Machine) -> None:
    iso = Disk(m.dir / "installer.iso")
    os.truncate(m.dir / "new", 33 * MIB)  # for FAT32
    run(releases.TOP / "image/media/mkiso", m.build / "keelson.img", m.dir / "new", iso.path)
    stick, disk = f"-device qemu-xhci {iso.drive('usb-storage,bootindex=0')}", m.disk.drive("virtio-blk-pci")
    same(m.boots(stick, "ret"), "new keelson.bios=")
    assert "error" not in m.console(), m.console()
    assert re.fullmatch(r"old \S+", m.boots(f"{stick} {disk}", "ret"))
    same(m.boots(f"{stick} {disk}", "down ret"), "new keelson.bios= keelson.reinstall")


def a_configured_iso_boots_from_a_cd_and_from_a_stick(m: Machine) -> None:
    iso = Disk(m.dir / "installer.iso")
    run(m.build / "keelson", "config", "new", "--image", iso.path, "--endpoint", "192.0.2.10:6443", "--out", m.dir / "iso")
    same(m.boots(f"-drive id=cd,file={iso.path},format=raw,if=none,media=cdrom -device ide-cd,drive=cd,bootindex=0 "
                 f"{m.disk.drive('virtio-blk-pci')}"), "new keelson.bios=")
    same(m.boots(f"-device qemu-xhci {iso.drive('usb-storage')}"), "new keelson.bios=")


ISO_STEPS = [the_stock_iso_starts_an_installed_node_unless_told_to_reinstall, a_configured_iso_boots_from_a_cd_and_from_a_stick]

if __name__ == "__main__":
    machine = Machine(Path(cluster.BUILD, "test-bios"))
    try:
        sys.exit(steps.run([the_highest_generation_gets_one_try, a_damaged_kernel_image_is_skipped,
                            *(ISO_STEPS if os.environ.get("EXHAUSTIVE") else [])], machine))
    finally:
        machine.down()

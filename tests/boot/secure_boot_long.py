#!/usr/bin/env python3
"""docs/security/secure-boot.md, in OVMF with a TPM. Each step after `enroll` needs only that one."""

import re
import subprocess
import sys
import time
from pathlib import Path

from uefi_machine import SLOW, UefiMachine

import cluster
import kernel_arguments
import pages
import releases
import slots
from installer_test import empty_disk
from pc import Disk, run
from pods import same, until

PAGE = "docs/security/secure-boot.md"
ENABLED, ENROLL = "Keelson: Secure Boot is on", "Enroll Secure Boot keys: keelson"


class Node(UefiMachine, slots.Node):
    supports_secure_boot = True

    def __init__(self) -> None:
        slots.Node.__init__(self, "test-secure-boot")
        self.tpm: subprocess.Popen[bytes] | None = None
        self.shell = pages.Shell(str(self.dir))
        self.shell.script("xz -0 <build/keelson.img >keelson-1-amd64.img.xz")
        self.shell.run(PAGE, "1. Create keys and sign")
        self.signed = self.shell.dir / "signed"
        self.shell.script(f"cp signed/*.img {self.disk.path}; truncate -s 1G {self.disk.path}\n"
                          f"keelson config put --image {self.disk.path} {self.dir}/node1/keelson.yaml")
        (self.dir / "tpm").mkdir()

    def power_on(self, disk: Disk | None = None) -> None:
        self.kill()
        if self.tpm:
            self.tpm.wait(60)
        (self.dir / "tpm/socket").unlink(missing_ok=True)
        self.tpm = subprocess.Popen("setpriv --pdeathsig KILL swtpm socket --tpm2 --tpmstate dir=tpm --terminate "
                                    "--ctrl type=unixio,path=tpm/socket".split(), cwd=self.dir)
        until((self.dir / "tpm/socket").exists, bool)
        self.switch_on(f"{(disk or self.disk).drive('virtio-blk-pci,bootindex=0')} -chardev socket,id=tpm,path=tpm/socket "
                       "-tpmdev emulator,id=tpm,chardev=tpm -device tpm-crb,tpmdev=tpm")

    def choose_enrollment(self) -> None:
        end = time.time() + SLOW
        while ENROLL not in self.console():
            assert time.time() < end and "boot ms" not in self.console(), "the boot menu has not appeared"
            self.press(" " if "BdsDxe: loading" in self.console() else "")
            time.sleep(0.02)
        self.press("jjj\r")  # down to the last entry


def flip_bit(path: Path) -> None:
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def enroll(n: Node) -> None:
    """a node enrolls the keys from the boot menu, and keeps what its TPM has sealed"""
    n.boot()
    until(lambda: n.status().get("encryption", {}).get("tpm"), bool, 300)
    assert ENABLED not in n.console()
    n.stop()
    n.power_on()
    n.choose_enrollment()
    n.wait_ready(after=n.wait(ENABLED, SLOW).end())
    n.runs(releases.current(), other=("", "Empty"))


def deployment(n: Node) -> None:
    """it runs a Deployment on a kernel that is locked down"""
    n.k("uncordon", "node1")
    same(n.run_deployment("node1", "mount -t securityfs none /tmp; cat /tmp/lockdown"), "none [integrity] confidentiality\n")


def arguments(n: Node) -> None:
    """kernel.arguments are refused by name"""
    message = kernel_arguments.change(n, ["nosmt"], "Refused")
    assert "kernel.arguments: Secure Boot is on" in message and "CMDLINE" in message, message
    n.api().delete("nodeconfiguration", "arguments")


def upgrade(n: Node) -> None:
    """an upgrade is refused unsigned or with another key, and confirmed with the owner's"""
    before, new = n.slots(), next(n.versions)
    archive = n.releases.make(new, microcode=True).rename(n.shell.dir / f"keelson-{new}-amd64.tar")
    n.shell.script("mkdir other; cp keys/* other; cp keys/KEK.key other/db.key; cp keys/KEK.crt other/db.crt\n"
                   f"image/secure-boot other foreign {archive.name}")
    for file, reason in (archive, "is not signed"), (n.shell.dir / "foreign" / archive.name, "is signed by no certificate"):
        n.send(file)
        n.request(new, activate=True)
        n.reaches("Refused", f"Secure Boot on, and the kernel image {reason}")
        same(n.slots(), before)
    n.shell.run(PAGE, "Upgrade")
    n.shell.check_all_run("tests/boot/secure_boot_long.py")
    position = len(n.console())
    n.send(n.signed / archive.name)
    n.request(new, activate=True)
    n.reaches("Confirmed")
    n.wait(ENABLED, after=position)
    n.runs(new, other=(releases.current(), "Good"))


def modified(n: Node) -> None:
    """with one bit changed in the boot loader, the kernel image or the system image, no node starts"""
    image, file = Disk(n.signed / "keelson-1-amd64.img"), n.dir / "file"
    for path, refusal in (("BOOT/BOOTX64.EFI", "failed to load Boot.*Access Denied"),
                          (f"Linux/keelson-1-{releases.current()}.efi", "Error loading .*keelson-1.*Access denied")):
        n.kill()
        disk = image.copy("modified")
        run("mcopy", "-n", "-i", f"{disk.path}@@1M", f"::EFI/{path}", file)
        flip_bit(file)
        run("mcopy", "-o", "-i", f"{disk.path}@@1M", file, f"::EFI/{path}")
        n.power_on(disk)
        n.wait(refusal)
        assert "boot ms" not in n.console()
    n.kill()
    disk, name = image.copy("modified"), (n.build / "system.verity").read_text()[:16]
    run("truncate", "-s", "1G", disk.path)
    at = disk.offset() + 4096 * int(disk.debugfs(f"bmap system/{name}.img 4000"))
    disk.write(at, bytes([(n.build / "system.img").read_bytes()[4000 * 4096] ^ 1]))
    n.power_on(disk)
    n.wait("Secure Boot is on, so the node does not start: the system image is damaged", SLOW)
    n.wait(r"rescue +running")
    assert not re.search(r"(control|runtime) +(starting|running)", n.console())


def split(n: Node) -> None:
    """the signed chainloader starts a split kernel image, unless one bit of it is changed"""
    n.kill()
    disk, entry = Disk(n.signed / "keelson-1-amd64.img").copy("split"), f"::EFI/Linux/keelson-1-{releases.current()}.efi"
    esp = f"-i {disk.path}@@1M"
    n.shell.script(f"""truncate -s 1G {disk.path}; mcopy {esp} {entry} whole.efi; split -n 2 whole.efi part-
        objcopy --dump-section .initrd=initrd.zst whole.efi copy.efi
        zstd -dc initrd.zst | cpio -i --to-stdout '*lib/chainloader.efi' >chainloader.efi
        mcopy -o {esp} chainloader.efi {entry}; mcopy {esp} part-aa ::EFI/Linux/keelson-a.head""")
    for expected in "slot a: the firmware refuses the kernel image", ENABLED:
        n.kill()
        flip_bit(n.shell.dir / "part-ab")
        n.shell.script(f"mcopy -o {esp} part-ab ::EFI/Linux/slot-a.tail")
        n.power_on(disk)
        n.wait(expected, SLOW)
    n.wait_ready()


def iso(n: Node) -> None:
    """the signed ISO enrolls the keys of a new machine, and installs a node that boots"""
    file = n.signed / "keelson-1-amd64.iso"
    (n.dir / "install.yaml").write_text("install: {disk: /dev/vda}\n")
    run(n.build / "keelson", "config", "put", "--image", file, n.dir / "install.yaml")
    n.reset_firmware()
    n.switch_on(f"-drive id=cd,file={file},format=raw,if=none,media=cdrom -device ide-cd,drive=cd,bootindex=0 "
                f"{empty_disk(n, 'target', 1024).drive('virtio-blk-pci,bootindex=1')}")
    n.choose_enrollment()
    n.wait("Keelson: installed on /dev/vda", SLOW)
    n.wait_ready(after=n.wait(ENABLED, SLOW).end())


def netboot(n: Node) -> None:
    """the signed network boot image starts"""
    n.switch_on(f"-netdev user,id=lan,restrict=on,tftp={n.signed},bootfile=keelson-1-amd64-netboot.efi "
                "-device virtio-net-pci,netdev=lan,romfile=,bootindex=0")
    n.wait("keelson.yaml instead, set its URL", SLOW)


if __name__ == "__main__":
    run(Path(cluster.TOP, "image/prerequisites"), "secure-boot")
    sys.exit(Node().run_steps([enroll, deployment, arguments, upgrade, modified, split, iso, netboot]))

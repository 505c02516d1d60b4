#!/usr/bin/env python3
"""The guides that install one appliance, with their commands unchanged, through UEFI and with the image's own kernel command
line. The guest gets the guides' address from DHCP. Arguments name the steps to run."""

import os
import shutil
import sys
from pathlib import Path

from uefi_machine import SLOW, UefiMachine, make_media

import cluster
import emulation
import first_app
import pages
from installer_test import empty_disk
from pc import MIB, Disk, run

ADDRESS = "192.0.2.10"
NETWORK = (f"-device virtio-net-pci,netdev=lan,romfile= -netdev user,id=lan,net=192.0.2.0/24,host=192.0.2.1,dhcpstart={ADDRESS}" +
           "".join(f",hostfwd=tcp:{ADDRESS}:{port}-{ADDRESS}:{port}" for port in (80, 6443)))


class Machine(UefiMachine):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-install-guides"))
        run("ip", "route", "add", "local", ADDRESS, "dev", "lo", "src", "127.0.0.1")

    def new_owner(self) -> pages.Shell:
        self.reset_firmware()
        shutil.rmtree(self.dir / "checkout", ignore_errors=True)
        return pages.Shell(str(self.dir), SLOW)

    def boot(self, disk: Disk, medium: str = "") -> None:
        os.truncate(disk.path, 2048 * MIB)
        self.switch_on(f"{disk.drive('virtio-blk-pci,bootindex=1')} {medium} {NETWORK}")

    def wait_installed(self, device: str = "/dev/vda") -> None:
        self.wait_ready(after=self.wait(f"Keelson: installed on {device}", SLOW).end())


def cd(path: Path, index: int = 0) -> str:
    return f"-drive id=cd,file={path},format=raw,if=none,media=cdrom -device ide-cd,drive=cd,bootindex={index}"


def flashed(m: Machine) -> None:
    """a flashed disk runs a first app"""
    shell = m.new_owner()
    shell.run("README.md", "Install on a machine")
    m.boot(Disk(shell.dir / "keelson.img"))
    m.wait_ready()
    first_app.check("docs/install/bare-metal.md", shell.dir / "admin.kubeconfig", ADDRESS)


def nocloud(m: Machine) -> None:
    """a guest with a NoCloud volume runs a first app"""
    shell = m.new_owner()
    shell.run("docs/install/nocloud.md", "Create the volume")
    shell.script('cp "$KEELSON_IMG" guest.img')
    m.boot(Disk(shell.dir / "guest.img"), cd(shell.dir / "seed.iso", 2))
    m.wait_ready()
    first_app.check("docs/install/nocloud.md", shell.dir / "node1/admin.kubeconfig", ADDRESS)


def stick(m: Machine) -> None:
    """a node that a USB stick has installed runs a first app"""
    shell = m.new_owner()
    shell.run("docs/install/installer.md", "1. Prepare the image")
    usb = Disk(shell.dir / "installer.img")
    os.truncate(usb.path, 512 * MIB)
    m.boot(empty_disk(m, "target", 0), f"-device qemu-xhci {usb.drive('usb-storage,bootindex=0')}")
    m.wait_installed()
    first_app.check("docs/install/installer.md", shell.dir / "admin.kubeconfig", ADDRESS)


def iso(m: Machine) -> None:
    """a node that the ISO has installed runs a first app"""
    shell = m.new_owner()
    make_media(shell.dir / "build", "iso")
    shell.run("docs/install/iso.md", "1. Configure the ISO")
    m.boot(empty_disk(m, "target", 0), cd(shell.dir / "node1.iso"))
    m.wait_installed()
    first_app.check("docs/install/iso.md", shell.dir / "admin.kubeconfig", ADDRESS)


def use_setup_page(m: Machine, shell: pages.Shell, device: str) -> None:
    shown = m.wait(rf"setup page  (https://{ADDRESS}:6443)\s+code +(\S+)\s+fingerprint \w+\s+curl pin +(\S+)\s", SLOW)
    shell.env.update(SERVER=shown[1], CODE=shown[2], PIN=shown[3])
    for block in pages.commands("docs/reference/setup-page.md"):
        shell.script(block.text.replace("/dev/vda", device))
    m.wait_installed(device)


def setup_page(m: Machine) -> None:
    """a node that the setup page has installed runs a first app"""
    shell = m.new_owner()
    m.boot(empty_disk(m, "target", 0), cd(make_media(shell.dir / "build", "iso")))
    use_setup_page(m, shell, "/dev/vda")
    first_app.check("docs/install/setup-page.md", shell.dir / "admin.kubeconfig", ADDRESS)


def proxmox(m: Machine) -> None:
    """a guest with the devices of the guide for Proxmox runs a first app"""
    shell, disk = m.new_owner(), empty_disk(m, "target", 2048)
    m.switch_on(f"-device virtio-scsi-pci {disk.drive('scsi-hd,bootindex=1')} -device i6300esb -watchdog-action reset "
                f"{cd(make_media(shell.dir / 'build', 'iso'), 2)} {NETWORK}")
    use_setup_page(m, shell, "/dev/sda")
    first_app.check("docs/install/proxmox.md", shell.dir / "admin.kubeconfig", ADDRESS)


if __name__ == "__main__":
    emulation.use_defaults_of_users()
    sys.exit(Machine().run_steps([flashed, nocloud, stick, iso, setup_page, proxmox]))

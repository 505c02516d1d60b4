#!/usr/bin/env python3
# timeout: 3600
"""More of what usb_disk_long.py covers: other controllers, other damage, power cuts while the first boot grows ext4,
and an image with added drivers."""

import json
import os
import re
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import emulation  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402

VIRTIO = "virtio-blk-pci"
GRUB = Path(cluster.BUILD, "test-grub").absolute()


def the_second_of_two_copies_is_used_when_the_firmware_boots_it(pc: Pc) -> None:
    for first, second in (("ide-hd,bus=ide.0", "ide-hd,bus=ide.3"), ("nvme,serial=1", "nvme,serial=2"), (VIRTIO, "ide-hd,bus=ide.0")):
        disk = pc.flash("twin")
        other = disk.copy("other")
        pc.launch(f"{other.drive(first + ',bootindex=2')} {disk.drive(second + ',bootindex=1')}", firmware=True)
        pc.wait("journal +running")
        assert other.partitions()["KEELSON-STATE"]["size"] < disk.partitions()["KEELSON-STATE"]["size"], second
        pc.kill()
        run("rm", "-r", pc.dir / "twin")


def two_copies_that_cannot_be_told_apart_start_nothing(pc: Pc) -> None:
    disk = pc.flash("sticks")
    pc.launch(f"-device qemu-xhci {disk.drive('usb-storage,bootindex=1')} {disk.copy('other').drive('usb-storage')}", firmware=True)
    pc.wait("several disks were flashed from the same image")
    assert "running" not in pc.console()


def a_disk_is_used_after_chain_loading_from_a_stick(pc: Pc) -> None:
    disk, stick = pc.flash("chained"), Disk(pc.dir / "grub.img")
    (pc.dir / "EFI/BOOT").mkdir(parents=True)
    (pc.dir / "grub.cfg").write_text("search.file /keelson.yaml root\nchainloader /EFI/BOOT/BOOTX64.EFI\nboot\n")
    run(*"grub-mkimage -O x86_64-efi -p / -c grub.cfg -o EFI/BOOT/BOOTX64.EFI "
        "part_gpt fat search_fs_file chain boot".split(), "-d", GRUB / "usr/lib/grub/x86_64-efi", cwd=pc.dir)
    run("mkfs.fat", "-C", stick.path, "16384")
    run("mcopy", "-s", "-i", stick.path, pc.dir / "EFI", "::")
    pc.launch(f"{disk.drive('nvme,serial=1,bootindex=2')} -device qemu-xhci {stick.drive('usb-storage,bootindex=1')}", firmware=True)
    pc.wait(r"Keelson \S+  chained")
    assert "is not there" not in pc.console()


def a_disk_can_be_named_by_its_id(pc: Pc) -> None:
    other, disk = pc.flash("unwanted"), pc.flash("wanted")
    pc.launch(f"{other.drive(VIRTIO)} -device mptsas1068 {disk.drive('scsi-hd,wwn=0x5000c500aabbccdd')}",
             append="keelson.disk=/dev/disk/by-id/wwn-0x5000c500aabbccdd")
    pc.wait(r"Keelson \S+  wanted")


def a_controller_without_a_driver_is_named(pc: Pc) -> None:
    pc.launch("-device am53c974 " + pc.flash("exotic").drive("scsi-hd"))
    pc.wait("waiting for the system disk: .*no driver for PCI 1022:2020")


def it_runs_without_a_disk_on_request(pc: Pc) -> None:
    pc.launch("", append="keelson.disk=none")
    pc.wait("NO SYSTEM DISK")
    pc.wait_ready()


def used_disk(pc: Pc, name: str) -> Disk:
    disk = pc.flash(name)
    pc.launch(disk.drive(VIRTIO))
    pc.wait_ready()
    pc.k("create", "configmap", "kept")
    pc.stop()
    return disk


def damage_is_repaired_or_refused(pc: Pc) -> None:
    good = used_disk(pc, "damaged")
    state = good.offset()
    for name, places in (("primary partition table", [(512, 4096)]),
                         ("superblock, descriptors and first backup", [(state, 8192), (state + 32768 * 4096, 8192)]),
                         ("journal superblock", [(state + 4096 * int(good.debugfs("bmap <8> 0")), 4096)])):
        disk = good.copy("copy")
        for offset, size in places:
            disk.write(offset, b"\x5a" * size)
        pc.launch(disk.drive(VIRTIO))
        pc.wait_ready()
        assert pc.k("get", "configmap", "kept", "-o", "name"), name
        pc.stop()
        run("e2fsck", "-fn", disk.state)
    os.truncate(good.path, state)
    os.truncate(good.path, 4096 * MIB)
    pc.launch(good.drive(VIRTIO))
    pc.wait("the state partition cannot be repaired")
    assert not re.search("control +running", pc.console())


def a_modified_system_image_is_not_used(pc: Pc) -> None:
    disk = pc.flash("modified")
    block = disk.debugfs(f"bmap system/{(pc.build / 'system.verity').read_text()[:16]}.img 0")
    disk.write(disk.offset() + 4096 * int(block) + 100, b"unused bytes")
    pc.launch(disk.drive(VIRTIO))
    pc.wait("no system image.* is damaged")
    pc.wait_ready()


def power_cuts_during_the_first_boot_are_survived(pc: Pc) -> None:
    """On a slow disk, at growing delays after the partition table is first changed."""
    fresh = pc.flash("cut")
    for delay in 0, 0.5, 1, 1.5, 2, 3, 4, 6:
        disk = fresh.copy("copy")
        table = disk.partitions()
        pc.launch(disk.drive(VIRTIO).replace("cache=unsafe", "cache=unsafe,throttling.iops-write=60"))
        cluster.retry(lambda: pods.same(disk.partitions() != table, True), 200, 0.05)
        time.sleep(delay)
        pc.launch(disk.drive(VIRTIO))
        pc.wait_ready()
        pc.stop()
        assert re.search(r"Total journal size: +64M\n", run("dumpe2fs", "-h", disk.state)), delay
        run("e2fsck", "-fn", disk.state)


def added_modules_and_firmware_are_used(pc: Pc) -> None:
    build = pc.dir / "build"
    (pc.dir / "firmware/vendor").mkdir(parents=True)
    (pc.dir / "firmware/vendor/blob.bin").write_text("mine")
    build.mkdir()
    run("cp", pc.build / "keelson", build)
    run("make", "-C", cluster.TOP, f"BUILD={build}", "-o", build / "keelson", build / "keelson.img", "MODULES=am53c974 ne2k-pci",
        f"FIRMWARE={pc.dir}/firmware", "CMDLINE=added.word=1", env={"PATH": os.environ["PATH"]})
    custom = Pc(pc.dir / "custom", build)
    try:
        custom.launch("-device am53c974 " + custom.flash("custom").drive("scsi-hd"), nic="ne2k_pci")
        custom.wait_ready()
        custom.load_images("busybox")
        custom.k("create", "-f", "-", input=json.dumps(pods.pod("inspector", nodeName="custom", **pods.INSPECTOR)))
        said = cluster.retry(lambda: custom.k("exec", "inspector", "--", "cat", "/host/lib/firmware/vendor/blob.bin",
                                                    "/proc/cmdline"), 200)
        assert said.startswith("mine") and "added.word=1" in said, said
    finally:
        custom.down()


STEPS = [the_second_of_two_copies_is_used_when_the_firmware_boots_it, two_copies_that_cannot_be_told_apart_start_nothing,
         a_disk_is_used_after_chain_loading_from_a_stick, a_disk_can_be_named_by_its_id,
         a_controller_without_a_driver_is_named, it_runs_without_a_disk_on_request,
         damage_is_repaired_or_refused, a_modified_system_image_is_not_used, power_cuts_during_the_first_boot_are_survived,
         added_modules_and_firmware_are_used]

if __name__ == "__main__":
    emulation.use_defaults_of_users()  # drivers are the subject
    run(Path(cluster.TOP, "image/inputs/apt"), "deb", "grub-efi-amd64-bin", GRUB)  # before the network is left
    machine = Pc(Path(cluster.BUILD, f"test-boot-disk-{os.getpid()}"))
    try:
        sys.exit(steps.run([step for step in STEPS if all(word in step.__name__ for word in sys.argv[1:])], machine))
    finally:
        machine.down()

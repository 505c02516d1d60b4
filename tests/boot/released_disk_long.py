#!/usr/bin/env python3
"""More of released_disk_test.py: the disks of a5e3c93, fffe9a7 and c50ffa8, and e0b860d's with UEFI and restic."""

import re
import sys
from pathlib import Path

from released_disk_test import LOADER, Machine, confirm_in_the_second_slot, its_encrypted_volumes_have_their_files, system_image

import cluster
import encrypted_volumes
import pods
import steps
from pc import run
from released_volumes import Volumes


def the_disk_of_a5e3c93_opens_whole_and_says_that_the_system_image_is_missing(m: Machine) -> None:
    m.unpack()
    run("mcopy", "-o", "-i", f"{m.disk.path}@@1M", m.build / "keelson.efi", LOADER)
    m.launch(m.disk.drive("nvme,serial=1"), firmware=True)
    m.has_everything(2)
    m.wait("no system image, so only basic drivers are available")
    m.stop()
    assert re.search(r"Total journal size: +16M\n", run("dumpe2fs", "-h", m.disk.state))


def with_the_system_image_it_gets_the_second_boot_partition(m: Machine) -> None:
    state = m.disk.partitions()["KEELSON-STATE"]
    m.disk.debugfs("mkdir system")
    m.disk.debugfs(f"write {m.build}/system.img {system_image(m.build)}")
    m.launch(m.disk.drive("virtio-blk-pci"))
    m.has_everything(3)
    now = pods.until(m.disk.partitions, lambda found: "KEELSON-BOOT" in found)
    assert (now["KEELSON-STATE"]["start"], now["KEELSON-STATE"]["size"]) == (state["start"], state["size"])
    assert "no system image" not in m.console() and "checking the state partition" not in m.console()


def a_disk_with_two_slots_confirms_this_release_in_the_second(m: Machine) -> None:
    confirm_in_the_second_slot(m, "fffe9a7", bios=False)


def the_disk_of_c50ffa8_confirms_this_release(m: Machine) -> None:
    confirm_in_the_second_slot(m, "c50ffa8", bios=True)


def the_disk_of_e0b860d_confirms_this_release_with_uefi(m: Machine) -> None:
    confirm_in_the_second_slot(m, "e0b860d", bios=False)


def its_data_disk_has_the_backup_of_a_volume(m: Machine) -> None:
    volumes = Volumes(m.build / "keelson", m.kubeconfig())
    volumes.command("restore", "secret", "--from", "volumes", "--yes")
    volumes.check("secret", "apple")


def those_volumes_are_still_encrypted(m: Machine) -> None:
    m.stop()
    for name in "disk.img", "bulk.img":
        pods.same(encrypted_volumes.readable(m.dir / name, "apple", "banana", "cherry", "damson"), set())


machine = Machine(Path(cluster.BUILD, "test-released-disk-long"))
try:
    sys.exit(steps.run([the_disk_of_a5e3c93_opens_whole_and_says_that_the_system_image_is_missing,
                        with_the_system_image_it_gets_the_second_boot_partition,
                        a_disk_with_two_slots_confirms_this_release_in_the_second,
                        the_disk_of_c50ffa8_confirms_this_release, the_disk_of_e0b860d_confirms_this_release_with_uefi,
                        its_encrypted_volumes_have_their_files, its_data_disk_has_the_backup_of_a_volume,
                        those_volumes_are_still_encrypted], machine))
finally:
    machine.down()

#!/usr/bin/env python3
"""More of released_disk_test.py: the disk of c50ffa8, whose GRUB is that of e0b860d, and e0b860d's with UEFI and restic."""

import sys
from pathlib import Path

from released_disk_test import Machine, confirm_in_the_second_slot, its_encrypted_volumes_have_their_files

import cluster
import encrypted_volumes
import pods
import steps
from released_volumes import Volumes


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
    sys.exit(steps.run([the_disk_of_c50ffa8_confirms_this_release, the_disk_of_e0b860d_confirms_this_release_with_uefi,
                        its_encrypted_volumes_have_their_files, its_data_disk_has_the_backup_of_a_volume,
                        those_volumes_are_still_encrypted], machine))
finally:
    machine.down()

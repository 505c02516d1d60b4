#!/usr/bin/env python3
"""NoCloud volumes of other makes and on other controllers, and what a guest without one loads."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import emulation  # noqa: E402
import steps  # noqa: E402
from nocloud_test import Guest  # noqa: E402
from pc import Disk, run  # noqa: E402

PROXMOX = {
    "user-data": "#cloud-config\nhostname: vm100\nmanage_etc_hosts: true\nfqdn: vm100.lan\nusers:\n  - default\n",
    "meta-data": "instance-id: 0123abcd\n",
    "vendor-data": "",
    "network-config": """version: 1
config:
    - type: physical
      name: eth0
      mac_address: '52:54:00:12:34:56'
      subnets:
      - {type: static, address: '10.0.2.77', netmask: '255.255.255.0', gateway: '10.0.2.2'}
    - {type: nameserver, address: ['10.0.2.3'], search: [lan]}
""",
}


def a_cd_as_proxmox_writes_it_on_scsi(g: Guest) -> None:
    g.new_disk()
    run("genisoimage", "-quiet", "-iso-level", "3", "-R", "-V", "cidata", "-o", g.dir / "cd.iso", g.seed(PROXMOX))
    g.launch(f"{g.disk.drive('virtio-blk-pci')} -device virtio-scsi-pci -drive id=cd,file=cd.iso,if=none,media=cdrom "
            "-device scsi-cd,drive=cd")
    g.wait(r"vm100\s+addresses +10\.0\.2\.77")
    g.wait("not a keelson.yaml: ignored: manage_etc_hosts users")


def a_fat_disk_which_the_next_boot_ignores(g: Guest) -> None:
    g.new_disk()
    volume = Disk(g.dir / "volume.img")
    run("truncate", "-s", "4M", volume.path)
    run("mformat", "-i", volume.path, "-v", "CIDATA", "::")  # Linux shows it as a disk and as a partition
    for name, shown in ("first", "was created from the cidata volume"), ("second", "the cidata volume is ignored"):
        g.kill()
        run("mcopy", "-o", "-i", volume.path, *g.seed({"user-data": "", "meta-data": f"local-hostname: {name}"}).iterdir(), "::")
        g.launch(f"{g.disk.drive('virtio-blk-pci')} {volume.drive('virtio-blk-pci')}")
        g.wait(shown)
        assert g.config() == "name: first\n"


def the_other_formats_of_proxmox_get_a_warning(g: Guest) -> None:
    for label in "config-2", "CONTEXT":
        g.new_disk()
        run("genisoimage", "-quiet", "-R", "-V", label, "-o", g.dir / "cd.iso", g.seed({}))
        g.launch(f"{g.disk.drive('virtio-blk-pci')} -drive id=cd,file=cd.iso,if=none,media=cdrom -device ide-cd,drive=cd")
        g.wait(f"NOTE +the {label} volume is ignored")


def without_a_volume_no_driver_is_loaded_before_the_node_is_configured(g: Guest) -> None:
    g.new_disk()
    emulation.use_defaults_of_users()
    g.launch(g.disk.drive("virtio-blk-pci"), append="loglevel=7")
    later = g.wait("ahci")
    assert "configured" in g.console()[:later.start()], g.console()[:later.end()][-1500:]


if __name__ == "__main__":
    guest = Guest(Path(cluster.BUILD, "test-nocloud-long"))
    try:
        sys.exit(steps.run([a_cd_as_proxmox_writes_it_on_scsi, a_fat_disk_which_the_next_boot_ignores,
                            the_other_formats_of_proxmox_get_a_warning,
                            without_a_volume_no_driver_is_loaded_before_the_node_is_configured], guest))
    finally:
        guest.down()

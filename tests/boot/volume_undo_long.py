#!/usr/bin/env python3
"""What a restore replaces does not count against the volume's project quota, which only the appliance's kernel has."""

import os
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / "lib")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import LIST, NEVER, VERSION, Shop  # noqa: E402
from volume_undo import restore  # noqa: E402

SECONDS = 600
# A file moves between directories only within its project.
RENAME = "cd /v && for f in a/* a/d/*; do stat -c %i $f >/tmp/i && mv $f moved && stat -c %i moved | cmp - /tmp/i && mv moved $f || exit 1; done"


class Machine(Pc):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-volume-undo"))
        self.system = self.flash("node1", 2048, "storage: {data_disks: {spare: {disk: {serial: SPARE}}}}\n")
        self.shop = Shop(self.api(), str(self.build / "keelson"), str(self.kubeconfig()))
        self.backed_up = ""

    def check(self, files: str, used_mib: int, then: str = "true") -> str:
        """Of the volume, in a pod. Returns its files after the script `then`."""
        self.shop.start("app", "data")
        same(self.shop.run("app", LIST), files)
        size_kib, used_kib = self.shop.run("app", f"{RENAME}; df -kP /v | tail -1").split()[1:3]
        same((int(size_kib), int(used_kib) // 1024), (20 * 1024, used_mib))
        files = self.shop.run("app", f"{then} && {LIST}")
        self.shop.stop("app")
        return files


def a_volume_with_a_large_directory_is_backed_up(m: Machine) -> None:
    spare = Disk(m.dir / "spare.img")
    spare.path.touch()
    os.truncate(spare.path, 120 * MIB)
    m.launch(f"{m.system.drive('virtio-blk-pci')} {spare.drive('virtio-blk-pci,serial=SPARE')}")
    m.wait_ready()
    m.load_images("busybox")
    data_disks.Node(m.api(), SECONDS).wait_disk("spare", "Ready")
    m.shop.claim("data")
    m.shop.start("app", "data")
    m.backed_up = m.shop.run("app", f"cd /v && mkdir -p a/d && yes | head -c {12 * MIB} >a/d/large && ln -s d a/link && mkfifo a/pipe && {LIST}")
    m.api().apply(thing("Backup", "disk", VERSION, spec={"schedule": NEVER, "encryptAtRest": True, "volumes": {"disk": "spare"}}))
    m.shop.back_up("disk", "data", seconds=SECONDS)
    m.shop.stop("app")


def only_the_version_in_place_counts(m: Machine) -> None:
    changed = m.check(m.backed_up, 12, f"yes n | head -c {3 * MIB} >/v/a/more && ln /v/a/more /v/a/d/again")
    restore(m.shop, "data", backupName="disk", path="a")
    m.check(m.backed_up, 12)
    restore(m.shop, "data", undo=True)
    m.check(changed, 15)
    restore(m.shop, "data", backupName="disk")
    m.check(m.backed_up, 12)
    restore(m.shop, "data", undo=True)
    m.check(changed, 15, "ln /v/a/more /v/outside")


def a_file_with_a_name_outside_the_path_still_counts(m: Machine) -> None:
    restore(m.shop, "data", backupName="disk", path="a")
    m.shop.start("app", "data")
    m.check(m.shop.run("app", LIST), 15, f"rm /v/a/d/large && yes | head -c {10 * MIB} >/v/other")


def a_path_that_does_not_fit_is_refused(m: Machine) -> None:
    m.shop.start("app", "data")
    files = m.shop.run("app", f"touch /v/a/d/empty && {LIST}")
    m.shop.stop("app")
    restore(m.shop, "data", "Failed", "would exceed its size by 5Mi", backupName="disk", path="a")
    m.check(files, 13)


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m) for step in (
                a_volume_with_a_large_directory_is_backed_up, only_the_version_in_place_counts, a_file_with_a_name_outside_the_path_still_counts,
                a_path_that_does_not_fit_is_refused)):
            return 0
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
        return 1
    finally:
        m.down()


if __name__ == "__main__":
    sys.exit(main())

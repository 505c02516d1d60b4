#!/usr/bin/env python3
"""A clone on a disk so large that its grant alone purges no deleted volume. The disk's image is sparse. Needs root."""

import subprocess
import sys
from pathlib import Path

import volume_copy_test as t
from volume_copy_long import mount_disk

import hosts  # volume_copy_test has put tests/lib on the path
from pods import events, same, wait_ready
from repair_test import Site
from waiting import until


def the_disk_is_large(s: Site) -> None:
    mount_disk(s, 100 << 30, "-N", "50000", "-J", "size=16")
    t.a_pod_has_a_volume(s)


def filled(s: Site, name: str, gib: int) -> Path:
    s.api().apply(t.claim(name, f"{gib + 1}Gi"), t.user(name, name))
    wait_ready(s, name)
    subprocess.run(["fallocate", "-l", f"{gib}G", s.path_of(name) / "big"], check=True)
    return s.path_of(name)


def a_clone_purges_only_the_deleted_volumes_that_it_must(s: Site) -> None:
    def kept() -> list[str]:
        return sorted(path.name[:len(s.volume.name)] for path in s.volume.parent.glob("pvc-*") if path.name[len(s.volume.name):]
                      and path.is_dir() and "+copy-" not in path.name)

    filled(s, "source", 35)
    older, newer = filled(s, "older", 28), filled(s, "newer", 1)
    for name, path in ("older", older), ("newer", newer):
        s.api().delete("pod", name, gracePeriodSeconds=0)
        s.api().delete("pvc", name)
        until(path.exists, lambda found: not found)
    same(kept(), sorted([older.name, newer.name]))
    s.api().create(t.claim("clone", "36Gi", "source"))
    same((t.wait_bound(s, "clone") / "big").stat().st_size, 35 << 30)
    until(kept, lambda found: found == [newer.name])
    assert "can spare" not in events(s, "clone"), events(s, "clone")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(t.run(Site(1), the_disk_is_large, a_clone_purges_only_the_deleted_volumes_that_it_must))

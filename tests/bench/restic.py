#!/usr/bin/env python3
"""What a second volume backup adds after 10 MB have changed, and restic's peak memory. Prints rows; fails beyond the limits."""

import contextlib
import os
import re
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
import pods  # noqa: E402
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, shop_of  # noqa: E402

SIZES_MB = [int(word) for word in os.environ.get("SIZES_MB", "200 2000").split()]
CHANGED_MB, ADDED_LIMIT_MB, MEMORY_LIMIT_MIB, MB = 10, 15, 512, 1_000_000


def back_up(h: hosts.Hosts, target: Path) -> tuple[int, int]:
    """The growth of the repository in bytes, and the peak in KiB."""
    def size() -> int:
        return sum(path.stat().st_size for path in target.rglob("*") if path.is_file())
    shop, before, peak_kib = shop_of(h), size(), 0
    at = shop.trigger("bench")
    while (entry := shop.entry("bench", "data")).get("time") != at:
        assert entry.get("phase") != "Failed", entry
        for pid in (pid for pid, title in h.processes("node1").items() if title.startswith("restic ")):
            with contextlib.suppress(OSError):
                peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()))])
        time.sleep(0.05)
    return size() - before, peak_kib


def measure(h: hosts.Hosts, megabytes: int) -> bool:
    shop, target = shop_of(h), Path(h.dir, f"target-{megabytes}")
    target.mkdir()
    shop.claim("data", f"{2 * megabytes}Mi")
    shop.start("app", "data")
    volume = Path(h.api().get("pv", h.api().get("pvc", "data", NAMESPACE)["spec"]["volumeName"])["spec"]["local"]["path"])
    for i in range(megabytes):
        (volume / str(i)).write_bytes(os.urandom(MB))
    h.api().apply(pods.thing("Backup", "bench", VERSION, spec={"schedule": NEVER, "plain": True, "volumes": {"path": str(target)}}))
    _, first_kib = back_up(h, target)
    for i in range(CHANGED_MB):
        (volume / str(i)).write_bytes(os.urandom(MB))
    added, second_kib = back_up(h, target)
    peak_mib = max(first_kib, second_kib) >> 10
    print(f"second backup, volume of {megabytes:,} MB\t{added / MB:.1f} MB (limit {ADDED_LIMIT_MB})\n"
          f"peak memory, volume of {megabytes:,} MB\t{peak_mib} MiB (limit {MEMORY_LIMIT_MIB})", flush=True)
    h.api().delete(BACKUPS, "bench")
    shop.stop("app")
    h.api().delete("pvc", "data", namespace=NAMESPACE)
    return added < ADDED_LIMIT_MB * MB and 0 < peak_mib < MEMORY_LIMIT_MIB


def main() -> int:
    hosts.enter_namespace()
    h = hosts.Hosts(1)
    try:
        pods.boot(h)
        return int(not all([measure(h, megabytes) for megabytes in SIZES_MB]))
    finally:
        h.down()


if __name__ == "__main__":
    sys.exit(main())

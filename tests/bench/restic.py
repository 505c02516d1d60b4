#!/usr/bin/env python3
"""What a second volume backup adds after 10 MB have changed, the S3 requests of a run of 2 and of 20 volumes, and restic's peak memory.
Prints rows; fails beyond the limits."""

import contextlib
import os
import re
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
import pods  # noqa: E402
import s3  # noqa: E402
import s3_directory  # noqa: E402
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, shop_of  # noqa: E402

SIZES_MB = [int(word) for word in os.environ.get("SIZES_MB", "200 2000").split()]
CHANGED_MB, ADDED_LIMIT_MB, MEMORY_LIMIT_MIB, MB = 10, 15, 512, 1_000_000
FEW, MANY, KEEP, GROWTH_LIMIT = 2, 20, 2, 12


def back_up(h: hosts.Hosts, claims: list[str]) -> int:
    """One run with its verification. Returns the peak in KiB."""
    shop, peak_kib = shop_of(h), 0
    at = shop.trigger("bench")
    while True:
        volumes = shop.status("bench")["volumes"]
        entries = [*(entry for entry in volumes.get("claims", []) if entry["name"] in claims), *volumes.get("repositories", [])]
        assert all(entry.get("phase") != "Failed" for entry in entries), entries
        if [entry.get("time") for entry in entries] == [at] * (len(claims) + 1):
            return peak_kib
        for pid in (pid for pid, title in h.processes("node1").items() if title.startswith("restic ")):
            with contextlib.suppress(OSError):
                peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()))])
        time.sleep(0.05)


def directory_of(h: hosts.Hosts, claim: str) -> Path:
    return Path(h.api().get("pv", h.api().get("pvc", claim, NAMESPACE)["spec"]["volumeName"])["spec"]["local"]["path"])


def size_of(target: Path) -> int:
    return sum(path.stat().st_size for path in target.rglob("*") if path.is_file())


def measure(h: hosts.Hosts, megabytes: int) -> bool:
    shop, target = shop_of(h), Path(h.dir, f"target-{megabytes}")
    target.mkdir()
    shop.claim("data", f"{2 * megabytes}Mi")
    shop.start("app", "data")
    volume = directory_of(h, "data")
    for i in range(megabytes):
        (volume / str(i)).write_bytes(os.urandom(MB))
    h.api().apply(pods.thing("Backup", "bench", VERSION, spec={"schedule": NEVER, "plain": True, "volumes": {"path": str(target)}}))
    first_kib, before = back_up(h, ["data"]), size_of(target)
    for i in range(CHANGED_MB):
        (volume / str(i)).write_bytes(os.urandom(MB))
    second_kib, added = back_up(h, ["data"]), size_of(target) - before
    peak_mib = max(first_kib, second_kib) >> 10
    print(f"second backup, volume of {megabytes:,} MB\t{added / MB:.1f} MB (limit {ADDED_LIMIT_MB})\n"
          f"peak memory, volume of {megabytes:,} MB\t{peak_mib} MiB (limit {MEMORY_LIMIT_MIB})", flush=True)
    h.api().delete(BACKUPS, "bench")
    shop.stop("app")
    h.api().delete("pvc", "data", namespace=NAMESPACE)
    return added < ADDED_LIMIT_MB * MB and 0 < peak_mib < MEMORY_LIMIT_MIB


def count_requests(h: hosts.Hosts, count: int) -> tuple[int, int]:
    """Of a run in which a backup of each volume expires; and the peak in KiB. Each volume has a pod of its own."""
    shop, server = shop_of(h), s3_directory.Server(Path(h.dir, f"bucket-{count}"), s3.OUTSIDE)
    claims = [f"data{i}" for i in range(count)]
    for claim in claims:
        if not h.api().find("pvc", claim, NAMESPACE):
            shop.claim(claim)
            shop.start(claim, claim)
    h.api().apply({**pods.thing("Secret", "keys", stringData={"AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECRET_KEY}),
                   "metadata": {"name": "keys", "namespace": "kube-system"}})
    h.api().apply(pods.thing("Backup", "bench", VERSION, spec={"schedule": NEVER, "plain": True, "volumes": {}, "s3": {
        "endpoint": server.endpoint, "bucket": "backups", "secretName": "keys", "allowPlain": True, "keep": KEEP}}))
    peak_kib = 0
    for _ in range(KEEP + 1):
        for claim in claims:
            (directory_of(h, claim) / "changed").write_bytes(os.urandom(MB // 10))
        server.requests.clear()
        peak_kib = max(peak_kib, back_up(h, claims))
    h.api().delete(BACKUPS, "bench")
    return sum(key.startswith("volumes/") for _, key in server.requests), peak_kib


def compare_requests(h: hosts.Hosts) -> bool:
    (few, _), (many, peak_kib) = count_requests(h, FEW), count_requests(h, MANY)
    print(f"S3 requests of a run, {FEW} volumes\t{few:,}\n"
          f"S3 requests of a run, {MANY} volumes\t{many:,}, {many / few:.1f} times as many (limit {GROWTH_LIMIT})\n"
          f"peak memory, {MANY} volumes\t{peak_kib >> 10} MiB (limit {MEMORY_LIMIT_MIB})", flush=True)
    return many <= GROWTH_LIMIT * few and 0 < peak_kib >> 10 < MEMORY_LIMIT_MIB


def main() -> int:
    hosts.enter_namespace()
    h = hosts.Hosts(1)
    try:
        pods.boot(h)
        return int(not all([*(measure(h, megabytes) for megabytes in SIZES_MB), compare_requests(h)]))
    finally:
        h.down()


if __name__ == "__main__":
    sys.exit(main())

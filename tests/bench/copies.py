#!/usr/bin/env python3
"""The pause of a consistent copy, while a pod keeps changing 100 MB of its volume. Prints rows; fails beyond the limit."""

import os
import re
import statistics
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster/node"))
import volume_copy_test as t  # noqa: E402

import hosts  # noqa: E402
from pods import wait_ready  # noqa: E402
from repair_test import Site  # noqa: E402
from waiting import until  # noqa: E402

SAMPLES, LIMIT_MS, CHANGED_MB = int(os.environ.get("SAMPLES", "3")), 2000, 100
# Each pass gives every block of the file new content.
WRITER = ("i=0; while :; do i=$((i + 1)); yes $i | head -c 1000000 >/tmp/block; for at in $(seq 0 99); do cat /tmp/block; done |"
          " dd of=/v/changing bs=1M conv=notrunc; touch /v/ready; sleep 0.1; done")


def measure(s: Site, megabytes: int) -> float:
    name = f"data-{megabytes}"
    s.api().apply(t.claim(name, "3Gi"), t.user(name, name, WRITER))
    wait_ready(s, name)
    volume, block = s.path_of(name), os.urandom(100_000)
    for i in range((megabytes - CHANGED_MB) * 10):
        (volume / str(i // 100)).mkdir(exist_ok=True)
        (volume / str(i // 100) / str(i)).write_bytes(block)
    until((volume / "ready").exists)
    for _ in range(SAMPLES):
        s.api().create(t.claim("clone", "3Gi", name))
        t.wait_bound(s, "clone")
        s.api().delete("pvc", "clone")
    s.api().delete("pod", name)
    pauses = re.findall(rf"{volume.name} were paused for (\d+) ms", Path(s.host("node1").log).read_text())
    return statistics.median(map(int, pauses))


def main() -> int:
    hosts.enter_namespace()
    s, beyond = Site(1), False
    try:
        t.a_pod_has_a_volume(s)
        for megabytes in 200, 2000:
            pause_ms = measure(s, megabytes)
            beyond |= pause_ms >= LIMIT_MS
            print(f"pause, volume of {megabytes:,} MB\t{pause_ms:.0f} ms (limit {LIMIT_MS})", flush=True)
    finally:
        s.down()
    return int(beyond)


if __name__ == "__main__":
    sys.exit(main())

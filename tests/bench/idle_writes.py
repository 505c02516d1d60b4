#!/usr/bin/env python3
"""Prints the megabytes a day that the processes of an idle single node write to the disk, measured for
IDLE_SECONDS (300). The file system's journal is not counted. Needs root, and TMPDIR on a disk.

The log gets 256 KiB of zeros about every 1,920 seconds, so a shorter run has too many of them or none.
Syncs by other programs on the same file system add metadata."""

import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402

SECONDS = int(os.environ.get("IDLE_SECONDS", "300"))
SETTLE_SECONDS = 30


def written_bytes(h: hosts.Hosts) -> int:
    lines = (line for pid in h.processes("node1") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("write_bytes:"))


hosts.enter_namespace()
node = hosts.Hosts(1)
try:
    node.up()
    node.api().wait_condition("node", "node1")
    time.sleep(SETTLE_SECONDS)
    before = written_bytes(node)
    if not before:
        sys.exit(f"the kernel counts no writes to {node.dir}: set TMPDIR to a directory on a disk")
    time.sleep(SECONDS)
    print((written_bytes(node) - before) / SECONDS * 86400 / 1e6)
finally:
    node.down()

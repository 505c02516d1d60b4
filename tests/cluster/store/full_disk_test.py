#!/usr/bin/env python3
"""A disk without free blocks or inodes. full_disk_long.py does the same on ext4, XFS and Btrfs."""

import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import full_disk  # noqa: E402
import hosts  # noqa: E402
from pods import boot  # noqa: E402


def fills(h: hosts.Hosts) -> None:
    os.makedirs(h.host("node1").data)
    h.small_disk("node1", 150)
    subprocess.run(["mount", "-o", "remount,nr_inodes=5000", h.host("node1").data], check=True)
    boot(h)
    full_disk.fill(h)


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(1, config="pods:\n  eviction: {monitoring_period_seconds: 1}\n"), [
    ("a pod fills the disk, and new objects are rejected", fills),
    ("updates go on through compactions while it takes every freed block", full_disk.churn),
    ("readyz, keelson health, conditions, an event and the log say so", full_disk.is_reported),
    ("a pod completes and is stopped", full_disk.ends),
    ("another pod and its volume are deleted", lambda h: full_disk.delete(h, "idle")),
    ("the node starts again with a full disk", full_disk.reboot),
    ("deleting the pod and its claim gives the room back", full_disk.recovers),
]))

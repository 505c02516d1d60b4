#!/usr/bin/env python3
# timeout: 1200
"""full_disk_test.py on the file systems of Linux hosts, each on a loop device, and a full leader. Arguments select some."""

import functools
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import full_disk  # noqa: E402
import hosts  # noqa: E402
from pods import boot, get, kubectl, same, until  # noqa: E402

OPTIONS = {"ext4": ["-q", "-N", "5000"], "xfs": ["-q"], "btrfs": ["-q"]}


def fills(kind: str, h: hosts.Hosts) -> None:
    image, data = f"{h.dir}/disk.img", h.host("node1").data
    os.makedirs(data)
    with open(image, "wb") as f:
        f.truncate(400 << 20)
    subprocess.run([f"/sbin/mkfs.{kind}", *OPTIONS[kind], image], check=True, capture_output=True)
    if subprocess.run(["mount", "-o", "loop", image, data], capture_output=True).returncode:
        raise hosts.Unsupported(f"this machine cannot mount {kind} from a file")
    boot(h)
    full_disk.fill(h, inodes=kind != "btrfs")  # which has no limit on inodes


def hands_over(h: hosts.Hosts) -> None:
    def leader() -> list[str]:
        return [m["metadata"]["name"] for m in get(h, "members")["items"] if m.get("status", {}).get("role") == "Leader"]
    os.makedirs(h.host("node1").data)
    h.small_disk("node1", 96)
    h.up()
    until(lambda: kubectl(h, "get", "members"), lambda members: members.count("Voter") == 2)
    same(leader(), ["node1"])
    subprocess.run(["dd", "if=/dev/zero", f"of={h.host('node1').data}/filler", "bs=1M"], capture_output=True)
    until(lambda: full_disk.create(h), lambda said: full_disk.FULL in said)
    until(leader, lambda names: names and names != ["node1"])
    until(lambda: h.kubectl("node2", "create", "configmap", "accepted"), bool)
    kubectl(h, "delete", "configmap", "accepted")


hosts.enter_namespace()
chosen = sys.argv[1:] or [*OPTIONS, "leader"]
results = [hosts.run(hosts.Hosts(1), [(f"{kind}: {name}", step) for name, step in (
    ("a pod fills the disk", functools.partial(fills, kind)),
    ("updates go on through compactions", full_disk.churn),
    ("a pod completes and is stopped", full_disk.ends),
    ("another pod and its volume are deleted", lambda h: full_disk.delete(h, "idle")),
    ("the node starts again with a full disk", full_disk.reboot),
    ("updates still go on", full_disk.churn),
    ("deleting the pod and its claim gives the room back", full_disk.recovers),
)]) for kind in chosen if kind in OPTIONS]
if "leader" in chosen:
    results.append(hosts.run(hosts.Hosts(3, control=3, options=["--role", "control"]),
                             [("a full leader hands over, and the cluster accepts new objects", hands_over)]))
sys.exit(max(results))

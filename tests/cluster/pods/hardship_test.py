#!/usr/bin/env python3
"""A node on a host whose runtime is killed step by step (EXHAUSTIVE=1: at each), and whose disk runs out."""
import itertools
import json
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import mischief  # noqa: E402
from control import expect  # noqa: E402
from full_disk import claim  # noqa: E402
from pods import INSPECTOR, apply, boot, get, inside, kubectl, pod, same, until, wait_event, wait_ready  # noqa: E402

CONFIG = "pods: {eviction: {period_seconds: 1, transition_seconds: 0}}\n"
POLITE = "trap exit TERM; sleep 10000 & wait"


def begin(h: hosts.Hosts) -> None:
    os.makedirs(h.host("node1").data)
    h.small_disk("node1", 512)
    tool = pathlib.Path(h.dir, "mischief")
    tool.write_bytes(mischief.program())
    tool.chmod(0o755)
    boot(h)
    apply(h, pod("inspector", nodeName="node1", **INSPECTOR))
    wait_ready(h, "inspector")


def crashes(h: hosts.Hosts) -> None:
    kills = itertools.count(1)

    def now_and_then_reboot() -> None:
        """The supervisor waits twice as long after each death."""
        if next(kills) % 5 == 0:
            h.kill("node1")
            h.start("node1")
            until(lambda: inside(h, "inspector", "echo back"), bool)
    victim = pod("victim", POLITE, {"image": {"reference": "web:v1"}}, nodeName="node1")
    mischief.Crashes(h.api(), victim, f"{h.dir}/mischief", h.host("node1").data).sweep(9, now_and_then_reboot)


def orphaned_exec(h: hosts.Hosts) -> None:
    incidents.expect_kill("runtime")
    script = mischief.FIND_ROLE + "read go; kill -9 $(role runtime); exec sleep 10000"
    said = kubectl(h, "exec", "-i", "inspector", "--", "sh", "-c", script, input="go\n", check=False)
    expect("the container runtime has restarted" in said, said)


def volumes(h: hosts.Hosts) -> None:
    def with_claim(name: str, mib: int) -> None:
        apply(h, claim(name, f"{mib}Mi"), pod(name, POLITE, {"persistentVolumeClaim": {"claimName": name}}, nodeName=None))

    def offered_mib() -> int:
        return int(json.loads(get(h, "node", "node1")["metadata"]["annotations"]["machine.keelson.dev/volume-capacity"])["system"]) >> 20
    apply(h, pod("modest", nodeName="node1"))
    wait_ready(h, "modest")
    with open(f"{h.host('node1').data}/other", "wb") as f:
        os.posix_fallocate(f.fileno(), 0, 300 << 20)
    # The node may have measured while that file grew. It keeps 10 % as its threshold and 5 % as a margin.
    disk = os.statvfs(h.host("node1").data)
    spare_mib = (disk.f_bavail - disk.f_blocks * 15 // 100) * disk.f_frsize >> 20
    mib = until(offered_mib, lambda mib: 50 < mib <= spare_mib + 1)
    with_claim("all", mib - 4)
    wait_ready(h, "all")
    with_claim("more", 20)
    wait_event(h, "more", "did not have enough free storage")
    inside(h, "all", f"fallocate -l {mib - 4}M /v/all")
    disk = os.statvfs(h.host("node1").data)
    expect(disk.f_bavail > disk.f_blocks // 10, f"a full volume leaves less than the threshold: {disk}")
    h.api().delete("pod", "more")


def host_path(h: hosts.Hosts) -> None:
    disk = os.statvfs(h.host("node1").data)
    apply(h, pod("recorder", f"fallocate -l {disk.f_bavail * disk.f_frsize - (20 << 20)} /v/most; {POLITE}",
                 {"hostPath": {"path": f"{h.host('node1').data}/media", "type": "DirectoryOrCreate"}}, nodeName="node1"))
    wait_event(h, "node1", "NoPodToEvict")
    until(lambda: subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True).stdout,
          lambda said: re.search(r"DiskPressure: .* Local volumes hold \d\d+Mi, pods 0Mi, hostPaths, images and other files [34]\d\dMi", said))
    same([get(h, "pod", name)["status"]["phase"] for name in ("modest", "all", "recorder")], ["Running"] * 3)
    inside(h, "recorder", "rm /v/most")
    until(lambda: get(h, "node", "node1")["status"]["conditions"], lambda found: "KubeletHasNoDiskPressure" in str(found))


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1, config=CONFIG), [
        ("a node on a small disk", begin),
        ("an exec session ends with the runtime, and its client is told why", orphaned_exec),
        ("killed at a mount, netlink or cgroup step, the runtime goes on and leaves nothing", crashes),
        ("without quotas, volumes are granted only what is free above the threshold", volumes),
        ("a hostPath fills the disk: no pod is evicted, and the node says what holds it", host_path),
    ]))

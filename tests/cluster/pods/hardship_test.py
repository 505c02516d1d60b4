#!/usr/bin/env python3
"""A node on a host whose runtime is killed step by step (EXHAUSTIVE=1: at each), and whose inodes run out."""
import itertools
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import mischief  # noqa: E402
from control import expect  # noqa: E402
from pods import INSPECTOR, apply, boot, get, inside, kubectl, pod, same, until, wait_ready, wait_status  # noqa: E402

CONFIG = "pods: {eviction: {soft: {nodefs.inodesFree: 50%}, soft_grace_seconds: 1, period_seconds: 1}}\n"
POLITE = "trap exit TERM; sleep 10000 & wait"


def begin(h: hosts.Hosts) -> None:
    os.makedirs(h.host("node1").data)
    h.small_disk("node1", 512)
    subprocess.run(["mount", "-o", "remount,nr_inodes=8000", h.host("node1").data], check=True)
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


def inodes(h: hosts.Hosts) -> None:
    apply(h, pod("modest", nodeName="node1"))
    wait_ready(h, "modest")
    apply(h, pod("many", "trap 'exit 7' TERM; cd /v; seq 4500 | xargs touch; sleep 10000 & wait", {"emptyDir": {}},
                 nodeName="node1", terminationGracePeriodSeconds=30))
    status = wait_status(h, "many", '"exitCode": 7')
    expect("low on resource: inodes" in status["message"], str(status))
    until(lambda: os.statvfs(h.host("node1").data).f_ffree, lambda free: free > 4000)
    same(get(h, "pod", "modest")["status"]["phase"], "Running")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1, config=CONFIG), [
        ("a node on a small disk", begin),
        ("an exec session ends with the runtime, and its client is told why", orphaned_exec),
        ("killed at a mount, netlink or cgroup step, the runtime goes on and leaves nothing", crashes),
        ("below a soft threshold of inodes the pod with the most is evicted, with its grace", inodes),
    ]))

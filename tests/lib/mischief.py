"""The program of mischief.c, and with it a runtime that is killed in the middle of a pod's life."""
import os
import pathlib
import subprocess
import tempfile
from typing import Callable

import incidents
from api_client import Api
from pod_links import pod_link
from pods import Object, inside, same, until, wait_ready

EXHAUSTIVE = bool(os.environ.get("EXHAUSTIVE"))  # every step and every fork: minutes
INSTALL = "mkdir /host/state/tools; cat >/host/state/tools/mischief; chmod +x /host/state/tools/mischief"
VOLUME = {"hostPath": {"path": "/state/tools"}}  # on a guest
FIND_ROLE = 'role() { grep -l "^keelson: $1" /proc/[0-9]*/cmdline 2>/dev/null | cut -d/ -f3 | sort -n | head -n 1; }; '


def program() -> bytes:
    with tempfile.TemporaryDirectory() as directory:
        out = pathlib.Path(directory, "mischief")
        subprocess.run(["gcc", "-static", "-Os", "-s", "-o", out, pathlib.Path(__file__).with_suffix(".c")], check=True)
        return out.read_bytes()


class Crashes:
    """The node has pods.INSPECTOR and no other pod with a network. tool, data: paths on the node."""

    def __init__(self, api: Api, pod: Object, tool: str, data: str) -> None:
        self.api, self.pod, self.tool, self.data = api, pod, tool, data

    def on_node(self, script: str) -> str:
        return inside(self.api, "inspector", FIND_ROLE + script)

    def life(self, fatal_step: int) -> list[str]:
        """The pod runs, is deleted and leaves nothing. The runtime's steps, up to "killed"; with 0 it lives."""
        if fatal_step:
            incidents.expect_kill("runtime")
        until(lambda: self.on_node(f"rm -f /tmp/steps; /host{self.tool} kill-at $(role runtime) {fatal_step} >/tmp/steps 2>&1 </dev/null &"
                                   "echo $! >/tmp/tracer; until [ -s /tmp/steps ]; do kill -0 $! || exit; usleep 5000; done; echo on"), bool)
        made = self.api.create(self.pod)["metadata"]
        wait_ready(self.api, made["name"])
        whole = "hostname; ip -4 route | grep -c ^default; grep -c localhost$ /etc/hosts; ls /var/run/secrets/*/*/token | wc -l"
        same((fatal_step, until(lambda: inside(self.api, made["name"], whole), bool).split()),
             (fatal_step, [made["name"], "1", "1", "1"]))
        link = pod_link(made["uid"])
        until(lambda: self.on_node("ls /sys/class/net"), lambda links: link in links)
        self.api.delete("pod", made["name"], gracePeriodSeconds=1)
        steps, left = until(lambda: self.on_node(
            f"grep -q killed /tmp/steps || kill $(cat /tmp/tracer); cat /tmp/steps; echo =; ls /sys/class/net | grep {link};"
            f"(cat /proc/1/mountinfo /proc/[0-9]*/cgroup; cd /host; find sys/fs/cgroup/kubepods run/keelson/pods .{self.data}/pods "
            f".{self.data}/*/pods -maxdepth 2 -type d) 2>/dev/null | grep {made['uid']}; true"), bool).split("=\n", 1)
        same((fatal_step, left), (fatal_step, ""))
        return list(steps.split()[1:])

    def sweep(self, kills: int, between: Callable[[], None] = lambda: None) -> None:
        steps = self.life(0)
        same(set(steps), {"mount", "netlink", "cgroup"})
        stride = 1 if EXHAUSTIVE else len(steps) // kills + 1
        fatal = range(stride // 2 + 1, len(steps) + 1, stride)
        killed = 0
        for step in fatal:
            killed += "killed" in self.life(step)
            between()
        print(f"# killed at {killed} of {len(steps)} steps")
        same(killed > len(fatal) // 2, True)  # a later pod takes fewer steps than the first

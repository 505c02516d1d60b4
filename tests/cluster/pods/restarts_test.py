#!/usr/bin/env python3
"""A restart of any process changes nothing that a running pod can see. upgrade_long.py does it for an upgrade."""

import functools
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import pod_view  # noqa: E402
from control import expect  # noqa: E402
from pods import boot  # noqa: E402


def starts(h: hosts.Hosts) -> None:
    boot(h)
    pod_view.start(h)
    h.install(hosts.KEELSON)


def restarts(role: str, h: hosts.Hosts) -> None:
    before = pod_view.of_pod(h) + pod_view.of_node(h)
    pod_view.restart(h, role)
    pod_view.same_view(before, pod_view.of_pod(h) + pod_view.of_node(h))
    expect(not os.path.exists(f"{h.dir}/host"), "the hostPath directory was created again")


def run_one_binary(h: hosts.Hosts) -> None:
    """The messages between them have no version."""
    supervisor = f"/proc/{h.first_process('node1')}/exe"
    expect(not os.path.samefile(supervisor, h.binary), "the binary was not replaced")
    for role in "node", "runtime":
        expect(os.path.samefile(f"/proc/{h.roles('node1')[role]}/exe", supervisor), f"{role} runs another binary")


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(1), [
    ("a pod with every kind of volume, probes and hooks changes its files, and the binary is replaced", starts),
    *((f"a restart of {role} changes nothing", functools.partial(restarts, role))
      for role in sys.argv[1:] or ("node", "runtime", "control", "front", "keys", "dns")),
    ("node and runtime still run their supervisor's binary", run_one_binary),
    ("its container can still restart", pod_view.container_restarts),
]))

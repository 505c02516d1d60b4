#!/usr/bin/env python3
"""A plug-in's devices by NUMA node. The node's sysfs is made to show two."""
import os
import subprocess
import sys
from typing import Any, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import peers  # noqa: E402
from devices_test import Node, with_gpus  # noqa: E402
from pods import apply, boot, inside, same, until, wait_ready, wait_status  # noqa: E402


class Interleaved(peers.DevicePlugin):
    """a and c lie on node 0, b and d on node 1."""

    def watch(self, request: bytes, context: Any) -> Iterator[peers.Message]:
        for answer in super().watch(request, context):
            yield {1: [{**device, 3: {1: {1: i % 2}}} for i, device in enumerate(answer[1])]}


def aligned(h: Node) -> None:
    h.config = f"pods: {{cdi_directories: [{h.cdi}], topology: {{policy: single-numa-node}}}}\n"
    h.tools()
    boot(h)
    subprocess.run(["nsenter", "-m", "-t", str(h.first_process("node1")), "sh", "-ec",
                    "cd /sys/devices/system; mount -t tmpfs tmpfs node; cd node; echo 0-1 >online; mkdir node0; echo 0 >node0/cpulist"], check=True)
    socket = h.kubelet + "/device-plugins/kubelet.sock"
    until(lambda: os.unlink(socket), lambda _: True)
    incidents.kill(h.roles("node1")["node"])
    until(lambda: os.path.exists(socket), bool)
    h.plugin = Interleaved(h.kubelet, h.cdi)
    h.plugin.start()
    h.offers("4", "4")
    apply(h, with_gpus("wide", 3, "node1"), with_gpus("one", 2, "node1"), with_gpus("other", 2, "node1"))
    wait_status(h, "wide", "TopologyAffinityError")
    wait_ready(h, "one", "other")
    same({inside(h, name, "echo $GPUS").strip() for name in ("one", "other")}, {"ac", "bd"})


if __name__ == "__main__":
    hosts.enter_namespace()
    os._exit(hosts.run(Node(), [("a container's devices lie on one NUMA node, or it is rejected", aligned)]))

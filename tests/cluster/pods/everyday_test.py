#!/usr/bin/env python3
"""All steps of tests/lib/everyday.py on a Linux host, with images from a registry."""

import contextlib
import os
import socket
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import beds  # noqa: E402
import cluster  # noqa: E402
import everyday  # noqa: E402
import hosts  # noqa: E402
from waiting import retry  # noqa: E402

ADDRESS, PORT = f"{hosts.NETWORK}.1", 5000
REGISTRY = f"{ADDRESS}:{PORT}"


def start(h: hosts.Hosts) -> None:
    h.up()
    registry = stack.enter_context(subprocess.Popen([f"{cluster.IMAGES}/registry", f"{h.dir}/registry", str(PORT), ADDRESS],
                                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    stack.callback(registry.terminate)
    retry(lambda: socket.create_connection((ADDRESS, PORT), 2).close())
    subprocess.run([f"{cluster.IMAGES}/make", f"{cluster.BUILD}/test-images", "push", REGISTRY], check=True)
    h.api().wait_condition("node", "node1")


hosts.enter_namespace()
with contextlib.ExitStack() as stack:
    sys.exit(beds.run(hosts.Hosts(1, config=f'registries: [{{host: "{REGISTRY}", plain_http: true}}]\n'),
                      [("the node starts", start), *everyday.all_steps(REGISTRY)], keep_going=False))

#!/usr/bin/env python3
"""What the manual promises while the control plane is down: running pods, Services, DNS and Ingress keep working."""

import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, kubectl, pod, until, wait_ready  # noqa: E402

# /cgi-bin/relay fetches /hello from the Service by its name.
SERVER = """mkdir -p /tmp/cgi-bin; cd /tmp; echo hello >hello
printf '%s\\n' '#!/bin/sh' 'echo; wget -q -O - http://web.default.svc.cluster.local/hello' >cgi-bin/relay
chmod +x cgi-bin/relay; exec httpd -f -p 8080"""


def through_everything(h: hosts.Hosts) -> str:
    return subprocess.run(["curl", "-s", "--noproxy", "*", "-m", "30", f"http://{h.host('node2').address}/cgi-bin/relay"],
                          capture_output=True, text=True).stdout


def serve(h: hosts.Hosts) -> None:
    boot(h)
    apply(h, pod("web", SERVER))
    kubectl(h, "create", "service", "clusterip", "web", "--tcp=80:8080")
    kubectl(h, "create", "ingress", "web", "--class=keelson", "--default-backend=web:80")
    wait_ready(h, "web")
    until(lambda: through_everything(h), lambda text: text == "hello\n")


def mount_table(h: hosts.Hosts) -> None:
    mounts = Path(f"/proc/{h.roles('node2')['runtime']}/mountinfo").read_text().splitlines()
    expect(not [line for line in mounts if " - overlay " in line and h.host("node2").data in line], mounts)


def outage(h: hosts.Hosts) -> None:
    logged = len(h.log("node2", 10000))
    h.kill("node1")
    until(lambda: h.log("node2", 10000)[logged:], lambda text: "node: " in text and "dns: " in text)  # both have noticed
    for _ in range(5):
        expect(through_everything(h) == "hello\n", "a request failed")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(2, control=1), [
        ("an Ingress leads to a pod, which reaches its Service by name", serve),
        ("the container's root is not in the node's mount table", mount_table),
        ("all of that works without the control plane", outage),
    ]))

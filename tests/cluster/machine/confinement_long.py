#!/usr/bin/env python3
# timeout: 2400
"""The certificates of front and dns while a cluster is upgraded from 0.1.0: node2 is new, node3 stays old."""

import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from pods import get, kubectl, until  # noqa: E402
from released_build import release_build  # noqa: E402

OLD = release_build() / "keelson"


class Mixed(hosts.Hosts):
    binary: str

    def __init__(self) -> None:
        super().__init__(3, control=1)
        self.new_binary, self.old_binary = self.binary, str(shutil.copy(OLD, f"{self.dir}/old"))
        self.old = {"node1", "node3"}

    def start(self, name: str = "node1", wait: bool = True) -> None:
        self.binary = self.old_binary if name in self.old else self.new_binary
        super().start(name, wait)


def expect_working(h: Mixed, dns_user: str, service: str) -> None:
    until(lambda: subprocess.run(["openssl", "x509", "-noout", "-subject", "-in", f"{h.host('node2').data}/node/dns.pem"],
                                 capture_output=True, text=True).stdout, lambda subject: dns_user in subject, 200)
    kubectl(h, "create", "service", "clusterip", service, "--tcp=80")
    address = get(h, "service", service)["spec"]["clusterIP"]
    for node in h.hosts:
        until(lambda: kubectl(h, "get", "--raw", f"/api/v1/nodes/{node}/proxy/pods"), lambda text: "PodList" in text)
        until(lambda: h.inside(node, "busybox", "nslookup", f"{service}.default.svc.cluster.local", "10.96.0.10", check=False).stdout,
              lambda text: address in text)


def old_control_plane(h: Mixed) -> None:
    h.up()
    expect_working(h, "system:node:node2", "before")


def new_control_plane(h: Mixed) -> None:
    h.kill("node1")
    h.old.remove("node1")
    h.start("node1")
    expect_working(h, "keelson:dns:node2", "after")
    kubectl(h, "delete", "clusterrolebinding", "keelson:dns")  # as docs/reference/earlier-releases.md advises
    until(lambda: [kubectl(h, "auth", "can-i", "list", what, "-A", "--as=system:coredns", check=False).split()[0] for what in ("pods", "services")],
          lambda verdicts: verdicts == ["no", "yes"])


def rollback(h: Mixed) -> None:
    h.kill("node1")
    h.old.add("node1")
    h.start("node1")
    expect_working(h, "keelson:dns:node2", "back")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Mixed(), [
        ("an old front reaches a new kubelet, whose dns has a temporary certificate", old_control_plane),
        ("a new front reaches an old kubelet, and dns gets its own certificate", new_control_plane),
        ("that certificate still works after a rollback", rollback),
    ]))

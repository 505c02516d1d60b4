#!/usr/bin/env python3
# timeout: 1500
"""The steps of "If a disk is stolen" in docs/security/encryption-at-rest.md, for a worker and then for a control plane
node. Each credential on their disks works before, and not afterwards. Needs root."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
from pods import same, until  # noqa: E402

PAGE = "docs/security/encryption-at-rest.md"


class Nodes(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(5, control=3)
        self.shell = pages.Shell(self.dir)
        self.shell.env["KUBECONFIG"] = os.path.join(self.dir, "kubeconfig")

    def statuses(self, *credential: str | Path) -> set[str]:
        """What the remaining API servers respond; 000 if they refuse the connection."""
        return {subprocess.run(["curl", "-sk", "--noproxy", "*", "-m", "20", "-o", "/dev/null", "-w", "%{http_code}", *credential,
                                f"https://{self.host(name).api}/api"], capture_output=True, text=True).stdout
                for name in ("node1", "node2")}

    def works(self, *credential: str | Path) -> None:
        until(lambda: self.statuses(*credential), lambda statuses: statuses == {"200"})

    def is_refused(self, *credential: str | Path) -> None:
        until(lambda: self.statuses(*credential), lambda statuses: statuses <= {"401", "000"})

    def steal(self, name: str) -> Path:
        self.kill(name)
        self.shell.env["NODE"] = name
        return Path(self.host(name).data)


def the_cluster_starts(h: Nodes) -> None:
    pods.boot(h)
    until(lambda: pods.kubectl(h, "get", "members"), lambda members: members.count("Voter") == 2)
    shutil.copy(h.kubeconfig("node1"), h.shell.env["KUBECONFIG"])
    pods.apply(h, pods.pod("stays", nodeName="node4"))
    pods.wait_ready(h, "stays")


def a_workers_certificate_and_join_token_are_refused(h: Nodes) -> None:
    credentials: list[tuple[str | Path, ...]] = [("--cert", h.steal("node5") / "node/client.pem"),
                                                 ("-H", f"Authorization: Bearer {h.token}")]
    for credential in credentials:
        h.works(*credential)
    h.shell.run(PAGE, "1. Remove the node")
    for credential in credentials:
        h.is_refused(*credential)


def what_a_control_plane_nodes_keys_sign_is_refused(h: Nodes) -> None:
    token = h.kubectl("node3", "create", "token", "default").strip()
    keys = h.steal("node3") / "keys"
    subprocess.run(["openssl", "req", "-x509", "-CA", keys / "ca.crt", "-CAkey", keys / "ca.key", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:P-256", "-nodes", "-subj", "/O=system:masters/CN=somebody", "-addext",
                    "extendedKeyUsage=clientAuth", "-addext", "basicConstraints=CA:FALSE", "-keyout", "signed.key", "-out",
                    "signed.crt"], cwd=h.dir, check=True, capture_output=True)
    credentials: list[tuple[str | Path, ...]] = [("--cert", f"{h.dir}/signed.crt", "--key", f"{h.dir}/signed.key"),
                                                 ("-H", f"Authorization: Bearer {token}")]
    for credential in credentials:
        h.works(*credential)
    for heading in "1. Remove the node", "2. Rotate the cluster's keys", "3. Revoke the previous CA":
        h.shell.run(PAGE, heading)
    h.shell.check_all_run("tests/cluster/machine/stolen_disk_long.py")
    for credential in credentials:
        h.is_refused(*credential)


def the_rest_of_the_cluster_works(h: Nodes) -> None:
    until(lambda: h.shell.script("kubectl exec stays -- echo there"), lambda said: said == "there\n")
    same(h.shell.script("kubectl get pod stays -o jsonpath='{.status.containerStatuses[0].restartCount}'"), "0")
    h.shell.script("kubectl wait --for=condition=Ready nodes --all --timeout=2m")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Nodes(), [(step.__name__.replace("_", " "), step) for step in (
        the_cluster_starts, a_workers_certificate_and_join_token_are_refused, what_a_control_plane_nodes_keys_sign_is_refused,
        the_rest_of_the_cluster_works)]))

#!/usr/bin/env python3
# binary: shipped
"""A cluster is upgraded node by node: one of 0.1.0 with the built-in store, and one of the last release with an external
etcd. Its Ingress works at each stage, and a new stored format is used only where all nodes can read it. Needs root."""

import base64
import http.client
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import etcd  # noqa: E402
import hosts  # noqa: E402
from pods import boot, pod, same, thing, wait_ready  # noqa: E402
from released_build import LAST_RELEASE, RELEASE, release_build  # noqa: E402
from waiting import retry, until  # noqa: E402

STORE = sys.argv[1] if sys.argv[1:] else sys.exit(max(subprocess.call([__file__, store]) != 0 for store in ("built-in", "etcd")))
FROM = RELEASE if STORE == "built-in" else LAST_RELEASE
OLD, NEW = str(release_build(FROM) / "keelson"), os.environ["KEELSON"]
# What is in use at each stage. With etcd, the stored format also waits for workers.
ALL = {"proxy CA", "packed routes", "typed trials"}
AT_START = ALL - {"typed trials"} if STORE == "etcd" else set()
WITH_OLD_WORKER = AT_START if STORE == "etcd" else ALL - {"packed routes"}


def fetch(address: str) -> bytes:
    connection = http.client.HTTPConnection(address, timeout=5)
    connection.request("GET", "/7", headers={"Host": "web.test"})
    return connection.getresponse().read()


def has_packed_routes(h: hosts.Hosts) -> bool:
    return any(b'"packed"' in base64.b64decode(v) for s in h.api().list("secrets", "keelson-ingress") for v in s.get("data", {}).values())


def has_proxy_ca(h: hosts.Hosts) -> bool:
    data = h.api().get("configmap", "extension-apiserver-authentication", "kube-system")["data"]
    return bool(data["requestheader-client-ca-file"] != data["client-ca-file"])


def accepts_typed_trials(h: hosts.Hosts) -> bool:
    patch = '{"spec": {"trial": {"subject": "release", "request": "typed"}}}'
    return h.k("patch", "nodemachine/node1", "--type=merge", "--dry-run=server", "-p", patch, "-o=jsonpath={.spec.trial.request}",
               check=False) == "typed"


def check(h: hosts.Hosts, wanted: set[str]) -> None:
    probes = {"proxy CA": has_proxy_ca, "packed routes": has_packed_routes, "typed trials": accepts_typed_trials}
    until(lambda: {name for name, probe in probes.items() if probe(h)}, lambda found: found == wanted, 180)
    for host in h.hosts.values():
        retry(lambda: same(fetch(host.address), b"hello\n"))


def switch(h: hosts.Hosts, name: str, binary: str) -> None:
    def version() -> object:
        return h.api().get("node", name)["status"]["nodeInfo"]["osImage"]
    before = version()
    h.stop(name)
    h.install(binary)
    h.start(name)
    until(version, lambda now: now != before)


def start(h: hosts.Hosts) -> None:
    """the old release serves a large Ingress"""
    h.install(OLD)
    boot(h)
    web = pod("web", "echo hello >/tmp/7; exec httpd -f -h /tmp", nodeName="node2")
    web["metadata"]["labels"] = {"app": "web"}
    paths = [{"path": f"/{n}", "pathType": "Exact", "backend": {"service": {"name": "web", "port": {"number": 80}}}} for n in range(50)]
    ingress = thing("Ingress", "web", "networking.k8s.io/v1",
                    spec={"ingressClassName": "keelson", "rules": [{"host": "web.test", "http": {"paths": paths}}]})
    ingress["metadata"]["annotations"] = {"nginx.ingress.kubernetes.io/whitelist-source-range": ",".join(f"10.{n}.0.0/16" for n in range(200))}
    h.api().apply(web, thing("Service", "web", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}), ingress)
    wait_ready(h, "web")
    check(h, AT_START)


def control_plane(h: hosts.Hosts) -> None:
    """the control plane is upgraded"""
    switch(h, "node1", NEW)
    check(h, WITH_OLD_WORKER)


def worker(h: hosts.Hosts) -> None:
    """the worker is upgraded"""
    switch(h, "node2", NEW)
    check(h, ALL)


class EtcdHosts(hosts.Hosts):
    def lay_network(self) -> None:
        super().lay_network()
        self.url = f"http://{hosts.NETWORK}.1:2379"
        self.host("node1").options = []
        self.etcd = subprocess.Popen([etcd.find_tool("etcd", "etcd-server"), "--data-dir", f"{self.dir}/etcd", "--unsafe-no-fsync",
                                      "--listen-client-urls", self.url, "--advertise-client-urls", self.url], stderr=subprocess.DEVNULL)

    def write_config(self, name: str, text: str) -> None:
        if name == "node1":
            subprocess.run([self.binary, "config", "new", "--name", name, "--out", f"{self.dir}/ca"], check=True, capture_output=True)
            with open(f"{self.dir}/ca/keelson.yaml") as f:
                text += f.read().split("name: node1\n", 1)[1] + f"store: {{etcd: {{endpoints: ['{self.url}']}}}}\n"
        super().write_config(name, text)

    def down(self) -> None:
        self.etcd.kill()
        self.etcd.wait()
        super().down()


hosts.enter_namespace()
nodes = (EtcdHosts if STORE == "etcd" else hosts.Hosts)(2, control=1)
sys.exit(hosts.run(nodes, [(f"{STORE}: {step.__doc__}", step) for step in (start, control_plane, worker)]))

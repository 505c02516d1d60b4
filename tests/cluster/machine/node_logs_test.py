#!/usr/bin/env python3
"""Logs, configz and the support bundle of a node on a Linux host, with the commands of docs/operate/logs.md. Needs root."""

import base64
import concurrent.futures
import io
import json
import re
import subprocess
import sys
import tarfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
from pods import annotate, boot  # noqa: E402
from waiting import until  # noqa: E402

PAGE, REFERENCE, PROXY = "docs/operate/logs.md", "docs/reference/node-requests.md", "/api/v1/nodes/node1/proxy"
# Every value that starts with this must stay out of the bundle.
MARK = "plantedsecret"
CONFIG = f"""
backup: {{passphrase: {MARK}-passphrase}}
outbound: {{https_proxy: "http://user:{MARK}-proxy@{hosts.NETWORK}.1:3128"}}
registries: [{{host: registry.test, username: {MARK}-user, password: {MARK}-registry}}]
bgp: {{as: 64512, peers: [{{address: {hosts.NETWORK}.1, as: 64513, passive: true, password: {MARK}-bgp}}]}}
images:
  credential_providers:
    cloud: {{path: /bin/true, match_images: [provider.test], args: [{MARK}-argument], env: {{ID: {MARK}-environment}}}}
scheduler: {{extenders: [{{urlPrefix: "http://{hosts.NETWORK}.1:1/{MARK}-extender"}}]}}
pods:
  max_pods: 77
  eviction: {{hard: {{memory.available: 64Mi}}, soft: {{nodefs.available: 0.5%}}}}
  static_pods:
  - apiVersion: v1
    kind: Pod
    metadata: {{name: static, annotations: {{note: {MARK}-static-annotation}}}}
    spec:
      containers:
      - {{name: main, image: "busybox:latest", imagePullPolicy: Never, command: [sh, -c, "sleep 999; echo {MARK}-static-command"],
         env: [{{name: ID, value: {MARK}-static-environment}}]}}
"""


class Node(hosts.Hosts):
    shell: pages.Shell

    def raw(self, path: str) -> str:
        return self.k("get", "--raw", PROXY + path, check=False)

    def kubelet_status(self, path: str, token: str) -> str:
        """Of a request straight to the kubelet's port."""
        return subprocess.check_output(["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "--cacert",
                                        f"{self.host('node1').data}/keys/ca.crt", "-H", f"Authorization: Bearer {token}",
                                        f"https://{self.host('node1').address}:10250{path}"], text=True)

    def write_log(self, text: str) -> None:
        with open(self.host("node1").log, "a") as log:
            log.write(text)


def the_node_starts(n: Node) -> None:
    boot(n)
    n.shell = pages.Shell(n.dir)
    n.shell.env["KUBECONFIG"] = n.kubeconfig("node1")


def the_log_is_listed_and_queried(n: Node) -> None:
    n.write_log("warning node: first \033[2J\nanother program's line\nerror dns: second\n")
    assert "error dns: second\n" in n.shell.run(PAGE, "Read the log")
    output = n.shell.run(REFERENCE, "Read the log")
    assert "warning node: first \\x1b[2J\n" in output and '<a href="node.log">' in output, output
    whole = (n.shell.dir / "node1.log").read_text()
    assert "error dns: second\n" in whole and "another program" not in whole, whole
    assert n.raw("/logs/?query=kubelet&pattern=first") == "warning kubelet: first \\x1b[2J\n"
    assert n.raw("/logs?query=dns&pattern=^error&tailLines=1") == "error dns: second\n"
    assert re.match(r"\d{4}-\S+Z \w+ kernel: |.*the kernel's log is not available", n.raw("/logs/?query=kernel&tailLines=1"))


def errors_reach_kubectl(n: Node) -> None:
    for query, message in (("query=node&boot=-1", "earlier boots are not available on a Linux host"),
                           ("query=node&sinceTime=2026-01-01T00:00:00Z", "this log has no times"),
                           ("query=node&sinceTime=now", '(BadRequest): sinceTime: Invalid value: "now"'),
                           ("query=node&boot=1", "(NotAcceptable): boot: Invalid value: 1: must be less than 1"),
                           ("query=containerd", "log not found for containerd")):
        assert message in n.raw(f"/logs/?{query}"), n.raw(f"/logs/?{query}")
    assert "takes only GET" in n.k("delete", "--raw", PROXY + "/logs/all.log", check=False)


def a_large_log_reaches_several_readers_whole(n: Node) -> None:
    lines = "".join(f"info bgp: line {number} {'x' * 200}\n" for number in range(8000))
    n.write_log(lines)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert all(text == lines for text in pool.map(n.api().text, [PROXY + "/logs/?query=bgp&pattern=:+line"] * 8))


def configz_has_upstreams_shape(n: Node) -> None:
    text = n.shell.run(REFERENCE, "Read the kubelet's settings")
    config = json.loads(text)["kubeletconfig"]
    assert (config["maxPods"], config["clusterDNS"], config["cpuManagerPolicy"]) == (77, ["10.96.0.10"], "none"), config
    assert config["evictionHard"]["memory.available"] == "64Mi" and config["evictionSoft"] == {"nodefs.available": "0.5%"}, config
    assert config["systemReserved"]["memory"] == "128Mi" and MARK not in text, config


def components_describe_themselves(n: Node) -> None:
    accept = "application/json;g=config.k8s.io;v=v1beta1;as="
    for prefix, name, flag, value in (("", "kube-apiserver", "service-node-port-range", "30000-32767"), (PROXY, "kubelet", "max-pods", "77")):
        before, _, after = (n.api().text(prefix + path) for path in ("/metrics/slis", "/healthz", "/metrics/slis"))
        assert 'kubernetes_healthcheck{name="ping",type="healthz"} 1\n' in before and "process_start_time_seconds" in before, before
        first, second = map(int, re.findall(r'_total{name="ping",status="success",type="healthz"} (\d+)', before + after))
        assert second >= first + 2, after
        status = json.loads(n.api().request("GET", prefix + "/statusz", Accept=accept + "Statusz")[2])
        assert status["metadata"]["name"] == name and "/flagz" in status["paths"], status
        for path in status["paths"]:
            assert MARK not in n.api().text(prefix + path), path
        assert f"\n{flag}={value}\n" in n.api().text(prefix + "/flagz")
        assert json.loads(n.api().request("GET", prefix + "/flagz", Accept=accept + "Flagz")[2])["flags"][flag] == value
        assert n.api().request("GET", prefix + "/flagz", Accept="application/json")[0] == 406


def the_kubelets_port_asks_rbac(n: Node) -> None:
    paths = ("/logs/?query=node", "/configz", "/support-bundle")
    assert [n.kubelet_status(path, "nobody") for path in paths] == ["401"] * 3
    for subresource, expected in (("log", "200 403 403"), ("configz", "403 200 403"), ("proxy", "403 200 200")):
        n.k("create", "serviceaccount", subresource)
        n.k("create", "clusterrole", subresource, "--verb=get", f"--resource=nodes/{subresource}")
        n.k("create", "clusterrolebinding", subresource, f"--clusterrole={subresource}", f"--serviceaccount=default:{subresource}")
        token = n.k("create", "token", subresource).strip()
        statuses = " ".join(n.kubelet_status(path, token) for path in paths)
        assert statuses == expected, f"nodes/{subresource}: {statuses}"


def plant_secrets(n: Node) -> list[str]:
    """Returns those that cannot have the mark."""
    token = n.k("create", "token", "log").strip()
    n.k("create", "secret", "generic", "planted", f"--from-literal=value={MARK}-secret")
    annotate(n, "node", "node1", {"note": f"{MARK}-node-annotation"})
    script = (f"echo {MARK}-output; [ -e /once/ran ] || {{ touch /once/ran; echo {MARK}-message >/dev/termination-log; exit 3; }}; "
              "sleep 999; true")
    n.api().create({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "planted", "annotations": {"note": f"{MARK}-annotation"}},
        "spec": {"volumes": [{"name": "secret", "secret": {"secretName": "planted"}}, {"name": "once", "emptyDir": {}}],
                 "containers": [{"name": "main", "image": "busybox:latest", "imagePullPolicy": "Never", "command": ["sh", "-c", script],
                                 "env": [{"name": "ID", "value": f"{MARK}-variable"}],
                                 "volumeMounts": [{"name": "secret", "mountPath": "/secret"}, {"name": "once", "mountPath": "/once"}]}]}})
    until(lambda: n.api().get("pod", "planted")["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"], lambda seen: seen == 3)
    n.write_log(f"warning pull: https://user:{MARK}-url@registry.test Bearer {MARK}-bearer password={MARK}-logged {n.token} {token}\n")
    keys = [path.read_text(errors="replace") for path in Path(n.host("node1").data, "keys").glob("*.key")]
    admin = re.search(r"client-key-data: *(\S+)", Path(n.kubeconfig("node1")).read_text())
    assert keys and admin
    key_lines = [line for key in keys for line in key.splitlines() if len(line) > 40 and "-----" not in line]
    return [n.token.split(".")[1], token.split(".")[2], admin[1][100:160], base64.b64encode(f"{MARK}-secret".encode()).decode(),
            *key_lines]


def the_bundle_has_no_planted_secret(n: Node) -> None:
    secrets = [MARK, *plant_secrets(n)]
    n.shell.run(PAGE, "Collect a support bundle")
    with tarfile.open(fileobj=io.BytesIO((n.shell.dir / "node1-support.tar.gz").read_bytes())) as archive:
        files = {member.name.removeprefix("support-bundle/"): file.read().decode(errors="replace")
                 for member in archive if (file := archive.extractfile(member))}
    found = [(name, secret) for name, text in files.items() for secret in secrets if secret in text]
    assert not found, found
    assert "warning pull: https://[redacted]@registry.test" in files["logs/all.log"]
    assert json.loads(files["settings.json"])["pods"]["max_pods"] == 77
    assert any(condition["type"] == "Ready" for condition in json.loads(files["node.json"])["status"]["conditions"])
    pod = next(pod for pod in json.loads(files["pods.json"]) if pod["metadata"]["name"] == "planted")
    assert pod["containers"][0]["lastState"]["terminated"]["exitCode"] == 3, pod
    assert "\tcontrol\n" in files["processes.txt"] and "MemTotal" in files["proc/meminfo"] and json.loads(files["hardware.json"])
    assert "logs/boot-1/all.log: boot: earlier boots are not available" in files["notes.txt"], files["notes.txt"]
    n.shell.check_all_run(pages.LOGS)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Node(1, control=1, config=CONFIG), [(step.__name__.replace("_", " "), step) for step in (
        the_node_starts, the_log_is_listed_and_queried, errors_reach_kubectl, configz_has_upstreams_shape, components_describe_themselves,
        the_kubelets_port_asks_rbac, the_bundle_has_no_planted_secret, a_large_log_reaches_several_readers_whole)]))

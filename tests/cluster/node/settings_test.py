#!/usr/bin/env python3
"""Fully qualified names, labels, taints, API names, the node IP and manifests, on a control plane node and a worker.
Needs root."""

import base64
import json
import os
import socket
import ssl
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from pods import same  # noqa: E402
from waiting import retry, until  # noqa: E402

Json = dict[str, Any]
CONTROL, WORKER = "cp.lab.example", "w1.lab.example"
STORAGE_IP, SECRET = "198.51.100.2", "not for events!"


def item(api_version: str, kind: str, name: str, namespace: str = "", **rest: Any) -> Json:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **({"namespace": namespace} if namespace else {})}, **rest}


def crd(kind: str) -> Json:
    plural = kind.lower() + "s"
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    return item("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.test.example", spec={
        "group": "test.example", "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]})


def documents(*items: Json) -> str:
    return "".join(f"---\n{json.dumps(i, indent=1)}\n" for i in items)


MANIFESTS = {
    "backwards": documents(
        item("test.example/v1", "Widget", "w", "apps"), crd("Widget"), item("v1", "Namespace", "apps"),
        {"apiVersion": "v1", "kind": "List", "items": [item("rbac.authorization.k8s.io/v1", "ClusterRole", "a:b?c")]},
        item("v1", "ConfigMap", "large", data={f"key{i}": "x" * 50 for i in range(7500)})),
    "waiting": documents(item("test.example/v1", "Gadget", "g"), item("v1", "ConfigMap", "beside")),
    "typo": documents(item("v1", "ConfigMap", "typo", dta={"a": SECRET})),
    "wrong": documents(item("v1", "Service", "wrong", spec={"type": SECRET})),
}


def configure(h: hosts.Hosts, host: str, text: str) -> None:
    os.makedirs(h.host(host).dir, exist_ok=True)
    Path(h.host(host).config).write_text(text)


def node(h: hosts.Hosts, name: str) -> Json:
    return dict(h.api().get("node", name))


def wait_ip(h: hosts.Hosts, address: str) -> None:
    until(lambda: node(h, WORKER)["status"]["addresses"][0]["address"], lambda first: first == address)


def wait_event(h: hosts.Hosts, reason: str, text: str) -> None:
    until(lambda: [e["message"] for e in h.api().list("events") if e["reason"] == reason], lambda got: any(text in m for m in got))


def node_configuration(name: str, config: Json, **spec: Any) -> Json:
    return item("machine.keelson.dev/v1alpha1", "NodeConfiguration", name, spec={"config": config, **spec})


def roll_out(h: hosts.Hosts, configuration: Json, phase: str = "Applied") -> str:
    """Returns kubectl's warnings."""
    said = h.kubectl("node1", "apply", "--server-side", "-f", "-", input=json.dumps(configuration), check=False)
    expect("serverside-applied" in said, said)
    until(lambda: h.api().get("nodeconfiguration", configuration["metadata"]["name"]),
          lambda o: (o["status"]["observedGeneration"], o["status"]["phase"]) == (o["metadata"]["generation"], phase))
    return str(said)


def commands(h: hosts.Hosts) -> None:
    """commands refuse what a node only warns of, and keep the spelling of text when they rewrite a file"""
    for text, message in ("pods: {system_reserved: {memory: 512m}}", "as in 512Mi"), ("join: {token: }", "the value is empty"):
        result = subprocess.run([KEELSON, "config", "validate", "-"], input=text, capture_output=True, text=True)
        expect(result.returncode and message in result.stderr, result)
    given, written = Path(h.dir, "given.yaml"), Path(h.dir, "written.yaml")
    given.write_text("backup: {passphrase: 001234567012}\n")
    subprocess.run([KEELSON, "token", "create", "--kubeconfig", h.kubeconfig("node1"), "--name", "w2.lab.example",
                    "--config", given, "--out", written], check=True, capture_output=True)
    expect('passphrase: "001234567012"' in written.read_text(), written.read_text())


def up(h: hosts.Hosts) -> None:
    """nodes with fully qualified names register with their labels and taints, and the IP of the default route"""
    h.lay_network()
    for words in ("link add storage type veth peer name far", f"addr add {STORAGE_IP}/24 dev storage", "link set far up",
                  "link set storage up", "link add br0 type bridge", "addr flush dev eth0", "link set eth0 master br0",
                  f"addr add {h.host('node2').address}/24 dev br0", "link set br0 up", f"route add default via {hosts.NETWORK}.1"):
        h.inside("node2", "ip", *words.split())
    hosts.ip("route", "add", STORAGE_IP, "via", h.host("node2").address)
    h.inside("node1", "ip", "route", "add", STORAGE_IP, "via", h.host("node2").address)
    manifests = "".join(f"- name: {name}\n  content: |\n{textwrap.indent(content, '    ')}" for name, content in MANIFESTS.items())
    configure(h, "node1", f"name: {CONTROL}\nendpoint: {h.host('node1').api}\npods: {{system_reserved: {{memory: 512m}}}}\n"
                          f"api: {{cert_sans: [api.example, '*.api.example', 203.0.113.7]}}\nmanifests:\n{manifests}")
    h.start("node1")
    h.admit(h.token)
    configure(h, "node2", f"name: {WORKER}\nnode:\n  labels: {{rack: 010, gpu: true, old: , edited: a}}\n"
                          f"  taints: [dedicated=db:NoSchedule, startup:NoSchedule]\n{h.join_text('node2')}")
    h.start("node2", wait=False)
    for name in CONTROL, WORKER:
        retry(lambda: h.api().wait_condition("node", name, seconds=0))
    labels = node(h, WORKER)["metadata"]["labels"]
    same([labels[key] for key in ("kubernetes.io/hostname", "rack", "gpu", "old")], [WORKER, "010", "true", ""])
    until(lambda: node(h, WORKER)["spec"]["taints"], lambda got: got == [
        {"key": "dedicated", "value": "db", "effect": "NoSchedule"}, {"key": "startup", "effect": "NoSchedule"}])
    wait_ip(h, h.host("node2").address)
    until(lambda: node(h, CONTROL)["metadata"]["labels"], lambda got: "node-role.kubernetes.io/control-plane" in got)
    same([m["metadata"]["name"] for m in h.api().list("members")], [CONTROL])
    same(retry(lambda: h.api().text(f"/api/v1/nodes/{WORKER}/proxy/healthz")), "ok")
    expect("'memory': expected a unit like Mi" in h.log("node1", 10000), h.log("node1"))


def api_names(h: hosts.Hosts) -> None:
    """the API's certificate has the configured names, and no node gets one of them"""
    ca = json.loads(h.api().text("/api/v1/namespaces/kube-system/configmaps/kube-root-ca.crt"))["data"]["ca.crt"]
    context = ssl.create_default_context(cadata=ca)
    for name in "api.example", "eu.api.example", "203.0.113.7", CONTROL:
        with socket.create_connection((h.host("node1").address, hosts.API_PORT)) as connection:
            context.wrap_socket(connection, server_hostname=name).close()
    for number, san in enumerate(("DNS:api.example", "DNS:eu.api.example", "IP:203.0.113.7")):
        request = subprocess.run(
            ["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{h.dir}/key",
             "-subj", "/O=system:nodes/CN=system:node:api.example", "-addext", f"subjectAltName={san}"],
            capture_output=True, check=True).stdout
        csr = h.api().create(item("certificates.k8s.io/v1", "CertificateSigningRequest", f"san{number}", spec={
            "request": base64.b64encode(request).decode(), "signerName": "kubernetes.io/kubelet-serving",
            "usages": ["digital signature", "server auth"]}))
        h.api().update({**csr, "status": {"conditions": [{"type": "Approved", "status": "True"}]}}, "approval")
        until(lambda: h.api().get("certificatesigningrequest", f"san{number}")["status"],
              lambda status: "belongs to the API server" in str(status) and "certificate" not in status)


def manifests(h: hosts.Hosts) -> None:
    """manifests are applied in any order, wait for CRDs, and report failures without their content"""
    api = h.api()
    wait_event(h, "ManifestApplied", "manifest backwards")
    api.call("GET", "/apis/test.example/v1/namespaces/apps/widgets/w")
    api.get("clusterrole", "a:b?c")
    same(len(api.get("configmap", "large")["data"]), 7500)
    wait_event(h, "ManifestFailed", "manifest waiting: Gadget g: its kind and version are not served")
    api.delete("configmap", "beside")
    api.create(crd("Gadget"))
    wait_event(h, "ManifestFailed", "manifest wrong: Service wrong: Invalid")
    wait_event(h, "ManifestFailed", "manifest typo: ConfigMap typo: it has an unknown field")
    error = until(lambda: api.get("secret", "keelson-manifest-wrong", "kube-system")["data"]["error"])
    expect(SECRET in base64.b64decode(error).decode(), error)
    shown = json.dumps([api.list("events"), retry(lambda: api.get("nodemachine", CONTROL)["status"]["configuration"])])
    expect(SECRET not in shown + h.log("node1", 10000), "a manifest's content is shown")


def forbid_system_secrets(h: hosts.Hosts) -> None:
    admission = "admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["secrets"]}
    h.api().create(item("v1", "ResourceQuota", "none", "kube-system", spec={"hard": {"secrets": "0"}}))
    h.api().create(item(admission, "ValidatingAdmissionPolicy", "none", spec={
        "matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "request.namespace != 'kube-system'"}]}))
    h.api().create(item(admission, "ValidatingAdmissionPolicyBinding", "none", spec={"policyName": "none", "validationActions": ["Deny"]}))


def changed_manifests(h: hosts.Hosts) -> None:
    """each content is applied once despite a policy and a quota, nothing is pruned, and workers get none"""
    api = h.api()
    api.delete("configmap", "large")
    forbid_system_secrets(h)
    contents = {**MANIFESTS, "late": documents(item("v1", "ConfigMap", "late")),
                "wrong": documents(item("v1", "Secret", "corrected", stringData={"a": SECRET}))}
    roll_out(h, node_configuration("manifests", {"manifests": [{"name": n, "content": c} for n, c in contents.items()]}))
    wait_event(h, "ManifestApplied", "manifest wrong")
    wait_event(h, "ManifestApplied", "manifest waiting")
    wait_event(h, "ManifestFailed", "manifest late: cannot keep its record")
    same(api.find("configmap", "late"), None)
    api.delete("resourcequota", "none", namespace="kube-system")
    wait_event(h, "ManifestApplied", "manifest late")
    api.delete("validatingadmissionpolicy", "none")
    api.get("secret", "corrected")
    api.call("GET", "/apis/test.example/v1/namespaces/default/gadgets/g")
    same([api.find("configmap", "large"), api.find("configmap", "beside")], [None, None])
    expect("error" not in api.get("secret", "keelson-manifest-wrong", "kube-system")["data"], "the error stays")
    expect(SECRET not in api.text(f"/apis/machine.keelson.dev/v1alpha1/nodemachines/{WORKER}/layers"), "the worker gets manifests")
    invalid: dict[str, Json] = {"manifests[0].content": {"manifests": [{"name": "a", "content": "kind: Pod"}]},
                                "needs quotes": {"backup": {"passphrase": 123456789012}},
                                "pods.system_reserved.memory": {"pods": {"system_reserved": {"memory": "512m"}}}}
    for message, config in invalid.items():
        said = h.kubectl("node1", "create", "-f", "-", input=json.dumps(node_configuration("bad", config)), check=False)
        expect("is invalid" in said and message in said, said)


def changed_node(h: hosts.Hosts) -> None:
    """a NodeConfiguration changes labels and the node IP, keeps what others changed, and reports taints"""
    h.api().patch("node", WORKER, {"metadata": {"labels": {"edited": "b"}},
                                   "spec": {"taints": [{"key": "dedicated", "value": "db", "effect": "NoSchedule"}]}})
    section = {"labels": {"rack": "7", "gpu": "true", "edited": "a"}, "taints": ["startup:NoSchedule", "new=1:NoSchedule"]}
    config = {"node": section, "network": {"node_ip": "198.51.100.0/24"}}
    said = roll_out(h, node_configuration("worker", config, nodeName=WORKER))
    expect("only when it registers" in said, said)
    labels = node(h, WORKER)["metadata"]["labels"]
    same([labels.get(key) for key in ("rack", "gpu", "old", "edited")], ["7", "true", None, "b"])
    wait_event(h, "TaintsNotApplied", f"kubectl taint --overwrite node {WORKER} new=1:NoSchedule dedicated=db:NoSchedule-")
    wait_ip(h, STORAGE_IP)
    for key, warned in ("old", True), ("rack", False), ("kubernetes.io/hostname", False), ("node-role.kubernetes.io/db", False):
        selecting = node_configuration("selecting", {"node": {"labels": {"rack": "7"}}}, nodeSelector={"matchLabels": {key: "7"}})
        said = h.kubectl("node1", "create", "--dry-run=server", "-f", "-", input=json.dumps(selecting), check=False)
        expect("created" in said and ("in a loop" in said) == warned, said)
    h.api().delete("nodeconfiguration", "worker")
    wait_ip(h, h.host("node2").address)


def kept_ip(h: hosts.Hosts) -> None:
    """a node keeps its IP when the default route moves or its addresses change places, and so does one of an earlier release"""
    def restart(gateway: str, addresses: list[str]) -> None:
        h.inside("node2", "ip", "route", "replace", "default", "via", gateway)
        h.api().patch("node", f"{WORKER}/status", {"status": {"addresses": None}})
        h.start("node2", wait=False)
        until(lambda: [a["address"] for a in node(h, WORKER)["status"]["addresses"]], lambda got: got == [*addresses, WORKER])

    h.stop("node2")
    own = h.host("node2").address  # it becomes the second address of its subnet
    h.inside("node2", "sh", "-ec", f"ip -4 addr flush dev br0; ip addr add {hosts.NETWORK}.99/24 dev br0; ip addr add {own}/24 dev br0")
    restart("198.51.100.1", [h.host("node2").address, STORAGE_IP])
    h.stop("node2")
    Path(h.host("node2").data, "node-interface").unlink()
    h.inside("node2", "sh", "-ec", f"ip -4 addr flush dev br0; ip addr add {own}/24 dev br0")
    restart(f"{hosts.NETWORK}.1", [STORAGE_IP, h.host("node2").address])


hosts.enter_namespace()
STEPS = [up, commands, api_names, manifests, changed_manifests, changed_node, kept_ip]
sys.exit(hosts.run(hosts.Hosts(2, control=1), [(step.__doc__, step) for step in STEPS]))

#!/usr/bin/env python3
"""Three control plane nodes and a worker keep working while a fail-closed webhook hangs. Needs root."""

import os
import socket
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, boot, pod, same, thing, until  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

SURVIVORS = ["node2", "node3"]
WORKER = "node4"
PORT = 9443


def webhook(name: str, groups: list[str], resources: list[str], **more: Any) -> Object:
    """Its server accepts connections and never responds."""
    return thing("ValidatingWebhookConfiguration", name, "admissionregistration.k8s.io/v1", webhooks=[{
        "name": f"{name}.example.com", "clientConfig": {"url": f"https://{hosts.NETWORK}.1:{PORT}/"},
        "rules": [{"apiGroups": groups, "apiVersions": ["*"], "operations": ["*"], "resources": resources}],
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "failurePolicy": "Fail", "timeoutSeconds": 15, **more}])


def health(h: hosts.Hosts, at: str) -> str:
    command = [h.binary, "health", "--kubeconfig", h.kubeconfig("node1"), "--server", f"https://{h.host(at).api}"]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=DEADLINE).stdout


def roles(h: hosts.Hosts) -> dict[str, str]:
    return {m["metadata"]["name"]: m.get("status", {}).get("role") for m in h.api("node2").list("members")}


def engine_nodes(h: hosts.Hosts) -> list[str]:
    return [p["spec"]["nodeName"] for p in h.api("node2").list("pods", "engine")
            if p["status"]["phase"] == "Running" and "deletionTimestamp" not in p["metadata"]]


def install(h: hosts.Hosts) -> None:
    boot(h)
    api = h.api()
    until(lambda: sorted(roles(h).values(), key=str) == ["Leader", "Voter", "Voter"])
    template = pod("engine", nodeName=None, nodeSelector={"engine": "yes"}, tolerations=[
        {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}])
    api.create(thing("Namespace", "engine"))
    api.create(thing("Deployment", "engine", "apps/v1", metadata={"name": "engine", "namespace": "engine"}, spec={
        "selector": {"matchLabels": {"app": "engine"}}, "template": {key: template[key] for key in ("metadata", "spec")}}))
    for name in "node1", "node2":
        api.patch("node", name, {"metadata": {"labels": {"engine": "yes"}}})
        until(lambda: engine_nodes(h) == ["node1"])
    api.delete("clusterrole", "system:heapster")
    others = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["engine", "kube-system"]}
    api.create(webhook("engine", ["*"], ["configmaps", "pods", "namespaces", "services", "serviceaccounts", "endpoints", "endpointslices",
                                         "clusterroles", "members/*", "keyrotations/status"], namespaceSelector={"matchExpressions": [others]}))


def power_cut(h: hosts.Hosts) -> None:
    for name in h.hosts:
        h.kill(name)
    for name in SURVIVORS:
        h.start(name, wait=False)
    for name in SURVIVORS:
        h.wait_ready(name)
    api = h.api("node2")
    until(lambda: [e["addresses"][0] for e in api.get("endpointslice", "kubernetes")["endpoints"]],
          lambda found: found == [h.host(name).address for name in SURVIVORS])
    api.wait_condition("node", "node1", status="Unknown", seconds=2 * DEADLINE)
    until(lambda: engine_nodes(h) == ["node2"])


def health_names_the_members(h: hosts.Hosts) -> None:
    def check(at: str) -> None:
        leader = next(name for name, role in roles(h).items() if role == "Leader")
        text = health(h, at)
        expect(f"Problem: member {leader}: the default object clusterroles/system:heapster" in text and "engine.example.com" in text, text)
        same([line.split()[2] for line in text.splitlines() if "not connected" in line], ["node1"])
    for name in SURVIVORS:
        retry(lambda: check(name))


def join_with_a_new_token(h: hosts.Hosts) -> None:
    h.api("node2").delete("node", WORKER)
    h.token = "newone.0123456789abcdef"
    h.admit(h.token, "node2")
    h.wipe(WORKER)
    h.write_config(WORKER, h.join_text(WORKER))
    h.start(WORKER)


def node_returns(h: hosts.Hosts) -> None:
    api, label = h.api("node2"), "kubernetes.io/hostname"
    api.patch("node", "node1", {"metadata": {"labels": {label: None}}})
    api.create(webhook("nodes", [""], ["nodes"]))
    h.start("node1")
    api.wait_condition("node", "node1")
    until(lambda: health(h, "node2"), lambda text: "PATCH /api/v1/nodes/node1 by system:node:node1" in text)
    api.delete("validatingwebhookconfiguration", "nodes")
    until(lambda: label in api.get("node", "node1")["metadata"]["labels"])


def rotate_ca(h: hosts.Hosts) -> None:
    api = h.api("node2")
    api.create(thing("KeyRotation", "ca", "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"]}))
    api.wait_condition("keyrotation", "ca", "CARotated", seconds=3 * DEADLINE)
    until(lambda: api.get("configmap", "kube-root-ca.crt")["data"]["ca.crt"] == api.text("/trust-bundle"))


def recover(h: hosts.Hosts) -> None:
    h.api("node2").delete("validatingwebhookconfiguration", "engine")
    for name in h.controls:
        until(lambda: health(h, name), lambda text: "The cluster is healthy" in text)
    until(lambda: h.api("node2").find("clusterrole", "system:heapster"))


if __name__ == "__main__":
    hosts.enter_namespace()
    with socket.create_server(("", PORT)):
        sys.exit(hosts.run(hosts.Hosts(4, control=3), [
            ("a policy engine runs on node1", install),
            ("its pod is replaced if node1 stays off after a power cut", power_cut),
            ("every member's health names the lost member and the rejected object", health_names_the_members),
            ("a worker joins with a new token", join_with_a_new_token),
            ("a node becomes Ready although its labels are rejected", node_returns),
            ("the CA is rotated and published", rotate_ca),
            ("the cluster is healthy once the webhook is gone", recover)]))

#!/usr/bin/env python3
"""A worker with an external cloud provider, beside a node without one. The test is the cloud controller manager, and
makes its writes as that does. Needs root."""

import json
import os
import sys
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import annotate, events, inside, label  # noqa: E402
from waiting import until  # noqa: E402

TAINT = {"key": "node.cloudprovider.kubernetes.io/uninitialized", "value": "true", "effect": "NoSchedule"}
FIRST, OWN, MOVED, PUBLIC = (f"{hosts.NETWORK}.{n}" for n in (11, 12, 22, 112))
REPORTED = [{"type": "ExternalIP", "address": PUBLIC}, {"type": "Hostname", "address": "vm.cloud.test"}]
AS = "--as=system:serviceaccount:kube-system:"


def becomes(look: Callable[[], object], wanted: object) -> None:
    until(look, lambda seen: seen == wanted, what=repr(wanted))


class Cloud(hosts.Hosts):
    def write_config(self, name: str, text: str) -> None:
        super().write_config(name, text + ("cloud: {provider: external}\n" if name == "node2" else ""))

    def get(self, what: str) -> Any:
        return self.api().get(*what.split("/"))

    def patch(self, what: str, body: object, *more: str) -> None:
        self.k("patch", what, "--type=merge", "-p", json.dumps(body), *more)

    def put_status(self, path: str, account: str, status: dict[str, object], **metadata: object) -> None:
        """kubectl's patch would read the status first, which the account may not."""
        one = json.loads(self.api().text(path))
        del one["metadata"]["resourceVersion"]
        one["metadata"].update(metadata)
        one["status"].update(status)
        self.kubectl("node1", "replace", "--raw", path + "/status", "-f", "-", AS + account, input=json.dumps(one))

    def balancer(self) -> list[str]:
        return [e["ip"] for e in self.get("service/door")["status"]["loadBalancer"].get("ingress", [])]


def its_node_registers_with_the_taint_and_its_ip(h: Cloud) -> None:
    h.up()
    for name in h.hosts:
        h.api().wait_condition("node", name, "PodRoutesReady")
    node = h.get("node/node2")
    expect(TAINT in node["spec"]["taints"] and "providerID" not in node["spec"], node["spec"])
    expect(node["metadata"]["annotations"]["alpha.kubernetes.io/provided-node-ip"] == OWN, node["metadata"])
    expect(node["status"]["addresses"][0] == {"type": "InternalIP", "address": OWN}, node["status"]["addresses"])
    expect(TAINT not in h.get("node/node1")["spec"].get("taints", []), "node1 has the taint")


def pods_wait_for_the_cloud_and_get_its_address(h: Cloud) -> None:
    h.load_images()
    image = next(n for i in reported_images(h) for n in i["names"] if "busybox" in n and "@" not in n)
    h.k("run", "p", "--image", image, "--image-pull-policy=Never", "--overrides",
        json.dumps({"spec": {"nodeSelector": {"kubernetes.io/hostname": "node2"}}}), "--command", "--", "sleep", "1000")
    becomes(lambda: "untolerated taint" in events(h, "p"), True)
    h.inside("node2", "ip", "addr", "add", f"{PUBLIC}/32", "dev", "eth0")
    h.patch("node/node2", {"spec": {"providerID": "example://2", "taints": None}}, AS + "node-controller")
    h.api().wait_condition("pod", "p")
    h.put_status("/api/v1/nodes/node2", "node-controller", {"addresses": REPORTED})
    becomes(lambda: h.get("pod/p")["status"]["hostIP"], PUBLIC)
    until(lambda: inside(h, "p", "echo here") == "here\n", what="the kubelet at its ExternalIP")


def reported_images(h: Cloud) -> Any:
    becomes(lambda: "busybox" in str(h.get("node/node2")["status"].get("images")), True)
    return h.get("node/node2")["status"]["images"]


def load_balancers_are_the_clouds(h: Cloud) -> None:
    h.k("create", "service", "loadbalancer", "door", "--tcp=81")
    becomes(h.balancer, [FIRST])
    label(h, "node", "node1", {"node.kubernetes.io/exclude-from-external-load-balancers": ""})
    becomes(lambda: "Left to the cloud controller manager" in events(h), True)
    annotate(h, "namespace", "kube-system", {"keelson.dev/node-load-balancers": "always"})
    becomes(h.balancer, [PUBLIC])
    status: dict[str, object] = {
        "loadBalancer": {"ingress": [{"ip": "192.0.2.8", "ipMode": "Proxy", "ports": [{"port": 81, "protocol": "TCP"}]}]}}
    h.put_status("/api/v1/namespaces/default/services/door", "service-controller", status,
                 finalizers=["service.kubernetes.io/load-balancer-cleanup"])
    becomes(lambda: h.get("service/door")["status"], status)


def a_move_changes_routes_but_not_what_the_cloud_wrote(h: Cloud) -> None:
    h.stop("node2")
    h.move("node2", MOVED)
    h.write_config("node2", h.join_text("node2"))
    h.start("node2")
    becomes(lambda: f"via {MOVED}" in h.inside("node1", "ip", "route").stdout, True)
    h.stop("node2")
    h.patch("node/node2", {"status": {"conditions": None}}, "--subresource=status")
    h.start("node2")
    h.api().wait_condition("node", "node2")  # so it has reported since
    node = h.get("node/node2")
    expect(node["metadata"]["annotations"]["alpha.kubernetes.io/provided-node-ip"] == MOVED, node["metadata"])
    expect(node["status"]["addresses"] == REPORTED, node["status"]["addresses"])
    expect(node["spec"]["providerID"] == "example://2" and TAINT not in node["spec"].get("taints", []), node["spec"])


def without_the_provider_the_node_owns_its_addresses_again(h: Cloud) -> None:
    h.stop("node2")
    hosts.Hosts.write_config(h, "node2", h.join_text("node2") + "cloud: {provider_id: 'example://other'}\n")
    h.start("node2")
    becomes(lambda: h.get("node/node2")["status"]["addresses"][0]["address"], MOVED)
    expect("alpha.kubernetes.io/provided-node-ip" not in h.get("node/node2")["metadata"]["annotations"], "the annotation is left")
    becomes(lambda: "ProviderIDMismatch" in events(h), True)
    h.api().delete("node", "node2")
    h.stop("node2")
    h.start("node2")
    becomes(lambda: h.get("node/node2")["spec"]["providerID"], "example://other")


hosts.enter_namespace()
sys.exit(hosts.run(Cloud(2, control=1), [(step.__name__.replace("_", " "), step) for step in (
    its_node_registers_with_the_taint_and_its_ip, pods_wait_for_the_cloud_and_get_its_address, load_balancers_are_the_clouds,
    a_move_changes_routes_but_not_what_the_cloud_wrote, without_the_provider_the_node_owns_its_addresses_again)]))

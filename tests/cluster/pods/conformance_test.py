#!/usr/bin/env python3
"""What sig-node has added to upstream's conformance suite since 1.28. The specs on resizing, pod-level resources and
image volumes need cgroups or a registry: tests/boot/containers has them."""
import http.client
import json
import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import control  # noqa: E402
import host_node  # noqa: E402
from pods import Object, pod, same, thing, until  # noqa: E402
from waiting import DEADLINE  # noqa: E402

PODS = "/api/v1/namespaces/default/pods"
Node = host_node.HostNode


def create(n: Node, *objects: Object) -> None:
    for item in objects:
        n.api.create(item)


def patch(n: Node, path: str, body: Object) -> int:
    """The generation after it."""
    status, _, text = n.request("PATCH", path, json.dumps(body), Content_Type="application/strategic-merge-patch+json")
    control.expect(status == 200, text)
    return int(json.loads(text)["metadata"].get("generation", 0))


def observed(n: Node, name: str, generation: int) -> None:
    until(lambda: n.json("pod", name)["status"], lambda s: (s.get("observedGeneration"), s["phase"]) == (generation, "Running"))


def environment(n: Node) -> None:
    n.start()
    n.load_images()
    prefixes = ("p-", "1.", "_-@ ")
    create(n, thing("ConfigMap", "map", data={"1-key": "old"}), thing("Secret", "secret", stringData={"2.key": "hidden"}))
    n.k("replace", "-f", "-", input=json.dumps(thing("ConfigMap", "map", data={"1-key": "new"})))
    sources = [{"prefix": p, ref: {"name": name}} for p in prefixes for ref, name in (("configMapRef", "map"), ("secretRef", "secret"))]
    create(n, pod("env", nodeName="", restartPolicy="Never", container={
        "command": ["env"], "envFrom": sources, "env": [{"name": "IPS", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIPs"}}}]}))
    wanted = {f"IPS={host_node.LINK}", *(p + rest for p in prefixes for rest in ("1-key=new", "2.key=hidden"))}
    until(lambda: set(n.api.logs("env").splitlines()), wanted.issubset)


def generations(n: Node) -> None:
    one = pod("counted", nodeName="", terminationGracePeriodSeconds=1)
    one["metadata"].update(generation=100, finalizers=["example.com/hold"])
    create(n, one)
    observed(n, "counted", 1)
    changes: list[tuple[Object, int]] = [
        ({"metadata": {"annotations": {"a": "b"}, "generation": 7}}, 1),
        ({"spec": {"tolerations": [*n.json("pod", "counted")["spec"]["tolerations"], {"key": "k", "operator": "Exists"}]}}, 2),
        ({"spec": {"containers": [{"name": "c", "image": "web:v1"}]}}, 3), ({"spec": {"activeDeadlineSeconds": 5000}}, 4)]
    for change, generation in changes:
        same(patch(n, f"{PODS}/counted", change), generation)
        observed(n, "counted", generation)
    api = http.client.HTTPSConnection("127.0.0.1", n.port, context=n.tls(), timeout=DEADLINE)
    for generation in range(5, 501):
        api.request("PATCH", f"{PODS}/counted", json.dumps({"spec": {"activeDeadlineSeconds": 5000 - generation}}),
                    {"Content-Type": "application/merge-patch+json"})
        same(json.load(api.getresponse())["metadata"].get("generation"), generation)
    observed(n, "counted", 500)
    same(json.loads(n.request("DELETE", f"{PODS}/counted")[2])["metadata"]["generation"], 501)
    patch(n, f"{PODS}/counted", {"metadata": {"finalizers": None}})
    until(lambda: n.request("GET", f"{PODS}/counted")[0], lambda status: status == 404)


def node_lifecycle(n: Node) -> None:
    create(n, thing("Node", "made-up", spec={"unschedulable": True}))
    patch(n, "/api/v1/nodes/made-up", {"metadata": {"labels": {"step": "patched"}}})
    same(n.k("get", "nodes", "-l", "step=patched", "-o", "name"), "node/made-up\n")

    def update() -> Any:
        node = n.json("node", "made-up")
        node["metadata"]["labels"]["step"] = "updated"
        return json.loads(n.k("replace", "-f", "-", "-o", "json", input=json.dumps(node)))
    until(update, lambda node: node["metadata"]["labels"]["step"] == "updated")
    n.api.delete("node", "made-up")
    same(n.request("GET", "/api/v1/nodes/made-up")[0], 404)


def streamed_lists(n: Node) -> None:
    """Their verbs and patches are in tests/cluster/api/every_kind_test.py."""
    query = "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan"
    for kinds in ("deviceclasses", "resourceclaims", "resourceclaimtemplates", "resourceslices", "devicetaintrules"):
        api = http.client.HTTPSConnection("127.0.0.1", n.port, context=n.tls(), timeout=DEADLINE)
        api.request("GET", f"/apis/resource.k8s.io/v1/{kinds}?{query}")
        same(json.loads(api.getresponse().readline())["object"]["metadata"]["annotations"], {"k8s.io/initial-events-end": "true"})
        api.close()


if __name__ == "__main__":
    host_node.enter_namespace()
    control.run(Node(), [
        ("a replaced ConfigMap, prefixes of every sign, and the node's addresses reach the environment", environment),
        ("generation counts changes of the spec and the deletion; the kubelet follows to 500", generations),
        ("a Node goes through its life", node_lifecycle),
        ("the kinds of dynamic resource allocation are listed as streams", streamed_lists),
    ])

"""Pods of busybox on nodes of hosts.py, for tests of the kubelet."""

import json
from typing import Any, Callable

import cluster
import host_node
import hosts
from control import expect

Object = dict[str, Any]
# For pod(): it sees the node's processes and links, and its files below /host.
INSPECTOR: Object = {
    "volume": {"hostPath": {"path": "/"}}, "hostNetwork": True, "hostPID": True, "priorityClassName": "system-node-critical",
    "container": {"securityContext": {"privileged": True},
                  "volumeMounts": [{"name": "v", "mountPath": "/host", "mountPropagation": "HostToContainer"}]}}


def boot(h: hosts.Hosts) -> None:
    h.up()
    host_node.load_images(h.binary, h.kubeconfig("node1"), h.dir)


def kubectl(h: hosts.Hosts, *words: str, **options: Any) -> str:
    return str(h.kubectl("node1", *words, **options))


def get(h: hosts.Hosts, *words: str) -> Object:
    return dict(json.loads(kubectl(h, "get", *words, "-o", "json")))


def apply(h: hosts.Hosts, *objects: Object) -> None:
    kubectl(h, "apply", "--validate=false", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def pod(name: str, script: str = "sleep 10000", volume: Object | None = None,
        container: Object | None = None, **spec: Any) -> Object:
    """On the worker, unless nodeName says otherwise. The volume lies at /v."""
    one = {"name": "c", "image": "busybox:latest", "imagePullPolicy": "Never", "command": ["sh", "-c", script],
           "volumeMounts": [{"name": "v", "mountPath": "/v"}] if volume else [], **(container or {})}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
            "spec": {"nodeName": "node2", "terminationGracePeriodSeconds": 0, "containers": [one],
                     "volumes": [{"name": "v", **volume}] if volume else [], **spec}}


def wait_ready(h: hosts.Hosts, *names: str) -> None:
    kubectl(h, "wait", "--for=condition=Ready", "--timeout=90s", "pod", *names, timeout=100)


def inside(h: hosts.Hosts, name: str, script: str) -> str:
    return kubectl(h, "exec", name, "--", "sh", "-c", script)


def until(read: Callable[[], Any], good: Callable[[Any], Any], seconds: int = 90,
          also: tuple[type[Exception], ...] = ()) -> Any:
    """What was read, once it is good. also: more errors that mean "not yet"."""
    def look() -> Any:
        seen = read()
        expect(good(seen), f"still {seen}")
        return seen
    return cluster.retry(look, seconds, errors=cluster.NOT_YET + also)


def wait_event(h: hosts.Hosts, name: str, text: str) -> None:
    until(lambda: kubectl(h, "get", "events", f"--field-selector=involvedObject.name={name}"), lambda said: text in said)


def wait_status(h: hosts.Hosts, name: str, text: str) -> Object:
    """The pod's status, once its JSON has the text."""
    return dict(until(lambda: get(h, "pod", name)["status"], lambda status: text in json.dumps(status)))


def helper(name: str, script: str, **more: Any) -> Object:
    """Another container for a pod that has a volume."""
    return {**pod("", script, {"emptyDir": {}})["spec"]["containers"][0], "name": name, **more}


def thing(kind: str, name: str, version: str = "v1", **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def same(got: Any, wanted: Any) -> None:
    expect(got == wanted, f"{got!r} in place of {wanted!r}")

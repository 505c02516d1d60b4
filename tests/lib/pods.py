"""Pods of busybox on the nodes of any bed, for tests of the kubelet."""

import json
from typing import Any

import hosts
import pod_exec
from api_client import ALL_NAMESPACES, Api
from beds import Bed
from control import expect
from waiting import until

Object = dict[str, Any]
Cluster = Bed | Api
# For a container: PID 1 ignores SIGTERM unless it has a handler, and even a grace period of 0 leaves it two seconds.
STOP_AT_ONCE: Object = {"lifecycle": {"stopSignal": "SIGKILL"}}
# For pod(): it sees the node's processes and links, and its files below /host.
INSPECTOR: Object = {
    "volume": {"hostPath": {"path": "/"}}, "hostNetwork": True, "hostPID": True, "priorityClassName": "system-node-critical",
    "container": {"securityContext": {"privileged": True},
                  "volumeMounts": [{"name": "v", "mountPath": "/host", "mountPropagation": "HostToContainer"}]}}


def client(h: Cluster) -> Api:
    return h if isinstance(h, Api) else h.api()


def boot(h: hosts.Hosts) -> None:
    h.up()
    for name in h.hosts if h.joined else ["node1"]:
        if "--role" not in h.host(name).options:
            h.api().wait_condition("node", name)
    h.load_images()


def kubectl(h: hosts.Hosts, *words: str, **options: Any) -> str:
    return str(h.kubectl("node1", *words, **options))


def get(h: Cluster, resource: str, name: str = "", namespace: str = "default", **query: Any) -> Object:
    """Without a name, the list."""
    return client(h).get(resource, name, namespace, **query) if name else {"items": client(h).list(resource, namespace, **query)}


def apply(h: Cluster, *objects: Object) -> None:
    client(h).apply(*objects)


def label(h: Cluster, resource: str, name: str, labels: Object) -> None:
    """None removes one."""
    client(h).patch(resource, name, {"metadata": {"labels": labels}})


def annotate(h: Cluster, resource: str, name: str, annotations: Object) -> None:
    client(h).patch(resource, name, {"metadata": {"annotations": annotations}})


def stop_settings(script: str, spec: Object) -> Object:
    """For a container that has no use for SIGTERM: it sets no trap, and its pod asks for no grace period."""
    return {} if "trap " in script or spec.get("terminationGracePeriodSeconds") else STOP_AT_ONCE


def shell(name: str, script: str = "sleep 10000", **more: Any) -> Object:
    """A container, which may also be an init container."""
    return {"name": name, "image": "busybox:latest", "imagePullPolicy": "Never", "command": ["sh", "-c", script], **more}


def pod(name: str, script: str = "sleep 10000", volume: Object | None = None,
        container: Object | None = None, **spec: Any) -> Object:
    """On the worker, unless nodeName says otherwise. The volume lies at /v."""
    one = {**shell("c", script), **stop_settings(script, spec),
           "volumeMounts": [{"name": "v", "mountPath": "/v"}] if volume else [], **(container or {})}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
            "spec": {"nodeName": "node2", "terminationGracePeriodSeconds": 0, "containers": [one],
                     "volumes": [{"name": "v", **volume}] if volume else [], **spec}}


def wait_ready(h: Cluster, *names: str) -> None:
    for name in names:
        client(h).wait_condition("pod", name)


def inside(h: Cluster, name: str, script: str, container: str = "") -> str:
    return pod_exec.run(client(h), name, "sh", "-c", script, container=container)


def events(h: Cluster, name: str = "", **fields: str) -> str:
    """Of the objects with that name, or of all: a line "TYPE REASON kind/NAME MESSAGE" for each."""
    selector = ",".join(f"{key}={value}" for key, value in {"involvedObject.name": name, **fields}.items() if value)
    return "".join(f"{e['type']} {e['reason']} {e['involvedObject']['kind'].lower()}/{e['involvedObject']['name']} {e['message']}\n"
                   for e in client(h).list("events", ALL_NAMESPACES, fieldSelector=selector))


def wait_event(h: Cluster, name: str, text: str) -> None:
    until(lambda: events(h, name), lambda said: text in said, what=f"{text!r} about {name}")


def wait_status(h: Cluster, name: str, text: str) -> Object:
    """The pod's status, once its JSON has the text."""
    return dict(until(lambda: get(h, "pod", name)["status"], lambda status: text in json.dumps(status)))


def helper(name: str, script: str, **more: Any) -> Object:
    """Another container for a pod that has a volume."""
    return {**shell(name, script), "volumeMounts": [{"name": "v", "mountPath": "/v"}], **more}


def thing(kind: str, name: str, version: str = "v1", **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def same(got: Any, wanted: Any) -> None:
    expect(got == wanted, f"{got!r} in place of {wanted!r}")

"""Scenes whose lists refer to each other, with pods that run, DNS queries and ingress requests."""

import dataclasses
import socket
import struct

import name_servers
from api_client import Api, Object
from fields import Field, written
from scenes import CONTAINER, NODE, PENDING, POD, PORTS, Scene, ingress, merged, request_page, thing
from values import BACKEND
from waiting import DEADLINE, until

FIRST, SRV = "spec containers 0 ", 33
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
SELECTOR = {"matchLabels": {"app": "it"}}
NAMED_PORTS = [{"name": "p<i>", "port": "<n>"}]


def scene(objects: list[Object], fields: list[Field]) -> Scene:
    return Scene({item["kind"]: item for item in objects}, "^$", fields, idle_seconds=0.12)


def pod(spec: Object) -> Object:
    return thing("v1", "Pod", metadata={"labels": {"app": "it"}}, spec=spec)


def wait_for_container(api: Api) -> None:
    def is_decided(status: Object) -> bool:
        containers = status.get("containerStatuses", [])
        return bool(containers) and containers[0]["state"].get("waiting", {}).get("reason") != "ContainerCreating"
    until(lambda: api.get("pod", "it")["status"], is_decided, what="the start or failure of the container")


def query_names(api: Api) -> None:
    server = api.get("service", "kube-dns", "kube-system")["spec"]["clusterIP"]
    with socket.create_connection((server, 53), 5 * DEADLINE) as connection, connection.makefile("rb") as stream:
        for kind in (name_servers.A, SRV):
            query = name_servers.query("it.default.svc.cluster.local", kind=kind)
            connection.sendall(struct.pack("!H", len(query)) + query)
            stream.read(struct.unpack("!H", stream.read(2))[0])


def running() -> Scene:
    key = {"name": "it", "items": [{"key": "k", "path": "f<i>"}]}
    volumes = [{"name": "p", "projected": {"sources": []}}, {"name": "v"}]
    fields: dict[str, Object] = {
        "env-from": {FIRST + "envFrom": [{"configMapRef": {"name": "it"}}]},
        "projected-keys": {"spec volumes 0 projected sources": [{"configMap": key}]},
        "mounts": {FIRST + "volumeMounts": [{"name": "v", "mountPath": "/m<i>"}]},
        "failing-volumes": {"spec volumes": [{"name": "f<i>", "configMap": {"name": "absent"}}]},
        "env": {FIRST + "env": [{"name": "v<i>", "value": "v"}]},
        "env-files": {FIRST + "env": [{"name": "f<i>", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "f<i>", "key": "k"}}}]},
        "probe-words": {FIRST + "startupProbe exec command": ["$(v<i>)"]},
        "gates": {"spec readinessGates": [{"conditionType": "g<i>"}], "status conditions": [{"type": "g<i>", "status": "True"}]},
    }
    objects = [thing("v1", "ConfigMap", data={"k": "v"}), pod({**POD, "nodeName": NODE, "volumes": volumes})]
    grown = [written("ConfigMap", "keys", {"data": {"n<i>": "v"}}), *(written("Pod", name, paths) for name, paths in fields.items())]
    return dataclasses.replace(scene(objects, grown), traffic=wait_for_container)


def waiting() -> Scene:
    """The containers wait for an init container, so the kubelet syncs the pod equally often at each size."""
    spec: Object = {**POD, "nodeName": NODE, "initContainers": [merged(CONTAINER, {"name": "init"})]}
    containers = written("Pod", "containers", {"spec containers": [{"name": "c<i>", "image": "a"}]})
    containers.limit = 1000  # the pod must have room for their statuses
    return dataclasses.replace(scene([pod(spec)], [containers]), traffic=wait_for_container)


def placement() -> Scene:
    term = {"topologyKey": "t<i>", "labelSelector": SELECTOR}
    values = {"key": "app", "operator": "In", "values": ["it"]}
    apart = {REQUIRED: [{"topologyKey": "t", "labelSelector": {"matchExpressions": [values]}}]}
    first_term = f"spec affinity podAntiAffinity {REQUIRED} 0 "
    fields: dict[str, Object] = {
        "affinity": {f"spec affinity podAffinity {REQUIRED}": [term]},
        "spread": {"spec topologySpreadConstraints": [{**term, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor"}]},
        "namespaces-and-values": {first_term + "namespaces": ["n<i>"], first_term + "labelSelector matchExpressions 0 values": ["n<i>"]},
        "tolerations": {"spec tolerations": [{"key": "t<i>", "operator": "Exists"}]},
        "claims": {"spec resourceClaims": [{"name": "c<i>", "resourceClaimTemplateName": "absent"}],
                   "status resourceClaimStatuses": [{"name": "c<i>"}]},
    }
    spec = {**PENDING, "affinity": {"podAntiAffinity": apart}, "tolerations": [{"key": "node.kubernetes.io/not-ready", "operator": "Exists"}]}
    taints = written("Node", "taints", {"spec taints": [{"key": "t<i>", "effect": "NoExecute"}]})
    return scene([thing("v1", "Node"), pod(spec)], [taints, *(written("Pod", name, paths) for name, paths in fields.items())])


def named_ports() -> Scene:
    policy = thing("networking.k8s.io/v1", "NetworkPolicy", spec={"podSelector": SELECTOR, "ingress": [{}]})
    objects = [thing("v1", "Service", spec={"selector": {"app": "it"}, "ports": PORTS}), policy, pod({**POD, "nodeName": NODE})]
    return dataclasses.replace(scene(objects, [
        written("Pod", "ports", {FIRST + "ports": [{"name": "p<i>", "containerPort": "<n>"}]}),
        written("Service", "targets", {"spec ports": [{**NAMED_PORTS[0], "targetPort": "p<i>"}]}),
        written("NetworkPolicy", "ports", {"spec ingress 0 ports": [{"port": "p<i>"}]}),
        written("NetworkPolicy", "peers", {"spec ingress 0 from": [{"podSelector": {"matchLabels": {"app": "n<i>"}}}]}),
    ]), traffic=wait_for_container)


def sliced(cluster_ip: str, ready: bool) -> Scene:
    """A Service behind an Ingress. If it has rules, ready endpoints would need one for each port."""
    def traffic(api: Api) -> None:
        query_names(api)
        request_page(api)
    route = ingress("it")
    route["spec"]["rules"][0]["http"]["paths"].append({"path": "/unused", "pathType": "Exact", "backend": {"service": {"name": "it", "port": {"number": 80}}}})
    objects = [thing("v1", "Service", spec={"clusterIP": cluster_ip, "ports": PORTS}), route,
               thing("discovery.k8s.io/v1", "EndpointSlice", metadata={"labels": {"kubernetes.io/service-name": "it"}}, addressType="IPv4", ports=PORTS)]
    endpoints = written("EndpointSlice", "endpoints", {"endpoints": [{"addresses": ["<ip>"], "conditions": {"ready": ready}}]})
    return dataclasses.replace(scene(objects, [
        written("Service", "ports", {"spec ports": NAMED_PORTS}), written("EndpointSlice", "ports", {"ports": NAMED_PORTS}),
        dataclasses.replace(endpoints, limit=1000),
        written("Ingress", "paths", {"spec rules 0 http paths": [{"path": "/n<i>", "pathType": "Prefix", "backend": BACKEND}]}),
    ]), traffic=traffic)


def node_scenes() -> dict[str, Scene]:
    return {"running": running(), "waiting": waiting(), "placement": placement(), "named-ports": named_ports(),
            "headless": sliced("None", ready=True), "unready": sliced("", ready=False)}

"""A CRD whose versions rename and restructure fields, and the webhooks of its operator."""

import base64
import copy
import json
from typing import Any

from backend import Backend

GROUP = "queues.test"
INTEGER, STRING = {"type": "integer"}, {"type": "string"}
VERSIONS = "v1", "v2", "v3"


def struct(**fields: Any) -> dict[str, Any]:
    return {"type": "object", "properties": fields}


FLAVORS = {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
           "items": {**struct(name=STRING, quota=INTEGER), "required": ["name"]}}
FIELDS: list[tuple[Any, ...]] = [  # a schema, and its path in each version
    (INTEGER, "spec.size", "spec.slots", "spec.capacity.slots"),
    (STRING, "spec.cohort", "spec.cohortName", "spec.sharing.cohort"),
    (STRING, "spec.policy.order", "spec.order", "spec.sharing.order"),
    (FLAVORS, "spec.flavors", "spec.resources.flavors", "spec.flavors"),
    ({"type": "object", "additionalProperties": STRING}, "spec.tags", "spec.tags", "spec.selector"),
    (STRING, "spec.note", "spec.note", "spec.note"),
    (INTEGER, "status.used", "status.admitted", "status.usage.slots"),
    (STRING, "status.phase", "status.phase", "status.state"),
]


def paths(version: str) -> list[str]:
    return [row[1 + VERSIONS.index(version.rpartition("/")[2])] for row in FIELDS]


def schema(version: str) -> dict[str, Any]:
    root = struct()
    for row, path in zip(FIELDS, paths(version)):
        node, (*parents, last) = root, path.split(".")
        for name in parents:
            node = node["properties"].setdefault(name, struct())
        node["properties"][last] = dict(row[0])
    return root


def convert(o: Any, to: str) -> dict[str, Any]:
    if o["apiVersion"] == to or not o["apiVersion"].startswith(GROUP):
        return o
    result = {"apiVersion": to, "kind": o["kind"], "metadata": o.get("metadata", {}), **{k: {} for k in ("spec", "status") if k in o}}
    for source, target in zip(paths(o["apiVersion"]), paths(to)):
        value, node, (*parents, last) = o, result, target.split(".")
        for name in source.split("."):
            value = value.get(name) if isinstance(value, dict) else None
        if value is not None:
            for name in parents:
                node = node.setdefault(name, {})
            node[last] = value
    return copy.deepcopy(result)


class Operator(Backend):
    """/convert is the conversion webhook, and any other path an admission webhook."""

    address = "127.0.0.1"

    def client(self, path: str) -> dict[str, Any]:
        return {"url": f"https://127.0.0.1:{self.port}/{path}", "caBundle": self.bundle()}

    def definition(self, kind: str = "Queue", storage: str = "v2", versions: Any = VERSIONS) -> dict[str, Any]:
        plural = kind.lower() + "s"
        return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.{GROUP}"}, "spec": {
            "group": GROUP, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
            "conversion": {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": self.client("convert")}},
            "versions": [{"name": v, "served": True, "storage": v == storage, "schema": {"openAPIV3Schema": schema(v)}, "subresources": {
                "status": {}, "scale": {"specReplicasPath": "." + paths(v)[0], "statusReplicasPath": "." + paths(v)[-2]}}} for v in versions]}}

    def webhook(self, path: str, rules: Any, **more: Any) -> dict[str, Any]:
        return {"name": f"{path.rpartition('/')[2]}.{GROUP}", "clientConfig": self.client(path), "rules": rules, "sideEffects": "None",
                "admissionReviewVersions": ["v1"], "timeoutSeconds": 30, **more}

    def conversion(self, request: dict[str, Any]) -> dict[str, Any]:
        return {"result": {"status": "Success"}, "convertedObjects": [convert(o, request["desiredAPIVersion"]) for o in request["objects"]]}

    def admission(self, path: str, request: dict[str, Any]) -> Any:
        """The operations of a JSON patch, if any."""
        raise NotImplementedError

    def serve(self, h: Any, path: str, review: dict[str, Any]) -> None:
        request = review["request"]
        if path == "/convert":
            response = self.conversion(request)
        elif patch := self.admission(path[1:], request):
            response = {"allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(json.dumps(patch).encode()).decode()}
        else:
            response = {"allowed": True}
        self.answer(h, 200, {"apiVersion": review["apiVersion"], "kind": review["kind"], "response": {"uid": request["uid"], **response}})


def rules(version: str, group: str = GROUP, resource: str = "*/*") -> list[Any]:
    return [{"apiGroups": [group], "apiVersions": [version], "resources": [resource], "operations": ["*"]}]

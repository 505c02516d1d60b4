"""CEL policies and fail-closed webhooks, for the namespaces that have the label LABELS."""

import base64
import json
from typing import Any

from api_client import Object, Objects
from backend import Backend

GROUP = "admissionregistration.k8s.io/v1"
LABELS = {"example.com/full-cluster": "true"}
SELECTOR = {"matchLabels": LABELS}
POD_RULES = [
    "variables.containers.all(c, !c.image.endsWith(':latest'))",
    "variables.containers.all(c, c.image.matches('^registry[.]example[.]com/[a-z/-]+:[a-z0-9.]+$'))",
    "variables.containers.all(c, has(c.resources.limits) && quantity(c.resources.limits.memory).isLessThan(quantity('8Gi')))",
    "variables.containers.all(c, !c.?securityContext.?privileged.orValue(false))",
    "variables.containers.all(c, c.?securityContext.?capabilities.?drop.orValue([]).exists(d, d.upperAscii() == 'ALL'))",
    "variables.containers.all(c, c.?ports.orValue([]).all(p, !has(p.hostPort)))",
    "variables.containers.all(c, c.?env.orValue([]).all(e, !e.name.contains('PASSWORD') || has(e.valueFrom)))",
    "object.spec.?volumes.orValue([]).all(v, !has(v.hostPath))",
    "['app', 'team'].all(label, label in object.metadata.labels)",
    "namespaceObject.metadata.name == request.namespace && request.userInfo.username != 'system:anonymous'"]


def writes(group: str, *resources: str) -> Object:
    return {"apiGroups": [group], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": list(resources)}


def policy(name: str, rules: Objects, selector: Object = SELECTOR, **spec: Any) -> Objects:
    """With its binding. spec has `validations` or `mutations`."""
    validating = "validations" in spec
    kind = "ValidatingAdmissionPolicy" if validating else "MutatingAdmissionPolicy"
    head = {"apiVersion": GROUP, "metadata": {"name": name}}
    return [{**head, "kind": kind, "spec": {"matchConstraints": {"resourceRules": rules, "namespaceSelector": selector}, **spec}},
            {**head, "kind": f"{kind}Binding", "spec": {"policyName": name, **({"validationActions": ["Deny"]} if validating else {})}}]


def policies(count: int) -> Objects:
    """All but one are for pods. That one applies everywhere, and refuses the Service `kubernetes` too."""
    containers = {"name": "containers", "expression": "object.spec.containers + object.spec.?initContainers.orValue([])"}
    found = policy("service-team", [writes("", "services")], {}, validations=[{"expression": "has(object.metadata.labels.team)"}])
    for i in reversed(range(count - 1)):
        found += policy(f"pods-{i}", [writes("", "pods")], variables=[containers], validations=[{"expression": POD_RULES[i % len(POD_RULES)]}])
    return found


class Webhooks(Backend):
    """A mutating webhook adds its name as a label. A validating one refuses objects with the label `refused`."""

    address = "127.0.0.1"
    host = address  # as API servers reach it

    def serve(self, h: Any, path: str, review: Object) -> None:
        _, kind, name = path.split("/")
        labels = (review["request"]["object"] or {}).get("metadata", {}).get("labels", {})
        response = {"uid": review["request"]["uid"], "allowed": kind == "Mutating" or "refused" not in labels}
        if kind == "Mutating":
            patch = [{"op": "add", "path": "/metadata/labels", "value": {**labels, name: "true"}}]
            response.update(patchType="JSONPatch", patch=base64.b64encode(json.dumps(patch).encode()).decode())
        self.answer(h, 200, {"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response},
                    **{"Content-Type": "application/json"})

    def configuration(self, kind: str, name: str, rules: Objects) -> Object:
        """kind: Mutating or Validating."""
        hook = {"name": f"{name}.example.com", "rules": rules, "namespaceSelector": SELECTOR, "failurePolicy": "Fail",
                "clientConfig": {"url": f"https://{self.host}:{self.port}/{kind}/{name}", "caBundle": self.bundle()},
                "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30}
        return {"apiVersion": GROUP, "kind": f"{kind}WebhookConfiguration", "metadata": {"name": name}, "webhooks": [hook]}

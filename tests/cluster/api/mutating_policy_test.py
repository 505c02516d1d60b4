#!/usr/bin/env python3
"""MutatingAdmissionPolicies as people write them: a sidecar, a label from parameters, an expression that fails."""

import json
import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run  # noqa: E402
from pods import thing  # noqa: E402
from waiting import until  # noqa: E402

Object = dict[str, Any]
GROUP = "admissionregistration.k8s.io/v1"


def policy(name: str, mutation: Object, **more: Any) -> Object:
    """For pods with the label `policy: NAME`."""
    match = {"objectSelector": {"matchLabels": {"policy": name}},
             "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]}
    return {"apiVersion": GROUP, "kind": "MutatingAdmissionPolicy", "metadata": {"name": name},
            "spec": {"matchConstraints": match, "reinvocationPolicy": "Never", "mutations": [mutation], **more}}


def binding(name: str, **more: Any) -> Object:
    return {"apiVersion": GROUP, "kind": "MutatingAdmissionPolicyBinding", "metadata": {"name": name},
            "spec": {"policyName": name, **more}}


def json_patch(expression: str) -> Object:
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def pod(c: Control, label: str, path: str) -> str:
    """That field of a pod as it would be stored, or the refusal."""
    return c.k("run", "p", "--image=app", f"--labels=policy={label}", "--dry-run=server", "-o", f"jsonpath={{{path}}}", check=False)


def soon(c: Control, label: str, path: str, wanted: str) -> None:
    until(lambda: pod(c, label, path), lambda found: wanted in found)


def sidecar(c: Control) -> None:
    expression = 'Object{spec: Object.spec{containers: [Object.spec.containers{name: "proxy", image: "proxy:1"}]}}'
    c.api.apply(policy("mesh", {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}),
                binding("mesh"))
    soon(c, "mesh", '.spec.containers[?(@.name=="proxy")].imagePullPolicy', "IfNotPresent")
    expect(sorted(pod(c, "mesh", ".spec.containers[*].name").split()) == ["p", "proxy"], "the pod's own container is gone")
    expect(pod(c, "other", ".spec.containers[*].name") == "p", "a pod that does not match is changed")


def parameters(c: Control) -> None:
    c.api.create(thing("ConfigMap", "site", data={"name": "hall-7"}))
    patch = json_patch('[JSONPatch{op: "add", path: "/metadata/labels/" + jsonpatch.escapeKey("example.com/site"), value: variables.site}]')
    c.api.apply(policy("site", patch, paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
                       variables=[{"name": "site", "expression": "params.data.name"}]),
                binding("site", paramRef={"name": "site", "namespace": "default", "parameterNotFoundAction": "Deny"}))
    soon(c, "site", ".metadata.labels", '"example.com/site":"hall-7"')


def failures(c: Control) -> None:
    patch = json_patch('[JSONPatch{op: "add", path: "/metadata/labels/x", value: object.metadata.labels.absent}]')
    c.api.apply(policy("broken", patch), binding("broken"))
    soon(c, "broken", ".status.phase", "no such key: absent")
    c.api.apply(policy("broken", patch, failurePolicy="Ignore"))
    soon(c, "broken", ".status.phase", "Pending")
    said = c.k("apply", "-f", "-", input=json.dumps(policy("unreadable", json_patch("[JSONPatch{"))), check=False)
    expect("spec.mutations[0].jsonPatch.expression" in said, said)


if __name__ == "__main__":
    control = Control()
    control.start()
    run(control, [("an apply configuration adds a container, which gets its defaults", sidecar),
                  ("a JSON patch uses parameters and variables", parameters),
                  ("an expression that fails follows the failure policy", failures)])

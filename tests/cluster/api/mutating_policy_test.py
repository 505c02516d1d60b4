#!/usr/bin/env python3
"""MutatingAdmissionPolicies as people write them: a sidecar, a label from parameters, an expression that fails."""

import json
import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
from control import Control, expect, run  # noqa: E402

Object = dict[str, Any]
GROUP = "admissionregistration.k8s.io/v1"


def policy(name: str, mutation: Object, **more: Any) -> str:
    """For pods with the label `policy: NAME`."""
    match = {"objectSelector": {"matchLabels": {"policy": name}},
             "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]}
    return json.dumps({"apiVersion": GROUP, "kind": "MutatingAdmissionPolicy", "metadata": {"name": name},
                       "spec": {"matchConstraints": match, "reinvocationPolicy": "Never", "mutations": [mutation], **more}})


def binding(name: str, **more: Any) -> str:
    return json.dumps({"apiVersion": GROUP, "kind": "MutatingAdmissionPolicyBinding", "metadata": {"name": name},
                       "spec": {"policyName": name, **more}})


def json_patch(expression: str) -> Object:
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def pod(c: Control, label: str, path: str) -> str:
    """That field of a pod as it would be stored, or the refusal."""
    return c.k("run", "p", "--image=app", f"--labels=policy={label}", "--dry-run=server", "-o", f"jsonpath={{{path}}}", check=False)


def soon(c: Control, label: str, path: str, wanted: str) -> None:
    def look() -> None:
        found = pod(c, label, path)
        expect(wanted in found, found)
    cluster.retry(look, 20, 0.1)


def sidecar(c: Control) -> None:
    expression = 'Object{spec: Object.spec{containers: [Object.spec.containers{name: "proxy", image: "proxy:1"}]}}'
    c.k("apply", "-f", "-", input=policy("mesh", {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}})
        + binding("mesh"))
    soon(c, "mesh", '.spec.containers[?(@.name=="proxy")].imagePullPolicy', "IfNotPresent")
    expect(sorted(pod(c, "mesh", ".spec.containers[*].name").split()) == ["p", "proxy"], "the pod's own container is gone")
    expect(pod(c, "other", ".spec.containers[*].name") == "p", "a pod that does not match is changed")


def parameters(c: Control) -> None:
    c.k("create", "configmap", "site", "--from-literal=name=hall-7")
    patch = json_patch('[JSONPatch{op: "add", path: "/metadata/labels/" + jsonpatch.escapeKey("example.com/site"), value: variables.site}]')
    c.k("apply", "-f", "-", input=policy("site", patch, paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
                                         variables=[{"name": "site", "expression": "params.data.name"}])
        + binding("site", paramRef={"name": "site", "namespace": "default", "parameterNotFoundAction": "Deny"}))
    soon(c, "site", ".metadata.labels", '"example.com/site":"hall-7"')


def failures(c: Control) -> None:
    patch = json_patch('[JSONPatch{op: "add", path: "/metadata/labels/x", value: object.metadata.labels.absent}]')
    c.k("apply", "-f", "-", input=policy("broken", patch) + binding("broken"))
    soon(c, "broken", ".status.phase", "no such key: absent")
    c.k("apply", "-f", "-", input=policy("broken", patch, failurePolicy="Ignore"))
    soon(c, "broken", ".status.phase", "Pending")
    said = c.k("apply", "-f", "-", input=policy("unreadable", json_patch("[JSONPatch{")), check=False)
    expect("spec.mutations[0].jsonPatch.expression" in said, said)


if __name__ == "__main__":
    control = Control()
    control.start()
    run(control, [("an apply configuration adds a container, which gets its defaults", sidecar),
                  ("a JSON patch uses parameters and variables", parameters),
                  ("an expression that fails follows the failure policy", failures)])

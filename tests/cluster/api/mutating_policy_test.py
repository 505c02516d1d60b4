#!/usr/bin/env python3
"""MutatingAdmissionPolicies as people write them: a sidecar, a label from parameters, an expression that fails."""

import json
import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run  # noqa: E402
from full_cluster import expect_refusal  # noqa: E402
from pods import thing  # noqa: E402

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


def pod(label: str) -> Object:
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "default", "labels": {"policy": label}},
            "spec": {"containers": [{"name": "p", "image": "app"}]}}


def admitted(c: Control, label: str) -> Object:
    return c.api.create(pod(label), dryRun="All")


def sidecar(c: Control) -> None:
    expression = 'Object{spec: Object.spec{containers: [Object.spec.containers{name: "proxy", image: "proxy:1"}]}}'
    c.api.apply(policy("mesh", {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}),
                binding("mesh"))
    for label, wanted in ("mesh", [("p", "Always"), ("proxy", "IfNotPresent")]), ("other", [("p", "Always")]):
        containers = admitted(c, label)["spec"]["containers"]
        expect(sorted((x["name"], x["imagePullPolicy"]) for x in containers) == wanted, f"{label}: {containers}")


def parameters(c: Control) -> None:
    c.api.create(thing("ConfigMap", "site", data={"name": "hall-7"}))
    patch = json_patch('[JSONPatch{op: "add", path: "/metadata/labels/" + jsonpatch.escapeKey("example.com/site"), value: variables.site}]')
    c.api.apply(policy("site", patch, paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
                       variables=[{"name": "site", "expression": "params.data.name"}]),
                binding("site", paramRef={"name": "site", "namespace": "default", "parameterNotFoundAction": "Deny"}))
    labels = admitted(c, "site")["metadata"]["labels"]
    expect(labels.get("example.com/site") == "hall-7", labels)


def failures(c: Control) -> None:
    patch = json_patch('[JSONPatch{op: "add", path: "/metadata/labels/x", value: object.metadata.labels.absent}]')
    c.api.apply(policy("broken", patch), binding("broken"))
    expect_refusal(c.api, pod("broken"), "no such key: absent")
    c.api.apply(policy("broken", patch, failurePolicy="Ignore"))
    admitted(c, "broken")
    status, _, body = c.request("POST", f"/apis/{GROUP}/mutatingadmissionpolicies", json.dumps(policy("unreadable", json_patch("[JSONPatch{"))),
                                Content_Type="application/json")
    expect(status == 422 and b"spec.mutations[0].jsonPatch.expression" in body, body)


if __name__ == "__main__":
    control = Control()
    control.start()
    run(control, [("an apply configuration adds a container, which gets its defaults", sidecar),
                  ("a JSON patch uses parameters and variables", parameters),
                  ("an expression that fails follows the failure policy", failures)])

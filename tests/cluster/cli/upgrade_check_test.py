#!/usr/bin/env python3
"""`keelson upgrade check` finds the objects that an API server has stored, and no similar ones."""

import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from control import Control, run  # noqa: E402
from pods import Object, pod, same  # noqa: E402

RBAC, DEVICES = "rbac.authorization.k8s.io", "resource.k8s.io"


def item(version: str, kind: str, name: str, **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **fields.pop("metadata", {})}, **fields}


def role(kind: str, name: str, group: str, *rules: tuple[str, str]) -> Object:
    return item(f"{RBAC}/v1", kind, name, rules=[{"apiGroups": [group], "verbs": [v], "resources": [r]} for v, r in rules])


def binding(name: str, to: str, group: str) -> Object:
    return item(f"{RBAC}/v1", "ClusterRoleBinding", name, roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": to},
                subjects=[{"apiGroup": RBAC, "kind": "Group", "name": group}])


def with_container(name: str, **container: Any) -> Object:
    return pod(name, "echo $$", nodeName="", container=container)


def claim_template(name: str, **request: Any) -> Object:
    return item(f"{DEVICES}/v1", "ResourceClaimTemplate", name, spec={"spec": {"devices": {"requests": [{"name": "a", **request}]}}})


SELECTORS = [{"cel": {"expression": "true"}}]
JOB = {"suspend": True, "template": {"spec": pod("job", "true", nodeName="", restartPolicy="Never")["spec"]},
       "podFailurePolicy": {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [137]}}]}}
AFFECTED = {
    "7445": [with_container("port", ports=[{"containerPort": 80, "hostPort": 7445}])],
    "verb create": [role("Role", "exec", "", ("get", "pods/exec")), role("ClusterRole", "reader", "*", ("get", "*"))],
    "second permission": [role("ClusterRole", "driver", DEVICES, ("patch", "resourceclaims/status"))],
    "capturing packets": [role("ClusterRole", "operator", "machine.keelson.dev", ("*", "*"))],
    "/statusz": [binding("scraper", "system:monitoring", "team")],
    "Anonymous": [binding("public", "system:service-account-issuer-discovery", "system:unauthenticated")],
    "after a year": [item("v1", "ServiceAccount", "token", secrets=[{"name": "token"}])],
    "is enforced": [item("v1", "ServiceAccount", "limited", metadata={"annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}})],
    "auditAnnotations": [item("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "audit", spec={
        "matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]},
        "auditAnnotations": [{"key": "a", "valueExpression": "'b'"}]})],
    "exec probes": [with_container("probe", livenessProbe={"exec": {"command": ["sh", "-c", "kill -0 $$"]}})],
    "137": [item("batch/v1", "Job", "job", spec=JOB),
            item("batch/v1", "CronJob", "cron", spec={"schedule": "@yearly", "suspend": True, "jobTemplate": {"spec": JOB}})],
    "hostnameOverride": [pod("host", "true", nodeName="", hostnameOverride="a", subdomain="b")],
    "Resizing": [with_container("resize", resizePolicy=[{"resourceName": "cpu", "restartPolicy": "RestartContainer"}])],
    "CEL": [item(f"{DEVICES}/v1", "DeviceClass", "class", spec={"selectors": SELECTORS}),
            claim_template("exact", exactly={"deviceClassName": "class", "selectors": SELECTORS}),
            claim_template("first", firstAvailable=[{"name": "b", "deviceClassName": "class", "selectors": SELECTORS}])],
    "without a name": [with_container("image", image="sha256:" + "0" * 64)],
    "FQDN": [item("discovery.k8s.io/v1", "EndpointSlice", "slice", addressType="FQDN", endpoints=[{"addresses": ["a.example"]}])],
    "ExternalName": [item("v1", "Service", "alias", spec={"type": "ExternalName", "externalName": "a.example"})],
}
UNAFFECTED = [role("Role", "both", "", ("get", "pods/exec"), ("create", "pods/exec")),
              role("Role", "granular", DEVICES, ("patch", "resourceclaims/status"), ("associated-node:patch", "resourceclaims/driver")),
              with_container("plain", image="web@sha256:" + "0" * 64, ports=[{"containerPort": 7445}],
                             lifecycle={"preStop": {"exec": {"command": ["kill", "$$"]}}}),
              *(item("v1", "ServiceAccount", f"a-{n}") for n in range(500))]  # the others are on the second page


def check(c: Control) -> str:
    return subprocess.check_output([os.environ["KEELSON"], "upgrade", "check", "--kubeconfig", f"{c.data}/admin.kubeconfig"], text=True)


def unaffected(c: Control) -> None:
    c.start()
    for each in UNAFFECTED:
        c.api.create(each)
    same(check(c), "No object was found that the changes of 0.3.0 affect.\n")


def affected(c: Control) -> None:
    for objects in AFFECTED.values():
        for each in objects:
            c.api.create(each)
    found = {summary: re.findall(r"/(\S+)", names) for summary, names in re.findall(r"(.*):\n((?:  .*\n)+)", check(c))}
    for text, objects in (AFFECTED | {"hostPort": AFFECTED["7445"]}).items():
        same([names for summary, names in found.items() if text in summary], [[o["metadata"]["name"] for o in objects]])
    same(len(found), len(AFFECTED) + 1)


run(Control(), [("built-in and unaffected objects are not listed", unaffected), ("each change lists its objects", affected)])

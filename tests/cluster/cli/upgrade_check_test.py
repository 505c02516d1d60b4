#!/usr/bin/env python3
"""`keelson upgrade check` finds the objects that an API server has stored, and no similar ones.
upgrade_check_long.py has the cases that need several nodes."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from control import Control, run  # noqa: E402
from pods import Object, pod, same  # noqa: E402
from waiting import until  # noqa: E402

RBAC, ADMISSION, MACHINE = "rbac.authorization.k8s.io", "admissionregistration.k8s.io/v1", "machine.keelson.dev"


def item(version: str, kind: str, name: str, **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **fields.pop("metadata", {})}, **fields}


def role(name: str, group: str, *rules: tuple[str, str], **fields: Any) -> Object:
    return item(f"{RBAC}/v1", "ClusterRole", name, rules=[{"apiGroups": [group], "verbs": [v], "resources": [r]} for v, r in rules], **fields)


def binding(to: str) -> Object:
    return item(f"{RBAC}/v1", "ClusterRoleBinding", f"team-{to}", roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": to},
                subjects=[{"apiGroup": RBAC, "kind": "Group", "name": "team"}])


def node(name: str, **labels: str) -> Object:
    return item("v1", "Node", name, metadata={"labels": labels})


def api_service(version: str, group: str) -> Object:
    return item("apiregistration.k8s.io/v1", "APIService", f"{version}.{group}", spec={
        "group": group, "version": version, "groupPriorityMinimum": 100, "versionPriority": 1, "insecureSkipTLSVerify": True,
        "service": {"namespace": "default", "name": "gone"}})


def crd(group: str) -> Object:
    return item("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"things.{group}", spec={
        "group": group, "scope": "Cluster", "names": {"plural": "things", "kind": "Thing"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}]})


def mounting(name: str, path: str) -> Object:
    return pod(name, volume={"emptyDir": {}}, container={"volumeMounts": [{"name": "v", "mountPath": path}]}, nodeName="absent")


def with_sidecar(name: str, hook: str) -> Object:
    return pod(name, nodeName="absent", container={"lifecycle": {"preStop": {"exec": {"command": ["true"]}}}},
               initContainers=[{"name": "s", "image": "s", "restartPolicy": "Always", "lifecycle": {hook: {"exec": {"command": ["true"]}}}}])


MATCH = {"resourceRules": [{"apiGroups": ["none.test"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["things"]}]}
SHADOWING = api_service("v1", "moved.test")
AFFECTED = {
    "reserved name": [node(name) for name in ("api.test", "kubernetes", "localhost", "web.shop.svc", "web.shop.svc.cluster.local")],
    "only reads *": [role("copied", "*", ("get", "*"), metadata={"labels": {"kubernetes.io/bootstrapping": "rbac-defaults"}}),
                     role("exporter", MACHINE, ("list", "*")), role("partial", "*", ("get", "*"), ("get", "nodeconfigurations")),
                     role("reader", "*", ("get", "*"))],
    "precedence over CRDs": [SHADOWING],
    "front proxy": [SHADOWING, api_service("v2", "kept.test")],
    "preStop": [with_sidecar("sidecar", "preStop")],
    "/etc/passwd": [mounting("group", "/etc/group"), mounting("passwd", "/etc/passwd")],
    "Admission": [item(ADMISSION, "MutatingWebhookConfiguration", "a"), item(ADMISSION, "ValidatingWebhookConfiguration", "b"),
                  item(ADMISSION, "MutatingAdmissionPolicy", "c", spec={
                      "matchConstraints": MATCH, "reinvocationPolicy": "Never",
                      "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'remove', path: '/a'}]"}}]}),
                  item(ADMISSION, "ValidatingAdmissionPolicy", "d", spec={"matchConstraints": MATCH, "validations": [{"expression": "true"}]})],
}
BOUND = [role("owner", "*", ("*", "*")), role("apps", "apps", ("get", "*")),
         role("named", "*", ("get", "*"), ("get", "backups/content"), ("get", "nodeconfigurations"))]
UNAFFECTED = [*BOUND, *(binding(r["metadata"]["name"]) for r in BOUND + AFFECTED["only reads *"]), binding("view"),
              role("unbound", "*", ("get", "*")), node("api"), node("kubernetes-1"),
              node("cp.svc", **{"node-role.kubernetes.io/control-plane": ""}), crd("kept.test"),
              with_sidecar("started", "postStart"), mounting("other", "/host/etc/passwd"),
              *(role(f"a-{n}", "") for n in range(500))]  # the others are on the second page


def check(c: Control) -> str:
    return subprocess.check_output([os.environ["KEELSON"], "upgrade", "check", "--kubeconfig", f"{c.data}/admin.kubeconfig",
                                    "--server", f"https://127.0.0.1:{c.port}"], text=True)


def found(c: Control, text: str) -> list[str]:
    return [name for summary, names in re.findall(r"(.*):\n((?:  .*\n)+)", check(c)) if text in summary for name in re.findall(r"/(\S+)", names)]


def unaffected(c: Control) -> None:
    c.start()
    for each in UNAFFECTED:
        c.api.create(each)
    same(check(c), "No object was found that the changes of 0.4.0 affect.\n"
                   'See "Cases that it cannot find" in docs/operate/upgrade-steps.md too.\n')


def affected(c: Control) -> None:
    for objects in AFFECTED.values():
        for each in objects:
            c.api.apply(each)
    c.api.create(crd("moved.test"))
    for text, objects in AFFECTED.items():
        same(found(c, text), [o["metadata"]["name"] for o in objects])
    same(check(c).count(":\n"), len(AFFECTED))


def aggregated_role(c: Control) -> None:
    c.api.create(role("all", "*", ("get", "*"), metadata={"labels": {f"{RBAC}/aggregate-to-view": "true"}}))
    until(lambda: "view" in found(c, "only reads *"))


with tempfile.NamedTemporaryFile("w") as config:
    os.chmod(config.name, 0o644)
    print("endpoint: api.test:6443", file=config, flush=True)
    run(Control("--config", config.name), [("built-in and unaffected objects are not listed", unaffected), ("each change lists its objects", affected),
                                           ("a built-in role is listed for the rules that it aggregates", aggregated_role)])

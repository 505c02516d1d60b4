#!/usr/bin/env python3
"""Each part of an impersonated identity needs its own permission."""
import contextlib
import http.client
import json
import ssl
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from control import Control, expect, run
from waiting import DEADLINE

RBAC = "rbac.authorization.k8s.io/v1"
RULES = [{"verbs": ["impersonate"], "apiGroups": [""], "resources": ["users"], "resourceNames": ["jane", "system:anonymous"]},
         {"verbs": ["impersonate"], "apiGroups": ["authentication.k8s.io"], "resources": ["userextras/example.com/scope"],
          "resourceNames": ["read"]}]
SCOPE = "Impersonate-Extra-example.com%2Fscope"


def ask(c: Control, headers: list[tuple[str, str]], path: str = "") -> tuple[int, bytes]:
    """As the service account. Without a path, asks who the caller is."""
    context = ssl.create_default_context(cafile=c.certificates()[2])
    with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", c.port, context=context, timeout=DEADLINE)) as connection:
        body = b"" if path else b"{}"
        connection.putrequest("GET" if path else "POST", path or "/apis/authentication.k8s.io/v1/selfsubjectreviews")
        for name, value in [("Authorization", "Bearer " + c.api.token("proxy")), ("Content-Type", "application/json"),
                            ("Content-Length", str(len(body))), *headers]:
            connection.putheader(name, value)
        connection.endheaders(body)
        response = connection.getresponse()
        return response.status, response.read()


def start(c: Control) -> None:
    c.start()
    named: dict[str, Any] = {"metadata": {"name": "proxy"}}
    c.api.apply({"apiVersion": "v1", "kind": "ServiceAccount", **named}, {"apiVersion": RBAC, "kind": "ClusterRole", "rules": RULES, **named},
                {"apiVersion": RBAC, "kind": "ClusterRoleBinding", "roleRef": {"kind": "ClusterRole", "name": "proxy"}, **named,
                 "subjects": [{"kind": "ServiceAccount", "name": "proxy", "namespace": "default"}]})


def extras(c: Control) -> None:
    jane = ("Impersonate-User", "jane")
    status, body = ask(c, [jane, (SCOPE, "read")])
    expect(status == 201 and json.loads(body)["status"]["userInfo"]["extra"] == {"example.com/scope": ["read"]}, body)
    for more in (SCOPE, "write"), ("Impersonate-Extra-other", "read"), ("Impersonate-Extra-bad%zz", "read"):
        expect(ask(c, [jane, (SCOPE, "read"), more])[0] == 403, more)
    expect(ask(c, [(SCOPE, "read")])[0] == 400, "an extra without a user")


def anonymous(c: Control) -> None:
    expect(ask(c, [("Impersonate-User", "jane")], "/apis")[0] == 200, "jane is not authenticated")
    expect(ask(c, [("Impersonate-User", "system:anonymous")], "/apis")[0] == 403, "it has the rights of authenticated users")


def subject_without_namespace(c: Control) -> None:
    for namespace, status in ("default", 200), ("kube-system", 403):
        c.api.create({"apiVersion": RBAC, "kind": "RoleBinding", "metadata": {"name": "proxy", "namespace": namespace},
                      "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}, "subjects": [{"kind": "ServiceAccount", "name": "proxy"}]})
        expect(ask(c, [], f"/api/v1/namespaces/{namespace}/secrets")[0] == status, namespace)


run(Control(), [
    ("a service account may impersonate", start),
    ("every key and value of an extra is authorized", extras),
    ("an impersonated anonymous user is not authenticated", anonymous),
    ("a subject without a namespace is the account in the binding's namespace", subject_without_namespace),
])

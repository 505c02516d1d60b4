#!/usr/bin/env python3
"""Token and authorization webhooks. The authorizers are Node, the uncached webhook `first`, RBAC, and the cached `last`."""

import base64
import http.client
import json
import socket
import ssl
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from backend import Backend
from control import Control, expect, run
from pods import thing
from waiting import DEADLINE, until

DEFAULT = "/api/v1/namespaces/default/"
MAPS = DEFAULT + "configmaps"
RBAC, ADMISSION = "rbac.authorization.k8s.io/v1", "admissionregistration.k8s.io/v1"
MACHINE = "/apis/machine.keelson.dev/v1alpha1/"
ALLOW, DENY = {"allowed": True}, {"allowed": False, "denied": True, "reason": "not today"}


def user_of(spec: Any) -> Any:
    """A token is USER or USER/GROUP."""
    name, *groups = spec["token"].split("/")
    return {"authenticated": name != "stranger", "audiences": ["vault"] if name == "elsewhere" else [],
            "user": {"username": name, "uid": "7", "groups": groups, "extra": {"team": ["red"]}}}


class Webhooks(Backend):
    address = "127.0.0.1"
    decide: dict[str, Callable[[Any], Any]] = {"/token": user_of, "/first": lambda _: {}, "/last": lambda _: {}}

    def serve(self, h: Any, path: str, body: Any) -> None:
        self.seen.append((path, body))
        status = self.decide[path](body["spec"]) if h.headers["Authorization"] == "Bearer secret" else None
        self.answer(h, 503 if status is None else 200, {**body, "status": status})

    def calls(self, path: str) -> list[Any]:
        return [body for called, body in self.seen if called == path]


hooks = Webhooks()


def grant(*permissions: str, otherwise: object = DENY) -> None:
    """Sets what `first` allows, as "VERB RESOURCE"."""
    def decide(spec: Any) -> object:
        a = spec.get("resourceAttributes") or spec["nonResourceAttributes"]
        return ALLOW if f"{a['verb']} {a.get('resource')}" in permissions else otherwise
    hooks.decide["/first"] = decide
    hooks.seen.clear()


def send(c: Control, token: str, wanted: int, path: str, body: object = None, method: str = "", **headers: str) -> str:
    connection = http.client.HTTPSConnection("127.0.0.1", c.port, timeout=DEADLINE, context=ssl.create_default_context(cafile=c.certificates()[2]))
    connection.request(method or ("POST" if body else "GET"), path, json.dumps(body) if body else None, {
        "Authorization": "Bearer " + token, "Content-Type": "application/json", **{k.replace("_", "-"): v for k, v in headers.items()}})
    response = connection.getresponse()
    text = response.read().decode() + response.headers.get("Warning", "")
    connection.close()
    expect(response.status == wanted, f"{token}, {path}: {response.status} {text}")
    return text


def start(c: Control) -> None:
    def webhook(name: str, version: str, policy: str, **more: Any) -> object:
        return {"type": "Webhook", "name": name, "webhook": {
            "timeout": "30s", "subjectAccessReviewVersion": version, "failurePolicy": policy,
            "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": "/" + name}, **more}}

    identity = {f"client-{key}-data": base64.b64encode(Path(hooks.path(file)).read_bytes()).decode()
                for key, file in (("certificate", "server.crt"), ("key", "server.key"))}
    listener: Any = hooks.server.socket
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    listener.context.load_verify_locations(hooks.path("ca.crt"))
    listener.context.verify_mode = ssl.CERT_REQUIRED
    kubeconfigs = {path: {
        "current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "b", "user": "c"}}],
        "clusters": [{"name": "b", "cluster": {"server": f"https://127.0.0.1:{hooks.port}{path}", "certificate-authority-data": hooks.bundle()}}],
        "users": [{"name": "c", "user": {"token": "secret", **identity}}]} for path in hooks.decide}
    conditions = ["request.user != 'faulty' || request.extra['absent'] == []",
                  "!has(request.resourceAttributes) || request.resourceAttributes.namespace != 'kube-public'"]
    authorizers = [
        {"type": "Node", "name": "node"},
        webhook("first", "v1", "Deny", cacheAuthorizedRequests=False, cacheUnauthorizedRequests=False,
                matchConditionSubjectAccessReviewVersion="v1", matchConditions=[{"expression": e} for e in conditions]),
        webhook("optional", "v1", "NoOpinion", connectionInfo={"type": "KubeConfigFile", "kubeConfigFile": "/last"},
                matchConditionSubjectAccessReviewVersion="v1", matchConditions=[{"expression": "request.user == 'olga'"}]),
        {"type": "RBAC", "name": "rbac"},
        webhook("last", "v1beta1", "NoOpinion", authorizedTTL="1h", unauthorizedTTL="1ms")]
    config = Path(c.data, "keelson.yaml")
    config.write_text(json.dumps({"api": {"owner_change_requires_delete": True, "auth_webhooks": {
        "kubeconfigs": kubeconfigs, "token": {"kubeconfig": "/token", "cache_ttl": "1h"}, "authorization": {"authorizers": authorizers}}}}))
    c.options = ("--config", str(config))
    grant()
    c.start()
    expect(not hooks.seen, hooks.seen)
    c.api.create(thing("ClusterRoleBinding", "all", RBAC, roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                       subjects=[{"kind": "Group", "name": "all"}]))


def tokens(c: Control) -> None:
    def review(token: str, *audiences: str) -> Any:
        return c.api.call("POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": token, "audiences": audiences}})["status"]

    grant(otherwise=ALLOW)
    for token, status in (("ann/dev", 200), ("stranger", 401), ("elsewhere", 401), ("/nameless", 401), (c.api.token("default"), 200)) * 2:
        send(c, token, status, MAPS)
    expect("status.user.username" in c.api.text("/problems"), "a response without a name is not reported")
    calls = hooks.calls("/token")
    expect(len(calls) == 4 and calls[0]["apiVersion"] == "authentication.k8s.io/v1beta1" and calls[0]["spec"]["audiences"], calls)
    expect(review("bob/dev")["user"] == {"username": "bob", "uid": "7", "groups": ["dev", "system:authenticated"], "extra": {"team": ["red"]}}, "bob")
    expect(review("elsewhere", "x", "vault")["audiences"] == ["vault"] and not review("bob", "vault").get("authenticated"), "audiences")
    hooks.decide["/token"] = lambda _: None
    send(c, "carl", 401, MAPS)
    expect("the token webhook failed" in c.api.text("/problems"), "not reported")
    hooks.decide["/token"] = user_of
    send(c, "carl", 200, MAPS)


def order(c: Control) -> None:
    grant()
    expect("not today" in send(c, "ann/all", 403, MAPS + "?labelSelector=a&fieldSelector=metadata.name!%3Db"), "the reason")
    send(c, "ann/all", 200, MAPS.replace("default", "kube-public"))
    expect([call["spec"] for call in hooks.calls("/first")] == [{
        "user": "ann", "uid": "7", "groups": ["all", "system:authenticated"], "extra": {"team": ["red"]}, "resourceAttributes": {
            "namespace": "default", "verb": "list", "version": "v1", "resource": "configmaps",
            "fieldSelector": {"requirements": [{"key": "metadata.name", "operator": "NotIn", "values": ["b"]}]},
            "labelSelector": {"requirements": [{"key": "a", "operator": "Exists"}]}}}], hooks.seen)
    grant(otherwise={})
    send(c, "ann/all", 200, MAPS)
    expect(not hooks.calls("/last"), "called after RBAC has allowed")
    send(c, "ann/dev", 403, MAPS)
    hooks.decide["/last"] = lambda spec: {"allowed": "dev" in spec["group"]}
    until(lambda: send(c, "ann/dev", 200, MAPS))
    hooks.decide["/last"] = lambda _: None
    send(c, "ann/dev", 200, MAPS)


def failures(c: Control) -> None:
    send(c, "olga/all", 200, MAPS)
    send(c, "olga", 500, MAPS)
    expect("matchConditions[0]" in send(c, "faulty/all", 500, MAPS), "the condition")
    send(c, "faulty/all", 200, MAPS.replace("default", "kube-public"))
    for response in None, "text", {"denied": "true"}, {"allowed": True, "denied": True}:
        grant(otherwise=response)
        send(c, "ann/all", 500, MAPS)
    hooks.decide["/last"] = lambda _: {}
    release = threading.Event()
    hooks.decide["/first"] = lambda _: release.wait(DEADLINE)
    send(c, "ann/all", 504, MAPS + "?timeout=50ms")
    release.set()


def way_in(c: Control) -> None:
    grant()
    send(c, "root/keelson:admins", 200, MACHINE + "nodeconfigurations")
    send(c, "system:node:a/system:nodes", 200, "/api/v1/services")
    send(c, "system:node:a/system:nodes", 403, MAPS)
    send(c, "ann", 200, "/readyz")
    c.api.create(thing("Namespace", "new"))
    until(lambda: c.api.find("serviceaccount", "default", "new"))


def reviews(c: Control) -> None:
    selector = {"requirements": [{"key": "a", "operator": "In", "values": ["b", "c"]}]}
    spec = {"user": "ann", "extra": {"a": ["b"]}, "resourceAttributes": {"verb": "list", "version": "v1", "resource": "pods", "labelSelector": selector}}
    for decision in ALLOW, DENY:
        grant(otherwise=decision)
        status = c.api.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": spec})["status"]
        expect(status == decision and hooks.calls("/first")[-1]["spec"] == spec, (status, hooks.seen))
    for group, resource, verb, allowed in ("metrics.k8s.io", "pods", "list", True), ("", "secrets", "delete", False):
        status = c.api.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": {
            "user": "system:serviceaccount:kube-system:horizontal-pod-autoscaler",
            "resourceAttributes": {"verb": verb, "group": group, "resource": resource}}})["status"]
        expect(status["allowed"] == allowed, status)
    grant("list nodes")
    forbidden = json.loads(send(c, "ann/all", 200, "/health-report"))["forbidden"]
    expect("nodes" not in forbidden and "nodemachines" in forbidden, forbidden)


def inner_checks(c: Control) -> None:
    """Each request needs the last of its permissions too."""
    def check(permissions: str, status: int, path: str, body: object = None, method: str = "", **headers: str) -> None:
        grant(*permissions.split(",")[:-1])
        send(c, "ann", 403, path, body, method, **headers)
        grant(*permissions.split(","))
        send(c, "ann", status, path, body, method, **headers)

    owner = {"apiVersion": "v1", "kind": "Namespace", "name": "default", "uid": c.api.get("namespace", "default")["metadata"]["uid"]}
    check("list configmaps,impersonate users,impersonate groups", 200, MAPS, Impersonate_User="bob", Impersonate_Group="g")
    check("create clusterroles,escalate clusterroles", 201, f"/apis/{RBAC}/clusterroles",
          thing("ClusterRole", "r", RBAC, rules=[{"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}]))
    check("create clusterrolebindings,bind clusterroles", 201, f"/apis/{RBAC}/clusterrolebindings",
          thing("ClusterRoleBinding", "r", RBAC, roleRef={"kind": "ClusterRole", "name": "r"}))
    check("patch configmaps,create configmaps", 201, MAPS + "/a?fieldManager=m", thing("ConfigMap", "a"), "PATCH",
          Content_Type="application/apply-patch+yaml")
    check("update configmaps,delete configmaps", 200, MAPS + "/a", {"metadata": {"name": "a", "ownerReferences": [owner]}}, "PUT")
    check("get pods,create pods", 404, DEFAULT + "pods/absent/exec?command=a&stdout=1")
    check("get backups,create backups", 404, MACHINE + "backups/absent/content")
    c.api.create(thing("NodeConfiguration", "n", "machine.keelson.dev/v1alpha1",
                       spec={"nodeName": "absent", "config": {"backup": {"passphrase": "a long private passphrase"}}}))
    for more in (), ("create nodeconfigurations",):
        grant("get nodeconfigurations", *more)
        expect(("long private" in send(c, "ann", 200, MACHINE + "nodeconfigurations/n")) == bool(more), more)


def policies(c: Control) -> None:
    """No provisional decision lets a request pass, or leaves a warning."""
    for i in range(130):  # with two policies, above the limit of 256 reviews, which is for each object
        c.api.call("POST", "/api/v1/namespaces/new/secrets", thing("Secret", f"s{i}"))
    for name in "one", "two":
        c.api.create(thing("Secret", name))
    for verb, action, negation in ("be-banned", "Deny", "!"), ("be-trusted", "Warn", ""):
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["secrets", "pods/eviction", "pods/exec", "serviceaccounts/token"]}
        c.api.create(thing("ValidatingAdmissionPolicy", verb, ADMISSION, spec={"matchConstraints": {"resourceRules": [rule]}, "validations": [
            {"expression": f"{negation}authorizer.requestResource.check('{verb}').allowed()"}]}))
        c.api.create(thing("ValidatingAdmissionPolicyBinding", verb, ADMISSION, spec={"policyName": verb, "validationActions": [action]}))
    for status, method, path, body in ((201, "POST", "secrets?dryRun=All", thing("Secret", "s")), (200, "DELETE", "secrets", None),
                                       (404, "POST", "pods/absent/eviction", thing("Eviction", "absent", "policy/v1")),
                                       (404, "POST", "pods/absent/exec?command=a&stdout=1", None),
                                       (201, "POST", "serviceaccounts/default/token", {"spec": {"expirationSeconds": 600}})):
        grant(otherwise=ALLOW)
        send(c, "ann", 422, DEFAULT + path, body, method)
        hooks.decide["/first"] = lambda spec: DENY if spec["resourceAttributes"]["verb"] == "be-banned" else ALLOW
        expect("be-trusted" not in send(c, "ann", status, DEFAULT + path, body, method), path)
    expect(not c.api.list("secrets"), "the collection was not deleted")
    send(c, "ann", 200, "/api/v1/namespaces/new/secrets?dryRun=All", method="DELETE")


run(Control(), (
    ("the control plane starts while a webhook denies everything", start),
    ("unknown tokens are reviewed, and the results cached", tokens),
    ("authorizers decide in order, with their conditions and TTLs", order),
    ("failures follow the failurePolicy", failures),
    ("administrators, nodes and controllers keep their rights", way_in),
    ("access reviews and the health report consult webhooks", reviews),
    ("impersonation, escalation, admission and redaction consult webhooks", inner_checks),
    ("admission policies wait for webhooks", policies),
))

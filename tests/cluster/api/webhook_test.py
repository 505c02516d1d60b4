#!/usr/bin/env python3
"""Admission webhooks and policies of the control plane, with a real TLS backend and kubectl."""

import base64
import json
import os
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
from api_client import ApiError
from backend import Backend
from control import Control, expect, run
from pods import thing
from waiting import DEADLINE, until


class Reviewer(Backend):
    """An admission webhook server: answers by path, keeps what it was asked."""

    address = "127.0.0.1"
    slow_calls = 0

    def serve(self, h, path, review):
        request = review["request"]
        if request["userInfo"]["username"] != "kubernetes-admin":  # controllers write at any time
            path = "/allow"
        elif path == "/slow":  # it may arrive after its timeout, in another step
            self.slow_calls += 1
        else:
            self.seen.append((path, request))
        response = {"uid": request["uid"], "allowed": True}
        status, raw = 200, None

        def patch(*ops):
            response["patchType"] = "JSONPatch"
            response["patch"] = base64.b64encode(json.dumps(ops).encode()).decode()

        o = request["object"] or {}
        if path in ("/deny", "/a/deny"):
            response.update(allowed=False, status={"message": "not like this", "code": 403, "reason": "Forbidden"})
        elif path == "/deny-silently":
            response.update(allowed=False)
        elif path == "/warn":
            response["warnings"] = ["that is an odd name"]
        elif path == "/label":
            if "hooked" not in o["metadata"].get("labels", {}):
                patch({"op": "add", "path": "/metadata/labels", "value": {**o["metadata"].get("labels", {}), "hooked": "yes"}})
        elif path == "/count":
            n = str(int(o.get("data", {}).get("count", "0")) + 1)
            patch({"op": "add", "path": "/data/count", "value": n})
        elif path == "/after":
            if o.get("data", {}).get("after") != "yes":
                patch({"op": "add", "path": "/data/after", "value": "yes"})
        elif path == "/scale":
            patch({"op": "replace", "path": "/spec/replicas", "value": 3})
        elif path == "/wrong-uid":
            response["uid"] = "another"
        elif path == "/no-metadata":
            patch({"op": "remove", "path": "/metadata"})
        elif path == "/bad-patch":
            patch({"op": "remove", "path": "/no/such/place"})
        elif path == "/slow":
            time.sleep(DEADLINE)
        elif path == "/held":
            released.wait(DEADLINE)
        elif path == "/redirect":
            status = 302
        elif path == "/busy" and len(self.seen) == 1:
            return self.answer(h, 429, b"", **{"Retry-After": "1"})
        elif path == "/broken":
            status, raw = 500, b"oh no"
        elif path == "/garbage":
            raw = b"not json"
        elif path == "/huge":
            raw = b"x" * (4 << 20)
        review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
        to = {"Location": f"https://127.0.0.1:{self.port}/warn"} if status == 302 else {}
        self.answer(h, status, review if raw is None else raw, **to)


backend = Reviewer()
released = threading.Event()


def hook(name, path, operations, resources, **more):
    group = more.pop("group", "")
    ca = more.pop("ca", "ca")
    return {"name": name, "clientConfig": more.pop("clientConfig", None) or {"url": f"https://127.0.0.1:{backend.port}{path}", "caBundle": backend.bundle(ca)},
            "rules": [{"apiGroups": [group], "apiVersions": more.pop("versions", ["*"]), "operations": operations, "resources": resources}],
            "sideEffects": more.pop("sideEffects", "None"), "admissionReviewVersions": ["v1"], "timeoutSeconds": more.pop("timeoutSeconds", 30), **more}


class Hooks:
    """Configurations that are there for one step."""

    def __init__(self, c, *hooks, kind="Validating", name="it"):
        self.c, self.what, self.name = c, kind.lower() + "webhookconfiguration", name
        self.object = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind + "WebhookConfiguration",
                       "metadata": {"name": name}, "webhooks": list(hooks)}

    def __enter__(self):
        self.c.api.create(self.object)
        del backend.seen[:]
        return self

    def __exit__(self, *why):
        self.c.api.delete(self.what, self.name)


def refused(c, wanted, *words):
    out = c.k(*words, check=False)
    expect(wanted in out, f"{words}: wanted {wanted!r}, got {out!r}")


def rejected(wanted, call, *arguments, **query):
    try:
        call(*arguments, **query)
    except ApiError as e:
        expect(wanted in e.message, f"wanted {wanted!r}, got {e}")
    else:
        raise AssertionError(f"{arguments}: accepted, wanted {wanted!r}")


def not_created(c, wanted, name, **fields):
    rejected(wanted, c.api.create, thing("ConfigMap", name, **fields))


def label(c, name, **labels):
    c.api.patch("configmap", name, {"metadata": {"labels": labels}})


def wait_root_ca(c):
    """Or the hooks and policies for ConfigMaps would reject its controller's writes."""
    until(lambda: all(c.api.find("configmap", "kube-root-ca.crt", n["metadata"]["name"]) for n in c.api.list("namespaces")))


def cleaned(c, *names):
    c.api.delete("configmap", *(n for n in names if c.api.find("configmap", n)))


def denies(c):
    with Hooks(c, hook("deny.example.com", "/deny", ["CREATE"], ["configmaps"])):
        refused(c, 'error: failed to create configmap: admission webhook "deny.example.com" denied the request: not like this',
                "create", "configmap", "a")
        path, q = backend.seen[0]
        expect(q["operation"] == "CREATE" and q["kind"] == {"group": "", "version": "v1", "kind": "ConfigMap"} and
               q["resource"] == {"group": "", "version": "v1", "resource": "configmaps"} and q["namespace"] == "default" and
               q["name"] == "a" and q["object"]["metadata"]["name"] == "a" and q["oldObject"] is None and
               q["dryRun"] is False and q["userInfo"]["username"] and q["options"]["kind"] == "CreateOptions", q)
        status, _, body = c.request("POST", "/api/v1/namespaces/default/configmaps", json.dumps({"metadata": {"name": "a"}}), Content_Type="application/json")
        expect(status == 403 and json.loads(body)["reason"] == "Forbidden", body)
    with Hooks(c, hook("deny.example.com", "/deny-silently", ["CREATE"], ["configmaps"])):
        not_created(c, 'admission webhook "deny.example.com" denied the request without explanation', "a")
    with Hooks(c, hook("slashes.example.com", "//a///deny", ["CREATE"], ["configmaps"])):
        not_created(c, "denied the request: not like this", "a")
    c.api.create(thing("ConfigMap", "a"))
    cleaned(c, "a")


def warns(c):
    with Hooks(c, hook("warn.example.com", "/warn", ["CREATE"], ["configmaps"])):
        refused(c, "Warning: that is an odd name", "create", "configmap", "w")
    cleaned(c, "w")


def mutates(c):
    with Hooks(c, hook("label.example.com", "/label", ["CREATE"], ["pods", "configmaps"]), kind="Mutating"):
        c.api.create(thing("ConfigMap", "m"))
        expect(c.json("configmap", "m")["metadata"]["labels"] == {"hooked": "yes"}, "the label is missing")
        c.api.create(POD, dryRun="All")
    cleaned(c, "m")
    with Hooks(c, hook("bad.example.com", "/bad-patch", ["CREATE"], ["configmaps"]), kind="Mutating"):
        not_created(c, "Internal error occurred", "m")


def reinvokes(c):
    for policy, count in (("Never", "1"), ("IfNeeded", "2")):
        with Hooks(c, hook("count.example.com", "/count", ["CREATE"], ["configmaps"], reinvocationPolicy=policy),
                   hook("after.example.com", "/after", ["CREATE"], ["configmaps"]), kind="Mutating"):
            c.api.create(thing("ConfigMap", "n", data={"x": "y"}))
            data = c.json("configmap", "n")["data"]
            expect(data == {"x": "y", "count": count, "after": "yes"}, f"{policy}: {data}")
            cleaned(c, "n")
    with Hooks(c, hook("label.example.com", "/label", ["CREATE"], ["configmaps"]), kind="Mutating", name="b"):
        with Hooks(c, hook("count.example.com", "/count", ["CREATE"], ["configmaps"]), kind="Mutating", name="a"):
            c.api.create(thing("ConfigMap", "n", data={"x": "y"}))
            expect([p for p, _ in backend.seen] == ["/count", "/label"], "configurations are not called in the order of their names")
    cleaned(c, "n")


def seconds_outside_sli(c):
    sums = {line.split("{")[0]: float(line.split()[-1]) for line in c.api.text("/metrics").splitlines()
            if "_sum{" in line and 'resource="configmaps"' in line and 'verb="POST"' in line and '"All"' not in line}
    return sums["apiserver_request_duration_seconds_sum"] - sums["apiserver_request_sli_duration_seconds_sum"]


def fails(c):
    says = 'Internal error occurred: failed calling webhook "x.example.com": '
    for path, why in (("/broken", 'failed to call webhook: an error on the server ("oh no") has prevented the request from succeeding'),
                      ("/wrong-uid", 'received invalid webhook response: expected response.uid='),
                      ("/redirect", "failed to call webhook: the server responded with the status code 302 but did not return more information"),
                      ("/garbage", "received invalid webhook response: "),
                      ("/huge", "failed to call webhook: ")):
        with Hooks(c, hook("x.example.com", path, ["CREATE"], ["configmaps"])):
            not_created(c, says + why, "f")
            expect([p for p, _ in backend.seen] == [path], f"{path}: asked {backend.seen}")
    with Hooks(c, hook("x.example.com", "/slow", ["CREATE"], ["configmaps"], timeoutSeconds=2)):
        before = seconds_outside_sli(c)
        requests = 0
        while not backend.slow_calls and requests < DEADLINE / 2:  # after a stall, a call may time out before it is sent
            not_created(c, says + f'failed to call webhook: Post "https://127.0.0.1:{backend.port}/slow?timeout=2s": context deadline exceeded', "f")
            requests += 1
        expect(1 <= backend.slow_calls <= requests, f"{backend.slow_calls} calls for {requests} requests")
        expect(seconds_outside_sli(c) - before > 1.8, "the SLI includes the webhook's time")
    with Hooks(c, hook("x.example.com", "/deny", ["CREATE"], ["configmaps"], ca="other")):
        not_created(c, says + "failed to call webhook: ", "f")
        expect(not backend.seen, "a server that is not trusted was asked")
    with Hooks(c, hook("x.example.com", "/broken", ["CREATE"], ["configmaps"], failurePolicy="Ignore")):
        c.api.create(thing("ConfigMap", "f"))
    cleaned(c, "f")


def by_url(c):
    """By name, after Retry-After, and against the default roots."""
    url = f"https://localhost:{backend.port}/busy"
    with Hooks(c, hook("x.example.com", "", ["CREATE"], ["configmaps"], clientConfig={"url": url, "caBundle": backend.bundle()})):
        c.api.create(thing("ConfigMap", "f"))
        expect([p for p, _ in backend.seen] == ["/busy"] * 2, backend.seen)
    cleaned(c, "f")
    with Hooks(c, hook("x.example.com", "", ["CREATE"], ["configmaps"], clientConfig={"url": url})):
        not_created(c, "certificate", "f")
        expect(not backend.seen, "a server that is not trusted was asked")


def dry_run(c):
    with Hooks(c, hook("x.example.com", "/warn", ["CREATE"], ["configmaps"], sideEffects="NoneOnDryRun")):
        c.api.create(thing("ConfigMap", "d"), dryRun="All")
        expect(backend.seen[0][1]["dryRun"] is True, "dryRun is not said")
    expect(not c.api.find("configmap", "d"), "a dry run left something behind")


POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "x"}]}}
DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"},
              "spec": {"replicas": 0, "selector": {"matchLabels": {"a": "b"}},
                       "template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "x"}]}}}}


def every_verb(c):
    """Each way to change something is refused, and seen as the right operation."""
    c.api.create(POD)
    c.api.create(DEPLOYMENT)
    c.api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n9"}})
    c.api.create(thing("ConfigMap", "v"))

    def api(method, path, body, kind="application/json"):
        status, _, out = c.request(method, path, json.dumps(body), Content_Type=kind)
        expect(status == 403 and b'admission webhook \\"x.example.com\\" denied the request: not like this' in out, f"{method} {path}: {status} {out}")

    merge, ns, pods = "application/merge-patch+json", "/api/v1/namespaces/default", "/api/v1/namespaces/default/pods/p"
    pod = c.json("pod", "p")
    cases = [
        ("UPDATE", "configmaps", "", lambda: api("PUT", ns + "/configmaps/v", c.json("configmap", "v"))),
        ("UPDATE", "configmaps", "", lambda: api("PATCH", ns + "/configmaps/v", {"data": {"a": "b"}}, merge)),
        ("UPDATE", "configmaps", "", lambda: api("PATCH", ns + "/configmaps/v?fieldManager=m", {"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "b"}}, "application/apply-patch+yaml")),
        ("CREATE", "configmaps", "", lambda: api("PATCH", ns + "/configmaps/new?fieldManager=m", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new"}}, "application/apply-patch+yaml")),
        ("DELETE", "configmaps", "", lambda: api("DELETE", ns + "/configmaps/v", {})),
        ("DELETE", "configmaps", "", lambda: api("DELETE", ns + "/configmaps", {})),
        ("UPDATE", "pods", "status", lambda: api("PATCH", pods + "/status", {"status": {"phase": "Failed"}}, merge)),
        ("UPDATE", "pods", "ephemeralcontainers", lambda: api("PATCH", pods + "/ephemeralcontainers", {"spec": {"ephemeralContainers": [{"name": "e", "image": "x"}]}}, merge)),
        ("UPDATE", "pods", "resize", lambda: api("PATCH", pods + "/resize", {"metadata": {"labels": {"q": "r"}}}, merge)),
        ("CREATE", "pods", "eviction", lambda: api("POST", pods + "/eviction", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "p"}})),
        ("CREATE", "pods", "binding", lambda: api("POST", pods + "/binding", {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "p"}, "target": {"name": "n9"}})),
        ("CREATE", "serviceaccounts", "token", lambda: api("POST", ns + "/serviceaccounts/default/token", {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest"})),
        ("CONNECT", "pods", "exec", lambda: api("POST", pods + "/exec?command=x&container=c", {})),
        ("CONNECT", "pods", "attach", lambda: api("POST", pods + "/attach?container=c", {})),
        ("CONNECT", "pods", "portforward", lambda: api("POST", pods + "/portforward", {})),
        ("CONNECT", "pods", "proxy", lambda: api("GET", pods + "/proxy/", {})),
        ("UPDATE", "nodes", "", lambda: api("PATCH", "/api/v1/nodes/n9", {"metadata": {"labels": {"a": "b"}}}, merge)),
        ("UPDATE", "nodes", "status", lambda: api("PATCH", "/api/v1/nodes/n9/status", {"status": {"phase": "Running"}}, merge)),
        ("UPDATE", "deployments", "scale", lambda: api("PATCH", "/apis/apps/v1/namespaces/default/deployments/d/scale", {"spec": {"replicas": 2}}, merge)),
    ]
    problems = []
    for operation, resource, sub, do in cases:
        name = resource + ("/" + sub if sub else "")
        try:
            with Hooks(c, hook("x.example.com", "/deny", [operation], [name], group="*")):
                do()
                q = backend.seen[-1][1]
                expect(q["operation"] == operation and q["resource"]["resource"] == resource and q.get("subResource", "") == sub, q)
                if operation == "DELETE":
                    expect(q["object"] is None and q["oldObject"]["metadata"]["name"], q)
                if sub == "scale":
                    expect(q["kind"]["kind"] == "Scale" and q["object"]["spec"]["replicas"] == 2 and q["oldObject"]["spec"].get("replicas", 0) == 0, q)
                if sub in ("binding", "eviction"):
                    expect(q["kind"]["kind"] == sub.capitalize() and q["object"]["kind"] == sub.capitalize(), q)
        except Exception as e:
            problems.append(f"{operation} {name}: {e}")
    expect(not problems, "\n".join(problems))
    now = c.json("pod", "p")
    expect(now["spec"] == pod["spec"] and now["metadata"].get("labels") == pod["metadata"].get("labels") and now["status"]["phase"] == "Pending", "something was changed")
    with Hooks(c, hook("s.example.com", "/scale", ["UPDATE"], ["deployments/scale"], group="apps"), kind="Mutating"):
        c.k("scale", "deployment", "d", "--replicas=1")
    expect(c.json("deployment", "d")["spec"]["replicas"] == 3, "the changed scale was not taken")
    for resource, name in ("configmap", "v"), ("deployment", "d"), ("node", "n9"):
        c.api.delete(resource, name)
    c.api.delete("pod", "p", gracePeriodSeconds=0)


def selects(c):
    c.api.create(thing("Namespace", "gated"))
    c.api.patch("namespace", "gated", {"metadata": {"labels": {"gate": "on"}}})
    wait_root_ca(c)
    chosen = {"namespaceSelector": {"matchLabels": {"gate": "on"}}}
    with Hooks(c, hook("x.example.com", "/deny", ["*"], ["configmaps"], **chosen)):
        c.api.create(thing("ConfigMap", "s"))
        not_created(c, "denied the request", "s", metadata={"name": "s", "namespace": "gated"})
    labelled = {"objectSelector": {"matchLabels": {"look": "here"}}}
    with Hooks(c, hook("x.example.com", "/deny", ["UPDATE"], ["configmaps"], **labelled)):
        c.api.patch("configmap", "s", {"metadata": {"annotations": {"a": "b"}}})
        rejected("denied the request", label, c, "s", look="here")
    label(c, "s", look="here")
    with Hooks(c, hook("x.example.com", "/deny", ["UPDATE"], ["configmaps"], **labelled)):
        rejected("denied the request", label, c, "s", look=None)
    conditions = {"matchConditions": [{"name": "not-named-t", "expression": "object.metadata.name != 't'"},
                                      {"name": "by-admin", "expression": "request.userInfo.username != '' && authorizer.requestResource.check('create').allowed()"}]}
    with Hooks(c, hook("x.example.com", "/deny", ["CREATE"], ["configmaps"], **conditions)):
        c.api.create(thing("ConfigMap", "t"))
        not_created(c, "denied the request", "u")
    wrong = {"matchConditions": [{"name": "wrong", "expression": "object.nothing == 1"}]}
    with Hooks(c, hook("x.example.com", "/warn", ["CREATE"], ["configmaps"], **wrong)):
        not_created(c, 'configmaps "u" is forbidden: ', "u")
    rejected("undeclared reference to 'nothing'", c.api.create,
        {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "w"},
         "webhooks": [hook("x.example.com", "/warn", ["CREATE"], ["configmaps"], matchConditions=[{"name": "a", "expression": "nothing"}])]})
    for policy, denied in (("Exact", False), ("Equivalent", True)):
        with Hooks(c, hook("x.example.com", "/deny", ["CREATE"], ["horizontalpodautoscalers"], group="autoscaling", versions=["v1"], matchPolicy=policy)):
            autoscaler = thing("HorizontalPodAutoscaler", "h", "autoscaling/v2",
                               spec={"maxReplicas": 2, "scaleTargetRef": {"kind": "Deployment", "name": "d", "apiVersion": "apps/v1"}})
            if denied:
                rejected("denied the request", c.api.create, autoscaler)
                q = backend.seen[-1][1]
                expect(q["kind"]["version"] == "v1" and q["requestKind"]["version"] == "v2" and q["object"]["apiVersion"] == "autoscaling/v1", q)
            else:
                c.api.create(autoscaler)
                c.api.delete("hpa", "h")
    with Hooks(c, hook("x.example.com", "/no-metadata", ["CREATE"], ["horizontalpodautoscalers"], group="autoscaling", versions=["v1"]), kind="Mutating"):
        rejected("name or generateName is required", c.api.create,
            {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "h"}})
    with Hooks(c, hook("x.example.com", "/deny", ["*"], ["*/*"], group="*")):
        pass  # its own removal is not asked about
    cleaned(c, "s", "t")


def restarts(c):
    """Other requests go on while one waits, and a change meanwhile starts it again."""
    c.api.create(thing("ConfigMap", "r", data={"a": "1"}))
    with Hooks(c, hook("x.example.com", "/held", ["UPDATE"], ["configmaps"], objectSelector={"matchLabels": {"slow": "yes"}})):
        waiting = threading.Thread(target=lambda: label(c, "r", slow="yes"))
        waiting.start()
        cluster.retry(lambda: expect(backend.seen, "not asked"))
        c.api.patch("configmap", "r", {"metadata": {"annotations": {"meanwhile": "1"}}})
        expect(waiting.is_alive() and len(backend.seen) == 1, "a waiting write holds up others")
        released.set()
        waiting.join(DEADLINE)
        expect(len(backend.seen) == 2, f"asked {len(backend.seen)} times")
    o = c.json("configmap", "r")["metadata"]
    expect(o["labels"] == {"slow": "yes"} and o["annotations"] == {"meanwhile": "1"}, o)
    cleaned(c, "r")


def policy(name, **spec):
    spec.setdefault("matchConstraints", {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["configmaps"]}]})
    return {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": {"name": name}, "spec": spec}


def binding(name, of, *actions, **spec):
    return {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": name},
            "spec": {"policyName": of, "validationActions": list(actions) or ["Deny"], **spec}}


class Policies:
    def __init__(self, c, *objects):
        self.c, self.objects = c, objects

    def __enter__(self):
        for o in self.objects:
            self.c.api.create(o)

    def __exit__(self, *why):
        for o in reversed(self.objects):
            self.c.api.delete(o["kind"], o["metadata"]["name"])


def policies(c):
    short = policy("short", validations=[{"expression": "size(object.metadata.name) < 4", "reason": "Forbidden"}])
    c.api.create(short)
    c.api.create(thing("ConfigMap", "unbound"))
    c.api.delete(short["kind"], "short")
    with Policies(c, short, binding("everywhere", "short")):
        refused(c, "configmaps \"quite-long\" is forbidden: ValidatingAdmissionPolicy 'short' with binding 'everywhere' denied request: failed expression: size(object.metadata.name) < 4",
                "create", "configmap", "quite-long")
        rejected("denied request", c.api.create, thing("ConfigMap", "quite-long"), dryRun="All")
        rejected("denied request", label, c, "unbound", a="b")
        c.api.create(thing("ConfigMap", "abc"))
        status, _, body = c.request("POST", "/api/v1/namespaces/default/configmaps", json.dumps({"metadata": {"name": "quite-long"}}), Content_Type="application/json")
        answer = json.loads(body)
        expect(status == 403 and answer["reason"] == "Forbidden" and answer["details"]["causes"][0]["message"].startswith("ValidatingAdmissionPolicy 'short'"), body)
    with Policies(c, short, binding("warns", "short", "Warn")):
        refused(c, "Warning: Validation failed for ValidatingAdmissionPolicy 'short' with binding 'warns': failed expression", "create", "configmap", "warned")
    with Policies(c, short, binding("elsewhere", "short", matchResources={"namespaceSelector": {"matchLabels": {"no": "such"}}})):
        c.api.create(thing("ConfigMap", "elsewhere"))
    said = policy("said", variables=[{"name": "count", "expression": "size(object.data)"}, {"name": "odd", "expression": "variables.count % 2 == 1"}],
                  validations=[{"expression": "!variables.odd", "messageExpression": "'there are ' + string(variables.count) + ' in ' + namespaceObject.metadata.name"}],
                  matchConditions=[{"name": "has-data", "expression": "has(object.data)"}])
    with Policies(c, said, binding("b", "said")):
        not_created(c, "denied request: there are 1 in default", "x", data={"a": "b"})
        c.api.create(thing("ConfigMap", "x", data={"a": "b", "c": "d"}))
        c.api.create(thing("ConfigMap", "y"))
    broken = policy("broken", validations=[{"expression": "object.data.nothing == 'x'"}])
    with Policies(c, broken, binding("b", "broken")):
        not_created(c, "denied request: expression 'object.data.nothing == 'x'' resulted in error: no such key: data", "z")
    broken["spec"]["failurePolicy"] = "Ignore"
    with Policies(c, broken, binding("b", "broken")):
        c.api.create(thing("ConfigMap", "z"))
    rejected("undeclared reference to 'nothing'", c.api.create, policy("w", validations=[{"expression": "nothing"}]))
    rejected("must not contain both Deny and Warn", c.api.create, binding("w", "w", "Deny", "Warn"))
    cleaned(c, "unbound", "abc", "warned", "elsewhere", "x", "y", "z")


def parameters(c):
    c.api.create(
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "limits.example.com"},
         "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "limits", "kind": "Limit"},
                  "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object", "properties": {"most": {"type": "integer"}}}}}]}})
    cluster.retry(lambda: c.api.create({"apiVersion": "example.com/v1", "kind": "Limit", "metadata": {"name": "l", "labels": {"a": "b"}}, "most": 5}))
    c.api.create(thing("ConfigMap", "how", data={"most": "4"}))
    cases = (("v1", "ConfigMap", "how", "int(params.data.most)"), ("example.com/v1", "Limit", "l", "params.most"))
    for version, kind, name, most in cases:
        limit = policy("limit", paramKind={"apiVersion": version, "kind": kind}, validations=[{"expression": f"size(object.metadata.name) <= {most}"}])
        with Policies(c, limit, binding("b", "limit", paramRef={"name": name, "parameterNotFoundAction": "Deny"})):
            not_created(c, "denied request: failed expression", "abcdef")
            c.api.create(thing("ConfigMap", "abc"))
        for action, denied in (("Deny", True), ("Allow", False)):
            with Policies(c, limit, binding("b", "limit", paramRef={"name": "missing", "parameterNotFoundAction": action})):
                if denied:
                    not_created(c, "no params found for policy binding with `Deny` parameterNotFoundAction", "abcdef")
                else:
                    c.api.create(thing("ConfigMap", "abcdef"))
        cleaned(c, "abc", "abcdef")
    with Policies(c, limit, binding("b", "limit", paramRef={"selector": {"matchLabels": {"a": "b"}}, "parameterNotFoundAction": "Deny"})):
        not_created(c, "denied request: failed expression", "abcdef")


control = Control()
control.start()
wait_root_ca(control)
only = sys.argv[1:]
run(control, [(fn.__name__, fn) for fn in (denies, warns, mutates, reinvokes, fails, by_url, dry_run, selects, restarts, policies, parameters, every_verb) if not only or fn.__name__ in only])

#!/usr/bin/env python3
"""Each stage of a request waits for a conversion webhook, and copes with what happens meanwhile. Queues are stored as v2."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import sys
import threading
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run
from queues import GROUP, Operator, rules
from waiting import DEADLINE, until

REGISTRY = "/apis/admissionregistration.k8s.io/v1/"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MINE = [{"name": "mine", "expression": "request.userInfo.username == 'kubernetes-admin'"}]
APPLY = "apply-patch+yaml"


class ScriptedOperator(Operator):
    def __init__(self) -> None:
        super().__init__()
        self.reviews: dict[str, Any] = {}
        self.patches: dict[str, Any] = {}
        self.labels: dict[str, str] = {}
        self.during: Any = lambda request: None

    def conversion(self, request: dict[str, Any]) -> dict[str, Any]:
        self.seen.append(request)
        if failure := self.during(request):
            return {"result": {"status": "Failed", "message": failure}}
        response = super().conversion(request)
        for o in response["convertedObjects"] if self.labels else []:
            o["metadata"]["labels"] = self.labels
        return response

    def admission(self, path: str, request: dict[str, Any]) -> Any:
        self.reviews[path] = request
        return request["object"] and [{"op": "add", "path": at, "value": value} for at, value in self.patches.get(path, {}).items()]


operator = ScriptedOperator()


@contextlib.contextmanager
def converting(during: Any) -> Any:
    operator.during = during
    operator.seen.clear()
    try:
        yield
    finally:
        operator.during = lambda request: None


@contextlib.contextmanager
def held(number: int = 1) -> Any:
    """The webhook delays that call until the end of the block. Yields a function that waits for the call."""
    reached, released = threading.Event(), threading.Event()

    def during(_: Any) -> Any:
        if len(operator.seen) == number:
            reached.set()
            released.wait(DEADLINE)
    with converting(during):
        try:
            yield lambda: expect(reached.wait(DEADLINE), f"no call {number}")
        finally:
            released.set()


@contextlib.contextmanager
def configured(c: Control, **objects: Any) -> Any:
    with contextlib.ExitStack() as stack:
        for plural, body in objects.items():
            send(c, "POST", REGISTRY + plural, {"metadata": {"name": "it"}, **body})
            stack.callback(send, c, "DELETE", f"{REGISTRY}{plural}/it")
        yield


def path(version: str, name: str = "", kind: str = "Queue") -> str:
    return f"/apis/{GROUP}/{version}/namespaces/default/{kind.lower()}s/{name}".rstrip("/")


def send(c: Control, method: str, where: str, body: Any = None, status: Any = None, content: Any = None) -> Any:
    content = content or ("merge-patch+json" if method == "PATCH" else "json")
    got, _, out = c.request(method, where, body and json.dumps(body), content_type="application/" + content)
    expect(got == status if status else got < 300, f"{method} {where}: {got} {out[:600]}")
    return json.loads(out)


def in_background(*arguments: Any, **more: Any) -> Any:
    return concurrent.futures.ThreadPoolExecutor(1).submit(*arguments, **more)


def manifest(version: str, name: str, kind: str = "Queue", **spec: Any) -> dict[str, Any]:
    return {"apiVersion": f"{GROUP}/{version}", "kind": kind, "metadata": {"name": name}, "spec": spec}


def apply(c: Control, version: str, name: str, manager: str = "git", status: Any = None, kind: str = "Queue", **spec: Any) -> Any:
    return send(c, "PATCH", f"{path(version, name, kind)}?fieldManager={manager}", manifest(version, name, kind, **spec), status, APPLY)


def same(actual: Any, expected: Any) -> Any:
    expect(actual == expected, f"{actual}, expected {expected}")


def owned(o: dict[str, Any]) -> Any:
    return {e["manager"]: sorted(e["fieldsV1"].get("f:spec", {})) for e in o["metadata"].get("managedFields", [])}


def ownership(c: Control) -> None:
    for name in "dropped", "shared", "contested":
        apply(c, "v1", name, size=1, cohort="a")
    same(apply(c, "v3", "dropped", capacity={"slots": 1})["spec"], {"capacity": {"slots": 1}})
    apply(c, "v2", "shared", "other", slots=1, cohortName="a")
    same(apply(c, "v2", "shared", "other", slots=1)["spec"], {"slots": 1, "cohortName": "a"})
    same(apply(c, "v2", "contested", "other", 409, cohortName="b")["details"]["causes"][0]["field"], ".spec.cohort")
    same(owned(send(c, "PATCH", path("v2", "contested?fieldManager=edit"), {"spec": {"slots": 2}})), {"git": ["f:cohort"], "edit": ["f:slots"]})


def ownership_of_restructured_fields(c: Control) -> None:
    for manager in "stays", "moves":
        apply(c, "v3", "nested", manager, capacity={"slots": 2})
    same(apply(c, "v1", "nested", "moves", note="a")["spec"], {"size": 2, "note": "a"})


def ownership_without_the_webhook(c: Control) -> None:
    apply(c, "v1", "down", size=1, note="a")
    with converting(lambda _: "out of order"):
        for finalizers in ["a.test/a"], None:
            send(c, "PATCH", path("v2", "down"), {"metadata": {"finalizers": finalizers}})
        same(operator.seen, [])
        same(owned(send(c, "PATCH", path("v2", "down?fieldManager=edit"), {"spec": {"note": "b"}})), {"git": ["f:size"], "edit": ["f:note"]})
        expect("out of order" in apply(c, "v2", "down", "other", 500, slots=2)["message"], "an apply needs it")


def subresources_and_deletion(c: Control) -> None:
    apply(c, "v1", "life", size=3)
    same(send(c, "GET", path("v3", "life/scale"))["spec"], {"replicas": 3})
    operator.patches = {"early": {"/spec/replicas": 4, "/metadata/labels": {"a": "b"}}}
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("early", rules("v2"))]},
                    validatingwebhookconfigurations={"webhooks": [operator.webhook("late", rules("v2"))]}):
        same(send(c, "PATCH", path("v3", "life/scale?fieldManager=scaler"), {"spec": {"replicas": 9}})["spec"], {"replicas": 4})
    same((owned(operator.reviews["early"]["oldObject"]), reviewed("late").get("labels")), ({"git": ["f:replicas"]}, None))
    same(owned(send(c, "GET", path("v1", "life"))), {"scaler": ["f:capacity"]})
    send(c, "PATCH", path("v1", "life"), {"metadata": {"finalizers": ["a.test/a"]}})
    same(send(c, "DELETE", path("v1", "life?dryRun=All"))["spec"], {"size": 4})
    same([o["spec"] for o in send(c, "DELETE", path("v1") + "?fieldSelector=metadata.name=life")["items"]], [{"size": 4}])
    same(send(c, "PATCH", path("v1", "life"), {"metadata": {"finalizers": None}})["spec"], {"size": 4})
    send(c, "GET", path("v2", "life"), status=404)


def labels_of_the_webhook(c: Control) -> None:
    try:
        operator.labels = {"by": "webhook"}
        same(apply(c, "v1", "labelled", size=1)["metadata"].get("labels"), operator.labels)
        same(len(send(c, "GET", path("v2") + "?labelSelector=by")["items"]), 1)
        operator.labels = {"by": "not valid"}
        expect("metadata.labels" in apply(c, "v1", "mislabelled", status=500)["message"], "they are validated")
    finally:
        operator.labels = {}


def defaults_of_the_stored_version(c: Control) -> None:
    for kind, change in ("Lane", {}), ("Track", {"conversion": None}):
        crd = operator.definition(kind)
        crd["spec"].update(change)
        send(c, "POST", CRDS, crd)
        apply(c, "v2", "old", kind=kind)
        for version, field in zip(crd["spec"]["versions"], ("cohort", "note")):
            version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"][field]["default"] = version["name"]
        send(c, "PATCH", f"{CRDS}/{crd['metadata']['name']}", crd)
        same(send(c, "GET", path("v1", "old", kind))["spec"], {"note": "v2"})
        same(apply(c, "v1", "new", kind=kind, size=1)["spec"]["size"], 1)


def admission_webhooks(c: Control) -> None:
    operator.patches = {"two": {"/spec/cohortName": "a"}, "three": {"/spec/sharing/order": "b"}}
    condition = [{"name": "large", "expression": "object != null && object.spec.slots > 1"}]
    with configured(c, mutatingwebhookconfigurations={"webhooks": [
            operator.webhook("two", rules("v2"), failurePolicy="Ignore"), operator.webhook("three", rules("v3"))]},
            validatingwebhookconfigurations={"webhooks": [operator.webhook("large", rules("v2"), matchConditions=condition)]}):
        same(apply(c, "v1", "admitted", size=1)["spec"], {"size": 1, "cohort": "a", "policy": {"order": "b"}})
        expect("large" not in operator.reviews, "the condition does not hold")
        same(owned(apply(c, "v1", "admitted", size=2)), {"git": ["f:size"]})
        review = operator.reviews["large"]
        same((review["oldObject"]["spec"]["slots"], review["object"]["spec"]["slots"], review["requestKind"]["version"]), (1, 2, "v1"))
        with converting(lambda request: request["desiredAPIVersion"].endswith("v3") and "out of order"):
            expect("out of order" in send(c, "DELETE", path("v2", "admitted"), status=500)["message"], "the cause")
        send(c, "DELETE", path("v1", "admitted"))
        same(operator.reviews["three"]["oldObject"]["spec"]["capacity"], {"slots": 2})


def reviews(c: Control) -> None:
    pods, maps = "/api/v1/namespaces/default/pods", "/api/v1/namespaces/default/configmaps"
    until(lambda: c.api.get("serviceaccount", "default"))
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("early", rules("*", "*"), matchConditions=MINE)]},
                    validatingwebhookconfigurations={"webhooks": [operator.webhook("late", rules("*", "*"), matchConditions=MINE)]}):
        operator.patches = {"early": {"/metadata/name": "p"}}
        made = send(c, "POST", pods, {"metadata": {"generateName": "a-", "uid": "mine"}, "spec": {"containers": [{"name": "a", "image": "a"}]}})
        same((sorted(reviewed("early")), made["metadata"]["name"]), (["generateName", "managedFields", "namespace"], "p"))
        same(reviewed("late")["uid"], made["metadata"]["uid"])
        send(c, "POST", pods + "/p/binding", {"metadata": {"name": "p"}, "target": {"name": "none"}})
        same((reviewed("early")["namespace"], reviewed("late")["managedFields"][0]["subresource"]), ("default", "binding"))
        operator.patches = {}
        token = send(c, "POST", "/api/v1/namespaces/default/serviceaccounts/default/token", {"spec": {}})
        same((operator.reviews["early"]["object"]["spec"]["expirationSeconds"], reviewed("late")["uid"]), (3600, token["metadata"]["uid"]))
        made = send(c, "POST", "/api/v1/namespaces", {"metadata": {"generateName": "n-"}})
        same(reviewed("early").get("labels"), None)
        send(c, "DELETE", "/api/v1/namespaces/" + made["metadata"]["name"])
        same(operator.reviews["late"]["options"]["preconditions"], {"uid": made["metadata"]["uid"]})
        send(c, "POST", "/api/v1/namespaces/default/events", {"metadata": {"name": "e"}})
        same(send(c, "GET", "/apis/events.k8s.io/v1/namespaces/default/events/e").get("reportingController"), None)
        operator.patches = {"early": {"/deleteOptions": {"gracePeriodSeconds": 77}}}
        send(c, "POST", pods + "/p/eviction", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "p"}})
        same((reviewed("early")["namespace"], send(c, "GET", pods + "/p")["metadata"]["deletionGracePeriodSeconds"]), ("default", 77))
        same(reviewed("late").get("managedFields"), None)
        scalers = "/apis/autoscaling/%s/namespaces/default/horizontalpodautoscalers"
        send(c, "POST", scalers % "v2", {"metadata": {"name": "h"}, "spec": {
            "maxReplicas": 1, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}}})
        same(send(c, "GET", scalers % "v1" + "/h")["status"].get("currentReplicas"), 0)
        operator.patches = {"early": {"/metadata/managedFields": [{"operation": "Neither"}]}}
        made = send(c, "POST", maps + "?fieldManager=a", {"metadata": {"name": "m"}, "data": {"a": ""}})
        same(list(owned(send(c, "PUT", maps + "/m?fieldManager=b", {"metadata": {"name": "m"}, "data": {"a": "", "b": ""}}))), ["a", "b"])
        same(reviewed("late")["resourceVersion"], made["metadata"]["resourceVersion"])


def reviewed(webhook: str) -> Any:
    return operator.reviews[webhook]["object"]["metadata"]


def policies(c: Control) -> None:
    apply(c, "v2", "limit", slots=5)
    binding = {"policyName": "it", "paramRef": {"name": "limit", "parameterNotFoundAction": "Deny"}}

    def policy(version: str, parameter: str, **spec: Any) -> dict[str, Any]:
        return {"spec": {"paramKind": {"apiVersion": f"{GROUP}/{parameter}", "kind": "Queue"},
                         "matchConstraints": {"resourceRules": rules(version)}, **spec}}
    append = {"patchType": "ApplyConfiguration", "applyConfiguration": {
        "expression": "Object{spec: Object.spec{order: object.spec.order + string(params.spec.capacity.slots)}}"}}
    with configured(c, mutatingadmissionpolicies=policy("v2", "v3", reinvocationPolicy="Never", mutations=[append, append]),
                    mutatingadmissionpolicybindings={"spec": binding},
                    validatingadmissionpolicies=policy("v3", "v1", validations=[{"expression": "object.spec.capacity.slots <= params.spec.size"}]),
                    validatingadmissionpolicybindings={"spec": {**binding, "validationActions": ["Deny"]}}):
        same(apply(c, "v1", "small", size=5, policy={"order": "x"})["spec"]["policy"], {"order": "x55"})
        expect("failed expression" in apply(c, "v1", "large", status=422, size=6, policy={"order": "x"})["message"], "denied")
        for name in "limit", "unchecked":
            with converting(lambda request: request["objects"][0]["metadata"]["name"] == name and "out of order"):
                expect("out of order" in apply(c, "v2", "unchecked", status=422, slots=1, order="x")["message"], name)


def busy_object(c: Control) -> None:
    def change(_: Any) -> Any:
        expect(len(operator.seen) == 1, "the read has started again")
        send(c, "PATCH", path("v2", "busy"), {"spec": {"slots": 2}})
    for name, note in ("busy", ""), ("busy/scale", ""), ("busy", "x" * 200_000):
        apply(c, "v2", "busy", "git&force=true", slots=1, note=note)
        with converting(change):
            expect(1 in send(c, "GET", path("v1", name))["spec"].values(), name)


def interruptions(c: Control) -> None:
    """At each call of an apply that needs many: its client leaves, and then another write gets in first."""
    def prepare(name: str) -> Any:
        apply(c, "v1", name, size=1, cohort="a")
        operator.seen.clear()
        return name
    operator.patches = {"two": {"/spec/order": "b"}}
    only_v3 = [{"name": "v3", "expression": "request.requestKind.version == 'v3'"}]
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("two", rules("v2"), matchConditions=only_v3)]}):
        expected = apply(c, "v3", prepare("counted"), capacity={"slots": 2})["spec"]
        expect(len(operator.seen) > 5, operator.seen)
        for number in range(1, len(operator.seen) + 1):
            left, raced = prepare(f"left-{number}"), prepare(f"raced-{number}")
            with held(number) as reach:
                write = in_background(apply, c, "v3", raced, capacity={"slots": 2})
                reach()
                send(c, "PATCH", path("v2", raced), {"metadata": {"finalizers": ["a.test/a"]}})
            same((write.result()["spec"], write.result()["metadata"]["finalizers"]), (expected, ["a.test/a"]))
            with held(number) as reach, contextlib.closing(http.client.HTTPSConnection("127.0.0.1", c.port, context=c.tls())) as client:
                client.request("PATCH", path("v3", left + "?fieldManager=git"), json.dumps(manifest("v3", left, capacity={"slots": 2})),
                               {"Content-Type": "application/" + APPLY})
                reach()
                client.close()
                until(lambda: not writes_in_progress(c), what="the cancellation")
            same(send(c, "GET", path("v2", left))["spec"], {"slots": 1, "cohortName": "a"})


def writes_in_progress(c: Control) -> int:
    return int(re.findall(r'^apiserver_current_inflight_requests\{request_kind="mutating"\} (\d+)', c.api.text("/metrics"), re.M)[0])


def changed_definition(c: Control) -> None:
    send(c, "POST", CRDS, operator.definition("Row"))
    for method, body in ("PATCH", operator.definition("Row", "v3")), ("DELETE", None):
        with held() as reach:
            write = in_background(apply, c, "v1", "late", status=503, kind="Row", size=1)
            reach()
            send(c, method, f"{CRDS}/rows.{GROUP}", body)
        expect("changed during the request" in write.result()["message"], write.result())


def mutation_in_a_narrower_version(c: Control) -> None:
    crd = operator.definition("Belt")
    del crd["spec"]["conversion"]
    send(c, "POST", CRDS, crd)
    operator.patches = {"one": {"/spec/note": "a", "/spec/unknown": "a"}}
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("one", rules("v1"))]}):
        same(apply(c, "v2", "wide", kind="Belt", slots=1)["spec"], {"slots": 1, "note": "a"})
    operator.patches = {"two": {"/spec/slots": 2}}
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("two", rules("v2"))]}):
        same(apply(c, "v1", "narrow", kind="Belt", size=1)["spec"], {"size": 1})
    same(send(c, "GET", path("v2", "narrow", "Belt"))["spec"], {"slots": 2})


def status_and_other_fields(c: Control) -> None:
    crd = operator.definition("Bin", versions=["v2"])
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["x-kubernetes-preserve-unknown-fields"] = True
    send(c, "POST", CRDS, crd)
    where, bare = path("v2", "b", "Bin"), manifest("v2", "b", "Bin", slots=1)
    for method, content in ("PUT", None), ("PATCH", None), ("PATCH", APPLY):
        more = {} if method == "PUT" else {"data": "b", "rules": "b"}
        made = send(c, "PATCH", where + "?fieldManager=git", {**bare, "data": "a"}, content=APPLY)
        del made["data"], made["metadata"]["managedFields"]
        made = send(c, method, where + "/status?fieldManager=operator", {**made, **more, "status": {"phase": "a"}}, content=content)
        same({key for e in made["metadata"]["managedFields"] if e["manager"] == "operator" for key in e["fieldsV1"]}, {"f:status"})
        same(apply(c, "v2", "b", kind="Bin", slots=1).get("data"), None)


def recovery(c: Control) -> None:
    where = path("v1", "stuck", "Line")
    send(c, "POST", CRDS, operator.definition("Line", "v1"))
    apply(c, "v1", "stuck", kind="Line", size=1)
    send(c, "PATCH", where, {"metadata": {"finalizers": ["a.test/a"]}})
    with converting(lambda _: "gone"):
        for storage, status in ("v2", 500), ("v1", 200):
            send(c, "PATCH", f"{CRDS}/lines.{GROUP}", operator.definition("Line", storage))
            send(c, "GET", where)
            send(c, "PATCH", where, {"metadata": {"finalizers": None}}, status)
            send(c, "DELETE", where, status=status)
        send(c, "GET", where, status=404)


def one_failed_call(c: Control) -> None:
    def change_and_fail(_: Any) -> str:
        send(c, "PATCH", path("v2", "once"), {"metadata": {"finalizers": ["a.test/a"]}})
        return "out of order"
    apply(c, "v1", "once", size=1)
    apply(c, "v3", "once", "other", note="a")
    with converting(change_and_fail):
        send(c, "PATCH", path("v2", "once"), {"spec": {"order": "a"}})
        same(len(operator.seen), 1)


def many_slow_calls(c: Control) -> None:
    """Each call is in time, but makes another necessary. Only a common deadline ends that before the request's own."""
    def change(_: Any) -> None:
        send(c, "PATCH", path("v2", "endless"), {"metadata": {"finalizers": [f"a.test/{len(operator.seen)}"]}})
        time.sleep(1)
    apply(c, "v1", "endless", size=1)
    with converting(change):
        expect("half of the request's timeout" in warnings(c, "PATCH", path("v2", "endless?timeout=20s"), {"spec": {"order": "a"}}), "a warning")


def warnings(c: Control, method: str, where: str, body: Any, content: str = "merge-patch+json") -> str:
    status, headers, out = c.request(method, where, json.dumps(body), content_type="application/" + content)
    expect(status < 300, f"{status} {out}")
    return str(headers)


def define_with(c: Control, kind: str, **fields: Any) -> None:
    """The spec and status of the storage version get more fields."""
    crd = operator.definition(kind)
    for part in crd["spec"]["versions"][1]["schema"]["openAPIV3Schema"]["properties"].values():
        part["properties"].update(fields)
    send(c, "POST", CRDS, crd)


def pruning_comes_last(c: Control) -> None:
    define_with(c, "Tray", opaque={"type": "object", "maxProperties": 1})
    where = path("v2", "t?fieldManager=git", "Tray")
    operator.patches = {"early": {"/spec/unknown": 1}}
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("early", rules("v2"))]},
                    validatingwebhookconfigurations={"webhooks": [operator.webhook("late", rules("v2"))]}):
        same(apply(c, "v2", "t", kind="Tray", opaque={"a": 1})["spec"], {"opaque": {}})
    same(operator.reviews["late"]["object"]["spec"], {"opaque": {"a": 1}, "unknown": 1})
    same(apply(c, "v2", "t", kind="Tray", opaque={"a": 1})["metadata"]["generation"], 2)
    for field, value in ("note", None), ("opaque", {"a": 1, "b": 1}):
        body: Any = {**manifest("v2", "t", "Tray"), "spec": {"opaque": {}, field: value}}
        expect(re.search(f"spec.{field}: .*Kubernetes rejects it", warnings(c, "PATCH", where, body, APPLY)), field)
    same(causes(apply(c, "v2", "t", status=422, kind="Tray", note=None, slots=-1)), [".spec.slots", "spec.note"])
    send(c, "PATCH", f"{CRDS}/trays.{GROUP}", [{"op": "add", "value": True, "path":
         "/spec/versions/1/schema/openAPIV3Schema/properties/spec/properties/opaque/x-kubernetes-preserve-unknown-fields"}], content="json-patch+json")
    stored = send(c, "GET", where)
    same((stored["spec"], stored["metadata"]["generation"]), ({"opaque": {}}, 2))
    for phase in "old", "new":  # the default of a status is not stored
        send(c, "PATCH", f"{CRDS}/trays.{GROUP}", [{"op": "add", "value": {"phase": phase}, "path":
             "/spec/versions/1/schema/openAPIV3Schema/properties/status/default"}], content="json-patch+json")
        same(apply(c, "v2", "defaulted", kind="Tray", slots=1)["status"], {"phase": phase})


def nulls(c: Control) -> None:
    item = {"type": "object", "properties": {"n": {"type": "integer", "nullable": True, "default": 1}}}
    define_with(c, "Tub", opaque={"type": "object"}, parts={"type": "array", "items": item})
    apply(c, "v2", "b", kind="Tub", opaque={"pruned": 1}, parts=[{}])
    patched = send(c, "PATCH", path("v2", "b", "Tub"), {"spec": {"parts": [{"n": None}]}})
    same((patched["spec"]["parts"], patched["metadata"]["generation"]), ([{"n": 1}], 1))
    body = manifest("v2", "b", "Tub", opaque={"pruned": None})
    for force, kept in ("", ["f:opaque", "f:parts"]), ("&force=true", ["f:parts"]):
        applied = send(c, "PATCH", path("v2", f"b?fieldManager=other{force}", "Tub"), body, content=APPLY)
        same(owned(applied), {"git": kept, "other": ["f:opaque"]})


def values_that_the_schema_allows(c: Control) -> None:
    define_with(c, "Jar", amount={"type": "string", "x-kubernetes-int-or-string": True},
                data={"type": "string", "format": "byte", "maxLength": 8, "x-kubernetes-validations": [{"rule": "size(self) == 3"}]})
    same(apply(c, "v2", "j", kind="Jar", amount=80, data="a+/0")["spec"], {"amount": 80, "data": "a+/0"})


def causes(status: Any) -> list[str]:
    return sorted(cause["field"] for cause in status["details"]["causes"])


def mistyped_fields(c: Control) -> None:
    define_with(c, "Box", inner={"type": "object", "x-kubernetes-embedded-resource": True, "x-kubernetes-preserve-unknown-fields": True})
    part, box = {"inner": {"apiVersion": "v1", "kind": 1}}, manifest("v2", "b", "Box")
    expect("spec.inner.kind" in send(c, "POST", path("v2", "", "Box"), {**box, "spec": part}, 400)["message"], "the path")
    expect("status.inner.kind" in warnings(c, "POST", path("v2", "", "Box"), {**box, "status": part}, "json"), "it is ignored")
    same(causes(send(c, "PATCH", path("v2", "b/status", "Box"), {"status": part}, 422)), ["patch"])
    same(causes(send(c, "PATCH", path("v3", "b", "Box"), {"spec": {"capacity": "1"}}, 422)), [".spec.capacity.slots", "spec.capacity"])
    expect("list-type map" in send(c, "PATCH", path("v3", "b", "Box"), {"spec": {"flavors": [1]}}, 422)["message"], "the element")


def round_trips(c: Control) -> None:
    """The webhook drops empty objects."""
    apply(c, "v2", "round", slots=1, resources={})
    versions = {send(c, "PATCH", path("v3", "round"), {"spec": {}})["metadata"]["resourceVersion"] for _ in range(2)}
    same((send(c, "GET", path("v2", "round"))["spec"], len(versions)), ({"slots": 1}, 1))
    operator.patches = {"one": {"/spec/size": 1}}
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("one", rules("v1"))]}):
        same(apply(c, "v2", "round", slots=1, resources={})["spec"], {"slots": 1})
        send(c, "PATCH", path("v1", "round/status"), {"status": {"used": 1.0}})  # a mutation makes it an integer
    apply(c, "v1", "round", "other", size=1)
    same(apply(c, "v2", "round", slots=1, resources={})["spec"], {"slots": 1})


def scale_in_another_version(c: Control) -> None:
    send(c, "POST", path("v2", "", "Lane") + "?fieldManager=first", manifest("v2", "s", "Lane", slots=1))
    send(c, "PATCH", path("v2", "s/status", "Lane"), {"status": {"admitted": 1}})
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("scale", rules("v1"))]}):
        send(c, "PUT", path("v1", "s/scale?fieldManager=second", "Lane"), {"metadata": {"name": "s"}, "spec": {"replicas": 1}})
    same({e["manager"]: list(e["fieldsV1"]) for e in reviewed("scale")["managedFields"]}, {"first": ["f:spec"], "second": ["f:status"]})
    stored = send(c, "GET", path("v2", "s", "Lane"))
    same(stored["spec"], {"slots": 1, "note": "v2"})
    same([(e["manager"], e["fieldsV1"]) for e in stored["metadata"]["managedFields"] if e["apiVersion"].endswith("v1")],
         [("first", {"f:spec": {"f:size": {}}})])


def last_finalizer(c: Control) -> None:
    define_with(c, "Cup", opaque={"type": "object"})
    where = path("v2", "c?fieldManager=git", "Cup")
    send(c, "PATCH", where, {**manifest("v2", "c", "Cup"), "metadata": {"name": "c", "finalizers": ["a.test/a"]}}, content=APPLY)
    send(c, "PATCH", where, {"metadata": {"finalizers": ["a.test/a", "orphan", "orphan"]}})
    same(send(c, "DELETE", where, {"propagationPolicy": "Background"})["metadata"]["finalizers"], ["a.test/a"])
    same(apply(c, "v2", "c", kind="Cup", opaque={"a": 1})["spec"], {"opaque": {"a": 1}})
    send(c, "GET", where, status=404)


def built_in_kinds(c: Control) -> None:
    core, scalers = "/api/v1/namespaces/default/", "/apis/autoscaling/%s/namespaces/default/horizontalpodautoscalers/h"
    send(c, "POST", core + "pods", {"metadata": {"name": "graceful"}, "spec": {"nodeName": "none", "containers": [{"name": "a", "image": "a"}]}})
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("all", rules("*", "*"), matchConditions=MINE)]}):
        send(c, "DELETE", core + "pods/graceful")
        same(operator.reviews.pop("all")["options"].get("gracePeriodSeconds"), 30)
        for query, is_reviewed in ("", False), ("?gracePeriodSeconds=5", True):
            send(c, "DELETE", core + "pods/graceful" + query)
            same("all" in operator.reviews, is_reviewed)
        send(c, "POST", "/apis/certificates.k8s.io/v1/certificatesigningrequests", {"metadata": {"name": "a"}}, 422)
        same(operator.reviews["all"]["object"]["spec"]["request"], None)
    send(c, "PATCH", core + "events/e", {"series": {}})
    same(send(c, "GET", "/apis/events.k8s.io/v1/namespaces/default/events/e")["series"].get("count"), 0)
    metrics = [{"type": "Object", "object": {
        "describedObject": {"name": "a", "kind": "A"}, "metric": {"name": "m"}, "target": {"type": "AverageValue", "averageValue": "1"}}}]
    send(c, "PATCH", scalers % "v2", {"spec": {"metrics": metrics}})
    same(list(send(c, "PATCH", scalers % "v1", {"spec": {"maxReplicas": 2}})["metadata"]["annotations"].values()),
         ['[{"type":"Object","object":{"target":{"kind":"A","name":"a"},"metricName":"m","targetValue":"0","averageValue":"1"}}]'])
    same(send(c, "GET", scalers % "v2")["spec"]["metrics"], metrics)
    current = [{"type": "External", "external": {"metric": {"name": "m"}, "current": {"averageValue": "1"}}}]
    send(c, "PATCH", scalers % "v2" + "/status", {"status": {"currentMetrics": current}})
    send(c, "PATCH", scalers % "v1", {"spec": {"maxReplicas": 3}})
    same(send(c, "GET", scalers % "v2")["status"]["currentMetrics"], current)


def mutated_job(c):
    template = {"metadata": {"labels": {"app": "a"}}, "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
    with configured(c, mutatingwebhookconfigurations={"webhooks": [operator.webhook("job", rules("v1", "batch", "jobs"))]}):
        operator.patches["job"] = {"/spec/suspend": True}
        job = send(c, "POST", "/apis/batch/v1/namespaces/default/jobs", {"metadata": {"name": "queued"}, "spec": {"template": template}})
    same((job["spec"]["suspend"], job["metadata"]["labels"]), (True, job["spec"]["template"]["metadata"]["labels"]))


def node_restriction(c: Control) -> None:
    hook = operator.webhook("node", rules("v1", "", "nodes"), matchConditions=[{"name": "a", "expression": "request.userInfo.username == 'system:node:a'"}])
    with configured(c, mutatingwebhookconfigurations={"webhooks": [hook]}):
        for name, expected in ("b", (403, False)), ("a", (200, True)):
            send(c, "POST", "/api/v1/nodes", {"metadata": {"name": name}})
            status, _, _ = c.request("PATCH", "/api/v1/nodes/" + name, '{"metadata":{"labels":{"a":"b"}}}', content_type="application/merge-patch+json",
                                     impersonate_user="system:node:a", impersonate_group="system:nodes")
            same((status, "node" in operator.reviews), expected)


def timeout(c: Control) -> None:
    with held():
        apply(c, "v1", "slow", "git&timeout=100ms", 504, size=1)
    send(c, "GET", path("v2", "slow"), status=404)


run(Control("--disable", "controllers,scheduler"), (
    ("the control plane starts", Control.start),
    ("a CRD with three versions", lambda c: send(c, "POST", CRDS, operator.definition())),
    ("ownership follows renamed fields in apply and update", ownership),
    ("a manager that changes its version leaves shared fields", ownership_of_restructured_fields),
    ("updates of the stored version survive a failing webhook", ownership_without_the_webhook),
    ("scale, deletion and the last finalizer in another version", subresources_and_deletion),
    ("the webhook's labels are returned, selected and validated", labels_of_the_webhook),
    ("a read has the defaults of the stored version", defaults_of_the_stored_version),
    ("admission webhooks see and patch their own versions", admission_webhooks),
    ("mutating webhooks see an object as it was sent, validating ones as it is stored", reviews),
    ("policies see their versions of objects and parameters", policies),
    ("a read does not chase a busy object", busy_object),
    ("a conflict or a cancellation at each conversion", interruptions),
    ("a write does not outlive its CRD or storage version", changed_definition),
    ("a mutation keeps the fields that its version lacks", mutation_in_a_narrower_version),
    ("a write of the status leaves the managers of all other fields", status_and_other_fields),
    ("an object of a former storage version can be deleted without the webhook", recovery),
    ("an update makes no further call for field managers after a failure", one_failed_call),
    ("a node's update of another Node reaches no webhook", node_restriction),
    ("an applied or mutated object is pruned after validation", pruning_comes_last),
    ("a merge patch drops nulls inside lists, and only a forced null takes an unset field", nulls),
    ("an int-or-string of type string can be a number, and rules read standard base64", values_that_the_schema_allows),
    ("mistyped fields get upstream's errors", mistyped_fields),
    ("a write or mutation that changes nothing is converted", round_trips),
    ("a write to scale adds no defaults, and has upstream's managers", scale_in_another_version),
    ("duplicate finalizers go together, and a removed object is not pruned", last_finalizer),
    ("reviews and other versions of built-in kinds have upstream's fields", built_in_kinds),
    ("a mutated Job can still be selected by its generated labels", mutated_job),
    ("a request that times out stores nothing", timeout),
    ("calls for field managers share one deadline", many_slow_calls),
))

"""Compares the AdmissionReviews that webhooks receive, and what becomes of their patches and those of policies."""

import json
from typing import Any

import differences
import queues
from differences import Difference
from session import NAME, NAMESPACES, Resource, Session, Step, new_name
from waiting import until

REGISTRY = "/apis/admissionregistration.k8s.io/"
EVERYTHING = queues.rules("*", "*")
OTHER_BUILT_IN = queues.rules("v1", "autoscaling") + queues.rules("v1", "events.k8s.io")
HAS_SPEC = [{"name": "spec", "expression": "object != null && object.kind != 'Scale' && has(object.spec) && type(object.spec) == map"}]


class Recorder(queues.Operator):
    """Keeps only each webhook's last review of an object, because kube-apiserver repeats a write if its cache was stale."""

    def __init__(self) -> None:
        super().__init__()
        self.server.socket.listen(256)
        self.reviews: dict[tuple[str, str], dict[str, Any]] = {}

    def admission(self, path: str, request: dict[str, Any]) -> Any:
        server, webhook = path.split("/")
        metadata = (request["object"] or request["oldObject"] or {}).get("metadata", {})
        name = metadata.get("generateName") or request.get("name") or metadata.get("name")
        self.reviews.setdefault((server, name), {})[webhook] = request
        if webhook == "annotate" and request["object"] and metadata:
            value = {**(metadata.get("annotations") or {}), "a.test/seen": request["operation"]}
            return [{"op": "add", "path": "/metadata/annotations", "value": value}] + [
                {"op": "add", "path": "/metadata/name", "value": name}] * ("name" not in metadata)
        if webhook == "default" and "cohortName" not in request["object"]["spec"]:
            return [{"op": "add", "path": "/spec/cohortName", "value": "webhook"}]
        return None

    def take(self, session: Session) -> Any:
        reviews = self.reviews.pop((session.server.name, session.name), {})
        for review in reviews.values():
            del review["uid"], review["userInfo"]
            for key in (key for key in ("object", "oldObject") if review[key]):
                review[key] = {**differences.content(review[key]), "owners": differences.owners(review[key])}
        return session.parse(json.dumps(reviews, separators=(",", ":")).encode())

    def compare(self, upstream: Session, keelson: Session) -> list[Difference]:
        return [Difference("review", *d) for d in differences.unequal(self.take(upstream), self.take(keelson))]


def configuration(server: Any, recorder: Recorder) -> dict[str, Any]:
    def webhook(name: str, rules: Any, **more: Any) -> dict[str, Any]:
        return recorder.webhook(f"{server.name}/{name}", rules, **more)

    def policy(version: str, **spec: Any) -> dict[str, Any]:
        return {"spec": {"matchConstraints": {"resourceRules": [{**queues.rules(version, resource="*")[0], "operations": ["CREATE", "UPDATE"]}]},
                         "matchConditions": HAS_SPEC, **spec}}

    mutating = "v1" if b"mutatingadmissionpolicies" in server.send("GET", REGISTRY + "v1").body else "v1beta1"
    return {
        "v1/mutatingwebhookconfigurations": {"webhooks": [
            webhook("first", EVERYTHING), webhook("again", queues.rules("v3") + OTHER_BUILT_IN, reinvocationPolicy="IfNeeded"),
            webhook("default", queues.rules("v2"), matchConditions=HAS_SPEC), webhook("annotate", EVERYTHING)]},
        "v1/validatingwebhookconfigurations": {"webhooks": [webhook("validate", EVERYTHING), webhook("older", queues.rules("v1") + OTHER_BUILT_IN)]},
        "v1/validatingadmissionpolicies": policy("v2", validations=[{"expression": "oldObject != null && object.spec.?slots == oldObject.?spec.?slots"}]),
        "v1/validatingadmissionpolicybindings": {"spec": {"policyName": "compare", "validationActions": ["Warn"]}},
        mutating + "/mutatingadmissionpolicies": policy("v1", reinvocationPolicy="Never", mutations=[{"patchType": "JSONPatch", "jsonPatch": {
            "expression": "has(object.spec.size) ? [] : [JSONPatch{op: 'add', path: '/spec/size', value: 7}]"}}]),
        mutating + "/mutatingadmissionpolicybindings": {"spec": {"policyName": "compare"}}}


def in_force(server: Any, recorder: Recorder, kind: Any) -> bool:
    session = Session(server, kind.resource)
    result = session.request(Step("create", kind.versions[0], query={"dryRun": "All"}, body={**kind.samples[0], "spec": {}}))
    assert result.warnings and b":7" in result.body and {"first", "validate"} <= recorder.take(session).keys(), result
    return True


def install(servers: Any, recorder: Recorder, families: Any) -> None:
    """Needs the CRDs of conversion.install. Affects all later requests."""
    for server in servers:
        for path, body in configuration(server, recorder).items():
            response = server.send("POST", REGISTRY + path, json.dumps({"metadata": {"name": "compare"}, **body}))
            assert response.status == 201, response
        until(lambda: all(in_force(server, recorder, family[0]) for family in families), what=f"admission in {server.name}")


NAMED: dict[str, Any] = {"metadata": {"name": NAME}}
POD = {"metadata": {"generateName": NAME, "uid": "mine", "generation": 5}, "spec": {"containers": [{"name": "a", "image": "a"}]}, "status": {"phase": "Failed"}}
OTHER_REQUESTS: dict[str, list[tuple[str, str, Any]]] = {  # that no scenario has: by resource, the method, the rest of the path and the body
    "pods": [("POST", "?fieldValidation=Strict", POD),
             ("GET", f"/{NAME}/exec?command=a&command=b&stdout=true&container=a", None), ("POST", f"/{NAME}/attach?stdin=1", None),
             ("GET", f"/{NAME}/portforward?ports=80", None), ("GET", f"/{NAME}/proxy/a/b", None),
             ("POST", f"/{NAME}/binding?fieldManager=a", {**NAMED, "target": {"name": "none"}}),
             ("POST", f"/{NAME}/eviction?dryRun=All", {"apiVersion": "policy/v1", "kind": "Eviction", **NAMED}),
             ("POST", f"/{NAME}/eviction", {"apiVersion": "policy/v1", "kind": "Eviction", **NAMED, "deleteOptions": {"gracePeriodSeconds": 900}}),
             ("DELETE", f"/{NAME}?gracePeriodSeconds=0&orphanDependents=false", None)],
    "serviceaccounts": [("POST", "", NAMED), ("PUT", f"/{NAME}", NAMED), ("POST", f"/{NAME}/token", {"spec": {"audiences": ["a"]}}),
                        ("DELETE", f"?fieldSelector=metadata.name={NAME}&propagationPolicy=Background", None)],
    "events": [("PUT", f"/{NAME}", {**NAMED, "involvedObject": {"namespace": NAMESPACES[0]}, "message": "a", "count": 2}), ("DELETE", f"/{NAME}?dryRun=All", None)],
    "namespaces": [("POST", "", {"metadata": {"generateName": NAME}}), ("DELETE", f"/{NAME}", None), ("PUT", f"/{NAME}/finalize", NAMED)],
}


def other_requests(servers: Any, recorder: Recorder) -> Any:
    """For each of them, the lines that describe its differences."""
    for plural, requests in OTHER_REQUESTS.items():
        resource, name = Resource("v1", plural, "" if plural == "namespaces" else NAMESPACES[0]), new_name()
        sessions = [Session(server, resource, name) for server in servers]
        for method, path, body in requests:
            results = [{"status": s.server.send(method, s.unmask(resource.path() + path), body and s.unmask(json.dumps(body))).status,
                        **recorder.take(s)} for s in sessions]
            yield [f"review {method} {plural}{path} {Difference('review', *d).sides()}" for d in differences.unequal(*results)]

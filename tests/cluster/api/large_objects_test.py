#!/usr/bin/env python3
"""Every verb on objects near the size limit, under policies and webhooks.

    large_objects_test.py [SHAPE...]    `report` by default; `all` takes every shape"""

import functools
import json
import os
import sys
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from api_client import Object  # noqa: E402
from control import Control, expect, run  # noqa: E402
from full_cluster import NAMESPACE, admission, crds, expect_refusal, named, path_of  # noqa: E402
from waiting import until  # noqa: E402

SIZE = 1_540_000
MUTATING_POLICIES = 10
INTEGER = {"type": "integer"}
ENTRY = {**crds.struct(k=INTEGER, v=INTEGER), "x-kubernetes-validations": [{"rule": "self.v >= oldSelf.v"}]}
CHOICE = {**crds.struct(a=INTEGER, b=INTEGER), "oneOf": [{"required": ["a"]}, {"required": ["b"]}]}
# The schema and the value of spec.data. Where each element has an owner, managedFields take the rest of the size.
SHAPES: dict[str, tuple[Object, Callable[[], Any]]] = {
    "report": ({"type": "array", "items": crds.FINDING}, lambda: crds.findings(SIZE)),
    "untyped": (crds.OPEN, lambda: {"findings": crds.findings(SIZE)}),
    "numbers": ({"type": "array", "items": INTEGER}, lambda: [1] * 399_000),
    "choices": ({"type": "array", "items": CHOICE}, lambda: [{"a": 1}] * (SIZE // 8)),
    "keyed": (crds.keyed_list("k", ENTRY, maxItems=100_000), lambda: [{"k": i, "v": 1} for i in range(24_000)]),
    "set": ({"type": "array", "items": INTEGER, "x-kubernetes-list-type": "set"}, lambda: list(range(80_000))),
    "map": ({"type": "object", "additionalProperties": INTEGER}, lambda: {str(i): 1 for i in range(66_000)})}


def policies_and_webhooks_are_installed(c: Control) -> None:
    rules = [admission.writes("example.com", "*/*"), admission.writes("apiextensions.k8s.io", "*"), admission.writes("", "secrets")]
    webhooks = admission.Webhooks()
    c.api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": admission.LABELS}},
                webhooks.configuration("Mutating", "injector", rules),
                webhooks.configuration("Validating", "guard", [{**rule, "operations": ["*"]} for rule in rules]),
                *admission.policy("labelled", rules, validations=[{"expression": "'injector' in object.metadata.labels"}]))
    for i in range(MUTATING_POLICIES):
        change = {"expression": f"Object{{metadata: Object.metadata{{labels: {{'policy{i}': 'true'}}}}}}"}
        c.api.apply(*admission.policy(f"label-{i}", rules, reinvocationPolicy="Never",
                                      mutations=[{"patchType": "ApplyConfiguration", "applyConfiguration": change}]))


def every_verb(c: Control, collection: str, item: Object, content: str, status: Object | None, custom: bool = False) -> None:
    path = f"{collection}/{item['metadata']['name']}"

    def write(method: str, target: str, body: object, media_type: str = "json", **query: Any) -> Object:
        result = c.api.call(method, target, body, media_type, **query)
        expect(all(result[content][key] == value for key, value in item[content].items()), f"{method} {media_type} changed the {content}")
        expect(len(result["metadata"]["labels"]) == MUTATING_POLICIES + 1, f"{method} {media_type}: {result['metadata']['labels']}")
        return result

    def noted(base: Object, **annotations: str) -> Object:
        return {**base, "metadata": {**base.get("metadata", {}), "annotations": annotations}}

    def change(method: str, body: object, media_type: str, **annotations: str) -> None:
        found = write(method, path, body, media_type)["metadata"]["annotations"]
        expect(found == annotations, f"{method} {media_type}: {found}")

    write("POST", collection, item, dryRun="All")
    change("PATCH", noted(item, dropped="1"), "apply-patch+yaml", dropped="1")
    change("PATCH", noted(item, by="apply"), "apply-patch+yaml", by="apply")
    change("PUT", noted(write("GET", path, None), by="update"), "json", by="update")
    change("PATCH", noted({}, by="merge"), "merge-patch+json", by="merge")
    change("PATCH", [{"op": "replace", "path": "/metadata/annotations/by", "value": "json"}], "json-patch+json", by="json")
    if not custom:
        change("PATCH", noted({}, by="strategic"), "strategic-merge-patch+json", by="strategic")
    if status:
        found = write("PATCH", f"{path}/status", {"status": status}, "merge-patch+json")["status"]
        expect(found == {**found, **status}, f"status: {found}")
    c.api.text(path, "DELETE")
    until(lambda: c.request("GET", path)[0] == 404, what="the deletion")


def define(c: Control, kind: str, schema: Object, data: object) -> Object:
    c.api.create(crds.crd(kind, "example.com", crds.struct(data=schema)))
    return named({"apiVersion": "example.com/v1", "kind": kind, "spec": {"data": data}}, "large")


def custom_resource(shape: str, c: Control) -> None:
    schema, data = SHAPES[shape]
    item = define(c, shape.title(), schema, data())
    every_verb(c, path_of(item), item, "spec", {"ready": True}, custom=True)


def crd(c: Control) -> None:
    item, _ = crds.generated(1, 0, 1_520_000)
    item["spec"]["names"].update(singular="kind0", listKind="Kind0List")
    expect(len(json.dumps(item, separators=(",", ":"))) > 1_400_000, "the CRD is small")
    every_verb(c, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", item, "spec", {"storedVersions": ["v1"]})


def secret(c: Control) -> None:
    item = named({"apiVersion": "v1", "kind": "Secret", "data": {f"k{i}": "AAAA" for i in range(50_000)}}, "large")
    every_verb(c, path_of(item), item, "data", None)


def unmanaged(c: Control) -> None:
    """It fits only without managedFields."""
    item = define(c, "Unmanaged", SHAPES["keyed"][0], [{"k": i, "v": 1} for i in range(80_000)])
    stored = c.api.create(item)
    stored["spec"]["data"].reverse()
    expect("managedFields" not in stored["metadata"] and c.api.update(stored)["spec"] == stored["spec"], "the object differs")


def a_selector_finds_its_parameter(c: Control) -> None:
    for i in range(70):  # more than a request's memory
        c.api.create(named({"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "x" * 1_000_000}}, f"large-{i}"))
    c.api.create(named({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"labels": {"a": "b"}}, "data": {"name": "allowed", "a": "x" * 1_000_000}}, "wanted"))
    policy, binding = admission.policy("named", [admission.writes("", "serviceaccounts")], paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
                                       validations=[{"expression": "object.metadata.name == params.data.name"}])
    binding["spec"]["paramRef"] = {"selector": {"matchLabels": {"a": "b"}}, "parameterNotFoundAction": "Deny"}
    c.api.apply(policy, *({**binding, "metadata": {"name": f"named-{i}"}} for i in range(70)))
    c.api.create(named({"apiVersion": "v1", "kind": "ServiceAccount"}, "allowed"))
    expect_refusal(c.api, named({"apiVersion": "v1", "kind": "ServiceAccount"}, "other"), "failed expression")


if __name__ == "__main__":
    STEPS = {**{shape: functools.partial(custom_resource, shape) for shape in SHAPES}, "crd": crd, "secret": secret, "unmanaged": unmanaged}
    chosen = list(STEPS) if sys.argv[1:] == ["all"] else sys.argv[1:] or ["report"]
    control = Control()
    control.start()
    run(control, [("policies and webhooks are installed", policies_and_webhooks_are_installed),
                  *((f"a large object can be written: {shape}", STEPS[shape]) for shape in chosen),
                  ("a selector finds its parameter among large objects", a_selector_finds_its_parameter)])

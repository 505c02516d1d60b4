"""CRDs of any size and their objects. As in generated CRDs, most of the text is descriptions, and
there is a field for about every 250 bytes."""

import itertools
import json
import random
from typing import Any

from api_client import Object

WORDS = ("name namespace selector volume secret target policy interval timeout label port source limit request "
         "storage image probe rule match header config endpoint replica address scheme filter").split()
STRING = {"type": "string"}
LEAVES: list[tuple[Object, Any]] = [(STRING, "value")] * 10 + [
    ({"type": "boolean"}, True),
    ({"type": "integer", "format": "int32", "minimum": 0}, 3),
    ({"type": "string", "enum": ["Always", "Never"], "default": "Always"}, "Never"),
    ({"type": "string", "pattern": "^(0|([0-9]+h)?([0-9]+m)?([0-9]+s)?)$"}, "30s"),
    ({"anyOf": [{"type": "integer"}, STRING], "x-kubernetes-int-or-string": True}, "1Gi"),
    ({"type": "array", "items": STRING}, ["a", "b"]),
    ({"type": "object", "additionalProperties": STRING}, {"key": "value"})]
FIELD_BYTES = 250
FIELDS_PER_OBJECT = 7
OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def struct(**properties: Object) -> Object:
    return {"type": "object", "properties": properties}


def keyed_list(key: str, item: Object, **more: Any) -> Object:
    return {"type": "array", "items": {**item, "required": [key]}, "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": [key], **more}


def schema_and_value(rng: random.Random, fields: int) -> tuple[Object, Any]:
    """A schema with that many fields, and a valid value that sets a few of them."""
    described = {"description": " ".join(rng.choices(WORDS, k=rng.randint(8, 40)))}
    if fields <= 1:
        leaf, example = rng.choice(LEAVES)
        return {**described, **leaf}, example
    cuts = [0, *sorted(rng.sample(range(1, fields - 1), min(FIELDS_PER_OBJECT - 1, fields - 2))), fields - 1]
    children = {f"{rng.choice(WORDS)}{i}": schema_and_value(rng, end - start) for i, (start, end) in enumerate(itertools.pairwise(cuts))}
    schema: Object = {**described, **struct(name=STRING, **{name: child for name, (child, _) in children.items()})}
    value = {"name": "first", **{name: children[name][1] for name in list(children)[:3]}}
    if rng.random() < 0.05:
        schema["x-kubernetes-validations"] = [{"rule": f"has(self.name) || !has(self.{next(iter(children))})"}]
    if fields < 50 and rng.random() < 0.2:
        return keyed_list("name", schema, maxItems=8), [value]
    return schema, value


def crd(kind: str, group: str, spec: Object) -> Object:
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}},
               "schema": {"openAPIV3Schema": struct(spec=spec, status=OPEN)}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{kind.lower()}s.{group}"},
            "spec": {"group": group, "scope": "Namespaced", "names": {"plural": f"{kind.lower()}s", "kind": kind}, "versions": [version]}}


def generated(seed: int, index: int, size_bytes: int) -> tuple[Object, Object]:
    """A CRD of about that size, and an object of it without metadata. A group has six CRDs."""
    kind, group = f"Kind{index}", f"operator{index // 6}.example.com"
    schema, value = schema_and_value(random.Random(f"{seed} crd {index}"), size_bytes // FIELD_BYTES)
    return crd(kind, group, struct(settings=schema)), {"apiVersion": f"{group}/v1", "kind": kind, "spec": {"settings": value}}


def finding(index: int) -> Object:
    return {"id": f"X-2024-{index:05}", "resource": f"library{index % 90:02}", "installed": "1.2.3-4", "fixed": "1.2.3-5", "severity": "HIGH",
            "title": "library: a fault in the reading of some kind of file that has a rather long description", "target": "",
            "link": f"https://example.com/findings/{index:05}", "published": "2024-01-01T00:00:00Z", "modified": "2024-02-01T00:00:00Z",
            "package": "pkg:deb/library@1.2.3-4", "score": 7.5, "links": []}


FINDING = struct(score={"type": "number"}, links={"type": "array", "items": STRING},
                 **{name: STRING for name, value in finding(0).items() if isinstance(value, str)})
REPORT_CRD = crd("Report", "example.com", struct(scan={"type": "integer"}, findings={"type": "array", "items": FINDING}))


def findings(size_bytes: int) -> list[Object]:
    """What a vulnerability scanner reports."""
    return [finding(i) for i in range(size_bytes // (len(json.dumps(finding(0), separators=(",", ":"))) + 1))]

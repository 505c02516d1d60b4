"""How two results of a request differ. The wording of errors and warnings is not compared."""

import json
import re
from typing import Any, NamedTuple

from session import ABSENT


def brief(value, length=400):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)[:length]


class Difference(NamedTuple):
    aspect: str
    where: str
    upstream: Any
    keelson: Any

    def line(self, label, step):
        """What the patterns of accepted.tsv are matched against."""
        return f"{self.aspect} {label} {step.verb}/{step.subresource} {self.sides()}"

    def sides(self):
        return f"{self.where}: upstream {brief(self.upstream)} keelson {brief(self.keelson)}"


def unequal(a, b, path=""):
    if a == b:
        return
    if isinstance(a, dict) and isinstance(b, dict):
        for k in sorted({*a, *b}):
            yield from unequal(a.get(k, ABSENT), b.get(k, ABSENT), f"{path}.{k}")
    elif isinstance(a, list) and isinstance(b, list) and len(a) == len(b):
        for x, y in zip(a, b):
            yield from unequal(x, y, path + "[]")
    else:
        yield path, a, b


def content(o):
    """Without managedFields, and without what differs from run to run."""
    if isinstance(o, list):
        return [[event["type"], content(event["object"])] for event in o if event["type"] != "BOOKMARK"]
    if o and o.get("kind") == "Table":
        return [{c["name"]: re.sub(r"^(\d+[smhdy])+$", "AGE", str(cell)) for c, cell in zip(o["columnDefinitions"], row["cells"])} for row in o["rows"] or []]
    if o and "items" in o:
        return [content(item) for item in o["items"] or []]
    return o and {**o, "metadata": {k: v for k, v in o.get("metadata", {}).items() if k != "managedFields"}}


def owners(o):
    return {"/".join(e.get(k, "") for k in ("manager", "operation", "apiVersion", "subresource")): e.get("fieldsV1")
            for e in (o or {}).get("metadata", {}).get("managedFields", [])}


def causes(status):
    return sorted({c.get("field", "") for c in (status.get("details") or {}).get("causes", [])} - {"", "<nil>"})


def between(step, a, b):
    """All differences, the most serious first."""
    if a.status != b.status:
        aspect = "refused" if a.status < 300 <= b.status else "accepted" if b.status < 300 <= a.status else "code"
        yield Difference(aspect, f"{a.status}/{b.status}", *(x.body.get("message") if x.status >= 300 else "" for x in (a, b)))
    elif a.status >= 300:
        x, y = causes(a.body), causes(b.body)
        for field in sorted({*x} ^ {*y}):
            yield Difference("conflicts" if a.status == 409 else "causes", f"{a.status} {'-' if field in x else '+'}{field}", x, y)
    elif step.verb == "delete" and "dryRun" in (step.body or {}) and a.body.get("kind") != "Status" and "name" not in a.body.get("metadata", {}):
        yield Difference("response", "the object is empty", a.body, b.body)
    elif len(owners(a.stored)) < len((a.stored or {}).get("metadata", {}).get("managedFields", [])):
        yield Difference("owners", "a manager has two entries", owners(a.stored), owners(b.stored))
    else:
        for aspect, x, y in (("object", content(a.stored), content(b.stored)), ("owners", owners(a.stored), owners(b.stored)), ("wrote", a.wrote, b.wrote),
                             ("events" if step.verb == "watch" else "response", content(a.body), content(b.body))):
            yield from (Difference(aspect, *found) for found in unequal(x, y))
        if len(a.warnings) != len(b.warnings):
            yield Difference("warnings", "", a.warnings, b.warnings)

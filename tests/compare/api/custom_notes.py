"""Facts about a request for a custom object, which accepted.tsv needs to tell known differences from new ones."""

import re
from typing import Any, Iterator

IN_UPSTREAMS_ERROR = {"null": r'must be of type [\w,]+: "null"', "null in enum": "Unsupported value: null",
                      "fractional factor": "factor MultipleOf", "empty bytes": 'must be of type byte: ""',
                      "embedded": r"\.(apiVersion|kind|metadata): Invalid value: .*(must be a string|cannot unmarshal)"}
FRAME = ("apiVersion", "kind", "metadata")


def of_value(value: Any, schema: Any, preserved: bool = False) -> Iterator[str]:
    preserved = preserved or schema.get("x-kubernetes-preserve-unknown-fields")
    if schema.get("x-kubernetes-embedded-resource") and isinstance(value, dict):
        value = {k: v for k, v in value.items() if k not in FRAME}
    if isinstance(value, list):
        for item in value:
            yield from of_value(item, schema.get("items", {}), preserved)
    for key, member in value.items() if isinstance(value, dict) else ():
        child = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
        if isinstance(child, dict):
            yield from of_value(member, child)
        elif not preserved:
            yield "pruned field"


def notes(kind: Any, step: Any, upstream: Any) -> str:
    """Such as " [null] [pruned field]"."""
    if not kind.custom:
        return ""
    found = {note for note, pattern in IN_UPSTREAMS_ERROR.items() if upstream.status >= 400 and re.search(pattern, upstream.body["message"])}
    if step.verb == "apply" and upstream.status != 500:
        found.update(of_value({k: v for k, v in step.body.items() if k not in FRAME}, kind.schema))
    if upstream.stored and not upstream.stored["metadata"].get("managedFields"):
        found.add("no managedFields")
    if step.verb == "watch" and upstream.status == 200 and (step.query.get("resourceVersion") == "0" or "sendInitialEvents" in step.query) and any(
            event["type"] in ("MODIFIED", "DELETED") for event in upstream.body):
        found.add("stale cache")
    if step.version.startswith("queues.test/"):
        found.add("in " + step.version.partition("/")[2])
        if step.subresource == "scale" and upstream.stored and upstream.status == 200 and upstream.body["spec"] and not any(
                (e["manager"], e.get("subresource")) == (step.query["fieldManager"], "scale") for e in upstream.stored["metadata"].get("managedFields", [])):
            found.add("same replicas")
    return "".join(f" [{note}]" for note in sorted(found))

"""Facts about a request for a custom object, which accepted.tsv needs to tell known differences from new ones."""

import re
from typing import Any, Iterator

IN_UPSTREAMS_ERROR = {"null": r'must be of type [\w,]+: "null"', "null in enum": "Unsupported value: null",
                      "fractional factor": "factor MultipleOf", "empty bytes": 'must be of type byte: ""',
                      "embedded": r"\.(apiVersion|kind|metadata): Invalid value: .*(must be a string|cannot unmarshal)"}
FRAME = ("apiVersion", "kind", "metadata")


def pruned_paths(value: Any, schema: Any, path: str = "", preserved: bool = False) -> Iterator[str]:
    preserved = preserved or schema.get("x-kubernetes-preserve-unknown-fields")
    if schema.get("x-kubernetes-embedded-resource") and isinstance(value, dict):
        value = {k: v for k, v in value.items() if k not in FRAME}
    if isinstance(value, list):
        for item in value:
            yield from pruned_paths(item, schema.get("items", {}), path, preserved)
    for key, member in value.items() if isinstance(value, dict) else ():
        child = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
        if isinstance(child, dict):
            yield from pruned_paths(member, child, f"{path}{key}.")
        elif not preserved:
            yield f"{path}{key}."


def errors(result: Any) -> list[tuple[str, str]]:
    """The field and text of each. Those without a field count only if there are no others."""
    if result.status < 400:
        return []
    causes = (result.body.get("details") or {}).get("causes", [])
    return [(c["field"], f"{c['field']}: {c.get('message')}") for c in causes
            if c.get("field", "<nil>") != "<nil>"] or [("", result.body["message"])]


def explanations(field: str, upstream_text: str, pruned: list[str]) -> set[str]:
    found = {note for note, pattern in IN_UPSTREAMS_ERROR.items() if re.search(pattern, upstream_text)}
    parent = re.sub(r"\[\d+]|]", "", field).replace("[", ".") + "." if field else ""
    return found | {"pruned field" for path in pruned if path.startswith(parent)}


def of_errors(difference: Any, upstream: Any, keelson: Any, pruned: list[str]) -> set[str]:
    """Nothing, unless each field that differs is explained."""
    by_field: dict[str, set[str]] = {}
    for field, text in errors(upstream) + [(field, "") for field, _ in errors(keelson)]:
        by_field.setdefault(field, set()).update(explanations(field, text, pruned))
    every = {note for found in by_field.values() for note in found}
    if difference.aspect in ("accepted", "refused"):
        return every if all(by_field.values()) else set()
    if difference.aspect == "causes":
        where = difference.where.partition(" ")[2]
        # The server that lacks the error may have skipped its rules because of an explained one.
        skipped = "rules were not checked" in (upstream if where[0] == "+" else keelson).body["message"]
        both = all("rules were not checked" in x.body["message"] for x in (upstream, keelson))
        undecoded = every & {"embedded"}  # upstream then validates nothing
        return every if skipped and not both else by_field.get(where[1:], set()) | undecoded
    return every | explanations("", "", pruned)


def notes(kind: Any, step: Any, difference: Any, upstream: Any, keelson: Any) -> str:
    """Such as " [null] [pruned field]"."""
    if not kind.custom:
        return ""
    applied = step.body if step.verb == "apply" and upstream.status != 500 else {}
    pruned = list(pruned_paths({k: v for k, v in applied.items() if k not in FRAME}, kind.schema))
    found = of_errors(difference, upstream, keelson, pruned)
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

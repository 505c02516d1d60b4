"""Facts about a request for a custom object, which accepted.tsv needs to tell known differences from new ones."""

import re
from typing import Any

VALIDATOR_FAULTS = r'Unsupported value: null|factor MultipleOf|must be of type byte: ""'
EMBEDDED = r"((?:spec|status)\S*\.(?:apiVersion|kind|metadata)): (?:Invalid|Required) value"
TYPES: dict[str, Any] = {"object": [dict], "array": [list], "string": [str], "boolean": [bool], "integer": [int, float], "number": [int, float]}
SKIPPED = "rules were not checked"


def mistyped(value: Any, schema: Any) -> bool:
    """Whether upstream's field manager cannot read it."""
    if value is None or not isinstance(schema, dict):
        return False
    if type(value) not in TYPES.get(schema.get("type", ""), [type(value)]):
        return True
    if isinstance(value, list):
        keys, is_set = schema.get("x-kubernetes-list-map-keys"), schema.get("x-kubernetes-list-type") == "set"
        return any(mistyped(e, schema.get("items")) or (is_set and e is None) or (keys and all((e or {}).get(k) is None for k in keys)) for e in value)
    return isinstance(value, dict) and any(mistyped(v, schema.get("properties", {}).get(k, schema.get("additionalProperties"))) for k, v in value.items())


def has_duplicates(value: Any) -> bool:
    """In a list of strings, or of objects with a uid or name."""
    if not isinstance(value, list):
        return isinstance(value, dict) and any(map(has_duplicates, value.values()))
    keys = {str(e.get("uid", e.get("name", id(e))) if isinstance(e, dict) else e) for e in value}
    return len(keys) < len(value) or any(map(has_duplicates, value))


def errors(result: Any) -> list[tuple[str, str]]:
    """The field and text of each."""
    causes = (result.body.get("details") or {}).get("causes", []) if result.status >= 400 else []
    return [(c.get("field", "<nil>"), c.get("message", "")) for c in causes if SKIPPED not in c.get("message", "")]


def owner_errors(result: Any) -> set[str]:
    return {re.sub(r"\[\d+]", "", field) for field, _ in errors(result) if field.startswith("metadata.ownerReferences")}


def paths(path: str, value: Any) -> set[str]:
    return {p for k, v in value.items() for p in paths(f"{path}.{k}", v)} if value and isinstance(value, dict) else {path}


def concerned_fields(difference: Any, refused: set[str]) -> set[str]:
    """Those of upstream's conflicts, or those whose managers differ."""
    if difference.aspect in ("owners", "review"):
        side = difference.keelson if isinstance(difference.keelson, dict) else difference.upstream
        return {"." + path.partition(".f:")[2].replace(".f:", ".") for path in paths(difference.where, side)}
    return {difference.where.partition(" -")[2]} if difference.aspect == "conflicts" else refused


def warned_fields(result: Any, text: str) -> set[str]:
    return {warning.partition('"')[2].partition(": ")[0] for warning in result.warnings if text in warning}


def validator_errs(difference: Any, upstream: Any, keelson: Any) -> bool:
    wrong = {field for field, text in errors(upstream) if re.search(VALIDATOR_FAULTS, text)}
    if not wrong or difference.aspect == "accepted":
        return bool(wrong) and {field for field, _ in errors(upstream)} <= {"<nil>", *wrong, *warned_fields(keelson, "")}
    where = difference.where.partition(" ")[2]
    if where.startswith("+"):  # from a rule that upstream skipped
        return SKIPPED in upstream.body["message"] and SKIPPED not in keelson.body["message"]
    return where[1:] in wrong


def notes(generator: Any, step: Any, difference: Any, upstream: Any, keelson: Any, before: Any) -> str:
    """Such as " [valid when pruned] [in v2]"."""
    kind = generator.kind
    if not kind.custom:
        return ""
    refused = {field for field, _ in errors(upstream)}
    embedded = set(re.findall(EMBEDDED, upstream.body["message"])) if upstream.status >= 400 else set()
    several = step.version.startswith("queues.test/") or len(kind.versions) > 1
    concerned = concerned_fields(difference, refused)
    facts = {
        "valid when pruned": refused and refused == warned_fields(keelson, "Kubernetes rejects it"),
        "validator errs": validator_errs(difference, upstream, keelson),
        "embedded warning": embedded and embedded <= warned_fields(keelson, "") and refused <= {"patch", *warned_fields(keelson, "")},
        "untracked": upstream.status < 300 and step.verb in ("create", "update", "merge", "json") and not upstream.body["metadata"].get("managedFields")
        and (mistyped(generator.wanted, kind.schema) or (several and has_duplicates([generator.wanted, before]))),
        "null metadata": step.verb == "apply" and concerned and concerned <= {
            f".metadata.{k}" for k, v in step.body["metadata"].items() if v is None and k not in (before or {}).get("metadata", {})},
        "whole float": before and difference.where.endswith(".metadata.generation") and re.search(r"\d\.0[,}\]]", str(step.body))
        and all(before.get(k) == upstream.body.get(k) for k in {*before, *upstream.body} - {"metadata", "apiVersion"}),
        "owner index": upstream.status == keelson.status == 422 and owner_errors(upstream) == owner_errors(keelson) != set(),
        "only " + " and ".join(sorted({field.split(".")[1] for field in concerned if field.startswith(".")})):
        "status" in kind.subresources and concerned and all(re.match(r"\.\w", field) for field in concerned),
        "stale cache": step.verb == "watch" and upstream.status == keelson.status == 200
        and (step.query.get("resourceVersion") == "0" or "sendInitialEvents" in step.query)
        and [any(event["type"] in ("MODIFIED", "DELETED") for event in x.body) for x in (upstream, keelson)] == [True, False],
        "in " + step.version.partition("/")[2]: several}
    return "".join(f" [{note}]" for note, holds in facts.items() if holds)

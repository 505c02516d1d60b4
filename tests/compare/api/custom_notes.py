"""Facts about a request for a custom object, which accepted.tsv needs to tell known differences from new ones."""

import re
from typing import Any, Iterator

VALIDATOR_FAULTS = (r'Unsupported value: null|factor MultipleOf|must be of type byte: ""|invalid data, expected (XIntOrString|int, got float64)'
                    r"|Invalid byte formatted string [A-Za-z\d]*[+/][A-Za-z\d+/]*=*: illegal base64")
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


def nodes(value: Any, schema: Any, path: str = "") -> Iterator[tuple[str, Any, Any]]:
    """The path without indexes, the value and the schema of each. An unknown field has an empty schema."""
    schema = schema if isinstance(schema, dict) else {}
    yield path, value, schema
    for item in value if isinstance(value, list) else []:
        yield from nodes(item, schema.get("items"), path)
    for k, v in value.items() if isinstance(value, dict) else []:
        yield from nodes(v, schema.get("properties", {}).get(k, schema.get("additionalProperties")), f"{path}.{k}")


def dotted(field: str) -> str:
    return "." + re.sub(r"\[\d+]|]", "", field).replace("[", ".")


def without_keys(field: str) -> str:
    """A field manager's path in the form of nodes()."""
    return re.sub(r"\[.*?]", "", field)


def rejects_int_or_string(schema: Any, sent: Any, message: str) -> bool:
    """Whether upstream's field manager objects only to integers that x-kubernetes-int-or-string allows."""
    allowed = {path for path, _, node in nodes(sent, schema) if node.get("x-kubernetes-int-or-string")}
    lines = message.partition("): ")[2].removeprefix("errors:\n").split("\n")
    found = [re.fullmatch(r" *(\S+): expected string, got &value\.valueUnstructured{Value:-?\d+}", line) for line in lines]
    return all(match and without_keys(match[1]) in allowed for match in found)


def transition_rules(schema: Any, before: Any) -> Iterator[tuple[str, Any, list[Any]]]:
    """The field of its error, the rule, and the nodes of its old value."""
    for path, value, node in nodes(before, schema):
        for rule in (r for r in node.get("x-kubernetes-validations", []) if "oldSelf" in r["rule"]):
            yield path + re.sub(r"\['(.*)']", r".\1", rule.get("fieldPath", "")), rule, list(nodes(value, node, path))


def unordered(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(sorted(f"{k}:{unordered(v)}" for k, v in value.items())) + "}"
    return "[" + ",".join(sorted(map(unordered, value))) + "]" if isinstance(value, list) else repr(value)


def unequal_to_itself(schema: Any, before: Any, keelson: Any) -> set[str]:
    """Where rules fail upstream because an optional oldSelf loses its schema: unknown fields, nulls, formats and list types."""
    kept = {(path, unordered(value)) for path, value, _ in nodes(keelson.body if keelson.status < 300 else before, schema)}
    return {field for field, rule, old in transition_rules(schema, before) if rule.get("optionalOldSelf") and (old[0][0], unordered(old[0][1])) in kept
            and any(v is None or "type" not in s or "format" in s or s.get("x-kubernetes-list-type") in ("set", "map") for _, v, s in old)}


def replaces_unknown_field(schema: Any, before: Any, sent: Any) -> set[str]:
    """Where upstream's == overlooks that, because the number of fields stays."""
    new = [(path, value) for path, value, _ in nodes(sent, schema) if isinstance(value, dict)]
    return {field for field, _, old in transition_rules(schema, before) for path, value, node in old for at, other in new
            if at == path and isinstance(value, dict) and node.get("x-kubernetes-preserve-unknown-fields")
            and len(value) == len(other) and {*other} - {*value, *node.get("properties", {})}}


def explained_by(wrong: set[str], difference: Any, upstream: Any, keelson: Any) -> bool:
    """Whether the difference follows from upstream's errors in those fields."""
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
    added = {dotted(field) if "Duplicate" in text else "" for field, text in errors(keelson) if field not in refused}
    facts = {
        "valid when pruned": refused and refused == warned_fields(keelson, "Kubernetes rejects it"),
        "validator errs": explained_by({f for f, text in errors(upstream) if re.search(VALIDATOR_FAULTS, text)}, difference, upstream, keelson),
        "optional oldSelf": explained_by({f for f, text in errors(upstream) if re.search("orValue|Forbidden: no", text)
                                          and dotted(f) in unequal_to_itself(kind.schema, before, keelson)}, difference, upstream, keelson),
        "duplicate keys": any(
            field == dotted(difference.where.partition(" -")[2]) and rule.get("optionalOldSelf") and dotted(f).startswith(value[0][0])
            for f, text in errors(keelson) if text.startswith("Duplicate value: {")
            for field, rule, value in transition_rules(kind.schema, generator.wanted)),
        "stored embedded": "status" in kind.subresources and not step.subresource and explained_by({f for f in refused if any(
            node.get("x-kubernetes-embedded-resource") and re.match(re.escape(path) + r"\.(apiVersion|kind|metadata)", dotted(f))
            for path, _, node in nodes(before, kind.schema) if path.startswith(".status"))}, difference, upstream, keelson),
        "replaced field": added and {dotted(f) for f, _ in errors(keelson) if f not in refused}
        <= replaces_unknown_field(kind.schema, before, generator.wanted),
        "float duplicate": added and added <= {
            path for path, value, _ in nodes(generator.wanted, kind.schema)
            if isinstance(value, list) and any(a == b and str(a) != str(b) for a in value for b in value)},
        "embedded warning": embedded and embedded <= warned_fields(keelson, "") and refused <= {"patch", *warned_fields(keelson, "")},
        "untracked": upstream.status < 300 and step.verb in ("create", "update", "merge", "json") and not upstream.body["metadata"].get("managedFields")
        and (mistyped(generator.wanted, kind.schema) or (several and has_duplicates([generator.wanted, before]))),
        "null": step.verb == "apply" and concerned and {*map(without_keys, concerned)}
        <= {path for path, value, _ in nodes(step.body, {}) if value is None} - {path for path, _, _ in nodes(before, {})},
        "int-or-string": upstream.status == 500 and rejects_int_or_string(kind.schema, step.body, upstream.body["message"]),
        "whole float": before and difference.where.endswith(".metadata.generation") and re.search(r"\d\.0[,}\]]", str(step.body))
        and all(before.get(k) == upstream.body.get(k) for k in {*before, *upstream.body} - {"metadata", "apiVersion"}),
        "terminating": step.verb == "delete" and "deletionTimestamp" in before["metadata"],
        "owner index": upstream.status == keelson.status == 422 and owner_errors(upstream) == owner_errors(keelson) != set(),
        "only " + " and ".join(sorted({field.split(".")[1] for field in concerned if field.startswith(".")})):
        "status" in kind.subresources and concerned and all(re.match(r"\.\w", field) for field in concerned),
        "stale cache": step.verb == "watch" and upstream.status == keelson.status == 200
        and (step.query.get("resourceVersion") == "0" or "sendInitialEvents" in step.query)
        and [any(event["type"] in ("MODIFIED", "DELETED") for event in x.body) for x in (upstream, keelson)] == [True, False],
        "in " + step.version.partition("/")[2]: several}
    return "".join(f" [{note}]" for note, holds in facts.items() if holds)

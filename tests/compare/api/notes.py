"""Facts about a request for a built-in kind, which accepted.tsv needs to tell known differences from new ones."""

import json
import re

from differences import causes


def has_empty(kind, value, schema):
    """Whether it holds an empty list or map, as opposed to an empty struct."""
    if not isinstance(value, (dict, list)):
        return False
    members = value.items() if isinstance(value, dict) else enumerate(value)
    return (not value and "properties" not in schema) or any(has_empty(kind, v, kind.child(schema, k)) for k, v in members)


def has_nameless(references):
    return isinstance(references, list) and not all(isinstance(r, dict) and r.get("name") for r in references)


def marks_first(upstream, keelson):
    """Whether upstream's only further events are the ones directly before a deletion."""
    theirs, ours = ("".join(event[0][0] for event in events) for events in (upstream, keelson))
    return re.fullmatch(ours.replace("D", "M?D"), theirs)


def leaves(value, path=""):
    """Pairs of a path without list indexes and a value."""
    if not value or not isinstance(value, (dict, list)):
        return [(path, value)]
    members = [(f"{path}.{k}", v) for k, v in value.items()] if isinstance(value, dict) else [(path, v) for v in value]
    return [leaf for inner, v in members for leaf in leaves(v, inner)]


def only_unset_nulls(difference, history):
    """Whether each field of the difference was sent as null, and had no stored value."""
    step, result = history[-1]
    before = next((r.stored for s, r in reversed(history[:-1]) if s.verb not in ("get", "list")), None)
    stored = [path + "." for path, value in leaves(before) if value not in (None, {}, [])]
    nulls = {path for path, value in leaves(step.body) if value is None and not any(s.startswith(path + ".") for s in stored)}
    if difference.aspect == "owners":
        fields = ["." + path.partition(".f:")[2].replace(".f:", ".").rstrip(".") for path, _ in leaves(difference.keelson, difference.where)]
    elif difference.aspect == "conflicts":
        fields = [difference.where.removeprefix("409 -")]
    else:
        fields = causes(result.body) if result.status == 409 else []
    return bool(fields) and all(re.sub(r"\[.*?\]|\.k:{.*?}", "", field) in nulls for field in fields)


def of_difference(generator, difference, history):
    """Such as " [empty]". The history is that of a Finding."""
    kind, (*_, upstream, keelson) = generator.kind, difference
    if kind.custom:
        return ""
    sent = json.dumps(generator.wanted)
    facts = {"overflows": str(2 ** 31) in sent, "sends qosClass": "qosClass" in sent,
             "empty": has_empty(kind, generator.wanted, kind.schema),
             "nameless": kind.name == "ServiceAccount" and has_nameless(generator.wanted.get("secrets")),
             "nameless claim": kind.name == "StatefulSet" and difference.aspect == "causes" and
                               "persistentVolumeClaim.claimName: Required" in history[-1][1].body["message"] and
                               bool(re.search(r"volumes\[\d+\]\.name: Required", history[-1][1].body["message"])),
             "null there": history[-1][0].verb == "apply" and only_unset_nulls(difference, history),
             "blank caBundle": kind.name.endswith("WebhookConfiguration") and any("'caBundle': ''" in repr(step.body) for step, _ in history),
             "marks first": difference[:2] == ("events", "") and marks_first(upstream, keelson),
             # Placeholders for node ports rise in the order in which they appear.
             "reused": difference.where.endswith((".nodePort", ".healthCheckNodePort")) and type(upstream) is type(keelson) is int and keelson < upstream}
    return "".join(f" [{fact}]" for fact, holds in facts.items() if holds)

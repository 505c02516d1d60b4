"""Facts about a request for a built-in kind, which accepted.tsv needs to tell known differences from new ones."""

import json
import re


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


def of_difference(generator, difference):
    """Such as " [empty]"."""
    kind, (*_, upstream, keelson) = generator.kind, difference
    if kind.custom:
        return ""
    sent = json.dumps(generator.wanted)
    facts = {"overflows": str(2 ** 31) in sent, "sends qosClass": "qosClass" in sent,
             "empty": has_empty(kind, generator.wanted, kind.schema),
             "nameless": kind.name == "ServiceAccount" and has_nameless(generator.wanted.get("secrets")),
             "null there": any(re.search(rf"[.:]{re.escape(key)}\b", difference.sides()) for key in re.findall(r'"([^"]+)": null', sent)),
             "marks first": difference[:2] == ("events", "") and marks_first(upstream, keelson),
             # Placeholders for node ports rise in the order in which they appear.
             "reused": difference.where.endswith((".nodePort", ".healthCheckNodePort")) and type(upstream) is type(keelson) is int and keelson < upstream}
    return "".join(f" [{fact}]" for fact, holds in facts.items() if holds)

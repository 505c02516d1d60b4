"""Facts about a request for a built-in kind, which accepted.tsv needs to tell known differences from new ones."""

import re

from differences import causes, content, owners, unequal


def messages(result, field):
    return "; ".join(c["message"] for c in result.body["details"]["causes"] if c.get("field") == field)


def by_cause(kind, found, upstream, keelson):
    """A difference for each field that only one server's error names, so that an accepted one hides no other."""
    if kind.custom or not found or found[0].aspect not in ("refused", "accepted", "causes", "conflicts"):
        return found
    theirs, ours = ({*causes(r.body)} if r.status >= 300 else set() for r in (upstream, keelson))
    first, codes = found[0], found[0].where.split()[0]
    return [first._replace(where=f"{codes} -{f}", upstream=messages(upstream, f), keelson="") for f in sorted(theirs - ours)] + [
        first._replace(where=f"{codes} +{f}", upstream="", keelson=messages(keelson, f)) for f in sorted(ours - theirs)] or found


def has_nameless_claim(spec):
    return not all(((claim or {}).get("metadata") or {}).get("name") for claim in spec.get("volumeClaimTemplates") or [])


def lacks_key(kind, value, schema):
    """Whether an element of a list lacks a field that identifies it."""
    keys = schema.get("x-kubernetes-list-map-keys")
    if keys and isinstance(value, list) and not all(isinstance(e, dict) and e.get(keys[0]) for e in value):
        return True
    members = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else []
    return any(lacks_key(kind, v, kind.child(schema, k)) for k, v in members)


def overflows(kind, value, schema):
    members = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else []
    return (value == 2 ** 31 and schema.get("format") != "int64") or any(overflows(kind, v, kind.child(schema, k)) for k, v in members)


def shares_node_port(ports):
    used = {(p["nodePort"], p.get("protocol") or "TCP") for p in ports if p and p.get("nodePort")}
    return len(dict(used)) < len(used)


def marks_first(upstream, keelson):
    """Whether upstream's events differ only in that a pod gets a grace period of 0 before it is removed."""
    def unmarked(events):
        return [[verb, {**o, "metadata": {k: v for k, v in o["metadata"].items() if verb != "DELETED" or not re.match("deletion|generation|finalizers", k)}}]
                for verb, o in events if verb != "MODIFIED" or o["metadata"].get("deletionGracePeriodSeconds") != 0 or o["metadata"].get("finalizers")]
    return unmarked(content(upstream.body)) == unmarked(content(keelson.body))


def leaves(value, path=""):
    """Pairs of a path without list indexes and a value."""
    if not value or not isinstance(value, (dict, list)):
        return [(path, value)]
    members = [(f"{path}.{k}", v) for k, v in value.items()] if isinstance(value, dict) else [(path, v) for v in value]
    return [leaf for inner, v in members for leaf in leaves(v, inner)]


def values_at(value, field):
    return [leaf for path, leaf in leaves(value) if path.startswith(field + ".")]


def empties(kind, value, schema, path=""):
    """The paths of empty lists, maps and byte strings, as opposed to empty structs."""
    if not isinstance(value, (dict, list)):
        return [path] if value == "" and schema.get("format") == "byte" else []
    if isinstance(value, dict):
        members = [(k, v, f"{path}.{k}") for k, v in value.items()]
    else:
        members = [(k, v, path) for k, v in enumerate(value)]
    own = [path] if all(v is None for _, v, _ in members) and "properties" not in schema else []
    return own + [found for k, v, inner in members for found in empties(kind, v, kind.child(schema, k), inner)]


def cause_of(difference):
    return re.sub(r"^[\d/]+ [-+]|.*", "", difference.where, count=1)


def fields_of(difference, upstream):
    """The paths that it concerns, in the form of leaves()."""
    if difference.aspect == "owners":
        side = difference.keelson if isinstance(difference.keelson, dict) else difference.upstream
        fields = [path.partition(".f:")[2].replace(".f:", ".") for path, _ in leaves(side, difference.where)]
    else:
        fields = [cause_of(difference)] if cause_of(difference) else causes(upstream.body) if upstream.status == 409 else []
    return ["." + re.sub(r"\[.*?\]|\.k:{.*?}", "", field).strip(".") for field in fields]


def moved(difference, upstream, keelson):
    """Whether the other server has an error of the same type at this path, apart from indexes and a duplicate's key."""
    def places(result, field=None):
        return {(c["reason"], re.sub(r"\[\d+\]" + r"(\.\w+$)?" * c["reason"].endswith("Duplicate"), "", c.get("field", "")))
                for c in result.body["details"]["causes"] if field in (None, c.get("field"))}
    one, other = (upstream, keelson) if difference.upstream else (keelson, upstream)
    return places(one, cause_of(difference)) & places(other)


def of_difference(generator, difference, history, keelson):
    """Such as " [dry run]". The history is that of a Finding, and keelson is the result of its last step."""
    kind, wanted, (step, upstream) = generator.kind, generator.wanted, history[-1]
    if kind.custom:
        return ""
    before = history[-2][1].stored if len(history) > 1 else None
    after = upstream.body if upstream.status < 300 and difference.where == ".metadata.generation" else None
    stored = [path + "." for path, value in leaves(before) if value not in (None, {}, [])]
    nulls = {path for path, value in leaves(step.body) if value is None and not any(s.startswith(path + ".") for s in stored)}
    fields, empty = fields_of(difference, upstream), empties(kind, wanted, kind.schema)
    spec, status = (wanted[k] if isinstance(wanted.get(k), dict) else {} for k in ("spec", "status"))
    error = upstream.body["message"] if upstream.status >= 300 else ""
    facts = {"overflows": f"number {2 ** 31} " in str(keelson.body) and overflows(kind, wanted, kind.schema),
             "template generation": "strconv.ParseInt" in error and "deprecated.daemonset.template.generation]" in str(keelson.body),
             "sidecar rules": cause_of(difference).rpartition("Rules[")[0] + "Rules: Forbidden" in error,
             "claims": step.subresource == "resize" and any(".resources.claims" in path for path, _ in leaves(wanted)),
             "port taken": error.endswith("provided port is already allocated"),
             "two protocols": kind.name == "Service" and not before and error.endswith("already allocated") and shares_node_port(spec.get("ports") or []),
             "as sent": difference.where == ".status.qosClass" and difference.upstream == status.get("qosClass"),
             "dry run": "dryRun" in step.query,
             "empty": fields and all(field in empty for field in fields),
             "empty inside": fields and all(any(f"{path}.".startswith(field + ".") or field.startswith(path + ".") for path in empty) for field in fields),
             "null": "force" not in step.query and fields and all(field in nulls for field in fields),
             "zero": step.subresource == "scale" and spec["replicas"] == 0 == before["spec"]["replicas"],
             "same spec": after and before and all(path.startswith(".metadata") for path, _, _ in unequal(before, after)),
             "same quantity": difference.aspect == "owners" and before and all(
                 "1536Mi" in values_at(before, field) == values_at(wanted, field) for field in fields),
             "same JSON": before and (top := cause_of(difference)) in ("data", "spec") and
                          (keelson.body if keelson.status < 300 else {**before, **wanted}).get(top) == before.get(top),
             "stale cache": step.verb == "watch" and (step.query["resourceVersion"] == "0" or "sendInitialEvents" in step.query) and upstream.status == 200 and
                            any(event["type"] in ("MODIFIED", "DELETED") for event in upstream.body),
             "pod-level": "pods with pod-level resources cannot be resized" in error,
             "suspended resize": kind.name == "Job" and before and before["spec"]["suspend"] and any(
                 ".resources." in leaf[0] for one, other in ((wanted, before), (before, wanted)) for leaf in leaves(one) if leaf not in leaves(other)),
             "mutated without labels": kind.name == "Job" and not before and upstream.status == 201 and not wanted["metadata"].get("labels") and
                                       "a.test/seen" in upstream.body["metadata"].get("annotations", {}),
             "ExternalName": kind.name == "Service" and before and before["spec"]["type"] == "ExternalName",
             "reordered": difference.where == ".metadata.finalizers[]" and
                          sorted(upstream.body["metadata"].get("finalizers", [])) == sorted(keelson.body["metadata"].get("finalizers", [])),
             "clusterIP alone": before and spec.get("clusterIP") not in (None, "", before.get("spec", {}).get("clusterIP")) and not spec.get("clusterIPs"),
             "applied again": difference.aspect == "object" and not keelson.wrote and lacks_key(kind, wanted, kind.schema),
             "sends ExternalName": spec.get("type") == "ExternalName",
             "rules without policy": cause_of(difference).partition(".restartPolicy")[0] + ".restartPolicy: Required value" in str(keelson.body),
             "default requests": values_at(wanted, ".spec.resources.limits") and not all(
                 f".spec.resources.requests.{name}" in dict(leaves(wanted)) for name in ("cpu", "memory")),
             "no requests": ".spec.resources.requests" in empty,
             "nameless": "claimName: Required" in error and has_nameless_claim(spec),
             "erased": difference.aspect == "owners" and not owners(upstream.stored) and lacks_key(kind, wanted, kind.schema),
             "moved": difference.aspect == "causes" and moved(difference, upstream, keelson),
             "warned": any(f'"{cause_of(difference)}: ' in w and "Kubernetes rejects" in w for w in keelson.warnings),
             "new template": difference.aspect == "warnings" and before and before.get("spec", {}).get("template") != upstream.body.get("spec", {}).get("template"),
             "marks first": difference.aspect == "events" and kind.name == "Pod" and marks_first(upstream, keelson),
             "node port only": keelson.status == 422 and all(field.endswith("odePort") for field in causes(keelson.body)),
             # Placeholders for node ports rise in the order in which they appear.
             "reused": difference.where.endswith(".nodePort") and type(difference.upstream) is type(difference.keelson) is int and
                       difference.keelson < difference.upstream >= 70000}
    return "".join(f" [{fact}]" for fact, holds in facts.items() if holds)

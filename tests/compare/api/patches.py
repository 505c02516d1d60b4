"""The patch of each type that turns one object into another."""

from kinds import METADATA
from session import ABSENT


def merge_patch(old, new):
    if not isinstance(old, dict) or not isinstance(new, dict):
        return new
    return {**{k: None for k in old if k not in new}, **{k: merge_patch(old.get(k), v) for k, v in new.items() if old.get(k, ABSENT) != v}}


def json_patch(old, new, path=""):
    if isinstance(old, dict) and isinstance(new, dict):
        for k in sorted({*old, *new}):
            yield from json_patch(old.get(k, ABSENT), new.get(k, ABSENT), path + "/" + k.replace("~", "~0").replace("/", "~1"))
    elif isinstance(old, list) and isinstance(new, list) and len(new) >= len(old):
        for i, value in enumerate(new):
            yield from json_patch(old[i], value, f"{path}/{i}") if i < len(old) else json_patch(ABSENT, value, path + "/-")
    elif old != new:
        yield {"op": "remove", "path": path} if new == ABSENT else {"op": "add" if old == ABSENT else "replace", "path": path, "value": new}


def strategic_patch(objects, old, new, schema):
    if not isinstance(old, dict) or not isinstance(new, dict):
        return new
    if schema is not objects.kind.schema and schema is not METADATA and objects.chance(0.05):
        return {**new, "$patch": "replace"} if objects.chance(0.5) else {**new, "$retainKeys": sorted(new)}
    patch = merge_patch(old, new)
    for k in [k for k in patch if k in new]:
        was, now, child = old.get(k), new[k], objects.kind.child(schema, k)
        key, lists = child.get("x-kubernetes-patch-merge-key"), isinstance(was, list) and isinstance(now, list)
        if lists and key and all(isinstance(e, dict) and key in e for e in was + now):
            patch[k] = [{**strategic_patch(objects, next((w for w in was if w[key] == e[key]), None), e, objects.kind.child(child, 0)), key: e[key]}
                        for e in now if e not in was]
            patch[k] += [{key: w[key], "$patch": "delete"} for w in was if all(w[key] != e[key] for e in now)]
            if now and objects.chance(0.6):
                patch["$setElementOrder/" + k] = [{key: e[key]} for e in now]
        elif lists and not key and child.get("x-kubernetes-patch-strategy") == "merge":
            patch["$deleteFromPrimitiveList/" + k] = [w for w in was if w not in now]
        else:
            patch[k] = strategic_patch(objects, was, now, child)
    return patch

"""Random values and edits that follow a kind's schema."""

import json
import re

from kinds import METADATA, QUANTITY
from session import CLUSTER_IPS, NODE_PORTS, clone

HINTS = [(r"(?i)cidr|ranges$", ["192.0.2.0/24", "2001:db8::/64"]), (r"^ip$|IPs?$|^addresses$|^nameservers$", ["192.0.2.1", "192.0.2.2"]),
         (r"(?i)path$", ["/a", "/b", "a"]), (r"^status$", ["True", "False"]), (r"^operator$", ["In", "Exists"]),
         (r"(?i)timeout|interval|duration|period", ["1s", "5m", "1h30m"])]
FORMATS = {"date-time": ["2020-01-01T00:00:00Z", "2020-02-02T02:00:00+01:00"], "byte": ["eA==", "eXo="], "duration": ["1s", "5m"],
           "int-or-string": [1, 80, "a", "50%"]}
TEXTS = ["a", "b", "c", "Ab", "a.test", "a.test/a", "/a", "1", "10s", "50%", "1Gi", "192.0.2.1", "https://a.test/"]
ODD: list = [None, None, None, "", "", 0, -1, 2 ** 31, 1.0, 1.5, True, "1", "é <&>", "x" * 300, [], {}]
NEVER = {"globalDefault"}  # it would affect concurrent scenarios
PORTS, ADDRESSES = NODE_PORTS * 3 + [0, 80], CLUSTER_IPS * 2 + ["None", "192.0.2.1"]
SERVICE_CHOICES = {"nodePort": PORTS, "healthCheckNodePort": PORTS, "clusterIP": ADDRESSES, "clusterIPs": ADDRESSES}


def fits(pattern, text):
    try:
        return re.search(pattern, text)
    except re.error:
        return True


def repeats(items, schema):
    key = schema.get("x-kubernetes-patch-merge-key") or schema.get("x-kubernetes-list-map-keys", [None])[0]
    return len({json.dumps(e.get(key) if key and isinstance(e, dict) else e) for e in items}) < len(items)


class Objects:
    """odd: the share of edits that are null, empty, duplicated, unknown or of the wrong type."""

    def __init__(self, random, kind, odd):
        self.random, self.pick, self.kind, self.odd = random, random.choice, kind, odd

    def chance(self, p):
        return self.random.random() < p

    def value(self, schema, key, depth=0):
        if isinstance(schema.get("example"), list) and schema["example"] and schema.get("type") != "array":
            return clone(self.pick(schema["example"]))
        if self.kind.label == "Service" and key in SERVICE_CHOICES and schema.get("type") != "array":
            return self.pick(SERVICE_CHOICES[key])
        form = "int-or-string" if schema.get("x-kubernetes-int-or-string") else schema.get("format")
        if "enum" in schema or form in FORMATS:
            return self.pick(schema.get("enum") or FORMATS[form])
        match schema.get("type"):
            case "boolean":
                return self.chance(0.5)
            case "integer" | "number":
                return min(max(self.pick([0, 1, 1, 2, 3, 80]), schema.get("minimum", 0)), schema.get("maximum", 2 ** 31))
            case "array":
                items = [self.value(self.kind.child(schema, 0), key, depth + 1) for _ in range(self.pick([1, 1, 2]))]
                return items[:1] if repeats(items, schema) else items
            case "object":
                names = self.field_names(schema)
                chosen = {*schema.get("required", []), *({"name", "type", *(["image"] if "command" in names else [])} & {*names}),
                          *self.random.sample(names, min(len(names), self.pick([1, 1, 2]) if depth < 4 else 0))}
                return {n: self.value(self.kind.child(schema, n), n, depth + 1) for n in sorted(chosen)}
        if "pattern" in schema:
            return self.pick([t for t in TEXTS if fits(schema["pattern"], t)][:3] or TEXTS)
        return self.pick(next((texts for pattern, texts in HINTS if re.search(pattern, key)), TEXTS[:3]))

    def field_names(self, schema):
        if "properties" in schema:
            return sorted(set(schema["properties"]) - NEVER)
        return ["cpu", "memory"] if self.kind.child(schema, "a") is QUANTITY else ["a", "b", "a.test/c"]

    def containers(self, value, schema, key):
        """Every map and list in the value."""
        if isinstance(value, (dict, list)):
            yield value, schema, key
            for k, v in value.items() if isinstance(value, dict) else enumerate(value):
                yield from self.containers(v, self.kind.child(schema, k), k if isinstance(k, str) else key)

    def edit(self, node, schema, name):
        is_list = isinstance(node, list)
        keys = range(len(node)) if is_list else sorted(node)
        odd = self.chance(self.odd)
        if not keys or self.chance(0.5):
            key = self.random.randint(0, len(node)) if is_list else self.pick(self.field_names(schema) or ["a"])
            if is_list:
                node.insert(key, None)
        elif self.chance(0.5):
            key = self.pick(keys)
        elif is_list and (odd or self.chance(0.3)):
            return node.append(clone(self.pick(node))) if odd else node.reverse()
        else:
            return node.update(unknownField=1) if odd and self.chance(0.3) else node.pop(self.pick(keys))
        node[key] = self.value(self.kind.child(schema, key), name if is_list else key)
        if odd:
            node[key] = type(node[key])() if self.chance(0.5) else clone(self.pick(ODD))
        elif is_list and repeats(node, schema):
            del node[key]

    def mutate_pod(self, pod, subresource):
        """Only what the subresource writes: upstream's managers would also own the changes that it ignores."""
        holder, schema, name = pod.setdefault("spec", {}), self.kind.child(self.kind.schema, "spec"), "ephemeralContainers"
        if subresource == "resize":
            holder, name = self.pick(holder.get("containers") or [{}]), "resources"
            schema = self.kind.child(self.kind.child(schema, "containers"), 0)
        holder[name] = holder.get(name) or ({} if subresource == "resize" else [{"name": "e", "image": "e"}])
        self.edit(*self.pick(list(self.containers(holder[name], self.kind.child(schema, name), name))))
        return pod

    def mutate(self, whole, subresource=""):
        whole = clone(whole)
        if subresource in ("resize", "ephemeralcontainers"):
            return self.mutate_pod(whole, subresource)
        metadata = whole["metadata"]
        fixed = {k: metadata.pop(k) for k in list(metadata) if k not in METADATA["properties"]}
        tops = sorted(set(self.kind.schema["properties"]) - {"status", "metadata", *NEVER}) or ["metadata"]
        for _ in range(self.pick([0, 1, 1, 1, 2, 3])):
            top = "status" if self.chance(0.85 if subresource == "status" else 0.03) else "metadata" if self.chance(0.25) else self.pick(tops)
            schema = self.kind.child(self.kind.schema, top)
            if nodes := list(self.containers(whole.get(top), schema, top)):
                self.edit(*(nodes[0] if self.chance(0.2) else self.pick(nodes)))
            elif schema:
                whole[top] = self.value(schema, top)
        metadata.update(fixed)
        return whole

    def part(self, value, schema, keep=()):
        """Some of the fields, as a second manager would apply them."""
        if isinstance(value, list) and (keys := schema.get("x-kubernetes-list-map-keys")):
            return [self.part(v, self.kind.child(schema, 0), keys) for v in value if self.chance(0.7)] or value
        if isinstance(value, dict) and schema.get("x-kubernetes-map-type") != "atomic":
            return {k: self.part(v, self.kind.child(schema, k)) for k, v in value.items() if k in keep or self.chance(0.6)} or value
        return value

"""The kinds under comparison, with upstream's schemas and the samples from which scenarios start."""

import json

import yaml

from session import NAME, NAMESPACES, Resource, clone, prefix
from waiting import until

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
GATEWAY_GROUP = "gateway.networking.k8s.io"
STRINGS = {"type": "object", "additionalProperties": {"type": "string"}}
METADATA = {"type": "object", "properties": {
    "labels": STRINGS, "annotations": STRINGS,
    "finalizers": {"type": "array", "x-kubernetes-patch-strategy": "merge", "items": {"enum": ["a.test/a", "a.test/b", "a.test/c"]}},
    "ownerReferences": {"type": "array", "x-kubernetes-patch-merge-key": "uid", "items": {
        "type": "object", "required": ["apiVersion", "kind", "name", "uid"],
        "properties": {"apiVersion": {"enum": ["v1"]}, "kind": {"enum": ["Node"]}, "name": {"type": "string"},
                       "uid": {"type": "string"}, "controller": {"type": "boolean"}}}}}}
MICRO_TIME = {"enum": ["2020-01-01T00:00:00.000000Z", "2020-01-01T00:00:00.123456Z"]}
QUANTITY = {"enum": ["1", "2", "100m", "0.5", "1Gi", "1024Mi", "1.5Gi", "1e3", "1000m", 1, "0"]}


class Kind:
    """components: the OpenAPI types that a built-in kind's schema refers to."""

    def __init__(self, name, versions, discovery, schema, components=None):
        main = next(r for r in discovery if r["kind"] == name and "/" not in r["name"])
        self.name, self.versions, self.components, self.custom, self.samples = name, versions, components, components is None, []
        namespace = NAMESPACES[name in ("LimitRange", "ResourceQuota")] if main["namespaced"] else ""
        self.resource = Resource(versions[0], main["name"], namespace)
        self.subresources = [s for s in ("status", "scale", "resize", "ephemeralcontainers", "approval")
                             if any(r["name"] == f"{main['name']}/{s}" for r in discovery)]
        fields = {k: v for k, v in schema.get("properties", {}).items() if k not in ("apiVersion", "kind")}
        self.schema = {"type": "object", "properties": {**fields, "metadata": METADATA}}
        self.label = "custom:" * self.custom + name

    def resolve(self, schema):
        reference = schema.get("$ref") or schema.get("allOf", [{}])[0].get("$ref")
        if not reference:
            return schema
        name = reference.rsplit("/", 1)[1]
        return {"Quantity": QUANTITY, "ObjectMeta": METADATA, "MicroTime": MICRO_TIME}.get(name.rsplit(".", 1)[1]) or self.components[name]

    def child(self, schema, key):
        found = schema.get("items") if isinstance(key, int) else schema.get("properties", {}).get(key, schema.get("additionalProperties"))
        return self.resolve(found) if isinstance(found, dict) else {}


def read_objects(files):
    """From JSON Lines, or from YAML documents that are objects or lists of them."""
    for name in files:
        with open(name) as f:
            for document in map(json.loads, f) if str(name).endswith(".jsonl") else yaml.load_all(f, yaml.CSafeLoader):
                yield from document if isinstance(document, list) else filter(None, [document])


def install(server, crd):
    """Without its conversion webhook."""
    response = server.send("POST", CRDS, json.dumps({**crd, "spec": {**crd["spec"], "conversion": None}}))
    if response.status not in (201, 409):
        raise RuntimeError(f"{server.name} rejects {crd['metadata']['name']}: {response.body[:400].decode()}")


def custom_kind(upstream, crd, version):
    name = crd["spec"]["names"]["kind"]
    served = {f"{crd['spec']['group']}/{v['name']}": v["schema"]["openAPIV3Schema"] for v in crd["spec"]["versions"] if v["served"]}
    if version not in served:
        return None
    for each in served:
        until(lambda: f'"{name}"'.encode() in upstream.send("GET", prefix(each)).body, what=f"{name} in {each}")
        upstream.get(f"{prefix(each)}/{crd['spec']['names']['plural']}?limit=1")  # starts its watch cache before the first write
    same_schema = [v for v in served if v != version and served[v] == served[version]]
    return Kind(name, [version] + same_schema, upstream.get(prefix(version))["resources"], served[version])


def built_in_kind(upstream, name, version, documents):
    if version not in documents:
        documents[version] = upstream.get("/openapi/v3" + prefix(version))
    if not documents[version]:
        return None
    components = documents[version]["components"]["schemas"]
    schema = next(s for s in components.values() if any(k["kind"] == name for k in s.get("x-kubernetes-group-version-kind", [])))
    return Kind(name, [version], upstream.get(prefix(version))["resources"], schema, components)


def load(servers, objects):
    """Installs the CRDs among the objects, and returns the kinds of the others. Keelson keeps its built-in Gateway API."""
    upstream, kinds, documents = servers[0], {}, {}
    crds = {(o["spec"]["group"], o["spec"]["names"]["kind"]): o for o in objects if o["kind"] == "CustomResourceDefinition"}
    for (group, _), crd in crds.items():
        for server in [upstream] if group == GATEWAY_GROUP else servers:
            install(server, crd)
    for o in (o for o in objects if o["kind"] != "CustomResourceDefinition"):
        key = version, name = o["apiVersion"], o["kind"]
        if key not in kinds:
            crd = crds.get((version.rpartition("/")[0], name))
            kinds[key] = custom_kind(upstream, crd, version) if crd else built_in_kind(upstream, name, version, documents)
            if not kinds[key]:
                print(f"# skipped, because kube-apiserver does not serve it: {version} {name}")
        if kinds[key]:
            kinds[key].samples.append(clone({**o, "metadata": {"name": NAME}}))
    return [kind for kind in kinds.values() if kind]

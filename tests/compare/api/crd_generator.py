"""Random structural schemas. `example` lists values for a field, most of them valid."""

import random
from typing import Any

UUID = "123e4567-e89b-42d3-a456-426614174000"
FORMATS = {
    "bsonobjectid": ["507f1f77bcf86cd799439011"], "byte": ["eA==", "eXo=", "a+/0"], "cidr": ["192.0.2.0/24", "2001:db8::/64", "010.0.0.1/08"],
    "creditcard": ["4111 1111 1111 1111", "378282246310005"], "date": ["2020-02-29"],
    "date-time": ["2020-01-01T00:00:00Z", "2020-12-31t23:59:59.5+01:00"], "duration": ["1h30m", "3 days", "1w", "0", "5µs"],
    "email": ["a.b@a.test", "A B <a@a.test>", '"a b"@a'], "hexcolor": ["#fff", "A0b1c2"], "hostname": ["a", "A-b.Test", "é.test"],
    "ipv4": ["192.0.2.1", "010.0.0.1", "::ffff:192.0.2.1"], "ipv6": ["2001:db8::1", "::"], "isbn": ["0-8044-2957-X", "978-0321751041"],
    "isbn10": ["0321751043"], "isbn13": ["978 0321751041"], "k8s-long-name": ["a.b-c"], "k8s-short-name": ["a-b"],
    "mac": ["02:00:5e:10:00:01", "02-00-5e-10-00-00-00-01", "0200.5e10.0001"], "password": ["a"], "rgbcolor": ["rgb(0, 25,255)"],
    "ssn": ["000-12 3456"], "uri": ["https://u@a.test:1/a%20?b#c", "/a", "a:b", "a://[::1]/"], "uuid": [UUID, UUID.replace("-", "", 2).upper()],
    "uuid3": [UUID.replace("-42d", "-32d")], "uuid4": [UUID], "uuid5": [UUID.replace("-42d", "-52d")], "unknown": ["a"]}
NAMES = ["a", "b", "name", "kind", "x-y"]
PRESERVE: dict[str, Any] = {"x-kubernetes-preserve-unknown-fields": True}
LIMITS: dict[str, list[Any]] = {
    "string": [{"maxLength": 1}, {"minLength": 1}, {"pattern": r"^\p{Ll}"}, {"pattern": "(?i)[AB]"}, {"enum": ["a", "b"]}],
    "integer": [{"maximum": 3}, {"minimum": 0, "exclusiveMinimum": True}, {"multipleOf": 2}, {"enum": [1, 2]}],
    "number": [{"maximum": 3, "exclusiveMaximum": True}, {"minimum": 1}],
    "array": [{"minItems": 1}, {"maxItems": 2}],
    "object": [{"minProperties": 1}, {"maxProperties": 2}, {"required": ["a"]}, {"required": ["b"]}]}
RULES = {"string": ["self != 'c'", "size(self) < 2"], "integer": ["self < 80", "6 / self > 0"], "number": ["self != 2.0"], "boolean": ["self"],
         "array": ["size(self) < 3"], "object": ["has(self.a)", "!has(self.a) || !has(self.b)"]}
DEFAULTS = {"string": "a", "integer": 1, "number": 1.5, "boolean": False, "array": [], "object": {}}
EMBEDDED = [{"apiVersion": "v1", "kind": "A"}, {"apiVersion": "a/v1", "kind": "A", "metadata": {"name": "a", "labels": {"a": "b"}}, "a": {"b": 1}}]


def definition(kind: str, schema: Any, **version: Any) -> Any:
    plural = kind.lower() + "s"
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": plural + ".example.test"},
            "spec": {"group": "example.test", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}, **version}]}}


class Schemas(random.Random):
    """invalid: the share of nodes that get a keyword which may not fit them."""

    def __init__(self, seed: float, invalid: float = 0.0) -> None:
        super().__init__(seed)
        self.invalid = invalid

    def chance(self, p: float) -> bool:
        return self.random() < p

    def struct(self, depth: int, correlated: bool) -> Any:
        return {"type": "object", "properties": {name: self.node(depth - 1, correlated) for name in NAMES[:2] + self.sample(NAMES[2:], self.randrange(3))}}

    def array(self, depth: int, correlated: bool) -> Any:
        list_type = self.choice(["atomic", "set", "map", "map"])
        schema = {"type": "array", "maxItems": 8, "x-kubernetes-list-type": list_type}
        if list_type != "map":
            return {**schema, "items": self.node(depth - 1, False) if list_type == "atomic" else {"type": self.choice(["string", "integer"])}}
        items = self.struct(depth, correlated)
        items["properties"].update(name={"type": "string"}, port={"type": "integer", "default": 1})
        return {**schema, "items": {**items, "required": ["name"]}, "x-kubernetes-list-map-keys": self.choice([["name"], ["name", "port"]])}

    def special(self) -> Any:
        name = self.choice([name for name in FORMATS if not name.startswith("k8s-")])  # 1.34 ignores those
        schemas: list[Any] = [
            {"type": "string", "format": name, "example": FORMATS[name]}, {"type": "object"}, {"type": "object", **PRESERVE},
            {**PRESERVE, "example": [1, "a", {"a": {"b": 1}}, [{"a": 1}]]}, {"x-kubernetes-int-or-string": True},
            {"type": "number", "multipleOf": 0.1, "example": [0.3, 0.7, 0.25]},
            {"type": "object", "x-kubernetes-embedded-resource": True, **PRESERVE, "example": EMBEDDED}]
        return self.choice(schemas)

    def shape(self, depth: int, correlated: bool) -> Any:
        if depth <= 0 or self.chance(0.3):
            return {"type": self.choice(["string", "string", "integer", "number", "boolean"])}
        if self.chance(0.35):
            return self.array(depth, correlated)
        schema = self.struct(depth, correlated) if self.chance(0.7) else {
            "type": "object", "maxProperties": 8, "additionalProperties": self.node(depth - 1, correlated)}
        return {**schema, **self.choice([{}, {}, {}, PRESERVE, {"x-kubernetes-map-type": "atomic"}])}

    def limit(self, schema: Any) -> Any:
        if "properties" in schema and self.chance(0.5):
            return {"properties": {(name := self.choice("ab")): self.limit(schema["properties"][name])}}
        return self.choice(LIMITS.get(schema.get("type"), [{}]))

    def rule(self, schema: Any, correlated: bool) -> Any:
        rule: Any = {"rule": self.choice(RULES[schema["type"]])}
        if correlated and self.chance(0.4):
            rule = self.choice([{"rule": "self == oldSelf"}, {"rule": "oldSelf.orValue(self) == self", "optionalOldSelf": True}])
        path = {"fieldPath": self.choice([".a", "['b']"])} if schema["type"] == "object" else {}
        return {**rule, **self.choice([{}, path, {"reason": "FieldValueForbidden", "messageExpression": "'no'"}])}

    def node(self, depth: int, correlated: bool) -> Any:
        if self.chance(0.2):
            return self.special()
        schema = self.shape(depth, correlated)
        if self.chance(0.25):
            schema = {**self.limit(schema), **schema}
        if self.chance(0.15):
            word = self.choice(["allOf", "anyOf", "oneOf", "not"])
            schema[word] = self.limit(schema) if word == "not" else [self.limit(schema), self.limit(schema)]
        if self.chance(0.12):
            schema["x-kubernetes-validations"] = [self.rule(schema, correlated or self.chance(self.invalid))]
        if self.chance(0.12):
            schema["default"] = DEFAULTS[schema["type"]]
        if self.chance(0.12):
            schema["nullable"] = True
        if self.chance(self.invalid):
            schema.update([self.choice(list(self.node(1, True).items()))])
        return schema

    def root(self) -> Any:
        return {"type": "object", "properties": {"spec": self.struct(3, True), "status": self.struct(2, True)}}

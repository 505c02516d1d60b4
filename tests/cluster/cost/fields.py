"""Finds every list, map and string in the server's OpenAPI schema, and grows it."""

import dataclasses
import functools
import json
import re
from typing import Any, Callable, Iterator, Sequence

import values
from api_client import Api, Object

Grow = Callable[[Object, Sequence[int]], None]


@dataclasses.dataclass(eq=False)
class Field:
    target: str  # the object's key in its scene
    path: str
    grow: Grow  # adds an element for each number
    is_string: bool = False
    limit: int = 1 << 30  # a size that is valid, if the API bounds it
    choices: dict[str, str] = dataclasses.field(default_factory=dict)  # by the path of an object, the one of its alternatives that this needs

    def __str__(self) -> str:
        return f"{self.target}:{self.path}"

    def excludes(self, other: "Field") -> bool:
        return self.target == other.target and any(other.choices.get(path, key) != key and values.exclude_each_other(key, other.choices[path])
                                                   for path, key in self.choices.items())

    def mistakes(self) -> list["Field"]:
        """The same with equal elements, and with invalid ones."""
        return [Field(self.target, self.path + "/equal", lambda item, numbers: self.grow(item, [numbers[0]] * len(numbers))),
                Field(self.target, self.path + "/invalid", lambda item, numbers: self.grow(item, [-1 - i for i in numbers]))]


def fill(template: Any, numbers: Sequence[int]) -> list[Any]:
    """A copy for each number, with the placeholders of values.py replaced. A negative number gives invalid names."""
    return list(json.loads(filled(json.dumps(template), tuple(numbers))))


@functools.lru_cache(2000)
def filled(template: str, numbers: tuple[int, ...]) -> str:
    text = template.replace('"<n>"', "<n>").replace("{", "{{").replace("}", "}}")
    text = text.replace("<i>", "{0:05}{5}").replace("<n>", "{1}").replace("<ip>", "10.128.{2}.{3}").replace("<previous>", "{4:05}")
    return "[" + ",".join(text.format(i, 10000 + i, i // 125, i % 125 * 2 + 2, abs(i - 1), "!" * (i < 0)) for i in numbers) + "]"


def put(parent: Object, key: str, template: Any, numbers: Sequence[int]) -> None:
    if isinstance(template, values.Text):
        parent[key] = template.prefix + template.separator.join(map(str, fill(template.unit, numbers))) + template.suffix
    elif isinstance(template, list):
        parent.setdefault(key, []).extend(fill(template[0], numbers))
    else:
        parent.setdefault(key, {}).update(fill(next(iter(template.items())), numbers))


def written(target: str, name: str, templates: Object) -> Field:
    """For what the schema does not tell. The keys are paths, with spaces between their steps."""
    def grow(item: Object, numbers: Sequence[int]) -> None:
        for path, template in templates.items():
            *steps, last = path.split()
            at: Any = item
            for step in steps:
                at = at[int(step)] if step.isdigit() else at.setdefault(step, {})
            if isinstance(template, str):
                at[last] = template
            else:
                put(at, last, template, numbers)
    return Field(target, name, grow)


@dataclasses.dataclass
class Step:
    key: str
    initial: Any
    union: bool  # of a list: each member gets an element of its own


def grow_at(steps: list[Step], key: str, template: Any, item: Object, numbers: Sequence[int]) -> None:
    at = item
    for step, following in zip(steps, [*(s.key for s in steps[1:]), key]):
        found = at.setdefault(step.key, type(step.initial)())
        own = 30000 + sum(i * ord(c) for i, c in enumerate(following + step.key)) % 1900
        initial = fill(step.initial, range(own, own + 1))[0]
        if isinstance(found, list):
            candidates = [element for element in found if not step.union or following in element]
            found += [] if candidates else initial
            at = (candidates or initial)[0]
        else:
            assert isinstance(found, dict)
            found.update({} if found else initial)
            at = found
        if values.is_alternative(following):
            for other in [k for k in at if k != following and values.exclude_each_other(k, following)]:
                del at[other]
        if step.key in values.DISCRIMINATORS and following != values.DISCRIMINATORS[step.key] and "apiGroup" not in at:
            at[values.DISCRIMINATORS[step.key]] = values.UNION_TYPES.get(following, following[0].upper() + following[1:])
    put(at, key, template, numbers)


class Schema:
    def __init__(self, api: Api) -> None:
        self.types: Object = {}
        for path in json.loads(api.text("/openapi/v3"))["paths"]:
            self.types.update(json.loads(api.text(f"/openapi/v3/{path}")).get("components", {}).get("schemas", {}))
        self.kinds = {(f"{k['group']}/{k['version']}".lstrip("/"), k["kind"]): schema for schema in self.types.values()
                      for k in schema.get("x-kubernetes-group-version-kind", [])}

    def resolve(self, schema: Object, key: str) -> tuple[str, Object]:
        """With the type's name. One that has none is named after its field."""
        reference = schema.get("allOf", [schema])[0].get("$ref", "").rpartition("/")[2]
        return (reference.rpartition(".")[2], self.types[reference]) if reference else (key, schema)

    def example(self, owner: str, key: str, schema: Object) -> Any:
        """A template of the smallest valid value. A list or map has one element."""
        name, schema = self.resolve(schema, key)
        kind, known = schema.get("type"), values.lookup(values.SCALARS, f"{owner}.{key}")
        if kind == "array":
            return [self.example(owner, key, schema["items"])]
        if isinstance(schema.get("additionalProperties"), dict):
            return {values.lookup(values.KEYS, f"{owner}.{key}") or "n<i>": self.example(owner, key, schema["additionalProperties"])}
        if "properties" in schema:
            required = {k: self.example(name, k, schema["properties"][k]) for k in schema.get("required", [])}
            return {**required, **(values.lookup(values.TYPES, name) or {})}
        if "enum" in schema:
            return known if known in schema["enum"] else schema["enum"][0]
        plain = {"integer": 1, "number": 1, "boolean": True, "object": {}}.get(str(kind), "n<i>")
        return known or values.FORMATS.get(name) or values.FORMATS.get(schema.get("format", "")) or plain

    def fields(self, target: str, item: Object, seen: set[str]) -> Iterator[Field]:
        """Leaves out what `seen` has, and adds to it: a string once for its type, and a list or map once for each use of its type."""
        def walk(owner: str, parent: Object, use: str, steps: list[Step]) -> Iterator[Field]:
            for key, member in parent["properties"].items():
                path = ".".join([*(s.key for s in steps), key])
                if re.search(values.SET_BY_THE_SERVER, path):
                    continue
                name, schema = self.resolve(member, key)
                example = self.example(owner, key, member)
                is_string = schema.get("type") == "string" or name in ("Quantity", "IntOrString")
                identity = f"{owner}.{key}" if is_string else f"{use} {owner}.{key}"
                if identity in seen and not re.search(values.IN_EVERY_KIND, path):
                    continue
                seen.add(identity)
                keys = path.split(".")
                choices = {".".join(keys[:i]): keys[i] for i, step in enumerate(steps, 1) if not step.union and values.is_alternative(keys[i])}
                if is_string:
                    text = values.lookup(values.TEXTS, f"{owner}.{key}") or values.LETTERS
                    yield Field(target, path, functools.partial(grow_at, steps, key, text), True, choices=choices)
                elif "properties" not in schema and isinstance(example, (list, dict)):
                    yield Field(target, path, functools.partial(grow_at, steps, key, example or {"n<i>": "v"}), choices=choices)
                name, schema = self.resolve(schema["items"], key) if "items" in schema else (name, schema)
                if "properties" in schema and sum(s.key == key for s in steps) < 3:
                    shared = name in values.SHARED_TYPES
                    yield from walk(name, schema, "" if shared else f"{owner}.{key}", [*steps, Step(key, example, name in values.UNIONS)])
        return walk(item["kind"], self.kinds.get((item["apiVersion"], item["kind"]), {"properties": {}}), item["apiVersion"], [])

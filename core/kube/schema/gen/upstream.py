#!/usr/bin/env python3
"""Writes the types of kubernetes-api.tsv and go-fields.tsv anew from upstream's Go packages.

    core/kube/schema/gen/upstream.py 1.38 FOLDER

FOLDER holds checkouts (or unpacked archives) of one release of k8s.io/api, apimachinery,
apiextensions-apiserver and kube-aggregator, by these names. Only facts are taken: names, types,
numbers on the wire, how lists merge. Resources (R lines) and features that are off (O lines) are
ours and stay; types are those that a resource's kind reaches. core/lib/base/kubernetes.h gets the version.
A field that was served stays, marked as retired, when upstream has removed it or put it behind a feature gate.
"""
import collections
import glob
import os
import re
import sys

import retired

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
TABLE, GO = os.path.join(HERE, "kubernetes-api.tsv"), os.path.join(HERE, "go-fields.tsv")
VERSION = os.path.join(HERE, "..", "..", "lib", "base", "kubernetes.h")
META = "io.k8s.apimachinery.pkg.apis.meta.v1."
# Types whose JSON is not what their Go struct says.
SPECIAL = {
    META + "Time": "string:date-time", META + "MicroTime": "string:date-time", META + "FieldsV1": "object", META + "Patch": "object",
    "io.k8s.apimachinery.pkg.api.resource.Quantity": "string|number", "io.k8s.apimachinery.pkg.runtime.RawExtension": "object",
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": "int-or-string",
}
CRD = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1."
SPECIAL |= {CRD + n: "any" for n in ("JSON", "JSONSchemaPropsOrArray", "JSONSchemaPropsOrBool", "JSONSchemaPropsOrStringArray")}
SPECIAL |= {CRD + "CustomResourceSubresourceStatus": "object"}
PLAIN = {"string": "string", "bool": "boolean", "int32": "integer:int32", "int": "integer:int32", "int64": "integer:int64",
         "uint32": "integer:int64", "float64": "number:double", "[]byte": "string:byte", "byte": "string:byte"}
PACKAGES = ["api/*/v[0-9]*", "apimachinery/pkg/apis/meta/v1", "apiextensions-apiserver/pkg/apis/apiextensions/v1",
            "kube-aggregator/pkg/apis/apiregistration/v1"]
ALWAYS = [META + n for n in ("APIResourceList", "DeleteOptions", "Patch", "Status", "WatchEvent", "ObjectMeta", "ListMeta")]

Field = collections.namedtuple("Field", "go json type tag marks comment")


class Package:
    """The Go types of one folder: structs by name, other names with what they stand for."""

    def __init__(self, top, path):
        self.prefix = "io.k8s." + os.path.relpath(path, top).replace("/", ".") + "."
        self.structs, self.names, self.marks, self.imports, self.numbers, self.constants = {}, {}, {}, {}, {}, {}
        self.enums, self.values = set(), []
        register = "".join(open(f, encoding="utf-8").read() for f in glob.glob(path + "/register.go"))
        group = re.search(r'GroupName\s*=\s*"([^"]*)"', register)
        self.group, self.version = (group.group(1) if group else ""), os.path.basename(path)
        for name in sorted(glob.glob(path + "/*.go")):
            if re.search(r"/(types\w*|duration|group_version|meta|watch)\.go$", name) and "swagger" not in name:
                self.read_go(name, open(name, encoding="utf-8").read())
        self.read_proto(open(path + "/generated.proto", encoding="utf-8").read())

    def read_go(self, path, text):
        for m in re.finditer(r'^\s*(?:import )?(?:(\w+) )?"(k8s\.io/[^"]+)"', text, re.M):
            self.imports[m.group(1) or m.group(2).rsplit("/", 1)[1]] = m.group(2)
        text = re.sub(r"/\*.*?\*/", "", text, flags=re.S)
        self.values += re.findall(r'^\s+(?:const )?\w+\s+(\w+)\s*=\s*"([^"]*)"', text, re.M)
        self.constants |= dict(re.findall(r'^\s+(\w+)\s+(?:\w+\s*)?=\s*("[^"]*")', text, re.M))
        comment = []
        struct = None
        for line in text.splitlines():
            line = line.strip()
            if line.startswith("//"):
                comment.append(line[2:].strip())
                continue
            if struct is None:
                m = re.match(r"type (\w+) (=\s*)?(.*?)\s*(\{\})?$", line)
                if m and m.group(3).startswith("struct"):
                    struct = self.structs.setdefault(m.group(1), [])
                    self.marks[m.group(1)] = comment
                    struct = None if "{}" in line else struct
                elif m:
                    self.names[m.group(1)] = m.group(3).split(" //")[0].strip()
                    self.enums |= {m.group(1)} if "+enum" in comment else set()
                # A mark stands one blank line above the comment of its type.
                comment = comment + [""] if not line and comment and comment[-1:] != [""] else []
                continue
            if line == "}":
                struct = None
            elif line:
                m = re.match(r"(?:(\w+)\s+)?([\w.\[\]*{}]+)\s*(?:`(.*)`)?(?: *//.*)?$", line)
                if not m:
                    raise SystemExit(f"{path}: what is this field: {line}")
                tag = dict(re.findall(r'(\w+):"((?:[^"\\]|\\.)*)"', m.group(3) or ""))
                struct.append(Field(m.group(1), tag.get("json", "").split(",")[0], m.group(2), tag, comment, None))
            comment = []

    def read_proto(self, text):
        for m in re.finditer(r"^message (\w+) \{(.*?)^\}", text, re.M | re.S):
            self.numbers[m.group(1)] = dict(re.findall(r"^  [^/].* (\w+) = (\d+);", m.group(2), re.M))


def mark(marks, name):
    for line in marks:
        if line.startswith("+" + name + "="):
            yield line.split("=", 1)[1].strip()


class Upstream:
    def __init__(self, top):
        self.packages, self.kinds, self.off = {}, set(), set()
        for pattern in PACKAGES:
            for path in glob.glob(os.path.join(top, pattern)):
                if os.path.exists(path + "/generated.proto"):
                    p = Package(top, path)
                    self.packages[p.prefix] = p

    def resolve(self, p, go):
        """The table's name of a Go type, and whether it is a pointer."""
        if go.startswith("*"):
            return self.resolve(p, go[1:])
        if go in PLAIN:
            return PLAIN[go]
        if go.startswith("[]"):
            return "[]" + self.resolve(p, go[2:])
        if go.startswith("map["):
            return "map:" + self.resolve(p, go.split("]", 1)[1])
        if "." in go:
            package, go = go.split(".")
            path = "io.k8s." + p.imports[package].split("/", 1)[1].replace("/", ".") + "."
            if path + go in SPECIAL:
                return path + go
            if path == "io.k8s.apimachinery.pkg.types.":
                return "string"  # UID and its like
            p = self.packages[path]
        if p.prefix + go in SPECIAL:
            return p.prefix + go
        if go in p.structs:
            return "string" if go == "Duration" else p.prefix + go
        return self.resolve(p, p.names[go])

    def enum(self, p, go):
        """The values of a Go type that is an enumeration, innermost of lists and pointers."""
        go = re.sub(r"^(\*|\[\]|map\[[\w.]+\])+", "", go)
        if "." in go:
            package, go = go.split(".")
            p = self.packages.get("io.k8s." + p.imports[package].split("/", 1)[1].replace("/", ".") + ".")
        return sorted({value for name, value in p.values if name == go}) if p and go in p.enums else []

    def fields(self, p, struct):
        """(field, its package, whether it stands in the message itself), embedded structs unfolded."""
        for f in p.structs[struct]:
            if f.json == "-" or (f.go and not f.json and not f.tag.get("json")):
                continue
            if f.json:
                yield f, p, True
            elif f.type.endswith("TypeMeta"):
                for name in ("apiVersion", "kind"):
                    yield Field(name, name, "string", {"json": name + ",omitempty"}, [], None), p, False
            else:
                package, name = ("", f.type) if "." not in f.type else f.type.split(".")
                other = self.packages["io.k8s." + p.imports[package].split("/", 1)[1].replace("/", ".") + "."] if package else p
                for inner, q, _ in self.fields(other, name):
                    yield inner, q, False

    def words(self, p, struct, f, own):
        marks, tag = f.marks, f.tag
        optional = "omitempty" in tag["json"] or "omitzero" in tag["json"] or "+optional" in marks
        yield "req" if "+required" in marks or not optional else ""
        for value in mark(marks, "default"):
            value = p.constants.get(value[4:-1], value)
            if value not in ('""', "0", "false", "{}"):
                yield "default=" + value
        for value in mark(marks, "listType"):
            yield "list=" + value
        keys = list(mark(marks, "listMapKey"))
        yield "keys=" + "+".join(keys) if keys else ""
        yield "enum=" + "|".join(self.enum(p, f.type)) if self.enum(p, f.type) else ""
        yield "off" if self.off & {f"{struct}.{f.json}", *mark(marks, "featureGate")} else ""
        yield "patch=" + tag["patchStrategy"] if "patchStrategy" in tag else ""
        yield "patchkey=" + tag["patchMergeKey"] if "patchMergeKey" in tag else ""
        for value in list(mark(marks, "mapType")) + list(mark(marks, "structType")):
            yield "map=" + value
        if own:
            number = (re.findall(r"\w+,(\d+),", tag.get("protobuf", "")) or [p.numbers.get(struct, {}).get(f.json)])[0]
            yield f"pb={number}" if number else ""

    def go_shape(self, p, f, type_name, required):
        """What go-fields.tsv says, or None where its rule already does."""
        pointer = "p" if f.type.startswith("*") else "v"
        omit = "z" if "omitzero" in f.tag["json"] else "o" if "omitempty" in f.tag["json"] else "k"
        rule = "vk" if required else "po" if type_name.startswith("io.") else "vo"
        return None if pointer + omit == rule else f"{f.json}={pointer}{omit}"

    def write(self, name, out, go):
        """Lines of one type; returns the types that it needs."""
        p = self.packages.get(name.rsplit(".", 1)[0] + ".")
        struct = name.rsplit(".", 1)[1]
        flags = []
        if name in SPECIAL:
            out.append(f"T\t{name}\tis={SPECIAL[name]}")
            return []
        marks, needs, shapes = p.marks[struct], [], []
        flags += [f"map={v}" for v in mark(marks, "structType")]
        if (p.group, p.version, struct.removesuffix("List")) in self.kinds:
            flags.append(f"gvk={p.group or '-'}/{p.version}/{struct}")
        elif name in (META + "APIResourceList", META + "Status"):
            flags.append(f"gvk=-/v1/{struct}")
        out.append("\t".join(["T", name] + [" ".join(flags)] * bool(flags)))
        lines = []
        for f, q, own in self.fields(p, struct):
            type_name = self.resolve(q, f.type)
            words = [w for w in self.words(q, struct, f, own) if w]
            lines.append(f"F\t{f.json}\t{type_name}\t{' '.join(words)}")
            needs += re.findall(r"io\.k8s\..*", type_name)
            shape = self.go_shape(q, f, type_name, "req" in words)
            shapes += [shape] if shape else []
        out += sorted(lines)
        if shapes:
            go.append(f"G\t{name}\t{' '.join(sorted(shapes))}")
        return needs


def main():
    version, top = sys.argv[1], sys.argv[2]
    upstream = Upstream(top)
    head = [line for line in open(TABLE, encoding="utf-8").read().splitlines() if line.startswith(("#", "O\t", "R\t"))]
    upstream.off = {line.split("\t")[1] for line in head if line.startswith("O\t")}
    for _, group, v, _, kind, _, verbs in (line.split("\t") for line in head if line.startswith("R\t")):
        if verbs != "connect":
            other = kind.split("/")  # a kind of another group: all of these are v1
            upstream.kinds.add((other[0], "v1", other[1]) if len(other) == 2 else (group.replace("-", ""), v, kind))
    todo = list(ALWAYS)
    for p in upstream.packages.values():
        todo += [p.prefix + n for n in p.structs if (p.group, p.version, n.removesuffix("List")) in upstream.kinds and p.prefix != META]
    types, go = {}, []
    while todo:
        name = todo.pop()
        if name not in types:
            types[name] = []
            todo += upstream.write(name, types[name], go)
    with open(TABLE, encoding="utf-8") as table, open(GO, encoding="utf-8") as shapes:
        retired.keep(table.read(), shapes.read(), types, go)
    with open(TABLE, "w", encoding="utf-8") as f:
        f.write("\n".join(head + [line for name in sorted(types) for line in types[name]]) + "\n")
    with open(GO, encoding="utf-8") as f:
        about = [line for line in f.read().splitlines() if line.startswith("#")]
    with open(GO, "w", encoding="utf-8") as f:
        f.write("\n".join(about + sorted(go)) + "\n")
    with open(VERSION, encoding="utf-8") as f:
        text = re.sub(r'(KUBERNETES_MINOR )"\d+"', rf'\1"{version.split(".")[1]}"', f.read())
    with open(VERSION, "w", encoding="utf-8") as f:
        f.write(text)


if __name__ == "__main__":
    main()

"""Carries served fields over into regenerated tables, so that an upgrade never takes one away.

Types are lists of lines, the T line first, by name; see the top of kubernetes-api.tsv."""
import re

Types = dict[str, list[str]]


def parse(table: str) -> Types:
    types: Types = {}
    lines: list[str] = []
    for line in table.splitlines():
        if line.startswith("T\t"):
            lines = types[line.split("\t")[1]] = [line]
        elif line.startswith("F\t"):
            lines.append(line)
    return types


def flags(line: str) -> list[str]:
    return line.split("\t")[3].split()


def retire(line: str) -> str:
    """The field is no longer required, and gets no default, which would set it in every object."""
    kept = [w for w in flags(line) if w not in ("req", "off", "retired") and not w.startswith("default=")]
    return "\t".join([*line.split("\t")[:3], " ".join([*kept, "retired"])])


def keep(old_table: str, old_shapes: str, types: Types, shapes: list[str]) -> None:
    """Adds to types, and to the G lines in shapes, what the old tables served and these lack."""
    old = parse(old_table)
    old_words = {c[1]: c[2].split() for c in (line.split("\t") for line in old_shapes.splitlines()) if c[0] == "G"}
    words = {c[1]: c[2].split() for c in (line.split("\t") for line in shapes)}
    needed = []
    for name in types.keys() & old.keys():
        fields = {line.split("\t")[1]: line for line in types[name][1:]}
        for line in old[name][1:]:
            field, kind = line.split("\t")[1:3]
            if "off" in flags(line):
                continue
            if field not in fields:
                fields[field] = retire(line)
                words.setdefault(name, []).extend(w for w in old_words.get(name, []) if w.startswith(field + "="))
                needed += re.findall(r"io\.k8s\..*", kind)
            elif "off" in flags(fields[field]):
                fields[field] = retire(fields[field])
        types[name][1:] = sorted(fields.values())
    while needed:
        name = needed.pop()
        if name not in types:
            types[name], words[name] = old[name], old_words.get(name, [])
            needed += [t for line in old[name][1:] for t in re.findall(r"io\.k8s\..*", line.split("\t")[2])]
    shapes[:] = [f"G\t{name}\t{' '.join(sorted(w))}" for name, w in words.items() if w]

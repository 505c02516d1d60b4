#!/usr/bin/env python3
"""The table of API coverage, docs/reference/api.md: made from the facts table, the kinds' files and the
tests, and never by hand. Run as a test it compares; with --write it writes."""

import json
import os
import re
import sys

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
ALL = "create,get,list,watch,update,patch,delete,deletecollection".split(",")
# Where resources without objects of their own, and subresources, have their behaviour.
ELSEWHERE = {
    "bindings": "core/api/verbs/subresource.c", "componentstatuses": None,
    "selfsubjectreviews": "core/api/verbs/reviews.c", "tokenreviews": "core/api/verbs/reviews.c",
    "localsubjectaccessreviews": "core/api/verbs/reviews.c", "selfsubjectaccessreviews": "core/api/verbs/reviews.c",
    "selfsubjectrulesreviews": "core/api/verbs/reviews.c", "subjectaccessreviews": "core/api/verbs/reviews.c",
    "metrics.k8s.io/nodes": "core/api/verbs/usage.c", "metrics.k8s.io/pods": "core/api/verbs/usage.c",
}


def read(*path):
    with open(os.path.join(TOP, *path), encoding="utf-8") as f:
        return f.read()


def sources(*folder):
    for root, _, names in sorted(os.walk(os.path.join(TOP, *folder))):
        for name in sorted(names):
            if name.endswith((".c", ".py", ".txt", ".sh")):
                path = os.path.relpath(os.path.join(root, name), TOP)
                yield path, read(path)


def resources():
    """Group version -> resource -> {verbs, subresources}, as the facts table has them."""
    found = {}
    for line in (read("core", "schema", "kubernetes-api.tsv") + read("core", "schema", "metrics-api.tsv")).splitlines():
        if line.startswith("R\t"):
            _, group, version, name, kind, scope, verbs = line.split("\t")
            group = "" if group == "-" else group
            main, _, sub = name.partition("/")
            r = found.setdefault((group, version), {}).setdefault(main, {"kind": kind, "subs": [], "verbs": []})
            if sub:
                r["subs"].append(sub)
            else:
                r.update(kind=kind, scope=scope, verbs=verbs.split(","))
    return found


def rules():
    """(group, resource) -> the file with its own defaults and validation."""
    found = {}
    for path, text in sources("core", "api", "kinds"):
        for m in re.finditer(r"const struct kind kind_\w+ = \{(.*?)\};", text, re.S):
            body = m.group(1)
            group = re.search(r'\.group = (?:"([^"]*)"|(\w+))', body)
            resource = re.search(r'\.resource = (?:"([^"]*)"|(\w+))', body)
            if not re.search(r"\.(validate|set_defaults|prepare_create|before_delete)\b", body):
                continue

            def value(m, text=text):
                if m.group(1) is not None:
                    return m.group(1)
                named = rf'(?:#define {m.group(2)}\s+|\b{m.group(2)}\[\] = )"([^"]*)"'
                return re.search(named, text + read("core", "api", "crd", "crd.h")).group(1)

            found[value(group), value(resource)] = path
    return found


def tested(kind, plural, samples, texts):
    """Unit tests and cluster tests that name it."""
    word = re.compile(rf"\b({plural}|{kind})\b")
    return [os.path.basename(path) for path, text in texts if word.search(text)] + (["every_kind_test.py"] if samples else [])


def rows():
    own, samples = rules(), json.loads(read("tests", "cluster", "api", "kinds.json"))
    texts = [t for t in list(sources("tests", "unit", "api")) + list(sources("tests", "cluster")) if not t[0].endswith("every_kind_test.py")]
    for (group, version), all_ in sorted(resources().items()):
        for plural, r in all_.items():
            gv = f"{group}/{version}" if group else version
            where = own.get((group, plural)) or ELSEWHERE.get(plural) or ELSEWHERE.get(f"{group}/{plural}")
            if plural == "events":
                where = own.get(("", "events"))
            yield {"gv": gv, "plural": plural, **r, "rules": where,
                   "tests": tested(r["kind"], plural, gv + "/" + plural in samples, texts), "sample": gv + "/" + plural in samples}


def page(table):
    total, full, ruled = len(table), sum(r["sample"] for r in table), sum(1 for r in table if r["rules"])
    untested = [r["plural"] for r in table if not r["tests"]]
    out = ["# API coverage", "",
           f"{total} resources and {sum(len(r['subs']) for r in table)} subresources of Kubernetes are served. {full} go through every verb in",
           f"one test (`tests/cluster/api/every_kind_test.py`), the others have other verbs and tests of their own{' (but ' + ', '.join(untested) + ')' if untested else ''}.",
           f"{ruled} have defaults and validation beyond their fields' types. Versions that upstream calls alpha or beta are not served.", "",
           "Made by `tests/golden/coverage_test.py --write` from the facts table (`core/schema/kubernetes-api.tsv`), the",
           "kinds' files and the tests. *Every verb* stands for create, get, list, watch, update, patch, delete and deletecollection.",
           "A resource without rules of its own has its fields checked by type and name, its metadata validated, and upstream's",
           "published defaults; not more.", "",
           "| group version | resource | verbs | subresources | rules of its own | all verbs in a test |", "| --- | --- | --- | --- | --- | --- |"]
    for r in table:
        missing = [v for v in ALL if v not in r["verbs"]]
        verbs = "every verb" if not missing else "every verb but " + ", ".join(missing) if len(missing) < 3 else ", ".join(r["verbs"])
        where = f"`{r['rules']}`" if r["rules"] else "**none**"
        out.append(f"| {r['gv']} | {r['plural']} | {verbs} | {', '.join(r['subs'])} | {where} | {'yes' if r['sample'] else ''} |")
    return "\n".join(out) + "\n"


def main():
    text = page(list(rows()))
    if sys.argv[1:] == ["--write"]:
        with open(os.path.join(TOP, "docs", "reference", "api.md"), "w", encoding="utf-8") as f:
            f.write(text)
        return 0
    same = read("docs", "reference", "api.md") == text
    print("ok docs/reference/api.md tells what there is" if same else "not ok docs/reference/api.md tells what there is: run tests/golden/coverage_test.py --write")
    return 0 if same else 1


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Replays upstream_cases.txt: requests for which `make compare` once found a difference.
With --upstream, it checks the table itself against the kube-apiserver on the PATH."""

import json
import re
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "compare", "compare/api")]
import servers
from session import NAME, NAMESPACES, Resource, Session, Step, prefix
from steps import attempt

SAMPLES = json.loads(Path(__file__).with_name("kinds.json").read_text())


def parse(text):
    """JSON in which words need no quotes."""
    def quote(word):
        return word[0] if re.fullmatch(r'".*|-?\d+|true|false|null', word[0]) else f'"{word[0]}"'
    return json.loads(re.sub(r'"(\\.|[^"])*"|[-\w./$=+]+', quote, text) or "null")


def merged(base, patch):
    if not isinstance(base, dict) or not isinstance(patch, dict):
        return patch
    return {k: merged(base.get(k), v) if k in patch else v for k, v in {**base, **patch}.items() if v is not None}


def send(session, sample, request, body):
    verb, subresource, manager = re.fullmatch(r"(\w+)/?(\w*)(?: by (\w+))?", request).groups("a")
    if verb in ("create", "apply"):
        base = {"apiVersion": "autoscaling/v1", "kind": "Scale"} if subresource == "scale" else sample
        body = merged({**base, "metadata": {"name": NAME}}, body or {})
    if verb in ("list", "table"):
        accept = "application/json" + ";g=meta.k8s.io;v=v1;as=Table" * (verb == "table")
        return session.send(Step("list", sample["apiVersion"], query={"fieldSelector": "metadata.name=" + NAME}, accept=accept))
    return session.send(Step(verb, sample["apiVersion"], subresource, {"fieldManager": manager}, body))


def replay(server, resource, rows):
    key = next(key for key in SAMPLES if f"/{key}".endswith("/" + resource))
    version, plural = key.rsplit("/", 1)
    found = next(r for r in server.get(prefix(version))["resources"] if r["name"] == plural)
    sample = {**SAMPLES[key], "apiVersion": version, "kind": found["kind"]}
    with Session(server, Resource(version, plural, NAMESPACES[plural in ("limitranges", "resourcequotas")] * found["namespaced"])) as session:
        for row in rows:
            request, body, status, *texts = map(str.strip, row.split("|"))
            result = send(session, sample, request, parse(body))
            shown = re.sub(r'["\\]', "", json.dumps([result.body, result.warnings], sort_keys=True, separators=(",", ":")))
            assert result.status == int(status) and all((t.lstrip("!") in shown) != t.startswith("!") for t in texts), f"{row}: {shown}"


def main():
    passed = True
    with servers.upstream() if "--upstream" in sys.argv else servers.keelson() as server:
        for case in Path(__file__).with_name("upstream_cases.txt").read_text().split("\n\n")[1:]:
            title, *rows = case.splitlines()
            if "--upstream" in sys.argv and title.endswith("(accepted)"):
                continue
            passed &= attempt(title.replace(":", ",", 1), replay, server, title.split(":")[0], rows)
    sys.exit(not passed)


if __name__ == "__main__":
    main()

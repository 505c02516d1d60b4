#!/usr/bin/env python3
"""Compares which CRD schemas kube-apiserver and Keelson accept, and which strings fit each format.

A case is a generated schema, and a damaged string for each format. In addition, Keelson gets every schema of the directory
$CRD_CATALOG, a checkout of datreeio/CRDs-catalog, and kube-apiserver gets those that Keelson refuses."""

import json
import random
import signal
import sys
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parent / "api"), str(HERE.parents[1] / "lib")]
import crd_catalog
import isolation
import kinds
import servers
from crd_generator import FORMATS, Schemas, definition
from differences import brief, causes
from report import Report, argument_parser
from shrink import shrink_json
from waiting import until

TEXTS = "/apis/example.test/v1/namespaces/default/texts"
SHRUNK = 5


def refusal(server: servers.Server, schema: Any) -> str:
    response = server.send("POST", kinds.CRDS + "?dryRun=All", json.dumps(definition("Sample", schema)))
    return "" if response.status == 201 else json.loads(response.body)["message"].split(" is invalid: ")[-1]


def compare_schema(pair: Any, report: Report, name: int | str, schema: Any) -> None:
    upstream, keelson = (refusal(server, schema) for server in pair)
    if upstream and keelson and isinstance(name, str):
        print(f"# both refuse {name}: ...{upstream[-150:]}")
    if bool(upstream) == bool(keelson):
        return
    accepting, refusing = pair if keelson else pair[::-1]
    if report.difference(name, f"only {refusing.name} refuses: {(upstream or keelson)[:600]}") and report.unexplained <= SHRUNK:
        print("   ", brief(shrink_json(schema, lambda part: bool(refusal(refusing, part)) and not refusal(accepting, part), ["type"]), 2000))


def damaged(chooser: random.Random, text: str) -> str:
    at = chooser.randint(0, len(text))
    return text[:at] + chooser.choice(["", chooser.choice(text), chooser.choice("09aXé.:-/ %")]) + text[at + chooser.choice([0, 1, 1, 99]):]


def compare_formats(pair: Any, report: Report, seed: int) -> None:
    chooser = random.Random(seed)
    texts = {name: damaged(chooser, chooser.choice(valid)) for name, valid in FORMATS.items()}
    body = json.dumps({"apiVersion": "example.test/v1", "kind": "Text", "metadata": {"name": "a"}, **texts})
    upstream, keelson = (set(causes(json.loads(server.send("POST", TEXTS + "?dryRun=All", body).body))) for server in pair)
    for name in sorted(upstream ^ keelson):
        report.difference(seed, f"only {pair[name in keelson].name} refuses the {name} {texts[name]!r}")


def main() -> None:
    parser = argument_parser(__doc__, 1000)
    parser.add_argument("--all", action="store_true", help="send kube-apiserver the real schemas that Keelson accepts, too")
    args, report = parser.parse_args(), Report("schemas", "schemas")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    isolation.enter_namespace()
    real, refused = crd_catalog.files(), 0
    with servers.both() as pair:
        for server in pair:
            kinds.install(server, definition("Text", {"type": "object", "properties": {name: {"type": "string", "format": name} for name in FORMATS}}))
            until(lambda: server.get(TEXTS), what=TEXTS)
        for seed in range(args.seed, args.seed + args.count):
            report.count()
            compare_schema(pair, report, seed, {"type": "object", "properties": {"spec": Schemas(seed, 0.15).node(2, True)}})
            compare_formats(pair, report, seed)
        for path in real:
            report.count()
            schema = crd_catalog.read(path)
            problem = refusal(pair[1], schema)
            refused += bool(problem)
            if problem or args.all:
                compare_schema(pair, report, f"{path.parent.name}/{path.name}", schema)
    print(f"# Keelson accepts {len(real) - refused} of {len(real)} real schemas")
    report.finish()


if __name__ == "__main__":
    main()

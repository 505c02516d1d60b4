#!/usr/bin/env python3
"""Sends the same generated requests to kube-apiserver and to Keelson, and reports where they differ.

A case is a scenario for one object: create, apply by three managers, update, the three types of patch, subresources,
lists, deletes with finalizers, and last a watch of its history. Values follow upstream's OpenAPI or the CRD's schema.

Compared are the status code, the fields that an error names, the stored object, its managedFields, whether a write
stored anything, the number of warnings, and watch events. Both servers run in a network namespace without a route out.
"""

import argparse
import concurrent.futures
import json
import re
import signal
import sys
import urllib.parse
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parents[1] / "lib")]
import differences
import isolation
import kinds
import paging
import scenario
import servers
from generator import Generator
from report import Report, argument_parser

GROUPS = sorted(path.stem for path in HERE.glob("samples/*.yaml"))
THREADS = 24  # most of them wait for a watch to end


def arguments():
    parser = argument_parser(__doc__, 1000)
    parser.add_argument("--kinds", nargs="*", choices=GROUPS, default=GROUPS, help="the files of samples/ to use; by default all")
    parser.add_argument("--corpus", nargs="+", default=[], metavar="FILE", help="YAML or JSON Lines with more CRDs and objects")
    parser.add_argument("--only", default="", metavar="PATTERN", help="skip the cases of other kinds")
    parser.add_argument("--steps", type=int, default=14, help="requests in a case, without the watch")
    parser.add_argument("--odd", type=float, default=0.15, help="the share of edits that are null, empty, duplicated, unknown or mistyped")
    parser.add_argument("--shrink", type=int, default=3, metavar="N", help="reduce the first N differences; by default 3")
    parser.add_argument("--out", type=argparse.FileType("w"), help="JSON Lines: each difference, with requests and upstream's results")
    return parser.parse_args()


def compare_scenarios(pair, args, report):
    loaded = kinds.load(pair, list(kinds.read_objects([HERE / f"samples/{group}.yaml" for group in args.kinds] + args.corpus)))

    def play(seed):
        generator = Generator(seed, loaded, args.odd)
        length = args.steps if re.search(args.only, generator.kind.name) else 0
        return seed, generator.kind, *scenario.play(pair, generator, length, report.reason)

    pool = concurrent.futures.ThreadPoolExecutor(THREADS)
    try:
        for seed, kind, requests, findings in pool.map(play, range(args.seed, args.seed + args.count) if loaded else []):
            report.count(requests)
            for finding in (f for f in findings if report.difference(seed, f.line)):
                if args.out:
                    print(json.dumps({"seed": seed, "line": finding.line, "resource": kind.resource, "history": finding.history}), file=args.out, flush=True)
                for s in scenario.shrink(pair, kind.resource, finding) if report.unexplained <= args.shrink else []:
                    print(f"    {s.verb}/{s.subresource} {s.version} {urllib.parse.urlencode(s.query)} {differences.brief(s.body, 2000)}")
    finally:
        pool.shutdown(cancel_futures=True)


def compare_paging(pair, args, report):
    for seed in range(args.seed, args.seed + args.count, 40) if "built-in" in args.kinds and re.search(args.only, "paging") else []:
        requests, difference = paging.compare(pair, seed)
        report.count(requests)
        if difference:
            report.difference(seed, difference)


def main():
    args, report = arguments(), Report("api", "requests")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    isolation.enter_namespace()
    with servers.both() as pair:
        compare_scenarios(pair, args, report)
        compare_paging(pair, args, report)
    report.finish()


if __name__ == "__main__":
    main()

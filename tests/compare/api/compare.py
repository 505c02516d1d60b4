#!/usr/bin/env python3
"""Sends the same generated requests to kube-apiserver and to Keelson, and reports where they differ.

A case is a scenario for one object: create, apply by three managers, update, the three types of patch, subresources,
lists, deletes with finalizers, and last a watch of its history. Values follow upstream's OpenAPI or the CRD's schema.

Compared are the status code, the fields that an error names, the stored object, its managedFields, whether a write
stored anything, the number of warnings, and watch events. Both servers run in a network namespace without a route out.
"""

import argparse
import concurrent.futures
import functools
import json
import re
import signal
import sys
import urllib.parse
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parents[1] / "lib")]
import admission
import conversion
import custom_corpus
import differences
import isolation
import kinds
import paging
import scenario
import servers
from generator import Generator
from report import Report, argument_parser

GROUPS = sorted(path.stem for path in HERE.glob("samples/*.yaml"))
SUITES = ["scenarios", "conversion", "admission"]
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM
THREADS = 24  # most of them wait for a watch to end


def arguments():
    parser = argument_parser(__doc__, 1000)
    parser.add_argument("--kinds", nargs="*", choices=GROUPS, default=GROUPS, help="the files of samples/ to use; by default all")
    parser.add_argument("--suites", nargs="+", choices=SUITES, default=SUITES, help="by default all; those with webhooks get a tenth of the count")
    parser.add_argument("--corpus", nargs="+", default=[], metavar="FILE", help="YAML or JSON Lines with more CRDs and objects")
    parser.add_argument("--only", default="", metavar="PATTERN", help="skip the cases of other kinds")
    parser.add_argument("--steps", type=int, default=14, help="requests in a case, without the watch")
    parser.add_argument("--odd", type=float, default=0.15, help="the share of edits that are null, empty, duplicated, unknown or mistyped")
    parser.add_argument("--shrink", type=int, metavar="N", help="reduce the first N differences; by default only with --count 1")
    parser.add_argument("--out", type=argparse.FileType("w"), help="JSON Lines: each difference, with requests and upstream's results")
    args = parser.parse_args()
    args.seen = set()  # the names that --only was tried on
    if args.shrink is None:
        args.shrink = args.steps if args.count == 1 else 0
    return args


def selected(args, name):
    args.seen.add(name)
    return re.search(args.only, name)


def compare_scenarios(pair, args, report, generators, player):
    def play(case):
        seed, generator = case
        length = args.steps if selected(args, generator.kind.name) else 0
        return seed, generator.kind, *player(pair, generator, length, report.reason)

    pool = concurrent.futures.ThreadPoolExecutor(THREADS)
    try:
        for seed, kind, requests, findings in pool.map(play, generators):
            report.count(requests)
            for finding in (f for f in findings if report.difference(seed, f.line)):
                if args.out:
                    print(json.dumps({"seed": seed, "line": finding.line, "resource": kind.resource, "history": finding.history}), file=args.out, flush=True)
                for s in scenario.shrink(pair, kind, finding) if report.unexplained <= args.shrink and finding.difference.aspect != "review" else []:
                    print(f"    {s.verb}/{s.subresource} {s.version} {urllib.parse.urlencode(s.query)} {differences.brief(s.body, 2000)}")
    finally:
        pool.shutdown(cancel_futures=True)


def compare_paging(pair, args, report):
    for seed in range(args.seed, args.seed + args.count, 40) if "built-in" in args.kinds and selected(args, "paging") else []:
        requests, difference = paging.compare(pair, seed)
        report.count(requests)
        if difference:
            report.difference(seed, difference)


def compare_with_webhooks(pair, args, report, loaded):
    recorder, seeds = admission.Recorder(), range(args.seed, args.seed + 1 + args.count // 10)
    families = conversion.install(pair, recorder)
    if "conversion" in args.suites:
        compare_scenarios(pair, args, report, ((s, conversion.ConvertingGenerator(s, families, args.odd)) for s in seeds), scenario.play)
    if "admission" not in args.suites:
        return
    admission.install(pair, recorder, families)
    generators = ((s, Generator(s, loaded, args.odd) if s % 4 and loaded else conversion.ConvertingGenerator(s, families, args.odd)) for s in seeds)
    compare_scenarios(pair, args, report, generators, functools.partial(scenario.play, compare_reviews=recorder.compare))
    for lines in admission.other_requests(pair, recorder):
        report.count()
        for line in lines:
            report.difference(args.seed, line)


def compare_suites(args, report):
    with servers.both() as pair:
        samples = kinds.read_objects([HERE / f"samples/{group}.yaml" for group in args.kinds] + args.corpus)
        loaded = kinds.load(pair, [*samples, *custom_corpus.objects(pair[0], args.kinds, args.seed)])
        if "scenarios" in args.suites and loaded:
            generators = ((seed, Generator(seed, loaded, args.odd)) for seed in range(args.seed, args.seed + args.count))
            compare_scenarios(pair, args, report, generators, scenario.play)
            compare_paging(pair, args, report)
        if args.suites != ["scenarios"]:
            compare_with_webhooks(pair, args, report, loaded)


def interrupt(*_):
    for number in STOP_SIGNALS:  # timeout(1) sends two, and the second would end the cleanup
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


def main():
    args, report = arguments(), Report("api", "requests")
    for number in STOP_SIGNALS:
        signal.signal(number, interrupt)
    isolation.enter_namespace()
    try:
        compare_suites(args, report)
    except KeyboardInterrupt:
        report.print_counts()
        sys.exit("api: interrupted, so these counts are incomplete")
    if args.only and not any(re.search(args.only, name) for name in args.seen):
        sys.exit(f"--only {args.only} matched no case: correct it or raise --count. The cases were of {', '.join(sorted(args.seen))}")
    report.finish()


if __name__ == "__main__":
    main()

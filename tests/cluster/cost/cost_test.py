#!/usr/bin/env python3
# timeout: 1800
"""Cost grows no faster than the input: see sweep.py. Needs `make build/counted/keelson`.

Without arguments, it runs the cases in regressions.txt and a sample of all fields."""

import argparse
import functools
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Callable

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
os.environ["KEELSON"] = os.environ.get("COUNTED") or os.path.join(os.environ.get("BUILD", "build"), "counted", "keelson")
import host_node  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from fields import Field, Schema  # noqa: E402
from node_scenes import node_scenes  # noqa: E402
from scenes import NODE, all_scenes  # noqa: E402
from steps import attempt  # noqa: E402
from sweep import Sweep  # noqa: E402
from workload import Workload  # noqa: E402

SAMPLED_SCENES, SAMPLED_FIELDS = 3, 6


def lines(name: str) -> list[str]:
    return [line for line in (HERE / name).read_text().splitlines() if line and not line.startswith("#")]


class Progress:
    """What has passed, a line each, so that another run can resume."""

    def __init__(self, path: Path) -> None:
        self.path, self.passed = path, set(path.read_text().splitlines() if path.exists() else ())

    def run(self, name: str, check: Callable[[], bool]) -> bool:
        if name not in self.passed:
            if not check():
                return False
            with self.path.open("a") as file:
                print(name, file=file)
        return True


class Test:
    def __init__(self, node: host_node.HostNode, suspects: bool, progress: Progress) -> None:
        self.suspects, self.progress = suspects, progress
        self.workload, self.scenes, schema = Workload(node), all_scenes(node.api) | node_scenes(), Schema(node.api)
        self.fields: dict[str, list[Field]] = {}
        seen: set[str] = set()
        for name, scene in self.scenes.items():
            whole = scene.only or name == "HTTPRoute"  # its types have no names, and would be taken for those of GRPCRoute
            found = [f for key, item in scene.objects.items() for f in schema.fields(key, item, set() if whole else seen)]
            self.fields[name] = [f for f in found if re.search(scene.only, str(f))] + scene.extra

    def sweep(self, name: str, fields: list[Field], only: str) -> None:
        singly, check_refusals = only == "singly", only in ("singly", "batches")
        sweep = Sweep(self.workload, self.scenes[name], self.suspects)
        problems: list[str] = []
        started = time.monotonic()

        def screen(batch: list[Field]) -> None:
            def passes() -> bool:
                sweep.screen(batch)
                if found := incidents.take():
                    print(f"# INCIDENT {' + '.join(map(str, batch))}: {found[:500]}")
                    problems.append(found)
                return not found and not any(faulty <= set(batch) for faulty in sweep.faulty)
            self.progress.run(" ".join([name, *map(str, batch)]), passes)
        growing = sweep.classify(fields, check_refusals)
        unlisted = [name for name in sweep.invalid if check_refusals and not re.fullmatch("|".join(lines("not_grown.txt")), name)]
        for invalid in unlisted:
            print(f"# INVALID {invalid}: {sweep.invalid[invalid]}")
        for field in growing if singly else ():
            screen([field])
        with incidents.allowed("the API rejected .* as invalid"):  # as upstream, it stores some mistakes and then refuses what follows from them
            for field in (mistake for f in fields if singly and not f.is_string for mistake in f.mistakes()):
                screen([field])
        for batch in () if singly else sweep.isolated_pairs(growing) if only == "isolated" else sweep.batches(growing, only == "pairs"):
            screen(batch)
        print(f"# {name}, {only}, {time.monotonic() - started:.0f} s:", ", ".join(f"{n} {what}" for what, n in sweep.tally.items() if n))
        expect(not sweep.faults, f"cost grows too fast with {'; '.join(sweep.faults)}")
        expect(not problems, "; ".join(problems))
        expect(not unlisted, f"add valid values to values.py, or list in not_grown.txt: {' '.join(unlisted)}")

    def case(self, line: str) -> None:
        name, *wanted = line.split()
        by_name = {str(f).removeprefix(f"{name}:"): f for field in self.fields[name] for f in (field, *field.mistakes())}
        sweep, fields = Sweep(self.workload, self.scenes[name], self.suspects), [by_name[w.removeprefix(f"{name}:")] for w in wanted]
        refusal = sweep.screen(fields)
        expect(not refusal or any(f.path.endswith(("/equal", "/invalid")) for f in fields), refusal)
        expect(not sweep.faults, f"cost grows too fast with {'; '.join(sweep.faults)}")


def run_workers(count: int) -> int:
    """Each has its own node, so that one works while another waits for a timer."""
    with tempfile.TemporaryDirectory() as claims:
        workers = [subprocess.Popen([sys.executable, *sys.argv, "--jobs=1", "--claims", claims]) for _ in range(count)]

        def interrupt(*_: object) -> None:
            for worker in workers:
                worker.send_signal(signal.SIGINT)
        signal.signal(signal.SIGTERM, interrupt)
        return int(any([worker.wait() for worker in workers]))


def claim(directory: Path | None, step: int) -> bool:
    """False if another worker has the step."""
    try:
        if directory:
            (directory / str(step)).mkdir()
    except FileExistsError:
        return False
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenes", nargs="?", help="a regular expression for the scenes to sweep, such as 'Service|kubelet' or '.*'")
    parser.add_argument("--fields", default="", help="a regular expression that selects fields")
    parser.add_argument("--only", choices=("singly", "pairs", "isolated", "batches"),
                        help="isolated: some pairs outside of batches; batches: each field once, together with others")
    parser.add_argument("--no-strings", action="store_true")
    parser.add_argument("--suspects", action="store_true", help="faster: report what grows too fast at the small size, unconfirmed")
    parser.add_argument("--case", action="append", help="a line as in regressions.txt")
    parser.add_argument("--long-cases", action="store_true", help="run regressions_long.txt first")
    parser.add_argument("--progress", type=Path, default=os.devnull, help="a file that records what passes; what it lists is skipped")
    parser.add_argument("--seed", type=int, default=1, help="of the sample")
    parser.add_argument("--jobs", type=int, default=1, help="the number of nodes that share the work")
    parser.add_argument("--claims", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.jobs > 1:
        return run_workers(options.jobs)
    host_node.enter_namespace()
    node = host_node.HostNode()
    config = Path(node.data, "keelson.yaml")
    config.write_text(f"name: {NODE}\n")
    node.options = ("--config", str(config))
    try:
        node.start()
        test = Test(node, options.suspects, Progress(options.progress))
        cases = (options.case or []) + (lines("regressions_long.txt") if options.long_cases else [])
        is_default = not (options.scenes or cases)
        steps = {line: functools.partial(test.case, line) for line in (lines("regressions.txt") if is_default else cases)}
        for name, fields in sorted(test.fields.items(), key=lambda scene: -len(scene[1]) * test.scenes[scene[0]].idle_seconds ** 0.5):  # the longest first
            chosen = [f for f in fields if re.search(options.fields, str(f)) and not (options.no_strings and f.is_string)]
            if chosen and re.fullmatch(options.scenes or "", name):
                for mode in [options.only] if options.only else ["singly", "pairs", "isolated"]:
                    if mode != "isolated" or test.scenes[name].each_pair or len(test.scenes[name].objects) > 1:
                        steps[f"{name}: {len(chosen)} fields, {mode}"] = functools.partial(test.sweep, name, chosen, mode)
        if is_default:
            chance = random.Random(options.seed)
            for name in chance.sample(sorted(test.fields), SAMPLED_SCENES):
                chosen = chance.sample(test.fields[name], min(SAMPLED_FIELDS, len(test.fields[name])))
                steps[f"a sample of {name}"] = functools.partial(test.sweep, name, chosen, "batches")
        results = [test.progress.run(name, functools.partial(attempt, name, step))
                   for i, (name, step) in enumerate(steps.items()) if claim(options.claims, i)]
        return int(not (steps and all(results)))
    except Exception:
        print(node.console()[-2000:])
        raise
    finally:
        node.stop()


if __name__ == "__main__":
    sys.exit(main())

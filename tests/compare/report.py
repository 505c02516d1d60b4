"""The options, counts and verdict of one comparison, and the list of accepted differences."""

import argparse
import os
import random
import re
import shutil
import sys
import threading
from collections import Counter
from pathlib import Path
from typing import NoReturn

ACCEPTED = Path(__file__).with_name("accepted.tsv")
TOOLS = Path(__file__).resolve().parents[2] / "build/tools"
os.environ["PATH"] += f":{TOOLS}:{TOOLS}/kubernetes/bin"  # peers also start each other


def argument_parser(description: str | None, count: int) -> argparse.ArgumentParser:
    """Case N depends only on seed + N, so that `--seed S --count 1` repeats it."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 9), help="of the first case; by default a new one")
    parser.add_argument("--count", type=int, default=count, help=f"of cases; by default {count}")
    return parser


def peer(program: str, package: str) -> str:
    return shutil.which(program) or sys.exit(f"{program} is neither on the PATH nor in build/tools: install {package}")


def accepted_differences(part: str) -> list[tuple[re.Pattern[str], str]]:
    rows = []
    for number, line in enumerate(ACCEPTED.read_text().splitlines(), 1):
        if not line or line.startswith("#"):
            continue
        columns = line.split("\t")
        if len(columns) != 3 or not all(columns):
            sys.exit(f"{ACCEPTED}:{number}: expected a part, a pattern and a reason, separated by tabs")
        if columns[0] == part:
            rows.append((re.compile(columns[1]), columns[2]))
    return rows


class Report:
    """Threads may share one."""

    def __init__(self, part: str, unit: str) -> None:
        self.part, self.unit = part, unit
        self.rows = accepted_differences(part)
        self.compared = self.unexplained = 0
        self.accepted: Counter[str] = Counter()
        self.lock = threading.Lock()

    def count(self, n: int = 1) -> None:
        with self.lock:
            self.compared += n

    def reason(self, description: str) -> str | None:
        """Why the difference is accepted, if it is."""
        return next((reason for pattern, reason in self.rows if pattern.search(description)), None)

    def difference(self, seed: int | str, description: str) -> bool:
        """Counts a difference. Prints it and returns True unless it is accepted."""
        reason = self.reason(description)
        with self.lock:
            if reason:
                self.accepted[reason] += 1
            else:
                self.unexplained += 1
                print(f"{self.part}, seed {seed}: {description}", flush=True)
        return not reason

    def print_counts(self) -> None:
        for reason, n in self.accepted.most_common():
            print(f"{n:8} accepted: {reason}")
        print(f"{self.part}: {self.compared} {self.unit}, {self.accepted.total()} accepted differences, {self.unexplained} unexplained", flush=True)

    def finish(self) -> NoReturn:
        """Exits with 0 only if something was compared, and each difference is accepted."""
        self.print_counts()
        sys.exit(0 if self.compared and not self.unexplained else 1)

#!/usr/bin/env python3
"""docs/reference/limits.md states the limits that the code has.

Each row of its tables has a comment `<!-- FILE: VALUE, VALUE; FILE: VALUE -->`. A value is an expression of that
file's constants and those of core/lib/base/limits.h, or a quoted piece of its text. The row must
show each value, or each number of the piece."""

import re
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
SHARED = (TOP / "core/lib/base/limits.h").read_text()
UNITS = {"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "s": 1000, "min": 60000, "h": 3600000}


def numbers_in(text: str) -> set[float]:
    """Each number as it is written, and in bytes or milliseconds if it has a unit."""
    found = set()
    for digits, unit in re.findall(r"(\d+(?:,\d{3})*(?:\.\d+)?)(?: (\w+))?", text):
        number = float(digits.replace(",", ""))
        found |= {number, number * UNITS.get(unit, 1)}
    return found


def evaluate(expression: str, source: str) -> int:
    def constant(name: re.Match[str]) -> str:
        definition = re.search(rf"\b{name[0]} = ([^,}}\n]+)", source)
        if not definition:
            raise LookupError(f"there is no constant {name[0]}")
        return str(evaluate(definition[1], source))

    arithmetic = re.sub(r"\b[A-Z]\w*", constant, re.sub(r"/\*.*", "", expression))
    if not re.fullmatch(r"[\d\s()+*/<-]+", arithmetic):
        raise LookupError(f"cannot evaluate {expression}")
    return int(eval(arithmetic))


def problems(row: str) -> list[str]:
    comment = re.search(r"<!-- (.*?) -->", row)
    if not comment:
        return ["it names no source"]
    shown = numbers_in(row[:comment.start()].split("|")[-1])
    found = []
    for part in comment[1].split("; "):
        name, _, values = part.partition(": ")
        try:
            source = (TOP / name).read_text()
            if not values.startswith('"'):
                wanted = {float(evaluate(value, source + SHARED)) for value in values.split(", ")}
            elif values[1:-1] in source:
                wanted = {float(n) for n in re.findall(r"\d+", values)}
            else:
                raise LookupError(f"the text {values} is not there")
            found += [f"{name} says {number:.0f}" for number in wanted - shown]
        except (OSError, LookupError) as error:
            found.append(f"{name}: {error}")
    return found


def report(name: str, found: list[str]) -> bool:
    print(f"not ok {name}: {'; '.join(found)}" if found else f"ok {name}")
    return not found


def main() -> int:
    lines = (TOP / "docs/reference/limits.md").read_text().split("\n")
    rows = [line for line, following in zip(lines, lines[1:])
            if line.startswith("|") and not line.startswith("| ---") and not following.startswith("| ---")]
    wrong = ["| Body | 4 MiB <!-- core/lib/base/limits.h: LIMIT_BODY_BYTES --> |", "| Body | 3 MiB |",
             "| Body | 3 MiB <!-- core/lib/base/limits.h: LIMIT_GONE --> |"]
    good = report("a wrong row is noticed", [row for row in wrong if not problems(row)])
    found = [f"{row.split('|')[1].strip()}: {problem}" for row in rows for problem in problems(row)]
    return 0 if report(f"{len(rows)} limits agree with the code", found if rows else ["no rows"]) and good else 1


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Compares regular expressions with Go's regexp.

Each side is a program that reads lines of a pattern and a text in hexadecimal. It responds with its error, or with whether the
pattern matches, all matches and the first groups. A pattern that Keelson only tolerates must get Go's error as its warning."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Iterator

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from patterns import Generator
from report import Report, argument_parser, peer
from shrink import shrink_list

BUILD = Path(os.environ.get("BUILD", "build")).resolve()


class Matcher:
    def __init__(self, program: Path) -> None:
        self.process = subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.tolerated = 0

    def run(self, pattern: str, text: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(*(s.encode(errors="surrogateescape").hex() for s in (pattern, text)), file=self.process.stdin, flush=True)
        response = self.process.stdout.readline().strip() or sys.exit(f"{self.process.args!r} exited on {pattern!a}")
        verdict, _, message = response.partition(" ")
        if verdict not in ("error", "tolerated"):
            return response
        self.tolerated += verdict == "tolerated"
        # Keelson checks the encoding first, and its messages are C strings of bounded length.
        return verdict if "\udcff" in pattern else repr(bytes.fromhex(message).split(b"\0")[0].rstrip(b"`")[:400])


def table_cases(classes: list[str]) -> Iterator[tuple[str, str]]:
    everything = "".join(map(chr, [*range(0xd800), *range(0xe000, 0x110000)]))
    cased = "".join(c for c in everything if c.lower() != c or c.upper() != c)
    yield from ((f"(?i){c}", cased) for c in cased)
    for name in classes:
        yield f"\\p{{{name}}}+", everything
        yield f"(?i)\\p{{{name}}}+", cased


def main() -> None:
    parser = argument_parser(__doc__, 100000)
    parser.add_argument("--tables", action="store_true", help="also compare each class and case folding over all code points")
    options = parser.parse_args()
    program = BUILD / "regexp_matcher_go"
    subprocess.run([peer("go", "Go 1.25 or later"), "build", "-o", program, HERE / "matcher.go"], check=True)
    classes = ["Any", "Assigned", "ASCII", *subprocess.check_output([program, "classes"], text=True).split()]
    ours, theirs, report = Matcher(BUILD / "regexp_matcher"), Matcher(program), Report("regexp", "patterns")

    # Go looks for the script Old_Italic as "Olditalic", and does not find it.
    unknown = [name for name in classes if theirs.run(f"\\p{{{name}}}", "") != "false"]
    classes = [name for name in classes if name not in unknown]

    def difference(pattern: str, text: str) -> str:
        a, b = ours.run(pattern, text), theirs.run(pattern, text)
        return "" if a == b else f"{pattern[:300]!a} in {text[:50]!a}: Keelson {a[:200]}, Go {b[:200]}"

    def unexplained(pattern: str, text: str) -> bool:
        found = difference(pattern, text)
        return bool(found) and not report.reason(found)

    def compare(seed: int | str, pattern: str, text: str) -> None:
        report.count()
        if not (found := difference(pattern, text)):
            return
        if not report.reason(found) and len(pattern) < 1000:
            text = "".join(shrink_list(list(text), lambda rest: unexplained(pattern, "".join(rest))))
            pattern = "".join(shrink_list(list(pattern), lambda rest: unexplained("".join(rest), text)))
            found = difference(pattern, text)
        report.difference(seed, found)

    for name in unknown:
        compare("any", f"\\p{{{name}}}", "")
    for seed in range(options.seed, options.seed + options.count):
        generator = Generator(seed, classes)
        pattern = generator.pattern()
        compare(seed, pattern, generator.text(pattern))
    for case in table_cases(classes) if options.tables else ():
        compare("--tables", *case)
    print(f"{ours.tolerated:8} patterns that Go refuses are tolerated, as in release 0.3.0")
    report.finish()


if __name__ == "__main__":
    main()

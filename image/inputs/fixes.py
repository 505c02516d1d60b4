"""The security fixes for which a source is pinned to a version from sid, and what replaces it once sid has moved on.
A version counts as having the fix for each CVE that its changelogs or Debian's patches name."""

import contextlib
import os
import re
import sys
import tarfile
from typing import Iterable

import inputs
from inputs import CACHE, TOP, Error, Input, Unavailable

LOCK = TOP / "image/fixes.lock"
EVIDENCE = re.compile(r"debian/patches/.+|[^/]+/(changelog|changes|news)(\.(md|txt|rst))?", re.I)


def named(files: Iterable[Input]) -> set[str]:
    """The CVEs in these tarballs, which have been obtained."""
    found: set[str] = set()
    for file in files:
        with tarfile.open(CACHE / file.file) as archive:
            for member in archive:
                if member.isfile() and EVIDENCE.fullmatch(member.name) and (content := archive.extractfile(member)):
                    found.update(re.findall(r"CVE-\d{4}-\d{4,}", f"{member.name} {content.read().decode('latin-1')}"))
    return found


def words(cves: set[str]) -> str:
    return " ".join(sorted(cves))


def same_series(a: str, b: str) -> bool:
    """The first two numbers agree, so that the build and the library's interface should too."""
    first, second = (re.findall(r"\d+", version.rpartition(":")[2].rpartition("-")[0])[:2] for version in (a, b))
    return first == second


def required(pinned: Input) -> set[str]:
    """Empty if it is not from sid."""
    rows = map(str.split, LOCK.read_text().splitlines())
    return {cve for row in rows if row[:2] == [pinned.name, pinned.version] for cve in row[2:]}


def record(pinned: Input, cves: set[str]) -> None:
    lines = [line for line in LOCK.read_text().splitlines() if line.split()[:1] != [pinned.name]]
    lines += [f"{pinned.name} {pinned.version} {words(cves)}"] if cves else []
    LOCK.write_text("".join(f"{line}\n" for line in sorted(lines, key=lambda line: "" if line.startswith("#") else line)))


def substitute(pinned: Input, missing: Unavailable) -> list[Input]:
    """The listed version of the same series that lacks the fewest of the pinned one's fixes; stable's if that is as good."""
    print(f"warning: {missing}", file=sys.stderr)
    inputs.apt("refresh")
    wanted, candidates = required(pinned), []
    for _, listed in inputs.listed_sources(pinned.name):
        if listed and same_series(listed[0].version, pinned.version):
            with contextlib.suppress(Unavailable):
                candidates.append(inputs.obtain_source(listed))
    if not candidates:
        raise missing
    files = min(candidates, key=lambda files: len(wanted - named(files)))
    text = f"{pinned.name} {files[0].version}"
    if lacking := wanted - named(files):
        text += f", which lacks the security fixes {words(lacking)}"
    remedy = f"set KEELSON_SOURCES or KEELSON_SNAPSHOT for {pinned.version}, or run `make update-lock`"
    if lacking and os.environ.get("KEELSON_RECORD"):
        raise Error(f"a release cannot use {text}; {remedy}")
    print(f"warning: using {text}; {remedy}", file=sys.stderr)
    return files

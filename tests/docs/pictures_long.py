#!/usr/bin/env python3
# binary: shipped
"""pictures.py still makes each picture of the manual from this build. Needs root."""

import sys
import tempfile
from pathlib import Path

import pages
import pictures

import hosts
import steps


def each_picture_was_made(directory: Path) -> None:
    missing = set(pages.PICTURES) - {path.stem for path in directory.glob("*.png")}
    assert not missing, sorted(missing)


if __name__ == "__main__":
    hosts.enter_namespace()
    with tempfile.TemporaryDirectory(prefix="keelson-pictures-") as name:
        passed = pictures.make(Path(name))
        sys.exit(steps.run([each_picture_was_made], Path(name)) or not passed)

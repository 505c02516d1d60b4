"""Finds the cgroups that a run has left behind."""

import contextlib
import os
from pathlib import Path

SYSTEMD_UNITS = (".slice", ".scope", ".mount")


def _has_processes(cgroup: Path) -> bool:
    with contextlib.suppress(OSError):  # somebody has just removed it, so the tree is in use
        return bool((cgroup / "cgroup.procs").read_text())
    return True


def unused(root: Path) -> set[Path]:
    """The cgroups of each top-level tree that has no process. The other trees belong to the host."""
    found = set()
    for hierarchy in [root] if (root / "cgroup.procs").exists() else {path.resolve() for path in root.iterdir()}:
        for top in hierarchy.glob("*"):
            tree = [Path(directory) for directory, _, _ in os.walk(top)]
            if top.suffix not in SYSTEMD_UNITS and not any(map(_has_processes, tree)):
                found.update(tree)
    return found

"""Compares the sysctls, rules and routes of the test's network namespace with docs/reference/host-changes.md."""

import contextlib
import os
import re
import subprocess
from fnmatch import fnmatchcase
from pathlib import Path

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/host-changes.md"
OWN_LINK = re.compile(r"\.(keelson0|keelson-vxlan|k[lq][0-9a-f]{12})\.")
Snapshot = dict[str, dict[str, str]]


def documented(section: str) -> list[tuple[str, str]]:
    """The patterns in the first column of that section's table, each with the second column."""
    text = PAGE.read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    rows = [line.split("|") for line in text.splitlines() if line.startswith("| `")]
    return [(pattern, row[2].strip()) for row in rows for pattern in re.findall("`(.+?)`", row[1])]


def sysctls() -> dict[str, str]:
    found = {}
    for directory, below, names in os.walk("/proc/sys"):
        below[:] = set(below) - {"binfmt_misc"}
        for path in (Path(directory, name) for name in names if name not in ("ns_last_pid", "stat_refresh")):  # not settings
            with contextlib.suppress(OSError):
                if path.stat().st_mode & 0o200:
                    found[".".join(path.parts[3:])] = path.read_text().strip()
    return found


def snapshot() -> Snapshot:
    def output(command: str) -> str:
        return subprocess.run(command, shell=True, check=True, capture_output=True, text=True).stdout

    routes = output("for v in 4 6; do ip -$v rule; ip -$v route show table all; done")
    return {"Sysctls": sysctls(), "Routes": {" ".join(line.split()): "" for line in routes.splitlines()},
            "Firewall": dict(re.findall(r"^table (.+?) \{(.*?)^\}", output("nft list ruleset"), re.M | re.S))}


def undocumented(before: Snapshot, uninstalled: bool = False) -> list[str]:
    now = snapshot()
    found = [f"{name} is gone" for section in before for name in before[section] if name not in now[section]]
    for section, entries in now.items():
        allowed = documented(section)
        for name, value in entries.items():
            old = before[section].get(name)
            if section == "Sysctls":
                listed = OWN_LINK.search(name) if old is None else any(fnmatchcase(name, p) and value == v for p, v in allowed)
            else:
                listed = old is None and any(fnmatchcase(name, f"*{p}*" if section == "Routes" else p)
                                             for p, note in allowed if not uninstalled or "stay" in note)
            if value != old and not listed:
                found.append(f"{name}: {old} -> {value}")
    return found

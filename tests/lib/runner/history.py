"""Verdicts of earlier runs: one line of JSON for each, in a file that only grows."""

import hashlib
import json
import subprocess
import time
from pathlib import Path
from typing import Any

from runner.program import Program


def _git(*words: str, text: bytes = b"") -> bytes:
    return subprocess.run(["git", *words], input=text, stdout=subprocess.PIPE, check=True).stdout


def _commit(history: Path) -> str:
    """With a digest of the uncommitted changes, if there are any."""
    untracked = [name for name in _git("ls-files", "-o", "--exclude-standard").splitlines()
                 if Path(name.decode()).resolve() != history.resolve()]
    changes = _git("diff", "--binary", "HEAD") + _git("hash-object", "--stdin-paths", text=b"\n".join(untracked))
    return _git("rev-parse", "HEAD").decode()[:12] + ("+" + hashlib.sha256(changes).hexdigest()[:8] if changes else "")


class History:
    def __init__(self, path: Path) -> None:
        self.path, self.commit = path, _commit(path)
        self.last: dict[str, dict[str, Any]] = {}  # by program
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        for number, line in enumerate(path.read_text().splitlines(), 1):
            try:
                record = json.loads(line)
                self.last[record["program"]] = dict(record, line=number)
            except (ValueError, KeyError, TypeError):
                raise SystemExit(f"{path}:{number}: not a verdict; delete the line") from None

    def recency(self, program: Program) -> int:
        """Lowest for what has gone longest without a run."""
        return int(self.last.get(program.path, {}).get("line", 0))

    def seconds(self, program: Program) -> float:
        return float(self.last.get(program.path, {}).get("seconds", 0))

    def recall(self, program: Program) -> bool:
        """Gives the program its verdict at this commit, if it has one."""
        record = self.last.get(program.path)
        if not record or record["commit"] != self.commit:
            return False
        program.counts.update(record["counts"])
        program.failures = record["failures"]
        return True

    def record(self, program: Program) -> None:
        with self.path.open("a") as f:
            print(json.dumps({"program": program.path, "verdict": program.verdict, "commit": self.commit,
                              "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), "seconds": round(program.seconds),
                              "counts": program.counts, "failures": program.failures[:1]}), file=f)

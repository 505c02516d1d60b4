#!/usr/bin/env python3
"""The anonymous memory of each process of three nodes: at the start, after ROUNDS (40) of tests/lib/churn.py, and after a rest.
The rest ends when all are within the limit, or after REST_MINUTES (60). Prints rows; fails beyond the limit."""

import os
import re
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
from churn import Churn  # noqa: E402

ROUNDS, REST_MINUTES = int(os.environ.get("ROUNDS", "40")), int(os.environ.get("REST_MINUTES", "60"))
LIMIT = 1.5
SETTLE_SECONDS = 45  # for a process to release what it has needed to start
Process = tuple[str, str]


def anonymous_mib(processes: dict[Process, Path]) -> dict[Process, float]:
    return {key: int(re.findall(r"RssAnon:\s+(\d+)", (path / "status").read_text())[0]) / 1024 for key, path in processes.items()}


def measure(h: hosts.Hosts) -> bool:
    churn = Churn(h, seed=1)
    time.sleep(SETTLE_SECONDS)
    processes = churn.processes()  # one that restarts fails the measurement
    start = anonymous_mib(processes)
    churn.play(ROUNDS)
    busy = anonymous_mib(processes)
    for minutes in range(1, REST_MINUTES + 1):
        time.sleep(60)
        rested = anonymous_mib(processes)
        ratios = {key: rested[key] / start[key] for key in start}
        worst = {role: max((key for key in start if key[1] == role), key=ratios.__getitem__) for _, role in start}
        print(f"minute {minutes}:", *(f"{role} {ratios[key]:.2f}" for role, key in worst.items()), file=sys.stderr, flush=True)
        if max(ratios.values()) <= LIMIT:
            break
    for role, key in sorted(worst.items()):
        print(f"{role}\t{start[key]:.1f} MiB, {busy[key]:.1f} after the churn, {rested[key]:.1f} after {minutes} min: "
              f"{ratios[key]:.2f} times (limit {LIMIT})")
    return max(ratios.values()) <= LIMIT


def main() -> int:
    hosts.enter_namespace()
    h = hosts.Hosts(3, control=3)
    try:
        return int(not measure(h))
    finally:
        h.down()


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""The CPU time of a whole node for providing local volumes, for some claims and for ten times as many. Prints rows; fails beyond the limit."""

import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
from pods import thing  # noqa: E402
from waiting import until  # noqa: E402

FEW, LIMIT = int(os.environ.get("CLAIMS", "60")), 12
# Claims that arrive together would share the work that a fault repeats for each.
PAUSE_SECONDS, SETTLE_SECONDS = 0.1, 5


def cpu_seconds(h: hosts.Hosts) -> float:
    lines = Path(h.cgroups.base, "node1", "cpu.stat").read_text().splitlines()
    return int(dict(line.split() for line in lines)["usage_usec"]) / 1e6


def measure(count: int) -> float:
    h = hosts.Hosts(1)
    try:
        h.up()
        api = h.api()
        until(lambda: api.get("node", "node1")["metadata"]["annotations"]["machine.keelson.dev/volume-capacity"])
        time.sleep(SETTLE_SECONDS)
        before = cpu_seconds(h)
        for i in range(count):
            claim = thing("PersistentVolumeClaim", f"c{i}", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
            claim["metadata"].update(labels={"app": "shop"}, annotations={"volume.kubernetes.io/selected-node": "node1"})
            api.create(claim)
            time.sleep(PAUSE_SECONDS)
        until(lambda: api.get("pvc", f"c{count - 1}")["status"]["phase"], "Bound".__eq__)
        used = cpu_seconds(h) - before
        assert all(claim["status"]["phase"] == "Bound" for claim in api.list("pvc"))
        return used
    finally:
        h.down()


def main() -> int:
    hosts.enter_namespace()
    few, many = measure(FEW), measure(10 * FEW)
    print(f"CPU time for {FEW} claims\t{few:.2f} s")
    print(f"CPU time for {10 * FEW} claims\t{many:.2f} s, {many / few:.1f} times as much (limit {LIMIT})")
    return int(many > LIMIT * few)


if __name__ == "__main__":
    sys.exit(main())

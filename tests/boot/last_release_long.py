#!/usr/bin/env python3
# guests: 3
# timeout: 5400
"""Three appliances of the last release hold a full cluster and a database. One fails the trial of a release that starts
no container, and returns to the last release. Then all upgrade to this build. Clients write all along.

    [CONTROL=3] [SCALE=0.1] tests/boot/last_release_long.py      control plane nodes; the scale of tests/lib/full_cluster

Emulated, three members of 0.2.0 lose their leader while they take scale 1, so last_release_full_long.sh has one.
"""

import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import steps  # noqa: E402
from database import Database  # noqa: E402
from full_cluster import FullCluster  # noqa: E402
from pc import run  # noqa: E402
from released_build import last_release_build  # noqa: E402
from upgrade_scenario import Scenario  # noqa: E402

CONTROL = int(os.environ.get("CONTROL", "3"))
SCALE = float(os.environ.get("SCALE", "0.1"))


def fill(s: Scenario, database: Database, full: FullCluster) -> None:
    s.deploy()
    database.apply()
    database.scale()
    full.load(s.cluster.api(), cluster.HOST, clients=1)  # emulated, 0.2.0 times out with more


def check_data(s: Scenario, database: Database) -> None:
    database.settle()
    database.check()
    database.write()
    s.check_writes()


def check_objects(s: Scenario, full: FullCluster) -> None:
    s.kubectl("cordon", *s.nodes)  # only the simulated nodes can run its pods
    for node in s.controls:
        full.check(s.cluster.api(node))


def main() -> int:
    released = last_release_build()
    os.environ["DISK_IMAGE"] = str(released / "keelson.img")
    s = Scenario(f"test-last-release-{CONTROL}", 3, CONTROL, interval_s=2)
    s.cluster.memory = 4096
    s.versions = dict.fromkeys(s.nodes, run(released / "keelson", "version").split()[1])
    s.upgrade_spec = {"nodeSelector": {"matchLabels": {"kubernetes.io/os": "linux"}}}  # not the simulated nodes
    s.bad_trial_s += int(120 * SCALE)  # to read the store
    database, full = Database(s.cluster), FullCluster(SCALE)
    try:
        ok = (steps.attempt("the last release boots", s.boot)
              and steps.attempt("it takes a database and a full cluster", fill, s, database, full)
              and steps.attempt("a node that starts no container returns to it", s.give_bad_release, "containers", "overlay")
              and steps.attempt("that node works, and has its data", check_data, s, database)
              and steps.attempt("all nodes upgrade to this build", s.upgrade)
              and steps.attempt("no acknowledged write is lost", check_data, s, database)
              and steps.attempt("each control plane node serves the full cluster", check_objects, s, full)
              and steps.attempt("the first boot after the upgrade is not reported as unclean", s.check_shutdowns))
        if not ok:
            s.cluster.print_logs()
        return int(not ok)
    finally:
        full.close()
        s.close()


if __name__ == "__main__":
    sys.exit(main())

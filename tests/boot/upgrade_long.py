#!/usr/bin/env python3
# guests: 4
# timeout: 5400
"""Three control planes and a worker in QEMU are reconfigured, upgraded, given a bad release and rolled back, with
kubectl alone. One Upgrade takes each release by server-side apply, as from Git. Clients write to the API and through
the ingress all along, and no acknowledged write is lost.

    [NODES=1] tests/boot/upgrade_long.py [reconfigure] [upgrade] [back] [bad]      all steps if none is named
"""

import os
import sys
import time
from typing import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import steps  # noqa: E402
import writers  # noqa: E402
from upgrade_scenario import Scenario  # noqa: E402


def main() -> int:
    nodes = int(os.environ.get("NODES", "4"))
    s = Scenario("test-upgrade", nodes, 3 if nodes >= 3 else 1)
    s.kept_upgrade = "cluster"
    optional: dict[str, tuple[str, Callable[[], None]]] = {
        "reconfigure": ("it is reconfigured, and its pods stay", s.reconfigure),
        "upgrade": ("it is upgraded from a registry, node by node, once the window opens", s.upgrade_in_window),
        "back": ("one node is rolled back by hand", s.roll_back_by_hand),
        "bad": ("a release without a pod network rolls back and stops the rollout", s.give_bad_release)}
    chosen = sys.argv[1:] or list(optional)
    plan = [optional[word] for word in chosen]
    if "bad" in chosen:
        plan.append(("the failed Upgrade takes the earlier release again", s.revert_bad_release))
    if "reconfigure" in chosen:
        plan.append(("the configuration has outlived the reboots", s.check_configured))
    try:
        ok = steps.attempt("the cluster boots", s.boot) and steps.attempt("a StatefulSet serves through the ingress", s.deploy)
        for name, step in [*plan, ("no boot is reported as unclean", s.check_shutdowns), ("no acknowledged write is lost", s.check_writes)] if ok else []:
            start = time.monotonic()
            ok &= steps.attempt(name, step)
            gap = writers.longest_gap(s.api_writers, start, time.monotonic())
            s.say(f"{time.monotonic() - start:.0f} s; the longest time without an acknowledged API write was {gap:.1f} s")
        if not ok:
            s.cluster.print_logs()
    finally:
        s.close()
    return int(not ok)


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Runs each generated pod on a Keelson node and on upstream's kubelet with containerd, and compares their status, logs,
hooks and signals, and what their processes see. The seed modulo 4 selects what varies: the environment (0), the
lifecycle (1), or the untidy inputs of untidy.py (2 and 3)."""

import json
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path[1:1] = [str(Path(__file__).resolve().parents[2] / name) for name in ("compare", "lib")]
import hosts  # noqa: E402
import observe  # noqa: E402
from api_client import ApiError  # noqa: E402
from bed import CONFIG, NODES, POLL_SECONDS, Bed  # noqa: E402
from cases import Case  # noqa: E402
from report import Report, argument_parser, peer  # noqa: E402
from shrink import shrink_json  # noqa: E402
from twin import Twin  # noqa: E402
from untidy import generate  # noqa: E402

OUTCOME = "the outcome"
STABLE_SECONDS = 2
WATCH_DELAY_SECONDS = 2  # for a kubelet to learn of a changed object
REFRESH_SECONDS = 30  # below the period in which a kubelet refreshes volumes anyway


def differences(stage: str, ours: observe.Facts, theirs: observe.Facts) -> list[str]:
    found = []
    for key in sorted(ours.keys() | theirs.keys()):
        if ours.get(key) != theirs.get(key):
            start = max(0, len(os.path.commonprefix([ours.get(key, ""), theirs.get(key, "")])) - 80)
            a, b = (repr(facts[key][start:start + 240]) if key in facts else "none" for facts in (ours, theirs))
            container, last_state, _ = key.partition(".lastState.")
            if last_state and not any(other.startswith(container + last_state) for other in theirs):
                b = "has no lastState"
            found.append(f"after {stage}, {key}: Keelson {a}, upstream {b}")
    return found


class Comparison:
    def __init__(self, bed: Bed, report: Report, patience: float) -> None:
        self.bed, self.report, self.patience = bed, report, patience

    def unexplained(self, found: list[str]) -> list[str]:
        return [difference for difference in found if not self.report.reason(difference)]

    def settle(self, stage: str, twins: list[Twin]) -> list[str]:
        """Waits until both pods rest in the same state, or until neither changes any more."""
        seen: list[list[observe.Facts]] = []
        changed, deadline = time.monotonic(), time.monotonic() + 5 * self.patience
        while True:
            time.sleep(max(POLL_SECONDS, (time.monotonic() - changed) / 4))
            pods = [(twin, self.bed.status(twin.pod)) for twin in twins]
            states, now = [observe.state(*pod) for pod in pods], time.monotonic()
            if [states] != seen:
                seen, changed = [states], now
            found = differences(stage, *states)
            ours, theirs = (observe.outcome(*pod, facts) for pod, facts in zip(pods, states))
            if "create" in twins[0].case and ours[0] != theirs[0]:
                found = [f"after {stage}, {OUTCOME}: Keelson {ours[0]} {ours[1]!r}, upstream {theirs[0]} {theirs[1]!r}"]
            moving = [f"after {stage}, the pod on {twin.node}: does not settle" for (twin, status), facts in zip(pods, states)
                      if observe.is_in_transition(twin, status, facts)]
            if stage == "change" and now > changed + REFRESH_SECONDS / 6 and self.unexplained(found):
                twins[1].nudge()
            patience = REFRESH_SECONDS if stage == "change" and not moving else self.patience
            if now >= min(deadline, changed + (patience if self.unexplained(found + moving) else STABLE_SECONDS)):
                return found + moving

    def run(self, case: Case) -> list[str]:
        found = []
        with Twin(self.bed, case, NODES[0]) as ours, Twin(self.bed, case, NODES[1]) as theirs:
            for stage in filter(None, ["create", *(s for s in ("changeImage", "change", "restart") if case.get(s)), case.get("end")]):
                if stage in ("change", "restart"):
                    ours.surroundings.enter(ours.case[stage])
                    theirs.surroundings.enter(theirs.case[stage])
                    time.sleep(WATCH_DELAY_SECONDS)
                if stage != "create":
                    ours.act(stage)
                    theirs.act(stage)
                found += (unsettled := self.settle(stage, [ours, theirs]))
                if self.unexplained(unsettled) or any(observe.UNKNOWN_USER in d or OUTCOME in d for d in unsettled):
                    break
                if stage == "create":
                    found += differences(stage, observe.view(ours), observe.view(theirs))
                if stage != "delete" and "create" not in case:
                    found += differences(stage, observe.logs(ours), observe.logs(theirs))
                if self.bed.status(ours.pod)["phase"] != "Running":
                    break
        return found

    def check(self, seed: int) -> list[str]:
        try:
            found = self.run(generate(seed))
        except ApiError as e:
            found = [f"the case is invalid: {e}"]
        found = [difference for difference in found if self.report.difference(seed, difference)]
        self.report.count()
        return found

    def shrink(self, seed: int, difference: str) -> None:
        def differs(case: Case) -> bool:
            try:
                self.bed.api.create(Twin(self.bed, case, NODES[0]).manifest(), dryRun="All")
            except ApiError:
                return False
            return any(d.split(": ")[0] == difference.split(": ")[0] for d in self.unexplained(self.run(case)))
        print(f"pods, seed {seed}: reduced to {json.dumps(shrink_json(generate(seed), differs))}", flush=True)


def main() -> None:
    parser = argument_parser(__doc__, 1000)
    parser.add_argument("--jobs", type=int, default=30, help="pods at once on each node; by default 30")
    parser.add_argument("--patience", type=float, default=100,
                        help="seconds without a change until a difference counts; by default 100, above the kubelet's sync period")
    parser.add_argument("--shrink", type=int, default=0, help="cases to reduce, which can take an hour")
    parser.add_argument("--only", type=int, nargs="+", metavar="SEED", help="runs these cases")
    options = parser.parse_args()
    for program in "kubeadm", "kubelet", "kube-proxy", "containerd", "runc":
        peer(program, "it with `image/prerequisites kubeadm`")
    if os.geteuid():
        sys.exit("the comparison of pods needs root")
    hosts.enter_namespace()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    report, h, pool = Report("pods", "pods"), hosts.Hosts(1, config=CONFIG), ThreadPoolExecutor(options.jobs)
    try:
        comparison, seeds = Comparison(Bed(h), report, options.patience), options.only or range(options.seed, options.seed + options.count)
        failed = [(seed, found[0]) for seed, found in zip(seeds, pool.map(comparison.check, seeds)) if found]
        cluster_seconds = int(Path(h.cgroups.base, "cpu.stat").read_text().split()[1]) / 1e6
        print(f"pods: {cluster_seconds:.0f} CPU seconds in the nodes, and {time.process_time():.0f} in this script", flush=True)
        list(pool.map(lambda failure: comparison.shrink(*failure), failed[:options.shrink]))
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        h.down()
    report.finish()


if __name__ == "__main__":
    main()

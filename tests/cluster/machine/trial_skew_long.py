#!/usr/bin/env python3
# binary: shipped
"""Configuration trials of workers, while they or the control plane run the last release. Needs root."""

import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from pods import boot, events, inside, pod, same, wait_ready  # noqa: E402
from released_build import LAST_RELEASE, release_build  # noqa: E402
from waiting import until  # noqa: E402

OLD, NEW = str(release_build(LAST_RELEASE) / "keelson"), os.environ["KEELSON"]
PODS = {"node3": "web", "node4": "shop"}


def switch(h: hosts.Hosts, names: list[str], binary: str) -> None:
    for name in names:
        h.stop(name)
    h.install(binary)
    for name in names:
        h.start(name, wait=False)
    for name in names:
        h.wait_ready(name)


def change(h: hosts.Hosts, max_pods: int, node: str = "node3", trial_s: int = 300) -> None:
    h.api().apply({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "it"},
                   "spec": {"nodeName": node, "trialSeconds": trial_s, "config": {"pods": {"max_pods": max_pods}}}})


def reaches(h: hosts.Hosts, phase: str, message: str = "") -> None:
    def matches(o: Any) -> bool:
        status = o.get("status", {})
        return (status.get("observedGeneration"), status.get("phase")) == (o["metadata"]["generation"], phase) \
            and message in status.get("message", "")
    until(lambda: h.api().get("nodeconfiguration", "it"), matches)


def annotations(h: hosts.Hosts, node: str = "node3") -> list[str]:
    return [name for name in h.api().get("nodemachine", node)["metadata"].get("annotations", {}) if "/trial-" in name]


def old_node(h: hosts.Hosts) -> None:
    """an old node confirms under a new leader"""
    h.install(OLD)
    boot(h)
    switch(h, h.controls, NEW)
    probe = {"exec": {"command": ["sh", "-c", "! test -e /v/broken"]}, "periodSeconds": 1, "timeoutSeconds": 20}
    for node, name in PODS.items():
        h.api().create(pod(name, nodeName=node, volume={"emptyDir": {}}, container={"readinessProbe": probe}))
        wait_ready(h, name)
    change(h, 50)
    reaches(h, "Applied")
    until(lambda: annotations(h), lambda names: not names)


def old_leader_takes_over(h: hosts.Hosts) -> None:
    """when an old leader takes over during a trial, it judges the pods"""
    switch(h, ["node3"], NEW)
    wait_ready(h, "web")
    change(h, 51)
    reaches(h, "Progressing", "Pod default/web has not stayed ready")
    inside(h, "web", "touch /v/broken")
    switch(h, h.controls, OLD)
    reaches(h, "Progressing", "Pod default/web is not ready")
    inside(h, "web", "rm /v/broken")
    reaches(h, "Applied")
    until(lambda: annotations(h), lambda names: not names)
    assert "WorkloadsNotChecked" not in events(h, "node3")


def old_leader(h: hosts.Hosts) -> None:
    """a new node confirms under an old leader, and no baseline is left under the next new leader"""
    change(h, 52)
    reaches(h, "Applied")
    switch(h, h.controls, NEW)
    until(lambda: annotations(h), lambda names: not names)


def stored_format(h: hosts.Hosts) -> int:
    return int(h.api().call("GET", "/apis/machine.keelson.dev/v1alpha1/nodemachines/node3/layers")["storedFormat"])


def form(h: hosts.Hosts, node: str) -> tuple[bool, int]:
    """Whether the trial is typed, and the number of its annotations."""
    return "trial" in h.api().get("nodemachine", node)["spec"], len(annotations(h, node))


def break_during_trial(h: hosts.Hosts, node: str, max_pods: int, trial_s: int) -> None:
    wait_ready(h, PODS[node])
    change(h, max_pods, node, trial_s)
    reaches(h, "Progressing", f"Pod default/{PODS[node]} has not stayed ready")
    inside(h, PODS[node], "touch /v/broken")
    reaches(h, "Progressing", f"Pod default/{PODS[node]} is not ready")


def format_rises(h: hosts.Hosts) -> None:
    """a trial during which the stored format rises ends with its annotations"""
    break_during_trial(h, "node3", 53, 300)
    same(stored_format(h), 4)
    assert "reason" not in h.api().get("nodemachine", "node3")["status"]["configuration"]
    version = h.api().get("nodemachine", "node3")["status"]["version"]
    h.kubectl("node1", "annotate", "--overwrite", "members", "--all", f"machine.keelson.dev/version={version}")
    until(lambda: stored_format(h), lambda number: number == 5)
    same(form(h, "node3"), (False, 2))
    inside(h, "web", "rm /v/broken")
    reaches(h, "Applied")
    until(lambda: form(h, "node3"), lambda found: found == (False, 0))


def revert_and_confirm(h: hosts.Hosts, node: str, max_pods: int, typed: bool) -> None:
    break_during_trial(h, node, max_pods, 60)
    same(form(h, node), (True, 0) if typed else (False, 2))
    reaches(h, "Failed", f"Pod default/{PODS[node]} is not ready. If the change is not at fault")
    same(h.api().get("nodemachine", node)["status"]["configuration"].get("reason"), "WorkloadNotReady" if typed else None)
    inside(h, PODS[node], "rm /v/broken")
    wait_ready(h, PODS[node])
    change(h, max_pods + 1, node)
    reaches(h, "Applied")
    until(lambda: form(h, node), lambda found: found == (False, 0))
    assert "WorkloadsNotChecked" not in events(h, node)


def new_worker(h: hosts.Hosts) -> None:
    """after that, the trials of a new worker are typed"""
    revert_and_confirm(h, "node3", 54, typed=True)


def worker_goes_back(h: hosts.Hosts) -> None:
    """the workloads of a worker that goes back to the last release are still judged"""
    switch(h, ["node3"], OLD)
    until(lambda: h.api().get("nodemachine", "node3")["status"]["version"], lambda version: version.startswith(LAST_RELEASE))
    revert_and_confirm(h, "node3", 56, typed=False)


def worker_stays(h: hosts.Hosts) -> None:
    """so are those of a worker that has stayed on it"""
    h.api().delete("nodeconfiguration", "it")
    assert h.api().get("nodemachine", "node4")["status"]["version"].startswith(LAST_RELEASE)
    revert_and_confirm(h, "node4", 58, typed=False)


hosts.enter_namespace()
nodes = hosts.Hosts(4, control=2, control_options=["--role", "control"])  # the follower reports no version, so the stored format waits
steps = (old_node, old_leader_takes_over, old_leader, format_rises, new_worker, worker_goes_back, worker_stays)
sys.exit(hosts.run(nodes, [(step.__doc__, step) for step in steps]))

#!/usr/bin/env python3
# binary: shipped
"""Configuration trials of the worker node3, while it or the control plane runs the last release. Needs root."""

import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from pods import boot, events, inside, pod, wait_ready  # noqa: E402
from released_build import LAST_RELEASE, release_build  # noqa: E402
from waiting import until  # noqa: E402

OLD, NEW = str(release_build(LAST_RELEASE) / "keelson"), os.environ["KEELSON"]


def switch(h: hosts.Hosts, names: list[str], binary: str) -> None:
    for name in names:
        h.stop(name)
    h.install(binary)
    for name in names:
        h.start(name, wait=False)
    for name in names:
        h.wait_ready(name)


def change(h: hosts.Hosts, max_pods: int) -> None:
    h.api().apply({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "it"},
                   "spec": {"nodeName": "node3", "trialSeconds": 300, "config": {"pods": {"max_pods": max_pods}}}})


def reaches(h: hosts.Hosts, phase: str, message: str = "") -> None:
    def matches(o: Any) -> bool:
        status = o.get("status", {})
        return (status.get("observedGeneration"), status.get("phase")) == (o["metadata"]["generation"], phase) \
            and message in status.get("message", "")
    until(lambda: h.api().get("nodeconfiguration", "it"), matches)


def annotations(h: hosts.Hosts) -> list[str]:
    return [name for name in h.api().get("nodemachine", "node3")["metadata"].get("annotations", {}) if "/trial-" in name]


def old_node(h: hosts.Hosts) -> None:
    """an old node confirms under a new leader"""
    h.install(OLD)
    boot(h)
    switch(h, h.controls, NEW)
    probe = {"exec": {"command": ["sh", "-c", "! test -e /v/broken"]}, "periodSeconds": 1, "timeoutSeconds": 20}
    h.api().create(pod("web", nodeName="node3", volume={"emptyDir": {}}, container={"readinessProbe": probe}))
    wait_ready(h, "web")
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


hosts.enter_namespace()
nodes = hosts.Hosts(3, control=2, control_options=["--role", "control"])  # the follower reports no version, so the stored format stays
sys.exit(hosts.run(nodes, [(step.__doc__, step) for step in (old_node, old_leader_takes_over, old_leader)]))

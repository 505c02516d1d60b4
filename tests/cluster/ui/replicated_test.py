#!/usr/bin/env python3
# binary: shipped
"""Replicated volumes in the web console. The test writes the records, and plays the nodes a and b. Needs root."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts
import replicated_records as records
from page import Page
from pods import same, thing
from view_steps import PROBLEM, check_first_view

TABLE = "[aria-label='replicated volumes'] tbody tr"


class Node(hosts.Hosts):
    page: Page

    def down(self) -> None:
        if hasattr(self, "page"):
            self.page.close()
        super().down()


def start(h: Node) -> None:
    h.up()
    h.api().wait_condition("node", "node1")
    for name in "ab":
        h.api().create(thing("Node", name))
    for number, name in enumerate(("data", "uploads"), 1):
        h.api().create(thing("PersistentVolumeClaim", name, spec={
            "accessModes": ["ReadWriteOnce"], "volumeName": f"pvc-{number}", "resources": {"requests": {"storage": "512Mi"}}}))
    records.write(h.api(), records.record("pvc-2", "b", "a", claim="default/uploads"))
    said = subprocess.check_output([h.binary, "ui", "--kubeconfig", h.kubeconfig("node1")], text=True)
    h.page = Page()
    h.page.emulate(1280, 800)
    h.page.driver.get(f"https://{h.host('node1').api}" + re.findall(r"/ui/#code=\S+", said)[0])
    h.page.shows("Overview", at="h1")


def a_degraded_volume_is_a_problem_with_its_progress(h: Node, page: Page) -> None:
    records.write(h.api(), records.record("pvc-1", "a", "b", "Degraded", "the copy on b is catching up"))
    check_first_view(page)
    page.shows("Volume degraded", "default/data", "is catching up", at=PROBLEM)
    same(page.run("return performance.getEntries().filter(e => e.name.includes('replicatedvolumes')).length"), 0)
    page.picture("replicated-overview")
    page.click("See the volumes")
    page.shows("default/data", "Degraded", "a Syncing, primary", "b Syncing, 256 MiB left", at=TABLE)
    page.shows("default/uploads", "Healthy", "b InSync, primary", at=TABLE)
    page.loses("Promote")
    page.picture("replicated-volumes")
    page.click("default/data")
    page.loses("default/uploads")
    page.shows("256 MiB left", at=TABLE)


def deleting_the_last_holder_warns_first(h: Node, page: Page) -> None:
    page.go("object/-/Node/-/a")
    page.click("Delete")
    page.shows("last current copy", "default/data", at="dialog")
    page.confirm("Cancel")
    same(h.api().get("node", "a")["metadata"].get("deletionTimestamp"), None)


def a_waiting_volume_is_promoted(h: Node, page: Page) -> None:
    records.write(h.api(), records.record("pvc-1", "a", "b", "Waiting", "only a has a current copy"))
    page.go("object/machine.keelson.dev/ReplicatedVolume/-/pvc-1")
    page.shows("Waiting", "a Unknown", "b Waiting", at=".facts")
    page.picture("replicated-volume")
    page.go("object/-/PersistentVolumeClaim/default/data")
    page.shows("Waiting", at=TABLE)
    page.picture("replicated-claim")
    page.click("Promote")
    page.shows("Writes that only a has are lost", at="dialog")
    page.shows("Promote", at="dialog button[aria-disabled=true]")
    page.picture("replicated-promote")
    page.fill("Type b to confirm", "b")
    page.confirm("Promote")
    same(h.api().get("replicatedvolume", "pvc-1")["spec"]["promote"], {"node": "b", "epoch": 3})


def a_deleted_volume_comes_back_replicated(h: Node, page: Page) -> None:
    kept = {"/state/volumes/pvc-3": {"namespace": "default", "claim": "old", "capacity": "1Gi", "replicated": True}}
    h.kubectl("node1", "annotate", "node", "b", "machine.keelson.dev/volumes=/state/volumes", f"machine.keelson.dev/deleted-volumes={json.dumps(kept)}")
    page.go("volumes")
    page.click("Undelete")
    page.confirm("Undelete")
    volume = h.api().get("persistentvolume", "pvc-3")
    same(volume["spec"]["local"]["path"], "/state/replicated/pvc-3/keelson-3/pvc-3")
    same(volume["metadata"]["annotations"]["machine.keelson.dev/replicated"], "true")


def in_browser(step: Callable[[Node, Page], None]) -> tuple[str, Callable[[Node], None]]:
    def run(h: Node) -> None:
        step(h, h.page)
        same(h.page.problems(), [])
    return step.__name__.replace("_", " "), run


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Node(1, config=records.NO_CONTROLLER), [("the console starts", start), *map(in_browser, (
        a_degraded_volume_is_a_problem_with_its_progress, deleting_the_last_holder_warns_first, a_waiting_volume_is_promoted,
        a_deleted_volume_comes_back_replicated))]))

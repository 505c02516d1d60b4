#!/usr/bin/env python3
"""The Upgrade controller on a real control plane, with RBAC and backups. The test plays the nodes.
Drains, trials and failures are in tests/sim/scenarios, and real reboots in tests/boot/upgrade_long.py."""

import json
import os
import subprocess
import sys
from datetime import datetime, timedelta, timezone
from typing import Any
from zoneinfo import ZoneInfo

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run  # noqa: E402
from full_cluster import SMALL, FullCluster  # noqa: E402
from waiting import retry  # noqa: E402

API = "/apis/machine.keelson.dev/v1alpha1"
OLD, NEW = "0.2.0", "0.2.1"


def call(c: Control, method: str, path: str, body: Any = None, allowed: tuple[int, ...] = (200, 201, 202)) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    status, _, out = c.request(method, path, None if body is None else json.dumps(body), content_type=kind)
    expect(status in allowed, f"{method} {path}: {status} {out[:600]!r}")
    return json.loads(out)


def add_node(c: Control, name: str, **status: Any) -> None:
    call(c, "POST", f"{API}/nodemachines", {"metadata": {"name": name}})
    call(c, "PATCH", f"{API}/nodemachines/{name}/status", {"status": {"version": OLD, "appliance": True, **status}})
    call(c, "POST", "/api/v1/nodes", {"metadata": {"name": name}, "status": {
        "nodeInfo": {"containerRuntimeVersion": f"keelson://{OLD}"},
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}})


def start_over(c: Control, *workers: str, control_plane: str = "") -> None:
    call(c, "DELETE", f"{API}/upgrades")
    for path in ("/api/v1/nodes", f"{API}/nodemachines"):
        call(c, "DELETE", path)
    retry(lambda: expect(not call(c, "GET", f"{API}/upgrades")["items"], "Upgrades remain"))
    for name in workers:
        add_node(c, name)
    if control_plane:
        add_node(c, control_plane, controlPlane=True)


def create(c: Control, **spec: Any) -> None:
    call(c, "POST", f"{API}/upgrades", {"metadata": {"name": "it"}, "spec": {"version": NEW, "backup": "None", **spec}})


def wait_status(c: Control, /, phase: str, *words: str, **nodes: str) -> Any:
    """Waits for a phase, words in the message and the phases of nodes, all in one status."""
    def check() -> Any:
        upgrade = call(c, "GET", f"{API}/upgrades/it")
        status = upgrade.get("status", {})
        phases = {n["name"]: n["phase"] for n in status.get("nodes", [])}
        expect(status.get("phase") == phase and all(w in status["message"] for w in words) and nodes.items() <= phases.items()
               and status["observedGeneration"] == upgrade["metadata"]["generation"], f"{status}")
        return status
    return retry(check)


def request_of(c: Control, node: str) -> Any:
    return call(c, "GET", f"{API}/nodemachines/{node}").get("spec", {}).get("release", {})


def report(c: Control, node: str, phase: str, message: str = "") -> None:
    """The node's response, once it has a request that leads to this phase."""
    upgrade = call(c, "GET", f"{API}/upgrades/it")
    uid = upgrade["status"].get("request", upgrade["metadata"]["uid"])
    booted = phase in ("Trial", "Confirmed")

    def requested() -> Any:
        request = request_of(c, node)
        expect(request.get("request") == uid and request.get("activate", False) == booted, f"{node} has the request {request}")
        return request
    version = retry(requested)["version"]
    call(c, "PATCH", f"{API}/nodemachines/{node}/status", {"status": {
        "release": {"request": uid, "phase": phase, "message": message}, **({"version": version} if booted else {})}})


def stage(c: Control, *nodes: str) -> None:
    for node in nodes:
        report(c, node, "Staged")


def cordoned(c: Control) -> set[str]:
    return {n["metadata"]["name"] for n in call(c, "GET", "/api/v1/nodes")["items"] if n["spec"].get("unschedulable")}


def wait_event(c: Control, reason: str, *words: str) -> None:
    retry(lambda: expect(any(e["reason"] == reason and all(w in e["message"] for w in words)
                             for e in call(c, "GET", "/api/v1/events")["items"]), f"no event {reason} with {words}"))


def invalid_upgrades_are_refused(c: Control) -> None:
    spec: Any
    for spec, words in [({"version": ""}, "spec.version: Required"), ({"version": "v1.2"}, "spec.version: Invalid"),
                        ({"version": "1" * 5000}, "spec.version: Too long"), ({"image": "a b\n"}, "spec.image"),
                        *(({"image": bad}, "must be an OCI reference")
                          for bad in ("https://example.com/a", "example.com/A", "example.com/a@sha256:00", "example.com/a\0b")),
                        ({"maxUnavailable": 0}, "spec.paused"), ({"maxUnavailable": "0%"}, "greater than 0"),
                        ({"maxUnavailable": "101%"}, "100%"), ({"maxUnavailable": "x"}, "spec.maxUnavailable"),
                        ({"trialSeconds": 1}, "between 30 and 3600"), ({"drain": {"timeoutSeconds": -1}}, "timeoutSeconds"),
                        ({"backup": "yes"}, "spec.backup"), ({"nodeSelector": {"matchLabels": {"a b": ""}}}, "nodeSelector")]:
        status = call(c, "POST", f"{API}/upgrades?dryRun=All", {"metadata": {"name": "it"}, "spec": {"version": NEW, **spec}}, (422,))
        expect(words in status["message"], f"{spec}: {status['message']}")
    create(c)
    wait_status(c, "Failed", "no node is selected")


def an_upgrade_that_has_ended_takes_a_release_and_a_window(c: Control) -> None:
    start_over(c)
    create(c)
    wait_status(c, "Failed", "no node is selected")
    add_node(c, "a")
    opens = datetime.now(ZoneInfo("Asia/Tokyo")).replace(hour=22, minute=0, second=0, microsecond=0) + timedelta(days=3)
    window = {"days": [f"{opens:%a}"], "start": "22:00", "end": "04:00", "timeZone": "Asia/Tokyo"}
    call(c, "PATCH", f"{API}/upgrades/it", {"spec": {"version": "0.2.2", "window": window}})
    stage(c, "a")
    time = f"{opens.astimezone(timezone.utc):%FT%TZ}"
    wait_status(c, "Progressing", f"opens at {time}", a="Staged")
    shown = subprocess.run([c.binary, "upgrade", "status", "--kubeconfig", c.kubeconfig()], capture_output=True, text=True)
    expect(f"Window: {opens:%a} from 22:00 to 04:00 Asia/Tokyo; opens at {time}" in shown.stdout, shown)
    call(c, "PATCH", f"{API}/upgrades/it", {"spec": {"window": None}})
    report(c, "a", "Confirmed")
    wait_status(c, "Succeeded", "0.2.2")


def upgrade_backups(c: Control) -> list[str]:
    return [name for b in c.api.list("backups") if (name := b["metadata"]["name"]) != "default"]


def staging_then_backup_then_control_plane_then_workers(c: Control) -> None:
    start_over(c, "a", "b", "c", "d", control_plane="z")
    call(c, "PATCH", "/api/v1/nodes/d", {"spec": {"unschedulable": True}})
    create(c, backup="Auto", maxUnavailable="50%", image="example.com/keelson:new", trialSeconds=90)
    stage(c, "z", "a", "b", "c")
    report(c, "d", "Staging", "connection refused")
    wait_status(c, "Progressing", "staging the release on d; d: connection refused", z="Staged", a="Staged", b="Staged", c="Staged")
    expect(cordoned(c) == {"d"} and not upgrade_backups(c), "something began before all had staged")
    request = request_of(c, "d")
    expect((request["image"], request["trialSeconds"], request["storedFormat"]) == ("example.com/keelson:new", 90, 5), request)
    stage(c, "d")
    report(c, "z", "Trial")
    status = wait_status(c, "Progressing", "z: checking its health", z="Trial", a="Staged")
    expect([b["status"]["phase"] for b in call(c, "GET", f"{API}/backups")["items"] if b["metadata"]["name"] == status["backup"]]
           == ["Ready"] and cordoned(c) == {"z", "d"}, status)
    wait_event(c, "BackupTaken", "clear text")
    said = c.k("patch", "upgrade", "it", "--type=merge", "-p", '{"spec":{"trialSeconds":170}}', check=False)
    expect("Warning: spec.trialSeconds: z has begun" in said and said.count("Warning") == 1, said)
    report(c, "z", "Trial", "the node is not Ready: node is shutting down")
    wait_status(c, "Progressing", "z: rolling back", z="Trial")
    report(c, "z", "Confirmed")
    wait_status(c, "Progressing", z="Upgraded", a="Rebooting", b="Rebooting", c="Staged", d="Staged")
    expect(cordoned(c) == {"a", "b", "d"}, cordoned(c))
    for node in "abcd":
        report(c, node, "Confirmed")
    status = wait_status(c, "Succeeded", NEW)
    expect(cordoned(c) == {"d"}, f"the administrator's cordon stays, and no other: {cordoned(c)}")
    expect({n["previousVersion"] for n in status["nodes"]} == {OLD} and "5/5" in c.k("get", "upgrades"), status)
    c.api.wait_condition("upgrade", "it", "Complete")
    retry(lambda: expect(not any(request_of(c, node) for node in "abcdz"), "a request remains"))


def a_refusal_is_made_printable(c: Control) -> None:
    start_over(c, "a")
    create(c)
    report(c, "a", "Refused", "bad signature\n\x1b[2J" + "é" * 400)
    status = wait_status(c, "Failed", "a: refused the release: bad signature", a="Refused")
    expect(status["message"].isprintable(), status)


def a_restored_upgrade_stops(c: Control) -> None:
    start_over(c, "a")
    create(c, backup="Auto")
    stage(c, "a")
    backup = wait_status(c, "Progressing", a="Rebooting")["backup"]
    restored = Control()
    with open(os.path.join(restored.data, "cluster.backup"), "wb") as f:
        f.write(c.request("GET", f"{API}/backups/{backup}/content")[2])
    restored.options = ("--restore", f.name)
    try:
        restored.start()
        wait_status(restored, "Failed", "was restored")
    finally:
        restored.down()


def a_full_cluster_is_upgraded(c: Control) -> None:
    start_over(c, "a", control_plane="z")
    full = FullCluster(SMALL)
    full.load(c.api)
    create(c, backup="Auto")
    stage(c, "z", "a")
    wait_status(c, "Progressing", z="Rebooting")
    c.stop()
    c.start()
    for node in "za":
        report(c, node, "Confirmed")
    wait_status(c, "Succeeded", NEW)
    full.check(c.api)


STEPS = [invalid_upgrades_are_refused, staging_then_backup_then_control_plane_then_workers, a_refusal_is_made_printable,
         an_upgrade_that_has_ended_takes_a_release_and_a_window, a_restored_upgrade_stops, a_full_cluster_is_upgraded]

if __name__ == "__main__":
    run(Control(), [("the control plane starts", Control.start)]
        + [(f.__name__.replace("_", " "), f) for f in STEPS if all(word in f.__name__ for word in sys.argv[1:])])

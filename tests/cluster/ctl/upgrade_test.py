#!/usr/bin/env python3
"""The Upgrade controller on a real control plane, with RBAC, evictions and backups. The test plays the nodes.
Quorum and leader changes are in tests/sim/planes, and real reboots in tests/boot/upgrade_long.py."""

import json
import os
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run  # noqa: E402
from full_cluster import SMALL, FullCluster  # noqa: E402
from waiting import retry, until  # noqa: E402

API = "/apis/machine.keelson.dev/v1alpha1"
PODS = "/api/v1/namespaces/default/pods"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
OLD, NEW = "0.2.0", "0.2.1"


def call(c: Control, method: str, path: str, body: Any = None, allowed: tuple[int, ...] = (200, 201, 202)) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    status, _, out = c.request(method, path, None if body is None else json.dumps(body), content_type=kind)
    expect(status in allowed, f"{method} {path}: {status} {out[:600]!r}")
    return json.loads(out)


def set_ready(c: Control, name: str, ready: bool) -> None:
    condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": "2020-01-01T00:00:00Z"}
    call(c, "PATCH", f"/api/v1/nodes/{name}/status", {"status": {"conditions": [condition]}})


def add_node(c: Control, name: str, version: str = OLD, machine: bool = True, **status: Any) -> None:
    if machine:
        call(c, "POST", f"{API}/nodemachines", {"metadata": {"name": name}})
        call(c, "PATCH", f"{API}/nodemachines/{name}/status", {"status": {"version": version, "appliance": True, **status}})
    call(c, "POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": {"name": name}}, "status": {
        "nodeInfo": {"containerRuntimeVersion": f"keelson://{version}"},
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}})


def start_over(c: Control, *workers: str, control_plane: str = "") -> None:
    call(c, "DELETE", f"{API}/upgrades")
    for path in (BUDGETS, PODS + "?gracePeriodSeconds=0", "/api/v1/nodes", f"{API}/nodemachines"):
        call(c, "DELETE", path)
    retry(lambda: expect(not call(c, "GET", f"{API}/upgrades")["items"], "Upgrades remain"))
    for name in workers:
        add_node(c, name)
    if control_plane:
        add_node(c, control_plane, controlPlane=True)


def create(c: Control, name: str = "it", version: str = NEW, **spec: Any) -> None:
    call(c, "POST", f"{API}/upgrades", {"metadata": {"name": name}, "spec": {"version": version, "backup": "None", **spec}})


def change(c: Control, name: str = "it", **spec: Any) -> None:
    call(c, "PATCH", f"{API}/upgrades/{name}", {"spec": spec})


def wait_status(c: Control, /, phase: str, *words: str, name: str = "it", **nodes: str) -> Any:
    """Waits for a phase, words in the message and the phases of nodes, all in one status."""
    def check() -> Any:
        upgrade = call(c, "GET", f"{API}/upgrades/{name}")
        status = upgrade.get("status", {})
        phases = {n["name"]: n["phase"] for n in status.get("nodes", [])}
        expect(status.get("phase") == phase and all(w in status["message"] for w in words) and nodes.items() <= phases.items()
               and status["observedGeneration"] == upgrade["metadata"]["generation"], f"{status}")
        return status
    return retry(check)


def request_of(c: Control, node: str) -> Any:
    return call(c, "GET", f"{API}/nodemachines/{node}").get("spec", {}).get("release", {})


def report(c: Control, node: str, phase: str, message: str = "", name: str = "it") -> None:
    """The node's response, once it has a request that leads to this phase."""
    uid = call(c, "GET", f"{API}/upgrades/{name}")["metadata"]["uid"]
    booted = phase in ("Trial", "Confirmed")

    def requested() -> Any:
        request = request_of(c, node)
        expect(request.get("request") == uid and request.get("activate", False) == (booted or phase == "RolledBack"),
               f"{node} has the request {request}")
        return request
    version = retry(requested)["version"]
    call(c, "PATCH", f"{API}/nodemachines/{node}/status", {"status": {
        "release": {"request": uid, "phase": phase, "message": message}, **({"version": version} if booted else {}),
        **({"version": OLD} if phase == "RolledBack" else {})}})


def stage(c: Control, *nodes: str, name: str = "it") -> None:
    for node in nodes:
        report(c, node, "Staged", name=name)


def cordoned(c: Control) -> set[str]:
    return {n["metadata"]["name"] for n in call(c, "GET", "/api/v1/nodes")["items"] if n["spec"].get("unschedulable")}


def wait_event(c: Control, reason: str, *words: str) -> None:
    retry(lambda: expect(any(e["reason"] == reason and all(w in e["message"] for w in words)
                             for e in call(c, "GET", "/api/v1/events")["items"]), f"no event {reason} with {words}"))


def add_pod(c: Control, name: str, node: str, owner: str = "") -> None:
    """The garbage collector leaves a pod alone whose owner is of a group that is not served."""
    meta: dict[str, Any] = {"name": name, "labels": {"app": name.rstrip("0123456789")}}
    if owner:
        meta["ownerReferences"] = [{"apiVersion": "example.com/v1", "kind": owner, "name": "it", "uid": "1", "controller": True}]
    retry(lambda: call(c, "POST", PODS, {"metadata": meta, "spec": {"nodeName": node, "containers": [{"name": "a", "image": "a"}]}}))
    call(c, "PATCH", f"{PODS}/{name}/status", {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})


def protect(c: Control, pod: str, minimum: int = 1, healthy: int = 1) -> None:
    call(c, "POST", BUDGETS, {"metadata": {"name": f"keep-{pod}"}, "spec": {
        "minAvailable": minimum, "selector": {"matchLabels": {"app": pod}}}})
    retry(lambda: expect(call(c, "GET", f"{BUDGETS}/keep-{pod}")["status"].get("currentHealthy") == healthy, "the budget is not counted"))


def evicted(c: Control) -> set[str]:
    return {p["metadata"]["name"] for p in call(c, "GET", PODS)["items"] if "deletionTimestamp" in p["metadata"]}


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
    for spec in ({"version": OLD}, {"image": "example.com/other"}):
        expect("immutable" in call(c, "PATCH", f"{API}/upgrades/it", {"spec": spec}, (422,))["message"], spec)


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
    expect((request["image"], request["trialSeconds"], request["storedFormat"]) == ("example.com/keelson:new", 90, 4), request)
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


def a_refusal_stops_it_before_any_drain(c: Control) -> None:
    start_over(c, "a", "b")
    create(c)
    stage(c, "a")
    report(c, "b", "Refused", "bad signature\n\x1b[2J" + "é" * 400)
    status = wait_status(c, "Failed", "b: refused the release: bad signature", a="Pending", b="Refused")
    expect(not cordoned(c) and status["message"].isprintable(), status)
    wait_event(c, "NodeRefused", "bad signature")
    retry(lambda: expect(not request_of(c, "a"), "the request remains"))


def a_rollback_stops_it_and_the_old_version_undoes_it(c: Control) -> None:
    start_over(c, "a", "b", "c")
    create(c)
    stage(c, "a", "b", "c")
    report(c, "a", "Confirmed")
    report(c, "b", "RolledBack", "a pod cannot reach DNS")
    wait_status(c, "Failed", "b: rolled back: a pod cannot reach DNS", a="Upgraded", b="RolledBack", c="Pending")
    expect(not cordoned(c) and not request_of(c, "c").get("activate"), cordoned(c))
    wait_event(c, "Failed", "cannot reach DNS")
    create(c, "back", OLD)
    stage(c, "a", name="back")
    report(c, "a", "Confirmed", name="back")
    wait_status(c, "Succeeded", name="back", a="Upgraded", b="Upgraded", c="Upgraded")


def a_drain_respects_budgets_and_can_be_paused(c: Control) -> None:
    start_over(c, "a", "b")
    for pod, owner in (("web", "Set"), ("db", "Set"), ("agent", "DaemonSet"), ("bare", "")):
        add_pod(c, pod, "a", owner)
    protect(c, "db")
    create(c)
    stage(c, "a", "b")
    wait_status(c, "Progressing", "cannot evict pod default/db", "keep-db needs 1 healthy", "pods left: 2", a="Draining")
    expect(evicted(c) == {"web"} and cordoned(c) == {"a"} and not request_of(c, "a").get("activate"), evicted(c))
    change(c, paused=True)
    wait_status(c, "Paused", a="Staged", b="Staged")
    expect(not cordoned(c), "a paused upgrade leaves a node cordoned")
    protect(c, "bare")
    call(c, "DELETE", f"{BUDGETS}/keep-db")
    change(c, paused=False)
    wait_status(c, "Progressing", "keep-bare", a="Draining")
    call(c, "DELETE", f"{BUDGETS}/keep-bare")
    wait_status(c, "Progressing", "to terminate (pods left: 2)", a="Draining")
    expect(evicted(c) == {"web", "db"}, evicted(c))
    for pod in ("web", "db"):
        call(c, "DELETE", f"{PODS}/{pod}?gracePeriodSeconds=0")
    wait_status(c, "Progressing", a="Rebooting")
    expect(not evicted(c) and len(call(c, "GET", PODS)["items"]) == 2, "the pods that nothing would move must stay")


def pods_that_restart_after_a_power_cut_keep_their_budget(c: Control) -> None:
    start_over(c, "a", "b")
    for pod, node in (("db1", "a"), ("db2", "b"), ("db3", "a"), ("web", "a")):
        add_pod(c, pod, node, "Set")
    for pod in ("db1", "db2", "db3", "web"):
        last = {} if pod == "db3" else {"terminated": {"exitCode": 137}}  # db3 has never run
        call(c, "PATCH", f"{PODS}/{pod}/status", {"status": {
            "phase": "Pending", "conditions": [{"type": "Ready", "status": "False"}],
            "containerStatuses": [{"name": "a", "image": "a", "state": {"waiting": {"reason": "PodInitializing"}}, "lastState": last}]}})
    protect(c, "db", 1, 0)
    protect(c, "web", 1, 0)
    call(c, "PATCH", f"{BUDGETS}/keep-web", {"spec": {"unhealthyPodEvictionPolicy": "AlwaysAllow"}})
    create(c)
    stage(c, "a", "b")
    wait_status(c, "Progressing", "cannot evict pod default/db1", "it is restarting", "keep-db needs 1 healthy", a="Draining")
    until(lambda: evicted(c), lambda pods: pods == {"db3", "web"})
    call(c, "PATCH", f"{PODS}/db2/status", {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    until(lambda: evicted(c), lambda pods: "db1" in pods)


def pods_that_stay_are_counted_together(c: Control) -> None:
    start_over(c, "a", "b")
    for pod, node in (("db1", "a"), ("db2", "a"), ("db3", "b")):
        add_pod(c, pod, node)
    add_pod(c, "agent", "a", "DaemonSet")
    protect(c, "agent")  # which could never let it go
    protect(c, "db", 2, 3)
    create(c)
    stage(c, "a", "b")
    wait_status(c, "Progressing", "default/keep-db needs 2 healthy pods, and would have 1 without the 2", a="Draining")
    add_pod(c, "db4", "b")
    wait_status(c, "Progressing", a="Rebooting")


def overlapping_budgets_all_count(c: Control) -> None:
    start_over(c, "a", "b")
    for pod, node, owner in (("db1", "a", "DaemonSet"), ("db2", "b", "DaemonSet"), ("db3", "a", ""), ("web", "b", "")):
        add_pod(c, pod, node, owner)
    protect(c, "db", 1, 3)
    call(c, "POST", BUDGETS, {"metadata": {"name": "whole"}, "spec": {"minAvailable": 2, "selector": {}}})
    call(c, "PATCH", f"{PODS}/web/status", {"status": {"conditions": [{"type": "Ready", "status": "False"}]}})
    create(c)
    stage(c, "a", "b")
    wait_status(c, "Progressing", "default/db3", "more than one PodDisruptionBudget", a="Draining")
    call(c, "DELETE", f"{PODS}/db3?gracePeriodSeconds=0")
    wait_status(c, "Progressing", "default/whole needs 2 healthy pods, and would have 1 without the 1", a="Draining")
    add_pod(c, "web2", "b")
    wait_status(c, "Progressing", a="Rebooting")


def simultaneous_drains_share_a_budget(c: Control) -> None:
    start_over(c, "a", "b", "c")
    for pod, node, owner in (("db1", "a", "DaemonSet"), ("db2", "b", "DaemonSet"), ("db3", "c", "Set")):
        add_pod(c, pod, node, owner)
    protect(c, "db", 2, 3)

    def blocked() -> dict[str, str]:
        return {n["name"]: n["phase"] for n in wait_status(c, "Progressing")["nodes"] if "keep-db needs 2" in n.get("message", "")}
    create(c, maxUnavailable=2)
    stage(c, "a", "b", "c")
    waiting = until(blocked, bool)
    first = "a" if "b" in waiting else "b"
    report(c, first, "Trial")
    change(c, maxUnavailable=3)
    until(blocked, lambda nodes: nodes == {**waiting, "c": "Draining"})
    expect(not evicted(c), evicted(c))
    report(c, first, "Confirmed")
    until(blocked, lambda nodes: len(nodes) == 1)


def a_budget_counts_while_a_peer_has_lost_its_pod(c: Control) -> None:
    start_over(c, "a", "b", "c")
    for number, node in enumerate("abc"):
        add_pod(c, f"db{number}", node, "DaemonSet")
    protect(c, "db", 2, 3)
    create(c)
    stage(c, "a", "b", "c")
    report(c, "a", "Trial")
    call(c, "DELETE", f"{PODS}/db0?gracePeriodSeconds=0")
    until(lambda: call(c, "GET", f"{BUDGETS}/keep-db")["status"], lambda status: status["expectedPods"] == 2)
    change(c, maxUnavailable=2)
    until(lambda: wait_status(c, "Progressing")["nodes"][1], lambda b: "keep-db needs 2" in b.get("message", ""))
    call(c, "PATCH", f"{BUDGETS}/keep-db", {"spec": {"minAvailable": 3}})  # which could never let it go
    wait_status(c, "Progressing", b="Rebooting")


def a_drain_can_time_out_or_be_skipped(c: Control) -> None:
    drains: list[dict[str, int]] = [{"timeoutSeconds": 1}, {"skip": True}]
    for drain in drains:
        start_over(c, "a", "b")
        add_pod(c, "db", "a", "Set")
        protect(c, "db")
        create(c, drain={"timeoutSeconds": 3600} if "timeoutSeconds" in drain else drain)
        stage(c, "a", "b")
        if "timeoutSeconds" in drain:  # the cordon alone can take a second
            wait_status(c, "Progressing", "keep-db", a="Draining")
            change(c, drain=drain)
        wait_status(c, "Progressing", a="Rebooting")
        expect(not evicted(c), evicted(c))
    wait_event(c, "DrainTimedOut", "keep-db")


def a_node_is_uncordoned_for_its_workloads_even_if_the_upgrade_is_paused_or_deleted(c: Control) -> None:
    def annotation(name: str) -> Any:
        annotations = call(c, "GET", f"{API}/nodemachines/a")["metadata"].get("annotations", {})
        return json.loads(annotations.get(f"machine.keelson.dev/trial-{name}", "{}"))

    failure = "Pod default/db is not ready"
    for deleted in False, True:
        start_over(c, "a", "b")
        add_pod(c, "db", "a")
        create(c)
        stage(c, "a", "b")
        report(c, "a", "Trial", "a container does not start")
        wait_status(c, "Progressing", "a container does not start", a="Trial")
        expect(cordoned(c) == {"a"} and [w["name"] for w in annotation("baseline")["workloads"]] == ["db"], annotation("baseline"))
        call(c, "PATCH", f"{PODS}/db/status", {"status": {"conditions": [{"type": "Ready", "status": "False"}]}})
        if deleted:
            call(c, "DELETE", f"{API}/upgrades/it")
        else:
            change(c, paused=True)
        report(c, "a", "Trial", "waiting for workloads")
        until(lambda: annotation("verdict"), lambda verdict: verdict.get("failure") == failure)
        expect(not cordoned(c), cordoned(c))
        report(c, "a", "RolledBack", f"waiting for workloads: {failure}")
        if not deleted:
            wait_status(c, "Failed", failure, "trial-exempt=true")
            wait_event(c, "NodeRolledBack", failure)
        until(lambda: annotation("baseline") or annotation("verdict"), lambda left: not left)


def no_budget_blocks_the_only_node(c: Control) -> None:
    start_over(c, control_plane="z")
    add_pod(c, "db", "z", "Set")
    protect(c, "db")
    create(c)
    stage(c, "z")
    report(c, "z", "Trial")
    c.stop()
    c.start()
    wait_status(c, "Progressing", z="Trial")
    expect(not evicted(c) and not cordoned(c), "the only node was drained")
    report(c, "z", "Confirmed")
    wait_status(c, "Succeeded")


def upgrades_take_turns_and_deletion_uncordons(c: Control) -> None:
    start_over(c, "a", "b")
    add_pod(c, "db", "b", "Set")
    protect(c, "db")
    create(c)
    stage(c, "a", "b")
    report(c, "a", "Trial")
    create(c, "another")
    wait_status(c, "Pending", "waiting for Upgrade it", name="another")
    call(c, "DELETE", f"{API}/upgrades/it")
    wait_status(c, "Progressing", a="Trial")
    report(c, "a", "Confirmed")
    retry(lambda: call(c, "GET", f"{API}/upgrades/it", allowed=(404,)))
    expect(not cordoned(c), cordoned(c))
    stage(c, "b", name="another")
    wait_status(c, "Progressing", "keep-db", name="another", a="Upgraded", b="Draining")
    c.api.delete("upgrade", "another")
    expect(not cordoned(c), cordoned(c))
    create(c)
    stage(c, "b")
    wait_status(c, "Progressing", "keep-db", b="Draining")
    c.stop()  # a forced deletion that no controller has seen coming
    c.start()
    call(c, "PATCH", f"{API}/upgrades/it", {"metadata": {"finalizers": None}})
    call(c, "DELETE", f"{API}/upgrades/it")
    retry(lambda: expect(not cordoned(c) and not request_of(c, "b"), "the cordon or the request remains"))


def unusual_nodes_are_named(c: Control) -> None:
    start_over(c, "a", "down", "gone", "other")
    add_node(c, "host", appliance=False)
    add_node(c, "flashed", "0.1.0", machine=False)
    add_node(c, "kubeadm", machine=False)
    call(c, "PATCH", "/api/v1/nodes/kubeadm/status", {"status": {"nodeInfo": {"containerRuntimeVersion": "containerd://2.0.0"}}})
    set_ready(c, "down", False)
    create(c, nodeSelector={"matchExpressions": [{"key": "name", "operator": "NotIn", "values": ["other"]}]})
    stage(c, "a", "gone")
    status = wait_status(c, "Progressing", "maxUnavailable", "down", a="Staged", down="Pending", host="Skipped", flashed="Skipped")
    messages = {n["name"]: n.get("message", "") for n in status["nodes"]}
    expect("Linux host" in messages["host"] and "keelson migrate" in messages["flashed"] and "not Ready" in messages["down"]
           and "another kubelet" in messages["kubeadm"] and "other" not in messages, messages)
    change(c, maxUnavailable=2)
    report(c, "a", "Confirmed")
    report(c, "gone", "Trial")
    add_node(c, "late")
    call(c, "DELETE", "/api/v1/nodes/gone")
    stage(c, "late")
    report(c, "late", "Confirmed")
    wait_status(c, "Progressing", "down: is not Ready", gone="Skipped", late="Upgraded")
    call(c, "PATCH", f"{API}/nodemachines/down/status", {"status": {"slots": [{"name": "b", "state": "Trial", "booted": True}]}})
    set_ready(c, "down", True)
    wait_status(c, "Progressing", "down: has not finished an earlier upgrade")
    call(c, "PATCH", f"{API}/nodemachines/down/status", {"status": {"slots": None}})
    stage(c, "down")
    report(c, "down", "Confirmed")
    wait_status(c, "Succeeded", "skipped flashed, gone, host")
    expect(not request_of(c, "other") and not request_of(c, "host"), "a node that is left out got a request")


def the_skew_policy_covers_every_node(c: Control) -> None:
    start_over(c, "a")
    create(c, version="0.4.0")
    wait_status(c, "Failed", f"a runs {OLD}")
    add_node(c, "flashed", "0.1.0", machine=False)
    create(c, "next", "0.3.0")
    wait_status(c, "Failed", "flashed runs 0.1.0", name="next")
    expect(not request_of(c, "a"), "the release was staged")


def a_refused_cordon_is_reported(c: Control) -> None:
    start_over(c, "a", "b")
    policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["nodes"]}
    call(c, "POST", policies + "ies", {"metadata": {"name": "it"}, "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": [
        {"expression": "!has(object.spec.unschedulable)", "message": "no cordons today", "reason": "Forbidden"}]}})
    call(c, "POST", policies + "ybindings", {"metadata": {"name": "it"}, "spec": {"policyName": "it", "validationActions": ["Deny"]}})
    create(c)
    stage(c, "a", "b")
    wait_event(c, "WriteFailed", "Cannot cordon a", "no cordons today")
    call(c, "DELETE", policies + "ybindings/it")
    wait_status(c, "Progressing", a="Rebooting")


def an_encrypted_backup_can_be_required(c: Control) -> None:
    start_over(c, "a", "b")
    create(c, backup="Encrypted")
    stage(c, "a", "b")
    wait_status(c, "Progressing", "failed and is retried", "backup.passphrase", a="Staged")


def three_backups_are_kept_and_a_restored_upgrade_stops(c: Control) -> None:
    for _ in range(4):
        start_over(c, "a")
        create(c, backup="Auto")
        stage(c, "a")
        backup = wait_status(c, "Progressing", a="Rebooting")["backup"]
    until(lambda: upgrade_backups(c), lambda backups: len(backups) == 3)
    restored = Control()
    with open(os.path.join(restored.data, "cluster.backup"), "wb") as f:
        f.write(c.request("GET", f"{API}/backups/{backup}/content")[2])
    restored.options = ("--restore", f.name)
    try:
        restored.start()
        wait_status(restored, "Failed", "was restored")
    finally:
        restored.discard()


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


STEPS = [invalid_upgrades_are_refused, staging_then_backup_then_control_plane_then_workers, a_refusal_stops_it_before_any_drain,
         a_rollback_stops_it_and_the_old_version_undoes_it, a_drain_respects_budgets_and_can_be_paused,
         pods_that_restart_after_a_power_cut_keep_their_budget,
         pods_that_stay_are_counted_together, overlapping_budgets_all_count, simultaneous_drains_share_a_budget,
         a_budget_counts_while_a_peer_has_lost_its_pod,
         a_drain_can_time_out_or_be_skipped, no_budget_blocks_the_only_node, upgrades_take_turns_and_deletion_uncordons,
         a_node_is_uncordoned_for_its_workloads_even_if_the_upgrade_is_paused_or_deleted,
         unusual_nodes_are_named, the_skew_policy_covers_every_node, a_refused_cordon_is_reported,
         an_encrypted_backup_can_be_required, three_backups_are_kept_and_a_restored_upgrade_stops, a_full_cluster_is_upgraded]

if __name__ == "__main__":
    run(Control(), [("the control plane starts", Control.start)]
        + [(f.__name__.replace("_", " "), f) for f in STEPS if all(word in f.__name__ for word in sys.argv[1:])])

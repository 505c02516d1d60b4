#!/usr/bin/env python3
# binary: shipped
"""Controllers and schedulers that crash or spin, in a binary with the bugs of tests/fault/faulty_controllers.c.
Needs root, and `make build/faulty/keelson`."""

import itertools
import os
import re
import subprocess
import sys
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from hosts import Hosts  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

Object = dict[str, Any]
FAULTY = os.path.join(os.environ.get("BUILD", "build"), "faulty", "keelson")
SPEC: Object = {"containers": [{"name": "c", "image": "x"}], "tolerations": [{"operator": "Exists"}]}
NAMES = (f"good-{i}" for i in itertools.count())


def item(kind: str, name: str, bug: str = "", **rest: object) -> Object:
    labels = dict([bug.split("=")]) if bug else {}
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "labels": labels}, **rest}


def deployment(name: str, bug: str = "") -> Object:
    return item("Deployment", name, bug, apiVersion="apps/v1", spec={
        "selector": {"matchLabels": {"app": name}}, "template": {"metadata": {"labels": {"app": name}}, "spec": SPEC}})


def pod(name: str, bug: str = "", **spec: object) -> Object:
    return item("Pod", name, bug, spec={**SPEC, **spec})


def apply(h: Hosts, one: Object) -> None:
    """The crash may come before the response."""
    retry(lambda: h.api().apply(one))


def delete(h: Hosts, resource: str, name: str, namespace: str = "default") -> None:
    def attempt() -> None:
        if h.api().find(resource, name, namespace):
            h.api().delete(resource, name, namespace=namespace, gracePeriodSeconds=0)
    retry(attempt)


def log(h: Hosts) -> str:
    return "\n".join(h.log(name, 10**6) for name in h.hosts)


def crashes(h: Hosts) -> int:
    return log(h).count("control was killed")


def health(h: Hosts) -> str:
    return subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], text=True, timeout=DEADLINE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout


def reported(h: Hosts, crash: str, consequence: str) -> None:
    until(lambda: health(h), lambda text: re.search(f"Problem: .*{crash}; {consequence}", text))
    until(lambda: re.search(f"{crash}: this is a bug", log(h)), what=f"the log to have {crash}")


def runs(h: Hosts, name: str) -> None:
    until(lambda: h.api().list("pods", labelSelector=f"app={name}", fieldSelector="spec.nodeName=n"), what=f"a bound pod of {name}")


def workloads_run(h: Hosts) -> None:
    apply(h, deployment(name := next(NAMES)))
    runs(h, name)


def other_controllers_run(h: Hosts) -> None:
    apply(h, item("Namespace", name := next(NAMES)))
    until(lambda: h.api().find("serviceaccounts", "default", name))


def up(h: Hosts) -> None:
    h.install(FAULTY)
    h.up()
    room = {"cpu": "4", "memory": "8Gi", "pods": "110"}
    apply(h, item("Node", "n", status={"capacity": room, "allocatable": room}))
    workloads_run(h)


def crashing(count: int, step: Callable[[Hosts], None]) -> Callable[[Hosts], None]:
    def run(h: Hosts) -> None:
        before = crashes(h)
        step(h)
        delete(h, "configmaps", "keelson-crashes", "kube-system")
        workloads_run(h)
        until(lambda: health(h), lambda text: "keelson-crashes" not in text)
        expect(crashes(h) - before == count, f"{crashes(h) - before} crashes")
        h.stop("node1")  # resets the delay of restarts
        h.start("node1")
    return run


def skipped(bug: str, cause: str) -> Callable[[Hosts], None]:
    def step(h: Hosts) -> None:
        apply(h, deployment(name := bug.replace("=", "-"), bug))
        reported(h, f"controller deployment {re.escape(cause)} on deployments default/{name}", "it skips the object")
        h.stop("node1")
        h.start("node1")
        workloads_run(h)
        apply(h, deployment(name))
        runs(h, name)
    return crashing(1, step)


def pending_pods(h: Hosts) -> None:
    for place in "cycle", "listener":
        apply(h, pod(place, f"scheduler-{place}=segfault"))
        reported(h, f"the scheduler crashed .SIGSEGV. on pods default/{place}", "it skips the object")
    workloads_run(h)
    for place in "cycle", "listener":
        delete(h, "pods", place)


def bound_pod(h: Hosts) -> None:
    apply(h, pod("bound", "scheduler-listener=assert", nodeName="n"))
    reported(h, "the scheduler crashed .SIGABRT. on pods default/bound", "it is paused")
    apply(h, pod("waits", "app=waits"))
    other_controllers_run(h)
    expect("nodeName" not in h.api().get("pods", "waits")["spec"], "placed without knowing the node's pods")
    delete(h, "pods", "bound")
    runs(h, "waits")


def shared_index(h: Hosts) -> None:
    apply(h, pod("indexed", "node-index=segfault", nodeName="n"))
    reported(h, 'in index "node" on pods default/indexed', "it is paused.*replicaset.*taint-eviction")
    other_controllers_run(h)
    delete(h, "pods", "indexed")


def orphaned(bug: str) -> Callable[[Hosts], None]:
    """A collector that did not see the dependent would release its owner, and later delete it."""
    def step(h: Hosts) -> None:
        owner = h.api().create(item("ConfigMap", "owner"))["metadata"]
        dependent = item("ConfigMap", "dependent", f"{bug}=assert")
        dependent["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": owner["uid"]}]
        apply(h, dependent)
        reported(h, "controller garbage-collector.* on configmaps default/dependent", "it is paused")
        h.api().delete("configmaps", "owner", wait=False, propagationPolicy="Orphan")
        workloads_run(h)
        expect(h.api().find("configmaps", "owner"), "the owner was released")
        h.api().patch("configmaps", "dependent", {"metadata": {"labels": None}})
        until(lambda: not h.api().find("configmaps", "owner"))
        expect(not h.api().get("configmaps", "dependent")["metadata"].get("ownerReferences"), "not orphaned")
        delete(h, "configmaps", "dependent")
    return crashing(1, step)


def many_objects(h: Hosts) -> None:
    for i in range(8):
        apply(h, deployment(f"bad-{i}", "reconcile=assert"))
    reported(h, r"controller deployment crashed .SIGABRT. on deployments default/bad-\d", "it is disabled")
    other_controllers_run(h)
    for i in sorted(range(8), key=lambda i: f"default/bad-{i}:" in log(h)):  # deleting a recorded one enables it
        delete(h, "deployments", f"bad-{i}")
    workloads_run(h)


def changing_object(h: Hosts) -> None:
    versions = itertools.count()

    def change() -> str:
        one = deployment("changing", "reconcile=assert")
        one["metadata"]["labels"]["version"] = str(next(versions))
        apply(h, one)
        return health(h)
    until(change, lambda text: "it is disabled" in text)
    other_controllers_run(h)
    delete(h, "deployments", "changing")


def timer(h: Hosts) -> None:
    apply(h, pod("timer", "scheduler-timer=yes", nodeName="n"))
    reported(h, "the scheduler crashed .SIGSEGV.", "it is disabled")
    other_controllers_run(h)
    delete(h, "pods", "timer")


def three_up(h: Hosts) -> None:
    up(h)
    until(lambda: h.api().table("members"), lambda rows: rows.count("Voter") + rows.count("Leader") == 3)


def shared_record(h: Hosts) -> None:
    """Whether the record reaches the very next leader in time is for tests/unit/controlplane/quarantine/lead_gate_test.c."""
    apply(h, deployment("bad", "reconcile=segfault"))
    reported(h, "on deployments default/bad", "it skips the object")
    until(lambda: h.api().find("configmaps", "keelson-crashes", "kube-system"))
    workloads_run(h)
    before = crashes(h)
    for name in h.hosts:
        expect(h.log(name, 10**6).count("control was killed") <= 1, f"{name} crashed again")
        h.stop(name)
        h.start(name)
        workloads_run(h)
    expect(crashes(h) == before, f"{crashes(h) - before} more crashes")


def standby(h: Hosts) -> None:
    apply(h, pod("bad", "scheduler-listener=segfault"))
    reported(h, "on pods default/bad", "it skips the object")
    workloads_run(h)
    for name in h.hosts:
        h.wait_ready(name)
        expect(h.log(name, 10**6).count("pods default/bad: this is a bug") <= 1, f"{name} crashed again")


def new_release(h: Hosts) -> None:
    records = retry(lambda: h.api().get("configmaps", "keelson-crashes", "kube-system"))["data"]["crashes"]
    h.install(hosts.KEELSON)
    for name in h.hosts:
        h.stop(name)
        h.start(name)
    older = {"data": {"crashes": re.sub('"release":"[^"]*"', '"release":"0.0.1"', records)}}
    retry(lambda: h.api().patch("configmaps", "keelson-crashes", older, "kube-system"))
    runs(h, "bad")


ALONE = [
    ("one member is up", up),
    ("a failed assertion skips the object until it is edited", skipped("reconcile=assert", "crashed (SIGABRT)")),
    ("so does a stack overflow", skipped("reconcile=overflow", "crashed (SIGSEGV)")),
    ("so does an endless loop", skipped("reconcile=spin", "was stuck in a loop")),
    ("so does a crash in a response callback", skipped("response=yes", "crashed (SIGSEGV)")),
    ("the scheduler skips pending pods", crashing(2, pending_pods)),
    ("a bound pod pauses the scheduler until it is deleted", crashing(1, bound_pod)),
    ("an index pauses all its users after one crash", crashing(1, shared_index)),
    ("the garbage collector does no harm after a crash in its listener", orphaned("collector-listener")),
    ("nor after one in an index", orphaned("namespace-index")),
    ("many bad objects disable the controller", crashing(3, many_objects)),
    ("so does one that keeps changing", crashing(5, changing_object)),
    ("so does a timer that crashes", crashing(3, timer)),
]
TOGETHER = [
    ("three members are up", three_up),
    ("later leaders do not repeat a crash", shared_record),
    ("standby schedulers crash at most once", standby),
    ("the records of another release do not apply", new_release),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    with incidents.allowed("control was killed by signal (6|11)|assertion failed at tests/fault/faulty_controllers.c"):
        status = hosts.run(Hosts(1, options=["--role", "control"]), ALONE)
        status |= hosts.run(Hosts(3, control=3, options=["--role", "control"]), TOGETHER)
    sys.exit(status)

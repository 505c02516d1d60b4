#!/usr/bin/env python3
"""Mirrors, migrations and budgets, and what was reported of upstream's controllers and scheduler (numbers are of
github.com/kubernetes/kubernetes), on a control plane whose nodes run nothing."""

import json
import os
import sys
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import waiting  # noqa: E402
from control import Control, expect, run  # noqa: E402
from hollow import Hollow  # noqa: E402
from waiting import DEADLINE  # noqa: E402

CORE = "/api/v1/namespaces/default/"
APPS = "/apis/apps/v1/namespaces/default/"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MIGRATIONS = "/apis/storagemigration.k8s.io/v1/storageversionmigrations"
ROLL = {"template": {"metadata": {"annotations": {"version": "2"}}}}


class Plane(Control):
    hollow: Hollow

    def ask(self, method: str, path: str, body: Any = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        status, _, text = self.request(method, path, body and json.dumps(body), Content_Type=kind)
        expect(status < 300 or (status, method) == (404, "GET"), f"{method} {path}: {text!r}")
        return json.loads(text) if status < 300 else None

    def get(self, path: str) -> Any:
        return self.ask("GET", path)

    def make(self, path: str, name: str, metadata: Any = None, **rest: Any) -> Any:
        return self.ask("POST", path, {"metadata": {"name": name, **(metadata or {})}, **rest})

    def patch(self, path: str, **body: Any) -> Any:
        return self.ask("PATCH", path, body)

    def pods(self, app: str, phase: str = "Running") -> list[str]:
        items = self.get(f"{CORE}pods?labelSelector=app={app}")["items"]
        return [p["metadata"]["name"] for p in items if p["status"]["phase"] == phase and "deletionTimestamp" not in p["metadata"]]

    def told(self, name: str, reason: str) -> str:
        return " ".join(e["message"] for e in self.get(f"{CORE}events?fieldSelector=involvedObject.name={name},reason={reason}")["items"])

    def addresses(self, service: str) -> list[str]:
        slices = self.get(f"{SLICES}?labelSelector=kubernetes.io/service-name={service}")["items"]
        return sorted(e["addresses"][0] for s in slices for e in s.get("endpoints") or [] if e["conditions"]["ready"])


def until(look: Callable[[], Any], wanted: Any = True) -> None:
    waiting.until(look, lambda seen: seen == wanted, what=f"{wanted} in line {look.__code__.co_firstlineno}")


def template(app: str, image: str = "v1", **spec: Any) -> dict[str, Any]:
    return {"metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "c", "image": f"c:{image}"}], **spec}}


def workload(c: Plane, plural: str, app: str, pod: Any = None, **spec: Any) -> None:
    c.make(APPS + plural, app, spec={"selector": {"matchLabels": {"app": app}}, "template": template(app, **(pod or {})), **spec})


def up(c: Plane) -> None:
    config = os.path.join(c.data, "keelson.yaml")
    with open(config, "w") as f:
        f.write("pods: {ipv6_range: 'fd00:244::/63'}\n")
    c.options = ("--config", config)
    c.start()
    c.make(MIGRATIONS, "unknown", spec={"resource": {"group": "apps", "resource": "nothings"}})
    c.hollow = Hollow(c)


def two_families(c: Plane) -> None:
    until(lambda: bool(c.told("n3", "CIDRNotAvailable")))
    until(lambda: [n["spec"].get("podCIDRs") for n in c.get("/api/v1/nodes")["items"]],
          [["10.244.0.0/24", "fd00:244::/64"], ["10.244.1.0/24", "fd00:244:0:1::/64"], None])


def mirrors(c: Plane) -> None:
    c.make(CORE + "services", "outside", spec={"ports": [{"port": 80}]})
    c.make(CORE + "endpoints", "outside", subsets=[
        {"addresses": [{"ip": "192.0.2.1"}, {"ip": "2001:DB8:0::1"}], "notReadyAddresses": [{"ip": "192.0.2.2"}], "ports": [{"port": 81}]}])
    until(lambda: c.addresses("outside"), ["192.0.2.1", "2001:db8::1"])
    twice, unready = {"ip": "192.0.2.3"}, {"ip": "192.0.2.4"}
    c.patch(CORE + "endpoints/outside", subsets=[{"addresses": [twice, twice, unready], "notReadyAddresses": [unready]}])
    until(lambda: c.addresses("outside"), ["192.0.2.3"])
    c.patch(CORE + "endpoints/outside", subsets=[{"addresses": [{"ip": f"10.9.{i // 250}.{i % 250 + 1}"} for i in range(1002)]}])
    until(lambda: len(c.addresses("outside")), 1000)
    until(lambda: "2 addresses get no traffic" in c.told("outside", "TooManyAddressesToMirror"))
    c.patch(CORE + "endpoints/outside", metadata={"labels": {"endpointslice.kubernetes.io/skip-mirror": "true"}})
    until(lambda: c.addresses("outside"), [])


def selector_comes_and_goes(c: Plane) -> None:
    c.make(CORE + "pods", "served", **template("served"))
    until(lambda: c.pods("served"), ["served"])
    c.patch(CORE + "pods/served/status", status={"podIP": "10.244.0.9", "podIPs": [{"ip": "10.244.0.9"}]})
    c.make(CORE + "services", "served", spec={"selector": {"app": "served"}, "ports": [{"port": 80}]})
    until(lambda: c.addresses("served"), ["10.244.0.9"])
    until(lambda: "10.244.0.9" in json.dumps(c.get(CORE + "endpoints/served")))
    c.patch(CORE + "services/served", spec={"selector": None})
    until(lambda: "mirroring" in json.dumps(c.get(f"{SLICES}?labelSelector=kubernetes.io/service-name=served")))
    c.patch(CORE + "endpoints/served", subsets=[{"addresses": [{"ip": "192.0.2.7"}], "ports": [{"port": 80}]}])
    until(lambda: c.addresses("served"), ["192.0.2.7"])
    c.patch(CORE + "services/served", spec={"selector": {"app": "served"}})
    until(lambda: c.addresses("served"), ["10.244.0.9"])
    c.patch(CORE + "pods/served", metadata={"labels": {"app": "other"}})
    until(lambda: c.addresses("served"), [])


def migration(c: Plane) -> None:
    def versions(*names: str) -> list[Any]:
        return [{"name": v, "served": True, "storage": v == names[-1], "schema": {"openAPIV3Schema": {"type": "object"}}} for v in names]

    def revisions() -> set[str]:
        return {o["metadata"]["resourceVersion"] for o in c.get("/apis/example.com/v2/things")["items"]}

    def migrate(name: str, group: str, resource: str) -> None:
        c.make(MIGRATIONS, name, spec={"resource": {"group": group, "resource": resource}})
        c.api.wait_condition("storageversionmigration", f"{name}", "Succeeded")

    c.make(DEFINITIONS, "things.example.com", spec={"group": "example.com", "scope": "Cluster", "versions": versions("v1"),
                                                    "names": {"kind": "Thing", "plural": "things"}})
    until(lambda: bool(c.get("/apis/example.com/v1/things")))
    for i in range(20):
        c.make("/apis/example.com/v1/things", f"t{i}", apiVersion="example.com/v1", kind="Thing")
    c.patch(DEFINITIONS + "/things.example.com", spec={"versions": versions("v1", "v2")})
    before = revisions()
    migrate("first", "example.com", "things")
    after = revisions()
    expect(len(after) == 20 and not before & after, "each is stored again")
    migrate("again", "example.com", "things")
    expect(revisions() == after, "none is stored twice")
    c.patch(DEFINITIONS + "/things.example.com", spec={"versions": versions("v2")})
    migrate("built-in", "", "configmaps")
    until(lambda: "spec.resource: no resource" in json.dumps(c.get(MIGRATIONS + "/unknown")))


def drain(c: Plane) -> None:
    workload(c, "statefulsets", "kept", replicas=2)
    until(lambda: c.pods("kept"), ["kept-0", "kept-1"])
    c.make(BUDGETS, "kept", spec={"minAvailable": 2, "selector": {"matchLabels": {"app": "kept"}}})
    until(lambda: "lower spec.minAvailable, or run more replicas" in c.told("kept", "DrainBlocked"))
    for version in "policy/v1beta1", "policy/v1":
        eviction = json.dumps({"apiVersion": version, "kind": "Eviction", "metadata": {"name": "kept-0"}})
        expect(c.request("POST", CORE + "pods/kept-0/eviction", eviction, Content_Type="application/json")[0] == 429, version)
    c.patch(APPS + "statefulsets/kept", spec={"replicas": 3})
    until(lambda: c.get(BUDGETS + "/kept")["status"]["disruptionsAllowed"], 1)
    node = c.get(CORE + "pods/kept-0")["spec"]["nodeName"]
    c.k("drain", node, "--pod-selector=statefulset.kubernetes.io/pod-name=kept-0")
    until(lambda: c.get(BUDGETS + "/kept")["status"]["disruptionsAllowed"], 1)
    c.patch(f"/api/v1/nodes/{node}", spec={"unschedulable": False})
    c.make(BUDGETS, "twice", spec={"minAvailable": 1, "selector": {"matchLabels": {"app": "kept"}}})
    until(lambda: "PodDisruptionBudget default/kept also selects" in c.told("twice", "DrainBlocked"))


def wrong_owners(c: Plane) -> None:
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": c.make(CORE + "configmaps", "owner")["metadata"]["uid"]}
    gone = [{**owner, "name": f"gone{i}", "uid": str(i)} for i in range(40)]
    c.make(CORE + "configmaps", "right", {"ownerReferences": gone + [owner]})
    c.make("/api/v1/namespaces/kube-public/configmaps", "elsewhere", {"ownerReferences": [owner]})
    c.make("/api/v1/namespaces", "owned", {"ownerReferences": [owner]})
    until(lambda: c.get("/api/v1/namespaces/kube-public/configmaps/elsewhere"), None)
    until(lambda: "metadata.ownerReferences" in c.told("owned", "OwnerRefInvalidNamespace"))
    until(lambda: c.get(CORE + "configmaps/right")["metadata"]["ownerReferences"], [owner])
    expect(c.get("/api/v1/namespaces/owned")["status"]["phase"] == "Active", "it stays")


def on_delete(c: Plane) -> None:
    def status() -> Any:
        return c.get(APPS + "statefulsets/manual")["status"]

    workload(c, "statefulsets", "manual", updateStrategy={"type": "OnDelete"})
    until(lambda: status().get("readyReplicas"), 1)
    c.patch(APPS + "statefulsets/manual", spec=ROLL)
    until(lambda: status()["currentRevision"] != status()["updateRevision"])
    c.ask("DELETE", CORE + "pods/manual-0")
    until(lambda: status()["currentRevision"] == status()["updateRevision"])


def recreate(c: Plane) -> None:
    workload(c, "deployments", "fresh", strategy={"type": "Recreate"})
    until(lambda: len(c.pods("fresh")), 1)
    c.patch(f"{CORE}pods/{c.pods('fresh')[0]}/status", status={"phase": "Failed", "reason": "Evicted"})
    until(lambda: len(c.pods("fresh")), 1)
    old = set(c.pods("fresh"))
    c.patch(APPS + "deployments/fresh", spec=ROLL)
    until(lambda: len(set(c.pods("fresh")) - old), 1)


def adoption(c: Plane) -> None:
    for plural, count in (("replicasets", 1), ("daemonsets", 3)):
        workload(c, plural, plural)
        until(lambda: len(c.pods(plural)), count)
        until(lambda: c.told(plural, "SuccessfulCreate").count("Created"), count)
        before = c.pods(plural)
        c.ask("DELETE", f"{APPS}{plural}/{plural}", {"propagationPolicy": "Orphan"})
        until(lambda: c.get(f"{APPS}{plural}/{plural}"), None)
        workload(c, plural, plural)
        until(lambda: c.get(f"{APPS}{plural}/{plural}")["status"].get("readyReplicas" if count == 1 else "numberReady"), count)
        expect(c.pods(plural) == before and c.told(plural, "SuccessfulCreate").count("Created") == count, "no pod is made")


def jobs(c: Plane) -> None:
    c.make(JOBS, "nowhere", spec={"backoffLimit": 0, "podReplacementPolicy": "Failed",
                                  "template": template("nowhere", restartPolicy="Never", nodeSelector={"no": "node"})})
    until(lambda: len(c.pods("nowhere", "Pending")), 1)
    c.ask("DELETE", f"{CORE}pods/{c.pods('nowhere', 'Pending')[0]}")
    until(lambda: c.get(JOBS + "/nowhere")["status"].get("failed"), 1)
    c.make(JOBS, "held", spec={"template": template("held", "done", restartPolicy="Never")})
    until(lambda: "completionTime" in c.get(JOBS + "/held")["status"])
    c.patch(f"{CORE}pods/{c.pods('held', 'Succeeded')[0]}", metadata={"finalizers": ["batch.kubernetes.io/job-tracking"]})
    c.patch(JOBS + "/held", spec={"ttlSecondsAfterFinished": 0})
    until(lambda: c.get(JOBS + "/held"), None)


def job_policies(c: Plane) -> None:
    done = template("done", "done", restartPolicy="Never")
    c.make(JOBS, "others", spec={"managedBy": "example.com/queue", "template": done})
    c.make(JOBS, "long", spec={"completions": 40, "parallelism": 10, "template": template("long", "done", restartPolicy="Never")})
    c.make(JOBS, "enough", spec={"completionMode": "Indexed", "completions": 5, "template": done,
                                 "successPolicy": {"rules": [{"succeededIndexes": "0-1"}]}})
    c.k("wait", "--for=condition=Complete", "job/enough", "job/long", f"--timeout={DEADLINE}s")
    expect(c.get(JOBS + "/long")["status"]["succeeded"] == len(c.pods("long", "Succeeded")) == 40, "each pod once")
    status = c.get(JOBS + "/enough")["status"]
    expect(status["succeeded"] == 2 and status["conditions"][-1]["reason"] == "SuccessPolicy", status)
    expect(not c.get(JOBS + "/others").get("status"), "left to its manager")


def stuck_rollouts(c: Plane) -> None:
    workload(c, "deployments", "stuck", {"image": "broken"}, progressDeadlineSeconds=1)
    expect("exceeded its progress deadline" in c.k("rollout", "status", "deployment/stuck", check=False), "the deadline")
    taken = c.get(APPS + "replicasets?labelSelector=app=stuck")["items"][0]["metadata"]["name"]
    c.patch(f"{APPS}replicasets/{taken}", spec=ROLL)
    until(lambda: c.get(APPS + "deployments/stuck")["status"].get("collisionCount"), 1)
    until(lambda: len(c.get(APPS + "replicasets?labelSelector=app=stuck")["items"]), 2)
    workload(c, "daemonsets", "waits", updateStrategy={"type": "OnDelete"})
    until(lambda: len(c.pods("waits")), 3)
    before = c.pods("waits")
    c.patch(APPS + "daemonsets/waits", spec=ROLL)
    until(lambda: c.get(APPS + "daemonsets/waits")["status"]["observedGeneration"], 2)
    c.ask("DELETE", f"{CORE}pods/{before[0]}")
    until(lambda: c.get(APPS + "daemonsets/waits")["status"].get("updatedNumberScheduled"), 1)
    expect(set(before[1:]) <= set(c.pods("waits")), "the others stay")


def affinity(kind: str, app: str) -> dict[str, Any]:
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def self_affinity(c: Plane) -> None:
    c.make(CORE + "pods", "first", **template("near", nodeName="n1"))
    until(lambda: c.pods("near"), ["first"])
    c.make(CORE + "pods", "second", **template("near", nodeSelector={"kubernetes.io/hostname": "n2"}, **affinity("podAffinity", "near")))
    until(lambda: "affinity" in c.told("second", "FailedScheduling"))
    c.ask("DELETE", CORE + "pods/first")
    until(lambda: c.pods("near"), ["second"])


def anti_affinity(c: Plane) -> None:
    workload(c, "replicasets", "apart", {"nodeSelector": {"room": "yes"}, **affinity("podAntiAffinity", "apart")}, replicas=2)
    until(lambda: [bool(c.told(p, "FailedScheduling")) for p in c.pods("apart", "Pending")], [True, True])
    for count, node in enumerate(("n1", "n2"), 1):
        c.patch(f"/api/v1/nodes/{node}", metadata={"labels": {"room": "yes"}})
        until(lambda: len(c.pods("apart")), count)
    expect({c.get(f"{CORE}pods/{p}")["spec"]["nodeName"] for p in c.pods("apart")} == {"n1", "n2"}, "one on each node")


def taint(c: Plane) -> None:
    c.make(CORE + "pods", "tolerant", **template("tainted", nodeName="n3", tolerations=[{"operator": "Exists"}]))
    c.make(CORE + "pods", "intolerant", **template("tainted", nodeName="n3"))
    c.k("taint", "node", "n3", "away:NoExecute")
    until(lambda: c.get(CORE + "pods/intolerant"), None)
    until(lambda: c.pods("tainted"), ["tolerant"])


run(Plane(), (
    ("the control plane and its nodes are there", up),
    ("a node gets a block of both families, or none", two_families),
    ("Endpoints made by hand are mirrored", mirrors),
    ("no slice is stale when a selector goes or comes (118376, 105987)", selector_comes_and_goes),
    ("a budget that would block a drain for ever says so", drain),
    ("references that cannot be right take nothing else along (65200)", wrong_owners),
    ("an update on delete comes to its end (73492)", on_delete),
    ("Recreate does not wait for an evicted pod (60162, 106410)", recreate),
    ("orphans are adopted in place of new pods", adoption),
    ("no pod keeps its Job from ending or going (109429)", jobs),
    ("Jobs end by their success policy, count many pods, or are another's", job_policies),
    ("a roll-out times out, finds its name taken, or waits for deletions", stuck_rollouts),
    ("a pod that wants to be near its kind starts when the last has gone (141354)", self_affinity),
    ("pods that waited for one node stay apart (138546)", anti_affinity),
    ("a NoExecute taint evicts the pods that do not tolerate it", taint),
    ("a migration stores objects again, and the old version can go", migration),
    ("the nodes end", lambda c: c.hollow.stop()),
))

#!/usr/bin/env python3
"""The scheduler as users of kubectl see it: where pods go, what a pod that fits nowhere says, who makes room for
whom. The nodes are only objects."""

import contextlib
import os
import sys
import threading
import time

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
from control import Control, expect, run  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402


def renew(c, name):
    """However long the test takes, the node is not given up."""
    while True:
        time.sleep(10)
        spec = {"renewTime": time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())}
        with contextlib.suppress(Exception):
            c.api.patch("lease", name, {"spec": spec}, "kube-node-lease", type="strategic")


def node(c, name, cpu="2", zone="a", **spec):
    """A node with a fresh lease, as its kubelet would make it."""
    now = time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime(time.time() + 600))
    ready = {"type": "Ready", "status": "True", "reason": "KubeletReady", "message": ""}
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}
    room = {"cpu": cpu, "memory": "4Gi", "pods": "20"}
    o = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "spec": spec}
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
             "metadata": {"name": name, "namespace": "kube-node-lease"},
             "spec": {"holderIdentity": name, "leaseDurationSeconds": 600, "renewTime": now}}
    apply(c, lease, o)
    c.api.patch("node", f"{name}/status", {"status": {"allocatable": room, "capacity": room, "conditions": [ready]}})
    until(lambda: c.api.get("node", name)["spec"], lambda now: "not-ready" not in str(now))
    threading.Thread(target=renew, args=(c, name), daemon=True).start()


def pod(name, cpu="100m", labels=None, **spec):
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels or {"app": name}},
            "spec": {"terminationGracePeriodSeconds": 0, **spec,
                     "containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": cpu}}}]}}


def apply(c, *objects):
    for o in objects:
        c.api.create(o)


def placed(c, name):
    def there():
        on = c.json("pod", name)["spec"].get("nodeName")
        expect(on, f"{name} waits: {c.json('pod', name)['status']}")
        return on
    return cluster.retry(there)


def refused(c, name, message):
    def said():
        found = [x for x in c.json("pod", name)["status"].get("conditions", []) if x["type"] == "PodScheduled"]
        assert all(x.get("observedGeneration") for x in found if x.get("reason") == "Unschedulable"), found
        expect(found and found[0]["reason"] == "Unschedulable" and found[0]["message"] == message, f"{name}: {found}")
    cluster.retry(said)


def empty(c):
    c.api.call("DELETE", "/api/v1/namespaces/default/pods", gracePeriodSeconds=0)


def spreads(c):
    c.start()
    node(c, "n1", zone="a")
    node(c, "n2", zone="b")
    node(c, "n3", zone="b", taints=[{"key": "gpu", "value": "yes", "effect": "NoSchedule"}])
    rule = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "web"}}}
    apply(c, *[pod(f"web{i}", labels={"app": "web"}, topologySpreadConstraints=[rule]) for i in range(4)])
    on = sorted(placed(c, f"web{i}") for i in range(4))
    expect(on == ["n1", "n1", "n2", "n2"], on)


def keeps_apart(c):
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "db"}}}
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    apply(c, *[pod(f"db{i}", labels={"app": "db"}, affinity=apart) for i in range(3)])
    cluster.retry(lambda: expect(len([p for p in c.api.list("pods", labelSelector="app=db") if p["spec"].get("nodeName")]) == 2, "two"))
    waiting = [p["metadata"]["name"] for p in c.api.list("pods", labelSelector="app=db") if not p["spec"].get("nodeName")][0]
    refused(c, waiting, "0/3 nodes are available: 1 node(s) had untolerated taint(s), "
                        "2 node(s) didn't match pod anti-affinity rules. preemption: 0/3 nodes are available: "
                        "1 Preemption is not helpful for scheduling, 2 No preemption victims found for incoming pod.")
    c.k("taint", "nodes", "n3", "gpu-")  # what became possible is tried at once
    expect(placed(c, waiting) == "n3", "the third goes to the third")
    empty(c)


def gates(c):
    apply(c, pod("gated", schedulingGates=[{"name": "example.com/wait"}]))
    expect("SchedulingGated" in (table := c.k("get", "pod", "gated")), table)
    c.api.patch("pod", "gated", [{"op": "remove", "path": "/spec/schedulingGates"}], type="json")
    placed(c, "gated")
    empty(c)


def preempts(c):
    apply(c, *[{"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": n}, "value": v,
                "preemptionPolicy": p} for n, v, p in (("high", 1000, "PreemptLowerPriority"), ("polite", 1000, "Never"))])
    apply(c, *[pod(f"low{i}", cpu="1500m") for i in range(3)])
    for i in range(3):
        placed(c, f"low{i}")
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "keep"},
              "spec": {"maxUnavailable": 0, "selector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["low0", "low2"]}]}}}
    apply(c, budget)
    cluster.retry(lambda: expect(c.json("pdb", "keep")["status"].get("observedGeneration"), "a status"))
    apply(c, pod("polite", cpu="1", priorityClassName="polite"))
    refused(c, "polite", "0/3 nodes are available: 3 Insufficient cpu. preemption: not eligible due to preemptionPolicy=Never.")
    victim_on = c.json("pod", "low1")["spec"]["nodeName"]
    apply(c, pod("urgent", cpu="1", priorityClassName="high"))
    expect(placed(c, "urgent") == victim_on, "in the place of the only one that no budget protects")
    left = [p["metadata"]["name"] for p in c.json("pods")["items"]]
    expect("low1" not in left and {"low0", "low2", "polite"} <= set(left), left)
    cluster.retry(lambda: expect(c.api.list("events", fieldSelector="reason=Preempted"), "the event is written"))
    events = c.api.list("events", fieldSelector="reason=Preempted")
    uid = c.json("pod", "urgent")["metadata"]["uid"]
    expect([e["message"] for e in events] == [f"Preempted by pod {uid} on node {victim_on}"], events)


def all_placed(c, count):
    def settled():
        nodes = [p["spec"].get("nodeName") for p in c.json("pods")["items"]]
        expect(len(nodes) == count and all(nodes), nodes)
    cluster.retry(settled)


def preempt_together(c):
    empty(c)
    apply(c, *[pod(f"low{i}") for i in range(60)])
    all_placed(c, 60)
    apply(c, {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "urgent"},
              "spec": {"replicas": 40, "selector": {"matchLabels": {"app": "urgent"}},
                       "template": {k: pod("urgent", priorityClassName="high")[k] for k in ("metadata", "spec")}}})
    cluster.retry(lambda: expect(c.json("rs", "urgent")["status"]["replicas"] == 40, "all are made"))
    all_placed(c, 60)


def victim_protected(c):
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "keep"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["pods"]}
    apply(c, {**head, "kind": "ValidatingAdmissionPolicy",
              "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]}},
          {**head, "kind": "ValidatingAdmissionPolicyBinding", "spec": {"policyName": "keep", "validationActions": ["Deny"]}})
    cluster.retry(lambda: expect("denied" in c.k("delete", "pod", c.json("pods")["items"][0]["metadata"]["name"],
                                                 "--dry-run=server", check=False), "the policy holds"))
    apply(c, pod("late", priorityClassName="high"))
    cluster.retry(lambda: expect("PreemptionByScheduler" in str(c.json("pods")), "a victim is chosen"))
    c.api.delete("validatingadmissionpolicybinding", "keep")
    all_placed(c, 60)
    c.k("delete", "rs", "urgent", "--cascade=orphan")


def waits(c, name):
    cluster.retry(lambda: expect("Unschedulable" in str(c.json("pod", name)["status"]), f"{name} is rejected"))


def label_keys(c):
    empty(c)
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {}, "matchLabelKeys": ["app"], "mismatchLabelKeys": ["tier", "none"]}
    rule = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {}, "matchLabelKeys": ["app"]}
    apply(c, pod("keys", labels={"app": "a", "tier": "b"}, topologySpreadConstraints=[rule],
                 affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}))
    c.k("label", "pod", "keys", "app=other", "--overwrite")
    spec = c.json("pod", "keys")["spec"]
    merged = [{"key": "app", "operator": "In", "values": ["a"]}, {"key": "tier", "operator": "NotIn", "values": ["b"]}]
    stored = spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0]
    expect(stored["labelSelector"] == {"matchExpressions": merged}, stored)
    expect(spec["topologySpreadConstraints"][0]["labelSelector"] == {"matchExpressions": merged[:1]}, spec)


def preemption_becomes_possible(c):
    empty(c)
    here = {"nodeSelector": {"kubernetes.io/hostname": "n1"}, "priorityClassName": "high"}
    apply(c, pod("low", cpu="1", nodeName="n1"), pod("peer", cpu="1", nodeName="n1", priorityClassName="high"), pod("whole", cpu="2", **here))
    waits(c, "whole")
    c.api.delete("pod", "peer", gracePeriodSeconds=0)
    placed(c, "whole")


def nominated_pod_is_deleted(c):
    empty(c)
    here = {"nodeSelector": {"kubernetes.io/hostname": "n1"}}
    apply(c, pod("slow", cpu="1", nodeName="n1", terminationGracePeriodSeconds=600), pod("whole", cpu="2", priorityClassName="high", **here))
    c.k("wait", "--for=jsonpath={.status.nominatedNodeName}=n1", "pod/whole", f"--timeout={DEADLINE}s")
    apply(c, pod("half", cpu="1", **here))
    waits(c, "half")
    c.api.delete("pod", "whole", gracePeriodSeconds=0)
    placed(c, "half")


def node_is_deleted(c):
    empty(c)
    node(c, "n4", zone="c", unschedulable=True)
    rule = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {"matchLabels": {"app": "web"}}}
    apply(c, *[pod(on, labels={"app": "web"}, nodeName=on) for on in ("n1", "n2")], pod("third", labels={"app": "web"}, topologySpreadConstraints=[rule]))
    waits(c, "third")
    c.api.delete("node", "n4")
    placed(c, "third")


def long_reasons(c):
    wide = pod("wide")
    wide["spec"]["containers"][0]["resources"]["limits"] = {f"example.com/{'x' * 50}{i}": "1" for i in range(25)}
    apply(c, wide)
    waits(c, "wide")
    expect(c.json("pod", "wide")["status"]["conditions"][0]["message"].count("3 Insufficient") == 25, "the condition has all")
    cluster.retry(lambda: expect(c.api.list("events", fieldSelector="involvedObject.name=wide"), "and the event is accepted"))


def lists_by_node(c):
    def same():
        everywhere = c.json("pods")["items"]
        for on, chunk in (("n1", 500), ("n1", 1), ("n2", 0), ("nowhere", 500)):
            got = c.json("pods", "-A", f"--field-selector=spec.nodeName={on}", f"--chunk-size={chunk}")["items"]
            want = [p["metadata"]["uid"] for p in everywhere if p["spec"].get("nodeName") == on]
            expect([p["metadata"]["uid"] for p in got] == want, f"{on}: {got}")
    empty(c)
    apply(c, pod("a", nodeName="n1"), pod("b", nodeName="n1"))
    same()
    c.api.delete("pod", "a", gracePeriodSeconds=0)
    apply(c, pod("a", nodeName="n2"), pod("c", nodeSelector={"kubernetes.io/hostname": "n1"}))
    placed(c, "c")
    same()


if __name__ == "__main__":
    run(Control(), [
        ("pods are spread over zones", spreads),
        ("pods keep apart; the one too many says why, and goes where a taint goes away", keeps_apart),
        ("a pod with gates waits for their end", gates),
        ("an important pod takes the place that costs least", preempts),
        ("forty important pods at once take forty places", preempt_together),
        ("a victim that cannot be deleted is tried again", victim_protected),
        ("label keys keep the values that the pod was created with", label_keys),
        ("a pod preempts as soon as that would help", preemption_becomes_possible),
        ("the room that was kept for a deleted pod is given out", nominated_pod_is_deleted),
        ("a pod is tried again when the node that skewed it is deleted", node_is_deleted),
        ("a long list of reasons is reported", long_reasons),
        ("the list of a node's pods follows those that come and go", lists_by_node),
    ])

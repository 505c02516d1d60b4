#!/usr/bin/env python3
"""What people deploy, driven by kubectl on a control plane whose nodes run nothing (tests/lib/hollow.py):
StatefulSets, DaemonSets and Deployments are rolled out, broken, taken back, scaled and deleted."""

import json
import os
import sys
import time

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from control import Control, expect, run  # noqa: E402
from hollow import Hollow  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

REVISION = "controller-revision-hash"


def workload(kind, name, image="v1", **spec):
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "c", "image": f"registry/c:{image}"}]}}
    return json.dumps({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name},
                       "spec": {"selector": {"matchLabels": {"app": name}}, "template": template, **spec}})


def apply(c, *objects):
    c.api.apply(*map(json.loads, objects))


def rolled(c, what):
    return c.k("rollout", "status", what, f"--timeout={DEADLINE}s")


def pods(c, app):
    return sorted((p for p in c.api.list("pods", labelSelector=f"app={app}") if "deletionTimestamp" not in p["metadata"]), key=lambda p: p["metadata"]["name"])


def names(c, app):
    return [p["metadata"]["name"] for p in pods(c, app)]


def images(c, app):
    return [p["spec"]["containers"][0]["image"].rpartition(":")[2] for p in pods(c, app)]


def up(c):
    c.start()
    c.hollow = Hollow(c)


def stateful(c):
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
    apply(c, workload("StatefulSet", "db", replicas=3, serviceName="db", volumeClaimTemplates=[claim],
                      persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete", "whenDeleted": "Retain"}))
    rolled(c, "statefulset/db")
    expect(names(c, "db") == ["db-0", "db-1", "db-2"], names(c, "db"))
    first = pods(c, "db")[0]
    expect(first["spec"]["hostname"] == "db-0" and first["spec"]["subdomain"] == "db", first["spec"])
    expect(first["metadata"]["labels"]["apps.kubernetes.io/pod-index"] == "0", first["metadata"])
    starts = [p["status"]["startTime"] for p in pods(c, "db")]
    expect(starts == sorted(starts), starts)
    claims = lambda: [x["metadata"]["name"] for x in c.api.list("pvc", labelSelector="app=db")]
    expect(claims() == ["data-db-0", "data-db-1", "data-db-2"], claims())
    # A broken update stops at its first pod, and goes away with it.
    c.k("set", "image", "statefulset/db", "c=registry/c:broken")
    until(lambda: images(c, "db") == ["v1", "v1", "broken"], what="the last pod first")
    c.k("rollout", "undo", "statefulset/db")
    rolled(c, "statefulset/db")
    expect(images(c, "db") == ["v1"] * 3, images(c, "db"))
    history = c.k("rollout", "history", "statefulset/db")
    expect("2 " in history and "3 " in history and "1 " not in history, history)
    # What is scaled away takes its claim along; the rest stays, also without its set.
    c.k("scale", "statefulset/db", "--replicas=1")
    until(lambda: names(c, "db") == ["db-0"] and claims() == ["data-db-0"], what="one pod, one claim")
    c.api.delete("statefulset", "db")
    until(lambda: not names(c, "db"), what="no pod")
    expect(claims() == ["data-db-0"], claims())


def canary(c):
    """A partition, pods in parallel, other ordinals, two at a time; a broken set that was never ready is mended."""
    apply(c, workload("StatefulSet", "many", "broken", replicas=6, podManagementPolicy="Parallel", ordinals={"start": 3},
                      updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}}))
    until(lambda: len(names(c, "many")) == 6, what="all at once")
    c.k("set", "image", "statefulset/many", "c=registry/c:v1")
    rolled(c, "statefulset/many")
    expect(names(c, "many")[0] == "many-3" and images(c, "many") == ["v1"] * 6, names(c, "many"))
    c.api.patch("statefulset", "many", {"spec": {"updateStrategy": {"rollingUpdate": {"partition": 4}}}}, type="strategic")
    c.k("set", "image", "statefulset/many", "c=registry/c:v2")
    expect("2 new pods" in rolled(c, "statefulset/many"), "a partition of two")
    expect(images(c, "many") == ["v1"] * 4 + ["v2"] * 2, images(c, "many"))
    c.api.delete("pod", "many-3", wait=False)  # kubectl may take its successor for it
    until(lambda: names(c, "many")[0] == "many-3", what="it comes back")
    expect(images(c, "many")[0] == "v1", "as it was")
    until(lambda: pods(c, "many")[0]["status"]["phase"] == "Running", what="it runs")
    until(lambda: c.json("statefulset/many")["status"].get("currentReplicas") == 4, what="the status counts it")
    status = c.json("statefulset/many")["status"]
    expect(status["currentReplicas"] == 4 and status["updatedReplicas"] == 2 and status["currentRevision"] != status["updateRevision"], status)
    c.api.delete("statefulset", "many")


def daemons(c):
    apply(c, workload("DaemonSet", "agent"))
    rolled(c, "daemonset/agent")
    where = lambda: sorted(p["spec"].get("nodeName", "") for p in pods(c, "agent"))
    expect(where() == ["n1", "n2", "n3"], where())
    c.k("set", "image", "daemonset/agent", "c=registry/c:v2")
    rolled(c, "daemonset/agent")
    expect(images(c, "agent") == ["v2"] * 3, images(c, "agent"))
    c.k("rollout", "undo", "daemonset/agent", "--to-revision=1")
    rolled(c, "daemonset/agent")
    expect(images(c, "agent") == ["v1"] * 3, images(c, "agent"))
    # Clients know the current revision by its bytes.
    template = {**c.json("daemonset/agent")["spec"]["template"], "$patch": "replace"}
    revisions = c.api.text("/apis/apps/v1/controllerrevisions")
    expect(json.dumps({"spec": {"template": template}}, sort_keys=True, separators=(",", ":")) in revisions, revisions)
    c.k("rollout", "restart", "daemonset/agent")
    rolled(c, "daemonset/agent")
    expect(len((history := c.k("rollout", "history", "daemonset/agent")).strip().splitlines()) == 5, history)
    # Nodes come and go; a cordon is none of its business, a taint is.
    c.hollow.add_node("n4", {"kind": "late"})
    until(lambda: where() == ["n1", "n2", "n3", "n4"], what="the new node")
    c.k("cordon", "n1")
    c.k("delete", "pods", "-l", "app=agent")
    until(lambda: where() == ["n1", "n2", "n3", "n4"], what="on a cordoned node too")
    c.k("taint", "node", "n4", "mine=x:NoSchedule")
    until(lambda: c.json("daemonset/agent")["status"]["numberMisscheduled"] == 1, what="it may stay")
    c.k("taint", "node", "n4", "mine=x:NoExecute")
    until(lambda: where() == ["n1", "n2", "n3"], what="it must go")
    c.k("uncordon", "n1")
    c.api.delete("daemonset", "agent")


def deployments(c):
    """A broken update keeps what is available; a change of size is spread in proportion; nothing runs beside Recreate."""
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 3, "maxUnavailable": 2}}
    apply(c, workload("Deployment", "web", replicas=10, strategy=rolling))
    rolled(c, "deployment/web")
    sizes = lambda: sorted(r["spec"]["replicas"] for r in c.api.list("rs", labelSelector="app=web"))
    c.k("set", "image", "deployment/web", "c=registry/c:broken")
    until(lambda: sizes() == [5, 8], what="as far as it may go")
    c.k("scale", "deployment/web", "--replicas=30")
    until(lambda: sizes() == [13, 20], what="in proportion")
    c.api.patch("deployment", "web", {"spec": {"progressDeadlineSeconds": 2}}, type="strategic")  # too short for the healthy rollouts
    out = c.k("rollout", "status", "deployment/web", f"--timeout={DEADLINE}s", check=False)
    expect("exceeded its progress deadline" in out, out)
    c.api.patch("deployment", "web", {"spec": {"progressDeadlineSeconds": 600}}, type="strategic")
    c.k("rollout", "pause", "deployment/web")
    c.k("rollout", "resume", "deployment/web")
    c.k("rollout", "undo", "deployment/web")
    rolled(c, "deployment/web")
    expect(images(c, "web") == ["v1"] * 30, images(c, "web"))
    c.api.patch("deployment", "web", {"spec": {"replicas": 2, "strategy": {"$retainKeys": ["type"], "type": "Recreate"}}}, type="strategic")
    until(lambda: len(names(c, "web")) == 2, what="two pods")
    held = names(c, "web")[0]
    c.hollow.slow.add(held)
    c.k("set", "image", "deployment/web", "c=registry/c:v2")
    until(lambda: not names(c, "web"), what="the old ones end")
    for limit in (11, 12):  # the second pass of the controller begins after the first has ended
        generation = c.api.patch("deployment", "web", {"spec": {"revisionHistoryLimit": limit}})["metadata"]["generation"]
        until(lambda: c.json("deployment", "web")["status"]["observedGeneration"] >= generation, what="the controller's pass")
    expect(not any(rs["spec"]["replicas"] for rs in c.api.list("replicasets", labelSelector="app=web")), "a ReplicaSet has replicas")
    expect(not names(c, "web"), "nothing new while an old one ends")
    c.hollow.slow.clear()
    rolled(c, "deployment/web")
    expect(images(c, "web") == ["v2"] * 2, images(c, "web"))
    c.api.delete("deployment", "web")


def job(name, image="done", **spec):
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": f"registry/c:{image}"}]}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": template, **spec}}


def jobs(c):
    apply(c, json.dumps(job("many", parallelism=3, completions=8, completionMode="Indexed")), json.dumps(job("held", suspend=True)))
    c.api.wait_condition("job", "many", "Complete")
    status = c.json("job", "many")["status"]
    expect(status["succeeded"] == 8 and status["completedIndexes"] == "0-7" and not status["uncountedTerminatedPods"], status)
    of_job = lambda name: c.api.list("pods", labelSelector=f"job-name={name}")
    expect(sorted(p["spec"]["hostname"] for p in of_job("many")) == [f"many-{i}" for i in range(8)], "host names")
    expect(not any("finalizers" in p["metadata"] for p in of_job("many")), "counted pods are let go")
    until(lambda: c.api.list("events", fieldSelector="involvedObject.name=many,reason=Completed"), what="the event is written")
    expect("Job completed" in (told := c.k("describe", "job", "many")) and "Completed Indexes:  0-7" in told, told)
    c.api.wait_condition("job", "held", "Suspended")
    expect(not of_job("held"), "a suspended job has no pods")
    c.api.patch("job", "held", {"spec": {"suspend": False}}, type="strategic")
    c.api.wait_condition("job", "held", "Complete")
    # Deleted pods are replaced, and count as failures; at the deadline the job ends with its pods.
    apply(c, json.dumps(job("late", image="v1", podReplacementPolicy="TerminatingOrFailed")))
    until(lambda: len(of_job("late")) == 1, what="a pod")
    c.api.patch("job", "late", {"spec": {"activeDeadlineSeconds": 2}})
    c.api.wait_condition("job", "late", "Failed")
    c.api.patch("job", "late", {"spec": {"ttlSecondsAfterFinished": 1}})
    until(lambda: not of_job("late") and not c.api.find("job", "late"), what="the job goes after its time, with its pods")
    c.k("delete", "jobs", "--all")
    until(lambda: not of_job("many"), what="no pod stays behind")


def crons(c):
    cron = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "tick"},
            "spec": {"schedule": "@every 1s", "timeZone": "Europe/Berlin", "jobTemplate": {"spec": job("")["spec"]}}}
    apply(c, json.dumps(cron))
    until(lambda: c.json("cronjob", "tick")["status"].get("lastSuccessfulTime"), what="a job by the clock")
    made = c.json("jobs")["items"][0]["metadata"]
    expect(made["name"].startswith("tick-") and "+0" in made["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"], made)
    c.k("create", "job", "--from=cronjob/tick", "by-hand")
    c.api.wait_condition("job", "by-hand", "Complete")
    cron["spec"]["timeZone"] = "Europe/Atlantis"
    refused = c.k("apply", "-f", "-", input=json.dumps(cron), check=False)
    expect("spec.timeZone" in refused and "unknown time zone Europe/Atlantis" in refused, refused)
    c.api.delete("cronjob", "tick")
    until(lambda: not c.json("jobs")["items"], what="jobs go with their CronJob")


def scalers(c):
    """By the clock, with an autoscaler and without; figures of pods there are none on these nodes."""
    apply(c, workload("Deployment", "w", replicas=1))
    windows = [{"name": "always", "start": "00:00", "end": "00:00", "replicas": 3}]
    scaler = {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "ScheduledScaler", "metadata": {"name": "w"},
              "spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "w"}, "windows": windows}}
    apply(c, json.dumps(scaler))
    until(lambda: len(pods(c, "w")) == 3, what="three pods")
    until(lambda: c.k("get", "scheduledscalers"), lambda table: "Deployment/w" in table and "always" in table)
    c.k("autoscale", "deployment", "w", "--min=1", "--max=9", "--cpu-percent=50")
    windows[0]["replicas"] = 5
    apply(c, json.dumps(scaler))
    until(lambda: c.json("hpa", "w")["spec"]["minReplicas"] == 5 and len(pods(c, "w")) == 5, what="the autoscaler keeps five")
    c.k("delete", "scheduledscaler,hpa,deployment", "w")


def at_rest(c):
    """Nobody writes when there is nothing to do."""
    apply(c, workload("StatefulSet", "s", replicas=1, serviceName="s"), workload("DaemonSet", "d"), workload("Deployment", "w", replicas=2))
    for what in ("statefulset/s", "daemonset/d", "deployment/w"):
        rolled(c, what)
    kinds = ("statefulsets", "daemonsets", "deployments", "replicasets", "pods", "controllerrevisions")
    state = lambda: {o["metadata"]["name"]: o["metadata"]["resourceVersion"] for kind in kinds for o in c.api.list(kind)}
    first_seen = {}
    until(lambda: str(state()), lambda now: first_seen.setdefault(now, time.monotonic()) + 5 < time.monotonic(), what="the writes to end")


def down(c):
    c.hollow.stop()


run(Control(), (
    ("the control plane and its nodes are there", up),
    ("a StatefulSet keeps names and claims, and takes a broken update back", stateful),
    ("a StatefulSet updates a part, in parallel", canary),
    ("a DaemonSet is where its nodes are", daemons),
    ("a Deployment keeps what is available, and its proportions", deployments),
    ("Jobs run to their end, and each pod is counted", jobs),
    ("CronJobs start Jobs by the clock of a zone", crons),
    ("workloads scale by the clock", scalers),
    ("controllers are silent at rest", at_rest),
    ("the nodes end", down),
))

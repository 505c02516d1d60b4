#!/usr/bin/env python3
"""Metrics of objects as promtool reads them, and costs as kubectl shows them. Nodes are only objects."""

import json
import os
import re
import subprocess
import sys
from typing import Any

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from control import Control, expect, run  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

PRICES = "costs: {cpu: 1, memory: 0.5, storage: 0.1, overhead: 3, shared_namespaces: [kube-system]}\n"
OBJECTS = r"""
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Node, metadata: {name: n1, labels: {node-role.kubernetes.io/edge: ""}},
   status: {capacity: {cpu: 8, memory: 8Gi}, nodeInfo: {osImage: "a \"b\"\\\nc"}}}
- {apiVersion: v1, kind: Node, metadata: {name: n2, annotations: {costs.keelson.dev/total: "12", costs.keelson.dev/cpu: dear}},
   status: {capacity: {cpu: 4, memory: 4Gi}}}
- {apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: red, a.b: one, a-b: two, costCentre: x}}}
- {apiVersion: v1, kind: PersistentVolume, metadata: {name: disk},
   spec: {capacity: {storage: 10Gi}, accessModes: [ReadWriteMany], hostPath: {path: /disk}}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop},
   spec: {storageClassName: "", accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}
- {apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: shop},
   spec: {replicas: 2, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
     spec: {nodeName: n1, volumes: [{name: v, persistentVolumeClaim: {claimName: data}}],
       containers: [{name: c, image: none, resources: {requests: {cpu: 500m, memory: 1Gi}}}]}}}}
- {apiVersion: batch/v1, kind: Job, metadata: {name: sum}, spec: {template: &one {spec: {nodeName: n2, restartPolicy: Never,
     containers: [{name: c, image: none, resources: {requests: {cpu: 1}}}]}}}}
- {apiVersion: batch/v1, kind: Job, metadata: {name: common, namespace: kube-system}, spec: {template: *one}}
- {apiVersion: batch/v1, kind: CronJob, metadata: {name: rare}, spec: {schedule: "@every 10h", jobTemplate: {spec: {template: *one}}}}
- {apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: h},
   spec: {maxReplicas: 5, targetCPUUtilizationPercentage: 60, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: none}}}
- {apiVersion: v1, kind: Secret, metadata: {name: s, annotations: {private: private}}, stringData: {private: private}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: c, annotations: {private: private}}, data: {private: private}}
- {apiVersion: v1, kind: LimitRange, metadata: {name: l}, spec: {limits: [{type: PersistentVolumeClaim, max: {storage: 1Ki}}]}}
"""


def scrape(c: Control, path: str, lint: bool = True) -> dict[str, float]:
    status, _, body = c.request("GET", path, accept="application/openmetrics-text;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.2")
    expect(status == 200, body[:300])
    if lint:
        checked = subprocess.run(["promtool", "check", "metrics"], input=body, capture_output=True)
        # That name is OpenCost's, whatever promtool thinks of its end.
        expect(all(line.startswith(b"node_gpu_count ") for line in checked.stderr.splitlines()), checked.stderr)
    samples = [line.rsplit(" ", 1) for line in body.decode().splitlines() if line[0] != "#"]
    expect(len(dict(samples)) == len(samples), "a series comes twice")
    return {series: float(value) for series, value in samples}


def has(samples: dict[str, float], wanted: dict[str, list[float]]) -> None:
    for pattern, values in wanted.items():
        found = [v for series, v in samples.items() if re.match(pattern, series)]
        expect(found == values, f"{pattern}: {found}")


def state(c: Control) -> None:
    c.options = ("--config", os.path.join(c.data, "prices.yaml"))
    with open(c.options[1], "w") as f:
        f.write(PRICES)
    c.start()
    c.k("create", "--validate=false", "-f", "-", input=OBJECTS)
    retry(lambda: expect(len(c.api.list("pods", namespace="")) == 4, "four pods"))
    c.k("wait", "--for=jsonpath={.status.phase}=Bound", "pv/disk", f"--timeout={DEADLINE}s")
    crashing = {"name": "c", "image": "none", "imageID": "", "ready": False, "restartCount": 7,
                "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    c.k("patch", c.k("get", "pods", "-n", "shop", "-o", "name").split()[0], "-n", "shop", "--subresource=status", "-p",
        json.dumps({"status": {"phase": "Running", "containerStatuses": [crashing]}}))
    samples = scrape(c, "/metrics/state?labels=a.b,a-b,costCentre")
    expect(not [s for s in scrape(c, "/metrics/state?labels=*") if re.search("private|cHJpdmF0ZQ", s)], "data or annotations are revealed")
    has(samples, {
        'kube_secret_info{namespace="default",secret="s"': [1],
        'kube_pod_status_phase{namespace="shop".*phase="Running"': [1, 0],
        'kube_pod_container_status_waiting_reason{.*container="c",reason="CrashLoopBackOff"': [1],
        'kube_pod_spec_volumes_persistentvolumeclaims_info{.*persistentvolumeclaim="data",ephemeral="false"': [1, 1],
        "kube_pod_container_status_restarts_total": [7],
        'kube_pod_container_resource_requests{.*container="c",node="n1",resource="cpu",unit="core"': [0.5, 0.5],
        'kube_pod_info{.*node="n2".*host_network="false",created_by_kind="Job",created_by_name="sum"': [1],
        'kube_replicaset_owner{.*owner_kind="Deployment",owner_name="web",owner_is_controller="true"': [1],
        "kube_deployment_spec_strategy_rollingupdate_max_surge": [1],
        "kube_deployment_spec_strategy_rollingupdate_max_unavailable": [0],
        'kube_job_owner{namespace="default",job_name="sum",owner_kind=""': [1],
        "kube_cronjob_next_schedule_time": [samples['kube_cronjob_created{namespace="default",cronjob="rare"}'] + 36000],
        'kube_horizontalpodautoscaler_spec_target_metric{.*metric_name="cpu",metric_target_type="utilization"': [60],
        'kube_limitrange{.*resource="storage",type="PersistentVolumeClaim",constraint="max"': [1024],
        'kube_node_status_capacity{.*resource="memory",unit="byte"': [8 << 30, 4 << 30],
        'kube_node_role{node="n1",role="edge"}': [1],
        "kube_node_info.*" + re.escape(r'os_image="a \"b\"\\\nc"'): [1],
        'kube_namespace_labels{namespace="shop",label_a_b="...",label_a_b_conflict1="...",label_cost_centre="x"}': [1],
        'kube_persistentvolume_status_phase{.*phase="Bound"': [1],
    })


def costs(c: Control) -> None:
    def hourly(*words: str) -> dict[str, float]:
        return {line.split()[0]: float(line.split()[-2]) for line in c.k("get", "costs", "--no-headers", *words).splitlines()}
    # Each node costs 12, so n2's prices are doubled. web takes 2 and the volume's 1, each job 2; 3 + 2 are shared.
    views: dict[str, dict[str, float]] = {
        "namespace": {"__idle__": 18, "shop": 6, "default": 4},
        "workload": {"__idle__": 18, "shop:Deployment:web": 6, "default:Job:sum": 4},
        "label:team": {"__idle__": 18, "red": 6, "__unallocated__": 4},
        "node": {"n1": round(13 + 9 / 7, 6), "n2": round(12 + 12 / 7, 6)}}
    for by, wanted in views.items():
        got = hourly("--field-selector", "by=" + by)
        expect(list(got.items()) == list(wanted.items()), f"{by}: {got}")
    expect(hourly("-l", "app=web") == {"shop": 3}, "some pods alone")
    said = c.k("get", "costs", "-o", "yaml", check=False)
    for words in ('monthly: "4380.00"', "n2: annotation costs.keelson.dev/cpu is ignored", "2 node(s) did not report"):
        expect(words in said, said)
    has(scrape(c, "/metrics/costs"), {
        "node_cpu_hourly_cost": [1, 2], "node_total_hourly_cost": [12, 12], "pv_hourly_cost": [0.1],
        'container_memory_allocation_bytes{namespace="shop"': [1 << 30, 1 << 30],
        'keelson_hourly_cost{by="namespace",name="shop"': [1, 1, 0, 1, 3, 0]})


def refusals(c: Control) -> None:
    listed = "/apis/machine.keelson.dev/v1alpha1/costs"
    for path, words in (("/metrics/state?resources=pod", b"pods,"), ("/metrics/costs?by=label", b"by=label:KEY"),
                        (listed + "?fieldSelector=by!%3Dnode", b"by=label:KEY")):
        status, _, body = c.request("GET", path)
        expect(status == 400 and words in body, body)

    def statuses() -> set[int]:
        return {c.request("GET", path, impersonate_user="reader")[0] for path in ("/metrics/state", "/metrics/costs", listed)}
    expect(statuses() == {403}, "without the role")
    c.k("create", "clusterrolebinding", "metrics", "--clusterrole=keelson:figures", "--user=reader")
    retry(lambda: expect(statuses() == {200}, "with the role"))


def large(c: Control) -> None:
    amounts = {f"example.com/r{i}": "1" for i in range(1000)}
    for i in range(30):
        node: dict[str, Any] = {"metadata": {"name": f"{'long' * 25}{i}"}, "status": {"capacity": amounts, "allocatable": amounts}}
        expect(c.request("POST", "/api/v1/nodes", json.dumps(node), content_type="application/json")[0] == 201, "a node")
    samples = scrape(c, "/metrics/state?resources=nodes", lint=False)  # promtool compares each sample with each
    expect(sum(map(len, samples)) > 9 << 20, "more than is held at once")
    expect(sum("example_com_r" in s for s in samples) == 60000, "each once")
    expect(all(s.startswith("kube_node_") for s in samples), "only nodes")


if __name__ == "__main__":
    run(Control(), [
        ("objects are told under the names of kube-state-metrics", state),
        ("every view of costs adds up to what the cluster costs", costs),
        ("metrics need their role, and a wrong query is told what is right", refusals),
        ("an answer of many turns and runs is whole", large),
    ])

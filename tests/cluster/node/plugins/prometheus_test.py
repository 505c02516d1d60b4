#!/usr/bin/env python3
"""A Prometheus server scrapes a node with a service account's token, and answers what dashboards ask.
Metrics that need the controllers of cgroup v2 are in tests/boot/containers/metrics.py."""
import json
import os
import shutil
import subprocess
import sys
import time
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlencode

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import host_node  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from waiting import DEADLINE  # noqa: E402

PATHS = ("/metrics", "/metrics/cadvisor", "/metrics/resource", "/metrics/probes")
CADVISOR = 'job="kubelet",metrics_path="/metrics/cadvisor"'
RESOURCE = 'job="kubelet",metrics_path="/metrics/resource"'
WORK = "x=$(yes | head -c 8000000); httpd -p 80; while ping -c 1 -s 1000 10.244.0.1; do sleep 1; done"
BEGAN = time.time()


class Node(host_node.HostNode):
    server: subprocess.Popen[bytes] | None = None

    def job(self, job: str, account: str, port: int, paths: list[str]) -> pods.Object:
        """Debian builds Prometheus without Kubernetes' discovery."""
        return {"job_name": job, "scheme": "https", "tls_config": {"ca_file": self.certificates()[2]}, "honor_labels": True,
                "authorization": {"credentials": self.k("create", "token", account).strip()},
                "static_configs": [{"targets": [f"{host_node.LINK}:{port}"], "labels": {"__metrics_path__": p, "metrics_path": p}} for p in paths]}

    def readiness(self) -> int:
        """Prometheus listens before its API works."""
        c = HTTPConnection("127.0.0.1", 9090, timeout=DEADLINE)
        c.request("GET", "/-/ready")
        return c.getresponse().status

    def ask(self, what: str, **query: str) -> Any:
        c = HTTPConnection("127.0.0.1", 9090, timeout=DEADLINE)
        c.request("GET", f"/api/v1/{what}?{urlencode(query)}")
        return json.load(c.getresponse())["data"]

    def shows(self, query: str, least: float, most: float, **labels: str) -> None:
        """One series alone."""
        pods.until(lambda: (query, self.ask("query", query=query)["result"]), lambda seen: [
            least <= float(r["value"][1]) <= most and labels.items() <= r["metric"].items() for r in seen[1]] == [True])


def targets_are_up_for_the_account_that_may_read(n: Node) -> None:
    n.start()
    n.load_images()
    pod = pods.pod("web", WORK, {"persistentVolumeClaim": {"claimName": "data"}},
                   {"readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1}}, nodeName="")
    for thing in (pods.thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}}), pod):
        n.api.create(thing)
    for account, rights in (("direct", ["--resource=nodes/metrics"]), ("proxied", ["--resource=nodes/proxy", "--non-resource-url=/metrics"])):
        n.k("create", "serviceaccount", account)
        n.k("create", "clusterrole", account, "--verb=get", *rights)
        n.k("create", "clusterrolebinding", account, "--clusterrole", account, "--serviceaccount=default:" + account)
    proxy = "/api/v1/nodes/" + n.k("get", "nodes", "-o", "jsonpath={.items[0].metadata.name}") + "/proxy"
    with open(n.data + "/prometheus.yml", "w") as f:
        json.dump({"global": {"scrape_interval": "2s"}, "scrape_configs": [
            n.job("kubelet", "direct", 10250, list(PATHS)), n.job("stranger", "default", 10250, ["/metrics"]),
            n.job("proxied", "proxied", n.port, [proxy + p for p in PATHS]), n.job("apiserver", "proxied", n.port, ["/metrics"]),
            {"job_name": "itself", "static_configs": [{"targets": ["127.0.0.1:9090"]}]}]}, f)
    n.server = subprocess.Popen(["prometheus", "--config.file", f.name, "--storage.tsdb.path", n.data + "/tsdb", "--log.level=warn",
                                 "--web.listen-address=127.0.0.1:9090"], env={"PATH": os.environ["PATH"]}, stdin=subprocess.DEVNULL)
    pods.until(n.readiness, lambda status: status == 200)
    pods.until(lambda: [(t["scrapePool"], t["lastError"]) for t in n.ask("targets")["activeTargets"] if t["health"] != "up"],
               lambda down: down == [("stranger", "server returned HTTP status 403 Forbidden")])


def panels_of_pods(n: Node) -> None:
    web = {"namespace": "default", "pod": "web"}
    for source in (CADVISOR + ',image!=""', 'job="proxied",id=~"/kubepods.*",container!="",container!="POD"', RESOURCE):
        n.shows(f"sum by (namespace, pod, container) (irate(container_cpu_usage_seconds_total{{{source}}}[5m]))", 1e-6, 2, **web, container="c")
        n.shows(f"sum by (namespace, pod) (container_memory_working_set_bytes{{{source}}})", 8e6, 64e6, **web)
        n.shows(f"container_start_time_seconds{{{source}}}", BEGAN - 1, time.time() + 60)
    for way in ("receive", "transmit"):
        n.shows(f'sum by (pod) (irate(container_network_{way}_bytes_total{{{CADVISOR},namespace="default"}}[5m]))', 100, 1e5, pod="web")
        n.shows(f'rate(container_network_{way}_packets_dropped_total{{{CADVISOR},image!=""}}[5m])', 0, 1, **web, interface="eth0")
    n.shows('increase(prober_probe_total{job="kubelet",result="successful"}[5m])', 1, 300, **web, probe_type="Readiness")
    n.shows('kubelet_volume_stats_available_bytes{job="kubelet"} / kubelet_volume_stats_capacity_bytes', 1e-6, 1, persistentvolumeclaim="data")


def panels_of_nodes(n: Node) -> None:
    n.shows(f'rate(container_cpu_usage_seconds_total{{{CADVISOR},id="/"}}[5m])', 1e-6, os.cpu_count() or 1)
    n.shows(f'container_memory_working_set_bytes{{{CADVISOR},id="/"}} / on (job, instance) machine_memory_bytes', 1e-6, 1)
    n.shows(f"node_memory_working_set_bytes{{{RESOURCE}}} / on (job, instance) machine_memory_bytes", 1e-6, 1)
    n.shows('sum(kubelet_running_pods{job="kubelet"} * on (job, instance) group_left (node) kubelet_node_name)', 1, 1)
    n.shows('histogram_quantile(0.99, kubelet_pod_start_duration_seconds_bucket{job="kubelet"})', 1e-3, 300)
    n.shows('kubelet_runtime_operations_total{job="kubelet",operation_type="start_container"}', 1, 1)
    n.shows('histogram_quantile(0.99, sum by (le) (rate(apiserver_request_duration_seconds_bucket{verb="POST"}[5m])))', 1e-6, 60)
    for job in ("kubelet", "apiserver"):
        n.shows(f'rate(process_cpu_seconds_total{{job="{job}"}}[5m])', 1e-9, 2)
        n.shows(f'process_start_time_seconds{{job="{job}"}}', BEGAN - 1, time.time() + 60)


def panels_of_the_control_plane(n: Node) -> None:
    n.k("run", "huge", "--image=none", "--overrides", json.dumps({"spec": {"nodeSelector": {"no": "where"}}}))
    n.shows('scheduler_schedule_attempts_total{job="apiserver",result="scheduled"}', 1, 1, profile="default-scheduler")
    n.shows('scheduler_pending_pods{job="apiserver"} > 0', 1, 1, queue="unschedulable")
    n.shows('scheduler_unschedulable_pods{job="apiserver"} > 0', 1, 1, plugin="NodeAffinity")
    for family in ("scheduler_scheduling_attempt", "scheduler_scheduling_algorithm", "scheduler_pod_scheduling_sli", "apiserver_request_sli",
                   "workqueue_queue", "workqueue_work", "rest_client_request"):
        n.shows(f'sum({family}_duration_seconds_sum{{job="apiserver"}})', 1e-9, 3600)
        n.shows(f'histogram_quantile(0.99, sum by (le) ({family}_duration_seconds_bucket{{job="apiserver"}}))', 1e-9, 300)
    n.shows('sum(apiserver_request_sli_duration_seconds_bucket{verb="POST",resource="pods",subresource="",le="+Inf"})', 2, 100)
    n.shows('sum(workqueue_adds_total{job="apiserver"})', 10, 1e5)
    n.shows('sum(workqueue_depth{job="apiserver"})', 0, 0)
    n.shows('max(aggregator_unavailable_apiservice{job="apiserver"})', 0, 0)
    for job in ("kubelet", "apiserver"):
        n.shows(f'sum(rest_client_requests_total{{job="{job}",code=~"2.."}})', 10, 1e5)
        n.shows(f'process_resident_memory_bytes{{job="{job}"}}', 1e6, 4e9)
        n.shows(f'process_open_fds{{job="{job}"}} / process_max_fds', 1e-9, 0.5)


def panels_of_the_proxy(n: Node) -> None:
    pods.label(n, "pod", "web", {"app": "served"})
    n.k("expose", "pod", "web", "--port=80")
    for family in ("sync_proxy_rules", "network_programming"):
        n.shows(f'histogram_quantile(0.99, kubeproxy_{family}_duration_seconds_bucket{{job="kubelet"}})', 1e-9, 300)
    n.shows('kubeproxy_sync_proxy_rules_last_timestamp_seconds{job="kubelet"}', BEGAN, time.time() + 60)


def no_sample_was_dropped(n: Node) -> None:
    n.shows('sum({__name__=~"prometheus_target_scrapes_sample_(duplicate_timestamp|out_of_order|out_of_bounds)_total"})', 0, 0)


if __name__ == "__main__":
    host_node.enter_namespace()
    node = Node()
    try:
        sys.exit(steps.run([targets_are_up_for_the_account_that_may_read, panels_of_pods, panels_of_nodes,
                            panels_of_the_control_plane, panels_of_the_proxy, no_sample_was_dropped], node))
    finally:
        if node.server:
            node.server.kill()
            node.server.wait()
        node.stop()
        shutil.rmtree(node.data, ignore_errors=True)

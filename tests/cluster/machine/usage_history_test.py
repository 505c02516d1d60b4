#!/usr/bin/env python3
# timeout: 600
"""Usage history and costs over time, on three real control plane nodes. Needs root."""

import http.client
import json
import os
import re
import ssl
import subprocess
import sys
from datetime import datetime
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import pods  # noqa: E402
from control import certificates, expect  # noqa: E402
from waiting import DEADLINE  # noqa: E402

API = "/apis/machine.keelson.dev/v1alpha1"
NODES = ("node1", "node2", "node3")


def raw(h: hosts.Hosts, server: str, path: str) -> pods.Object:
    return dict(json.loads(h.api(server).text(path)))


def memory(h: hosts.Hosts, server: str) -> dict[int, int]:
    """The measured points of node1, by time."""
    history = raw(h, server, API + "/nodeusages/node1?window=1h")["history"]
    start = int(datetime.fromisoformat(history["start"]).timestamp())
    pods.same((len(history["memoryBytes"]), history["memoryBytes"][0]), (60, -1))
    return {start + i * history["stepSeconds"]: value for i, value in enumerate(history["memoryBytes"]) if value > 0}


def every_server(h: hosts.Hosts) -> None:
    pods.boot(h)
    pods.until(lambda: h.api().text("/readyz?verbose"), lambda text: "3 of 3 voting" in text)
    for server in NODES:
        pods.until(lambda: h.api(server).table("nodeusages"),
                   lambda table: len(re.findall(r"node\d +0 +\d+m +[1-9]\d*Mi +[1-9]\d*Mi +[\d.]+% ", table)) == 3)
        expect(memory(h, server), f"{server} has no history")
    expect("-1 where nothing was measured" in " ".join(pods.kubectl(h, "explain", "nodeusage.history").split()), "explain")


def restart(h: hosts.Hosts) -> None:
    claim = pods.thing("PersistentVolumeClaim", "data", spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
    pods.apply(h, claim, pods.pod("web", "head -c 1048576 /dev/urandom >/v/f; touch /v/done; while :; do ls -R /bin >/dev/null; sleep 0.05; done",
                                  {"persistentVolumeClaim": {"claimName": "data"}},
                                  nodeName=None, nodeSelector={"kubernetes.io/hostname": "node2"}))
    pods.wait_ready(h, "web")
    pods.until(lambda: pods.inside(h, "web", "ls /v"), lambda names: "done" in names)
    before = memory(h, "node1")
    h.stop("node1")
    expect(os.listdir(h.host("node1").data + "/store/usage"), "no file")
    pods.until(lambda: memory(h, "node3"), bool)
    h.start("node1")
    after = memory(h, "node1")
    expect(before.keys() <= after.keys(), f"{before} became {after}")


def namespace(h: hosts.Hosts) -> None:
    usage = pods.until(lambda: pods.get(h, "namespaceusage", "default"),
                       lambda usage: "volumes" in usage and usage["current"]["cpuMillicores"] > 0, 150)
    (volume,) = usage["volumes"]
    expect(volume["name"] == "data" and 0 < volume["usedBytes"] <= volume["capacityBytes"], volume)
    pods.kubectl(h, "create", "rolebinding", "view", "--clusterrole=view", "--user=viewer")
    table = pods.kubectl(h, "--as=viewer", "get", "namespaceusages")
    expect(re.search(r"default +1 +\d+m +\d+Mi +1 ", table), table)
    expect("CPU(cores)" in pods.kubectl(h, "--as=viewer", "top", "pods"), "kubectl top")
    for words, refusal in ((["nodeusages"], "Forbidden"), (["namespaceusages", "-A"], "Forbidden"),
                           (["namespaceusage", "kube-system"], "NotFound")):
        said = pods.kubectl(h, "--as=viewer", "get", *words, check=False)
        expect(refusal in said, said)
    metrics = raw(h, "node1", "/apis/metrics.k8s.io/v1beta1/namespaces/default/pods?fieldSelector=spec.nodeName=node2&machine=true")
    expect(metrics["items"] and "volumes" not in metrics, metrics)


def directory(h: hosts.Hosts) -> None:
    h.stop("node2")  # its kubelet may have measured before the file was written
    h.start("node2")
    for server in ("node3", "node1"):  # a start takes a sample; the first one begins the walk
        h.stop(server)
        h.start(server)
    usage = pods.until(lambda: pods.get(h, "namespaceusage", "default"), lambda usage: "directoryBytes" in str(usage), 150)
    expect(1 << 20 <= usage["volumes"][0]["directoryBytes"] < 2 << 20, usage)


def costs(h: hosts.Hosts) -> None:
    table = pods.kubectl(h, "get", "costs", "--field-selector", "by=node,window=1h")
    expect(re.search(r"TOTAL +MEASURED", table) and re.search(r"node1 .* [1-9]\d*\.\d%", table), table)
    row = pods.get(h, "costs", fieldSelector="window=7d")["items"][0]
    expect(float(row["accumulated"]["total"]) > 0 and row["window"]["measuredSeconds"] >= 60, row)


def seats(h: hosts.Hosts) -> None:
    """With several members, a request waits for the store before it is passed to the kubelet."""
    for server in NODES:
        h.api(server).list("costs")
        pods.until(lambda: re.findall(r'current_executing_\w+{.*"workload-high".*} (\d+)',
                                      h.api(server).text("/metrics")), lambda counts: set(counts) == {"0"})


def descriptors(h: hosts.Hosts) -> None:
    """The runtime's counters reach the kubelet as a file descriptor."""
    crt, key, ca = certificates(h.kubeconfig("node1"), h.dir)
    context = ssl.create_default_context(cafile=ca)
    context.load_cert_chain(crt, key)
    kubelet = http.client.HTTPSConnection(h.host("node2").address, 10250, context=context, timeout=DEADLINE)

    def metrics() -> str:
        kubelet.request("GET", "/metrics/resource")
        return kubelet.getresponse().read().decode()

    def set_limit(files: str) -> None:  # as its user, because root may lack CAP_SYS_RESOURCE
        subprocess.run(["prlimit", f"--pid={pid}", f"--nofile={files}:"], user=int(status["Uid"]), group=int(status["Gid"]), check=True)

    pid = h.roles("node2")["node"]
    status = dict(re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{pid}/status").read_text()))
    pods.until(metrics, lambda text: 'pod="web"' in text)
    set_limit("0")
    starved = metrics()
    set_limit("1024")
    expect("too many open files" in starved, starved)
    expect('pod="web"' in metrics(), "the kubelet has lost the runtime")


def turned_off(h: hosts.Hosts) -> None:
    h.stop("node3")
    h.write_config("node3", h.join_text("node3") + "monitoring: {history: false}\n")
    h.start("node3")
    said = h.kubectl("node3", "get", "costs", "--field-selector", "window=1h", check=False)
    expect("turned off on node3" in said, said)
    expect("__idle__" in h.kubectl("node3", "get", "costs"), "no current costs")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(3, control=3), [
        ("every API server has the usage of every node", every_server),
        ("history survives a restart and a leader change", restart),
        ("a viewer sees the usage and volumes of their namespace, and no other", namespace),
        ("a local volume without a quota has the size of its directory", directory),
        ("costs accumulate over a window", costs),
        ("requests for kubelets give back their seats and deadlines", seats),
        ("a kubelet that is out of file descriptors keeps its link to the runtime", descriptors),
        ("monitoring.history turns it off", turned_off),
    ]))

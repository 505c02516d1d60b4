#!/usr/bin/env python3
"""A worker with upstream's kubelet, kube-proxy and containerd joins by `kubeadm join`: docs/install/kubeadm-workers.md."""
import os
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import first_app  # noqa: E402
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, get, inside, kubectl, pod, same, thing, until, wait_ready  # noqa: E402
from steps import Skip  # noqa: E402
from upstream_worker import BUSYBOX, NAME, Worker, find_programs  # noqa: E402

MACHINE_API = "machine.keelson.dev/v1alpha1"
workers: list[Worker] = []


def joins(h: hosts.Hosts) -> None:
    boot(h)
    workers.append(Worker(h))
    workers[0].join()


def services_and_dns(h: hosts.Hosts) -> None:
    for name, image in ("node1", "busybox:latest"), (NAME, BUSYBOX):
        apply(h, pod(name, "hostname | tee /tmp/index.html; exec httpd -f -h /tmp", container={"image": image}, nodeName=name),
              thing("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}]}))
    wait_ready(h, "node1", NAME)
    for client, server in ("node1", NAME), (NAME, "node1"):
        until(lambda: inside(h, client, f"timeout 8 wget -qO- http://{server}"), f"{server}\n".__eq__)
    same(h.api().logs(NAME), NAME + "\n")
    # A process of the machine has the node's address.
    until(lambda: workers[0].run("busybox nslookup -type=a kubernetes.default.svc.cluster.local 10.96.0.10"),
          lambda said: "10.96.0.1\n" in said)


def top(h: hosts.Hosts) -> None:
    until(lambda: get(h, "nodes.metrics.k8s.io", NAME)["usage"], lambda usage: usage["cpu"] != "0n")
    rows = kubectl(h, "top", "nodes")
    expect(NAME in rows and "unknown" not in rows, rows)
    expect("did not report" not in (said := kubectl(h, "top", "pods", "-A", check=False)), said)


def nothing_waits_for_it(h: hosts.Hosts) -> None:
    preference = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}]}
    apply(h, thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
          pod("data", volume={"persistentVolumeClaim": {"claimName": "data"}}, nodeName="", affinity={"nodeAffinity": {
              "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": preference}]}}))
    wait_ready(h, "data")
    apply(h, thing("NodeConfiguration", "all", MACHINE_API, spec={"config": {"dns": {"cache_seconds": 20}}}))
    until(lambda: get(h, "nodeconfiguration", "all")["status"]["phase"], "Applied".__eq__)


def runs_a_first_app(h: hosts.Hosts) -> None:
    """It has neither local volumes nor an ingress proxy of its own."""
    first_app.make_image(Path(h.dir, "first-app.tar"))
    workers[0].load("first-app")
    workers[0].run("install -d -o 1000 /var/lib/app")
    apply(h, thing("PersistentVolume", "app", spec={"storageClassName": "manual", "accessModes": ["ReadWriteOnce"],
                                                    "capacity": {"storage": "8Mi"}, "hostPath": {"path": "/var/lib/app"}}))
    first_app.check("docs/install/kubeadm-workers.md", h.kubeconfig("node1"), h.host("node1").address, NAME, load=False,
                    storageClassName="manual")


if __name__ == "__main__":
    try:
        if not os.environ.get("HOST_NODE_NAMESPACE"):  # in there, nothing can be fetched
            find_programs()
    except Skip as why:
        print(f"ok upstream's worker # SKIP {why}")
        sys.exit(0)
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1), [
        ("it joins and becomes Ready", joins),
        ("its pods have Services, DNS, logs and exec", services_and_dns),
        ("kubectl top shows it", top),
        ("a claim and a NodeConfiguration do not wait for it", nothing_waits_for_it),
        ("it runs a first app", runs_a_first_app),
    ]))

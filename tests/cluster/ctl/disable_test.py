#!/usr/bin/env python3
"""What `disable` does to a control plane, and addresses that are pinned for other load balancers.
tests/cluster/node/disable_test.py has the nodes' side."""

import json
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import control  # noqa: E402
from control import Control, expect  # noqa: E402
from pods import Object, annotate, events, pod, same, thing, until, wait_event  # noqa: E402

METRICS = "v1beta1.metrics.k8s.io"
MACHINE = "machine.keelson.dev/v1alpha1"
POD = pod("p", nodeName="")


def restart(c: Control, *options: str) -> None:
    c.stop()
    c.options = options
    c.start()


def config_file(c: Control, text: str) -> str:
    path = pathlib.Path(c.data, "keelson.yaml")
    path.write_text(text)
    return str(path)


def controllers(c: Control) -> set[str]:
    return set(re.findall(r'^workqueue_depth\{name="([^"]+)"', c.api.text("/metrics"), re.M))


def defaults(c: Control) -> list[bool]:
    return [bool(c.api.find("service", "kube-dns", "kube-system")), bool(c.api.find("storageclass", "local"))]


def typos_are_refused(c: Control) -> None:
    c.start()
    data = os.path.join(c.data, "unused")
    for words in (["--disable", "dns,coredns"], ["--config", config_file(c, "disable: [coredns]\n")]):
        run = subprocess.run([control.KEELSON, "run", "--role", "control", "--data", data, *words], capture_output=True, text=True, timeout=60)
        expect(run.returncode == 2 and "expected dns, metrics-api, service-proxy," in run.stderr, run)
    refused(c, {"config": {"disable": ["configuration-controller"]}}, "disable[0]")
    refused(c, {"config": {"disable": ["dns"]}, "nodeName": "a"}, "same on all")


def refused(c: Control, spec: Object, message: str) -> None:
    text = json.dumps(thing("NodeConfiguration", "bad", MACHINE, spec=spec))
    status, _, body = c.request("POST", f"/apis/{MACHINE}/nodeconfigurations", text, content_type="application/json")
    expect(status == 422 and message in body.decode(), body)


def metrics_has_no_api_service(c: Control) -> None:
    until(lambda: c.api.find("apiservice", "v1alpha1.machine.keelson.dev"))
    expect(not c.api.find("apiservice", METRICS) and "PodMetrics" in c.api.text("/apis/metrics.k8s.io/v1beta1"), "served, without one")
    former = thing("APIService", METRICS, "apiregistration.k8s.io/v1",
                   spec={"group": "metrics.k8s.io", "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100})
    former["metadata"]["labels"] = {"kube-aggregator.kubernetes.io/automanaged": "onstart"}
    c.api.create(former)
    restart(c)
    until(lambda: not c.api.find("apiservice", METRICS))


def balancer(c: Control, name: str, annotations: Object, **spec: object) -> None:
    service = thing("Service", name, spec={"type": "LoadBalancer", "ports": [{"port": 80}], **spec})
    service["metadata"]["annotations"] = annotations
    c.api.create(service)


def addresses(c: Control, name: str) -> list[str]:
    return [entry["ip"] for entry in c.api.get("service", name)["status"]["loadBalancer"].get("ingress", [])]


def wait_address(c: Control, name: str, *wanted: str) -> None:
    until(lambda: addresses(c, name), lambda got: got == list(wanted))


def pins_apply_or_warn(c: Control) -> None:
    c.api.create(thing("AddressPool", "lan", MACHINE, spec={"addresses": ["192.0.2.10-192.0.2.99"]}))
    for i, key in enumerate(("lbipam.cilium.io/ips", "io.cilium/lb-ipam-ips", "kube-vip.io/loadbalancerIPs")):
        balancer(c, f"pin{i}", {key: f"192.0.2.5{i}"}, **({"loadBalancerIP": "192.0.2.52"} if i == 2 else {}))
        wait_address(c, f"pin{i}", f"192.0.2.5{i}")
    annotate(c, "service", "pin0", {"lbipam.cilium.io/ips": "192.0.2.60"})
    wait_address(c, "pin0", "192.0.2.60")
    for i, value in enumerate(("198.51.100.1", "192.0.2.51", "192.0.2.70,192.0.2.71", "2001:db8::1", "soon")):
        balancer(c, f"bad{i}", {"lbipam.cilium.io/ips": value})
        wait_event(c, f"bad{i}", "Warning")
        same(addresses(c, f"bad{i}"), [])
    balancer(c, "earlier", {})
    had = until(lambda: addresses(c, "earlier"))
    annotate(c, "service", "earlier", {"lbipam.cilium.io/ips": "192.0.2.80"})
    wait_event(c, "earlier", "Warning PinnedAddressIgnored")
    same(addresses(c, "earlier"), had)
    c.api.patch("service", "earlier", {"spec": {"loadBalancerIP": "192.0.2.80"}})
    wait_address(c, "earlier", "192.0.2.80")
    expect("Warning" not in events(c, "pin0"), events(c, "pin0"))


def parts_go_and_return(c: Control) -> None:
    balancer(c, "theirs", {}, loadBalancerClass="example.com/other")
    c.api.patch("service", "theirs/status", {"status": {"loadBalancer": {"ingress": [{"ip": "198.51.100.9"}]}}})
    c.api.create(thing("Gateway", "own", "gateway.networking.k8s.io/v1", spec={
        "gatewayClassName": "keelson", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]}))

    def of_gateway() -> list[bool]:
        return [bool(c.api.list("services", labelSelector="ingress.keelson.dev/dedicated-address")), bool(c.api.find("gatewayclass", "keelson")),
                bool(c.api.list("secrets", "keelson-ingress")), bool(c.api.list("rolebindings", "keelson-ingress"))]
    until(of_gateway, all)
    c.api.create(thing("Ingress", "theirs", "networking.k8s.io/v1", spec={
        "ingressClassName": "other", "defaultBackend": {"service": {"name": "theirs", "port": {"number": 80}}}}))
    published = {"loadBalancer": {"ingress": [{"ip": "198.51.100.9"}]}}
    c.api.patch("ingress", "theirs/status", {"status": published})
    # The flag replaces the file's list.
    restart(c, "--config", config_file(c, "disable: [scheduler]\n"), "--disable", "dns,Local-Storage,metrics-api,load-balancers,ingress")
    until(lambda: defaults(c) + of_gateway(), lambda found: not any(found))
    wait_address(c, "pin0")
    same(addresses(c, "theirs"), ["198.51.100.9"])
    c.api.get("gateway", "own")
    same(c.api.get("ingress", "theirs")["status"], published)
    c.api.get("componentstatus", "scheduler")
    expect("metrics.k8s.io" not in c.api.text("/apis"), "in discovery")
    for path in ("", "/v1beta1", "/v1beta1/nodes", "/v1beta1/pods?fieldSelector=spec.nodeName%3Da&machine=true"):
        same(c.request("GET", "/apis/metrics.k8s.io" + path)[0], 404)
    same(c.api.call("GET", "/problems").get("items") or [], [])
    c.api.create(thing("StorageClass", "nas", "storage.k8s.io/v1", provisioner="example.com/nas"))
    restart(c)
    until(lambda: defaults(c) + of_gateway(), all)
    wait_address(c, "pin0", "192.0.2.60")
    same(c.api.get("storageclass", "local")["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"], "true")
    same(c.request("GET", "/apis/metrics.k8s.io/v1beta1/nodes")[0], 200)


def another_default_stays(c: Control) -> None:
    key = "storageclass.kubernetes.io/is-default-class"
    restart(c, "--disable", "local-storage")
    until(lambda: not c.api.find("storageclass", "local") and not c.api.find("configmap", "keelson-defaults", "kube-system"))
    annotate(c, "storageclass", "nas", {key: "true"})
    restart(c)
    same(until(lambda: c.api.find("storageclass", "local"))["metadata"]["annotations"][key], "false")
    c.api.delete("storageclass", "nas")


def users_objects_stay(c: Control) -> None:
    c.api.patch("service", "kube-dns", {"spec": {"selector": {"app": "coredns"}}}, "kube-system")
    c.api.delete("storageclass", "local")
    c.api.create(thing("StorageClass", "local", "storage.k8s.io/v1", provisioner="machine.keelson.dev/local"))
    restart(c, "--config", config_file(c, "disable: [dns, local-storage]\n"))
    until(lambda: not c.api.find("configmap", "keelson-defaults", "kube-system"))
    same(defaults(c), [True, True])


def other_volumes_bind(c: Control) -> None:
    common = {"storageClassName": "", "accessModes": ["ReadWriteOnce"]}
    c.api.create(thing("PersistentVolume", "static", spec={**common, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/mnt/unused"}}))
    c.api.create(thing("PersistentVolumeClaim", "static", spec={**common, "resources": {"requests": {"storage": "1Gi"}}}))
    until(lambda: c.api.get("persistentvolume", "static")["status"]["phase"] == "Bound")
    c.api.delete("persistentvolumeclaim", "static")
    until(lambda: c.api.get("persistentvolume", "static")["status"]["phase"] == "Released")


def single_controllers(c: Control) -> None:
    """Every listed name stops a controller, and together they leave only those of the machines and of parts."""
    keys = subprocess.check_output([control.KEELSON, "config", "keys"], text=True)
    names = re.findall(r"`([a-z-]+)`", keys.split("for one of:")[1].split("\n")[0])
    restart(c)
    everything = until(lambda: controllers(c))
    restart(c, "--disable", "deployment-controller")
    same(len(everything - until(lambda: controllers(c))), 1)
    restart(c, "--disable", ",".join([*(f"{name}-controller" for name in names), "dns", "ingress", "network-policy", "local-storage"]))
    left = until(lambda: controllers(c))
    expect(len(everything - left) >= len(names) + 3, everything - left)
    restart(c, "--disable", "controllers,scheduler")
    same(until(lambda: controllers(c)), left - {"load-balancer"})


def only_the_api_server(c: Control) -> None:
    same([s["metadata"]["name"] for s in c.api.list("componentstatuses")], ["etcd-0"])
    expect("scheduler_pending_pods" not in c.api.text("/metrics"), "a scheduler runs")
    c.api.create(thing("Namespace", "suite"))
    c.api.create({**POD, "metadata": {"name": "p", "namespace": "suite"}})
    c.api.text("/readyz")
    restart(c)
    until(lambda: c.api.find("serviceaccount", "default", "suite"))
    wait_event(c, "p", "FailedScheduling")


if __name__ == "__main__":
    control.run(Control(), [
        ("a wrong name is refused with the valid ones", typos_are_refused),
        ("the metrics API has no APIService in a chart's way, and that of an earlier release goes", metrics_has_no_api_service),
        ("Cilium's and kube-vip's annotations give their address, or a warning", pins_apply_or_warn),
        ("disabled parts lose their objects and addresses, and get them back", parts_go_and_return),
        ("the class local returns without taking the place of another default", another_default_stays),
        ("an edited or replaced default object stays", users_objects_stay),
        ("without local storage, other volumes are bound and released", other_volumes_bind),
        ("each controller has a name, and `controllers` is all of them", single_controllers),
        ("without controllers and scheduler the API accepts pods, and they catch up later", only_the_api_server),
    ])

#!/usr/bin/env python3
"""A cluster with its own CIDRs, domain and NodePort range, on a LAN inside the default Service CIDR:
docs/networking/cluster-cidrs.md."""

import base64
import ipaddress
import json
import os
import socket
import ssl
import subprocess
import sys
from pathlib import Path
from typing import Any

TESTS = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TESTS / "lib"))
import beds  # noqa: E402
import control  # noqa: E402
import hosts  # noqa: E402
from api_client import ALL_NAMESPACES, ApiError  # noqa: E402
from control import expect  # noqa: E402
from pods import events, get, inside, wait_ready  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

VALUES = {"pod_cidr": "172.20.0.0/16", "pod_cidr_ipv6": "fd00:20::/64", "service_cidr": "172.21.0.0/28",
          "service_cidr_ipv6": "fd00:21::/112", "node_cidr_mask_size": 25, "node_cidr_mask_size_ipv6": 80,
          "node_port_range": "10249-10251", "domain": "k8s.example"}
SECTION = f"cluster: {json.dumps(VALUES)}\n"
FOUNDER, WORKER, MEMBER = "node1", "node2", "node3"
Json = dict[str, Any]


def create(h: hosts.Hosts, version: str, kind: str, name: str, spec: Json) -> str:
    """The object as JSON, or why it is refused."""
    body = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}
    try:
        return json.dumps(h.api().create(body))
    except ApiError as e:
        return e.message


def service(h: hosts.Hosts, name: str, port: Json | None = None, **spec: Any) -> str:
    return create(h, "v1", "Service", name, {"ports": [{"port": 80, **(port or {})}], **spec})


def logs(h: hosts.Hosts, node: str, text: str) -> None:
    retry(lambda: expect(text in h.log(node, 1000), f"{node} does not log {text}"))


def warns(h: hosts.Hosts, reason: str, text: str) -> None:
    until(lambda: events(h, type="Warning", reason=reason), lambda said: text in said)


def in_pod(h: hosts.Hosts, command: str, text: str) -> None:
    until(lambda: inside(h, "web", f"exec 2>&1; {command}; true"), lambda said: text in said, what=command)


def restart(h: hosts.Hosts, node: str, config: str, wait: bool = True) -> None:
    if h.host(node).running:
        h.stop(node)
    h.write_config(node, config)
    h.start(node, wait)


def founder_config(h: hosts.Hosts, section: str) -> str:
    return f"endpoint: {h.host(FOUNDER).api}\n{section}"


def overlap(h: hosts.Hosts) -> None:
    """with the defaults, a node on a LAN in the Service CIDR registers and names the remedy"""
    h.lay_network()
    restart(h, FOUNDER, founder_config(h, ""))
    warns(h, "ClusterCIDROverlap", "the subnet 10.100.5.0/24 of eth0 overlaps the Service CIDR 10.96.0.0/12")
    logs(h, FOUNDER, "create the cluster again with another cluster.service_cidr")
    expect(get(h, "node", FOUNDER)["status"]["addresses"][0]["address"] == h.host(FOUNDER).address, "its address")


def change(h: hosts.Hosts) -> None:
    """a cluster keeps its values when keelson.yaml changes, and says so"""
    restart(h, FOUNDER, founder_config(h, SECTION))
    warns(h, "ClusterConfigurationMismatch",
          "cluster.pod_cidr is 172.20.0.0/16 in keelson.yaml, but the cluster was created with 10.244.0.0/16: remove or correct")
    expect(json.loads(h.api().text("/cluster-network"))["service_cidr"] == "10.96.0.0/12", "changed")
    expect(json.loads(service(h, "kept"))["spec"]["clusterIP"].startswith("10."), "a Service")


def creation(h: hosts.Hosts) -> None:
    """a new cluster has the values in its objects, its certificate and its tokens"""
    h.stop(FOUNDER)
    subprocess.run(["rm", "-r", h.host(FOUNDER).data], check=True)
    h.start(FOUNDER)
    h.admit(h.token)
    beds.wait_kubelets(h.api())
    expect(json.loads(h.api().text("/cluster-network")) == VALUES, "the values")
    expect(get(h, "service", "kubernetes")["spec"]["clusterIP"] == "172.21.0.1", "the API's address")
    expect(get(h, "service", "kube-dns", "kube-system")["spec"]["clusterIP"] == "172.21.0.10", "that of DNS")
    expect(get(h, "servicecidr", "kubernetes")["spec"]["cidrs"] == ["172.21.0.0/28", "fd00:21::/112"], "the ServiceCIDR")
    context = ssl.create_default_context(cadata=h.api().text("/trust-bundle"))
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    for name in ("172.21.0.1", "kubernetes.default.svc.k8s.example"):
        context.wrap_socket(socket.create_connection((h.host(FOUNDER).address, 6443), DEADLINE), server_hostname=name).close()
    claims = json.loads(base64.urlsafe_b64decode(h.kubectl(FOUNDER, "create", "token", "default").split(".")[1] + "=="))
    expect([claims["iss"]] == claims["aud"] == ["https://kubernetes.default.svc.k8s.example"], claims)
    refusal = create(h, "machine.keelson.dev/v1alpha1", "NodeConfiguration", "a",
                     {"nodeName": "none", "config": {"network": {"addresses": ["172.20.9.9/24"]}}})
    expect("spec.config.network.addresses" in refusal and "pods (172.20.0.0/16)" in refusal, refusal)


def old_release(h: hosts.Hosts) -> None:
    """a node of release 0.1.0 is told to upgrade"""
    def response(agent: str) -> str:
        return subprocess.run(["curl", "-sk", "--noproxy", "*", "-A", agent,
                               f"https://{h.host(FOUNDER).api}/api/v1/namespaces/kube-public/configmaps/cluster-info"],
                              capture_output=True, text=True, check=True).stdout
    expect("upgrade this node" in response("keelson-join") and "kubeconfig" in response("keelson-join/1"), response("keelson-join"))
    if "RELEASE_BUILD" not in os.environ:
        return
    current, h.binary = h.binary, os.path.join(h.dir, "released")
    try:
        subprocess.run(["cp", os.path.join(os.environ["RELEASE_BUILD"], "keelson"), h.binary], check=True)
        restart(h, WORKER, h.join_text(WORKER), wait=False)
        logs(h, WORKER, "release 0.1.0 cannot use this cluster's CIDRs, domain and NodePort range: upgrade this node")
        h.stop(WORKER)
        h.wipe(WORKER)
    finally:
        h.binary = current


def worker(h: hosts.Hosts) -> None:
    """a worker that disagrees does not join; one that says nothing learns the values"""
    restart(h, WORKER, h.join_text(WORKER) + "cluster: {domain: cluster.local}\n", wait=False)
    logs(h, WORKER, "does not join: cluster.domain is cluster.local in keelson.yaml, but the cluster was created with k8s.example")
    expect("NotFound" in h.kubectl(FOUNDER, "get", "node", WORKER, check=False), "it has registered")
    restart(h, WORKER, h.join_text(WORKER))
    expect(get(h, "node", WORKER)["spec"]["podCIDRs"] == ["172.20.0.128/25", "fd00:20:0:0:1::/80"], get(h, "node", WORKER)["spec"])


def pods(h: hosts.Hosts) -> None:
    """a worker's pod has its addresses and search domains from them, and reaches DNS and the API"""
    beds.load_images(h.binary, h.kubeconfig(FOUNDER))
    create(h, "v1", "Pod", "web", {"nodeName": WORKER, "terminationGracePeriodSeconds": 1, "containers": [
        {"name": "c", "image": "busybox:latest", "imagePullPolicy": "Never",
         "command": ["sh", "-c", "echo served >/tmp/index.html; exec httpd -f -p 80 -h /tmp"]}]})
    in_pod(h, "cat /etc/resolv.conf", "search default.svc.k8s.example svc.k8s.example k8s.example")
    in_pod(h, "nslookup -type=a kubernetes.default.svc.k8s.example", "Address: 172.21.0.1\n")
    in_pod(h, "nc -w 5 172.21.0.1 443 </dev/null && echo connected", "connected")
    wait_ready(h, "web")
    four, six = (ipaddress.ip_address(a["ip"]) for a in get(h, "pod", "web")["status"]["podIPs"])
    expect(four in ipaddress.ip_network("172.20.0.128/25") and six in ipaddress.ip_network("fd00:20:0:0:1::/80"), (four, six))
    for url in (f"http://{four}/", f"http://[{six}]/"):
        retry(lambda: expect("served" in h.inside(FOUNDER, "curl", "-sgm5", "--noproxy", "*", url, check=False).stdout, url))


def node_ports(h: hosts.Hosts) -> None:
    """node ports come from the range, without the ports of the nodes themselves"""
    expect("The range of valid ports is 10249-10251" in service(h, "p", {"nodePort": 30000}, type="NodePort"), "30000")
    expect("used by the nodes themselves" in service(h, "p", {"nodePort": 10250}, type="NodePort"), "the kubelet's port")
    given = {json.loads(service(h, name, type="NodePort"))["spec"]["ports"][0]["nodePort"] for name in ("p1", "p2")}
    expect(given == {10249, 10251} and "range is full" in service(h, "p3", type="NodePort"), given)


def service_cidrs(h: hosts.Hosts) -> None:
    """an added ServiceCIDR is allocated from, served, resolved in reverse, and kept while it is used"""
    many = [{"apiVersion": "v1", "kind": "Service", "metadata": {"name": f"s{n}"}, "spec": {"ports": [{"port": 1}]}} for n in range(10)]
    h.kubectl(FOUNDER, "create", "--validate=false", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": many}))
    used = {s["spec"]["clusterIP"] for s in get(h, "services", namespace=ALL_NAMESPACES)["items"]}
    expect(used == {f"172.21.0.{n}" for n in range(1, 15)} and "range is full; add a ServiceCIDR" in service(h, "web"), used)
    create(h, "networking.k8s.io/v1", "ServiceCIDR", "more", {"cidrs": ["172.22.0.0/30"]})
    for outside in ("172.22.0.0", "172.22.0.3", "172.22.0.4"):
        expect("The range of valid IPs is 172.21.0.0/28, 172.22.0.0/30" in service(h, "x", clusterIP=outside), outside)
    ips = json.loads(service(h, "web", selector={"app": "web"}, ipFamilyPolicy="RequireDualStack"))["spec"]["clusterIPs"]
    expect(ips[0] in ("172.22.0.1", "172.22.0.2") and ips[1].startswith("fd00:21::"), ips)
    in_pod(h, f"timeout 5 wget -qO- http://{ips[0]}/", "served")
    in_pod(h, f"nslookup {ips[0]}", "web.default.svc.k8s.example")
    create(h, "networking.k8s.io/v1", "ServiceCIDR", "wide", {"cidrs": ["172.23.0.0/24"]})
    service(h, "wide", clusterIP="172.23.0.9")
    in_pod(h, "nslookup -type=ptr 0.23.172.in-addr.arpa. && echo exists", "exists")
    h.api().delete("service", "wide")
    h.api().delete("servicecidr", "wide")
    retry(lambda: expect(get(h, "servicecidr", "more")["metadata"].get("finalizers"), "no finalizer"))
    h.api().delete("servicecidr", "more", wait=False)
    retry(lambda: expect(get(h, "servicecidr", "more")["status"]["conditions"][0]["reason"] == "Terminating", "ready"))
    expect("range is full" in service(h, "late"), "a ServiceCIDR that is being deleted is allocated from")
    h.api().delete("service", "web")
    retry(lambda: expect(not h.api().find("servicecidr", "more"), "it stays"))


def overlapping_service_cidrs(h: hosts.Hosts) -> None:
    """a ServiceCIDR that overlaps the pod CIDR or a node's address is reported, and gives no address"""
    for name, cidr, address, other in (("pods", "172.20.0.0/24", "172.20.0.130", "the pod CIDR"),
                                       ("lan", f"{hosts.NETWORK}.0/24", h.host(WORKER).address, "the address of a node")):
        create(h, "networking.k8s.io/v1", "ServiceCIDR", name, {"cidrs": [cidr]})
        warns(h, "Overlap", f"{cidr} overlaps {other}")
        retry(lambda: expect([c["reason"] for c in get(h, "servicecidr", name)["status"].get("conditions", [])] == ["Overlap"], name))
        expect("not in the valid range" in service(h, name, clusterIP=address), f"{address} is given")
    h.api().delete("servicecidr", "pods", "lan")


def restore(h: hosts.Hosts) -> None:
    """a restored cluster has the values of the backup, and does not start if keelson.yaml has others"""
    backup, config = Path(h.dir, "backup"), Path(h.dir, "other.yaml")
    subprocess.run([h.binary, "backup", "--plain", "--kubeconfig", h.kubeconfig(FOUNDER), backup], check=True, capture_output=True)
    config.write_text("cluster: {node_port_range: 1-2}\n")
    for path in (Path(h.dir), backup):
        path.chmod(0o755)
    c = control.Control("--restore", str(backup), "--config", str(config))
    try:
        c.process = subprocess.Popen([*c.become, c.binary, "run", "--data", c.data, "--role", "control", "--listen",
                                      f"127.0.0.1:{c.port}", *c.options], stdin=subprocess.DEVNULL, stdout=c.log_file, stderr=c.log_file)
        retry(lambda: expect("does not start: cluster.node_port_range is 1-2" in c.console(), "no message"))
        c.stop()
        c.options = ()
        c.start()
        expect(json.loads(c.api.text("/cluster-network")) == VALUES, "the values")
    finally:
        c.stop()
        subprocess.run(["rm", "-r", c.data], check=True)


def reboot(h: hosts.Hosts) -> None:
    """a worker that reboots without the control plane has the values"""
    h.kill(WORKER)
    h.pause(FOUNDER)
    try:
        h.start(WORKER, wait=False)
        retry(lambda: expect("172.21.0.10:" in h.inside(WORKER, "ss", "-Hlnu").stdout, "DNS is not at its address"))
    finally:
        h.resume(FOUNDER)
    in_pod(h, "cat /etc/resolv.conf", "nameserver 172.21.0.10")
    expect(h.log(WORKER, 1000).count("the cluster has the pod CIDR") == 1, "it has learned them twice")


def member(h: hosts.Hosts) -> None:
    """a control plane node that disagrees does not become a member; one that says nothing learns the values"""
    h.controls.append(MEMBER)
    h.host(MEMBER).options = h.host(FOUNDER).options
    restart(h, MEMBER, h.join_text(MEMBER) + "cluster: {service_cidr: 172.23.0.0/16}\n", wait=False)
    logs(h, MEMBER, "cluster.service_cidr is 172.23.0.0/16 in keelson.yaml, but the cluster was created with 172.21.0.0/28")
    expect([m["metadata"]["name"] for m in get(h, "members")["items"]] == [FOUNDER], "it is a member")
    restart(h, MEMBER, h.join_text(MEMBER))
    expect(json.loads(h.api(MEMBER).text("/cluster-network")) == VALUES, "the values")
    retry(lambda: expect(get(h, "node", MEMBER)["spec"].get("podCIDR") == "172.20.1.0/25", "its pod CIDR"))


hosts.enter_namespace()
hosts.NETWORK = "10.100.5"
sys.exit(hosts.run(hosts.Hosts(3, control=1), [(step.__doc__, step) for step in (
    overlap, change, creation, old_release, worker, pods, node_ports, service_cidrs, overlapping_service_cidrs, restore, reboot, member)]))

#!/usr/bin/env python3
# guests: 2
# timeout: 2400
"""Two appliances get their addresses from a real DHCP server, which is replaced during a power cut."""

import json
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from lan import Dnsmasq, sh  # noqa: E402
from lan_guest import LanGuest, make_switch, run  # noqa: E402
from pods import same, until  # noqa: E402

TOKEN = "abcdef.0123456789abcdef"
NO_NTP = "network:\n  ntp: [192.0.2.99]\n"
switch = make_switch({0: "192.0.2.1/24"})
dhcp = Dnsmasq("lan", "192.0.2.20", "192.0.2.21")
founder, worker = LanGuest(switch, "founder", (1,)), LanGuest(switch, "worker", (2,))


def use_founder(network: str) -> str:
    """Points the kubeconfig to the address that the console shows."""
    pattern = rf"addresses +({network}\.\d+)"
    founder.wait(pattern + r"\D")
    address = str(re.findall(pattern, founder.console())[-1])
    name = founder.k("config", "view", "--minify", "-o", "jsonpath={.clusters[0].name}")
    founder.k("config", "set-cluster", name, f"--server=https://{address}:6443")
    return address


def formed() -> None:
    """a worker finds its control plane with only a token"""
    founder.configure(NO_NTP)
    founder.boot()
    founder.wait(r"Ready \d+")
    use_founder("192.0.2")
    founder.k("create", "--validate=false", "-f", "-", input=json.dumps({
        "apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": "bootstrap-token-abcdef", "namespace": "kube-system"},
        "stringData": {"token-id": TOKEN[:6], "token-secret": TOKEN[7:], "usage-bootstrap-authentication": "true",
                       "usage-bootstrap-signing": "true", "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token"}}))
    worker.configure(f"{NO_NTP}join:\n  token: {TOKEN}\n", with_ca=False)
    worker.boot()
    worker.wait(r"Ready \d+")
    founder.k("delete", "secret", "-n", "kube-system", "bootstrap-token-abcdef")


def lease_restarts() -> None:
    """the kubelet runs on when the DHCP client restarts and gets the same address"""
    def pid(role: str) -> str:
        found = re.search(rf"^ *(\d+) .*keelson: {role}\b", founder.inside("ps -o pid,args"), re.M)
        return found[1] if found else ""

    founder.start_inspector()
    node, lease, acks = pid("node"), pid("lease"), dhcp.log().count("DHCPACK")
    expect(node and lease, "the inspector does not see the processes")
    incidents.expect_kill("lease")
    founder.inside(f"kill -9 {lease}")
    until(lambda: dhcp.log().count("DHCPACK"), lambda now: now > acks)
    until(lambda: pid("lease"), lambda now: now not in ("", lease))
    same(pid("node"), node)


def renumbered() -> None:
    """both come back in the subnet of a new router, which gives them other host names, too"""
    global dhcp
    for guest in founder, worker:
        guest.kill()
    dhcp.stop()
    sh("ip addr flush dev lan; ip addr add 198.51.100.1/24 dev lan")
    dhcp = Dnsmasq("lan", "198.51.100.30", "198.51.100.31", "12,other-name")
    with incidents.allowed("(control|node) exited and is restarted"):
        for guest in founder, worker:
            guest.boot()
        address = use_founder("198.51.100")
        worker.wait(r"Ready \d+")
        cluster.retry(lambda: founder.k("get", "--raw", "/api/v1/nodes/worker/proxy/healthz"), 300, 3)
    nodes = until(lambda: {n["metadata"]["name"]: n["status"]["addresses"][0]["address"] for n in founder.get("/api/v1/nodes")["items"]},
                  lambda found: set(found.values()) == {"198.51.100.30", "198.51.100.31"}, 300)
    same(sorted(nodes), ["founder", "worker"])
    same(founder.get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")["endpoints"][0]["addresses"], [address])


run([founder, worker], [formed, lease_restarts, renumbered])

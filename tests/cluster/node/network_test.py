#!/usr/bin/env python3
"""The pods' network by its effect on packets. node1 and node2 share a link; node3 is on another one,
behind a router that knows nothing of pods. Needs root."""

import json
import os
import signal
import subprocess
import sys
import time
from typing import Any

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
import hosts  # noqa: E402
from control import expect  # noqa: E402

FAR = "10.93.0"
FAR_MTU = 1400
BIG_BYTES = 300000
# Answers /cgi-bin/who with its own name and the client's address, /big with many packets.
SERVER = f"""mkdir -p /tmp/cgi-bin; cd /tmp; head -c {BIG_BYTES} /dev/zero >big
printf '#!/bin/sh\\necho; echo $(hostname) $REMOTE_ADDR' >cgi-bin/who; chmod +x cgi-bin/who
httpd -p 0.0.0.0:8081; exec httpd -f -p 0.0.0.0:8080"""
Object = dict[str, Any]


class TwoLinks(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(3, control=1)
        self.ips: dict[str, str] = {}  # of pods and services

    def lay_network(self) -> None:
        super().lay_network()
        far = self.host("node3")
        far.address = f"{FAR}.13"
        hosts.ip("link", "set", far.link, "nomaster", "mtu", str(FAR_MTU))
        hosts.ip("addr", "add", f"{FAR}.1/24", "dev", far.link)
        for words in ("addr flush dev eth0", f"addr add {far.address}/24 dev eth0",
                      f"link set eth0 mtu {FAR_MTU}", f"route add default via {FAR}.1"):
            self.inside(far.name, "ip", *words.split())
        with open("/proc/sys/net/ipv4/ip_forward", "w") as f:
            f.write("1")

    def k(self, *words: str) -> str:
        return self.kubectl("node1", *words, timeout=60)

    def apply(self, *objects: Object) -> None:
        self.kubectl("node1", "apply", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def field(self, what: str, path: str) -> str:
        return self.k("get", what, "-o", f"jsonpath={{{path}}}")

    def shell(self, name: str, script: str) -> str:
        return self.k("exec", name, "--", "sh", "-c", script).strip()

    def ask(self, client: str, server: str, port: int = 8080) -> str:
        """"SERVER CLIENT-ADDRESS", or "" where no connection is made."""
        return self.shell(client, f"{get(self.ips[server], port, '/cgi-bin/who')} | tail -n 1")


def get(ip: str, port: int, path: str) -> str:
    return f"printf 'GET {path} HTTP/1.0\\r\\n\\r\\n' | nc -w 1 {ip} {port}"


def from_outside(ip: str, port: int | str, path: str = "/cgi-bin/who", *more: str) -> str:
    return subprocess.run(["curl", "-s", "--noproxy", "*", "--connect-timeout", "0.3", "-m", "20", *more,
                           f"http://{ip}:{port}{path}"], capture_output=True, text=True, check=False).stdout.strip()


def becomes(look: Any, wanted: object) -> None:
    def check() -> None:
        seen = look()
        expect(seen == wanted, f"line {look.__code__.co_firstlineno}: {seen!r}, not {wanted!r}")
    cluster.retry(check, 30, 0.1)


def pod(name: str, node: str, script: str = SERVER) -> Object:
    container = {"name": "c", "image": "busybox:latest", "imagePullPolicy": "Never", "command": ["sh", "-c", script],
                 "ports": [{"name": "web", "containerPort": 8080}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
            "spec": {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [container]}}


def service(name: str, app: str, **spec: object) -> Object:
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"selector": {"app": app}, "ports": [{"port": 8080}], **spec}}


def start(h: TwoLinks) -> None:
    images = os.path.join(cluster.BUILD, "test-images")
    subprocess.run([os.path.join(cluster.IMAGES, "make"), images], check=True)
    subprocess.run(["tar", "-C", f"{images}/busybox", "-cf", f"{h.dir}/image.tar", "."], check=True)
    h.up()
    h.k("wait", "--for=condition=PodRoutesReady", "node", "--all")
    subprocess.run([h.binary, "image", "load", "--kubeconfig", h.kubeconfig("node1"), f"{h.dir}/image.tar"],
                   check=True, stdout=subprocess.DEVNULL)
    for node in h.hosts:
        becomes(lambda: len(h.inside(node, "ip", "route", "show", "proto", "107").stdout.splitlines()), 2)
    h.apply(pod("a", "node1"), pod("b", "node2"), pod("c", "node3"), service("web", "c", type="NodePort"))
    h.k("wait", "--for=condition=Ready", "pod", "--all")
    h.ips = {name: h.field(f"pod/{name}", ".status.podIP") for name in "abc"}
    h.ips["web"] = h.field("service/web", ".spec.clusterIP")


def pods_meet(h: TwoLinks) -> None:
    for client, server in (("a", "b"), ("a", "c"), ("c", "b")):
        becomes(lambda: h.ask(client, server), f"{server} {h.ips[client]}")
    for name, link in (("b", "eth0"), ("c", "keelson-vxlan")):
        way = h.inside("node1", "ip", "route", "get", h.ips[name]).stdout
        expect(f" dev {link} " in way, way)
    becomes(lambda: len(h.k("get", "--raw", "/api/v1/namespaces/default/pods/c:8080/proxy/big")), BIG_BYTES)


def large_packets(h: TwoLinks) -> None:
    for client, server, mtu in (("a", "c", 1500), ("c", "a", FAR_MTU)):
        becomes(lambda: h.shell(client, "cat /sys/class/net/eth0/mtu"), str(mtu - 50))
        becomes(lambda: h.shell(client, f"{get(h.ips[server], 8080, '/big')} | tail -n 1 | wc -c"), str(BIG_BYTES))


def services(h: TwoLinks) -> None:
    port = h.field("service/web", ".spec.ports[0].nodePort")
    for backend in "bc":
        h.apply(service("web", backend, type="NodePort"))
        becomes(lambda: h.ask("a", "web"), f"{backend} {h.ips['a']}")
        becomes(lambda: h.ask("c", "web")[:1], backend)
        becomes(lambda: len(from_outside(h.host("node1").address, port, "/big")), BIG_BYTES)
    for node in h.hosts:
        expect("service rules:" not in h.log(node, 1000), f"{node} refused a change")


def restart_roles(h: TwoLinks, node: str) -> None:
    def starts() -> int:
        return h.log(node, 10000).count("the runtime is up")
    for role in ("runtime", "node"):
        before = starts()
        os.kill(h.roles(node)[role], signal.SIGKILL)
        becomes(lambda: starts() > before, True)


def restarts(h: TwoLinks) -> None:
    link = h.inside("node3", "ip", "link", "show", "keelson-vxlan").stdout
    restart_roles(h, "node3")
    h.apply(service("web", "a", type="NodePort"))
    becomes(lambda: h.ask("c", "web"), f"a {h.ips['c']}")
    expect(h.inside("node3", "ip", "link", "show", "keelson-vxlan").stdout == link, "the tunnel was made anew")


def policy(name: str, app: str, **spec: object) -> Object:
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name},
            "spec": {"podSelector": {"matchLabels": {"app": app}}, **spec}}


def ingress(h: TwoLinks) -> None:
    friends = {"matchLabels": {"friend": "yes"}}
    h.apply(policy("friends", "c", ingress=[{"from": [{"podSelector": friends}, {"namespaceSelector": friends}],
                                             "ports": [{"port": "web"}]}]))
    h.k("label", "pod", "a", "friend=yes")
    becomes(lambda: h.ask("b", "c"), "")
    becomes(lambda: h.ask("a", "c")[:1], "c")
    expect(h.ask("a", "c", 8081) == "", "another port is open")
    becomes(lambda: h.ask("c", "b")[:1], "b")  # answers pass
    becomes(lambda: "Ingress is limited by friends; egress is open" in h.k("describe", "pod", "c"), True)
    h.k("label", "pod", "a", "friend-")
    becomes(lambda: h.ask("a", "c"), "")
    restart_roles(h, "node3")
    expect(h.ask("b", "c") == "", "open after a restart")
    h.k("label", "namespace", "default", "friend=yes")
    becomes(lambda: h.ask("b", "c")[:1], "c")
    h.k("label", "pod", "c", "app=free", "--overwrite")
    becomes(lambda: h.ask("a", "c", 8081)[:1], "c")


def egress(h: TwoLinks) -> None:
    to_a = {"to": [{"podSelector": {"matchLabels": {"app": "a"}}}], "ports": [{"port": "web"}]}
    h.apply(policy("only-a", "d", egress=[to_a]))
    becomes(lambda: f"{h.ips['a']}:8080" in h.field("addressgroups", "..addresses"), True)
    h.apply(pod("d", "node2", f"echo first:$({get(h.ips['b'], 8080, '/')} 2>&1); exec sleep 1000"))
    becomes(lambda: h.k("logs", "d"), "first:nc: timed out\n")
    becomes(lambda: h.ask("d", "web")[:1], "a")  # the backend counts, not the service's address
    becomes(lambda: h.ips["web"] in h.shell("d", "nslookup -type=a web.default.svc.cluster.local"), True)
    # As Docker does on a host: now what a service leads to a neighbour is bridged.
    h.inside("node2", "sh", "-c", "echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables", check=False)
    h.apply(service("web", "b", type="NodePort"))
    becomes(lambda: h.ask("d", "web"), "")
    h.k("delete", "networkpolicies", "--all")
    becomes(lambda: h.ask("d", "web")[:1], "b")
    becomes(lambda: h.field("addressgroups", ".items"), "[]")


def pool(name: str, *addresses: str, **spec: object) -> Object:
    return {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "AddressPool", "metadata": {"name": name},
            "spec": {"addresses": addresses, **spec}}


def lan(number: int) -> str:
    return f"{hosts.NETWORK}.{number}"


def pools(h: TwoLinks) -> None:
    def given(what: str) -> list[str]:
        return sorted(h.field(what, "..ingress[0].ip").split())

    said = h.kubectl("node1", "apply", "-f", "-", check=False,
                     input=json.dumps(pool("bad", "10.0.0.9-10.0.0.1", "10.0.0.5/24", "fd00::/64", "127.0.0.1")))
    expect(all(f"spec.addresses[{i}]" in said for i in range(4)), said)
    h.apply(*(service(f"lb{i}", "a", type="LoadBalancer") for i in range(3)),
            service("foreign", "a", type="LoadBalancer", loadBalancerClass="example.com/other"),
            pool("kept", f"{lan(208)}/30", onRequest=True), pool("lan", f"{lan(200)}-{lan(202)}"))
    becomes(lambda: given("services"), [lan(200), lan(201), lan(202)])
    for ip in given("services"):
        becomes(lambda: from_outside(ip, 8080)[:1], "a")
    h.apply(service("late", "b", type="LoadBalancer"))
    becomes(lambda: "has a free address" in h.k("describe", "service", "late"), True)
    freed = given("service/lb0")
    h.apply(service("lb0", "a", type="ClusterIP"))
    becomes(lambda: given("service/late"), freed)
    becomes(lambda: from_outside(freed[0], 8080)[:1], "b")
    h.k("annotate", "service", "late", "machine.keelson.dev/address-pool=kept")
    h.k("delete", "addresspool", "lan")
    becomes(lambda: given("services"), [lan(208)])


def local_balancer(h: TwoLinks) -> None:
    def health(node: str) -> tuple[str, int]:
        text = from_outside(h.host(node).address, port, "/healthz", "-i")
        return text.split()[1], json.loads(text.splitlines()[-1])["localEndpoints"]

    for backend, node, other in (("b", "node2", "node1"), ("a", "node1", "node2")):
        h.apply(service("local", backend, type="LoadBalancer", loadBalancerIP=lan(210), externalTrafficPolicy="Local"))
        port = int(h.field("service/local", ".spec.healthCheckNodePort"))
        becomes(lambda: from_outside(lan(210), 8080), f"{backend} {lan(1)}")
        becomes(lambda: (health(node), health(other)), (("200", 1), ("503", 0)))
    h.k("label", "pod", "b", "app=a", "--overwrite")
    becomes(lambda: health("node2"), ("200", 1))


def holder_dies(h: TwoLinks) -> None:
    """As a rule that is node1, the only control plane."""
    holder, heir = ("node1", "b") if from_outside(lan(210), 8080)[:1] == "a" else ("node2", "a")
    began = time.monotonic()
    h.kill(holder)
    becomes(lambda: from_outside(lan(210), 8080)[:1], heir)
    print(f"# answered again {time.monotonic() - began:.1f} s after {holder} was killed")


STEPS = [
    ("three nodes on two links run a pod each", start),
    ("pods meet under their own addresses, by a tunnel only across the router", pods_meet),
    ("pods have the tunnel's MTU, and large answers arrive", large_packets),
    ("a service follows its backends across the tunnel", services),
    ("tunnel and services outlive the roles that made them", restarts),
    ("a policy for ingress follows the labels of pods and namespaces", ingress),
    ("a policy for egress holds from a pod's first packet on", egress),
    ("load balancers get addresses of pools, which the LAN finds by ARP", pools),
    ("with the local policy the address and the health check follow the backend", local_balancer),
    ("the address moves when its node dies", holder_dies),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(TwoLinks(), STEPS))

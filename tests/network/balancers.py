"""Addresses of the type LoadBalancer."""

import json
import time

from control import expect
from testbed import Object, Testbed, becomes, from_outside, lan, service


def pool(name: str, *addresses: str, **spec: object) -> Object:
    return {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "AddressPool", "metadata": {"name": name},
            "spec": {"addresses": addresses, **spec}}


def pools(h: Testbed) -> None:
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


def local_balancer(h: Testbed) -> None:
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


def holder_dies(h: Testbed) -> None:
    """As a rule that is node1, the only control plane."""
    holder, heir = ("node1", "b") if from_outside(lan(210), 8080)[:1] == "a" else ("node2", "a")
    began = time.monotonic()
    h.kill(holder)
    becomes(lambda: from_outside(lan(210), 8080)[:1], heir)
    print(f"# answered again {time.monotonic() - began:.1f} s after {holder} was killed")


STEPS = [
    ("load balancers get addresses of pools, which the LAN finds by ARP", pools),
    ("with the local policy the address and the health check follow the backend", local_balancer),
    ("the address moves when its node dies", holder_dies),
]

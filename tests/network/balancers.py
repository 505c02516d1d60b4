"""Addresses of the type LoadBalancer."""

import json
import re
import socket
import subprocess
import time

import hosts
from control import expect
from pods import annotate, events, label
from testbed import Object, Testbed, becomes, from_outside, ipv6_of, lan, says, service
from waiting import retry

EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"
LOCAL, LOCAL6 = lan(210), ipv6_of(lan(210))


def pool(name: str, *addresses: str, **spec: object) -> Object:
    return {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "AddressPool", "metadata": {"name": name},
            "spec": {"addresses": addresses, **spec}}


def balancer(name: str, app: str, address: str, **spec: object) -> Object:
    return service(name, app, type="LoadBalancer", loadBalancerIP=address, **spec)


def pools(h: Testbed) -> None:
    def given(*names: str) -> list[str]:
        return sorted(ip for name in names or [s["metadata"]["name"] for s in h.api().list("services")]
                      for ip in h.balancer_ips("service", name)[:1])

    said = h.kubectl("node1", "apply", "-f", "-", check=False,
                     input=json.dumps(pool("bad", "10.0.0.9-10.0.0.1", "10.0.0.5/24", "fe80::/64", "127.0.0.1")))
    expect(all(f"spec.addresses[{i}]" in said for i in range(4)), said)
    annotate(h, "namespace", "kube-system", {"keelson.dev/node-load-balancers": "never"})
    h.apply(*(service(f"lb{i}", "a", type="LoadBalancer") for i in range(3)),
            service("foreign", "a", type="LoadBalancer", loadBalancerClass="example.com/other"),
            pool("kept", f"{lan(208)}/30", onRequest=True), pool("lan", f"{lan(200)}-{lan(202)}"))
    becomes(lambda: given(), [lan(200), lan(201), lan(202)])
    expect([row.split()[2] for row in h.k("get", "addresspools", "kept", "lan", "--no-headers").splitlines()] == ["true", "false"],
           h.k("get", "addresspools"))
    for ip in given():
        becomes(lambda: from_outside(ip, 8080)[:1], "a")
    h.apply(service("late", "b", type="LoadBalancer"))
    becomes(lambda: "has a free IPv4 address" in events(h, "late"), True)
    freed = given("lb0")
    h.apply(service("lb0", "a", type="ClusterIP"))
    becomes(lambda: given("late"), freed)
    becomes(lambda: from_outside(freed[0], 8080)[:1], "b")
    annotate(h, "service", "late", {"machine.keelson.dev/address-pool": "kept"})
    h.api().delete("addresspool", "lan")
    becomes(lambda: given(), [lan(208)])


def annotated(one: Object, **annotations: str) -> Object:
    """old_NAME has MetalLB's former prefix."""
    one["metadata"]["annotations"] = {
        ("metallb.universe.tf/" if k.startswith("old_") else "metallb.io/") + k.removeprefix("old_").replace("_", "-"): v
        for k, v in annotations.items()}
    return one


def sharing(h: Testbed) -> None:
    def one(name: str, app: str, port: int, address: str = lan(221), **spec: object) -> Object:
        return balancer(name, app, address, ports=[{"port": port, "targetPort": 8080}], **spec)

    def state(name: str) -> str:
        return " ".join(h.balancer_ips("service", name)) or h.conditions("service", name)

    h.apply(pool("shared", f"{lan(220)}-{lan(223)}", onRequest=True),
            annotated(one("first", "a", 81), allow_shared_ip="k"),
            annotated(one("second", "b", 82, ""), old_allow_shared_ip="k", old_loadBalancerIPs=lan(221)))
    becomes(lambda: [from_outside(lan(221), port)[:1] for port in (81, 82)], ["a", "b"])
    refused = {
        "same annotation": annotated(one("keyed", "c", 83), allow_shared_ip="other"),
        "a port in common": annotated(one("clash", "c", 81), allow_shared_ip="k"),
        "externalTrafficPolicy": annotated(one("near", "c", 84, externalTrafficPolicy="Local"), allow_shared_ip="k"),
        "cannot be combined": annotated(one("both", "c", 85), loadBalancerIPs=lan(222)),
        "one address for each": annotated(one("family", "c", 86, ""), loadBalancerIPs=f"{lan(222)}, {LOCAL6}"),
        "metallb.io/address-pool does not name": annotated(one("lost", "c", 87, ""), address_pool="none", old_address_pool="shared"),
    }
    h.apply(*refused.values(), annotated(one("joins", "c", 88, ""), allow_shared_ip="k", old_address_pool="shared"))
    for words, o in refused.items():
        says(lambda: state(o["metadata"]["name"]), words)
    becomes(lambda: state("joins"), lan(221))
    h.api().delete("service", "first")
    becomes(lambda: [from_outside(lan(221), port)[:1] for port in (81, 82)], ["c", "b"])
    annotate(h, "service", "second", {"metallb.io/loadBalancerIPs": lan(223)})
    becomes(lambda: state("second"), lan(223))
    h.api().delete("service", "second", "joins", *(o["metadata"]["name"] for o in refused.values()))
    h.api().delete("addresspool", "shared")


def local_balancer(h: Testbed) -> None:
    def health(node: str) -> tuple[str, int]:
        text = from_outside(h.host(node).address, port, "/healthz", "-i")
        return text.split()[1], json.loads(text.splitlines()[-1])["localEndpoints"]

    for backend, node, other in (("b", "node2", "node1"), ("a", "node1", "node2")):
        h.apply(balancer("local", backend, LOCAL, externalTrafficPolicy="Local", ipFamilyPolicy="RequireDualStack"))
        port = int(h.get("service", "local")["spec"]["healthCheckNodePort"])
        becomes(lambda: from_outside(LOCAL, 8080), f"{backend} {lan(1)}")
        becomes(lambda: (health(node), health(other)), (("200", 1), ("503", 0)))
    label(h, "pod", "b", {"app": "a"})
    becomes(lambda: health("node2"), ("200", 1))


def second_family(h: Testbed) -> None:
    becomes(lambda: "a free IPv6 address" in h.conditions("service", "local"), True)
    h.apply(pool("six", f"{LOCAL6}/124"))
    becomes(lambda: h.balancer_ips("service", "local"), [LOCAL, LOCAL6])
    becomes(lambda: from_outside(LOCAL6, 8080)[2:], ipv6_of(lan(1)))
    expect("ff0200000000000000000001ff000210" in h.on("node2", "cat /proc/net/igmp6"), "its group is not joined")


def still_there(h: Testbed) -> None:
    """A probe goes to the address itself, and only an answer marked as solicited ends it well."""
    def state() -> list[str]:
        words = [LOCAL6, "dev", hosts.BRIDGE]
        now = json.loads(subprocess.check_output(["ip", "-j", "neigh", "show", *words]))[0]
        if not probed or now["state"] not in (["PROBE"], ["REACHABLE"]):
            hosts.ip("neigh", "change", *words, "lladdr", now["lladdr"], "nud", "probe")
            probed.append(now)
            return []
        return list(now["state"])
    probed: list[Object] = []
    becomes(state, ["REACHABLE"])


def firewall(h: Testbed) -> None:
    def owners() -> int:
        said = subprocess.run(["busybox", "arping", "-b", "-c", "2", "-I", hosts.BRIDGE, lan(211)],
                              capture_output=True, text=True, check=False).stdout
        return len(set(re.findall(r"\[(.*)\]", said)))
    subprocess.run(["nft", "table bridge wall { chain c { type filter hook forward priority 0; "
                    "tcp dport 6443 accept; tcp sport 6443 accept; ether type { ip, ip6 } drop; }; }"], check=True)
    try:
        h.apply(balancer("walled", "a", lan(211)))
        becomes(owners, 1)
    finally:
        subprocess.run(["nft", "delete table bridge wall"], check=True)


def excluded(h: Testbed) -> None:
    for node, heir in (("node1", "b"), ("node2", "a")):
        label(h, "node", node, {EXCLUDED: ""})
        becomes(lambda: [from_outside(ip, 8080)[:1] for ip in (LOCAL, LOCAL6)], [heir] * 2)
        label(h, "node", node, {EXCLUDED: None})
    becomes(lambda: "ff000210" in h.on("node2", "cat /proc/net/igmp6"), True)  # it stands by again


def holder_dies(h: Testbed) -> None:
    """That is node1, the only control plane."""
    hosts.ip("link", "set", h.host("node1").link, "down")
    began = time.monotonic()
    for ip in (LOCAL, LOCAL6):
        retry(lambda: socket.create_connection((ip, 8080), 0.05).close())
    print(f"# both answered again after {time.monotonic() - began:.2f} s")
    h.kill("node1")
    becomes(lambda: [from_outside(ip, 8080)[:1] for ip in (LOCAL, LOCAL6)], ["b"] * 2)


STEPS = [
    ("load balancers get addresses of pools, which the LAN finds by ARP", pools),
    ("Services share an address, and request one, by MetalLB's annotations and rules", sharing),
    ("with the local policy the address and the health check follow the backend", local_balancer),
    ("an IPv6 pool gives a second address, which the LAN finds by NDP", second_family),
    ("a neighbour's check that the address is still there is answered (metallb#2920)", still_there),
    ("nodes with a firewall between them agree on one owner (metallb#740)", firewall),
    ("a node that is excluded from balancers gives its addresses up (metallb#2021)", excluded),
    ("addresses of both families move when their node dies", holder_dies),
]

"""Services."""

from control import expect
from testbed import BIG_BYTES, Testbed, becomes, from_outside, restart_roles, service


def services(h: Testbed) -> None:
    h.apply(service("web", "c", type="NodePort"))
    h.ips["web"] = h.get("service", "web")["spec"]["clusterIP"]
    port = h.get("service", "web")["spec"]["ports"][0]["nodePort"]
    for backend in "bc":
        h.apply(service("web", backend, type="NodePort"))
        becomes(lambda: h.ask("a", "web"), f"{backend} {h.ips['a']}")
        becomes(lambda: h.ask("c", "web")[:1], backend)
        becomes(lambda: len(from_outside(h.host("node1").address, port, "/big")), BIG_BYTES)
    for node in h.hosts:
        expect("service rules:" not in h.log(node, 1000), f"{node} refused a change")


def restarts(h: Testbed) -> None:
    link = h.on("node3", "ip link show keelson-vxlan")
    restart_roles(h, "node3")
    h.apply(service("web", "a", type="NodePort"))
    becomes(lambda: h.ask("c", "web"), f"a {h.ips['c']}")
    expect(h.on("node3", "ip link show keelson-vxlan") == link, "the tunnel was recreated")


STEPS = [
    ("a service follows its backends across the tunnel", services),
    ("tunnel and services outlive the roles that made them", restarts),
]

"""An Ingress on every node, to pods on every node. tests/cluster/ingress has what one node can show."""

import contextlib
import socket
import subprocess

import echo
import hosts
from control import expect
from pods import label
from policies import policy
from testbed import Object, Testbed, becomes, from_outside, ipv6_of, pod, service

PROGRAMS = ["socat"]
settings = echo.settings
LABEL = "node-role.kubernetes.io/ingress"


def backend_by(address: str) -> str:
    return str(from_outside(address, 80, "/cgi-bin/who", "-H", "Host: web.test")).split(" ")[0]


def every_node_serves(h: Testbed) -> None:
    pem = f"{h.dir}/web.pem"
    subprocess.run(["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-subj", "/CN=safe.test",
                    "-keyout", pem, "-out", pem], check=True, capture_output=True)
    h.k("create", "secret", "tls", "web", "--cert", pem, "--key", pem)
    h.apply(service("web", "c"))
    h.k("create", "ingress", "web", "--class=keelson", "--rule=web.test/*=web:8080", "--rule=safe.test/*=web:8080,tls=web")
    addresses = [host.address for host in h.hosts.values()]
    becomes(lambda: [backend_by(address) for address in (*addresses, ipv6_of(addresses[1]))], ["c"] * 4)
    becomes(lambda: h.balancer_ips("ingress", "web"), addresses)
    said = subprocess.check_output(["curl", "-sS", "--noproxy", "*", "--cacert", pem, "--connect-to", f"::{addresses[1]}:",
                                    "-w", "%{http_version}", "https://safe.test/cgi-bin/who"], text=True).split()
    expect((said[0], said[-1]) == ("c", "2"), said)


def in_namespace(name: str) -> Object:
    return {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}}


def policies_admit_the_proxy(h: Testbed) -> None:
    """node1 has a direct route to b, and node3 a tunnel."""
    def by_node(peer: Object, wanted: list[str]) -> None:
        h.apply(policy("web", "b", ingress=[{"from": [peer], "ports": [{"port": 8080}]}]))
        becomes(lambda: [from_outside(a, 80, "/cgi-bin/who", "-H", "Host: web.test", "-m", "1")[:2] for a in addresses], wanted)

    addresses = [host.address for host in h.hosts.values()]
    h.apply(service("web", "b", type="NodePort", ports=[{"port": 8080, "nodePort": 30073}]))
    becomes(lambda: from_outside(addresses[0], 30073)[:2], "b ")
    by_node(in_namespace("default"), ["", "b ", ""])
    by_node({"namespaceSelector": {}}, ["b "] * 3)
    by_node({"ipBlock": {"cidr": f"{addresses[0]}/32"}}, ["b ", "b ", ""])
    by_node(in_namespace("keelson-ingress"), ["b "] * 3)
    expect(h.on("node1", f"echo | busybox nc -w 1 {h.ips['b']} 8080 && echo open; true") == "", "the whole node is admitted")
    # The router gives every SYN to a node port or pod the proxy's tag.
    subprocess.run(["nft", "table ip tag { chain c { type filter hook output priority 0;"
                    "tcp dport { 30073, 8080 } tcp flags == syn tcp urgptr set 0x6b69; }; }"], check=True)
    hosts.ip("route", "add", h.ips["b"], "via", addresses[1])
    try:
        said = [from_outside(address, 30073) for address in addresses] + [from_outside(h.ips["b"], 8080)]
        expect(said == [""] * 4, f"another host passes for the proxy: {said}")
    finally:
        hosts.ip("route", "del", h.ips["b"])
        subprocess.run(["nft", "delete table ip tag"], check=True)
    h.api().delete("networkpolicy", "web")
    h.apply(service("web", "c"))


def egress_covers_the_proxy(h: Testbed) -> None:
    def reaches(rules: list[Object], wanted: str) -> None:
        h.apply(policy("jail", "a", policyTypes=["Egress"], egress=rules))
        script = "".join(f"( ({request}; sleep 1) | nc -w 1 {a} 80 2>&1 | grep -q '^c ' && printf y || printf n) >/tmp/reached-{i} &"
                         for i, a in enumerate((own, ipv6_of(own), gateway, h.host("node2").address)))
        becomes(lambda: h.shell("a", f"{script} wait; cat /tmp/reached-?"), wanted)

    request = r"printf 'GET /cgi-bin/who HTTP/1.0\r\nHost: web.test\r\n\r\n'"  # the proxy drops a client that closes its side
    own, gateway = h.host("node1").address, h.get("node", "node1")["spec"]["podCIDR"].split("/")[0][:-1] + "1"
    reaches([{"ports": [{"port": 80}]}], "yyyy")
    reaches([], "nnnn")
    said = h.shell("a", f"printf 'GET /livez HTTP/1.0\\r\\n\\r\\n' | socat -t 20 - TCP4:{own}:10256,connect-timeout=20,shut-none")
    expect("healthy" in said, "other ports of the node are closed")
    reaches([{"to": [{"namespaceSelector": {}}]}], "yyyn")
    reaches([{"to": [{"ipBlock": {"cidr": f"{own}/32"}}]}], "ynnn")
    h.api().delete("networkpolicy", "jail")


def datagram_returns(ip: str, port: int = 53) -> bool:
    with socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET, socket.SOCK_DGRAM) as s, contextlib.suppress(OSError):
        s.settimeout(1)
        s.connect((ip, port))
        s.send(b"!")
        return s.recv(1) == b"!"
    return False


def udp_routes_are_served(h: Testbed) -> None:
    def from_pod() -> str:
        return str(h.shell("a", f"echo y | socat -t 1 - UDP:{addresses[0]}:53; true"))

    addresses, version = ("192.0.2.53", "2001:db8::53"), "gateway.networking.k8s.io/v1"
    h.run(pod("udp", "node3", "exec socat UDP4-RECVFROM:53,fork PIPE"))
    h.apply(service("udp", "udp", ports=[{"port": 53, "protocol": "UDP"}]),
            {"apiVersion": version, "kind": "Gateway", "metadata": {"name": "udp"},
             "spec": {"gatewayClassName": "keelson", "addresses": [{"value": a} for a in addresses],
                      "listeners": [{"name": "udp", "port": 53, "protocol": "UDP"}]}},
            {"apiVersion": version, "kind": "UDPRoute", "metadata": {"name": "udp"},
             "spec": {"parentRefs": [{"name": "udp"}], "rules": [{"backendRefs": [{"name": "udp", "port": 53}]}]}})
    try:
        for node in h.hosts:
            becomes(lambda: [datagram_returns(echo.by(h, node, a)) for a in addresses], [True, True])
        private = h.k("get", "services", "-l", "gateway.networking.k8s.io/gateway-name=udp", "-o", "jsonpath={.items[0].spec.ports[0].targetPort}")
        expect(not datagram_returns(h.host("node1").address, int(private)), "the private port is open")
        becomes(from_pod, "y")
        h.apply(policy("jail", "a", policyTypes=["Egress"], egress=[]))
        becomes(from_pod, "")
    finally:
        h.k("delete", "--ignore-not-found", "networkpolicy/jail", "udproute/udp", "gateway/udp")
        for address in addresses:
            hosts.ip("-6" if ":" in address else "-4", "route", "flush", address)


def only_labelled_nodes_serve(h: Testbed) -> None:
    label(h, "node", "node2", {LABEL: ""})
    becomes(lambda: [backend_by(host.address) for host in h.hosts.values()], ["", "c", ""])
    said = h.kubectl("node1", "get", "secrets", "-n", "keelson-ingress", "--as=system:node:node3", "--as-group=system:nodes", check=False)
    expect("Forbidden" in said, said)
    h.api().delete("ingress", "web")
    h.api().delete("secret", "web")
    becomes(lambda: backend_by(h.host("node2").address), "")
    label(h, "node", "node2", {LABEL: None})


STEPS = [("every node serves an Ingress, in both families and with TLS", every_node_serves),
         ("a policy can admit every node's proxy, and nobody else passes for it", policies_admit_the_proxy),
         ("a pod's egress policy applies to its own node's proxy", egress_covers_the_proxy),
         ("every node serves a UDPRoute in both families, within egress policies", udp_routes_are_served),
         ("only labelled nodes serve and may read certificates, once there are such", only_labelled_nodes_serve)]

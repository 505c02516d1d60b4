"""An Ingress on every node, to pods on every node. tests/cluster/ingress has what one node can show."""

import subprocess

from control import expect
from testbed import Testbed, becomes, from_outside, ipv6_of, service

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
    becomes(lambda: h.field("ingress/web", ".status.loadBalancer.ingress[*].ip").split(), addresses)
    said = subprocess.check_output(["curl", "-sS", "--noproxy", "*", "--cacert", pem, "--connect-to", f"::{addresses[1]}:",
                                    "-w", "%{http_version}", "https://safe.test/cgi-bin/who"], text=True).split()
    expect((said[0], said[-1]) == ("c", "2"), said)


def only_labelled_nodes_serve(h: Testbed) -> None:
    h.k("label", "node", "node2", f"{LABEL}=")
    becomes(lambda: [backend_by(host.address) for host in h.hosts.values()], ["", "c", ""])
    said = h.kubectl("node1", "get", "secrets", "-n", "keelson-ingress", "--as=system:node:node3", "--as-group=system:nodes", check=False)
    expect("Forbidden" in said, said)
    h.k("delete", "ingress/web", "secret/web")
    becomes(lambda: backend_by(h.host("node2").address), "")
    h.k("label", "node", "node2", f"{LABEL}-")


STEPS = [("every node serves an Ingress, in both families and with TLS", every_node_serves),
         ("only labelled nodes serve and may read certificates, once there are such", only_labelled_nodes_serve)]

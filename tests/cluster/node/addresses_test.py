#!/usr/bin/env python3
"""Three control plane nodes and a worker change their addresses, and nobody helps. addresses_long.py has more
cases. Needs root."""

import os
import socket
import ssl
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, get, inside, same, thing  # noqa: E402
from site_lan import Site, becomes, run  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

PAGE = "docs/operate/address-changes.md"


def found(h: Site) -> None:
    """a cluster forms with only a token"""
    h.found("node2", "node3", "node4")
    h.deploy("node4", "node2")
    h.shell = pages.Shell(h.dir)
    h.shell.env["KUBECONFIG"] = h.current_kubeconfig()


def renumber(h: Site) -> None:
    """after a power cut the whole site is in another subnet"""
    hosts.ip("addr", "flush", "dev", hosts.BRIDGE)
    hosts.ip("addr", "add", "192.0.2.1/24", "dev", hosts.BRIDGE)
    h.power_cut({name: f"192.0.2.{21 + i}" for i, name in enumerate(h.hosts)})
    h.check_control_plane()
    for name in h.hosts:
        h.check_node(name)
    h.check_pods("node4")


def kubeconfig(h: Site) -> None:
    """the administrator's kubeconfig works again as the manual says"""
    h.shell.run(PAGE, "Update your kubeconfig")
    said = h.shell.run(PAGE, "Check the result")
    expect("192.0.2.23:2380" in said and "192.0.2.24" in said, said)
    h.shell.check_all_run("tests/cluster/node/addresses_test.py")


def while_running(h: Site) -> None:
    """a running worker gets a new address, and one of IPv6"""
    h.move("node4", "192.0.2.44")
    h.inside("node4", "ip", "addr", "add", "2001:db8::44/64", "dev", "eth0", "nodad")
    h.check_node("node4", "2001:db8::44")
    h.check_pods("node4", "2001:db8::44")


def add_link(h: Site, name: str, link: str, kind: str, address: str) -> None:
    h.inside(name, "sh", "-ec", f"ip link add {link} up type {kind}; ip addr add {address} dev {link}")


def verify(h: Site, name: str, port: int, address: str) -> None:
    """The certificate at that port is valid for the address."""
    context = ssl.create_default_context(cadata=get(h, "configmap", "kube-root-ca.crt")["data"]["ca.crt"])
    with socket.create_connection((h.host(name).address, port), DEADLINE) as connection:
        context.wrap_socket(connection, server_hostname=address).close()


def other_addresses(h: Site) -> None:
    """second NICs, secondary addresses and Docker's reach certificates and load balancers, and sessions go on"""
    sessions = [subprocess.Popen(["kubectl", "--kubeconfig", h.current_kubeconfig(), "--server", f"https://{h.host('node2').api}",
                                  "exec", "-i", pod, "--", "sh", "-c", "echo begun; cat"],
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for pod in ("client", "web")]
    try:
        same([s.stdout and s.stdout.readline() for s in sessions], ["begun\n"] * 2)
        apply(h, thing("Service", "door", spec={"type": "LoadBalancer", "selector": {"app": "web"},
                                                "ports": [{"port": 8081, "targetPort": 80}]}))
        h.inside("node4", "sh", "-ec", "ip addr del 2001:db8::44/64 dev eth0; ip addr add 2001:db8:1::44/64 dev eth0 nodad")
        for n in 2, 4:
            add_link(h, f"node{n}", "docker0", "bridge", "172.17.0.1/16")
            h.inside(f"node{n}", "ip", "addr", "add", f"192.0.2.20{n}/32", "dev", "eth0")
            add_link(h, f"node{n}", "eth1", "veth", f"198.51.100.{n}/24")
        h.check_node("node2", "198.51.100.2")
        h.check_node("node4", "198.51.100.4", "2001:db8:1::44")
        becomes(lambda: get(h, "pod", "web")["status"]["hostIPs"], [{"ip": "192.0.2.44"}, {"ip": "2001:db8:1::44"}])
        retry(lambda: verify(h, "node4", 10250, "198.51.100.4"))
        for address in "198.51.100.2", "192.0.2.202", "172.17.0.1":
            retry(lambda: verify(h, "node2", hosts.API_PORT, address))
            becomes(lambda: inside(h, "client", f"timeout 3 wget -qO- {address}:8081"), "hello\n")
        same([s.communicate("alive\n", DEADLINE)[0] for s in sessions], ["alive\n"] * 2)
    finally:
        for session in sessions:
            session.kill()
            session.wait()


def shared_address(h: Site) -> None:
    """a worker gets a certificate for a new node IP although another node has one of its other addresses"""
    add_link(h, "node4", "usb0", "veth", "198.51.100.2/30")
    h.move("node4", "192.0.2.45")
    until(lambda: h.log("node4", 1000), lambda said: "gets only the node IPs" in said)
    retry(lambda: verify(h, "node4", 10250, "192.0.2.45"))


hosts.enter_namespace()
sys.exit(run((lambda: Site(4, control=3), [found, renumber, kubeconfig, while_running, other_addresses, shared_address])))

#!/usr/bin/env python3
"""Several nodes as one real one sees them: blocks of addresses for their pods, and the real node's own."""

import os
import subprocess
import sys

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from control import expect, run  # noqa: E402
from host_node import LINK, HostNode, enter_namespace  # noqa: E402
from pods import inside, thing, wait_ready  # noqa: E402
from waiting import retry  # noqa: E402


def make_node(c, name, **spec):
    c.api.create(thing("Node", name, spec=spec))


def block(c, name):
    def given():
        spec = c.json("node", name)["spec"]
        expect(spec.get("podCIDR") and spec["podCIDRs"] == [spec["podCIDR"]], f"spec of {name}: {spec}")
        return spec["podCIDR"]
    return retry(given)


def first_block(c):
    c.name = c.json("nodes")["items"][0]["metadata"]["name"]
    expect(block(c, c.name) == "10.244.0.0/24", f"the first node has {block(c, c.name)}")


def others(c):
    make_node(c, "other1")
    expect(block(c, "other1") == "10.244.1.0/24", block(c, "other1"))
    make_node(c, "other2", podCIDR="10.244.2.0/23")
    make_node(c, "other3")
    expect(block(c, "other3") == "10.244.4.0/24", block(c, "other3"))
    c.api.delete("node", "other1")
    make_node(c, "other4")
    expect(block(c, "other4") == "10.244.1.0/24", "the block of a node that is gone is used again")


def routes(c):
    def route_to(name, address):
        pods = block(c, name)
        lines = subprocess.run(["ip", "-o", "route", "show", "proto", "107"], capture_output=True, text=True).stdout
        expect(any(f"{pods} via {address} " in line for line in lines.splitlines()), f"{pods} via {address}: {lines}")

    def condition():
        found = [x for x in c.json("node", c.name)["status"]["conditions"] if x["type"] == "PodRoutesReady"]
        expect(found, "no condition")
        return found[0]

    def is_told():
        expect(condition()["status"] == "False" and "203.0.113.4" in condition()["message"], f"{condition()}")

    def is_well():
        expect(condition()["status"] == "True", f"{condition()}")

    move_node(c, "other3", "10.91.0.33")
    retry(lambda: route_to("other3", "10.91.0.33"))
    subprocess.run(["ip", "route", "add", "unreachable", "203.0.113.4"], check=True)
    move_node(c, "other4", "203.0.113.4")
    retry(is_told)
    route_to("other3", "10.91.0.33")
    move_node(c, "other4", "10.91.0.44")
    retry(lambda: route_to("other4", "10.91.0.44"))
    retry(is_well)


def move_node(c, name, address):
    status = {"status": {"addresses": [{"type": "InternalIP", "address": address}]}}
    c.api.patch("node", name + "/status", status)


def restart(c):
    c.stop()
    c.waits_for = [c.name]
    c.start()
    expect(block(c, c.name) == "10.244.0.0/24", block(c, c.name))
    expect(block(c, "other4") == "10.244.1.0/24", block(c, "other4"))
    c.api.delete("node", "other3", "other4")

    def gone():
        lines = subprocess.run(["ip", "-o", "route", "show", "proto", "107"], capture_output=True, text=True).stdout
        expect(not lines, f"routes: {lines}")
    retry(gone)


PODS = """
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: c
    image: web:v1
    imagePullPolicy: Never
    ports: [{containerPort: 8080, hostPort: 8088}, {containerPort: 8080, hostPort: 8089, hostIP: 127.0.0.1}]
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: "busybox:latest", imagePullPolicy: Never, command: [sh, -c, "trap exit TERM; sleep 1000 & wait"]}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: alias}
spec: {type: ExternalName, externalName: web.default.svc.cluster.local}
"""


def names_and_ports(c):
    """As a user has them: by a port of the node, and by a name that leads to another."""
    c.load_images()
    c.k("apply", "-f", "-", input=PODS)
    wait_ready(c, "web", "client")

    def fetch(where):
        return subprocess.run(["curl", "-s", "-m", "2", f"http://{where}/"], capture_output=True, text=True).stdout

    def reached(where):
        expect("v1" in fetch(where), f"nobody answers at {where}")
    for where in (f"{LINK}:8088", "127.0.0.1:8088", "127.0.0.1:8089"):
        retry(lambda: reached(where))
    expect(not fetch(f"{LINK}:8089"), "a port of 127.0.0.1 is open at another address")
    retry(lambda: inside(c, "client", "wget -qO- http://web/"))  # until the proxy has the endpoint
    answer = inside(c, "client", "wget -qO- http://alias/")
    expect("v1" in answer, f"by the external name: {answer}")
    c.api.delete("pod", "web", gracePeriodSeconds=1)

    def closed():
        expect(not fetch(f"{LINK}:8088"), "the port has outlived its pod")
    retry(closed)
    c.api.delete("pod", "client", gracePeriodSeconds=0)


def another_cidr(c: HostNode) -> None:
    def replace_node() -> None:  # fails if the kubelet registers in between
        c.api.delete("node", c.name)
        make_node(c, c.name, podCIDR="10.244.9.0/24")

    def moved(name: str) -> None:
        status = c.json("pod", name)["status"]
        expect(status["podIP"].startswith("10.244.9.") and status["podIPs"] == [{"ip": status["podIP"]}], status)

    c.k("apply", "-f", "-", input=PODS)
    wait_ready(c, "web", "client")
    retry(replace_node)
    for name in "web", "client":
        retry(lambda: moved(name))
    for host in "web", f"{LINK}:8088":
        retry(lambda: expect("v1" in inside(c, "client", f"timeout 3 wget -qO- http://{host}/"), f"no response from {host}"))


def main():
    enter_namespace()
    c = HostNode()
    c.start()
    run(c, [("the first node's pods have the first block", first_block),
            ("pods are found by a port of the node and by external names", names_and_ports), ("other nodes' blocks", others),
            ("routes to the pods of others", routes), ("a node that starts again keeps its block", restart),
            ("pods follow their node to another pod CIDR", another_cidr)])


if __name__ == "__main__":
    main()

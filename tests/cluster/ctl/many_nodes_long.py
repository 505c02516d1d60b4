#!/usr/bin/env python3
# timeout: 900
"""With the values that docs/networking/cluster-cidrs.md gives, 5,000 Nodes get pod CIDRs for 110 pods each."""

import http.client
import ipaddress
import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TOP / "tests/lib"))
from control import Control, expect, run  # noqa: E402
from waiting import retry  # noqa: E402

NODES, PODS, CLIENTS = 5000, 110, 10
UNUSABLE = 3  # the network, the bridge and broadcast
SECTION = re.findall(r"## Large clusters\n.*?```yaml\n(.*?)```", (TOP / "docs/networking/cluster-cidrs.md").read_text(), re.S)[0]


def register(c: Control) -> None:
    context = c.tls()

    def client(first: int) -> None:
        connection = http.client.HTTPSConnection("127.0.0.1", c.port, context=context, timeout=120)
        for n in range(first, NODES, CLIENTS):
            connection.request("POST", "/api/v1/nodes", json.dumps({"metadata": {"name": f"n{n}"}}), {"Content-Type": "application/json"})
            response = connection.getresponse()
            body = response.read()
            expect(response.status == 201, body)
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))


def pod_cidrs(c: Control) -> list[list[str]]:
    found = [node["spec"].get("podCIDRs", []) for node in json.loads(c.request("GET", "/api/v1/nodes")[2])["items"]]
    expect(len(found) == NODES and all(found), f"{sum(map(bool, found))} of {len(found)} Nodes have pod CIDRs")
    return found


def every_node_has_its_own_cidrs(c: Control) -> None:
    register(c)
    found = retry(lambda: pod_cidrs(c), 600, pause=3)
    values = json.loads(c.k("get", "--raw", "/cluster-network"))
    for family, key in enumerate(("pod_cidr", "pod_cidr_ipv6")):
        whole = ipaddress.ip_network(values[key])
        cidrs = {ipaddress.ip_network(both[family]) for both in found}
        expect(len(cidrs) == NODES and len({cidr.prefixlen for cidr in cidrs}) == 1, f"{key}: CIDRs overlap")
        expect(all(cidr.network_address in whole and cidr.num_addresses - UNUSABLE >= PODS for cidr in cidrs), f"{key}: too small")


control = Control()
config = Path(control.data, "keelson.yaml")
config.write_text(SECTION)
control.options = ("--config", str(config))
control.start()
run(control, [("5,000 Nodes have their own pod CIDRs of both families", every_node_has_its_own_cidrs)])

#!/usr/bin/env python3
# guests: 3
# timeout: 1800
"""docs/operate/node-failure.md on three control plane appliances with a new cluster's defaults. It prints the times;
the simulator's scenarios `node-failure` bound them. A wait ends before upstream would replace a pod."""

import socket
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
from appliances import Appliances  # noqa: E402
from failover import Cluster  # noqa: E402


class Guests(Appliances, Cluster):
    """The client is the test itself, which reaches Services through one node."""

    def socket_on(self, node: str) -> socket.socket:
        return socket.socket()

    def route_through(self, node: str) -> None:
        cidr = self.api(node).get("servicecidr", "kubernetes")["spec"]["cidrs"][0]
        hosts.ip("route", "replace", cidr, "via", self.host(node).address)

    def load_images(self, *names: str) -> None:
        super().load_images(*names)
        self.route_through("node1")


def loses_power(h: Guests, failure: str) -> None:
    leader = h.leader()
    followers = [node for node in h.nodes if node != leader]
    dead = {"leader": [leader], "follower": followers[:1], "quorum": followers}[failure]
    survivors = [node for node in h.nodes if node not in dead]
    h.route_through(survivors[0])
    for what, seconds in h.outage(failure, dead, survivors[0]).items():
        print(f"# {what}: {seconds:.1f} s")
    h.wait_served(survivors[0], *survivors)
    h.recover(dead, survivors[0])


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Guests(3), [
        ("a Service and an Ingress lead to a pod on each of three appliances", Guests.serve),
        ("a dead follower is avoided, and its Deployment responds from another node", lambda h: loses_power(h, "follower")),
        ("so is a dead leader", lambda h: loses_power(h, "leader")),
        ("without quorum, the survivor serves from its own pod", lambda h: loses_power(h, "quorum")),
    ]))

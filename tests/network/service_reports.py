"""What went wrong with Services and policies in other projects, by their public reports."""

import json
import select
import socket

import echo
from control import expect
from echo import BOTH, PROXIES, by, call, connect, from_pod, make, say, server, slice_of
from policies import policy
from testbed import Object, Testbed, becomes, filter_bridges, lan, restart_roles, service
from waiting import retry

PROGRAMS = ["socat"]
settings = echo.settings
BACKENDS = [f"198.18.0.{n}" for n in range(1, 21)]
UDP: Object = {"selector": None, "type": "NodePort", "ports": [{"port": 80, "nodePort": 30080, "protocol": "UDP"}]}


class Flows:
    """One through each proxy, always from the same port and never answered, as those of statsd."""

    def __init__(self, h: Testbed) -> None:
        echo.own_range("198.18.0.0/16")
        self.h, self.sent = h, 0
        self.client, self.sink = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
        self.sink.setsockopt(socket.IPPROTO_IP, 8, 1)  # IP_PKTINFO
        self.sink.bind(("", 0))

    def offer(self, ips: list[str]) -> None:
        self.h.apply(slice_of("flow", ips, self.sink.getsockname()[1], "UDP"))

    def end_by(self, node: str) -> str:
        self.sent += 1
        self.client.sendto(str(self.sent).encode(), (self.h.host(node).address, 30080))
        while select.select([self.sink], [], [], 0.2)[0]:
            data, control, _, _ = self.sink.recvmsg(20, 100)
            if int(data) == self.sent:
                return socket.inet_ntoa(control[0][2][8:])
        return ""

    def ends(self) -> list[str]:
        return [self.end_by(node) for node in PROXIES]


def no_stale_flow(h: Testbed) -> None:
    flows = Flows(h)
    becomes(flows.ends, ["", ""])
    make(h, "flow", **UDP)
    for ip in (BACKENDS[0], BACKENDS[1], "", BACKENDS[2]):
        flows.offer([ip] if ip else [])
        becomes(flows.ends, [ip, ip])
    h.api().delete("service", "flow")
    becomes(flows.ends, ["", ""])


def flows_outlive_restarts(h: Testbed) -> None:
    flows = Flows(h)
    flows.offer(BACKENDS[:1])
    make(h, "flow", **UDP)
    becomes(flows.ends, BACKENDS[:1] * 2)
    flows.offer(BACKENDS)
    for node in PROXIES:
        flows.ends()  # unanswered, they are forgotten after 30 s
        restart_roles(h, node)
    make(h, "later", "nobody")
    for node in PROXIES:
        flows.ends()
        becomes(lambda: call(by(h, node, "later"))[0], "refused")  # the whole table has been given
    becomes(flows.ends, BACKENDS[:1] * 2)
    h.api().delete("endpointslice", "flow-0")


def node_stays_hidden(h: Testbed) -> None:
    h.run(server("shut", "node2", terminationGracePeriodSeconds=300))
    make(h, "shut", "shut", **BOTH)
    becomes(lambda: call(by(h, "node2", "shut"))[0], "shut")
    connect(h.host("node2").address, 10250).close()
    expect(call(h.ips["shut"], 10250)[0] == "silence", "the kubelet's port is open at a service's address")


def hairpin_under_policy(h: Testbed) -> None:
    friend = [{"podSelector": {"matchLabels": {"app": "a"}}}]
    with connect(h.ips["shut"]) as held:
        h.apply(policy("shut", "shut", ingress=[{"from": friend}], egress=[{"to": friend}]))
        becomes(lambda: from_pod(h, "b", "shut", "shut6"), "")
        expect(say(held)[0] == "shut", "a running connection was cut")
    for client, on in ("shut", 0), ("shut", 1), ("a", 1):
        filter_bridges(h, "node2", on)
        becomes(lambda: from_pod(h, client, "shut", "shut6"), "shut shut")
    becomes(lambda: h.on("node2", f"echo | busybox nc -w 1 {h.ips['shut']} 80")[:4], "shut")  # and so does its node


def terminating_under_policy(h: Testbed) -> None:
    h.api().delete("pod", "shut", wait=False)
    h.apply(policy("only-shut", "a", ingress=[{"from": [{"podSelector": {"matchLabels": {"app": "shut"}}}]}]))
    becomes(lambda: h.ask("b", "a6"), "")
    becomes(lambda: h.ask("shut", "a6")[:1], "a")
    expect(h.ask("shut", "b") == "", "a terminating pod is no longer isolated")
    h.api().delete("pod", "shut", wait=False, gracePeriodSeconds=1)


def namespace_goes(h: Testbed) -> None:
    last, closed = server("last", "node1", host_port=7300, terminationGracePeriodSeconds=300), policy("closed", "last")
    closed["spec"]["ingress"] = [{"from": [{"ipBlock": {"cidr": "198.18.0.0/16"}}]}]
    last["metadata"]["namespace"] = closed["metadata"]["namespace"] = "going"
    h.k("create", "namespace", "going")
    retry(lambda: h.apply(closed, last))
    becomes(lambda: call(lan(11), 7300, BACKENDS[0])[0], "last")
    h.api().delete("namespace", "going", wait=False)
    becomes(lambda: "pods. has 1" in h.conditions("namespace", "going"), True)
    becomes(lambda: [call(lan(11), 7300, source)[0] for source in (BACKENDS[0], lan(1))], ["last", "silence"])
    h.k("get", "networkpolicy", "closed", "-n", "going")
    h.api().delete("pod", "last", namespace="going", wait=False, gracePeriodSeconds=1)


def no_theft(h: Testbed) -> None:
    def attempt(what: str, patch: Object, *more: str) -> str:
        return str(h.kubectl("node1", "patch", what, "--type=merge", "-p", json.dumps(patch), *more, check=False))

    h.k("create", "rolebinding", "editor", "--clusterrole=edit", "--user=editor")
    make(h, "early", selector=None, externalIPs=["10.96.0.77"], ports=[{"port": 8080}])
    h.apply(slice_of("early", [h.ips["c"]], 8080), service("owner", "b", clusterIP="10.96.0.77"))
    becomes(lambda: h.ask("a", "early")[:1] + h.ask("a", "10.96.0.77")[:1], "cb")
    becomes(lambda: attempt("service/early", {"metadata": {"labels": {"a": "b"}}}, "--as=editor"), "service/early patched\n")
    for said, wanted in (
            (attempt("service/early", {"spec": {"externalIPs": [lan(1)]}}, "--as=editor"), "permission to update services/status"),
            (attempt("service/early", {"status": {"loadBalancer": {}}}, "--as=editor", "--subresource=status"), "Forbidden"),
            (attempt("endpointslice/early-0", {"endpoints": []}, "--as=editor"), "Forbidden"),
            (attempt("endpointslice/early-0", {"endpoints": [{"addresses": ["127.0.0.1"]}]}, "--dry-run=server"), "loopback"),
            (attempt("endpointslice/early-0", {"endpoints": [{"addresses": ["169.254.7.7"]}]}, "--dry-run=server"), "link-local")):
        expect(wanted in said, said)


STEPS = [
    ("who may edit a namespace takes no address of another (CVE-2020-8554, 2021-25740, 2021-25737)", no_theft),
    ("a UDP flow follows its service to none, back and away (kubernetes#59368, #139628)", no_stale_flow),
    ("a UDP flow keeps its backend when the proxy restarts (kubernetes#122740)", flows_outlive_restarts),
    ("the node's own ports are closed at a service's address (kubernetes#72236)", node_stays_hidden),
    ("an isolated pod reaches itself through its service, in both families (cilium#22107)", hairpin_under_policy),
    ("a terminating pod keeps its policies and stays a peer (calico#4518)", terminating_under_policy),
    ("a pod stays isolated while its namespace is deleted (CVE-2024-7598)", namespace_goes),
]

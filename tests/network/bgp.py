"""BGP with Debian's BIRD, which puts what it learns into the router's kernel, and FRR, which only listens.
node1 connects to BIRD, BIRD to node2, and with node3 both do."""

import json
import os
import re
import signal
import socket
import subprocess

import cluster
import hosts
from balancers import EXCLUDED, balancer, pool
from control import expect
from echo import call, connect
from pods import label
from testbed import FAR, Object, Testbed, becomes, from_outside, ipv6_of, lan, restart_roles, says

ROUTER_AS, NODE_AS = 65000, {"node1": 4200000001, "node2": 4200000002, "node3": 65003}
SHARED, SHARED6, LOCAL, RANGE = "203.0.113.129", "2001:db8:1::1", "203.0.113.130", "203.0.113.0/25"
BRIEF = "203.0.113.131"
BIRD = f"""router id {lan(1)}; log "bird.log" all;
protocol device {{}}
protocol kernel {{ merge paths; ipv4 {{ export all; }}; }}
protocol kernel {{ merge paths; ipv6 {{ export all; }}; }}
template bgp nodes {{
    local as {ROUTER_AS}; connect delay time 1; connect retry time 2; graceful restart; error wait time 1, 1;
    ipv4 {{ import all; export all; }}; ipv6 {{ import all; export all; }};
}}
protocol bgp node1 from nodes {{ neighbor {lan(11)} as {NODE_AS["node1"]}; passive; password "secret"; ttl security; }}
protocol bgp node2 from nodes {{ neighbor {lan(12)} external; disabled; password "secret"; ttl security; enable as4 off; }}
protocol bgp node3 from nodes {{ neighbor {FAR}.13 as {NODE_AS["node3"]}; hold time 3; ipv4 {{ import none; }}; ipv6 {{ import none; }}; }}
protocol bgp distant from nodes {{ neighbor {ipv6_of(FAR + ".13")} as {NODE_AS["node3"]}; }}
"""
FRR = f"""hostname frr
password reader
router bgp {NODE_AS["node1"]}
 bgp router-id {lan(1)}
 no bgp ebgp-requires-policy
 bgp default ipv6-unicast
 neighbor {FAR}.13 remote-as 65099
 neighbor {FAR}.13 passive
""" + "".join(f" neighbor {ipv6_of(lan(10 + n))} {words}\n" for n in (1, 2) for words in (
    f"remote-as {NODE_AS[f'node{n}']}", "passive", "password other", "ttl-security hops 1"))
FRR_PORT, FRR_TERMINAL = 1179, 2605
WALL = "table inet no_bgp { chain in { type filter hook input priority 0; tcp dport { 179, 1179 } tcp flags == syn drop; }; }"
routers: list[subprocess.Popen[bytes]] = []
os.environ["PATH"] += os.pathsep + os.path.join(cluster.TOP, "build", "tools")


def settings(node: str) -> Object:
    frr = {"port": FRR_PORT, "as": NODE_AS["node1"]}
    peers = [{"address": lan(1), "as": ROUTER_AS, "password": "secret", "gtsm_hops": 1, "communities": ["65000:7"],
              "passive": node == "node2"},
             {"address": ipv6_of(lan(1)), "password": "other", "gtsm_hops": 1, "pods": node == "node1", **frr}]
    if node == "node3":
        peers = [{"address": f"{FAR}.1", "as": ROUTER_AS}, {"address": lan(1), **frr},
                 {"address": ipv6_of(f"{FAR}.1"), "as": ROUTER_AS, "gtsm_hops": 1}]
    return {"bgp": {"as": NODE_AS[node], "peers": peers, "ranges": [RANGE]}}


def output(*words: str) -> str:
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout


def bird(h: Testbed, command: str) -> str:
    return output("birdc", "-s", f"{h.dir}/bird.ctl", command)


def received(h: Testbed, what: str) -> int:
    """By BIRD from node2, for IPv4."""
    return int(re.findall(rf"Import {what}: +(\d+)", bird(h, "show protocols all node2"))[0])


def frr_paths(prefix: str) -> list[Object]:
    """Asked at bgpd's own terminal: vtysh works only where the package is installed."""
    with socket.create_connection(("127.0.0.1", FRR_TERMINAL), 20) as s:
        s.sendall(f"reader\nterminal length 0\nshow bgp ipv{6 if ':' in prefix else 4} unicast {prefix} json\n".encode())
        said = b""
        while not re.search(rb"}\s*frr> $", said):
            more = s.recv(65536)
            expect(more, repr(said))
            said += more
    return list(json.loads(said[said.index(b"{"):said.rindex(b"}") + 1]).get("paths", []))


def leads(prefix: str, *nodes: int) -> None:
    """Both routers have exactly these nodes for it."""
    def in_kernel() -> list[str]:
        routes = json.loads(output("ip", "-j", "-6" if ":" in prefix else "-4", "route", "show", prefix))
        return sorted(hop["gateway"] for route in routes for hop in route.get("nexthops", [route]))
    wanted = [ipv6_of(lan(10 + n)) if ":" in prefix else lan(10 + n) for n in nodes]
    becomes(in_kernel, wanted)
    becomes(lambda: sorted(path["nexthops"][0]["ip"] for path in frr_paths(prefix)), wanted)


def pod_ranges(h: Testbed) -> None:
    for name, text in (("bird.conf", BIRD), ("bgpd.conf", FRR)):
        with open(f"{h.dir}/{name}", "w") as f:
            f.write(text)
    for words in ("bird -f -c bird.conf -s bird.ctl",
                  f"bgpd -S -Z -A 127.0.0.1 -P {FRR_TERMINAL} -p {FRR_PORT} -f {h.dir}/bgpd.conf -i bgpd.pid --vty_socket {h.dir} --log file:bgpd.log"):
        routers.append(subprocess.Popen(words.split(), cwd=h.dir, preexec_fn=hosts.die_with_parent))
    becomes(lambda: frr_paths("192.0.2.0/24"), [])
    for node in h.hosts:
        h.kill_role(node, "bgp")  # by now it tries seldom
    says(lambda: bird(h, "enable node2"), "enabled")
    leads(RANGE, 1, 2)
    for prefix in h.get("node", "node1")["spec"]["podCIDRs"]:
        leads(prefix, 1)
    for name in ("a", "b", "a6", "b6"):
        becomes(lambda: from_outside(h.ips[name], 8080)[:1], name[0])
    expect(not frr_paths(h.ips["b"]), "pods: false has no effect")
    said = bird(h, f"show route all {RANGE}")
    expect(all(f"path: {NODE_AS[node]}\n" in said for node in ("node1", "node2")) and "(65000,7)" in said, said)
    before = received(h, "updates")
    bird(h, "reload in node2")
    becomes(lambda: received(h, "updates"), before + 2)


def many_owners(h: Testbed) -> None:
    def sessions() -> int:
        return int(h.log("node1", 10000).count(": session established for"))

    before = sessions()
    h.apply(pool("routed", "203.0.113.128/30", "2001:db8:1::/64"),
            balancer("shared", "b", SHARED, ipFamilyPolicy="RequireDualStack"),
            balancer("local", "b", LOCAL, externalTrafficPolicy="Local"))
    for address, nodes in ((SHARED, (1, 2)), (SHARED6, (1, 2)), (LOCAL, (2,))):
        leads(address, *nodes)
        becomes(lambda: from_outside(address, 8080)[:1], "b")
    h.apply(balancer("local", "a", LOCAL, externalTrafficPolicy="Local"))
    leads(LOCAL, 1)
    label(h, "node", "node2", {EXCLUDED: ""})
    leads(SHARED6, 1)
    label(h, "node", "node2", {EXCLUDED: None})
    leads(SHARED6, 1, 2)
    h.apply(balancer("brief", "a", BRIEF))
    leads(BRIEF, 1, 2)
    h.api().delete("service", "brief")
    leads(BRIEF)
    expect(0 < before == sessions(), "a session was recreated")


def graceful(h: Testbed) -> None:
    before = received(h, "withdraws")
    restart_roles(h, "node2")
    output("nft", WALL)
    try:
        h.kill_role("node1", "bgp")
        becomes(lambda: "graceful restart active" in bird(h, "show protocols all node1"), True)
        becomes(lambda: [path.get("stale") for path in frr_paths(LOCAL)], [True])
        becomes(lambda: from_outside(LOCAL, 8080)[:1], "a")
        h.apply(balancer("local", "b", LOCAL, externalTrafficPolicy="Local"))
        leads(LOCAL, 1, 2)
    finally:
        output("nft", "delete table inet no_bgp")
    leads(LOCAL, 2)
    leads(SHARED6, 1, 2)
    expect(received(h, "withdraws") == before, "the restart of `node` has withdrawn routes")


def failures(h: Testbed) -> None:
    try:
        becomes(lambda: f"BGP peer {lan(1)}: the peer sent notification 2/2, wrong AS number" in h.log("node3", 10000), True)
        becomes(lambda: "Established" in bird(h, "show protocols node3"), True)
        expect(f"{ipv6_of(FAR + '.1')}: session established" not in h.log("node3", 10000), "a packet with a low hop limit is taken")
        expect(call(lan(12), 179) == ("silence", ""), "the router's address is let in without its password")
        for node, source, why in (("node2", f"{FAR}.1", "the address is not in bgp.peers"), ("node3", ipv6_of(f"{FAR}.1"), "it is too many hops")):
            with connect(ipv6_of(h.host(node).address) if ":" in source else h.host(node).address, 179, source) as s:
                expect(s.recv(1) == b"", f"{source} is spoken to")
            says(lambda: h.log(node, 10000), f"rejected a connection from {source}: {why}")
        routers[0].send_signal(signal.SIGSTOP)
        becomes(lambda: "hold time expired" in h.log("node3", 10000), True)
    finally:
        for router in routers:
            router.terminate()
            router.send_signal(signal.SIGCONT)
            router.wait()
        for family in ("-4", "-6"):
            hosts.ip(family, "route", "flush", "proto", "bird")
        h.api().delete("addresspool", "routed")


STEPS = [
    ("BIRD and FRR learn pod ranges of both families, with MD5, GTSM and long AS numbers", pod_ranges),
    ("every node that serves a balancer's address announces it, in the same session (metallb#1944)", many_owners),
    ("routers keep the routes of a speaker that starts again, and then drop what is outdated", graceful),
    ("a wrong AS, a missing password, a stranger, a distant router and a silent one have no session", failures),
]

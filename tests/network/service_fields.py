"""Each field of a Service, through a node of each mode. e1, e2 and e3 serve on node1, node2 and node3."""

import json
import socket
import struct
import time

import echo
import hosts
from control import expect
from echo import BOTH, PROXIES, answerers, by, call, connect, from_pod, make, say, server, slice_of
from pods import label
from testbed import Testbed, becomes, from_outside, ipv6_of, lan

PROGRAMS = ["socat"]
settings = echo.settings
ZONE = "topology.kubernetes.io/zone"
TEST = (lan(1), ipv6_of(lan(1)))


def addresses(h: Testbed, node: str) -> tuple[str, str]:
    return h.host(node).address, ipv6_of(h.host(node).address)


def both_families(h: Testbed) -> None:
    h.run(server("e1", "node1", host_port=7100), server("e2", "node2", 7002), server("e3", "node3", 7003))
    external = ["198.51.100.1", "2001:db8:5::1"]
    port = make(h, "far", "e3", type="NodePort", externalIPs=external, **BOTH)["ports"][0]["nodePort"]
    six = make(h, "six", "e2", type="NodePort", ipFamilies=["IPv6"])["ports"][0]["nodePort"]
    make(h, "all")
    for node, client in PROXIES.items():
        for target in ("far", "far6", *external):
            becomes(lambda: call(by(h, node, target))[0], "e3")
        becomes(lambda: [call(ip, port)[0] for ip in addresses(h, node)], ["e3", "e3"])
        becomes(lambda: [call(ip, six)[0] for ip in addresses(h, node)], ["refused", "e2"])
        becomes(lambda: from_pod(h, client, "far", "far6", "six6"), "e3 e3 e2")
        becomes(lambda: answerers(by(h, node, "all")), "e1 e2 e3")  # each has its own number for the port's name
        own = f"for to in '{h.ips['far']} 80' '{h.ips['far6']} 80' '{h.host(node).address} {port}'; do echo | busybox nc -w 1 $to; done"
        becomes(lambda: h.on(node, own).count("e3 "), 3)
    becomes(lambda: [call(ip, 7100) for ip in addresses(h, "node1")], [("e1", ip) for ip in TEST])
    becomes(lambda: from_pod(h, "e2", "six6"), "e2")
    expect(h.shell("e2", "grep InRedirects /proc/net/snmp6").split()[1] == "0", "the node has sent a pod to its neighbour")


def modes(h: Testbed) -> None:
    if "the kernel has no IPVS (CONFIG_IP_VS): nftables chooses" in h.log("node2", 10000):
        raise hosts.Unsupported("this kernel has no IPVS")
    target = socket.inet_aton(h.ips["all"]).hex().upper() + ":0050 wrr"
    expect(target in h.on("node2", "cat /proc/net/ip_vs"), "IPVS has no such service")
    ip = by(h, "node2", "all")
    turns = [call(ip, seconds=10)[0] for _ in range(9)]
    expect(turns == turns[:3] * 3 and len(set(turns)) == 3, f"not in turn: {turns}")
    h.api().delete("service", "all")
    becomes(lambda: target in h.on("node2", "cat /proc/net/ip_vs"), False)


def node_as_backend(h: Testbed) -> None:
    """As the API server is."""
    h.run(server("hosted", "node2", 7400, hostNetwork=True))
    label(h, "pod", "hosted", {"echo": None})
    make(h, "hosted", "hosted")
    becomes(lambda: from_pod(h, "b", "hosted"), "hosted")
    becomes(lambda: from_pod(h, "hosted", "hosted"), "hosted")
    becomes(lambda: [call(by(h, node, "hosted"))[0] for node in PROXIES], ["hosted"] * 2)


def without_address(h: Testbed) -> None:
    make(h, "bare", "e1", clusterIP="None", ipFamilies=["IPv6"])
    make(h, "alias", type="ExternalName", externalName="bare.default.svc.cluster.local")
    for name in ("bare", "alias"):
        becomes(lambda: h.ips["e16"] in h.shell("b", f"nslookup -type=aaaa {name}.default.svc.cluster.local"), True)


def local_policies(h: Testbed) -> None:
    for here, there, app in (("node1", "node2", "e1"), ("node2", "node1", "e2")):
        spec = make(h, "near", app, type="LoadBalancer", loadBalancerClass="example.com/other",
                    externalTrafficPolicy="Local", internalTrafficPolicy="Local", **BOTH)
        port, health = spec["ports"][0]["nodePort"], spec["healthCheckNodePort"]
        becomes(lambda: [call(ip, port) for ip in addresses(h, here)], [(app, ip) for ip in TEST])
        becomes(lambda: call(h.host(there).address, port)[0], "silence")
        becomes(lambda: from_pod(h, PROXIES[there], h.host(there).address, port=port), app)
        becomes(lambda: [call(by(h, node, "near"))[0] for node in (here, there)], [app, "silence"])
        becomes(lambda: [json.loads(from_outside(ip, health, "/") or "{}").get("localEndpoints")
                         for node in (here, there) for ip in addresses(h, node)], [1, 1, 0, 0])


def source_ranges(h: Testbed) -> None:
    echo.own_range("198.18.0.0/16")
    make(h, "gate", "e3", type="LoadBalancer", loadBalancerClass="example.com/other",
         allocateLoadBalancerNodePorts=False, loadBalancerSourceRanges=["198.18.0.8/30"])
    h.api().patch("service", "gate/status", {"status": {"loadBalancer": {"ingress": [{"ip": "198.51.100.2"}]}}}, type="strategic")
    for node in PROXIES:
        becomes(lambda: [call(by(h, node, "198.51.100.2"), source=f"198.18.0.{n}")[0] for n in (11, 12)], ["e3", "silence"])


def affinity(h: Testbed) -> None:
    """The backends are addresses of the test, a thousand to choose from."""
    ips = [f"198.18.{1 + n // 200}.{1 + n % 200}" for n in range(1200)]
    with socket.create_server(("", 0)) as listener:
        def backend(ip: str) -> str:
            with connect(ip, seconds=2) as client, listener.accept()[0] as s:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                return str(s.getsockname()[0])

        def sticky(seconds: int) -> None:
            make(h, "many", selector=None, sessionAffinity="ClientIP", sessionAffinityConfig={"clientIP": {"timeoutSeconds": seconds}})

        def offer(chosen: list[str]) -> None:
            h.apply(*(slice_of("many", chosen[n::2], listener.getsockname()[1], number=n) for n in range(2)))

        def moves_after_a_pause(ip: str) -> bool:
            before = backend(ip)
            time.sleep(1.1)  # the time-out itself
            return backend(ip) != before

        listener.settimeout(10)
        offer(ips)
        make(h, "many", selector=None)
        ip = by(h, "node1", "many")
        becomes(lambda: {ips.index(backend(ip)) // 1000 for _ in range(20)}, {0, 1})
        sticky(600)
        for node in reversed(PROXIES):
            by(h, node, "many")
            becomes(lambda: len({backend(ip) for _ in range(5)}), 1)
        first = backend(ip)
        ips = [other for other in ips[:20] if other != first]
        offer(ips)
        for node in reversed(PROXIES):
            becomes(lambda: backend(by(h, node, "many")) in ips, True)
        sticky(1)
        becomes(lambda: moves_after_a_pause(ip), True)


def topology(h: Testbed) -> None:
    def chosen() -> list[str]:
        return [answerers(by(h, node, "close")) for node in PROXIES]

    make(h, "close", trafficDistribution="PreferSameNode")
    becomes(chosen, ["e1", "e2"])
    make(h, "close", trafficDistribution="PreferSameZone")
    label(h, "node", "node1", {ZONE: "east"})
    label(h, "node", "node3", {ZONE: "east"})
    label(h, "node", "node2", {ZONE: "west"})
    becomes(chosen, ["e1 e3", "e2"])
    make(h, "close", annotations={"service.kubernetes.io/topology-mode": "Auto"})
    label(h, "pod", "e2", {"echo": None})  # the east has both endpoints, and gives one away
    becomes(lambda: sorted(chosen()), ["e1", "e3"])
    h.k("label", "node", "--all", f"{ZONE}-")
    becomes(chosen, ["e1 e3", "e1 e3"])


def readiness(h: Testbed) -> None:
    def chosen() -> list[str]:
        return [answerers(by(h, node, "drain"), times=3) for node in PROXIES]

    h.apply(server("unready", "node3", readinessGates=[{"conditionType": "example.com/never"}]))
    h.run(server("leaving", "node3", terminationGracePeriodSeconds=300))
    make(h, "drain", "unready", publishNotReadyAddresses=True)
    becomes(chosen, ["unready"] * 2)
    make(h, "drain", "unready")
    becomes(chosen, ["refused"] * 2)
    h.api().delete("pod", "leaving", wait=False)
    port = make(h, "drain", "leaving", type="NodePort")["ports"][0]["nodePort"]
    becomes(chosen, ["leaving"] * 2)
    held = [connect(h.host(node).address, port) for node in PROXIES]
    label(h, "pod", "e3", {"app": "leaving"})
    becomes(chosen, ["e3"] * 2)
    make(h, "drain", "nobody", type="NodePort")
    becomes(chosen, ["refused"] * 2)
    for s in held:
        with s:
            expect(say(s)[0] == "leaving", "a connection did not outlive its endpoint")
    h.api().delete("pod", "leaving", wait=False, gracePeriodSeconds=1)


def sctp_init(source_port: int, port: int) -> bytes:
    head, chunk = struct.pack("!HHI", source_port, port, 0), struct.pack("!BBHIIHHI", 1, 0, 20, 1, 65535, 1, 1, 1)
    crc = 0xffffffff
    for byte in head + bytes(4) + chunk:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return head + struct.pack("<I", crc ^ 0xffffffff) + chunk


def sctp_packets(h: Testbed) -> None:
    h.apply(slice_of("signal", [lan(1)], 7200, "SCTP"))
    make(h, "signal", selector=None, ports=[{"port": 80, "protocol": "SCTP"}])
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_SCTP) as s:
        def arrives(node: str) -> tuple[str, int]:
            s.sendto(sctp_init(7201, 80), (by(h, node, "signal"), 0))
            packet, sender = s.recvfrom(100)
            return sender[0], int.from_bytes(packet[22:24], "big")
        s.settimeout(0.3)
        for node in PROXIES:
            becomes(lambda: arrives(node), (h.host(node).address, 7200))


def sctp_association(h: Testbed) -> None:
    # The appliance loads the module when a pod opens such a socket.
    if not h.appliance and "not supported" in h.shell("e1", "socat - SCTP:127.0.0.1:7200 2>&1; true"):
        raise hosts.Unsupported("this kernel has no SCTP sockets")
    h.shell("e1", "socat SCTP6-LISTEN:7200,fork 'EXEC:sh /tmp/echo' </dev/null >/dev/null 2>&1 &")
    make(h, "call", "e1", ports=[{"port": 80, "targetPort": 7200, "protocol": "SCTP"}])
    for client in PROXIES.values():
        becomes(lambda: h.shell(client, f"echo | socat -t 5 - SCTP4:{h.ips['call']}:80,connect-timeout=1,shut-none,readbytes=2"), "e1")


STEPS = [
    ("cluster, external, node and host addresses of both families lead to named ports", both_families),
    ("in the mode ipvs its scheduler chooses", modes),
    ("a backend may be on the node's own network", node_as_backend),
    ("headless and ExternalName services are names", without_address),
    ("local traffic policies keep to the node, and the health port says so", local_policies),
    ("only clients of the source ranges reach a balancer", source_ranges),
    ("among 1,200 endpoints a client keeps its own until that goes or the time is over", affinity),
    ("traffic distribution and automatic hints follow nodes and zones", topology),
    ("unready endpoints serve if published, terminating ones as the last, and connections drain", readiness),
    ("an SCTP packet is led to its backend", sctp_packets),
    ("pods speak SCTP through a service", sctp_association),
]

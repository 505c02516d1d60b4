#!/usr/bin/env python3
"""Cluster DNS between clients and name servers that misbehave. Needs root."""

import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import host_node  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from name_servers import AAAA, NXDOMAIN, SRV, A, Scripted, answer, opt, query, records  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

DNS = ("10.96.0.10", 53)
CONFIG = """dns:
  forward:
    - {domain: example, servers: ["127.0.0.1:5301"]}
    - {domain: two.example, servers: ["127.0.0.1:5302", "127.0.0.1:5301"]}
    - {domain: slow.example, servers: ["127.0.0.1:5303", "127.0.0.1:5304"]}
    - {domain: late.example, servers: ["127.0.0.1:5305", "127.0.0.1:5306"]}
"""
API = "kubernetes.default.svc.cluster.local"
RIGHT, FORGED = "192.0.2.1", "192.0.2.66"
FORMERR, SERVFAIL, NOTIMP, REFUSED = 1, 2, 4, 5
TRUNCATED = 2  # in the third byte
SO_NO_CHECK = 11
RESOLVED = "/run/systemd/resolve/resolv.conf"


def client() -> socket.socket:
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.settimeout(DEADLINE)
    s.connect(DNS)
    return s


def exchange(message: bytes) -> bytes:
    with client() as s:
        s.send(message)
        return s.recv(4096)


def ask(name: str) -> bytes:
    return exchange(query(name))


def framed(message: bytes) -> bytes:
    return struct.pack(">H", len(message)) + message


def unframed(s: socket.socket) -> bytes:
    return s.recv(int.from_bytes(s.recv(2, socket.MSG_WAITALL), "big"), socket.MSG_WAITALL)


def over_tcp(message: bytes) -> bytes:
    with socket.create_connection(DNS, DEADLINE) as s, s.makefile("rb") as f:
        s.sendall(framed(message))
        return f.read(int.from_bytes(f.read(2), "big"))


def with_flags(asked: bytes, flags: int) -> bytes:
    return asked[:2] + struct.pack(">H", 0x8180 | flags) + asked[4:]


def apply(node: host_node.HostNode, *objects: Any) -> None:
    node.api.apply(*objects)


def write(path: str, text: str) -> None:
    with open(path, "w") as f:
        f.write(text)


def address(message: bytes) -> str:
    return socket.inet_ntoa(message[-4:])


def answers_are_remembered_under_each_clients_spelling(server: Scripted, node: host_node.HostNode) -> None:
    server.script = lambda asked, _: [answer(asked, RIGHT, 3600)]
    ask("kept.example")
    server.script = lambda asked, _: [answer(asked, FORGED)]
    again = ask("KePt.example")
    expect(address(again) == RIGHT and b"KePt" in again and struct.unpack(">I", again[-10:-6])[0] <= 30, repr(again))


def no_such_name_is_remembered_as_long_as_its_zone_says(server: Scripted, node: host_node.HostNode) -> None:
    for seconds, rcode in ((60, NXDOMAIN), (0, 0)):
        server.script = lambda asked, _: [answer(asked, None, seconds)]
        expect(ask(f"none{seconds}.example")[3] & 15 == NXDOMAIN, "it is there")
        server.script = lambda asked, _: [answer(asked, RIGHT)]
        expect(ask(f"none{seconds}.example")[3] & 15 == rcode, f"with a minimum of {seconds}")


def forged_and_broken_answers_are_not_taken(server: Scripted, node: host_node.HostNode) -> None:
    def script(asked: bytes, sender: tuple[str, int]) -> list[bytes]:
        forged = answer(asked, FORGED)
        if len(server.asked("forged")) == 1:
            return [forged[:-2]]
        with socket.socket(type=socket.SOCK_DGRAM) as other_port:
            other_port.sendto(forged, sender)
        return [bytes([forged[0] ^ 1]) + forged[1:], forged.replace(b"forged", b"others"), forged[:15],
                forged[:12] + b"\xc0\x0c" + forged[-20:], answer(asked, RIGHT)]
    server.script = script
    expect(address(ask("forged.example")) == RIGHT, "taken")


def ids_and_ports_are_random(server: Scripted, node: host_node.HostNode) -> None:
    server.script = lambda asked, _: [answer(asked, RIGHT)]
    for i in range(40):
        ask(f"random{i}.example")
    for values in zip(*((asked[0] << 8 | asked[1], sender[1]) for asked, sender in server.asked("random"))):
        expect(len({b - a for a, b in zip(values, values[1:])}) > 30, str(values))


def equal_questions_share_one_exchange(server: Scripted, node: host_node.HostNode) -> None:
    server.script = lambda asked, _: []
    with client() as s:
        for i in range(50):
            s.send(query("crowd.example", i))
        ask(API)
        retry(lambda: server.asked("crowd")[0])
        server.script = lambda asked, _: [answer(asked, RIGHT)]
        asked, sender = server.asked("crowd")[-1]
        server.socket.sendto(answer(asked, RIGHT), sender)
        expect({(m[1], address(m)) for m in (s.recv(512) for _ in range(50))} == {(i, RIGHT) for i in range(50)}, "lost")
    expect(len(server.asked("crowd")) <= 3, "asked for each")


def a_server_that_forwards_to_us_is_named_and_passed_over(server: Scripted, node: host_node.HostNode) -> None:
    def back(asked: bytes, sender: tuple[str, int]) -> list[bytes]:
        with client() as s:
            s.send(asked)
        return []

    def named() -> None:
        with open(node.log_path()) as f:
            expect("127.0.0.1:5302 sends queries back" in f.read(), "not named")
    looping = Scripted("127.0.0.1", 5302)
    looping.script = back
    expect(address(ask("first.two.example")) == RIGHT, "the second server is not asked")
    retry(named)
    expect(address(ask("second.two.example")) == RIGHT and len(looping.heard) == 2, str(looping.heard))


def malformed_questions_are_refused(server: Scripted, node: host_node.HostNode) -> None:
    whole = query(API)
    pointers = [whole[:12] + name + whole[-4:] for name in (b"\xc0\x0c", b"\x01a\xc0\x0c", b"\xc0\x0e\xc0\x0c", b"\xc0\x0a")]
    with client() as s:
        for silent in (b"", whole[:11], answer(whole, RIGHT)):
            s.send(silent)
        for message in pointers + [whole[:n] for n in range(12, len(whole))]:
            s.send(message)
            expect(s.recv(512)[3] & 15 == FORMERR, repr(message))


def a_stream_carries_many_questions_beside_idle_ones(server: Scripted, node: host_node.HostNode) -> None:
    idle = [socket.create_connection(DNS, DEADLINE) for _ in range(140)]
    with socket.create_connection(DNS, DEADLINE) as s, s.makefile("rb") as f:
        s.sendall(b"".join(struct.pack(">H", len(q)) + q for q in (query("stream.example", 1), query(API, 2), query(API, 3))))
        got = {m[1]: address(m) for m in (f.read(struct.unpack(">H", f.read(2))[0]) for _ in range(3))}
    expect(got == {1: RIGHT, 2: "10.96.0.1", 3: "10.96.0.1"} and idle[0].recv(1) == b"", str(got))


def a_late_response_counts_after_the_next_server_has_refused(server: Scripted, node: host_node.HostNode) -> None:
    slow, refusing = Scripted("127.0.0.1", 5303), Scripted("127.0.0.1", 5304)
    refusing.script = lambda asked, _: [with_flags(asked, REFUSED)]
    with client() as s:
        s.send(query("a.slow.example"))
        expect(s.recv(512)[3] & 15 == SERVFAIL and bool(refusing.asked("\1a\4slow")), "the client is left waiting")
        s.send(query("a.slow.example"))
        ask(API)  # so the server has read it
        asked, sender = slow.asked("\1a\4slow")[0]
        slow.socket.sendto(answer(asked, RIGHT), sender)
        expect(address(s.recv(512)) == RIGHT, "the response to the first transmission is lost")


def a_late_response_counts_while_the_next_server_is_awaited(server: Scripted, node: host_node.HostNode) -> None:
    def first_responds(asked: bytes, sender: tuple[str, int]) -> list[bytes]:
        slow.socket.sendto(answer(asked, RIGHT), sender)
        return []

    slow, silent = Scripted("127.0.0.1", 5305), Scripted("127.0.0.1", 5306)
    silent.script = first_responds
    response = ask("a.late.example")
    expect(response[3] & 15 == 0 and address(response) == RIGHT, "the first server's response is lost")


def a_late_response_counts_on_a_connection_that_was_replaced(server: Scripted, node: host_node.HostNode) -> None:
    server.script = lambda asked, _: [with_flags(asked, TRUNCATED << 8)]
    with socket.create_server(("127.0.0.1", 5301)) as listener, client() as s:
        listener.settimeout(DEADLINE)
        s.send(query("long.example"))
        with listener.accept()[0] as first, listener.accept()[0]:
            first.sendall(framed(answer(unframed(first), RIGHT)))
            server.script = lambda asked, _: []
            expect(address(ask("long.example")) == RIGHT, "lost")


def a_headless_service_has_each_endpoint_once(server: Scripted, node: host_node.HostNode) -> None:
    def endpoint_slice(name: str, family: str, pattern: str, numbers: range) -> object:
        return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
                "metadata": {"name": name, "labels": {"kubernetes.io/service-name": "big"}},
                "ports": [{"name": "web", "port": 80}, {"name": "admin", "port": 81}],
                "endpoints": [{"addresses": [pattern.format(i // 100 + 1, i % 100 + 1)], "hostname": f"member-{i}"} for i in numbers]}
    name = "big.default.svc.cluster.local"
    apply(node, {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "big"},
                 "spec": {"clusterIP": "None", "ports": [{"name": "web", "port": 80}]}},
          endpoint_slice("low", "IPv4", "10.200.{}.{}", range(400)), endpoint_slice("high", "IPv4", "10.200.{}.{}", range(300, 700)),
          endpoint_slice("six", "IPv6", "fd00::{}:{}", range(700)))
    retry(lambda: expect(len(records(over_tcp(query(name, 1, AAAA)))) == 700, "no 700 AAAA records"))
    for asked, kind in ((name, A), (name, AAAA), ("_web._tcp." + name, SRV)):
        whole = over_tcp(query(asked, 1, kind))
        expect(len(records(whole)) == len(set(records(whole))) == 700 and not whole[2] & TRUNCATED, f"{kind}: {len(records(whole))}")
        for size, part in ((512, exchange(query(asked, 1, kind))), (1232, exchange(query(asked, 1, kind, opt())))):
            expect(size - 100 < len(part) <= size and bool(part[2] & TRUNCATED) and set(records(part)) < set(records(whole)), repr(part))
    expect(len(records(ask("member-350." + name))) == len(records(exchange(query("51.4.200.10.in-addr.arpa", 1, 12)))) == 1, "twice")
    expect(bool(over_tcp(query(name, 1, SRV))[2] & TRUNCATED), "1,400 SRV records cannot fit")
    with open(node.log_path()) as f:
        expect(name + " has more records than a DNS message holds" in f.read(), "not logged")


def names_with_only_names_below_them_exist(server: Scripted, node: host_node.HostNode) -> None:
    for rcode, names in ((0, ("_tcp.kubernetes.default.svc", "_tcp.big.default.svc", "_udp.kube-dns.kube-system.svc", "default.svc",
                              "svc", "default.pod", "pod", "dns")),
                         (NXDOMAIN, ("_udp.kubernetes.default.svc", "_udp.big.default.svc", "_tcp.none.default.svc", "x.dns"))):
        for name in names:
            for kind in (A, SRV):
                got = exchange(query(name + ".cluster.local", 1, kind))
                expect((got[3] & 15, got[6:12]) == (rcode, b"\0\0\0\1\0\0"), f"{name}: {got!r}")


def edns_is_negotiated(server: Scripted, node: host_node.HostNode) -> None:
    unknown = struct.pack(">HH", 100, 1100) + bytes(1100)
    for name in (API, "edns.example"):
        got = exchange(query(name, 1, A, opt(1)))
        expect(got[3] & 15 == 0 and not records(got) and got[-6:] == b"\1\0\0\0\0\0", f"no BADVERS: {got!r}")
    got = exchange(query(API, 1, A, opt(0, 0x8080, unknown)))
    expect(len(records(got)) == 1 and got.endswith(opt(0, 0x8000)), f"only DO is echoed: {got!r}")
    for wrong in ((opt(), opt()), (b"\1a" + opt(),), (opt(0, 0, unknown[:9]),)):
        got = exchange(query(API, 1, A, *wrong))
        expect(got[3] & 15 == FORMERR and got.endswith(opt()), repr(got))
    expect(exchange(struct.pack(">6H", 1, 15 << 11, 0, 0, 0, 0))[3] & 15 == NOTIMP, "an unknown opcode")


def a_label_may_hold_any_bytes(server: Scripted, node: host_node.HostNode) -> None:
    server.script = lambda asked, _: [answer(asked, RIGHT)]
    for labels in ([b"my printer"], [b"a.b"], [b"a", b"b"], [b"a\\046b"], [b"\0\xff"], [b"\xc3" * 63] * 3 + [b"\xa4" * 53],
                   [b"kubernetes.default.svc.cluster.local"]):
        asked = query([*labels, b"example"])
        got = exchange(asked)
        expect(address(got) == RIGHT and got[12:].startswith(asked[12:]) and server.heard[-1][0][12:] == asked[12:], repr(got))
    for labels in ([b"kubernetes.default"], [b"kubernetes\0", b"default"], [b"a b", b"default"]):
        expect(exchange(query([*labels, b"svc", b"cluster", b"local"]))[3] & 15 == NXDOMAIN, repr(labels))
    expect(exchange(query([b"a" * 63] * 3 + [b"a" * 54, b"example"]))[3] & 15 == FORMERR, "a name of 256 bytes")


def port_53_is_the_hosts_and_a_firewall_sees_no_other(server: Scripted, node: host_node.HostNode) -> None:
    """The host's own server has had the port since before the node started."""
    subprocess.run(["nft", "table ip firewall { chain input { type filter hook input priority 0; th dport 10253 drop; };"
                    "chain output { type filter hook output priority -300; th sport 10253 drop; }; }"], check=True)
    with client() as unchecked, socket.socket(type=socket.SOCK_DGRAM) as other:
        unchecked.setsockopt(socket.SOL_SOCKET, SO_NO_CHECK, 1)
        unchecked.send(query(API))
        expect(address(unchecked.recv(512)) == address(over_tcp(query(API))) == "10.96.0.1", "not the cluster's server")
        other.settimeout(DEADLINE)
        other.sendto(query(API), (host_node.LINK, 53))
        expect(address(other.recv(512)) == FORGED, "not the host's server")
    subprocess.run(["nft", "delete table ip firewall"], check=True)


def the_upstream_servers_of_systemd_resolved_are_used(server: Scripted, node: host_node.HostNode) -> None:
    def resolv_conf(name: str, **spec: object) -> list[str]:
        apply(node, {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
            "dnsPolicy": "Default", "terminationGracePeriodSeconds": 0, **spec,
            "containers": [{"name": "c", "image": "busybox", "imagePullPolicy": "Never", "command": ["sleep", "1000"]}]}})
        node.api.wait_condition("pod", name)
        return str(node.k("exec", name, "--", "cat", "/etc/resolv.conf")).split()
    node.load_images()
    seen = resolv_conf("first")
    expect(seen == ["nameserver", host_node.LINK] and address(ask("outside.test")) == FORGED, str(seen))
    write(RESOLVED, "nameserver 127.0.0.1\nsearch lan\n")
    retry(lambda: expect(address(ask(f"{os.urandom(4).hex()}.test")) == RIGHT, "the change is not followed"))
    seen = resolv_conf("second") + resolv_conf("third", hostNetwork=True)
    expect(seen == ["search", "lan", "nameserver", DNS[0], "search", "lan", "nameserver", "127.0.0.1"], str(seen))


def become_a_host_with_name_servers(directory: str) -> None:
    """In this test's namespaces: the files of systemd-resolved, and a server at 0.0.0.0:53 that tells loopback from the LAN."""
    target = os.path.realpath("/etc/resolv.conf")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run"], check=True)
    os.makedirs(os.path.dirname(RESOLVED))
    write(RESOLVED, f"nameserver {host_node.LINK}\nsearch .\n")
    if target.startswith("/run/"):
        os.makedirs(os.path.dirname(target), exist_ok=True)
        open(target, "a").close()
    write(directory + "/stub", "nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch .\n")
    subprocess.run(["mount", "--bind", directory + "/stub", target], check=True)
    Scripted("0.0.0.0", 53).script = lambda asked, sender: [answer(asked, RIGHT if sender[0] == "127.0.0.1" else FORGED)]


def is_serving() -> None:
    with client() as s:
        s.settimeout(0.5)  # a query is lost until the node has the address
        s.send(query(API))
        expect(address(s.recv(512)) == "10.96.0.1", "no zone")


def main() -> int:
    host_node.enter_namespace()
    directory = tempfile.TemporaryDirectory()
    become_a_host_with_name_servers(directory.name)
    listener = socket.create_server(("0.0.0.0", 53))
    with tempfile.NamedTemporaryFile("w") as config:
        print(CONFIG, file=config, flush=True)
        node = host_node.HostNode("--config", config.name)
        try:
            node.start()
            retry(is_serving)
            return int(steps.run([
                answers_are_remembered_under_each_clients_spelling, no_such_name_is_remembered_as_long_as_its_zone_says,
                forged_and_broken_answers_are_not_taken, ids_and_ports_are_random,
                equal_questions_share_one_exchange, a_server_that_forwards_to_us_is_named_and_passed_over,
                malformed_questions_are_refused, a_stream_carries_many_questions_beside_idle_ones,
                a_late_response_counts_while_the_next_server_is_awaited,
                a_late_response_counts_after_the_next_server_has_refused, a_late_response_counts_on_a_connection_that_was_replaced,
                a_headless_service_has_each_endpoint_once, names_with_only_names_below_them_exist, edns_is_negotiated,
                a_label_may_hold_any_bytes, port_53_is_the_hosts_and_a_firewall_sees_no_other,
                the_upstream_servers_of_systemd_resolved_are_used,
            ], Scripted("127.0.0.1", 5301), node))
        finally:
            node.stop()
            listener.close()
            shutil.rmtree(node.data, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())

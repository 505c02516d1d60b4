#!/usr/bin/env python3
"""Cluster DNS between clients and name servers that misbehave. Needs root."""

import os
import shutil
import socket
import struct
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
import host_node  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from name_servers import NXDOMAIN, Scripted, answer, query  # noqa: E402

DNS = ("10.96.0.10", 53)
CONFIG = """dns:
  forward:
    - {domain: ., servers: ["127.0.0.1:5301"]}
    - {domain: two.example, servers: ["127.0.0.1:5302", "127.0.0.1:5301"]}
"""
API = "kubernetes.default.svc.cluster.local"
RIGHT, FORGED = "192.0.2.1", "192.0.2.66"
FORMERR = 1


def client() -> socket.socket:
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.settimeout(20)
    s.connect(DNS)
    return s


def ask(name: str) -> bytes:
    with client() as s:
        s.send(query(name))
        return s.recv(4096)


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


def a_name_in_use_is_fetched_before_it_expires(server: Scripted, node: host_node.HostNode) -> None:
    """Who has waited for the server gets its TTL of an hour; from memory come 30 s at most."""
    def attempt() -> None:
        name = f"busy{len(server.heard)}.example"
        server.script = lambda asked, _: [answer(asked, FORGED, 1)]
        last = [ask(name)]
        server.script = lambda asked, _: [answer(asked, RIGHT, 3600)]

        def renewed() -> None:
            last[0] = ask(name)
            expect(address(last[0]) == RIGHT, "not renewed")
        cluster.retry(renewed, 20, 0.02)
        expect(struct.unpack(">I", last[0][-10:-6])[0] <= 30, "a client had to wait")
    cluster.retry(attempt, 30)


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
        cluster.retry(lambda: server.asked("crowd")[0], 20, 0.02)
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
        with open(node.log.name) as f:
            expect("127.0.0.1:5302 sends queries back" in f.read(), "not named")
    looping = Scripted("127.0.0.1", 5302)
    looping.script = back
    expect(address(ask("first.two.example")) == RIGHT, "the second server is not asked")
    cluster.retry(named, 20, 0.05)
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
    idle = [socket.create_connection(DNS, 20) for _ in range(140)]
    with socket.create_connection(DNS, 20) as s, s.makefile("rb") as f:
        s.sendall(b"".join(struct.pack(">H", len(q)) + q for q in (query("stream.example", 1), query(API, 2), query(API, 3))))
        got = {m[1]: address(m) for m in (f.read(struct.unpack(">H", f.read(2))[0]) for _ in range(3))}
    expect(got == {1: RIGHT, 2: "10.96.0.1", 3: "10.96.0.1"} and idle[0].recv(1) == b"", str(got))


def main() -> int:
    host_node.enter_namespace()
    with tempfile.NamedTemporaryFile("w") as config:
        print(CONFIG, file=config, flush=True)
        node = host_node.HostNode("--config", config.name)
        try:
            node.start()
            cluster.retry(lambda: expect(address(ask(API)) == "10.96.0.1", "no zone"), 40, 0.1)
            return int(steps.run([
                answers_are_remembered_under_each_clients_spelling, no_such_name_is_remembered_as_long_as_its_zone_says,
                a_name_in_use_is_fetched_before_it_expires, forged_and_broken_answers_are_not_taken, ids_and_ports_are_random,
                equal_questions_share_one_exchange, a_server_that_forwards_to_us_is_named_and_passed_over,
                malformed_questions_are_refused, a_stream_carries_many_questions_beside_idle_ones,
            ], Scripted("127.0.0.1", 5301), node))
        finally:
            node.stop()
            shutil.rmtree(node.data, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())

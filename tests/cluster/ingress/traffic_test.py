#!/usr/bin/env python3
"""What passes through an Ingress: protocols, large bodies, failing backends, updates. Needs root."""

import asyncio
import collections
import contextlib
import hashlib
import json
import os
import queue
import signal
import socket
import ssl
import struct
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator

import grpc
import websockets

from bed import MEGABYTE, NODE, Bed, ask, becomes, connect, grpc_backend, is_open, main, same, who
import incidents  # after bed, which extends the module path
from waiting import DEADLINE


def curl(*words: str, body: bytes = b"") -> bytes:
    return subprocess.run(["curl", "-sSk", "-m", "60", "--connect-to", f"::{NODE}:", *words], input=body, capture_output=True, check=True).stdout


def until_closed(request: bytes, source: str = NODE) -> bytes:
    return connect("", source=source, first=request).makefile("rb").read()


def http1_keeps_connections_on_both_sides(c: Bed) -> None:
    c.certificate("web", "DNS:web")
    c.ingress("web", tls=[{"secretName": "web"}], nginx={"ssl-redirect": "false"})
    becomes(lambda: who("web"), "a")
    s = connect("web")
    same((who("nobody", over=s), who("web", method="HEAD", over=s), len({ask("web", over=s)("port") for _ in range(5)})), (404, "a", 1))
    same(until_closed(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n" * 2 + b"GET / HTTP/1.0\r\nHost: web\r\n\r\n").count(b" 200 OK"), 3)
    same(until_closed(b"POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")[9:12], b"400")


def large_bodies_stream_in_every_version(c: Bed) -> None:
    unread = connect("web", first=b"GET /big HTTP/1.0\r\nHost: web\r\n\r\n")
    for flag, url, version in (("--http1.1", "http://web", b"1.1"), ("--http1.1", "https://web", b"1.1"),
                               ("--http2", "https://web", b"2"), ("--http2-prior-knowledge", "http://web", b"2")):
        same(curl(flag, "-w", "%{http_version}", f"{url}/big") == MEGABYTE * 40 + version, True)
        for upload in (("--data-binary", "@-"), ("-T", "-")):
            same(json.loads(curl(flag, *upload, url, body=MEGABYTE * 8))["digest"], hashlib.sha256(MEGABYTE * 8).hexdigest())
    same(unread.makefile("rb").read().endswith(MEGABYTE * 40), True)
    same(json.loads(curl("--http2", "-H", "Cookie: a=1", "-H", "Cookie: b=2", "https://web"))["cookie"], "a=1; b=2")


def tls_sessions_are_resumed(c: Bed) -> None:
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context, session = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), None
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
        for host, again in (("web", False), ("web", True), ("web", True), ("another", False)):
            s = context.wrap_socket(connect(host, 443), server_hostname=host, session=session)
            same((who("web", over=s), s.session_reused), ("a", again))
            session = s.session


def a_websocket_outlives_changes_of_routes_and_certificates(c: Bed) -> None:
    """kubernetes/ingress-nginx#2461: there a reload ends it."""
    async def echo(peer: Any) -> None:
        async for message in peer:
            await peer.send(message)

    async def talk() -> None:
        async with websockets.serve(echo, NODE, 7000, compression=None), \
                websockets.connect("wss://socket/ws", host=NODE, proxy=None, ssl=trust, server_hostname="socket") as client:
            for name in "bc":
                c.certificate("socket", "DNS:socket")
                c.ingress("socket", f"Prefix / {name}")
                becomes(lambda: who("socket"), name)
                await client.send(MEGABYTE)
                same(await asyncio.wait_for(client.recv(), DEADLINE) == MEGABYTE, True)
    c.service("socket", 7000)
    trust = ssl.create_default_context(cafile=c.certificate("socket", "DNS:socket"))
    c.ingress("socket", "Prefix /ws socket", "Prefix / a", tls=[{"secretName": "socket"}])
    becomes(lambda: who("socket"), 308)
    asyncio.run(talk())


def grpc_has_streams_trailers_and_errors(c: Bed) -> None:
    server, port = grpc_backend(b"")
    c.service("grpc", port)
    with open(c.certificate("grpc", "DNS:grpc"), "rb") as f:
        trust = grpc.ssl_channel_credentials(f.read())
    c.ingress("grpc", "Prefix /test.Echo grpc", tls=[{"secretName": "grpc"}], nginx={"backend-protocol": "GRPC"})
    becomes(lambda: who("grpc", "/test.Echo"), 308)
    channel = grpc.secure_channel(f"ipv4:{NODE}:443", trust, [("grpc.ssl_target_name_override", "grpc")])
    say = channel.unary_unary("/test.Echo/Say")
    becomes(lambda: len(say.with_call(b"x", DEADLINE)[1].trailing_metadata()), 12)
    same(say(MEGABYTE * 3, DEADLINE) == MEGABYTE * 3, True)
    same([call.result() for call in [say.future(b"%d" % i, DEADLINE) for i in range(300)]], [b"%d" % i for i in range(300)])
    same([channel.unary_unary(name).future(b"", DEADLINE).code().name for name in ("/test.Echo/Fail", "/no.Such/Call")], ["DATA_LOSS", "UNIMPLEMENTED"])
    words: queue.Queue[bytes] = queue.Queue()
    chat = channel.stream_stream("/test.Echo/Chat")(iter(words.get, b""), DEADLINE)
    for word in (b"before", b"and after the server's GOAWAY"):
        words.put(word)
        same(next(chat), word)
        stopped = server.stop(60)
    words.put(b"")
    same((list(chat), stopped.wait(DEADLINE), say.future(b"", DEADLINE).code().name), ([], True, "UNAVAILABLE"))


def only_trusted_proxies_name_the_client(c: Bed) -> None:
    claims = {"X-Forwarded-For": "192.0.2.1, 192.0.2.2, 10.91.0.5", "X-Forwarded-Proto": "https", "X-Real-IP": "192.0.2.3",
              "X-Forwarded-Host": "outer", "X_Real_IP": "x", "Connection": "x-hop, x-real-ip", "X-Hop": "x"}
    names = ("x-forwarded-for", "x-real-ip", "x-forwarded-proto", "x-forwarded-host", "x-forwarded-port", "x_real_ip", "x-hop")
    c.configure(trusted_proxies="10.91.0.5", proxy_protocol_from="10.91.0.6/32")
    becomes(lambda: [*map(ask("web", "/", claims, source="10.91.0.5"), names)], ["192.0.2.2", "192.0.2.2", "https", "outer", "443", "", ""])
    same([*map(ask("web", "/", claims), names)], [NODE, NODE, "http", "web", "80", "", ""])


def the_proxy_protocol(c: Bed) -> None:
    text = b"PROXY TCP4 192.0.2.7 192.0.2.8 1 80\r\n"
    binary = b"\r\n\r\n\0\r\nQUIT\n\x21\x21" + struct.pack("!H16s16sHH3s", 39, socket.inet_pton(socket.AF_INET6, "2001:db8::7"), b"", 1, 2, b"\4")
    same([ask("web", source="10.91.0.6", first=first)("x-real-ip") for first in (text, binary)], ["192.0.2.7", "2001:db8::7"])
    same(json.loads(curl("--haproxy-protocol", "--interface", "10.91.0.6", "https://web"))["x-forwarded-proto"], "https")
    same((until_closed(text)[9:12], until_closed(b"GET / HTTP/1.0\r\n\r\n", "10.91.0.6")), (b"400", b""))


def only_what_is_harmless_is_tried_again(c: Bed) -> None:
    rude, good = c.serve("rude"), c.backends["b"]
    c.service("flaky", rude.port, good.port)
    c.service("half", 1, good.port)
    c.ingress("retry", "Prefix /flaky flaky", "Prefix /half half", "Prefix /rude rude")
    becomes(lambda: (who("retry", "/flaky"), bool(rude.asked)), ("b", True))
    same({ask("retry", "/flaky", method="PUT", body=b"text")("digest") for _ in range(4)}, {hashlib.sha256(b"text").hexdigest()})
    same(({who("retry", "/flaky", method="POST") for _ in range(2)}, (rude.asked + good.asked).count("POST /flaky")), ({"b", 502}, 2))
    same({who("retry", "/half", method="POST", body=MEGABYTE) for _ in range(2)}, {"b"})
    same((who("retry", "/rude"), rude.asked.count("GET /rude")), (502, 3))
    until_closed(b"GET /cut HTTP/1.1\r\nHost: web\r\n\r\n")
    same(c.backends["a"].asked.count("GET /cut"), 1)


def an_endpoint_that_leaves_finishes_its_requests(c: Bed) -> None:
    old = c.serve("old")
    c.service("old", old.port, conditions={"ready": False, "serving": True, "terminating": True})
    c.ingress("drain", "Prefix / old")
    becomes(lambda: who("drain"), "old")
    held = ThreadPoolExecutor().submit(who, "drain", "/held", method="POST")
    becomes(lambda: "POST /held" in old.asked)
    c.service("old", c.backends["c"].port)
    becomes(lambda: who("drain"), "c")
    old.let_go.set()
    same(held.result(), "old")


@contextlib.contextmanager
def no_request_fails(host: str) -> Iterator[None]:
    stop = threading.Event()

    def load() -> collections.Counter[int]:
        s, seen = connect(host), collections.Counter[int]()
        while not stop.wait(0.005):
            seen[ask(host, over=s).status] += 1
        return seen
    clients = [ThreadPoolExecutor().submit(load) for _ in range(3)]
    try:
        yield
    finally:
        stop.set()
    same({status for client in clients for status in client.result()}, {200})


def a_rolling_update_fails_no_request(c: Bed) -> None:
    def deploy(version: str) -> None:
        # It closes its port at once, and ends when its answers have.
        script = (f"echo {version} >/tmp/index.html; trap 'kill $!' TERM; httpd -f -p 80 -h /tmp & wait;"
                  "while grep -qE ':0050 [0-9A-F:]+ 0[1A]' /proc/net/tcp*; do sleep 0.1; done")
        server = {"name": "c", "image": "busybox", "imagePullPolicy": "Never", "command": ["sh", "-c", script],
                  "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1}}
        c.put("Deployment", "rolling", spec={"replicas": 2, "selector": {"matchLabels": labels},
                                             "template": {"metadata": {"labels": labels}, "spec": {"containers": [server]}}})
        c.k("rollout", "status", "deployment/rolling")
        becomes(lambda: {ask("rolling").body.decode().strip() for _ in range(4)}, {version})
    labels = {"app": "rolling"}
    c.load_images()
    c.put("Service", "rolling", spec={"selector": labels, "ports": [{"port": 80}]})
    c.ingress("rolling", "Prefix / rolling")
    deploy("one")
    with no_request_fails("rolling"):
        deploy("two")


def log_and_metrics_tell_of_requests(c: Bed) -> None:
    def logged() -> list[Any]:
        with open(f"{c.data}/node/ingress/access.log") as f:
            return [[e[k] for k in ("client", "path", "status", "route", "attempts")] for e in map(json.loads, f) if '"' in e["path"]]
    same(who("retry", '/rude/"\\?secret'), 502)
    becomes(logged, [[NODE, '/rude/"\\', 502, "Ingress/default/retry", 3]])
    text = ask("any", "/metrics", port=10264).body
    same(b'keelson_ingress_requests_total{route="Ingress/default/retry",status="5xx"} 3\n' in text, True)
    subprocess.run(["promtool", "check", "metrics"], input=text, check=True)


def it_serves_while_other_roles_restart_and_returns_itself(c: Bed) -> None:
    with no_request_fails("web"):
        node = c.roles()["node"]
        os.kill(node, signal.SIGSTOP)
        count = len(c.call("GET", "Secret", "keelson-ingress/")["items"])
        c.call("DELETE", "Ingress", "drain")
        becomes(lambda: len(c.call("GET", "Secret", "keelson-ingress/")["items"]), count - 1)
        incidents.kill(c.roles()["control"])
        incidents.kill(node)
        becomes(lambda: who("drain"), 404)
    incidents.kill(c.roles()["ingress"])
    becomes(lambda: c.ingress("drain"), None)
    becomes(lambda: (who("web"), who("drain")), ("a", "a"))


def large_bodies_need_little_memory(c: Bed) -> None:
    def peak_kb() -> int:
        with open(f"/proc/{c.roles()['ingress']}/status") as f:
            return int(f.read().split("VmHWM:")[1].split()[0])

    c.restart_as_shipped()
    becomes(lambda: (who("web"), is_open(443)), ("a", True))
    before = peak_kb()
    large_bodies_stream_in_every_version(c)
    same(max(peak_kb() - before, 10000), 10000)


main(http1_keeps_connections_on_both_sides,
     large_bodies_stream_in_every_version,
     tls_sessions_are_resumed,
     a_websocket_outlives_changes_of_routes_and_certificates,
     grpc_has_streams_trailers_and_errors,
     only_trusted_proxies_name_the_client,
     the_proxy_protocol,
     only_what_is_harmless_is_tried_again,
     an_endpoint_that_leaves_finishes_its_requests,
     a_rolling_update_fails_no_request,
     log_and_metrics_tell_of_requests,
     it_serves_while_other_roles_restart_and_returns_itself,
     large_bodies_need_little_memory)

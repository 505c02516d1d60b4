"""The client and the backends that play a case through a proxy, and what they observe."""

import contextlib
import itertools
import socket
import ssl
import threading
import time
from dataclasses import dataclass, field
from typing import Callable
from urllib.parse import unquote_to_bytes

import http1
import http2
from cases import Case, Fields, Received

TIMEOUT_SECONDS = 5
BROKEN = (OSError, EOFError, ValueError)
GREETING, TUNNEL_DATA = b"hello", bytes(range(256))
TLS = {protocol: ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) for protocol in (b"tls", b"h2")}
for protocol, context in TLS.items():
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2" if protocol == b"h2" else "http/1.1"])


@dataclass
class Exchange:
    case: Case
    id: bytes
    requests: list[Received] = field(default_factory=list)
    responses: list[Received] = field(default_factory=list)
    half_closed: threading.Event = field(default_factory=threading.Event)

    def record(self, request: Received) -> None:
        self.requests.append(request)
        if self.case.flow == b"half-close" and self.case.client != b"h2":  # the response must not overtake it
            self.half_closed.wait(TIMEOUT_SECONDS)
            time.sleep(0.2)

    def request_headers(self) -> Fields:
        return [(b"X-Case", self.id)] + [(b"Expect", b"100-continue")] * (self.case.flow == b"expect")


def upgrade_headers(case: Case) -> Fields:
    return [(b"Connection", b"Upgrade"), (b"Upgrade", case.upgrade)] if case.upgrade else []


def request_http1(s: socket.socket, x: Exchange) -> None:
    c, case, m = http1.Connection(s), x.case, x.case.request
    target = (case.scheme + b"://" + (case.host or b"only.test") if case.scheme else b"") + case.path + case.query
    host = [(b"Host", b"ignored.test" if case.scheme else case.host)] if case.host else []
    head = http1.encode_head(m, b"%s %s HTTP/%s" % (case.method, target, m.version),
                             host + x.request_headers() + upgrade_headers(case) + m.headers + http1.framing_headers(m))
    body = http1.encode_body(m) + b"\r\n" * (case.flow == b"blank-line-after")
    pipelined = case.flow == b"pipeline" and len(body) < 1000
    for first in (True, False):
        with contextlib.suppress(ConnectionError, ssl.SSLError):  # the response may have come early
            if case.flow == b"expect" and m.body and m.version != b"1.0":
                c.send(head)
                c.file.peek()
                c.send(body)
            elif first or not pipelined:
                c.send((head + body) * (1 + pipelined), m.split)
            if case.flow == b"half-close":
                socket.socket.shutdown(s, socket.SHUT_WR)
                x.half_closed.set()
        response = c.read_response(case.method == b"HEAD")
        if response.get(b":status") == b"101":
            c.send(TUNNEL_DATA)
            response.body = c.read(len(GREETING + TUNNEL_DATA))
        x.responses.append(response)
        if case.flow not in (b"reuse", b"pipeline", b"blank-line-after"):
            break


def request_http2(s: socket.socket, x: Exchange) -> None:
    s.sendall(http2.PREFACE)
    c, case = http2.Connection(s), x.case
    first = [(b":method", case.method), (b":scheme", b"https"), (b":path", case.path + case.query),
             (b":authority", case.host) if case.host else (b"host", b"only.test"), *x.request_headers()]
    streams = (1, 3) if case.flow in (b"reuse", b"pipeline") else (1,)
    for stream in streams:
        c.send_message(stream, case.request, first, case.request.body is None)
    x.responses.extend(map(c.read_response, streams))


def respond_http1(c: http1.Connection, request: Received, x: Exchange) -> bool:
    """Whether the connection stays open."""
    case, m = x.case, x.case.response
    early = case.flow.startswith(b"early")
    if not early:
        if request.get(b"expect"):
            c.send(b"HTTP/1.1 100 Continue\r\n\r\n")
        c.read_body(request)
    x.record(request)
    interim = b"".join(http1.encode_head(m, b"HTTP/%s %d Wait" % (m.version, status), []) for status in case.interim)
    start_line, headers = b"HTTP/%s %s" % (m.version, case.status_line % case.status), [(b"X-Case", x.id), *m.headers]
    if case.status == 101:
        c.send(interim + http1.encode_head(m, start_line, headers + upgrade_headers(case)) + GREETING, m.split)
        c.send(c.read(len(TUNNEL_DATA)))
        return False
    closes = case.flow in (b"early-close", b"excess-body") or request.get(b"connection") == b"close"
    headers += [(b"Connection", b"close")] * closes
    body = b"" if case.bodiless else http1.encode_body(m)
    excess = b"excess" if case.flow == b"excess-body" and m.framing != b"close" else b""
    c.send(interim + http1.encode_head(m, start_line, headers + http1.framing_headers(m)) + body + excess, m.split)
    if case.flow == b"early":
        c.read_body(Received(request.headers))
    return not closes and b"close" not in m.connection and (case.bodiless or m.framing != b"close")


def observe(x: Exchange) -> dict[str, object]:
    """The meaning of what arrived at both ends. Only "result" if the proxy did not pass it."""
    if not x.responses:
        return {"result": "no complete response"}
    case, response = x.case, x.responses[0]
    if response.get(b"x-case") != x.id:
        return {"result": f"status {response.get(b':status').decode()}"}
    if not case.bodiless and response.body != case.response.body:
        return {"result": "another body"}
    request = x.requests[0]
    path, _, query = request.get(b":path").partition(b"?")
    seen: dict[str, object] = {
        "result": "passed", "method": request.get(b":method"), "path": [*map(unquote_to_bytes, path.split(b"/"))], "query": query,
        "host": case.host and (request.get(b":authority") or request.get(b"host")).lower(), "upgrade": request.get(b"upgrade").lower(),
        "statuses": [r.get(b":status") for r in x.responses], "interim": set(response.interim) - {b"100"},
        "length": case.method == b"HEAD" and case.status == 200 and response.get(b"content-length").lstrip(b"0")}
    for side, sent, received in ("request", case.request, request), ("response", case.response, response):
        names = {name.lower() for name, _ in sent.headers} - {b"cookie"}
        seen[f"{side} headers"] = sorted((h for h in received.headers if h[0] in names), key=lambda h: h[0]), received.get(b"cookie")
        seen[f"{side} body"], seen[f"{side} trailers"] = received.body, sorted(received.trailers)
    return seen


class Traffic:
    def __init__(self, address: str) -> None:
        self.address, self.ids = address, itertools.count()
        self.exchanges: dict[bytes, Exchange] = {}
        self.http1_port, self.http2_port = self.listen(self.serve_http1), self.listen(self.serve_http2)

    def listen(self, serve: Callable[[socket.socket], None]) -> int:
        def serve_one(s: socket.socket) -> None:
            with s, contextlib.suppress(*BROKEN, KeyError):
                s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                serve(s)

        def accept() -> None:
            while True:
                threading.Thread(target=serve_one, args=(server.accept()[0],), daemon=True).start()
        server = socket.create_server((self.address, 0))
        threading.Thread(target=accept, daemon=True).start()
        return int(server.getsockname()[1])

    def serve_http1(self, s: socket.socket) -> None:
        c = http1.Connection(s)
        while respond_http1(c, request := c.read_request_head(), self.exchanges[request.get(b"x-case")]):
            pass

    def serve_http2(self, s: socket.socket) -> None:
        s.recv(len(http2.PREFACE), socket.MSG_WAITALL)
        c = http2.Connection(s)
        while True:
            stream, request = c.read_request()
            if x := self.exchanges.get(request.get(b"x-case")):
                x.record(request)
                for status in x.case.interim:
                    c.send_fields(stream, [(b":status", b"%d" % status)], False)
                c.send_message(stream, x.case.response, [(b":status", b"%d" % x.case.status), (b"x-case", x.id)], x.case.bodiless)

    def play(self, case: Case, ports: tuple[int, int]) -> dict[str, object]:
        """ports: the proxy's, without and with TLS."""
        x = Exchange(case, b"%d" % next(self.ids))
        self.exchanges[x.id] = x
        with socket.create_connection((self.address, ports[bool(case.client)]), TIMEOUT_SECONDS) as plain, contextlib.suppress(*BROKEN):
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with TLS[case.client].wrap_socket(plain) if case.client else plain as s:
                (request_http2 if case.client == b"h2" else request_http1)(s, x)
        return observe(self.exchanges.pop(x.id))

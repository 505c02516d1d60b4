"""Generates the cases. A case is a few named departures from a plain GET with a plain response."""

import random
from dataclasses import dataclass, field
from typing import Any

Fields = list[tuple[bytes, bytes]]
Choices = list[tuple[str, str]]
HOST, HTTP2_HOST = b"app.test", b"h2.test"


def words(text: str) -> dict[str, Any]:
    return {word: word.encode() for word in text.split()}


def fields(*lines: bytes) -> Fields:
    return [(name, value) for name, _, value in (line.partition(b": ") for line in lines)]


def numbered(count: int, value: bytes) -> Fields:
    return [(b"h%x" % n, value) for n in range(count)]


HEADERS = {
    "empty": fields(b"X-A: "), "repeated": fields(b"X-A: 1", b"x-a: 2", b"X-A: 1"), "utf-8": fields("X-A: Tür à".encode()),
    "latin-1": fields(b"X-A: \xa0\xfc\xff\x85"), "tab": fields(b"X-A: a\tb"), "control": fields(b"X-A: a\x01b"),
    "underscore": fields(b"X_A: 1"), "dot": fields(b"X.A: 1"), "token": fields(b"X!#$%&'*+^`|~: 1"), "digit": fields(b"1: 1"),
    "quoted": fields(b'X-A: "a, \\"b": (c'), "folded": fields(b"X-A: a\r\n b"), "padded": fields(b"X-A:  a "), "spaced-name": fields(b"X-A : a"),
    "99": numbered(99, b"v"), "120": numbered(120, b"v"), "400": numbered(400, b"v"), "950": numbered(950, b"v"),
    "8k": numbered(1, b"v" * 8000), "28k": numbered(4, b"v" * 7000), "long-name": fields(b"n" * 2000 + b": 1"),
    "keep-alive": fields(b"Keep-Alive: timeout=5"), "proxy-connection": fields(b"Proxy-Connection: keep-alive"),
    "similar": fields(b"Content-Length-Hint: x", b"Connection-Id: x", b"Upgrade-Insecure-Requests: 1", b"Transfer-Encoding-X: x"),
    "gzip": fields(b"Content-Encoding: gzip"), "grpc-web": fields(b"Content-Type: application/grpc-web"), "via": fields(b"Via: 1.1 cache"),
    "date": fields(b"Date: Tue, 01 Jan 2019 00:00:00 GMT"),
}
MESSAGE: dict[str, dict[str, Any]] = {
    "body": {str(size): random.Random(size).randbytes(size) for size in (0, 1, 11, 700, 16384, 70000, 600000)},
    "framing": words("chunked Chunked zero-padded-length repeated-length length-and-chunked identity"),
    "chunk_line": {"padded": b"%x  ", "tab": b"%x\t", "upper": b"%X", "zeros": b"%08x", "name": b"%x;a", "value": b"%x;a=b;c=d",
                   "quoted": b'%x;a="b;\\" c"', "spaced": b"%x; a = b", "space-first": b"%x ;a", "empty": b"%x;", "base64": b"%x;a=b/+==",
                   "signature": b"%x;chunk-signature=" + b"0" * 64},
    "chunk_size": {"100": 100, "8192": 8192},
    "trailers": {"one": fields(b"X-Sum: 1"), "many": numbered(120, b"v"), "length": fields(b"Content-Length: 4")},
    "header_line": {"tight": b"%s:%s", "tabs": b"%s:\t%s\t", "spaces": b"%s:   %s  "},
    "name_case": {"lower": bytes.lower, "upper": bytes.upper},
    "line_end": {"lf": b"\n"},
    "connection": words("close keep-alive Keep-Alive TE,close keep-alive,X-A upgrade ,"),
    "version": words("1.0 1.2"),
    "split": {str(size): size for size in (1, 9, 16, 40)},
}
VARIATIONS: dict[str, dict[str, Any]] = {
    "client": words("tls h2"),
    "backend": words("h2"),
    "method": words("POST PUT PATCH DELETE HEAD OPTIONS TRACE PROPFIND MKCALENDAR LIST SCAN QUERY BAN M-SEARCH VERSION-CONTROL RPC_IN_DATA "
                    "RDG_OUT_DATA DESCRIBE PLAY SOURCE PRI list A_METHOD_WITH_MORE_THAN_THIRTY_LETTERS"),
    "path": {**words("/a/b/ /Tür /T%C3%BCr /%fc /a%2Fb /a%20b /a+b /a//b //a /a/./b /a/../b /a;v=1 /a/..;/b /a\\b /a|b /[a] /{a} /a^`b /\"a\" /<a> "
                     "/a:b@c /* /~a /%25 /% /a%0Ab /a%00 /a#b /... /http://a/b *"), "latin-1": b"/\xfc", "long": b"/" + b"p" * 7000, "none": b""},
    "query": {**words("? ?a=1&a=2 ?q=Tür ?q=%zz ?q=100% ?a[]=1 ?q={\"a\":1} ?a=1;b=2 ?a?b ?/../ ?a|b\\c ?a#b ?q=%00"),
              "latin-1": b"?\xfc", "long": b"?" + b"q" * 7000},
    "scheme": words("http https HTTP ws"),
    "host": {**words("APP.Test app.test:80 app.test. app.test: a_b.test 192.0.2.1 [2001:db8::1]:8080 xn--tr-xka.test tür.test"), "none": None},
    "status": {str(n): n for n in (201, 204, 205, 206, 207, 299, 301, 304, 401, 404, 413, 418, 426, 499, 500, 503, 599, 999)},
    "status_line": {"no-reason": b"%d", "empty-reason": b"%d ", "utf-8": "%d Tür".encode(), "two-spaces": b" %d  OK", "long": b"%d " + b"r" * 900},
    "interim": {"100": [100], "102": [102, 102], "103": [103]},
    "flow": words("expect early early-close half-close reuse pipeline blank-line-after excess-body"),
    "upgrade": words("websocket WebSocket SPDY/3.1 tcp tailscale-control-protocol h2c"),
    **{f"{side}.{name}": values for side in ("request", "response") for name, values in MESSAGE.items()},
    "request.headers": {**HEADERS, "cookies": fields(*(b"Cookie: c%d=1" % n for n in range(150))), "te": fields(b"TE: trailers"),
                        "range": fields(b"Range: bytes=0-1", b'If-None-Match: "a"'), "authorization": fields(b"Authorization: Bearer a"),
                        "forwarded": fields(b"Forwarded: for=192.0.2.1"), "forwarded-user": fields(b"X-Forwarded-User: a")},
    "response.headers": {**HEADERS, "cookies": fields(*(b"Set-Cookie: c%d=1" % n for n in range(210))), "location": fields(b"Location: /a b"),
                         "offer": fields(b"Upgrade: h2,h2c"), "challenges": fields(b"WWW-Authenticate: Negotiate", b"WWW-Authenticate: Basic")},
    "response.framing": {**MESSAGE["framing"], **words("close")},
}
FREQUENT = ("client", "method", "path", "status", "flow", "headers", "body", "framing")


@dataclass
class Message:
    """What is sent, and how HTTP/1 spells it."""
    headers: Fields = field(default_factory=list)
    body: bytes | None = None
    trailers: Fields = field(default_factory=list)
    framing: bytes = b""
    chunk_line: bytes = b""
    chunk_size: int = 0
    header_line: bytes = b"%s: %s"
    name_case: Any = bytes
    line_end: bytes = b"\r\n"
    connection: bytes = b""
    version: bytes = b"1.1"
    split: int = 0  # the size of the first write


@dataclass
class Received:
    """Names are in lower case, and the start line is given as HTTP/2's pseudo-headers."""
    headers: Fields = field(default_factory=list)
    body: bytes = b""
    trailers: Fields = field(default_factory=list)
    interim: list[bytes] = field(default_factory=list)

    def get(self, name: bytes) -> bytes:
        return (b"; " if name == b"cookie" else b"\n").join(value for key, value in self.headers if key == name)


class Case:
    client = backend = query = scheme = flow = upgrade = b""
    method, path, status, status_line = b"GET", b"/", 200, b"%d OK"
    host: bytes | None = HOST

    def __init__(self, choices: Choices) -> None:
        self.request, self.response = Message(), Message(body=b"body")
        self.interim: list[int] = []
        for name, value in choices:
            side, _, member = name.rpartition(".")
            setattr(getattr(self, side) if side else self, member, VARIATIONS[name][value])
        for message in self.request, self.response:
            if not message.framing and (message.chunk_line or message.chunk_size or message.trailers):
                message.framing = b"chunked"
        if self.request.body is None and (self.request.framing or self.flow == b"expect"):
            self.request.body = b"body"
        if self.backend:
            self.host = HTTP2_HOST
        if self.client == b"h2" or self.backend or self.flow:
            self.upgrade = b""
        if self.upgrade and self.status == 200:
            self.status = 101
        if self.status == 205:
            self.response.body = b""
        self.bodiless = self.method == b"HEAD" or self.status in (101, 204, 304)


def generate(seed: int) -> Choices:
    r = random.Random(seed)
    return [(name, r.choice(list(values))) for name, values in VARIATIONS.items() if r.random() < (0.3 if name.endswith(FREQUENT) else 0.09)]

"""An ACME server for what pebble cannot do: errors on demand, Retry-After and renewal information (RFC 9773).
Its orders have no authorizations, and it checks no signatures."""

import base64
import dataclasses
import datetime
import http.server
import json
import os
import pathlib
import ssl
import subprocess
import threading
import time
from typing import Any

from bed import NODE, Object

Response = tuple[int, dict[str, str], Object | bytes]


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def problem(status: int, kind: str, retry_after: str = "") -> Response:
    return status, {"Retry-After": retry_after} if retry_after else {}, {"type": f"urn:ietf:params:acme:error:{kind}", "detail": f"test {kind}"}


@dataclasses.dataclass
class Order:
    host: str
    replaces: str
    chain: bytes = b""
    cert_id: str = ""


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Authority"

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        step, _, argument = self.path[1:].partition("/")
        with self.server.lock:
            status, headers, answer = self.server.respond(step, argument, json.loads(decode(json.loads(body or '{"payload":""}')["payload"]) or "{}"))
        text = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        self.send_response(status)
        for name, value in {**headers, "Replay-Nonce": os.urandom(9).hex(), "Content-Length": str(len(text))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_GET

    def log_message(self, *_: Any) -> None:
        pass


class Authority(http.server.ThreadingHTTPServer):
    def __init__(self, pem: str) -> None:
        super().__init__((NODE, 0), Handler)
        self.pem, self.url, self.lock = pem, f"https://{NODE}:{self.socket.getsockname()[1]}/", threading.Lock()
        self.orders: list[Order] = []
        self.faults: dict[tuple[str, str], list[Response]] = {}  # the next responses for (host, step)
        self.times: dict[tuple[str, str], list[float]] = {}  # of the requests for (host, step)
        self.forgotten: list[Order] = []
        self.revoked: set[str] = set()  # IDs of certificates whose renewal window has passed
        pathlib.Path(pem + ".extensions").write_text("authorityKeyIdentifier=keyid:always\n")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pem)
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self) -> None:
        self.socket.bind(self.server_address)  # without looking up its name

    def handle_error(self, *_: Any) -> None:
        pass

    def orders_of(self, host: str) -> list[Order]:
        return [o for o in self.orders if o.host == host]

    def issue(self, order: Order, csr: bytes) -> None:
        serial, key_id = b"\x00\x87" + os.urandom(8), subprocess.check_output(["openssl", "x509", "-in", self.pem, "-noout", "-ext", "subjectKeyIdentifier"])
        order.chain = subprocess.run(["openssl", "x509", "-req", "-inform", "DER", "-copy_extensions", "copy", "-CA", self.pem, "-set_serial", f"0x{serial.hex()}",
                                      "-extfile", self.pem + ".extensions"], input=csr, capture_output=True, check=True).stdout
        order.cert_id = f"{encode(bytes.fromhex(key_id.split()[-1].decode().replace(':', '')))}.{encode(serial)}"

    def window(self, cert_id: str) -> Response:
        start = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=-2 if cert_id in self.revoked else 20)
        return 200, {"Retry-After": "10"}, {"suggestedWindow": {"start": start.isoformat(), "end": (start + datetime.timedelta(days=1)).isoformat()}}

    def respond(self, step: str, argument: str, payload: Object) -> Response:
        if step in ("directory", "newNonce", "newAccount"):
            return 200, {"Location": self.url + "account"}, {n: self.url + n for n in ("newNonce", "newAccount", "newOrder", "renewalInfo")}
        if step == "newOrder":
            order = Order(payload["identifiers"][0]["value"], payload.get("replaces", ""))
        else:
            order = next(o for o in self.orders if o.cert_id == argument) if step == "renewalInfo" else self.orders[int(argument)]
        self.times.setdefault((order.host, step), []).append(time.time())
        if any(order is o for o in self.forgotten):
            return problem(404, "malformed")
        if self.faults.get((order.host, step)):
            return self.faults[order.host, step].pop(0)
        if step == "renewalInfo":
            return self.window(argument)
        if step == "certificate":
            return 200, {}, order.chain
        if step == "newOrder":
            argument = str(len(self.orders))
            self.orders.append(order)
        if step == "finalize":
            self.issue(order, decode(payload["csr"]))
        return 200, {"Location": f"{self.url}order/{argument}"}, {"status": "valid" if order.chain else "ready", "authorizations": [],
                                                                  **{n: f"{self.url}{n}/{argument}" for n in ("finalize", "certificate")}}

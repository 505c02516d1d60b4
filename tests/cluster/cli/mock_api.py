"""An HTTPS server on loopback whose responses a test scripts, and ways to run the commands against it."""

import base64
import dataclasses
import http.server
import json
import os
import pty
import socket
import ssl
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from control import KEELSON  # noqa: E402
from waiting import DEADLINE  # noqa: E402

MACHINE = "/apis/machine.keelson.dev/v1alpha1"
DROP = object()  # as a response: the connection is closed instead


@dataclasses.dataclass
class Reply:
    body: Any = dataclasses.field(default_factory=dict)  # bytes, a list of chunks, or JSON
    status: int = 200
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    truncated: bool = False


@dataclasses.dataclass
class Request:
    method: str
    target: str
    headers: Any
    body: bytes
    user: str  # of the client certificate

    @property
    def json(self) -> Any:
        return json.loads(self.body)


def failure(status: int, message: str) -> Reply:
    return Reply({"kind": "Status", "message": message}, status)


def items(*objects: Any) -> dict[str, Any]:
    return {"items": list(objects)}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "MockAPI"

    def respond(self) -> None:
        certificate = self.request.getpeercert() if isinstance(self.request, ssl.SSLSocket) else None
        request = Request(self.command, self.path, self.headers, self.rfile.read(int(self.headers.get("content-length", 0))),
                          certificate["subject"][0][0][1] if certificate else "")
        self.server.requests.append(request)
        reply = self.server.reply_to(request)
        self.close_connection = reply is DROP or reply.truncated
        if reply is DROP:
            return
        self.send_response(reply.status)
        for name, value in {**reply.headers, "Transfer-Encoding": "chunked"}.items():
            self.send_header(name, value)
        self.end_headers()
        body = reply.body
        for chunk in body if isinstance(body, list) else [body if isinstance(body, bytes) else json.dumps(body).encode()]:
            self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
        if not reply.truncated:
            self.wfile.write(b"0\r\n\r\n")

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = respond

    def log_message(self, *_: Any) -> None:
        pass


class MockAPI(http.server.ThreadingHTTPServer):
    """routes["GET /path?query"] is a response, a function of the request, or a tuple of them that are used in turn, the
    last one for good. A key that ends with * is a prefix. The server's certificate has the name api.test too."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.dir, self.url = directory, f"https://127.0.0.1:{self.server_port}"
        self.routes: dict[str, Any] = {}
        self.requests: list[Request] = []
        self.certify("ca")
        self.certify("other-ca")
        self.certify("server", "-addext", "subjectAltName=IP:127.0.0.1,DNS:api.test", signed=True)
        for user in "alice", "bob":
            self.certify(user, signed=True)
        self.tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=directory / "ca.crt")
        self.tls.load_cert_chain(directory / "server.crt", directory / "server.key")
        self.tls.verify_mode = ssl.CERT_OPTIONAL
        self.kubeconfig = self.write_kubeconfig("kubeconfig")
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def certify(self, name: str, *more: str, signed: bool = False) -> None:
        issuer = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"] if signed else ["-addext", "keyUsage=keyCertSign"]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                        f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *issuer, *more], cwd=self.dir, check=True,
                       capture_output=True)

    def data(self, name: str) -> str:
        return base64.b64encode((self.dir / name).read_bytes()).decode()

    def write_kubeconfig(self, name: str, cluster: Any = None, user: Any = None) -> Path:
        """By default for alice. A member of cluster that is None is left out."""
        cluster = {"server": self.url, "certificate-authority-data": self.data("ca.crt"), **(cluster or {})}
        if user is None:
            user = {"client-certificate-data": self.data("alice.crt"), "client-key-data": self.data("alice.key")}
        path = self.dir / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(json.dumps({"kind": "Config", "current-context": "c", "clusters": [{"name": "c", "cluster": cluster}],
                                    "users": [{"name": "u", "user": user}],
                                    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]}))
        return path

    def finish_request(self, request: Any, client_address: Any) -> None:
        try:
            plain = request.recv(1, socket.MSG_PEEK) != b"\x16"
            with request if plain else self.tls.wrap_socket(request, server_side=True) as connection:
                super().finish_request(connection, client_address)
        except OSError:
            pass  # the client has rejected the certificate, or has left

    def script(self, routes: dict[str, Any]) -> None:
        self.routes, self.requests = dict(routes), []

    def reply_to(self, request: Request) -> Any:
        wanted = f"{request.method} {request.target}"
        key = wanted if wanted in self.routes else next((k for k in self.routes if k[-1] == "*" and wanted.startswith(k[:-1])), "")
        reply = self.routes[key] if key else failure(404, f"{wanted} is not scripted")
        if key and isinstance(reply, tuple):
            self.routes[key], reply = reply[1:] or reply, reply[0]
        reply = reply(request) if callable(reply) else reply
        return reply if reply is DROP or isinstance(reply, Reply) else Reply(reply)

    def changes(self) -> list[Request]:
        return [r for r in self.requests if r.method != "GET" and "dryRun" not in r.target]

    def environment(self, **more: Any) -> dict[str, str]:
        base = {"PATH": os.environ["PATH"], "HOME": str(self.dir), "KUBECONFIG": self.kubeconfig, "TERM": "xterm", **more}
        return {name: str(value) for name, value in base.items() if value is not None}

    def run(self, *words: Any, status: int = 0, **env: Any) -> str:
        """Standard output, then standard error."""
        p = subprocess.run([KEELSON, *map(str, words)], env=self.environment(**env), cwd=self.dir, stdin=subprocess.DEVNULL,
                           capture_output=True, timeout=120)
        output = (p.stdout + p.stderr).decode()
        assert p.returncode == status, f"{words}: status {p.returncode}: {output}"
        assert "\x1b" not in output and "\r" not in output, f"{words}: control characters in a log: {output!r}"
        return output

    def run_on_terminal(self, *words: Any, typed: str = "", status: int = 0) -> str:
        ours, theirs = pty.openpty()
        os.write(ours, typed.encode())
        process = subprocess.Popen([KEELSON, *map(str, words)], env=self.environment(), cwd=self.dir, stdin=theirs, stdout=theirs,
                                   stderr=theirs)
        os.close(theirs)
        output = b""
        try:
            while piece := os.read(ours, 65536):
                output += piece
        except OSError:
            pass  # how a terminal reports that its other side is closed
        os.close(ours)
        assert process.wait(DEADLINE) == status, f"{words}: status {process.returncode}: {output!r}"
        return output.decode()

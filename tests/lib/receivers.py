"""Receivers of notifications on loopback, and the objects that point to them."""

import contextlib
import http.server
import json
import os
import pathlib
import ssl
import subprocess
import tempfile
import threading
import urllib.request
from typing import Any, Iterator, NamedTuple

from api_client import Api, Object
from waiting import DEADLINE, retry, until

TOOLS = pathlib.Path(__file__).resolve().parents[2] / "build/tools"


class Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    body: str


class Recorder(http.server.ThreadingHTTPServer):
    """Responds with `status`, and repeats the request's path in the body. TLS ends without close_notify."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.status = 200
        self.requests: list[Request] = []
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class _Handler(http.server.BaseHTTPRequestHandler):
    server: Recorder

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.requests.append(Request(self.command, self.path, {k.lower(): v for k, v in self.headers.items()}, body))
        self.send_response(self.server.status)
        self.end_headers()
        self.wfile.write(self.path.encode())

    do_GET = do_POST

    def log_message(self, *_: Any) -> None:
        pass


def read(url: str, **headers: str) -> str:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(urllib.request.Request(url, headers=headers), timeout=DEADLINE) as response:
        return str(response.read().decode())


@contextlib.contextmanager
def serving(ready_url: str, argv: list[str], config: Object) -> Iterator[None]:
    """Runs a server in a new directory, which has the configuration as config.yaml."""
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "config.yaml").write_text(json.dumps(config))
        process = subprocess.Popen(argv, cwd=directory, env={"PATH": os.environ["PATH"]}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            retry(lambda: read(ready_url))
            yield
        finally:
            process.terminate()
            process.wait(DEADLINE)


def add_notifier(api: Api, name: str, format: str, secret: dict[str, str], **spec: object) -> None:
    api.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "kube-system"}, "stringData": secret},
              {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "Notifier", "metadata": {"name": name},
               "spec": {"format": format, "secretName": name, **spec}})


def send_test(api: Api, name: str) -> Object:
    test = os.urandom(4).hex()
    api.patch("notifiers", name, {"spec": {"test": test}})
    return dict(until(lambda: api.get("notifiers", name)["status"]["test"], lambda result: result["id"] == test))


def add_problem(api: Api, name: str, message: str) -> None:
    api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
                "status": {"conditions": [{"type": "Ready", "status": "Unknown", "message": message}]}})

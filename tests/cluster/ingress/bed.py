"""One whole node in a network of its own, servers of the test as backends, and a client."""

import base64
import dataclasses
import hashlib
import http.client
import http.server
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterator

import grpc

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import control  # noqa: E402
import host_node  # noqa: E402
from waiting import retry  # noqa: E402

Object = dict[str, Any]
NODE = host_node.LINK
OURS = "ingress.keelson.dev/"
NGINX = "nginx.ingress.kubernetes.io/"
GATEWAY = "gateway.networking.k8s.io"
VERSIONS = {"Service": "v1", "Secret": "v1", "Namespace": "v1", "EndpointSlice": "discovery.k8s.io/v1",
            "Ingress": "networking.k8s.io/v1", "IngressClass": "networking.k8s.io/v1", "Deployment": "apps/v1",
            "ConfigMap": "v1", "AddressPool": "machine.keelson.dev/v1alpha1"}
MEGABYTE = bytes(range(256)) * 4096


def same(seen: object, wanted: object) -> None:
    control.expect(seen == wanted, f"line {sys._getframe(1).f_lineno}: {seen!r:.600}, not {wanted!r:.600}")


def becomes(look: Callable[[], object], wanted: object = True) -> None:
    try:
        retry(lambda: same(look(), wanted))
    except Exception as e:
        raise AssertionError(f"line {look.__code__.co_firstlineno}: {e!r}") from e


class Echo(http.server.BaseHTTPRequestHandler):
    """Tells what it was asked. /big is 40 MB, /held waits to be let go, /cut breaks off; a server named
    rude reads a request and hangs up."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Backend"

    def body(self) -> Iterator[bytes]:
        yield self.rfile.read(int(self.headers.get("content-length", 0)))
        while "transfer-encoding" in self.headers:
            chunk = self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]
            if not chunk:
                return
            yield chunk

    def do_GET(self) -> None:
        digest = hashlib.sha256(b"".join(self.body())).hexdigest()
        self.server.asked.append(f"{self.command} {self.path}")
        self.close_connection = self.server.name == "rude" or self.path == "/cut"
        if self.server.name == "rude":
            return
        if self.path.endswith("/held"):
            self.server.let_go.wait()
        told = {name.lower(): ",".join(self.headers.get_all(name) or ()) for name in self.headers}
        told.update(target=self.path, digest=digest, port=str(self.client_address[1]))
        text = MEGABYTE * 40 if self.path == "/big" else json.dumps(told).encode()
        self.send_response(200)
        self.send_header("Backend", self.server.name)
        self.send_header("Content-Length", str(len(text) + self.close_connection))
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else text)

    do_POST = do_PUT = do_HEAD = do_GET

    def log_message(self, *_: Any) -> None:
        pass


class Backend(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, name: str, pem: str = "") -> None:
        super().__init__((NODE, 0), Echo)
        self.name, self.port, self.let_go = name, self.socket.getsockname()[1], threading.Event()
        self.asked: list[str] = []
        if pem:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pem)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self) -> None:
        self.socket.bind(self.server_address)  # without asking for its name

    def handle_error(self, *_: Any) -> None:
        pass


def grpc_backend(name: bytes) -> tuple[Any, int]:
    def say(text: bytes, context: Any) -> bytes:
        context.set_trailing_metadata([(f"t{i}", "v") for i in range(12)])
        return name + text
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("test.Echo", {
        "Say": grpc.unary_unary_rpc_method_handler(say),
        "Chat": grpc.stream_stream_rpc_method_handler(lambda texts, _: (name + text for text in texts)),
        "Fail": grpc.unary_unary_rpc_method_handler(lambda _, c: c.abort(grpc.StatusCode.DATA_LOSS, "lost"))})])
    port = server.add_insecure_port(f"{NODE}:0")
    server.start()
    return server, port


@dataclasses.dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def __call__(self, name: str) -> str:
        """What the backend was told."""
        control.expect(self.body.startswith(b"{"), f"not from an echo server: {self.body!r:.200}")
        return str(json.loads(self.body).get(name, ""))


def connect(host: str, port: int = 80, trust: str = "", source: str = NODE, first: bytes = b"", at: str = NODE) -> socket.socket:
    s = socket.create_connection((at, port), 30, (source, 0))
    s.sendall(first)
    return ssl.create_default_context(cafile=trust).wrap_socket(s, server_hostname=host) if trust else s


def ask(host: str, path: str = "/", headers: dict[str, str] | None = None, method: str = "GET", body: Any = None,
        over: socket.socket | None = None, **how: Any) -> Answer:
    h = http.client.HTTPConnection(host)
    h.sock = over or connect(host, **how)
    h.request(method, path, body, headers or {})
    r = h.getresponse()
    return Answer(r.status, r.headers, r.read())


def who(*words: Any, **how: Any) -> str | int:
    """The backend's name, else the status."""
    a = ask(*words, **how)
    return a.headers.get("backend") or a.status


def is_open(port: int) -> bool:
    with socket.socket() as s:
        return s.connect_ex((NODE, port)) == 0


class Bed(host_node.HostNode):
    def __init__(self) -> None:
        super().__init__()
        self.backends: dict[str, Backend] = {}
        self.annotations_used: set[str] = set()

    def start(self, node: str = "node1", wait: bool = True) -> None:
        super().start(node, wait)
        for address in ("192.0.2.9", *(f"10.91.0.{n}" for n in range(5, 10))):  # for clients
            subprocess.run(["ip", "route", "add", "local", address, "dev", "lo"], check=True)
        for name in ("a", "b", "c"):
            self.serve(name)

    def call(self, method: str, kind: str, name: str, body: Object | None = None) -> Object:
        """name: may have a namespace before it."""
        version, (namespace, _, name) = VERSIONS.get(kind, f"{GATEWAY}/v1"), name.rpartition("/")
        scope = "" if kind.endswith(("Class", "Namespace", "Pool")) else f"/namespaces/{namespace or 'default'}"
        path = f"/api{'s' * ('/' in version)}/{version}{scope}/{kind.lower().replace('policy', 'policie')}{'e' * kind.endswith('s')}s/{name}"
        if body:
            body = {**body, "apiVersion": version, "kind": kind, "metadata": {**body["metadata"], "name": name}}
            path += "?fieldManager=test&force=true&fieldValidation=Strict"
        status, _, text = self.request(method, path, body and json.dumps(body), content_type="application/apply-patch+yaml")
        control.expect(status < 300, text)
        return dict(json.loads(text))

    def put(self, kind: str, name: str, annotations: Object | None = None, labels: Object | None = None, **rest: Any) -> Object:
        self.annotations_used.update(annotations or ())
        return self.call("PATCH", kind, name, {"metadata": {"annotations": annotations or {}, "labels": labels or {}}, **rest})

    def service(self, name: str, *ports: int, conditions: Object | None = None, **port: str) -> None:
        for i, number in enumerate(ports):
            self.put("EndpointSlice", f"{name}-{i}", labels={"kubernetes.io/service-name": name.split("/")[-1]}, addressType="IPv4",
                     ports=[{"name": "web", "port": number}], endpoints=[{"addresses": [NODE], "conditions": conditions or {}}])
        self.put("Service", name, spec={"ports": [{"name": "web", "port": 80, **port}]})

    def serve(self, name: str, pem: str = "") -> Backend:
        self.backends[name] = Backend(name, pem)
        self.service(name, self.backends[name].port)
        return self.backends[name]

    def ingress(self, name: str, *paths: str, host: str | None = None, nginx: Object | None = None,
                notes: Object | None = None, **spec: Any) -> None:
        """Each path is "TYPE PATH SERVICE". Its host is its name."""
        entries = [{"pathType": kind, "path": path, "backend": {"service": {"name": to, "port": {"number": 80}}}}
                   for kind, path, to in map(str.split, paths or ["Prefix / a"])]
        self.put("Ingress", name, {**{NGINX + k: v for k, v in (nginx or {}).items()}, **(notes or {})},
                 spec={"ingressClassName": "keelson", "rules": [{"host": name if host is None else host, "http": {"paths": entries}}], **spec})

    def configure(self, **settings: str) -> None:
        self.put("IngressClass", "keelson", {OURS + k.replace("_", "-"): v for k, v in settings.items()},
                 spec={"controller": "keelson.dev/ingress"})

    def certificate(self, secret: str, names: str, rsa: bool = False) -> str:
        """A new one in that Secret, and in a file with its key."""
        pem = f"{self.data}/{os.urandom(4).hex()}.pem"
        subprocess.run(["openssl", "req", "-x509", "-nodes", "-subj", "/CN=test", "-addext", f"subjectAltName={names}", "-keyout", pem,
                        "-out", pem, "-newkey", *(["rsa:2048"] if rsa else ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"])],
                       check=True, capture_output=True)
        with open(pem, "rb") as f:
            self.put("Secret", secret, type="kubernetes.io/tls", data=dict.fromkeys(("tls.crt", "tls.key"), base64.b64encode(f.read()).decode()))
        return pem

    def told(self, name: str, *words: str) -> None:
        """Waits for events about that object which have all the words."""
        def missing() -> str:
            text = self.request("GET", f"/api/v1/events?fieldSelector=involvedObject.name={name}")[2]
            said = " | ".join(e["message"] for e in json.loads(text)["items"])
            return "" if all(word in said for word in words) else f"{words} of {name}: {said}"
        becomes(missing, "")


def main(*steps: Callable[[Bed], None], make: type[Bed] = Bed) -> None:
    """Words on the command line choose among the steps."""
    host_node.enter_namespace()
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    chosen = [s for s in steps if any(word in s.__name__ for word in sys.argv[1:] or [""])]
    control.run(make(), [(s.__name__.replace("_", " "), s) for s in (Bed.start, *chosen)])

"""An aggregated API server that only authenticates its callers, with the rules of k8s.io/apiserver: the client
certificate of each request must lead to requestheader-client-ca-file and have an allowed name."""

import http.server
import json
import ssl
import threading
from typing import Any

from api_client import Api
from backend import Backend


def authentication(api: Api) -> dict[str, str]:
    return dict(api.get("configmap", "extension-apiserver-authentication", "kube-system")["data"])


class Aggregated(Backend):
    """Serves the group NAME.example.com. It closes each connection, so that every request is verified."""

    def __init__(self, name: str, address: str) -> None:
        self.name, self.address = name, address
        self.url = f"/apis/{name}.example.com/v1"
        super().__init__()

    def start(self) -> None:
        self.make_certificates()
        backend = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def log_message(self, *words: Any) -> None:
                pass

            def setup(self) -> None:
                self.request = backend.context().wrap_socket(self.request, server_side=True)
                super().setup()

            def do_GET(self) -> None:
                name = dict(part[0] for part in self.request.getpeercert()["subject"])["commonName"]
                allowed = name in json.loads(backend.loaded["requestheader-allowed-names"])
                backend.answer(self, 200 if allowed else 401, {"resources": [], "user": self.headers["X-Remote-User"]})

        class Server(http.server.ThreadingHTTPServer):
            def handle_error(self, *why: Any) -> None:
                """The caller sees the failed handshake."""

        self.server = Server((self.address, self.port), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_verify_locations(cadata=self.loaded["requestheader-client-ca-file"])
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_cert_chain(self.path("server.crt"), self.path("server.key"))
        return context

    def load(self, api: Api) -> None:
        """Reads the ConfigMap. Until the next call, it is a server that does not follow changes."""
        self.loaded = authentication(api)

    def register(self, api: Api) -> None:
        self.load(api)
        name, group = self.name, f"{self.name}.example.com"
        api.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": [{"port": 443}]}},
                  {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                   "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
                   "endpoints": [{"addresses": [self.address]}], "ports": [{"name": "", "port": self.port}]},
                  {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": f"v1.{group}"},
                   "spec": {"group": group, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 1,
                            "insecureSkipTLSVerify": True, "service": {"namespace": "default", "name": name}}})

    def accepts(self, api: Api) -> bool:
        """Whether a request through this API server arrives with its user."""
        status, _, body = api.request("GET", self.url + "/callers")
        return status == 200 and bool(json.loads(body)["user"] == "kubernetes-admin")

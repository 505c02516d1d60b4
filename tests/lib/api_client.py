"""The tests' client of the API: HTTPS on persistent connections. A request costs about a hundredth of a
start of kubectl, which tests use only where kubectl or the manual is the subject.

Resources have kubectl's names: "pods", "pod", "po", "Pod" or "deployments.apps". A name may end with a
subresource: "web/status". Other keyword arguments are query parameters: labelSelector="app=web".
Writes reject unknown fields, as kubectl's do. No request is sent twice. Threads can share a client."""

import base64
import contextlib
import http.client
import json
import os
import re
import select
import ssl
import tempfile
import time
import urllib.parse
from pathlib import Path
from typing import Any, NamedTuple

from waiting import DEADLINE, until

Object = dict[str, Any]
Objects = list[Object]
ALL_NAMESPACES = ""
PATCH_TYPES = {"merge": "merge-patch+json", "strategic": "strategic-merge-patch+json", "json": "json-patch+json"}
DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
TABLE = "application/json;g=meta.k8s.io;v=v1;as=Table"
# A server that lost power does not close its connections, but it takes longer than this to come back.
MAX_IDLE_SECONDS = 2


class ApiError(RuntimeError):
    def __init__(self, request: str, status: int, body: bytes) -> None:
        self.status, self.reason, self.message = status, "", body.decode(errors="replace")
        with contextlib.suppress(ValueError, KeyError, TypeError):
            parsed = json.loads(body)
            self.message, self.reason = parsed["message"], parsed.get("reason", "")
        super().__init__(f"{request}: {status} {self.reason}: {self.message}")


class Resource(NamedTuple):
    api_version: str
    plural: str
    namespaced: bool

    def path(self, namespace: str, name: str = "") -> str:
        scope = f"namespaces/{namespace}" if self.namespaced and namespace else ""
        parts = "/apis" if "/" in self.api_version else "/api", self.api_version, scope, self.plural, urllib.parse.quote(name, "/:")
        return "/".join(filter(None, parts))


def _field(kubeconfig: str, key: str) -> str:
    found = re.search(rf"\b{key}\"?: *\"?([^\s\",}}]+)", kubeconfig)
    if not found:
        raise LookupError(f"the kubeconfig has no {key}")
    return found[1]


def _tls_context(kubeconfig: str) -> ssl.SSLContext:
    ca, certificate, key = (base64.b64decode(_field(kubeconfig, f"{name}-data")).decode()
                            for name in ("certificate-authority", "client-certificate", "client-key"))
    context = ssl.create_default_context(cadata=ca)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # the CA may be an intermediate
    with tempfile.NamedTemporaryFile("w") as f:
        print(certificate, key, sep="\n", file=f, flush=True)
        context.load_cert_chain(f.name)
    return context


class Api:
    def __init__(self, kubeconfig: str | os.PathLike[str], server: str = "") -> None:
        """The file is read for each request, so it may appear or change later. server: HOST:PORT, in place of the file's."""
        self.kubeconfig, self.server = Path(kubeconfig), server
        self._contexts: dict[str, ssl.SSLContext] = {}  # by the text of the kubeconfig
        self._idle: list[tuple[http.client.HTTPSConnection, str, float]] = []  # with that text, and the time of the last use
        self._resources: dict[str, Resource] = {}

    def close(self) -> None:
        """Closes idle connections and forgets the discovered resources. The client stays usable."""
        idle, self._idle, self._resources = self._idle, [], {}
        for connection, _, _ in idle:
            connection.close()

    def _connect(self, kubeconfig: str, timeout: float) -> http.client.HTTPSConnection:
        with contextlib.suppress(IndexError):
            while True:
                connection, credentials, used = self._idle.pop()
                closed = select.poll()
                closed.register(connection.sock, select.POLLIN)
                if credentials == kubeconfig and time.monotonic() - used < MAX_IDLE_SECONDS and not closed.poll(0):
                    connection.sock.settimeout(timeout)
                    # Python leaves another connection's reset in the thread's OpenSSL error queue, and would report it for
                    # this one. Creating a TLS object clears that queue.
                    self._contexts[kubeconfig].wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="unused")
                    return connection
                connection.close()
        if kubeconfig not in self._contexts:
            self._contexts[kubeconfig] = _tls_context(kubeconfig)
        server = self.server or _field(kubeconfig, "server").removeprefix("https://")
        return http.client.HTTPSConnection(server, context=self._contexts[kubeconfig], timeout=timeout)

    def connect(self, timeout: float = DEADLINE) -> http.client.HTTPSConnection:
        """For streams. The caller closes it."""
        return self._connect(self.kubeconfig.read_text(), timeout)

    def request(self, method: str, path: str, body: str | bytes | None = None, timeout: float = DEADLINE / 2,
                **headers: str) -> tuple[int, http.client.HTTPMessage, bytes]:
        """Any status, with its headers and body. Header names have _ for -."""
        kubeconfig = self.kubeconfig.read_text()
        connection = self._connect(kubeconfig, timeout)
        try:
            connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
            response = connection.getresponse()
            result = response.status, response.headers, response.read()
        except BaseException:
            connection.close()
            raise
        if connection.sock:
            self._idle.append((connection, kubeconfig, time.monotonic()))
        return result

    def text(self, path: str, method: str = "GET", body: str | bytes | None = None, **options: Any) -> str:
        """The body of a successful response. This and all methods below raise ApiError for any other."""
        status, _, data = self.request(method, path, body, **options)
        if status >= 300:
            raise ApiError(f"{method} {path}", status, data)
        return data.decode(errors="replace")

    def call(self, method: str, path: str, body: object = None, media_type: str = "json", **query: object) -> Object:
        """JSON in both directions."""
        if method in ("POST", "PUT", "PATCH"):
            query = {"fieldManager": "test", "fieldValidation": "Strict", **query}
        if query:
            path += "?" + urllib.parse.urlencode(query)
        data = None if body is None else json.dumps(body).encode()
        return dict(json.loads(self.text(path, method, data, Content_Type=f"application/{media_type}")))

    def _discover(self) -> dict[str, Resource]:
        found: dict[str, Resource] = {}
        for group in (g for root in ("/api", "/apis") for g in json.loads(self.text(root, Accept=DISCOVERY))["items"]):
            group_name = group["metadata"].get("name", "")
            for version in group["versions"]:
                api_version = f"{group_name}/{version['version']}".lstrip("/")
                for entry in version.get("resources") or []:
                    kind = (entry.get("responseKind") or {}).get("kind", "").lower()
                    resource = Resource(api_version, entry["resource"], entry["scope"] == "Namespaced")
                    for name in (entry["resource"], kind, *entry.get("shortNames", [])):
                        for key in (name, f"{name}.{group_name}", f"{api_version}/{name}"):
                            found.setdefault(key, resource)
        return found

    def resource(self, name: str) -> Resource:
        known = self._resources
        if name.lower() not in known:
            known = self._resources = self._discover()
        if name.lower() not in known:
            raise LookupError(f"the server has no resource {name}")
        return known[name.lower()]

    def _path_of(self, item: Object, name: str = "") -> str:
        namespace = item.get("metadata", {}).get("namespace", "default")
        return self.resource(f"{item['apiVersion']}/{item['kind']}").path(namespace, name)

    def get(self, resource: str, name: str, namespace: str = "default", **query: Any) -> Object:
        return self.call("GET", self.resource(resource).path(namespace, name), **query)

    def find(self, resource: str, name: str, namespace: str = "default") -> Object | None:
        """None if it does not exist."""
        try:
            return self.get(resource, name, namespace)
        except ApiError as e:
            if e.status != 404:
                raise
            return None

    def create(self, item: Object, **query: Any) -> Object:
        return self.call("POST", self._path_of(item), item, **query)

    def update(self, item: Object, subresource: str = "", **query: Any) -> Object:
        return self.call("PUT", self._path_of(item, f"{item['metadata']['name']}/{subresource}".rstrip("/")), item, **query)

    def apply(self, *items: Object, **query: Any) -> None:
        """Server-side, and forced."""
        for item in items:
            self.call("PATCH", self._path_of(item, item["metadata"]["name"]), item, "apply-patch+yaml", force="true", **query)

    def patch(self, resource: str, name: str, patch: object, namespace: str = "default", type: str = "merge", **query: Any) -> Object:
        return self.call("PATCH", self.resource(resource).path(namespace, name), patch, PATCH_TYPES[type], **query)

    def delete(self, resource: str, *names: str, namespace: str = "default", wait: bool = True, **options: Any) -> None:
        """Like kubectl, returns when the objects are gone. options: fields of DeleteOptions."""
        uids = {}
        for name in names:
            result = self.call("DELETE", self.resource(resource).path(namespace, name), {"propagationPolicy": "Background", **options})
            uids[name] = result["details" if result["kind"] == "Status" else "metadata"].get("uid")
        for name in names if wait else ():
            until(lambda: self.find(resource, name, namespace), lambda item: not item or item["metadata"]["uid"] != uids[name],
                  what=f"{resource} {name} to be deleted")

    def wait_condition(self, resource: str, name: str, condition: str = "Ready", status: str = "True",
                       namespace: str = "default", seconds: float = DEADLINE) -> None:
        until(lambda: self.get(resource, name, namespace)["status"],
              lambda seen: any((c["type"], c["status"]) == (condition, status) for c in seen.get("conditions") or []),
              seconds, what=f"{condition}={status} of {resource} {name}")

    def table(self, resource: str, name: str = "", namespace: str = "default") -> str:
        """The rows that the server prints for kubectl, with one space between cells."""
        table = json.loads(self.text(self.resource(resource).path(namespace, name), Accept=TABLE))
        return "".join(" ".join(map(str, row["cells"])) + "\n" for row in table["rows"] or [])

    def token(self, account: str, namespace: str = "default") -> str:
        return str(self.call("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token", {"spec": {}})["status"]["token"])

    def logs(self, pod: str, namespace: str = "default", **query: object) -> str:
        return self.text(f"/api/v1/namespaces/{namespace}/pods/{pod}/log?{urllib.parse.urlencode(query)}")

    def list(self, resource: str, namespace: str = "default", **query: Any) -> Objects:
        result = self.get(resource, "", namespace, **query)
        return [{"apiVersion": result["apiVersion"], "kind": result["kind"].removesuffix("List"), **item} for item in result["items"] or []]

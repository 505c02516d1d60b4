#!/usr/bin/env python3
# binary: shipped
"""The API's shared pools at their real sizes. In each row one client takes all that it can get. Health must name it,
and another namespace and the administrator, who come from the same address, must still be served.

Unit tests have the rest: front_test (proxied streams, unread responses, reserves), api_large_test and audit_log_test."""

import base64
import contextlib
import functools
import http.client
import itertools
import json
import os
import resource
import signal
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
import host_node
from aggregated import Aggregated
from control import KEELSON, Control, expect, run
from pods import same, thing
from steps import Skip
from waiting import DEADLINE, until

MAPS = "/api/v1/namespaces/default/configmaps"
WATCH = "/api/v1/namespaces/default/pods?watch=1"
TOKEN = "/api/v1/namespaces/default/serviceaccounts/default/token"
FLOW = "flowcontrol.apiserver.k8s.io/v1"
ADDRESS, GREEDY = "address 127.0.0.1", "namespace greedy"
DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
MB = 1 << 20

if os.geteuid() == 0:
    host_node.enter_namespace()
    host_node.make_link()
c = Control()
silent = socket.create_server(("127.0.0.1", 0))  # never responds
SILENT = f"https://127.0.0.1:{silent.getsockname()[1]}"
PEER_PORT = cluster.free_port()
held = contextlib.ExitStack()
accounts = itertools.cycle("abc")


@functools.cache
def token(namespace: str, account: str = "a") -> str:
    c.api.call("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts", thing("ServiceAccount", account))
    return c.api.token(account, namespace)


def greedy() -> str:
    return token("greedy", next(accounts))


@functools.cache
def context(protocol: str) -> ssl.SSLContext:
    made = ssl.create_default_context(cafile=c.certificates()[2])
    made.maximum_version = ssl.TLSVersion.TLSv1_2  # resumes without a key exchange
    made.set_alpn_protocols([protocol])
    return made


def dial(port: int = c.port) -> socket.socket:
    s = held.enter_context(socket.create_connection(("127.0.0.1", port), DEADLINE))
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return s


def connect(protocol: str = "http/1.1", session: ssl.SSLSession | None = None) -> ssl.SSLSocket:
    return held.enter_context(context(protocol).wrap_socket(dial(), server_hostname="127.0.0.1", session=session))


def send(bearer: str, path: str, body: str = "", missing: int = 0, s: ssl.SSLSocket | None = None) -> ssl.SSLSocket:
    s = s or connect()
    s.sendall((f"{'POST' if body else 'GET'} {path} HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n" +
               (bearer and f"Authorization: Bearer {bearer}\r\n") + f"Content-Length: {len(body) + missing}\r\n\r\n{body}").encode())
    return s


def response(s: ssl.SSLSocket, status: int = 0) -> http.client.HTTPResponse:
    r = held.enter_context(http.client.HTTPResponse(s))
    r.begin()
    same(r.status, status or r.status)
    return r


def refused(s: ssl.SSLSocket) -> None:
    r = response(s, 429)
    message = json.load(r)["message"]
    expect(r.headers["Retry-After"] and "has used its share" in message, message)


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def literal(text: str) -> bytes:
    n = len(text)
    size = [n] if n < 127 else [127, (n - 127) & 127 | 128, (n - 127) >> 7 & 127 | 128, (n - 127) >> 14]
    return bytes(size) + text.encode()


def streams(count: int, bearer: str, path: str, body: str = "", wait: int = HEADERS, **headers: str) -> None:
    """HTTP/2 requests whose responses have a window of zero. Waits for their HEADERS, or a PING behind them."""
    fields = {":method": "POST" if body else "GET", ":scheme": "https", ":authority": "a", ":path": path,
              "content-type": "application/json", "authorization": bearer and "Bearer " + bearer, **headers}
    block = b"".join(b"\0" + literal(name) + literal(value) for name, value in fields.items() if value)
    s = connect("h2")
    with contextlib.suppress(ConnectionError, ssl.SSLError), s.makefile("rb") as f:  # it may be evicted
        s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"\0\4\0\0\0\0") + b"".join(
            frame(HEADERS, 4, i, block) + frame(DATA, 1, i, body.encode()) if body else frame(HEADERS, 5, i, block)
            for i in range(1, 2 * count, 2)) + frame(PING, 0, 0, bytes(8)))
        left = count if wait == HEADERS else 1
        while left and (head := f.read(9)):
            f.read(int.from_bytes(head[:3], "big"))
            left -= head[3] == wait


def config_map(size: int = 0, **labels: str) -> str:
    return json.dumps({"metadata": {"generateName": "m", "labels": labels}, "data": {"a": "x" * size}})


@contextlib.contextmanager
def stopped(role: str) -> Iterator[None]:
    pid = c.roles()[role]
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def flow_schema(name: str, level: str, *namespaces: str) -> None:
    rule = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"]}
    c.api.create(thing("FlowSchema", name, FLOW, spec={
        "priorityLevelConfiguration": {"name": level}, "distinguisherMethod": {"type": "ByUser"}, "rules": [{
            "subjects": [{"kind": "ServiceAccount", "serviceAccount": {"namespace": n, "name": "*"}} for n in namespaces],
            "resourceRules": [rule]}]}))


def webhooks(label: str, count: int, url: str) -> None:
    c.api.create(thing("ValidatingWebhookConfiguration", label, "admissionregistration.k8s.io/v1", webhooks=[{
        "name": f"w{i}.hook.test", "clientConfig": {"url": url, "caBundle": base64.b64encode(Path(c.certificates()[2]).read_bytes()).decode()},
        "failurePolicy": "Ignore", "timeoutSeconds": 30,
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "objectSelector": {"matchLabels": {"hook": label}},
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}]} for i in range(count)]))


def start(_: Control) -> None:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < 8192:
        raise Skip("it needs 8,192 open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    config = Path(c.data, "keelson.yaml")
    config.write_text(f"api: {{frontends: 1, oidc: {{issuer: '{SILENT}', client_id: a}}}}\nstore: {{quota: 64Mi}}\n")
    c.options = ("--config", str(config), "--peer-listen", f"127.0.0.1:{PEER_PORT}")
    c.start()
    for name in ("greedy", "modest", "crowd", "single"):
        c.api.create(thing("Namespace", name))
    c.api.create(thing("ClusterRoleBinding", "all", "rbac.authorization.k8s.io/v1", roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                       subjects=[{"kind": "Group", "name": "system:serviceaccounts"}]))
    c.api.create(thing("PriorityLevelConfiguration", "closed", FLOW, spec={"type": "Limited", "limited": {
        "nominalConcurrencyShares": 0, "borrowingLimitPercent": 0,
        "limitResponse": {"type": "Queue", "queuing": {"queues": 16, "handSize": 2, "queueLengthLimit": 2}}}}))
    flow_schema("closed", "closed", "crowd", "single")
    flow_schema("greedy", "exempt", "greedy")  # so that it reaches the pools behind the seats
    webhooks("many", 20, SILENT)
    webhooks("one", 1, SILENT)
    webhooks("fast", 1, f"https://127.0.0.1:{c.port}")
    c.api.create(thing("ConfigMap", "large", data={"a": "x" * 1000000}))
    c.api.create(thing("ConfigMap", "medium", data={"a": "x" * 230000}))
    for _token in (greedy(), greedy(), greedy(), token("modest")):
        response(send(_token, "/api"), 200)


Fill = Callable[[Callable[[], object]], None]  # repeats a step until the pool is reported


def idle_connections(_: Fill) -> None:
    for _connection in range(4300):
        dial()


def peer_connections(fill: Fill) -> None:
    fill(lambda: [dial(PEER_PORT) for _ in range(50)])


def connections(_: Fill) -> None:
    session, count = connect().session, 0
    while count < 4096 and response(send(greedy(), WATCH, s=connect(session=session))).status == 200:
        count += 1
    expect(3800 < count <= 3840, count)
    refused(send(greedy(), WATCH))


def watches(_: Fill) -> None:
    for _connection in range(66):
        streams(250, greedy(), WATCH)
    refused(send(greedy(), WATCH))
    for _connection in range(5):  # more than is free
        streams(250, token("modest"), WATCH)


def bodies(fill: Fill) -> None:
    def begin() -> None:
        s = send(greedy(), "/api")
        response(s, 200).read()
        send(greedy(), MAPS, " " * 2 * MB, missing=1, s=s)
    fill(begin)
    response(send(token("modest"), MAPS, config_map() + " " * 2 * MB), 201)


def front_queue(_: Fill) -> None:
    modest = send(token("modest"), "/api")
    response(modest, 200).read()
    with stopped("control"):
        for _connection in range(6):
            streams(250, "none", "/api", wait=PING, padding="x" * 15000)
        refused(send("", "/version"))
        send(token("modest"), "/api", s=modest)
    response(modest, 200)


def large_writes(fill: Fill) -> None:
    fill(lambda: send(greedy(), MAPS + "?dryRun=All", config_map(900000, hook="one")))
    response(send(token("modest"), MAPS, config_map(900000)), 201)


def large_responses(_: Fill) -> None:
    streams(60, greedy(), MAPS + "?pretty=true&fieldSelector=metadata.name%3Dlarge", wait=PING)
    response(send(token("modest"), MAPS + "/large"), 200).read()


def unsent_bytes(fill: Fill) -> None:
    fill(lambda: streams(100, greedy(), MAPS + "/medium"))


def console_files(fill: Fill) -> None:
    fill(lambda: streams(100, "", "/ui/main.js"))
    response(send("", "/ui/main.js"), 200).read()


def queues(_: Fill) -> None:
    tokens = [token("crowd", f"a{i}") for i in range(40)]
    single = token("single")
    for one in tokens:
        streams(4, one, MAPS + "/none", wait=PING)
    s = send(single, MAPS + "/none")
    c.api.patch("prioritylevelconfiguration", "closed", {"spec": {"limited": {"nominalConcurrencyShares": 10}}})
    response(s, 404)


def converted_resource() -> str:
    """The path of a version that is not the stored one, with one object. Its webhook fails at once."""
    schema = {"openAPIV3Schema": {"type": "object"}}
    c.api.create(thing("CustomResourceDefinition", "cups.tea.test", "apiextensions.k8s.io/v1", spec={
        "group": "tea.test", "scope": "Cluster", "names": {"plural": "cups", "kind": "Cup"},
        "versions": [{"name": v, "served": True, "storage": v == "v2", "schema": schema} for v in ("v1", "v2")],
        "conversion": {"strategy": "Webhook", "webhook": {
            "conversionReviewVersions": ["v1"], "clientConfig": {"url": f"https://127.0.0.1:{c.port}"}}}}))
    c.api.wait_condition("crd", "cups.tea.test", "Established")
    c.api.call("POST", "/apis/tea.test/v2/cups", thing("Cup", "a", "tea.test/v2"))
    return "/apis/tea.test/v1/cups"


def webhook_calls(fill: Fill) -> None:
    cups = converted_resource()
    fill(lambda: streams(30, greedy(), MAPS, config_map(hook="many"), wait=PING))
    refused(send(greedy(), MAPS, config_map(hook="fast")))
    response(send(token("modest"), MAPS, config_map(hook="fast")), 201)
    for request in (cups + "/a", ""), (cups, ""), (cups, json.dumps(thing("Cup", "b", "tea.test/v1"))):
        refused(send(greedy(), *request))
        message = json.load(response(send(token("modest"), *request), 500))["message"]
        expect("conversion webhook" in message and "share" not in message, message)


def backend_address() -> str:
    if os.geteuid():
        raise Skip("the API dials no loopback address, and another one needs root")
    return host_node.LINK


class Watched(Aggregated):
    """Leaves each watch open."""

    def start(self) -> None:
        self.make_certificates()
        threading.Thread(target=self.accept, args=[socket.create_server((self.address, self.port))], daemon=True).start()

    def accept(self, listener: socket.socket) -> None:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.path("server.crt"), self.path("server.key"))
        setattr(tls, "num_tickets", 0)
        while True:
            with contextlib.suppress(OSError):
                s = held.enter_context(tls.wrap_socket(listener.accept()[0], server_side=True))
                rest = b"\r\n" if b"watch=" in s.recv(MB) else b'Content-Length: 16\r\n\r\n{"resources":[]}'
                s.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\n" + rest)


def aggregated(_: Fill) -> None:
    server = Watched("watched", backend_address())
    server.register(c.api)
    held.callback(c.api.delete, "apiservice", "v1.watched.example.com")
    c.api.wait_condition("apiservice", "v1.watched.example.com", "Available")
    path = server.url + "/namespaces/default/things?watch=1"
    oldest = send(greedy(), path)
    first = response(oldest, 200)
    for _connection in range(48):
        streams(40, greedy(), path)
    refused(send(greedy(), path))
    for _connection in range(4):  # more than is free
        streams(40, token("modest"), path)
    response(send(token("modest"), path), 200)
    with contextlib.suppress(http.client.IncompleteRead, ConnectionError, ssl.SSLError):
        first.read()  # it was evicted, or this times out


def reverse_tunnel(fill: Fill) -> None:
    """The node never responds, so a request that gets a stream fails only when the tunnel closes."""
    path, pem = "/api/v1/nodes/far/proxy/healthz", Path(c.data, "far.pem")
    c.api.create(thing("Node", "far", status={"addresses": [{"type": "InternalIP", "address": backend_address()}]}))
    held.callback(c.api.delete, "node", "far")
    pem.write_bytes(subprocess.run(
        ["openssl", "req", "-x509", "-config", os.devnull, "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-",
         "-subj", "/O=system:nodes/CN=system:node:far", "-addext", "extendedKeyUsage=clientAuth", "-CA", "keys/ca.crt", "-CAkey", "keys/ca.key"],
        cwd=c.data, check=True, capture_output=True).stdout)
    tls = ssl.create_default_context(cafile=c.certificates()[2])
    tls.load_cert_chain(pem)
    with tls.wrap_socket(dial(), server_hostname="127.0.0.1") as tunnel:
        tunnel.sendall(b"GET /way-back HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: keelson-mux/1\r\n\r\n")
        expect(tunnel.recv(MB).startswith(b"HTTP/1.1 101"), "the tunnel opens")
        fill(lambda: streams(100, greedy(), path, wait=PING))
        refused(send(greedy(), path))
        streams(50, token("modest"), path, wait=PING)  # more than is free
        s = send(token("modest"), path)
        c.api.text("/livez")
    response(s, 503)


def token_requests(fill: Fill) -> None:
    with stopped("keys"):
        fill(lambda: streams(250, greedy(), TOKEN, "{}", wait=PING))
        s = send(token("modest"), TOKEN, "{}")
        refused(send(greedy(), TOKEN, "{}"))
    response(s, 201)


def oidc(fill: Fill) -> None:
    parts: list[Any] = [{"alg": "RS256", "kid": "a"}, {"iss": SILENT, "aud": "a", "exp": 1 << 32, "padding": "x" * 10000}, "signature"]
    jwt = ".".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts)
    fill(lambda: streams(250, jwt, "/api", wait=PING))


def console_sessions(_: Fill) -> None:
    code = json.load(response(send(token("modest"), "/console/code", "{}"), 201))["code"]
    s = connect()
    for _link in range(520):
        response(send(greedy(), "/console/code", "{}", s=s), 201).read()
    response(send(code, "/console/session", "{}"), 201)
    response(send(token("modest"), "/console/code", "{}"), 201)


POOLS = (
    ("requests waiting for the OIDC issuer or an auth webhook", ADDRESS, oidc),
    ("unauthenticated connections", ADDRESS, idle_connections),
    ("unauthenticated connections to the peer port", ADDRESS, peer_connections),
    ("connections", GREEDY, connections),
    ("watches", GREEDY, watches),
    ("incomplete requests", GREEDY, bodies),
    ("requests queued in a front end", ADDRESS, front_queue),
    ("writes of large objects", GREEDY, large_writes),
    ("responses with large objects", GREEDY, large_responses),
    ("unsent bytes", GREEDY, unsent_bytes),
    ("unsent bytes for unauthenticated clients", ADDRESS, console_files),
    ("requests queued by priority and fairness", "namespace crowd", queues),
    ("webhook calls", GREEDY, webhook_calls),
    ("requests to aggregated APIs", GREEDY, aggregated),
    ("streams through a reverse tunnel", GREEDY, reverse_tunnel),
    ("token requests", GREEDY, token_requests),
    ("web console sessions", GREEDY, console_sessions),
)


def check(pool: str, holder: str, exhaust: Callable[[Fill], None], _: Control) -> None:
    note = f"too many {pool}: {holder} holds the most"

    def logged() -> int:
        c.api.text("/livez")  # behind what the front has sent to control
        return Path(c.data, "log").read_text().count(note)

    def fill(step: Callable[[], object]) -> None:
        for _step in range(50):
            step()
            if logged():
                return

    if not c.process:
        raise Skip("the control plane has not started")
    with held:
        exhaust(fill)
        same(until(logged, what=note), 1)
        response(send(token("modest"), WATCH), 200)
        health = subprocess.run([KEELSON, "health", "--kubeconfig", os.path.join(c.data, "admin.kubeconfig")],
                                capture_output=True, text=True, timeout=DEADLINE)
        if exhaust is not peer_connections:
            expect(note in health.stdout and note in c.api.text("/health-report"), health)
            expect(note in str(c.api.call("GET", "/problems")["items"][0]["warnings"]), "it is a note, not a problem")


def descriptors(_: Control) -> None:
    if not c.process:
        raise Skip("the control plane has not started")
    subprocess.run([*c.become, "prlimit", "--nofile=128", "--pid", str(c.roles()["front"])], check=True)
    with held:
        modest = send(token("modest"), "/api")
        response(modest, 200).read()
        for _connection in range(200):
            response(send(greedy(), WATCH), 200)
        response(send(token("modest"), "/api", s=modest), 200)


run(c, [("the control plane starts", start), *((row[0], functools.partial(check, *row)) for row in POOLS),
        ("without descriptors, the largest holder loses connections", descriptors)])

#!/usr/bin/env python3
"""`keelson ui` against three API servers. tests/unit/controlplane/api/auth/api_console_test.c covers expiry and limits."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts
import incidents
from control import expect
from pods import kubectl, pod, same, until
from waiting import DEADLINE

SESSION, MAPS = "/console/session", "/api/v1/namespaces/default/configmaps"
BACKEND = f"{hosts.NETWORK}.1"
AUDIT = "api: {audit_policy: {rules: [{level: RequestResponse, users: [bob]}]}}\n"


def keelson(h: hosts.Hosts, *words: str, user: str = "", status: int = 0) -> str:
    done = subprocess.run([h.binary, *words, "--kubeconfig", f"{user}.kubeconfig" if user else h.kubeconfig("node1")],
                          cwd=h.dir, capture_output=True, text=True, timeout=DEADLINE)
    expect(done.returncode == status, done.stderr)
    return done.stderr if status else done.stdout


def connect(h: hosts.Hosts, node: str) -> http.client.HTTPSConnection:
    return http.client.HTTPSConnection(h.host(node).api, context=ssl.create_default_context(cafile=h.dir + "/exported.crt"), timeout=DEADLINE)


def request(h: hosts.Hosts, token: str, path: str, method: str = "GET", node: str = "node2", body: Any = None) -> http.client.HTTPResponse:
    connection = connect(h, node)
    connection.request(method, path, body, {"Authorization": "Bearer " + token, "Content-Type": "application/json"} if token else {})
    return connection.getresponse()


def code(h: hosts.Hosts, user: str = "") -> str:
    return keelson(h, "ui", user=user).strip().partition("#code=")[2].partition("&")[0]


def login(h: hosts.Hosts, user: str = "") -> str:
    return str(json.load(request(h, code(h, user), SESSION, "POST", "node3"))["token"])


def start(h: hosts.Hosts) -> None:
    h.up()
    until(lambda: h.api().text("/readyz?verbose"), lambda text: "3 of 3 voting" in text)
    link = keelson(h, "ui", "--export-ca", "exported.crt")
    expect(link.startswith(f"https://{h.host('node1').api}/ui/#code=") and link.count("\n") == 1, link)
    keelson(h, "access", "issue", "bob", "--group", "readers")
    kubectl(h, "create", "rolebinding", "readers", "--clusterrole=view", "--group=readers")
    kubectl(h, "--kubeconfig", h.dir + "/bob.kubeconfig", "config", "set-context", "--current", "--namespace=shop")
    same(keelson(h, "ui", user="bob").partition("&")[2], "namespace=shop\n")
    same(keelson(h, "ui", "-n", "a", user="bob").partition("&")[2], "namespace=a\n")


def single_use(h: hosts.Hosts) -> None:
    one = code(h)
    same([request(h, one, MAPS).status, request(h, one.replace("code", "session", 1), MAPS).status], [401, 401])
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        same(sorted(pool.map(lambda node: request(h, one, SESSION, "POST", node).status, h.hosts)), [201, 401, 401])


def identity(h: hosts.Hosts) -> None:
    token = login(h, "bob")
    review = json.load(request(h, token, "/apis/authentication.k8s.io/v1/selfsubjectreviews", "POST", body="{}"))
    same(review["status"], json.loads(kubectl(h, "--kubeconfig", h.dir + "/bob.kubeconfig", "auth", "whoami", "-o", "json"))["status"])
    same([request(h, token, MAPS).status, request(h, token, "/api/v1/secrets").status], [200, 403])
    for node, path in (("node1", "/console/code"), ("node3", SESSION), ("node2", MAPS)):
        log = until(lambda: h.api(node).text("/logs/audit.log"),
                    lambda text: any(path in line and "ResponseComplete" in line for line in text.splitlines()))
        expect("keelson-code." not in log and "keelson-session." not in log, log)


def no_more(h: hosts.Hosts) -> None:
    token = login(h)
    same([request(h, token, path, "POST").status for path in ("/console/code", SESSION)], [403, 403])
    same(request(h, "", "/console/code", "POST").status, 401)
    expect("impersonated" in keelson(h, "ui", "--as", "bob", status=1), "another reason")


class Streams:
    """A session's watch on node2, and a followed response and an upgraded connection that its front relays, as it does for
    logs and terminals. The test is their backend."""

    def __init__(self, h: hosts.Hosts, token: str) -> None:
        self.watch = request(h, token, MAPS + "?watch=1")
        same(self.watch.status, 200)
        self.relayed = [self.relay(h, token, {}, 200), self.relay(h, token, {"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}, 101)]

    @staticmethod
    def relay(h: hosts.Hosts, token: str, headers: dict[str, str], status: int) -> tuple[http.client.HTTPResponse, socket.socket]:
        with socket.create_server((BACKEND, 0)) as server:
            server.settimeout(DEADLINE)
            connection = connect(h, "node2")
            connection.request("GET", f"/api/v1/namespaces/default/pods/backend:{server.getsockname()[1]}/proxy/",
                               headers={"Authorization": "Bearer " + token, **headers})
            backend = server.accept()[0]
        backend.settimeout(DEADLINE)
        backend.recv(4096)
        backend.sendall("\r\n".join([f"HTTP/1.1 {status} OK", *map(": ".join, headers.items()), "", ""]).encode())
        response = connection.getresponse()
        same(response.status, status)
        return response, backend

    def check_open(self) -> None:
        for response, backend in self.relayed:
            backend.sendall(b"still open\n")
            expect(any(line == b"still open\n" for line in response.fp), "the stream has ended")

    def wait_closed(self) -> None:
        for response, backend in self.relayed:
            with contextlib.suppress(ConnectionResetError):
                same(backend.recv(1), b"")
                response.fp.read()
        with contextlib.suppress(http.client.IncompleteRead):
            self.watch.read()


def ends(h: hosts.Hosts) -> None:
    api = h.api()
    api.create(pod("backend", nodeName=""))
    api.call("PATCH", "/api/v1/namespaces/default/pods/backend/status", {"status": {"podIP": BACKEND}}, "merge-patch+json")
    kubectl(h, "create", "serviceaccount", "robot")
    kubectl(h, "create", "rolebinding", "editors", "--clusterrole=edit", "--user=bob", "--serviceaccount=default:robot")
    robot = json.load(request(h, kubectl(h, "create", "token", "robot").strip(), "/console/code", "POST"))["code"]
    tokens = [login(h, "bob"), login(h, "bob"), json.load(request(h, robot, SESSION, "POST"))["token"], login(h)]
    streams = [Streams(h, token) for token in tokens]
    for end in (lambda: same(request(h, tokens[0], SESSION, "DELETE", "node1").status, 200),
                lambda: keelson(h, "access", "revoke", "bob", "--yes"),
                lambda: api.delete("serviceaccount", "robot")):
        end()
        same(request(h, tokens.pop(0), MAPS).status, 401)
        streams.pop(0).wait_closed()
        for others in streams:
            others.check_open()
    incidents.kill(h.roles("node2")["control"])  # which would no longer close them
    streams[0].wait_closed()
    until(lambda: request(h, tokens[0], MAPS).status, (200).__eq__)


def outage(h: hosts.Hosts) -> None:
    token = login(h)
    leader = until(lambda: re.findall(r"(node\d) at \S+ is the leader", h.api().text("/readyz?verbose")), bool)[0]
    last, other = (name for name in h.hosts if name != leader)
    h.kill(leader)
    until(lambda: request(h, token, MAPS, node=last).status, lambda status: status == 200)
    h.kill(other)
    until(lambda: h.api(last).request("GET", "/readyz?verbose")[2], lambda text: b"lost quorum" in text)
    same([request(h, token, MAPS + "?resourceVersion=0", node=last).status, request(h, "", "/ui/", node=last).status], [200, 200])


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(3, control=3, options=["--role", "control"], config=AUDIT), (
    ("keelson ui prints a link and exports the CA", start),
    ("a code is no token, and works once among all servers", single_use),
    ("a session has the certificate's identity, and is audited without its secrets", identity),
    ("sessions, anonymous and impersonated users get no link", no_more),
    ("logout and revocation end a session, its watches and its streams, also on another server", ends),
    ("a session survives a leader change and the loss of quorum", outage))))

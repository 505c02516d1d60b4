#!/usr/bin/env python3
"""The web console's files over HTTP, the switch that turns them off, and what backends on the same origin get and set."""

import base64
import gzip
import http.client
import http.server
import json
import os
import socketserver
import ssl
import struct
import subprocess
import sys
import tempfile
import threading
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import host_node
from control import Control, expect, run
from pods import same, thing
from waiting import DEADLINE, retry

PROXY = "/api/v1/namespaces/default/services/echo:80/proxy/"


def anonymous(c: Control, path: str, method: str = "GET", **headers: str) -> tuple[int, Any, bytes]:
    connection = http.client.HTTPSConnection("127.0.0.1", c.port, context=ssl.create_default_context(cafile=c.certificates()[2]), timeout=DEADLINE)
    connection.request(method, path, headers={name.replace("_", "-"): value for name, value in headers.items()})
    response = connection.getresponse()
    return response.status, response.headers, response.read()


def start(c: Control, api: str = "frontends: 1") -> None:
    with tempfile.NamedTemporaryFile("w", dir=c.data, delete=False) as config:
        config.write(f"api: {{{api}}}\n")
    os.chmod(config.name, 0o644)
    c.options = ("--config", config.name)
    c.start()


def certificate_request(c: Control) -> None:
    subject = subprocess.check_output(["openssl", "x509", "-noout", "-subject", "-in", c.certificates()[2]], text=True)
    said = subprocess.run(["openssl", "s_client", "-connect", f"127.0.0.1:{c.port}"], input="", capture_output=True, text=True).stdout
    expect(subject.removeprefix("subject=") in said.partition("Acceptable client certificate CA names")[2], said)


def files(c: Control) -> None:
    status, headers, page = anonymous(c, "/ui/?a=b")
    expect(status == 200 and b"main.js" in page and headers["content-type"].startswith("text/html"), (status, page))
    for part in ("default-src 'none'", "frame-ancestors 'none'", "require-trusted-types-for 'script'", "nosniff",
                 "cross-origin-opener-policy: same-origin", "no-referrer"):
        expect(part in str(headers), f"no {part}: {headers}")
    expect("unsafe" not in str(headers) and not headers["connection"], headers)
    _, headers, packed = anonymous(c, "/ui/main.js", accept_encoding="br, gzip")
    same((headers["content-encoding"], gzip.decompress(packed)), ("gzip", anonymous(c, "/ui/main.js")[2]))
    same(anonymous(c, "/ui/main.js", if_none_match=headers["etag"])[0], 304)
    same(anonymous(c, "/ui/", if_none_match=headers["etag"])[0], 200)
    same(anonymous(c, "/ui/", "HEAD")[1]["content-length"], str(len(page)))
    same(anonymous(c, "/ui")[1]["location"], "/ui/")
    same([anonymous(c, path)[0] for path in ("/ui/none", "/ui/../version", "/ui/..%2fversion", "/uix")], [404, 404, 404, 401])
    same(anonymous(c, "/ui/", "POST")[0], 405)
    same(anonymous(c, "/ui/", x_forwarded_for="192.0.2.1")[0], 200)  # a load balancer


class Echo(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(200)
        self.send_header("Clear-Site-Data", '"*"')
        self.send_header("Service-Worker-Allowed", "/")
        self.end_headers()
        self.wfile.write(str(self.headers).encode())


def backend(c: Control) -> None:
    server = socketserver.ThreadingTCPServer((host_node.LINK, 0), Echo)  # HTTPServer would wait for a reverse lookup
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    for item in (thing("Service", "echo", spec={"ports": [{"port": 80}]}),
                 thing("Endpoints", "echo", subsets=[{"addresses": [{"ip": host_node.LINK}], "ports": [{"port": server.server_address[1]}]}])):
        c.api.create(item)
    retry(lambda: c.api.text(PROXY))
    headers = c.request("GET", PROXY)[1]
    same([headers[name] for name in ("x-content-type-options", "clear-site-data", "service-worker-allowed")], ["nosniff", None, None])


def subprotocol(c: Control) -> None:
    def upgrade(path: str, offer: str) -> tuple[int, Any, bytes]:
        return anonymous(c, path, connection="Upgrade", upgrade="websocket", sec_websocket_version="13",
                         sec_websocket_key="AAAAAAAAAAAAAAAAAAAAAA==", sec_websocket_protocol=offer)
    c.k("create", "rolebinding", "admin", "--clusterrole=cluster-admin", "--serviceaccount=default:default")
    token = c.api.token("default")
    offer = "base64url.bearer.authorization.k8s.io." + base64.urlsafe_b64encode(token.encode()).decode().rstrip("=")
    status, headers, _ = upgrade("/api/v1/namespaces/default/pods?watch=1", offer + ", plain")
    same((status, headers["sec-websocket-protocol"]), (101, "plain"))
    seen = upgrade(PROXY, f"a,{offer}, b")[2].lower()
    expect(b"sec-websocket-protocol: a, b\n" in seen and b"bearer" not in seen, seen)
    same([upgrade(PROXY, bad)[0] for bad in (offer, f"{offer}, {offer}, a", offer + "!, a", "a")], [401] * 4)
    same(anonymous(c, PROXY, sec_websocket_protocol=offer + ", a")[0], 401)


def link_from_kubectl(c: Control) -> None:
    for server in (f"https://127.0.0.1:{c.port}", f"https://localhost:{c.port}"):
        response = json.loads(c.k("--server", server, "create", "--raw", "/console/code", "-f", os.devnull))
        same(response["link"], f"{server}/ui/#code={response['code']}")


def same_certificate(c: Control) -> None:
    before = ssl.get_server_certificate(("127.0.0.1", c.port))
    c.stop()
    start(c, "frontends: 4")
    same({ssl.get_server_certificate(("127.0.0.1", c.port)) for _ in range(20)}, {before})


def namespace_restore(c: Control) -> None:
    def send(query: str, body: bytes = b"", user: str = "ann") -> tuple[int, Any]:
        status, _, text = c.request("POST", f"/namespace-restore?step={query}", body, impersonate_user=user)
        return status, json.loads(text)

    def begin(user: str = "ann") -> str:
        return f"&id={send(first, user=user)[1]['id']}"

    first = "begin&namespace=lost&time=2027-01-31T03:00:00Z"
    key, value = b"/core/namespaces/lost", b'{"metadata":{"name":"lost","uid":"1"}}'
    batch = struct.pack("<HI", len(key), len(value)) + key + value
    same(send(first)[0], 403)
    rbac = "rbac.authorization.k8s.io/v1"
    c.api.apply(thing("ClusterRole", "restore", rbac, rules=[{"nonResourceURLs": ["/namespace-restore"], "verbs": ["create"]}]),
                thing("ClusterRoleBinding", "restore", rbac, roleRef={"kind": "ClusterRole", "name": "restore"},
                      subjects=[{"kind": "User", "name": name} for name in ("ann", "bob", "eve")]))
    same([send(query)[0] for query in ("other", "begin", first + "x", first + "&volumesFrom=a/b", "next&id=0")], [400, 400, 400, 400, 410])
    same([send("values" + begin(), bad)[0] for bad in (batch[:-1], batch[:-1] + b",")], [400, 400])
    same(send("next" + begin())[0], 404)  # the backup has no such namespace
    older, own, other = begin(), begin(), begin("bob")
    same([send("next" + older)[0], send("next" + own, user="bob")[0], send(first, user="eve")[0]], [410, 410, 429])
    same([send("abort" + other, user="bob")[0], send(first, user="eve")[0], send("values" + own, batch)[0]], [200, 200, 200])
    same(send("next" + own)[1]["request"], {"method": "GET", "path": "/api/v1/namespaces/lost"})
    create = send("next&status=404" + own, b"{}")[1]["request"]
    same((create["method"], json.loads(create["body"])["metadata"]), ("POST", {"name": "lost"}))
    same(send("next&status=403" + own, b'{"message":"no"}')[1],
         {"lines": [{"outcome": "failed", "type": "namespaces", "name": "lost", "note": "no"}], "done": True})
    same((send("next" + own)[0], c.api.find("namespace", "lost")), (410, None))  # the server has written nothing


def disabled(c: Control) -> None:
    code = json.loads(c.request("POST", "/console/code")[2])["code"]
    c.stop()
    start(c, "web_console: false")
    for status, _, body in (anonymous(c, "/ui/"), c.request("POST", "/console/code"),
                            anonymous(c, "/console/session", "POST", authorization="Bearer " + code)):
        expect(status in (403, 404) and b"api.web_console" in body, (status, body))


host_node.enter_namespace()
host_node.make_link()
run(Control(), (
    ("the control plane starts", start),
    ("the files are served without credentials", files),
    ("a browser is asked only for certificates of the cluster's CA", certificate_request),
    ("a backend cannot set headers that affect the whole origin", backend),
    ("a token in a WebSocket subprotocol authenticates, and is neither echoed nor forwarded", subprotocol),
    ("kubectl gets a login link to the address that it has used", link_from_kubectl),
    ("the restore of a namespace only names requests, for the user who began it", namespace_restore),
    ("the certificate is the same after a restart, in each front process", same_certificate),
    ("api.web_console turns files and logins off", disabled)))

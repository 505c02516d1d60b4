#!/usr/bin/env python3
"""An API server beside ours: found through its APIService, asked over TLS with a certificate that it verifies, told
who asks; a small one here keeps Flunders in memory and serves discovery, CRUD and watches."""

import http.server
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import threading
from pathlib import Path
from queue import SimpleQueue
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
import host_node
import s3
from backend import Backend
from control import Control, expect, run
from pods import same, thing
from waiting import DEADLINE, until

GROUP = "wardle.example.com"
APIS = f"/apis/{GROUP}/v1"
METRICS = "/apis/metrics.k8s.io/v1beta1"
FLUNDERS = APIS + "/namespaces/default/flunders"
CONSOLE = FLUNDERS + "/a/console/22/tcp"
ODD_METRIC = 'backlog{queue="mail"}'
KIND = {"group": GROUP, "version": "v1", "kind": "Flunder"}
META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
SWAGGER: Any = {
    "paths": {"/apis/other.example.com/v1/": {}, APIS + "/namespaces/{namespace}/flunders": {
        "parameters": [{"$ref": "#/parameters/ns"}],
        "post": {"parameters": [{"name": "body", "in": "body", "schema": {"$ref": "#/definitions/Flunder"}}],
                 "responses": {"200": {"description": "OK"}}, "x-kubernetes-group-version-kind": KIND}}},
    "parameters": {"ns": {"name": "namespace", "in": "path", "type": "string", "required": True}},
    "definitions": {"Unused": {}, META: {"description": "by wardle"}, "Flunder": {
        "type": "object", "x-kubernetes-group-version-kind": [KIND],
        "properties": {"metadata": {"$ref": "#/definitions/" + META}, "fins": {"type": "integer", "description": "for swimming"}}}}}


class Wardle(Backend):
    """Believes X-Remote-User only from who has a certificate of the CA, with the right name."""

    def __init__(self):
        self.flunders, self.revision, self.watchers, self.asked = {}, 100, [], []
        self.refuses = None
        self.documents = {}  # by path
        self.collectors = []  # watches of all namespaces
        super().__init__()

    def start(self):
        self.stopped = False
        if not os.path.exists(self.path("server.crt")):
            self.make_certificates()
        backend = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def log_message(self, *words):
                pass

            def do_GET(self):
                backend.handle(self)

            do_POST = do_PUT = do_DELETE = do_PATCH = do_GET

        self.server = http.server.ThreadingHTTPServer(("0.0.0.0", self.port), Handler)
        self.server.daemon_threads = True
        self.server.handle_error = lambda *why: None
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def secure(self, client_ca):
        """From now on over TLS; client_ca: as published in the cluster."""
        with open(self.path("clients.crt"), "w") as f:
            f.write(client_ca)
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.path("clients.crt"))
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_cert_chain(self.path("server.crt"), self.path("server.key"))
        self.context = context
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True, do_handshake_on_connect=False)

    def last_proxied(self):
        """Skips the availability checks, which arrive at any time."""
        return [asked for asked in self.asked if asked[2]["name"] != "system:kube-aggregator"][-1]

    def handle(self, h):
        body = h.rfile.read(int(h.headers.get("Content-Length") or 0))
        subject = dict(x[0] for x in h.connection.getpeercert()["subject"])
        user = {"cn": subject["commonName"], "name": h.headers["X-Remote-User"], "groups": h.headers.get_all("X-Remote-Group") or [],
                "uid": h.headers["X-Remote-Uid"], "extra": {k.lower(): v for k, v in h.headers.items() if k.lower().startswith("x-remote-extra-")}}
        path, _, query = h.path.partition("?")
        if user["name"] != "system:kube-controller-manager":
            self.asked.append((h.command, h.path, user, h.headers["Authorization"]))
        objects = re.fullmatch(APIS + r"(?:/namespaces/([^/]+))?/flunders/?(.*)", path)
        if self.refuses and self.refuses < 400 and path != APIS:
            self.answer(h, self.refuses, b"", Location=f"https://{h.headers['Host']}/elsewhere")
        elif self.refuses and self.refuses >= 400:
            self.answer(h, self.refuses, {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "I am unwell", "code": self.refuses})
        elif path in self.documents:
            self.answer(h, 200, self.documents[path])
        elif path == CONSOLE:
            self.console(h, query)
        elif path == APIS:
            verbs = ["create", "delete", "get", "list", "update", "watch"]
            self.answer(h, 200, {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": f"{GROUP}/v1", "resources": [
                {"name": "flunders", "singularName": "flunder", "namespaced": True, "kind": "Flunder", "verbs": verbs, "shortNames": ["fl"]},
                {"name": "flunders/status", "singularName": "", "namespaced": True, "kind": "Flunder", "verbs": ["get", "update"]},
                {"name": "pods/" + ODD_METRIC, "namespaced": True, "kind": "MetricValueList", "verbs": ["tap"]}]},
                **{"Content-Type": "application/json"})
        elif path.startswith(METRICS):
            self.answer(h, 200, {"kind": "APIResourceList", "resources": [], "by": "wardle"})
        elif objects and "watch=" in query:
            self.watch(h, self.watchers if objects[1] else self.collectors, 2 if objects[1] else 10000)
        elif objects:
            self.serve_objects(h, objects[1], objects[2], body)
        else:
            self.answer(h, 404, {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "message": "no such path", "code": 404})

    def console(self, h, query):
        self.console_headers = h.headers
        if h.headers["Upgrade"] and query != "refuse=1":
            h.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nX-Reply: b\r\n\r\n")
            h.wfile.write(h.rfile.read(4).upper())
            h.close_connection = True
        else:
            self.answer(h, 200, {}, **{"X-Reply": "b", "Connection": "X-Hop", "X-Hop": "1", "Clear-Site-Data": '"*"', "X-Keelson-Large": "1"})

    def serve_objects(self, h, namespace, name, body):
        reply = {"Content-Type": "application/json"}
        if h.command == "POST":
            o = json.loads(body)
            self.revision += 1
            o["metadata"].update(uid=f"u{self.revision}", resourceVersion=str(self.revision), namespace=namespace, creationTimestamp="2026-11-01T00:00:00Z")
            self.flunders[o["metadata"]["name"]] = o
            for w in self.watchers + self.collectors:
                w.put({"type": "ADDED", "object": o})
            self.answer(h, 201, o, **reply)
        elif h.command == "DELETE":
            o = self.flunders.pop(name)
            for w in self.collectors:
                w.put({"type": "DELETED", "object": o})
            self.answer(h, 200, o, **reply)
        elif name:
            o = self.flunders.get(name)
            self.answer(h, 200 if o else 404, o or {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404,
                                                    "message": f'flunders.{GROUP} "{name}" not found'}, **reply)
        else:
            self.answer(h, 200, {"kind": "FlunderList", "apiVersion": f"{GROUP}/v1", "metadata": {"resourceVersion": str(self.revision)},
                                 "items": [o for o in list(self.flunders.values()) if namespace in (None, o["metadata"]["namespace"])]}, **reply)

    def watch(self, h, watchers, count):
        """Ends after that many events."""
        queue = SimpleQueue()
        watchers.append(queue)
        h.send_response(200)
        h.send_header("Content-Type", "application/json")
        h.send_header("Transfer-Encoding", "chunked")
        h.end_headers()
        try:
            for _ in range(count):
                line = json.dumps(queue.get()).encode() + b"\n"
                h.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
                h.wfile.flush()
            h.wfile.write(b"0\r\n\r\n")
        except OSError:
            pass


host_node.enter_namespace()
host_node.make_link()
wardle = Wardle()


def condition(c, status, reason):
    def look():
        found = {x["type"]: x for x in c.json("apiservice", f"v1.{GROUP}").get("status", {}).get("conditions", [])}
        a = found.get("Available", {})
        expect((a.get("status"), a.get("reason")) == (status, reason), a)
        return a
    return cluster.retry(look)


def discovery(c: Control) -> Any:
    out = json.loads(c.api.text("/apis", accept="application/json;as=APIGroupDiscoveryList;v=v2;g=apidiscovery.k8s.io"))
    return {g["metadata"]["name"]: g["versions"] for g in out["items"]}


def own(c):
    """What we serve ourselves has APIServices too, which come and go with what is served."""
    def look():
        found = {o["metadata"]["name"]: o for o in c.json("apiservices")["items"]}
        expect({"v1.", "v1.apps", "v2.autoscaling", "v1.rbac.authorization.k8s.io"} <= set(found), set(found))
        expect(all(o.get("status", {}).get("conditions", [{}])[0].get("reason") == "Local" for o in found.values()), found)
        return found
    found = cluster.retry(look)
    expect(found["v1."]["spec"] == {"version": "v1", "groupPriorityMinimum": 18000, "versionPriority": 1}, found["v1."])
    c.api.create({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "cups.tea.example.com"},
        "spec": {"group": "tea.example.com", "scope": "Cluster", "names": {"plural": "cups", "kind": "Cup"},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}]}})
    o = cluster.retry(lambda: c.json("apiservice", "v1.tea.example.com"))
    expect(o["metadata"]["labels"]["kube-aggregator.kubernetes.io/automanaged"] == "true", o)
    c.api.delete("crd", "cups.tea.example.com")
    cluster.retry(lambda: expect(not c.api.find("apiservice", "v1.tea.example.com"), "still there"))


def registered(c):
    m = c.api.get("configmap", "extension-apiserver-authentication", "kube-system")["data"]
    expect(json.loads(m["requestheader-allowed-names"]) == ["front-proxy-client"] and json.loads(m["requestheader-group-headers"]) == ["X-Remote-Group"], m)
    wardle.secure(m["requestheader-client-ca-file"])
    bad = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "wrong"},
           "spec": {"group": GROUP, "version": "v1", "groupPriorityMinimum": 0, "versionPriority": 5000, "insecureSkipTLSVerify": True}}
    out = c.k("create", "-f", "-", input=json.dumps(bad), check=False)
    for why in (f'must be `spec.version+"."+spec.group`: "v1.{GROUP}"', "must be positive and less than 20000", "must be positive and less than 1000",
                "local APIServices may not have insecureSkipTLSVerify"):
        expect(why in out, out)
    service = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": f"v1.{GROUP}"},
               "spec": {"group": GROUP, "version": "v1", "groupPriorityMinimum": 2000, "versionPriority": 200, "caBundle": wardle.bundle(),
                        "service": {"namespace": "default", "name": "hook", "port": 443}}}
    c.api.create(service)
    a = condition(c, "False", "ServiceNotFound")
    expect(a["message"] == 'service/hook in "default" is not present', a)
    expect("ServiceUnavailable" in c.k("get", "--raw", APIS, check=False), "not available")
    expect(discovery(c)[GROUP][0]["freshness"] == "Stale", "it has never responded")
    c.api.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "hook"}, "spec": {"ports": [{"port": 443}]}})
    condition(c, "False", "EndpointsNotFound")
    c.api.create({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": {"name": "hook-1", "labels": {"kubernetes.io/service-name": "hook"}},
        "addressType": "IPv4", "endpoints": [{"addresses": [host_node.LINK]}], "ports": [{"name": "", "port": wardle.port, "protocol": "TCP"}]})
    a = condition(c, "True", "Passed")
    expect(a["message"] == "all checks passed", a)


def discovered(c):
    out = c.k("api-resources", "--api-group", GROUP)
    expect("flunders" in out and "fl " in out and "Flunder" in out, out)
    expect(f"{GROUP}/v1\n" in c.k("api-versions"), "its version")
    groups = json.loads(c.api.text("/apis"))["groups"]
    expect(any(g["name"] == GROUP for g in groups), "in the old form too")
    version = discovery(c)[GROUP][0]
    found, pods = version["resources"]
    expect(version["freshness"] == "Current" and not pods["responseKind"]["kind"] and
           [(s["subresource"], s["verbs"]) for s in pods["subresources"]] == [(ODD_METRIC, ["tap"])], version)
    expect(found["resource"] == "flunders" and found["verbs"] == ["create", "delete", "get", "list", "update", "watch"], found)
    expect(found["subresources"][0]["subresource"] == "status", found)
    expect(json.loads(c.api.text(f"/apis/{GROUP}"))["preferredVersion"]["version"] == "v1", "its group")


def used(c):
    flunder = {"apiVersion": f"{GROUP}/v1", "kind": "Flunder", "metadata": {"name": "one"}, "spec": {"reference": "x"}}
    c.k("create", "--validate=false", "-f", "-", input=json.dumps(flunder))
    expect(c.json("flunders", "one")["spec"] == {"reference": "x"}, "read back")
    expect(c.k("get", "fl", "-o=jsonpath={..metadata.name}") == "one", "listed by its short name")
    expect(f'flunders.{GROUP} "none" not found' in c.k("get", "flunders", "none", check=False), "its own errors")
    command, path, user, authorization = wardle.last_proxied()
    expect(user["cn"] == "front-proxy-client" and authorization is None, f"our certificate, not the client's credentials: {user}")
    expect(user["name"] == "kubernetes-admin" and "system:masters" in user["groups"] and "system:authenticated" in user["groups"], user)
    expect(any("credential-id" in k for k in user["extra"]), user)
    selected = FLUNDERS + "?labelSelector=a+in+%28" + "%2C".join(f"value{i}" for i in range(1000)) + "%29"
    expect(c.request("GET", selected)[0] == 200 and wardle.last_proxied()[1] == selected, "a long query, byte for byte")
    c.k("delete", "flunder", "one", "--wait=false")
    expect(not wardle.flunders, "deleted")


# Method, path below APIS, what upstream authorizes (verb, resource, name, namespace), and its spelling for the server.
PATHS = (
    ("POST", "/watch/namespaces/n/deployments/web/tap", ("watch", "deployments/tap", "web", "n"), None),
    ("POST", "/watch/namespaces/n/deployments//tap", ("watch", "deployments/tap", "", "n"), None),
    ("POST", "/watch/namespaces/n/tap", ("watch", "tap", "", "n"), None),
    ("GET", "/namespaces/n/machines/m/vnc/screenshot", ("get", "machines/vnc", "m", "n"), None),
    ("GET", "/namespaces/n/machines/m/vnc//./x/", ("get", "machines/vnc", "m", "n"), None),
    ("PUT", "/proxy/namespaces/n/machines/m/a/b", ("proxy", "machines", "m", "n"), None),
    ("GET", "/namespaces//machines", ("list", "machines", "", ""), None),
    ("DELETE", "/machines//a", ("deletecollection", "machines/a", "", ""), None),
    ("PATCH", "/namespaces/n/status/x", ("patch", "namespaces/status", "n", "n"), None),
    ("GET", "/namespaces/n//m", ("get", "", "m", "n"), None),
    ("GET", "/machines/m?watch=1", ("get", "machines", "m", ""), None),
    ("GET", "/machines?fieldSelector=metadata.name%3Dm", ("list", "machines", "m", ""), None),
    ("GET", "/watch/machines?fieldSelector=metadata.name%3Dm", ("watch", "machines", "", ""), None),
    ("GET", "/namespaces%2Fn/machines/a%2fb", ("get", "machines/b", "a", "n"), "/namespaces/n/machines/a/b"),
    ("GET", "/machines/*/%61%7b:%40%3f%252F", ("get", "machines/a{:@?%2F", "*", ""), "/machines/%2A/a%7B:@%3F%252F"),
    ("GET", "/machines?z=2&a=(b%20c)&z=1&x=1;watch=1&y=%zz&e", ("list", "machines", "", ""), "/machines?a=%28b+c%29&e=&z=2&z=1"))


def paths(c: Control) -> None:
    for method, path, (verb, resource, name, namespace), spelled in PATHS:
        status, _, body = c.request(method, APIS + path, Impersonate_User="joe")
        scope = f'in the namespace "{namespace}"' if namespace else "at the cluster scope"
        expect(status == 403, f"{method} {path}: {status}")
        refusal = json.loads(body)
        expect(refusal["message"].endswith(f'cannot {verb} resource "{resource}" in API group "{GROUP}" {scope}') and
               refusal["details"].get("name", "") == name, f"{method} {path}: {refusal}")
        expect(b"no such path" in c.request(method, APIS + path)[2], f"{method} {path} was answered here")
        same(wardle.last_proxied()[:2], (method, APIS + (spelled or path)))
    expect(b"no such path" in c.request("GET", APIS + "//")[2], "an empty segment after the version")
    expect(b"cannot post path" in c.request("POST", APIS, Impersonate_User="joe")[2], "without a resource, the method is the verb")
    for path in "/watch", "/machines/./a", "/machines/a%2F..%2Fb", "/machines/a%00":
        same((path, c.request("GET", APIS + path)[0]), (path, 400))
    for path in "/watch/namespaces/default/deployments/a/scale", "/namespaces/default/deployments/a/scale/x":
        same((path, c.request("GET", "/apis/apps/v1" + path)[0]), (path, 404))


def external_name(c: Control) -> None:
    """The certificate is for the name of the Service `hook`, and for localhost."""
    def register(service: str, external: str) -> None:
        c.api.apply(thing("Service", service, spec={"type": "ExternalName", "externalName": external}),
                    thing("APIService", f"v1.{GROUP}", "apiregistration.k8s.io/v1", spec={
                        "group": GROUP, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 100, "caBundle": wardle.bundle(),
                        "service": {"namespace": "default", "name": service, "port": wardle.port}}))

    register("other", "localhost")
    expect("certificate" in condition(c, "False", "FailedDiscoveryCheck")["message"], "the external name was verified")
    c.api.delete("service", "hook")
    register("hook", "localhost")
    condition(c, "True", "Passed")
    same((c.request("GET", CONSOLE)[0], wardle.console_headers["Host"]), (200, f"localhost:{wardle.port}"))
    expect(upgrade(c, CONSOLE).endswith(b"PING"), "an upgrade")
    redirects(c)
    subprocess.run(["ip", "addr", "add", f"{s3.OUTSIDE}/32", "dev", "lo"], check=True)
    proxy, config = s3.Relay(wardle.port, proxy=True), Path(c.data, "keelson.yaml")
    config.write_text(json.dumps({"outbound": {"https_proxy": f"http://{s3.OUTSIDE}:{proxy.port}"}}))
    c.stop()
    c.options = ("--config", str(config))
    c.start()
    register("hook", host_node.LINK)
    cluster.retry(lambda: same((c.request("GET", CONSOLE)[0], set(proxy.connects)), (200, {f"{host_node.LINK}:{wardle.port}"})))
    status, _, body = c.request("GET", CONSOLE, connection="Upgrade", upgrade="websocket")
    expect(status == 503 and f"add {host_node.LINK} to outbound.no_proxy".encode() in body, (status, body))
    register("hook", "localhost")
    expect(upgrade(c, CONSOLE).endswith(b"PING"), "an upgrade to a name that needs no proxy")
    wardle.stop()
    same(c.request("GET", CONSOLE, connection="Upgrade", upgrade="websocket")[0], 503)


def watched(c):
    lines = []

    def follow():
        _, _, body = c.request("GET", FLUNDERS + "?watch=1")
        lines.extend(json.loads(line) for line in body.splitlines())

    t = threading.Thread(target=follow)
    t.start()
    cluster.retry(lambda: expect(wardle.watchers, "not yet"))
    for name in ("a", "b"):
        ask = {"apiVersion": f"{GROUP}/v1", "kind": "Flunder", "metadata": {"name": name}}
        c.request("POST", FLUNDERS, json.dumps(ask), content_type="application/json")
    t.join(DEADLINE)
    expect([e["object"]["metadata"]["name"] for e in lines] == ["a", "b"], lines)


def collected(c: Control) -> None:
    def create(version: str, kind: str, name: str, owner: Any = None, namespace: str = "default") -> Any:
        references = [{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": owner["metadata"]["name"],
                       "uid": owner["metadata"]["uid"]}] if owner else []
        o = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace, "ownerReferences": references}}
        return c.api.create(o)

    cluster.retry(lambda: expect(wardle.collectors, "not watched yet"))
    c.api.create(thing("Namespace", "leaving"))
    create(f"{GROUP}/v1", "Flunder", "inside", namespace="leaving")
    c.api.delete("namespace", "leaving", wait=False)
    create("v1", "ConfigMap", "bottom", create(f"{GROUP}/v1", "Flunder", "middle", create("v1", "ConfigMap", "top")))
    c.api.delete("configmap", "top")
    c.k("wait", "--for=delete", "configmap/bottom", "namespace/leaving", f"--timeout={DEADLINE}s")
    expect(set(wardle.flunders) == {"a", "b"}, wardle.flunders)


def allowed(c):
    """Who may is decided here, before the other server is asked."""
    before = len(wardle.asked)
    out = c.k("get", "flunders", "--as=jane", check=False)
    expect(f'User "jane" cannot list resource "flunders" in API group "{GROUP}"' in out, out)
    expect(not any(path.startswith(FLUNDERS) for _, path, _, _ in wardle.asked[before:]), "not asked")
    c.k("create", "role", "fl", "--verb=get,list", f"--resource=flunders.{GROUP}")
    c.k("create", "rolebinding", "fl", "--role=fl", "--user=jane")
    c.k("get", "flunders", "--as=jane", "--as-group=team", "--as-uid=7")
    user = wardle.last_proxied()[2]
    expect(user["name"] == "jane" and user["uid"] == "7" and user["groups"] == ["team", "system:authenticated"], user)
    teams = [f"team{i}" for i in range(80)]
    c.k("get", "flunders", "--as=jane", *(f"--as-group={team}" for team in teams))
    expect(wardle.last_proxied()[2]["groups"] == teams + ["system:authenticated"], wardle.last_proxied()[2])


def redirects(c):
    """CVE-2022-3172: a client is sent nowhere by another API server."""
    wardle.refuses = 302
    status, headers, body = c.request("GET", FLUNDERS)
    expect(status == 502 and headers["location"] is None and b"attempted to redirect this request, which is not permitted" in body, f"{status} {headers} {body}")
    expect(upgrade(c, CONSOLE).startswith(b"HTTP/1.1 502"), "instead of an upgrade")
    wardle.refuses = None


def sandboxed(c: Control) -> None:
    headers = c.request("GET", FLUNDERS)[1]
    expect(headers["content-security-policy"].startswith("sandbox ") and "x-keelson" not in str(headers), headers)


def upgrade(c: Control, path: str, headers: str = "", behind: bytes = b"ping") -> bytes:
    """All that arrives until the connection ends."""
    with c.tls().wrap_socket(socket.create_connection(("127.0.0.1", c.port), DEADLINE), server_hostname="127.0.0.1") as s:
        s.sendall(f"GET {path} HTTP/1.1\r\nHost: k\r\nConnection: Upgrade\r\nUpgrade: h2c, websocket\r\n{headers}\r\n".encode() + behind)
        return bytes(s.makefile("rb").read())


def transparent(c: Control) -> None:
    def check_received() -> None:
        got = wardle.console_headers
        expect("private" not in str(got) and "impersonate" not in str(got).lower() and got.get_all("X-Remote-User") == ["joe"], got)
        expect((got["X-Query"], got["Accept"], got["X-Forwarded-For"]) == ("a", "image/png", "192.0.2.1, 127.0.0.1"), got)

    sent = {"X-Query": "a", "Accept": "image/png", "X-Forwarded-For": "192.0.2.1", "Connection": "X-Hop",
            "Impersonate-User": "joe", "Impersonate-Group": "system:masters",
            **dict.fromkeys(("Authorization", "Proxy-Authorization", "Cookie", "X-Hop", "X-Remote-User", "X-Remote-Uid",
                             "X-Remote-Group", "X-Remote-Extra-A"), "private")}
    status, headers, _ = c.request("GET", CONSOLE, upgrade="h2c", **sent)
    expect(status == 200 and headers["X-Reply"] == "b" and not re.search("x-hop|x-keelson", str(headers), re.I), headers)
    check_received()
    sent.update({"X_Remote_Group": "private", "Sec-WebSocket-Protocol": "base64url.bearer.authorization.k8s.io.YWJj, vnc"})
    out = upgrade(c, CONSOLE, "".join(f"{name}: {value}\r\n" for name, value in sent.items()))
    expect(out.startswith(b"HTTP/1.1 101") and b"x-reply: b" in out.lower() and out.endswith(b"PING"), out)
    check_received()
    got = wardle.console_headers
    expect((got["Upgrade"], got["Sec-WebSocket-Protocol"]) == ("websocket", "vnc"), got)
    expect(upgrade(c, CONSOLE, "Impersonate-User: joe\r\n").startswith(b"HTTP/1.1 403"), "an upgrade is authorized")
    expect(b"cannot get" in c.request("GET", FLUNDERS + "/a?watch=1", Impersonate_User="joe")[2], "the verb that the server sees")
    for segment in "watch", "%77atch":
        path = FLUNDERS.replace("/namespaces/", f"/{segment}/namespaces/") + "/a?watch=1"
        expect(b"cannot watch" in c.request("GET", path, Impersonate_User="joe")[2], path)
    expect(b"invalid timeout" in c.request("GET", FLUNDERS + "/a?watch=1&timeout=x")[2], "it has a deadline, like any get")
    for rest in "/../../../b", "/%2e%2e%2fb":
        expect(c.request("GET", CONSOLE + rest)[0] == 400, rest)


def refused_upgrade(c: Control) -> None:
    out = upgrade(c, CONSOLE + "?refuse=1", behind=f"GET {FLUNDERS}/second HTTP/1.1\r\nHost: k\r\n\r\n".encode())
    expect(out.count(b"HTTP/1.1") == 1 and wardle.last_proxied()[1] == CONSOLE + "?refuse=1", out)
    expect(b"sandbox " in out and b"clear-site-data" not in out, out)


def publish(c: Control, path: str, document: object) -> None:
    """A change of the APIService makes the API server read the documents again."""
    wardle.documents[path] = document
    priority = c.api.get("apiservice", f"v1.{GROUP}")["spec"]["versionPriority"]
    c.api.patch("apiservice", f"v1.{GROUP}", {"spec": {"versionPriority": priority + 1}})


def openapi(c: Control) -> None:
    def link() -> Any:
        return c.api.call("GET", "/openapi/v3")["paths"].get(APIS[1:])

    expect(not link(), "a link without a document")
    publish(c, "/openapi/v2", SWAGGER)
    until(link)
    text = c.api.text("/openapi/v2")
    expect(not re.search('other.example.com|"Unused"|"by wardle"|#/parameters/ns', text) and "Flunder" in json.loads(text)["definitions"], "merged")
    for output in "plaintext", "plaintext-openapiv2":
        expect("for swimming" in c.k("explain", "flunders.fins", "--output", output), output)
    wardle.documents.update({"/openapi/v3" + APIS: {"by": "wardle"}, "/openapi/v3": {"paths": {APIS[1:]: {}}}, APIS: b"<html>"})
    publish(c, "/openapi/v2", {**SWAGGER, "definitions": {}})
    until(lambda: c.api.text("/problems"), lambda said: "Flunder has no definition" in said and "discovery document" in said)
    expect(c.api.call("GET", link()["serverRelativeURL"]) == {"by": "wardle"}, "its own v3 document")
    version = discovery(c)[GROUP][0]
    expect(c.api.text("/openapi/v2") == text and version["resources"] and version["freshness"] == "Stale", "the last valid documents stay")
    wardle.documents = {}


def precedence(c: Control) -> None:
    versions = [{"name": v, "served": True, "storage": v == "v1", "schema": {"openAPIV3Schema": {"type": "object"}}} for v in ("v1", "v2")]
    c.api.create(thing("CustomResourceDefinition", f"cups.{GROUP}", "apiextensions.k8s.io/v1", spec={
        "group": GROUP, "scope": "Cluster", "names": {"plural": "cups", "kind": "Cup"}, "versions": versions}))
    expect(b"no such path" in c.request("GET", APIS + "/cups", accept="image/png")[2], "the APIService comes before the CRD")
    expect([v["version"] for v in discovery(c)[GROUP]] == ["v1", "v2"], "by versionPriority")
    c.api.delete("crd", f"cups.{GROUP}")
    until(lambda: not c.api.find("apiservice", f"v2.{GROUP}"))


def metrics(c: Control) -> None:
    def theirs(path: str) -> bool:
        return b"wardle" in c.request("GET", METRICS + path)[2]

    for service, taken_over in (("hook", True), ("absent", False)):
        spec = {"caBundle": wardle.bundle(), "service": {"namespace": "default", "name": service, "port": 443}}
        c.api.apply(thing("APIService", "v1beta1.metrics.k8s.io", "apiregistration.k8s.io/v1", spec={
            "group": "metrics.k8s.io", "version": "v1beta1", "groupPriorityMinimum": 100, "versionPriority": 100, **spec}))
        cluster.retry(lambda: expect(theirs("/pods") == taken_over, service))
        expect(not theirs("/pods?fieldSelector=spec.nodeName%3Da"), "by node")
        expect(c.k("api-versions").split().count("metrics.k8s.io/v1beta1") == 1, "once in discovery")
    expect("PodMetrics" in c.api.text(METRICS), "ours again")


def unavailable_in_health(c):
    report = c.api.call("GET", "/health-report")
    return [part for part in ("problems", "notes") if f"APIService v1.{GROUP} is unavailable" in str(report[part])]


def gone(c):
    wardle.refuses = 503
    condition(c, "False", "FailedDiscoveryCheck")
    expect("ServiceUnavailable" in c.k("get", "--raw", FLUNDERS, check=False), "said so")
    expect(f"apiservice v1.{GROUP}" in c.k("get", "--raw", FLUNDERS, check=False), "the error names it")
    until(lambda: unavailable_in_health(c), lambda found: found == ["notes"])
    text = c.api.text("/metrics")
    for line in (f'aggregator_unavailable_apiservice{{name="v1.{GROUP}"}} 1', 'aggregator_unavailable_apiservice{name="v1.apps"} 0',
                 f'aggregator_unavailable_apiservice_total{{name="v1.{GROUP}",reason="FailedDiscoveryCheck"}} '):
        expect(line in text, line)
    c.k("get", "configmaps")
    c.api.create(thing("Namespace", "elsewhere"))
    wardle.refuses = None
    condition(c, "True", "Passed")
    until(lambda: not unavailable_in_health(c), bool)
    c.k("get", "flunders")
    c.api.delete("apiservice", f"v1.{GROUP}")
    expect("NotFound" in c.k("get", "--raw", APIS, check=False), "nobody's any more")
    expect(GROUP not in c.k("api-versions"), "gone from discovery")


def not_trusted(c):
    """Another authority than the one it was certified by: it is not asked anything."""
    before = len(wardle.asked)
    service = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": f"v1.{GROUP}"},
               "spec": {"group": GROUP, "version": "v1", "groupPriorityMinimum": 2000, "versionPriority": 200, "caBundle": wardle.bundle("other"),
                        "service": {"namespace": "default", "name": "hook"}}}
    c.api.create(service)
    a = condition(c, "False", "FailedDiscoveryCheck")
    expect(f"https://hook.default.svc:443/apis/{GROUP}/v1" in a["message"] and "certificate" in a["message"], a)
    expect(len(wardle.asked) == before, "no request reached it")
    until(lambda: unavailable_in_health(c), bool)
    c.api.delete("apiservice", f"v1.{GROUP}")
    until(lambda: not unavailable_in_health(c), bool)


run(Control(), (
    ("the control plane starts", Control.start),
    ("what is served here is registered", own),
    ("an APIService becomes available when its server is", registered),
    ("what it serves is in discovery", discovered),
    ("kubectl works with it", used),
    ("watches stream", watched),
    ("its objects own others, and go with their owners and namespaces", collected),
    ("who may is decided here", allowed),
    ("every path reaches it, authorized and spelled as upstream does", paths),
    ("its responses are sandboxed for browsers", sandboxed),
    ("headers and upgrades pass, but not credentials", transparent),
    ("nothing passes after a refused upgrade", refused_upgrade),
    ("its OpenAPI is served, and invalid documents harm nothing", openapi),
    ("the APIService decides the route and the order of versions", precedence),
    ("redirects are not passed on", redirects),
    ("a metrics-server answers in our place while it is available", metrics),
    ("a server that is gone says so and blocks nothing else", gone),
    ("a server that is not trusted is not asked", not_trusted),
    ("a server is reached at the external name of its Service", external_name),
))

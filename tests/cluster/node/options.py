"""Steps of clients_test.py: authorization, admission and execution read each spelling of an option or a path alike."""

import http.server
import os
import threading
from typing import Any

import host_node
from control import expect
from waiting import retry

POD = "/api/v1/namespaces/default/pods"
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec_WebSocket_Version": "13", "Sec_WebSocket_Key": "A" * 22 + "==",
           "Sec_WebSocket_Protocol": "v4.channel.k8s.io"}
OBJECTS = """
apiVersion: v1
kind: Pod
metadata: {name: talker}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: c, image: busybox, imagePullPolicy: Never, stdin: true, command: [sh, -c, "echo ready; cat"]}]
---
apiVersion: v1
kind: Pod
metadata: {name: host}
spec:
  terminationGracePeriodSeconds: 0
  hostNetwork: true
  containers: [{name: c, image: busybox, imagePullPolicy: Never, command: [sleep, "9999"]}]
---
apiVersion: v1
kind: Service
metadata: {name: echo}
spec: {ports: [{name: plain, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: echo, labels: {kubernetes.io/service-name: echo}}
addressType: IPv4
endpoints: [{addresses: [ADDRESS], conditions: {ready: true}}]
ports: [{name: plain, port: PORT}]
"""
FORBIDDEN = {
    "CONNECT pods/exec": "has(object.stdin) && object.stdin || has(object.container) && object.container == 'runs' || "
                         "object.command[0] == 'id' || object.kind != 'PodExecOptions'",
    "CONNECT pods/portforward": "has(object.ports) && 22 in object.ports",
    "CONNECT pods/proxy": "has(object.path) && object.path.startsWith('/admin')",
    "DELETE configmaps": "has(request.options.propagationPolicy) && request.options.propagationPolicy == 'Orphan'",
}


class Echo(http.server.BaseHTTPRequestHandler):
    def respond(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(200)
        self.send_header("echo", f"{self.command} {self.path}")
        self.send_header("content-length", "0")
        self.end_headers()

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_OPTIONS = do_HEAD = respond

    def log_message(self, format: str, *words: Any) -> None:
        pass


def prepare(c: Any) -> None:
    server = http.server.ThreadingHTTPServer((host_node.LINK, 0), Echo)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    os.environ["ECHO_PORT"] = str(server.server_port)
    c.k("apply", "-f", "-", input=OBJECTS.replace("ADDRESS", host_node.LINK).replace("PORT", str(server.server_port)))
    c.api.wait_condition("pod", "talker")
    c.api.wait_condition("pod", "host")


def create(c: Any, version: str, kind: str, name: str, **members: Any) -> None:
    c.api.create({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **members})


def check(c: Any, cases: list[tuple[str, str, int]], body: str | None = None, **headers: str) -> None:
    def status(method: str, target: str) -> int:
        try:
            return int(c.request(method, target, body, **headers)[0])
        finally:
            c.api.close()  # it may have been upgraded
    results = [(method, target, wanted, status(method, target)) for method, target, wanted in cases]
    wrong = [result for result in results if result[2] != result[3]]
    expect(not wrong, str(wrong))


def admission_sees_what_is_carried_out(c: Any) -> None:
    group, proxy = "admissionregistration.k8s.io/v1", f"{POD}/host:{os.environ['ECHO_PORT']}/proxy"
    create(c, "v1", "ConfigMap", "guarded")
    for number, (what, expression) in enumerate(FORBIDDEN.items()):
        operation, resource = what.split()
        create(c, group, "ValidatingAdmissionPolicy", f"p{number}", spec={
            "matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": [operation], "resources": [resource]}]},
            "validations": [{"expression": f"!({expression})"}]})
        create(c, group, "ValidatingAdmissionPolicyBinding", f"p{number}", spec={"policyName": f"p{number}", "validationActions": ["Deny"]})
    guarded = "/api/v1/namespaces/default/configmaps/guarded"
    retry(lambda: check(c, [("DELETE", f"{guarded}?dryRun=All&propagationPolicy=Orphan", 422)]))
    check(c, [("DELETE", f"{guarded}?dryRun=All", 200), ("DELETE", f"{guarded}?propagationPolicy=Orphan", 422)],
          '{"propagationPolicy": "Background"}', content_type="application/json")
    check(c, [("DELETE", guarded, 422)], "propagationPolicy: Orphan", content_type="application/yaml")
    run = f"{POD}/talker/exec?stdout=1&command=true&"
    check(c, [*(("GET", run + query, 422) for query in ("stdin=True", "stdin=yes", "stdin", "stdin=", "stdin=1&stdin=0", "%73tdin=%31")),
              *(("GET", run + query, 101) for query in ("stdin=False", "stdin=0&stdin=1", "stdin=1;x", "stdin=%zz", "kind=Other")),
              ("GET", f"{POD}/half/exec?stdout=1&command=true&container=runs&container=ended", 422),
              ("GET", f"{POD}/talker/exec?stdout=1&command=x;y&command=id", 422), ("GET", run + "command=%00&command=b", 400),
              ("GET", f"{POD}/web/portforward?ports=8080,22", 422), ("GET", f"{POD}/web/portforward?ports=8080&ports=22", 422),
              ("GET", f"{POD}/web/portforward?ports=8080", 101), ("GET", f"{POD}/web/portforward?ports=%2B22", 400)], **UPGRADE)
    check(c, [*(("GET", proxy + path, 422) for path in ("/admin", "/%61dmin", "//admin", "/x/../admin", "/x%2F%2e%2e%2Fadmin", "/../admin")),
              ("POST", f"{proxy}?path=/admin", 200), ("GET", f"{POD}/http:host:80:80/proxy/", 400), ("GET", f"{proxy}/%zz", 400)])
    for sent, received in (("/a//b/./c/../d/?q=100%&r=a;b", "/a/b/d/?q=100%&r=a;b"), ("/%252e%252e/%3F", "/%252e%252e/%3F")):
        echo = c.request("GET", proxy + sent)[1]["echo"]
        expect(echo == f"GET {received}", f"{sent}: {echo}")
    c.k("delete", "validatingadmissionpolicybindings", "--all")


def a_selector_or_a_watch_widens_no_permission(c: Any) -> None:
    maps = "/api/v1/namespaces/default/configmaps"
    create(c, "rbac.authorization.k8s.io/v1", "Role", "narrow", rules=[
        {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["mine"], "verbs": ["*"]},
        {"apiGroups": [""], "resources": ["*"], "verbs": ["watch"]}])
    c.k("create", "rolebinding", "narrow", "--role=narrow", "--user=narrow")
    mine = "?fieldSelector=metadata.name%3Dmine"
    check(c, [("POST", maps + mine, 403)], '{"metadata": {"name": "other"}}', impersonate_user="narrow", content_type="application/json")
    check(c, [("GET", maps + mine, 200), ("GET", maps + mine + ";x", 403), ("GET", f"{maps}?fieldSelector=&{mine[1:]}", 403),
              ("GET", f"{POD}/talker/exec?command=true&stdout=1&watch=1", 403), ("GET", f"{POD}/web/proxy/?watch=1", 403),
              ("GET", "/api/v1/watch/namespaces/default/pods/talker/exec?command=true&stdout=1", 404)], impersonate_user="narrow")
    check(c, [("GET", f"{POD}/talker?watch=1&timeoutSeconds=1&fieldSelector=spec.nodeName%3Dother", 403)],
          impersonate_user="system:node:other", impersonate_group="system:nodes")


def invalid_options_are_refused(c: Any) -> None:
    log, maps = f"{POD}/talker/log?", "/api/v1/namespaces/default/configmaps"
    check(c, [*(("GET", log + query, 400) for query in ("tailLines=x", "tailLines=", "limitBytes=1.5", "sinceTime=yesterday")),
              *(("GET", log + query, 422) for query in ("tailLines=-1", "limitBytes=0", "sinceSeconds=1&sinceTime=2026-01-01T00:00:00Z")),
              ("GET", log + "tailLines=%2B1&sinceSeconds=9223372036854775807", 200), ("GET", f"{maps}?limit=x", 400),
              ("DELETE", f"{maps}?labelSelector=a;b", 400), ("DELETE", f"{maps}/guarded?dryRun=All;", 400),
              ("GET", "/%61pi/v1/%6eamespaces", 200), ("GET", "/%76ersion", 200), ("GET", "/healthz/../metrics", 400)])
    expect("semicolon" in c.request("GET", f"{maps}?labelSelector=a;b")[1]["warning"], "a dropped parameter is reported")

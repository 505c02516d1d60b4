#!/usr/bin/env python3
"""`keelson ui` against three API servers. tests/unit/controlplane/api/auth/api_console_test.c covers expiry and limits."""

import concurrent.futures
import http.client
import json
import os
import re
import ssl
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts
from control import expect
from pods import kubectl, same, until
from waiting import DEADLINE

SESSION, MAPS = "/console/session", "/api/v1/namespaces/default/configmaps"
AUDIT = "api: {audit_policy: {rules: [{level: RequestResponse, users: [bob]}]}}\n"


def keelson(h: hosts.Hosts, *words: str, user: str = "", status: int = 0) -> str:
    done = subprocess.run([h.binary, *words, "--kubeconfig", f"{user}.kubeconfig" if user else h.kubeconfig("node1")],
                          cwd=h.dir, capture_output=True, text=True, timeout=DEADLINE)
    expect(done.returncode == status, done.stderr)
    return done.stderr if status else done.stdout


def request(h: hosts.Hosts, token: str, path: str, method: str = "GET", node: str = "node2", body: Any = None) -> http.client.HTTPResponse:
    connection = http.client.HTTPSConnection(h.host(node).api, context=ssl.create_default_context(cafile=h.dir + "/exported.crt"), timeout=DEADLINE)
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


def ends(h: hosts.Hosts) -> None:
    for logout in (True, False):
        token = login(h, "bob")
        watch = request(h, token, MAPS + "?watch=1")
        same(watch.status, 200)
        if logout:
            same(request(h, token, SESSION, "DELETE", "node1").status, 200)
        else:
            keelson(h, "access", "revoke", "bob", "--yes")
        same(request(h, token, MAPS).status, 401)
        watch.read()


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
    ("logout and revocation end a session and its watches", ends),
    ("a session survives a leader change and the loss of quorum", outage))))

#!/usr/bin/env python3
"""The control plane alone on the host, without root's rights, driven by the real kubectl: what a user
does to objects, what is refused and how, and that killed roles come back with nothing lost."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import urllib.request

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import incidents  # noqa: E402
from control import KEELSON, Control, expect, run  # noqa: E402
from pods import label, thing, wait_event  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: registry/web:v1, ports: [{containerPort: 8080, name: http}]}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, targetPort: http, nodePort: 30080}]
"""


def defaults(c):
    for ns in ("default", "kube-system", "kube-public", "kube-node-lease"):
        retry(lambda: (c.api.get("sa", "default", ns), c.api.get("configmap", "kube-root-ca.crt", ns)))
    s = c.json("service", "kubernetes")
    expect(s["spec"]["clusterIP"] == "10.96.0.1", s)
    expect(c.json("endpointslice", "kubernetes")["endpoints"], "an endpoint of the API")
    names = [p["metadata"]["name"] for p in c.json("priorityclass")["items"]]
    expect("system-node-critical" in names and "system-cluster-critical" in names, names)
    expect("v1.37" in c.k("version", check=False), "the version")
    expect(len(c.k("api-resources").splitlines()) > 50, "api-resources")


def rollout(c):
    c.k("apply", "-f", "-", input=WEB)
    retry(lambda: expect(len(c.api.list("pods", labelSelector="app=web")) == 3, "three pods"))
    c.k("scale", "deployment/web", "--replicas=5")
    retry(lambda: expect(len(c.api.list("pods", labelSelector="app=web")) == 5, "five pods"))
    c.k("set", "image", "deployment/web", "web=registry/web:v2")
    retry(lambda: expect(len(c.api.list("rs", labelSelector="app=web")) == 2, "two sets"))
    sizes = sum(r["spec"]["replicas"] for r in c.api.list("rs", labelSelector="app=web"))
    expect(sizes <= 7, f"surge: {sizes}")
    history = c.k("rollout", "history", "deployment/web")
    expect(re.search(r"^1 ", history, re.M) and re.search(r"^2 ", history, re.M), history)
    c.k("rollout", "undo", "deployment/web")
    retry(lambda: expect("3" in c.k("rollout", "history", "deployment/web"), "revision 3"))
    wait_event(c, "web", "ScalingReplicaSet")
    wait_event(c, "", "no nodes available")
    out = c.k("describe", "deployment/web")
    expect("ScalingReplicaSet" in out, out)
    events = c.k("get", "events")
    expect("no nodes available to schedule pods" in events, events)


def deletion_takes_what_is_owned(c):
    c.k("delete", "deployment/web")
    retry(lambda: expect(not c.api.list("rs") + c.api.list("pods"), "all gone"))
    until(lambda: not c.api.list("endpointslices", labelSelector="kubernetes.io/service-name=web")[0].get("endpoints"), what="no endpoints")
    c.k("delete", "service/web")
    retry(lambda: expect(not c.api.list("endpointslices", labelSelector="kubernetes.io/service-name=web"), "slices gone"))


def namespaces(c):
    c.k("create", "-f", "-", input="apiVersion: v1\nkind: Namespace\nmetadata: {name: tmp}\n")
    retry(lambda: c.api.get("sa", "default", "tmp"))
    c.k("-n", "tmp", "apply", "-f", "-", input=WEB.replace("nodePort: 30080", "nodePort: 30082"))
    c.k("delete", "namespace/tmp", "--timeout=120s")
    expect("NotFound" in c.k("get", "namespace/tmp", check=False), "the namespace is gone")
    expect(not c.json("pods", "-A")["items"], "its pods too")


def patches(c):
    c.k("create", "-f", "-", input='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"m"},"data":{"a":"1","b":"2"}}')
    c.k("patch", "configmap/m", "--type=json", "-p", '[{"op":"replace","path":"/data/a","value":"one"}]')
    c.k("patch", "configmap/m", "--type=merge", "-p", '{"data":{"b":null}}')
    c.k("label", "configmap/m", "x=y")
    m = c.json("configmap/m")
    expect(m["data"] == {"a": "one"} and m["metadata"]["labels"] == {"x": "y"}, m)
    stale = dict(m, data={"a": "two"})
    c.k("annotate", "configmap/m", "touched=yes")
    out = c.k("replace", "-f", "-", input=json.dumps(stale), check=False)
    expect("the object has been modified" in out, out)
    expect(c.k("get", "configmap", "-l", "x=y", "-o", "name").strip() == "configmap/m", "label selector")
    expect(c.k("get", "configmap", "--field-selector", "metadata.name=m", "-o", "name").strip() == "configmap/m", "field selector")


def refusals(c):
    for body, word in (
        ("apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: a, image: b, wrong: 1}]}", 'unknown field "spec.containers[0].wrong"'),
        ("apiVersion: v1\nkind: Pod\nmetadata: {name: P}\nspec: {containers: [{name: a, image: b}]}", "RFC 1123"),
        ("apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: a}]}", "spec.containers[0].image: Required value"),
        ("apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {ports: [{port: 99999}]}", "spec.ports[0].port"),
        ("apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d}\nspec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {c: d}}, spec: {containers: [{name: a, image: b}]}}}", "selector"),
        ("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: m}", "AlreadyExists"),
    ):
        out = c.k("create", "-f", "-", input=body, check=False)
        expect(word in out, f"{word!r} not in {out}")
    depth = '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"deep"},"data":' + "[" * 100000 + "]" * 100000 + "}"
    out = c.k("create", "--validate=false", "-f", "-", input=depth, check=False)
    expect("created" not in out, out[:300])
    out = c.k("create", "--validate=false", "-f", "-", check=False,
              input=json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "big"}, "data": {"x": "y" * 4000000}}))
    expect("too large" in out or "TooLarge" in out, out[:300])
    expect("NotFound" in c.k("get", "configmap/deep", "configmap/big", check=False), "nothing stored")


def names_of_connections(c):
    for word in ("proxy", "log", "exec", "attach", "portforward"):
        c.api.create(thing("ConfigMap", word, data={"a": "b"}))
        c.api.delete("configmap", word, wait=False, dryRun=["All"])
        c.api.patch("configmap", word, {"data": {"a": "c"}})
        expect(c.json("configmap", word)["data"] == {"a": "c"}, word)
        c.api.create(thing("Namespace", word))
        c.api.create(thing("ConfigMap", word, metadata={"name": word, "namespace": word}, data={"a": "b"}))
        expect(c.api.get("configmap", word, word)["data"] == {"a": "b"}, word)
        c.api.delete("configmap", word)
        c.api.delete("namespace", word, wait=False)
    c.k("run", "proxy", "--image=registry/web:v1")
    c.k("patch", "pod", "proxy", "--subresource=status", "-p", '{"status":{"message":"seen"}}')
    expect(c.json("pod", "proxy")["status"]["message"] == "seen", "the status of a pod named proxy")
    c.k("delete", "pod", "proxy", "--force", "--grace-period=0")


def strangers(c):
    import ssl
    context = ssl._create_unverified_context()
    try:
        urllib.request.urlopen(f"https://127.0.0.1:{c.port}/api/v1/pods", context=context, timeout=DEADLINE)
        raise AssertionError("an unknown client was answered")
    except urllib.error.HTTPError as e:
        expect(e.code == 401, e.code)
        expect(json.load(e)["reason"] == "Unauthorized", "a Status")
    for path in ("/healthz", "/livez", "/readyz", "/version"):
        expect(urllib.request.urlopen(f"https://127.0.0.1:{c.port}{path}", context=context, timeout=DEADLINE).status == 200, path)
    token = c.k("create", "token", "default")
    request = urllib.request.Request(f"https://127.0.0.1:{c.port}/api/v1/pods", headers={"Authorization": "Bearer " + token.strip()})
    try:
        urllib.request.urlopen(request, context=context, timeout=DEADLINE)
        raise AssertionError("a service account was let in")
    except urllib.error.HTTPError as e:
        text = e.read().decode()
        expect(e.code == 403 and "system:serviceaccount:default:default" in text, f"{e.code} {text}")


def watching(c):
    p = subprocess.Popen(["kubectl", "--kubeconfig", os.path.join(c.data, "admin.kubeconfig"), "get", "configmap",
                          "--watch", "-o", "name"], stdout=subprocess.PIPE, text=True)
    try:
        p.stdout.readline()  # it has listed
        c.k("create", "-f", "-", input='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"seen"}}')
        expect("configmap/seen\n" in p.stdout, "the watch did not show the new object")
    finally:
        p.terminate()
        p.wait(DEADLINE)


def frame(s, buffer):
    """The server's next WebSocket frame: opcode and payload."""
    def need(n):
        while len(buffer) < n:
            got = s.recv(65536)
            expect(got, "the connection lives")
            buffer.extend(got)
    need(4)
    size, at = buffer[1] & 127, 2
    if size == 126:
        size, at = int.from_bytes(buffer[2:4], "big"), 4
    need(at + size)
    opcode, payload = buffer[0] & 15, bytes(buffer[at:at + size])
    del buffer[:at + size]
    return opcode, payload


def watching_over_websocket(c):
    """As browsers do: a message an event, its type as the form asks, closed in order at the time-out."""
    c.k("create", "configmap", "told")
    for accept, opcode in (("application/json", 1), ("application/vnd.kubernetes.protobuf", 2)):
        s = c.tls().wrap_socket(socket.create_connection(("127.0.0.1", c.port), DEADLINE), server_hostname="localhost")
        s.sendall((f"GET /api/v1/namespaces/default/configmaps?watch=1&timeoutSeconds=5&fieldSelector=metadata.name%3Dtold HTTP/1.1\r\n"
                   f"Host: a\r\nAccept: {accept}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                   "Sec-WebSocket-Protocol: base64url.bearer.authorization.k8s.io.eA, mine\r\n"
                   "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n").encode())
        buffer = bytearray()
        while b"\r\n\r\n" not in buffer:
            buffer.extend(s.recv(1))
        head = buffer.decode().lower()
        expect(" 101 " in head and "s3pplmbitxaq9kygzzhzrbk+xoo=" in head and "sec-websocket-protocol: mine\r\n" in head, head)
        buffer.clear()
        kind, event = frame(s, buffer)
        expect(kind == opcode and b"ADDED" in event and b"told" in event, (kind, event))
        expect(opcode == 2 or json.loads(event)["object"]["kind"] == "ConfigMap", event)
        expect(opcode == 1 or event.startswith(b"\x0a"), event)
        label(c, "configmap", "told", {f"n{opcode}": "1"})
        kind, event = frame(s, buffer)
        expect(kind == opcode and b"MODIFIED" in event, (kind, event))
        kind, event = frame(s, buffer)
        expect(kind == 8 and event[:2] == b"\x03\xe8", (kind, event))
        s.close()


def killed_roles_return(c):
    for role in ("front", "keys", "control"):
        before = c.roles()
        incidents.kill(before[role])
        retry(lambda: expect(c.roles().get(role, before[role]) != before[role], f"{role} is back"))
        retry(lambda: c.api.get("configmap", "m"))
        after = c.roles()
        expect(all(after[r] == before[r] for r in before if r != role), f"the others were left alone: {before} {after}")
        c.k("create", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"after-{role}"}}))


def restart_keeps_everything(c):
    before = {o["metadata"]["name"]: o["metadata"]["resourceVersion"] for o in c.json("configmap")["items"]}
    c.stop(how=signal.SIGKILL)
    c.start()
    after = {o["metadata"]["name"]: o["metadata"]["resourceVersion"] for o in c.json("configmap")["items"]}
    expect(before == after, f"{before} {after}")
    c.stop(how=signal.SIGTERM)
    c.start()
    expect({o["metadata"]["name"] for o in c.json("configmap")["items"]} == set(before), "the same objects")


def words(c):
    for argv, code in ((["version"], 0), (["help"], 0), (["nonsense"], 2), (["run", "--nonsense"], 2), (["run"], 2)):
        r = subprocess.run([KEELSON, *argv], capture_output=True, text=True, timeout=DEADLINE)
        expect(r.returncode == code, f"{argv}: {r.returncode} {r.stderr}")
        if code == 2:
            expect(len(r.stderr.strip().splitlines()) == 1, f"one line: {r.stderr}")


def second_on_one_directory(c):
    r = subprocess.run([*c.become, c.binary, "run", "--data", c.data, "--role", "control", "--listen", f"127.0.0.2:{c.port}"],
                       capture_output=True, text=True, timeout=DEADLINE)
    expect(r.returncode == 1 and "another Keelson uses the data directory" in r.stderr, r.stderr)


run(Control(), (
    ("unknown words and options end with one line and status 2", words),
    ("the control plane starts without root's rights", lambda c: c.start()),
    ("a second one on the same data directory is refused", second_on_one_directory),
    ("clients find what they take for granted", defaults),
    ("deployments roll, scale and roll back", rollout),
    ("deleting an owner deletes what it owns", deletion_takes_what_is_owned),
    ("a namespace is deleted with everything in it", namespaces),
    ("patches, selectors and optimistic concurrency", patches),
    ("bad input is refused with the path of the field", refusals),
    ("objects and namespaces may be named like connections", names_of_connections),
    ("strangers get 401, service accounts 403", strangers),
    ("a watch shows what is created", watching),
    ("a watch over WebSocket has a message for each event", watching_over_websocket),
    ("each killed role returns alone", killed_roles_return),
    ("nothing is lost by killing and restarting all", restart_keeps_everything),
))

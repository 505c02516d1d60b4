#!/usr/bin/env python3
"""Which names and addresses a bootstrap token for workers gets, whatever the machine asks for.
tests/cluster/machine/name_claim_test.py and tests/sim/scenarios/names.c have the same with kubelets."""

import base64
import contextlib
import http.client
import itertools
import json
import os
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from api_client import Object  # noqa: E402
from control import Control, expect, run  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

MACHINE = "machine.keelson.dev/v1alpha1"
REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
LABEL = {"node-role.kubernetes.io/control-plane": ""}
PLANE = "is taken by a control plane node"
SECRET = "only-for-the-control-plane"
numbers = itertools.count(1)


class Client:
    def __init__(self, c: Control, token: str = "", pem: str = "") -> None:
        self.c, self.headers = c, {"Authorization": f"Bearer {token}"} if token else {}
        self.context = ssl.create_default_context(cafile=c.certificates()[2])
        if pem:
            self.context.load_cert_chain(pem)

    def open(self, method: str, path: str, body: Object | None = None, **headers: str) -> http.client.HTTPResponse:
        connection = http.client.HTTPSConnection("127.0.0.1", self.c.port, context=self.context, timeout=DEADLINE)
        media = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": media, **self.headers, **headers})
        return connection.getresponse()

    def expect(self, status: int, method: str, path: str, body: Object | None = None, words: str = "") -> str:
        with self.open(method, path, body) as response:
            text = response.read().decode()
        expect(response.status == status and words in text, f"{method} {path}: {response.status} {text}")
        return text

    def request(self, node: str, names: str = "", status: int = 201, words: str = "") -> str:
        """A client certificate, or with names a serving certificate. Returns the request's name."""
        name = f"request{next(numbers)}"
        pem = subprocess.run(
            ["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-keyout", f"{self.c.data}/{name}.pem", "-subj", f"/O=system:nodes/CN=system:node:{node}",
             *(["-addext", f"subjectAltName={names}"] if names else [])], capture_output=True, check=True).stdout
        self.expect(status, "POST", REQUESTS, {"metadata": {"name": name}, "spec": {
            "request": base64.b64encode(pem).decode(), "usages": ["digital signature", "server auth" if names else "client auth"],
            "signerName": "kubernetes.io/" + ("kubelet-serving" if names else "kube-apiserver-client-kubelet")}}, words)
        return name

    def certificate(self, node: str, names: str = "") -> "Client":
        name = self.request(node, names)
        issued = until(lambda: self.c.api.get("csr", name).get("status", {}).get("certificate"))
        with open(f"{self.c.data}/{name}.pem", "ab") as f:
            f.write(base64.b64decode(issued))
        return Client(self.c, pem=f.name)


def token(c: Control, group: str = "kubeadm:default-node-token") -> Client:
    head = f"{next(numbers):06}"
    c.api.create({"apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
                  "metadata": {"name": f"bootstrap-token-{head}", "namespace": "kube-system"},
                  "stringData": {"token-id": head, "token-secret": "0" * 16, "usage-bootstrap-authentication": "true",
                                 "auth-extra-groups": f"system:bootstrappers:{group}"}})
    return Client(c, token=f"{head}.{'0' * 16}")


def member(name: str, address: str = "198.51.100.200") -> Object:
    return {"apiVersion": MACHINE, "kind": "Member", "metadata": {"name": name},
            "spec": {"id": f"{next(numbers):016x}", "address": f"{address}:2380", "key": "-"}}


def node(name: str, ready: str = "Unknown", address: str = "", **metadata: object) -> Object:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, **metadata}, "status": {
        "conditions": [{"type": "Ready", "status": ready}], "addresses": [{"type": "InternalIP", "address": address}] if address else []}}


def lease(name: str, renewed: str = "2001-01-01T00:00:00.000000Z", **metadata: object) -> Object:
    return {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": name, "namespace": "kube-node-lease", **metadata}, "spec": {"renewTime": renewed}}


def wait_failed(c: Control, request: str, words: str) -> None:
    status = until(lambda: c.api.get("csr", request).get("status", {}), lambda s: "certificate" in s or "Failed" in str(s))
    expect("certificate" not in status and words in str(status), status)


def expect_pending(client: Client, name: str, names: str, words: str) -> None:
    request = client.request(name, names)
    log = Path(client.c.data, "log")
    said = until(lambda: [line for line in log.read_text().splitlines() if f"{request} is not approved" in line]
                 or client.c.api.get("csr", request).get("status", {}).get("conditions"))
    expect(words in str(said), f"{names}: {said}")


def control_plane_first(c: Control) -> None:
    joiner = token(c)
    c.api.create(member("member"))
    c.api.create(node("labelled", labels=LABEL))
    for name in "own", "member", "labelled":
        joiner.request(name, status=409, words=PLANE)
    c.api.delete("member", "member")
    c.api.delete("node", "labelled")
    for name in "member", "labelled":
        joiner.certificate(name).expect(404, "GET", f"/api/v1/nodes/{name}")


def worker_first(c: Control) -> None:
    worker = token(c).certificate("early")
    worker.expect(201, "POST", "/api/v1/nodes", node("early"))
    pending = worker.request("early", "DNS:early,DNS:elsewhere")
    code = json.loads(worker.expect(201, "POST", "/console/code"))["code"]
    with worker.open("GET", "/api/v1/nodes?watch=1&fieldSelector=metadata.name=early") as watch:
        expect(b"ADDED" in watch.readline(), "the watch did not begin")
        token(c, "keelson:control-plane").expect(201, "POST", f"/apis/{MACHINE}/members", member("early"))
        with contextlib.suppress(ConnectionError, ssl.SSLError, http.client.IncompleteRead):
            watch.read()  # it ends, or this times out
    worker.expect(401, "GET", f"/apis/{MACHINE}/nodemachines/early/layers", words=PLANE)
    Client(c, token=code).expect(401, "POST", "/console/session")
    with worker.open("GET", "/way-back", Connection="Upgrade", Upgrade="keelson-mux/1") as tunnel:
        expect(tunnel.status == 401, f"a reverse tunnel: {tunnel.status}")
    c.api.patch("csr", f"{pending}/approval", {"status": {"conditions": [{"type": "Approved", "status": "True"}]}})
    wait_failed(c, pending, PLANE)
    c.api.delete("member", "early")


def label_alone(c: Control) -> None:
    worker = token(c).certificate("decorated")
    c.api.create(node("decorated", labels=LABEL))
    c.api.create({"apiVersion": MACHINE, "kind": "NodeConfiguration", "metadata": {"name": "backups"},
                  "spec": {"nodeName": "decorated", "config": {"backup": {"passphrase": SECRET}}}})
    path = f"/apis/{MACHINE}/nodemachines/decorated/layers"
    expect(SECRET in c.api.text(path), "the administrator does not see the passphrase")
    expect(SECRET not in worker.certificate("decorated").expect(200, "GET", path, words="backups"), "the worker got the passphrase")


def running_worker(c: Control) -> None:
    joiner, plane = token(c), token(c, "keelson:control-plane")
    worker = joiner.certificate("busy")
    worker.expect(201, "POST", LEASES, lease("busy"))  # its clock is wrong
    joiner.request("busy", status=409, words="is taken by another machine")
    plane.expect(409, "POST", f"/apis/{MACHINE}/members", member("busy"), "is taken by another machine")
    worker.certificate("busy")
    entries = c.api.get("lease", "busy", "kube-node-lease")["metadata"]["managedFields"]
    for also in {"manager": "other"}, {}:  # another time alone would count as no change
        aged = [entry | {"time": "2001-01-01T00:00:00Z"} | also for entry in entries]
        c.api.patch("lease", "busy", {"metadata": {"managedFields": aged}}, "kube-node-lease")
    joiner.certificate("busy")
    worker.expect(200, "PATCH", f"{LEASES}/busy", {"spec": {"renewTime": "2001-01-01T00:00:10.000000Z"}})
    joiner.request("busy", status=409)


def names_of_the_api(c: Control) -> None:
    joiner = token(c)
    for name, words in (("kubernetes", "a name of the API server"), ("localhost", "a name of the API server"),
                        ("*.default.svc", "not a valid node name"), ("OWN", "not a valid node name"),
                        ("own.", "not a valid node name"), ("10.96.0.1", "Service CIDR"),
                        ("hook.apps.svc", "name of a Service"), ("hook.apps.svc.cluster.local", "name of a Service")):
        expect_pending(joiner.certificate(name), name, f"DNS:{name}", words)
    for name in "balancer", "203.0.113.7":
        wait_failed(c, joiner.certificate(name).request(name, f"DNS:{name}"), "belongs to the API server")
    for name in "kubernetes-1", "198.51.100.50", "worker.example":
        joiner.certificate(name).certificate(name, f"DNS:{name},IP:198.51.100.50")


def addresses_of_the_api(c: Control) -> None:
    c.api.create(node("plane-off", address="198.51.100.1", labels=LABEL))
    c.api.create(member("no-kubelet", "198.51.100.2"))
    c.api.create(node("worker-off", address="198.51.100.3"))
    worker = token(c).certificate("mover")
    for address, words in ("198.51.100.1", "node plane-off"), ("198.51.100.2", "node no-kubelet"), ("::ffff:198.51.100.1", "not a valid"):
        expect_pending(worker, "mover", f"IP:{address}", words)
    worker.certificate("mover", "IP:198.51.100.3")


def own_node(c: Control) -> None:
    worker, path = token(c).certificate("claims"), "/api/v1/nodes/claims"
    c.api.create(node("neighbor"))
    hostname = {"metadata": {"labels": {"kubernetes.io/hostname": "neighbor"}}}
    for spec in {"podCIDR": "10.244.9.0/24"}, {"podCIDRs": ["10.244.9.0/24"]}:
        worker.expect(403, "POST", "/api/v1/nodes", node("claims") | {"spec": spec}, "podCIDR")
    worker.expect(201, "POST", "/api/v1/nodes", node("claims", labels={"kubernetes.io/hostname": "claims.example"}))
    until(lambda: c.api.get("node", "claims")["spec"].get("podCIDR"))
    for target in path, path + "/status":
        worker.expect(403, "PATCH", target, hostname, "the name of another node")
        worker.expect(200, "PATCH", target, {"metadata": {"labels": {"kubernetes.io/hostname": "claims"}}})


def renamed_to_a_worker(c: Control) -> None:
    disk = {"machine.keelson.dev/disk-id": "1" * 32}
    for item in (member("before"), node("before", labels=LABEL), lease("before", annotations=disk),
                 node("after", "True", annotations={"machine.keelson.dev/client-key": "0" * 64}),
                 lease("after", "2001-01-02T00:00:00.000000Z", annotations=disk)):
        c.api.create(item)
    until(lambda: not c.api.find("node", "before"))
    expect(c.api.find("member", "before") and not c.api.find("member", "after"), "the worker has got the Member")


def renamed_after_deletion(c: Control) -> None:
    def affinity(name: str) -> Object:
        return {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [name]}]}]}}

    def start(name: str, renewed: str = "2001-01-01T00:00:00.000000Z") -> None:
        for item in node(name, "True"), lease(name, renewed, annotations={"machine.keelson.dev/disk-id": "4" * 32}):
            c.api.create(item)

    def located(*item: str) -> bool:
        return "machine.keelson.dev/node-disk" in c.api.get(*item)["metadata"].get("annotations", {})
    c.api.create(member("attic"))
    c.api.create({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "rows"}, "spec": {
        "capacity": {"storage": "1Mi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/rows"}, "nodeAffinity": affinity("attic")}})
    start("attic")
    until(lambda: located("pv", "rows") and located("member", "attic"))
    c.api.delete("lease", "attic", namespace="kube-node-lease")
    c.api.delete("node", "attic")
    start("cellar", "2201-01-01T00:00:00.000000Z")
    until(lambda: c.api.get("pv", "rows")["spec"]["nodeAffinity"] == affinity("cellar") and not c.api.find("member", "attic"))
    expect(located("pv", "rows") and located("member", "cellar"), "they would not follow again")
    start("clone", "2201-01-01T00:00:00.000000Z")
    c.api.patch("lease", "cellar", {"spec": {"renewTime": "2201-01-01T00:00:10.000000Z"}}, "kube-node-lease")
    until(lambda: not located("pv", "rows") and not located("member", "cellar"))


def disk_of_a_member(c: Control) -> None:
    own, copied = ({"machine.keelson.dev/disk-id": digit * 32} for digit in "23")
    for item in member("original"), lease("original", annotations=copied):
        c.api.create(item)
    worker, why = token(c).certificate("copy"), "disk ID of the control plane node original"
    worker.expect(403, "POST", LEASES, lease("copy", annotations=copied), why)
    worker.expect(201, "POST", LEASES, lease("copy", annotations=own))
    worker.expect(403, "PATCH", LEASES + "/copy", {"metadata": {"annotations": copied}}, why)
    c.api.delete("member", "original")
    worker.expect(200, "PATCH", LEASES + "/copy", {"metadata": {"annotations": copied}})


with tempfile.NamedTemporaryFile("w") as config:
    print("{name: own, endpoint: 'balancer:6443', api: {cert_sans: [203.0.113.7]}}", file=config, flush=True)
    os.chmod(config.name, 0o644)
    control = Control("--config", config.name)
    run(control, (
        ("starts", Control.start),
        ("a token gets no control plane node's name, until that node is removed", control_plane_first),
        ("a worker's credentials and connections end when a control plane node takes its name", worker_first),
        ("a worker with the control plane label renews its certificate, and gets no secrets", label_alone),
        ("a running worker keeps its name, and a silent one loses it", running_worker),
        ("no serving certificate has a name that passes for the API's or a Service's", names_of_the_api),
        ("a control plane node that is off keeps its addresses", addresses_of_the_api),
        ("a node takes neither a pod CIDR nor another node's hostname label", own_node),
        ("a rename moves no Member to a worker", renamed_to_a_worker),
        ("a volume and a Member follow a rename after the old Node is deleted, but not a clone", renamed_after_deletion),
        ("a worker cannot report the disk of a control plane node", disk_of_a_member),
    ))

#!/usr/bin/env python3
"""Every resource that discovery names, through every verb that it names: create, get, list, watch, update, the
four patches, status, tables, metadata, dry run, deletecollection. kinds.json has a small object for each; a
resource without one is an error, so none is forgotten."""

import base64
import json
import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run
from waiting import DEADLINE

HERE = os.path.dirname(os.path.abspath(__file__))
with open(os.path.join(HERE, "kinds.json")) as f:
    SAMPLES = json.load(f)
ONE_WAY = "create get list watch update patch delete deletecollection".split()
# Resources with other verbs, each with a test of its own.
ELSEWHERE = {"v1/bindings", "v1/componentstatuses", "authentication.k8s.io/v1/selfsubjectreviews", "authentication.k8s.io/v1/tokenreviews",
             "authorization.k8s.io/v1/localsubjectaccessreviews", "authorization.k8s.io/v1/selfsubjectaccessreviews",
             "authorization.k8s.io/v1/selfsubjectrulesreviews", "authorization.k8s.io/v1/subjectaccessreviews",
             "metrics.k8s.io/v1beta1/nodes", "metrics.k8s.io/v1beta1/pods", "machine.keelson.dev/v1alpha1/costs",
             "machine.keelson.dev/v1alpha1/clientcertificates", "machine.keelson.dev/v1alpha1/namespaceusages",
             "machine.keelson.dev/v1alpha1/nodeusages", "machine.keelson.dev/v1alpha1/clustershutdowns"}


def request_pem():
    with tempfile.TemporaryDirectory() as d:
        subprocess.run(["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=it",
                        "-keyout", d + "/k", "-out", d + "/r"], check=True, capture_output=True, timeout=DEADLINE)
        with open(d + "/r", "rb") as f:
            return base64.b64encode(f.read()).decode()


def discovered(c):
    """(group version, resource as discovery describes it, names of its subresources)."""
    found = []
    versions = [("v1", "/api/v1")] + [(v["groupVersion"], "/apis/" + v["groupVersion"])
                                      for g in json.loads(c.api.text("/apis"))["groups"] for v in g["versions"]
                                      if g["name"] != "gateway.networking.k8s.io"]  # custom resources: ingress/gateway_test.py
    for version, path in versions:
        resources = json.loads(c.api.text(path))["resources"]
        for r in resources:
            if "/" not in r["name"]:
                subs = {s["name"].split("/")[1]: s for s in resources if s["name"].startswith(r["name"] + "/")}
                found.append((version, path, r, subs))
    return found


# Whose generation counts annotations too, as upstream does.
ANNOTATIONS_COUNT = {"deployments"}


class Kind:
    def __init__(self, c, version, path, r, subs):
        self.c, self.version, self.r, self.subs = c, version, r, subs
        self.all = path + "/" + r["name"]
        self.here = path + "/namespaces/default/" + r["name"] if r["namespaced"] else self.all
        sample = json.loads(json.dumps(SAMPLES[version + "/" + r["name"]]))
        if r["name"] == "certificatesigningrequests":
            sample["spec"]["request"] = request_pem()
        self.object = {"apiVersion": version, "kind": r["kind"], **sample}
        self.object.setdefault("metadata", {}).setdefault("name", "it")
        self.object["metadata"].setdefault("labels", {})["every"] = "kind"
        self.name = self.object["metadata"]["name"]
        # A Service's labels are copied to its EndpointSlices, which outlive it for a moment.
        self.selector = "labelSelector=every%3Dkind,!kubernetes.io/service-name"

    def ask(self, method, path, body=None, status=200, kind="application/json", accept="application/json"):
        got, _, out = self.c.request(method, path, None if body is None else json.dumps(body), content_type=kind, accept=accept)
        expect(got == status, f"{method} {path}: {got} instead of {status}: {out[:500]}")
        return json.loads(out) if out.startswith(b"{") else out

    def one(self, sub=""):
        return f"{self.here}/{self.name}" + (f"/{sub}" if sub else "")

    def create(self):
        self.ask("POST", self.here + "?dryRun=All", self.object, 201)
        self.ask("GET", self.one(), status=404)
        got = self.ask("POST", self.here + "?fieldValidation=Strict", self.object, 201)
        for field in ("uid", "creationTimestamp", "resourceVersion", "managedFields"):
            expect(got["metadata"].get(field), f"{field} of {got}")
        expect((got["apiVersion"], got["kind"]) == (self.version, self.r["kind"]), got)
        self.ask("POST", self.here, self.object, 409)
        wrong = {**self.object, "metadata": {**self.object["metadata"], "name": "other"}, "nonsense": 1}
        out = self.ask("POST", self.here + "?fieldValidation=Strict&dryRun=All", wrong, 400)
        expect('unknown field "nonsense"' in out["message"], out)

    def get(self):
        expect(self.ask("GET", self.one())["metadata"]["name"] == self.name, "its name")
        table = self.ask("GET", self.one(), accept="application/json;as=Table;g=meta.k8s.io;v=v1")
        expect(table["kind"] == "Table" and len(table["rows"]) == 1, table)
        expect(len(table["rows"][0]["cells"]) == len(table["columnDefinitions"]), table)
        part = self.ask("GET", self.one(), accept="application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1")
        expect(part["kind"] == "PartialObjectMetadata" and "spec" not in part, part)

    def protobuf(self):
        """Keelson's own kinds have no such form, like custom resources."""
        media, own = "application/vnd.kubernetes.protobuf", "keelson.dev/" in self.version
        for path in self.one(), f"{self.here}?{self.selector}":
            self.ask("GET", path, status=406 if own else 200, accept=media)
            got = self.ask("GET", path, accept=media + ",application/json")
            expect(isinstance(got, dict) == own and "every" in str(got), got)
        expect(b"every" in self.ask("GET", self.one(), accept=media + ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"), "its metadata")
        if own:
            self.ask("GET", self.all + "?watch=1", status=406, accept=media)
            meta = b"\n%c%s\x12%c%s" % (len(self.version), self.version.encode(), len(self.r["kind"]), self.r["kind"].encode())
            status, _, out = self.c.request("PUT", self.one(), b"k8s\0\n%c%s" % (len(meta), meta), content_type=media)
            expect(status == 415, out)

    def list(self):
        for path in {self.here, self.all}:
            got = self.ask("GET", path + "?" + self.selector)
            expect(got["kind"] == self.r["kind"] + "List" and [o["metadata"]["name"] for o in got["items"]] == [self.name], got)
        got = self.ask("GET", self.here + f"?fieldSelector=metadata.name%3D{self.name}&limit=1")
        expect(len(got["items"]) == 1, got)
        self.ask("GET", self.here + "?fieldSelector=no.such%3Dx", status=400)

    def watch(self):
        h = self.c.api.connect()
        h.request("GET", self.all + "?watch=1&" + self.selector)
        first = json.loads(h.getresponse().readline())
        h.close()
        expect(first["type"] == "ADDED" and first["object"]["metadata"]["name"] == self.name, first)

    def change(self, key, sub=""):
        """Reads, annotates and writes it back, again when a controller wrote in between: what was read and what came of it."""
        for _ in range(20):
            got = self.ask("GET", self.one(sub))
            wanted = json.loads(json.dumps(got))
            wanted["metadata"].setdefault("annotations", {})[key] = "yes"
            status, _, out = self.c.request("PUT", self.one(sub), json.dumps(wanted), content_type="application/json")
            if status != 409:
                expect(status == 200, f"PUT {self.one(sub)}: {status}: {out[:500]}")
                return got, json.loads(out)
        raise AssertionError(f"somebody changes {self.one(sub)} all the time")

    def update(self):
        got, new = self.change("updated")
        expect(new["metadata"]["annotations"]["updated"] == "yes" and new["metadata"]["uid"] == got["metadata"]["uid"], new)
        more = 1 if self.r["name"] in ANNOTATIONS_COUNT else 0
        expect(new["metadata"].get("generation", 0) == got["metadata"].get("generation", 0) + more, f"generation: {got['metadata']} {new['metadata']}")
        self.ask("PUT", self.one(), got, 409)
        for _ in range(20):
            now = self.ask("GET", self.one())
            status, _, out = self.c.request("PUT", self.one(), json.dumps(now), content_type="application/json")
            if status != 409:
                break
        expect(json.loads(out)["metadata"].get("resourceVersion") == now["metadata"]["resourceVersion"], f"nothing changed: {out[:500]}")

    def patch(self):
        mark = {"metadata": {"annotations": {"merged": "yes"}}}
        self.ask("PATCH", self.one(), mark, kind="application/merge-patch+json")
        mark = {"metadata": {"annotations": {"strategic": "yes"}}}
        self.ask("PATCH", self.one(), mark, kind="application/strategic-merge-patch+json")
        self.ask("PATCH", self.one(), [{"op": "add", "path": "/metadata/annotations/json", "value": "yes"}], kind="application/json-patch+json")
        applied = {"apiVersion": self.version, "kind": self.r["kind"], "metadata": {"name": self.name, "annotations": {"applied": "yes"}}}
        got = self.ask("PATCH", self.one() + "?fieldManager=it&force=true", applied, kind="application/apply-patch+yaml")
        expect(set(got["metadata"]["annotations"]) >= {"merged", "strategic", "json", "applied"}, got["metadata"])
        expect(any(m["manager"] == "it" and m["operation"] == "Apply" for m in got["metadata"]["managedFields"]), got["metadata"])

    def status(self):
        if "status" not in self.subs:
            return
        self.change("ours", "status")
        self.ask("PATCH", self.one("status"), {"metadata": {"annotations": {"x": "y"}}}, kind="application/merge-patch+json")

    def scale(self):
        if "scale" in self.subs:
            self.ask("PATCH", self.one("scale"), {"spec": {"replicas": 0}}, kind="application/merge-patch+json")
            expect(self.ask("GET", self.one("scale"))["kind"] == "Scale", "a Scale")

    def delete(self):
        self.ask("DELETE", self.one() + "?dryRun=All")
        self.ask("GET", self.one())
        self.ask("DELETE", self.one(), {"preconditions": {"uid": "another"}}, 409)
        if "deletecollection" in self.r["verbs"]:
            self.ask("DELETE", self.here + "?" + self.selector)
        else:
            self.ask("DELETE", self.one())
        # Finalizers of its own may hold it a moment; ours to lift where no controller does.
        got, _, out = self.c.request("GET", self.one())
        if got == 200:
            o = json.loads(out)
            expect(o["metadata"].get("deletionTimestamp"), f"neither gone nor going: {o['metadata']}")


def every_kind(c):
    expected = {v + "/" + r["name"] for v, _, r, _ in discovered(c)}
    expect(expected == set(SAMPLES) | ELSEWHERE, f"without a sample: {expected - set(SAMPLES) - ELSEWHERE}; not served: {(set(SAMPLES) | ELSEWHERE) - expected}")


def through(kind):
    def step(c):
        k = kind(c)
        expect(set(k.r["verbs"]) >= set(ONE_WAY) - {"deletecollection"}, k.r["verbs"])
        for verb in ("create", "get", "protobuf", "list", "watch", "update", "patch", "status", "scale", "delete"):
            try:
                getattr(k, verb)()
            except AssertionError as e:
                raise AssertionError(f"{verb}: {e}") from e
    return step


def find(name):
    def kind(c):
        if not hasattr(c, "discovered"):
            c.discovered = {v + "/" + r["name"]: (v, p, r, s) for v, p, r, s in discovered(c)}
        return Kind(c, *c.discovered[name])
    return kind


if __name__ == "__main__":
    run(Control(), [("the control plane starts", Control.start), ("each resource has a sample", every_kind)]
        + [(name, through(find(name))) for name in SAMPLES if not sys.argv[1:] or name in sys.argv[1:]])

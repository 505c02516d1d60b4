#!/usr/bin/env python3
"""Server-side apply with the real kubectl against the control plane on the host: creation, ownership, conflicts, force,
diff, dry run, subresources, and the way from client-side apply to server-side apply."""

import json
import os
import sys

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
from control import Control, expect, run  # noqa: E402

SSA = ("apply", "--server-side", "-f", "-")


def web(replicas=2, image="registry/web:v1", env=None, more=""):
    env = "".join(f"\n        - {{name: {k}, value: '{v}'}}" for k, v in (env or {"A": "1"}).items())
    return f"""
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels: {{app: web}}
spec:
  {'' if replicas is None else f'replicas: {replicas}'}
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      containers:
      - name: web
        image: {image}
        ports: [{{containerPort: 8080, name: http}}]
        env:{env}{more}
"""


def entries(o):
    return {(e["manager"], e["operation"], e.get("subresource", "")): e["fieldsV1"] for e in o["metadata"].get("managedFields", [])}


def managed(c, what):
    return c.api.get(*what.split("/"))


def creates(c):
    out = c.k(*SSA, input=web())
    expect(out.strip() == "deployment.apps/web serverside-applied", out)
    d = managed(c, "deployment/web")
    own = entries(d)[("kubectl", "Apply", "")]
    expect("f:replicas" in own["f:spec"], own)
    containers = own["f:spec"]["f:template"]["f:spec"]["f:containers"]
    expect(set(containers['k:{"name":"web"}']) == {".", "f:name", "f:image", "f:ports", "f:env"}, containers)
    expect('k:{"containerPort":8080,"protocol":"TCP"}' in containers['k:{"name":"web"}']["f:ports"], containers)
    expect("managedFields" not in json.loads(c.k("get", "deployment/web", "-o", "json"))["metadata"], "hidden unless asked for")


def again(c):
    cluster.retry(lambda: expect(c.json("deployment/web")["status"].get("replicas") == 2, "the controller has seen it"))
    cluster.retry(lambda: expect(("deployment-controller" in str(entries(managed(c, "deployment/web")))) or
                                 any(k[2] == "status" for k in entries(managed(c, "deployment/web"))), "who writes status"))

    def steady():
        before = c.json("deployment/web")["metadata"]["resourceVersion"]
        out = c.k(*SSA, input=web())
        expect("serverside-applied" in out, out)
        after = c.json("deployment/web")["metadata"]["resourceVersion"]
        expect(before == after, f"{before} {after}")
    cluster.retry(steady)


def conflicts(c):
    c.k("scale", "deployment/web", "--replicas=4")
    own = entries(managed(c, "deployment/web"))
    expect(own[("kubectl", "Update", "scale")] == {"f:spec": {"f:replicas": {}}}, own)
    out = c.k(*SSA, input=web(), check=False)
    expect('Apply failed with 1 conflict: conflict with "kubectl" with subresource "scale" using apps/v1: .spec.replicas' in out, out)
    expect("--force-conflicts" in out, out)
    expect(c.json("deployment/web")["spec"]["replicas"] == 4, "nothing was changed")
    c.k(*SSA, "--force-conflicts", input=web())
    expect(c.json("deployment/web")["spec"]["replicas"] == 2, "taken over")
    expect(("kubectl", "Update", "scale") not in entries(managed(c, "deployment/web")), "the scale lost it")


def removal(c):
    c.k(*SSA, input=web(env={"A": "1", "B": "2"}))
    c.k("set", "env", "deployment/web", "C=3")
    c.k(*SSA, input=web(env={"B": "2"}))
    env = c.json("deployment/web")["spec"]["template"]["spec"]["containers"][0]["env"]
    expect({e["name"]: e["value"] for e in env} == {"B": "2", "C": "3"}, env)
    # A manager that stops naming the replicas leaves them to whoever takes them.
    c.k("apply", "--server-side", "--field-manager=hand", "-f", "-", input="apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec: {replicas: 2}\n")
    c.k(*SSA, input=web(replicas=None))
    expect(c.json("deployment/web")["spec"]["replicas"] == 2, "shared, so it stays")
    c.k("apply", "--server-side", "--field-manager=hand", "-f", "-", input="apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n")
    expect(c.json("deployment/web")["spec"]["replicas"] == 1, "nobody's: the default")


def difference(c):
    c.k(*SSA, input=web(env={"B": "2"}))

    def undisturbed():
        """kubectl compares two responses, so a status write between them shows in the diff."""
        before = c.json("deployment/web")["metadata"]["resourceVersion"]
        out = c.k("diff", "--server-side", "-f", "-", input=web(env={"B": "2"}), check=False)
        expect(c.json("deployment/web")["metadata"]["resourceVersion"] == before, "the Deployment keeps changing")
        return out
    out = cluster.retry(undisturbed)
    expect("image:" not in out and "replicas" not in out, out)
    out = c.k("diff", "--server-side", "-f", "-", input=web(image="registry/web:v9", env={"B": "2"}), check=False)
    expect("-        image: registry/web:v1" in out.replace("- image", "  image") or "registry/web:v9" in out, out)
    out = c.k(*SSA, "--dry-run=server", "-o", "jsonpath={.spec.replicas}", input=web(replicas=9))
    expect(out == "9", out)
    expect(c.json("deployment/web")["spec"]["replicas"] != 9, "a dry run")


def from_client_side(c):
    service = "apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {selector: {a: b}, ports: [%s]}\n"
    c.k("apply", "-f", "-", input=service % "{port: 80, name: a}, {port: 80, protocol: UDP, name: b}")
    before = entries(managed(c, "service/s"))
    expect(("kubectl-client-side-apply", "Update", "") in before, before)
    # What was a default then belongs to it too, and was not in what kubectl noted.
    out = c.k(*SSA, input=service % "{port: 80, name: a, targetPort: 8080}", check=False)
    expect('conflict with "kubectl-client-side-apply" using v1: .spec.ports[port=80,protocol="TCP"].targetPort' in out, out)
    out = c.k(*SSA, input=service % "{port: 80, name: z}")
    s = managed(c, "service/s")
    expect("serverside-applied" in out, out)
    own = entries(s)
    expect(("kubectl-client-side-apply", "Update", "") not in own, own)
    expect(("kubectl", "Apply", "") in own, own)
    ports = s["spec"]["ports"]
    expect([(p["port"], p["protocol"], p["name"]) for p in ports] == [(80, "TCP", "z")], ports)
    # And what client-side apply remembers goes on being true.
    note = s["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"]
    expect(json.loads(note)["spec"]["ports"] == [{"name": "z", "port": 80}], note)
    c.k("apply", "-f", "-", input=service % "{port: 81, name: a}")
    expect(c.json("service/s")["spec"]["ports"][0]["port"] == 81, "client-side apply still works")


def subresources(c):
    c.api.patch("service", "s", {"spec": {"type": "LoadBalancer", "loadBalancerClass": "example.com/probe"}})
    out = c.k("apply", "--server-side", "--subresource=status", "--field-manager=probe", "-f", "-", check=False,
              input="apiVersion: v1\nkind: Service\nmetadata: {name: s}\nstatus: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}\n")
    if "unknown flag" in out:  # an older kubectl
        status, _, body = c.request("PATCH", "/api/v1/namespaces/default/services/s/status?fieldManager=probe",
                                    "apiVersion: v1\nkind: Service\nmetadata: {name: s}\nstatus: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}\n",
                                    Content_Type="application/apply-patch+yaml")
        expect(status == 200, body)
    s = managed(c, "service/s")
    own = entries(s)
    expect(("probe", "Apply", "status") in own, own)
    expect(set(own[("probe", "Apply", "status")]) == {"f:status"}, own)


def names(c):
    body = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "named"}, "data": {"a": "b"}})
    status, _, out = c.request("POST", "/api/v1/namespaces/default/configmaps", body, Content_Type="application/json", User_Agent="my-operator/v1.2 (linux/amd64) x")
    expect(status == 201, out)
    expect(("my-operator", "Update", "") in entries(json.loads(out)), out)
    status, _, out = c.request("PATCH", "/api/v1/namespaces/default/configmaps/named?fieldManager=other", '{"data":{"c":"d"}}',
                               Content_Type="application/merge-patch+json", User_Agent="my-operator/v1.2")
    expect(entries(json.loads(out))[("other", "Update", "")] == {"f:data": {"f:c": {}}}, out)
    c.k("create", "deployment", "owned", "--image=registry/x:v1")
    cluster.retry(lambda: expect(("kube-controller-manager", "Update", "status") in entries(managed(c, "deployment/owned")), "the controller's name"))
    c.api.delete("deployment", "owned")


def patch_types(c):
    v2 = json.loads(c.api.text("/openapi/v2"))
    consumes = v2["paths"]["/api/v1/namespaces/{namespace}/configmaps/{name}"]["patch"]["consumes"]
    expect("application/apply-patch+yaml" in consumes, consumes)
    v3 = json.loads(c.api.text("/openapi/v3/api/v1"))
    content = v3["paths"]["/api/v1/namespaces/{namespace}/configmaps/{name}"]["patch"]["requestBody"]["content"]
    expect("application/apply-patch+yaml" in content, content)


PORTS = {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["containerPort", "protocol"],
         "items": {"type": "object", "required": ["containerPort"], "properties": {
             "containerPort": {"type": "integer"}, "protocol": {"type": "string", "default": "TCP"}, "name": {"type": "string"}}}}
SPEC = {"type": "object", "x-kubernetes-preserve-unknown-fields": True, "properties": {"cron": {"type": "string"}, "ports": PORTS}}
CRD = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "tabs.example.com"},
       "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "singular": "tab", "kind": "Tab", "listKind": "TabList"},
                "versions": [{"name": v, "served": True, "storage": v == "v1",
                              "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": SPEC}}}} for v in ("v1", "v1beta1")]}}


def custom(c):
    c.api.create(CRD)
    c.api.wait_condition("crd", "tabs.example.com", "Established")

    def tab(spec, version="v1", manager="one", query="", top=""):
        status, _, body = c.request("PATCH", f"/apis/example.com/{version}/tabs/t?fieldManager={manager}{query}",
                                    f"apiVersion: example.com/{version}\nkind: Tab\nmetadata:\n  name: t\n  finalizers: [x/a]\n{top}spec:\n{spec}",
                                    Content_Type="application/apply-patch+yaml")
        return status, json.loads(body)
    full = "  cron: a\n  replicas: 1\n  ports:\n  - {name: x, containerPort: 80, protocol: TCP}\n"
    expect(tab(full)[0] == 201, "created")
    status, o = tab(full, version="v1beta1")
    expect(status == 200 and len(entries(o)) == 1 and o["metadata"]["managedFields"][0]["apiVersion"] == "example.com/v1beta1", o)
    c.api.patch("tab", "t", {"metadata": {"finalizers": ["x/a", "x/b"]}, "spec": {"replicas": 5}})
    status, o = tab(full)
    expect(status == 409 and [x["field"] for x in o["details"]["causes"]] == [".spec.replicas"], o)
    status, o = tab(full, query="&force=true")
    expect(status == 200 and o["spec"]["replicas"] == 1 and o["metadata"]["finalizers"] == ["x/a", "x/b"], o)
    status, o = tab("  ports:\n  - {name: z, containerPort: 80, protocol: TCP}\n", manager="two")
    expect(status == 409 and [x["field"] for x in o["details"]["causes"]] == ['.spec.ports[containerPort=80,protocol="TCP"].name'], o)
    status, o = tab("  ports:\n  - {name: z, containerPort: 81, protocol: TCP}\n", manager="two")
    expect(status == 200 and len(o["spec"]["ports"]) == 2, o)
    for _ in range(2):
        status, o = tab("  ports: [{containerPort: 82}]\n", manager="two")
        expect(status == 200 and [p["containerPort"] for p in o["spec"]["ports"]] == [80, 82], f"an omitted key is its default: {o}")
    status, o = tab("  cron: null\n", manager="two", query="&force=true&dryRun=All")
    expect(status == 200 and o["spec"] == {"replicas": 1, "ports": o["spec"]["ports"][:1]}, f"null and a dropped element are removed: {o}")
    status, o = tab(full, top="unknown: 1\n")
    expect(".unknown: field not declared in schema" in o["message"], o)
    status, o = tab(full + "  cron: b\n", query="&fieldValidation=Strict")
    expect(status == 400 and 'key "cron" already set in map' in o["message"], o)
    c.api.patch("tab", "t", {"metadata": {"finalizers": None}})
    c.api.delete("tab", "t")


def field_missing_in_a_managers_version(c: Control) -> None:
    """Upstream refuses these applies. Our releases stored such objects, which must stay writable."""
    def version(name: str, fields: dict[str, object]) -> dict[str, object]:
        spec = {"type": "object", "properties": {"key": {"type": "string"}, "note": {"type": "string"}, **fields}}
        return {"name": name, "served": True, "storage": name == "v1", "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}}

    def apply(manager: str, at: str, spec: dict[str, str], expected: int = 200) -> object:
        config = {"apiVersion": f"example.com/{at}", "kind": "Vault", "metadata": {"name": "v"}, "spec": spec}
        status, _, body = c.request("PATCH", f"/apis/example.com/{at}/vaults/v?fieldManager={manager}", json.dumps(config),
                                    Content_Type="application/apply-patch+yaml")
        expect(status == expected, body)
        return json.loads(body).get("spec")
    c.api.create({**CRD, "metadata": {"name": "vaults.example.com"}, "spec": {
        "group": "example.com", "scope": "Cluster", "names": {"plural": "vaults", "kind": "Vault"},
        "versions": [version("v1beta1", {}), version("v1", {"policy": {"type": "string", "default": "Ignore"}, "limit": {"type": "string"}})]}})
    apply("old", "v1beta1", {"key": "a", "note": "n"}, 201)
    for manager in "third", "stays-old":
        apply(manager, "v1beta1", {"key": "a"})
    expect(apply("new", "v1", {"policy": "Fail"}) == {"key": "a", "note": "n", "policy": "Fail"}, "the new field is set")
    apply("new", "v1", {"key": "b", "policy": "Fail"}, 409)
    expect(apply("old", "v1", {"key": "a"}) == {"key": "a", "policy": "Fail"}, "only the field that its manager dropped is removed")
    expect(apply("third", "v1", {"key": "a", "limit": "1"}) == {"key": "a", "policy": "Fail", "limit": "1"},
           "a manager sets a new field in its first apply of the new version")
    expect(apply("new", "v1", {}) == {"key": "a", "policy": "Ignore", "limit": "1"}, "a dropped field returns to its default")


def refusals(c):
    out = c.k(*SSA, "--validate=false", input=web(more="\n        wrong: 1"), check=False)
    expect('failed to create typed patch object (default/web; apps/v1, Kind=Deployment): .spec.template.spec.containers[name="web"].wrong: '
           "field not declared in schema" in out, out)
    out = c.k(*SSA, "--validate=false", input=web(replicas="two"), check=False)
    expect(".spec.replicas: expected numeric (int or float), got string" in out, out)
    out = c.k(*SSA, input=web(env={"A": "1"}, more="\n        - {name: A, value: '2'}"), check=False)
    expect('duplicate entries for key [name="A"]' in out, out)


def empty_bodies(c: Control) -> None:
    for path in "deployments/web", "deployments/web/scale", "deployments/web/status":
        for media_type in "merge-patch+json", "json-patch+json", "strategic-merge-patch+json", "apply-patch+yaml":
            status, _, body = c.api.request("PATCH", f"/apis/apps/v1/namespaces/default/{path}?fieldManager=a", b"",
                                            Content_Type=f"application/{media_type}")
            expect(status == 400, f"{path}, {media_type}: {body!r}")


run(Control(), (
    ("the control plane starts", lambda c: c.start()),
    ("what is applied is created and owned by kubectl", creates),
    ("applying it again changes nothing, not even the revision", again),
    ("another owner is a conflict, until forced", conflicts),
    ("what is no longer applied goes, unless shared", removal),
    ("diff and dry run show what would be", difference),
    ("client-side apply migrates", from_client_side),
    ("subresources are applied", subresources),
    ("managers are named by option, user agent and account", names),
    ("custom resources are applied, in each of their versions", custom),
    ("a field that another manager's version lacks does not stop an apply", field_missing_in_a_managers_version),
    ("the documents announce apply patches", patch_types),
    ("bad configurations are refused as upstream words it", refusals),
    ("a patch without a body is refused", empty_bodies),
))

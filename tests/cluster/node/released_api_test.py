#!/usr/bin/env python3
"""An upgrade takes nothing away: this build serves every resource, verb, short name, field, enumerated value and
route in released/*.json.xz. For flags and keys, see tests/golden/released_flags_test.py.

    released_api_test.py --pack COMMIT      writes the list of a release, from its sources
"""

import json
import lzma
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[2]
sys.path[:0] = [str(TOP / "tests/lib"), str(TOP / "core/kube/schema/gen")]
import hosts  # noqa: E402
import retired  # noqa: E402
from control import expect  # noqa: E402
from waiting import retry  # noqa: E402

# A release is taken to serve those of these that its sources name.
API_ROUTES = ["/.well-known/openid-configuration", "/api", "/apis", "/healthz", "/livez", "/logs/audit.log", "/metrics", "/metrics/costs",
              "/metrics/state", "/openapi/v2", "/openapi/v3", "/openid/v1/jwks", "/readyz", "/version",
              "/flagz", "/health-report", "/metrics/health", "/metrics/slis", "/problems", "/statusz"]
KUBELET_ROUTES = ["/configz", "/healthz", "/metrics", "/metrics/cadvisor", "/metrics/probes", "/metrics/resource", "/pods",
                  "/stats/summary", "/support-bundle", "/flagz", "/metrics/slis", "/runningpods", "/statusz"]
SCALARS = {"string": ("string", None), "string:byte": ("string", "byte"), "boolean": ("boolean", None),
           "integer:int32": ("integer", "int32"), "integer:int64": ("integer", "int64"), "number:double": ("number", "double")}
WORKLOAD = {"name": "training", "podGroup": "workers", "podGroupReplicaKey": "0"}
WARNING = "workloadRef: this field is retired"


def pack(commit: str) -> None:
    def git(*words: str) -> str:
        return subprocess.run(["git", "-C", TOP, *words], capture_output=True, text=True).stdout

    def named(routes: list[str], *folders: str) -> list[str]:
        return [r for r in routes if git("grep", "-lF", f'"{r}"', commit, "--", *folders, f":!{api}/auth/default_roles*")]
    if git("ls-tree", commit, "core/schema"):  # up to 0.4.0
        schema, api, kubelet = "core/schema", "core/api", ["core/node", "core/logs"]
    else:
        schema, api, kubelet = "core/kube/schema", "core/controlplane/api", ["core/node/kubelet", "core/kube/logs"]
    table = "".join(git("show", f"{commit}:{path}") for path in git("ls-tree", "--name-only", commit, f"{schema}/").split()
                    if path.endswith("-api.tsv"))
    types = {name: {c[1]: c[2:] for c in (line.split("\t") for line in lines[1:]) if "off" not in "".join(c[3:]).split()}
             for name, lines in retired.parse(table).items()}
    short_names = re.findall(r'\{"(\w+)", NAMES\((.+?)\),', git("show", f"{commit}:{schema}/schema_names.c"))
    release = {"resources": [line.split("\t")[1:] for line in table.splitlines() if line.startswith("R\t")], "types": types,
               "kinds": re.findall(r"^T\t(\S+)\t.*gvk=", table, re.M),
               "shortNames": {plural: re.findall(r"\w+", names) for plural, names in short_names},
               "routes": named(API_ROUTES, api) + [f"/api/v1/nodes/node1/proxy{r}" for r in named(KUBELET_ROUTES, *kubelet)]}
    (HERE / f"released/{commit}.json.xz").write_bytes(lzma.compress(json.dumps(release, sort_keys=True).encode()))


def releases() -> dict[str, Any]:
    found = {p.name.split(".")[0]: json.loads(lzma.decompress(p.read_bytes())) for p in HERE.glob("released/*.json.xz")}
    expect({"157a2ff", "a5e3c93", "fffe9a7", "c50ffa8", "e0b860d"} <= found.keys(), f"only {list(found)}")
    return found


def raw(h: hosts.Hosts, path: str) -> Any:
    return json.loads(h.api().text(path))


def every_resource_is_served(h: hosts.Hosts) -> None:
    served: dict[str, Any] = {}
    lost = []
    for name, release in releases().items():
        for group, version, plural, kind, scope, verbs in release["resources"]:
            path = f"/api/{version}" if group == "-" else f"/apis/{group}/{version}"
            if path not in served:
                served[path] = {r["name"]: r for r in raw(h, path)["resources"]}
            now = served[path].get(plural, {})
            short_names = release["shortNames"].get(plural, []) if not group.startswith("metrics") else []
            if ((now.get("kind"), now.get("namespaced")) != (kind.split("/")[-1], scope == "ns")
                    or not set(verbs.split(",")) - {"connect"} <= set(now["verbs"]) or not set(short_names) <= set(now.get("shortNames", []))):
                lost.append(f"{name}: {path}/{plural} is {now}")
    expect(not lost, lost)


def has_type(schema: Any, kind: str) -> bool:
    if kind.startswith("[]"):
        return has_type(schema.get("items", {}), kind[2:])
    if kind.startswith("map:"):
        return has_type(schema.get("additionalProperties", {}), kind[4:])
    if "." in kind:
        return bool(schema.get("$ref") == "#/definitions/" + kind)
    return kind not in SCALARS or (schema.get("type"), schema.get("format")) == SCALARS[kind]


def every_field_is_served(h: hosts.Hosts) -> None:
    """The OpenAPI document and the decoder come from the same tables."""
    definitions, lost = raw(h, "/openapi/v2")["definitions"], []
    for name, release in releases().items():
        todo, seen = [k for k in release["kinds"] if ".meta.v1." not in k], set()  # those of resources
        while todo:
            if (struct := todo.pop()) in seen:
                continue
            seen.add(struct)
            for field, (kind, *flags) in release["types"][struct].items():
                schema = definitions.get(struct, {}).get("properties", {}).get(field)
                values = {v for w in "".join(flags).split() if w.startswith("enum=") for v in w[5:].split("|")}
                if schema is None or not has_type(schema, kind) or not values <= set(schema.get("enum", values)):
                    lost.append(f"{name}: {struct}.{field}")
                todo += re.findall(r"(?:io|dev)\..*", kind)
        expect(len(seen) > 400, f"{name}: only {len(seen)} types")
    expect(not lost, lost)


def every_route_is_served(h: hosts.Hosts) -> None:
    retry(lambda: h.api().text("/api/v1/nodes/node1/proxy/healthz"))
    for route in sorted({route for release in releases().values() for route in release["routes"]}):
        retry(lambda: h.api().text(route))


def a_retired_field_is_kept_with_a_warning(h: hosts.Hosts) -> None:
    # Refuses PodSpec: workloadRef (Removed from Kubernetes. It is stored, with a warning, and has no effect.)
    spec = {"workloadRef": WORKLOAD, "nodeSelector": {"no": "node"}, "containers": [{"name": "a", "image": "a"}]}
    pod = json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "old"}, "spec": spec})
    template = json.dumps({"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": "old"}, "template": {"spec": spec}})
    retry(lambda: h.api().get("serviceaccount", "default"))
    for words, text, path in [(["create", "--validate=strict", "-f-"], pod, "spec"), (["label", "pod", "old", "a=b"], None, "spec"),
                              (["apply", "--server-side", "-f-"], template, "template.spec")]:
        output = h.kubectl("node1", *words, input=text, check=False)
        expect(f"Warning: {path}.{WARNING}" in output and "rror" not in output, output)
    stored = raw(h, "/api/v1/namespaces/default/pods/old")
    expect(stored["spec"].get("workloadRef") == WORKLOAD and stored["metadata"]["labels"] == {"a": "b"}, stored)
    expect(raw(h, "/api/v1/namespaces/default/podtemplates/old")["template"]["spec"].get("workloadRef") == WORKLOAD, "the template")
    expect("Warning" not in h.kubectl("node1", "run", "new", "--image=a", "--dry-run=server", check=False), "a warning without the field")


def the_generator_keeps_served_fields(_: hosts.Hosts) -> None:
    old = ("T\tio.k8s.A\nF\tgated\tstring\tpb=1\nF\tgone\tio.k8s.B\treq pb=2\nF\tnever\tstring\toff pb=3\n"
           "T\tio.k8s.B\nF\tc\t[]io.k8s.C\t\nT\tio.k8s.C\nF\tn\tstring\t\nT\tio.k8s.Unused\n")
    types, shapes = {"io.k8s.A": ["T\tio.k8s.A", "F\tgated\tstring\toff pb=1"]}, list[str]()
    retired.keep(old, "G\tio.k8s.A\tgone=po\nG\tio.k8s.C\tn=po\n", types, shapes)
    expect(types["io.k8s.A"][1:] == ["F\tgated\tstring\tpb=1 retired", "F\tgone\tio.k8s.B\tpb=2 retired"], types)
    expect(set(types) == {"io.k8s.A", "io.k8s.B", "io.k8s.C"} and sorted(shapes) == ["G\tio.k8s.A\tgone=po", "G\tio.k8s.C\tn=po"], shapes)
    table, go = ((TOP / "core/kube/schema" / name).read_text() for name in ("kubernetes-api.tsv", "go-fields.tsv"))
    upstream = retired.parse("\n".join(line for line in table.splitlines() if not line.endswith(" retired")))
    del upstream["io.k8s.api.core.v1.WorkloadReference"]
    retired.keep(table, go, upstream, [])
    expect(upstream == retired.parse(table), "regenerating the current tables would change them")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--pack"]:
        pack(sys.argv[2])
        sys.exit(0)
    hosts.enter_namespace()
    STEPS = [every_resource_is_served, every_field_is_served, every_route_is_served, a_retired_field_is_kept_with_a_warning,
             the_generator_keeps_served_fields]
    sys.exit(hosts.run(hosts.Hosts(1, config="api: {audit: {rules: [{level: Metadata}]}}\n"),
                       [("a node starts", hosts.Hosts.up), *((f.__name__.replace("_", " "), f) for f in STEPS)]))
